//! The frames that cluster members send each other. A frame has 4 bytes for the length of what follows, 1 for its kind, 8 for a
//! number, and then the fields of its kind. Integers are big-endian.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use eider_base::slots::Slot;

/// The slot that a request is for, and the state in which its sender routed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Address {
    pub slot: Slot,
    /// The revision of the slot table by which the sender chose the receiver.
    pub revision: u64,
    /// Whether the request was sent before, to a home that has since failed.
    pub is_repeated: bool,
}

/// One frame. The sender numbers its requests, and the frames that answer them carry that number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Frame {
    /// A request: a message for the home of a slot.
    Ask(u64, Address, Bytes),
    /// A message for the receiving run itself. The number 0 means that no answer is expected.
    Tell(u64, Bytes),
    /// The request was accepted, and its answer will take time.
    Begun(u64),
    /// The reply to a message.
    Answer(u64, Bytes),
    /// The request was refused, because the run does not serve its slot.
    NotHere(u64),
    /// A stanza for a session's mailbox: the session's key, the stanza's encoded `Origin`, its position in a room's archive, and
    /// its bytes.
    Push(u64, u8, i64, Bytes),
    /// The previous push again, for another session. A room's stanza thus travels once per member.
    PushAgain(u64),
}

impl Frame {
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
            Frame::Ask(_, address, message) => {
                to.put_u16(address.slot.index() as u16);
                to.put_u64(address.revision);
                to.put_u8(address.is_repeated.into());
                to.put_slice(message);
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

    /// Takes the next complete frame from the buffer. Frames that only a newer version knows are skipped.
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
