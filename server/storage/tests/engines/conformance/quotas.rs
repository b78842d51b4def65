//! An account's own quotas and its transfer credit on either engine. `transfers.rs` explains reservations.

use eider_storage::Allowance::{Ended, Exhausted, UpTo};
use eider_storage::{
    CREDIT_ENTRIES_MAX, Cause, Credit, CreditEntry, Error, OwnQuotas, QuotaKind, Reservation,
    Transfer, TransferQuota, TransferQuotas, UNLIMITED_BYTES,
};

use super::transfers::transfer;
use super::*;

const ALICE: &str = "alice@example.org";

pub fn entry(reference: &str, bytes: i64) -> CreditEntry {
    CreditEntry {
        reference: reference.to_owned(),
        bytes,
        at: NOW,
    }
}

async fn credit(s: &Arc<dyn Storage>, account: AccountId) -> u64 {
    s.quota_credit(account).await.unwrap().bytes
}

/// Stores transfer `n` of alice after it has relayed `bytes`, and asks for `more`. With `None`, it has ended. The configuration
/// allows each account 100 bytes.
async fn relay(
    s: &Arc<dyn Storage>,
    n: i64,
    bytes: u64,
    more: Option<u64>,
) -> eider_storage::Allowance {
    let record = Transfer {
        bytes,
        outcome: more.is_none().then(|| "closed".to_owned()),
        ..transfer(n, ALICE)
    };
    let reservation = Reservation {
        is_first: bytes == 0,
        bytes: more.unwrap_or(0),
        spares_credit: false,
        quotas: TransferQuotas {
            account_bytes: 100,
            ..TransferQuotas::default()
        },
    };
    s.transfer_store(&record, reservation, &[]).await.unwrap()
}

pub async fn own_quotas_replace_those_of_the_configuration(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let set = async |kind, bytes| s.quota_set(alice, kind, bytes).await;
    set(QuotaKind::Upload, Some(7)).await.unwrap();
    set(QuotaKind::Transfer, Some(0)).await.unwrap();
    let own = OwnQuotas {
        upload: Some(7),
        transfer: Some(0),
    };
    assert_eq!(s.quota_get(alice).await.unwrap(), own);
    let exhausted = Exhausted(TransferQuota::AccountBytes);
    assert_eq!(relay(s, 1, 0, Some(999)).await, exhausted);
    set(QuotaKind::Transfer, None).await.unwrap();
    assert_eq!(relay(s, 2, 0, Some(999)).await, UpTo(100));
    let unlimited = Some(UNLIMITED_BYTES);
    set(QuotaKind::Transfer, unlimited).await.unwrap();
    assert_eq!(relay(s, 3, 0, Some(999)).await, UpTo(999));

    s.quota_credit_add(alice, &entry("a", 5)).await.unwrap();
    s.account_remove(alice, &[], Cause::Request).await.unwrap();
    assert_eq!(s.quota_get(alice).await.unwrap(), OwnQuotas::default());
    assert_eq!(s.quota_credit(alice).await.unwrap(), Credit::default());
    let refused = set(QuotaKind::Upload, Some(7)).await;
    assert!(matches!(refused, Err(Error::Conflict(_))));
    let refused = s.quota_credit_add(alice, &entry("b", 5)).await;
    assert!(matches!(refused, Err(Error::Conflict(_))));
}

pub async fn a_credit_pays_once_for_bytes_beyond_the_quota(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    s.quota_credit_add(alice, &entry("a", 50)).await.unwrap();
    // The first transfer reserves the whole quota, and the second the credit.
    assert_eq!(relay(s, 1, 0, Some(100)).await, UpTo(100));
    assert_eq!(relay(s, 2, 0, Some(999)).await, UpTo(50));
    let exhausted = Exhausted(TransferQuota::AccountBytes);
    assert_eq!(relay(s, 3, 0, Some(999)).await, exhausted);
    // The quota is only reserved, so it pays for the second transfer.
    assert_eq!(relay(s, 2, 40, None).await, UpTo(40));
    assert_eq!(credit(s, alice).await, 50);
    assert_eq!(s.transfer_spent(ALICE, 202603).await.unwrap(), 40);

    // Of the next 90 bytes, 30 are beyond the quota. A repeated call does not charge them again.
    for _ in 0..2 {
        assert_eq!(relay(s, 1, 90, Some(0)).await, UpTo(100));
        assert_eq!(credit(s, alice).await, 20);
    }
    assert_eq!(relay(s, 1, 95, None).await, UpTo(95));
    assert_eq!(relay(s, 1, 95, None).await, Ended);
    assert_eq!(credit(s, alice).await, 15);
    assert_eq!(s.transfer_spent(ALICE, 202603).await.unwrap(), 100);

    // The rest of the credit is reserved, so a transfer in the next month gets only that month's quota.
    assert_eq!(relay(s, 4, 0, Some(999)).await, UpTo(15));
    let next_month = Transfer {
        month: 202604,
        ..transfer(5, ALICE)
    };
    let stored = s.transfer_store(&next_month, transfers::first_reservation(999), &[]);
    assert_eq!(stored.await.unwrap(), UpTo(100));

    // The bytes that the credit has paid for do not count against a larger quota.
    assert_eq!(relay(s, 4, 15, None).await, UpTo(15));
    let raised = s.quota_set(alice, QuotaKind::Transfer, Some(110));
    raised.await.unwrap();
    assert_eq!(relay(s, 6, 0, Some(999)).await, UpTo(10));
}

pub async fn each_reference_changes_a_credit_once(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let entries = ["a", "b", "a", "b", "a", "b"].map(|reference| entry(reference, 10));
    let calls = entries.iter().map(|one| s.quota_credit_add(alice, one));
    let results = futures_util::future::try_join_all(calls).await.unwrap();
    assert_eq!(results.iter().filter(|is_new| **is_new).count(), 2);
    assert_eq!(credit(s, alice).await, 20);
    assert!(s.quota_credit_add(alice, &entry("c", -99)).await.unwrap());
    assert_eq!(credit(s, alice).await, 0);

    // A new entry displaces the oldest, even if the clock was set back.
    let numbered = |n: u32| CreditEntry {
        at: at_second(i64::from(n) + 1),
        ..entry(&n.to_string(), 1)
    };
    let mut full = Credit {
        bytes: 5,
        entries: (0..CREDIT_ENTRIES_MAX).map(numbered).collect(),
    };
    s.quota_credit_put(alice, &full).await.unwrap();
    assert!(!s.quota_credit_add(alice, &entry("0", 1)).await.unwrap());
    assert_eq!(s.quota_credit(alice).await.unwrap(), full);
    assert!(s.quota_credit_add(alice, &entry("new", 1)).await.unwrap());
    full.bytes = 6;
    full.entries[0] = entry("new", 1);
    assert_eq!(s.quota_credit(alice).await.unwrap(), full);
}

pub async fn as_stranger(s: &Arc<dyn Storage>, eve: AccountId) -> [(&'static str, bool); 5] {
    let other = account(s, "customer").await;
    s.quota_set(other, QuotaKind::Upload, Some(7))
        .await
        .unwrap();
    s.quota_credit_add(other, &entry("a", 5)).await.unwrap();
    let theirs = async || (s.quota_get(other).await, s.quota_credit(other).await);
    let before = theirs().await;

    let has_no_quota = s.quota_get(eve).await.unwrap() == OwnQuotas::default();
    let has_no_credit = s.quota_credit(eve).await.unwrap() == Credit::default();
    s.quota_set(eve, QuotaKind::Upload, None).await.unwrap();
    let is_new = s.quota_credit_add(eve, &entry("a", 9)).await.unwrap();
    s.quota_credit_put(eve, &Credit::default()).await.unwrap();
    let is_unchanged = theirs().await == before;
    [
        ("quota_get", has_no_quota),
        ("quota_credit", has_no_credit),
        ("quota_set", is_unchanged),
        ("quota_credit_add", is_new && is_unchanged),
        ("quota_credit_put", is_unchanged),
    ]
}
