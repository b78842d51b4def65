//! Keeps the privacy state of sessions current, and corrects presence when it changes (XEP-0016 §2.10 and §2.11, XEP-0186 §3).
//!
//! A session's *privacy state* (`Privacy`) has the privacy list that applies to it, the roster entries that the list needs, and
//! whether it is invisible. A `Transition` is that state before and after a change.
//!
//! The list that applies is the session's *active* list if it has chosen one, and otherwise the account's *default* list. A
//! change can hide the session from a contact or reveal it, and can do the same to the contact's presence. Neither side would
//! notice, so the server *corrects* presence: it sends unavailable presence for whoever has become hidden, and the current
//! presence of whoever has become visible.
//!
//! In a subscription, `from` means that the contact sees the account's presence, and `to` that the account sees the contact's.
//! `own` is always the roster and the cached data of the session's own account.

use std::sync::Arc;
use std::time::Duration;

use eider_base::tasks;
use eider_storage::Error;
use eider_xmpp::element::Element;
use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::blocking::blocked_error;
use eider_xmpp::payload::privacy::{Subscription, Traffic, denied};
use eider_xmpp::stanza::PresenceType;

use super::broadcast::Prelude;
use super::{AccountData, Presence, unavailable_of};
use crate::account::privacy::apply;
use crate::roster::subscription::State;
use crate::sessions::SessionHandle;
use crate::sessions::privacy::{Privacy, Relation, Transition, needs_roster};

/// The pause before the lists are read again after a storage error.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

impl Presence {
    /// Gives a session its account's default list, before its first presence or IQ to another account.
    ///
    /// # Errors
    /// The lists cannot be read.
    pub async fn load_privacy(&self, session: &SessionHandle) -> Result<(), Error> {
        let cache = self.cache.load(&session.bare).await?;
        if cache.is_some_and(|cached| cached.privacy.is_some()) {
            self.apply_lists(&session.bare, None).await?;
        }
        session.privacy.set_loaded();
        Ok(())
    }

    /// Applies the stored lists to all sessions of an account, and corrects presence. `active` changes the active list of the
    /// session with that key.
    ///
    /// # Errors
    /// The lists cannot be read. No session has changed then.
    pub async fn apply_lists(
        &self,
        account: &BareJid,
        active: Option<(u64, Option<String>)>,
    ) -> Result<(), Error> {
        let Some(id) = self.cache.load(account).await?.map(|cached| cached.id) else {
            return Ok(());
        };
        // The lock keeps an older copy of the lists or the roster from replacing a newer one.
        let lock = self.rosters.lock(id).await;
        let own = self.load_account(account).await?;
        let lists = own.cache.as_ref().and_then(|all| all.privacy.as_deref());
        let mut changed: Vec<(Arc<SessionHandle>, Transition)> = Vec::new();
        for session in self.sessions.of(account.as_str()) {
            let transition = session.change_privacy(|state| {
                if let Some((_, name)) = active.as_ref().filter(|(key, _)| *key == session.key) {
                    state.active.clone_from(name);
                }
                apply(lists, state);
            });
            changed.extend(transition.map(|transition| (session, transition)));
        }
        drop(lock);
        // A session's previous active list may have denied messages, which then stayed in storage. Have them delivered now.
        self.sessions.with(account.as_str(), |entry| {
            if let Some(entry) = entry.filter(|_| {
                changed
                    .iter()
                    .any(|(_, (before, _))| before.active.is_some())
            }) {
                entry.request_owed_read();
            }
        });
        for (session, transition) in &changed {
            self.correct_presence(session, &own, transition).await;
        }
        Ok(())
    }

    /// Like [`Presence::apply_lists`], in the background and until the database answers.
    pub fn apply_lists_later(self: &Arc<Self>, account: &BareJid) {
        let (this, account) = (self.clone(), account.clone());
        tasks::spawn(async move {
            while let Err(error) = this.apply_lists(&account, None).await {
                if !error.is_transient() {
                    return tracing::warn!(%account, %error, "cannot read the privacy lists of an account");
                }
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        });
    }

    /// XEP-0016 §2.2, rule 9: applies a roster push to the lists that refer to the roster, because they match contacts by group
    /// or by subscription. Called under the roster's lock, so presence is corrected in the background.
    pub(super) fn apply_roster_push(self: &Arc<Self>, account: &BareJid, query: &Element) {
        // Cached lists that refer to the roster hold a copy of its entries. An account that is not cached may have such lists
        // too.
        let is_stale = self.cache.cached(account.as_str()).is_none_or(|known| {
            known.is_some_and(|cached| cached.privacy.as_ref().is_some_and(|all| all.has_roster()))
        });
        if !is_stale {
            return;
        }
        self.cache.forget(account.as_str());
        let Some((contact, relation)) = query.first_child().and_then(pushed_relation) else {
            return;
        };
        for session in self.sessions.of(account.as_str()) {
            let transition = session.change_privacy(|state| match &relation {
                Some(relation) if needs_roster(&state.items) => {
                    state.roster.insert(contact.to_string(), relation.clone());
                }
                _ => drop(state.roster.remove(contact.as_str())),
            });
            let Some(transition) = transition else {
                continue;
            };
            let old_state = transition.0.roster.get(contact.as_str());
            let old_state = old_state.map(|one| one.subscription).unwrap_or_default();
            let to = matches!(old_state, Subscription::To | Subscription::Both);
            let from = matches!(old_state, Subscription::From | Subscription::Both);
            let (this, contact) = (self.clone(), contact.clone());
            tasks::spawn(async move {
                let own = this.load_account_retrying(&session.bare).await;
                this.record_privacy_change(&session, &transition);
                // The last two arguments are the pending requests, which do not matter here.
                let old_state = State::new(to, from, false, false);
                this.correct_contact(&session, &own, &transition, &contact, old_state)
                    .await;
            });
        }
    }

    /// Makes the session invisible (XEP-0186 §3.1). `probes` is whether it still requests its contacts' presence.
    ///
    /// # Errors
    /// The roster cannot be read. The session is unchanged then.
    pub async fn become_invisible(
        &self,
        session: &Arc<SessionHandle>,
        probes: bool,
    ) -> Result<(), Error> {
        let own = self.load_account(&session.bare).await?;
        let transition = session
            .change_privacy(|state| (state.is_invisible, state.skips_probes) = (true, !probes));
        if let Some(transition) = transition {
            self.correct_presence(session, &own, &transition).await;
        }
        Ok(())
    }

    /// Ends invisibility (XEP-0186 §3.2). The session returns to its state before initial presence, but keeps its directed
    /// presence.
    pub fn become_visible(&self, session: &Arc<SessionHandle>) {
        if !session
            .privacy
            .get()
            .is_some_and(|state| state.is_invisible)
        {
            return;
        }
        let was_available = self.sessions.with(session.bare.as_str(), |_| {
            let presence = session.presence();
            if presence.is_some() {
                session.set_presence(None);
            }
            presence.is_some()
        });
        // Contacts saw the invisible session as offline already. Only hooks, the account's own sessions and the server's
        // extensions (`watchers`) must learn that it is no longer available.
        if was_available {
            let gone = unavailable_of(&session.full);
            self.sessions.hooks.presence(&session.full, &gone);
            self.send_to_own_resources(session, &gone);
            for watcher in self.watchers() {
                watcher.unavailable(session);
            }
        }
        session.change_privacy(|state| (state.is_invisible, state.skips_probes) = (false, false));
        if session.is_recorded() {
            self.records.note(session);
        }
    }

    /// XEP-0016 §2.14: refuses directed presence that the block list or the session's list denies. A room can always be left.
    pub(super) fn check_lists(
        &self,
        from: &SessionHandle,
        own: &AccountData,
        kind: PresenceType,
        to: &Jid,
    ) -> Result<(), StanzaError> {
        let withdraws = kind == PresenceType::Unavailable && from.has_directed(to.bare_str());
        if own.blocks(to) && !(withdraws && self.is_room(to)) {
            return Err(blocked_error());
        }
        let traffic = match kind {
            _ if withdraws || from.privacy.get().is_none() => return Ok(()),
            PresenceType::Available | PresenceType::Unavailable if !self.may_be_room(own, to) => {
                Traffic::PresenceOut
            }
            _ => Traffic::Other,
        };
        if from.denies(to, traffic) {
            return Err(denied());
        }
        Ok(())
    }

    /// Whether directed presence to this address may be for a room. Privacy list items for presence do not apply to rooms. A
    /// remote room cannot be recognised, so any remote full JID counts as one, unless it belongs to a subscribed contact.
    fn may_be_room(&self, own: &AccountData, to: &Jid) -> bool {
        let is_contact = || own.contacts.state(to.bare_str()).from();
        self.is_room(to) || (!to.is_bare() && self.remote_domains.has(to) && !is_contact())
    }

    /// Sends the presence that follows from a change of the session's list or invisibility.
    async fn correct_presence(
        &self,
        session: &Arc<SessionHandle>,
        own: &AccountData,
        transition: &Transition,
    ) {
        self.record_privacy_change(session, transition);
        let (before, after) = transition;
        let denies =
            |state: &Privacy, to: &Jid| state.denies(&session.full, to, Traffic::PresenceOut);
        for to in session.directed() {
            let is_withdrawn = (after.is_invisible && !before.is_invisible)
                || (denies(after, &to) && !denies(before, &to));
            if is_withdrawn && !self.may_be_room(own, &to) {
                session.remove_directed(&to);
                self.deliver(&to, &unavailable_of(&session.full)).await;
            }
        }
        for contact in own.contacts.iter() {
            self.correct_contact(session, own, transition, &contact.jid, contact.state)
                .await;
        }
    }

    /// Updates the session record, which outlives the session.
    fn record_privacy_change(&self, session: &SessionHandle, (before, after): &Transition) {
        if session.is_recorded() {
            self.records.note(session);
        }
        let Some(account) = session.account.filter(|_| session.presence().is_some()) else {
            return;
        };
        // In a cluster, remember the change, so that presence is sent again to those who saw the session if their home fails.
        self.note_change_from(session, Some(before.clone()));
        // To its contacts, a session that begins to hide has gone offline, so this is the account's last activity (XEP-0012).
        if after.is_hiding() && !before.is_hiding() {
            self.last_activities.note(account, String::new());
        }
    }

    /// Corrects the presence between a session and one contact, in both directions. `old_state` is the subscription before the
    /// change. A new subscription needs no correction, because its approval sends presence.
    async fn correct_contact(
        &self,
        session: &Arc<SessionHandle>,
        own: &AccountData,
        (before, after): &Transition,
        contact: &BareJid,
        old_state: State,
    ) {
        let (owner, to) = (&session.full, contact.to_jid());
        if session.presence().is_none() || own.blocks(&to) {
            return;
        }
        let (saw, sees) = (before.shows(owner, &to), after.shows(owner, &to));
        let is_subscribed = own.contacts.state(contact.as_str()).from();
        // A subscriber needs a correction if the session has become hidden from it, or visible to it while it is still
        // subscribed.
        if old_state.from() && saw != sees && (saw || is_subscribed) {
            let current =
                || (session.presence()).filter(|_| is_subscribed && session.shows_to(&to));
            loop {
                let presence = current();
                let stanza = presence.clone().unwrap_or_else(|| unavailable_of(owner));
                self.deliver(&to, &stanza).await;
                // If the presence has changed meanwhile, this stanza may have overtaken the newer one, so send again.
                if current() == presence {
                    break;
                }
            }
        }
        let denies = |state: &Privacy| state.denies(owner, &to, Traffic::PresenceIn);
        // If the contact's presence is now denied, show each of its resources as unavailable (`Withdrawn`). If it is allowed
        // again, send only its current presence.
        let prelude = match (denies(before), denies(after)) {
            (false, true) if old_state.to() => Prelude::Withdrawn,
            (true, false) if old_state.to() => Prelude::Nothing,
            _ => return,
        };
        self.show_contact(contact, session, own, prelude).await;
    }
}

/// The contact of a pushed roster item, and its relation unless it was removed.
fn pushed_relation(item: &Element) -> Option<(BareJid, Option<Relation>)> {
    let contact = Jid::parse(item.attr("jid")?).ok()?.to_bare()?;
    let groups = item.children().filter(|one| one.is("group", ns::ROSTER));
    let subscription = Subscription::parse(item.attr("subscription").unwrap_or("none"));
    let relation = subscription.map(|subscription| Relation {
        subscription,
        groups: groups.map(Element::text).collect(),
    });
    Some((contact, relation))
}
