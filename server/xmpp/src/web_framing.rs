//! RFC 7395 §3.3: converts between elements that are sent as separate XML documents and a continuous XML stream
//!
//! WebSocket and BOSH use this conversion, so that the rest of the server only sees the byte stream of RFC 6120.

use std::borrow::Cow;

use memchr::{memchr, memchr3};

use crate::element::{Element, write_attr};
use crate::error::{StreamCondition, StreamError};
use crate::limits::Limits;
use crate::ns;
use crate::stream::{CLOSE, StreamContext, StreamHeader};
use crate::xml::text::is_space;

/// The maximum size of a message with `<open/>` or `<close/>`.
const HEADER_BYTES: usize = 4 * 1024;

/// A fragment of the server's outgoing stream.
#[derive(Debug)]
pub enum Written<'a> {
    /// The header.
    Open(StreamHeader),
    /// A fragment of an element: its name, the namespace declarations that make it self-contained, and the rest.
    Element {
        /// The `<` and the name of the start tag. It is empty in all but the first fragment.
        name: &'a [u8],
        /// The namespace declarations to insert after the name.
        declared: &'static str,
        /// The remaining bytes of this fragment.
        rest: &'a [u8],
        /// Whether this is the element's last fragment.
        ends: bool,
    },
    /// A whitespace keepalive between elements.
    Space,
    /// The closing tag.
    Close,
}

/// Splits the server's outgoing stream into elements, however the writes are fragmented.
#[derive(Debug, Default)]
pub struct Outgoing {
    scanner: ElementScanner,
    /// Whether the last fragment ended inside an element.
    in_element: bool,
    /// The beginning of a tag whose end is not written yet.
    partial_tag: Vec<u8>,
}

impl Outgoing {
    /// Whether the stream is between two elements, with none partly written.
    pub fn is_between(&self) -> bool {
        !self.in_element && self.partial_tag.is_empty()
    }

    /// Processes the next bytes of the stream.
    pub fn cut(&mut self, bytes: &[u8], mut each: impl FnMut(Written<'_>)) {
        let joined = join(&mut self.partial_tag, bytes);
        let mut rest = joined.as_deref().unwrap_or(bytes);
        while let Some(first) = rest.first() {
            if is_space(*first) && !self.in_element {
                each(Written::Space);
                rest = rest.trim_ascii_start();
                continue;
            }
            let tag = if self.in_element {
                Tag::default()
            } else {
                match Tag::read(rest) {
                    Some(tag) => tag,
                    None => {
                        self.partial_tag = rest.to_vec();
                        return;
                    }
                }
            };
            let (whole, after) = rest.split_at(tag.end);
            if whole.starts_with(b"<?") {
                rest = after;
            } else if whole.starts_with(b"</") {
                each(Written::Close);
                rest = after;
            } else if &whole[..tag.name_end] == b"<stream:stream" {
                // The server wrote this header, so it is valid.
                let header = StreamHeader::parse(whole, &Limits::TRUSTED);
                each(Written::Open(header.unwrap_or_default()));
                rest = after;
            } else {
                let end = self.scanner.end(rest);
                self.in_element = end.is_none();
                let (element, after) = rest.split_at(end.unwrap_or(rest.len()));
                each(Written::Element {
                    name: &element[..tag.name_end],
                    declared: tag.missing_declarations(),
                    rest: &element[tag.name_end..],
                    ends: end.is_some(),
                });
                rest = after;
            }
        }
    }
}

/// The relevant parts of a start tag. The default value needs no added declarations.
#[derive(Default)]
struct Tag {
    name_end: usize,
    end: usize,
    lacks_default_ns: bool,
    lacks_stream_ns: bool,
}

impl Tag {
    /// Reads the tag at the start of `bytes`. Returns `None` if it is incomplete.
    fn read(bytes: &[u8]) -> Option<Tag> {
        let ends_name = |byte: &u8| is_space(*byte) || matches!(byte, b'/' | b'>');
        let name_end = 1 + bytes.get(1..)?.iter().position(ends_name)?;
        let mut tag = Tag {
            name_end,
            end: 0,
            lacks_default_ns: true,
            lacks_stream_ns: bytes.starts_with(b"<stream:"),
        };
        let (mut quote, mut attribute_start) = (None, name_end);
        for (at, byte) in bytes.iter().enumerate().skip(name_end) {
            match (quote, byte) {
                (Some(open), byte) if open == byte => quote = None,
                (Some(_), _) => {}
                (None, b'\'' | b'"') => quote = Some(byte),
                (None, b'=') => match &bytes[attribute_start..at] {
                    b"xmlns" => tag.lacks_default_ns = false,
                    b"xmlns:stream" => tag.lacks_stream_ns = false,
                    _ => {}
                },
                (None, b'>') => {
                    tag.end = at + 1;
                    return Some(tag);
                }
                (None, byte) if is_space(*byte) => attribute_start = at + 1,
                (None, _) => {}
            }
        }
        None
    }

    fn missing_declarations(&self) -> &'static str {
        match (self.lacks_default_ns, self.lacks_stream_ns) {
            (false, false) => "",
            (true, false) => " xmlns='jabber:client'",
            (false, true) => " xmlns:stream='http://etherx.jabber.org/streams'",
            (true, true) => {
                " xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'"
            }
        }
    }
}

/// Joins a client's messages into a stream. It checks only that each is one element; the stream's reader validates the rest.
#[derive(Debug, Default)]
pub struct Incoming {
    scanner: ElementScanner,
    stage: Stage,
    /// The beginning of a message that may be a header.
    head: Vec<u8>,
}

/// The position in a message, relative to its one element.
#[derive(Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Before,
    Inside,
    After,
}

impl Incoming {
    /// Whether the stream is between two messages, with none partly received.
    pub fn is_between(&self) -> bool {
        self.stage == Stage::Before && self.head.is_empty()
    }

    /// Converts the next fragment of a message and appends it to `out`. `last` marks the final fragment.
    ///
    /// # Errors
    /// If the message is not exactly one element. The stream must then be closed.
    pub fn take(&mut self, piece: &[u8], last: bool, out: &mut Vec<u8>) -> Result<(), StreamError> {
        let joined = join(&mut self.head, piece);
        let mut rest = joined.as_deref().unwrap_or(piece);
        if self.stage == Stage::Before {
            let content = skip_declaration(rest);
            if may_be_header(content) {
                if last {
                    return header(content, out);
                }
                if rest.len() > HEADER_BYTES {
                    return Err(malformed("stream header too long"));
                }
                self.head = rest.to_vec();
                return Ok(());
            }
            self.stage = Stage::Inside;
            rest = content;
        }
        if self.stage == Stage::Inside {
            let end = self.scanner.end(rest);
            let (element, after) = rest.split_at(end.unwrap_or(rest.len()));
            out.extend_from_slice(element);
            rest = after;
            if end.is_some() {
                self.stage = Stage::After;
            }
        }
        if !rest.trim_ascii().is_empty() {
            return Err(malformed("more than one element in a message"));
        }
        if last && self.stage != Stage::After {
            return Err(malformed("the message ends within an element"));
        }
        if last {
            self.stage = Stage::Before;
        }
        Ok(())
    }
}

/// Takes the buffered bytes out of `held` and appends `bytes` to them. Returns `None` if nothing was buffered.
fn join(held: &mut Vec<u8>, bytes: &[u8]) -> Option<Vec<u8>> {
    let mut held = std::mem::take(held);
    held.extend_from_slice(if held.is_empty() { &[] } else { bytes });
    (!held.is_empty()).then_some(held)
}

/// Skips a complete XML declaration, if there is one.
fn skip_declaration(message: &[u8]) -> &[u8] {
    let end = message
        .starts_with(b"<?xml")
        .then(|| memchr(b'>', message))
        .flatten();
    message[end.map_or(0, |end| end + 1)..].trim_ascii_start()
}

/// Whether a message is `<open/>` or `<close/>`, or a prefix of one.
fn may_be_header(content: &[u8]) -> bool {
    [&b"<?xml"[..], b"<open", b"<close"].iter().any(|name| {
        let common = content.len().min(name.len());
        let ends_name = |byte: &u8| !byte.is_ascii_alphanumeric() && !b"-_.:".contains(byte);
        content[..common] == name[..common] && content.get(name.len()).is_none_or(ends_name)
    })
}

/// Converts `<open/>` to a stream header, or `<close/>` to the stream's closing tag, and appends it to `out`.
fn header(message: &[u8], out: &mut Vec<u8>) -> Result<(), StreamError> {
    if message.is_empty() {
        // Older clients use this as a keepalive.
        out.push(b' ');
        return Ok(());
    }
    let outside = StreamContext {
        content_ns: Cow::Borrowed(""),
        ..StreamContext::default()
    };
    let element = Element::parse_in(message, &outside, &Limits::BEFORE_LOGIN)?;
    if element.ns() != ns::FRAMING {
        return Err(StreamCondition::InvalidNamespace.into());
    }
    if element.name() == "close" {
        out.extend_from_slice(CLOSE.as_bytes());
        return Ok(());
    }
    let mut text = String::new();
    write_header(&mut text, &element, element.attr("version"));
    out.extend_from_slice(text.as_bytes());
    Ok(())
}

/// Appends a client's stream header, with the attributes of the transport's opening element.
pub fn write_header(out: &mut String, opening: &Element, version: Option<&str>) {
    out.push_str("<stream:stream");
    for name in ["to", "from", "xml:lang"] {
        if let Some(value) = opening.attr(name) {
            write_attr(out, name, value);
        }
    }
    if let Some(version) = version {
        write_attr(out, "version", version);
    }
    write_attr(out, "xmlns", ns::CLIENT);
    write_attr(out, "xmlns:stream", ns::STREAM);
    out.push('>');
}

/// Appends `<open/>` for a stream's header.
pub fn write_open(out: &mut String, header: &StreamHeader) {
    out.push_str("<open");
    write_attr(out, "xmlns", ns::FRAMING);
    for (name, value) in [
        ("from", &header.from),
        ("to", &header.to),
        ("id", &header.id),
        ("xml:lang", &header.lang),
    ] {
        if let Some(value) = value {
            write_attr(out, name, value);
        }
    }
    out.push_str(" version='1.0'/>");
}

/// The WebSocket equivalent of the stream's closing tag.
pub const FRAMED_CLOSE: &str = "<close xmlns='urn:ietf:params:xml:ns:xmpp-framing'/>";

fn malformed(text: &'static str) -> StreamError {
    StreamError::with_text(StreamCondition::NotWellFormed, text)
}

/// Scans fragmented XML just enough to find the end of each top-level element.
#[derive(Clone, Copy, Debug, Default)]
struct ElementScanner {
    state: ScanState,
    /// The number of open elements.
    depth: u32,
}

#[derive(Clone, Copy, Debug, Default)]
enum ScanState {
    #[default]
    Text,
    /// After a `<`.
    Markup,
    /// In a start tag. `slash` is true if the previous fragment ended with `/`.
    Start { slash: bool },
    /// In a start tag, within these quotes.
    Quoted(u8),
    /// In an end tag.
    End,
    /// In a CDATA section, after this many consecutive `]`.
    CData(u8),
}

impl ElementScanner {
    /// The end of the current element, if it is within `bytes`.
    fn end(&mut self, bytes: &[u8]) -> Option<usize> {
        let mut at = 0;
        while let Some(rest) = bytes.get(at..).filter(|rest| !rest.is_empty()) {
            let found = match self.state {
                ScanState::Text => memchr(b'<', rest),
                ScanState::Markup => Some(0),
                ScanState::Start { .. } => memchr3(b'>', b'\'', b'"', rest),
                ScanState::Quoted(quote) => memchr(quote, rest),
                ScanState::End | ScanState::CData(_) => memchr(b'>', rest),
            };
            let Some(found) = found else {
                self.suspend(rest);
                return None;
            };
            at += found + 1;
            if self.step(&rest[..found], rest[found]) {
                return Some(at);
            }
        }
        None
    }

    /// Saves the state needed to continue with the next fragment.
    fn suspend(&mut self, rest: &[u8]) {
        match &mut self.state {
            ScanState::Start { slash } => *slash = rest.ends_with(b"/"),
            ScanState::CData(brackets) => *brackets = trailing_brackets(*brackets, rest),
            _ => {}
        }
    }

    /// Advances past a delimiter, and returns whether an element ends there.
    fn step(&mut self, before: &[u8], byte: u8) -> bool {
        let mut ends = false;
        self.state = match (self.state, byte) {
            (ScanState::Text, _) => ScanState::Markup,
            (ScanState::Markup, b'/') => ScanState::End,
            (ScanState::Markup, b'!') => ScanState::CData(0),
            (ScanState::Markup, _) => ScanState::Start { slash: false },
            (ScanState::Start { slash }, b'>') => {
                let is_empty = before.last().map_or(slash, |last| *last == b'/');
                self.depth += u32::from(!is_empty);
                ends = self.depth == 0;
                ScanState::Text
            }
            (ScanState::Start { .. }, quote) => ScanState::Quoted(quote),
            (ScanState::Quoted(_), _) => ScanState::Start { slash: false },
            (ScanState::End, _) => {
                self.depth = self.depth.saturating_sub(1);
                ends = self.depth == 0;
                ScanState::Text
            }
            (ScanState::CData(brackets), _) if trailing_brackets(brackets, before) == 2 => {
                ScanState::Text
            }
            (ScanState::CData(_), _) => ScanState::CData(0),
        };
        ends
    }
}

/// Counts the `]` at the end of `bytes`, up to two. `before` is the count at the end of the previous fragment.
fn trailing_brackets(before: u8, bytes: &[u8]) -> u8 {
    let brackets = bytes.iter().rev().take(2).take_while(|byte| **byte == b']');
    let count = brackets.count();
    let total = if count == bytes.len() {
        count + usize::from(before)
    } else {
        count
    };
    total.min(2) as u8
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Splits a stream that is written in fragments of this length, and returns one element per line.
    fn cut(stream: &str, piece: usize) -> String {
        let (mut outgoing, mut lines) = (Outgoing::default(), Vec::new());
        for piece in stream.as_bytes().chunks(piece) {
            outgoing.cut(piece, |written| match written {
                Written::Open(header) => {
                    let mut open = String::new();
                    write_open(&mut open, &header);
                    lines.extend_from_slice(open.as_bytes());
                    lines.push(b'\n');
                }
                Written::Element {
                    name,
                    declared,
                    rest,
                    ends,
                } => {
                    lines.extend([name, declared.as_bytes(), rest].concat());
                    lines.extend(ends.then_some(b'\n'));
                }
                Written::Space => lines.extend(b"_\n"),
                Written::Close => lines.extend(b"close\n"),
            });
        }
        assert!(outgoing.is_between());
        String::from_utf8(lines).expect("text")
    }

    #[test]
    fn a_stream_is_cut_into_elements_that_stand_alone() {
        let stream = "<?xml version='1.0'?><stream:stream from='a&amp;b' id='x' xml:lang='en' version='1.0' \
            xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'><stream:features><a xmlns='urn:a'/>\
            </stream:features> <message a='/>'><b><![CDATA[</message>]]]></b><c a=\"'>\"/></message><r xmlns='urn:r'/>\
            <iq\nid='1' b:xmlns='c'/></stream:stream>";
        let lines = "<open xmlns='urn:ietf:params:xml:ns:xmpp-framing' from='a&amp;b' id='x' xml:lang='en' version='1.0'/>\n\
            <stream:features xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'><a xmlns='urn:a'/>\
            </stream:features>\n_\n\
            <message xmlns='jabber:client' a='/>'><b><![CDATA[</message>]]]></b><c a=\"'>\"/></message>\n\
            <r xmlns='urn:r'/>\n<iq xmlns='jabber:client'\nid='1' b:xmlns='c'/>\nclose\n";
        for piece in 1..stream.len() {
            assert_eq!(cut(stream, piece), lines, "in pieces of {piece}");
        }
    }

    /// Joins messages that arrive in fragments of this length.
    fn joined(messages: &[&str], piece: usize) -> Result<String, StreamError> {
        let (mut incoming, mut stream) = (Incoming::default(), Vec::new());
        for message in messages {
            let mut pieces = message.as_bytes().chunks(piece).peekable();
            while let Some(piece) = pieces.next() {
                incoming.take(piece, pieces.peek().is_none(), &mut stream)?;
            }
        }
        assert!(incoming.is_between());
        Ok(String::from_utf8(stream).expect("text"))
    }

    const FRAMING: &str = "xmlns=\"urn:ietf:params:xml:ns:xmpp-framing\"";

    #[test]
    fn messages_are_joined_to_a_stream() {
        let open = format!(
            "<?xml version='1.0'?> <open {FRAMING} to='a&amp;b' version='1.0' xml:lang='de'></open>"
        );
        let close = format!("<close {FRAMING}/>");
        let message = "<message xmlns='jabber:client'><openness/><a b='>'/></message>";
        let messages = [
            &open,
            message,
            "<openness/> ",
            " ",
            "<?xml version='1.0'?><a/>",
            &close,
        ];
        let stream = format!(
            "<stream:stream to='a&amp;b' xml:lang='de' version='1.0' xmlns='jabber:client' \
             xmlns:stream='http://etherx.jabber.org/streams'>{message}<openness/> <a/></stream:stream>"
        );
        for piece in 1..open.len() {
            assert_eq!(joined(&messages, piece).as_ref(), Ok(&stream), "{piece}");
        }
    }

    #[test]
    fn a_message_is_one_element() {
        for (message, condition) in [
            ("<a/><b/>", StreamCondition::NotWellFormed),
            ("<a>", StreamCondition::NotWellFormed),
            ("<a", StreamCondition::NotWellFormed),
            ("text", StreamCondition::NotWellFormed),
            ("<a/>text", StreamCondition::NotWellFormed),
            ("<open/>", StreamCondition::InvalidNamespace),
            ("<close xmlns='urn:x'/>", StreamCondition::InvalidNamespace),
            ("<open xmlns='urn:x'", StreamCondition::NotWellFormed),
        ] {
            for piece in 1..=message.len() {
                let error = joined(&[message], piece).expect_err(message);
                assert_eq!(error.condition, condition, "{message} in pieces of {piece}");
            }
        }
        let long = format!("<open {FRAMING} to='{}'/>", "a".repeat(2 * HEADER_BYTES));
        assert!(joined(&[&long], 100).is_err());
        assert!(joined(&[&long], long.len()).is_err());
    }
}
