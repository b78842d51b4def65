//! Limits how many duplicate checks read earlier messages from the database at once.
//!
//! After a restart, every session and every conversation needs such a read. If all waited in the connection pools, most would
//! time out between two of their statements and start again, and logins would time out behind them.

use std::time::Duration;

use eider_storage::Error;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

/// More reads than connections may run at once, because a read does not use its connection all the time.
const READS_PER_CONNECTION: usize = 4;
/// The longest wait for a turn. `sent` waits twice, and then reads. All of that must fit into `ATTEMPT_TIME` (30 seconds) in
/// `core/src/sessions/resends.rs`, or the session's period of duplicate detection could expire meanwhile.
const WAIT_MAX: Duration = Duration::from_secs(10);

pub(super) struct HistoryReads {
    all: Semaphore,
    /// Senders get only a part of the turns. They can wait in their inboxes, whereas a message that has already reached its
    /// recipient's member would be refused.
    senders: Semaphore,
}

impl HistoryReads {
    pub fn new(archive_connections: usize) -> HistoryReads {
        HistoryReads {
            all: Semaphore::new(READS_PER_CONNECTION * archive_connections),
            senders: Semaphore::new(archive_connections),
        }
    }

    /// Runs a read of the messages that an account has received, when it is its turn.
    pub async fn received<T>(
        &self,
        read: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let _turn = wait_for_turn(&self.all).await?;
        read.await
    }

    /// Runs a read of the messages that an account has sent, when it is its turn.
    pub async fn sent<T>(&self, read: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        let _turn = wait_for_turn(&self.senders).await?;
        self.received(read).await
    }
}

async fn wait_for_turn(turns: &Semaphore) -> Result<SemaphorePermit<'_>, Error> {
    let turn = timeout(WAIT_MAX, turns.acquire())
        .await
        .ok()
        .and_then(Result::ok);
    turn.ok_or_else(|| Error::Unavailable("too many duplicate checks are waiting".into()))
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn waiting_senders_leave_turns_for_recipients() {
        let reads = HistoryReads::new(1);
        let mut stalled = Vec::new();
        for _ in 0..10 {
            let mut read = reads.sent::<()>(pending()).boxed();
            assert_eq!((&mut read).now_or_never(), None);
            stalled.push(read);
        }
        let has_turn = || reads.received(ready(Ok(()))).now_or_never().is_some();
        for _ in 1..READS_PER_CONNECTION {
            assert!(has_turn());
            let mut read = reads.received::<()>(pending()).boxed();
            assert_eq!((&mut read).now_or_never(), None);
            stalled.push(read);
        }
        assert!(!has_turn());
        stalled.clear();
        assert!(has_turn());
    }
}
