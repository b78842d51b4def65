//! XEP-0424, XEP-0425: retraction of messages by their sender or by a moderator. A tombstone replaces the message, both in the
//! archive and in the history that is sent on joining.
//!
//! `Room` has the room's state and does no I/O, so it only turns a request into a `Retraction`. The room's `Task` then looks the
//! message up, checks the sender's right to retract it, and builds a `Redaction`: the tombstones for the message and its
//! corrections. It commits them together with the announcement for the occupants, and updates the history once they are stored.
//! If the versions may be far apart, `distant_versions.rs` searches for them first.

use eider_base::errors::storage_error;
use eider_base::{clock, tasks};
use eider_core::messages::file_use;
use eider_core::messages::recent::RecentMessages;
use eider_core::messages::versions::{self, Reach, Search, Version};
use eider_core::messages::writer::Stored;
use eider_storage::{
    AccountId, ArchiveFilter, ArchivedRow, Direction, PageRequest, Position, Timestamp, Tombstone,
};
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::Role;
use eider_xmpp::payload::retraction::{self, Moderated};
use eider_xmpp::payload::stanza_id;
use eider_xmpp::stanza::{Child, Fragment, Kind, Stanza, error_reply, iq_result};
use tokio::sync::{mpsc, oneshot};

use crate::room::{Effect, Effects, Incoming, Room};
use crate::task::{Committing, RoomState, Task};
use crate::{delivery, mutes};

const PAGE_BYTES_MAX: u64 = 1 << 20;

/// A request to retract a message.
pub struct Retraction {
    pub(crate) input: Incoming,
    /// The stanza-id of any version of the message. Its sender may also give its `id` or origin-id.
    id: String,
    /// The announcement for the occupants.
    message: Stanza,
    /// The elements of the tombstone.
    retracted: Vec<Fragment>,
    /// Whether a moderator retracts the message, rather than its sender.
    is_moderated: bool,
    /// Whether the announcement is archived.
    to_archive: bool,
    /// Such a retraction must delete something, or a muted user could fill the room with them.
    pub(crate) is_from_muted: bool,
    /// Set when the request returns from the search for distant versions.
    pub(crate) search: Option<Search>,
}

/// The outcome of a retraction's checks.
enum Lookup {
    Found(Redaction),
    /// The room, and the row of a message whose other versions may be too far away for the room's task to search.
    Distant(AccountId, ArchivedRow),
}

fn refuse(condition: StanzaCondition, text: &str) -> StanzaError {
    StanzaError::new(condition).text(text)
}

/// XEP-0424 §4: reduces a message to its sender, time and ids. The origin-id stays so that a resend is recognised.
pub(crate) fn tombstone(message: &Stanza, room: &str, retracted: &[Fragment]) -> Stanza {
    let is_stripped = |child: &Child<'_>| {
        let is_retained = child.is("occupant-id", ns::OCCUPANT_ID)
            || child.is("delay", ns::DELAY)
            || child.is("origin-id", ns::STANZA_ID);
        !is_retained && !stanza_id::is_by(child, room)
    };
    let mut stripped = message.rewrite().strip(&is_stripped);
    for fragment in retracted {
        stripped = stripped.append(fragment);
    }
    stripped.build()
}

pub(crate) fn has_occupant_id(message: &Stanza, id: &Fragment) -> bool {
    message
        .children()
        .any(|child| child.bytes == id.as_str().as_bytes())
}

/// Leaves out existing tombstones, so that the sender cannot overwrite a moderator's reason.
fn unretracted(versions: Vec<Version>) -> Vec<(Position, Stanza)> {
    versions
        .into_iter()
        .filter(|version| !version.is_retracted())
        .map(|version| (version.position, version.stanza))
        .collect()
}

/// The tombstones that a retraction writes to the archive and the history.
#[derive(Default)]
pub struct Redaction {
    /// The replacements for the archive rows.
    pub tombstones: Vec<Tombstone>,
    /// The message as it was first sent, which shows whom it has notified.
    pub original: Option<Box<Stanza>>,
    /// The stanza-ids of the retracted messages.
    ids: Vec<String>,
    /// The elements of each tombstone.
    retracted: Vec<Fragment>,
    /// The writer of a moderated message, and the ids of the files that may be deleted with it.
    files: Option<(BareJid, Vec<String>)>,
    /// Held until the deletion of the files has ended, so that a command can wait for the channel to close.
    pub(crate) deletion_guard: Option<mpsc::Sender<()>>,
    /// The room's announcement, if the sender's own would end her anonymity.
    anonymous_announcement: Option<Box<Stanza>>,
}

impl Redaction {
    /// Also deletes the writer's uploads in these versions of a message. A writer who retracts asks for that herself.
    pub(crate) fn with_files(mut self, writer: &str, versions: &[(Position, Stanza)]) -> Redaction {
        let ids = Vec::from_iter(
            versions
                .iter()
                .flat_map(|(_, message)| file_use::ids_in(message)),
        );
        if !ids.is_empty() {
            self.files = BareJid::parse(writer).ok().map(|writer| (writer, ids));
        }
        self
    }

    pub(crate) fn file_count(&self) -> usize {
        self.files.as_ref().map_or(0, |(_, ids)| ids.len())
    }
}

impl Room {
    /// Builds the tombstones for `versions`, which are a message and its corrections, each with its archive position.
    pub(crate) fn redaction_for(
        &self,
        versions: &[(Position, Stanza)],
        retracted: &[Fragment],
    ) -> Redaction {
        let tombstones = versions.iter().map(|(pos, message)| Tombstone {
            owner: self.id,
            pos: *pos,
            bytes: tombstone(message, self.jid.as_str(), retracted)
                .as_bytes()
                .clone(),
        });
        let id = |(pos, message): &(Position, Stanza)| {
            self.ids
                .messages
                .of(self.id, self.jid.as_str(), *pos, message)
        };
        let oldest = versions.iter().min_by_key(|(pos, _)| *pos);
        Redaction {
            tombstones: tombstones.collect(),
            original: oldest.map(|(_, message)| Box::new(message.clone())),
            ids: versions.iter().map(id).collect(),
            retracted: retracted.to_vec(),
            files: None,
            deletion_guard: None,
            anonymous_announcement: None,
        }
    }

    /// Builds the tombstones for a request that has passed its checks. `named` is the version that it names.
    ///
    /// A sender's retraction of a message from before a change of `whois` would tie her address to a message that hides it, or to
    /// her present pseudonym. So the room moderates that message in its own name, as it does for an operator.
    fn requested_redaction(
        &self,
        retraction: &Retraction,
        (position, named): &(Position, Stanza),
        versions: &[(Position, Stanza)],
    ) -> Redaction {
        let author = &retraction.input.from.bare;
        if retraction.is_moderated || !self.predates_whois(author, *position, named) {
            return self.redaction_for(versions, &retraction.retracted);
        }

        let (room, occupant_id) = (self.jid.as_str(), self.occupant_id(&self.jid));
        let moderated = Moderated {
            by: room,
            occupant_id: &occupant_id,
            reason: None,
        };
        let target = self.ids.messages.of(self.id, room, *position, named);
        let (announcement, retracted) = self.moderation(&moderated, &target, clock::timestamp());
        Redaction {
            anonymous_announcement: Some(Box::new(announcement)),
            ..self.redaction_for(versions, &retracted)
        }
    }

    /// The outcome for a message that is not stored. The room cannot check its author, and so cannot retract it in its own name.
    /// Passing on the retraction of a message from before a change of `whois` would tie a pseudonym to the author's address, so
    /// the message must be known to be later. `position` is known if the request names a stanza-id.
    fn without_message(
        &self,
        retraction: &Retraction,
        position: Option<Position>,
    ) -> Result<Redaction, StanzaError> {
        if retraction.is_moderated || self.config.anonymity_changes == 0 {
            return Ok(Redaction::default());
        }

        // The position of the last change is stored only if that change ended the anonymity.
        let is_later = self.config.shows_jids
            && position.is_some_and(|position| position.0 > self.config.anonymous_up_to);
        let own = self.occupant_id(&retraction.input.from.bare);
        if is_later || self.recent_ids.contains(&own, &retraction.id) {
            return Ok(Redaction::default());
        }
        let text = "the room does not store this message, and a retraction could reveal an anonymous author";
        Err(refuse(StanzaCondition::ItemNotFound, text))
    }

    /// Replaces the retracted messages in the history too.
    pub(crate) fn replace_in_history(&mut self, redaction: &Redaction) {
        for id in &redaction.ids {
            let room = &self.jid;
            let to_tombstone =
                |message: &Stanza| tombstone(message, room.as_str(), &redaction.retracted);
            self.history.replace(room, id, to_tombstone);
        }
        self.history.remove_quotations(&redaction.ids);
    }

    /// Returns the retraction that an occupant's message contains, if any.
    pub(crate) fn retraction(
        &self,
        input: &Incoming,
        message: &Stanza,
        now: Timestamp,
    ) -> Option<Retraction> {
        let retracted = retraction::retracted(message.id().as_deref(), now.0, None);
        Some(Retraction {
            input: input.clone(),
            id: retraction::target(message)?,
            message: message.clone(),
            retracted: vec![retracted.into()],
            is_moderated: false,
            to_archive: self.may_archive(),
            is_from_muted: false,
            search: None,
        })
    }

    /// The announcement that the message with the stanza-id `target` is moderated, and the elements of its tombstone.
    pub(crate) fn moderation(
        &self,
        moderated: &Moderated<'_>,
        target: &str,
        now: Timestamp,
    ) -> (Stanza, Vec<Fragment>) {
        // The id is deterministic, so that a repeated request produces the same announcement.
        let id = format!("retracts-{target}");
        let retract = Fragment::new(&moderated.retract(target));
        // The `older_` elements say the same in version 0.2 of XEP-0425, for clients that know only that.
        let older = Fragment::new(&moderated.older_retract(target));
        let empty = Stanza::empty(Kind::Message);
        let message = empty.rewrite().type_attr("groupchat").id(&id);
        let message = message
            .from(self.jid.clone())
            .append(&retract)
            .append(&older)
            .build();
        let retracted = vec![
            Fragment::new(&retraction::retracted(Some(&id), now.0, Some(moderated))),
            Fragment::new(&moderated.older_retracted(now.0)),
        ];
        (message, retracted)
    }

    /// XEP-0425 §3: handles a moderator's request to retract a message.
    pub(crate) fn moderate(
        &self,
        input: &Incoming,
        moderate: &Element,
        now: Timestamp,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        let moderator = self.participant(input).ok();
        let moderator = moderator.filter(|occupant| occupant.role == Role::Moderator);
        let moderator = moderator.ok_or_else(|| {
            let text = "only moderators can retract other users' messages";
            refuse(StanzaCondition::Forbidden, text)
        })?;
        let asked = retraction::Request::parse(moderate);
        let asked = asked.ok_or_else(|| {
            let text = "the only supported moderation is retracting a message";
            refuse(StanzaCondition::BadRequest, text)
        })?;
        let moderated = Moderated {
            by: moderator.jid.as_str(),
            occupant_id: &moderator.id,
            reason: asked.reason.as_deref(),
        };
        let (message, retracted) = self.moderation(&moderated, &asked.id, now);
        let retraction = Retraction {
            input: input.clone(),
            message,
            retracted,
            id: asked.id,
            is_moderated: true,
            to_archive: self.may_archive(),
            is_from_muted: false,
            search: None,
        };
        out.0.push(Effect::Retract(Box::new(retraction)));
        Ok(())
    }
}

impl Task {
    /// Retracts a message and its corrections. The tombstones and the announcement are committed together, before the broadcast.
    /// `done` tells whoever queued the request that it has been handled; it is passed on to the commit unless the request is
    /// refused.
    pub(crate) async fn retract(
        &mut self,
        mut retraction: Retraction,
        done: &mut Option<oneshot::Sender<Stored>>,
    ) -> Effects {
        let mut out = Effects::default();
        let search = retraction.search.take();
        let mut redaction = match self.look_up(&retraction, search).await {
            Ok(Lookup::Distant(room, row)) => {
                self.search_distant_versions(retraction, room, row, done.take());
                return out;
            }
            Ok(Lookup::Found(redaction))
                if retraction.is_from_muted && redaction.ids.is_empty() =>
            {
                out.refuse(&retraction.input, &mutes::refusal());
                return out;
            }
            Ok(Lookup::Found(redaction)) => redaction,
            Err(error) => {
                out.refuse(&retraction.input, &error);
                return out;
            }
        };
        let mut from = retraction.input.from.full.clone();
        let (mut message, to_archive) = (retraction.message, retraction.to_archive);
        if retraction.is_moderated {
            // The commit's outcome goes to `answer_moderator`, which replies to the IQ and then notifies the original `done`.
            let (committed, answer) = oneshot::channel();
            let handled = done.replace(committed);
            tasks::spawn(answer_moderator(retraction.input, answer, handled));
        } else if let Some(announcement) = redaction.anonymous_announcement.take() {
            // The archive shows and searches the sender of each row, so that is the room as well.
            from = self.jid.to_jid();
            let reflection = std::mem::replace(&mut message, *announcement);
            // An operator's message is addressed to a nickname, and gets no reflection.
            if retraction.input.stanza.to().is_some_and(|to| to.is_bare()) {
                let (committed, answer) = oneshot::channel();
                let handled = done.replace(committed);
                tasks::spawn(answer_sender(retraction.input, reflection, answer, handled));
            }
        }
        self.commit(message, from, to_archive, redaction, done.take())
            .await;
        out
    }

    /// Applies a stored retraction to the history. If the commit failed, lets the sender retry without waiting for slow mode.
    pub(crate) fn after_commit(&mut self, committing: &Committing, is_stored: bool) {
        if is_stored {
            self.delete_files(&committing.redaction);
        }
        match self.room() {
            Some(room) if is_stored => room.replace_in_history(&committing.redaction),
            Some(room) => room.reset_slow_mode(&committing.stanza),
            None => {}
        }
    }

    /// Deletes the files of a moderated message in the background.
    fn delete_files(&self, redaction: &Redaction) {
        let (RoomState::Room(room), Some((writer, ids))) = (&self.state, redaction.files.clone())
        else {
            return;
        };
        let (room, storage) = (room.id(), self.shared.storage.clone());
        let config = self.shared.config.borrow().clone();
        let guard = redaction.deletion_guard.clone();
        tasks::spawn(async move {
            for id in ids {
                let deleted = file_use::delete_moderated(&*storage, &config, room, &writer, &id);
                if let Err(error) = deleted.await {
                    tracing::warn!(%error, %writer, "cannot delete the file of a moderated message");
                }
            }
            drop(guard);
        });
    }

    /// Checks a retraction and builds its tombstones. There are none if the message no longer exists.
    async fn look_up(
        &self,
        retraction: &Retraction,
        search: Option<Search>,
    ) -> Result<Lookup, StanzaError> {
        let RoomState::Room(room) = &self.state else {
            return Ok(Lookup::Found(Redaction::default()));
        };
        // The room was destroyed and created again during the search.
        if search
            .as_ref()
            .is_some_and(|search| search.owner() != room.id())
        {
            return Err(StanzaError::new(StanzaCondition::ItemNotFound));
        }
        let (ids, storage) = (&self.shared.ids.messages, &*self.shared.storage);
        let found = ids
            .find(storage, room.id(), std::slice::from_ref(&retraction.id))
            .await;
        let found = found.map_err(|error| storage_error(&error))?;
        let Some(position) = found.get(&retraction.id).copied() else {
            return self
                .redaction_by_sender_id(room, retraction)
                .await
                .map(Lookup::Found);
        };

        let row = self.shared.storage.archive_row(room.id(), position).await;
        let row = row.map_err(|error| storage_error(&error))?;
        let stored = row
            .as_ref()
            .and_then(|row| Stanza::parse_stored(row.bytes.clone()).ok());
        // The history may still contain a message that was deleted from the archive.
        let message = stored.or_else(|| room.history.find(&room.jid, &retraction.id).cloned());
        let Some(message) = message else {
            return room
                .without_message(retraction, Some(position))
                .map(Lookup::Found);
        };
        let account = &retraction.input.from.bare;
        let own = room.occupant_id(account);
        // The archive row's `peer` is the sender's account. It is checked first, because occupant ids change when the room starts
        // or stops showing real JIDs. A message without a row can only be recognised by its `occupant-id` element, which `own` is
        // in serialised form.
        let is_own = row.as_ref().is_some_and(|row| row.peer == account.as_str())
            || has_occupant_id(&message, &own);
        if !retraction.is_moderated && !is_own {
            let text = "this is another user's message; only moderators can retract it";
            return Err(refuse(StanzaCondition::Forbidden, text));
        }
        if retraction::target(&message).is_some() {
            let text = "a retraction cannot be retracted";
            return Err(refuse(StanzaCondition::NotAllowed, text));
        }

        let versions = match &row {
            Some(row) => {
                let search = match search {
                    Some(search) => search.updated(storage).await,
                    None => Search::run(storage, room.id(), row, Reach::Near).await,
                };
                let search = search.map_err(|error| storage_error(&error))?;
                if !search.is_complete() {
                    return Ok(Lookup::Distant(room.id(), row.clone()));
                }
                unretracted(search.into_versions())
            }
            None if message.has("retracted", ns::RETRACTION) => Vec::new(),
            None => vec![(position, message.clone())],
        };
        let redaction = room.requested_redaction(retraction, &(position, message), &versions);
        Ok(Lookup::Found(match row {
            Some(row) if retraction.is_moderated => redaction.with_files(&row.peer, &versions),
            _ => redaction,
        }))
    }

    /// Converse names the message's own id. The retraction can be broadcast even if the archive has no such message, because
    /// clients may still have it.
    async fn redaction_by_sender_id(
        &self,
        room: &Room,
        retraction: &Retraction,
    ) -> Result<Redaction, StanzaError> {
        if retraction.is_moderated {
            return Err(StanzaError::new(StanzaCondition::ItemNotFound));
        }

        let sender = retraction.input.from.bare.as_str();
        let recent = RecentMessages::archived(&*self.shared.storage, room.id(), sender, false);
        let found = versions::by_sender_id(recent, &retraction.id).await;
        let found = found.map_err(|error| storage_error(&error))??;
        let Some(named) = found.first().map(|one| (one.position, one.stanza.clone())) else {
            return room.without_message(retraction, None);
        };
        Ok(room.requested_redaction(retraction, &named, &unretracted(found)))
    }

    /// The room waits for this search however long it takes, so it is only for administrators' commands.
    pub(crate) async fn versions_to_retract(
        &self,
        room: AccountId,
        row: &ArchivedRow,
    ) -> Result<Vec<(Position, Stanza)>, StanzaError> {
        let found = versions::of_row(&*self.shared.storage, room, row, Reach::Whole).await;
        found
            .map(unretracted)
            .map_err(|error| storage_error(&error))
    }

    /// Reads the oldest matching rows of a room's archive.
    pub(crate) async fn rows(
        &self,
        room: AccountId,
        filter: &ArchiveFilter,
        limit: u32,
    ) -> Result<Vec<ArchivedRow>, StanzaError> {
        let page = PageRequest {
            direction: Direction::Forward,
            anchor: None,
            limit,
            bytes_max: PAGE_BYTES_MAX,
            count_max: 0,
        };
        let storage = &self.shared.storage;
        let found = storage.archive_query(room, filter, &page).await;
        found
            .map(|found| found.rows)
            .map_err(|error| storage_error(&error))
    }
}

/// Reflects a retraction to its sender alone, once the room has announced it in its own name. Clients wait for that reflection.
async fn answer_sender(
    input: Incoming,
    reflection: Stanza,
    committed: oneshot::Receiver<Stored>,
    handled: Option<oneshot::Sender<Stored>>,
) {
    let Ok(stored) = committed.await else {
        return;
    };
    if stored.is_ok() {
        delivery::answer(&input.from, reflection);
    }
    if let Some(handled) = handled {
        let _ = handled.send(stored);
    }
}

/// Answers a moderator once the retraction has been broadcast or has failed.
async fn answer_moderator(
    input: Incoming,
    committed: oneshot::Receiver<Stored>,
    handled: Option<oneshot::Sender<Stored>>,
) {
    let answer = match committed.await {
        Ok(Ok(_)) => Some(iq_result(&input.stanza, None)),
        _ => {
            let error = StanzaError::new(StanzaCondition::ResourceConstraint);
            error_reply(&input.stanza, &error.kind(ErrorType::Wait))
        }
    };
    if let Some(answer) = answer {
        delivery::answer(&input.from, answer);
    }
    // The moderator has an answer, so the request is handled even if the commit failed. 0 means that the IQ has no archive row.
    if let Some(handled) = handled {
        let _ = handled.send(Ok(None));
    }
}
