//! Records when an account last logged in, in the background, so that a login never waits for a write.

use std::sync::Arc;
use std::time::Duration;

use eider_base::{clock, tasks};
use eider_storage::{AccountId, LoginRecord, Storage};
use tokio::sync::mpsc;

/// A login is not recorded if the last recorded one is more recent than this.
const PRECISION_SECONDS: u64 = 3_600;
/// Limits the logins that wait to be recorded. Any more are skipped; the end of their session is still recorded.
const WAITING_MAX: usize = 1_000;
/// The pause after a write. The logins that arrive meanwhile share the next one.
const WRITE_INTERVAL: Duration = Duration::from_millis(100);

/// Its task ends when it is dropped.
pub struct LastLogins(mpsc::Sender<AccountId>);

impl LastLogins {
    /// Starts the task that writes to `storage`.
    pub fn start(storage: Arc<dyn Storage>) -> LastLogins {
        let (sender, receiver) = mpsc::channel(WAITING_MAX);
        tasks::spawn(write_batches(storage, receiver));
        LastLogins(sender)
    }

    /// Stores the time of a login in the background.
    pub fn note(&self, login: &LoginRecord) {
        let recent = clock::timestamp().minus_seconds(PRECISION_SECONDS);
        if login.status.last_login <= Some(recent) {
            let _ = self.0.try_send(login.id);
        }
    }
}

async fn write_batches(storage: Arc<dyn Storage>, mut waiting: mpsc::Receiver<AccountId>) {
    let mut accounts = Vec::new();
    while waiting.recv_many(&mut accounts, WAITING_MAX).await > 0 {
        let now = clock::timestamp();
        if let Err(error) = storage.account_set_last_logins(&accounts, now).await {
            tracing::debug!(%error, "cannot store the time of logins");
        }

        accounts.clear();
        tokio::time::sleep(WRITE_INTERVAL).await;
    }
}
