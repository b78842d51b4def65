//! The key with which a run announces its planned stop. The leader then moves that member's vote to one that stays.
//!
//! The key must outlast the run, so it has no owner, and its value names the run. Later announcements delete outdated keys.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::entry::{Action, Expect, Write};
use crate::ids::{Incarnation, MemberId};
use crate::raft::core::Core;
use crate::transport::registry::RESERVED_PREFIX;

/// The most keys that one announcement checks for deletion.
const SWEPT_MAX: usize = 32;

fn prefix() -> Vec<u8> {
    [RESERVED_PREFIX, b"stopping/".as_slice()].concat()
}

fn key(member: MemberId) -> Vec<u8> {
    [prefix(), member.to_string().into_bytes()].concat()
}

/// The writes that announce the stop of this member's run, and delete the announcements of removed members.
pub(crate) fn announcement(core: &Core, run: Incarnation) -> Vec<Write> {
    let write = |key, action| Write {
        key,
        expect: Expect::Any,
        action,
    };
    let value = Bytes::copy_from_slice(&run.0.to_be_bytes());
    let mut writes = vec![write(
        key(core.member()).into(),
        Action::Put { value, owner: None },
    )];
    let stored = core
        .machine()
        .read()
        .map(|state| state.scan(&prefix(), None, SWEPT_MAX));
    let rows = core.machine().members();
    for item in stored.into_iter().flatten() {
        if !rows.iter().any(|(id, _)| item.key == key(id)) {
            writes.push(write(item.key, Action::Delete));
        }
    }
    writes
}

/// The members whose latest run has announced its stop, including those that have exited since.
pub(crate) fn announced(core: &Core) -> BTreeSet<MemberId> {
    let rows = core.machine().members();
    let Some(state) = core.machine().read() else {
        return BTreeSet::new();
    };
    let stopping = rows.iter().filter(|(id, row)| {
        let found = state.get(&key(*id));
        found.is_some_and(|found| found.value[..] == row.incarnation.0.to_be_bytes())
    });
    stopping.map(|(id, _)| id).collect()
}
