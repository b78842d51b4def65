//! Splits an XML stream (RFC 6120 §4) into top-level elements without the cost of parsing them.

use std::ops::Range;

use memchr::{memchr, memchr3};

/// What was found at the top level of a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The stream header.
    Open,
    /// A complete element below the stream header: its place in the buffer.
    Element(Range<usize>),
    /// The closing tag of the stream.
    Close,
}

/// Walks over the bytes of a stream. Its positions are offsets into the buffer it is given; the
/// owner of the buffer reports with [`Scanner::consumed`] what it has dropped from the front.
#[derive(Debug, Default)]
pub struct Scanner {
    /// The number of open elements below the stream header.
    depth: u32,
    element_start: usize,
    position: usize,
}

impl Scanner {
    /// The next event in `buffer`, or `None` until more bytes have come.
    pub fn next(&mut self, buffer: &[u8]) -> Option<Event> {
        loop {
            let open = self.position + memchr(b'<', buffer.get(self.position..)?)?;
            self.position = open;
            let end = tag_end(buffer, open + 1)?;
            let tag = &buffer[open..=end];
            self.position = end + 1;
            match tag.get(1) {
                Some(b'?') => {}
                Some(b'/') if self.depth == 0 => return Some(Event::Close),
                Some(b'/') => {
                    self.depth -= 1;
                    if self.depth == 0 {
                        return Some(Event::Element(self.element_start..self.position));
                    }
                }
                _ if tag.starts_with(b"<stream:stream") => return Some(Event::Open),
                _ => {
                    if self.depth == 0 {
                        self.element_start = open;
                    }
                    if tag.ends_with(b"/>") {
                        if self.depth == 0 {
                            return Some(Event::Element(open..self.position));
                        }
                    } else {
                        self.depth += 1;
                    }
                }
            }
        }
    }

    /// How many bytes at the front of the buffer are no longer needed.
    pub fn consumable(&self) -> usize {
        if self.depth == 0 {
            self.position
        } else {
            self.element_start
        }
    }

    /// Records that `bytes` were dropped from the front of the buffer.
    pub fn consumed(&mut self, bytes: usize) {
        self.position -= bytes;
        self.element_start = self.element_start.saturating_sub(bytes);
    }
}

/// The place of the `>` that ends the tag; quoted attribute values may hold that character.
pub fn tag_end(buffer: &[u8], mut at: usize) -> Option<usize> {
    loop {
        let found = at + memchr3(b'>', b'\'', b'"', buffer.get(at..)?)?;
        let byte = buffer[found];
        if byte == b'>' {
            return Some(found);
        }
        at = found + 1;
        at += memchr(byte, buffer.get(at..)?)? + 1;
    }
}

/// The value of the first attribute with this name, which may belong to a child element. That is
/// precise enough for the load generator.
pub fn attribute<'a>(element: &'a [u8], name: &str) -> Option<&'a str> {
    let mut from = 0;
    loop {
        let at = from + memchr::memmem::find(&element[from..], name.as_bytes())?;
        from = at + name.len();
        let quote = match (
            at.checked_sub(1).map(|i| element[i]),
            element.get(from..from + 2),
        ) {
            (Some(b' '), Some([b'=', quote @ (b'\'' | b'"')])) => *quote,
            _ => continue,
        };
        let value = &element[from + 2..];
        return std::str::from_utf8(&value[..memchr(quote, value)?]).ok();
    }
}

/// Whether a stanza is an error, such as a message that has bounced.
pub fn is_error(stanza: &[u8]) -> bool {
    attribute(stanza, "type") == Some("error")
}

/// The text of the first element with this start tag, up to the next tag.
pub fn text_after<'a>(element: &'a [u8], tag: &str) -> Option<&'a str> {
    let at = memchr::memmem::find(element, tag.as_bytes())? + tag.len();
    let at = at + memchr(b'>', &element[at..])? + 1;
    let end = at + memchr(b'<', &element[at..])?;
    std::str::from_utf8(&element[at..end]).ok()
}

/// Whether the bytes occur in the element.
pub fn contains(element: &[u8], what: &str) -> bool {
    memchr::memmem::find(element, what.as_bytes()).is_some()
}
