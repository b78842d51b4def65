//! A strict parser on top of quick-xml, for XML 1.0 and Namespaces in XML 1.0 as restricted by RFC 6120 §11
//!
//! It parses one complete element; [`crate::framing`] handles streams. All well-formedness checks are made here and nowhere
//! else, so all code that reads received bytes can rely on the same guarantees.

use crate::error::{StreamCondition, StreamError};

mod scanner;
pub(crate) mod text;

pub(crate) use scanner::Scanner;

/// Why bytes are not an element that RFC 6120 allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    /// The input violates XML 1.0 or Namespaces in XML 1.0.
    #[error("not well-formed: {0}")]
    NotWellFormed(&'static str),
    /// A comment, a processing instruction, a DTD or an entity of one (RFC 6120 §11.1).
    #[error("restricted XML: {0}")]
    Restricted(&'static str),
    /// Not UTF-8 (RFC 6120 §11.6).
    #[error("not UTF-8")]
    Encoding,
    /// The input exceeds the named limit, which is one of [`Limits`](crate::Limits) or a fixed limit of the parser.
    #[error("over the limit {0}")]
    Limit(&'static str),
    /// Text where only elements may stand.
    #[error("bad format: {0}")]
    BadFormat(&'static str),
    /// A top-level element that is no stanza.
    #[error("not a stanza")]
    NotAStanza,
    /// `from` is not the sender's address (RFC 6120 §8.1.2.1).
    #[error("invalid from")]
    InvalidFrom,
}

impl ParseError {
    /// The stream error that RFC 6120 §4.9.3 names for it.
    pub fn condition(&self) -> StreamCondition {
        match self {
            ParseError::NotWellFormed(_) => StreamCondition::NotWellFormed,
            ParseError::Restricted(_) => StreamCondition::RestrictedXml,
            ParseError::Encoding => StreamCondition::UnsupportedEncoding,
            ParseError::Limit(_) => StreamCondition::PolicyViolation,
            ParseError::BadFormat(_) => StreamCondition::BadFormat,
            ParseError::NotAStanza => StreamCondition::UnsupportedStanzaType,
            ParseError::InvalidFrom => StreamCondition::InvalidFrom,
        }
    }
}

impl From<ParseError> for StreamError {
    fn from(error: ParseError) -> StreamError {
        let stream_error = StreamError::with_text(error.condition(), error.to_string());
        match error {
            ParseError::Limit(limit) => stream_error.limit(limit),
            _ => stream_error,
        }
    }
}

/// A byte range of the input. Offsets have 32 bits, to keep indexes small.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Span {
    pub start: u32,
    pub end: u32,
}

impl Span {
    pub fn new(start: usize, end: usize) -> Span {
        let narrow = |at| u32::try_from(at).expect("inputs are shorter than 4 GiB");
        Span {
            start: narrow(start),
            end: narrow(end),
        }
    }

    pub fn of<'a>(&self, input: &'a [u8]) -> &'a [u8] {
        &input[self.start as usize..self.end as usize]
    }

    pub fn str<'a>(&self, input: &'a [u8]) -> &'a str {
        std::str::from_utf8(self.of(input)).expect("the scanner checks the input to be UTF-8")
    }

    pub fn len(&self) -> usize {
        (self.end - self.start) as usize
    }

    pub fn is_empty(&self) -> bool {
        self.start == self.end
    }

    /// The local part of a name. `prefix` is the length of its prefix, or 0.
    pub fn without_prefix(&self, prefix: u16) -> Span {
        let skip = if prefix == 0 {
            0
        } else {
            u32::from(prefix) + 1
        };
        Span {
            start: self.start + skip,
            end: self.end,
        }
    }

    pub fn shifted(&self, by: isize) -> Span {
        Span::new(
            (self.start as usize)
                .checked_add_signed(by)
                .expect("stays within the input"),
            (self.end as usize)
                .checked_add_signed(by)
                .expect("stays within the input"),
        )
    }
}

/// Refers to a namespace name without copying it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NsRef {
    /// No namespace.
    None,
    /// The content namespace of the stream, which the rest of the server sees as `jabber:client`.
    Content,
    /// The namespace of `xml:` attributes.
    Xml,
    /// A range of the input that can be used as it is.
    Span(Span),
    /// A range of the input that must be unescaped first.
    Escaped(Span),
    /// The index of a prefix of the stream header.
    Header(u16),
}

/// An attribute that is not a namespace declaration.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attr {
    /// The whole name.
    pub name: Span,
    /// The length of the prefix in bytes, or 0 if there is none.
    pub prefix: u16,
    /// The value between the quotes, still escaped.
    pub value: Span,
    /// The namespace of a prefixed attribute.
    pub ns: NsRef,
}

impl Attr {
    pub fn local(&self) -> Span {
        self.name.without_prefix(self.prefix)
    }
}

/// A token from [`Scanner::next`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum Token {
    /// A start tag, whose attributes are in [`Scanner::attrs`]. A self-closing tag is also followed by an `End`.
    Start(Start),
    /// The end of the innermost open element, with the offset just after its tag.
    End(usize),
    /// Raw text: either a single reference such as `&amp;`, or text without references.
    Text(Span),
    /// The inside of a CDATA section.
    CData(Span),
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Start {
    /// The position of `<`.
    pub start: usize,
    /// The position just after `>`.
    pub end: usize,
    /// The local name.
    pub name: Span,
    /// The name with its prefix.
    pub qname: Span,
    pub ns: NsRef,
    /// The range of the tag's own `xmlns` attribute, including the white space before it.
    pub default_ns: Option<Span>,
    pub empty: bool,
}
