//! Conditional requests, like those of HTTP: a client that still has a result is not sent it again.
//!
//! The client sets the attribute `eider-etag` on the payload of any IQ get. It is an attribute because older servers ignore that,
//! whereas they may refuse an unknown element.

use aws_lc_rs::digest::{SHA256, digest};
use eider_xmpp::element::Element;
use eider_xmpp::payload::vcard::hex;

pub(crate) const ATTRIBUTE: &str = "eider-etag";

/// Adds the tag to a result. If that is the tag which the client has sent, the content is left out.
pub(crate) fn apply(result: Element, known: &str) -> Element {
    let tag = hex(&digest(&SHA256, result.to_xml().as_bytes()).as_ref()[..12]);
    if tag == known {
        let name = result.name().to_owned();
        let namespace = result.ns().to_owned();
        return Element::new(name, namespace).with_attr(ATTRIBUTE, tag);
    }
    result.with_attr(ATTRIBUTE, tag)
}
