//! XEP-0199: XMPP Ping

use crate::element::Element;
use crate::ns;
use crate::stanza::Stanza;

/// A ping request.
pub fn request(id: &str, from: &str, to: &str) -> Stanza {
    let ping = Element::new("iq", ns::CLIENT)
        .with_attr("type", "get")
        .with_attr("id", id)
        .with_attr("from", from)
        .with_attr("to", to)
        .with_child(Element::new("ping", ns::PING));
    Stanza::from_element(&ping)
}
