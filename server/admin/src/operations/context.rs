//! What an operation can use while it runs.

use std::sync::Arc;

use eider_config::Config;
use eider_core::account::changes;
use eider_core::account::changes::{Account, AccountChanges};
use eider_storage::{AccountId, Storage};
use eider_uploads::store::Files;

use super::Caller;
use crate::accounts;
use crate::commands::{Commands, Replies, RunningServer, not_a_member, not_running};
use crate::operations::sessions::listing::SILENT_MEMBERS;
use crate::protocol::{Failure, FailureKind, Reply};

/// The environment of one run of an operation.
pub struct Context {
    /// The server, or only its database if it is stopped.
    pub commands: Arc<Commands>,
    /// The configuration with which the request was authorized.
    pub config: Arc<Config>,
    /// Who requested it. After forwarding, this is the other member, so do not base rights on it.
    pub caller: Caller,
    /// Takes progress reports and events.
    pub replies: Replies,
}

impl Context {
    pub fn storage(&self) -> &dyn Storage {
        &*self.commands.storage
    }

    /// The upload store, if one is configured. It may not have been checked yet.
    pub fn files(&self) -> Option<Arc<Files>> {
        match &self.commands.live {
            Some(live) => live.files.clone(),
            None => Files::of(&self.config).map(Arc::new),
        }
    }

    /// Reports the progress of work on a table. Progress that the caller is too slow to read is left out.
    pub(super) fn report_rows(&self, table: &str, rows: u64) {
        let _ = self.replies.try_send(Reply::Progress {
            what: table.to_owned(),
            done: rows,
            silent: Vec::new(),
        });
    }

    /// The running server.
    ///
    /// # Errors
    /// If it is stopped.
    pub fn live(&self) -> Result<&RunningServer, Failure> {
        self.commands.live.as_ref().ok_or_else(not_running)
    }

    /// The running server, for an operation with [`Placement::Member`](super::Placement::Member).
    ///
    /// # Errors
    /// If it is stopped, or if the request names a member and there is no cluster.
    pub fn member(&self, id: Option<&str>) -> Result<&RunningServer, Failure> {
        let live = self.live()?;
        if id.is_some() && live.cluster.is_none() {
            return Err(not_a_member());
        }
        Ok(live)
    }

    /// The service that changes accounts and rooms. It works whether or not the server is running.
    pub fn accounts(&self) -> AccountChanges {
        self.commands.accounts()
    }

    /// Returns the answers to a request that was sent to all members with `Peers::ask_all_by_run`. The members that did not answer
    /// are reported to the caller in a progress reply.
    pub async fn answers<T>(&self, outcomes: Vec<(u64, Option<T>)>) -> Vec<T> {
        let cluster = self
            .commands
            .live
            .as_ref()
            .and_then(|live| live.cluster.as_ref());
        let (mut answers, mut silent) = (Vec::new(), Vec::new());
        for (run, outcome) in outcomes {
            match outcome {
                Some(answer) => answers.push(answer),
                None => {
                    let member = cluster.and_then(|cluster| cluster.member_of(run));
                    silent.push(member.unwrap_or_else(|| "one that has just stopped".to_owned()));
                }
            }
        }
        if !silent.is_empty() {
            let (what, done) = (SILENT_MEMBERS.to_owned(), silent.len() as u64);
            // The caller may be gone.
            let _ = self
                .replies
                .send(Reply::Progress { what, done, silent })
                .await;
        }
        answers
    }

    /// Checks that this server has a host of this name.
    ///
    /// # Errors
    /// `NotFound` if it has not.
    pub fn require_host(&self, host: &str) -> Result<(), Failure> {
        if self.config.host(host).is_some() {
            return Ok(());
        }
        let what = format!("{host} is not a host of this server");
        Err(Failure::new(FailureKind::NotFound, what).hint("eider status"))
    }

    /// The database's key of an account.
    ///
    /// # Errors
    /// If the account does not exist, or the query fails.
    pub async fn account_id(&self, account: &Account) -> Result<AccountId, Failure> {
        let id = self
            .storage()
            .account_id(&account.host, &account.localpart)
            .await?;
        id.ok_or_else(|| changes::Error::Missing(account.jid()).into())
    }

    /// Parses the address of an account, which need not exist.
    ///
    /// # Errors
    /// If it is not a bare JID on one of this server's hosts.
    pub fn account(&self, address: &str) -> Result<Account, Failure> {
        accounts::named(address, &self.config)
    }
}
