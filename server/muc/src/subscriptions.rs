//! MUC/Sub: local accounts subscribe to a room once, and then send and receive its messages without joining.
//!
//! A subscription is stored in the account's row of the affiliations. This file has the rules for it, and `requests.rs` handles
//! the protocol. Each available session of a subscriber reports to the room (`sessions.rs`), which sends it events from then on
//! (`followers.rs`). Nothing is stored per message and subscriber: missed messages come from the room's archive (`replay.rs`).
//!
//! A subscription's *nodes* are the kinds of event that it gets, such as messages or subject changes. A subscription reserves its
//! nickname, and nicknames are compared by their key.
//!
//! A change to a room is first stored and then applied in memory. The methods of `Affiliations` here therefore change nothing,
//! but only build `rows`, the new affiliation rows that the change will store. An account can have a row without an affiliation,
//! only for its subscription or nickname. The affiliation of its domain then applies to it. `check_affiliation` says whether an
//! affiliation allows joining the room.

pub(crate) mod followers;
pub(crate) mod parked;
mod replay;
pub(crate) mod requests;
pub(crate) mod sessions;

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::sync::OnceLock;

use eider_core::sessions::step::Step;
use eider_storage::{RoomAffiliation, RoomSubscription};
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::muc::sub::{self, Node, Nodes};
use eider_xmpp::payload::muc::{Affiliation, Role};
use eider_xmpp::stanza::Stanza;
use smallvec::SmallVec;

use self::followers::Publication;
use crate::access::check_affiliation;
use crate::affiliation::{Affiliations, Entry};
use crate::change::RankChanges;
use crate::config::RoomConfig;
use crate::occupant::Occupant;
use crate::role::Rank;
use crate::room::{Effect, Incoming, Room};
use crate::{nick, refuse, role};

/// The id of an event that is not in the archive.
pub(crate) fn random_id() -> String {
    u64::from_be_bytes(eider_base::random::bytes()).to_string()
}

/// The event that announces the start or the end of a subscription.
fn subscriber_event(
    room: &BareJid,
    is_subscribed: bool,
    jid: Option<&str>,
    nick: Option<&str>,
) -> Stanza {
    let name = if is_subscribed {
        "subscribe"
    } else {
        "unsubscribe"
    };
    sub::subscriber_event(room, &random_id(), &sub::element(name, jid, nick))
}

/// The effect that reports a changed subscription to these accounts, if there are any.
pub(crate) fn report_to<'a>(jids: impl Iterator<Item = &'a String>) -> Option<Effect> {
    let accounts: Vec<_> = jids.filter_map(|jid| BareJid::parse(jid).ok()).collect();
    (!accounts.is_empty()).then_some(Effect::Subscribed(accounts, None))
}

impl Affiliations {
    /// An account's row with a subscription, which reserves its nickname. Fails if the nickname is invalid, or if another account
    /// has reserved it.
    fn subscribed(
        &self,
        account: &BareJid,
        nick: &str,
        nodes: Nodes,
    ) -> Result<RoomAffiliation, StanzaError> {
        // A nickname must be a valid resource, so it is validated and normalised as part of a full JID.
        let address = account.with_resource(nick).ok();
        let nick = address.as_ref().map_or("", |address| address.resource());
        let Some(key) = nick::key(nick) else {
            let text = format!("the nickname for {account} is missing or invalid");
            return Err(refuse(StanzaCondition::BadRequest).text(text));
        };
        if self
            .holder(&key)
            .is_some_and(|holder| holder != account.as_str())
        {
            return Err(nick_conflict(nick));
        }
        let entry = Entry {
            nick: Some(nick.to_owned()),
            subscription: Some(RoomSubscription {
                nodes: nodes.0,
                ..RoomSubscription::default()
            }),
            ..self.get(account.as_str()).cloned().unwrap_or_default()
        };
        Ok(entry.stored(account.as_str()))
    }

    /// An account's row without a subscription. The nickname stays reserved only if the account has an affiliation or a pending
    /// registration.
    fn unsubscribed(&self, jid: &str) -> RoomAffiliation {
        let mut entry = self.get(jid).cloned().unwrap_or_default();
        entry.subscription = None;
        if entry.affiliation == Affiliation::None && !entry.pending {
            entry.nick = None;
        }
        entry.stored(jid)
    }

    /// Ends the subscriptions and nickname reservations of accounts without an affiliation that could not join after a change,
    /// for example because the room becomes members-only. Adds their rows to the change, unless it already has one for them.
    pub(crate) fn end_lapsed(&self, config: &RoomConfig, rows: &mut Vec<RoomAffiliation>) {
        let changed: HashMap<&str, &RoomAffiliation> =
            rows.iter().map(|row| (row.jid.as_str(), row)).collect();
        let has_lapsed = |jid: &&String| {
            // The account has no affiliation of its own, so that of its domain after the change decides.
            let domain = jid.rsplit('@').next().unwrap_or_default();
            let affiliation = changed
                .get(domain)
                .map_or(self.own(domain), |row| Entry::from(*row).affiliation);
            check_affiliation(affiliation, config).is_err() && !changed.contains_key(jid.as_str())
        };
        let lapsed: Vec<_> = self
            .unaffiliated
            .iter()
            .filter(has_lapsed)
            .map(|jid| self.unsubscribed(jid))
            .collect();
        rows.extend(lapsed);
    }

    /// If a change sets a new password, makes it end the subscriptions of everybody but the owners, who can read the password.
    pub(crate) fn end_for_password(
        &self,
        before: &RoomConfig,
        after: &RoomConfig,
        rows: &mut Vec<RoomAffiliation>,
    ) {
        if after.password.is_none() || after.password == before.password {
            return;
        }
        let mut changed = self.clone();
        rows.iter().for_each(|row| changed.set(row));
        let ending = changed.subscribers.difference(&changed.owners);
        let ended: BTreeMap<&str, _> = ending
            .map(|jid| (jid.as_str(), changed.unsubscribed(jid)))
            .collect();
        rows.retain(|row| !ended.contains_key(row.jid.as_str()));
        rows.extend(ended.into_values());
    }

    /// Adds an operator's changes of subscriptions to the rows of a change. `wanted` has each account's JID, with the nickname to
    /// subscribe under, or `None` to unsubscribe.
    pub(crate) fn add_subscriptions(
        &self,
        config: &RoomConfig,
        wanted: &[(String, Option<String>)],
        rows: &mut Vec<RoomAffiliation>,
    ) -> Result<(), StanzaError> {
        if wanted.is_empty() {
            return Ok(());
        }
        let (mut after, mut by_jid) = (self.clone(), BTreeMap::new());
        for row in rows.drain(..) {
            after.set(&row);
            by_jid.insert(row.jid.clone(), row);
        }
        for (jid, nick) in wanted {
            let invalid =
                |what: &str| refuse(StanzaCondition::NotAcceptable).text(format!("{jid} {what}"));
            let account = BareJid::parse(jid)
                .ok()
                .filter(|jid| jid.localpart().is_some());
            let account = account.ok_or_else(|| invalid("is not a valid account address"))?;
            let old = after.get(account.as_str()).and_then(|old| old.subscription);
            let nodes = Nodes(old.unwrap_or_default().nodes | Nodes::MESSAGES_AND_CONFIG.0);
            let row = match nick {
                None => after.unsubscribed(account.as_str()),
                Some(_) if check_affiliation(after.of(&account), config).is_err() => {
                    return Err(invalid("may not join the room; make it a member first"));
                }
                Some(nick) => after.subscribed(&account, nick, nodes)?,
            };
            after.set(&row);
            by_jid.insert(row.jid.clone(), row);
        }
        rows.extend(by_jid.into_values());
        Ok(())
    }
}

fn nick_conflict(nick: &str) -> StanzaError {
    let text =
        format!("another user has the nickname {nick} or a similar one; choose a different one");
    refuse(StanzaCondition::Conflict).text(text)
}

impl Room {
    /// An account's subscription, if the host allows subscriptions.
    pub(crate) fn subscription(&self, account: &str) -> Option<RoomSubscription> {
        if !self.limits.subscriptions {
            return None;
        }
        self.affiliations.get(account)?.subscription
    }

    /// Like [`Room::subscription`], but only if the account could join. An import can store subscriptions of accounts that
    /// cannot.
    fn active_subscription(&self, account: &BareJid) -> Option<RoomSubscription> {
        let subscription = self.subscription(account.as_str());
        subscription
            .filter(|_| check_affiliation(self.affiliations.of(account), &self.config).is_ok())
    }

    /// Whether an account is subscribed to the room's messages.
    pub(crate) fn gets_messages(&self, account: &str) -> bool {
        self.subscription(account)
            .is_some_and(RoomSubscription::has_messages)
    }

    /// Whether a request is from an occupant or a subscriber.
    pub(crate) fn is_inside(&self, input: &Incoming) -> bool {
        self.occupants.key_of(input.from.key).is_some()
            || self.active_subscription(&input.from.bare).is_some()
    }

    /// The occupant who sent a request, as with [`Room::speaker`]. A subscriber that has not joined counts as an occupant without
    /// clients.
    pub(crate) fn participant(&self, input: &Incoming) -> Result<Cow<'_, Occupant>, StanzaError> {
        let occupant = self.speaker(input).map(Cow::Borrowed);
        occupant.or_else(|error| {
            self.as_occupant(&input.from.bare)
                .map(Cow::Owned)
                .ok_or(error)
        })
    }

    /// Builds a temporary occupant for a subscriber, so that the rules for occupants can be applied to it. It is never announced
    /// with presence, so it has no steps.
    fn as_occupant(&self, account: &BareJid) -> Option<Occupant> {
        self.active_subscription(account)?;
        let nick = self.affiliations.get(account.as_str())?.nick.as_deref()?;
        let affiliation = self.affiliations.of(account);
        // If a client of the account has joined, a moderator may have changed its role, for example to mute it. That role applies
        // here too. `notable` includes all occupants whose role does not follow from their affiliation.
        let joined = self.occupants.notable().find(|one| one.account == *account);
        let role = match joined {
            Some(joined) => joined.role,
            None if self.affiliations.is_muted(account) => Role::Visitor,
            None => role::initial(affiliation, &self.config),
        };

        Some(Occupant {
            jid: self.jid.with_resource(nick).ok()?,
            account: account.clone(),
            affiliation,
            role,
            id: self.occupant_id(account),
            clients: SmallVec::new(),
            cached_presence: OnceLock::new(),
            shows_jid: self.config.shows_jids,
            joined_step: Step::NONE,
            presence_step: Step::NONE,
            public_step: Step::NONE,
            known_below: 0,
        })
    }

    /// The row that ends the subscription of the user whose nickname has this `key`, if there is one and the requester may kick
    /// that user.
    pub(crate) fn kicked_subscriber(&self, requester: Rank, key: &str) -> Option<RoomAffiliation> {
        let joined = self.occupants.get(key).map(|one| one.account.clone());
        let account = joined.or_else(|| BareJid::parse(self.affiliations.holder(key)?).ok())?;
        role::may_change(requester, self.as_occupant(&account)?.rank(), Role::None).ok()?;
        Some(self.affiliations.unsubscribed(account.as_str()))
    }

    /// The events and reports for subscribers about a change that is about to be applied.
    pub(crate) fn subscription_effects(&mut self, ranks: &RankChanges) -> Vec<Effect> {
        let (mut effects, mut changed) = (Vec::new(), Vec::new());
        if !self.limits.subscriptions {
            return effects;
        }
        // The change may take rights away, so the followers' rights are checked again before the next event.
        self.followers_checked = false;
        let mut changes_members = false;
        for row in &ranks.affiliations {
            let old = self.affiliations.get(&row.jid).cloned().unwrap_or_default();
            let new = Entry::from(row);
            changes_members |= (old.affiliation, old.is_muted) != (new.affiliation, new.is_muted);
            // The room of a shared group has its own address as an owner. That is not a user, and is not announced.
            if old.affiliation != new.affiliation && row.jid != self.jid.as_str() {
                let message = self.affiliation_message(&row.jid, new.affiliation);
                let event = sub::wrap(&self.jid, Node::Affiliations, &random_id(), &message);
                effects.push(Effect::Publish(Box::new(Publication {
                    // Subscribers who may not see real JIDs do not get this event.
                    without_jid: None,
                    ..Publication::new(Node::Affiliations, event)
                })));
            }
            // `is_subscription` marks a MUC/Sub request, which reports the change to the account's sessions itself.
            if old.subscription != new.subscription && !ranks.is_subscription {
                changed.push(&row.jid);
            }
            let is_subscribed = new.subscription.is_some();
            if old.subscription.is_some() != is_subscribed {
                let nick = new.nick.or(old.nick);
                let event = |jid: Option<&str>| {
                    subscriber_event(&self.jid, is_subscribed, jid, nick.as_deref())
                };
                effects.push(Effect::Publish(Box::new(Publication {
                    without_jid: (!self.config.hides_members()).then(|| event(None)),
                    ..Publication::new(Node::Subscribers, event(Some(&row.jid)))
                })));
            }
        }
        // Operators' subscriptions have this node. They lack the node `affiliations`, which the archive could not replay.
        if changes_members {
            let event = |named: &[&RoomAffiliation]| {
                let notice = self.members_notice(named);
                sub::wrap(&self.jid, Node::Config, &random_id(), &notice)
            };
            let named = self.named_changes(&ranks.affiliations);
            effects.push(Effect::Publish(Box::new(Publication {
                without_jid: Some(event(&[])),
                ..Publication::new(Node::Config, event(&named))
            })));
        }
        effects.extend(report_to(changed.into_iter()));
        effects
    }
}
