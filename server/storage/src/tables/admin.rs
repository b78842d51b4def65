//! Declares the tables that administrators use: their columns, and whose data they hold. The first `key` columns form the primary
//! key.
//!
//! `account` lists the rows that concern an account, where `Address` names a column with its JID. `Removed` rows are deleted when
//! the account is removed. `Kept` rows outlast even its *erasure*, which otherwise also deletes what other rows record about it.
//! The reason is given with them: `EVIDENCE` is kept for its retention period, and `WAITING` rows have yet to be sent. An empty
//! list means that the table holds no personal data.
//!
//! `host` says what an erasure of a host does. Its rows are found by the host's name in a `Column`, are deleted `ByCode` in the
//! named file, or stay for the given reason. `Nothing` means that no row belongs to a host.
//!
//! `export` says whether `eider export` writes an account's rows and, if not, why.

use super::ColumnType::{Bytes, Integer, Text};
use super::Table;
use crate::owners::Export::{No, Yes};
use crate::owners::OfAccount::{Erased, InCode, Kept, Removed};
use crate::owners::OfHost::{ByCode, Column, Matching, Nothing, Stays, WithOwner};
use crate::owners::Rows::{Address, Id, Where};
use crate::owners::{EVIDENCE, FOR_ADMINISTRATORS, NOT_PERSONAL, WAITING};

/// `id` is the hash of the token's secret. An empty `hosts` means all hosts. A removal keeps the rows, with a prefix
/// in `created_by`. An erasure deletes them, because the name of a token may be that of its creator.
pub(super) const API_TOKEN: Table = Table {
    name: "api_token",
    key: 1,
    account: &[
        Removed(Address("created_by")),
        Erased(Where(
            "name IN (WITH RECURSIVE family (name) AS (
                 SELECT name FROM api_token WHERE created_by = 'removed account ' || {jid}
                 UNION SELECT t.name FROM api_token t JOIN family f ON t.created_by = 'token ' || f.name)
             SELECT name FROM family)",
        )),
    ],
    host: ByCode("admin/src/hosts/erase.rs"),
    export: No(FOR_ADMINISTRATORS),
    columns: &[
        ("id", Text),
        ("name", Text),
        ("scopes", Text),
        ("hosts", Text),
        ("created_by", Text),
        ("created_at", Integer),
        ("expires_at", Integer),
        ("can_pause", Integer),
        ("masked_hosts", Text),
        ("masked_expires_at", Integer),
    ],
};

/// When something that a restore must not give back last changed. Subjects name accounts by id, and only remote users by address.
pub(super) const REVOCATION: Table = Table {
    name: "revocation",
    key: 1,
    account: &[],
    host: Stays("a restore would bring the host's accounts back"),
    export: No(NOT_PERSONAL),
    columns: &[("subject", Text), ("at", Integer)],
};

/// Console sessions that were logged out before their expiry.
pub(super) const CONSOLE_LOGOUT: Table = Table {
    name: "console_logout",
    key: 1,
    account: &[],
    host: Nothing,
    export: No(NOT_PERSONAL),
    columns: &[("session", Text), ("expires_at", Integer)],
};

pub(super) const AUDIT_ENTRY: Table = Table {
    name: "audit_entry",
    key: 1,
    account: &[Kept(Address("caller"), EVIDENCE)],
    host: Stays(EVIDENCE),
    export: No(FOR_ADMINISTRATORS),
    columns: &[
        ("id", Text),
        ("at", Integer),
        ("host", Text),
        ("caller", Text),
        ("front_end", Text),
        ("address", Text),
        ("operation", Text),
        ("arguments", Text),
        ("outcome", Text),
        ("detail", Text),
    ],
};

/// HTTP API requests with an `Idempotency-Key`. `caller` is the id of an API token, `id` and `request` are keyed hashes, and
/// `response` is encrypted.
pub(super) const IDEMPOTENCY_KEY: Table = Table {
    name: "idempotency_key",
    key: 2,
    account: &[],
    host: Nothing,
    export: No(NOT_PERSONAL),
    columns: &[
        ("caller", Text),
        ("id", Bytes),
        ("request", Bytes),
        ("started_at", Integer),
        ("response", Bytes),
    ],
};

/// `consent` has the bits 1 (may be forwarded to the origin) and 2 (to third parties). A `received` report is from a remote
/// server, and has the messages that came with it in `evidence`, which an erasure of the reported account clears.
pub(super) const ABUSE_REPORT: Table = Table {
    name: "abuse_report",
    key: 1,
    account: &[
        Kept(Address("reporter"), EVIDENCE),
        Kept(Address("reported"), EVIDENCE),
        InCode("storage/src/erasures.rs"),
    ],
    host: Column("host"),
    export: No(FOR_ADMINISTRATORS),
    columns: &[
        ("id", Text),
        ("host", Text),
        ("at", Integer),
        ("reporter", Text),
        ("reported", Text),
        ("reason", Text),
        ("content", Text),
        ("messages", Text),
        ("consent", Integer),
        ("received", Integer),
        ("evidence", Text),
        ("forwarded_at", Integer),
        ("closed_at", Integer),
    ],
};

pub(super) const REPORTED_MESSAGE: Table = Table {
    name: "reported_message",
    key: 2,
    account: &[Erased(Address("writer"))],
    host: Matching("host = {host} OR substr(writer, {find}(writer, '@') + 1) = {host}"),
    export: No(FOR_ADMINISTRATORS),
    columns: &[
        ("report", Text),
        ("stanza_id", Text),
        ("host", Text),
        ("writer", Text),
        ("at", Integer),
        ("in_room", Integer),
        ("stanza", Text),
    ],
};

/// Transfers through the SOCKS5 proxy. `bytes` were relayed, and `charged` bytes are reserved from the quotas.
pub(super) const TRANSFER: Table = Table {
    name: "transfer",
    key: 1,
    account: &[Kept(Address("account"), EVIDENCE)],
    host: Column("host"),
    export: No(FOR_ADMINISTRATORS),
    columns: &[
        ("id", Text),
        ("host", Text),
        ("account", Text),
        ("peer", Text),
        ("month", Integer),
        ("started_at", Integer),
        ("updated_at", Integer),
        ("bytes", Integer),
        ("charged", Integer),
        ("outcome", Text),
    ],
};

/// Monthly quota counters. `name` is an account's JID, a host, or empty for the whole server.
pub(super) const TRANSFER_USAGE: Table = Table {
    name: "transfer_usage",
    key: 2,
    account: &[Kept(Address("name"), EVIDENCE)],
    host: Column("host"),
    export: No(FOR_ADMINISTRATORS),
    columns: &[
        ("month", Integer),
        ("name", Text),
        ("host", Text),
        ("bytes", Integer),
        ("transfers", Integer),
    ],
};

/// An account's own quotas, and its prepaid transfer credit.
pub(super) const ACCOUNT_QUOTA: Table = Table {
    name: "account_quota",
    key: 1,
    account: &[Removed(Id("account"))],
    host: WithOwner,
    export: Yes,
    columns: &[
        ("account", Integer),
        ("upload_bytes", Integer),
        ("transfer_bytes", Integer),
        ("credit_bytes", Integer),
    ],
};

/// The latest changes of each credit.
pub(super) const CREDIT_ENTRY: Table = Table {
    name: "credit_entry",
    key: 2,
    account: &[Removed(Id("account"))],
    host: WithOwner,
    export: Yes,
    columns: &[
        ("account", Integer),
        ("reference", Text),
        ("bytes", Integer),
        ("at", Integer),
    ],
};

/// Events that wait for a webhook. `subject` is the address whose events must stay in order.
pub(super) const HOOK_EVENT: Table = Table {
    name: "hook_event",
    key: 1,
    account: &[Kept(Address("subject"), WAITING)],
    host: ByCode("admin/src/operations/hooks/registry.rs"),
    export: No(WAITING),
    columns: &[
        ("id", Integer),
        ("queue", Text),
        ("at", Integer),
        ("size", Integer),
        ("event", Text),
        ("subject", Text),
        ("body", Bytes),
    ],
};

/// Each member's metrics, for charts. `step` is the resolution in seconds, and `seconds` the duration that a row covers.
pub(super) const METRIC_HISTORY: Table = Table {
    name: "metric_history",
    key: 3,
    account: &[],
    host: Nothing,
    export: No(NOT_PERSONAL),
    columns: &[
        ("step", Integer),
        ("at", Integer),
        ("member", Text),
        ("seconds", Integer),
        ("content", Text),
    ],
};
