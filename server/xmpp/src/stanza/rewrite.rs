//! RFC 6120 §8: creates a modified copy of a stanza with one allocation
//!
//! A stanza (`Inner`) is its bytes and an index of byte offsets: of its tags, its direct children (`ChildAt`), and the attributes
//! `from`, `to`, `id`, `type` and `xml:lang`, each of which is a `Slot`. A copy splices the bytes and shifts the offsets.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;

use super::{Address, AttrAt, Child, ChildAt, Inner, Slot, Stanza};
use crate::element::Element;
use crate::jid::Jid;
use crate::limits::Limits;
use crate::ns;
use crate::stream::StreamContext;
use crate::xml::text::escaped_attribute;
use crate::xml::{NsRef, Scanner, Span, Token};

/// A serialised element that can be appended to any number of stanzas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fragment {
    /// The positions of the element and its name within `xml`.
    child: ChildAt,
    xml: String,
}

impl Fragment {
    /// Serialises the element as self-contained XML.
    pub fn new(element: &Element) -> Fragment {
        Fragment::indexed(element.name(), element.ns(), element.to_xml())
    }

    /// Wraps XML without checking it. It must be one valid, unprefixed, self-contained element of this name and namespace.
    pub fn written(name: &str, ns: &str, xml: String) -> Fragment {
        debug_assert!(Element::parse_stored(&xml).is_ok_and(|element| element.is(name, ns)));
        Fragment::indexed(name, ns, xml)
    }

    fn indexed(name: &str, ns: &str, xml: String) -> Fragment {
        let ns = match ns {
            ns::CLIENT => NsRef::Content,
            "" => NsRef::None,
            ns::XML => NsRef::Xml,
            _ => default_namespace(&xml, name),
        };
        let start = if ns == NsRef::Xml { "<xml:".len() } else { 1 };
        let child = ChildAt {
            whole: Span::new(0, xml.len()),
            name: Span::new(start, start + name.len()),
            ns,
        };
        Fragment { child, xml }
    }

    pub fn as_str(&self) -> &str {
        &self.xml
    }
}

/// Locates the default namespace that the first start tag declares. `xml` must be valid.
fn default_namespace(xml: &str, name: &str) -> NsRef {
    // A fast path for the form that this crate writes: `<name xmlns='…'`.
    let tag = &xml[1 + name.len()..];
    if let Some(value) = tag.strip_prefix(" xmlns='")
        && let Some(length) = memchr::memchr2(b'\'', b'&', value.as_bytes())
        && value.as_bytes()[length] == b'\''
    {
        let start = xml.len() - value.len();
        return NsRef::Span(Span::new(start, start + length));
    }
    let context = StreamContext::default();
    let mut scanner = Scanner::checked(xml.as_bytes(), &context, &Limits::TRUSTED);
    match scanner.next() {
        Ok(Some(Token::Start(start))) => start.ns,
        _ => NsRef::Content,
    }
}

impl From<&Element> for Fragment {
    fn from(element: &Element) -> Fragment {
        Fragment::new(element)
    }
}

impl From<Element> for Fragment {
    fn from(element: Element) -> Fragment {
        Fragment::new(&element)
    }
}

/// Which direct children to leave out.
type Strip<'a> = &'a dyn Fn(&Child<'_>) -> bool;

/// Builds a modified copy of a [`Stanza`].
#[must_use]
pub struct Rewrite<'a> {
    stanza: &'a Stanza,
    edits: Edits<'a>,
    strip: Option<Strip<'a>>,
    append: SmallVec<&'a Fragment, 2>,
}

/// Changes to one start tag, at most one for each attribute.
pub(super) type Edits<'a> = SmallVec<Edit<'a>, 4>;

/// A change to the start tag.
pub(super) struct Edit<'a> {
    /// The bytes to replace: an attribute with its leading white space, or an empty span at which to insert a new one.
    cut: Span,
    /// Which attribute; `None` for one that the index does not know.
    slot: Option<Slot>,
    value: Value<'a>,
}

enum Value<'a> {
    Remove,
    /// A value that is already escaped.
    Text(Cow<'a, str>),
    Address(Jid),
    /// An address that needs escaping, with its escaped form.
    EscapedAddress(Jid, String),
}

impl<'a> Edit<'a> {
    /// Removes an attribute that is not indexed, such as `xmlns`.
    pub fn cut(cut: Span) -> Edit<'a> {
        Edit {
            cut,
            slot: None,
            value: Value::Remove,
        }
    }

    /// Sets an attribute.
    pub fn set(inner: &Inner, slot: Slot, value: &'a str) -> Edit<'a> {
        let value = Value::Text(escaped_attribute(value));
        inner.edit(slot, value)
    }

    /// Sets an address.
    pub fn address(inner: &Inner, slot: Slot, jid: Jid) -> Edit<'a> {
        let value = match escaped_attribute(jid.as_str()) {
            Cow::Borrowed(_) => Value::Address(jid),
            Cow::Owned(escaped) => Value::EscapedAddress(jid, escaped),
        };
        inner.edit(slot, value)
    }

    /// The attribute and the escaped value to write, or `None` for a removal.
    fn written(&self) -> Option<(Slot, &str)> {
        let text = match &self.value {
            Value::Remove => return None,
            Value::Text(text) => text,
            Value::Address(jid) => jid.as_str(),
            Value::EscapedAddress(_, text) => text,
        };
        Some((self.slot?, text))
    }

    /// The length of the text that replaces `cut`, which is ` name='value'` or nothing.
    fn bytes(&self) -> usize {
        self.written()
            .map_or(0, |(slot, text)| slot.name().len() + 4 + text.len())
    }
}

impl<'a> Rewrite<'a> {
    pub(super) fn new(stanza: &'a Stanza) -> Rewrite<'a> {
        Rewrite {
            stanza,
            edits: SmallVec::new(),
            strip: None,
            append: SmallVec::new(),
        }
    }

    /// Sets `from`.
    pub fn from(self, jid: impl Into<Jid>) -> Rewrite<'a> {
        let jid = jid.into();
        if self.stanza.from() == Some(&jid) {
            return self;
        }
        let edit = Edit::address(&self.stanza.0, Slot::From, jid);
        self.edit(edit)
    }

    /// Sets `to`.
    pub fn to(self, jid: impl Into<Jid>) -> Rewrite<'a> {
        let jid = jid.into();
        if self.stanza.to() == Some(&jid) {
            return self;
        }
        let edit = Edit::address(&self.stanza.0, Slot::To, jid);
        self.edit(edit)
    }

    /// Removes `to`.
    pub fn no_to(self) -> Rewrite<'a> {
        self.remove(Slot::To)
    }

    /// Removes `from`.
    pub fn no_from(self) -> Rewrite<'a> {
        self.remove(Slot::From)
    }

    /// Sets `id`.
    pub fn id(self, id: &'a str) -> Rewrite<'a> {
        let edit = Edit::set(&self.stanza.0, Slot::Id, id);
        self.edit(edit)
    }

    /// Sets `type`.
    pub fn type_attr(self, value: &'a str) -> Rewrite<'a> {
        let edit = Edit::set(&self.stanza.0, Slot::Type, value);
        self.edit(edit)
    }

    /// Sets `xml:lang`.
    pub fn lang(self, lang: &'a str) -> Rewrite<'a> {
        let edit = Edit::set(&self.stanza.0, Slot::Lang, lang);
        self.edit(edit)
    }

    /// Leaves out the direct children that `strip` picks.
    pub fn strip(mut self, strip: Strip<'a>) -> Rewrite<'a> {
        self.strip = Some(strip);
        self
    }

    /// Appends a child.
    pub fn append(mut self, fragment: &'a Fragment) -> Rewrite<'a> {
        self.append.push(fragment);
        self
    }

    /// Returns the modified copy, or a cheap clone of the original if nothing changes.
    pub fn build(self) -> Stanza {
        let inner = &self.stanza.0;
        let mut stripped: Stripped = SmallVec::new();
        if let Some(strip) = self.strip {
            let children = inner.children.iter();
            stripped.extend(children.map(|child| strip(&inner.child(child))));
        }
        if self.edits.is_empty() && self.append.is_empty() && !stripped.contains(&true) {
            return self.stanza.clone();
        }
        Stanza(Arc::new(inner.edited(self.edits, &stripped, &self.append)))
    }

    fn remove(self, slot: Slot) -> Rewrite<'a> {
        if self.stanza.0.attrs[slot as usize].is_none() {
            return self;
        }
        let edit = self.stanza.0.edit(slot, Value::Remove);
        self.edit(edit)
    }

    fn edit(mut self, edit: Edit<'a>) -> Rewrite<'a> {
        self.edits.retain(|other| other.slot != edit.slot);
        self.edits.push(edit);
        self
    }
}

/// For each child, whether it is removed. An empty list keeps all children.
type Stripped = SmallVec<bool, 8>;

impl Inner {
    /// An edit that replaces the attribute in `slot` or, if it is absent, inserts it after the element's name.
    fn edit<'a>(&self, slot: Slot, value: Value<'a>) -> Edit<'a> {
        let new = Span {
            start: self.name_end,
            end: self.name_end,
        };
        Edit {
            cut: self.attrs[slot as usize].map_or(new, |at| at.whole()),
            slot: Some(slot),
            value,
        }
    }

    /// Copies the stanza with `edits` applied to its start tag, the `stripped` children removed and `append` added. The new index
    /// is computed without parsing the result.
    pub(super) fn edited(
        &self,
        mut edits: Edits<'_>,
        stripped: &[bool],
        append: &[&Fragment],
    ) -> Inner {
        // At the same offset, insertions come before removals.
        edits.sort_unstable_by_key(|edit| (edit.cut.start, edit.cut.end, edit.slot));
        let added = edits.iter().map(Edit::bytes).sum::<usize>();
        let appended: usize = append.iter().map(|fragment| fragment.xml.len()).sum();
        // A self-closing tag that gets children loses its `/`, and gains `</name>`.
        let tags = if self.empty && appended > 0 {
            self.kind.as_str().len() + 2
        } else {
            0
        };
        let mut out = Vec::with_capacity(self.bytes.len() + added + appended + tags);
        let mut inner = self.start_tag(&mut out, &edits, !append.is_empty());
        inner.children = self.copy_children(&mut out, stripped);
        for fragment in append {
            inner
                .children
                .push(fragment.child.shifted(out.len() as isize));
            out.extend_from_slice(fragment.xml.as_bytes());
        }
        // `Span::new` only narrows the offset to 32 bits.
        inner.close_start = Span::new(out.len(), out.len()).start;
        if self.empty && !inner.empty {
            out.extend_from_slice(b"</");
            out.extend_from_slice(self.kind.as_str().as_bytes());
            out.push(b'>');
        } else {
            out.extend_from_slice(&self.bytes[self.close_start as usize..]);
        }
        inner.bytes = Bytes::from(out);
        inner
    }

    /// Writes the edited start tag, and returns its index. `adds_children` turns a self-closing tag into an opening one.
    fn start_tag(&self, out: &mut Vec<u8>, edits: &[Edit<'_>], adds_children: bool) -> Inner {
        let mut inner = Inner {
            bytes: Bytes::new(),
            empty: self.empty && !adds_children,
            attrs: self.attrs,
            to: self.to.clone(),
            from: self.from.clone(),
            children: SmallVec::new(),
            ..*self
        };
        for at in inner.attrs.iter_mut().flatten() {
            let before = edits.iter().filter(|edit| edit.cut.end <= at.start);
            let shift = before.map(|edit| edit.bytes() as isize - edit.cut.len() as isize);
            *at = at.shifted(shift.sum());
        }
        let mut copied = 0;
        for edit in edits {
            out.extend_from_slice(&self.bytes[copied..edit.cut.start as usize]);
            copied = edit.cut.end as usize;
            let Some(slot) = edit.slot else { continue };
            let written = edit.written();
            inner.attrs[slot as usize] = written.map(|(_, text)| write_attr(out, slot, text));
            let address = match &edit.value {
                Value::Address(jid) | Value::EscapedAddress(jid, _) => Address::Valid(jid.clone()),
                _ => Address::Absent,
            };
            match slot {
                Slot::To => inner.to = address,
                Slot::From => inner.from = address,
                _ => {}
            }
        }
        let tag_end = self.open_end as usize - if self.empty { 2 } else { 1 };
        out.extend_from_slice(&self.bytes[copied..tag_end]);
        out.extend_from_slice(if inner.empty { b"/>" } else { b">" });
        inner.open_end = Span::new(out.len(), out.len()).end;
        inner
    }

    /// Copies the stanza's content without the `stripped` children, and returns the new positions of the others.
    fn copy_children(&self, out: &mut Vec<u8>, stripped: &[bool]) -> SmallVec<ChildAt, 4> {
        let mut children = SmallVec::new();
        let mut copied = self.open_end as usize;
        for (at, child) in self.children.iter().enumerate() {
            if stripped.get(at) == Some(&true) {
                out.extend_from_slice(&self.bytes[copied..child.whole.start as usize]);
                copied = child.whole.end as usize;
                continue;
            }
            let shift = out.len() as isize - copied as isize;
            children.push(child.shifted(shift));
        }
        out.extend_from_slice(&self.bytes[copied..self.close_start as usize]);
        children
    }
}

impl ChildAt {
    fn shifted(&self, by: isize) -> ChildAt {
        ChildAt {
            whole: self.whole.shifted(by),
            name: self.name.shifted(by),
            ns: match self.ns {
                NsRef::Span(span) => NsRef::Span(span.shifted(by)),
                NsRef::Escaped(span) => NsRef::Escaped(span.shifted(by)),
                other => other,
            },
        }
    }
}

fn write_attr(out: &mut Vec<u8>, slot: Slot, value: &str) -> AttrAt {
    let start = out.len();
    out.push(b' ');
    out.extend_from_slice(slot.name().as_bytes());
    out.extend_from_slice(b"='");
    let value_start = out.len();
    out.extend_from_slice(value.as_bytes());
    let value = Span::new(value_start, out.len());
    out.push(b'\'');
    AttrAt {
        start: Span::new(start, start).start,
        value,
    }
}
