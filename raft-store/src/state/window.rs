//! A sliding window over the recent proposal results of one incarnation. A proposal that is resent gets its earlier result
//! instead of being applied twice.
//!
//! A result takes 16 bytes per write, because a conflict stores only the key's revision. The caller reads the value
//! from the local state, which has that revision or a later one.

use super::hash::Item;
use crate::codec::{self, Reader, Writer};
use crate::ids::{Incarnation, MemberId, Revision};
use crate::limits::Limits;
use std::collections::VecDeque;
use std::sync::Arc;

/// The maximum size of an encoded result. The largest is a batch in which every write conflicts.
pub(crate) const OUTCOME_BYTES: usize = 16 * 1024;

/// The result of one write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WriteOutcome {
    /// Applied at this revision. Deleting a missing key changes nothing and returns the store's current revision.
    Written(Revision),
    /// The condition failed. Contains the key's revision, if it exists.
    Conflict(Option<Revision>),
    Refused(WriteRefusal),
}

/// Why a write was rejected.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WriteRefusal {
    /// The key is empty or longer than `key_bytes`.
    KeyBytes,
    /// The value is longer than `value_bytes`.
    ValueBytes,
    /// The store would exceed `store_bytes`.
    StoreBytes,
    /// The requested owner is not a live incarnation.
    OwnerDead,
}

/// The result of a proposal, as stored in the window.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Outcome {
    Write(WriteOutcome),
    Batch(Arc<[WriteOutcome]>),
    /// A no-op was applied under this id first, so the original proposal never was and never will be.
    Nop,
    /// A batch over `batch_writes` or `batch_bytes`: none of it was applied.
    TooLarge,
}

/// The result of looking up a sequence number in the window.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Known<'a> {
    New,
    Stored(&'a Outcome),
    /// Below the window: it will not be applied now, but whether it was applied earlier is no longer known.
    Stale,
}

/// The window of one live incarnation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Window {
    member: MemberId,
    /// The lowest sequence that may still have, or get, a result.
    floor: u64,
    /// Indexed by sequence number minus `floor`.
    results: VecDeque<Option<Outcome>>,
    /// The total number of writes in `results`.
    writes: usize,
    /// The sum of the hashes of all results. Each hash covers the incarnation, which is why the methods take it as an argument.
    hash_sum: u128,
}

impl Window {
    pub(crate) fn new(member: MemberId, floor: u64) -> Self {
        let results = VecDeque::new();
        Self {
            member,
            floor,
            results,
            writes: 0,
            hash_sum: 0,
        }
    }

    /// The member that the incarnation belongs to.
    pub fn member(&self) -> MemberId {
        self.member
    }

    /// The lowest sequence that is not stale.
    pub fn floor(&self) -> u64 {
        self.floor
    }

    /// The stored result for `sequence`. Used to answer waiters whose entries arrived in a snapshot.
    pub fn result(&self, sequence: u64) -> Option<&Outcome> {
        let at = usize::try_from(sequence.checked_sub(self.floor)?).ok()?;
        self.results.get(at)?.as_ref()
    }

    pub(crate) fn known(&self, sequence: u64) -> Known<'_> {
        if sequence < self.floor {
            return Known::Stale;
        }
        self.result(sequence).map_or(Known::New, Known::Stored)
    }

    /// Drops the results below `lowest`.
    pub(crate) fn raise(&mut self, incarnation: Incarnation, lowest: u64) {
        if lowest <= self.floor {
            return;
        }
        let drop_count = usize::try_from(lowest - self.floor).unwrap_or(usize::MAX);
        let drop_count = drop_count.min(self.results.len());
        for (at, outcome) in self.results.drain(..drop_count).enumerate() {
            if let Some(outcome) = outcome {
                let hash = result_hash(incarnation, self.floor + at as u64, &outcome);
                self.hash_sum = self.hash_sum.wrapping_sub(hash);
                self.writes -= outcome.writes();
            }
        }
        self.floor = lowest;
    }

    /// Stores the result of a [`Known::New`] sequence. Above `window_results` or `window_writes`, the results with the
    /// lowest sequences are dropped, possibly including this one.
    pub(crate) fn insert(
        &mut self,
        incarnation: Incarnation,
        sequence: u64,
        outcome: Outcome,
        limits: &Limits,
    ) {
        let results = limits.window_results as u64;
        self.raise(incarnation, sequence.saturating_sub(results - 1));
        let at = (sequence - self.floor) as usize;
        if self.results.len() <= at {
            self.results.resize(at + 1, None);
        }
        let hash = result_hash(incarnation, sequence, &outcome);
        self.hash_sum = self.hash_sum.wrapping_add(hash);
        self.writes += outcome.writes();
        self.results[at] = Some(outcome);
        while self.writes > limits.window_writes {
            self.raise(incarnation, self.floor + 1);
        }
    }

    /// The total number of writes in the stored results.
    pub(crate) fn writes(&self) -> usize {
        self.writes
    }

    /// Sequences that have a result, in order.
    pub(crate) fn results(&self) -> impl Iterator<Item = (u64, &Outcome)> {
        let numbered = self.results.iter().enumerate();
        numbered.filter_map(|(at, outcome)| Some((self.floor + at as u64, outcome.as_ref()?)))
    }

    /// This window's contribution to the state hash.
    pub(crate) fn hash(&self, incarnation: Incarnation) -> u128 {
        let head = Item::new(b'w').number(incarnation.0).number(self.member.0);
        head.number(self.floor).hash().wrapping_add(self.hash_sum)
    }
}

fn result_hash(incarnation: Incarnation, sequence: u64, outcome: &Outcome) -> u128 {
    let mut bytes = Writer::new(OUTCOME_BYTES);
    outcome.encode(&mut bytes);
    let bytes = bytes
        .finish("result")
        .expect("a batch has at most 512 writes");
    let item = Item::new(b'r').number(incarnation.0).number(sequence);
    item.bytes(&bytes).hash()
}

impl Outcome {
    /// The number of writes in this result, never more than in its proposal.
    pub(crate) fn writes(&self) -> usize {
        match self {
            Self::Write(_) => 1,
            Self::Batch(outcomes) => outcomes.len(),
            Self::Nop | Self::TooLarge => 0,
        }
    }

    pub(crate) fn encode(&self, to: &mut Writer) {
        match self {
            Self::Nop => to.u8(0),
            Self::TooLarge => to.u8(1),
            Self::Write(outcome) => {
                to.u8(2);
                outcome.encode(to);
            }
            Self::Batch(outcomes) => {
                to.u8(3);
                to.varint(outcomes.len() as u64);
                outcomes.iter().for_each(|outcome| outcome.encode(to));
            }
        }
    }

    pub(crate) fn decode(from: &mut Reader<'_>) -> Result<Self, codec::Error> {
        let what = "outcome";
        Ok(match from.u8(what)? {
            0 => Self::Nop,
            1 => Self::TooLarge,
            2 => Self::Write(WriteOutcome::decode(from)?),
            3 => {
                let count = from.count(Limits::format_1().batch_writes, 1, what)?;
                let outcomes = (0..count).map(|_| WriteOutcome::decode(from));
                Self::Batch(outcomes.collect::<Result<_, _>>()?)
            }
            other => {
                let value = u64::from(other);
                return Err(codec::Error::Unknown { what, value });
            }
        })
    }
}

impl WriteOutcome {
    fn encode(self, to: &mut Writer) {
        match self {
            Self::Written(revision) => {
                to.u8(0);
                to.varint(revision.0);
            }
            Self::Conflict(None) => to.u8(1),
            Self::Conflict(Some(revision)) => {
                to.u8(2);
                to.varint(revision.0);
            }
            Self::Refused(WriteRefusal::KeyBytes) => to.u8(3),
            Self::Refused(WriteRefusal::ValueBytes) => to.u8(4),
            Self::Refused(WriteRefusal::StoreBytes) => to.u8(5),
            Self::Refused(WriteRefusal::OwnerDead) => to.u8(6),
        }
    }

    fn decode(from: &mut Reader<'_>) -> Result<Self, codec::Error> {
        let what = "outcome of a write";
        Ok(match from.u8(what)? {
            0 => Self::Written(Revision(from.varint(what)?)),
            1 => Self::Conflict(None),
            2 => Self::Conflict(Some(Revision(from.varint(what)?))),
            3 => Self::Refused(WriteRefusal::KeyBytes),
            4 => Self::Refused(WriteRefusal::ValueBytes),
            5 => Self::Refused(WriteRefusal::StoreBytes),
            6 => Self::Refused(WriteRefusal::OwnerDead),
            other => {
                let value = u64::from(other);
                return Err(codec::Error::Unknown { what, value });
            }
        })
    }
}

#[cfg(test)]
mod tests;
