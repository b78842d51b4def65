//! RFC 6455 §5: WebSocket frames. They are read incrementally and written whole.

/// Longest payload of a control frame.
const CONTROL_BYTES: usize = 125;
/// Longest header from a client: two bytes, a length of eight, a mask of four.
const HEADER_BYTES: usize = 14;

/// The type of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Opcode {
    Continuation = 0,
    Text = 1,
    Close = 8,
    Ping = 9,
    Pong = 10,
}

/// Why a connection ends, with the code of RFC 6455 §7.4.1 and the reason that the client is told.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct Fault {
    pub code: u16,
    pub reason: &'static str,
}

impl Fault {
    /// The other side breaks the protocol.
    const fn protocol(reason: &'static str) -> Self {
        Fault { code: 1002, reason }
    }
}

/// What a client sends.
#[derive(Debug, PartialEq, Eq)]
pub enum Event<'a> {
    /// The next piece of a message.
    Text {
        piece: &'a [u8],
        /// Whether the message ends with it.
        last: bool,
    },
    Ping(&'a [u8]),
    Pong,
    /// The close frame's payload: its code and its reason.
    Close(&'a [u8]),
}

/// An incremental parser for a client's frames. It has no buffer while idle.
#[derive(Debug, Default)]
pub struct Reader {
    header: [u8; HEADER_BYTES],
    /// The number of header bytes received.
    read: u8,
    /// The frame whose payload is being read.
    frame: Option<Frame>,
    /// The part of a control frame's payload received so far.
    control: Vec<u8>,
    /// Whether a message has begun and not ended.
    is_in_message: bool,
}

#[derive(Debug, Clone, Copy)]
struct Frame {
    opcode: Opcode,
    is_last: bool,
    /// The key with which the client has XORed the payload.
    mask: [u8; 4],
    /// Bytes of its payload that are read.
    offset: u64,
    length: u64,
}

impl Reader {
    /// Parses the next bytes, which it unmasks in place, and calls `on_event` for each event.
    pub fn read<E: From<Fault>>(
        &mut self,
        mut bytes: &mut [u8],
        mut on_event: impl FnMut(Event<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        loop {
            let Some(frame) = &mut self.frame else {
                let Some((first, rest)) = bytes.split_first_mut() else {
                    return Ok(());
                };
                self.header[usize::from(self.read)] = *first;
                self.read += 1;
                bytes = rest;
                self.frame = self.parse_header()?;
                if self.frame.is_some() {
                    self.read = 0;
                }
                continue;
            };
            let left = usize::try_from(frame.length - frame.offset).unwrap_or(usize::MAX);
            let (payload, rest) = bytes.split_at_mut(left.min(bytes.len()));
            bytes = rest;
            if payload.is_empty() && left > 0 {
                return Ok(());
            }
            unmask(payload, frame.mask, frame.offset);
            frame.offset += payload.len() as u64;
            let (frame, is_whole) = (*frame, payload.len() == left);
            match frame.opcode {
                Opcode::Text | Opcode::Continuation => {
                    let last = is_whole && frame.is_last;
                    self.is_in_message = !last;
                    on_event(Event::Text {
                        piece: payload,
                        last,
                    })?;
                }
                _ => self.control.extend_from_slice(payload),
            }
            if is_whole {
                self.frame = None;
                let control = std::mem::take(&mut self.control);
                match frame.opcode {
                    Opcode::Ping => on_event(Event::Ping(&control))?,
                    Opcode::Pong => on_event(Event::Pong)?,
                    Opcode::Close => on_event(Event::Close(&control))?,
                    Opcode::Text | Opcode::Continuation => {}
                }
            }
        }
    }

    /// Parses the frame header (RFC 6455 §5.2). Returns `None` while it is incomplete.
    fn parse_header(&self) -> Result<Option<Frame>, Fault> {
        let header = &self.header[..self.read.into()];
        let [first, second, rest @ ..] = header else {
            return Ok(None);
        };
        let opcode = self.opcode(*first)?;
        // The top bit of the first byte (FIN) ends a message. That of the second (MASK) says that a 4-byte mask ends the header.
        let is_last = first & 0x80 != 0;
        if second & 0x80 == 0 {
            return Err(Fault::protocol("unmasked frame"));
        }
        // The other seven bits are the payload's length, except that 126 and 127 announce a length in the next 2 or 8 bytes.
        let (short, length_bytes) = match second & 0x7f {
            126 => (0, 2),
            127 => (0, 8),
            short => (u64::from(short), 0),
        };
        if rest.len() < length_bytes + 4 {
            return Ok(None);
        }
        let (long, mask) = rest.split_at(length_bytes);
        let length = long
            .iter()
            .fold(short, |length, byte| length << 8 | u64::from(*byte));
        if length >> 63 != 0 {
            return Err(Fault::protocol("invalid frame length"));
        }
        let is_control = opcode as u8 >= Opcode::Close as u8;
        if is_control && (!is_last || length > CONTROL_BYTES as u64) {
            return Err(Fault::protocol("fragmented or oversized control frame"));
        }
        // Empty fragments would let a client cause work without sending data.
        if length == 0 && !is_last {
            return Err(Fault::protocol("empty message fragment"));
        }
        Ok(Some(Frame {
            opcode,
            is_last,
            mask: mask.try_into().expect("four bytes"),
            offset: 0,
            length,
        }))
    }

    /// Reads the opcode from the low four bits of a header's first byte. The three bits above them are reserved for extensions.
    fn opcode(&self, first: u8) -> Result<Opcode, Fault> {
        if first & 0x70 != 0 {
            return Err(Fault::protocol("extension was not negotiated"));
        }
        match (first & 0x0f, self.is_in_message) {
            (0, true) => Ok(Opcode::Continuation),
            (1, false) => Ok(Opcode::Text),
            (2, false) => Err(Fault {
                code: 1003,
                reason: "XMPP requires text messages, not binary",
            }),
            (0..=2, _) => Err(Fault::protocol("message fragments out of order")),
            (8, _) => Ok(Opcode::Close),
            (9, _) => Ok(Opcode::Ping),
            (10, _) => Ok(Opcode::Pong),
            _ => Err(Fault::protocol("unknown opcode")),
        }
    }
}

/// Unmasks a part of a payload that starts at `offset` (RFC 6455 §5.3).
fn unmask(payload: &mut [u8], mut mask: [u8; 4], offset: u64) {
    mask.rotate_left((offset % 4) as usize);
    let (words, rest) = payload.as_chunks_mut::<4>();
    for word in words {
        *word = (u32::from_ne_bytes(*word) ^ u32::from_ne_bytes(mask)).to_ne_bytes();
    }
    for (byte, mask) in rest.iter_mut().zip(mask) {
        *byte ^= mask;
    }
}

/// Appends the header of a frame with `length` bytes of payload.
pub fn header(out: &mut Vec<u8>, opcode: Opcode, is_last: bool, length: usize) {
    out.push(opcode as u8 | if is_last { 0x80 } else { 0 });
    if length < 126 {
        out.push(length as u8);
    } else if let Ok(length) = u16::try_from(length) {
        out.push(126);
        out.extend(length.to_be_bytes());
    } else {
        out.push(127);
        out.extend((length as u64).to_be_bytes());
    }
}

/// Appends a whole frame.
pub fn frame(out: &mut Vec<u8>, opcode: Opcode, payload: &[u8]) {
    header(out, opcode, true, payload.len());
    out.extend_from_slice(payload);
}

/// Appends the frame that ends a connection.
pub fn close(out: &mut Vec<u8>, code: u16, reason: &str) {
    frame(
        out,
        Opcode::Close,
        &[&code.to_be_bytes(), reason.as_bytes()].concat(),
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A client's frame.
    fn sent(first: u8, payload: &[u8]) -> Vec<u8> {
        let mask = [1, 2, 3, 0xff];
        let mut bytes = Vec::new();
        header(&mut bytes, Opcode::Text, true, payload.len());
        (bytes[0], bytes[1]) = (first, bytes[1] | 0x80);
        bytes.extend(mask);
        let masked = payload.iter().zip(mask.iter().cycle());
        bytes.extend(masked.map(|(byte, mask)| byte ^ mask));
        bytes
    }

    /// Parses `bytes` in chunks of `piece` bytes. Returns the messages, each followed by a dot, and the control frames in
    /// brackets.
    fn read(bytes: &[u8], piece: usize) -> Result<String, Fault> {
        let (mut reader, mut events) = (Reader::default(), String::new());
        for piece in bytes.chunks(piece) {
            reader.read(&mut piece.to_vec(), |event| {
                events += &match event {
                    Event::Text { piece, last } => {
                        String::from_utf8_lossy(piece).into_owned() + if last { "." } else { "" }
                    }
                    Event::Ping(body) => format!("[ping {}]", body.len()),
                    Event::Pong => "[pong]".to_owned(),
                    Event::Close(body) => format!("[close {body:?}]"),
                };
                Ok::<_, Fault>(())
            })?;
        }
        Ok(events)
    }

    #[test]
    fn messages_come_however_they_are_split() {
        let long = "x".repeat(70_000);
        let frames = [
            sent(0x81, b"one"),
            sent(0x01, b"tw"),
            sent(0x89, &[7; CONTROL_BYTES]),
            sent(0x80, b"o"),
            sent(0x81, b""),
            sent(0x8a, b""),
            sent(0x81, &long.as_bytes()[..300]),
            sent(0x81, long.as_bytes()),
            sent(0x88, &[3, 232]),
        ]
        .concat();
        let events = format!(
            "one.tw[ping 125]o..[pong]{}.{long}.[close [3, 232]]",
            &long[..300]
        );
        for piece in [1, 2, 3, 5, 7, 130, 16_384, frames.len()] {
            assert_eq!(read(&frames, piece).as_ref(), Ok(&events), "{piece}");
        }
    }

    #[test]
    fn what_breaks_the_protocol_ends_the_connection() {
        let mut unmasked = sent(0x81, b"one");
        unmasked[1] &= 0x7f;
        let endless = [&[0x81, 0xff][..], &[0xff; 8], &[0; 4]].concat();
        for (frames, code) in [
            (unmasked, 1002),
            (endless, 1002),
            (sent(0x82, b"binary"), 1003),
            (sent(0xc1, b"compressed"), 1002),
            (sent(0x80, b"continues nothing"), 1002),
            ([sent(0x01, b"one"), sent(0x81, b"two")].concat(), 1002),
            (sent(0x01, b""), 1002),
            (sent(0x09, b"split"), 1002),
            (sent(0x89, &[0; CONTROL_BYTES + 1]), 1002),
            (sent(0x83, b"unknown"), 1002),
        ] {
            for piece in [1, frames.len()] {
                let fault = read(&frames, piece).expect_err("a fault");
                assert_eq!(fault.code, code, "{frames:?}");
            }
        }
    }
}
