//! Sends a request to the running server, on this machine or with `--server`. If no server is running and the request needs only
//! the database, the command opens the database and handles the request itself.

use std::fs::Metadata;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use eider_admin::backups::{self, records};
use eider_admin::cluster_recovery;
use eider_admin::commands::{Commands, ConfigSource, not_running};
use eider_admin::operations::backups::BackupRun;
use eider_admin::operations::integrity::{BackupPrepare, BackupReport};
use eider_admin::operations::server::BackupWrite;
use eider_admin::operations::server::{Reload, ServerStatus};
use eider_admin::operations::sessions::listing::SILENT_MEMBERS;
use eider_admin::operations::{Caller, Needs, Operation, Request};
use eider_admin::protocol::{Failure, FailureKind, Reply, parse_reply};
use eider_admin::revocations::BeforeCommand;
use eider_admin::socket::ControlClient;
use eider_base::lifecycle::DataDirectory;
use eider_config::control_socket;
use eider_maintenance::ownership;
use futures_util::future::LocalBoxFuture;
use serde_json::Value;
use tokio::sync::mpsc;

use crate::locate::{announce_if_new, require_database};
use crate::output::Progress;
use crate::{Global, output};

/// The hint for a command that cannot access the server's files.
const RUN_AS_SERVER_USER: &str = "run this command as the server's user: sudo -u eider …";

/// Sends the request and returns the typed result.
pub async fn ask<O: Operation>(global: &Global, operation: O) -> Result<O::Output, Failure> {
    parse_reply(ask_untyped(global, Request::new(operation)).await?)
}

/// Sends the request and shows its progress. It is boxed and not generic, so that all operations share its code.
pub(crate) fn ask_untyped(
    global: &Global,
    request: Request,
) -> LocalBoxFuture<'_, Result<Value, Failure>> {
    Box::pin(async move {
        let mut progress = Progress::new(global);
        let result = ask_with(global, request, |reply| match reply {
            Reply::Progress { what, silent, .. } if what == SILENT_MEMBERS => {
                let members = silent.join(", ");
                output::warn(format_args!("the result is incomplete; {what}: {members}"));
            }
            Reply::Progress { what, done, .. } => progress.show(&what, done),
            _ => {}
        });
        let value = result.await;
        progress.end();
        value
    })
}

/// Sends the request and returns its result. `on_reply` gets the progress reports and events that precede the result.
pub async fn ask_with(
    global: &Global,
    request: Request,
    mut on_reply: impl FnMut(Reply),
) -> Result<Value, Failure> {
    send(global, request, &mut on_reply).await
}

async fn send(
    global: &Global,
    request: Request,
    on_reply: &mut dyn FnMut(Reply),
) -> Result<Value, Failure> {
    if global.remote.is_set() {
        return global.remote.ask(&request, on_reply).await;
    }
    let socket = find_socket(global, &request)?;
    if let Some(result) = ask_running(&socket, &request, on_reply).await? {
        return Ok(result);
    }
    let declaration = request.declaration();
    let offline = Offline::open(global, declaration.needs, declaration.changes).await?;
    let result = offline.ask(request, on_reply).await;
    offline.close().await;
    result
}

/// Sends the request over the control socket. Returns `None` if no server is running.
pub(crate) async fn ask_running(
    socket: &Path,
    request: &Request,
    on_reply: &mut dyn FnMut(Reply),
) -> Result<Option<Value>, Failure> {
    let client = ControlClient::start(socket, request).await.map_err(|e| {
        let what = format!(
            "cannot connect to the control socket {}: {e}",
            socket.display()
        );
        let failure = Failure::new(FailureKind::Failed, what);
        match e.kind() {
            io::ErrorKind::PermissionDenied => failure.hint(RUN_AS_SERVER_USER),
            _ => failure,
        }
    })?;
    let Some(mut client) = client else {
        return Ok(None);
    };
    loop {
        match client.next().await {
            Ok(Some(Reply::Done { result })) => return Ok(Some(result)),
            Ok(Some(Reply::Failed { failure })) => return Err(failure),
            Ok(Some(reply)) => on_reply(reply),
            Ok(None) => {
                let what = "the server stopped before it replied";
                return Err(Failure::new(FailureKind::NotRunning, what));
            }
            Err(e) => return Err(Failure::new(FailureKind::Failed, e.to_string())),
        }
    }
}

/// The path of the control socket. For a reload, an invalid configuration is left for the server to report: systemd hides a
/// service's credentials from its `ExecReload` command, so a valid configuration can look incomplete here.
/// Health checks and backups must not stop because of a bad edit either.
fn find_socket(global: &Global, request: &Request) -> Result<PathBuf, Failure> {
    let failure = match global.load_without_secrets() {
        Ok(config) => return Ok(config.control_socket()),
        Err(failure) => failure,
    };
    let is_routine = request.is::<ServerStatus>()
        || request.is::<BackupWrite>()
        || request.is::<BackupRun>()
        || request.is::<BackupPrepare>()
        || request.is::<BackupReport>();
    let directory = served_directory(global).filter(|_| is_routine || request.is::<Reload>());
    if is_routine && directory.is_some() {
        output::warn(format_args!("the configuration is invalid: {failure}"));
    }
    directory.as_deref().map(control_socket).ok_or(failure)
}

/// The data directory of an invalid configuration, if it has a server's control socket.
pub(crate) fn served_directory(global: &Global) -> Option<PathBuf> {
    let directory = global.sources().data_directory()?;
    (!global.remote.is_set() && control_socket(&directory).exists()).then_some(directory)
}

/// The database of a stopped server, which handles requests in this process.
pub(crate) struct Offline {
    commands: Arc<Commands>,
    data_directory: PathBuf,
    /// `None` unless it was opened for changes.
    revocations: Option<(BeforeCommand, records::BeforeCommand)>,
    _directory: DataDirectory,
}

impl Offline {
    /// Locks the data directory and opens the database. `changes` is true if the requests will write to it.
    pub(crate) async fn open(
        global: &Global,
        needs: Needs,
        changes: bool,
    ) -> Result<Self, Failure> {
        if needs == Needs::Server {
            return Err(not_running());
        }
        let config = global.load()?;
        if changes {
            // On a full disk, the database cannot even be opened.
            eider_storage::release_disk_reserve(&config.storage_config()).await;
        }
        if needs != Needs::NewOrExistingDatabase {
            require_database(&config).await?;
        }
        ownership::require_database(&config).await?;
        if needs == Needs::NewOrExistingDatabase {
            announce_if_new(&config).await?;
        }
        let directory = lock_data_directory(&config.data_directory).await?;
        if changes {
            cluster_recovery::require_alone(&config).await?;
        }
        match backups::local::before_migration(&config).await {
            Ok(None) => {}
            Ok(Some(file)) => output::note(format_args!(
                "eider: the backup from before the migration is {file}"
            )),
            Err(failure) => output::warn(format_args!("{failure}; migrating without a backup")),
        }
        let storage = eider_storage::open(&config.storage_config()).await?;
        let mut revocations = None;
        if changes {
            ownership::record(&*storage, &config).await?;
            revocations = Some((
                BeforeCommand::read(&*storage).await,
                records::BeforeCommand::read(&config),
            ));
        }
        let config = eider_admin::hosts::offline_config(&*storage, config).await?;
        let data_directory = config.data_directory.clone();
        let config = ConfigSource::Fixed(Arc::new(config));
        let commands = Arc::new(Commands {
            storage,
            config,
            live: None,
            home: None,
        });
        Ok(Self {
            commands,
            data_directory,
            revocations,
            _directory: directory,
        })
    }

    /// Handles the request and returns its result. `on_reply` gets the progress reports and events that precede the result.
    pub(crate) async fn ask(
        &self,
        request: Request,
        on_reply: &mut dyn FnMut(Reply),
    ) -> Result<Value, Failure> {
        let commands = &self.commands;
        let (sender, mut replies) = mpsc::channel(64);
        // The future owns the sender, so the channel closes when the request is done. That ends the loop below.
        let work = async move { commands.run(Caller::CONTROL_SOCKET, request, &sender).await };
        let read = async {
            let mut last = Err(Failure::new(
                FailureKind::Failed,
                "the request got no reply",
            ));
            while let Some(reply) = replies.recv().await {
                match reply {
                    Reply::Done { result } => last = Ok(result),
                    Reply::Failed { failure } => last = Err(failure),
                    reply => on_reply(reply),
                }
            }
            last
        };
        let ((), last) = tokio::join!(work, read);
        last
    }

    /// Closes the database, and unlocks the data directory.
    pub(crate) async fn close(self) {
        let storage = &*self.commands.storage;
        if let Some((before, records)) = self.revocations {
            before.copy_later_ones(storage, &self.data_directory).await;
            let config = self.commands.config.get();
            if let Err(failure) = records.send_changes(storage, &config).await {
                output::warn(format_args!(
                    "{failure}; the server tries again when it starts"
                ));
            }
        }
        storage.close().await;
    }
}

/// While another command or a stopping server holds the data directory's lock, it is tried again at this interval.
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(100);
const LOCK_ATTEMPTS: u32 = 50;

/// Locks the data directory, and creates it if necessary. It must belong to this user, because files created by another user
/// would prevent the server from starting.
///
/// # Errors
/// If the directory belongs to another user, is in use, or cannot be created.
pub async fn lock_data_directory(path: &Path) -> Result<DataDirectory, Failure> {
    let user = rustix::process::geteuid();
    // A container's volume can belong to another user and be writable for all. The owner of the lock file then counts instead.
    let is_shared = |meta: &Metadata| meta.mode() & 0o022 != 0 && !user.is_root();
    let owner = match path.metadata() {
        Ok(meta) if meta.uid() != user.as_raw() && is_shared(&meta) => path.join("lock").metadata(),
        other => other,
    };
    match owner {
        Ok(meta) if meta.uid() != user.as_raw() => {
            let what = format!(
                "the data directory {} belongs to another user",
                path.display()
            );
            let hint = format!("run this command as that user: sudo -u '#{}' …", meta.uid());
            return Err(Failure::new(FailureKind::Failed, what).hint(hint));
        }
        _ => {}
    }
    let mut taken = DataDirectory::take(path);
    for _ in 0..LOCK_ATTEMPTS {
        if !matches!(&taken, Err(e) if e.kind() == io::ErrorKind::WouldBlock) {
            break;
        }
        tokio::time::sleep(LOCK_RETRY_INTERVAL).await;
        taken = DataDirectory::take(path);
    }
    taken.map_err(|e| match e.kind() {
        io::ErrorKind::WouldBlock => {
            let what = format!(
                "{}: the data directory is in use by another eider process",
                path.display()
            );
            let hint = "wait until that process has finished starting or stopping, then try again";
            Failure::new(FailureKind::Failed, what).hint(hint)
        }
        _ => Failure::new(
            FailureKind::Failed,
            format!("cannot use the data directory {}: {e}", path.display()),
        )
        .hint(RUN_AS_SERVER_USER),
    })
}
