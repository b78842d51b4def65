//! The database writes of a room's task: committing messages, and storing persistent changes.

use std::collections::BTreeSet;

use eider_base::errors::storage_error;
use eider_base::fault::{self, Point};
use eider_core::account::changes::{Mark, keep_room_claim};
use eider_core::account::succession;
use eider_core::conversations;
use eider_core::hooks::room_members;
use eider_core::messages::message::{Message, Row};
use eider_core::messages::writer::{SERVICE_WEIGHT, Stored};
use eider_storage::{AccountId, Cause};
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::Affiliation;
use eider_xmpp::payload::visible::is_retraction;
use eider_xmpp::payload::{hints, searchable};
use eider_xmpp::stanza::Stanza;
use tokio::sync::oneshot;

use crate::affiliation::Entry;
use crate::change::{Change, RankChanges, Update};
use crate::moderation::Redaction;
use crate::refuse;
use crate::room::{Effects, Event, Room};
use crate::task::{Committing, RoomState, Task};

impl Task {
    /// Submits a message, with the tombstones of what it retracts, to the archive writer. The writer commits the messages of all
    /// rooms and accounts in batches.
    pub(crate) async fn commit(
        &mut self,
        mut stanza: Stanza,
        from: Jid,
        to_archive: bool,
        mut redaction: Redaction,
        done: Option<oneshot::Sender<Stored>>,
    ) {
        // The devices that get a push notification. The sender's hints decide that, even if the host overrides them.
        let wakes = if hints::is_kept(&stanza) || is_retraction(&stanza) {
            self.wakes(&stanza, redaction.original.as_deref()).await
        } else {
            Vec::new()
        };
        let RoomState::Room(room) = &self.state else {
            return;
        };
        let original = stanza.clone();
        let mut unstored = None;
        if room.limits.stores_nothing && hints::is_kept(&stanza) {
            match Box::pin(self.identify_unstored(room, &mut stanza, &from)).await {
                Ok(digests) => unstored = digests,
                Err(refusal) => {
                    if let (Some(done), Some(refusal)) = (done, refusal) {
                        let _ = done.send(refusal);
                    }
                    return;
                }
            }
        }
        // One row in the room's archive. It is no delivery debt, because occupants who miss the message read it from there.
        let row = Row {
            owner: room.id(),
            outgoing: false,
            archived: true,
            debt: false,
        };
        let full_text = self.shared.config.borrow().archive.full_text && to_archive;
        let hooks = &self.shared.sessions.hooks;
        let message = Message {
            wakes,
            events: hooks.room_message(&self.jid, &from, &original, to_archive),
            rows: to_archive.then_some(row).into_iter().collect(),
            text: full_text
                .then(|| searchable::indexed_text(&stanza))
                .flatten(),
            tombstones: std::mem::take(&mut redaction.tombstones),
            ..Message::new(original, from, self.jid.to_jid())
        };
        // The weight is the message's priority in an overloaded writer. Rooms have that of an ordinary client.
        let answer = self.shared.post.writer.submit(message, SERVICE_WEIGHT);
        self.committing.push_back(Committing {
            answer,
            stanza,
            redaction,
            unstored,
            done,
        });
    }

    /// Broadcasts a message at once. Used if it is not archived and no earlier message is waiting for its commit.
    pub(crate) fn broadcast_unstored(&mut self, stanza: Stanza, from: &Jid) -> Effects {
        let hooks = &self.shared.sessions.hooks;
        // Sends the webhook events. Both `false` say that nothing was stored: neither the message nor its events.
        hooks.delivered(&hooks.room_message(&self.jid, from, &stanza, false), false);
        self.apply(Event::Committed(stanza, None))
    }

    /// Adds the next owner to the change with which the last one unregisters, and returns her address.
    async fn add_successor(
        &self,
        room: &Room,
        change: &mut Change,
        update: &mut Update,
    ) -> Result<Option<String>, StanzaError> {
        let (Update::RankChanges(ranks), Change::Set(_, rows)) = (update, change) else {
            return Ok(None);
        };
        let Some(by) = ranks.by.as_ref().filter(|_| ranks.needs_successor) else {
            return Ok(None);
        };
        let host = by.from.bare.domain().to_owned();
        let admins = Vec::from_iter(
            room.affiliations
                .list(Affiliation::Admin)
                .map(|(jid, entry)| entry.stored(jid)),
        );
        let config = self.shared.config.borrow().clone();
        let found = succession::successor(&*self.shared.storage, &config, &admins, &host).await;
        let Some(owner) = found.map_err(|error| storage_error(&error))? else {
            let text = "a room must keep at least one owner; add another, or destroy the room";
            return Err(refuse(StanzaCondition::Conflict).text(text));
        };
        rows.insert(0, owner.clone());
        ranks.affiliations.insert(0, owner.clone());
        Ok(Some(owner.jid))
    }

    /// Runs the checks of a change that the state machine cannot, because they read accounts: whether the requester may add these
    /// members, subscribe, register, and reserve these nicknames.
    async fn check_change(&self, room: &Room, update: &mut Update) -> Result<(), StanzaError> {
        self.shared.check_new_channel(room, update)?;
        if let Update::Config(new, _) = update {
            new.check_opening(&room.config, &self.shared.sessions.peers)
                .map_err(|text| refuse(StanzaCondition::NotAllowed).text(text))?;
        }
        if let Update::RankChanges(ranks) | Update::Config(_, ranks) = update {
            room.check_muted_reservation(ranks)?;
            self.check_declared(room, ranks).await?;
            self.shared.check_new_members(room, ranks).await?;
            self.shared.check_new_subscribers(room, ranks).await?;
            self.check_registration(room, ranks).await?;
            self.shared.check_reservations(room, ranks).await?;
        }
        Ok(())
    }

    /// Refuses a user's request to remove or demote somebody whom the configuration lists, because the server would undo it.
    async fn check_declared(&self, room: &Room, ranks: &RankChanges) -> Result<(), StanzaError> {
        let Some(by) = &ranks.by else {
            return Ok(());
        };
        let config = self.shared.config.borrow().clone();
        let address = room.jid.as_str();
        let would_be_undone = ranks.affiliations.iter().any(|row| {
            let before = room.affiliations.own(&row.jid);
            let after = Affiliation::from_name(&row.affiliation).unwrap_or_default();
            let is_leaving = row.jid == by.from.bare.as_str() && after == Affiliation::None;
            !is_leaving
                && config
                    .restored_affiliation(address, &row.jid, before, after)
                    .is_some()
        });
        if !would_be_undone {
            return Ok(());
        }
        let Some(host) = config.host_of_room(address) else {
            return Ok(());
        };

        // The declaration does not apply to a user's own room that has the same name.
        let claim = Mark::DeclaredRoom {
            host: &host.name,
            room: address,
        };
        let claimed = claim.get(&*self.shared.storage).await;
        if claimed.map_err(|error| storage_error(&error))? != Some(room.created_at) {
            return Ok(());
        }
        let text = "the server's configuration lists this person, so the server would undo this; \
                    ask its administrator to change the list, or ban the person";
        Err(refuse(StanzaCondition::NotAllowed).text(text))
    }

    /// Checks a registration (XEP-0045 §7.10), with which a non-member requests membership (`pending`) or only reserves a
    /// nickname. Refuses anonymous users. All other changes pass.
    async fn check_registration(
        &self,
        room: &Room,
        ranks: &RankChanges,
    ) -> Result<(), StanzaError> {
        // A registration changes one row, the requester's own, to a nickname without an affiliation or a subscription.
        let (Some(by), [row]) = (&ranks.by, &ranks.affiliations[..]) else {
            return Ok(());
        };
        let new = Entry::from(row);
        let is_registration = new.affiliation == Affiliation::None
            && new.nick.is_some()
            && new.subscription.is_none();
        if !is_registration || row.jid != by.from.bare.as_str() {
            return Ok(());
        }
        let user = &by.from.bare;
        let account = self.shared.cache.load_local(user).await;
        // A user of a local host who has no account has logged in anonymously.
        if account.map_err(|error| storage_error(&error))?.is_none()
            && self.shared.config.borrow().host(user.domain()).is_some()
        {
            let text = format!("anonymous users cannot register with {}", room.jid);
            return Err(refuse(StanzaCondition::NotAllowed).text(text));
        }
        Ok(())
    }

    /// Keeps a restore from showing a subject again that is about to be cleared.
    async fn record_cleared_subject(
        &self,
        room: &Room,
        update: &Update,
    ) -> Result<(), StanzaError> {
        if let Update::Subject(message, ..) = update
            && let Some(subject) = message.child("subject", ns::CLIENT)
            && subject.text().trim().is_empty()
        {
            let recorded = self.shared.storage.revocation_of_subject(room.id()).await;
            recorded.map_err(|error| storage_error(&error))?;
        }
        Ok(())
    }

    /// Writes a change to the database, with the hook events for the users who join or leave.
    async fn write(&self, id: AccountId, change: &Change) -> Result<(), eider_storage::Error> {
        let storage = &*self.shared.storage;
        let config = self.shared.config.borrow().clone();
        match change {
            Change::Set(settings, rows) => {
                if rows.iter().any(eider_storage::RoomAffiliation::is_banned) {
                    keep_room_claim(storage, &config, self.jid.as_str()).await?;
                }
                let events = room_members::changed(storage, &config, &self.jid, rows).await?;
                storage
                    .room_change(id, settings.as_ref(), rows, &events)
                    .await
            }
            Change::Card(card, settings) => {
                self.shared.set_card(id, card.as_deref(), settings).await
            }
            Change::Destroy(gone) => {
                keep_room_claim(storage, &config, self.jid.as_str()).await?;
                let events = room_members::destroyed(storage, &config, &self.jid).await?;
                storage
                    .room_destroy(id, gone.as_ref(), &events, Cause::Consequence)
                    .await
                    .map(drop)
            }
        }
    }

    /// Has a channel for everybody add the accounts whose bans a stored change lifts. `room` must not have applied it yet.
    fn report_lifted_bans(&self, room: &Room, change: &Change) {
        if let Change::Set(_, rows) = change
            && room.config.includes_everybody
        {
            let lifted = rows.iter().filter(|new| {
                !new.is_banned() && room.affiliations.own(&new.jid) == Affiliation::Outcast
            });
            let hosts = BTreeSet::from_iter(lifted.filter_map(|new| new.jid.rsplit('@').next()));
            for host in hosts {
                self.shared.post.rosters.groups.expect_newcomers(host);
            }
        }
    }

    /// Stores a change and then applies it. If the outcome of the write is unknown, the room is reloaded.
    pub(crate) async fn store(&mut self, mut change: Change, mut update: Box<Update>) -> Effects {
        let RoomState::Room(room) = &self.state else {
            return Effects::default();
        };
        let checked = Box::pin(async {
            let successor = self.add_successor(room, &mut change, &mut update).await?;
            self.check_change(room, &mut update).await?;
            self.shared.exclude_from_links(room, &update).await?;
            self.record_cleared_subject(room, &update).await?;
            let reading = room.add_assigned_names(&*self.shared.storage, &mut update);
            reading.await.map_err(|error| storage_error(&error))?;
            Ok::<_, StanzaError>(successor)
        })
        .await;
        let successor = match checked {
            Ok(successor) => successor,
            Err(error) => {
                let mut out = Effects::default();
                if let Some(by) = update.by() {
                    out.refuse(by, &error);
                }
                return out;
            }
        };
        // Also ends the subscriptions that the change rules out, and records the archive position at which memberships begin.
        room.complete(&mut change, &mut update);
        let stored = self.write(room.id(), &change).await;
        let Err(error) = stored else {
            fault::reached(Point::RoomChanged);
            self.report_lifted_bans(room, &change);
            let accounts = room.changed_entries(&update);
            conversations::report_room(&self.shared.sessions, &self.jid, accounts);
            if let Some(owner) = successor {
                let config = self.shared.config.borrow().clone();
                let storage = &*self.shared.storage;
                Box::pin(succession::record_succession(
                    storage,
                    &config,
                    &self.jid,
                    Some(&owner),
                ))
                .await;
            }
            return self.apply(Event::Stored(update));
        };
        if matches!(error, eider_storage::Error::Unknown(_)) {
            self.discard_uncertain_state(&change);
        }
        let mut out = Effects::default();
        if let Some(by) = update.by() {
            out.refuse(by, &storage_error(&error));
        }
        out
    }
}
