//! Offline recovery (`eider cluster recover` and `restore`) for a cluster that cannot recover by itself.
//!
//! A new cluster is created from one surviving member's disk, from a saved snapshot, or from nothing. No server may be running on
//! this machine. The accounts and messages in the database are not changed.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use eider_cluster::{MEMBER, Record};
use eider_config::Config;
use eider_storage::Members;
use raft_store::clock::SystemClock;
use raft_store::disk::FileDisk;
use raft_store::ids::ClusterId;
use raft_store::offline::{self, OfflineError};
use raft_store::random::SystemRandom;
use raft_store::spawner::Threads;
use raft_store::tasks::Tasks;
use raft_store::transport::Nowhere;
use raft_store::{Parts, Settings};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use serde::Serialize;

use crate::protocol::{Failure, FailureKind};

/// The directory in which the new member is created, before it replaces the old member's directory.
const NEW_DIRECTORY: &str = "member-made";
/// The directory to which the old member's files are moved.
const OLD_DIRECTORY: &str = "member-before";
/// The temporary copy of the snapshot that is being restored.
const SNAPSHOT_COPY: &str = "restoring";
/// How long the database may take to notice that a server has disconnected, including this machine's.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The result of a recovery: a new cluster whose only member is this machine.
#[derive(Debug, Serialize)]
pub struct Recovered {
    pub cluster: String,
    /// The number of changes at the end of the survivor's Raft log that may never have been acknowledged. They are now in effect.
    pub uncertain: u64,
    /// Where the old member's files are.
    pub before: Option<PathBuf>,
}

/// Checks that no cluster member is using the configured database. Members would not notice changes written directly to it.
///
/// # Errors
/// If a member is connected, or the database query fails.
pub async fn require_alone(config: &Config) -> Result<(), Failure> {
    if !config.cluster.is_on() {
        return Ok(());
    }
    let members = members(config).await?;
    let alone = require_no_members(config, &members).await;
    members.close().await;
    alone
}

/// Creates a cluster from this machine's member. If the database belongs to another cluster, `replaces` must name that one.
///
/// # Errors
/// If a member is still running, `replaces` is missing or wrong, or the disk or the database fails.
pub async fn recover(config: &Config, replaces: Option<ClusterId>) -> Result<Recovered, Failure> {
    let offline = Offline::begin(config).await?;
    let created = offline.unused_name(NEW_DIRECTORY);
    let (settings, parts) = (Settings::new(MEMBER), &offline.parts);
    // The member's directory does not exist on an empty disk.
    let made = parts.disk.create_dir(Path::new(MEMBER));
    made.map_err(|error| failed(format!("{}: {error}", offline.directory.display())))?;
    let recovered = offline::recover(&settings, parts, &SystemClock, &created, replaces).await;
    let recovered = match (recovered, replaces) {
        (Ok(founded), _) => offline
            .put_in_place(&created)
            .map(|before| (founded.cluster, founded.uncertain_entries, before)),
        // All members' disks are lost. The operator has confirmed that by naming the old cluster. `refound` replaces it in the
        // database, and the next start founds the new one. There are no uncertain changes and no old files.
        (Err(OfflineError::NoMember(_)), Some(old)) => {
            let founding = offline::refound(&settings, parts, old).await;
            let founding = founding.map_err(|error| refused(error, "recover"));
            founding.map(|founding| (founding.uuid, 0, None))
        }
        (Err(OfflineError::NoMember(_)), None) => Err(offline.no_member().await),
        (Err(error), _) => Err(refused(error, "recover")),
    };
    offline.finish(recovered).await
}

/// Creates a cluster from a snapshot that `eider cluster save` wrote. `replaces` names the cluster that owns the database.
///
/// # Errors
/// As for [`recover`], or if the snapshot cannot be read.
pub async fn restore(
    config: &Config,
    file: &Path,
    replaces: Option<ClusterId>,
) -> Result<Recovered, Failure> {
    let offline = Offline::begin(config).await?;
    let (created, copy) = (
        offline.unused_name(NEW_DIRECTORY),
        offline.unused_name(SNAPSHOT_COPY),
    );
    let restored = async {
        // The Raft store can only read files inside its own directory.
        let copied = std::fs::copy(file, offline.directory.join(&copy));
        copied.map_err(|error| failed(format!("{}: {error}", file.display())))?;
        let (settings, parts) = (Settings::new(&created), &offline.parts);
        let restored = offline::restore(&settings, parts, &SystemClock, &copy, replaces).await;
        let founded =
            restored.map_err(|error| refused(error, &format!("restore {}", file.display())))?;
        Ok((founded.cluster, 0, offline.put_in_place(&created)?))
    };
    let restored = restored.await;
    // The file does not exist if copying failed.
    let _ = std::fs::remove_file(offline.directory.join(&copy));
    offline.finish(restored).await
}

/// A recovery in progress: the member's directory, locked so that no server starts on it, and the database's member records.
struct Offline {
    directory: PathBuf,
    members: Arc<Members>,
    parts: Parts,
}

impl Offline {
    async fn begin(config: &Config) -> Result<Offline, Failure> {
        let directory = eider_cluster::directory(&config.data_directory);
        let disk = FileDisk::open(&directory).map_err(|error| match error.kind() {
            ErrorKind::WouldBlock => failed(format!(
                "{}: in use by a running server",
                directory.display()
            )),
            _ => failed(format!("{}: {error}", directory.display())),
        })?;
        let members = Arc::new(members(config).await?);
        require_no_members(config, &members).await?;
        let offline = Offline::of(directory, disk, members);
        offline.fence().await?;
        Ok(offline)
    }

    /// Makes the database refuse writes from every run (server process) of the old cluster, in case one comes back.
    async fn fence(&self) -> Result<(), Failure> {
        for run in self.members.runs().await? {
            self.members.kill(run).await?;
        }
        Ok(())
    }

    /// Sets up the Raft store's `Parts` without a network. `founding` is the database row that records which cluster owns the
    /// database.
    fn of(directory: PathBuf, disk: FileDisk, members: Arc<Members>) -> Offline {
        let parts = Parts {
            disk: Arc::new(disk),
            random: Arc::new(SystemRandom),
            clock: Arc::new(SystemClock),
            transport: Arc::new(Nowhere),
            founding: Arc::new(Record(members.clone())),
            discovery: Arc::new([]),
            spawner: Arc::new(Threads),
            tasks: Tasks::system(),
        };
        Offline {
            directory,
            members,
            parts,
        }
    }

    /// The first of `name`, `name-2`, `name-3` … that does not exist in the directory.
    fn unused_name(&self, name: &str) -> PathBuf {
        let names = (2..).map(|number| format!("{name}-{number}"));
        let mut names = std::iter::once(name.to_owned()).chain(names);
        let unused_name = names.find(|name| !self.directory.join(name).exists());
        unused_name.expect("numbers do not end").into()
    }

    /// Replaces the member's directory with `created`, and returns the path to which the old one was moved. The swap is atomic,
    /// because a server that found no directory would start as an empty member.
    fn put_in_place(&self, created: &Path) -> Result<Option<PathBuf>, Failure> {
        let (new, place) = (self.directory.join(created), self.directory.join(MEMBER));
        let before = self.directory.join(self.unused_name(OLD_DIRECTORY));
        let had_member = place.exists();
        let moved = if had_member {
            renameat_with(CWD, &new, CWD, &place, RenameFlags::EXCHANGE)
                .map_err(std::io::Error::from)
                .and_then(|()| std::fs::rename(&new, &before))
        } else {
            std::fs::rename(&new, &place)
        };
        let moved = moved.and_then(|()| self.parts.disk.sync_dir(Path::new("")));
        moved.map_err(|error| {
            let (new, place) = (new.display(), place.display());
            failed(format!(
                "the new cluster was created in {new}, but cannot be moved into place: {error}"
            ))
            .hint(format!("mv {place} {}; mv {new} {place}", before.display()))
        })?;
        Ok(had_member.then_some(before))
    }

    /// The error for a data directory without a member, with a hint that depends on whether the database belongs to a cluster.
    async fn no_member(&self) -> Failure {
        let failure = failed("this machine's data directory contains no cluster member");
        match self.members.founding().await {
            Ok(Some((cluster, _))) => failure.hint(format!(
                "run this on a former member's machine; if all members' disks are lost: eider cluster recover --replaces {}",
                ClusterId(cluster)
            )),
            Ok(None) => failure.hint("eider serve creates a cluster, because the database does not belong to one yet"),
            Err(error) => error.into(),
        }
    }

    /// Closes the database. `done` has the fields of [`Recovered`], in their order.
    async fn finish(
        self,
        done: Result<(ClusterId, u64, Option<PathBuf>), Failure>,
    ) -> Result<Recovered, Failure> {
        let fenced = match done {
            // Fence again: a process of the old cluster may have started during the recovery.
            Ok(_) => self.fence().await,
            Err(_) => Ok(()),
        };
        self.members.close().await;
        let (cluster, uncertain, before) = done?;
        fenced?;
        Ok(Recovered {
            cluster: cluster.to_string(),
            uncertain,
            before,
        })
    }
}

async fn members(config: &Config) -> Result<Members, Failure> {
    match config.storage_config() {
        eider_storage::Config::Postgres(postgres) => Ok(Members::open(&postgres).await?),
        eider_storage::Config::Sqlite(_) => Err(failed(
            "a cluster needs a PostgreSQL database that all members share",
        )),
    }
}

/// Fails if a member is still connected to the database after `DISCONNECT_TIMEOUT`.
async fn require_no_members(config: &Config, members: &Members) -> Result<(), Failure> {
    let began = Instant::now();
    while !members.connected().await?.is_empty() {
        if began.elapsed() > DISCONNECT_TIMEOUT {
            return Err(members_running(config, members).await);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// The error that lists the other members' addresses.
async fn members_running(config: &Config, members: &Members) -> Failure {
    let own = eider_cluster::address(config)
        .ok()
        .map(|own| own.to_string());
    // If the query fails, the message omits the addresses.
    let mut others = members.addresses().await.unwrap_or_default();
    others.retain(|address| Some(address) != own.as_ref());
    let what = "other members of the cluster are running";
    failed(if others.is_empty() {
        what.to_owned()
    } else {
        format!("{what}: {}", others.join(", "))
    })
    .hint("run the command on one of their machines, or start this member first: eider serve")
}

fn failed(what: impl Into<String>) -> Failure {
    Failure::new(FailureKind::Failed, what)
}

/// Converts a recovery error. If the operator has to confirm the replacement, the hint has the command for that.
fn refused(error: OfflineError, command: &str) -> Failure {
    match error {
        OfflineError::Replaces(cluster) => failed(format!(
            "the database belongs to another cluster, {cluster}"
        ))
        .hint(format!(
            "eider cluster {command} --replaces {cluster}, if none of its members is left"
        )),
        error => failed(error.to_string()),
    }
}
