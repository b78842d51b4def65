//! Runs one pass: the steps of a plan, in the name of the configuration.

use std::collections::BTreeSet;
use std::sync::Arc;

use eider_base::tasks;
use eider_config::Config;
use eider_core::account::changes::{Mark, keep_room_claim};
use eider_storage::{AccountId, RoomAffiliation, Storage, Timestamp};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;

use super::plan::{Action, Entry, Failures, Kind, plan};
use super::stored::{Holder, Stored, StoredRoom, account_of, host_of, parts, read_room};
use super::{members, passwords};
use crate::commands::Commands;
use crate::operations::Caller;
use crate::operations::declared::Conflict;
use crate::protocol::Failure;

/// Held during a pass. It has the conflicts that were last written to the log.
static PASS: tokio::sync::Mutex<Vec<Conflict>> = tokio::sync::Mutex::const_new(Vec::new());
static LAST_FAILURES: Mutex<Failures> = Mutex::new(Failures::new());

/// The result of a complete pass.
pub(crate) struct Applied {
    pub conflicts: Vec<Conflict>,
    pub has_failures: bool,
}

/// The operations that have failed in this server's last pass.
pub(crate) fn last_failures() -> Failures {
    LAST_FAILURES.lock().clone()
}

/// Runs a pass to its end, even if the caller stops waiting. Returns `None` if the members differ, or if the plan became outdated.
pub(crate) fn pass(
    commands: Arc<Commands>,
) -> BoxFuture<'static, Result<Option<Applied>, Failure>> {
    Box::pin(tasks::run_to_completion(async move {
        let mut logged = PASS.lock().await;
        let config = commands.config.get();
        let digests = members::Digests::read(&commands).await?;
        if !digests.are_alike() || !digests.is_published(&*commands.storage, &config).await? {
            return Ok(None);
        }

        let mut pass = Pass {
            stored: Stored::read(&*commands.storage, &config).await?,
            commands,
            config,
            failures: Failures::new(),
        };
        for kind in Kind::ALL {
            if !pass.apply(kind).await? {
                return Ok(None);
            }
        }

        let conflicts = plan(&pass.config, &pass.stored, &pass.failures).conflicts;
        for Conflict { entry, what, cure } in conflicts.iter().filter(|one| !logged.contains(one)) {
            tracing::warn!("the declared {entry}: {what}; {cure}");
        }
        logged.clone_from(&conflicts);
        let has_failures = !pass.failures.is_empty();
        *LAST_FAILURES.lock() = pass.failures;
        Ok(Some(Applied {
            conflicts,
            has_failures,
        }))
    }))
}

struct Pass {
    commands: Arc<Commands>,
    config: Arc<Config>,
    stored: Stored,
    failures: Failures,
}

impl Pass {
    /// Runs the steps of one kind, and reads their result, so that later kinds do not depend on a step that has failed. Returns
    /// false if it has stopped early.
    async fn apply(&mut self, kind: Kind) -> Result<bool, Failure> {
        let mut steps = plan(&self.config, &self.stored, &self.failures).steps;
        steps.retain(|step| step.entry.kind == kind);
        if steps.is_empty() {
            return Ok(true);
        }

        for step in steps {
            if self.failures.contains_key(&step.entry) {
                continue;
            }
            if self.is_outdated(&step.entry).await? {
                return Ok(false);
            }
            if let Err(failure) = self.run(&step.entry, step.action).await {
                // An outage ends the pass, but a write that the database refuses must not hold up the other entries.
                self.commands.storage.ping().await?;
                self.failures.insert(step.entry, failure);
            }
        }
        self.stored = Stored::read(&*self.commands.storage, &self.config).await?;
        Ok(true)
    }

    /// Whether the server is stopping or was reloaded, or a step could lift a ban that is newer than the plan.
    async fn is_outdated(&self, entry: &Entry) -> Result<bool, Failure> {
        let live = self.commands.live.as_ref();
        let is_stopping = live.is_some_and(|live| live.lifecycle.soft_stop().is_cancelled());
        if is_stopping || !Arc::ptr_eq(&self.config, &self.commands.config.get()) {
            return Ok(true);
        }
        let (Kind::Room, Some(Holder::Exists(planned))) =
            (entry.kind, self.stored.rooms.get(&entry.name))
        else {
            return Ok(false);
        };

        let now = read_room(&*self.commands.storage, &self.config, &entry.name, None).await?;
        let bans = |room: &StoredRoom| -> BTreeSet<String> {
            let banned = room.rows.iter().filter(|row| row.is_banned());
            banned.map(|row| row.jid.clone()).collect()
        };
        Ok(
            !matches!(now, Holder::Exists(now) if now.id == planned.id && bans(&now) == bans(planned)),
        )
    }

    async fn run(&self, entry: &Entry, action: Action) -> Result<(), Failure> {
        let storage = &*self.commands.storage;
        match action {
            Action::Run(request, what) => {
                let caller = Caller::CONFIGURATION;
                let running = self.commands.call_json(caller, request, Box::new(drop));
                running.await?;
                tracing::info!("applied a declaration: {what}");
            }
            Action::Claim(entry) => {
                // The mark of something that is gone matches no time of creation.
                let created_at = find(storage, &entry).await?.map(|(_, at)| at);
                let (account, host) = (account_of(&entry.name), self.host_of(&entry));
                let room = &entry.name;
                let mark = match entry.kind {
                    Kind::Room => Mark::DeclaredRoom { host, room },
                    _ => Mark::Declared(&account),
                };
                mark.set_at(storage, created_at.unwrap_or_default()).await?;
                if entry.kind == Kind::Room
                    && let Some(Holder::Exists(adopted)) = self.stored.rooms.get(room)
                    && adopted.rows.iter().any(RoomAffiliation::is_banned)
                {
                    keep_room_claim(storage, &self.config, room).await?;
                }
            }
            Action::RememberPassword(password) => {
                if let Some((id, _)) = find(storage, entry).await? {
                    let host = self.host_of(entry);
                    let iterations = self.config.login.iterations;
                    passwords::remember(storage, host, id, &password, iterations).await?;
                }
            }
        }
        Ok(())
    }

    fn host_of<'a>(&'a self, entry: &'a Entry) -> &'a str {
        match entry.kind {
            Kind::Room => host_of(&self.config, &entry.name),
            _ => parts(&entry.name).1,
        }
    }
}

/// The id of an account or a room, and the time of its creation.
async fn find(
    storage: &dyn Storage,
    entry: &Entry,
) -> Result<Option<(AccountId, Timestamp)>, Failure> {
    let (name, domain) = parts(&entry.name);
    if entry.kind == Kind::Room {
        let room = storage.room_record(domain, name).await?;
        return Ok(room.map(|room| (room.id, room.created_at)));
    }
    let account = storage.account_show(domain, name).await?;
    Ok(account.map(|account| (account.id, account.created_at)))
}
