//! Remembers across restarts which PostgreSQL server was the primary, so that an old primary is refused even if it is back first.
//!
//! The data directory has one file for each server and database of a connection URL that can fail over. A URL with new addresses
//! therefore starts afresh, and one that keeps any address keeps what was known. A single IP address has a file of its own:
//! with version 0.6.0, an operator could go back to an old primary by naming only its address, which left an outdated file.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use sqlx::postgres::PgConnectOptions;

const FILE_PREFIX: &str = "primary-";

/// Held while files are replaced, because several pools watch the same servers.
static WRITING: Mutex<()> = Mutex::new(());

/// Identifies a primary. A later one is greater. Each field is 0 if it is unknown; some services do not report a timeline.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Lineage {
    /// The system identifier, which begins with its creation time. `pg_upgrade` creates a new system.
    pub system: u64,
    /// The timeline within that system. Each promotion starts a new one.
    pub timeline: u32,
}

impl Lineage {
    pub(super) fn is_other_system(self, other: Lineage) -> bool {
        self.system != other.system && self.system != 0 && other.system != 0
    }

    /// Whether `known` has replaced this server. Only in a list of hosts can a server from before an upgrade still be running.
    pub(super) fn is_replaced_by(self, known: Lineage, has_several_hosts: bool) -> bool {
        if self.is_other_system(known) {
            has_several_hosts && self.system < known.system
        } else {
            self.timeline != 0 && self.timeline < known.timeline
        }
    }

    fn read(file: &Path) -> Option<Lineage> {
        let text = fs::read_to_string(file).ok()?;
        let (system, timeline) = text.trim().split_once(' ')?;
        Some(Lineage {
            system: system.parse().ok()?,
            timeline: timeline.parse().ok()?,
        })
    }

    fn write(self, file: &Path) -> io::Result<()> {
        let temporary = file.with_file_name("primary.tmp");
        let mut output = File::create(&temporary)?;
        writeln!(output, "{} {}", self.system, self.timeline)?;
        output.sync_all()?;
        fs::rename(temporary, file)?;
        File::open(file.with_file_name("."))?.sync_all()
    }
}

/// The files of one connection URL.
pub(super) struct PrimaryFiles(Vec<PathBuf>);

impl PrimaryFiles {
    pub(super) fn new(
        directory: &Path,
        hosts: &[PgConnectOptions],
        is_single_ip: bool,
    ) -> PrimaryFiles {
        let kind = if is_single_ip { "single-" } else { "" };
        let file = |host: &PgConnectOptions| {
            let database = host.get_database().unwrap_or(host.get_username());
            let (name, port) = (host.get_host(), host.get_port());
            directory.join(format!("{FILE_PREFIX}{kind}{name}-{port}-{database}").replace('/', "_"))
        };
        PrimaryFiles(hosts.iter().map(file).collect())
    }

    /// The latest primary that was recorded.
    pub(super) fn load(&self) -> Lineage {
        let all = self.0.iter().filter_map(|file| Lineage::read(file));
        all.max().unwrap_or_default()
    }

    /// Records a primary in the background, unless the same or a later one of its system is recorded.
    pub(super) fn save(&self, primary: Lineage) {
        let files = self.0.clone();
        tokio::task::spawn_blocking(move || {
            let _writing = WRITING.lock();
            for file in files {
                let stored = Lineage::read(&file).unwrap_or_default();
                if (primary.is_other_system(stored) || primary.timeline > stored.timeline)
                    && let Err(error) = primary.write(&file)
                {
                    tracing::warn!(%error, "cannot record the database's primary in {}", file.display());
                }
            }
        });
    }
}

/// Forgets the primaries of all databases, so that a restored one is accepted. Returns whether any was recorded.
///
/// # Errors
/// If the data directory cannot be read or changed.
pub fn forget_primaries(directory: &Path) -> io::Result<bool> {
    let mut was_recorded = false;
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with(FILE_PREFIX) {
            fs::remove_file(entry.path())?;
            was_recorded = true;
        }
    }
    Ok(was_recorded)
}
