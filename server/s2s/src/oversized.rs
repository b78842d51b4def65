//! Handles stanzas from remote servers and components that exceed a limit.
//!
//! The peer only relays them, so any of its users can cause one. The stanza is therefore dropped, and the stream that all its
//! users share stays open.

use eider_base::metrics::Metrics;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::stanza::{Fragment, IqType, Kind, MessageType, Stanza, error_reply};

/// What is left of a skipped stanza.
pub struct Oversized {
    /// The stanza without its children.
    pub head: Stanza,
    /// The limit that it exceeded.
    pub limit: &'static str,
}

/// Who is notified of a skipped stanza.
pub enum Refusal {
    /// The recipient waits for an answer, and gets this error in its place.
    Deliver(Stanza),
    /// The sender gets this error. The caller must check that the peer may use the stanza's addresses.
    Reply(Stanza),
    /// Nobody is notified.
    Silent,
}

impl Oversized {
    /// Logs and counts the stanza, and decides who is notified.
    pub fn refuse(&self, metrics: &Metrics) -> Refusal {
        let (head, limit) = (&self.head, self.limit);
        metrics.refused(limit);
        tracing::info!(
            from = head.from().map(Jid::as_str),
            limit,
            "dropped a relayed stanza that exceeds a limit"
        );
        let (Some(_), Some(to)) = (head.from(), head.to()) else {
            return Refusal::Silent;
        };
        let error = StanzaError::new(StanzaCondition::PolicyViolation)
            .kind(ErrorType::Modify)
            .text(format!("the stanza exceeds the limit {limit}"));
        let is_broadcast = head.message_type() == MessageType::Groupchat && to.resource().is_some();
        match head.kind() {
            Kind::Iq if matches!(head.iq_type(), Ok(IqType::Result | IqType::Error)) => {
                let error = Fragment::new(&error.to_element());
                Refusal::Deliver(head.rewrite().type_attr("error").append(&error).build())
            }
            // A room may remove an occupant who answers with an error.
            Kind::Presence => Refusal::Silent,
            Kind::Message if is_broadcast => Refusal::Silent,
            Kind::Message | Kind::Iq => {
                error_reply(head, &error).map_or(Refusal::Silent, Refusal::Reply)
            }
        }
    }
}
