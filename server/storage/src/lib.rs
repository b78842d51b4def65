//! Eider's database access: one trait per topic, implemented for SQLite and PostgreSQL.
//!
//! A plain query is written once, as the body of its method in the trait (see `sql.rs`). The other methods are in `sqlite/` and
//! `postgres/`.
//!
//! [`open`] returns an `Arc<dyn Storage>`, which combines the topic traits. Every method name starts with its topic. Each call
//! returns within the configured timeout (4 s by default), apart from a limited wait for a connection, so a database that hangs
//! causes an error.
//!
//! JIDs are passed as prepared strings (RFC 7622): this crate compares them byte by byte and does not depend on XMPP.

mod access;
mod account_status;
mod account_table;
mod accounts;
mod ageing;
mod archive;
mod audit;
mod backup_file;
mod batches;
mod captchas;
mod cause;
mod clients;
mod clock_steps;
mod codec;
mod commit_outcomes;
mod config;
mod conversations;
mod copy;
mod damage;
mod deleted_messages;
mod destroyed_rooms;
mod device_passwords;
pub mod disk;
mod dsn;
mod erasures;
mod error;
mod folding;
mod group_states;
mod groups;
mod heads;
mod hooks;
mod idempotency;
pub mod identity;
mod imports;
mod invitations;
mod maintenance;
mod metric_history;
mod missing_keys;
pub mod networks;
mod outbox;
pub mod owners;
mod packing;
mod password;
mod postgres;
mod preferences;
mod profiles;
mod progress;
mod pubsub;
mod pubsub_collections;
mod pubsub_events;
mod pubsub_last_items;
mod push;
mod quotas;
mod reports;
mod revocations;
mod rooms;
mod roster;
mod schema_version;
mod search;
mod sessions;
mod sourced_accounts;
mod sql;
mod sqlite;
mod stored_hosts;
mod strangers;
mod tables;
mod transfers;
mod turn_time;
mod uploads;
mod user_search;
mod values;
mod waiting_requests;
mod words;

use std::sync::Arc;

use futures_util::future::BoxFuture;

pub use access::{AdminAccess, ApiToken, Creator};
pub use account_status::{
    AccountFilter, AccountOrigin, AccountSource, AccountStatus, ContactPolicy, DisabledBy, NamedBy,
    OwnPassword, StatusUpdate, Trust, chosen_name_key,
};
pub use account_table::{AccountRow, AccountTable};
pub use accounts::{
    AccountSummary, Accounts, Credentials, HOST_ACCOUNTS, LastActivity, LoginRecord, ScramKeys,
};
pub use ageing::{Aged, Ageing};
pub use archive::{
    Archive, ArchiveFilter, ArchiveMetadata, ArchivePage, ArchiveRetention, ArchivedRow, Commit,
    CommitError, DEBT_SCAN_ROWS_MAX, DebtCleanup, DebtPage, DebtTotal, DebtTotals, Direction,
    MessageKind, NewMessage, OwnerRow, PageRequest, PosRange, Position, RecentRange, ResendKey,
    Retained, RowFlags, SentPage, SentRow, Tombstone, Unknown, Watermark, WordPage, WordRange,
};
pub use audit::{Audit, AuditEntry, AuditShare};
pub use backup_file::{
    BackupFile, backup_meta, backup_unopened, backup_uploads, open_uncached, outdated_schema,
};
pub use batches::{Batches, ListVersions};
pub use captchas::Captchas;
pub use cause::Cause;
pub use clients::{ClientLogout, ClientRecord, Clients};
pub use codec::short_digest;
pub use config::{Config, PostgresConfig, SqliteConfig, Synchronous};
pub use conversations::{
    ArchiveHead, Conversations, ItemsStamp, KnownItem, StampedMemberships, Window,
};
pub use copy::{check_restorable, copy, restore};
pub use deleted_messages::{DeletedChat, DeletedMatches, DeletedMessages};
pub use destroyed_rooms::{DestroyedRooms, OldBookmark};
pub use device_passwords::DevicePassword;
pub use dsn::Dsn;
pub use erasures::Erasures;
pub use error::Error;
pub use folding::{fold, name_spellings};
pub use group_states::{GroupState, GroupStates};
pub use groups::{ChannelNewcomer, GroupPerson, GroupProgress, Groups, SharedGroup};
pub use hooks::{CompleteEvents, HookBacklog, HookCursor, HookEvent, HookEventHead, HookEvents};
pub use idempotency::{Attempt, EarlierAttempt, Idempotency};
pub use identity::Location;
pub use imports::{ImportMark, ImportPlace, Imports, NO_OWNER};
pub use invitations::{
    InvitationKind, InvitationLimit, InvitationRecord, InvitationTerms, Invitations, KnownLinks,
    PendingContact,
};
pub use maintenance::{
    Description, Finding, IndexSize, Maintenance, MaintenanceLock, Obstacle, PoolState, Progress,
    TableCount,
};
pub use metric_history::{MetricRow, MetricRows};
pub use missing_keys::{MissingKeyCount, MissingKeys};
pub use outbox::{Outbox, OutboxCleared, OutboxMessage, OutboxRow};
pub use packing::stanza_of;
pub use password::Password;
pub use postgres::archive_databases::{
    ArchiveDatabaseStatus, ArchiveDatabases, ArchiveFormat, ArchiveMover, ErasedRooms, MoveStep,
};
pub use postgres::damage::accept_loss;
pub use postgres::members::ownership::{DatabaseIdentity, Ownership, OwningCluster};
pub use postgres::members::{Founded, Members};
pub use postgres::primaries::forget_primaries;
pub use preferences::{ArchiveDefault, ArchivePreferences, BlockList, Preferences, VCard};
pub use profiles::{
    AssignedName, Profile, ProfileSummary, Profiles, StoredName, UnclassifiedName,
    restricted_name_key,
};
pub use progress::PERMILLE;
pub use pubsub::{
    PublishConditions, PublishOutcome, Pubsub, PubsubExtraChanges, PubsubItem, PubsubItemHead,
    PubsubNode, PubsubNotifications, PubsubRelation, PubsubRetention, PubsubStart, Retraction,
};
pub use pubsub_collections::{
    COLLECTION_NODES_MAX, COLLECTIONS_ABOVE_MAX, PubsubCollections, PubsubMove,
};
pub use pubsub_events::{PubsubEvent, PubsubEvents, PubsubPendingNode};
pub use pubsub_last_items::{FirstItem, LAST_ITEMS_PAGE, LastItem, PubsubLastItems};
pub use push::{MarkerKey, Push, PushDue, PushRegistration};
pub use quotas::{
    CREDIT_ENTRIES_MAX, Credit, CreditEntry, OwnQuotas, QuotaKind, Quotas, UNLIMITED_BYTES,
};
pub use reports::{Report, ReportMark, ReportedVersion, Reports};
pub use revocations::{
    Access, AccountAccess, COMPONENTS_KEY, Clearing, DeletedPeers, Devices, HOOKS_KEY, Logout,
    LostDeletion, NAME_SALT_KEY, PubsubDeletion, REVOCATION_OVERLAP, REVOCATION_POLL_INTERVAL,
    Replaced, Revocation, RevocationKind, RevocationPoll, Revocations, Revoked, UNRECORDED,
    VOID_PASSWORD_PREFIX, is_temporary_mark, read_replaced,
};
pub use rooms::{
    MembershipFilter, ROOM_HELD_MICROS, RoomAffiliation, RoomFound, RoomGone, RoomMembership,
    RoomOccupant, RoomRecord, RoomSettings, RoomSubscription, Rooms, RoomsListed,
    UNTIL_NEXT_MESSAGE,
};
pub use roster::{
    Expect, PendingRequest, ROSTER_FULL, Roster, RosterChange, RosterItem, RosterSnapshot,
    SharedContact, Subscription,
};
pub use search::{Search, SearchPage};
pub use sessions::{DeliveryProgress, SavedSession, SavedSessions, SessionRecord, TakenSession};
pub use sourced_accounts::SourceHistory;
pub use sqlite::reserve::release_disk_reserve;
pub use sqlite::salvage::salvage;
pub use stored_hosts::{
    HOST_LIST_ENTRIES_MAX, HOSTS_VERSION_KEY, StoredHost, StoredHostList, StoredHostState,
    StoredHosts,
};
pub use strangers::{StrangerAttempt, StrangerShare, StrangerVerdict, Strangers};
pub use transfers::{
    Allowance, Reservation, Transfer, TransferFilter, TransferQuota, TransferQuotas, Transfers,
};
pub use uploads::{
    HOST_UPLOADS, OldestUploads, Reserved, UPLOAD_SLOT_SECONDS, Upload, UploadLimits,
    UploadPurpose, Uploads,
};
pub use user_search::{SearchEntry, UserSearch};
pub use values::{AccountId, Run, Timestamp};
pub use waiting_requests::{RequestStored, WaitingRequests};
pub use words::is_unspaced;

/// All database operations, behind one handle.
pub trait Storage:
    Accounts
    + AdminAccess
    + Ageing
    + Audit
    + Batches
    + Roster
    + Archive
    + Groups
    + GroupStates
    + UserSearch
    + Captchas
    + Conversations
    + DeletedMessages
    + DestroyedRooms
    + WaitingRequests
    + Erasures
    + HookEvents
    + Idempotency
    + Imports
    + Invitations
    + MetricRows
    + Outbox
    + Preferences
    + Profiles
    + Pubsub
    + PubsubCollections
    + PubsubEvents
    + PubsubLastItems
    + Push
    + Quotas
    + Reports
    + Revocations
    + Rooms
    + SavedSessions
    + StoredHosts
    + Transfers
    + Strangers
    + Uploads
    + Clients
    + SourceHistory
    + Maintenance
    + Send
    + Sync
    + 'static
{
}

impl Storage for sqlite::Sqlite {}
impl Storage for postgres::Postgres {}

/// Whether the database has been created: its file on SQLite, its tables on PostgreSQL. Unlike [`open`], this creates nothing.
///
/// # Errors
/// If the file's directory cannot be read, or PostgreSQL cannot be reached.
pub async fn exists(config: &Config) -> Result<bool, Error> {
    match config {
        Config::Sqlite(config) => config
            .path
            .try_exists()
            .map_err(|error| Error::Unavailable(format!("{}: {error}", config.path.display()))),
        Config::Postgres(config) => {
            let mut pooled = postgres::Postgres::console(config).await?;
            Ok(postgres::migrate::version(&mut pooled).await? > 0)
        }
    }
}

/// The problems of a PostgreSQL database that can be found without opening it, such as missing rights. This creates nothing.
///
/// # Errors
/// If PostgreSQL cannot be reached.
pub fn start_findings(config: &Config) -> BoxFuture<'_, Result<Vec<Finding>, Error>> {
    Box::pin(async move {
        match config {
            Config::Sqlite(_) => Ok(Vec::new()),
            Config::Postgres(config) => postgres::describe::start_findings(config).await,
        }
    })
}

/// Opens the database named by `config`, runs its migrations and starts its writer.
///
/// # Errors
/// [`Error::Unfinished`] if a copy into it was not finished.
pub fn open(config: &Config) -> BoxFuture<'_, Result<Arc<dyn Storage>, Error>> {
    Box::pin(async move {
        let storage: Arc<dyn Storage> = match config {
            Config::Sqlite(config) => Arc::new(sqlite::Sqlite::open(config).await?),
            Config::Postgres(config) => Arc::new(postgres::Postgres::open(config).await?),
        };
        match storage.meta_get(copy::UNFINISHED_KEY).await? {
            None => Ok(storage),
            Some(from) => {
                storage.close().await;
                Err(Error::Unfinished(String::from_utf8_lossy(&from).into()))
            }
        }
    })
}
