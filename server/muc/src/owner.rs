//! XEP-0045 §10: the requests with which owners configure and destroy a room.

use eider_core::account::changes::ROOM_HELD_MICROS;
use eider_storage::{RoomGone, Timestamp};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::payload::data_forms::Form;
use eider_xmpp::payload::data_validate;
use eider_xmpp::payload::muc::Affiliation;
use eider_xmpp::payload::muc::owner::{self, Request};
use eider_xmpp::payload::muc::user::Destroy;

use crate::change::{Change, RankChanges, Update};
use crate::config::ALLOW_SUBSCRIPTION;
use crate::room::{Effect, Effects, Incoming, Room};
use crate::{refuse, slow_mode};

impl Room {
    /// Handles a `muc#owner` get or set.
    pub(crate) fn owner_request(
        &mut self,
        input: &Incoming,
        query: &Element,
        set: bool,
        now: Timestamp,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        if self.affiliations.of(&input.from.bare) != Affiliation::Owner {
            return Err(refuse(StanzaCondition::Forbidden));
        }
        if !set {
            out.result(input, Some(self.form()));
            return Ok(());
        }
        let request = Request::parse(query);
        let request =
            request.map_err(|error| refuse(StanzaCondition::BadRequest).text(error.to_string()))?;
        match request {
            Request::Submit(form) => self.configure(input, form, out),
            Request::Destroy(destroy) => {
                let gone = RoomGone {
                    until: Timestamp(now.0.saturating_add(ROOM_HELD_MICROS)),
                    address: destroy.jid.clone(),
                    reason: destroy.reason.clone(),
                    owner: Some(input.from.bare.as_str().to_owned()),
                };
                self.destroy(Some(input), Some(gone), destroy, out);
                Ok(())
            }
            // §10.1.3: cancelling the initial configuration destroys the room. `is_open` is false until it has been configured.
            Request::Cancel if !self.config.is_open => {
                self.destroy(Some(input), None, Destroy::default(), out);
                Ok(())
            }
            Request::Cancel => {
                out.result(input, None);
                Ok(())
            }
        }
    }

    /// §10.9: destroys the room. The name of a temporary room is not reserved, since it would be free once the room is empty
    /// anyway.
    pub(crate) fn destroy(
        &self,
        by: Option<&Incoming>,
        gone: Option<RoomGone>,
        destroy: Destroy,
        out: &mut Effects,
    ) {
        let gone = gone.filter(|_| self.config.is_permanent());
        let end = Update::Destroyed {
            destroy: Some(destroy),
            by: by.cloned(),
        };
        out.0
            .push(Effect::Store(Change::Destroy(gone), Box::new(end)));
    }

    fn form(&self) -> Element {
        let jids = |affiliation| -> Vec<&str> {
            let list = self.listed(affiliation);
            list.map(|(jid, _)| jid).collect()
        };
        let (admins, owners) = (jids(Affiliation::Admin), jids(Affiliation::Owner));
        let mut form = self.config.form(self.jid.as_str(), &admins, &owners);
        if !self.limits.subscriptions {
            form.fields
                .retain(|field| field.var.as_deref() != Some(ALLOW_SUBSCRIPTION));
        }
        // Declares that the slow mode field accepts only integers of at least 0 (XEP-0122).
        data_validate::integer(&owner::form(&form), slow_mode::FIELD, 0)
    }

    /// §10.1.2, §10.2: applies a configuration form. An empty form accepts the current settings.
    fn configure(
        &self,
        input: &Incoming,
        mut form: Form,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        let room = self.jid.as_str();
        let hides_members = self
            .config
            .hide_members_for_owner(room, &self.affiliations, &mut form);
        let mut submitted = self.config.submit(&form)?;
        submitted.config.narrow_member_list(&self.config);
        // The archive cannot be enabled if the host forbids archives.
        submitted.config.archived &= self.config.archived || self.limits.archives;
        let mut affiliations = Vec::new();
        if let Some(owners) = &submitted.owners {
            // §10.2: a removed owner becomes an admin, unless the form also lists the admins.
            let demoted_to = match submitted.admins {
                None => Affiliation::Admin,
                Some(_) => Affiliation::Member,
            };
            self.changes_from_list(Affiliation::Owner, demoted_to, owners, &mut affiliations);
        }
        if let Some(admins) = &submitted.admins {
            self.changes_from_list(
                Affiliation::Admin,
                Affiliation::Member,
                admins,
                &mut affiliations,
            );
        }
        if self.affiliations.would_lose_last_owner(&affiliations) {
            return Err(
                refuse(StanzaCondition::Conflict).text("a room must keep at least one owner")
            );
        }
        if hides_members {
            self.affiliations
                .reserve_neutral_nicks(room, &mut affiliations);
        }
        // A new password ends the subscriptions (MUC/Sub) of everybody but the owners.
        self.affiliations
            .end_for_password(&self.config, &submitted.config, &mut affiliations);
        if submitted.config == self.config && affiliations.is_empty() {
            out.result(input, None);
            return Ok(());
        }
        let settings = submitted.config.stored(self.subject.as_ref());
        let ranks = RankChanges {
            affiliations: affiliations.clone(),
            by: Some(input.clone()),
            ..RankChanges::default()
        };
        let update = Update::Config(Box::new(submitted.config), ranks);
        let change = Change::Set(Some(settings), affiliations);
        out.0.push(Effect::Store(change, Box::new(update)));
        Ok(())
    }
}
