//! Tests of the limits on login attempts, one rule per test.

use super::*;

pub(super) const LIMITS: AttemptLimits = AttemptLimits {
    per_account: 3,
    per_address: 5,
    window: Duration::from_secs(300),
    logins_per_minute: 2,
    account_at_once: 10,
};

pub(super) const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1));
pub(super) const THERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 2));

/// Whether a password would be looked at.
fn tries(
    attempts: &Arc<Attempts>,
    account: &str,
    from: IpAddr,
    now: Instant,
) -> Result<(), Duration> {
    attempts.begin(account, from, &LIMITS, now)?.turn(now)
}

fn fails(attempts: &Arc<Attempts>, account: &str, from: IpAddr, now: Instant) {
    let attempt = attempts.begin(account, from, &LIMITS, now);
    let told = attempt.expect("allowed").failed(None, now);
    told.expect("not held back");
}

fn logs_in(attempts: &Arc<Attempts>, account: &str, from: IpAddr, now: Instant) {
    let attempt = attempts.begin(account, from, &LIMITS, now);
    attempt.expect("allowed").succeeded(now);
}

#[test]
fn tries_are_limited_per_account_and_per_address() {
    let attempts = Arc::new(Attempts::default());
    let start = Instant::now();
    for second in 0..3 {
        fails(&attempts, "a@x", HERE, start + Duration::from_secs(second));
    }
    let later = start + Duration::from_secs(100);
    let wait = Err(Duration::from_secs(200));
    assert_eq!(tries(&attempts, "a@x", THERE, later), wait, "from anywhere");
    for _ in 0..2 {
        fails(&attempts, "b@x", HERE, later);
    }
    assert_eq!(
        tries(&attempts, "c@x", HERE, later),
        wait,
        "the address is full"
    );
    assert_eq!(tries(&attempts, "c@x", THERE, later), Ok(()));
    let over = start + Duration::from_secs(300);
    assert_eq!(tries(&attempts, "a@x", HERE, over), Ok(()));
}

#[test]
fn many_tries_at_once_tell_no_more_than_one_after_another() {
    let attempts = Arc::new(Attempts::default());
    let now = Instant::now();
    let begin = || attempts.begin("a@x", HERE, &LIMITS, now);
    let parked: Vec<Attempt> = (0..8).map(|_| begin().expect("allowed")).collect();
    let right = begin().expect("allowed");
    assert_eq!(right.may_tell(now), Ok(()));
    let told = parked.into_iter().map(|mut wrong| wrong.failed(None, now));
    let told: Vec<_> = told.collect();
    let (told, held_back) = told.split_at(3);
    assert_eq!(told, [Ok(Duration::ZERO); 3], "as many as there may be");
    assert_eq!(held_back, [Err(LIMITS.window); 5]);
    assert_eq!(
        right.may_tell(now),
        Err(LIMITS.window),
        "nor that one is right"
    );
    drop(right);
    assert_eq!(tries(&attempts, "a@x", HERE, now), Err(LIMITS.window));
    assert_eq!(
        tries(&attempts, "b@x", HERE, now),
        Ok(()),
        "what is held back is not counted"
    );
}

#[test]
fn many_logins_at_once_are_not_failures() {
    let attempts = Arc::new(Attempts::default());
    let now = Instant::now();
    let begin = || attempts.begin("a@x", HERE, &LIMITS, now);
    let parked: Vec<Attempt> = (0..10).map(|_| begin().expect("allowed")).collect();
    assert_eq!(begin().map(drop), Err(SOON), "too many for one account");
    let one_by_one = |number| attempts.begin(&format!("{number}@x"), HERE, &LIMITS, now);
    let others: Vec<_> = (10..ADDRESS_AT_ONCE).map(one_by_one).collect();
    assert!(others.iter().all(Result::is_ok));
    assert_eq!(
        tries(&attempts, "b@x", HERE, now),
        Err(SOON),
        "too many from one address"
    );
    assert_eq!(tries(&attempts, "b@x", THERE, now), Ok(()));
    drop((parked, others));
    assert_eq!(tries(&attempts, "a@x", HERE, now), Ok(()));
    let state = attempts.state.lock();
    assert!(state.accounts.lanes.is_empty() && state.addresses.lanes.is_empty());
}

#[test]
fn strangers_do_not_keep_an_account_out_where_it_has_logged_in() {
    let attempts = Arc::new(Attempts::default());
    let now = Instant::now();
    logs_in(&attempts, "a@x", HERE, now);
    for _ in 0..3 {
        fails(&attempts, "a@x", THERE, now);
    }
    assert_eq!(tries(&attempts, "a@x", THERE, now), Err(LIMITS.window));
    assert_eq!(tries(&attempts, "a@x", HERE, now), Ok(()));
    for _ in 0..3 {
        fails(&attempts, "a@x", HERE, now);
    }
    assert_eq!(tries(&attempts, "a@x", HERE, now), Err(LIMITS.window));
}

#[test]
fn success_forgets_the_account_and_logins_are_limited_too() {
    let attempts = Arc::new(Attempts::default());
    let now = Instant::now();
    fails(&attempts, "a@x", HERE, now);
    fails(&attempts, "a@x", HERE, now);
    logs_in(&attempts, "a@x", HERE, now);
    fails(&attempts, "a@x", HERE, now);
    assert_eq!(tries(&attempts, "a@x", HERE, now), Ok(()));
    logs_in(&attempts, "a@x", HERE, now);
    assert_eq!(tries(&attempts, "a@x", HERE, now), Err(MINUTE));
    let none = AttemptLimits {
        per_account: 0,
        per_address: 0,
        logins_per_minute: 0,
        ..LIMITS
    };
    assert!(attempts.begin("a@x", HERE, &none, now).is_ok());
}

#[test]
fn an_account_is_past_the_limit_of_an_address_that_knows_it() {
    let attempts = Arc::new(Attempts::default());
    let now = Instant::now();
    for account in ["a@x", "b@x", "c@x", "d@x"] {
        logs_in(&attempts, account, HERE, now);
    }
    for stranger in 0..5 {
        fails(&attempts, &format!("{stranger}@x"), HERE, now);
    }
    assert_eq!(tries(&attempts, "new@x", HERE, now), Err(LIMITS.window));
    assert_eq!(tries(&attempts, "a@x", HERE, now), Ok(()), "past strangers");
    for account in ["a@x", "a@x", "b@x", "b@x", "c@x"] {
        fails(&attempts, account, HERE, now);
    }
    assert_eq!(
        tries(&attempts, "d@x", HERE, now),
        Ok(()),
        "past the others"
    );
    assert_eq!(tries(&attempts, "a@x", HERE, now), Err(LIMITS.window));
}

#[test]
fn a_password_that_was_wrong_takes_one_place() {
    let attempts = Arc::new(Attempts::default());
    let now = Instant::now();
    let begin = || attempts.begin("a@x", HERE, &LIMITS, now).expect("allowed");
    let (old, other) = (
        attempts.mark(b"salt", &"old"),
        attempts.mark(b"salt", &"other"),
    );
    assert_ne!(
        old,
        attempts.mark(b"new salt", &"old"),
        "it may be right now"
    );
    assert_eq!(begin().again(old, now), None);
    begin().failed(Some(old), now).expect("counted");
    for seconds in [0, 1, 2, 3, 4, 4] {
        assert_eq!(begin().again(old, now), Some(Duration::from_secs(seconds)));
    }
    assert_eq!(begin().again(other, now), None);
    assert_eq!(tries(&attempts, "a@x", HERE, now), Ok(()));
    // A walk: two proofs nobody can tell apart, then the password that made them.
    let mut walk = begin();
    for _ in 0..2 {
        walk.failed(None, now).expect("counted");
    }
    assert_eq!(tries(&attempts, "a@x", HERE, now), Err(LIMITS.window));
    for _ in 0..2 {
        walk.give_back(now);
    }
    drop(walk);
    assert_eq!(tries(&attempts, "a@x", HERE, now), Ok(()));
}

#[test]
fn who_tries_again_and_again_is_known_by_account_and_address() {
    let attempts = Arc::new(Attempts::default());
    let limits = AttemptLimits {
        per_account: 0,
        per_address: 0,
        ..LIMITS
    };
    let start = Instant::now();
    let at = |minutes: u64| start + MINUTE * u32::try_from(minutes).expect("few");
    for minute in 0..10 {
        assert!(attempts.stubborn(at(minute)).is_empty(), "people mistype");
        let attempt = attempts.begin("a@x", HERE, &limits, at(minute));
        let mut walk = attempt.expect("allowed");
        for _ in 0..3 {
            walk.failed(None, at(minute)).expect("counted");
        }
    }
    let found = Stubborn {
        account: "a@x".to_owned(),
        address: HERE,
        tries: 10,
    };
    assert_eq!(attempts.stubborn(at(10)), [found]);
    assert!(attempts.stubborn(at(60)).is_empty());
}
