//! Keeps the file up to date while a server runs, and notices when the database is set back meanwhile: by a restore in place, or
//! by the promotion of a lagging standby.
//!
//! Each poll also asks for the *witness*, the revocation that was seen last. If the database has lost it, the file is applied
//! before anything more is copied, because a later revocation would take the place of the lost one. If that takes access away,
//! or an account is lost, the server restarts, which ends the sessions and reloads the rooms that used it.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use eider_base::lifecycle::Lifecycle;
use eider_config::{Config, ConfigWatch};
use eider_core::account::changes::Mark;
use eider_storage::{
    REVOCATION_OVERLAP, REVOCATION_POLL_INTERVAL, RevocationKind, RevocationPoll, Storage,
    Timestamp,
};
use tokio::time::{Instant, sleep};

use super::missed::{self, RESTART_KEY};
use super::{Entries, Error, Recorded, copy, rewrite, with_file};

/// The file is written again, and the limits are applied, when lines of this [`super::weight`] have been appended.
const APPENDED_MAX: usize = 100_000;
const REWRITE_INTERVAL: Duration = Duration::from_hours(24);
/// The kinds that sessions and loaded rooms depend on. Deletions of content need no restart.
const ACCESS_KINDS: [RevocationKind; 4] = [
    RevocationKind::Rights,
    RevocationKind::Memberships,
    RevocationKind::TemporaryRooms,
    RevocationKind::Contacts,
];

/// Subjects with the times of their revocations.
type Times = HashSet<(String, Timestamp)>;

/// Keeps the file up to date, and applies it if the database is set back. Returns only if it has begun a restart.
pub async fn follow(storage: Arc<dyn Storage>, config: ConfigWatch, lifecycle: Lifecycle) {
    let mut follower = Follower::new(config.borrow().data_directory.clone());
    let mut has_failed = false;
    loop {
        let current = config.borrow().clone();
        let result = follower.poll(&*storage, &current).await;
        if follower.needs_restart {
            missed::restart(&lifecycle);
            return;
        }

        match &result {
            Ok(()) => {}
            // The health check reports a database that is away.
            Err(error) if is_transient(error) => {}
            Err(_) if has_failed => {}
            Err(error) => {
                tracing::warn!(%error, "cannot copy the revocations to the data directory")
            }
        }
        has_failed = result.is_err();
        sleep(REVOCATION_POLL_INTERVAL).await;
    }
}

fn is_transient(error: &Error) -> bool {
    matches!(error, Error::Storage(error) if error.is_transient())
}

struct Follower {
    directory: PathBuf,
    /// The latest revocations, which the next poll need not copy.
    copied: Times,
    copied_at: Instant,
    rewritten_at: Option<Instant>,
    appended: usize,
    /// It is always read from the database, so one set-back is never noticed twice. The default cannot be lost.
    witness: (String, Timestamp),
    /// The time of the newest revocation at the start.
    started_after: Option<Timestamp>,
    /// It is kept until it is repaired, because a half-done repair hides it.
    loss: Option<Loss>,
    needs_restart: bool,
}

impl Follower {
    fn new(directory: PathBuf) -> Follower {
        Follower {
            directory,
            copied: Times::new(),
            copied_at: Instant::now(),
            rewritten_at: None,
            appended: 0,
            witness: Default::default(),
            started_after: None,
            loss: None,
            needs_restart: false,
        }
    }

    async fn poll(&mut self, storage: &dyn Storage, config: &Config) -> Result<(), Error> {
        let began = Instant::now();
        let age = self.copied_at.elapsed() + REVOCATION_OVERLAP;
        let known = Vec::from_iter(self.copied.iter().map(|(_, at)| *at));
        let found = storage.revocation_poll(age, &known, &self.witness).await?;

        if found == RevocationPoll::SetBack || self.loss.is_some() {
            match Box::pin(self.repair(storage, config)).await {
                Err(error) if is_transient(&error) => return Err(error),
                // Another attempt would fail too, and would hold up the copying for good.
                Err(error) => tracing::error!(%error, "cannot apply the lost revocations"),
                Ok(()) => {}
            }
            self.needs_restart |= self.loss.take().is_some_and(|loss| loss.gives_access);
            self.witness = Default::default();
            self.copied.clear();
            self.rewritten_at = None;
        }

        let is_old = self
            .rewritten_at
            .is_none_or(|at| at.elapsed() >= REWRITE_INTERVAL);
        if is_old || self.appended >= APPENDED_MAX {
            self.appended = 0;
            let rewritten = rewrite(storage, &self.directory).await;
            self.rewritten_at = rewritten.is_ok().then_some(began);
            self.note_copied(rewritten?);
        } else if found == RevocationPoll::Changed {
            let age = self.copied_at.elapsed() + REVOCATION_OVERLAP;
            let mut latest = self.copied.clone();
            self.appended += copy(storage, &self.directory, age, &mut latest).await?;
            self.note_copied(latest);
        }
        self.copied_at = began;
        Ok(())
    }

    fn note_copied(&mut self, latest: Times) {
        let newest = latest.iter().map(|(_, at)| *at).max().unwrap_or_default();
        let started_after = *self.started_after.get_or_insert(newest);
        self.needs_restart |= latest.iter().any(|(subject, at)| {
            *at > started_after && subject.strip_prefix("meta ") == Some(RESTART_KEY)
        });

        let new = latest.difference(&self.copied);
        let lasting = new.filter(|(subject, _)| !eider_storage::is_temporary_mark(subject));
        if let Some(last) = lasting.max_by_key(|(_, at)| *at) {
            self.witness.clone_from(last);
        }
        self.copied = latest;
    }

    async fn repair(&mut self, storage: &dyn Storage, config: &Config) -> Result<(), Error> {
        let loss = match self.loss {
            Some(loss) => loss,
            None => {
                tracing::warn!(
                    "the database was set back; applying the revocations that it has lost"
                );
                Loss::find(storage, &self.directory, self.witness.1).await?
            }
        };
        self.loss = Some(loss);

        missed::apply(storage, config, &self.directory, loss.intact_until).await?;
        if loss.gives_access {
            missed::restart_members(storage, config).await?;
        }
        Ok(())
    }
}

/// The loss of a database that was set back.
#[derive(Clone, Copy)]
struct Loss {
    /// The time of the newest revocation that it has kept.
    intact_until: Timestamp,
    gives_access: bool,
}

impl Loss {
    /// The database's revocations after `witness_at` were recorded since it was set back.
    async fn find(
        storage: &dyn Storage,
        directory: &Path,
        witness_at: Timestamp,
    ) -> Result<Loss, Error> {
        let recorded = Recorded::read(storage).await?;
        let times = &recorded.times;
        let kept = times.values().copied().filter(|at| *at <= witness_at).max();
        let mut loss = Loss {
            intact_until: kept.unwrap_or_default(),
            gives_access: false,
        };

        let entries = with_file(directory, Entries::read).await?;
        for ((database, _), history) in entries.all {
            let one = history.newest;
            let is_superseded =
                one.at > loss.intact_until && times.get(&one.subject) > Some(&one.at);
            if !recorded.is_own(&database) || !recorded.has_lost(&one, is_superseded) {
                continue;
            }

            // A name is recorded when its account is created, so that account is lost too, and may have sessions.
            if Mark::holds_name(&one)
                || (ACCESS_KINDS.contains(&RevocationKind::of(&one.subject))
                    && !storage.revocation_effects(&one).await?.is_empty())
            {
                loss.gives_access = true;
                break;
            }
        }
        Ok(loss)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn note(follower: &mut Follower, times: &[(&str, i64)]) {
        let owned = |(subject, at): &(&str, i64)| (subject.to_string(), Timestamp(*at));
        follower.note_copied(times.iter().map(owned).collect());
    }

    #[test]
    fn the_witness_outlasts_idle_polls_and_is_no_mark_that_may_be_deleted() {
        let mut follower = Follower::new(PathBuf::new());
        note(&mut follower, &[("token a", 1), ("token b", 2)]);
        note(&mut follower, &[]);
        note(&mut follower, &[("files 1 1", 3)]);
        assert_eq!(follower.witness, ("token b".to_owned(), Timestamp(2)));
    }

    #[test]
    fn only_a_request_from_after_the_start_restarts_a_member() {
        let request = format!("meta {RESTART_KEY}");
        let mut follower = Follower::new(PathBuf::new());
        note(&mut follower, &[(request.as_str(), 1)]);
        note(&mut follower, &[(request.as_str(), 1), ("token a", 2)]);
        assert!(!follower.needs_restart);

        note(&mut follower, &[(request.as_str(), 3)]);
        assert!(follower.needs_restart);
    }
}
