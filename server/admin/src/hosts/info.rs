//! The results of the `host-*` operations.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::check::FindingInfo;

/// Where a host is defined.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum HostSource {
    /// In the configuration file. Commands cannot change it.
    File,
    /// In the database, by `eider host add`.
    Database,
}

/// Whether a host is served.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum HostState {
    /// It is served.
    Served,
    /// It is not served, because its stored options are invalid or conflict with the configuration file.
    Invalid,
    /// It is not served, and its data is kept.
    Removed,
    /// It is not served, and part of its data has been erased.
    Erasing,
    /// Nothing of it is left.
    Erased,
}

impl HostSource {
    /// The word for it, as in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::File => "file",
            Self::Database => "database",
        }
    }
}

impl HostState {
    /// The word for it, as in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Served => "served",
            Self::Invalid => "invalid",
            Self::Removed => "removed",
            Self::Erasing => "erasing",
            Self::Erased => "erased",
        }
    }
}

/// A host in a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HostInfo {
    /// Its domain.
    pub host: String,
    /// Where it is defined.
    pub source: HostSource,
    /// Whether it is served.
    pub state: HostState,
    /// Why its stored options are not in effect, if they are not.
    pub problem: Option<String>,
}

impl HostInfo {
    pub(super) fn stored(name: &str, state: HostState) -> Self {
        Self {
            host: name.to_owned(),
            source: HostSource::Database,
            state,
            problem: None,
        }
    }
}

/// A host with its options and usage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HostDetails {
    /// Its name and state.
    pub info: HostInfo,
    /// Every option by its dotted key, for example `rooms.occupants`, including defaults. Unset options are null.
    pub options: BTreeMap<String, Value>,
    /// The keys of the options that differ from their defaults.
    pub changed: Vec<String>,
    /// The number of its accounts, unless the usage was left out.
    pub accounts: Option<u64>,
    /// The total size of its uploaded files, unless the usage was left out.
    pub upload_bytes: Option<u64>,
    /// What it lacks, if a check was requested.
    pub findings: Vec<FindingInfo>,
}

/// The result of a change, which has been stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HostChanged {
    /// The host after the change.
    pub info: HostInfo,
    /// The ids of the cluster members that have applied the change. Empty on a single server.
    pub members: Vec<String>,
    /// The ids of the members that are down or have not confirmed it. They apply it when they start or next read the database.
    pub pending_members: Vec<String>,
    /// What a new host lacks: DNS records and certificates.
    pub findings: Vec<FindingInfo>,
}
