//! `eider import`: reads another server's data, checks it, and sends it to the server or its database.

mod absent;
mod checks;
mod estimate;
mod inherited_policies;
mod remote_users;
mod removals;
mod report;
mod send;
mod target;

use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use clap::Args;
use eider_admin::operations::import::ImportStart;
use eider_admin::protocol::{Failure, FailureKind};
use eider_config::Config;
use eider_import::format::{RecognisedSource, recognise};
use eider_import::staging::{self, Staging};
use eider_import::{Error, Source};
use rustix::fs::{Access, access};

use self::remote_users::History;
use self::removals::Removals;
use self::target::Target;
use crate::progress_bar::ProgressBar;
use crate::{Global, output};

/// The time between two updates of the progress bar while the source is read.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// Added to the scheduling priority of the thread that reads the source.
const NICENESS: i32 = 10;

#[derive(Debug, Args)]
pub struct Import {
    /// Prosody's data directory or SQLite file, an SQL dump, Openfire's embedded database, or an XEP-0227 file or tree
    ///
    /// Name several if the old server's data is split, for example between Mnesia and SQL.
    #[arg(required = true)]
    path: Vec<PathBuf>,
    /// Import only this host and its rooms; also the host of data that does not name one
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    /// Write nothing; report what was found and what would be removed, and estimate time and disk space
    #[arg(long)]
    dry_run: bool,
    /// The paths have all of the old server's data: also remove earlier imports of the kinds that they lack altogether
    #[arg(long)]
    complete: bool,
    /// The paths have only a part of the old server's data: keep the accounts and rooms of earlier imports that they lack
    #[arg(long, conflicts_with = "complete")]
    partial: bool,
    /// Go on even if a host with users must then stop offering a SCRAM mechanism
    #[arg(long)]
    withdraw_mechanisms: bool,
    /// Open the imported profiles and open rooms to every server; add the history only if the old server federated with everybody
    #[arg(long, value_name = "HISTORY")]
    allow_remote_users: Option<History>,
    /// Also import accounts and rooms that were imported before and have been removed since, and give data and rights to accounts whose names users have chosen
    #[arg(long)]
    recreate: bool,
    /// The old server's directory of uploaded files, such as ejabberd's `docroot`
    #[arg(long, value_name = "DIRECTORY")]
    uploads: Option<PathBuf>,
    /// How the URLs of uploaded files start, if their path is not the old server's default
    #[arg(long, value_name = "URL")]
    upload_url: Option<String>,
    /// Prosody keeps some stores in files beside its SQL database: also read the files of the stores that have no rows
    #[arg(long)]
    mixed_storage: bool,
}

impl Import {
    fn path_list(&self) -> String {
        let paths: Vec<_> = self
            .path
            .iter()
            .map(|path| path.to_string_lossy())
            .collect();
        paths.join(", ")
    }
}

/// Runs the command.
///
/// # Errors
/// If the import stops early. `FailureKind::Findings` if it finished but skipped records.
pub async fn run(global: &Global, import: Import) -> Result<(), Failure> {
    // The old server or Eider may be serving users on this machine. If the system refuses, the import still works.
    let _ = rustix::process::nice(NICENESS);
    let (config, started) = (global.load_without_secrets()?, Instant::now());
    staging::set_directory(&temporary_directory(&config))?;
    let mut staging = read(global, &config, &import)?;
    let reading = started.elapsed();
    report::warnings(global, &staging)?;
    let target = Target::open(global, &config, import.dry_run).await?;
    let job = Job {
        global,
        config: &config,
        import: &import,
        target: &target,
    };
    let removals = job.run(&mut staging, reading).await;
    target.close().await;
    report::finish(global, &staging, import.dry_run, &removals?)
}

/// Chooses a directory for temporary files. The last resort is the data directory, which may be a container's only writable one.
fn temporary_directory(config: &Config) -> PathBuf {
    if let Some(named) = std::env::var_os("TMPDIR").filter(|named| !named.is_empty()) {
        return named.into();
    }
    let mut usual = ["/var/tmp", "/tmp"].into_iter().map(Path::new);
    let writable = usual.find(|path| access(*path, Access::WRITE_OK).is_ok());
    writable.unwrap_or(&config.data_directory).to_owned()
}

/// Reads the old server's data from all paths into the staging area, a temporary store on disk.
fn read(global: &Global, config: &Config, import: &Import) -> Result<Staging, Failure> {
    let sources: Result<Vec<_>, _> = import.path.iter().map(|path| recognise(path)).collect();
    let mut staging = Staging::new(import.host.as_deref())?;
    for recognised in sources? {
        staging.next_source();
        read_source(global, import, recognised, &mut staging)?;
    }
    // If a host's users are in an account source such as LDAP, the old server may have their data but no accounts. Data without
    // an account would be skipped, so add the missing ones, except for the names that the host keeps out of its source.
    for host in config
        .hosts
        .iter()
        .filter(|host| host.source.kind.is_some())
    {
        staging.add_missing_accounts(&host.name, &host.source.local_accounts)?;
        if host.source.has_groups() {
            staging.expect_directory(&host.name);
        }
    }
    staging.finish()?;
    if staging.records()? == 0 && staging.counts().is_empty() {
        report::warnings(global, &staging)?;
        let what = format!("there is nothing to import in {}", import.path_list());
        return Err(Failure::new(FailureKind::NotFound, what)
            .hint("check the path, and the name after --host"));
    }
    Ok(staging)
}

fn read_source(
    global: &Global,
    import: &Import,
    recognised: RecognisedSource,
    staging: &mut Staging,
) -> Result<(), Error> {
    let RecognisedSource {
        format,
        path,
        bytes,
    } = recognised;
    output::remark(
        global,
        format_args!("Reading {} data from {}", format.label(), path.display()),
    );
    let source = Source {
        uploads: import.uploads.clone(),
        upload_url: import.upload_url.clone(),
        has_mixed_storage: import.mixed_storage,
        is_one_of_several: import.path.len() > 1,
        ..Source::new(path, import.host.as_deref())
    };
    let (mut bar, progress) = (
        ProgressBar::new(global, "Reading", bytes),
        source.progress.clone(),
    );
    std::thread::scope(|scope| {
        // Nothing is sent on this channel. Dropping `_reading` when the read returns ends the thread that draws the bar.
        let (_reading, finished) = mpsc::channel::<()>();
        scope.spawn(move || {
            while finished.recv_timeout(PROGRESS_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                bar.show(progress.bytes());
            }
        });
        format.read(&source, staging)
    })
}

/// One run of the command, after the source has been read.
#[derive(Clone, Copy)]
struct Job<'a> {
    global: &'a Global,
    config: &'a Config,
    import: &'a Import,
    target: &'a Target,
}

impl Job<'_> {
    async fn run(self, staging: &mut Staging, reading: Duration) -> Result<Removals, Failure> {
        checks::check(self, staging).await?;
        absent::check(self, staging).await?;
        if self.import.dry_run {
            estimate::print(self, staging, reading)?;
            let mut removals = removals::predict(self, staging).await?;
            absent::end(self, staging, &mut removals).await?;
            return Ok(removals);
        }
        let mut domains = staging.domains()?;
        domains.retain(|(_, is_room)| !is_room);
        let start = ImportStart {
            path: self.import.path_list(),
            host: self.import.host.clone(),
            recreate: self.import.recreate,
            hosts: domains.into_iter().map(|(host, _)| host).collect(),
        };
        self.target.ask(start).await?;
        let sent = async {
            let mut removals = send::all(self, staging).await?;
            absent::end(self, staging, &mut removals).await?;
            inherited_policies::release(self, staging).await?;
            Ok::<_, Failure>(removals)
        };
        sent.await.map_err(|mut failure| {
            let again = "run the same command again to continue";
            failure.hint = Some(match failure.hint.take() {
                Some(hint) => format!("{hint}; then {again}"),
                None => again.to_owned(),
            });
            failure
        })
    }
}
