//! Declares the tables of archives and queued messages, for copying a database and for deleting and exporting personal data.
//!
//! `key` is the number of leading columns that form the primary key.
//!
//! `account` says what becomes of the rows that concern an account when it is removed. They are deleted by the feature itself
//! (`Removed`), by a generated statement (`Deleted`), or by one that runs in steps afterwards (`Swept`). `Kept` rows remain, for
//! the given reason, even if the account is *erased*, which otherwise also deletes what other rows record about it. The rows are
//! selected by a column with the account's id (`Id`, or just the column's name), by a column with its JID (`Address`), or by an
//! SQL condition in which `{jid}` stands for its bare JID (`Where`).
//!
//! `host` says whether an erased host's rows are deleted with its accounts and rooms (`WithOwner`), or remain (`Stays`). `export`
//! says whether `eider export` writes the rows. The constants are reasons: the server's own bookkeeping (`BOOKKEEPING`), other
//! people's data (`OF_OTHERS`), and messages that wait to be sent (`WAITING`).
//!
//! An `owner` is the account or room that has an archive, and a position (`pos`) numbers the rows in that archive.

use super::ColumnType::{Bytes, Integer, Text};
use super::Table;
use crate::owners::Export::{No, Yes};
use crate::owners::OfAccount::{Deleted, Kept, Removed, Swept};
use crate::owners::OfHost::{Stays, WithOwner};
use crate::owners::Rows::{Address, Id, Where};
use crate::owners::{BOOKKEEPING, OF_OTHERS, WAITING};

/// The position at which an owner's history from another server continues.
pub(super) const IMPORTED_OWNER: Table = Table {
    name: "imported_owner",
    key: 1,
    account: &[Swept("owner")],
    host: WithOwner,
    export: No(BOOKKEEPING),
    columns: &[("owner", Integer), ("next_pos", Integer)],
};

/// The ids that imported messages had on the old server.
pub(super) const IMPORTED_ID: Table = Table {
    name: "imported_id",
    key: 2,
    account: &[Swept("owner")],
    host: WithOwner,
    export: No(BOOKKEEPING),
    columns: &[("owner", Integer), ("id", Text), ("pos", Integer)],
};

/// A digest of every imported value that is not a message, and the last run of the import (`pass`) that found it.
pub(super) const IMPORTED_MARK: Table = Table {
    name: "imported_mark",
    key: 2,
    account: &[Swept("owner")],
    host: WithOwner,
    export: No(BOOKKEEPING),
    columns: &[
        ("owner", Integer),
        ("key", Text),
        ("digest", Bytes),
        ("pass", Integer),
    ],
};

/// The state of each archive. New positions are above `pos_floor`, so that those of deleted rows are not reused. `acked_up_to` is
/// the watermark: the position up to which the account's clients have acknowledged everything. `acked_above` has the acknowledged
/// ranges above it. A room has no debts, so a restore raises its watermark to skip the positions that may have been used since.
pub(super) const OWNER: Table = Table {
    name: "archive_owner",
    key: 1,
    account: &[Deleted("owner")],
    host: WithOwner,
    export: No(BOOKKEEPING),
    columns: &[
        ("owner", Integer),
        ("pos_floor", Integer),
        ("acked_up_to", Integer),
        ("acked_above", Bytes),
    ],
};

/// A stanza that several rows of `archive` can share, such as the sender's and the recipient's. `owners` counts these rows.
pub(super) const MESSAGE: Table = Table {
    name: "message",
    key: 1,
    account: &[Kept(
        Where("id IN (SELECT message FROM archive WHERE peer = {jid})"),
        OF_OTHERS,
    )],
    host: WithOwner,
    export: No("exported with the rows of `archive`"),
    columns: &[("id", Integer), ("owners", Integer), ("bytes", Bytes)],
};

/// The messages in each archive. A row refers to a shared `message`, or has its stanza in `own_bytes`. On PostgreSQL, a compact
/// row has compressed `own_bytes`, and only such rows use `unpacked_size` and `words`. The bits of `flags` include 1 (visible to
/// queries), 2 (a delivery debt) and 4 (sent by the owner). `peer` is the other party's bare JID.
pub(super) const ARCHIVE: Table = Table {
    name: "archive",
    key: 2,
    account: &[Removed(Id("owner")), Kept(Address("peer"), OF_OTHERS)],
    host: WithOwner,
    export: Yes,
    columns: &[
        ("owner", Integer),
        ("pos", Integer),
        ("at", Integer),
        ("message", Integer),
        ("flags", Integer),
        ("kind", Integer),
        ("peer", Text),
        ("peer_resource", Text),
        ("own_bytes", Bytes),
        ("unpacked_size", Integer),
        ("words", Text),
    ],
};

/// The stanzas that tombstones have replaced in an account's archive, on hosts that keep them for administrators.
pub(super) const DELETED_TEXT: Table = Table {
    name: "deleted_text",
    key: 2,
    account: &[Removed(Id("account"))],
    host: WithOwner,
    export: No("deleted by a user"),
    columns: &[
        ("account", Integer),
        ("pos", Integer),
        ("bytes", Bytes),
        ("words", Text),
    ],
};

/// The search index of compact rows: hashes of the words in an owner's rows above `after_pos`, up to `last_pos`.
pub(super) const WORDS: Table = Table {
    name: "archive_words",
    key: 2,
    account: &[Swept("owner")],
    host: WithOwner,
    export: No(BOOKKEEPING),
    columns: &[
        ("owner", Integer),
        ("after_pos", Integer),
        ("last_pos", Integer),
        ("hashes", Bytes),
    ],
};

/// The searchable words of a shared message.
pub(super) const TEXT: Table = Table {
    name: "message_text",
    key: 1,
    account: &[Kept(
        Where("message IN (SELECT message FROM archive WHERE peer = {jid})"),
        OF_OTHERS,
    )],
    host: WithOwner,
    export: No(BOOKKEEPING),
    columns: &[("message", Integer), ("content", Text)],
};

/// Short records of sent messages, by which a resend is recognised if the sender has no archive.
pub(super) const RESEND_KEY: Table = Table {
    name: "resend_key",
    key: 3,
    account: &[Removed(Id("account"))],
    host: WithOwner,
    export: No(BOOKKEEPING),
    columns: &[("account", Integer), ("at", Integer), ("key", Bytes)],
};

/// Messages from the local `host` that the remote `domain` has not confirmed yet. No column names the sender's account, so the
/// condition in `account` selects all rows of the account's host.
pub(super) const OUTBOX: Table = Table {
    name: "outbox",
    key: 1,
    account: &[Kept(Where("{jid} LIKE '%@' || host"), WAITING)],
    host: Stays(WAITING),
    export: No(WAITING),
    columns: &[
        ("seq", Integer),
        ("host", Text),
        ("domain", Text),
        ("at", Integer),
        ("bytes", Bytes),
    ],
};
