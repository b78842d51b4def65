//! Paces the closing of the client connections that this member relays to their homes.
//!
//! Each closed connection costs the cluster a TLS handshake and a login, so many must not close at once.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// The rate at which the clients of a failed home are disconnected.
const DISCONNECTS_PER_SECOND: u32 = 2_000;
/// A shutdown closes connections in rounds of this length.
const ROUND: Duration = Duration::from_millis(20);
/// A round closes at least this many, so that a member with few clients stops at once.
const CLOSES_PER_ROUND_MIN: usize = 5;

pub(super) struct Relays {
    /// The earliest time at which the next client of a failed home may be disconnected.
    next_disconnect: Mutex<Instant>,
    /// Counts the callers of [`Relays::until_closed`].
    open: TaskTracker,
    /// Each notification closes one connection.
    close_one: Notify,
    /// Cancelled when this member relays no more connections.
    pub ended: CancellationToken,
}

impl Relays {
    pub fn new(hard_stop: &CancellationToken) -> Relays {
        Relays {
            next_disconnect: Mutex::new(Instant::now()),
            open: TaskTracker::new(),
            close_one: Notify::new(),
            ended: hard_stop.child_token(),
        }
    }

    /// Completes when the shutdown closes the caller's connection.
    pub async fn until_closed(&self) {
        let _open = self.open.token();
        (self.ended.run_until_cancelled(self.close_one.notified())).await;
    }

    /// Closes the connections evenly over the time until the deadline.
    pub async fn close_all(&self, deadline: Instant) {
        while !self.open.is_empty() && Instant::now() < deadline {
            let rounds_left = (deadline - Instant::now()).div_duration_f64(ROUND).ceil();
            let share = self.open.len().div_ceil(rounds_left.max(1.0) as usize);
            for _ in 0..share.max(CLOSES_PER_ROUND_MIN) {
                self.close_one.notify_one();
            }
            sleep(ROUND).await;
        }
    }

    /// Delays the disconnection of a client whose home has failed.
    pub async fn pace_disconnect(&self) {
        let disconnect_at = {
            let mut next = self.next_disconnect.lock();
            let disconnect_at = (*next).max(Instant::now());
            *next = disconnect_at + Duration::from_secs(1) / DISCONNECTS_PER_SECOND;
            disconnect_at
        };
        sleep_until(disconnect_at).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures_util::future::join_all;

    use super::*;

    /// The milliseconds after which each of these connections is closed, if the shutdown has ten seconds for all.
    async fn closing_times(connections: usize) -> Vec<u128> {
        let relays = Arc::new(Relays::new(&CancellationToken::new()));
        let began = Instant::now();
        let relay = |_| {
            let relays = relays.clone();
            tokio::spawn(async move {
                relays.until_closed().await;
                began.elapsed().as_millis()
            })
        };
        let running: Vec<_> = (0..connections).map(relay).collect();
        sleep(Duration::from_millis(1)).await;

        relays.close_all(began + Duration::from_secs(10)).await;
        relays.ended.cancel();
        let closed = join_all(running).await;
        closed.into_iter().map(Result::unwrap).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_shutdown_spreads_many_connections_over_its_time() {
        let times = closing_times(5_000).await;
        for second in 0..10 {
            let closed = times.iter().filter(|time| **time / 1_000 == second).count();
            assert!((400..=600).contains(&closed), "{closed} in second {second}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_few_connections_do_not_delay_a_shutdown() {
        let times = closing_times(20).await;
        assert!(times.iter().all(|time| *time < 100), "{times:?}");
    }
}
