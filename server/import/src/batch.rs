//! What `eider import` and the server exchange.

use serde::{Deserialize, Serialize};

use crate::record::{Kind, Owner, Record};

/// A batch ends with the record that takes it over this size, because it shares channels with chat.
pub const BATCH_BYTES: usize = 256 * 1024;

/// Records of one owner, which are stored together with the new checkpoint.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Batch {
    /// Prepared by RFC 7622.
    pub owner: Owner,
    /// The checkpoint that must be stored now; `None` for an owner that does not exist yet. This keeps a repeated or
    /// concurrent batch from being stored twice.
    pub expected: Option<String>,
    /// The server stores this text without reading it.
    pub checkpoint: String,
    /// The kinds whose earlier records are removed first, because they have changed on the old server.
    pub replace: Vec<Kind>,
    /// In the order of [`Kind`]; messages in the order of their times. An owner's first batch starts with its account or room.
    pub records: Vec<Record>,
}

/// A record of a batch that the server did not store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refused {
    /// Its index in [`Batch::records`].
    pub index: usize,
    pub reason: String,
}

/// What the server has under an owner's name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    Absent,
    /// It cannot be imported, for this reason. For example, it exists and was not created by an import.
    Taken(String),
    /// With the checkpoint of its last batch.
    Imported(String),
}
