//! Operations that tell whether the database and its backups can be trusted.

use super::{Context, Declaration, Entry, Needs, Operation};
use crate::monitoring::backups::BackupState;
use crate::protocol::{Failure, Reply, Tables};

pub(super) const OPERATIONS: &[Entry] =
    &[Entry::of::<DatabaseVerify>(), Entry::of::<BackupReport>()];

inputs! {
    /// Reads all data, and reports its progress. Success ends the report of damage.
    pub struct DatabaseVerify {}

    /// Records the outcome of a scheduled backup, for the alerts.
    pub struct BackupReport {
        /// Why it has failed; absent if it has succeeded.
        pub problem: Option<String>,
    }
}

impl Operation for DatabaseVerify {
    type Output = Tables;
    const DECLARATION: Declaration = Declaration::reads("server", "database-verify")
        .needs(Needs::Database)
        .control_socket_only();

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let progress = |table: &str, rows: u64| {
            // Progress that the caller is too slow to read is left out.
            let _ = context.replies.try_send(Reply::Progress {
                what: table.to_owned(),
                done: rows,
                silent: Vec::new(),
            });
        };
        let counts = context.storage().verify(&progress).await?;
        tracing::info!("the database was verified");
        Ok(Tables::from(counts))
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
        Ok(BackupState::record(context.storage(), self.problem.is_some()).await?)
    }
}
