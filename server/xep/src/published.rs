//! Generates the table in `docs/reference/specifications.md` and the DOAP file (XEP-0453) from every `SPEC`.

use std::fmt::Write;

use crate::{SPECS, Spec, Status};

/// The supported RFCs, each with its subject.
const RFCS: &[(u16, &str)] = &[
    (4013, "SASLprep"),
    (5802, "SCRAM, including channel binding"),
    (5929, "tls-server-end-point"),
    (6120, "XMPP Core"),
    (6121, "XMPP Instant Messaging and Presence"),
    (7395, "WebSocket"),
    (7590, "Use of TLS in XMPP"),
    (7622, "XMPP Address Format"),
    (7677, "SCRAM-SHA-256"),
    (8555, "ACME: automatic certificates from a public CA"),
    (8737, "ACME: the TLS-ALPN-01 challenge"),
    (9266, "tls-exporter"),
    (9773, "ACME: renewal information (ARI)"),
];

/// Specifications without a file in `xep/`, such as those for stream negotiation and shared payloads.
const OTHER_SPECS: &[Spec] = &[
    other_spec(4, "Data Forms", "2.13.2"),
    other_spec(
        124,
        "Bidirectional-streams Over Synchronous HTTP (BOSH)",
        "1.11.2",
    ),
    other_spec(
        156,
        "Discovering Alternative XMPP Connection Methods",
        "1.4.0",
    ),
    other_spec(
        178,
        "Best Practices for Use of SASL EXTERNAL with Certificates",
        "1.2",
    ),
    other_spec(185, "Dialback Key Generation and Validation", "1.0"),
    other_spec(203, "Delayed Delivery", "2.0"),
    other_spec(206, "XMPP Over BOSH", "1.4"),
    other_spec(220, "Server Dialback", "1.1.1"),
    other_spec(288, "Bidirectional Server-to-Server Connections", "1.0.1"),
    other_spec(368, "SRV records for XMPP over TLS", "1.1.0"),
    other_spec(440, "SASL Channel-Binding Type Capability", "1.0.0"),
    other_spec(478, "Stream Limits Advertisement", "0.2.0"),
];

const fn other_spec(number: u16, name: &'static str, version: &'static str) -> Spec {
    let status = Status::Complete;
    Spec {
        number,
        name,
        version,
        status,
        note: "",
        features: &[],
        switch: None,
    }
}

/// Every specification once, by number.
fn specs() -> Vec<&'static Spec> {
    let mut specs: Vec<&Spec> = SPECS.iter().copied().chain(OTHER_SPECS).collect();
    specs.sort_by_key(|spec| spec.number);
    specs.dedup_by_key(|spec| spec.number);
    specs
}

/// The table in `docs/reference/specifications.md` (Markdown).
pub fn table() -> String {
    let mut text = String::from("| | | version | |\n|---|---|---|---|\n");
    for (number, name) in RFCS {
        let link = format!("https://www.rfc-editor.org/rfc/rfc{number}");
        let _ = writeln!(text, "| [RFC {number}]({link}) | {name} | | |");
    }
    for spec in specs() {
        let Spec {
            number,
            name,
            version,
            note,
            ..
        } = spec;
        let link = format!("https://xmpp.org/extensions/xep-{number:04}.html");
        let note = match spec.status {
            Status::Complete => (*note).to_owned(),
            Status::Partial => format!("partial: {note}"),
        };
        let _ = writeln!(
            text,
            "| [XEP-{number:04}]({link}) | {name} | {version} | {note} |"
        );
    }
    text
}

/// The description of the project that directories of XMPP software read.
pub fn doap() -> String {
    let mut text = String::from(
        "<?xml version='1.0' encoding='UTF-8'?>\n\
         <rdf:RDF xmlns:rdf='http://www.w3.org/1999/02/22-rdf-syntax-ns#' xmlns='http://usefulinc.com/ns/doap#' \
         xmlns:xmpp='https://linkmauve.fr/ns/xmpp-doap#'>\n  <Project>\n    <name>Eider</name>\n    \
         <shortdesc xml:lang='en'>An XMPP server that is its own cluster</shortdesc>\n    \
         <programming-language>Rust</programming-language>\n    <os>Linux</os>\n    \
         <license rdf:resource='https://www.apache.org/licenses/LICENSE-2.0'/>\n    \
         <category rdf:resource='https://linkmauve.fr/ns/xmpp-doap#category-server'/>\n",
    );
    for (number, _) in RFCS {
        let link = format!("https://www.rfc-editor.org/info/rfc{number}");
        let _ = writeln!(text, "    <implements rdf:resource='{link}'/>");
    }
    for spec in specs() {
        let status = match spec.status {
            Status::Complete => "complete",
            Status::Partial => "partial",
        };
        let (number, version) = (spec.number, spec.version);
        let _ = writeln!(
            text,
            "    <implements>\n      <xmpp:SupportedXep>\n        <xmpp:xep \
             rdf:resource='https://xmpp.org/extensions/xep-{number:04}.html'/>\n        \
             <xmpp:version>{version}</xmpp:version>\n        <xmpp:status>{status}</xmpp:status>\n      \
             </xmpp:SupportedXep>\n    </implements>"
        );
    }
    text.push_str("  </Project>\n</rdf:RDF>\n");
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

    #[test]
    fn table_is_not_stale() {
        let page =
            std::fs::read_to_string(format!("{ROOT}/docs/reference/specifications.md")).unwrap();
        let (_, rest) = page.split_once("<!-- specs:begin -->\n").unwrap();
        let (written, _) = rest.split_once("<!-- specs:end -->").unwrap();
        let hint =
            "is stale; replace the text between its markers with the output of: eider config specs";
        assert!(
            written == table(),
            "docs/reference/specifications.md {hint}"
        );
    }

    #[test]
    fn doap_is_not_stale() {
        let written = std::fs::read_to_string(format!("{ROOT}/eider.doap")).unwrap_or_default();
        let hint = "is stale; write it with: eider config doap > eider.doap";
        assert!(written == doap(), "eider.doap {hint}");
    }
}
