//! Mentions by a nickname in plain text. The client library has the same rule, and `tests/cases/mentions.json` tests both.

use std::ops::Range;

use unicode_normalization::char::is_combining_mark;

use crate::ns;
use crate::payload::explicit_mentions;
use crate::payload::preview::{fallbacks, without_ranges};
use crate::payload::{hints, references};
use crate::stanza::Stanza;

/// The most references whose ranges are left out of a text.
const REFERENCES_MAX: usize = 50;
/// Between two letters, these continue a name or an address: `Anna-Lena`, `anna.berg`, `anna@example.org`.
const CONNECTORS: [char; 4] = ['-', '_', '.', '@'];

/// The text in which nicknames count as mentions: the body without quotations, links and the ranges of references, which count by
/// their targets. XEP-0513 §3.5.2: there is none if the sender names somebody without notifying them.
pub fn text_with_nicknames(stanza: &Stanza) -> Option<String> {
    if explicit_mentions::has_silent_mention(stanza) {
        return None;
    }
    let body = hints::body_text(stanza)?;
    let mut left_out = fallbacks(stanza, &[ns::REPLY, ns::FILE_SHARING, ns::OOB]);
    left_out.extend(references::mention_ranges(stanza).take(REFERENCES_MAX));
    let text = without_ranges(body, &left_out, "\n");

    let mut kept = String::with_capacity(text.len());
    for mut line in text.lines().filter(|line| !line.starts_with('>')) {
        while let Some(link) = first_link(line) {
            kept.push_str(&line[..link.start]);
            kept.push('\n');
            line = &line[link.end..];
        }
        kept.push_str(line);
        kept.push('\n');
    }
    Some(kept)
}

/// The first link from its `//` or its path on. The connectors keep nicknames out of a host name.
fn first_link(line: &str) -> Option<Range<usize>> {
    let begins_link = |slash: &usize| {
        let before = &line[..*slash];
        let rest = before.trim_end_matches(|c: char| c.is_ascii_alphabetic());
        let follows_host = rest.ends_with('.') && before.len() - rest.len() >= 2;
        follows_host || (before.ends_with(':') && line[*slash..].starts_with("//"))
    };
    let mut slashes = line.match_indices('/').map(|(at, _)| at);
    let start = slashes.find(begins_link)?;
    let length = line[start..].find(|c: char| c.is_whitespace() || is_unspaced(c));
    Some(start..length.map_or(line.len(), |length| start + length))
}

/// Whether a character belongs to a script without spaces between words: Thai, Lao, Burmese, Khmer, Japanese or Chinese.
pub fn is_unspaced(c: char) -> bool {
    matches!(
        u32::from(c),
        0xE00..=0xEFF | 0x1000..=0x109F | 0x1780..=0x17FF | 0x3040..=0x30FF | 0x3400..=0x9FFF | 0x20000..=0x3FFFF
    )
}

/// Korean attaches particles and titles to a name.
pub fn is_hangul(c: char) -> bool {
    ('\u{ac00}'..='\u{d7a3}').contains(&c)
}

fn is_word_char(c: char) -> bool {
    let is_variation_selector = ('\u{fe00}'..='\u{fe0f}').contains(&c);
    (c.is_alphanumeric() || is_combining_mark(c)) && !is_unspaced(c) && !is_variation_selector
}

/// Whether a part of a text is not within a longer word. Scripts without spaces do not show where words end, so next to one of
/// their characters any position counts as a boundary.
pub fn is_whole_word(text: &str, part: Range<usize>) -> bool {
    let before = &text[..part.start];
    let after = &text[part.end..];
    let word = &text[part];

    let before = before.strip_suffix(CONNECTORS).unwrap_or(before);
    let begins = word.starts_with(is_unspaced) || !before.ends_with(is_word_char);
    let has_particle = after.starts_with(is_hangul);
    let after = after.strip_prefix(CONNECTORS).unwrap_or(after);
    begins && (word.ends_with(is_unspaced) || has_particle || !after.starts_with(is_word_char))
}

/// Whether a nickname occurs as a whole word in a [`text_with_nicknames`]. Both are in lower case.
pub fn has_nickname(text: &str, nickname: &str) -> bool {
    let is_whole = |(at, _): (usize, &str)| is_whole_word(text, at..at + nickname.len());
    !nickname.is_empty() && text.match_indices(nickname).any(is_whole)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::element::Element;

    fn mentions(nickname: &str, text: &str, others: &str) -> bool {
        let body = Element::new("body", ns::CLIENT).with_text(text).to_xml();
        let stanza = Stanza::parse_stored(format!("<message>{body}{others}</message>").into());
        let text = text_with_nicknames(&stanza.unwrap()).unwrap();
        has_nickname(&text.to_lowercase(), &nickname.to_lowercase())
    }

    #[test]
    fn the_shared_cases_are_decided() {
        let table: serde_json::Value =
            serde_json::from_str(include_str!("../../../../tests/cases/mentions.json")).unwrap();
        let cases: Vec<(String, String, bool)> =
            serde_json::from_value(table["cases"].clone()).unwrap();
        for (nickname, text, is_mention) in cases {
            assert_eq!(mentions(&nickname, &text, ""), is_mention, "{text}");
        }
    }

    #[test]
    fn a_quotation_and_a_reference_are_left_out() {
        let fallback = "<fallback xmlns='urn:xmpp:fallback:0' for='urn:xmpp:reply:0'><body start='0' end='12'/></fallback>";
        assert!(!mentions("Anna", "Anna wrote:\nyes", fallback));
        assert!(mentions("Anna", "Bert wrote:\nAnna?", fallback));

        let reference = "<reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:berg@example.org' begin='2' end='12'/>";
        assert!(!mentions("Anna", "🥕 @Anna Berg hello", reference));
        assert!(mentions("Anna", "🥕 @Anna Berg and Anna", reference));
    }
}
