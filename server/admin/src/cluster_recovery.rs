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
use raft_store::gate::Tasks;
use raft_store::ids::ClusterId;
use raft_store::offline::{self, OfflineError};
use raft_store::random::SystemRandom;
use raft_store::spawner::Threads;
use raft_store::transport::Nowhere;
use raft_store::{Parts, Settings};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use serde::Serialize;

use crate::protocol::{Failure, FailureKind};

/// The new member, until it takes the old one's place.
const MADE: &str = "member-made";
/// The old one, from then on.
const BEFORE: &str = "member-before";
/// The saved file, while it is read.
const COPY: &str = "restoring";
/// How long the database may take to notice that a server has ended, this machine's among them.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(50);

/// A cluster that has one member, this machine.
#[derive(Debug, Serialize)]
pub struct Recovered {
    /// Its UUID.
    pub cluster: String,
    /// Changes at the end of the survivor's log that may never have been acknowledged. They hold now.
    pub uncertain: u64,
    /// Where the old member's files are.
    pub before: Option<PathBuf>,
}

/// Refuses if cluster members are using the configured database, because they would not notice changes written directly to it.
///
/// # Errors
/// If a member is connected, or the database query fails.
pub async fn alone(config: &Config) -> Result<(), Failure> {
    if !config.cluster.is_on() {
        return Ok(());
    }
    let members = members(config).await?;
    let alone = nobody_serves(config, &members).await;
    members.close().await;
    alone
}

/// Makes a cluster of this machine's member. `replaces`: the cluster to which the database belongs, where that is not the
/// member's own.
///
/// # Errors
/// Why it was not done.
pub async fn recover(config: &Config, replaces: Option<ClusterId>) -> Result<Recovered, Failure> {
    let offline = Offline::begin(config).await?;
    let made = offline.free(MADE);
    let (settings, parts) = (Settings::new(MEMBER), &offline.parts);
    // On an empty disk it is missing.
    let place = parts.disk.create_dir(Path::new(MEMBER));
    place.map_err(|error| failed(format!("{}: {error}", offline.directory.display())))?;
    let recovered = offline::recover(&settings, (parts, &SystemClock), &made, replaces).await;
    let recovered = match (recovered, replaces) {
        (Ok(anew), _) => offline
            .put_in_place(&made)
            .map(|before| (anew.cluster, anew.uncertain_entries, before)),
        // Of all members no disk is left, and whoever says which cluster that was knows it.
        (Err(OfflineError::NoMember(_)), Some(old)) => {
            let founding = offline::refound(&settings, parts, old).await;
            let founding = founding.map_err(|error| refused(error, "recover"));
            founding.map(|founding| (founding.uuid, 0, None))
        }
        (Err(OfflineError::NoMember(_)), None) => Err(offline.no_member().await),
        (Err(error), _) => Err(refused(error, "recover")),
    };
    offline.end(recovered).await
}

/// Makes a cluster of what `eider cluster save` wrote. `replaces`: the cluster to which the database belongs.
///
/// # Errors
/// Why it was not done.
pub async fn restore(
    config: &Config,
    file: &Path,
    replaces: Option<ClusterId>,
) -> Result<Recovered, Failure> {
    let offline = Offline::begin(config).await?;
    let (made, copy) = (offline.free(MADE), offline.free(COPY));
    let restored = async {
        // The store reads nothing outside its directory.
        let copied = std::fs::copy(file, offline.directory.join(&copy));
        copied.map_err(|error| failed(format!("{}: {error}", file.display())))?;
        let (settings, parts) = (Settings::new(&made), &offline.parts);
        let restored = offline::restore(&settings, (parts, &SystemClock), &copy, replaces).await;
        let anew =
            restored.map_err(|error| refused(error, &format!("restore {}", file.display())))?;
        Ok((anew.cluster, 0, offline.put_in_place(&made)?))
    };
    let restored = restored.await;
    // Where it was not copied, it is not there.
    let _ = std::fs::remove_file(offline.directory.join(&copy));
    offline.end(restored).await
}

/// A member's files, held so that no server starts on them, and the record in the database.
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
        nobody_serves(config, &members).await?;
        let offline = Offline::of(directory, disk, members);
        offline.fence().await?;
        Ok(offline)
    }

    /// Runs of the old cluster can never write again, whatever comes back.
    async fn fence(&self) -> Result<(), Failure> {
        for run in self.members.runs().await? {
            self.members.kill(run).await?;
        }
        Ok(())
    }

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

    /// The first of `name`, `name-2`, `name-3` … that is not there.
    fn free(&self, name: &str) -> PathBuf {
        let names = (2..).map(|number| format!("{name}-{number}"));
        let mut names = std::iter::once(name.to_owned()).chain(names);
        let free = names.find(|name| !self.directory.join(name).exists());
        free.expect("numbers do not end").into()
    }

    /// In one step: a start that finds no member here would begin as an empty one. Gives where the old one is.
    fn put_in_place(&self, made: &Path) -> Result<Option<PathBuf>, Failure> {
        let (new, place) = (self.directory.join(made), self.directory.join(MEMBER));
        let before = self.directory.join(self.free(BEFORE));
        let had = place.exists();
        let moved = if had {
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
        Ok(had.then_some(before))
    }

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

    async fn end(
        self,
        done: Result<(ClusterId, u64, Option<PathBuf>), Failure>,
    ) -> Result<Recovered, Failure> {
        let fenced = match done {
            // Also what has begun since, before the database belonged to another cluster.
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

/// Refuses where a run has not ended.
async fn nobody_serves(config: &Config, members: &Members) -> Result<(), Failure> {
    let began = Instant::now();
    while !members.connected().await?.is_empty() {
        if began.elapsed() > DISCONNECT_TIMEOUT {
            return Err(others(config, members).await);
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}

/// Says where the members are that run.
async fn others(config: &Config, members: &Members) -> Failure {
    let own = eider_cluster::address(config)
        .ok()
        .map(|own| own.to_string());
    // Without an answer it is said without them.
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

/// With what to type, where a person has to decide.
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
