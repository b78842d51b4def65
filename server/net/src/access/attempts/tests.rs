//! Tests of the limits on login attempts, one rule per test.
//!
//! An address from which an account has logged in is *known* for that account. Failures from known addresses are counted
//! separately, both for the account and for the address. `failed` returns `Ok` with the delay of the response, or `Err` with the
//! time to wait if a limit was already reached.

use super::*;

pub(super) const LIMITS: AttemptLimits = AttemptLimits {
    per_account: 3,
    per_address: 5,
    window: Duration::from_secs(300),
    logins_per_minute: 2,
    concurrent_per_account: 10,
};

pub(super) const IP_A: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1));
pub(super) const IP_B: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 2));

/// Starts an attempt. Returns the time to wait if its password cannot be checked now.
fn may_try(
    attempts: &Arc<Attempts>,
    account: &str,
    from: IpAddr,
    now: Instant,
) -> Result<(), Duration> {
    attempts
        .begin(account, from, &LIMITS, now)?
        .try_take_turn(now)
}

fn fail(attempts: &Arc<Attempts>, account: &str, from: IpAddr, now: Instant) {
    let attempt = attempts.begin(account, from, &LIMITS, now);
    let outcome = attempt.expect("allowed").failed(None, now);
    outcome.expect("not held back");
}

fn log_in(attempts: &Arc<Attempts>, account: &str, from: IpAddr, now: Instant) {
    let attempt = attempts.begin(account, from, &LIMITS, now);
    attempt.expect("allowed").succeeded(now);
}

#[test]
fn tries_are_limited_per_account_and_per_address() {
    let attempts = Arc::new(Attempts::default());
    let start = Instant::now();
    for second in 0..3 {
        fail(&attempts, "a@x", IP_A, start + Duration::from_secs(second));
    }
    let later = start + Duration::from_secs(100);
    let wait = Err(Duration::from_secs(200));
    assert_eq!(
        may_try(&attempts, "a@x", IP_B, later),
        wait,
        "from anywhere"
    );
    for _ in 0..2 {
        fail(&attempts, "b@x", IP_A, later);
    }
    assert_eq!(
        may_try(&attempts, "c@x", IP_A, later),
        wait,
        "the address is full"
    );
    assert_eq!(may_try(&attempts, "c@x", IP_B, later), Ok(()));
    let after_window = start + Duration::from_secs(300);
    assert_eq!(may_try(&attempts, "a@x", IP_A, after_window), Ok(()));
}

#[test]
fn concurrent_attempts_reveal_no_more_than_sequential_ones() {
    let attempts = Arc::new(Attempts::default());
    let now = Instant::now();
    let begin = || attempts.begin("a@x", IP_A, &LIMITS, now);
    let pending: Vec<Attempt> = (0..8).map(|_| begin().expect("allowed")).collect();
    let right = begin().expect("allowed");
    assert_eq!(right.may_reveal_result(now), Ok(()));
    let outcome = pending.into_iter().map(|mut wrong| wrong.failed(None, now));
    let outcome: Vec<_> = outcome.collect();
    let (outcome, held_back) = outcome.split_at(3);
    assert_eq!(outcome, [Ok(Duration::ZERO); 3], "as many as there may be");
    assert_eq!(held_back, [Err(LIMITS.window); 5]);
    assert_eq!(
        right.may_reveal_result(now),
        Err(LIMITS.window),
        "nor that one is right"
    );
    drop(right);
    assert_eq!(may_try(&attempts, "a@x", IP_A, now), Err(LIMITS.window));
    assert_eq!(
        may_try(&attempts, "b@x", IP_A, now),
        Ok(()),
        "what is held back is not counted"
    );
}

#[test]
fn many_logins_at_once_are_not_failures() {
    let attempts = Arc::new(Attempts::default());
    let now = Instant::now();
    let begin = || attempts.begin("a@x", IP_A, &LIMITS, now);
    let pending: Vec<Attempt> = (0..10).map(|_| begin().expect("allowed")).collect();
    assert_eq!(
        begin().map(drop),
        Err(RETRY_DELAY),
        "too many for one account"
    );
    let one_by_one = |number| attempts.begin(&format!("{number}@x"), IP_A, &LIMITS, now);
    let others: Vec<_> = (10..MAX_CONCURRENT_PER_ADDRESS).map(one_by_one).collect();
    assert!(others.iter().all(Result::is_ok));
    assert_eq!(
        may_try(&attempts, "b@x", IP_A, now),
        Err(RETRY_DELAY),
        "too many from one address"
    );
    assert_eq!(may_try(&attempts, "b@x", IP_B, now), Ok(()));
    drop((pending, others));
    assert_eq!(may_try(&attempts, "a@x", IP_A, now), Ok(()));
    let state = attempts.state.lock();
    assert!(state.accounts.histories.is_empty() && state.addresses.histories.is_empty());
}

#[test]
fn failures_from_elsewhere_do_not_lock_out_a_known_address() {
    let attempts = Arc::new(Attempts::default());
    let now = Instant::now();
    log_in(&attempts, "a@x", IP_A, now);
    for _ in 0..3 {
        fail(&attempts, "a@x", IP_B, now);
    }
    assert_eq!(may_try(&attempts, "a@x", IP_B, now), Err(LIMITS.window));
    assert_eq!(may_try(&attempts, "a@x", IP_A, now), Ok(()));
    for _ in 0..3 {
        fail(&attempts, "a@x", IP_A, now);
    }
    assert_eq!(may_try(&attempts, "a@x", IP_A, now), Err(LIMITS.window));
}

#[test]
fn success_forgets_the_account_and_logins_are_limited_too() {
    let attempts = Arc::new(Attempts::default());
    let now = Instant::now();
    fail(&attempts, "a@x", IP_A, now);
    fail(&attempts, "a@x", IP_A, now);
    log_in(&attempts, "a@x", IP_A, now);
    fail(&attempts, "a@x", IP_A, now);
    assert_eq!(may_try(&attempts, "a@x", IP_A, now), Ok(()));
    log_in(&attempts, "a@x", IP_A, now);
    assert_eq!(may_try(&attempts, "a@x", IP_A, now), Err(MINUTE));
    let none = AttemptLimits {
        per_account: 0,
        per_address: 0,
        logins_per_minute: 0,
        ..LIMITS
    };
    assert!(attempts.begin("a@x", IP_A, &none, now).is_ok());
}

#[test]
fn a_known_account_with_few_failures_is_exempt_from_the_address_limit() {
    let attempts = Arc::new(Attempts::default());
    let now = Instant::now();
    for account in ["b@x", "c@x", "d@x"] {
        log_in(&attempts, account, IP_A, now);
    }
    attempts.password_chosen("a@x", IP_A, now);
    for stranger in 0..5 {
        fail(&attempts, &format!("{stranger}@x"), IP_A, now);
    }
    assert_eq!(may_try(&attempts, "new@x", IP_A, now), Err(LIMITS.window));
    assert_eq!(
        may_try(&attempts, "a@x", IP_A, now),
        Ok(()),
        "past strangers"
    );
    // Failures are told apart by their times.
    for (nanos, account) in (1..).zip(["a@x", "a@x", "b@x", "b@x", "c@x"]) {
        fail(&attempts, account, IP_A, now + Duration::from_nanos(nanos));
    }
    assert_eq!(
        may_try(&attempts, "d@x", IP_A, now),
        Ok(()),
        "past the others"
    );
    assert_eq!(may_try(&attempts, "a@x", IP_A, now), Ok(()), "two typos");

    // A login clears the account's own limit, but gives nothing back to the address.
    log_in(&attempts, "a@x", IP_A, now);
    fail(&attempts, "a@x", IP_A, now);
    assert_eq!(may_try(&attempts, "a@x", IP_A, now), Err(LIMITS.window));
    assert_eq!(may_try(&attempts, "new@x", IP_A, now), Err(LIMITS.window));
}

#[test]
fn a_guesser_at_a_full_address_gets_one_try_per_known_account_and_window() {
    const WINDOWS: u32 = TYPOS * 4;
    let attempts = Arc::new(Attempts::default());
    let start = Instant::now();
    let mut guesses = 0;
    attempts.password_chosen("victim@x", IP_A, start);
    for window in 0..WINDOWS {
        let now = start + LIMITS.window * window;
        for other in 0..LIMITS.per_address {
            let other = format!("{window}-{other}@x");
            attempts.password_chosen(&other, IP_A, now);
            fail(&attempts, &other, IP_A, now);
        }
        for _ in 0..10 {
            let mut attempt = attempts.begin("victim@x", IP_A, &LIMITS, now).unwrap();
            guesses += u32::from(attempt.failed(Some(guesses.into()), now).is_ok());
        }
    }
    assert_eq!(guesses, WINDOWS);
}

#[test]
fn a_password_that_failed_before_the_window_is_no_repetition() {
    let attempts = Arc::new(Attempts::default());
    let begin = |at| attempts.begin("a@x", IP_A, &LIMITS, at).expect("allowed");
    let mark = attempts.mark(b"salt", &"old");
    let now = Instant::now();
    begin(now).failed(Some(mark), now).expect("counted");
    let later = now + LIMITS.window;
    assert_eq!(begin(later).repeat_delay(mark, later), None);
}

#[test]
fn a_repeated_wrong_password_counts_once() {
    let attempts = Arc::new(Attempts::default());
    let now = Instant::now();
    let begin = || attempts.begin("a@x", IP_A, &LIMITS, now).expect("allowed");
    let (old, other) = (
        attempts.mark(b"salt", &"old"),
        attempts.mark(b"salt", &"other"),
    );
    assert_ne!(
        old,
        attempts.mark(b"new salt", &"old"),
        "it may be right now"
    );
    assert_eq!(begin().repeat_delay(old, now), None);
    begin().failed(Some(old), now).expect("counted");
    // Each repetition is delayed one second longer, up to `MAX_FAILURE_DELAY`.
    for seconds in [0, 1, 2, 3, 4, 4] {
        assert_eq!(
            begin().repeat_delay(old, now),
            Some(Duration::from_secs(seconds))
        );
    }
    assert_eq!(begin().repeat_delay(other, now), None);
    assert_eq!(may_try(&attempts, "a@x", IP_A, now), Ok(()));
    // One round of mechanisms: two SCRAM proofs fail, and are retracted when PLAIN reveals that they had the same password.
    let mut round = begin();
    for _ in 0..2 {
        round.failed(None, now).expect("counted");
    }
    assert_eq!(may_try(&attempts, "a@x", IP_A, now), Err(LIMITS.window));
    for _ in 0..2 {
        round.retract_failure(now);
    }
    drop(round);
    assert_eq!(may_try(&attempts, "a@x", IP_A, now), Ok(()));
}

#[test]
fn repeated_failures_are_reported_by_account_and_address() {
    let attempts = Arc::new(Attempts::default());
    let limits = AttemptLimits {
        per_account: 0,
        per_address: 0,
        ..LIMITS
    };
    let start = Instant::now();
    let at = |minutes: u64| start + MINUTE * u32::try_from(minutes).expect("few");
    // Ten failures within an hour are reported. The three failures of one attempt count once.
    for minute in 0..10 {
        assert!(
            attempts.repeated_failures(at(minute)).is_empty(),
            "people mistype"
        );
        let attempt = attempts.begin("a@x", IP_A, &limits, at(minute));
        let mut round = attempt.expect("allowed");
        for _ in 0..3 {
            round.failed(None, at(minute)).expect("counted");
        }
    }
    let found = RepeatedFailures {
        account: "a@x".to_owned(),
        address: IP_A,
        tries: 10,
    };
    assert_eq!(attempts.repeated_failures(at(10)), [found]);
    assert!(attempts.repeated_failures(at(60)).is_empty());
}
