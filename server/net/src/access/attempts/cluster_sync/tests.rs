//! Tests of members that exchange their failed logins, one rule per test.
//!
//! Each member counts failed logins by account and by address. It sends the result of each attempt to the others as a *report*,
//! one line of JSON that starts with the result's age in milliseconds. `take_new_reports` returns a member's own results since
//! the last call, and `all` returns everything that it remembers. The tests pass these texts on by hand, with `receive`.
//!
//! `LIMITS` allows 3 failures per account and 5 per address within a *window* of 300 seconds. At a limit, an attempt must wait
//! until the oldest failure expires. An address from which an account has logged in is *known*, and has a separate count for that
//! account, so that guessing from other addresses cannot lock the user out.
//!
//! If the same wrong password is tried again, it does not count as another failure. A report has the number of these repetitions
//! in `again`.

use std::sync::Arc;

use super::super::tests::{IP_A, IP_B, LIMITS};
use super::*;

/// Two cluster members. A member collects reports only after its first call of `take_new_reports`, so that call is made here.
fn two_members(now: Instant) -> [Arc<Attempts>; 2] {
    let members = [(), ()].map(|()| Arc::new(Attempts::default()));
    members
        .iter()
        .for_each(|member| drop(member.take_new_reports(now)));
    members
}

fn receive(listener: &Attempts, reports: &str, now: Instant) {
    reports
        .lines()
        .for_each(|line| listener.learn(line, &LIMITS, now));
}

fn begin(member: &Arc<Attempts>, account: &str, from: IpAddr, now: Instant) -> Attempt {
    let attempt = member.begin(account, from, &LIMITS, now);
    attempt.expect("allowed")
}

fn fail(member: &Arc<Attempts>, account: &str, from: IpAddr, now: Instant) {
    let outcome = begin(member, account, from, now).failed(None, now);
    outcome.expect("not held back");
}

/// How long a new attempt must wait before its password is checked.
fn wait_time(member: &Arc<Attempts>, account: &str, from: IpAddr, now: Instant) -> Duration {
    let turn = begin(member, account, from, now).try_take_turn(now);
    turn.err().unwrap_or_default()
}

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// The format must not change, because members of two versions exchange it during a rolling upgrade.
#[test]
fn the_json_format_is_stable() {
    let now = Instant::now();
    let report = |what, known| AttemptReport {
        at: now - Duration::from_millis(250),
        account: "a@x".to_owned(),
        address: IP_A,
        known,
        what,
    };
    let reports = [
        report(Outcome::Wrong { mark: 7, again: 1 }, false),
        report(Outcome::GivenBack { mark: u64::MAX }, true),
        report(Outcome::LoggedIn, true),
    ];
    let expected = r#"[250,{"account":"a@x","address":"192.0.2.1","known":false,"what":{"wrong":{"mark":7,"again":1}}}]
[250,{"account":"a@x","address":"192.0.2.1","known":true,"what":{"given-back":{"mark":18446744073709551615}}}]
[250,{"account":"a@x","address":"192.0.2.1","known":true,"what":"logged-in"}]
"#;
    assert_eq!(json_lines(&reports, now), expected);
}

#[test]
fn unknown_lines_and_fields_are_ignored() {
    let now = Instant::now();
    let [member, _] = two_members(now);
    for line in [
        "",
        "x",
        // An unknown kind of result, and an impossible age.
        r#"[1,{"account":"a@x","address":"192.0.2.1","known":false,"what":"locked"}]"#,
        r#"[18446744073709551615,{"account":"a@x","address":"192.0.2.1","known":false,"what":"logged-in"}]"#,
    ] {
        member.learn(line, &LIMITS, now);
    }
    assert_eq!(member.all(now), "");
    let more =
        r#"[1,{"account":"a@x","address":"192.0.2.1","known":false,"what":"logged-in","why":1}]"#;
    member.learn(more, &LIMITS, now);
    assert!(member.all(now).contains("a@x"), "more than this one knows");
}

#[test]
fn a_limit_applies_and_expires_on_all_members() {
    let start = Instant::now();
    let [member_a, member_b] = two_members(start);
    for second in 0..3 {
        fail(&member_a, "a@x", IP_A, start + seconds(second));
    }
    let later = start + seconds(10);
    let reports = member_a.take_new_reports(later);
    // Duplicate reports count once.
    for _ in 0..2 {
        receive(&member_b, &reports, later);
        receive(&member_b, &member_a.all(later), later + seconds(1));
    }
    // The account is at its limit until its first failure, now 10 seconds old, expires. The address has only 3 of 5 failures.
    for member in [&member_a, &member_b] {
        assert_eq!(wait_time(member, "a@x", IP_B, later), seconds(290));
        assert_eq!(wait_time(member, "b@x", IP_A, later), Duration::ZERO);
    }
    // Two more failures bring the address to its limit. B reports only those two, and not the three that it has received.
    for _ in 0..2 {
        fail(&member_b, "b@x", IP_A, later);
    }
    assert_eq!(
        wait_time(&member_b, "c@x", IP_A, later),
        seconds(290),
        "an address"
    );
    assert_eq!(
        member_b.take_new_reports(later).lines().count(),
        2,
        "its own alone"
    );
    let after_window = start + seconds(300);
    assert_eq!(
        wait_time(&member_b, "a@x", IP_B, after_window),
        Duration::ZERO
    );
}

/// If several members reach the limit concurrently, the lockout still lasts no longer than one window.
#[test]
fn many_tries_at_once_end_with_their_window() {
    let start = Instant::now();
    let [member_a, member_b] = two_members(start);
    for tenth in 0..3 {
        let now = start + Duration::from_millis(100 * tenth);
        fail(&member_a, "a@x", IP_A, now);
        fail(&member_b, "a@x", IP_B, now);
    }
    let later = start + seconds(1);
    receive(&member_b, &member_a.take_new_reports(later), later);
    // B keeps the newest three of the six failures. The oldest of those is 0.9 seconds old.
    let wait = wait_time(&member_b, "a@x", IP_A, later);
    assert!(wait > seconds(299) && wait < seconds(300), "{wait:?}");
}

#[test]
fn a_login_forgives_and_makes_an_address_known_at_all_members() {
    let now = Instant::now();
    let [member_a, member_b] = two_members(now);
    fail(&member_a, "a@x", IP_A, now);
    fail(&member_a, "a@x", IP_A, now + seconds(1));
    receive(
        &member_b,
        &member_a.take_new_reports(now + seconds(1)),
        now + seconds(1),
    );
    let later = now + seconds(2);
    // The login at B clears both failures at A too, and makes `IP_A` known. It then takes three new failures to reach the limit,
    // and the wait applies only to addresses that are not known.
    begin(&member_b, "a@x", IP_A, later).succeeded(later);
    receive(&member_a, &member_b.take_new_reports(later), later);
    for second in 3..6 {
        fail(&member_a, "a@x", IP_B, now + seconds(second));
    }
    let later = now + seconds(6);
    assert_eq!(wait_time(&member_a, "a@x", IP_B, later), seconds(297));
    assert_eq!(
        wait_time(&member_a, "a@x", IP_A, later),
        Duration::ZERO,
        "its own"
    );
    // A new member receives all earlier results at once.
    let new = Arc::new(Attempts::default());
    receive(&new, &member_a.all(later), later);
    assert_eq!(wait_time(&new, "a@x", IP_B, later), seconds(297));
    assert_eq!(wait_time(&new, "a@x", IP_A, later), Duration::ZERO);
}

#[test]
fn a_repeated_password_counts_once_on_all_members() {
    let now = Instant::now();
    let [member_a, member_b] = two_members(now);
    // A client tries one wrong password with SCRAM and then with PLAIN, which is one `round`. SCRAM does not reveal the password,
    // so that failure is recorded without the password's mark. It is retracted when the same password fails with PLAIN, and B
    // must retract it too.
    let mark = member_a.mark(b"salt", &"old");
    assert_eq!(mark, member_b.mark(b"salt", &"old"));
    let mut round = begin(&member_a, "a@x", IP_A, now);
    round.failed(None, now).expect("counted");
    receive(&member_b, &member_a.take_new_reports(now), now);
    round.retract_failure(now);
    let later = now + seconds(1);
    round.failed(Some(mark), later).expect("counted");
    receive(&member_b, &member_a.take_new_reports(later), later);
    // The members share the count of repetitions. The first, at B, is not delayed. The second, at A, is delayed by one second.
    let pause = begin(&member_b, "a@x", IP_A, later).repeat_delay(mark, later);
    assert_eq!(pause, Some(Duration::ZERO));
    receive(&member_a, &member_b.take_new_reports(later), later);
    let pause = begin(&member_a, "a@x", IP_A, later).repeat_delay(mark, later);
    assert_eq!(pause, Some(seconds(1)), "for the second time");
    // All this has counted as one failure on each member, so it takes exactly two more to reach the limit.
    for member in [&member_a, &member_b] {
        for second in 2..4 {
            assert_eq!(wait_time(member, "a@x", IP_A, later), Duration::ZERO);
            fail(member, "a@x", IP_A, now + seconds(second));
        }
        assert_ne!(wait_time(member, "a@x", IP_A, later), Duration::ZERO);
    }
}

#[test]
fn a_flood_does_not_fill_memory() {
    let now = Instant::now();
    let [member_a, member_b] = two_members(now);
    for number in 0..MAX_ENTRIES as u128 + 10 {
        // IPv6 addresses are counted by their /64 network, so the number goes into the upper half.
        let from = IpAddr::from((number << 64).to_be_bytes());
        fail(&member_a, &format!("{number}@x"), from, now);
    }
    let reports = member_a.take_new_reports(now);
    assert_eq!(reports.lines().count(), MAX_ENTRIES);
    receive(&member_b, &reports, now);
    receive(&member_b, &member_a.all(now), now);
    let state = member_b.state.lock();
    assert!(state.accounts.histories.len() <= MAX_ENTRIES);
    assert!(state.addresses.histories.len() <= MAX_ENTRIES);
}

#[test]
fn sign_ups_and_typing_errors_count_at_all_members() {
    let now = Instant::now();
    let [one, two] = two_members(now);
    for (number, account) in (0..).zip(["a@x", "a@x", "a@x", "b@x", "b@x"]) {
        one.password_chosen(account, IP_A, now);
        fail(&one, account, IP_A, now + Duration::from_millis(number));
    }
    let now = now + seconds(1);
    begin(&one, "a@x", IP_A, now).succeeded(now);
    for number in 0..LIMITS.per_address {
        let at = now + Duration::from_millis(number.into());
        fail(&one, &format!("{number}@x"), IP_A, at);
    }

    let now = now + seconds(1);
    receive(&two, &one.take_new_reports(now), now);
    assert_eq!(wait_time(&two, "b@x", IP_A, now), Duration::ZERO);
    assert_ne!(wait_time(&two, "a@x", IP_A, now), Duration::ZERO);
    assert_ne!(wait_time(&two, "new@x", IP_A, now), Duration::ZERO);
}
