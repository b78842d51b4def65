//! XEP-0045 §7.8, §7.9: mediated invitations, which the room forwards, and the replies that decline them.

use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::data_forms::Form;
use eider_xmpp::payload::muc::user::{self, Item, Request};
use eider_xmpp::payload::muc::{Affiliation, Role};
use eider_xmpp::stanza::{Fragment, Kind, Stanza};
use smallvec::SmallVec;

use crate::affiliation::Entry;
use crate::blocking::Party;
use crate::change::{Change, RankChanges, Update};
use crate::config::RoomConfig;
use crate::room::{Effect, Effects, Incoming, Notification, Room};
use crate::{nick, refuse};

/// Stands for the nickname of an inviter who is not an occupant.
pub(crate) const ANONYMOUS: &str = "(anonymous)";

impl RoomConfig {
    /// The lowest affiliation that may invite.
    pub(crate) fn affiliation_to_invite(&self) -> Affiliation {
        match (self.members_only, self.open_invitations) {
            (true, false) => Affiliation::Admin,
            (true, true) => Affiliation::Member,
            (false, _) => Affiliation::None,
        }
    }
}

impl Room {
    /// Builds a message from the room itself to a user.
    pub(crate) fn notification(
        &self,
        to: Jid,
        id: Option<&str>,
        payload: &Fragment,
    ) -> Notification {
        let message = Stanza::empty(Kind::Message);
        let mut message = message.rewrite().from(self.jid.clone()).to(to.clone());
        if let Some(id) = id {
            message = message.id(id);
        }
        Notification {
            stanza: message.append(payload).build(),
            to,
            copies: SmallVec::new(),
            by: None,
            own: None,
            parties: None,
            author: None,
        }
    }

    /// Handles a message to the room that is not a groupchat message: an invitation, a decline or a form.
    pub(crate) fn request(
        &mut self,
        input: &Incoming,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        if let Some(form) = input.stanza.child("x", ns::DATA_FORMS) {
            let form = Form::parse(&form).map_err(|_| refuse(StanzaCondition::BadRequest))?;
            return self.submitted(input, &form, out);
        }
        let x = input.stanza.child("x", ns::MUC_USER);
        let request = x.as_ref().map(Request::parse).transpose();
        let request = request
            .map_err(|error| refuse(StanzaCondition::JidMalformed).text(error.to_string()))?;
        match request.flatten() {
            Some(Request::Invite(invites)) if invites.len() > user::INVITATIONS_MAX => {
                let text = format!(
                    "send at most {} invitations in one message",
                    user::INVITATIONS_MAX
                );
                Err(refuse(StanzaCondition::NotAcceptable).text(text))
            }
            Some(Request::Invite(invites)) => self.invite(input, &invites, out),
            Some(Request::Decline(declined)) => self.decline(input, &declined, out),
            None => {
                let text = "messages to the whole room must have the type groupchat";
                Err(refuse(StanzaCondition::BadRequest).text(text))
            }
        }
    }

    /// Forwards invitations. §9.5: in a members-only room, the invitees also become members.
    fn invite(
        &self,
        input: &Incoming,
        invites: &[user::InviteContent],
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        let inviter = self.participant(input)?;
        self.check_not_muted(&inviter.account)?;
        if inviter.affiliation < self.config.affiliation_to_invite() {
            return Err(refuse(StanzaCondition::Forbidden));
        }
        let mut ranks = RankChanges {
            by: Some(input.clone()),
            ..RankChanges::default()
        };
        let from = self.inviter(input);
        for invite in invites {
            let account = invite.jid.bare();
            let affiliation = self.affiliations.of(&account);
            if affiliation == Affiliation::Outcast {
                return Err(
                    refuse(StanzaCondition::NotAllowed).text("banned users cannot be invited")
                );
            }
            // Only an admin's explicit request admits a whole domain.
            let is_account = account.localpart().is_some();
            if self.config.members_only && affiliation == Affiliation::None && is_account {
                let member = Entry {
                    affiliation: Affiliation::Member,
                    nick: self.affiliations.nick_as_member(account.as_str()),
                    ..Entry::unaffiliated(self.affiliations.get(account.as_str()))
                };
                ranks.affiliations.push(member.stored(account.as_str()));
            }
            let x = invite.to_element("invite", &from, self.config.password.as_deref());
            let invitation =
                self.notification(invite.jid.clone(), input.stanza.id().as_deref(), &x.into());
            ranks.then.push(Effect::Post(Box::new(Notification {
                by: Some(input.clone()),
                parties: Some(self.parties_by_jid(input, invite.jid.clone())),
                ..invitation
            })));
        }
        // `ranks.then` holds the invitations. They are sent at once, or after the new memberships have been stored.
        if ranks.affiliations.is_empty() {
            out.0.extend(ranks.then);
            return Ok(());
        }
        let change = Change::Set(None, ranks.affiliations.clone());
        let update = Box::new(Update::RankChanges(ranks));
        out.0.push(Effect::Store(change, update));
        Ok(())
    }

    /// The inviter's address as the invitee sees it. A room that hides real JIDs shows the occupant JID, or a placeholder
    /// if the inviter is not an occupant. The room's own address stands for an administrator, whom clients may trust.
    fn inviter(&self, by: &Incoming) -> String {
        match self.occupants.of(by.from.key) {
            _ if self.config.shows_jids => by.from.bare.as_str().to_owned(),
            Some(occupant) => occupant.jid.as_str().to_owned(),
            None => format!("{}/{ANONYMOUS}", self.jid),
        }
    }

    /// Forwards a declined invitation, but only to an occupant or member, so that the room is not an open relay. The sender
    /// gets no reply either way, because that would reveal who belongs to the room.
    fn decline(
        &self,
        input: &Incoming,
        declined: &user::InviteContent,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        if self.affiliations.of(&input.from.bare) == Affiliation::Outcast {
            return Err(refuse(StanzaCondition::Forbidden));
        }
        let inviter = declined.jid.bare();
        let occupant = match declined.jid.resource() {
            Some(nick) if inviter == self.jid && nick != ANONYMOUS => {
                nick::key(nick).and_then(|key| self.occupants.get(&key))
            }
            _ => None,
        };
        let to = match occupant {
            Some(occupant) => occupant.newest().handle.full.clone(),
            None if self.is_member_or_occupant(&inviter) => inviter.to_jid(),
            None => return Ok(()),
        };
        let x = declined.to_element("decline", input.from.bare.as_str(), None);
        let mut answer = self.notification(to.clone(), input.stanza.id().as_deref(), &x.into());
        let mut parties = match occupant {
            Some(occupant) => self.parties_by_nick(input, occupant, to),
            None => self.parties_by_jid(input, to),
        };
        // The reply shows its sender's real JID, so the recipient's block list and privacy lists apply to that JID.
        parties.sender = Party::named(input.from.full.clone());
        answer.parties = Some(parties);
        out.0.push(Effect::Post(Box::new(answer)));
        Ok(())
    }

    fn is_member_or_occupant(&self, account: &BareJid) -> bool {
        let mut inside = self.occupants.iter();
        self.affiliations.of(account) > Affiliation::None
            || inside.any(|(_, occupant)| occupant.account == *account)
    }

    /// The notification of a new affiliation for an absent user: an invitation if the user may now join (§9.5), and otherwise
    /// status 101 (affiliation changed). Occupants, whole domains and banned users get none.
    pub(crate) fn affiliation_notice(
        &self,
        account: &BareJid,
        new_affiliation: Affiliation,
        by: &Incoming,
    ) -> Option<Notification> {
        let mut inside = self.occupants.iter();
        let is_occupant = inside.any(|(_, occupant)| occupant.account == *account);
        if is_occupant || account.localpart().is_none() || new_affiliation == Affiliation::Outcast {
            return None;
        }
        // Clients learn from the invitation who has admitted the user, so no way into the list may skip it: not a higher rank,
        // an earlier ban, or the membership of her domain.
        let own_entry = self.affiliations.get(account.as_str());
        let was_listed = own_entry.is_some_and(|entry| entry.affiliation > Affiliation::None);
        let is_invited =
            self.config.members_only && new_affiliation > Affiliation::None && !was_listed;
        let x: Fragment = if is_invited {
            let invite = Element::new("invite", ns::MUC_USER).with_attr("from", self.inviter(by));
            let password = self.config.password.as_deref();
            let password =
                password.map(|word| Element::new("password", ns::MUC_USER).with_text(word));
            let x = Element::new("x", ns::MUC_USER).with_child(invite);
            x.with_children(password).into()
        } else {
            let item = Item {
                affiliation: new_affiliation,
                role: Role::None,
                jid: Some(account.as_str()),
                nick: None,
                actor: None,
                reason: None,
            };
            user::x(Some(&item), &[101], None)
        };
        Some(Notification {
            parties: Some(self.parties_by_jid(by, account.to_jid())),
            ..self.notification(account.to_jid(), None, &x)
        })
    }
}
