//! Applies a message's own delivery rules (XEP-0079) to what the pipeline has decided for it.

use eider_config::Feature;
use eider_xmpp::payload::amp::{Action, Condition, Deliver, MatchResource, Rules};
use eider_xmpp::payload::carbons::Copies;
use eider_xmpp::stanza::{Stanza, error_reply};

use super::outgoing::Outgoing;
use super::privacy::SeemsOffline;
use super::{Next, Pipeline, Sides};
use crate::account::cache::CachedAccount;
use crate::account::reach::PrivacyList;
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
        let message = match next {
            Next::Deliver(message) | Next::Commit(message) if !message.over_offline_limit => {
                Some(message)
            }
            _ => None,
        };
        let recipients = message.and_then(|message| message.recipients);
        let deliver = match message {
            Some(message) if message.owed.is_some() => Deliver::Stored,
            Some(message) if seems_offline.account && message.rows.iter().any(|row| row.debt) => {
                Deliver::Stored
            }
            _ if recipients.is_some() && !seems_offline.account => Deliver::Direct,
            _ => Deliver::None,
        };
        // §3.3.3: for a bare JID, only offline storage counts as an exact match.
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
            Condition::MatchResource(MatchResource::Any) => {
                self.is_exact.is_some() && self.deliver == Some(Deliver::Direct)
            }
            Condition::MatchResource(MatchResource::Exact) => self.is_exact == Some(true),
            Condition::MatchResource(MatchResource::Other) => self.is_exact == Some(false),
        }
    }
}

impl Pipeline {
    /// Replaces `next` with the action of the first rule whose condition is met. In a cluster, the recipient's member does this.
    pub(super) fn apply_rules(
        &self,
        out: &Outgoing<'_>,
        recipient: Option<&CachedAccount>,
        stanza: &Stanza,
        mut next: Next,
    ) -> Next {
        let is_decided = matches!(next, Next::Deliver(_) | Next::Commit(_) | Next::End(_));
        if !is_decided || out.sides == Sides::Sender {
            return next;
        }
        let rules = match Rules::of(stanza) {
            Ok(Some(rules)) => rules,
            Ok(None) => return next,
            Err(error) => return Next::End(error_reply(stanza, &error)),
        };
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
            (Action::Notify, Next::Deliver(message) | Next::Commit(message))
                if !message.over_offline_limit =>
            {
                message.notification = reply;
                next
            }
            _ => Next::End(reply),
        }
    }

    /// Whether the sender may see the recipient's presence. `None` if the recipient's contacts must be loaded first.
    fn sees_presence(&self, out: &Outgoing<'_>, recipient: Option<&CachedAccount>) -> Option<bool> {
        let Some(account) = recipient.filter(|account| account.allows(out.from, PrivacyList::Skip))
        else {
            return Some(false);
        };
        if out.from.bare_str() == out.to.bare_str() {
            return Some(true);
        }
        // A host without rosters never loads contacts, so `None` would make the caller retry forever.
        let host = out.config.host(out.to.domain());
        if !host.is_some_and(|host| host.has(Feature::Roster)) {
            return Some(false);
        }
        let contacts = self.rosters.cached_contacts(account.id)?;
        Some(contacts.state(out.from.bare_str()).from())
    }
}

/// Keeps only the sender's side of a message. Without it, the sender's archive and carbons would reveal whether a rule applied,
/// and so whether the recipient is online.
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
