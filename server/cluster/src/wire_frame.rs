//! The frames on a link. The format of a frame for a wire, with sizes in bytes, is `[kind 1][number 4][rest]`.

use bytes::{Buf, BufMut, Bytes, BytesMut};

/// Identifies a wire within its link. Each side numbers the wires that it opens.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Name {
    /// Whether this member opened the wire.
    pub ours: bool,
    /// The number that the opener assigned.
    pub number: u32,
}

/// A frame that concerns one wire.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Frame {
    /// Opens a wire, with its purpose.
    Open(Name, Bytes),
    /// Data.
    Bytes(Name, Bytes),
    /// Returns the credit for this many bytes.
    Credit(Name, u32),
    /// The sender closes its direction.
    Close(Name),
    /// The sender's end is gone.
    Break(Name),
    /// The sender does not wait for flushes, so credit may be returned in large portions. Older members ignore this.
    Relax(Name),
    /// Cancels [`Frame::Relax`]: credit must be returned at once again.
    Hurry(Name),
    /// The sender gives the client back. The data that follows says where the stream continues.
    Back(Name),
}

/// A control frame that concerns the link itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Word {
    /// The first frame on each connection. `own` is the sender's number for its end of the link, `peer` is the number of the
    /// other end (0 for a new link), and `had` is the number of frames that the sender has received.
    Hello { own: u64, peer: u64, had: u64 },
    /// Confirms that the sender has received this many frames.
    Had(u64),
}

const OPEN: u8 = 0;
const BYTES: u8 = 1;
const CREDIT: u8 = 2;
const CLOSE: u8 = 3;
const BREAK: u8 = 4;
const RELAX: u8 = 5;
const HURRY: u8 = 6;
const BACK: u8 = 7;
const HELLO: u8 = 8;
const HAD: u8 = 9;
/// Set in the kind if the sender of the frame opened the wire.
const OPENER: u8 = 0x80;

impl Frame {
    /// The wire that the frame belongs to.
    pub fn name(&self) -> Name {
        match self {
            Frame::Open(name, _)
            | Frame::Bytes(name, _)
            | Frame::Credit(name, _)
            | Frame::Close(name)
            | Frame::Break(name)
            | Frame::Relax(name)
            | Frame::Hurry(name)
            | Frame::Back(name) => *name,
        }
    }

    /// Encodes the frame, replacing the content of `to`.
    pub fn encode(&self, to: &mut BytesMut) {
        to.clear();
        let kind = match self {
            Frame::Open(..) => OPEN,
            Frame::Bytes(..) => BYTES,
            Frame::Credit(..) => CREDIT,
            Frame::Close(_) => CLOSE,
            Frame::Break(_) => BREAK,
            Frame::Relax(_) => RELAX,
            Frame::Hurry(_) => HURRY,
            Frame::Back(_) => BACK,
        };
        let name = self.name();
        to.put_u8(if name.ours { kind | OPENER } else { kind });
        to.put_u32(name.number);
        match self {
            Frame::Open(_, bytes) | Frame::Bytes(_, bytes) => to.put_slice(bytes),
            Frame::Credit(_, bytes) => to.put_u32(*bytes),
            _ => {}
        }
    }

    /// Decodes a frame. `None` if it is malformed or of a kind that only a newer version knows.
    pub fn decode(mut from: Bytes) -> Option<Frame> {
        if from.len() < 5 {
            return None;
        }
        let kind = from.get_u8();
        let name = Name {
            ours: kind & OPENER == 0,
            number: from.get_u32(),
        };
        match kind & !OPENER {
            OPEN => Some(Frame::Open(name, from)),
            BYTES => Some(Frame::Bytes(name, from)),
            CREDIT if from.len() == 4 => Some(Frame::Credit(name, from.get_u32())),
            CLOSE => Some(Frame::Close(name)),
            BREAK => Some(Frame::Break(name)),
            RELAX => Some(Frame::Relax(name)),
            HURRY => Some(Frame::Hurry(name)),
            BACK => Some(Frame::Back(name)),
            _ => None,
        }
    }
}

impl Word {
    /// Encodes the control frame.
    pub fn encode(self) -> Vec<u8> {
        let (kind, numbers) = match self {
            Word::Hello { own, peer, had } => (HELLO, vec![own, peer, had]),
            Word::Had(had) => (HAD, vec![had]),
        };
        let numbers = numbers.into_iter().flat_map(u64::to_be_bytes);
        [kind].into_iter().chain(numbers).collect()
    }

    /// Decodes a control frame. `None` if the bytes are anything else.
    pub fn decode(mut from: &[u8]) -> Option<Word> {
        let kind = from.try_get_u8().ok()?;
        let mut number = || from.try_get_u64().ok();
        match kind {
            HELLO => Some(Word::Hello {
                own: number()?,
                peer: number()?,
                had: number()?,
            }),
            HAD => number().map(Word::Had),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Members of two versions talk to each other during a rolling upgrade. Existing frames must therefore keep their bytes; a
    /// newer version may only add kinds, which this one ignores.
    #[test]
    fn frames_stay_what_they_are() {
        let number = 0x0102_0304;
        let (ours, theirs) = (
            Name { ours: true, number },
            Name {
                ours: false,
                number,
            },
        );
        let text = Bytes::from_static(b"x");
        let written: [(Frame, &[u8]); 8] = [
            (Frame::Open(ours, text.clone()), b"\x80\x01\x02\x03\x04x"),
            (Frame::Bytes(theirs, text), b"\x01\x01\x02\x03\x04x"),
            (Frame::Credit(theirs, 5), b"\x02\x01\x02\x03\x04\0\0\0\x05"),
            (Frame::Close(ours), b"\x83\x01\x02\x03\x04"),
            (Frame::Break(theirs), b"\x04\x01\x02\x03\x04"),
            (Frame::Relax(ours), b"\x85\x01\x02\x03\x04"),
            (Frame::Hurry(theirs), b"\x06\x01\x02\x03\x04"),
            (Frame::Back(theirs), b"\x07\x01\x02\x03\x04"),
        ];
        let mut bytes = BytesMut::new();
        for (frame, expected) in written {
            frame.encode(&mut bytes);
            assert_eq!(&bytes[..], expected, "{frame:?}");
        }
    }

    #[test]
    fn the_other_side_reads_what_was_written() {
        let number = 7;
        let (mine, yours) = (
            Name { ours: true, number },
            Name {
                ours: false,
                number,
            },
        );
        let text = Bytes::from_static(b"<r/>");
        let frames = |name| {
            [
                Frame::Open(name, text.clone()),
                Frame::Bytes(name, text.clone()),
                Frame::Credit(name, 9),
                Frame::Close(name),
                Frame::Break(name),
                Frame::Relax(name),
                Frame::Hurry(name),
                Frame::Back(name),
            ]
        };
        let mut bytes = BytesMut::new();
        for (written, read) in frames(mine).into_iter().zip(frames(yours)) {
            written.encode(&mut bytes);
            assert_eq!(Frame::decode(bytes.clone().freeze()), Some(read));
        }
        assert_eq!(Frame::decode(Bytes::from_static(b"\x7f\0\0\0\0")), None);
        assert_eq!(Frame::decode(Bytes::from_static(b"\x02\0")), None);
    }

    #[test]
    fn words_keep_their_bytes() {
        let hello = Word::Hello {
            own: 1,
            peer: 2,
            had: 3,
        };
        let written: [(Word, &[u8]); 2] = [
            (
                hello,
                b"\x08\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x03",
            ),
            (Word::Had(4), b"\x09\0\0\0\0\0\0\0\x04"),
        ];
        for (word, bytes) in written {
            assert_eq!(word.encode(), bytes);
            assert_eq!(Word::decode(bytes), Some(word));
        }
    }
}
