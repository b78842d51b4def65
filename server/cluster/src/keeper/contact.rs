//! Members report their database connection in the Raft store, so that others need not poll for it.
//!
//! A run keeps a *contact report* in the Raft store for as long as the database answers it. The report names the database server,
//! because a run that is left on another primary counts as cut off too. A report can only spare a query: `takeover.rs` asks the
//! database about every run without one.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raft_store::Expect;
use raft_store::ids::Incarnation;
use tokio::time::{Instant, sleep};

use super::{KeeperDuties, KeeperElection};

/// A run withdraws its report when the database has not answered for this long. Its health check asks every second.
pub(super) const CONTACT_TIMEOUT: Duration = Duration::from_secs(3);
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The timeout for writing a report. It is short, because a withdrawal waits behind the previous write.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);

fn key(run: Incarnation) -> Vec<u8> {
    format!("d/{}", run.0).into_bytes()
}

/// The report that this run should have now. It is empty while the database does not answer.
fn current_report(duties: &dyn KeeperDuties) -> Bytes {
    match duties.database_server(CONTACT_TIMEOUT) {
        Some(started) => Bytes::copy_from_slice(&started.0.to_be_bytes()),
        None => Bytes::new(),
    }
}

impl KeeperElection {
    /// Whether `run` reports contact with the database server that answers this run.
    pub(super) fn reports_contact(&self, run: Incarnation) -> bool {
        let own = self.contact_report.lock().clone();
        !own.is_empty() && own == self.stored_report(run)
    }

    fn stored_report(&self, run: Incarnation) -> Bytes {
        let entry = self.store.get(&key(run)).ok().and_then(|(entry, _)| entry);
        entry.map(|entry| entry.value).unwrap_or_default()
    }

    /// Keeps this run's report true. It writes only when contact is lost or gained.
    pub(super) async fn report_contact(self: Arc<Self>, duties: Arc<dyn KeeperDuties>) {
        let key = key(self.own_run);
        let owner = Some(self.own_run);
        loop {
            let report = current_report(&*duties);
            let last_sent = std::mem::replace(&mut *self.contact_report.lock(), report.clone());
            // Neither comparison is enough: a write can fail or be applied late, and the local copy can be behind.
            if report != last_sent || report != self.stored_report(self.own_run) {
                let deadline = Instant::now() + WRITE_TIMEOUT;
                let put = self
                    .store
                    .put_if(&key, report, Expect::Any, owner, deadline);
                if let Err(error) = put.await {
                    tracing::debug!(%error, "cannot report the contact with the database yet");
                }
            }
            sleep(CHECK_INTERVAL).await;
        }
    }
}
