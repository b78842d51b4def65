//! XEP-0372: References

use std::ops::Range;

use crate::jid::Jid;
use crate::ns;
use crate::stanza::{Child, Stanza};

/// The addresses that a message mentions (§3.2). Invalid ones are skipped.
pub fn mentioned(stanza: &Stanza) -> impl Iterator<Item = Jid> + '_ {
    mentions(stanza).map(|(_, address)| address)
}

/// The characters of the body that stand for those addresses.
pub(super) fn mention_ranges(stanza: &Stanza) -> impl Iterator<Item = Range<usize>> + '_ {
    mentions(stanza).filter_map(|(reference, _)| {
        let offset = |name: &str| reference.attr(name)?.parse::<usize>().ok();
        Some(offset("begin")?..offset("end")?)
    })
}

fn mentions(stanza: &Stanza) -> impl Iterator<Item = (Child<'_>, Jid)> {
    let references = stanza.children().filter(|child| {
        child.is("reference", ns::REFERENCE) && child.attr("type").as_deref() == Some("mention")
    });
    references.filter_map(|reference| {
        let address = address(&reference.attr("uri")?)?;
        Some((reference, address))
    })
}

/// The address in `xmpp:juliet@capulet.lit?query` (RFC 5122 §2).
fn address(uri: &str) -> Option<Jid> {
    let (scheme, rest) = uri.split_once(':')?;
    if !scheme.eq_ignore_ascii_case("xmpp") {
        return None;
    }
    let end = rest.find(['?', '#']).unwrap_or(rest.len());
    Jid::parse(&decoded(&rest[..end])?).ok()
}

/// Decodes percent-encoding (RFC 3986 §2.1).
fn decoded(text: &str) -> Option<String> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((first, more)) = rest.split_first() {
        rest = more;
        if *first != b'%' {
            bytes.push(*first);
            continue;
        }
        let (digits, more) = rest.split_at_checked(2)?;
        let mut byte = 0;
        for digit in digits {
            byte = (byte << 4) | char::from(*digit).to_digit(16)? as u8;
        }
        bytes.push(byte);
        rest = more;
    }
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_mentions_of_addresses() {
        let reference = |kind: &str, uri: &str| {
            format!("<reference xmlns='urn:xmpp:reference:0' type='{kind}' uri='{uri}'/>")
        };
        let all = [
            reference("mention", "xmpp:Juliet@capulet.lit"),
            reference("data", "xmpp:romeo@montague.lit"),
            reference("mention", "xmpp:coven@chat.x/first%20witch?join"),
            reference("mention", "https://example.org/"),
            reference("mention", "xmpp:a%2"),
            reference("mention", "xmpp:a%+1b"),
            "<reference xmlns='urn:x' type='mention' uri='xmpp:a@b'/>".to_owned(),
        ];
        let message = format!("<message>{}</message>", all.concat());
        let stanza = Stanza::parse_stored(message.into()).expect("well-formed");
        let found: Vec<String> = mentioned(&stanza)
            .map(|jid| jid.as_str().to_owned())
            .collect();
        assert_eq!(found, ["juliet@capulet.lit", "coven@chat.x/first witch"]);
    }
}
