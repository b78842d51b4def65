//! `eider backup` writes a consistent copy of the database to a file or to standard output, whether or not the server is
//! running. `restore.rs` reads it. Without a file, it runs the server's own backup (`scheduled.rs`).
//!
//! The operation `BackupWrite` writes and verifies the database's backup. It runs in the server if that is running, and can only
//! write to a path that the server sees. For a plain backup, that path is the target. With `-` or `--uploads`, or with
//! `--keep` if the server does not see the target, it is a temporary file, which this process then copies to the target.

mod keep;
mod read_back;
pub(crate) mod scheduled;
mod target;

use std::fs::File;
use std::io::{self, BufWriter, IsTerminal as _, Write as _};
use std::num::NonZeroUsize;
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};

use clap::Args;
use eider_admin::backups::{TEMPORARY_PREFIX, archive, catalog, hash_of, remove_leftovers};
use eider_admin::commands::{new_file, running};
use eider_admin::operations::integrity::{BackupPrepare, directory_id};
use eider_admin::operations::server::{BackupWrite, ServerStatus};
use eider_admin::operations::{Operation, Request};
use eider_admin::protocol::{Failure, FailureKind, Reply, Table, Tables, parse_reply};
use eider_admin::socket::ControlClient;
use eider_config::{Config, Engine, UploadPlace};
use eider_storage::PERMILLE;
use eider_storage::disk::{self, ClaimingFile};
use eider_uploads::store::{BlobStore as _, Folder, new_id};
use parking_lot::Mutex;
use serde::Serialize;

use crate::progress_bar::ProgressBar;
use crate::request::{ask, ask_with};
use crate::{Global, output};

/// The file name that stands for standard output or input.
pub(crate) const STDIO_PATH: &str = "-";
const BUFFER_BYTES: usize = 1 << 20;

/// The arguments of `eider backup`.
#[derive(Debug, Clone, Args)]
pub struct Arguments {
    /// The file to write, which must not exist, or - for standard output [default: the daily backup, to backup.directory,
    /// backup.bucket or the data directory]
    file: Option<PathBuf>,
    /// Include the uploaded files of the local directory; the backup is then a tar archive
    #[arg(long, requires = "file")]
    uploads: bool,
    /// Treat FILE as a directory: write a backup there that is named after the time, and keep only the newest N of this
    /// database
    #[arg(long, value_name = "N", requires = "file")]
    keep: Option<NonZeroUsize>,
    /// Where the server first writes the database's backup, with -, --uploads or --keep [default: the target's directory if the
    /// server can write there, or else the data directory]
    #[arg(long, value_name = "DIR", requires = "file")]
    temp_dir: Option<PathBuf>,
}

/// [`Arguments`] that name a file.
#[derive(Clone)]
struct Backup {
    file: PathBuf,
    uploads: bool,
    keep: Option<NonZeroUsize>,
    temp_dir: Option<PathBuf>,
}

/// Writes the backup and prints its row counts, which were read back from it. With `--keep`, then deletes the oldest backups.
pub async fn run(global: &Global, arguments: Arguments) -> Result<(), Failure> {
    let Some(file) = arguments.file else {
        return scheduled::run(global).await;
    };
    let backup = Backup {
        file,
        uploads: arguments.uploads,
        keep: arguments.keep,
        temp_dir: arguments.temp_dir,
    };
    let data_directory = global.sources().data_directory();
    let _borrowed = data_directory.as_deref().and_then(disk::borrow);
    let outcome = back_up(global, &backup).await;
    if backup.keep.is_some() {
        keep::report(global, &backup.file, &outcome).await;
    }
    if backup.uploads && outcome.is_ok() {
        crate::upload::warn_of_missing_files(global).await;
    }
    outcome
}

async fn back_up(global: &Global, backup: &Backup) -> Result<(), Failure> {
    let name = catalog::new_name();
    let target = match backup.keep {
        None if backup.file == Path::new(STDIO_PATH) => return to_stdout(global, backup).await,
        None => new_file(&backup.file)?,
        Some(_) if backup.file.is_dir() => new_file(&backup.file.join(&name))?,
        Some(_) => {
            let what = format!(
                "--keep needs an existing directory, and {} is none",
                backup.file.display()
            );
            return Err(Failure::new(FailureKind::Usage, what));
        }
    };
    if !backup.uploads && backup.keep.is_none() {
        let summary = Summary::from(write_database(global, target.clone()).await?);
        summary.print(
            global,
            &format!("{} {}", target.display(), summary.verdict()),
        );
        return Ok(());
    }

    let directory = target.parent().unwrap_or(&target);
    let prepare = BackupPrepare {
        directory: directory.to_string_lossy().into_owned(),
    };
    // If this request fails, the backup reports its own failure.
    let conditions = ask(global, prepare).await.ok();
    let seen = conditions
        .as_ref()
        .and_then(|known| known.directory_id.clone());
    let is_reachable = seen.is_some() && seen == directory_id(directory);
    let mut schedule = match backup.keep {
        Some(keep) => {
            Some(keep::Schedule::begin(directory, &name, keep.get(), conditions.as_ref()).await?)
        }
        None => None,
    };

    let summary = target::write_file(global, backup, &target, is_reachable).await?;
    if let Some(hash) = &summary.database_hash {
        tokio::task::block_in_place(|| read_back::check(&target, backup.uploads, hash))?;
    }
    let written = match &mut schedule {
        Some(schedule) => schedule.mark_if_doubtful(&summary.tables)?,
        None => target.clone(),
    };
    summary.print(
        global,
        &format!("{} {}", written.display(), summary.verdict()),
    );
    match schedule {
        Some(schedule) => schedule.finish(global).await,
        None => Ok(()),
    }
}

async fn to_stdout(global: &Global, backup: &Backup) -> Result<(), Failure> {
    let summary = write(global, backup, stdout(global)?).await?;
    output::note(format_args!(
        "eider: backup {}: {}",
        summary.verdict(),
        summary.totals()
    ));
    Ok(())
}

/// Standard output, if it can take a backup.
pub(crate) fn stdout(global: &Global) -> Result<File, Failure> {
    let usage = |what, hint| Err(Failure::new(FailureKind::Usage, what).hint(hint));
    if global.json {
        let what = "standard output cannot take both the backup and JSON";
        return usage(what, "leave out --json");
    }
    if io::stdout().is_terminal() {
        let hint =
            "redirect it to a file, and do not let docker or kubectl allocate a terminal (-t)";
        return usage(
            "standard output is a terminal, which would damage the backup",
            hint,
        );
    }
    let stdout = io::stdout().as_fd().try_clone_to_owned();
    let stdout = stdout.map_err(|e| cannot_write(Path::new(STDIO_PATH), &e))?;
    Ok(File::from(stdout))
}

/// Backs up the database to a temporary file, and copies that file to `to`. With `--uploads`, adds the uploaded files.
async fn write(global: &Global, backup: &Backup, to: File) -> Result<Summary, Failure> {
    let (uploads, data_directory) = match global.load_without_secrets() {
        Ok(config) => (
            backup.uploads.then(|| upload_folder(&config)).transpose()?,
            config.data_directory,
        ),
        // The configuration cannot be loaded. Without it, the upload directory is unknown. The database alone can still be backed
        // up if a server is running, because that needs only the data directory with the server's control socket.
        Err(failure) if backup.uploads => return Err(failure),
        Err(failure) => (
            None,
            crate::request::served_directory(global).ok_or(failure)?,
        ),
    };
    let directory = backup.temp_dir.as_ref().unwrap_or(&data_directory);
    if backup.temp_dir.is_some() && !directory.is_dir() {
        let what = format!("--temp-dir: {} is not a directory", directory.display());
        return Err(Failure::new(FailureKind::Usage, what));
    }
    let temporary = temporary_file(directory)?;
    let target = temporary.clone();
    let tables = write_database(global, target).await?;
    let hash = || hash_of(&mut File::open(&temporary)?);
    let hash = tokio::task::block_in_place(hash);
    // Delete the file as soon as it is open. It stays readable, and leaves nothing behind if the copy fails or is killed.
    let opened = File::open(&temporary);
    let _ = std::fs::remove_file(&temporary);
    if let Some(uploads) = &uploads {
        check_mounted(uploads, &tables)?;
    }
    let copy = || {
        let mut database = opened?;
        let mut to = BufWriter::with_capacity(BUFFER_BYTES, ClaimingFile(to));
        // The files are read after the database, so that every upload listed in the database is included.
        match &uploads {
            Some(uploads) => archive::write(&mut database, uploads, to).map(Some),
            None => io::copy(&mut database, &mut to)
                .and_then(|_| to.flush())
                .map(|()| None),
        }
    };
    let uploads = tokio::task::block_in_place(copy).map_err(|e| cannot_write(&backup.file, &e))?;
    let database_hash = Some(hash.map_err(|e| cannot_write(&backup.file, &e))?);
    Ok(Summary {
        tables,
        uploads,
        database_hash,
    })
}

/// A new path for a temporary backup. Deletes the leftovers of earlier ones.
pub(crate) fn temporary_file(directory: &Path) -> Result<PathBuf, Failure> {
    remove_leftovers(directory, |name| name.starts_with(TEMPORARY_PREFIX));
    new_file(&directory.join(format!("{TEMPORARY_PREFIX}{}", new_id())))
}

async fn write_database(global: &Global, target: PathBuf) -> Result<Tables, Failure> {
    ask_with_progress(global, BackupWrite { target }).await
}

async fn ask_with_progress<O: Operation>(global: &Global, backup: O) -> Result<O::Output, Failure> {
    let show = progress_bar(global, "Backing up");
    let written = ask_with(global, Request::new(backup), |reply| {
        if let Reply::Progress { what, done, .. } = reply {
            show(&what, done);
        }
    });
    parse_reply(written.await?)
}

/// Returns a callback that shows the progress of a backup, a restore or a copy. Dropping it clears the bar.
pub fn progress_bar(global: &Global, work: &str) -> impl Fn(&str, u64) + Send + Sync + use<> {
    let bar = Mutex::new(ProgressBar::new(global, work, 1000));
    move |what: &str, done: u64| {
        if what == PERMILLE {
            bar.lock().show(done);
        }
    }
}

fn upload_folder(config: &Config) -> Result<Folder, Failure> {
    let Some(UploadPlace::Folder(path)) = config.upload_place() else {
        let what = "this server does not keep uploaded files in a directory";
        let hint = "leave out --uploads; the server's own backups to backup.directory or backup.bucket include a bucket's files";
        return Err(Failure::new(FailureKind::Usage, what).hint(hint));
    };
    Ok(Folder::new(path))
}

/// Fails if the upload directory seems not to be mounted: the database lists uploads, but the directory lacks the *marker* file
/// that ties it to a database. The backup would have no files, and `--keep` would then delete complete backups to make room for
/// it.
fn check_mounted(uploads: &Folder, tables: &Tables) -> Result<(), Failure> {
    let has_rows = |table: &Table| table.table == "upload" && table.rows > 0;
    if uploads.has_marker() || !tables.tables.iter().any(has_rows) {
        return Ok(());
    }
    let what = format!(
        "the database lists uploaded files, but {} has no marker file",
        uploads.place()
    );
    Err(Failure::new(FailureKind::Failed, what).hint("check that the directory is mounted"))
}

pub(crate) fn cannot_write(target: &Path, error: &io::Error) -> Failure {
    let what = format!("cannot write the backup to {}: {error}", target.display());
    Failure {
        is_disk_full: error.kind() == io::ErrorKind::StorageFull,
        ..Failure::new(FailureKind::Failed, what)
    }
}

/// Fails if a server is running with this configuration. `work` names the refused action in the error message.
pub async fn require_stopped(config: &Config, work: &str) -> Result<(), Failure> {
    let request = Request::new(ServerStatus { member: None });
    match ControlClient::start(&config.control_socket(), &request).await {
        // `None` means that no server listens on the control socket. After an error, one might, so that is refused too.
        Ok(None) => Ok(()),
        _ => Err(running(work)),
    }
}

/// Converts a storage error. If the target database already has data, adds a hint on how to get an empty one.
pub fn with_not_empty_hint(error: eider_storage::Error, config: &Config) -> Failure {
    let failure = Failure::from(error);
    if failure.kind != FailureKind::Exists {
        return failure;
    }
    let file = config.sqlite_file();
    failure.hint(match config.storage.engine {
        Engine::Sqlite => format!(
            "move the existing database away: mv {0} {0}.old (also {0}-wal and {0}-shm); `eider restore --replace` does that",
            file.display()
        ),
        Engine::Postgres => {
            "create an empty database with `sudo -u postgres createdb -O ROLE -E UTF8 --locale=C -T template0 NAME`, \
             where ROLE is the user in storage.dsn, then put NAME into storage.dsn"
                .to_owned()
        }
    })
}

/// What a backup, a restore or a copy contains.
#[derive(Serialize)]
pub struct Summary {
    /// The tables of the database.
    #[serde(flatten)]
    pub tables: Tables,
    /// The number of uploaded files, if they are included.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uploads: Option<u64>,
    /// The hash of the verified database, if this process has copied it.
    #[serde(skip)]
    pub database_hash: Option<Vec<u8>>,
}

impl From<Tables> for Summary {
    fn from(tables: Tables) -> Summary {
        Summary {
            tables,
            uploads: None,
            database_hash: None,
        }
    }
}

impl Summary {
    /// Prints the tables that have rows, and then `done` with the totals.
    pub fn print(&self, global: &Global, done: &str) {
        if global.json {
            return output::json(self);
        }
        let tables = &self.tables.tables;
        let filled = tables.iter().filter(|t| t.rows > 0);
        let rows: Vec<_> = filled
            .map(|t| vec![t.table.clone(), t.rows.to_string()])
            .collect();
        output::table(&["table", "rows"], &rows, "all tables are empty");
        for row in tables.iter().flat_map(|table| &table.left_out) {
            output::line(format_args!("skipped: {row}"));
        }
        output::line(format_args!("{done}: {}", self.totals()));
    }

    fn verdict(&self) -> &'static str {
        match self.tables.damage {
            None => "written and verified",
            Some(_) => {
                "written, but it may be incomplete, because the database is damaged (see `eider check`)"
            }
        }
    }

    pub(crate) fn totals(&self) -> String {
        let rows = self.tables.rows;
        match self.uploads {
            Some(files) => format!("{rows} rows; also copied {files} uploaded files"),
            None => format!("{rows} rows"),
        }
    }
}
