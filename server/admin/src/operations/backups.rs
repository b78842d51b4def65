//! Operations on the server's own backups.

use eider_config::Engine;
use eider_uploads::store::Files;
use eider_xmpp::datetime;
use serde::{Deserialize, Serialize};

use super::{Context, Declaration, Entry, Needs, Operation};
use crate::backups::catch_up;
use crate::backups::write::{self, BackupWritten, Source};
use crate::monitoring::backups::{self, BackupState, Schedule};
use crate::protocol::Failure;

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<BackupRun>(), Entry::of::<BackupStatus>()];

inputs! {
    /// Writes a backup to the configured destination now, and deletes what it replaces.
    pub struct BackupRun {}

    /// Shows whether the database has a recent backup.
    pub struct BackupStatus {}
}

/// Whether the database has a recent backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "kebab-case")]
#[schema(as = BackupProtection)]
pub enum Protection {
    /// It has none.
    Missing,
    /// The first one is not due yet.
    Expected,
    /// It has one in the data directory.
    SameDisk,
    /// It has one elsewhere.
    Recent,
    /// The configuration states that the provider makes backups.
    Provider,
}

/// The state of the backups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct BackupSummary {
    /// Whether the database has a recent backup.
    pub protection: Protection,
    /// When the last one was written.
    pub written_at: Option<String>,
    /// Whether the server has started without the destination's erasures and revocations, and has not read them since.
    #[serde(default)]
    pub has_unread_revocations: bool,
}

/// What a command backs up. `files` is the context's upload store.
pub(super) fn source<'a>(context: &'a Context, files: Option<&'a Files>) -> Source<'a> {
    let live = context.commands.live.as_ref();
    Source {
        storage: context.storage(),
        config: &context.config,
        files,
        sources: live.map(|live| live.reloader.sources()),
    }
}

impl Operation for BackupRun {
    type Output = BackupWritten;
    // This must work while the server is stopped and other members are running.
    const DECLARATION: Declaration = Declaration::reads("server", "backup-run")
        .needs(Needs::Database)
        .control_socket_only();

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        if context.config.backup_place().is_none() {
            return Err(write::no_destination());
        }
        let files = context.files();
        let source = source(context, files.as_deref());
        let progress = |table: &str, rows: u64| context.report_rows(table, rows);
        let written = write::run(&source, &progress).await;
        written.map_err(|failed| failed.failure)
    }
}

impl Operation for BackupStatus {
    type Output = BackupSummary;
    const DECLARATION: Declaration =
        Declaration::reads("server", "backup-status").needs(Needs::Database);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (storage, config) = (context.storage(), &*context.config);
        let backup = &config.backup;
        let written = backups::last_written(storage).await?;
        let is_recent = written.is_some_and(|at| backups::is_recent(at, config));
        let has_job = backups::has_job(storage, config).await?;
        let is_default = backup.enabled
            && !backup.has_destination()
            && !has_job
            && config.storage.engine == Engine::Sqlite;
        let own = BackupState::read(storage, Schedule::Own).await?;
        // The first backup to a destination waits for an account.
        let is_waiting =
            backup.enabled && backup.has_destination() && !write::has_accounts(storage).await?;

        let protection = if backup.by_provider {
            Protection::Provider
        } else if (is_default || is_waiting) && own.is_none() {
            Protection::Expected
        } else if is_default && is_recent {
            Protection::SameDisk
        } else if is_recent || backups::has_working_job(storage, config).await? {
            Protection::Recent
        } else {
            Protection::Missing
        };
        Ok(BackupSummary {
            protection,
            written_at: written.map(|at| datetime::format(at.0)),
            has_unread_revocations: catch_up::is_behind(storage, config).await?,
        })
    }
}
