//! Describes every table for backups, copies and checks: its columns and their types, which are the same on both engines.

mod admin;
mod archive;
mod list;
mod pubsub;
mod rooms;

pub use self::list::TABLES;
use crate::Error;
use crate::owners::{Export, OfAccount, OfHost};

/// How a column's values are typed. Integers of every width are `Integer`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ColumnType {
    Integer,
    Text,
    Bytes,
}

/// A table's name, owners and columns. [`TABLES`] lists each table before those that refer to it.
#[derive(Debug)]
pub struct Table {
    pub name: &'static str,
    /// The primary key's columns come first.
    pub(crate) columns: &'static [(&'static str, ColumnType)],
    /// How many columns make the primary key.
    pub(crate) key: usize,
    /// The rows that concern an account, and what becomes of them. Empty if the table holds no personal data.
    pub account: &'static [OfAccount],
    pub host: OfHost,
    pub export: Export,
}

/// A column value in a form that both engines can read and write. Cells sort as both engines sort keys.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cell {
    Null,
    Integer(i64),
    Text(String),
    Bytes(Vec<u8>),
}

/// The maximum number of rows that are read or written at once.
pub(crate) const BATCH_ROWS: usize = 2000;

/// The size at which a batch ends, because stanzas may be large. The last row may exceed it.
pub(crate) const BATCH_BYTES: usize = 8 << 20;

/// The maximum total size of the client-chosen texts in one key. A PostgreSQL index entry holds at most 2704 bytes. SQLite has
/// the same limit, so that its data can be copied to PostgreSQL.
pub(crate) const KEY_BYTES_MAX: usize = 2600;

/// Returns `TooLong` if these texts together do not fit into an index entry.
pub(crate) fn check_key(what: &'static str, texts: &[&str]) -> Result<(), Error> {
    match texts.iter().map(|text| text.len()).sum::<usize>() {
        0..=KEY_BYTES_MAX => Ok(()),
        _ => Err(Error::TooLong(what)),
    }
}

/// The tables whose ids come from a sequence, and are never reused.
pub(crate) const SEQUENCES: [&str; 3] = ["account", "pubsub_node", "room"];

pub(crate) fn names(table: &Table) -> String {
    table
        .columns
        .iter()
        .map(|(name, _)| *name)
        .collect::<Vec<_>>()
        .join(", ")
}

/// Columns that migrations added: the table, the column, and the SQL value to read from an older schema instead.
const ADDED_COLUMNS: &[(&str, &str, &str)] = &[
    ("abuse_report", "consent", "0"),
    ("abuse_report", "received", "0"),
    ("abuse_report", "evidence", "''"),
    ("abuse_report", "forwarded_at", "NULL"),
    ("abuse_report", "closed_at", "NULL"),
    ("account", "source", "0"),
    ("account", "subject", "NULL"),
    ("account", "new_since", "NULL"),
    ("account", "contact_policy", "NULL"),
    ("account", "last_login", "NULL"),
    ("account", "limited_at", "NULL"),
    ("account", "device_passwords", "''"),
    ("account", "oidc_grant", "''"),
    ("account", "privacy_lists", "NULL"),
    ("account", "missing_keys", "0"),
    ("account", "source_admin", "0"),
    ("account", "policy_exempt", "0"),
    ("account", "source_password_at", "NULL"),
    ("account", "logins_ended_at", "NULL"),
    ("account", "retired_credentials", "NULL"),
    ("account", "absent_since", "NULL"),
    ("api_token", "can_pause", "0"),
    ("api_token", "masked_hosts", "NULL"),
    ("api_token", "masked_expires_at", "NULL"),
    ("archive", "unpacked_size", "NULL"),
    ("archive", "words", "NULL"),
    ("client", "password_tag", "NULL"),
    ("profile", "name_key", "NULL"),
    ("profile", "picture_url", "NULL"),
    ("pubsub_subscription", "since", "0"),
    ("pubsub_subscription", "ends_at", "NULL"),
    ("room_affiliation", "since", "0"),
    ("room_affiliation", "nodes", "NULL"),
    ("room_affiliation", "subscribed_after", "0"),
    ("room_affiliation", "delivered", "0"),
    ("room_occupant", "arrival", "0"),
    ("room_occupant", "known_below", "1"),
    ("roster", "shared", "NULL"),
    ("shared_group", "entry_id", "NULL"),
    ("shared_group", "contact_policy", "NULL"),
    ("shared_group", "permanent_id", "NULL"),
    ("invitation", "extra_uses", "0"),
    ("invitation", "note", "NULL"),
    ("invitation", "created_by", "NULL"),
    ("invitation", "creator_account", "NULL"),
    ("invitation", "creator_token", "NULL"),
    ("invitation", "room", "NULL"),
    ("invitation", "was_inviters", "0"),
    ("upload", "former_owner", "NULL"),
    ("upload", "is_interrupted", "0"),
];

/// The SELECT list for a table that has only the given columns, as in an older schema. `bytes` is the engine's binary type.
pub(crate) fn select_list(table: &Table, existing: &[String], bytes: &str) -> String {
    let column = |(name, kind): &(&str, ColumnType)| {
        let mut added = ADDED_COLUMNS.iter();
        let added = added.find(|(of, column, _)| of == &table.name && column == name);
        match added {
            Some((.., fallback)) if !existing.iter().any(|one| one == name) => match kind {
                ColumnType::Bytes => format!("CAST({fallback} AS {bytes}) AS {name}"),
                _ => format!("{fallback} AS {name}"),
            },
            _ => (*name).to_owned(),
        }
    };
    let columns: Vec<String> = table.columns.iter().map(column).collect();
    columns.join(", ")
}

/// The columns of a table's primary key.
pub(crate) fn key_names(table: &Table) -> String {
    table
        .columns
        .iter()
        .take(table.key)
        .map(|(name, _)| *name)
        .collect::<Vec<_>>()
        .join(", ")
}

/// Whether PostgreSQL may reject this row, because it has an overlong key from an older version, or a NUL in a text.
pub(crate) fn may_be_rejected(table: &Table, row: &[Cell]) -> bool {
    // The first three columns of `pubsub_node` are its id, service and name. The last two have an index of their own.
    let indexed = if table.name == "pubsub_node" {
        3
    } else {
        table.key
    };
    let texts = |cells: &[Cell]| -> usize {
        let text = |cell: &Cell| match cell {
            Cell::Text(text) => text.len(),
            _ => 0,
        };
        cells.iter().map(text).sum()
    };
    let nul = |cell: &Cell| matches!(cell, Cell::Text(text) if text.contains('\0'));
    texts(&row[..indexed]) > KEY_BYTES_MAX || row.iter().any(nul)
}

/// The total size of a row's text and binary values.
pub(crate) fn row_bytes(cells: &[Cell]) -> usize {
    let size = |cell: &Cell| match cell {
        Cell::Null | Cell::Integer(_) => 0,
        Cell::Text(text) => text.len(),
        Cell::Bytes(bytes) => bytes.len(),
    };
    cells.iter().map(size).sum()
}

/// A digest of a row that is the same on both engines. Their sum is a checksum of a table, independent of the row order.
pub(crate) fn row_digest(cells: &[Cell]) -> u64 {
    // FNV-1a detects accidental differences, but is not cryptographic.
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    let mut add = |bytes: &[u8]| {
        for byte in bytes {
            hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
    };
    // Each cell starts with a tag for its type, and a text or binary value with its length, so that cell boundaries count.
    for cell in cells {
        match cell {
            Cell::Null => add(&[0]),
            Cell::Integer(value) => {
                add(&[1]);
                add(&value.to_be_bytes());
            }
            Cell::Text(value) => {
                add(&[2]);
                add(&(value.len() as u64).to_be_bytes());
                add(value.as_bytes());
            }
            Cell::Bytes(value) => {
                add(&[3]);
                add(&(value.len() as u64).to_be_bytes());
                add(value);
            }
        }
    }
    hash
}
