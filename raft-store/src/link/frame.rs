//! Stream framing and control messages. A frame is `[length of the body: u32][channel: u16][body]`, little-endian.
//!
//! Channels 0 to 2 carry control messages, requests and replies. Those from 16 on are the application's named streams of frames.

use bytes::{Buf, Bytes, BytesMut};

use super::encoding;
use super::{ConnectionClass, Hello};
use crate::codec::{Error, Reader, Writer};
use crate::limits::{FRAME_BYTES, HELLO_BYTES};

pub(super) const HEAD_BYTES: usize = 6;
/// A [`Control`] message.
pub(super) const CONTROL: u16 = 0;
/// `[number: u64][request]`.
pub(super) const REQUEST: u16 = 1;
/// `[number of the request: u64][reply]`.
pub(super) const REPLY: u16 = 2;
/// First channel number. The sender assigns the numbers.
pub(super) const FIRST_CHANNEL: u16 = 16;
/// Maximum length of a channel name.
pub(super) const NAME_BYTES: usize = 64;

/// Starts a frame. `number` pairs a request with its reply, and is `None` for other frames. Append the body, then call [`close`].
pub(super) fn begin(channel: u16, number: Option<u64>) -> Vec<u8> {
    let mut frame = Vec::with_capacity(256);
    frame.extend([0; 4]);
    frame.extend(channel.to_le_bytes());
    frame.extend(number.map(u64::to_le_bytes).into_iter().flatten());
    frame
}

/// Writes the body's length into the head of a complete frame.
pub(super) fn close(frame: &mut [u8]) {
    // No frame is longer than FRAME_BYTES.
    let length = (frame.len() - HEAD_BYTES) as u32;
    frame[..4].copy_from_slice(&length.to_le_bytes());
}

/// The head of a frame whose body has this length.
pub(super) fn head(channel: u16, length: usize) -> [u8; HEAD_BYTES] {
    // No frame is longer than FRAME_BYTES.
    let [a, b, c, d] = (length as u32).to_le_bytes();
    let [low, high] = channel.to_le_bytes();
    [a, b, c, d, low, high]
}

/// Body length of the first frame, which must be complete.
pub(super) fn body_bytes(frames: &[u8]) -> usize {
    let length = frames.first_chunk().expect("it is whole");
    u32::from_le_bytes(*length) as usize
}

/// Counts the frames, which must be complete.
pub(super) fn count(mut frames: &[u8]) -> u64 {
    let mut count = 0;
    while !frames.is_empty() {
        frames = &frames[HEAD_BYTES + body_bytes(frames)..];
        count += 1;
    }
    count
}

/// Returns the channel and size of the first frame, or `None` if it is incomplete. For a named channel, the size includes the
/// complete frames of that channel that directly follow.
pub(super) fn peek_batch(from: &[u8], limit_bytes: usize) -> Result<Option<(u16, usize)>, Error> {
    let (mut channel, mut bytes) = (0, 0);
    while let Some(head) = from[bytes..].first_chunk::<HEAD_BYTES>() {
        let [a, b, c, d, low, high] = *head;
        let length = u32::from_le_bytes([a, b, c, d]) as usize;
        match check(length, limit_bytes) {
            Ok(()) => {}
            Err(error) if bytes == 0 => return Err(error),
            // Return the complete frames before reporting the error.
            Err(_) => break,
        }
        let this = u16::from_le_bytes([low, high]);
        let other = bytes > 0 && this != channel;
        if other || from.len() - bytes < HEAD_BYTES + length {
            break;
        }
        channel = this;
        bytes += HEAD_BYTES + length;
        // Other frames are handled one at a time, so scanning ahead would take quadratic time.
        if channel < FIRST_CHANNEL {
            break;
        }
    }
    Ok((bytes > 0).then_some((channel, bytes)))
}

fn check(length: usize, limit_bytes: usize) -> Result<(), Error> {
    if length <= limit_bytes - HEAD_BYTES {
        return Ok(());
    }
    let (value, limit) = (length as u64, limit_bytes as u64);
    let what = "frame";
    Err(Error::TooLarge { what, value, limit })
}

/// Splits the first frame off `from`. Returns `None` if it is incomplete, and an error if it exceeds `limit_bytes`.
pub(super) fn next(
    from: &mut BytesMut,
    limit_bytes: usize,
) -> Result<Option<(u16, BytesMut)>, Error> {
    let Some(head) = from.first_chunk::<HEAD_BYTES>() else {
        return Ok(None);
    };
    let [a, b, c, d, low, high] = *head;
    let length = u32::from_le_bytes([a, b, c, d]) as usize;
    check(length, limit_bytes)?;
    if from.len() < HEAD_BYTES + length {
        return Ok(None);
    }
    from.advance(HEAD_BYTES);
    Ok(Some((
        u16::from_le_bytes([low, high]),
        from.split_to(length),
    )))
}

/// The link's own messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Control {
    /// The first message from each side. It is repeated when its contents change.
    Hello(ConnectionClass, Hello),
    /// Why the sender closes the connection: the code of a [`super::Refused`], or [`CROSSED`].
    Refused(u8),
    /// Answered at once by a [`Control::Pong`] with the same number.
    Ping(u64),
    /// With the number 0, it answers no ping and is only a keepalive.
    Pong(u64),
    /// Assigns `number` to the channel `name`. `token` is the sender's incarnation, which identifies its process.
    Open {
        number: u16,
        token: u64,
        name: String,
    },
    /// Allows the peer to send `bytes` more bytes on the channel to which the peer has assigned `number`.
    Credit { number: u16, bytes: u64 },
}

/// The reason code for closing the redundant connection after both sides dialled at once. It is not a real refusal.
pub(super) const CROSSED: u8 = 255;

impl Control {
    /// A whole frame.
    pub(super) fn frame(&self) -> Vec<u8> {
        let mut to = Writer::with_buffer(begin(CONTROL, None), HELLO_BYTES);
        match self {
            Self::Hello(class, hello) => {
                to.u8(1);
                encoding::put_hello(&mut to, *class, hello);
            }
            Self::Refused(reason) => {
                to.u8(2);
                to.u8(*reason);
            }
            Self::Ping(number) => {
                to.u8(3);
                to.u64(*number);
            }
            Self::Pong(number) => {
                to.u8(4);
                to.u64(*number);
            }
            Self::Open {
                number,
                token,
                name,
            } => {
                to.u8(5);
                to.u16(*number);
                to.u64(*token);
                to.bytes(name.as_bytes());
            }
            Self::Credit { number, bytes } => {
                to.u8(6);
                to.u16(*number);
                to.u64(*bytes);
            }
        }
        // A hello has at most eight addresses of 255 bytes, and under 200 other bytes.
        let mut frame = to.finish("control").expect("a hello is below its limit");
        close(&mut frame);
        frame
    }

    pub(super) fn decode(body: &[u8]) -> Result<Self, Error> {
        let from = &mut Reader::new(body);
        let control = match from.u8("control")? {
            1 => {
                let (class, hello) = encoding::hello(from)?;
                Self::Hello(class, hello)
            }
            2 => Self::Refused(from.u8("reason")?),
            3 => Self::Ping(from.u64("ping")?),
            4 => Self::Pong(from.u64("pong")?),
            5 => Self::Open {
                number: from.u16("number of a channel")?,
                token: from.u64("token")?,
                name: name(from)?,
            },
            6 => Self::Credit {
                number: from.u16("number of a channel")?,
                bytes: from.u64("credit")?,
            },
            other => {
                let (what, value) = ("control", u64::from(other));
                return Err(Error::Unknown { what, value });
            }
        };
        from.clone().finish("control")?;
        Ok(control)
    }
}

fn name(from: &mut Reader<'_>) -> Result<String, Error> {
    let what = "name of a channel";
    let text = std::str::from_utf8(from.bytes(NAME_BYTES, what)?);
    let text = text.map_err(|_| Error::Unknown { what, value: 0 })?;
    Ok(text.to_owned())
}

/// Splits a request or reply into its number and its body. The body is copied, so that the read buffer can be freed.
pub(super) fn numbered(body: &[u8]) -> Result<(u64, Bytes), Error> {
    let mut from = Reader::new(body);
    let number = from.u64("number of a request")?;
    Ok((number, Bytes::copy_from_slice(from.rest())))
}

const _: () = assert!(FRAME_BYTES < u32::MAX as usize);
