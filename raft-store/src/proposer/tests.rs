//! Tests how proposals are batched: by the leader into log entries, and by a follower into *forwards* to the leader. `cluster`
//! starts one voter per listed clock drift on the simulated network (`Fabric`). The first one leads.

use tokio::time::{Duration, sleep};

use super::ENTRIES_IN_FLIGHT;
use crate::entry::Op;
use crate::state::{Outcome, ProposalFate};
use crate::test_cluster::{Fabric, Member, cluster};
use crate::waiters::Notice;

fn ms(time: u64) -> Duration {
    Duration::from_millis(time)
}

fn last_index(member: &Member) -> u64 {
    member.core.last().expect("entries").index
}

#[tokio::test(start_paused = true)]
async fn proposals_are_batched_while_two_entries_are_in_flight() {
    let fabric = Fabric::default();
    let members = cluster(&fabric, &[0]).await;
    let member = &members[0];
    sleep(ms(2_000)).await;
    let before = last_index(member);
    member.disk.set_sync_time(ms(500), ms(500));
    let puts = (0..40).map(|number| async move {
        sleep(ms(5 * number)).await;
        let key = format!("key/{number}");
        member.put(&key, false, ms(5_000)).await
    });
    let checks = async {
        sleep(ms(300)).await;
        assert_eq!(member.queue.lengths().0, 40, "none is answered");
        let most = before + ENTRIES_IN_FLIGHT as u64;
        assert!(
            last_index(member) <= most,
            "{} after {before}",
            last_index(member)
        );
    };
    let (puts, ()) = tokio::join!(futures_util::future::join_all(puts), checks);
    for put in puts {
        put.expect("written");
    }
    assert_eq!(
        last_index(member),
        before + 3,
        "expected two entries in flight, and one with all other writes"
    );
}

#[tokio::test(start_paused = true)]
async fn proposals_are_batched_while_a_forward_is_in_flight() {
    let fabric = Fabric::default();
    let members = cluster(&fabric, &[0, 0, 0]).await;
    sleep(ms(2_000)).await;
    let (before, last_before) = (fabric.forwards(), last_index(&members[1]));
    let puts = (0..40).map(|number| {
        let key = format!("key/{number}");
        let follower = &members[1];
        async move { follower.put(&key, false, ms(5_000)).await }
    });
    for put in futures_util::future::join_all(puts).await {
        put.expect("written");
    }
    let (forwards, entries) = (
        fabric.forwards() - before,
        last_index(&members[1]) - last_before,
    );
    assert!(forwards <= 2, "{forwards} forwards of 40 puts");
    assert!(entries <= 2, "{entries} entries");
}

#[tokio::test(start_paused = true)]
async fn a_forward_on_a_refused_connection_may_have_been_applied() {
    let fabric = Fabric::default();
    let members = cluster(&fabric, &[0, 0, 0]).await;
    sleep(ms(2_000)).await;
    let follower = &members[1];
    assert!(!follower.core.is_leading());
    fabric.refuse_forwards();
    let mut ticket = follower.waiters.begin(1).expect("room in the queue");
    let queue_guard = follower
        .queue
        .push(ticket.id, Op::Nop)
        .expect("room in the queue");
    // The forward is retried meanwhile.
    sleep(ms(1_000)).await;
    assert!(
        queue_guard.leave(),
        "the proposal must count as possibly sent"
    );
    let notice = ticket.fate().await;
    assert_eq!(
        notice,
        Some(Notice::Fate(ProposalFate::Known(Outcome::Nop)))
    );
}
