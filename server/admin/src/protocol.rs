//! The protocol of the control socket, between the command line and the server. Each line is one JSON object. A connection
//! carries one [`Request`](crate::operations::Request), followed by replies up to a final `done` or `failed`.

use std::fmt;

use eider_base::errors::storage_error;
use eider_base::trace::TraceEvent;
use eider_core::account::changes;
use eider_maintenance::health::Cause;
use eider_maintenance::ownership;
use eider_xmpp::error::StanzaError;
use serde::{Deserialize, Serialize};

pub use crate::operations::cluster::status::{
    ClusterMember, ClusterStatus, HostTraffic, NameHome, Talker,
};
use crate::operations::sessions::listing::SessionInfo;

/// The longest line either side reads.
pub(crate) const LINE_BYTES: usize = 4 * 1024 * 1024;

/// One line of the server's response.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "reply", rename_all = "kebab-case")]
pub enum Reply {
    /// The request is still running.
    Progress {
        /// The current step, for example a table's name.
        what: String,
        /// How much of it is done.
        done: u64,
        /// The ids of the cluster members that are missing from the result.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        silent: Vec<String>,
    },
    /// A stanza of a traced account.
    Event {
        event: TraceEvent,
    },
    Done {
        /// The result, whose type depends on the request.
        result: serde_json::Value,
    },
    Failed {
        failure: Failure,
    },
}

impl Reply {
    /// The reply that ends a request.
    pub fn end(result: Result<serde_json::Value, Failure>) -> Self {
        match result {
            Ok(result) => Self::Done { result },
            Err(failure) => Self::Failed { failure },
        }
    }
}

/// Kinds of failure; each has its exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FailureKind {
    /// Anything without a kind of its own.
    Failed,
    /// The arguments are invalid.
    Usage,
    /// There is no such account, session, file.
    NotFound,
    /// It exists already.
    Exists,
    /// The server does not run, or does not answer.
    NotRunning,
    /// The configuration has problems.
    Configuration,
    /// The database cannot be used now.
    Database,
    /// A check found problems.
    Findings,
    /// The caller lacks a scope or a host. Members never send this to each other, so older ones need not know it.
    Forbidden,
    /// An HTTP request has no valid token or console session. Members never send this to each other.
    Unauthenticated,
    /// Too many requests are running, or too many from the caller's address have failed. Members never send this to each other.
    Throttled,
    /// The member that ran the request stopped before it replied, so the request may or may not have taken effect.
    OutcomeUnknown,
}

impl FailureKind {
    /// The exit code of the command.
    pub fn exit_code(self) -> u8 {
        match self {
            Self::Failed
            | Self::Forbidden
            | Self::Unauthenticated
            | Self::Throttled
            | Self::OutcomeUnknown => 1,
            Self::Usage => 2,
            Self::NotFound => 3,
            Self::Exists => 4,
            Self::NotRunning => 5,
            Self::Configuration => 6,
            Self::Database => 7,
            Self::Findings => 8,
        }
    }
}

/// Why a request failed, and how to fix it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{what}")]
pub struct Failure {
    pub kind: FailureKind,
    /// What is wrong.
    pub what: String,
    /// A suggested fix, often a command.
    pub hint: Option<String>,
    /// Whether a backup has failed for lack of disk space, so that it may succeed in another directory.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_disk_full: bool,
    /// How a database error is reported to an XMPP client. It stays in this process.
    #[serde(skip)]
    pub stanza_error: Option<Box<StanzaError>>,
    /// Whether the operation was certainly not started. It stays in this process.
    #[serde(skip)]
    pub has_not_run: bool,
}

impl Failure {
    pub fn new(kind: FailureKind, what: impl Into<String>) -> Self {
        Self {
            kind,
            what: what.into(),
            hint: None,
            is_disk_full: false,
            stanza_error: None,
            has_not_run: false,
        }
    }

    /// A failure that is caused by the request's arguments.
    pub fn usage(what: impl Into<String>) -> Self {
        Self::new(FailureKind::Usage, what)
    }

    /// Whether the request may have taken effect despite the failure. An unconfirmed commit is recognised by its text, because it
    /// has the kind `Database`, which version 0.6.0 sends too.
    pub fn is_outcome_unknown(&self) -> bool {
        let lost_commit = eider_storage::Error::Unknown(String::new()).to_string();
        self.kind == FailureKind::OutcomeUnknown
            || (self.kind == FailureKind::Database && self.what.starts_with(&lost_commit))
    }

    /// Marks the failure as one of a request whose operation was not started.
    pub fn before_running(self) -> Self {
        Self {
            has_not_run: true,
            ..self
        }
    }

    pub fn hint(self, hint: impl Into<String>) -> Self {
        Self {
            hint: Some(hint.into()),
            ..self
        }
    }
}

impl From<eider_storage::Error> for Failure {
    fn from(e: eider_storage::Error) -> Self {
        let kind = match e {
            eider_storage::Error::Conflict(_) => FailureKind::Exists,
            _ => FailureKind::Database,
        };
        Self {
            stanza_error: Some(Box::new(storage_error(&e))),
            ..Self::new(kind, e.to_string()).hint("run `eider check` to diagnose the database")
        }
    }
}

impl From<eider_spreadsheet::Error> for Failure {
    fn from(error: eider_spreadsheet::Error) -> Self {
        Self {
            hint: error.hint,
            ..Self::usage(error.what)
        }
    }
}

impl From<ownership::Error> for Failure {
    fn from(error: ownership::Error) -> Self {
        let what = error.to_string();
        match error {
            ownership::Error::NewDatabase(_) => Self::new(FailureKind::Database, what),
            ownership::Error::Undeletable(..) => Self::new(FailureKind::Failed, what),
            ownership::Error::Storage(error) => error.into(),
        }
    }
}

impl From<changes::Error> for Failure {
    fn from(error: changes::Error) -> Self {
        use changes::Error;
        let what = error.to_string();
        match error {
            Error::Exists(jid) => Self::new(FailureKind::Exists, what).hint(format!(
                "to change its password, run: eider user passwd {jid}"
            )),
            Error::Missing(_) => Self::new(FailureKind::NotFound, what).hint("eider user list"),
            Error::HostFull => Self::new(FailureKind::Failed, what)
                .hint("remove an account, or raise the host's max_accounts"),
            Error::Password(_) => Self::new(FailureKind::Usage, what),
            Error::Failed(_) => Self::new(FailureKind::Failed, what),
            Error::Storage(error) => error.into(),
        }
    }
}

/// A password on its way to the server. Never printed or logged.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(transparent)]
pub struct Password(pub String);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(eider_config::secret::HIDDEN)
    }
}

/// The status of a running server.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Status {
    /// Its id in the cluster; `None` on a single server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// `starting`, `ready`, `degraded`, `draining`, `stopped`.
    pub state: String,
    /// The cause, if the state is `degraded`.
    pub reason: Option<String>,
    /// The server's version.
    pub version: String,
    /// Its process.
    pub process_id: u32,
    /// Seconds since its start.
    pub uptime_seconds: u64,
    /// The hosts it serves.
    pub hosts: Vec<String>,
    /// Its listeners, as `c2s *:5222 starttls`.
    pub listeners: Vec<String>,
    /// `sqlite` or `postgres`.
    pub engine: String,
    /// Where its files are, absolute.
    #[schema(value_type = String)]
    pub data_directory: std::path::PathBuf,
    /// Sessions bound.
    pub sessions: u64,
    /// Memory in RAM.
    pub resident_bytes: u64,
    /// Its open file limit; null if there is none, or its version does not report it.
    #[serde(default)]
    pub files_max: Option<u64>,
    /// Levels of its log.
    pub log_levels: String,
    /// Accounts for which wrong passwords come again and again, worst first.
    #[serde(default)]
    pub wrong_passwords: Vec<WrongPasswords>,
    /// Why the database does not work as it should. `reason` has the details.
    #[serde(default)]
    pub database_problem: Option<Cause>,
    /// Why the cluster could not recover by itself now, although `cluster.auto_recover` is set.
    #[serde(default)]
    pub recovery_problem: Option<String>,
    /// Why the configured read replica is not used.
    #[serde(default)]
    pub replica_problem: Option<String>,
    /// The edits of its configuration file that are not in effect.
    #[serde(default)]
    pub pending_changes: PendingChanges,
}

/// How a server's configuration file differs from the configuration that it runs with.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PendingChanges {
    /// The options that have been edited since the start or the last reload.
    pub reload: Vec<String>,
    /// The options that have been reloaded, but need a restart.
    pub restart: Vec<String>,
    /// Whether the file has become invalid or unreadable.
    pub is_invalid: bool,
}

/// Wrong passwords for one account from one address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct WrongPasswords {
    /// The bare JID that was tried.
    pub account: String,
    /// The IP address, or the /64 network for IPv6.
    pub address: String,
    /// Tries within an hour.
    pub tries: u32,
}

/// One account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct AccountInfo {
    /// Bare JID.
    pub account: String,
    /// Whether it may log in.
    pub enabled: bool,
    /// When it was made: `2026-03-01T12:00:00Z`.
    pub created: String,
    /// When its last session ended; null if none has.
    pub last_seen: Option<String>,
    /// When it last logged in, to within an hour; `None` if no login is recorded.
    pub last_login: Option<String>,
    /// Why it is disabled: `administrator`, `source` or `approval`.
    pub disabled_by: Option<String>,
    /// Who checks its password: `local`, `ldap`, `sql`, `command`, `http` or `oidc`.
    #[serde(default)]
    pub source: String,
    /// `trusted`, `ordinary` or `new`.
    #[serde(default)]
    pub trust: String,
    /// Whom it may talk to: `everyone`, `host`, `server`, or domains separated by commas.
    #[serde(default)]
    pub talks_to: String,
    /// Whether it has no contact policy of its own, so that `talks_to` is that of its groups or host.
    #[serde(default)]
    pub talks_to_is_default: bool,
    /// Its display name.
    pub name: Option<String>,
    /// Whether it has an avatar.
    #[serde(default)]
    pub has_avatar: bool,
    /// When it last exceeded a limit for strangers.
    pub limited: Option<String>,
    /// Its sessions; empty where no server runs.
    pub sessions: Vec<SessionInfo>,
}

/// A result that is a number.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Count {
    /// The number of things that the operation counted or affected.
    pub count: u64,
}

/// The size of a group of accounts, and its first addresses.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Names {
    /// The number of accounts in the group.
    pub total: u64,
    /// As many of their bare JIDs as were requested.
    pub names: Vec<String>,
}

impl Names {
    /// Counts an account, and keeps its address if there are fewer than `limit`.
    pub fn add(&mut self, name: String, limit: u32) {
        if self.total < u64::from(limit) {
            self.names.push(name);
        }
        self.total += 1;
    }
}

/// Levels of the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Levels {
    /// As `info, eider::stream=debug`.
    pub levels: String,
}

/// What a reload changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Reloaded {
    /// The changed options that took effect at once.
    pub applied: Vec<String>,
    /// The changed options that need a restart.
    pub restart: Vec<String>,
    /// The credentials that have changed since the start. They are used at the latest when the old ones are refused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reread: Vec<String>,
    /// Warnings that do not invalidate the configuration, such as an unreadable certificate.
    #[serde(default)]
    pub findings: Vec<String>,
    /// The configuration file that the server read, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The deletions that wait for a confirmation, if the changed options cause any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<String>,
    /// A line for each declared account, group, room or token that is not applied.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub declared: Vec<String>,
}

/// One table of the database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Table {
    /// Its name.
    pub table: String,
    /// Its rows.
    pub rows: u64,
    /// A checksum of its rows, which is the same for SQLite and PostgreSQL.
    pub checksum: u64,
    /// What a copy left out because its target cannot take it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
}

/// The tables of a backup, a restore or a copy, as read back from the result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Tables {
    /// All tables.
    pub tables: Vec<Table>,
    /// Rows of all tables.
    pub rows: u64,
    /// The damage that is recorded for the source of a backup, which may therefore lack rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub damage: Option<String>,
}

impl From<Vec<eider_storage::TableCount>> for Tables {
    fn from(counts: Vec<eider_storage::TableCount>) -> Self {
        let rows = counts.iter().map(|t| t.rows).sum();
        let tables = counts.into_iter();
        let tables = tables
            .map(|t| Table {
                table: t.table,
                rows: t.rows,
                checksum: t.checksum,
                left_out: t.left_out,
            })
            .collect();
        Self {
            tables,
            rows,
            damage: None,
        }
    }
}

/// The database's state and settings, for `eider check`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct DatabaseInfo {
    /// `sqlite` or `postgres`.
    pub engine: String,
    /// The engine's version.
    pub version: String,
    /// Its encoding of text.
    pub encoding: String,
    /// The newest migration that has run.
    pub schema_version: i64,
    /// The newest migration this program knows.
    pub schema_expected: i64,
    /// Settings that decide about durability, each as its name and value.
    #[schema(value_type = Vec<Vec<String>>)]
    pub durability: Vec<(String, String)>,
    /// Whether what is acknowledged survives a crash of the machine.
    pub durable: bool,
    /// Whether commits survive the loss of the primary.
    pub survives_primary: bool,
    /// Whether it takes no writes.
    pub read_only: bool,
    /// The engine's limit on connections.
    pub connections_max: Option<u32>,
    /// Connections that others have open now.
    #[serde(default)]
    pub connections_others: u32,
    /// Connections all pools may open.
    pub connections_wanted: u32,
    /// The database role as which the server connects.
    #[serde(default)]
    pub role: String,
    /// Bytes on disk.
    pub size_bytes: u64,
    /// The time of one round trip, in microseconds.
    pub latency_us: u64,
    /// Why the configured read replica is not used.
    #[serde(default)]
    pub replica_problem: Option<String>,
    /// What the engine itself finds wrong: problem, effect, remedy.
    #[schema(value_type = Vec<Vec<String>>)]
    pub findings: Vec<(String, String, String)>,
    /// Problems with database rights that do not keep the server from working: problem, effect, remedy.
    #[serde(default)]
    #[schema(value_type = Vec<Vec<String>>)]
    pub warnings: Vec<(String, String, String)>,
}

impl From<eider_storage::Description> for DatabaseInfo {
    fn from(d: eider_storage::Description) -> Self {
        let texts = |f: eider_storage::Finding| (f.problem, f.effect, f.remedy);
        let findings = d.findings.into_iter().map(texts).collect();
        let warnings = d.warnings.into_iter().map(texts).collect();
        Self {
            engine: d.engine.to_owned(),
            version: d.version,
            encoding: d.encoding,
            schema_version: d.schema_version,
            schema_expected: d.schema_expected,
            durability: d.durability,
            durable: d.durable,
            survives_primary: d.survives_primary,
            read_only: d.read_only,
            connections_max: d.connections_max,
            connections_others: d.connections_others,
            connections_wanted: d.connections_wanted,
            role: d.role,
            size_bytes: d.size_bytes,
            latency_us: d.latency_us,
            replica_problem: d.replica_problem,
            warnings,
            findings,
        }
    }
}

/// Converts the result of a request to its type.
///
/// # Errors
/// If it has another type.
pub fn parse_reply<T: serde::de::DeserializeOwned>(value: serde_json::Value) -> Result<T, Failure> {
    serde_json::from_value(value).map_err(|e| {
        Failure::new(
            FailureKind::Failed,
            format!("cannot parse the server's reply: {e}"),
        )
        .hint("check that this binary has the same version as the running server")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member_record::MemberDetails;

    #[test]
    fn progress_names_silent_members_and_stays_readable_for_older_ones() {
        let older = r#"{"reply":"progress","what":"w","done":1}"#;
        let reply: Reply = serde_json::from_str(older).unwrap();
        assert_eq!(serde_json::to_string(&reply).unwrap(), older);
        let newer = r#"{"reply":"progress","what":"w","done":1,"silent":["ab"]}"#;
        let reply: Reply = serde_json::from_str(newer).unwrap();
        assert!(matches!(reply, Reply::Progress { silent, .. } if silent == ["ab"]));
    }

    #[test]
    fn the_cluster_of_an_older_member_is_understood() {
        let older =
            r#"{"member":"1","address":"a:1","zone":"","role":"voter","up":true,"behind":0}"#;
        let older: ClusterMember = serde_json::from_str(older).unwrap();
        assert_eq!((older.behind, &older.about), (Some(0), &None));
        let about = MemberDetails {
            version: "0.1.0".to_owned(),
            ..MemberDetails::default()
        };
        let newer = ClusterMember {
            about: Some(about),
            ..older
        };
        let json = serde_json::to_value(&newer).unwrap();
        assert_eq!(json["version"], "0.1.0");
        assert_eq!(
            serde_json::from_value::<ClusterMember>(json).unwrap(),
            newer
        );
    }
}
