//! Reads accounts in batches for the streams that follow their sessions after a failover.
//!
//! Thousands of streams arrive within a second, and one query for each would keep the database from storing messages.

use std::collections::HashMap;
use std::sync::Arc;

use eider_base::{retry, tasks};
use eider_storage::{LoginRecord, Storage};
use eider_xmpp::jid::BareJid;
use tokio::sync::{mpsc, oneshot};

/// The most accounts in one statement.
const BATCH_MAX: usize = 128;

struct Request {
    account: BareJid,
    found: oneshot::Sender<LoginRecord>,
}

/// A handle for reading accounts. Its task ends when it is dropped.
pub struct LoginReads(mpsc::Sender<Request>);

impl LoginReads {
    pub fn start(storage: Arc<dyn Storage>) -> LoginReads {
        let (sender, receiver) = mpsc::channel(BATCH_MAX);
        tasks::spawn(run(storage, receiver));
        LoginReads(sender)
    }

    /// The account as it is stored now. `None` if it is gone or cannot be read.
    pub(crate) async fn read(&self, account: BareJid) -> Option<LoginRecord> {
        let (found, answer) = oneshot::channel();
        self.0.send(Request { account, found }).await.ok()?;
        answer.await.ok()
    }
}

async fn run(storage: Arc<dyn Storage>, mut requests: mpsc::Receiver<Request>) {
    let mut batch = Vec::new();
    while requests.recv_many(&mut batch, BATCH_MAX).await > 0 {
        let mut by_host = HashMap::<String, Vec<Request>>::new();
        for request in batch.drain(..) {
            let host = request.account.domain().to_owned();
            by_host.entry(host).or_default().push(request);
        }
        for (host, requests) in by_host {
            answer(&*storage, &host, requests).await;
        }
    }
}

async fn answer(storage: &dyn Storage, host: &str, requests: Vec<Request>) {
    let mut names = Vec::new();
    for request in &requests {
        names.push(request.account.localpart().unwrap_or_default().to_owned());
    }
    let logins = match retry::while_transient(|| storage.account_logins(host, &names)).await {
        Ok(logins) => logins,
        Err(error) => {
            tracing::warn!(%error, "cannot check the logins of connected clients; they must log in again");
            return;
        }
    };
    for (request, login) in requests.into_iter().zip(logins) {
        if let Some(login) = login {
            // The stream may have stopped waiting.
            let _ = request.found.send(login);
        }
    }
}
