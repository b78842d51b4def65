//! Disaster recovery that an operator runs while no store is using the directories.
//!
//! [`recover`] creates a new cluster from one survivor's disk, [`restore`] from a saved snapshot, and [`refound`] from
//! nothing. Each new cluster has its own UUID, member id and directory. The old data is left unchanged, and the old
//! members do not belong to the new cluster.
//!
//! Acknowledged writes that never reached the survivor are lost. Possibly uncommitted entries at the end of its log are applied,
//! because some may have been acknowledged and a single disk cannot show which.
//!
//! Indexes, incarnations and revisions jump ahead, by an amount that depends on the date. Elsewhere the store trusts the date
//! only for certificates, but here an operator is present to check it.
//!
//! The founding record is written last. After a power cut before that, the new directory is incomplete or not ready,
//! and the next attempt needs another directory.
//!
//! *Reserved* keys are the store's own, internal ones.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use crate::clock::WallClock;
use crate::config::{Parts, Settings};
use crate::entry::{
    Action, EntryBody, Expect, InternalCommand, MemberInfo, Op, Proposal, Registration, Write,
};
use crate::error::OpenError;
use crate::founding::{Created, Founding, FoundingRecord, NOBODY, RecordError};
use crate::identity::{ClusterChoice, Identity, mint};
use crate::ids::{BootNonce, ClusterId, Incarnation, MemberId, ProposalId};
use crate::raft::{core, offline};
use crate::snapshot::file;
use crate::snapshot::paced::load;
use crate::snapshot::publish::{Published, Snapshots};
use crate::state::State;
use crate::transport::registry::RESERVED_PREFIX;

/// The minimum jump of indexes, incarnations and revisions. Numbers that the lost disks may have used are never reused,
/// so fencing tokens and versions stored elsewhere keep their meaning.
const LEAP: u64 = 1 << 40;
/// Counters also start no lower than this times the Unix time. No cluster counts this fast, so they also exceed those
/// of lost clusters that were recovered from the same disks or snapshots earlier.
const INDEXES_PER_SECOND: u64 = 1 << 22;
/// The number of reserved keys that one entry removes.
const REMOVED_AT_ONCE: usize = 100;
/// The timeout for one request to the founding record.
const RECORD_TIMEOUT: Duration = Duration::from_secs(10);
const RECORD_ATTEMPTS: u32 = 8;
const RECORD_PAUSE: Duration = Duration::from_millis(500);

/// The new cluster that [`recover`] or [`restore`] has created.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecoveredCluster {
    pub cluster: ClusterId,
    pub member: MemberId,
    /// The number of keys in the new cluster.
    pub keys: usize,
    /// Entries at the end of the survivor's log that are not known to be committed. They were applied because they may
    /// have been acknowledged, so unacknowledged writes may have taken effect too.
    pub uncertain_entries: u64,
}

/// An offline operation failed. Whatever it has written is not a member's directory, and can be deleted.
#[derive(Debug, thiserror::Error)]
pub enum OfflineError {
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error("Raft snapshot: {0}")]
    Snapshot(#[from] file::Error),
    #[error("{0} is not empty; nothing is overwritten")]
    NotEmpty(PathBuf),
    #[error("{0} is not a member's directory, or has no log yet")]
    NoMember(PathBuf),
    #[error("{0} contains a Raft log; founding a cluster needs an empty directory")]
    HasLog(PathBuf),
    /// Reading the new directory back gave different data.
    #[error("verification of the written data failed: {0}")]
    Verify(&'static str),
    #[error("the founding record names cluster {0}; replacing that cluster must be confirmed")]
    Replaces(ClusterId),
    #[error("there is no founding record to replace")]
    NoRow,
    /// The directory was written, but the founding record may or may not name the new cluster. Retry with another directory.
    #[error(transparent)]
    Record(#[from] RecordError),
    #[error("{0}")]
    Io(#[from] std::io::Error),
}

/// Creates a cluster in `into` from the survivor in `settings.dir`, with its whole log applied. The founding record's
/// row for the survivor's cluster (or for `replaces`) is replaced by compare-and-set, so only one of two survivors
/// recovers. There is no check for a live majority: recovering from a minority while one exists splits the cluster. New
/// incarnations and revisions depend on the date from `wall`, which must not precede the last recovery.
pub async fn recover(
    settings: &Settings,
    parts: &Parts,
    wall: &dyn WallClock,
    into: &Path,
    replaces: Option<ClusterId>,
) -> Result<RecoveredCluster, OfflineError> {
    let no_member = || OfflineError::NoMember(settings.dir.clone());
    let found = Identity::find(&*parts.disk, &settings.dir)?;
    let (identity, _) = found.ok_or_else(no_member)?;
    let choice = identity.choice.ok_or_else(no_member)?;
    let replaces = Some(replaces.unwrap_or(choice.cluster));
    check_record_early(parts, replaces).await?;
    let recovered = core::recover(settings, parts, identity.member, identity.begun)?;
    if recovered.is_empty() {
        return Err(no_member());
    }
    let mut replayed = offline::replay(recovered)?;
    leap(&mut replayed.state, wall);
    let created = write_new_cluster(settings, parts, replayed.state, into).await?;
    claim_record(parts, created.cluster, replaces).await?;
    Ok(RecoveredCluster {
        uncertain_entries: replayed.uncertain,
        ..created
    })
}

/// Creates a cluster in `settings.dir` from a snapshot file. `replaces` is the cluster that the founding record names now, if
/// any. See [`recover`] for `wall`.
pub async fn restore(
    settings: &Settings,
    parts: &Parts,
    wall: &dyn WallClock,
    file: &Path,
    replaces: Option<ClusterId>,
) -> Result<RecoveredCluster, OfflineError> {
    let mut loaded = load(&*parts.disk, file, settings.limits)?;
    check_record_early(parts, replaces).await?;
    leap(&mut loaded.state, wall);
    let created = write_new_cluster(settings, parts, loaded.state, &settings.dir).await?;
    claim_record(parts, created.cluster, replaces).await?;
    Ok(created)
}

/// Prepares the empty directory `settings.dir` to found a replacement for a cluster that has lost all its disks. The row of `old`
/// is replaced by compare-and-set, and the next start founds a cluster unless a peer reports one. Idempotent. Incarnations restart
/// at 1, so external systems must distinguish them from those of `old` by cluster id.
pub async fn refound(
    settings: &Settings,
    parts: &Parts,
    old: ClusterId,
) -> Result<Founding, OfflineError> {
    let (disk, dir) = (&*parts.disk, &settings.dir);
    let mut identity = Identity::open(disk, dir, &*parts.random)?;
    // If a log has ever been opened in this directory, it must still exist (`true`), and it must be empty.
    if identity.begun {
        let recovered = core::recover(settings, parts, identity.member, true)?;
        if !recovered.is_empty() {
            return Err(OfflineError::HasLog(dir.clone()));
        }
        recovered.log.close();
    }
    // Reuse the UUID that an earlier attempt has generated, because the founding record may already name it.
    let minted = identity
        .choice
        .filter(|saved| saved.founder && saved.cluster != old);
    let uuid = minted.map_or_else(|| mint(&*parts.random), |saved| saved.cluster);
    let choice = ClusterChoice {
        cluster: uuid,
        founder: true,
    };
    identity.save_cluster(disk, dir, choice)?;
    let founder = identity.member;
    let new = Founding { uuid, founder };
    match replace_row(parts, new, Some(old)).await? {
        Put::Done => Ok(new),
        Put::Other(found) => Err(OfflineError::Replaces(found)),
        Put::Missing => Err(OfflineError::NoRow),
    }
}

/// Advances the state's index and revision by at least `LEAP`, and further if the date requires it.
fn leap(state: &mut State, wall: &dyn WallClock) {
    let seconds = u64::try_from(wall.unix_seconds()).unwrap_or(0);
    // Even with an absurd date, half of the possible incarnations remain for the new cluster.
    let floor = seconds
        .saturating_mul(INDEXES_PER_SECOND)
        .min(Incarnation::CEILING / 2);
    state.leap(LEAP.max(floor.saturating_sub(state.applied())));
}

/// Writes and verifies the directory of a new cluster that starts with `state`. The identity file is written last, so that no
/// member can start from an incomplete directory.
async fn write_new_cluster(
    settings: &Settings,
    parts: &Parts,
    mut state: State,
    into: &Path,
) -> Result<RecoveredCluster, OfflineError> {
    let disk = &*parts.disk;
    for dir in [into.to_owned(), into.join("log"), into.join("snapshots")] {
        disk.create_dir(&dir)?;
        if !disk.list(&dir)?.is_empty() {
            return Err(OfflineError::NotEmpty(dir));
        }
    }
    let (cluster, member) = (mint(&*parts.random), MemberId(parts.random.u64()));
    forget_members(&mut state, member, &settings.info)?;
    offline::begin_log(settings, parts, into, member).await?;
    let published = publish(settings, parts, into, state.clone(), member).await?;
    let identity = Identity {
        member,
        begun: true,
        choice: Some(ClusterChoice {
            cluster,
            founder: true,
        }),
    };
    identity.write(disk, into)?;
    verify(settings, parts, into, &identity, &state, &published)?;
    Ok(RecoveredCluster {
        cluster,
        member,
        keys: state.map().len(),
        uncertain_entries: 0,
    })
}

async fn publish(
    settings: &Settings,
    parts: &Parts,
    into: &Path,
    state: State,
    member: MemberId,
) -> Result<Published, OfflineError> {
    let dir = into.join("snapshots");
    let (snapshots, _) = Snapshots::open(parts.disk.clone(), &dir, settings.limits)?;
    let meta = offline::sole_voter_meta(member, state.applied())?;
    let (sender, receiver) = oneshot::channel();
    let built = Box::new(move |result| {
        // The caller may have been cancelled.
        let _ = sender.send(result);
    });
    let job = snapshots.build(&*parts.spawner, state, meta, built)?;
    let built = receiver.await;
    job.join();
    let ended = || file::Error::Content("the task that builds the snapshot has stopped");
    Ok(built.map_err(|_| ended())??)
}

fn verify(
    settings: &Settings,
    parts: &Parts,
    into: &Path,
    identity: &Identity,
    state: &State,
    published: &Published,
) -> Result<(), OfflineError> {
    let disk = &*parts.disk;
    let read = Identity::find(disk, into)?.map(|(identity, _)| identity);
    if read != Some(*identity) {
        return Err(OfflineError::Verify("the identity"));
    }
    let loaded = load(disk, &published.path, settings.limits)?;
    if loaded.state.hash() != state.hash() || loaded.state.applied() != state.applied() {
        return Err(OfflineError::Verify("the snapshot"));
    }
    let settings = Settings {
        dir: into.to_owned(),
        ..settings.clone()
    };
    // Recover as at startup, which restarts the log after the snapshot.
    let recovered = core::recover(&settings, parts, identity.member, true)?;
    let last = recovered.log.log_state().last.map(|id| id.index);
    recovered.log.close();
    if last == Some(state.applied()) {
        Ok(())
    } else {
        Err(OfflineError::Verify("the log"))
    }
}

/// Removes all members, declares all incarnations dead and deletes the reserved keys, which the new cluster recreates.
/// Like every state change, this is done by applying entries.
fn forget_members(state: &mut State, member: MemberId, info: &MemberInfo) -> Result<(), OpenError> {
    let known: Vec<_> = state.members().iter().map(|(id, _)| id).collect();
    for id in known {
        apply_command(state, InternalCommand::Remove(id))?;
    }
    // Only a live incarnation can propose the deletions, so register a temporary one. It is declared dead at the end.
    let registration = Registration {
        member,
        nonce: BootNonce(0),
        latest: None,
        info: info.clone(),
    };
    apply_command(state, InternalCommand::Register(registration))?;
    let incarnation = Incarnation(state.applied());
    for sequence in 1.. {
        let keys = state.scan(RESERVED_PREFIX, None, REMOVED_AT_ONCE);
        if keys.is_empty() {
            break;
        }
        let deletes = keys.into_iter().map(|item| Write {
            key: item.key,
            expect: Expect::Any,
            action: Action::Delete,
        });
        let proposal = Proposal {
            id: ProposalId {
                incarnation,
                sequence,
            },
            lowest_unanswered: sequence,
            op: Op::Batch(deletes.collect()),
        };
        let body = EntryBody {
            proposals: vec![proposal],
            command: None,
        };
        state.apply(state.applied() + 1, &body)?;
    }
    apply_command(state, InternalCommand::Dead(incarnation))
}

fn apply_command(state: &mut State, command: InternalCommand) -> Result<(), OpenError> {
    let body = EntryBody {
        proposals: Vec::new(),
        command: Some(command),
    };
    state.apply(state.applied() + 1, &body)?;
    Ok(())
}

/// Fails before writing anything if the row names another cluster, so that the directory stays empty for a retry with
/// another `replaces`. The later compare-and-set is what decides, so an unavailable record is ignored here.
async fn check_record_early(
    parts: &Parts,
    replaces: Option<ClusterId>,
) -> Result<(), OfflineError> {
    match with_timeout(parts.founding.read()).await {
        Ok(Some(row)) if Some(row.uuid) != replaces => Err(OfflineError::Replaces(row.uuid)),
        _ => Ok(()),
    }
}

/// Makes the founding record name the new cluster `uuid`, by replacing the row of `old` or creating a missing row.
async fn claim_record(
    parts: &Parts,
    uuid: ClusterId,
    old: Option<ClusterId>,
) -> Result<(), OfflineError> {
    // The new cluster already has a log, so no member is given the right to found it.
    let founder = NOBODY;
    let new = Founding { uuid, founder };
    for _ in 0..RECORD_ATTEMPTS {
        match replace_row(parts, new, old).await? {
            Put::Done => return Ok(()),
            Put::Other(found) => return Err(OfflineError::Replaces(found)),
            Put::Missing => {}
        }
        match with_timeout(parts.founding.create(new)).await {
            Ok(Created::Yes) => return Ok(()),
            Ok(Created::Exists(row)) if row.uuid == uuid => return Ok(()),
            // A row was created after the read, or the reply was lost and ours may exist.
            Ok(Created::Exists(_)) | Err(RecordError::Unknown(_)) => {}
            Err(error) => return Err(error.into()),
        }
        sleep(parts.clock.wait(RECORD_PAUSE)).await;
    }
    Err(RecordError::Unknown("no answer".into()).into())
}

/// The outcome of `replace_row`.
enum Put {
    Done,
    /// The row names another cluster.
    Other(ClusterId),
    Missing,
}

/// Replaces the row of `old` with `new`. Reads may be stale, so a conflict counts only if `replace` also refused.
async fn replace_row(
    parts: &Parts,
    new: Founding,
    old: Option<ClusterId>,
) -> Result<Put, RecordError> {
    let record: &dyn FoundingRecord = &*parts.founding;
    let mut last = None;
    for _ in 0..RECORD_ATTEMPTS {
        let replaced = match old {
            Some(old) => with_timeout(record.replace(old, new)).await,
            None => Ok(false),
        };
        let row = with_timeout(record.read()).await;
        match (replaced, row) {
            (Ok(true), _) => return Ok(Put::Done),
            (_, Ok(Some(row))) if row == new => return Ok(Put::Done),
            (Ok(false), Ok(Some(row))) if Some(row.uuid) != old => return Ok(Put::Other(row.uuid)),
            (Ok(false), Ok(None)) => return Ok(Put::Missing),
            // The read was stale.
            (Ok(false), Ok(Some(_))) => {}
            (Err(error), _) | (_, Err(error)) => last = Some(error),
        }
        sleep(parts.clock.wait(RECORD_PAUSE)).await;
    }
    Err(last.unwrap_or_else(|| RecordError::Unknown("no answer".into())))
}

async fn with_timeout<T>(
    call: impl Future<Output = Result<T, RecordError>>,
) -> Result<T, RecordError> {
    let result = timeout(RECORD_TIMEOUT, call).await;
    result.unwrap_or_else(|_| Err(RecordError::Unknown("the request timed out".into())))
}

#[cfg(test)]
mod tests;
