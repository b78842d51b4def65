//! The short form of a message that a notification shows: its own words, and the kind of its attachment.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::element::Element;
use crate::ns;
use crate::payload::hints;
use crate::stanza::Stanza;

/// The namespace of XEP-0446.
pub(super) const FILE_METADATA: &str = "urn:xmpp:file:metadata:0";
/// The namespace of XEP-0449.
const STICKERS: &str = "urn:xmpp:stickers:0";
/// The most characters of a preview.
const TEXT_MAX: usize = 255;
/// The most fallback ranges that are removed from a body.
const FALLBACKS_MAX: usize = 8;

/// Content other than text. The names are stored in the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Attachment {
    Photo,
    Video,
    Audio,
    File,
    Sticker,
    Location,
}

/// What a message says. It is empty if the message is end-to-end encrypted.
#[derive(Debug, Default)]
pub struct Preview {
    /// The start of the text, without the quotation of a reply or the URL of the attachment.
    pub text: Option<String>,
    pub attachment: Option<Attachment>,
}

impl Preview {
    pub fn of(stanza: &Stanza) -> Preview {
        if hints::is_encrypted(stanza) {
            return Preview::default();
        }

        let url = stanza
            .child("x", ns::OOB)
            .and_then(|x| x.child_text("url", ns::OOB));
        let text = reactions(stanza).unwrap_or_else(|| own_words(stanza, url.as_deref()));
        if text.starts_with("geo:") && !text.contains(char::is_whitespace) {
            return Preview {
                text: None,
                attachment: Some(Attachment::Location),
            };
        }

        Preview {
            text: (!text.is_empty()).then(|| text.chars().take(TEXT_MAX).collect()),
            attachment: shared_file(stanza).or_else(|| url.as_deref().map(linked_file)),
        }
    }
}

/// The emojis of a reaction (XEP-0444).
fn reactions(stanza: &Stanza) -> Option<String> {
    let reactions = stanza.child("reactions", ns::REACTIONS)?;
    Some(reactions.children().map(Element::text).collect())
}

fn own_words(stanza: &Stanza, url: Option<&str>) -> String {
    let body = without_fallbacks(stanza, &[ns::REPLY, ns::FILE_SHARING, ns::OOB]);
    let mut text: String = body
        .chars()
        .take(TEXT_MAX + url.map_or(0, str::len))
        .collect();

    if let Some(url) = url {
        text = text.replace(url, "");
    }
    text.trim().to_owned()
}

/// XEP-0428: the body without the characters that only stand in for the specifications with these namespaces.
pub(super) fn without_fallbacks(stanza: &Stanza, namespaces: &[&str]) -> String {
    let body = hints::body_text(stanza).unwrap_or_default();
    without_ranges(body, &fallbacks(stanza, namespaces), "")
}

/// A text with `gap` in place of the characters in these ranges, which count code points (XEP-0426).
pub(super) fn without_ranges(text: String, ranges: &[Range<usize>], gap: &str) -> String {
    if ranges.is_empty() {
        return text;
    }
    let mut kept = String::with_capacity(text.len());
    for (at, character) in text.chars().enumerate() {
        match ranges.iter().find(|range| range.contains(&at)) {
            Some(range) if range.start == at => kept.push_str(gap),
            Some(_) => {}
            None => kept.push(character),
        }
    }
    kept
}

pub(super) fn fallbacks(stanza: &Stanza, namespaces: &[&str]) -> Vec<Range<usize>> {
    let mut ranges = Vec::new();
    for child in stanza
        .children()
        .filter(|child| child.is("fallback", ns::FALLBACK))
    {
        let fallback = child.element();
        if !namespaces.contains(&fallback.attr("for").unwrap_or_default()) {
            continue;
        }

        if fallback.first_child().is_none() {
            ranges.push(0..usize::MAX);
        }
        for body in fallback.children().filter(|part| part.name() == "body") {
            let offset = |name: &str| body.attr(name)?.parse::<usize>().ok();
            ranges.push(offset("start").unwrap_or(0)..offset("end").unwrap_or(usize::MAX));
        }
    }
    ranges.truncate(FALLBACKS_MAX);
    ranges
}

/// The kind of a file that comes with its media type (XEP-0447).
fn shared_file(stanza: &Stanza) -> Option<Attachment> {
    let sharing = stanza.child("file-sharing", ns::FILE_SHARING)?;
    if stanza.has("sticker", STICKERS) {
        return Some(Attachment::Sticker);
    }

    let file = sharing.child("file", FILE_METADATA);
    let media_type = file
        .and_then(|file| file.child_text("media-type", FILE_METADATA))
        .unwrap_or_default();
    Some(match media_type.split('/').next() {
        Some("image") => Attachment::Photo,
        Some("video") => Attachment::Video,
        Some("audio") => Attachment::Audio,
        _ => Attachment::File,
    })
}

/// The kind of a file of which only the URL is known (XEP-0066).
fn linked_file(url: &str) -> Attachment {
    let path = url.split(['?', '#']).next().unwrap_or_default();
    let extension = path.rsplit('.').next().unwrap_or_default();
    match extension.to_ascii_lowercase().as_str() {
        "avif" | "gif" | "heic" | "jpeg" | "jpg" | "png" | "webp" => Attachment::Photo,
        "3gp" | "mkv" | "mov" | "mp4" | "webm" => Attachment::Video,
        "aac" | "amr" | "m4a" | "mp3" | "oga" | "ogg" | "opus" | "wav" => Attachment::Audio,
        _ => Attachment::File,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_preview_has_the_senders_words_and_the_kind_of_attachment() {
        let url = "https://example.org/a.JPG?v=1.2";
        let link = format!("<x xmlns='jabber:x:oob'><url>{url}</url></x>");
        let reply = "<fallback xmlns='urn:xmpp:fallback:0' for='urn:xmpp:reply:0'><body start='0' end='4'/></fallback>";
        let reaction = "<reactions xmlns='urn:xmpp:reactions:0' id='1'><reaction>\u{2764}</reaction></reactions>";
        let voice = "<file-sharing xmlns='urn:xmpp:sfs:0'><file xmlns='urn:xmpp:file:metadata:0'>\
            <media-type>audio/ogg</media-type></file></file-sharing>";
        let encrypted = format!("{link}<encrypted xmlns='urn:xmpp:omemo:2'/>");

        for (body, more, text, attachment) in [
            (url, "", Some(url), None),
            (url, link.as_str(), None, Some(Attachment::Photo)),
            ("Look", link.as_str(), Some("Look"), Some(Attachment::Photo)),
            ("", voice, None, Some(Attachment::Audio)),
            ("geo:48.2,16.4", "", None, Some(Attachment::Location)),
            ("&gt; \u{e4}\nYes", reply, Some("Yes"), None),
            ("fallback", reaction, Some("\u{2764}"), None),
            ("fallback", encrypted.as_str(), None, None),
        ] {
            let xml = format!("<message><body>{body}</body>{more}</message>");
            let preview = Preview::of(&Stanza::parse_stored(xml.into()).unwrap());
            assert_eq!(preview.text.as_deref(), text, "{body} {more}");
            assert_eq!(preview.attachment, attachment, "{body} {more}");
        }
    }
}
