//! Erases a host again that a restore has brought back.
//!
//! The restore, or the start that notices it, only puts the host into the state `erasing`, in which nobody serves it, and marks the
//! erasure as *due*. The keeper then deletes the data, because other members may be running.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use eider_config::Config;
use eider_storage::{Error, HOSTS_VERSION_KEY, Revocation, Storage, StoredHostState, Timestamp};
use eider_xep::pep::token;
use futures_util::future::BoxFuture;
use tokio::sync::{mpsc, watch};

use super::{HOSTS_MAX, Snapshot, change, erase};
use crate::commands::{Answers, Commands, while_keeper};
use crate::operations::{Caller, Context};
use crate::protocol::Failure;

/// The accounts that are read at once.
const PAGE: u32 = 1_000;
/// How often the state is written while others change the list.
const ATTEMPTS: usize = 10;
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// The key of `meta` that marks an erasure as due. The erasure deletes it with the host's other keys, so no later host has it.
fn due_key(host: &str) -> String {
    format!("name/{host}/erasure_due")
}

/// The erasures of hosts that the database has lost.
#[derive(Default)]
pub(crate) struct LostErasures {
    revocations: Vec<Revocation>,
    /// The hosts that the database has from before their erasure.
    due: Vec<String>,
    /// The hosts that are in use, and so may be later ones of an erased host's name.
    in_use: Vec<String>,
}

impl LostErasures {
    /// Only reads. `times` are those of the database's revocations, before any lost one is applied.
    pub async fn find(
        storage: &dyn Storage,
        config: &Config,
        revocations: Vec<Revocation>,
        times: &HashMap<String, Timestamp>,
    ) -> Result<LostErasures, Error> {
        let mut lost = LostErasures::default();
        if revocations.is_empty() {
            return Ok(lost);
        }

        let list_changed_at = times.get(&format!("list {HOSTS_VERSION_KEY}"));
        let rows = storage.host_list(HOSTS_MAX).await?.hosts;
        let mut hosts = BTreeSet::from_iter(storage.erasure_hosts().await?);
        hosts.extend(rows.into_iter().map(|row| row.name));
        for host in hosts {
            let Some(erasure) = revocations.iter().find(|one| one.is_erasure_of(&host)) else {
                continue;
            };
            let is_in_use = config.host(&host).is_some_and(|own| !own.is_stored)
                || list_changed_at > Some(&erasure.at)
                || has_account_after(storage, &host, erasure.at).await?;
            if is_in_use {
                lost.in_use.push(host);
            } else {
                lost.due.push(host);
            }
        }
        lost.revocations = revocations;
        Ok(lost)
    }

    pub fn is_due(&self, host: &str) -> bool {
        self.due.iter().any(|due| due == host)
    }

    /// Hands the erasures to the keeper, and returns a sentence about each host.
    pub async fn mark(self, storage: &dyn Storage) -> Result<Vec<String>, Error> {
        let mut sentences = Vec::new();
        for host in &self.due {
            storage.meta_set(&due_key(host), &[1]).await?;
            set_erasing(storage, host).await?;
            sentences.push(format!(
                "the host {host} was erased after the backup, so it is not served, and the running server erases it again"
            ));
        }
        for host in &self.in_use {
            sentences.push(format!(
                "a host {host} was erased after the backup, but this one is in the configuration file or may be newer, so it \
                 stays; if it is the erased one, take it out of the file and run `eider host remove {host} --erase`"
            ));
        }
        storage.revocations_settle(&self.revocations).await?;
        Ok(sentences)
    }
}

async fn has_account_after(
    storage: &dyn Storage,
    host: &str,
    time: Timestamp,
) -> Result<bool, Error> {
    let mut after = String::new();
    loop {
        let page = storage.account_list(host, Some(&after), None, PAGE).await?;
        let Some(last) = page.last() else {
            return Ok(false);
        };
        if page.iter().any(|account| account.created_at > time) {
            return Ok(true);
        }
        after.clone_from(&last.localpart);
    }
}

async fn set_erasing(storage: &dyn Storage, host: &str) -> Result<(), Error> {
    for _ in 0..ATTEMPTS {
        let (list, version) = (storage.host_list(HOSTS_MAX).await?, token());
        let row = list.hosts.iter().find(|row| row.name == host);
        let options = row.map_or("{}", |row| row.options.as_str());
        let row = Some((StoredHostState::Erasing, options));
        let versions = (list.version.as_slice(), version.as_bytes());
        if storage.host_put(host, row, versions).await? {
            return Ok(());
        }
    }
    let why = "others are changing the hosts at the same time";
    Err(Error::Unavailable(why.into()))
}

/// Runs the due erasures while this server is the keeper, until this future is dropped.
pub fn run(answers: watch::Receiver<Answers>) -> BoxFuture<'static, ()> {
    Box::pin(while_keeper(answers, keep_erasing))
}

async fn keep_erasing(commands: Arc<Commands>) {
    let Some(live) = &commands.live else { return };
    let mut config = live.reloader.watch();
    loop {
        config.mark_unchanged();
        if let Err(failure) = erase_due(&commands).await {
            tracing::warn!("cannot yet erase a host that a restore has brought back: {failure}");
            tokio::time::sleep(RETRY_INTERVAL).await;
        } else if config.changed().await.is_err() {
            // A member that starts later can mark an erasure too, and that changes the hosts.
            return;
        }
    }
}

async fn erase_due(commands: &Arc<Commands>) -> Result<(), Failure> {
    let storage = &*commands.storage;
    for row in storage.host_list(HOSTS_MAX).await?.hosts {
        if row.state != StoredHostState::Erasing {
            continue;
        }
        let context = Context {
            commands: commands.clone(),
            config: commands.config.get(),
            caller: Caller::CONFIGURATION,
            // Nobody reads the progress.
            replies: mpsc::channel(1).0,
        };

        // A command may have finished the erasure meanwhile, and the host may have been added again.
        let _guard = erase::ERASING.lock().await;
        let (key, snapshot) = (due_key(&row.name), Snapshot::read(&context).await?);
        if !snapshot.is_erasing(&row.name) || storage.meta_get(&key).await?.is_none() {
            continue;
        }
        // The file serves it now, so it can get new data. Only a command may erase that.
        if snapshot.is_in_file(&row.name) {
            storage.meta_remove(&key).await?;
            continue;
        }
        change::erase_locked(&context, row.name.clone()).await?;
        tracing::warn!(
            host = row.name,
            "erased a host again that a restore had brought back"
        );
    }
    Ok(())
}
