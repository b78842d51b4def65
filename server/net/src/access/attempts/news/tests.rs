//! Tests of members that exchange their failed logins, one rule per test.

use std::sync::Arc;

use super::super::tests::{HERE, LIMITS, THERE};
use super::*;

/// A member, and another one that it has told everything.
fn two(now: Instant) -> [Arc<Attempts>; 2] {
    let members = [(), ()].map(|()| Arc::new(Attempts::default()));
    members.iter().for_each(|member| drop(member.news(now)));
    members
}

fn hear(listener: &Attempts, said: &str, now: Instant) {
    said.lines()
        .for_each(|line| listener.learn(line, &LIMITS, now));
}

fn begin(member: &Arc<Attempts>, account: &str, from: IpAddr, now: Instant) -> Attempt {
    let attempt = member.begin(account, from, &LIMITS, now);
    attempt.expect("allowed")
}

fn fails(member: &Arc<Attempts>, account: &str, from: IpAddr, now: Instant) {
    let told = begin(member, account, from, now).failed(None, now);
    told.expect("not held back");
}

/// How long a password is not looked at.
fn waits(member: &Arc<Attempts>, account: &str, from: IpAddr, now: Instant) -> Duration {
    let turn = begin(member, account, from, now).turn(now);
    turn.err().unwrap_or_default()
}

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// In a rolling upgrade members of two versions talk to each other: what this one writes stays as it is.
#[test]
fn news_stay_what_they_are() {
    let now = Instant::now();
    let news = |what, known| News {
        at: now - Duration::from_millis(250),
        account: "a@x".to_owned(),
        address: HERE,
        known,
        what,
    };
    let said = [
        news(What::Wrong { mark: 7, again: 1 }, false),
        news(What::GivenBack { mark: u64::MAX }, true),
        news(What::LoggedIn, true),
    ];
    let expected = r#"[250,{"account":"a@x","address":"192.0.2.1","known":false,"what":{"wrong":{"mark":7,"again":1}}}]
[250,{"account":"a@x","address":"192.0.2.1","known":true,"what":{"given-back":{"mark":18446744073709551615}}}]
[250,{"account":"a@x","address":"192.0.2.1","known":true,"what":"logged-in"}]
"#;
    assert_eq!(lines(&said, now), expected);
}

#[test]
fn what_a_newer_version_says_does_no_harm() {
    let now = Instant::now();
    let [member, _] = two(now);
    for line in [
        "",
        "x",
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
fn a_limit_holds_at_all_members_and_ends_at_all() {
    let start = Instant::now();
    let [here, there] = two(start);
    for second in 0..3 {
        fails(&here, "a@x", HERE, start + seconds(second));
    }
    let later = start + seconds(10);
    let said = here.news(later);
    // However often it is told, and by however many.
    for _ in 0..2 {
        hear(&there, &said, later);
        hear(&there, &here.all(later), later + seconds(1));
    }
    for member in [&here, &there] {
        assert_eq!(waits(member, "a@x", THERE, later), seconds(290));
        assert_eq!(waits(member, "b@x", HERE, later), Duration::ZERO);
    }
    for _ in 0..2 {
        fails(&there, "b@x", HERE, later);
    }
    assert_eq!(
        waits(&there, "c@x", HERE, later),
        seconds(290),
        "an address"
    );
    assert_eq!(there.news(later).lines().count(), 2, "its own alone");
    let over = start + seconds(300);
    assert_eq!(waits(&there, "a@x", THERE, over), Duration::ZERO);
}

/// Members that count up to the limit at once lock nobody out for longer than the last of these tries does.
#[test]
fn many_tries_at_once_end_with_their_window() {
    let start = Instant::now();
    let [here, there] = two(start);
    for tenth in 0..3 {
        let now = start + Duration::from_millis(100 * tenth);
        fails(&here, "a@x", HERE, now);
        fails(&there, "a@x", THERE, now);
    }
    let later = start + seconds(1);
    hear(&there, &here.news(later), later);
    let wait = waits(&there, "a@x", HERE, later);
    assert!(wait > seconds(299) && wait < seconds(300), "{wait:?}");
}

#[test]
fn a_login_forgives_and_makes_an_address_known_at_all_members() {
    let now = Instant::now();
    let [here, there] = two(now);
    fails(&here, "a@x", HERE, now);
    fails(&here, "a@x", HERE, now + seconds(1));
    hear(&there, &here.news(now + seconds(1)), now + seconds(1));
    let later = now + seconds(2);
    begin(&there, "a@x", HERE, later).succeeded(later);
    hear(&here, &there.news(later), later);
    for second in 3..6 {
        fails(&here, "a@x", THERE, now + seconds(second));
    }
    let later = now + seconds(6);
    assert_eq!(waits(&here, "a@x", THERE, later), seconds(297));
    assert_eq!(waits(&here, "a@x", HERE, later), Duration::ZERO, "its own");
    // What was told before the login, and comes late.
    let new = Arc::new(Attempts::default());
    hear(&new, &here.all(later), later);
    assert_eq!(waits(&new, "a@x", THERE, later), seconds(297));
    assert_eq!(waits(&new, "a@x", HERE, later), Duration::ZERO);
}

#[test]
fn one_password_takes_one_place_at_all_members() {
    let now = Instant::now();
    let [here, there] = two(now);
    let mark = here.mark(b"salt", &"old");
    assert_eq!(mark, there.mark(b"salt", &"old"));
    let mut walk = begin(&here, "a@x", HERE, now);
    walk.failed(None, now).expect("counted");
    hear(&there, &here.news(now), now);
    walk.give_back(now);
    let later = now + seconds(1);
    walk.failed(Some(mark), later).expect("counted");
    hear(&there, &here.news(later), later);
    let pause = begin(&there, "a@x", HERE, later).again(mark, later);
    assert_eq!(pause, Some(Duration::ZERO));
    hear(&here, &there.news(later), later);
    let pause = begin(&here, "a@x", HERE, later).again(mark, later);
    assert_eq!(pause, Some(seconds(1)), "for the second time");
    for member in [&here, &there] {
        for second in 2..4 {
            assert_eq!(waits(member, "a@x", HERE, later), Duration::ZERO);
            fails(member, "a@x", HERE, now + seconds(second));
        }
        assert_ne!(waits(member, "a@x", HERE, later), Duration::ZERO);
    }
}

#[test]
fn a_flood_does_not_fill_memory() {
    let now = Instant::now();
    let [here, there] = two(now);
    for number in 0..MAX_ENTRIES as u128 + 10 {
        let from = IpAddr::from((number << 64).to_be_bytes());
        fails(&here, &format!("{number}@x"), from, now);
    }
    let said = here.news(now);
    assert_eq!(said.lines().count(), MAX_ENTRIES);
    hear(&there, &said, now);
    hear(&there, &here.all(now), now);
    let state = there.state.lock();
    assert!(state.accounts.lanes.len() <= MAX_ENTRIES);
    assert!(state.addresses.lanes.len() <= MAX_ENTRIES);
}
