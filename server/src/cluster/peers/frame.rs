//! The frames of a channel between two homes: `[length 4][kind 1][number 8][rest]`.

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::cluster::slots::Slot;

/// Where an ask is for, and what its sender knew.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Address {
    pub slot: Slot,
    /// Of the sender's view.
    pub revision: u64,
    /// Whether it went to a home before that has died.
    pub is_repeated: bool,
}

/// One frame. Asks are numbered by their sender.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Frame {
    /// A parcel for the home of a slot.
    Ask(u64, Address, Bytes),
    /// A parcel for this run; by number 0 nobody waits for an answer.
    Tell(u64, Bytes),
    /// The ask is taken, and its answer takes time.
    Begun(u64),
    /// What became of a parcel.
    Answer(u64, Bytes),
    /// The slot is not served there.
    NotHere(u64),
    /// A stanza for the mailbox of a session, with its origin and its position in a room's archive.
    Push(u64, u8, i64, Bytes),
    /// The same as the last, for another session: what a room tells travels once.
    PushAgain(u64),
}

impl Frame {
    /// Appends it.
    pub fn encode(&self, to: &mut BytesMut) {
        let start = to.len();
        to.put_u32(0);
        let (kind, number) = match self {
            Frame::Ask(number, ..) => (0, number),
            Frame::Tell(number, _) => (1, number),
            Frame::Begun(number) => (2, number),
            Frame::Answer(number, _) => (3, number),
            Frame::NotHere(number) => (4, number),
            Frame::Push(key, ..) => (5, key),
            Frame::PushAgain(key) => (6, key),
        };
        to.put_u8(kind);
        to.put_u64(*number);
        match self {
            Frame::Ask(_, address, parcel) => {
                to.put_u16(address.slot.index() as u16);
                to.put_u64(address.revision);
                to.put_u8(address.is_repeated.into());
                to.put_slice(parcel);
            }
            Frame::Tell(_, bytes) | Frame::Answer(_, bytes) => to.put_slice(bytes),
            Frame::Push(_, origin, position, stanza) => {
                to.put_u8(*origin);
                to.put_i64(*position);
                to.put_slice(stanza);
            }
            Frame::Begun(_) | Frame::NotHere(_) | Frame::PushAgain(_) => {}
        }
        let length = (to.len() - start - 4) as u32;
        to[start..start + 4].copy_from_slice(&length.to_be_bytes());
    }

    /// Takes the next one from what has come. Those of a newer version are passed over.
    pub fn take(from: &mut BytesMut) -> Option<Frame> {
        loop {
            let length = u32::from_be_bytes(*from.first_chunk()?) as usize;
            if from.len() < 4 + length {
                return None;
            }
            from.advance(4);
            if let Some(frame) = Frame::decode(from.split_to(length).freeze()) {
                return Some(frame);
            }
        }
    }

    fn decode(mut from: Bytes) -> Option<Frame> {
        let (kind, number) = (from.try_get_u8().ok()?, from.try_get_u64().ok()?);
        Some(match kind {
            0 => {
                let address = Address {
                    slot: Slot::numbered(from.try_get_u16().ok()?)?,
                    revision: from.try_get_u64().ok()?,
                    is_repeated: from.try_get_u8().ok()? != 0,
                };
                Frame::Ask(number, address, from)
            }
            1 => Frame::Tell(number, from),
            2 => Frame::Begun(number),
            3 => Frame::Answer(number, from),
            4 => Frame::NotHere(number),
            5 => {
                let (origin, position) = (from.try_get_u8().ok()?, from.try_get_i64().ok()?);
                Frame::Push(number, origin, position, from)
            }
            6 => Frame::PushAgain(number),
            _ => return None,
        })
    }
}
