//! The operations with which `eider import` stores what it has read. They can be repeated without storing anything twice.
//!
//! The audit log has one entry for a run. An entry for each batch or file would push all others out of it.

use std::time::{Duration, Instant};

use eider_core::peers::FeatureLevel;
use eider_import::record::{HeldName, Kind, Record, Upload};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Context, Declaration, Entry, Needs, Operation, Placement};
use crate::groups::other_rooms;
use crate::migration::import;
use crate::protocol::{Failure, FailureKind};

/// How long an import waits for the members' feature level, which a cluster learns only after it has started.
const LEVEL_TIMEOUT: Duration = Duration::from_secs(5);
const LEVEL_POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<ImportStart>(),
    Entry::of::<ImportBatch>(),
    Entry::of::<ImportFile>(),
    Entry::of::<ImportCompare>(),
    Entry::of::<ImportOwners>(),
    Entry::of::<ImportHeldNames>(),
    Entry::of::<ImportGroupMarked>(),
    Entry::of::<ImportGroupMark>(),
    Entry::of::<ImportDirectoryGroup>(),
    Entry::of::<ImportInheritedPolicy>(),
];

inputs! {
    /// Records the start of an import in the audit log.
    pub struct ImportStart {
        /// The paths of the data, separated by commas.
        pub path: String,
        /// The only host that is imported; by default, all that the data has.
        pub host: Option<String>,
        /// Whether accounts and rooms that were removed are imported again.
        pub recreate: bool,
        /// The hosts of which the data has accounts.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub hosts: Vec<String>,
    }

    /// Stores records of one account or room from another server.
    pub struct ImportBatch {
        /// The bare JID of the account or room.
        pub owner: String,
        /// Whether it is a room.
        pub is_room: bool,
        /// A number that is the same for all batches of one run of the command, and differs between runs.
        pub pass: i64,
        /// The records in the order of their kinds, and messages in the order of their times.
        #[schema(value_type = Vec<Object>)]
        pub records: Vec<Record>,
        /// Whether this pass has now sent all of the owner's records. Those that only earlier passes had are then removed.
        pub last: bool,
        /// The kinds that `last` does not remove, because this pass may not have all of them.
        #[schema(value_type = Vec<String>)]
        pub keep: Vec<Kind>,
        /// Whether to create the owner even if it was imported before and has been removed since.
        pub recreate: bool,
    }

    /// Stores a file that an imported account had uploaded to another server.
    pub struct ImportFile {
        /// The account's bare JID.
        pub owner: String,
        /// The file, with its absolute path on the server's machine.
        #[schema(value_type = Object)]
        pub upload: Upload,
    }

    /// Returns what a dry run needs to list the removals from one account or room. It writes nothing.
    pub struct ImportCompare {
        /// The bare JID of the account or room.
        pub owner: String,
        /// Whether it is a room.
        pub is_room: bool,
        /// The records whose keys are returned.
        #[schema(value_type = Vec<Object>)]
        pub records: Vec<Record>,
        /// If set, a page of the removable values after this key is returned.
        pub after: Option<String>,
    }

    /// Lists a page of the accounts or rooms from earlier imports, which a pass ends if the old server no longer has them.
    pub struct ImportOwners {
        /// A host or a group chat service.
        pub domain: String,
        /// Whether it is a group chat service.
        pub is_room: bool,
        /// The `next` of the previous page.
        pub after: Option<String>,
    }

    /// Holds the names of accounts and rooms that were removed on another server.
    pub struct ImportHeldNames {
        /// A host or a group chat service.
        pub domain: String,
        /// The names.
        #[schema(value_type = Vec<Object>)]
        pub records: Vec<HeldName>,
        /// Whether to hold them even if they were imported before and have been released since.
        pub recreate: bool,
    }

    /// Returns those of these entries that an earlier import has put into a shared group.
    pub struct ImportGroupMarked {
        /// The group's host.
        pub host: String,
        /// The group's name.
        pub name: String,
        /// Texts that stand for the group itself, its members and its viewers.
        pub entries: Vec<String>,
    }

    /// Records what an import has put into a shared group, or taken out of it.
    pub struct ImportGroupMark {
        /// The group's host.
        pub host: String,
        /// The group's name.
        pub name: String,
        /// The entries that the old server has.
        pub set: Vec<String>,
        /// The entries that the import has removed.
        pub clear: Vec<String>,
        /// The group's room on the old server, if it was imported. The members in `set` lose it when they leave the group.
        pub room: Option<String>,
    }

    /// Creates a directory's group without members, unless it exists. Returns whether it was created.
    pub struct ImportDirectoryGroup {
        /// The group's host.
        pub host: String,
        /// The group's name.
        pub name: String,
        /// The permanent id of its entry in the directory.
        pub entry_id: Option<String>,
    }

    /// Makes an account inherit its imported contact policy, if the defaults give the same. Returns whether it stays its own.
    pub struct ImportInheritedPolicy {
        /// The account's bare JID.
        pub owner: String,
    }
}

impl Operation for ImportStart {
    type Output = ();
    const DECLARATION: Declaration = Declaration::changes("server", "import-start")
        .needs(Needs::NewOrExistingDatabase)
        .control_socket_only();
    concerns!(host);
    audit!(path, host, recreate);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let accounts = context.accounts();
        let is_upgraded = || accounts.sessions.peers.all_support(FeatureLevel::V0_7);
        require_upgrade(is_upgraded, LEVEL_TIMEOUT).await?;
        Ok(import::note_hosts(context.storage(), &self.hosts).await?)
    }
}

/// Each account and room is stored by its home, and an older member would drop privacy settings that it does not know.
async fn require_upgrade(
    is_upgraded: impl Fn() -> bool + Send,
    timeout: Duration,
) -> Result<(), Failure> {
    let deadline = Instant::now() + timeout;
    while !is_upgraded() {
        if Instant::now() >= deadline {
            let what = "cannot import while a member may run an older version, which would lose privacy settings";
            let hint = "upgrade and start all members of the cluster, and run the command again";
            return Err(Failure::new(FailureKind::Failed, what).hint(hint));
        }
        tokio::time::sleep(LEVEL_POLL_INTERVAL).await;
    }
    Ok(())
}

impl Operation for ImportBatch {
    type Output = ImportOutcome;
    const DECLARATION: Declaration = Declaration::changes("server", "import-batch")
        .unaudited()
        .on(Placement::Home)
        .needs(Needs::NewOrExistingDatabase)
        .control_socket_only();
    concerns!(owner);

    fn audit(&self) -> Value {
        json!({ "owner": self.owner, "records": self.records.len() })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        import::batch(context, self).await
    }
}

impl Operation for ImportFile {
    type Output = ImportOutcome;
    const DECLARATION: Declaration = Declaration::changes("server", "import-file")
        .unaudited()
        .needs(Needs::Database)
        .control_socket_only();
    concerns!(owner);

    fn audit(&self) -> Value {
        json!({ "owner": self.owner, "bytes": self.upload.size })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        import::file(context, self).await
    }
}

impl Operation for ImportCompare {
    type Output = ImportComparison;
    const DECLARATION: Declaration = Declaration::reads("server", "import-compare")
        .needs(Needs::Database)
        .control_socket_only();
    concerns!(owner);
    audit!(owner);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        import::compare(context, self).await
    }
}

impl Operation for ImportOwners {
    type Output = ImportedOwners;
    const DECLARATION: Declaration = Declaration::reads("server", "import-owners")
        .needs(Needs::Database)
        .control_socket_only();
    concerns!(domain);
    audit!(domain);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        import::imported_owners(context, self).await
    }
}

impl Operation for ImportHeldNames {
    type Output = ImportOutcome;
    const DECLARATION: Declaration = Declaration::changes("server", "import-held-names")
        .unaudited()
        .needs(Needs::Database)
        .control_socket_only();
    concerns!(domain);
    audit!(domain);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        import::held_names(context, self).await
    }
}

impl Operation for ImportGroupMarked {
    type Output = Vec<String>;
    const DECLARATION: Declaration = Declaration::reads("server", "import-group-marked")
        .needs(Needs::Database)
        .control_socket_only();
    concerns!(host);
    audit!(host, name);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        Ok(import::group_marks::get(context.storage(), self).await?)
    }
}

impl Operation for ImportGroupMark {
    type Output = ();
    const DECLARATION: Declaration = Declaration::changes("server", "import-group-mark")
        .unaudited()
        .needs(Needs::Database)
        .control_socket_only();
    concerns!(host);
    audit!(host, name);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let running = context.commands.live.as_ref().map(|live| &*live.groups);
        other_rooms::record_imported_room(context.storage(), running, &self).await?;
        Ok(import::group_marks::put(context.storage(), self).await?)
    }
}

impl Operation for ImportDirectoryGroup {
    type Output = bool;
    const DECLARATION: Declaration = Declaration::changes("server", "import-directory-group")
        .unaudited()
        .on(Placement::Keeper)
        .needs(Needs::Database)
        .control_socket_only();
    concerns!(host);
    audit!(host, name);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        import::policies::directory_group(context, self).await
    }
}

impl Operation for ImportInheritedPolicy {
    type Output = bool;
    const DECLARATION: Declaration = Declaration::changes("server", "import-inherited-policy")
        .unaudited()
        .on(Placement::Home)
        .needs(Needs::Database)
        .control_socket_only();
    concerns!(owner);
    audit!(owner);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        Ok(import::policies::release(context, &self.owner).await?)
    }
}

/// The answer to [`ImportOwners`].
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ImportedOwners {
    /// Their localparts.
    pub names: Vec<String>,
    /// The `after` of the next page, if there may be one.
    pub next: Option<String>,
}

/// The answer to [`ImportCompare`].
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ImportComparison {
    /// The keys of the values in the request's records.
    pub found: Vec<String>,
    /// The values from earlier imports that have not been changed on Eider.
    pub removable: Vec<ImportedValue>,
    /// The `after` of the next page, if there may be one.
    pub next: Option<String>,
}

/// A value that an earlier import has stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ImportedValue {
    /// It identifies the value among those of its owner.
    pub key: String,
    /// Its row in the report.
    #[schema(value_type = String)]
    pub kind: Kind,
    /// Its description, for example "contact anna@example.org".
    pub label: String,
}

/// What became of the records of a request. Those that are neither stored nor skipped had been imported before.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ImportOutcome {
    /// The indexes of the records that were stored now.
    pub stored: Vec<u32>,
    /// The number of values that were removed because the old server no longer has them.
    pub removed: u32,
    /// The first 100 of the removed values.
    #[serde(default)]
    pub removals: Vec<ImportedValue>,
    /// The number of values that only `keep` has saved from removal.
    #[serde(default)]
    pub kept: u32,
    /// The records that were not stored.
    pub skipped: Vec<ImportSkip>,
    /// The records that were stored with a change.
    pub notes: Vec<ImportSkip>,
    /// The local addresses that have got rights, but have no account. Their names are closed to registration.
    #[serde(default)]
    pub awaited: Vec<String>,
    /// The reason why nothing of this owner can be imported.
    pub refused: Option<String>,
}

/// A record that was skipped or changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ImportSkip {
    /// Its index in the request.
    pub index: u32,
    /// Why.
    pub reason: String,
}

/// The entry that stands for a group's member in [`ImportGroupMark`].
pub fn member_entry(jid: &str) -> String {
    format!("member {jid}")
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    #[tokio::test]
    async fn an_import_waits_for_the_feature_level_and_refuses_an_older_one() {
        assert!(require_upgrade(|| false, Duration::ZERO).await.is_err());

        let is_known = AtomicBool::new(false);
        let from_second_call = || is_known.swap(true, Ordering::Relaxed);
        assert!(
            require_upgrade(from_second_call, LEVEL_TIMEOUT)
                .await
                .is_ok()
        );
    }
}
