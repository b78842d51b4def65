//! Applies a message's own delivery rules (XEP-0079, Advanced Message Processing) to what the pipeline has decided for it.
//!
//! A sender can attach rules to a message. Each has a condition and an action, for example "if it would be stored offline, drop
//! it". The pipeline first decides as if there were no rules, and returns that decision as a `Next`: deliver the message now
//! (`Deliver`), store it and then deliver it (`Commit`), or do not deliver it and perhaps reply to the sender (`End`). Nothing
//! has been stored or sent at that point. This file describes the decision as an `Outcome`, tests the conditions against it, and
//! lets the first matching rule change the decision.
//!
//! A message has a row for each account that stores it. The sender's row is `outgoing`. The recipient's row can be a debt even if
//! the recipient is online.

use eider_xmpp::payload::amp::{Action, Condition, Deliver, MatchResource, Rules};
use eider_xmpp::payload::carbons::Copies;
use eider_xmpp::stanza::{Stanza, error_reply};

use super::outgoing::Outgoing;
use super::privacy::SeemsOffline;
use super::{Next, Pipeline, Sides};
use crate::account::cache::CachedAccount;
use crate::destination::Destination;
use crate::messages::delivery::Recipients;
use crate::messages::message::Message;

/// What would happen to a message without its rules, as far as this server knows.
struct Outcome {
    /// How it would be delivered. `None` if only a remote server knows, whereas `Deliver::None` means not at all.
    deliver: Option<Deliver>,
    /// Whether the address that it is sent to would get it. `None` if only a remote server knows.
    is_exact: Option<bool>,
}

impl Outcome {
    /// The outcome for a local recipient. Sessions that hide their presence from the sender count as offline (`seems_offline`),
    /// so that the rules do not reveal them.
    fn of_local(out: &Outgoing<'_>, next: &Next, seems_offline: SeemsOffline) -> Outcome {
        // `message` is `None` if the pipeline has refused or dropped the message. One that exceeds the recipient's offline limit
        // is refused later, so it counts as undelivered too.
        let message = match next {
            Next::Deliver(message) | Next::Commit(message) if !message.over_offline_limit => {
                Some(message)
            }
            _ => None,
        };
        let recipients = message.and_then(|message| message.recipients);
        let deliver = match message {
            // `owed` is set only if the recipient is offline, and the message is stored for later.
            Some(message) if message.owed.is_some() => Deliver::Stored,
            // The recipient is online but hidden. A message with a debt would have been stored for an offline recipient, so the
            // rules must see that outcome.
            Some(message) if seems_offline.account && message.rows.iter().any(|row| row.debt) => {
                Deliver::Stored
            }
            _ if recipients.is_some() && !seems_offline.account => Deliver::Direct,
            _ => Deliver::None,
        };
        // §3.3.3: for a bare JID, only offline storage counts as an exact match. For a full JID, the addressed resource must get
        // the message.
        let is_exact = if out.to.is_bare() {
            (deliver != Deliver::None).then_some(deliver == Deliver::Stored)
        } else {
            Some(recipients == Some(Recipients::Resource) && !seems_offline.resource)
        };
        Outcome {
            deliver: Some(deliver),
            is_exact,
        }
    }

    /// The outcome for a remote recipient. Forwarding counts as direct delivery only for per-hop rules. Otherwise the sender
    /// would mistake the notification for one from the recipient's server.
    fn of_remote(out: &Outgoing<'_>, rules: &Rules) -> Outcome {
        let deliver = match out.config.component(out.to.domain()) {
            Some(_) => Some(Deliver::Gateway),
            None => rules.per_hop.then_some(Deliver::Direct),
        };
        Outcome {
            deliver,
            is_exact: None,
        }
    }

    fn meets(&self, condition: Condition) -> bool {
        match condition {
            Condition::Deliver(method) => self.deliver == Some(method),
            Condition::ExpireAt(end) => end <= eider_base::clock::timestamp().0,
            // Any session of a local account gets the message now. For a remote recipient, `is_exact` is `None`.
            Condition::MatchResource(MatchResource::Any) => {
                self.is_exact.is_some() && self.deliver == Some(Deliver::Direct)
            }
            Condition::MatchResource(MatchResource::Exact) => self.is_exact == Some(true),
            Condition::MatchResource(MatchResource::Other) => self.is_exact == Some(false),
        }
    }
}

impl Pipeline {
    /// Changes `next` by the action of the first rule whose condition is met. `recipient` is the recipient's account, if it is
    /// local and exists.
    pub(super) fn apply_rules(
        &self,
        out: &Outgoing<'_>,
        recipient: Option<&CachedAccount>,
        stanza: &Stanza,
        mut next: Next,
    ) -> Next {
        // The other variants of `Next` ask the caller to load data and run the pipeline again, or to pass the message on. With
        // `Sides::Sender`, the recipient's home is another cluster member, which applies the rules itself.
        let is_decided = matches!(next, Next::Deliver(_) | Next::Commit(_) | Next::End(_));
        if !is_decided || out.sides == Sides::Sender {
            return next;
        }
        let rules = match Rules::of(stanza) {
            Ok(Some(rules)) => rules,
            Ok(None) => return next,
            Err(error) => return Next::End(error_reply(stanza, &error)),
        };
        // `host` is the local host in whose name a rule's reply is sent.
        let (outcome, host) = match Destination::of(out.config, out.to) {
            Destination::Account(_) => {
                // §9: a rule that replies would reveal whether the recipient is online, so the sender must be allowed to see
                // that.
                if let Some(error) = rules.presence_error() {
                    match self.sees_presence(out, recipient) {
                        Some(true) => {}
                        Some(false) => return Next::End(error_reply(stanza, &error)),
                        None => return Next::LoadContacts(out.to.bare()),
                    }
                }
                (
                    Outcome::of_local(out, &next, self.seems_offline(out)),
                    out.to.domain(),
                )
            }
            Destination::Remote if !matches!(next, Next::End(_)) => {
                (Outcome::of_remote(out, &rules), out.from.domain())
            }
            _ => return next,
        };
        let Some(rule) = (rules.rules.iter()).find(|rule| outcome.meets(rule.condition)) else {
            return next;
        };
        let reply = rule.reply(stanza, host);
        match (rule.action, &mut next) {
            (Action::Drop, _) => dropped(next),
            // The message continues as usual, and the sender gets the notification once it is delivered or stored.
            (Action::Notify, Next::Deliver(message) | Next::Commit(message))
                if !message.over_offline_limit =>
            {
                message.notification = reply;
                next
            }
            // `Alert` and `Error` discard the message. `Notify` gets here only if it would not be delivered anyway.
            _ => Next::End(reply),
        }
    }
}

/// Drops a message for its recipient, but keeps the sender's archive row and carbon copies. If those were missing, the sender
/// could tell that the rule had applied, and so whether the recipient is online.
fn dropped(next: Next) -> Next {
    let (Next::Deliver(mut message) | Next::Commit(mut message)) = next else {
        return Next::End(None);
    };
    message.rows.retain(|row| row.outgoing);
    let own = Message {
        carbons: Copies {
            received: false,
            ..message.carbons
        },
        text: message.text.filter(|_| !message.rows.is_empty()),
        rows: message.rows,
        ..Message::new(message.stanza, message.from, message.to)
    };
    if own.is_stored() {
        Next::Commit(own)
    } else {
        Next::Deliver(own)
    }
}
