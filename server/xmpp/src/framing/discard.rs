//! Skips a top-level element that exceeds a limit, in constant memory, so that the stream can continue after it.

use bytes::{Buf, Bytes, BytesMut};

use crate::error::StreamError;
use crate::limits::Limits;
use crate::stanza::Stanza;
use crate::stream::StreamContext;

/// The largest element that is skipped. A larger one closes the stream; remote servers relay far less than this.
const DISCARD_BYTES_MAX: usize = 16 * 1024 * 1024;

#[derive(Clone, Copy, Debug)]
enum State {
    Text,
    /// After a `<`.
    Markup,
    StartTag,
    /// After a `/` in a start tag.
    EmptyTag,
    EndTag,
    Quoted(u8),
    /// In a CDATA section, after this many consecutive `]` (at most two).
    CData(u8),
}

/// Finds the end of one element by counting tags. Nothing inside is checked, because none of it is used.
#[derive(Debug)]
pub struct Discard {
    /// The error of the limit that the element exceeded.
    error: StreamError,
    limits: Limits,
    state: State,
    depth: usize,
    bytes: usize,
    /// The first bytes of the element, up to the end of its start tag.
    start_tag: Vec<u8>,
}

impl Discard {
    /// Starts before the first byte of an element that was refused with `error`.
    pub fn new(error: StreamError, limits: Limits) -> Discard {
        Discard {
            error,
            limits,
            state: State::Text,
            depth: 0,
            bytes: 0,
            start_tag: Vec::new(),
        }
    }

    /// The name of the limit that the element exceeded.
    pub fn limit(&self) -> &'static str {
        self.error.limit.unwrap_or_default()
    }

    /// Removes the element's bytes from the front of `buffer`. At its end, returns the stanza without its children, and without
    /// its attributes too if they exceed a limit. Returns `None` if more bytes are needed.
    ///
    /// # Errors
    /// The original error, if the element is not a stanza or does not end.
    pub fn next(
        &mut self,
        buffer: &mut BytesMut,
        context: &StreamContext,
    ) -> Result<Option<Stanza>, StreamError> {
        let end = buffer.iter().position(|byte| self.step(*byte));
        let taken = end.map_or(buffer.len(), |end| end + 1);
        buffer.advance(taken);
        self.bytes += taken;
        if self.bytes > DISCARD_BYTES_MAX {
            return Err(self.error.clone());
        }
        let head = |_| self.head(context).ok_or_else(|| self.error.clone());
        end.map(head).transpose()
    }

    /// Returns whether the element ends with this byte.
    fn step(&mut self, byte: u8) -> bool {
        if self.depth == 0 && self.start_tag.len() < self.limits.open_tag_bytes {
            self.start_tag.push(byte);
        }
        self.state = match (self.state, byte) {
            (State::Text, b'<') => State::Markup,
            (State::Markup, b'/') => State::EndTag,
            (State::Markup, b'!') => State::CData(0),
            (State::StartTag, b'"' | b'\'') => State::Quoted(byte),
            (State::StartTag, b'/') => State::EmptyTag,
            (State::StartTag, b'>') => {
                self.depth += 1;
                State::Text
            }
            (State::EndTag, b'>') => {
                self.depth = self.depth.saturating_sub(1);
                State::Text
            }
            (State::EmptyTag | State::CData(2), b'>') => State::Text,
            (State::Quoted(quote), _) if byte == quote => State::StartTag,
            (State::CData(brackets), b']') => State::CData((brackets + 1).min(2)),
            (State::CData(_), _) => State::CData(0),
            (State::Markup | State::EmptyTag, _) => State::StartTag,
            (state, _) => state,
        };
        self.depth == 0 && matches!(self.state, State::Text)
    }

    fn head(&self, context: &StreamContext) -> Option<Stanza> {
        let parse = |open: &[u8]| {
            let empty = [open.strip_suffix(b"/").unwrap_or(open), &b"/>"[..]].concat();
            Stanza::parse(Bytes::from(empty), context, &self.limits).ok()
        };
        let name = self.start_tag.split(u8::is_ascii_whitespace).next()?;
        self.start_tag
            .strip_suffix(b">")
            .and_then(parse)
            .or_else(|| parse(name))
    }
}
