//! Operations that tell whether the database and its backups can be trusted.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use rustix::fs::Access;
use serde::{Deserialize, Serialize};

use super::backups::source;
use super::{Context, Declaration, Entry, Needs, Operation};
use crate::backups::write;
use crate::monitoring::backups::{self, BackupState, Schedule};
use crate::protocol::{Failure, Tables};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<DatabaseVerify>(),
    Entry::of::<StorageAcceptLoss>(),
    Entry::of::<BackupPrepare>(),
    Entry::of::<BackupReport>(),
    Entry::of::<BackupDirectory>(),
];

inputs! {
    /// Reads all data, and reports its progress. Success ends the report of damage.
    pub struct DatabaseVerify {}

    /// Gives up the rows that the main database has lost, so that it can be verified again. Returns the recorded loss, if any.
    pub struct StorageAcceptLoss {}

    /// Returns what `eider backup` must know before it writes or deletes a file in a directory.
    pub struct BackupPrepare {
        /// The directory's absolute path.
        pub directory: String,
    }

    /// Lists the directory of the last scheduled backup, if there was one.
    pub struct BackupDirectory {}

    /// Records the outcome of a scheduled backup, for the alerts.
    pub struct BackupReport {
        /// Why it has failed; absent if it has succeeded.
        pub problem: Option<String>,
        /// The absolute path of its directory.
        pub directory: Option<String>,
    }
}

/// The state of the server before a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct BackupConditions {
    /// The ids by which this database's backups are recognised.
    pub owners: Vec<String>,
    /// Why a new backup may be worse than the older ones.
    pub doubt: Option<String>,
    /// The device and inode of the directory, if the server can write into it.
    pub directory_id: Option<String>,
}

/// Identifies a directory among the containers of one machine, which can have different ones at the same path.
pub fn directory_id(path: &Path) -> Option<String> {
    let directory = path.metadata().ok()?;
    Some(format!("{}:{}", directory.dev(), directory.ino()))
}

impl Operation for BackupPrepare {
    type Output = BackupConditions;
    const DECLARATION: Declaration = Declaration::reads("server", "backup-prepare")
        .needs(Needs::Database)
        .control_socket_only();

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let files = context.files();
        let conditions = write::conditions(&source(context, files.as_deref())).await?;

        let directory = Path::new(&self.directory);
        let writable = rustix::fs::access(directory, Access::WRITE_OK);
        Ok(BackupConditions {
            directory_id: writable.ok().and_then(|()| directory_id(directory)),
            ..conditions
        })
    }
}

impl Operation for BackupDirectory {
    type Output = Vec<String>;
    const DECLARATION: Declaration = Declaration::reads("server", "backup-directory")
        .needs(Needs::Database)
        .control_socket_only();

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        Ok(Vec::from_iter(backups::directory(context.storage()).await?))
    }
}

impl Operation for DatabaseVerify {
    type Output = Tables;
    const DECLARATION: Declaration = Declaration::reads("server", "database-verify")
        .needs(Needs::Database)
        .control_socket_only();

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let progress = |table: &str, rows: u64| context.report_rows(table, rows);
        let counts = context.storage().verify(&progress).await?;
        tracing::info!("the database was verified");
        Ok(Tables::from(counts))
    }
}

impl Operation for StorageAcceptLoss {
    type Output = Vec<String>;
    const DECLARATION: Declaration = Declaration::changes("server", "storage-accept-loss")
        .needs(Needs::Database)
        .control_socket_only();

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let loss = eider_storage::accept_loss(context.storage()).await?;
        Ok(Vec::from_iter(loss))
    }
}

impl Operation for BackupReport {
    type Output = ();
    // Like a backup itself, this must work while the server is stopped and other members are running.
    const DECLARATION: Declaration = Declaration::reads("server", "backup-report")
        .needs(Needs::Database)
        .control_socket_only();

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        if let Some(problem) = &self.problem {
            tracing::error!(problem, "a scheduled backup has failed");
        }
        BackupState::record(context.storage(), Schedule::Job, self.problem.is_some()).await?;
        if let Some(directory) = &self.directory {
            backups::record_directory(context.storage(), directory).await?;
        }
        Ok(())
    }
}
