//! Operations on the archive databases of `[[storage.archives]]`.

use eider_storage::{ArchiveDatabaseStatus, ArchiveDatabases, ArchiveFormat};
use serde::{Deserialize, Serialize};

use super::{Context, Declaration, Entry, Needs, Operation};
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<ArchiveDbList>(),
    Entry::of::<ArchiveDbDrain>(),
    Entry::of::<ArchiveDbResume>(),
    Entry::of::<ArchiveDbAcceptLoss>(),
];

inputs! {
    /// Lists the archive databases with their state and progress.
    pub struct ArchiveDbList {}

    /// Empties an archive database in the background. Its messages move to the others, or to the main database if all are drained.
    pub struct ArchiveDbDrain {
        /// Its name in `storage.archives`.
        pub name: String,
    }

    /// Stops draining an archive database, so that it receives messages again.
    pub struct ArchiveDbResume {
        /// Its name in `storage.archives`.
        pub name: String,
    }

    /// Gives up the messages that an archive database has lost, so that the remaining ones can be read, moved and backed up.
    pub struct ArchiveDbAcceptLoss {
        /// Its name in `storage.archives`.
        pub name: String,
    }
}

/// The archive databases.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ArchiveDbs {
    /// Those that are configured or still hold messages.
    pub databases: Vec<ArchiveDb>,
}

/// One archive database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ArchiveDb {
    /// Its name in `storage.archives`.
    pub name: String,
    /// `active`, `draining`, or `drained` when it can be removed.
    pub state: String,
    /// Why some or all of its messages cannot be read, or why no more can be moved to it.
    pub problem: Option<String>,
    /// The number of accounts and rooms with messages in it.
    pub archives: u64,
    /// How many of them are being moved now.
    pub moving: u64,
    /// How many of them wait for `storage.move_grace_hours`, or for a retry.
    pub waiting: u64,
    /// Its size on disk, if it answers.
    pub size_bytes: Option<u64>,
    /// Whether it stores compressed blocks.
    #[serde(default)]
    pub compressed: bool,
}

/// The result of accepting a loss.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct LossAccepted {
    /// The number of accounts and rooms that have lost messages.
    pub archives: u64,
}

impl From<ArchiveDatabaseStatus> for ArchiveDb {
    fn from(status: ArchiveDatabaseStatus) -> Self {
        let state = match (status.is_draining, status.is_used) {
            (false, _) => "active",
            (true, true) => "draining",
            (true, false) => "drained",
        };
        Self {
            name: status.name,
            state: state.to_owned(),
            problem: status.problem,
            archives: status.owners,
            moving: status.moving,
            waiting: status.waiting,
            size_bytes: status.size_bytes,
            compressed: status.format == ArchiveFormat::Blocks,
        }
    }
}

pub(super) fn unknown(name: &str) -> Failure {
    Failure::new(
        FailureKind::NotFound,
        format!("there is no archive database \"{name}\""),
    )
    .hint("eider archive-db list")
}

pub(super) fn databases<'a>(
    context: &'a Context,
    name: &str,
) -> Result<&'a ArchiveDatabases, Failure> {
    context
        .storage()
        .archive_databases()
        .ok_or_else(|| unknown(name))
}

async fn set_draining(
    context: &Context,
    name: &str,
    is_draining: bool,
) -> Result<ArchiveDbs, Failure> {
    if !databases(context, name)?
        .set_draining(name, is_draining)
        .await?
    {
        return Err(unknown(name));
    }
    list(context).await
}

async fn list(context: &Context) -> Result<ArchiveDbs, Failure> {
    let all = match context.storage().archive_databases() {
        Some(databases) => databases.list().await?,
        None => Vec::new(),
    };
    Ok(ArchiveDbs {
        databases: all.into_iter().map(ArchiveDb::from).collect(),
    })
}

impl Operation for ArchiveDbList {
    type Output = ArchiveDbs;
    const DECLARATION: Declaration =
        Declaration::reads("server", "archive-db-list").needs(Needs::Database);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        list(context).await
    }
}

impl Operation for ArchiveDbDrain {
    type Output = ArchiveDbs;
    const DECLARATION: Declaration = Declaration::changes("server", "archive-db-drain")
        .needs(Needs::Database)
        .title("Drain archive database")
        .success("Its messages are being moved out.");
    audit!(name);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        set_draining(context, &self.name, true).await
    }
}

impl Operation for ArchiveDbResume {
    type Output = ArchiveDbs;
    const DECLARATION: Declaration = Declaration::changes("server", "archive-db-resume")
        .needs(Needs::Database)
        .title("Resume archive database")
        .success("It receives messages again.");
    audit!(name);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        set_draining(context, &self.name, false).await
    }
}

impl Operation for ArchiveDbAcceptLoss {
    type Output = LossAccepted;
    const DECLARATION: Declaration = Declaration::changes("server", "archive-db-accept-loss")
        .needs(Needs::Database)
        .control_socket_only();
    audit!(name);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let archives = databases(context, &self.name)?
            .accept_loss(&self.name)
            .await?;
        Ok(LossAccepted {
            archives: archives.ok_or_else(|| unknown(&self.name))?,
        })
    }
}
