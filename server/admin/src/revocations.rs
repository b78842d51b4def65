//! Keeps a restore from giving back the access that was taken away after its backup.
//!
//! Every server copies the database's [revocations](eider_storage::Revocations) to a file in its data directory. A revocation
//! that is newer in the file than in the database was lost by a restore. `eider restore` and every start apply those again,
//! and so does a running server whose database is set back.
//!
//! The file has a line of JSON for each revocation. Lines are appended, and [`follow()`] regularly drops the outdated ones. It is
//! separate from the list of erased accounts, because version 0.6.0 erases whatever that list names.

mod compact;
mod deletions;
mod describe;
mod entries;
mod follow;
pub(crate) mod missed;
mod overflow;
mod recorded;
mod undone;

use std::collections::HashSet;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use eider_base::clock;
use eider_config::Config;
use eider_core::account::changes::Mark;
use eider_core::account::profile::restrict_name;
use eider_storage::{
    Access, Cause, REVOCATION_OVERLAP, Revocation, RevocationKind, Revoked, Storage, Timestamp,
    UNRECORDED, identity,
};
use eider_xmpp::ns;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

pub(crate) use self::compact::compact;
use self::describe::describe;
use self::entries::{Entries, Entry, weight};
pub use self::follow::follow;
use self::recorded::Recorded;
use crate::hosts::restored::LostErasures;

/// The file in the data directory.
pub const FILE: &str = "revocations";
/// The most revocations of each kind that are kept, because they are read into memory together. The oldest are forgotten.
const ENTRIES_MAX: [(RevocationKind, usize); 10] = [
    (RevocationKind::Rights, 500_000),
    (RevocationKind::Memberships, 100_000),
    (RevocationKind::TemporaryRooms, 100_000),
    (RevocationKind::Contacts, 100_000),
    (RevocationKind::Messages, 100_000),
    (RevocationKind::Chats, 100_000),
    (RevocationKind::Items, 100_000),
    (RevocationKind::Files, 100_000),
    (RevocationKind::Names, 200_000),
    (RevocationKind::RoomAddresses, 100_000),
];
/// How long a stopping server waits for its last copy.
const LAST_COPY_TIMEOUT: Duration = Duration::from_secs(1);

/// Held while the file is written.
static WRITING: Mutex<()> = Mutex::new(());

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Storage(#[from] eider_storage::Error),
    #[error("{}: {error}", path.display())]
    File { path: PathBuf, error: io::Error },
}

/// The result of [`apply`].
#[derive(Default)]
pub struct Applied {
    /// A sentence for everything that was taken away.
    pub changes: Vec<String>,
    /// The time of the newest revocation that the file has for this database.
    pub newest: Option<Timestamp>,
    /// The number of revocations that were given up.
    pub undone: usize,
    /// A phrase for everything that those would have taken away.
    pub given_back: Vec<String>,
    /// A sentence for each kind of which the file may have forgotten revocations since the backup.
    pub overflows: Vec<String>,
    pub damaged_lines: usize,
}

/// Applies the revocations in the data directory that the database has lost. Those from `undo_since` on are given up for good,
/// except the erasures of hosts and the held names, and their subjects get their last states from before. It closes no session,
/// so it belongs before a start.
///
/// # Errors
/// If the file cannot be read, or a query fails.
pub async fn apply(
    storage: &dyn Storage,
    config: &Config,
    undo_since: Option<Timestamp>,
) -> Result<Applied, Error> {
    let entries = with_file(&config.data_directory, Entries::read).await?;
    apply_entries(storage, config, entries, undo_since, &HashSet::new()).await
}

/// The entries of the `superseded` subjects are lost although the database has later revocations of them.
async fn apply_entries(
    storage: &dyn Storage,
    config: &Config,
    mut entries: Entries,
    undo_since: Option<Timestamp>,
    superseded: &HashSet<String>,
) -> Result<Applied, Error> {
    let directory = &config.data_directory;
    let mut applied = Applied {
        damaged_lines: entries.damaged_lines,
        ..Applied::default()
    };
    if entries.all.is_empty() {
        return Ok(applied);
    }

    let recorded = Recorded::read(storage).await?;
    let is_lost = |one: &Revocation| recorded.has_lost(one, superseded.contains(&one.subject));
    entries.all.retain(|(id, _), _| recorded.is_own(id));
    let newest = Vec::from_iter(entries.all.values().map(|history| &history.newest));
    applied.overflows = overflow::warnings(&newest, is_lost);

    let (mut lost, mut undone) = (Vec::new(), Vec::new());
    for history in entries.all.into_values() {
        applied.newest = applied.newest.max(Some(history.newest.at));
        let history = history.without_removal();
        if !is_lost(&history.newest) {
            continue;
        }
        match undo_since {
            Some(since) if history.newest.at >= since && can_be_undone(&history.newest) => {
                lost.extend(history.before(since).filter(is_lost));
                undone.push(history.newest);
            }
            _ => lost.push(history.newest),
        }
    }
    applied.undone = undone.len();

    let erasures = Vec::from_iter(lost.extract_if(.., |one| one.is_host_erasure()));
    let erasures = LostErasures::find(storage, config, erasures, &recorded.times).await?;
    let names = lost.iter().filter(|one| Mark::holds_name(one)).count();

    let postponed = give_up(storage, &undone, &lost).await?;
    applied.changes = repeat(storage, directory, lost, erasures, superseded).await?;
    storage.revocations_settle(&postponed).await?;
    applied.changes.extend(describe::held_names(names));
    applied.given_back = undone::describe(storage, &undone, &applied.changes).await?;
    Ok(applied)
}

fn can_be_undone(revocation: &Revocation) -> bool {
    let name_kinds = [RevocationKind::Names, RevocationKind::RoomAddresses];
    !name_kinds.contains(&RevocationKind::of(&revocation.subject)) && !revocation.is_host_erasure()
}

/// Settles the `undone` revocations, so that no start applies them. Returns those that must be settled after `lost` is applied,
/// because that sets the times of their subjects back.
async fn give_up(
    storage: &dyn Storage,
    undone: &[Revocation],
    lost: &[Revocation],
) -> Result<Vec<Revocation>, Error> {
    // Another copy of the file may have the revocation of a destroyed room's archive.
    let histories = deletions::destroyed_histories(storage, undone).await?;
    let mut given_up = Vec::from_iter(histories.into_iter().map(|(history, _)| history));
    given_up.extend_from_slice(undone);

    let subjects: HashSet<&String> = lost.iter().map(|one| &one.subject).collect();
    let postponed = Vec::from_iter(given_up.extract_if(.., |one| subjects.contains(&one.subject)));
    storage.revocations_settle(&given_up).await?;
    Ok(postponed)
}

/// Applies lost revocations, and returns a sentence for everything that was taken away.
async fn repeat(
    storage: &dyn Storage,
    directory: &Path,
    mut lost: Vec<Revocation>,
    erasures: LostErasures,
    superseded: &HashSet<String>,
) -> Result<Vec<String>, Error> {
    // The archive of a destroyed room gets a revocation of its own, so that a later start can repeat a deletion that fails.
    let histories = deletions::end_rooms(storage, &lost).await?;
    if !histories.is_empty() {
        let database = database_id(storage).await?;
        let entries = histories.clone().into_iter().map(move |revocation| Entry {
            database: database.clone(),
            revocation,
        });
        if let Err(error) = with_file(directory, move |path| append(path, entries)).await {
            tracing::warn!(%error, "cannot copy the revocations to the data directory");
        }
    }
    lost.extend(histories);

    let is_deletion = |one: &mut Revocation| RevocationKind::of(&one.subject).deletes_texts();
    let deletions = Vec::from_iter(lost.extract_if(.., is_deletion));
    let mut changes = Vec::new();
    for one in &lost {
        let mut revoked = if superseded.contains(&one.subject) {
            storage.revocation_merge(one, Cause::Consequence).await?
        } else {
            storage.revocation_apply(one, Cause::Consequence).await?
        };
        revoked.retain(|one| !matches!(one, Revoked::Host(host) if erasures.is_due(host)));
        for change in &revoked {
            if let Revoked::Node(owner, node)
            | Revoked::DeletedNode(owner, node)
            | Revoked::DeletedItems(owner, node) = change
                && node == ns::NICK
            {
                restrict_name(storage, owner).await?;
            }
        }
        changes.extend(revoked.into_iter().map(describe));
    }
    // The items of one node and the files of one account follow each other, and have the same sentence.
    changes.dedup();
    // This comes after the revocation of the stored hosts, which would no longer count as lost once the list has changed.
    changes.extend(erasures.mark(storage).await?);
    changes.extend(deletions::repeat(storage, deletions).await?);
    Ok(changes)
}

fn can_be_given_back(access: &Access) -> bool {
    matches!(
        access,
        Access::Account(_)
            | Access::Hosts(_)
            | Access::Only(_)
            | Access::Room { .. }
            | Access::Destroyed
            | Access::Member { .. }
            | Access::Blocks(_)
            | Access::Removed
            | Access::Contacts(_)
            | Access::Policy(_)
    )
}

/// For each kind that has too many revocations, the time before which they are forgotten.
struct Horizon(Vec<(RevocationKind, Timestamp)>);

impl Horizon {
    /// `times` is sorted by time.
    fn of(times: &[(String, Timestamp)]) -> Horizon {
        let oldest = ENTRIES_MAX.into_iter().filter_map(|(kind, max)| {
            let newest_first = times.iter().rev();
            let mut own = newest_first.filter(|(subject, _)| RevocationKind::of(subject) == kind);
            Some((kind, own.nth(max - 1)?.1))
        });
        Horizon(oldest.collect())
    }

    /// [`UNRECORDED`] is the oldest row, but no revocation: it tells the accounts from before the upgrade apart.
    fn keeps(&self, subject: &str, at: Timestamp) -> bool {
        let own = RevocationKind::of(subject);
        let mut limits = self.0.iter();
        subject == UNRECORDED || limits.all(|(kind, oldest)| *kind != own || at >= *oldest)
    }
}

/// Does [`apply`] for a starting server, whose database may have been restored with other tools.
///
/// # Errors
/// If the database fails temporarily. Other failures are only logged, because they would stop every start.
pub async fn apply_at_start(
    storage: &dyn Storage,
    config: &Config,
) -> Result<(), eider_storage::Error> {
    log_applied(apply(storage, config, None).await)
}

/// Logs what a server has applied by itself, or why it could not. Returns only a temporary failure of the database.
fn log_applied(result: Result<Applied, Error>) -> Result<(), eider_storage::Error> {
    match result {
        Ok(applied) => {
            for change in applied.changes.iter().chain(&applied.overflows) {
                tracing::warn!("the database was restored: {change}");
            }
        }
        Err(Error::Storage(error)) if error.is_transient() => return Err(error),
        Err(error) => {
            tracing::warn!(%error, "cannot check whether a restore has undone revocations")
        }
    }
    Ok(())
}

/// Adds the entries of another data directory's file, which must exist.
///
/// # Errors
/// If a file cannot be read or written, or the other one has no entry but other content.
pub fn adopt(other: &Path, directory: &Path) -> io::Result<()> {
    File::open(other)?;
    let entries = Entries::read(other)?;
    if entries.all.is_empty() && entries.damaged_lines > 0 {
        return Err(io::Error::other("it is not a list of revocations"));
    }
    append(&directory.join(FILE), entries.into_lines())
}

/// Like [`adopt`], for the subjects that last changed at certain times. Returns the number of damaged lines in `other`.
pub(crate) fn adopt_some(
    other: &Path,
    directory: &Path,
    is_wanted: impl Fn(Timestamp) -> bool,
) -> io::Result<usize> {
    let mut entries = Entries::read(other)?;
    entries
        .all
        .retain(|_, history| is_wanted(history.newest.at));
    let damaged_lines = entries.damaged_lines;
    let _writing = WRITING.lock();
    append(&directory.join(FILE), entries.into_lines())?;
    Ok(damaged_lines)
}

/// Adds the revocations of the SQLite database that `backup` is about to replace. Returns whether it knew all since the backup.
///
/// # Errors
/// If a file cannot be read or written.
pub async fn adopt_replaced(
    database: &Path,
    backup: &Path,
    directory: &Path,
) -> Result<bool, Error> {
    let replaced = eider_storage::read_replaced(database, backup, clock::timestamp()).await?;
    let (id, is_complete) = (replaced.id, replaced.is_complete);
    let entries = replaced
        .revocations
        .into_iter()
        .map(move |revocation| Entry {
            database: id.clone(),
            revocation,
        });
    with_file(directory, move |path| append(path, entries)).await?;
    Ok(is_complete)
}

/// Copies the latest revocations before a server closes the database.
pub async fn copy_before_closing(storage: &dyn Storage, directory: &Path) {
    let mut copied = HashSet::new();
    let copying = timeout(
        LAST_COPY_TIMEOUT,
        copy(storage, directory, REVOCATION_OVERLAP, &mut copied),
    );
    if let Ok(Err(error @ Error::File { .. })) = copying.await {
        tracing::warn!(%error, "cannot copy the revocations to the data directory");
    }
}

/// The latest revocations from before a command that changes the database of a stopped server. They tell its own apart, which
/// their age cannot do, because the command may be delayed before it asks.
pub struct BeforeCommand {
    known: HashSet<(String, Timestamp)>,
    read_at: Instant,
}

impl BeforeCommand {
    /// If the query fails, some revocations are later copied twice.
    pub async fn read(storage: &dyn Storage) -> BeforeCommand {
        let read_at = Instant::now();
        let times = storage.revocation_times(Some(REVOCATION_OVERLAP)).await;
        BeforeCommand {
            known: times.unwrap_or_default().into_iter().collect(),
            read_at,
        }
    }

    /// Copies the command's revocations, however long that takes.
    pub async fn copy_later_ones(mut self, storage: &dyn Storage, directory: &Path) {
        let age = self.read_at.elapsed() + REVOCATION_OVERLAP;
        let copied = copy(storage, directory, age, &mut self.known).await;
        if let Err(error @ Error::File { .. }) = copied {
            tracing::warn!(%error, "cannot copy the revocations to the data directory");
        }
    }
}

/// Appends the revocations within `age`, except those in `copied`, which then has them all. Returns their [`weight`].
async fn copy(
    storage: &dyn Storage,
    directory: &Path,
    age: Duration,
    copied: &mut HashSet<(String, Timestamp)>,
) -> Result<usize, Error> {
    let times = storage.revocation_times(Some(age)).await?;
    let new = Vec::from_iter(times.iter().filter(|one| !copied.contains(*one)).cloned());
    let mut count = 0;
    if !new.is_empty() {
        let entries = read_entries(storage, database_id(storage).await?, new).await?;
        for entry in &entries {
            count += weight(&entry.revocation.access);
        }
        with_file(directory, move |path| append(path, entries)).await?;
    }
    *copied = times.into_iter().collect();
    Ok(count)
}

/// Writes the file again, with all revocations that it lacks and without the outdated lines. It is created even if it is empty,
/// so that a restore can tell that nothing was revoked. Returns the latest revocations, which the next poll need not copy.
async fn rewrite(
    storage: &dyn Storage,
    directory: &Path,
) -> Result<HashSet<(String, Timestamp)>, Error> {
    let mut entries = with_file(directory, Entries::read).await?;
    let mut times = storage.revocation_times(None).await?;
    let horizon = Horizon::of(&times);
    let forgotten =
        Vec::from_iter(times.extract_if(.., |(subject, at)| !horizon.keeps(subject, *at)));
    storage.revocations_forget(&forgotten).await?;
    entries
        .all
        .retain(|(_, subject), history| horizon.keeps(subject, history.newest.at));

    let newest = times.last().map_or(0, |(_, at)| at.0);
    let since = newest.saturating_sub(REVOCATION_OVERLAP.as_micros() as i64);
    let latest = HashSet::from_iter(times.iter().filter(|(_, at)| at.0 >= since).cloned());

    let database = database_id(storage).await?;
    times.retain(|(subject, at)| {
        let known = entries.all.get(&(database.clone(), subject.clone()));
        known.is_none_or(|known| known.newest.at < *at)
    });
    for entry in read_entries(storage, database, times).await? {
        entries.add(entry);
    }

    with_file(directory, move |path| {
        entries.trim(clock::timestamp());
        let draft = path.with_extension("new");
        write(File::create(&draft)?, entries.into_lines())?;
        std::fs::rename(draft, path)
    })
    .await?;
    Ok(latest)
}

async fn database_id(storage: &dyn Storage) -> Result<String, Error> {
    let ids = identity::ids(storage).await?;
    Ok(ids.into_iter().next().unwrap_or_default())
}

async fn read_entries(
    storage: &dyn Storage,
    database: String,
    times: Vec<(String, Timestamp)>,
) -> Result<Vec<Entry>, Error> {
    let mut entries = Vec::new();
    for (subject, at) in times {
        let access = match storage.revocation_access(&subject).await {
            // One damaged account must not hold up the others.
            Err(eider_storage::Error::Corrupt(_)) => None,
            other => other?,
        };
        entries.extend(access.map(|access| Entry {
            database: database.clone(),
            revocation: Revocation {
                subject,
                at,
                access,
            },
        }));
    }
    Ok(entries)
}

async fn with_file<T: Send + 'static>(
    directory: &Path,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> Result<T, Error> {
    let path = directory.join(FILE);
    let own = path.clone();
    let done = tokio::task::spawn_blocking(move || {
        let _writing = WRITING.lock();
        work(&own)
    });
    let done = done.await.map_err(io::Error::from).and_then(|done| done);
    done.map_err(|error| Error::File { path, error })
}

fn append(path: &Path, entries: impl IntoIterator<Item = Entry>) -> io::Result<()> {
    let file = File::options().create(true).append(true).open(path)?;
    write(file, entries)
}

/// The line break comes first, so that a line which a crash has cut short does not spoil the next.
fn write(file: File, entries: impl IntoIterator<Item = Entry>) -> io::Result<()> {
    let mut file = io::BufWriter::new(file);
    for entry in entries {
        file.write_all(b"\n")?;
        serde_json::to_writer(&mut file, &entry)?;
    }
    file.flush()?;
    file.get_ref().sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_database::TestDatabase;

    fn forgotten(times: &[(String, Timestamp)]) -> Vec<&(String, Timestamp)> {
        let horizon = Horizon::of(times);
        let all = times.iter();
        Vec::from_iter(all.filter(|(subject, at)| !horizon.keeps(subject, *at)))
    }

    #[test]
    fn many_retractions_displace_only_older_retractions() {
        let others = ["token a", "chat 1 1 1", "cleared 1 1"];
        let mut times = Vec::from_iter(others.map(|subject| (subject.to_owned(), Timestamp(0))));
        times.extend((1..=100_001).map(|at| (format!("message 1 1 {at}"), Timestamp(at))));
        assert_eq!(forgotten(&times), [&times[others.len()]]);
    }

    #[test]
    fn the_time_of_the_upgrade_is_never_forgotten() {
        let mut times = vec![(UNRECORDED.to_owned(), Timestamp(0))];
        times.extend((1..=500_001).map(|at| (format!("token {at}"), Timestamp(at))));
        assert_eq!(forgotten(&times), [&times[1]]);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_removed_account_returns_with_its_newest_lists() {
        let live = TestDatabase::open("eider-removed-lists").await;
        let restored = TestDatabase::open("eider-restored-lists").await;
        let (storage, directory) = (&*live.storage, &live.config.data_directory);
        let changed = storage.privacy_set(live.anna, Some("{}"), &[], 0).await;
        assert!(changed.unwrap());
        rewrite(storage, directory).await.unwrap();

        let kept = storage.revocation_keep_lists(live.anna, "anna@localhost");
        kept.await.unwrap();
        let removed = storage.account_remove(live.anna, &[], Cause::Request);
        assert!(removed.await.unwrap());
        rewrite(storage, directory).await.unwrap();

        let applied = apply(&*restored.storage, &live.config, None).await.unwrap();
        let expected = describe(Revoked::Blocks("anna@localhost".to_owned()));
        assert!(applied.changes.contains(&expected), "{:?}", applied.changes);
        live.remove().await;
        restored.remove().await;
    }
}
