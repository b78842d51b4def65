//! Rebuilds the state from a snapshot's items. This file checks their order and decodes them, and `Restore` validates each
//! decoded part and adds it to the state.
//!
//! Each *item* has a tag and content. The tags are numbered from 1 in the order in which they must appear: `HEAD`, `META`,
//! `MEMBER`, `TOMBSTONE`, `WINDOW`, `RESULT`, `CHUNK`, `RECORD`, `ORPHAN`. The first two appear exactly once, and the others any
//! number of times. Two pairs alternate: each `WINDOW` is followed by its `RESULT` items, and each `CHUNK` by its `RECORD` items.
//!
//! An *orphan* is a dead process that still owns keys.
//!
//! The state's map keeps records in *chunks*, which are sorted groups of at most `map::FULL` records. A `CHUNK` item is an
//! ordinary record that also begins a new chunk. Keeping the writer's chunk boundaries lets most chunks of two members be
//! compared by hash.

use super::*;

/// The parts of the state that have been read so far.
#[derive(Default)]
pub(super) struct Parts {
    restore: Option<Restore>,
    meta: Option<Vec<u8>>,
    /// The previous item's rank (see `take`), or 0 before the first item.
    last: u8,
    /// The incarnation of the last `WINDOW` item, to which the following `RESULT` items belong.
    window: Option<Incarnation>,
    /// The records of the current chunk, which `flush` has not added to the state yet.
    records: Vec<Record>,
}

impl Parts {
    /// Adds one item to the state, after checking that the items are in order.
    pub(super) fn take(&mut self, tag: u8, content: &[u8], limits: Limits) -> Result<(), Error> {
        // An item's rank is its tag, except that tags which alternate share one rank. Ranks therefore never decrease.
        let rank = match tag {
            RESULT => WINDOW,
            CHUNK => RECORD,
            other => other,
        };
        let once = matches!(rank, HEAD | META);
        let expected = match self.last {
            0 => rank == HEAD,
            HEAD => rank == META,
            last => rank >= last && !once,
        };
        if !expected {
            return Err(Error::Content("items out of order"));
        }
        self.last = rank;
        if rank == HEAD {
            let head = decode_head(Reader::new(content))?;
            let (found, known) = (head.cluster_format, limits.format_known);
            if found > known {
                return Err(Error::ClusterFormat { found, known });
            }
            self.restore = Some(Restore::new(head, limits));
            return Ok(());
        }
        // The records have ended. Add their last chunk now, because an orphan is accepted only if the state has its keys.
        if rank > RECORD {
            self.flush()?;
        }
        self.part(tag, content)
    }

    /// Decodes any item but the head, and adds it to the state. Fails if bytes of `content` are left over.
    fn part(&mut self, tag: u8, content: &[u8]) -> Result<(), Error> {
        let mut from = Reader::new(content);
        let restore = self.restore.as_mut().ok_or(Error::Content("no head"))?;
        let done = match tag {
            META => {
                // Oversized metadata leaves bytes unread, so `from.finish` below rejects it.
                self.meta = Some(from.take(content.len().min(META_BYTES), "meta")?.to_vec());
                Ok(())
            }
            MEMBER => {
                let id = MemberId(from.u64("member")?);
                let within_limit = content.len() <= MEMBER_BYTES;
                let member = Member::decode(&mut from)?;
                if within_limit {
                    restore.member(id, member)
                } else {
                    Err("a member over its limit")
                }
            }
            TOMBSTONE => restore.tombstone(MemberId(from.u64("tombstone")?)),
            WINDOW => {
                let incarnation = entry::incarnation(&mut from, "incarnation of a window")?;
                self.window = Some(incarnation);
                let member = MemberId(from.u64("member of a window")?);
                restore.window(incarnation, member, from.u64("floor of a window")?)
            }
            RESULT => {
                let window = self.window.ok_or(Error::Content("a result of no window"))?;
                let sequence = from.u64("sequence of a result")?;
                let within_limit = content.len() <= OUTCOME_BYTES;
                let outcome = Outcome::decode(&mut from)?;
                if within_limit {
                    restore.result(window, sequence, outcome)
                } else {
                    Err("a result over its limit")
                }
            }
            CHUNK | RECORD => {
                // A full chunk ends even without a `CHUNK` item, which limits the buffered records.
                if tag == CHUNK || self.records.len() == map::FULL {
                    self.flush()?;
                }
                let record = Record::from_bytes(from.rest());
                self.records
                    .push(record.ok_or(Error::Content("no record"))?);
                Ok(())
            }
            ORPHAN => {
                let owner = entry::incarnation(&mut from, "orphaned owner")?;
                // An orphan's keys are removed in order. The rest of the item is the last key that has been removed so far.
                restore.orphan(owner, from.rest())
            }
            _ => Err("an unknown item"),
        };
        done.map_err(Error::Content)?;
        Ok(from.finish("item")?)
    }

    /// Adds the buffered records, if there are any, to the state as one chunk.
    fn flush(&mut self) -> Result<(), Error> {
        let restore = self.restore.as_mut().ok_or(Error::Content("no head"))?;
        // The chunk gets a vector without spare capacity, and `self.records` keeps its allocation for the next chunk.
        let mut records = Vec::with_capacity(self.records.len());
        records.append(&mut self.records);
        restore.records(records).map_err(Error::Content)
    }

    /// Returns the state, after verifying it against the head, and the caller's metadata.
    pub(super) fn finish(mut self) -> Result<(State, Vec<u8>), Error> {
        self.flush()?;
        let restore = self.restore.ok_or(Error::Content("no head"))?;
        let meta = self.meta.ok_or(Error::Content("no meta"))?;
        Ok((restore.finish().map_err(Error::Content)?, meta))
    }
}
