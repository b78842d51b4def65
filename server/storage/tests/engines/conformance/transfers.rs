//! Usage records and quotas of the SOCKS5 proxy on either engine.
//!
//! A transfer reserves bytes from the monthly quotas of its account, its host and the server before it relays them.
//! `transfer_store` writes the transfer's record and makes the reservation. Its answer `UpTo` is the total that the transfer may
//! relay, `Exhausted` names a quota that is used up, and `Ended` means that the record is finished or does not exist. A default
//! `Reservation` asks for no bytes, and only updates an existing record.
//!
//! Where a call needs a limit that does not matter to the test, it gets 9.

use eider_storage::{
    Allowance, Cause, Reservation, Transfer, TransferFilter, TransferQuota, TransferQuotas,
};

use super::*;

/// A running transfer in March 2026, with the id `id{n}`, that started and was last updated at second `n`.
pub fn transfer(n: i64, account: &str) -> Transfer {
    Transfer {
        id: format!("id{n}"),
        host: account.split_once('@').unwrap().1.into(),
        account: account.into(),
        peer: "peer@far.example".into(),
        month: 202603,
        started_at: at_second(n),
        updated_at: at_second(n),
        bytes: 0,
        outcome: None,
    }
}

/// Asks for `bytes`, and creates the transfer's record if there is none.
pub fn first_reservation(bytes: u64) -> Reservation {
    let quotas = TransferQuotas {
        account_transfers: 2,
        account_bytes: 100,
        host_bytes: 150,
        server_bytes: 170,
    };
    Reservation {
        is_first: true,
        bytes,
        spares_credit: false,
        quotas,
    }
}

fn ended(transfer: &Transfer, bytes: u64) -> Transfer {
    Transfer {
        bytes,
        outcome: Some("closed".into()),
        ..transfer.clone()
    }
}

pub async fn reservations_never_exceed_a_quota(bench: &mut Bench) {
    use {Allowance::*, TransferQuota::*};
    let s = &bench.storage;
    let store = async |one: &Transfer, asked| s.transfer_store(one, asked, &[]).await.unwrap();
    // 999 bytes exceed every quota, so the transfer gets whatever is left.
    let start = async |n, account| store(&transfer(n, account), first_reservation(999)).await;
    let (anna, none) = (transfer(1, "anna@a"), Reservation::default());
    // There is no record yet, and only a first reservation creates one.
    assert_eq!(store(&anna, none).await, Ended);
    // A repetition reserves nothing more, and neither does an update.
    assert_eq!(store(&anna, first_reservation(60)).await, UpTo(60));
    assert_eq!(store(&anna, first_reservation(60)).await, UpTo(60));
    assert_eq!(store(&anna, none).await, UpTo(60));
    // Anna takes her account's 100 bytes, Bert the remaining 50 of host `a`, and Dora the remaining 20 of the server.
    assert_eq!(store(&anna, first_reservation(999)).await, UpTo(100));
    assert_eq!(start(2, "anna@a").await, Exhausted(AccountBytes));
    assert_eq!(start(3, "bert@a").await, UpTo(50));
    assert_eq!(start(4, "carl@a").await, Exhausted(HostBytes));
    assert_eq!(start(5, "dora@b").await, UpTo(20));
    assert_eq!(start(6, "emil@b").await, Exhausted(ServerBytes));
    // Ending the transfer after 70 bytes returns the other 30 to the quotas. Ending it again returns nothing more.
    assert_eq!(store(&ended(&anna, 70), none).await, UpTo(70));
    assert_eq!(store(&ended(&anna, 0), none).await, Ended);
    assert_eq!(start(7, "anna@a").await, UpTo(30));
    // Transfers 1 and 7 have used up Anna's two transfers. The refused transfer 2 does not count.
    assert_eq!(start(8, "anna@a").await, Exhausted(AccountTransfers));
    let next_month = Transfer {
        month: 202604,
        ..transfer(9, "anna@a")
    };
    assert_eq!(store(&next_month, first_reservation(999)).await, UpTo(100));
}

pub async fn records_are_listed_and_swept(bench: &mut Bench) {
    let s = &bench.storage;
    // Newest first, which is the order in which they are listed.
    let all = [(3, "dora@b"), (2, "bert@a"), (1, "anna@a")];
    let mut all = all.map(|(n, account)| transfer(n, account));
    for one in &all {
        s.transfer_store(one, first_reservation(9), &[])
            .await
            .unwrap();
    }
    all[2] = ended(&all[2], 5);
    // Anna's transfer ends with an event for the hook `crm`. Storing it twice must queue the event only once.
    let (none, events) = (Reservation::default(), [hooks::event("crm", "1")]);
    for _ in 0..2 {
        s.transfer_store(&all[2], none, &events).await.unwrap();
    }
    assert_eq!(hooks::oldest(s, "crm", 9).await.len(), 1);
    let list = async |host: Option<&str>, account: Option<&str>, month| {
        let filter = TransferFilter {
            host: host.map(Into::into),
            account: account.map(Into::into),
            month,
        };
        s.transfer_list(&filter, None, 9).await.unwrap()
    };
    assert_eq!(list(None, None, Some(202603)).await, all);
    assert!(list(None, None, Some(202604)).await.is_empty());
    assert_eq!(list(Some("a"), None, None).await, all[1..]);
    assert_eq!(list(None, Some("anna@a"), None).await, all[2..]);
    let (any, after) = (TransferFilter::default(), Some((at_second(3), "id3")));
    assert_eq!(s.transfer_list(&any, after, 1).await.unwrap(), all[1..2]);
    // Only Bert's transfer is still running and was last updated before second 3.
    assert_eq!(s.transfer_stale(at_second(3), 9).await.unwrap(), all[1..2]);
    // The sweep returns the number of deleted rows. It deletes only Anna's record, because the other transfers are running.
    assert_eq!(
        s.transfer_sweep(at_second(9), 202603, 9, Cause::Request)
            .await
            .unwrap(),
        1
    );
    // Erasing host `b` deletes Dora's record, and the quota counters of her account and of the host.
    assert_eq!(s.host_erase_step("b", 9, Cause::Request).await.unwrap(), 3);
    // A sweep in April deletes the quota counters of March: those of Anna, Bert, their host and the server.
    assert_eq!(
        s.transfer_sweep(at_second(9), 202604, 9, Cause::Request)
            .await
            .unwrap(),
        4
    );
    assert_eq!(list(None, None, None).await, all[1..2]);
}
