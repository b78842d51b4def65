//! The tables of group chats.
//!
//! `Removed` rows are deleted when an account is removed, and `Erased` rows only when it is erased; `Kept` rows stay even then,
//! and `InCode` names the file that edits them. In SQL, `{jid}` stands for the account, `{host}` for an erased host, and `{find}`
//! for the function that locates a substring.

use super::ColumnType::{Bytes, Integer, Text};
use super::Table;
use crate::owners::Export::{No, Yes};
use crate::owners::OfAccount::{Erased, InCode, Kept, Removed};
use crate::owners::OfHost::{Matching, WithOwner};
use crate::owners::Rows::{Address, Where};
use crate::owners::{BOOKKEEPING, FOR_THIS_SERVER, OF_OTHERS};

pub(super) const ROOM: Table = Table {
    name: "room",
    key: 1,
    account: &[Kept(
        Where("id IN (SELECT room FROM room_affiliation WHERE jid = {jid})"),
        OF_OTHERS,
    )],
    host: WithOwner,
    export: Yes,
    columns: &[
        ("id", Integer),
        ("service", Text),
        ("name", Text),
        ("config", Bytes),
        ("subject", Bytes),
        ("public", Integer),
        ("persistent", Integer),
        ("created_at", Integer),
        ("vcard", Text),
    ],
};

pub(super) const AFFILIATION: Table = Table {
    name: "room_affiliation",
    key: 2,
    account: &[Removed(Address("jid"))],
    host: WithOwner,
    export: Yes,
    columns: &[
        ("room", Integer),
        ("jid", Text),
        ("affiliation", Text),
        ("nick", Text),
        ("reason", Text),
        ("hats", Text),
        ("since", Integer),
        ("nodes", Integer),
        ("subscribed_after", Integer),
        ("delivered", Integer),
    ],
};

pub(super) const OCCUPANT: Table = Table {
    name: "room_occupant",
    key: 2,
    account: &[Erased(Address("jid"))],
    host: WithOwner,
    export: No(FOR_THIS_SERVER),
    columns: &[
        ("room", Integer),
        ("jid", Text),
        ("nick", Text),
        ("role", Text),
        ("presence", Bytes),
        ("heard", Integer),
        ("live", Integer),
        ("arrival", Integer),
        ("known_below", Integer),
    ],
};

pub(super) const DESTROYED: Table = Table {
    name: "destroyed_room",
    key: 1,
    account: &[],
    host: Matching("substr(service, {find}(service, '.') + 1) = {host}"),
    export: No(BOOKKEEPING),
    columns: &[("room", Text), ("service", Text), ("until", Integer)],
};

pub(super) const GONE: Table = Table {
    name: "room_gone",
    key: 2,
    account: &[InCode("storage/src/erasures.rs")],
    host: Matching("substr(service, {find}(service, '.') + 1) = {host}"),
    export: No(BOOKKEEPING),
    columns: &[
        ("service", Text),
        ("name", Text),
        ("until", Integer),
        ("address", Text),
        ("reason", Text),
    ],
};
