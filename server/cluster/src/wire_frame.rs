//! The frames on the link between two cluster members. Most belong to a wire. Such a frame consists of its kind (1 byte), the
//! wire's number (4 bytes) and its payload, if any.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use eider_base::byte_stream::{InputPosition, Mark};

/// Identifies a wire within its link. Each side numbers the wires that it opens.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct WireId {
    /// Whether this member opened the wire.
    pub ours: bool,
    /// The number that the opener assigned.
    pub number: u32,
}

/// A frame that concerns one wire.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Frame {
    /// Opens a wire. The bytes tell the other member what the wire is for.
    Open(WireId, Bytes),
    /// Data.
    Bytes(WireId, Bytes),
    /// Flow control: the sender has passed on this many of the bytes that it received, so the peer may send as many again.
    Credit(WireId, u32),
    /// The sender closes its direction.
    Close(WireId),
    /// The sender's end is gone.
    Break(WireId),
    /// The sender does not wait for flushes, so credit may be returned in large portions.
    Relax(WireId),
    /// Cancels [`Frame::Relax`]: credit must be returned at once again.
    Hurry(WireId),
    /// The client's session is moving to another member. The data that follows is the stream's state, not output for the client.
    Back(WireId),
    /// The client can resume its session on another connection.
    Resumable(WireId),
    /// Data that completes a write to a client, with the state of its stream after that write.
    Marked(WireId, Mark, Bytes),
    /// The resumption id of the session that the marks belong to.
    Session(WireId, Bytes),
    /// The sender accepts a larger window, of this many bytes.
    Window(WireId, u32),
}

/// A control frame that concerns the link itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ControlFrame {
    /// The first frame on each connection. `own` is the sender's number for its end of the link, `peer` is the number of the
    /// other end (0 for a new link), and `received` is the number of frames that the sender has received. If the numbers of the
    /// ends match after a reconnection, the link resumes with the frames that were not received.
    Hello { own: u64, peer: u64, received: u64 },
    /// Confirms that the sender has received this many frames.
    Received(u64),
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
const RECEIVED: u8 = 9;
const RESUMABLE: u8 = 10;
const MARKED: u8 = 11;
const SESSION: u8 = 12;
const WINDOW: u8 = 13;
/// Set in the kind if the sender of the frame opened the wire.
const OPENER: u8 = 0x80;

// The flags of a mark.
const INACTIVE: u8 = 1;
const OWES_ANSWER: u8 = 2;

fn encode_mark(mark: &Mark, to: &mut BytesMut) {
    to.put_u32(mark.sent);
    to.put_u32(mark.handled);
    to.put_u64(mark.input.offset);
    to.put_u32(mark.input.stanzas);
    let inactive = if mark.is_inactive { INACTIVE } else { 0 };
    let owes_answer = if mark.owes_answer { OWES_ANSWER } else { 0 };
    to.put_u8(inactive | owes_answer);
}

fn decode_mark(from: &mut Bytes) -> Option<Mark> {
    let sent = from.try_get_u32().ok()?;
    let handled = from.try_get_u32().ok()?;
    let offset = from.try_get_u64().ok()?;
    let stanzas = from.try_get_u32().ok()?;
    let flags = from.try_get_u8().ok()?;
    Some(Mark {
        sent,
        handled,
        input: InputPosition { offset, stanzas },
        is_inactive: flags & INACTIVE != 0,
        owes_answer: flags & OWES_ANSWER != 0,
    })
}

impl Frame {
    /// The wire that the frame belongs to.
    pub fn id(&self) -> WireId {
        match self {
            Frame::Open(id, _)
            | Frame::Bytes(id, _)
            | Frame::Credit(id, _)
            | Frame::Close(id)
            | Frame::Break(id)
            | Frame::Relax(id)
            | Frame::Hurry(id)
            | Frame::Back(id)
            | Frame::Resumable(id)
            | Frame::Marked(id, ..)
            | Frame::Session(id, _)
            | Frame::Window(id, _) => *id,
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
            Frame::Resumable(_) => RESUMABLE,
            Frame::Marked(..) => MARKED,
            Frame::Session(..) => SESSION,
            Frame::Window(..) => WINDOW,
        };
        let id = self.id();
        to.put_u8(if id.ours { kind | OPENER } else { kind });
        to.put_u32(id.number);
        match self {
            Frame::Open(_, bytes) | Frame::Bytes(_, bytes) | Frame::Session(_, bytes) => {
                to.put_slice(bytes);
            }
            Frame::Credit(_, bytes) | Frame::Window(_, bytes) => to.put_u32(*bytes),
            Frame::Marked(_, mark, bytes) => {
                encode_mark(mark, to);
                to.put_slice(bytes);
            }
            _ => {}
        }
    }

    /// Decodes a frame. `None` if it is malformed or of a kind that only a newer version knows.
    pub fn decode(mut from: Bytes) -> Option<Frame> {
        if from.len() < 5 {
            return None;
        }
        let kind = from.get_u8();
        let id = WireId {
            ours: kind & OPENER == 0,
            number: from.get_u32(),
        };
        match kind & !OPENER {
            OPEN => Some(Frame::Open(id, from)),
            BYTES => Some(Frame::Bytes(id, from)),
            CREDIT if from.len() == 4 => Some(Frame::Credit(id, from.get_u32())),
            CLOSE => Some(Frame::Close(id)),
            BREAK => Some(Frame::Break(id)),
            RELAX => Some(Frame::Relax(id)),
            HURRY => Some(Frame::Hurry(id)),
            BACK => Some(Frame::Back(id)),
            RESUMABLE => Some(Frame::Resumable(id)),
            MARKED => {
                let mark = decode_mark(&mut from)?;
                Some(Frame::Marked(id, mark, from))
            }
            SESSION => Some(Frame::Session(id, from)),
            WINDOW if from.len() == 4 => Some(Frame::Window(id, from.get_u32())),
            _ => None,
        }
    }
}

impl ControlFrame {
    /// Encodes the control frame.
    pub fn encode(self) -> Vec<u8> {
        let (kind, numbers) = match self {
            ControlFrame::Hello {
                own,
                peer,
                received,
            } => (HELLO, vec![own, peer, received]),
            ControlFrame::Received(received) => (RECEIVED, vec![received]),
        };
        let numbers = numbers.into_iter().flat_map(u64::to_be_bytes);
        [kind].into_iter().chain(numbers).collect()
    }

    /// Decodes a control frame. `None` if the bytes are anything else.
    pub fn decode(mut from: &[u8]) -> Option<ControlFrame> {
        let kind = from.try_get_u8().ok()?;
        let mut number = || from.try_get_u64().ok();
        match kind {
            HELLO => Some(ControlFrame::Hello {
                own: number()?,
                peer: number()?,
                received: number()?,
            }),
            RECEIVED => number().map(ControlFrame::Received),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MARK: Mark = Mark {
        sent: 1,
        handled: 2,
        input: InputPosition {
            offset: 3,
            stanzas: 4,
        },
        is_inactive: true,
        owes_answer: false,
    };

    /// Members of two versions talk to each other during a rolling upgrade. Existing frames must therefore keep their bytes; a
    /// newer version may only add kinds, which this one ignores.
    #[test]
    fn frames_keep_their_bytes() {
        let number = 0x0102_0304;
        let (ours, theirs) = (
            WireId { ours: true, number },
            WireId {
                ours: false,
                number,
            },
        );
        let text = Bytes::from_static(b"x");
        let written: [(Frame, &[u8]); 12] = [
            (
                Frame::Marked(theirs, MARK, text.clone()),
                b"\x0b\x01\x02\x03\x04\0\0\0\x01\0\0\0\x02\0\0\0\0\0\0\0\x03\0\0\0\x04\x01x",
            ),
            (
                Frame::Session(theirs, text.clone()),
                b"\x0c\x01\x02\x03\x04x",
            ),
            (Frame::Window(theirs, 5), b"\x0d\x01\x02\x03\x04\0\0\0\x05"),
            (Frame::Open(ours, text.clone()), b"\x80\x01\x02\x03\x04x"),
            (Frame::Bytes(theirs, text), b"\x01\x01\x02\x03\x04x"),
            (Frame::Credit(theirs, 5), b"\x02\x01\x02\x03\x04\0\0\0\x05"),
            (Frame::Close(ours), b"\x83\x01\x02\x03\x04"),
            (Frame::Break(theirs), b"\x04\x01\x02\x03\x04"),
            (Frame::Relax(ours), b"\x85\x01\x02\x03\x04"),
            (Frame::Hurry(theirs), b"\x06\x01\x02\x03\x04"),
            (Frame::Back(theirs), b"\x07\x01\x02\x03\x04"),
            (Frame::Resumable(theirs), b"\x0a\x01\x02\x03\x04"),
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
            WireId { ours: true, number },
            WireId {
                ours: false,
                number,
            },
        );
        let text = Bytes::from_static(b"<r/>");
        let frames = |id| {
            [
                Frame::Open(id, text.clone()),
                Frame::Bytes(id, text.clone()),
                Frame::Credit(id, 9),
                Frame::Close(id),
                Frame::Break(id),
                Frame::Relax(id),
                Frame::Hurry(id),
                Frame::Back(id),
                Frame::Resumable(id),
                Frame::Marked(id, MARK, text.clone()),
                Frame::Session(id, text.clone()),
                Frame::Window(id, 9),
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
    fn control_frames_keep_their_bytes() {
        let hello = ControlFrame::Hello {
            own: 1,
            peer: 2,
            received: 3,
        };
        let written: [(ControlFrame, &[u8]); 2] = [
            (
                hello,
                b"\x08\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x03",
            ),
            (ControlFrame::Received(4), b"\x09\0\0\0\0\0\0\0\x04"),
        ];
        for (frame, bytes) in written {
            assert_eq!(frame.encode(), bytes);
            assert_eq!(ControlFrame::decode(bytes), Some(frame));
        }
    }
}
