//! The `kvctl` commands that work on a stopped daemon's directory. Each creates a new cluster: `recover` from one
//! surviving member, `restore` from a saved snapshot, and `refound` from nothing.
//!
//! `founding` is the path of the founding record: a file, shared by all members, that names their cluster. The commands make it
//! name the new cluster. `old` is the id of the cluster that is replaced.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft_store::clock::SystemClock;
use raft_store::disk::FileDisk;
use raft_store::founding::{Alone, FileRecord, FoundingRecord};
use raft_store::ids::ClusterId;
use raft_store::offline::{self, RecoveredCluster};
use raft_store::random::SystemRandom;
use raft_store::spawner::Threads;
use raft_store::tasks::Tasks;
use raft_store::transport::Nowhere;
use raft_store::{Parts, Settings};
use rustix::fs::{CWD, RenameFlags, renameat_with};

/// The store's subdirectory, as in the daemon.
const MEMBER: &str = "member";
const RECOVERED: &str = "member-recovered";
/// A temporary copy of the snapshot that is restored.
const COPY: &str = "restoring.snapshot";
const BACKUP: &str = "member-before-recovery";

type Failed = Box<dyn std::error::Error>;

/// Runs a command and returns its output, or `None` if `words` are not an offline command.
pub fn run(words: &[&str]) -> Option<Result<String, Failed>> {
    let (verb, dir, rest) = match *words {
        [
            verb @ ("recover" | "restore" | "refound"),
            dir,
            ref rest @ ..,
        ] => (verb, dir, rest),
        _ => return None,
    };
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let word = |place: usize| rest.get(place).copied();
    let done = match (verb, rest) {
        ("recover", [] | [_] | [_, _]) => runtime.block_on(recover(dir, word(0), word(1))),
        ("restore", [file] | [file, _] | [file, _, _]) => {
            runtime.block_on(restore(dir, file, word(1), word(2)))
        }
        ("refound", [founding, old]) => runtime.block_on(refound(dir, founding, old)),
        _ => return None,
    };
    Some(done)
}

/// Fails if a running daemon has locked `dir`.
fn parts(dir: &str, founding: Option<&str>) -> Result<(Settings, Parts), Failed> {
    let disk = FileDisk::open(Path::new(dir)).map_err(|error| match error.kind() {
        ErrorKind::WouldBlock => format!("a daemon runs in {dir}: end it first"),
        _ => format!("{dir}: {error}"),
    });
    let disk = Arc::new(disk?);
    let record: Arc<dyn FoundingRecord> = match founding {
        Some(file) => Arc::new(FileRecord::new(file)),
        None => Arc::new(Alone::new(disk.clone(), MEMBER)),
    };
    let parts = Parts {
        disk,
        random: Arc::new(SystemRandom),
        clock: Arc::new(SystemClock),
        transport: Arc::new(Nowhere),
        founding: record,
        discovery: Arc::new([]),
        spawner: Arc::new(Threads),
        tasks: Tasks::system(),
    };
    Ok((Settings::new(MEMBER), parts))
}

fn summary(recovered: &RecoveredCluster) -> String {
    let (cluster, keys, uncertain) = (
        recovered.cluster,
        recovered.keys,
        recovered.uncertain_entries,
    );
    format!(
        "cluster {cluster} with {keys} keys; {uncertain} entries may never have been acknowledged"
    )
}

fn parse_cluster(text: &str) -> Result<ClusterId, Failed> {
    let digits: String = text.chars().filter(|letter| *letter != '-').collect();
    let number = u128::from_str_radix(&digits, 16)
        .ok()
        .filter(|_| digits.len() == 32);
    let number =
        number.ok_or("a cluster is 32 hexadecimal digits, as `status` and the daemon's log say")?;
    Ok(ClusterId(number.to_be_bytes()))
}

/// The first of `name`, `name-2`, `name-3` … that does not exist in `dir`.
fn unused_name(dir: &str, name: &str) -> PathBuf {
    let names = (2..).map(|number| format!("{name}-{number}"));
    let mut names = std::iter::once(name.to_owned()).chain(names);
    let unused_name = names.find(|name| !Path::new(dir).join(name).exists());
    PathBuf::from(unused_name.expect("numbers do not end"))
}

async fn recover(dir: &str, founding: Option<&str>, old: Option<&str>) -> Result<String, Failed> {
    let replaces = old.map(parse_cluster).transpose()?;
    if !Path::new(dir).join(MEMBER).is_dir() {
        return Err(format!("{dir} is no daemon's directory").into());
    }
    let (settings, parts) = parts(dir, founding)?;
    let into = unused_name(dir, RECOVERED);
    let recovered = offline::recover(&settings, &parts, &SystemClock, &into, replaces).await?;
    // Swap atomically: a daemon that found no directory would start as a new, empty member.
    let (new, current) = (Path::new(dir).join(&into), Path::new(dir).join(MEMBER));
    renameat_with(CWD, &new, CWD, &current, RenameFlags::EXCHANGE).map_err(|error| {
        let (new, current) = (new.display(), current.display());
        format!(
            "{}; it is in {new}, which must become {current}: {error}",
            summary(&recovered)
        )
    })?;
    let backup = unused_name(dir, BACKUP);
    parts.disk.rename(&into, &backup)?;
    parts.disk.sync_dir(Path::new(""))?;
    Ok(format!(
        "{}\nStart the daemon in {dir} now, and the others with empty directories. What was there is in {dir}/{}.",
        summary(&recovered),
        backup.display()
    ))
}

async fn restore(
    dir: &str,
    file: &str,
    founding: Option<&str>,
    old: Option<&str>,
) -> Result<String, Failed> {
    let replaces = old.map(parse_cluster).transpose()?;
    let (settings, parts) = parts(dir, founding)?;
    // The store reads nothing outside its directory.
    std::fs::copy(file, Path::new(dir).join(COPY)).map_err(|error| format!("{file}: {error}"))?;
    let restored =
        offline::restore(&settings, &parts, &SystemClock, Path::new(COPY), replaces).await;
    parts.disk.remove(Path::new(COPY))?;
    let recovered = restored?;
    Ok(format!(
        "{}\nStart the daemon in {dir} now.",
        summary(&recovered)
    ))
}

async fn refound(dir: &str, founding: &str, old: &str) -> Result<String, Failed> {
    let (settings, parts) = parts(dir, Some(founding))?;
    let founded = offline::refound(&settings, &parts, parse_cluster(old)?).await?;
    Ok(format!(
        "cluster {} is founded when the daemon is started in {dir}",
        founded.uuid
    ))
}
