//! Push registrations and markers on either engine.
//!
//! A *registration* belongs to an account and a device, which is identified by a number. The last argument of `push_register`
//! limits the account's devices. Beyond it, those with the most refusals are dropped first, then the oldest.
//! `push_accounts(after, limit)` lists the accounts that have registrations, and `push_owners(host, device, limit)` those of a
//! host that have registered this device.
//!
//! Only the newest marker of each account and device is kept. Markers are written with an archive commit or by `push_due_set`.
//!
//! Where a call needs a limit that does not matter to the test, it gets 9.

use eider_storage::{Cause, MarkerKey, PushDue, PushRegistration};

use super::*;

/// A registration whose time follows the device's number, so that a lower number is older.
pub fn registration(device: i64) -> PushRegistration {
    PushRegistration {
        device,
        resource: "phone".into(),
        request: "<enable/>".into(),
        enabled_at: at_second(device),
        refusals: 0,
    }
}

pub fn due(account: AccountId, key: i64, seconds: i64) -> PushDue {
    PushDue {
        account,
        key: MarkerKey(key),
        at: at_second(seconds),
        summary: format!("event {seconds}"),
    }
}

pub async fn push_registrations_are_replaced_and_limited(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let has_push = async || s.account_by_id(alice).await.unwrap().unwrap().has_push;
    let devices = async || {
        let all = s.push_registrations(alice).await.unwrap();
        all.iter().map(|one| one.device).collect::<Vec<_>>()
    };
    assert!(!has_push().await);
    s.push_register(alice, &registration(1), 3).await.unwrap();
    let owners = s.push_accounts(AccountId(0), 9).await.unwrap();
    let (_, host) = owners[0].1.split_once('@').unwrap();
    assert_eq!(s.push_owners(host, 1, 9).await.unwrap(), owners);
    assert!(s.push_owners(host, 2, 9).await.unwrap().is_empty());
    assert!(s.push_owners("other.test", 1, 9).await.unwrap().is_empty());
    let moved = PushRegistration {
        resource: "tablet".into(),
        ..registration(1)
    };
    s.push_register(alice, &moved, 3).await.unwrap();
    assert_eq!(s.push_registrations(alice).await.unwrap(), [moved]);
    assert!(has_push().await);
    for device in 2..=4 {
        let new = registration(device);
        s.push_register(alice, &new, 3).await.unwrap();
    }
    assert_eq!(devices().await, [2, 3, 4]);
    s.push_set_refusals(alice, 4, 2).await.unwrap();
    assert_eq!(s.push_registrations(alice).await.unwrap()[2].refusals, 2);
    // Device 4 is dropped for its refusals. The new registration stays, although its time is the oldest.
    s.push_register(alice, &registration(-5), 3).await.unwrap();
    assert_eq!(devices().await, [-5, 2, 3]);
    s.push_unregister(alice, &[-5, 3, 9]).await.unwrap();
    assert_eq!(devices().await, [2]);
    s.account_remove(alice, &[], Cause::Request).await.unwrap();
    s.push_register(alice, &registration(1), 3).await.unwrap();
    assert!(devices().await.is_empty());
}

pub async fn accounts_with_push_are_listed_once(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    account(s, "bob").await;
    let carol = account(s, "carol").await;
    for (account, device) in [(alice, 1), (alice, 2), (carol, 1)] {
        let new = registration(device);
        s.push_register(account, &new, 3).await.unwrap();
    }
    let all = [
        (alice, "alice@example.org".to_owned()),
        (carol, "carol@example.org".to_owned()),
    ];
    assert_eq!(s.push_accounts(AccountId(0), 2).await.unwrap(), all);
    assert_eq!(s.push_accounts(AccountId(0), 1).await.unwrap(), all[..1]);
    assert_eq!(s.push_accounts(alice, 2).await.unwrap(), all[1..]);
}

pub async fn the_newest_push_marker_stays(bench: &mut Bench) {
    let alice = account(&bench.storage, "alice").await;
    let bob = account(&bench.storage, "bob").await;
    let mut commit = commit_of(
        "hi",
        vec![row(alice, 0, "bob@example.org", ARCHIVED_DEBT, NOW)],
    );
    commit.push_due = vec![due(alice, -1, 2), due(alice, -1, 3), due(bob, 1, 1)];
    bench.storage.archive_commit(commit).await.unwrap();
    bench.reopen().await;
    let s = &bench.storage;
    // The first of these is older than the stored marker of its device, so it is ignored.
    let late = [due(alice, -1, 1), due(alice, 2, 4)];
    s.push_due_set(&late).await.unwrap();
    s.account_remove(bob, &[], Cause::Request).await.unwrap();
    let of_alice = |due| (due, Some("alice@example.org".to_owned()));
    let first = [due(alice, -1, 3), due(alice, 2, 4)].map(of_alice);
    assert_eq!(s.push_due_list(None, 2).await.unwrap(), first);
    // The marker of a removed account is still listed, but without an address.
    let rest = s.push_due_list(Some(&first[1].0), 2).await.unwrap();
    assert_eq!(rest, [(due(bob, 1, 1), None)]);
    // A marker is cleared unless it is newer than the given time, so only the one with key -1, from second 3, stays.
    let done = [
        (alice, MarkerKey(-1), at_second(2)),
        (alice, MarkerKey(2), at_second(4)),
        (bob, MarkerKey(1), at_second(9)),
    ];
    s.push_due_clear(&done).await.unwrap();
    assert_eq!(s.push_due_list(None, 9).await.unwrap(), first[..1]);
}

/// Makes each call for an account without registrations, while another account has device 1. Returns the name of each call, and
/// whether it gave the expected result.
pub async fn as_stranger(s: &Arc<dyn Storage>, eve: AccountId) -> [(&'static str, bool); 4] {
    let found = s.push_registrations(eve).await.unwrap();
    let refused = s.push_set_refusals(eve, 1, 9).await;
    let removed = s.push_unregister(eve, &[1]).await;
    let added = s.push_register(eve, &registration(2), 1).await;
    [
        ("push_registrations", found.is_empty()),
        ("push_set_refusals", refused.is_ok()),
        ("push_unregister", removed.is_ok()),
        ("push_register", added.is_ok()),
    ]
}
