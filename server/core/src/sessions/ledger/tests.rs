//! Tests of the ledger. Plain numbers are the keys of sessions.

use super::*;

/// Every session has a stream.
const ALL_CONNECTED: fn(u64) -> bool = |_| true;

fn range(first: i64, last: i64) -> PosRange {
    PosRange {
        first: Position(first),
        last: Position(last),
    }
}

fn held_by(session: u64) -> Holders {
    SmallVec::from([session])
}

#[test]
fn the_watermark_stops_below_the_first_unpaid_debt() {
    let mut ledger = Ledger::new(Acknowledged {
        up_to: Position(4),
        above: vec![],
    });
    for position in 5..=9 {
        ledger.add(Position(position), held_by(1));
    }
    assert!(ledger.caught_up(Position(9), 0));
    ledger.pay(Position(5));
    ledger.pay(Position(7));
    ledger.pay(Position(9));
    assert_eq!(ledger.up_to(), Position(5));
    let acknowledged = ledger.take_dirty();
    assert_eq!(
        acknowledged,
        Some(Acknowledged {
            up_to: Position(5),
            above: vec![range(7, 7), range(9, 9)]
        })
    );
    ledger.pay(Position(6));
    ledger.pay(Position(8));
    assert_eq!(
        ledger.take_dirty(),
        Some(Acknowledged {
            up_to: Position(9),
            above: vec![]
        })
    );
    assert_eq!(ledger.take_dirty(), None);
}

#[test]
fn a_debt_is_claimed_once_and_again_after_release() {
    let mut ledger = Ledger::new(Acknowledged::default());
    assert!(ledger.claim(Position(3), 1, ALL_CONNECTED));
    assert!(!ledger.claim(Position(3), 2, ALL_CONNECTED));
    assert!(ledger.caught_up(Position(3), 0));
    ledger.release(2);
    assert!(!ledger.has_unserved(ALL_CONNECTED));
    ledger.release(1);
    assert!(ledger.has_unserved(ALL_CONNECTED));
    assert!(ledger.claim(Position(3), 2, ALL_CONNECTED));
    ledger.pay(Position(3));
    assert!(!ledger.claim(Position(3), 1, ALL_CONNECTED));
}

#[test]
fn debts_paid_during_a_catch_up_are_written() {
    let mut ledger = Ledger::new(Acknowledged {
        up_to: Position(4),
        above: vec![range(9, 9)],
    });
    for position in [5, 7, 8, 12] {
        assert!(ledger.claim(Position(position), 1, ALL_CONNECTED));
        ledger.pay(Position(position));
    }
    let acknowledged = Acknowledged {
        up_to: Position(4),
        above: vec![range(5, 5), range(7, 9), range(12, 12)],
    };
    assert_eq!(ledger.take_dirty(), Some(acknowledged));
    assert_eq!(ledger.take_dirty(), None);
    assert!(!ledger.claim(Position(8), 1, ALL_CONNECTED));
    assert!(ledger.claim(Position(6), 1, ALL_CONNECTED));
    // Positions 10 and 11 were no debts, so they count as paid once the archive has been read. Only 6 is still unpaid.
    assert!(ledger.caught_up(Position(12), 0));
    let acknowledged = Acknowledged {
        up_to: Position(5),
        above: vec![range(7, 12)],
    };
    assert_eq!(ledger.take_dirty(), Some(acknowledged));
}

/// A *backlog* is the debts that a catch-up has read. `take_paid_backlog` returns the state to store once they are all paid.
#[test]
fn a_backlog_is_written_once_it_is_paid() {
    let mut ledger = Ledger::new(Acknowledged::default());
    assert!(
        ledger.claim(Position(1), 1, ALL_CONNECTED) && ledger.claim(Position(2), 1, ALL_CONNECTED)
    );
    assert!(ledger.caught_up(Position(2), 0));
    ledger.pay(Position(1));
    assert_eq!(ledger.take_paid_backlog(), None);
    ledger.pay(Position(2));
    let up_to = |paid: Option<Acknowledged>| paid.map(|paid| paid.up_to.0);
    assert_eq!(up_to(ledger.take_paid_backlog()), Some(2));
    // The acknowledgement of a live message is not written at once, because the next archive row records it.
    ledger.add(Position(3), held_by(1));
    ledger.pay(Position(3));
    assert_eq!(ledger.take_paid_backlog(), None);
    assert_eq!(up_to(ledger.take_dirty()), Some(3));
}

/// `reopened` reuses a ledger for the account's next session. It needs a new catch-up, because debts may have arisen meanwhile.
#[test]
fn a_reopened_ledger_remembers_what_is_paid_and_nothing_else() {
    let mut ledger = Ledger::new(Acknowledged::default());
    ledger.add(Position(1), held_by(1));
    assert!(ledger.caught_up(Position(1), 0));
    ledger.pay(Position(1));
    let mut ledger = ledger.reopened();
    // Message 2 was stored while the account was offline. Message 3 is delivered live before 2 is read.
    ledger.add(Position(3), held_by(1));
    assert!(!ledger.claim(Position(1), 2, ALL_CONNECTED));
    assert!(ledger.claim(Position(2), 2, ALL_CONNECTED));
}

#[test]
fn the_watermark_stays_before_the_archive_was_read() {
    let mut ledger = Ledger::new(Acknowledged {
        up_to: Position(1),
        above: vec![],
    });
    ledger.add(Position(8), held_by(1));
    ledger.pay(Position(8));
    let acknowledged = Acknowledged {
        up_to: Position(1),
        above: vec![range(8, 8)],
    };
    assert_eq!(ledger.take_dirty(), Some(acknowledged));
}

#[test]
fn a_debt_without_holders_can_be_claimed() {
    let mut ledger = Ledger::new(Acknowledged::default());
    assert!(ledger.caught_up(Position(0), 0));
    ledger.add(Position(1), Holders::new());
    assert!(ledger.has_unserved(ALL_CONNECTED));
    assert!(ledger.claim(Position(1), 8, ALL_CONNECTED));
    assert!(!ledger.has_unserved(ALL_CONNECTED));
}

/// A catch-up can read a message between its commit and its live delivery. `can_skip_live(position, session)` then keeps that
/// session, and no other, from getting it twice.
#[test]
fn live_delivery_skips_a_debt_that_a_catch_up_claimed() {
    let mut ledger = Ledger::new(Acknowledged::default());
    assert!(ledger.claim(Position(1), 1, ALL_CONNECTED));
    assert!(ledger.can_skip_live(Position(1), 1));
    assert!(!ledger.can_skip_live(Position(1), 2));
    assert!(!ledger.can_skip_live(Position(2), 1));
    assert!(ledger.caught_up(Position(1), 0));
    ledger.pay(Position(1));
    assert!(ledger.can_skip_live(Position(1), 1));
    assert!(!ledger.can_skip_live(Position(1), 2));
    // The live delivery comes after the payment, and must not bring the debt back.
    ledger.add(Position(1), Holders::new());
    assert!(ledger.is_settled());
}

#[test]
fn a_connected_session_claims_the_debts_of_a_disconnected_one() {
    let mut ledger = Ledger::new(Acknowledged::default());
    ledger.add(Position(1), held_by(1));
    assert!(ledger.caught_up(Position(1), 0));
    let is_connected = |session| session != 1;
    assert!(ledger.has_unserved(is_connected));
    assert!(!ledger.claim(Position(1), 1, is_connected), "it has it");
    assert!(ledger.claim(Position(1), 2, is_connected));
    assert!(!ledger.claim(Position(1), 3, is_connected));
    assert!(!ledger.has_unserved(is_connected));
    ledger.pay(Position(1));
    ledger.release(1);
    assert!(ledger.is_settled());
}

#[test]
fn a_debt_left_in_storage_survives_another_clients_acknowledgement() {
    let mut ledger = Ledger::new(Acknowledged::default());
    for position in 1..=3 {
        ledger.add(Position(position), held_by(1));
        ledger.leave(Position(position), 2);
    }
    assert!(ledger.caught_up(Position(3), 0));
    (1..=3).for_each(|position| ledger.pay(Position(position)));
    // Session 1 has acknowledged all three, so only session 2, which left them in storage, may still claim them.
    assert!(!ledger.has_unserved(ALL_CONNECTED));
    assert!(!ledger.claim(Position(1), 3, ALL_CONNECTED));
    assert!(ledger.claim(Position(1), 2, ALL_CONNECTED));
    assert!(!ledger.claim(Position(1), 2, ALL_CONNECTED));
    ledger.pay(Position(1));
    let acknowledged = ledger.take_dirty();
    assert_eq!(acknowledged.as_ref().map(|all| all.up_to.0), Some(1));
    let left = ledger.left_by(2);
    // `true` says that another client has acknowledged the message.
    assert_eq!(left, [(2, true), (3, true)]);
    // The same holds after a restart, where the sessions have other keys: session 2 is now session 5.
    let mut next = Ledger::new(acknowledged.unwrap_or_default());
    next.restore_left_debts(&left, 5);
    assert!(!next.claim(Position(2), 4, ALL_CONNECTED));
    assert!(next.claim(Position(2), 5, ALL_CONNECTED));
    assert!(ledger.claim(Position(2), 2, ALL_CONNECTED));
    // Once session 2 has ended, nobody needs the remaining messages, and the earlier acknowledgement pays them.
    ledger.release(2);
    assert!(ledger.is_settled());
}

#[test]
fn a_debt_dropped_during_a_catch_up_stays_unpaid() {
    let mut ledger = Ledger::new(Acknowledged::default());
    ledger.add(Position(1), held_by(1));
    let drops = ledger.drops();
    assert!(
        !ledger.claim(Position(1), 2, ALL_CONNECTED),
        "read past, because another has it"
    );
    // The catch-up of session 2 has skipped debt 1. The debt now loses its holder, and the overflow below drops it. If the
    // catch-up could finish, the debt would count as paid although nobody has acknowledged it.
    ledger.release(1);
    let last = UNPAID_MAX as i64 + 1;
    for position in 2..=last {
        ledger.add(Position(position), held_by(2));
    }
    assert!(!ledger.caught_up(Position(last), drops));
    assert!(ledger.claim(Position(1), 2, ALL_CONNECTED), "it is owed");
    assert!(ledger.caught_up(Position(last), ledger.drops()));
}

#[test]
fn paid_debts_stay_paid_when_the_ledger_overflows() {
    let mut ledger = Ledger::new(Acknowledged::default());
    ledger.add(Position(1), held_by(1));
    assert!(ledger.caught_up(Position(1), 0));
    ledger.pay(Position(1));
    for position in 2..=UNPAID_MAX as i64 + 2 {
        ledger.add(Position(position), Holders::new());
    }
    assert_eq!(ledger.drops(), 1);
    assert_eq!(ledger.up_to(), Position(1));
    assert!(!ledger.claim(Position(1), 1, ALL_CONNECTED));
    assert!(ledger.claim(Position(2), 1, ALL_CONNECTED));
}

#[test]
fn debts_left_in_storage_do_not_overflow_the_ledger() {
    let mut ledger = Ledger::new(Acknowledged::default());
    assert!(ledger.caught_up(Position(0), 0));
    for position in 1..=UNPAID_MAX as i64 + 1 {
        ledger.add(Position(position), held_by(1));
        ledger.leave(Position(position), 2);
        ledger.pay(Position(position));
    }
    assert_eq!(ledger.drops(), 0);
    assert!(ledger.claim(Position(1), 2, ALL_CONNECTED));
}

#[test]
fn a_ledger_that_found_no_debts_needs_no_read_and_no_write() {
    let mut ledger = Ledger::new(Acknowledged::from_numbers(4, &[]));
    ledger.found_no_debts();
    assert!(ledger.is_settled() && !ledger.has_unserved(ALL_CONNECTED));
    assert_eq!(ledger.take_dirty(), None);

    assert!(!ledger.is_paid(Position(7)));
    ledger.add(Position(7), held_by(1));
    assert_eq!(ledger.up_to(), Position(6));
    ledger.release(1);
    assert!(ledger.has_unserved(ALL_CONNECTED));
}
