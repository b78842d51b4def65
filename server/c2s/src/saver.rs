//! Saves sessions in batches during a graceful shutdown (XEP-0198 §5).
//!
//! Thousands of sessions stop at once, and one transaction for each would overflow the database's queue. They wait here instead,
//! and those that have accumulated are written together.

use std::sync::Arc;
use std::time::Duration;

use eider_base::tasks;
use eider_storage::{SavedSession, Storage};
use tokio::sync::{mpsc, oneshot};

/// The most sessions in one transaction.
const GROUP_SESSIONS_MAX: usize = 256;
/// The most bytes in one transaction, unless a single session is larger.
const GROUP_BYTES_MAX: usize = 8 * 1024 * 1024;
/// The number of attempts for a batch, because the database may be about to recover.
const MAX_ATTEMPTS: u32 = 3;
/// The pause between attempts.
const RETRY_AFTER: Duration = Duration::from_millis(500);

struct Job {
    session: SavedSession,
    done: oneshot::Sender<bool>,
}

/// A handle for saving sessions. Cheap to clone; the task ends when the last handle is dropped.
#[derive(Clone)]
pub struct Saver(mpsc::Sender<Job>);

impl Saver {
    /// Starts the task that writes to `storage`.
    pub fn start(storage: Arc<dyn Storage>) -> Saver {
        let (sender, receiver) = mpsc::channel(GROUP_SESSIONS_MAX);
        tasks::spawn(run(storage, receiver));
        Saver(sender)
    }

    /// Returns true once the session is committed, or false if the database failed. The failure is logged.
    pub async fn save(&self, session: SavedSession) -> bool {
        let (done, saved) = oneshot::channel();
        self.0.send(Job { session, done }).await.is_ok() && saved.await.unwrap_or(false)
    }
}

async fn run(storage: Arc<dyn Storage>, mut jobs: mpsc::Receiver<Job>) {
    let mut next = None;
    loop {
        let first = match next.take() {
            Some(job) => job,
            None => match jobs.recv().await {
                Some(job) => job,
                None => return,
            },
        };
        let (mut sessions, mut waiting) = (Vec::new(), Vec::new());
        let mut bytes = 0;
        let mut add = |job: Job| {
            bytes += job.session.state.len();
            sessions.push(job.session);
            waiting.push(job.done);
            bytes
        };
        let mut group_bytes = add(first);
        for _ in 1..GROUP_SESSIONS_MAX {
            let Ok(job) = jobs.try_recv() else { break };
            if group_bytes + job.session.state.len() > GROUP_BYTES_MAX {
                next = Some(job);
                break;
            }
            group_bytes = add(job);
        }
        let saved = write(storage.as_ref(), &sessions).await;
        for done in waiting {
            // The session may have stopped waiting.
            let _ = done.send(saved);
        }
    }
}

async fn write(storage: &dyn Storage, sessions: &[SavedSession]) -> bool {
    for attempt in 1..=MAX_ATTEMPTS {
        // Saving is idempotent, so an attempt with an unknown outcome can be repeated.
        match storage.sessions_save(sessions).await {
            Ok(()) => return true,
            Err(error) => tracing::warn!(
                %error,
                sessions = sessions.len(),
                attempt,
                "cannot save sessions to the database for later resumption"
            ),
        }
        if attempt < MAX_ATTEMPTS {
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
    false
}
