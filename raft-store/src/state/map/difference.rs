//! Computes the changes between two maps, which are reported to watchers when a snapshot replaces the state.

use super::super::record::Record;
use super::{Chunk, Iter, Map};
use bytes::Bytes;
use std::cmp::Ordering;
use std::sync::Arc;

/// One key that differs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Change {
    /// The key is new or was overwritten.
    Put(Record),
    /// The key is no longer there.
    Removed(Bytes),
}

/// The changes that turn `old` into `new`, in key order, or `None` if there are more than `limit`. Equal chunks that start at the
/// same key are detected by pointer or by hash, and skipped.
pub fn difference(old: &Map, new: &Map, limit: usize) -> Option<Vec<Change>> {
    let (mut before, mut after) = (old.iter(), new.iter());
    let mut changes = Vec::new();
    loop {
        if before.skip_same_branch(&mut after) || skip_equal(&mut before, &mut after) {
            continue;
        }
        let change = match (before.peek(), after.peek()) {
            (None, None) => return Some(changes),
            (old_item, new_item) => step(&mut before, &mut after, old_item, new_item),
        };
        if let Some(change) = change {
            if changes.len() == limit {
                return None;
            }
            changes.push(change);
        }
    }
}

fn skip_equal(before: &mut Iter<'_>, after: &mut Iter<'_>) -> bool {
    let equal = match (before.chunk_at_start(), after.chunk_at_start()) {
        (Some(old_item), Some(new_item)) => {
            Arc::ptr_eq(old_item, new_item) || is_equal(old_item, new_item)
        }
        _ => false,
    };
    if equal {
        before.skip_chunk();
        after.skip_chunk();
    }
    equal
}

fn is_equal(old_item: &Chunk, new_item: &Chunk) -> bool {
    old_item.hash == new_item.hash
        && old_item.payload_bytes == new_item.payload_bytes
        && old_item.records.len() == new_item.records.len()
        && old_item.first_key() == new_item.first_key()
        && old_item.last_key() == new_item.last_key()
}

/// Advances the iterator with the lower key, or both if the keys are equal.
fn step(
    before: &mut Iter<'_>,
    after: &mut Iter<'_>,
    old_item: Option<&Record>,
    new_item: Option<&Record>,
) -> Option<Change> {
    let order = match (old_item, new_item) {
        (Some(old_item), Some(new_item)) => old_item.key().cmp(new_item.key()),
        (Some(_), None) => Ordering::Less,
        _ => Ordering::Greater,
    };
    if order.is_le() {
        before.next();
    }
    if order.is_ge() {
        after.next();
    }
    match (order, old_item, new_item) {
        (Ordering::Less, Some(old_item), _) => Some(Change::Removed(old_item.parts().0)),
        (Ordering::Equal, Some(old_item), Some(new_item))
            if old_item.is_same(new_item) || old_item == new_item =>
        {
            None
        }
        (_, _, new_item) => new_item.cloned().map(Change::Put),
    }
}
