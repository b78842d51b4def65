//! Tests a single member with an external founding record.
//!
//! `founding_status()` reports a member's cluster, what it waits for, and the `other` cluster if the founding record names a
//! different one.
//!
//! The row has the cluster's UUID and the id of its *founder*, the only member that may found a cluster with that UUID. When
//! founding is complete, the leader replaces the founder with `NOBODY`. The leader checks the row once a minute, hence the waits
//! of 61 seconds.
//!
//! `Record` simulates the row. After `lose_replies(n)`, the next `n` writes take effect but report an error. After
//! `serve_stale_reads(n)`, the next `n` reads return the previous version of the row. The numbers passed to `disk` and, as the
//! last argument, to `Member`'s constructors are random seeds.

use std::time::Duration;

use raft_store::Error;
use raft_store::disk::Fault;
use raft_store::founding::{Founding, NOBODY};
use raft_store::ids::{ClusterId, MemberId};
use tokio::time::sleep;

use super::member::{Member, deadline_in, disk, parts, settings};
use super::record::Record;

const OTHER: ClusterId = ClusterId([7; 16]);

/// The row of a cluster whose founding is complete.
fn row(uuid: ClusterId) -> Option<Founding> {
    let founder = NOBODY;
    Some(Founding { uuid, founder })
}

#[tokio::test(start_paused = true)]
async fn a_power_cut_at_each_write_of_founding_leaves_one_cluster_to_be_founded() {
    for operation in 0.. {
        let (disk, record) = (disk(operation), Record::default());
        disk.fail_at(operation, Fault::PowerCut);
        let interrupted = Member::open(&disk, &record, "member", 1).await;
        if let Ok(member) = interrupted {
            let _ = member.store.ready(deadline_in(5)).await;
            member.kill();
        }
        let fault_not_reached = disk.operations() <= operation;
        disk.cancel_faults();
        disk.power_cut();
        let before = record.row();
        let member = Member::ready(&disk, &record, "member", 2).await;
        let uuid = record.row().map(|row| row.uuid);
        assert_eq!(uuid, Some(member.cluster()), "operation {operation}");
        if let Some(before) = before {
            assert_eq!(before.uuid, member.cluster(), "operation {operation}");
        }
        assert_eq!(record.created(), 1, "operation {operation}");
        member.put("key", "value").await;
        if fault_not_reached {
            assert!(operation > 20, "founding writes: {operation}");
            return;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_reply_lost_after_it_took_effect_is_asked_for_again() {
    let (disk, record) = (disk(1), Record::default());
    record.lose_replies(3);
    record.serve_stale_reads(5);
    let member = Member::ready(&disk, &record, "member", 1).await;
    assert_eq!(record.row().map(|row| row.uuid), Some(member.cluster()));
    assert_eq!(record.created(), 1);
}

#[tokio::test(start_paused = true)]
async fn an_empty_disk_waits_while_the_record_is_down_and_says_so() {
    let (disk, record) = (disk(1), Record::default());
    record.set_down(true);
    let member = Member::open(&disk, &record, "member", 1).await;
    let member = member.expect("it opens");
    let ready = member.store.ready(deadline_in(600)).await;
    assert!(matches!(ready, Err(Error::NoQuorum)), "{ready:?}");
    let founding_status = member.store.founding_status();
    assert_eq!((founding_status.cluster, record.row()), (None, None));
    let waiting = founding_status.waiting.expect("a reason for waiting");
    assert!(waiting.what.contains("record"), "{waiting:?}");
    assert!(waiting.time >= Duration::from_secs(590), "{waiting:?}");
    record.set_down(false);
    member
        .store
        .ready(deadline_in(10))
        .await
        .expect("it founds");
    assert_eq!(member.store.founding_status().waiting, None);
}

#[tokio::test(start_paused = true)]
async fn a_restart_needs_no_record() {
    let (disk, record) = (disk(1), Record::default());
    let member = Member::ready(&disk, &record, "member", 1).await;
    let cluster = member.cluster();
    let disk = member.kill();
    record.set_down(true);
    let member = Member::ready(&disk, &record, "member", 2).await;
    assert_eq!(member.cluster(), cluster);
    member.put("key", "value").await;
}

#[tokio::test(start_paused = true)]
async fn a_row_that_is_missing_is_put_again_within_a_minute() {
    let (disk, record) = (disk(1), Record::default());
    let member = Member::ready(&disk, &record, "member", 1).await;
    sleep(Duration::from_secs(61)).await;
    assert_eq!(
        record.row(),
        row(member.cluster()),
        "the founder is cleared from the row"
    );
    for _ in 0..3 {
        record.set(None);
        sleep(Duration::from_secs(61)).await;
        assert_eq!(record.row(), row(member.cluster()));
        assert_eq!(member.store.founding_status().other, None);
    }
}

/// The *alarm* is the report that the row names another cluster: `other` is set, and `ready` fails with `OtherCluster`.
#[tokio::test(start_paused = true)]
async fn another_uuid_in_the_record_is_an_alarm_and_never_a_change() {
    let (disk, record) = (disk(1), Record::default());
    let member = Member::ready(&disk, &record, "member", 1).await;
    let own = member.cluster();
    record.set(row(OTHER));
    sleep(Duration::from_secs(61)).await;
    let founding_status = member.store.founding_status();
    assert_eq!(
        (founding_status.cluster, founding_status.other),
        (Some(own), Some(OTHER))
    );
    let ready = member.store.ready(deadline_in(5)).await;
    assert!(
        matches!(ready, Err(Error::OtherCluster(OTHER))),
        "{ready:?}"
    );
    member.put("key", "writes still work").await;
    // The alarm persists after a restart.
    let disk = member.kill();
    let member = Member::open(&disk, &record, "member", 2).await;
    let member = member.expect("it opens");
    let ready = member.store.ready(deadline_in(60)).await;
    assert!(
        matches!(ready, Err(Error::OtherCluster(OTHER))),
        "{ready:?}"
    );
    assert_eq!(member.cluster(), own);
    assert_eq!(record.row(), row(OTHER), "only an operator changes the row");
    record.set(row(own));
    member
        .store
        .ready(deadline_in(10))
        .await
        .expect("the member is ready");
}

#[tokio::test(start_paused = true)]
async fn one_old_reading_is_no_alarm() {
    let (disk, record) = (disk(1), Record::default());
    // The row is set twice here and below, so that its previous version, which a stale read returns, names another cluster.
    record.set(row(OTHER));
    record.set(None);
    let member = Member::ready(&disk, &record, "member", 1).await;
    record.set(row(OTHER));
    record.set(row(member.cluster()));
    for _ in 0..20 {
        record.serve_stale_reads(1);
        sleep(Duration::from_secs(59)).await;
        assert_eq!(member.store.founding_status().other, None);
    }
    // A stale read at startup, before this member is the leader, raises no alarm either.
    record.serve_stale_reads(1);
    let disk = member.kill();
    let member = Member::open(&disk, &record, "member", 2).await;
    let member = member.expect("it opens");
    for _ in 0..1000 {
        assert_eq!(member.store.founding_status().other, None);
        sleep(Duration::from_millis(10)).await;
    }
    member
        .store
        .ready(deadline_in(1))
        .await
        .expect("the member is ready");
}

#[tokio::test(start_paused = true)]
async fn the_disk_of_a_lone_founder_is_lost() {
    let record = Record::default();
    let lost = Member::ready(&disk(1), &record, "member", 1).await;
    let (old, founder) = (lost.cluster(), lost.id());
    lost.kill();
    let disk = disk(2);
    let member = Member::open(&disk, &record, "member", 2).await;
    let member = member.expect("it opens");
    let ready = member.store.ready(deadline_in(600)).await;
    assert!(matches!(ready, Err(Error::NoQuorum)), "{ready:?}");
    let waiting = member
        .store
        .founding_status()
        .waiting
        .expect("a reason for waiting");
    assert!(waiting.what.contains(&old.to_string()), "{waiting:?}");
    let disk = member.kill();
    let refound = |old| {
        let (disk, record) = (disk.clone(), record.clone());
        async move {
            let (parts, _gate) = parts(&disk, &record, 3);
            raft_store::offline::refound(&settings("member"), &parts, old).await
        }
    };
    let wrong = refound(OTHER).await;
    assert!(wrong.is_err(), "{wrong:?}");
    assert_eq!(record.row().map(|row| row.uuid), Some(old));
    record.lose_replies(1);
    let new = refound(old).await.expect("replaced");
    assert_eq!(refound(old).await.expect("refounding is idempotent"), new);
    assert_eq!(record.row(), Some(new));
    assert!(new.uuid != old && new.founder != founder);
    let member = Member::ready(&disk, &record, "member", 4).await;
    assert_eq!(member.cluster(), new.uuid);
    let disk = member.kill();
    let (parts, _gate) = parts(&disk, &record, 5);
    let refused = raft_store::offline::refound(&settings("member"), &parts, new.uuid).await;
    assert!(refused.is_err(), "it has a log: {refused:?}");
}

/// A founder's disk is restored from a backup that was taken before its first log entry. It must not found a second cluster with
/// the same UUID. It cannot, because the row no longer names it as the founder.
#[tokio::test(start_paused = true)]
async fn a_founder_set_back_to_an_empty_log_founds_nothing_again() {
    let (disk, record) = (disk(1), Record::default());
    // The row is created but the reply is lost, so the disk has an identity and an empty log.
    record.lose_replies(u32::MAX);
    let member = Member::open(&disk, &record, "member", 1).await;
    let member = member.expect("it opens");
    sleep(Duration::from_secs(5)).await;
    let backup = disk.copy();
    record.lose_replies(0);
    member
        .store
        .ready(deadline_in(60))
        .await
        .expect("it founds");
    let founded = record.row().expect("a row");
    // `MemberId(0)` is `NOBODY`. The row still names the founder, until the leader's next check replaces it.
    assert_ne!(founded.founder, MemberId(0));
    sleep(Duration::from_secs(61)).await;
    member.kill();
    let restored = Member::open(&backup, &record, "member", 2).await;
    let restored = restored.expect("it opens");
    let ready = restored.store.ready(deadline_in(600)).await;
    assert!(matches!(ready, Err(Error::NoQuorum)), "{ready:?}");
    assert_eq!(restored.store.founding_status().cluster, None);
}
