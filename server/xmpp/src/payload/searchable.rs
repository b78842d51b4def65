//! The text by which a search finds a message: what its reader sees, and the ids of its files.

use percent_encoding::percent_decode_str;

use crate::ns;
use crate::payload::hints;
use crate::payload::preview::{FILE_METADATA, without_fallbacks};
use crate::stanza::Stanza;

/// The length of an uploaded file's id, in hexadecimal digits.
const ID_LENGTH: usize = 32;
/// The most URLs that are removed from a body, because each takes a pass over it.
const REMOVED_URLS_MAX: usize = 20;

/// Whether a word has the form of an uploaded file's id.
pub fn is_file_id(word: &str) -> bool {
    word.len() == ID_LENGTH && word.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The words of a text that have the form of a file's id.
pub fn file_ids(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric());
    words.filter(|word| is_file_id(word))
}

/// The text to index, unless the message is end-to-end encrypted. Of an attached file's URL, it has only the name and the id,
/// by which the server finds out whether the file is still in use.
pub fn indexed_text(stanza: &Stanza) -> Option<String> {
    let mut parts = Parts::of(stanza)?;
    // The ids come first, because only the first words of a long text are indexed.
    let mut text = String::new();
    for url in &parts.urls {
        text.extend(file_ids(&decoded(url)).flat_map(|id| [id, " "]));
        let path = url.split(['?', '#']).next().unwrap_or_default();
        let name = decoded(path.rsplit('/').next().unwrap_or_default());
        parts.names.push(name);
    }

    for url in parts.urls.iter().take(REMOVED_URLS_MAX) {
        parts.body = parts.body.replace(url, " ");
    }
    text.extend(file_ids(&parts.body).flat_map(|id| [id, " "]));
    parts.body.insert_str(0, &text);
    joined(parts.body, parts.names)
}

/// The body with the whole URLs and the names of its files, unless the message is end-to-end encrypted.
pub fn text_with_urls(stanza: &Stanza) -> Option<String> {
    let parts = Parts::of(stanza)?;
    let urls = parts.urls.iter().map(|url| decoded(url));
    joined(parts.body, urls.chain(parts.names))
}

struct Parts {
    /// Without a reply's quotation, which would outlast a retraction of the original.
    body: String,
    /// The URLs and file names in the elements of XEP-0066 and XEP-0447.
    urls: Vec<String>,
    names: Vec<String>,
}

impl Parts {
    fn of(stanza: &Stanza) -> Option<Parts> {
        if hints::is_encrypted(stanza) {
            return None;
        }
        let mut urls = Vec::new();
        let mut names = Vec::new();
        for child in stanza.children() {
            if child.ns != ns::OOB && child.ns != ns::FILE_SHARING {
                continue;
            }
            let element = child.element();
            let sources = element.child("sources", ns::FILE_SHARING);
            let sources = sources.unwrap_or(&element).children();
            urls.extend(sources.filter_map(|source| Some(source.attr("target")?.to_owned())));
            urls.extend(element.child_text("url", ns::OOB));

            let file = element.child("file", FILE_METADATA);
            names.extend(file.and_then(|file| file.child_text("name", FILE_METADATA)));
        }
        urls.retain(|url| !url.is_empty());

        let body = without_fallbacks(stanza, &[ns::REPLY]);
        Some(Parts { body, urls, names })
    }
}

fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

fn joined(mut text: String, details: impl IntoIterator<Item = String>) -> Option<String> {
    for detail in details {
        text.push(' ');
        text.push_str(&detail);
    }
    (!text.is_empty()).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "0123456789abcdef0123456789abcdef";

    fn indexed_words(children: &str) -> Vec<String> {
        let stanza = Stanza::parse_stored(format!("<message>{children}</message>").into()).unwrap();
        let text = indexed_text(&stanza).unwrap();
        text.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn an_attachment_is_indexed_by_its_name_and_id() {
        let url = format!("https://olsen.example/files/{ID}/K%C3%BCche.pdf?size=2");
        let attached =
            format!("<body>Look {url}</body><x xmlns='jabber:x:oob'><url>{url}</url></x>");
        assert_eq!(indexed_words(&attached), [ID, "Look", "Küche.pdf"]);

        let shared = format!(
            "<file-sharing xmlns='urn:xmpp:sfs:0'><file xmlns='urn:xmpp:file:metadata:0'><name>Plan</name></file>\
             <sources><url-data xmlns='http://jabber.org/protocol/url-data' target='{url}'/></sources></file-sharing>"
        );
        assert_eq!(indexed_words(&shared), [ID, "Plan", "Küche.pdf"]);
    }

    #[test]
    fn a_link_in_the_text_is_indexed_whole() {
        let url = format!("https://olsen.example/files/{ID}/a.pdf");
        assert_eq!(indexed_words(&format!("<body>{url}</body>")), [ID, &url]);
    }
}
