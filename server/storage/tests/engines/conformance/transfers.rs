//! Usage records and quotas of the SOCKS5 proxy on either engine.
//!
//! A transfer reserves bytes from the monthly quotas before it relays them. The answer `UpTo` is the total that it may relay.
//!
//! Where a call needs a limit that does not matter to the test, it gets 9.

use eider_storage::{
    Allowance, Reservation, Transfer, TransferFilter, TransferQuota, TransferQuotas,
};

use super::*;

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
    let start = async |n, account| store(&transfer(n, account), first_reservation(999)).await;
    let (anna, none) = (transfer(1, "anna@a"), Reservation::default());
    assert_eq!(store(&anna, none).await, Ended);
    // A repetition reserves nothing more, and neither does an update.
    assert_eq!(store(&anna, first_reservation(60)).await, UpTo(60));
    assert_eq!(store(&anna, first_reservation(60)).await, UpTo(60));
    assert_eq!(store(&anna, none).await, UpTo(60));
    assert_eq!(store(&anna, first_reservation(999)).await, UpTo(100));
    assert_eq!(start(2, "anna@a").await, Exhausted(AccountBytes));
    assert_eq!(start(3, "bert@a").await, UpTo(50));
    assert_eq!(start(4, "carl@a").await, Exhausted(HostBytes));
    assert_eq!(start(5, "dora@b").await, UpTo(20));
    assert_eq!(start(6, "emil@b").await, Exhausted(ServerBytes));
    // The end returns the unused bytes, once.
    assert_eq!(store(&ended(&anna, 70), none).await, UpTo(70));
    assert_eq!(store(&ended(&anna, 0), none).await, Ended);
    assert_eq!(start(7, "anna@a").await, UpTo(30));
    assert_eq!(start(8, "anna@a").await, Exhausted(AccountTransfers));
    let next_month = Transfer {
        month: 202604,
        ..transfer(9, "anna@a")
    };
    assert_eq!(store(&next_month, first_reservation(999)).await, UpTo(100));
}

pub async fn records_are_listed_and_swept(bench: &mut Bench) {
    let s = &bench.storage;
    let all = [(3, "dora@b"), (2, "bert@a"), (1, "anna@a")];
    let mut all = all.map(|(n, account)| transfer(n, account));
    for one in &all {
        s.transfer_store(one, first_reservation(9), &[])
            .await
            .unwrap();
    }
    all[2] = ended(&all[2], 5);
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
    assert_eq!(s.transfer_stale(at_second(3), 9).await.unwrap(), all[1..2]);
    // Running transfers stay.
    assert_eq!(s.transfer_sweep(at_second(9), 202603, 9).await.unwrap(), 1);
    // A record, and the counters of an account and of its host.
    assert_eq!(s.host_erase_step("b", 9).await.unwrap(), 3);
    // The counters of the earlier month: those of anna, bert, their host and the server.
    assert_eq!(s.transfer_sweep(at_second(9), 202604, 9).await.unwrap(), 4);
    assert_eq!(list(None, None, None).await, all[1..2]);
}
