//! Limits how many rooms use the database at once for work that no client has asked for.
//!
//! After a failover or a rebalancing of the cluster, thousands of rooms load or store their occupants at the same moment. They
//! share a connection pool with logins, which would time out behind them.

use std::sync::Arc;
use std::time::Duration;

use eider_base::waiting::{self, Line, WAIT_MAX};
use eider_base::weak_map::WeakMap;
use eider_xmpp::jid::BareJid;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

/// Enough rooms to keep the pool busy, and few enough that a login waits only briefly.
const AT_ONCE: usize = 16;
/// How long a closing room waits for its turn before it writes anyway. While the database hangs, every turn lasts until a
/// timeout, and the room's slot is unavailable until the room has closed.
const CLOSING_TIMEOUT: Duration = Duration::from_secs(30);

/// Permission to use the database, until it is dropped.
pub(crate) type Turn = Option<OwnedSemaphorePermit>;

/// The rooms that wait for a turn, in order of arrival.
pub(crate) struct Queue(Arc<Semaphore>);

/// A queue for each kind of work, so that none waits for the backlog of another.
#[derive(Default)]
pub(crate) struct DatabaseTurns {
    pub(crate) loading: Queue,
    pub(crate) storing: Queue,
    /// Reads an account's subscriptions.
    pub(crate) following: Queue,
    /// Reads the messages that a subscriber has missed.
    pub(crate) replaying: Queue,
    closing: Queue,
    searches: WeakMap<BareJid, Line>,
}

impl Default for Queue {
    fn default() -> Self {
        Queue(Arc::new(Semaphore::new(AT_ONCE)))
    }
}

impl Queue {
    /// Joins the queue when it is first polled. The room must go on reading its jobs while it waits.
    pub(crate) fn turn(&self) -> impl Future<Output = Turn> + Send + Sync + use<> {
        let turns = self.0.clone();
        async move { turns.acquire_owned().await.ok() }
    }
}

impl DatabaseTurns {
    /// A turn for a closing room's last write.
    pub(crate) async fn closing(&self) -> Turn {
        timeout(CLOSING_TIMEOUT, self.closing.turn()).await.ok()?
    }

    /// Lets an account run one search for distant versions at a time. The line exists while somebody holds the result.
    pub(crate) fn searches_of(&self, account: &BareJid) -> Arc<Line> {
        let create = || Line::new(waiting::Queue::Archive, account.as_str(), 1, WAIT_MAX);
        self.searches.get_or_insert_with(account, create)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use futures_util::future::join_all;
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_closing_room_goes_ahead_without_a_turn() {
        let (turns, start) = (DatabaseTurns::default(), Instant::now());
        let mut storing = join_all((0..AT_ONCE).map(|_| turns.storing.turn())).await;
        let closing = join_all((0..AT_ONCE).map(|_| turns.closing())).await;
        assert!(closing.iter().all(Option::is_some));

        let mut next = Box::pin(turns.storing.turn());
        assert!((&mut next).now_or_never().is_none());
        assert!(turns.closing().await.is_none());
        assert_eq!(start.elapsed(), CLOSING_TIMEOUT);
        assert!((&mut next).now_or_never().is_none());
        storing.pop();
        assert!(next.await.is_some());
    }
}
