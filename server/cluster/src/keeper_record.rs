//! The record in the Raft store that names the keeper.
//!
//! The record consists of the format's version (1 byte), a slot number (2 bytes), the run (8 bytes) and the state (1 byte). The
//! slot number is always 0; the homes of slots are in `slot_table.rs`.

use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use raft_store::ids::Incarnation;

use crate::link::Link;

/// The record's key in the Raft store.
pub const KEY: &[u8] = b"h";
const VERSION: u8 = 1;

/// Where the keeper is, as this member sees it.
#[derive(Clone)]
pub enum KeeperLocation {
    /// There is no keeper, or it is stopping or unreachable.
    Nowhere,
    /// This process is the keeper.
    Here,
    /// The keeper is at the other end of this link.
    There(Arc<Link>),
}

/// The keeper's state. The numbers of the variants are stored, so their order must not change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// The keeper has finished writing and given up the role.
    Over,
    /// The keeper is running normally.
    Serves,
    /// The keeper is saving its sessions to shut down. New logins wait for the next keeper.
    Ends,
}

/// The content of the keeper record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Record {
    /// The run that is, or last was, the keeper.
    pub run: Incarnation,
    /// That run's state.
    pub state: State,
}

impl Record {
    /// Encodes the record for the Raft store.
    pub fn encode(self) -> Bytes {
        let mut bytes = BytesMut::with_capacity(12);
        bytes.put_u8(VERSION);
        bytes.put_u16(0);
        bytes.put_u64(self.run.0);
        bytes.put_u8(self.state as u8);
        bytes.freeze()
    }

    /// Decodes a record. `None` if a newer version wrote it.
    pub fn decode(mut bytes: Bytes) -> Option<Record> {
        if bytes.len() != 12 || bytes.get_u8() != VERSION || bytes.get_u16() != 0 {
            return None;
        }
        let run = Incarnation(bytes.get_u64());
        let state = bytes.get_u8();
        let known = [State::Over, State::Serves, State::Ends];
        let state = known.into_iter().find(|known| *known as u8 == state)?;
        Some(Record { run, state })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_round_trips() {
        for state in [State::Over, State::Serves, State::Ends] {
            let record = Record {
                run: Incarnation(77),
                state,
            };
            assert_eq!(Record::decode(record.encode()), Some(record));
        }
        // The bytes that the first version with clustering wrote.
        let first = Bytes::from_static(b"\x01\0\0\0\0\0\0\0\0\0\x4d\x01");
        assert_eq!(
            Record::decode(first),
            Some(Record {
                run: Incarnation(77),
                state: State::Serves,
            })
        );
        assert_eq!(Record::decode(Bytes::from_static(b"\x02")), None);
    }

    #[test]
    fn states_keep_their_numbers() {
        let states = [State::Over, State::Serves, State::Ends];
        assert_eq!(states.map(|state| state as u8), [0, 1, 2]);
    }
}
