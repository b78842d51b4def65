//! Tests of the ledger: debts that are owed, left in storage and paid.

use super::*;

/// Every session has a stream.
const ANY: fn(u64) -> bool = |_| true;

fn held_by(session: u64) -> Holders {
    SmallVec::from([session])
}

#[test]
fn the_watermark_stops_below_the_first_unpaid_debt() {
    let mut ledger = Ledger::new(Acknowledged {
        up_to: 4,
        above: vec![],
    });
    for position in 5..=9 {
        ledger.add(position, held_by(1));
    }
    assert!(ledger.caught_up(9, 0));
    ledger.pay(5);
    ledger.pay(7);
    ledger.pay(9);
    assert_eq!(ledger.up_to(), 5);
    let acknowledged = ledger.take_dirty();
    assert_eq!(
        acknowledged,
        Some(Acknowledged {
            up_to: 5,
            above: vec![(7, 7), (9, 9)]
        })
    );
    ledger.pay(6);
    ledger.pay(8);
    assert_eq!(
        ledger.take_dirty(),
        Some(Acknowledged {
            up_to: 9,
            above: vec![]
        })
    );
    assert_eq!(ledger.take_dirty(), None);
}

#[test]
fn a_debt_is_claimed_once_and_again_after_release() {
    let mut ledger = Ledger::new(Acknowledged::default());
    assert!(ledger.claim(3, 1, ANY));
    assert!(!ledger.claim(3, 2, ANY));
    assert!(ledger.caught_up(3, 0));
    ledger.release(2);
    assert!(!ledger.has_unserved(ANY));
    ledger.release(1);
    assert!(ledger.has_unserved(ANY));
    assert!(ledger.claim(3, 2, ANY));
    ledger.pay(3);
    assert!(!ledger.claim(3, 1, ANY));
}

#[test]
fn what_is_paid_before_the_archive_was_read_to_its_end_is_written_too() {
    let mut ledger = Ledger::new(Acknowledged {
        up_to: 4,
        above: vec![(9, 9)],
    });
    for position in [5, 7, 8, 12] {
        assert!(ledger.claim(position, 1, ANY));
        ledger.pay(position);
    }
    let acknowledged = Acknowledged {
        up_to: 4,
        above: vec![(5, 5), (7, 9), (12, 12)],
    };
    assert_eq!(ledger.take_dirty(), Some(acknowledged));
    assert_eq!(ledger.take_dirty(), None);
    assert!(!ledger.claim(8, 1, ANY));
    assert!(ledger.claim(6, 1, ANY));
    assert!(ledger.caught_up(12, 0));
    let acknowledged = Acknowledged {
        up_to: 5,
        above: vec![(7, 12)],
    };
    assert_eq!(ledger.take_dirty(), Some(acknowledged));
}

#[test]
fn a_backlog_is_written_once_it_is_paid() {
    let mut ledger = Ledger::new(Acknowledged::default());
    assert!(ledger.claim(1, 1, ANY) && ledger.claim(2, 1, ANY));
    assert!(ledger.caught_up(2, 0));
    ledger.pay(1);
    assert_eq!(ledger.take_paid_backlog(), None);
    ledger.pay(2);
    let up_to = |paid: Option<Acknowledged>| paid.map(|paid| paid.up_to);
    assert_eq!(up_to(ledger.take_paid_backlog()), Some(2));
    // What comes live is told by what comes next.
    ledger.add(3, held_by(1));
    ledger.pay(3);
    assert_eq!(ledger.take_paid_backlog(), None);
    assert_eq!(up_to(ledger.take_dirty()), Some(3));
}

#[test]
fn a_reopened_ledger_remembers_what_is_paid_and_nothing_else() {
    let mut ledger = Ledger::new(Acknowledged::default());
    ledger.add(1, held_by(1));
    assert!(ledger.caught_up(1, 0));
    ledger.pay(1);
    let mut ledger = ledger.reopened();
    // 2 was committed while nobody was there; 3 comes live before 2 is read.
    ledger.add(3, held_by(1));
    assert!(!ledger.claim(1, 2, ANY));
    assert!(ledger.claim(2, 2, ANY));
}

#[test]
fn the_watermark_stays_before_the_archive_was_read() {
    let mut ledger = Ledger::new(Acknowledged {
        up_to: 1,
        above: vec![],
    });
    ledger.add(8, held_by(1));
    ledger.pay(8);
    let acknowledged = Acknowledged {
        up_to: 1,
        above: vec![(8, 8)],
    };
    assert_eq!(ledger.take_dirty(), Some(acknowledged));
}

#[test]
fn a_debt_that_nobody_took_is_free() {
    let mut ledger = Ledger::new(Acknowledged::default());
    assert!(ledger.caught_up(0, 0));
    ledger.add(1, Holders::new());
    assert!(ledger.has_unserved(ANY));
    assert!(ledger.claim(1, 8, ANY));
    assert!(!ledger.has_unserved(ANY));
}

#[test]
fn what_a_catch_up_took_before_it_came_live_is_neither_given_nor_noted_again() {
    let mut ledger = Ledger::new(Acknowledged::default());
    assert!(ledger.claim(1, 1, ANY));
    assert!(ledger.spares(1, 1));
    assert!(!ledger.spares(1, 2));
    assert!(!ledger.spares(2, 1));
    assert!(ledger.caught_up(1, 0));
    ledger.pay(1);
    assert!(ledger.spares(1, 2));
    ledger.add(1, Holders::new());
    assert!(ledger.is_settled());
}

#[test]
fn who_reaches_its_client_takes_what_only_others_hold() {
    let mut ledger = Ledger::new(Acknowledged::default());
    ledger.add(1, held_by(1));
    assert!(ledger.caught_up(1, 0));
    let there = |session| session != 1;
    assert!(ledger.has_unserved(there));
    assert!(!ledger.claim(1, 1, there), "it has it");
    assert!(ledger.claim(1, 2, there));
    assert!(!ledger.claim(1, 3, there));
    assert!(!ledger.has_unserved(there));
    ledger.pay(1);
    ledger.release(1);
    assert!(ledger.is_settled());
}

#[test]
fn what_a_session_left_is_owed_to_it_though_another_client_has_it() {
    let mut ledger = Ledger::new(Acknowledged::default());
    for position in 1..=3 {
        ledger.add(position, held_by(1));
        ledger.leave(position, 2);
    }
    assert!(ledger.caught_up(3, 0));
    (1..=3).for_each(|position| ledger.pay(position));
    assert!(!ledger.has_unserved(ANY));
    assert!(!ledger.claim(1, 3, ANY));
    assert!(ledger.claim(1, 2, ANY));
    assert!(!ledger.claim(1, 2, ANY));
    ledger.pay(1);
    let acknowledged = ledger.take_dirty();
    assert_eq!(acknowledged.as_ref().map(|all| all.up_to), Some(1));
    let left = ledger.left_by(2);
    assert_eq!(left, [(2, true), (3, true)]);
    // The same after a restart, where the sessions have other keys.
    let mut next = Ledger::new(acknowledged.unwrap_or_default());
    next.leave_again(&left, 5);
    assert!(!next.claim(2, 4, ANY));
    assert!(next.claim(2, 5, ANY));
    assert!(ledger.claim(2, 2, ANY));
    ledger.release(2);
    assert!(ledger.is_settled());
}

#[test]
fn what_was_dropped_behind_a_catch_up_is_not_paid() {
    let mut ledger = Ledger::new(Acknowledged::default());
    ledger.add(1, held_by(1));
    let drops = ledger.drops();
    assert!(
        !ledger.claim(1, 2, ANY),
        "read past, because another has it"
    );
    ledger.release(1);
    let last = OUTSTANDING_MAX as i64 + 1;
    for position in 2..=last {
        ledger.add(position, held_by(2));
    }
    assert!(!ledger.caught_up(last, drops));
    assert!(ledger.claim(1, 2, ANY), "it is owed");
    assert!(ledger.caught_up(last, ledger.drops()));
}

#[test]
fn what_is_paid_stays_so_where_debts_are_dropped() {
    let mut ledger = Ledger::new(Acknowledged::default());
    ledger.add(1, held_by(1));
    assert!(ledger.caught_up(1, 0));
    ledger.pay(1);
    for position in 2..=OUTSTANDING_MAX as i64 + 2 {
        ledger.add(position, Holders::new());
    }
    assert_eq!(ledger.drops(), 1);
    assert_eq!(ledger.up_to(), 1);
    assert!(!ledger.claim(1, 1, ANY));
    assert!(ledger.claim(2, 1, ANY));
}

#[test]
fn what_one_session_leaves_for_long_drops_nobodys_debts() {
    let mut ledger = Ledger::new(Acknowledged::default());
    assert!(ledger.caught_up(0, 0));
    for position in 1..=OUTSTANDING_MAX as i64 + 1 {
        ledger.add(position, held_by(1));
        ledger.leave(position, 2);
        ledger.pay(position);
    }
    assert_eq!(ledger.drops(), 0);
    assert!(ledger.claim(1, 2, ANY));
}
