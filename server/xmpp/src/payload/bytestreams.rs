//! XEP-0065: SOCKS5 Bytestreams

use crate::element::Element;
use crate::error::{StanzaCondition, StanzaError};
use crate::jid::Jid;
use crate::ns;

/// The answer to a request for a proxy's network address (XEP-0065 §4).
pub fn streamhost(jid: &str, host: &str, port: u16) -> Element {
    let streamhost = Element::new("streamhost", ns::BYTESTREAMS)
        .with_attr("jid", jid)
        .with_attr("host", host)
        .with_attr("port", port.to_string());
    Element::new("query", ns::BYTESTREAMS).with_child(streamhost)
}

/// A request to activate a bytestream (XEP-0065 §6.3.5).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Activate<'a> {
    /// The stream ID.
    pub sid: &'a str,
    /// The other party.
    pub target: Jid,
}

impl<'a> Activate<'a> {
    /// Reads a `<query/>`.
    ///
    /// # Errors
    /// If the stream ID or the target is missing, or the target is not a JID.
    pub fn parse(query: &'a Element) -> Result<Activate<'a>, StanzaError> {
        let target = query.child_text("activate", ns::BYTESTREAMS);
        let (sid, target) = query.attr("sid").zip(target).ok_or_else(|| {
            StanzaError::new(StanzaCondition::BadRequest)
                .text("An activation needs a sid and an <activate/> element")
        })?;
        let target = Jid::parse(target.trim()).map_err(|_| {
            StanzaError::new(StanzaCondition::JidMalformed).text("The target is not a valid JID")
        })?;
        Ok(Activate { sid, target })
    }
}
