//! RFC 6120 §8: validates and indexes a stanza in one pass
//!
//! The index (`Inner`) holds the byte offsets of the tags, the direct children, and the attributes that routing needs (`Slot`).
//! The bytes must also be valid on any other stream. Usually, editing the start tag is enough for that; otherwise the stanza is
//! parsed into a tree and serialised again.

use std::borrow::Cow;

use bytes::Bytes;
use smallvec::SmallVec;

use super::rewrite::{Edit, Edits};
use super::{Address, AttrAt, ChildAt, Inner, Kind, Slot};
use crate::element::Element;
use crate::jid::{FullJid, Jid};
use crate::limits::Limits;
use crate::stream::StreamContext;
use crate::xml::text::{is_space, normalise_attribute};
use crate::xml::{NsRef, ParseError, Scanner, Span, Start, Token};

/// Reads a stanza and makes it independent of its stream.
pub(super) fn receive(
    bytes: Bytes,
    context: &StreamContext,
    limits: &Limits,
) -> Result<Inner, ParseError> {
    let scanned = scan(&bytes, context, limits)?;
    if scanned.reserialise {
        let tree = Element::parse_in(&bytes, context, limits)?;
        if tree.written_bytes(crate::ns::CLIENT) > limits.stanza_bytes {
            return Err(ParseError::Limit("stanza_bytes"));
        }
        let neutral_context = StreamContext {
            content_ns: crate::ns::CLIENT.into(),
            prefixes: Vec::new(),
            ..context.clone()
        };
        // The serialiser declares each namespace on the element that uses it, so its output needs no second conversion.
        let bytes = Bytes::from(tree.to_xml());
        let rescanned = scan(&bytes, &neutral_context, &Limits::TRUSTED)?;
        return finish(rescanned, bytes, &neutral_context);
    }
    finish(scanned, bytes, context)
}

/// The result of scanning a stanza, before anything is inherited from its stream.
struct Scanned {
    inner: Inner,
    /// The start tag's own `xmlns` attribute. It is removed, so that the stanza inherits the namespace of each stream.
    default_ns: Option<Span>,
    /// Whether the stanza must be serialised again: it depends on its stream's namespaces, a descendant uses a prefix that the
    /// root declares, or the root's name has a prefix.
    reserialise: bool,
}

/// Adds the attributes that a stanza inherits from its stream.
fn finish(scanned: Scanned, bytes: Bytes, context: &StreamContext) -> Result<Inner, ParseError> {
    let mut inner = scanned.inner;
    inner.bytes = bytes;
    let mut edits: Edits<'_> = SmallVec::new();
    if let Some(cut) = scanned.default_ns {
        edits.push(Edit::cut(cut));
    }
    if inner.attrs[Slot::Lang as usize].is_none()
        && let Some(lang) = context.lang.as_deref()
    {
        edits.push(Edit::set(&inner, Slot::Lang, lang));
    }
    match &context.sender {
        Some(sender) if has_full_from(&inner, sender)? => {
            inner.from = Address::Valid(sender.to_jid())
        }
        Some(sender) => edits.push(Edit::address(&inner, Slot::From, sender.to_jid())),
        None => inner.from = inner.address(Slot::From, &mut edits),
    }
    inner.to = inner.address(Slot::To, &mut edits);
    if edits.is_empty() {
        Ok(inner)
    } else {
        Ok(inner.edited(edits, &[], &[]))
    }
}

/// RFC 6120 §8.1.2.1: whether `from` is already the sender's full JID. Fails if it is another entity's address.
fn has_full_from(inner: &Inner, sender: &FullJid) -> Result<bool, ParseError> {
    let Some(at) = inner.attrs[Slot::From as usize] else {
        return Ok(false);
    };
    let written = at.value.of(&inner.bytes);
    if written == sender.as_str().as_bytes() {
        return Ok(true);
    }
    // An empty value, as from an unfilled template, impersonates nobody.
    if written.is_empty() || written == sender.bare_str().as_bytes() {
        return Ok(false);
    }
    match Jid::parse(&normalise_attribute(at.value.str(&inner.bytes))) {
        Ok(jid) if jid == *sender.as_str() || jid == *sender.bare_str() => Ok(false),
        _ => Err(ParseError::InvalidFrom),
    }
}

impl Inner {
    /// Parses the address in `slot`. If it is not normalised, like `Anna@LOCALHOST`, adds an edit that normalises it, because
    /// recipients may compare addresses byte by byte.
    fn address(&self, slot: Slot, edits: &mut Edits<'_>) -> Address {
        let Some(at) = self.attrs[slot as usize] else {
            return Address::Absent;
        };
        let written = normalise_attribute(at.value.str(&self.bytes));
        let Ok(jid) = Jid::parse(&written) else {
            return Address::Malformed;
        };
        if jid != *written {
            edits.push(Edit::address(self, slot, jid.clone()));
        }
        Address::Valid(jid)
    }
}

/// Validates and indexes the stanza. `scanner.depth()` counts the elements that are open after a token, so a direct child starts
/// at depth 2 and ends at depth 1.
fn scan(bytes: &Bytes, context: &StreamContext, limits: &Limits) -> Result<Scanned, ParseError> {
    let mut scanner = Scanner::new(bytes, context, limits)?;
    let Some(Token::Start(root)) = scanner.next()? else {
        return Err(ParseError::NotWellFormed("no element"));
    };
    let mut inner = root_tag(&scanner, bytes, &root)?;
    let mut child: Option<ChildAt> = None;
    let mut last_end = inner.open_end as usize;
    while let Some(token) = scanner.next()? {
        match token {
            Token::Start(start) if scanner.depth() == 2 => child = Some(child_at(&start)),
            Token::End(end) if scanner.depth() == 1 => {
                if let Some(mut child) = child.take() {
                    // `Span::new` only narrows the offset to 32 bits.
                    child.whole.end = Span::new(end, end).end;
                    inner.children.push(child);
                }
            }
            Token::End(end) if scanner.depth() == 0 => last_end = end,
            _ => {}
        }
    }
    if !inner.empty {
        // The end tag is `</`, the name of the start tag, perhaps white space, and `>`.
        let mut at = last_end - 1;
        while is_space(bytes[at - 1]) {
            at -= 1;
        }
        inner.close_start = Span::new(at - root.qname.len() - 2, at).start;
    }
    let reserialise =
        scanner.depends_on_stream || scanner.root_prefix_used || root.qname != root.name;
    Ok(Scanned {
        inner,
        default_ns: root.default_ns,
        reserialise,
    })
}

fn root_tag(scanner: &Scanner<'_>, bytes: &Bytes, root: &Start) -> Result<Inner, ParseError> {
    let kind = match root.name.of(bytes) {
        b"message" => Kind::Message,
        b"presence" => Kind::Presence,
        b"iq" => Kind::Iq,
        _ => return Err(ParseError::NotAStanza),
    };
    if root.ns != NsRef::Content {
        return Err(ParseError::NotAStanza);
    }
    let open_end = Span::new(root.end, root.end).end;
    let mut inner = Inner {
        bytes: Bytes::new(),
        kind,
        name_end: root.qname.end,
        open_end,
        close_start: open_end,
        empty: root.empty,
        attrs: [None; Slot::COUNT],
        to: Address::Absent,
        from: Address::Absent,
        children: SmallVec::new(),
    };
    for attr in &scanner.attrs {
        let slot = match attr.name.of(bytes) {
            b"id" => Slot::Id,
            b"type" => Slot::Type,
            b"to" => Slot::To,
            b"from" => Slot::From,
            b"xml:lang" => Slot::Lang,
            _ => continue,
        };
        // Every attribute is preceded by at least one white space character.
        inner.attrs[slot as usize] = Some(AttrAt {
            start: attr.name.start - 1,
            value: attr.value,
        });
    }
    Ok(inner)
}

fn child_at(start: &Start) -> ChildAt {
    ChildAt {
        whole: Span::new(start.start, start.end),
        name: start.name,
        ns: start.ns,
    }
}

/// Reads an attribute from the first start tag in `bytes`, which must be valid XML.
pub(super) fn attribute<'a>(bytes: &'a [u8], name: &str) -> Option<Cow<'a, str>> {
    let context = StreamContext::default();
    let mut scanner = Scanner::checked(bytes, &context, &Limits::TRUSTED);
    scanner.next().ok()??;
    let found = scanner
        .attrs
        .iter()
        .find(|attr| attr.name.of(bytes) == name.as_bytes())?;
    Some(normalise_attribute(found.value.str(bytes)))
}
