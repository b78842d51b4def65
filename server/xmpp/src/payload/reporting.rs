//! XEP-0377: Blocking Command Reports

use std::collections::BTreeMap;

use crate::element::Element;
use crate::jid::Jid;
use crate::ns;

/// The maximum bytes kept of each text from the reporter, and of a stanza-id.
const TEXT_BYTES: usize = 4_096;
const ID_BYTES: usize = 256;
/// The maximum number of messages that one report refers to.
const MESSAGES_MAX: usize = 100;

/// A report about a blocked address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// The reported address.
    pub jid: Jid,
    /// The reason as a URI, for example `urn:xmpp:reporting:spam`.
    pub reason: String,
    /// The reporter's comment, which may be empty.
    pub text: String,
    /// The stanza-ids of the reported messages.
    pub messages: Vec<String>,
    /// The texts of encrypted messages according to the reporter, by stanza-id.
    pub decrypted: BTreeMap<String, String>,
    /// §5: whether it may be forwarded to the reported account's server.
    pub to_origin: bool,
    /// §5: whether it may be forwarded to third parties.
    pub to_third_party: bool,
}

/// Trims a text, and truncates it to at most `max_bytes`.
fn truncate(text: &str, max_bytes: usize) -> String {
    let text = text.trim();
    text[..text.floor_char_boundary(max_bytes)].to_owned()
}

fn decrypted(report: &Element) -> BTreeMap<String, String> {
    let all = report
        .children()
        .filter(|child| child.is("decrypted", ns::EIDER_REPORT));
    all.take(MESSAGES_MAX)
        .filter_map(|one| {
            Some((
                one.attr("id")?.to_owned(),
                truncate(&one.text(), TEXT_BYTES),
            ))
        })
        .collect()
}

/// Parses `<report/>`. Returns `None` if it has no reason.
fn parse(report: &Element, jid: &str) -> Option<Report> {
    let ids = report
        .children()
        .filter(|child| child.is("stanza-id", ns::STANZA_ID));
    let ids = ids.filter_map(|id| id.attr("id"));
    // The ids are stored one per line.
    let ids = ids.filter(|id| id.len() <= ID_BYTES && !id.contains(char::is_whitespace));
    Some(Report {
        jid: Jid::parse(jid).ok()?,
        reason: truncate(report.attr("reason")?, ID_BYTES),
        text: truncate(
            &report.child_text("text", ns::REPORTING).unwrap_or_default(),
            TEXT_BYTES,
        ),
        messages: ids.take(MESSAGES_MAX).map(str::to_owned).collect(),
        decrypted: decrypted(report),
        to_origin: report.has("report-origin", ns::REPORTING),
        to_third_party: report.has("third-party", ns::REPORTING),
    })
}

/// The reports in `<block/>` (§6).
pub fn reports(block: &Element) -> Vec<Report> {
    let items = block
        .children()
        .filter(|item| item.is("item", ns::BLOCKING));
    let reports =
        items.filter_map(|item| parse(item.child("report", ns::REPORTING)?, item.attr("jid")?));
    reports.collect()
}

/// Reads a `<report/>` that another server has forwarded. §5 defines no format; this is that of Prosody's mod_report_forward.
pub fn received(report: &Element) -> Option<Report> {
    parse(report, report.child_text("jid", ns::JID)?.trim())
}

/// The `<report/>` to forward, in the format that [`received`] reads.
pub fn to_forward(reported: &str, reason: &str, text: &str) -> Element {
    let text = (!text.is_empty()).then(|| Element::new("text", ns::REPORTING).with_text(text));
    Element::new("report", ns::REPORTING)
        .with_attr("reason", reason)
        .with_children(text)
        .with_child(Element::new("jid", ns::JID).with_text(reported))
}

/// Keeps those of the `<forwarded/>` elements that fit into `bytes` together.
pub fn retain_within(forwarded: &mut Vec<Element>, mut bytes: usize) {
    forwarded.retain(|one| {
        let left = bytes.checked_sub(one.to_xml().len());
        bytes = left.unwrap_or(bytes);
        left.is_some()
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_are_parsed_per_item() {
        let long = "é".repeat(TEXT_BYTES);
        let block = format!(
            "<block xmlns='urn:xmpp:blocking'><item jid='a@b'><report xmlns='urn:xmpp:reporting:1' \
             reason='urn:xmpp:reporting:spam'><stanza-id xmlns='urn:xmpp:sid:0' by='me@x' id='1'/>\
             <stanza-id xmlns='urn:xmpp:sid:0' by='me@x' id='2 3'/><text>{long}</text></report></item>\
             <item jid='c@d'/><item jid='e@f'><report xmlns='urn:xmpp:reporting:1'/></item></block>"
        );
        let found = reports(&Element::parse(&block).expect("test input"));
        assert_eq!(found.len(), 1);
        let report = &found[0];
        assert_eq!(
            (report.jid.as_str(), &*report.reason),
            ("a@b", "urn:xmpp:reporting:spam")
        );
        assert_eq!(report.messages, ["1"]);
        assert_eq!(report.text.len(), TEXT_BYTES);
    }
}
