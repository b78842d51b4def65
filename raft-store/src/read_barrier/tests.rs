//! Tests that concurrent linearizable reads share one request to the leader (a round).

use futures_util::future::join_all;
use tokio::time::{Duration, Instant};

use crate::test_cluster::{Fabric, cluster};

const TIMEOUT: Duration = Duration::from_secs(2);

#[tokio::test(start_paused = true)]
async fn one_round_serves_all_who_wait() {
    let fabric = Fabric::default();
    // Three voters without clock drift, of which the first leads. `fabric.reads()` counts the requests for a read index.
    let members = cluster(&fabric, &[0, 0, 0]).await;
    tokio::time::sleep(TIMEOUT).await;
    let follower = &members[1];
    assert!(!follower.core.is_leading());
    let before = fabric.reads();
    let barriers = (0..500).map(|_| async {
        let deadline = Instant::now() + TIMEOUT;
        follower.rounds.barrier(&follower.waiters, deadline).await
    });
    for read in join_all(barriers).await {
        read.expect("the leader answers");
    }
    let requests = fabric.reads() - before;
    assert!((1..=2).contains(&requests), "asked {requests} times");
    // A read that arrives during a round is not served by that round.
    let during_round = async {
        tokio::time::sleep(Duration::from_millis(1)).await;
        let deadline = Instant::now() + TIMEOUT;
        follower.rounds.barrier(&follower.waiters, deadline).await
    };
    let first = follower
        .rounds
        .barrier(&follower.waiters, Instant::now() + TIMEOUT);
    let before = fabric.reads();
    let (first, during_round) = tokio::join!(first, during_round);
    first.and(during_round).expect("the leader answers");
    assert_eq!(fabric.reads() - before, 2);
}
