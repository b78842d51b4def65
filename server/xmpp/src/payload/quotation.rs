//! XEP-0461 §3.1: the quotation that a reply repeats in its body, for clients that do not support replies.

use std::borrow::Cow;
use std::ops::Range;

use crate::element::Element;
use crate::ns;
use crate::payload::hints;
use crate::payload::preview::{fallbacks, without_ranges};
use crate::stanza::{Child, Fragment, Stanza};

/// The namespace of XEP-0071.
const XHTML_IM: &str = "http://jabber.org/protocol/xhtml-im";
/// The namespace of XEP-0394.
const MARKUP: &str = "urn:xmpp:markup:0";

/// A quick test that saves parsing most stored stanzas.
pub fn may_be_in(xml: &[u8]) -> bool {
    memchr::memmem::find(xml, ns::REPLY.as_bytes()).is_some()
}

/// The id of the message that a reply answers, whether it quotes that message or not.
pub fn replied_id(message: &Stanza) -> Option<String> {
    let reply = message.find("reply", ns::REPLY)?;
    reply.attr("id").map(Cow::into_owned)
}

/// The id of the message that a reply quotes. `None` for an encrypted reply, whose offsets do not refer to its readable body.
pub fn quoted_id(message: &Stanza) -> Option<String> {
    let id = replied_id(message)?;
    let is_quoted =
        !hints::is_encrypted(message) && message.children().any(|child| is_mark(&child));
    is_quoted.then_some(id)
}

/// A reply that does not name the author of the answered message. `None` if it names none already.
pub fn without_author(message: &Stanza) -> Option<Stanza> {
    let mut reply = message.child("reply", ns::REPLY)?;
    reply.attr("to")?;
    reply.remove_attr("to");

    let reply = Fragment::new(&reply);
    let is_reply = |child: &Child<'_>| child.is("reply", ns::REPLY);
    Some(message.rewrite().strip(&is_reply).append(&reply).build())
}

/// A reply without its quotation. Mentions and other offsets still mark the same characters. Translations and XHTML are dropped,
/// because nothing marks the quotation in them.
pub fn removed(reply: &Stanza) -> Stanza {
    let mut ranges = fallbacks(reply, &[ns::REPLY]);
    ranges.sort_by_key(|range| range.start);

    let mut replacements = Vec::new();
    let text = without_ranges(hints::body_text(reply).unwrap_or_default(), &ranges, "");
    if !text.is_empty() {
        let body = Element::new("body", ns::CLIENT).with_text(text);
        replacements.push(Fragment::new(&body));
    }
    for child in reply.children() {
        if has_offsets(&child) && !is_mark(&child) {
            replacements.push(Fragment::new(&shifted(&child.element(), &ranges)));
        }
    }

    let is_replaced = |child: &Child<'_>| {
        child.is("body", ns::CLIENT) || child.is("html", XHTML_IM) || has_offsets(child)
    };
    let mut rewrite = reply.rewrite().strip(&is_replaced);
    for fragment in &replacements {
        rewrite = rewrite.append(fragment);
    }
    rewrite.build()
}

fn is_mark(child: &Child<'_>) -> bool {
    child.is("fallback", ns::FALLBACK) && child.attr("for").as_deref() == Some(ns::REPLY)
}

fn has_offsets(child: &Child<'_>) -> bool {
    matches!(
        &*child.ns,
        ns::FALLBACK | ns::REFERENCE | ns::EXPLICIT_MENTIONS | MARKUP
    )
}

/// An element and its descendants, with their offsets into a body from which the sorted `ranges` have been removed.
fn shifted(element: &Element, ranges: &[Range<usize>]) -> Element {
    let mut copy = element.clone();
    for name in ["begin", "start", "end"] {
        if let Some(Ok(offset)) = element.attr(name).map(str::parse::<usize>) {
            copy.set_attr(name, (offset - removed_before(offset, ranges)).to_string());
        }
    }
    copy.retain_children(|_| false);
    copy.with_children(element.children().map(|child| shifted(child, ranges)))
}

/// The sorted `ranges` may overlap.
fn removed_before(offset: usize, ranges: &[Range<usize>]) -> usize {
    let mut count = 0;
    let mut counted_up_to = 0;
    for range in ranges {
        let end = range.end.min(offset);
        count += end.saturating_sub(range.start.max(counted_up_to));
        counted_up_to = counted_up_to.max(end);
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::references::mention_ranges;

    fn reply(more: &str) -> Stanza {
        let xml = format!(
            "<message><body>&gt; s\u{e9}cret\nHi Bert URL</body><reply xmlns='urn:xmpp:reply:0' id='a'/>{more}</message>"
        );
        Stanza::parse_stored(xml.into()).unwrap()
    }

    fn fallback(of: &str, start: usize, end: usize) -> String {
        let body = format!("<body start='{start}' end='{end}'/>");
        format!("<fallback xmlns='urn:xmpp:fallback:0' for='{of}'>{body}</fallback>")
    }

    #[test]
    fn the_other_offsets_follow_the_text() {
        let more = [
            fallback(ns::REPLY, 4, 9),
            fallback(ns::REPLY, 0, 6),
            fallback(ns::OOB, 17, 20),
            "<reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:bert@x' begin='12' end='16'/>".to_owned(),
            "<body xml:lang='en'>&gt; secret</body>".to_owned(),
        ];
        let quoting = reply(&more.concat());
        assert_eq!(quoted_id(&quoting).as_deref(), Some("a"));

        let rest = removed(&quoting);
        assert_eq!(hints::body_text(&rest).as_deref(), Some("Hi Bert URL"));
        assert_eq!(mention_ranges(&rest).next(), Some(3..7));
        assert_eq!(fallbacks(&rest, &[ns::OOB]).pop(), Some(8..11));
        assert!(rest.has("reply", ns::REPLY) && quoted_id(&rest).is_none());
        assert!(!String::from_utf8_lossy(rest.as_bytes()).contains("cret"));
    }

    #[test]
    fn an_encrypted_reply_has_no_readable_quotation() {
        let mark = fallback(ns::REPLY, 0, 9);
        let encrypted = reply(&format!("{mark}<encrypted xmlns='urn:xmpp:omemo:2'/>"));
        assert_eq!(quoted_id(&encrypted), None);
    }
}
