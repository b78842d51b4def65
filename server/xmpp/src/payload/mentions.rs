//! XEP-0452: MUC Mention Notifications

use super::delay::Delay;
use super::forwarding;
use crate::ns;
use crate::stanza::{Fragment, Stanza};

/// §3.2: wraps a room's message for a mentioned user who was absent.
pub fn fragment(message: &Stanza, unix_micros: i64) -> Fragment {
    let sent_at = Delay {
        unix_micros,
        from: None,
        reason: None,
    };
    let mut xml = String::with_capacity(message.as_bytes().len() + 200);
    xml.push_str("<mentions xmlns='urn:xmpp:mmn:0'>");
    forwarding::write(&mut xml, message, Some(&sent_at));
    xml.push_str("</mentions>");
    Fragment::written("mentions", ns::MENTIONS, xml)
}

/// The stanza-id that the sending room gave the message in a notification, if the stanza is one.
pub fn original_id(notification: &Stanza) -> Option<String> {
    let mentions = notification.child("mentions", ns::MENTIONS)?;
    let (message, _) = forwarding::read(mentions.child("forwarded", ns::FORWARD)?)?;
    let room = notification.from()?.as_str();
    let mut ids = message
        .children()
        .filter(|child| child.is("stanza-id", ns::STANZA_ID));
    ids.find(|id| id.attr("by") == Some(room))?
        .attr("id")
        .map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written() {
        let message = "<message type='groupchat'><body>secondwitch: hail</body></message>";
        let message = Stanza::parse_stored(message.into()).expect("well-formed");
        assert_eq!(
            fragment(&message, 0).as_str(),
            "<mentions xmlns='urn:xmpp:mmn:0'><forwarded xmlns='urn:xmpp:forward:0'>\
             <delay xmlns='urn:xmpp:delay' stamp='1970-01-01T00:00:00.000000Z'/>\
             <message xmlns='jabber:client' type='groupchat'><body>secondwitch: hail</body></message>\
             </forwarded></mentions>"
        );
    }
}
