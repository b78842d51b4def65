//! Decides where to search for a message, and what a stored copy shows about it.

use eider_base::clock;
use eider_core::destination::Destination;
use eider_core::spec::Component;
use eider_muc::is_withdrawn_mention;
use eider_storage::{MembershipFilter, Timestamp};
use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::{amp, retraction, stanza_id};
use eider_xmpp::stanza::Stanza;

use super::search::{Archive, Found, PAGES_MAX, Search, Wanted};
use super::{Finding, MessageState};
use crate::acting;
use crate::protocol::Failure;

/// The most rooms of an account that are searched if the caller has named none.
const ROOMS_MAX: usize = 20;
/// The most memberships that are read to find them.
const MEMBERSHIPS_MAX: u32 = 1_000;

const WAITING: &str = "It is stored, and waits until a client of the recipient acknowledges it.";
const DELIVERED: &str = "A client of the recipient has acknowledged it or, if that client sends no acknowledgements, it was \
    written to its connection.";
const RETRACTED: &str = "It was stored and later retracted. Eider cannot tell whether the recipient had got it by then.";

type Outcome = Result<Option<Finding>, Failure>;

impl Search<'_> {
    /// The state of the message, if it is stored in a place that the caller may see.
    pub(super) async fn stored(&mut self) -> Outcome {
        if let Some(finding) = self.by_stanza_id().await? {
            return Ok(Some(finding));
        }
        let (subject, with) = (self.subject.clone(), self.with.clone());
        if self.is_room {
            return self.in_room(&subject, with.as_ref(), PAGES_MAX).await;
        }
        if let Some(found) = self.in_account(&subject, with.as_ref(), Wanted::Id).await? {
            return self.of_subject(found).await.map(Some);
        }

        // The account has no copy of what it sends to a room, or without an archive.
        let Some(with) = with else {
            return match self.queued(None, Wanted::Id).await? {
                None => self.in_own_rooms().await,
                queued => Ok(queued),
            };
        };
        if let Some(room) = self.room(&with).await? {
            return self.in_room(&room, Some(&subject.address), PAGES_MAX).await;
        }
        let Some(recipient) = self.account(&with).await? else {
            return self.queued(Some(&with), Wanted::Id).await;
        };
        let found = self.in_account(&recipient, Some(&subject.address), Wanted::Id);
        match found.await?.filter(|found| !found.row.flags.outgoing) {
            Some(found) => self.received(&recipient, &found).await.map(Some),
            None => Ok(None),
        }
    }

    /// Reads the row that a stanza-id stands for. If that is the other side's row and does not answer the question, the search
    /// continues with the id that the sender gave the message.
    async fn by_stanza_id(&mut self) -> Outcome {
        let (storage, ids) = (self.context.storage(), &self.context.live()?.stanza_ids);
        let subject = self.subject.clone();
        let own = ids.find(storage, subject.owner, std::slice::from_ref(&self.id));
        if let Some(position) = own.await?.into_values().next() {
            let row = storage.archive_row(subject.owner, position).await?;
            return match row.and_then(Found::parse) {
                Some(found) if self.is_room => Ok(Some(in_room(&subject.address, &found))),
                Some(found) => self.of_subject(found).await.map(Some),
                None => Ok(None),
            };
        }

        if self.is_room || ids.issuer(&self.id).is_none() {
            return Ok(None);
        }
        let Some((owner, row)) = ids.row(storage, &self.id).await? else {
            return Ok(None);
        };
        let Some(found) = Found::parse(row) else {
            return Ok(None);
        };
        if storage.room_get(owner).await?.is_some() {
            let room = found.stanza.from().map(Jid::bare);
            let room = room.filter(|room| self.administers(room.as_str()));
            return Ok(room.map(|room| in_room(&room, &found)));
        }

        let is_outgoing = found.row.flags.outgoing;
        let other = if is_outgoing {
            found.stanza.from()
        } else {
            found.stanza.to()
        };
        let is_subjects = found.row.peer == subject.address.as_str();
        let (Some(address), true) = (other.map(Jid::bare), is_subjects) else {
            return Ok(None);
        };
        if !is_outgoing && self.administers(address.as_str()) {
            let recipient = Archive { owner, address };
            return self.received(&recipient, &found).await.map(Some);
        }
        let id = stanza_id::origin_id(&found.stanza).or(found.stanza.id().map(String::from));
        if let Some(id) = id {
            (self.id, self.with) = (id, Some(address));
        }
        Ok(None)
    }

    /// The local account with this address, if the caller administers it.
    async fn account(&self, address: &BareJid) -> Result<Option<Archive>, Failure> {
        let is_local = self.context.config.host(address.domain()).is_some();
        let is_visible = is_local && self.administers(address.as_str());
        let (Some(name), true) = (address.localpart(), is_visible) else {
            return Ok(None);
        };
        let storage = self.context.storage();
        let owner = storage.account_id(address.domain(), name).await?;
        let address = address.clone();
        Ok(owner.map(|owner| Archive { owner, address }))
    }

    /// The local room with this address, if the caller administers it.
    async fn room(&self, address: &BareJid) -> Result<Option<Archive>, Failure> {
        let service = Component::of(&self.context.config, address.domain());
        let is_visible =
            matches!(service, Some((Component::Rooms, _))) && self.administers(address.as_str());
        let (Some(name), true) = (address.localpart(), is_visible) else {
            return Ok(None);
        };
        let storage = self.context.storage();
        let found = storage.room_record(address.domain(), name).await?;
        Ok(found.map(|room| Archive {
            owner: room.id,
            address: address.clone(),
        }))
    }

    async fn in_account(
        &mut self,
        account: &Archive,
        peer: Option<&BareJid>,
        wanted: Wanted<'_>,
    ) -> Result<Option<Found>, Failure> {
        match self.in_archive(account, peer, wanted, PAGES_MAX).await? {
            None => self.in_debts(account, peer, wanted).await,
            found => Ok(found),
        }
    }

    async fn in_room(&mut self, room: &Archive, sender: Option<&BareJid>, pages: usize) -> Outcome {
        let found = self.in_archive(room, sender, Wanted::Id, pages).await?;
        Ok(found.map(|found| in_room(&room.address, &found)))
    }

    /// Searches the subject's newest messages in the rooms of which it is a member.
    async fn in_own_rooms(&mut self) -> Outcome {
        let (storage, sender) = (self.context.storage(), self.subject.address.clone());
        let rooms =
            storage.room_memberships(sender.as_str(), MembershipFilter::All, "", MEMBERSHIPS_MAX);
        let mut rooms = rooms.await?;
        // Not even the number of its rooms on other hosts may show in the answer.
        rooms.retain(|one| self.administers(&one.jid));

        for one in rooms.iter().take(ROOMS_MAX) {
            let room = Archive {
                owner: one.room.id,
                address: acting::address(&one.jid)?.bare(),
            };
            if let Some(finding) = self.in_room(&room, Some(&sender), 1).await? {
                return Ok(Some(finding));
            }
        }
        if rooms.len() > ROOMS_MAX {
            self.note_not_searched(format!("some rooms of {sender}; name the room"));
        }
        Ok(None)
    }

    async fn queued(&mut self, peer: Option<&BareJid>, wanted: Wanted<'_>) -> Outcome {
        let Some((stanza, at)) = self.in_outbox(peer, wanted).await? else {
            return Ok(None);
        };
        Ok(stanza.to().map(|to| {
            let domain = to.domain();
            let text = format!("It is stored, and is queued until {domain} confirms it.");
            let addresses = (self.subject.address.as_str(), to.bare_str());
            finding(MessageState::WaitingForRemoteServer, &text, addresses, at)
        }))
    }

    /// The state of a message that the subject has a row for.
    async fn of_subject(&mut self, found: Found) -> Result<Finding, Failure> {
        // Refusals are recorded under the sender's ids, which the caller may not have given.
        if let Some(id) = found.stanza.id() {
            self.id = id.into_owned();
        }
        if found.row.flags.outgoing {
            self.sent(&found).await
        } else {
            self.received(&self.subject, &found).await
        }
    }

    /// Follows a message from the subject's outgoing row to its recipient.
    async fn sent(&mut self, sent: &Found) -> Result<Finding, Failure> {
        let (sender, to) = (self.subject.clone(), acting::address(&sent.row.peer)?);
        let stored = |text: &str| {
            let addresses = (sender.address.as_str(), to.bare_str());
            finding(MessageState::Stored, text, addresses, sent.row.at)
        };
        if retraction::is_tombstone(&sent.stanza) {
            return Ok(stored(RETRACTED));
        }

        let (peer, copy) = (to.bare(), Wanted::CopyOf(sent));
        let destination = Destination::of(&self.context.config, &to);
        if matches!(destination, Destination::Remote) {
            if let Some(queued) = self.queued(Some(&peer), copy).await? {
                return Ok(queued);
            }
            let error = self.in_account(&sender, Some(&peer), Wanted::ErrorFor(sent));
            if let Some(error) = error.await? {
                return Ok(returned(&sender, &error));
            }
            let domain = to.domain();
            return Ok(stored(&format!(
                "It is in the sender's archive, and was not found in the queue for {domain}. A message leaves that queue when \
                 it is confirmed or returned. Eider cannot tell whether the recipient has it."
            )));
        }

        if !self.administers(to.bare_str()) {
            return Ok(stored(
                "It is in the sender's archive. Only an administrator of the recipient's host can see more.",
            ));
        }
        if let Some(recipient) = self.account(&peer).await?
            && let Some(found) = self
                .in_account(&recipient, Some(&sender.address), copy)
                .await?
        {
            return self.received(&recipient, &found).await;
        }
        Ok(stored(
            "It is in the sender's archive, but no copy for the recipient was found. Eider cannot tell whether it was delivered.",
        ))
    }

    /// The state of a message that has a row for its recipient.
    async fn received(&self, recipient: &Archive, found: &Found) -> Result<Finding, Failure> {
        if found.stanza.is_error() {
            return Ok(returned(recipient, found));
        }

        let storage = self.context.storage();
        let watermark = storage.archive_watermark(recipient.owner).await?;
        let (state, text) = if retraction::is_tombstone(&found.stanza) {
            (MessageState::Stored, RETRACTED)
        } else if !found.row.flags.debt {
            let text = "It is in the recipient's archive. Eider has not tracked its delivery.";
            (MessageState::Stored, text)
        } else if !watermark.covers(found.row.pos) {
            (MessageState::WaitingForRecipient, WAITING)
        } else if let Some(doubt) = self.doubt(recipient, &found.stanza).await? {
            (MessageState::Stored, doubt)
        } else {
            (MessageState::Delivered, DELIVERED)
        };
        let addresses = (found.row.peer.as_str(), recipient.address.as_str());
        Ok(finding(state, text, addresses, found.row.at))
    }

    /// Why a paid debt does not prove a delivery. A session also pays for the messages that it discards (`deliver_owed`).
    async fn doubt(
        &self,
        recipient: &Archive,
        message: &Stanza,
    ) -> Result<Option<&'static str>, Failure> {
        let (storage, config) = (self.context.storage(), &self.context.config);
        if amp::expired_rule(message, clock::timestamp().0).is_some() {
            return Ok(Some(
                "It no longer waits, and has expired. Eider cannot tell whether it was delivered before that.",
            ));
        }
        let ids = &self.context.live()?.stanza_ids;
        if is_withdrawn_mention(storage, ids, config, message).await? {
            return Ok(Some(
                "It no longer waits, and its room has withdrawn it. Eider cannot tell whether it was delivered before that.",
            ));
        }
        let account = storage.account_by_id(recipient.owner).await?;
        let has_lists = account.is_some_and(|account| account.privacy_lists.is_some());
        Ok(has_lists.then_some(
            "It no longer waits. The recipient has privacy lists, so Eider cannot tell whether it was delivered or discarded.",
        ))
    }
}

fn finding(state: MessageState, text: &str, (from, to): (&str, &str), at: Timestamp) -> Finding {
    Finding {
        state,
        explanation: text.to_owned(),
        from: from.to_owned(),
        to: to.to_owned(),
        at,
        condition: None,
    }
}

fn in_room(room: &BareJid, found: &Found) -> Finding {
    let text = if retraction::is_tombstone(&found.stanza) {
        "It was stored in the room's archive, and later retracted."
    } else {
        "It is in the room's archive. Eider does not record which occupants have received it."
    };
    let addresses = (found.row.peer.as_str(), room.as_str());
    finding(MessageState::Stored, text, addresses, found.row.at)
}

/// The state of a message whose error is stored for its sender.
fn returned(sender: &Archive, error: &Found) -> Finding {
    let element = error.stanza.child("error", ns::CLIENT);
    let condition = element.map(|element| StanzaError::from_element(&element).condition);
    let text = "It was returned with an error, which is stored for its sender.";
    let addresses = (sender.address.as_str(), error.row.peer.as_str());
    Finding {
        condition: condition.map(|condition| condition.as_str().to_owned()),
        ..finding(MessageState::Refused, text, addresses, error.row.at)
    }
}
