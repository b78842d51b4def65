//! Operations on one server process and its database.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use eider_base::metrics::resident_bytes;
use eider_base::tasks;
use eider_config::{Config, Level};
use eider_maintenance::health::Cause;
use eider_net::access::RepeatedFailures;
use rustix::process::{Resource, getrlimit};
use serde_json::{Value, json};

use super::archive_databases::{databases, unknown};
use super::{Context, Declaration, Entry, Needs, Operation, Placement};
use crate::calls;
use crate::calls::CallsInfo;
use crate::commands::StatusFrom;
use crate::commands::new_file;
use crate::protocol::{
    DatabaseInfo, Failure, FailureKind, Levels, Reloaded, Status, Tables, WrongPasswords,
};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<ServerStatus>(),
    Entry::of::<Reload>(),
    Entry::of::<LogShow>(),
    Entry::of::<LogSet>(),
    Entry::of::<DatabaseShow>(),
    Entry::of::<CallsShow>(),
    Entry::of::<BackupWrite>(),
    Entry::of::<ServerStop>(),
];

/// The longest delay of [`ServerStop`], which cannot be cancelled.
pub(crate) const STOP_DELAY_SECONDS_MAX: u32 = 600;

inputs! {
    /// Shows the state of the running server.
    pub struct ServerStatus {
        /// The id of the cluster member; by default, the one that receives the request.
        pub member: Option<String>,
    }

    /// Reads the configuration and the certificates again.
    pub struct Reload {
        /// The id of the cluster member; by default, the one that receives the request.
        pub member: Option<String>,
    }

    /// Shows the log levels.
    pub struct LogShow {
        /// The id of the cluster member; by default, the one that receives the request.
        pub member: Option<String>,
    }

    /// Changes a log level.
    pub struct LogSet {
        /// The new level.
        pub level: Level,
        /// Only for this module.
        pub module: Option<String>,
        /// For how long; by default, until the next restart.
        pub for_seconds: Option<u64>,
        /// The id of the cluster member; by default, the one that receives the request.
        pub member: Option<String>,
    }

    /// Stops the server gracefully, or restarts it.
    pub struct ServerStop {
        /// The id of the cluster member; by default, the one that receives the request.
        pub member: Option<String>,
        /// Whether it starts again.
        pub restart: bool,
        /// How long it goes on serving.
        pub delay_seconds: u32,
    }

    /// Describes the database.
    pub struct DatabaseShow {
        /// The name of an archive database to describe instead of the main one. Its schema versions are 0.
        pub archive: Option<String>,
    }

    /// Describes the STUN and TURN service, with credentials for `eider check`.
    pub struct CallsShow {}

    /// Writes a backup of the database, and reports its progress.
    pub struct BackupWrite {
        /// The absolute path of a file that does not exist yet.
        #[schema(value_type = String)]
        pub target: PathBuf,
    }
}

impl Operation for ServerStatus {
    type Output = Status;
    const DECLARATION: Declaration = Declaration::reads("server", "status").on(Placement::Member);

    fn place(&self, _: &Config) -> Option<&str> {
        self.member.as_deref()
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let live = context.member(self.member.as_deref())?;
        // Only this member's id is needed, so `true` asks for its own view, without a query to the Raft leader.
        let seen = match &live.cluster {
            Some(cluster) => cluster.status(StatusFrom::ThisMember).await.ok(),
            None => None,
        };
        let config = &context.config;
        let readiness = live.lifecycle.readiness().borrow().clone();
        let directory = std::path::absolute(&config.data_directory);
        let repeated_failures = live.attempts.repeated_failures(Instant::now()).into_iter();
        // The pool `reader` exists only if a read replica is configured.
        let replica = context
            .storage()
            .pools()
            .into_iter()
            .find(|pool| pool.name == "reader");
        let reloader = live.reloader.clone();
        let pending = tokio::task::spawn_blocking(move || reloader.pending()).await;
        Ok(Status {
            pending_changes: pending.unwrap_or_default(),
            member: seen.map(|seen| seen.member),
            state: readiness.as_str().to_owned(),
            reason: readiness.reason().map(str::to_owned),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            process_id: std::process::id(),
            uptime_seconds: live.started.elapsed().as_secs(),
            hosts: config.hosts.iter().map(|h| h.name.clone()).collect(),
            listeners: live.listeners.clone(),
            engine: config.storage.engine.to_string(),
            data_directory: directory.unwrap_or_else(|_| config.data_directory.clone()),
            sessions: live.accounts.sessions.count() as u64,
            resident_bytes: resident_bytes().unwrap_or(0),
            files_max: getrlimit(Resource::Nofile).current,
            log_levels: live.log.levels(),
            wrong_passwords: repeated_failures.map(WrongPasswords::from).collect(),
            database_problem: Cause::current(&live.metrics),
            recovery_problem: live
                .cluster
                .as_ref()
                .and_then(|cluster| cluster.recovery_problem()),
            replica_problem: replica.and_then(|pool| pool.problem),
        })
    }
}

impl Operation for Reload {
    type Output = Reloaded;
    const DECLARATION: Declaration = Declaration::changes("server", "reload")
        .on(Placement::Member)
        .title("Reload configuration");
    audit!(member);

    fn place(&self, _: &Config) -> Option<&str> {
        self.member.as_deref()
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let reloader = &context.member(self.member.as_deref())?.reloader;
        let file = reloader
            .sources()
            .file
            .as_ref()
            .and_then(|file| std::path::absolute(file).ok());
        let before = reloader.current();
        let reload = reloader
            .reload()
            .map_err(|e| Failure::new(FailureKind::Configuration, e.to_string()))?;
        // After a failure, `hosts::poll` tries again.
        crate::hosts::pause_omitted_admins(context.storage(), reloader).await;
        let mut waiting = None;
        if !reload.changes.applied.is_empty() {
            // A reload must also work while the database is down.
            let found = super::deletions::waiting_now(context.storage(), &reloader.current()).await;
            let found = found.ok().filter(|found| !found.steps.is_empty());
            waiting = found.map(|found| found.to_string());
        }
        Ok(Reloaded {
            waiting,
            declared: super::declared::after_reload(context, &before).await,
            applied: reload.changes.applied,
            restart: reload.changes.restart,
            reread: reload.changes.reread,
            findings: reload.findings,
            file: file.map(|file| file.display().to_string()),
        })
    }
}

impl Operation for LogShow {
    type Output = Levels;
    const DECLARATION: Declaration = Declaration::reads("server", "log-show")
        .tagged("log")
        .on(Placement::Member);

    fn place(&self, _: &Config) -> Option<&str> {
        self.member.as_deref()
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let levels = context.member(self.member.as_deref())?.log.levels();
        Ok(Levels { levels })
    }
}

impl Operation for LogSet {
    type Output = Levels;
    const DECLARATION: Declaration = Declaration::changes("server", "log-set")
        .tagged_with("log", "level")
        .on(Placement::Member)
        .title("Change log level")
        .success("The log level was changed.");
    audit!(level, module, for_seconds, member);

    fn place(&self, _: &Config) -> Option<&str> {
        self.member.as_deref()
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let log = &context.member(self.member.as_deref())?.log;
        let duration = self.for_seconds.map(Duration::from_secs);
        log.set(self.level, self.module.as_deref(), duration);
        let levels = log.levels();
        tracing::warn!(levels, "log levels changed by command");
        Ok(Levels { levels })
    }
}

impl Operation for ServerStop {
    type Output = ();
    const DECLARATION: Declaration = Declaration::changes("server", "server-stop")
        .on(Placement::Member)
        .ad_hoc_without_http();
    audit!(member, restart, delay_seconds);

    fn place(&self, _: &Config) -> Option<&str> {
        self.member.as_deref()
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let lifecycle = context.member(self.member.as_deref())?.lifecycle.clone();
        // At least a second, so that the answer and the audit record come first.
        let (restart, seconds) = (
            self.restart,
            self.delay_seconds.clamp(1, STOP_DELAY_SECONDS_MAX),
        );
        tracing::warn!(restart, seconds, "stopping by command");
        tasks::spawn(async move {
            tokio::time::sleep(Duration::from_secs(seconds.into())).await;
            if restart {
                lifecycle.restart();
            } else {
                lifecycle.stop();
            }
        });
        Ok(())
    }
}

impl Operation for DatabaseShow {
    type Output = DatabaseInfo;
    const DECLARATION: Declaration =
        Declaration::reads("server", "database").needs(Needs::Database);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let Some(name) = &self.archive else {
            return Ok(DatabaseInfo::from(context.storage().describe().await?));
        };
        let description = databases(context, name)?.describe(name).await?;
        Ok(DatabaseInfo::from(
            description.ok_or_else(|| unknown(name))?,
        ))
    }
}

impl Operation for CallsShow {
    type Output = CallsInfo;
    const DECLARATION: Declaration = Declaration::reads("server", "calls").control_socket_only();

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        Ok(calls::info(&context.live()?.calls, &context.config))
    }
}

impl Operation for BackupWrite {
    type Output = Tables;
    const DECLARATION: Declaration = Declaration::reads("server", "backup")
        .needs(Needs::Database)
        .control_socket_only();

    fn audit(&self) -> Value {
        json!({ "target": self.target.to_string_lossy() })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let target = new_file(&self.target)?;
        let progress = |table: &str, rows: u64| context.report_rows(table, rows);
        let source = super::backups::source(context, None);
        let tables = crate::backups::write::database_to(&source, &target, &progress).await?;
        tracing::info!(target = %target.display(), "backup written");
        // This only ends a warning, and a database on a full disk must still be backed up.
        let _ = crate::monitoring::backups::record_written(context.storage()).await;
        Ok(tables)
    }
}

impl From<RepeatedFailures> for WrongPasswords {
    fn from(repeated_failures: RepeatedFailures) -> Self {
        let RepeatedFailures {
            account,
            address,
            tries,
        } = repeated_failures;
        // Failed logins over IPv6 are counted per /64 network.
        let address = match address {
            IpAddr::V4(address) => address.to_string(),
            IpAddr::V6(network) => format!("{network}/64"),
        };
        Self {
            account,
            address,
            tries,
        }
    }
}
