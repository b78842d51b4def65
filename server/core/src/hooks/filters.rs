//! Asks hooks in order, until one refuses, whether a message, a registration, a room join or a transfer is allowed.

use std::net::IpAddr;
use std::sync::Arc;

use eider_base::waiting::Overloaded;
use eider_config::{Hook, HookFilter};
use eider_storage::HookEvent;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::muc::entrants::{Entrant, entrants};
use eider_xmpp::stanza::{Kind, Stanza};
use serde::Deserialize;
use serde_json::{Value, json};

use super::events::{describe, event, hosts_of, printable};
use super::payloads::{
    MessageFilterData, RegistrationFilterData, RoomJoinFilterData, TransferFilterData,
};
use super::running::Outcome;
use super::target::CallError;
use super::{Hooks, Running, Shared, filter_bit};
use crate::destination::Destination;
use crate::spec::Component;

/// The most users that one stanza may add to a room if a hook filters that. Each costs a call.
const ENTRANTS_MAX: usize = 100;

/// An action that hooks must be asked about.
#[derive(Default)]
pub struct Question {
    /// Each hook with the event that it is sent.
    calls: Vec<(Arc<Running>, HookEvent)>,
    /// The number of users whose entry into a room is asked about.
    entrants: usize,
}

#[derive(Deserialize)]
struct Verdict {
    allow: bool,
    reason: Option<String>,
}

impl Question {
    fn new(
        shared: &Shared,
        kind: HookFilter,
        hosts: &[&str],
        data: impl Fn(&Hook) -> Value,
    ) -> Question {
        let mut question = Question::default();
        question.add(shared, kind, hosts, data);
        question
    }

    /// Adds a call of each hook that filters this kind of action on one of the hosts.
    fn add(
        &mut self,
        shared: &Shared,
        kind: HookFilter,
        hosts: &[&str],
        data: impl Fn(&Hook) -> Value,
    ) {
        let mut hooks = shared.running.read().clone();
        hooks.retain(|running| {
            let hook = &running.definition.hook;
            hook.filters.contains(&kind) && hook.covers(hosts)
        });
        self.entrants += usize::from(kind == HookFilter::RoomJoin && !hooks.is_empty());
        for running in hooks {
            let event = event(
                &format!("filter.{kind}"),
                "",
                data(&running.definition.hook),
            );
            self.calls.push((running, event));
        }
    }

    /// Asks the hooks. An overloaded one refuses temporarily, whatever its `on_failure` says.
    ///
    /// # Errors
    /// The error for the sender, if the action is not allowed.
    pub async fn ask(self) -> Result<(), StanzaError> {
        if self.entrants > ENTRANTS_MAX {
            let text = format!("add at most {ENTRANTS_MAX} users to a room in one request");
            return Err(StanzaError::new(StanzaCondition::NotAcceptable).text(text));
        }
        for (hook, event) in &self.calls {
            let answer = match hook.call_filter(event).await {
                Ok(answer) => Ok(answer),
                Err(CallError::Failed(reason)) => Err(reason),
                Err(CallError::Busy(_)) => {
                    hook.count(Outcome::Overloaded, 1);
                    return Err(Overloaded.into());
                }
            };
            let verdict = answer.and_then(|answer| {
                let verdict = serde_json::from_slice::<Verdict>(&answer);
                verdict.map_err(|_| {
                    r#"the answer to a filter is not JSON with "allow": true or false"#.to_owned()
                })
            });
            match verdict {
                Ok(Verdict { allow: true, .. }) => hook.succeeded(Outcome::Allowed),
                Ok(Verdict { reason, .. }) => {
                    hook.succeeded(Outcome::Refused);
                    let reason = reason
                        .as_deref()
                        .unwrap_or("this server does not allow that");
                    return Err(
                        StanzaError::new(StanzaCondition::PolicyViolation).text(printable(reason))
                    );
                }
                Err(error) => {
                    hook.failed(&error);
                    if !hook.is_optional() {
                        let error = StanzaError::new(StanzaCondition::ResourceConstraint)
                            .kind(ErrorType::Wait);
                        return Err(
                            error.text("a filter of this server did not answer; try again later")
                        );
                    }
                }
            }
        }
        Ok(())
    }
}

/// The entrants that filters are asked about. An owner who lists herself in a configuration form does not enter by that.
fn filtered_entrants(from: &Jid, stanza: &Stanza) -> Vec<Entrant> {
    let mut all = entrants(stanza);
    let payload = stanza.children().next();
    if stanza.kind() == Kind::Iq && payload.is_some_and(|query| query.ns == ns::MUC_OWNER) {
        all.retain(|one| one.jid.as_ref().map(Jid::as_str) != Some(from.bare_str()));
    }
    all
}

impl Hooks {
    /// Whether any hook filters stanzas. This is one atomic read.
    pub fn filters_stanzas(&self) -> bool {
        let bits = filter_bit(HookFilter::Message) | filter_bit(HookFilter::RoomJoin);
        self.wanting(bits).is_some()
    }

    /// Prepares the filter calls for a stanza, if it is a message or lets somebody into a room, and a hook filters that. `address`
    /// is the sender's IP address, if it is a local client.
    pub fn about_stanza(
        &self,
        from: &Jid,
        stanza: &Stanza,
        address: Option<IpAddr>,
    ) -> Option<Question> {
        let shared =
            self.wanting(filter_bit(HookFilter::Message) | filter_bit(HookFilter::RoomJoin))?;
        let config = shared.config.borrow().clone();
        let to = stanza.to().cloned().unwrap_or_else(|| from.bare().to_jid());
        let hosts = hosts_of(&config, [from, &to]);
        // The recipient's host must not learn where the users of other hosts connect from.
        let address_for = |hook: &Hook| {
            let address = address.filter(|_| hook.covers(&[from.domain()]));
            address.map(|address| address.to_string())
        };
        let mut question = Question::default();
        if stanza.kind() == Kind::Message {
            question.add(shared, HookFilter::Message, &hosts, |hook| {
                let message = describe(&stanza.rewrite().from(from.clone()).to(to.clone()).build());
                let address = address_for(hook);
                json!(MessageFilterData { message, address })
            });
        }
        // Rooms on remote servers are asked about too.
        let may_be_room = || {
            matches!(
                Destination::of(&config, &to),
                Destination::Component(Component::Rooms, _) | Destination::Remote
            )
        };
        if self.wanting(filter_bit(HookFilter::RoomJoin)).is_some() && may_be_room() {
            // One more than the limit is enough for `ask` to refuse the stanza.
            for Entrant { jid, nick } in filtered_entrants(from, stanza)
                .into_iter()
                .take(ENTRANTS_MAX + 1)
            {
                // The user whom the sender adds or invites. `None` if the sender itself enters.
                let added = jid.filter(|jid| jid.as_str() != from.bare_str());
                // The stanza is left out, because it can contain the room's password.
                question.add(shared, HookFilter::RoomJoin, &hosts, |hook| {
                    json!(RoomJoinFilterData {
                        from: added.as_ref().unwrap_or(from).to_string(),
                        by: added.as_ref().map(|_| from.to_string()),
                        room: to.bare_str().to_owned(),
                        nick: nick.clone(),
                        address: address_for(hook),
                    })
                });
            }
        }
        (!question.calls.is_empty()).then_some(question)
    }

    /// Asks whether the proxy may relay a transfer that is charged to `account`. `from` has asked for its activation.
    ///
    /// # Errors
    /// The error for the client, if it is not allowed.
    pub async fn check_transfer(
        &self,
        account: &BareJid,
        peer: &BareJid,
        from: &Jid,
    ) -> Result<(), StanzaError> {
        let kind = HookFilter::Transfer;
        let data = |_: &Hook| {
            json!(TransferFilterData {
                account: account.to_string(),
                peer: peer.to_string(),
                from: from.to_string()
            })
        };
        let shared = self.wanting(filter_bit(kind));
        match shared.map(|shared| Question::new(shared, kind, &[account.domain()], data)) {
            Some(question) => question.ask().await,
            None => Ok(()),
        }
    }

    /// Asks whether somebody may register an account. `invitation` is the id of the invitation, if there is one.
    ///
    /// # Errors
    /// The error for the client, if it is not allowed.
    pub async fn check_registration(
        &self,
        account: &BareJid,
        address: IpAddr,
        invitation: Option<&str>,
    ) -> Result<(), StanzaError> {
        let kind = HookFilter::Registration;
        let data = |_: &Hook| {
            json!(RegistrationFilterData {
                account: account.to_string(),
                address: address.to_string(),
                invitation: invitation.map(str::to_owned)
            })
        };
        let shared = self.wanting(filter_bit(kind));
        match shared.map(|shared| Question::new(shared, kind, &[account.domain()], data)) {
            Some(question) => question.ask().await,
            None => Ok(()),
        }
    }
}
