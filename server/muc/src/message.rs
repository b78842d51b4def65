//! XEP-0045 §7.4, §7.5, §8.1: groupchat messages, private messages between occupants, and subject changes.
//!
//! These functions check a message, and do no I/O. They add *effects* to `out`, which the room's task then carries out in order.
//! `Commit` passes a groupchat message to the archive writer, and the room broadcasts it afterwards. A message that is not to be
//! archived also uses `Commit`, so that it cannot overtake earlier ones. `Retract` retracts an earlier message (XEP-0424).
//! `Store` writes a change of the room's settings, and the room applies it once it is stored. `Post` sends a message to an
//! account.
//!
//! `input.from` is the sender's session, and `input.from.key` the number that identifies that session.

use std::collections::VecDeque;
use std::hash::BuildHasher as _;

use eider_core::messages::message::Message;
use eider_storage::Timestamp;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::{Affiliation, Role, user};
use eider_xmpp::payload::{hints, retraction, stanza_id};
use eider_xmpp::stanza::{Child, MessageType, Stanza};
use foldhash::fast::FixedState;
use smallvec::SmallVec;

use crate::change::{Change, Update};
use crate::history::delayed;
use crate::occupant::Occupant;
use crate::presence::{is_reserved_element, is_unreachable};
use crate::room::{Effect, Effects, Incoming, Notification, Room};
use crate::{channel, mutes, nick, refuse};

/// §8.1: whether a message changes the subject. One that also has a body or a thread is an ordinary message.
pub(crate) fn is_subject(stanza: &Stanza) -> bool {
    let has = |name| stanza.has(name, ns::CLIENT);
    has("subject") && !has("body") && !has("thread") && !stanza.has("retract", ns::RETRACTION)
}

/// Number of private messages that are remembered.
const RECENT_PRIVATE_MAX: usize = 256;

/// Hashes of the recipient's session and the id of recent private messages. When a client sends an error, only these show whether
/// it replies to a private message, and must be forwarded to that message's sender.
#[derive(Default)]
pub(crate) struct RecentPrivate(VecDeque<u64>);

impl RecentPrivate {
    fn fingerprint(client: u64, message: &Stanza) -> u64 {
        FixedState::default().hash_one((client, message.id()))
    }

    fn note(&mut self, client: u64, message: &Stanza) {
        if self.0.len() == RECENT_PRIVATE_MAX {
            self.0.pop_front();
        }
        self.0
            .push_back(RecentPrivate::fingerprint(client, message));
    }

    pub(crate) fn has(&self, client: u64, error: &Stanza) -> bool {
        self.0.contains(&RecentPrivate::fingerprint(client, error))
    }
}

impl Room {
    /// Handles a message to the room or to an occupant. `own` is the copy of a private message for the sender's own archive.
    pub(crate) fn message(
        &mut self,
        input: &Incoming,
        own: Option<Box<Message>>,
        now: Timestamp,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        let stanza = &input.stanza;
        let nick = stanza.to().and_then(Jid::resource);
        match (nick, stanza.message_type()) {
            (_, MessageType::Error) => {
                self.error_from_client(input, out);
                Ok(())
            }
            (Some(_), MessageType::Groupchat) => Err(refuse(StanzaCondition::BadRequest)),
            (Some(nick), _) => self.private_message(input, own, nick, out),
            (None, MessageType::Groupchat) => self.groupchat_message(input, now, out),
            (None, _) => self.request(input, out),
        }
    }

    /// The occupant who sent a request, or an error if the sender is not in the room.
    pub(crate) fn speaker(&self, input: &Incoming) -> Result<&Occupant, StanzaError> {
        let text = "you are not in the room";
        let speaker = self.occupants.of(input.from.key);
        speaker.ok_or_else(|| refuse(StanzaCondition::NotAcceptable).text(text))
    }

    /// An occupant's message as the others receive it: from the nickname, with the occupant id (`speaker.id`, XEP-0421), and
    /// without elements that only the room may add. Owners may keep a `<delay/>`, to import the history of a one-to-one chat
    /// (§7.9).
    pub(crate) fn reflected(&self, speaker: &Occupant, stanza: &Stanza) -> Stanza {
        let room = self.jid.as_str();
        let is_owner = speaker.affiliation == Affiliation::Owner;
        let is_forged = |child: &Child<'_>| {
            is_reserved_element(child)
                || stanza_id::is_by(child, room)
                || retraction::is_room_only(child)
                || (child.is("delay", ns::DELAY) && !is_owner)
        };
        let message = stanza.rewrite().from(speaker.jid.clone()).no_to();
        message.strip(&is_forged).append(&speaker.id).build()
    }

    /// Whether messages may be written to the database. `limits.archives` says whether the host allows archives, and
    /// `config.archived` whether the room has enabled its own.
    ///
    /// A room that has disabled its archive still writes messages, because the history for joining clients is read from them, and
    /// later deletes them (`Task::trim`). A room writes nothing if it has enabled its archive on a host that has none, or if the
    /// host forbids storing messages. Its existing rows stay.
    pub(crate) fn may_archive(&self) -> bool {
        !self.limits.stores_nothing && (self.limits.archives || !self.config.archived)
    }

    fn groupchat_message(
        &mut self,
        input: &Incoming,
        now: Timestamp,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        // The sender must be an occupant, or a subscriber (MUC/Sub), who can speak without joining.
        let speaker = self.participant(input)?;
        if is_subject(&input.stanza) {
            let speaker = speaker.into_owned();
            return self.set_subject(input, &speaker, now, out);
        }
        let has_voice = speaker.role >= Role::Participant;
        let is_visitor = !has_voice && !self.affiliations.is_muted(&speaker.account);
        let is_silenced = is_visitor && self.config.moderated && !self.config.admins_write;
        if is_silenced && retraction::target(&input.stanza).is_none() {
            let text = "this room is moderated; ask a moderator for permission to speak (voice)";
            return Err(refuse(StanzaCondition::Forbidden).text(text));
        }
        let mut message = self.reflected(&speaker, &input.stanza);
        drop(speaker);
        if is_visitor && self.config.admins_write {
            message = channel::permitted_part(message)?;
        } else if !has_voice {
            message = mutes::permitted_part(message)?;
        }
        if let Some(mut retraction) = self.retraction(input, &message, now) {
            retraction.is_from_muted = !has_voice;
            if message.id().is_none() {
                return Err(
                    refuse(StanzaCondition::BadRequest).text("a retraction must have an id")
                );
            }
            out.0.push(Effect::Retract(Box::new(retraction)));
            return Ok(());
        }
        if let Some(withheld) = self.withheld(input, &message) {
            out.0.push(Effect::Withhold(Box::new(withheld)));
            return Ok(());
        }
        self.check_message_rates(input, now)?;
        self.introduce(input, out);
        if message.has("body", ns::CLIENT) {
            // Exempts the sender's next join from the rate limit, for bots that join for each message.
            self.limiter.note_message(&input.from.bare);
        }
        // `is_kept` rejects messages without lasting content, such as chat states, and those whose hints forbid archiving.
        let is_forced = self.limits.keeps_everything && hints::is_kept_by_force(&message);
        let to_archive = self.may_archive() && (is_forced || hints::is_kept(&message));
        let message = self.without_hidden_quotation(message);
        if to_archive {
            self.store_boundaries(out);
        }
        if let Some(correction) = self.correction(input, &message, to_archive) {
            out.0.push(Effect::Correct(Box::new(correction)));
            return Ok(());
        }
        out.0.push(Effect::Commit {
            stanza: message,
            sender: input.from.full.clone(),
            is_archived: to_archive,
        });
        Ok(())
    }

    /// An operator's message. Roles, affiliations and rate limits do not apply, but it cannot use somebody else's nickname.
    pub(crate) fn operator_message(
        &self,
        input: &Incoming,
        now: Timestamp,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        if !self.config.is_open {
            let text = "the room's owner has not configured it yet";
            return Err(refuse(StanzaCondition::ItemNotFound).text(text));
        }
        if is_subject(&input.stanza) {
            return Err(
                refuse(StanzaCondition::NotAllowed).text("only an occupant can change the subject")
            );
        }
        let address = input.stanza.to();
        let key = address.and_then(Jid::resource).and_then(nick::key);
        let invisible = || refuse(StanzaCondition::JidMalformed).text("the nickname is invisible");
        let (address, key) = address.zip(key).ok_or_else(invisible)?;
        self.check_nick(input, &key)?;
        let id = self.occupant_id(&input.from.bare);
        let message = input.stanza.rewrite().from(address.clone()).no_to();
        let message = message.append(&id).build();
        if let Some(retraction) = self.retraction(input, &message, now) {
            out.0.push(Effect::Retract(Box::new(retraction)));
            return Ok(());
        }
        let to_archive = self.may_archive() && hints::is_kept(&message);
        if to_archive {
            self.store_boundaries(out);
        }
        out.0.push(Effect::Commit {
            stanza: message,
            sender: input.from.full.clone(),
            is_archived: to_archive,
        });
        Ok(())
    }

    /// §8.1: changes the subject, which is stored with the room's settings. `message` is broadcast once it is stored, and
    /// `with_delay` is the copy for clients that join later.
    fn set_subject(
        &mut self,
        input: &Incoming,
        speaker: &Occupant,
        now: Timestamp,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        self.check_not_muted(&speaker.account)?;
        let min_role = if self.config.open_subject {
            Role::Participant
        } else {
            Role::Moderator
        };
        if speaker.role < min_role {
            return Err(refuse(StanzaCondition::Forbidden));
        }
        self.check_message_rates(input, now)?;
        self.introduce(input, out);
        let message = self.reflected(speaker, &input.stanza);
        let with_delay = delayed(&message, &self.jid, now);
        let mut config = self.config.clone();
        config.past.has_private_subject = false;
        let settings = config.stored(Some(&with_delay));
        let change = Change::Set(Some(settings), Vec::new());
        let update = Update::Subject(message, with_delay, input.clone());
        out.0.push(Effect::Store(change, Box::new(update)));
        Ok(())
    }

    /// §7.5: sends a private message to every client of another occupant.
    fn private_message(
        &mut self,
        input: &Incoming,
        own: Option<Box<Message>>,
        nick: &str,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        let speaker = self.speaker(input)?;
        let target = self.addressee(input, nick)?;
        if !self.config.private_messages.has(speaker.role) {
            return Err(refuse(StanzaCondition::Forbidden));
        }
        // Clients and carbons recognise a private message by this element.
        let x = user::x(None, &[], None);
        let message = self.reflected(speaker, &input.stanza);
        let message = message.rewrite().append(&x).build();
        let mut clients: SmallVec<_, 1> = target.clients.iter().map(|c| c.handle.clone()).collect();
        // The message is delivered to one client, a connected one if possible. The others get copies.
        clients.sort_by_key(|handle| !handle.has_stream());
        let parties = self.parties_by_nick(input, target, clients[0].full.clone());
        for client in &clients {
            self.recent_private.note(client.key, &input.stanza);
        }
        let first = clients.remove(0);
        let notification = Notification {
            stanza: message,
            to: first.full.clone(),
            copies: clients,
            author: None,
            by: Some(input.clone()),
            own,
            // The block lists and other rules of the real sender and recipient apply to the delivery.
            parties: Some(parties),
        };
        out.0.push(Effect::Post(Box::new(notification)));
        self.note_private_message(input, &first.bare);
        Ok(())
    }

    /// Handles an error from a client. A reply to a private message is forwarded to that message's sender. Any other error
    /// removes the client from the room if it says that the client is unreachable.
    fn error_from_client(&mut self, input: &Incoming, out: &mut Effects) {
        let Some(speaker) = self.occupants.of(input.from.key) else {
            return;
        };
        if !self.recent_private.has(input.from.key, &input.stanza) {
            if is_unreachable(&input.stanza) {
                self.remove_unreachable(&input.from, out);
            }
            return;
        }
        let nick = input
            .stanza
            .to()
            .and_then(Jid::resource)
            .and_then(nick::key);
        let target = nick.and_then(|key| self.occupants.get(&key));
        let message = self.reflected(speaker, &input.stanza);
        for client in target.iter().flat_map(|target| &target.clients) {
            out.send(&client.handle, message.clone());
        }
    }
}
