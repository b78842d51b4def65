//! The pubsub tables.
//!
//! Each declaration lists a table's columns, of which the first `key` form the primary key, and says whose data the table holds.
//! Except in `pubsub_node`, where it is the name, the column `node` has a node's id. A node's `service` is the domain of a pubsub
//! service, or an account's bare JID for PEP.
//!
//! `account` selects the rows that concern an account, either by a column with its JID (`Address`) or by a condition (`Where`).
//! `Removed` rows are deleted when the account is removed. `Kept` rows outlast even its erasure, for the given reason. `host`
//! says what happens when a host is erased: `WithOwner` rows are deleted with the host's accounts and nodes, and `Matching` rows
//! by the given condition. `export` says whether `eider export` writes the account's rows, and if not, why.
//!
//! In SQL, `{jid}` stands for the account, `{host}` for an erased host, and `{find}` for the function that locates a substring.

use super::ColumnType::{Bytes, Integer, Text};
use super::Table;
use crate::owners::Export::{No, Yes};
use crate::owners::OfAccount::{Kept, Removed};
use crate::owners::OfHost::{Matching, WithOwner};
use crate::owners::Rows::{Address, Where};
use crate::owners::{BOOKKEEPING, NOT_PERSONAL, OF_OTHERS, WAITING};

/// The rows of the deleted nodes of a host's pubsub service. Deleting a node changes its `service`, for example from
/// `pubsub.example.org` to `pubsub.example.org/ID`. A service with an `@` is an account's PEP service, and is left out.
const OF_DELETED_NODES: &str = "node IN (SELECT g.node FROM pubsub_gone g JOIN pubsub_node n ON n.id = g.node
    WHERE {find}(service, '@') = 0 AND substr(service, {find}(service, '.') + 1) = {host} || '/' || n.id)";

/// `item_seq` is the counter that gives the node's items and events their `seq`.
pub(super) const NODE: Table = Table {
    name: "pubsub_node",
    key: 1,
    account: &[Removed(Address("service"))],
    host: WithOwner,
    export: Yes,
    columns: &[
        ("id", Integer),
        ("service", Text),
        ("node", Text),
        ("config", Bytes),
        ("version", Integer),
        ("created_at", Integer),
        ("item_seq", Integer),
    ],
};

/// The collection node that a node belongs to.
pub(super) const CHILD: Table = Table {
    name: "pubsub_child",
    key: 1,
    account: &[],
    host: WithOwner,
    export: No(NOT_PERSONAL),
    columns: &[("node", Integer), ("collection", Integer)],
};

/// The creator of a node, in a service whose nodes have different owners.
pub(super) const MAKER: Table = Table {
    name: "pubsub_maker",
    key: 1,
    account: &[Removed(Address("maker"))],
    host: WithOwner,
    export: No(BOOKKEEPING),
    columns: &[("node", Integer), ("maker", Text), ("service", Text)],
};

pub(super) const ITEM: Table = Table {
    name: "pubsub_item",
    key: 2,
    account: &[
        Removed(Where(
            "node IN (SELECT id FROM pubsub_node WHERE service = {jid})",
        )),
        Kept(Address("publisher"), OF_OTHERS),
    ],
    host: WithOwner,
    export: Yes,
    columns: &[
        ("node", Integer),
        ("id", Text),
        ("seq", Integer),
        ("publisher", Text),
        ("payload", Bytes),
        ("at", Integer),
    ],
};

/// `since` is the node's `item_seq` at the time of subscribing. The subscriber gets only later events.
pub(super) const SUBSCRIPTION: Table = Table {
    name: "pubsub_subscription",
    key: 3,
    account: &[Removed(Address("jid"))],
    host: WithOwner,
    export: No("belongs to the node"),
    columns: &[
        ("node", Integer),
        ("jid", Text),
        ("subid", Text),
        ("state", Text),
        ("options", Bytes),
        ("since", Integer),
        ("ends_at", Integer),
    ],
};

pub(super) const AFFILIATION: Table = Table {
    name: "pubsub_affiliation",
    key: 2,
    account: &[Removed(Address("jid"))],
    host: WithOwner,
    export: No("belongs to the node"),
    columns: &[
        ("node", Integer),
        ("jid", Text),
        ("state", Text),
        ("options", Bytes),
    ],
};

/// Notifications that wait to be sent to a node's subscribers. `told` records how far sending has got.
pub(super) const EVENT: Table = Table {
    name: "pubsub_event",
    key: 2,
    account: &[Kept(
        Where("node IN (SELECT node FROM pubsub_item WHERE publisher = {jid})"),
        WAITING,
    )],
    host: Matching(OF_DELETED_NODES),
    export: No(WAITING),
    columns: &[
        ("node", Integer),
        ("seq", Integer),
        ("message", Bytes),
        ("told", Text),
    ],
};

/// Deleted nodes. Their rows are removed in steps, once their events have been sent.
pub(super) const GONE: Table = Table {
    name: "pubsub_gone",
    key: 1,
    account: &[],
    host: WithOwner,
    export: No(NOT_PERSONAL),
    columns: &[("node", Integer)],
};

/// Nodes whose items expire after `seconds`, according to this `version` of the node's configuration.
pub(super) const EXPIRY: Table = Table {
    name: "pubsub_expiry",
    key: 1,
    account: &[],
    host: WithOwner,
    export: No(NOT_PERSONAL),
    columns: &[
        ("node", Integer),
        ("seconds", Integer),
        ("version", Integer),
    ],
};
