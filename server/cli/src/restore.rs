//! `eider restore` loads a backup into an empty database, from a file, from standard input or from the server's own backups.

use std::collections::HashSet;
use std::fs::File;
use std::io::{self, IsTerminal as _, Read, Write};
use std::path::{Path, PathBuf};

use aws_lc_rs::digest;
use clap::{ArgGroup, Args};
use eider_admin::backups::restore::{Chosen, remove_replaced_marker};
use eider_admin::backups::write::Source;
use eider_admin::backups::{self, archive};
use eider_admin::monitoring::alerts;
use eider_admin::monitoring::backups::BackupState;
use eider_admin::protocol::{Failure, FailureKind, Tables};
use eider_admin::{erasure, revocations};
use eider_base::lifecycle::with_extended_timeout;
use eider_config::{Config, Engine, UploadPlace};
use eider_maintenance::ownership;
use eider_storage::{Storage, Timestamp};
use eider_uploads::store::{Files, Folder};
use eider_xmpp::datetime;
use eider_xmpp::payload::vcard::hex;

use crate::backup::{
    STDIO_PATH, Summary, progress_bar, require_stopped, scheduled, with_not_empty_hint,
};
use crate::locate::announce_if_new;
use crate::request::lock_data_directory;
use crate::user::time;
use crate::{Global, output};

/// The most hosts that are compared with the configuration, and the most that a message names.
const HOSTS_MAX: u32 = 100_000;
const HOSTS_SHOWN: usize = 20;

/// The arguments of `eider restore`.
#[derive(Debug, Clone, Args)]
#[command(group(ArgGroup::new("source").required(true).args(["file", "latest", "name", "list"])))]
pub struct Restore {
    /// The file that `eider backup` wrote, or - for standard input; it may come from SQLite or from PostgreSQL
    file: Option<PathBuf>,
    /// Restore the newest good one of the server's own backups, with its uploads, erasures and revocations
    #[arg(long)]
    latest: bool,
    /// Like --latest, but restore the backup of this name
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Only list the server's own backups; the server may be running
    #[arg(long)]
    list: bool,
    /// Where to keep the database's backup while reading standard input, a bucket or a backup with uploads [default: the data directory]
    #[arg(long, value_name = "DIR")]
    temp_dir: Option<PathBuf>,
    /// The file erased-accounts from the previous data directory, so that accounts erased since the backup do not come back
    #[arg(long, value_name = "FILE")]
    erased_accounts: Option<PathBuf>,
    /// The file revocations from the previous data directory, so that tokens, passwords and accounts that were revoked since the
    /// backup do not work again
    #[arg(long, value_name = "FILE")]
    revocations: Option<PathBuf>,
    /// Also undo what was revoked, removed or deleted from this time on, for example by accident: an age such as 2h, or a time
    /// such as 2026-03-01T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = time)]
    undo_since: Option<String>,
    /// The restored database takes the original's place, and may delete uploaded files and old backups; leave this out for a test
    #[arg(long)]
    adopt: bool,
    /// With SQLite, first move the existing database into a new directory replaced-TIME beside it
    #[arg(long)]
    replace: bool,
}

/// Fills the configured database, which must be empty, and compares it with the backup. An interrupted restore continues where
/// it stopped.
pub async fn run(global: &Global, restore: Restore) -> Result<(), Failure> {
    if restore.list {
        return scheduled::list(global).await;
    }
    let input = restore.file.as_deref().map(Input::open).transpose()?;
    let config = global.load()?;
    require_stopped(&config, "restoring a backup").await?;
    let _directory = lock_data_directory(&config.data_directory).await?;
    let database = config.storage_config();
    let replaces = restore.replace && config.storage.engine == Engine::Sqlite;
    if !replaces {
        // Check the database first, because unpacking already writes the uploaded files.
        let checked = with_extended_timeout(eider_storage::check_restorable(&database)).await;
        checked.map_err(|e| with_not_empty_hint(e, &config))?;
    }
    adopt_records(&restore, &config)?;
    let parent = restore.temp_dir.as_ref().unwrap_or(&config.data_directory);
    let scratch = ScratchDirectory::new(parent, &config);
    let Unpacked {
        name,
        file,
        uploads,
    } = unpack(&restore, input, &config, &scratch).await?;
    let mut has_revocations = config.data_directory.join(revocations::FILE).exists();
    if replaces {
        has_revocations |= crate::replace::keep_revocations(&config, &file).await;
        if restore.adopt && uploads.is_some() {
            // A damaged database must still be replaceable, and `eider check` reports a marker that is left.
            let _ = remove_replaced_marker(&config, &file).await;
        }
        crate::replace::set_aside(&config)?;
    }
    announce_if_new(&config).await?;
    let show = progress_bar(global, "Restoring");
    let restored = with_extended_timeout(eider_storage::restore(&file, &database, &show)).await;
    drop(show);
    let tables = Tables::from(restored.map_err(|e| explain(e, &name, &config))?);
    let summary = Summary {
        uploads,
        ..Summary::from(tables)
    };
    summary.print(global, "restored and verified against the backup");

    let storage = eider_storage::open(&database).await?;
    if restore.file.is_some() {
        let fetched = backups::records::fetch_after_restore(&*storage, &config).await;
        fetched.warnings.iter().for_each(output::warn);
        has_revocations |= fetched.has_revocations;
    }
    // This comes first, because `finish` gives a new id to a database that has none, and the revocations name the old one.
    let undo_since = restore
        .undo_since
        .and_then(|time| datetime::parse(&time).ok());
    let revoked = keep_revocations(
        &*storage,
        &config,
        has_revocations,
        undo_since.map(Timestamp),
    )
    .await;
    let finished = finish(global, &*storage, &config, restore.adopt).await;
    if let Err(error) = name_hosts(global, &*storage, &config).await {
        output::warn(format_args!("cannot list the backup's hosts: {error}"));
    }
    storage.close().await;
    finished.and(revoked)
}

/// Names the hosts that have accounts in the restored database, and warns of those that this server does not know.
async fn name_hosts(
    global: &Global,
    storage: &dyn Storage,
    config: &Config,
) -> Result<(), eider_storage::Error> {
    let list = |names: &[String]| match names.split_at_checked(HOSTS_SHOWN) {
        Some((shown, rest @ [_, ..])) => format!("{} and {} more", shown.join(", "), rest.len()),
        _ => names.join(", "),
    };
    let mut names = storage.hosts_with_accounts(HOSTS_MAX).await?;
    if !names.is_empty() && !global.json {
        output::note(format_args!("eider: hosts in the backup: {}", list(&names)));
    }

    // A stored host that is not served was removed on purpose, or is reported at the start.
    let stored = storage.host_list(HOSTS_MAX).await?.hosts;
    let stored = HashSet::<String>::from_iter(stored.into_iter().map(|host| host.name));
    names.retain(|name| config.host(name).is_none() && !stored.contains(name));
    if !names.is_empty() {
        output::warn(format_args!(
            "the backup has accounts of hosts that are not configured: {}; a restore renames no host, so add them to `hosts`",
            list(&names)
        ));
    }
    Ok(())
}

/// Refuses an export, which has the XML format of XEP-0227.
fn export_failure(name: &str) -> Failure {
    Failure::usage(format!("{name} is an export, not a backup")).hint("load it with `eider import`")
}

/// Adds the entries of the files that the arguments name to those in the data directory.
fn adopt_records(restore: &Restore, config: &Config) -> Result<(), Failure> {
    if let Some(file) = &restore.erased_accounts {
        erasure::list::adopt(file, &config.data_directory)
            .map_err(|e| Failure::usage(format!("--erased-accounts {}: {e}", file.display())))?;
    }
    if let Some(file) = &restore.revocations {
        revocations::adopt(file, &config.data_directory)
            .map_err(|e| Failure::usage(format!("--revocations {}: {e}", file.display())))?;
    }
    Ok(())
}

/// A backup whose uploads and records are in place.
struct Unpacked {
    /// For messages.
    name: String,
    /// The database's backup.
    file: PathBuf,
    /// The number of uploaded files, if it includes them.
    uploads: Option<u64>,
}

/// Restores everything except the database. `input` is the file that the arguments name.
async fn unpack(
    restore: &Restore,
    input: Option<Input>,
    config: &Config,
    scratch: &ScratchDirectory,
) -> Result<Unpacked, Failure> {
    let read = |mut input: Input| {
        let (file, uploads) = tokio::task::block_in_place(|| input.unpack(config, scratch))?;
        let name = input.name;
        Ok::<_, Failure>(Unpacked {
            name,
            file,
            uploads,
        })
    };
    let mut chosen = match input {
        None => Chosen::find(config, restore.name.as_deref()).await?,
        Some(input) => {
            match Chosen::of_file(restore.file.as_deref().unwrap_or(Path::new(""))).await {
                Some(chosen) => chosen,
                None => return read(input),
            }
        }
    };

    output::note(format_args!("eider: restoring {}", chosen.describe()));
    let file = chosen.fetch(config, &scratch.0).await?;
    let mut unpacked = read(Input::open(&file)?)?;
    unpacked.name = chosen.describe();
    // A tar archive from `eider backup --keep` has its own.
    if unpacked.uploads.is_none() {
        unpacked.uploads = chosen.restore_uploads(config, &file, &scratch.0).await?;
    }
    chosen.warnings.iter().for_each(output::warn);
    Ok(unpacked)
}

/// The files in a directory whose names end with `.backup`, sorted by name.
fn backups_in(directory: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let name = entry?.file_name().into_string().ok();
        names.extend(name.filter(|name| name.ends_with(".backup")));
    }
    names.sort();
    Ok(names)
}

/// Brings the restored database up to date with what has happened since its backup.
async fn finish(
    global: &Global,
    storage: &dyn Storage,
    config: &Config,
    adopt: bool,
) -> Result<(), Failure> {
    keep_erasures(global, storage, config).await?;
    alerts::forget_saved(storage).await?;
    BackupState::restart(storage).await?;
    backups::schedule::postpone(storage, config).await?;
    if adopt {
        let source = Source {
            storage,
            config,
            files: None,
            sources: None,
        };
        backups::holder::adopt(&source)
            .await?
            .into_iter()
            .for_each(output::warn);
    }
    ownership::forget(config)?;
    ownership::record(storage, config).await?;

    // A restored database starts with new, empty archive databases, so only the upload store can be held by another.
    if adopt
        && let Some(files) = Files::of(config)
        && let Err(error) = files.adopt(storage, false).await
    {
        output::warn(format_args!(
            "the upload store is not adopted: {error}; when it works, run `eider storage adopt`"
        ));
    }
    Ok(())
}

/// The usual hint for corrupt data is about the configured database, and not about a backup.
fn explain(error: eider_storage::Error, backup: &str, config: &Config) -> Failure {
    let eider_storage::Error::Corrupt(why) = &error else {
        return with_not_empty_hint(error, config);
    };
    let what =
        format!("the backup from {backup} is damaged, or was not written by `eider backup`: {why}");
    Failure::new(FailureKind::Database, what)
        .hint("restore another backup, into a new, empty database")
}

/// The program that has compressed a file which starts with these bytes.
fn compressor(head: &[u8]) -> Option<&'static str> {
    match head {
        [0x1f, 0x8b, ..] => Some("gzip"),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => Some("zstd"),
        [0xfd, b'7', b'z', b'X', b'Z', ..] => Some("xz"),
        [b'B', b'Z', b'h', ..] => Some("bzip2"),
        _ => None,
    }
}

/// Adds the erasures that are newer than the backup to the database, so that any server that starts on it applies them.
async fn keep_erasures(
    global: &Global,
    storage: &dyn Storage,
    config: &Config,
) -> Result<(), Failure> {
    let list = config.data_directory.join(erasure::list::FILE);
    if !list.exists() {
        if !global.json {
            output::note(format_args!(
                "eider: if you have erased accounts since this backup, copy the previous data directory's list to {}",
                list.display()
            ));
        }
        return Ok(());
    }
    let newer = erasure::list::merge(storage, &config.data_directory).await?;
    if newer > 0 {
        output::warn(format_args!(
            "erasures since this backup: {newer}; the server erases these accounts again when it starts"
        ));
    }
    Ok(())
}

/// Takes away again what was revoked since the backup, and says what may be missing. `is_known` is false if neither the data
/// directory nor the replaced database has a record of that time.
async fn keep_revocations(
    storage: &dyn Storage,
    config: &Config,
    is_known: bool,
    undo_since: Option<Timestamp>,
) -> Result<(), Failure> {
    let file = config.data_directory.join(revocations::FILE);
    let applied = revocations::apply(storage, config, undo_since).await;
    let applied = applied.map_err(|error| {
        let what = format!("cannot repeat the revocations since the backup: {error}");
        Failure::new(FailureKind::Failed, what)
            .hint("correct that; the server's start repeats them")
    })?;
    applied.changes.iter().for_each(output::warn);
    for phrase in &applied.given_back {
        output::warn(format_args!("undone: {phrase}"));
    }
    if let Some(since) = undo_since {
        output::warn(format_args!(
            "revocations, removals and deletions since {} that were undone: {}; repeat those that were intended",
            datetime::format(since.0),
            applied.undone
        ));
    } else if !applied.changes.is_empty() {
        output::warn(
            "to undo an accident or an intruder's changes as well, restore again with --undo-since TIME",
        );
    }
    applied.overflows.iter().for_each(output::warn);
    if applied.damaged_lines > 0 {
        output::warn(format_args!(
            "{} has damaged lines, whose revocations are not known: {}",
            file.display(),
            applied.damaged_lines
        ));
    }

    let unknown = match applied.newest {
        _ if !is_known => format!(
            "it is not known what was revoked since this backup, so revoked tokens and links, replaced passwords, and whatever \
             was disabled, removed or deleted are back; to prevent that, copy the previous data directory's file to {} \
             before the start",
            file.display()
        ),
        Some(at) => format!(
            "the last known revocation is from {}; if anything was revoked later, revoke it again",
            datetime::format(at.0)
        ),
        None => {
            "no revocation is known; if anything was revoked since this backup, revoke it again"
                .to_owned()
        }
    };
    output::warn(unknown);
    Ok(())
}

/// A directory that is removed when this is dropped.
struct ScratchDirectory(PathBuf);

impl ScratchDirectory {
    /// The name depends on the target, so that restores can share `parent`, and a repeated restore finds its leftovers.
    fn new(parent: &Path, config: &Config) -> ScratchDirectory {
        let target = std::path::absolute(&config.data_directory).unwrap_or_default();
        let hash = digest::digest(&digest::SHA256, target.as_os_str().as_encoded_bytes());
        ScratchDirectory(parent.join(format!("eider-restore-{}.tmp", hex(&hash.as_ref()[..8]))))
    }
}

impl Drop for ScratchDirectory {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// A backup that is being read.
struct Input {
    name: String,
    reader: Box<dyn Read>,
    /// Its path, if it is a regular file and can be read again.
    path: Option<PathBuf>,
}

impl Input {
    fn open(path: &Path) -> Result<Input, Failure> {
        if path == Path::new(STDIO_PATH) {
            if io::stdin().is_terminal() {
                let what = "standard input is a terminal, not a backup";
                let hint = "redirect it: eider restore - < FILE";
                return Err(Failure::new(FailureKind::Usage, what).hint(hint));
            }
            return Ok(Input {
                name: "standard input".to_owned(),
                reader: Box::new(io::stdin()),
                path: None,
            });
        }
        let name = path.display().to_string();
        if path.join("server-data.xml").exists() {
            return Err(export_failure(&name));
        }
        if let Ok(backups) = backups_in(path) {
            let what = format!("{name} is a directory; name one of its backups");
            let hint = if backups.is_empty() {
                "it has no *.backup files".to_owned()
            } else {
                format!("it has these:\n{}", backups.join("\n"))
            };
            return Err(Failure::new(FailureKind::Usage, what).hint(hint));
        }
        let file = File::open(path).map_err(|e| match e.kind() {
            io::ErrorKind::NotFound => {
                Failure::new(FailureKind::NotFound, format!("{name}: no such file"))
            }
            _ => Failure::new(FailureKind::Database, format!("cannot read {name}: {e}")),
        })?;
        Ok(Input {
            name,
            reader: Box::new(file),
            path: path.is_file().then(|| path.to_owned()),
        })
    }

    /// Restores the uploaded files, if the backup has any. Returns the path of the database's backup, and the number of uploads.
    fn unpack(
        &mut self,
        config: &Config,
        scratch: &ScratchDirectory,
    ) -> Result<(PathBuf, Option<u64>), Failure> {
        let failed = |e: io::Error| {
            let what = format!("cannot restore the backup from {}: {e}", self.name);
            Failure::new(FailureKind::Failed, what)
        };
        let mut head = Vec::new();
        let mut first = self.reader.by_ref().take(archive::HEAD_BYTES);
        first.read_to_end(&mut head).map_err(failed)?;
        if let Some(program) = compressor(&head) {
            let what = io::Error::other(format!("it is compressed with {program}"));
            let hint = format!("decompress it: {program} -dc FILE | eider restore -");
            return Err(failed(what).hint(hint));
        }
        if head.starts_with(b"<?xml") || head.starts_with(b"<server-data") {
            return Err(export_failure(&self.name));
        }
        let uploads = match (archive::is_archive(&head), &self.path) {
            (true, _) => Some(upload_folder(config)?),
            (false, Some(path)) => return Ok((path.clone(), None)),
            (false, None) if head.is_empty() => {
                let hint = "in a container, pass standard input on: docker run -i, kubectl exec -i";
                return Err(failed(io::Error::other("it is empty")).hint(hint));
            }
            (false, None) => None,
        };
        let whole = head.as_slice().chain(&mut self.reader);
        spool(whole, uploads.as_ref(), &scratch.0).map_err(failed)
    }
}

fn upload_folder(config: &Config) -> Result<Folder, Failure> {
    match config.upload_place() {
        Some(UploadPlace::Folder(path)) => Ok(Folder::new(path)),
        _ => {
            let what = "the backup contains uploaded files, but this server does not keep uploads in a directory";
            let hint = "set uploads.directory; or unpack the backup with `tar -xf`, copy the directory uploads to the bucket, \
                        and restore the file named database";
            Err(Failure::new(FailureKind::Configuration, what).hint(hint))
        }
    }
}

/// Writes the database's backup into `directory`. The file is named after its content, because an interrupted restore
/// continues only from a file of the same name.
fn spool(
    mut from: impl Read,
    uploads: Option<&Folder>,
    directory: &Path,
) -> io::Result<(PathBuf, Option<u64>)> {
    let _ = std::fs::remove_dir_all(directory);
    let in_directory = |e: io::Error| io::Error::other(format!("{}: {e}", directory.display()));
    std::fs::create_dir(directory).map_err(in_directory)?;
    let unnamed = directory.join("unnamed");
    let mut database = HashingWriter {
        file: File::create_new(&unnamed).map_err(in_directory)?,
        hash: digest::Context::new(&digest::SHA256),
    };
    let count = uploads.map(|uploads| archive::read(&mut from, uploads, &mut database));
    let count = count.transpose()?;
    match count {
        // Read to the end, or the process that writes to the pipe would fail.
        Some(_) => io::copy(&mut from, &mut io::sink())?,
        None => io::copy(&mut from, &mut database)?,
    };
    let path = directory.join(hex(database.hash.finish().as_ref()));
    std::fs::rename(unnamed, &path)?;
    Ok((path, count))
}

struct HashingWriter {
    file: File,
    hash: digest::Context,
}

impl Write for HashingWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write(bytes)?;
        self.hash.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}
