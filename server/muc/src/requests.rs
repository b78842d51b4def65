//! XEP-0045 §7.10, §7.13, §8.6, §9.9: requests for membership and for voice, and their approval by admins and moderators.

use std::sync::Arc;

use eider_core::sessions::SessionHandle;
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::data_forms::{Field, FieldKind, Form, FormKind};
use eider_xmpp::payload::muc::{Affiliation, Role, entrants};
use eider_xmpp::stanza::Fragment;

use crate::affiliation::Entry;
use crate::change::{Change, NewRole, RankChanges, Update};
use crate::occupant::Occupant;
use crate::room::{Effect, Effects, Incoming, Room};
use crate::{nick, refuse};

/// The most requests for membership that can await approval. Each admin who joins gets all of them.
const REQUESTS_MAX: usize = 200;

const NICK: &str = entrants::NICK_FIELD;
const ALLOW_MEMBER: &str = entrants::ALLOW_FIELD;
const ALLOW_VOICE: &str = "muc#request_allow";
const ROOM_NICK: &str = "muc#roomnick";
const REAL_JID: &str = entrants::JID_FIELD;
const ROLE: &str = "muc#role";

fn registration(kind: FormKind) -> Form {
    Form::typed(kind, ns::MUC_REGISTER)
}

impl Room {
    /// §7.10: `jabber:iq:register` to the room.
    pub(crate) fn register(
        &self,
        input: &Incoming,
        query: &Element,
        set: bool,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        let account = &input.from.bare;
        let affiliation = self.affiliations.of(account);
        // The entry of a server or gateway would apply to all its users.
        if affiliation == Affiliation::Outcast || account.localpart().is_none() {
            return Err(refuse(StanzaCondition::Forbidden));
        }
        let entry = self.affiliations.get(account.as_str());
        let reserved = entry.and_then(Entry::reserved_nick);
        let is_known = affiliation > Affiliation::None || reserved.is_some();
        if !self.config.registration && !is_known {
            return Err(refuse(StanzaCondition::NotAllowed));
        }
        if !set {
            out.result(input, Some(form_for(is_known, reserved)));
            return Ok(());
        }
        if query.has("remove", ns::REGISTER) {
            return self.unregister(input, out);
        }
        let new = self.registered(input, query)?;
        if entry == Some(&new) {
            // Some clients register each time they join.
            out.result(input, None);
        } else {
            self.store_entry(input, account.as_str(), &new, out);
        }
        Ok(())
    }

    /// Ends the requester's affiliation. The last owner leaves the room to an admin, whom `Task::add_successor` chooses.
    fn unregister(&self, input: &Incoming, out: &mut Effects) -> Result<(), StanzaError> {
        let account = &input.from.bare;
        // The room of a shared group is its own owner. The group gives each membership only once, so there would be no way back.
        // So does a channel for everybody.
        if (self.affiliations.owners.contains(self.jid.as_str()) || self.config.includes_everybody)
            && self.affiliations.own(account.as_str()) >= Affiliation::Member
        {
            let text = "the members of this room are managed by an administrator";
            return Err(refuse(StanzaCondition::NotAllowed).text(text));
        }

        let own = Entry::unaffiliated(self.affiliations.get(account.as_str()));
        let rows = vec![own.stored(account.as_str())];
        let ranks = RankChanges {
            needs_successor: self.affiliations.would_lose_last_owner(&rows),
            affiliations: rows.clone(),
            by: Some(input.clone()),
            ..RankChanges::default()
        };
        let update = Box::new(Update::RankChanges(ranks));
        out.0.push(Effect::Store(Change::Set(None, rows), update));
        Ok(())
    }

    /// The requester's entry after a registration. It reserves a nickname, but never gives an affiliation. For a user who may not
    /// enter, it is a request for membership, which an admin must approve.
    fn registered(&self, input: &Incoming, query: &Element) -> Result<Entry, StanzaError> {
        let form = query.child("x", ns::DATA_FORMS);
        let form = form.and_then(|form| Form::parse(form).ok());
        let form = form.filter(|form| form.kind == FormKind::Submit);
        let nick = form.as_ref().and_then(|form| form.value(NICK));
        let nick = nick
            .ok_or_else(|| refuse(StanzaCondition::BadRequest).text("the nickname is missing"))?;
        let nick = self.nick_to_reserve(input, nick)?;
        let key = nick::key(&nick).filter(|_| self.jid.with_resource(&nick).is_ok());
        let key = key.ok_or_else(|| {
            refuse(StanzaCondition::NotAcceptable).text("the nickname is invalid or too long")
        })?;
        let old = self.affiliations.get(input.from.bare.as_str());
        let is_affiliated = self.affiliations.of(&input.from.bare) > Affiliation::None;
        let new = Entry {
            pending: !is_affiliated && self.admits(input, None).is_err(),
            nick: Some(nick),
            ..old.cloned().unwrap_or_default()
        };
        // A stranger must not learn which nicknames the members have.
        if !new.pending {
            self.check_nick(input, &key)?;
        }
        // Requests for membership, and reservations by non-members, each have a limit. It applies only to a new entry.
        let is_full = if new.pending {
            !old.is_some_and(|old| old.pending)
                && self.affiliations.pending().count() >= REQUESTS_MAX
        } else {
            let others = &self.affiliations.unaffiliated;
            !is_affiliated
                && !others.contains(input.from.bare.as_str())
                && others.len() >= self.limits.occupants as usize
        };
        if is_full {
            let text = "this room accepts no more registrations; ask one of its admins to add you";
            return Err(refuse(StanzaCondition::ResourceConstraint).text(text));
        }
        Ok(new)
    }

    fn store_entry(&self, input: &Incoming, jid: &str, entry: &Entry, out: &mut Effects) {
        let new = entry.stored(jid);
        let mut ranks = RankChanges {
            affiliations: vec![new.clone()],
            by: Some(input.clone()),
            ..RankChanges::default()
        };
        if entry.pending {
            let admins = self.occupants.clients();
            let admins = admins.filter(|(who, _)| who.affiliation >= Affiliation::Admin);
            for (_, client) in admins {
                let notification = self.membership_request(jid, entry, &client.handle);
                ranks.then.push(notification);
            }
        }
        let update = Box::new(Update::RankChanges(ranks));
        out.0
            .push(Effect::Store(Change::Set(None, vec![new]), update));
    }

    /// §9.9: sends an admin the form for approving a membership request.
    fn membership_request(&self, jid: &str, entry: &Entry, to: &Arc<SessionHandle>) -> Effect {
        let field = |var, kind, label, value: &str| Field::new(var, kind).label(label).value(value);
        let nick = entry.nick.as_deref().unwrap_or_default();
        let form = registration(FormKind::Form)
            .title("Membership request")
            .with(field(REAL_JID, FieldKind::JidSingle, "Account", jid))
            .with(field(
                NICK,
                FieldKind::TextSingle,
                "Requested nickname",
                nick,
            ))
            .with(field(
                ALLOW_MEMBER,
                FieldKind::Boolean,
                "Approve this membership request?",
                "0",
            ));
        self.form_to(&form, to)
    }

    fn form_to(&self, form: &Form, to: &Arc<SessionHandle>) -> Effect {
        let form = Fragment::new(&form.to_element());
        let notification = self.notification(to.full.clone(), None, &form);
        Effect::Send(to.clone(), notification.stanza)
    }

    /// Sends the pending membership requests to an admin who joins.
    pub(crate) fn show_requests(&self, occupant: &Occupant, out: &mut Effects) {
        if occupant.affiliation < Affiliation::Admin {
            return;
        }
        for (jid, entry) in self.affiliations.pending() {
            let handle = &occupant.newest().handle;
            out.0.push(self.membership_request(jid, entry, handle));
        }
    }

    /// Handles a form that was submitted to the room in a message.
    pub(crate) fn submitted(
        &mut self,
        input: &Incoming,
        form: &Form,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        if form.kind == FormKind::Cancel {
            return Ok(());
        }
        match form.form_type() {
            Some(ns::MUC_REQUEST) if form.field(ALLOW_VOICE).is_some() => {
                self.decide_on_voice(input, form, out)
            }
            Some(ns::MUC_REQUEST) => self.ask_for_voice(input, form, out),
            Some(ns::MUC_REGISTER) => self.decide_on_member(input, form, out),
            _ => Err(refuse(StanzaCondition::BadRequest)),
        }
    }

    /// §7.13, §8.6: sends every moderator the form for approving a voice request.
    fn ask_for_voice(
        &self,
        input: &Incoming,
        form: &Form,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        let requester = self.speaker(input)?;
        if form.value(ROLE) != Some(Role::Participant.as_str()) {
            return Err(refuse(StanzaCondition::BadRequest));
        }
        if requester.role >= Role::Participant {
            return Ok(());
        }
        let field = |var, kind, label, value: &str| Field::new(var, kind).label(label).value(value);
        let (role, jid) = (Role::Participant.as_str(), input.from.full.as_str());
        let form = Form::typed(FormKind::Form, ns::MUC_REQUEST)
            .title("Request for permission to speak")
            .with(field(ROLE, FieldKind::ListSingle, "Requested role", role))
            .with(field(REAL_JID, FieldKind::JidSingle, "User ID", jid))
            .with(field(
                ROOM_NICK,
                FieldKind::TextSingle,
                "Nickname",
                requester.nick(),
            ))
            .with(field(
                ALLOW_VOICE,
                FieldKind::Boolean,
                "Allow this user to speak?",
                "0",
            ));
        let moderators = self.occupants.clients();
        for (_, client) in moderators.filter(|(who, _)| who.role == Role::Moderator) {
            out.0.push(self.form_to(&form, &client.handle));
        }
        Ok(())
    }

    fn decide_on_voice(
        &mut self,
        input: &Incoming,
        form: &Form,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        if self.speaker(input)?.role != Role::Moderator {
            return Err(refuse(StanzaCondition::Forbidden));
        }
        let key = form.value(ROOM_NICK).and_then(nick::key);
        let target = key.as_ref().and_then(|key| self.occupants.get(key));
        let target = target.ok_or_else(|| refuse(StanzaCondition::ItemNotFound))?;
        // Somebody else may have decided by now.
        let is_waiting = target.role == Role::Visitor;
        if let (Some(key), Some(true), true) = (key, form.boolean(ALLOW_VOICE), is_waiting) {
            let ranks = RankChanges {
                roles: vec![NewRole {
                    key,
                    role: Role::Participant,
                    reason: None,
                }],
                by: Some(input.clone()),
                ..RankChanges::default()
            };
            self.store_ranks(ranks, out)?;
        }
        Ok(())
    }

    /// §9.9: approves or discards a membership request.
    fn decide_on_member(
        &self,
        input: &Incoming,
        form: &Form,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        if self.affiliations.of(&input.from.bare) < Affiliation::Admin {
            return Err(refuse(StanzaCondition::Forbidden));
        }
        let key = form.value(NICK).and_then(nick::key);
        let jid = form.value(REAL_JID);
        let has_nick =
            |(_, entry): &(&str, &Entry)| entry.nick.as_deref().and_then(nick::key) == key;
        let mut namesakes = self.affiliations.pending().filter(has_nick);
        // Without an address, the nickname must identify the request.
        let jid = jid.or_else(|| Some(namesakes.next().filter(|_| namesakes.next().is_none())?.0));
        let found = jid.and_then(|jid| Some((jid, self.affiliations.get(jid)?)));
        let (jid, waiting) = found
            .filter(|(_, entry)| entry.pending)
            .ok_or_else(|| refuse(StanzaCondition::ItemNotFound))?;
        // The nickname is dropped if it is taken or invalid. Requests stored by Eider 0.2 can have nicknames of any length.
        let is_usable = |nick: &String| {
            self.jid.with_resource(nick).is_ok()
                && nick::key(nick).is_some_and(|key| self.is_nick_free(jid, &key))
        };
        let entry = match form.boolean(ALLOW_MEMBER) {
            Some(true) => Entry {
                affiliation: Affiliation::Member,
                pending: false,
                nick: waiting.nick.clone().filter(is_usable),
                ..waiting.clone()
            },
            _ => Entry::unaffiliated(Some(waiting)),
        };
        let new = entry.stored(jid);
        let account = BareJid::parse(jid).ok();
        let notification =
            account.and_then(|account| self.affiliation_notice(&account, entry.affiliation, input));
        let then = notification.map(|notification| Effect::Post(Box::new(notification)));
        let ranks = RankChanges {
            affiliations: vec![new.clone()],
            by: Some(input.clone()),
            then: then.into_iter().collect(),
            ..RankChanges::default()
        };
        let update = Box::new(Update::RankChanges(ranks));
        out.0
            .push(Effect::Store(Change::Set(None, vec![new]), update));
        Ok(())
    }
}

/// The registration form, or the existing registration.
fn form_for(is_registered: bool, nick: Option<&str>) -> Element {
    let part = |name: &'static str| Element::new(name, ns::REGISTER);
    let query = part("query");
    if is_registered {
        let nick = nick.map(|nick| part("username").with_text(nick));
        return query.with_child(part("registered")).with_children(nick);
    }
    let nick = Field::new(NICK, FieldKind::TextSingle).label("Requested nickname");
    let form = registration(FormKind::Form)
        .title("Membership")
        .with(nick.required());
    let instructions =
        part("instructions").with_text("Choose the nickname that you want to use in this room.");
    query.with_child(instructions).with_child(form.to_element())
}
