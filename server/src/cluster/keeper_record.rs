//! The record that says which run is the home, under one key of the Raft store.
//!
//! `[version 1][first slot 2][run 8][state 1]…`: one range of slots for now, and later as many as there are homes.

use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use raft_store::ids::Incarnation;

use super::link::Link;

/// Where the record lies.
pub const KEY: &[u8] = b"h";
const VERSION: u8 = 1;

/// Where accounts are served, as this member sees it.
#[derive(Clone)]
pub enum KeeperLocation {
    /// Nowhere yet, or no longer.
    Nowhere,
    /// In this process.
    Here,
    /// At another member.
    There(Arc<Link>),
}

/// What has become of a home.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// It has given its accounts away and written all.
    Over,
    /// It serves them.
    Serves,
    /// It saves its sessions: who comes now waits for the next home.
    Ends,
}

/// What the record says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Record {
    /// The run that is, or was, the home.
    pub run: Incarnation,
    /// What has become of it.
    pub state: State,
}

impl Record {
    /// As it is stored.
    pub fn encode(self) -> Bytes {
        let mut bytes = BytesMut::with_capacity(12);
        bytes.put_u8(VERSION);
        bytes.put_u16(0);
        bytes.put_u64(self.run.0);
        bytes.put_u8(self.state as u8);
        bytes.freeze()
    }

    /// Reads one; `None` where a newer version has written it.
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
    fn is_read_as_it_was_written() {
        for state in [State::Over, State::Serves, State::Ends] {
            let record = Record {
                run: Incarnation(77),
                state,
            };
            assert_eq!(Record::decode(record.encode()), Some(record));
        }
        // As members of the first version with a cluster wrote it.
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
