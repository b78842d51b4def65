//! XEP-0424, XEP-0425: retraction of messages by their sender or by a moderator. A tombstone replaces the message, both in the
//! archive and in the history that is sent on joining.

use eider_base::errors::storage_error;
use eider_base::tasks;
use eider_core::messages::writer::Stored;
use eider_storage::{
    AccountId, ArchiveFilter, ArchivedRow, Direction, PageRequest, Position, Timestamp, Tombstone,
};
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::ns;
use eider_xmpp::payload::muc::Role;
use eider_xmpp::payload::retraction::{self, Moderated};
use eider_xmpp::payload::stanza_id;
use eider_xmpp::stanza::{Child, Fragment, Kind, Stanza, error_reply, iq_result};
use tokio::sync::oneshot;

use crate::delivery;
use crate::room::{Ask, Effect, Effects, Room};
use crate::task::{Committing, Known, Task};

/// Number and total size of a sender's later messages that are searched for corrections.
pub(crate) const CORRECTED_WITHIN: u32 = 1_000;
const CORRECTED_WITHIN_BYTES: u64 = 1 << 20;

/// A request to retract a message.
pub struct Retraction {
    ask: Ask,
    /// The stanza-id of the message to retract.
    id: String,
    /// The announcement for the occupants.
    said: Stanza,
    /// The elements of the tombstone.
    retracted: Vec<Fragment>,
    /// Whether a moderator retracts the message, rather than its sender.
    is_moderated: bool,
    /// Whether the announcement is archived.
    is_kept: bool,
}

fn refuse(condition: StanzaCondition, text: &str) -> StanzaError {
    StanzaError::new(condition).text(text)
}

/// XEP-0424 §4: reduces a message to its sender, time and ids. The origin-id stays so that a resend is recognised.
pub(crate) fn tombstone(said: &Stanza, room: &str, retracted: &[Fragment]) -> Stanza {
    let goes = |child: &Child<'_>| {
        let is_left = child.is("occupant-id", ns::OCCUPANT_ID)
            || child.is("delay", ns::DELAY)
            || child.is("origin-id", ns::STANZA_ID);
        !is_left && !stanza_id::is_by(child, room)
    };
    let mut left = said.rewrite().strip(&goes);
    for fragment in retracted {
        left = left.append(fragment);
    }
    left.build()
}

/// The tombstones that a retraction writes to the archive and the history.
#[derive(Default)]
pub struct Burial {
    /// The replacements for the archive rows.
    pub tombstones: Vec<Tombstone>,
    /// The stanza-ids of the retracted messages.
    ids: Vec<String>,
    /// The elements of each tombstone.
    retracted: Vec<Fragment>,
}

impl Room {
    pub(crate) fn burial(&self, gone: &[(Position, Stanza)], retracted: &[Fragment]) -> Burial {
        let tombstones = gone.iter().map(|(pos, said)| Tombstone {
            owner: self.id,
            pos: *pos,
            bytes: tombstone(said, self.jid.as_str(), retracted)
                .as_bytes()
                .clone(),
        });
        let id = |(pos, said): &(Position, Stanza)| {
            self.ids.messages.of(self.id, self.jid.as_str(), *pos, said)
        };
        Burial {
            tombstones: tombstones.collect(),
            ids: gone.iter().map(id).collect(),
            retracted: retracted.to_vec(),
        }
    }

    /// Replaces the retracted messages in the history too.
    pub(crate) fn bury(&mut self, burial: &Burial) {
        for id in &burial.ids {
            let room = &self.jid;
            let bury = |said: &Stanza| tombstone(said, room.as_str(), &burial.retracted);
            self.history.replace(room, id, bury);
        }
    }

    /// Returns the retraction that an occupant's message contains, if any.
    pub(crate) fn retraction(
        &self,
        ask: &Ask,
        said: &Stanza,
        now: Timestamp,
    ) -> Option<Retraction> {
        let retracted = retraction::retracted(said.id().as_deref(), now.0, None);
        Some(Retraction {
            ask: ask.clone(),
            id: retraction::target(said)?,
            said: said.clone(),
            retracted: vec![retracted.into()],
            is_moderated: false,
            is_kept: self.may_keep(),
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
        let older = Fragment::new(&moderated.older_retract(target));
        let empty = Stanza::empty(Kind::Message);
        let said = empty.rewrite().type_attr("groupchat").id(&id);
        let said = said
            .from(self.jid.clone())
            .append(&retract)
            .append(&older)
            .build();
        let retracted = vec![
            Fragment::new(&retraction::retracted(Some(&id), now.0, Some(moderated))),
            Fragment::new(&moderated.older_retracted(now.0)),
        ];
        (said, retracted)
    }

    /// XEP-0425 §3.
    pub(crate) fn moderate(
        &self,
        ask: &Ask,
        moderate: &Element,
        now: Timestamp,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        let moderator = self.occupants.of(ask.from.key);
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
        let (said, retracted) = self.moderation(&moderated, &asked.id, now);
        let retraction = Retraction {
            ask: ask.clone(),
            said,
            retracted,
            id: asked.id,
            is_moderated: true,
            is_kept: self.may_keep(),
        };
        out.0.push(Effect::Retract(Box::new(retraction)));
        Ok(())
    }
}

impl Task {
    /// Retracts a message and its corrections. The tombstones and the announcement are committed together, before the broadcast.
    pub(crate) async fn retract(
        &mut self,
        retraction: Retraction,
        done: &mut Option<oneshot::Sender<Stored>>,
    ) -> Effects {
        let mut out = Effects::default();
        let burial = match self.burial(&retraction).await {
            Ok(burial) => burial,
            Err(error) => {
                out.refuse(&retraction.ask, &error);
                return out;
            }
        };
        let from = retraction.ask.from.full.clone();
        if retraction.is_moderated {
            let (told, answer) = oneshot::channel();
            let handled = done.replace(told);
            tasks::spawn(answer_moderator(retraction.ask, answer, handled));
        }
        let (said, is_kept) = (retraction.said, retraction.is_kept);
        self.commit(said, from, is_kept, burial, done.take()).await;
        out
    }

    /// Updates the room after a commit has succeeded or failed.
    pub(crate) fn settle(&mut self, next: &Committing, is_stored: bool) {
        match self.room() {
            Some(room) if is_stored => room.bury(&next.burial),
            Some(room) => room.reset_slow_mode(&next.stanza),
            None => {}
        }
    }

    /// Checks a retraction and builds its tombstones. There are none if the message no longer exists.
    async fn burial(&self, retraction: &Retraction) -> Result<Burial, StanzaError> {
        let Known::Room(room) = &self.known else {
            return Ok(Burial::default());
        };
        let (ids, storage) = (&self.shared.ids.messages, &*self.shared.storage);
        let found = ids
            .find(storage, room.id(), std::slice::from_ref(&retraction.id))
            .await;
        let found = found.map_err(|error| storage_error(&error))?;
        let Some(position) = found.get(&retraction.id).copied() else {
            return if retraction.is_moderated {
                Err(StanzaError::new(StanzaCondition::ItemNotFound))
            } else {
                // Clients may still recognise the id.
                Ok(Burial::default())
            };
        };
        let this = ArchiveFilter {
            ids: Some(vec![position]),
            ..ArchiveFilter::default()
        };
        let row = self.rows(room.id(), &this, 1).await?.into_iter().next();
        let stored = row
            .as_ref()
            .and_then(|row| Stanza::parse_stored(row.bytes.clone()).ok());
        // The history may still contain a message that was deleted from the archive.
        let said = stored.or_else(|| room.history.find(&room.jid, &retraction.id).cloned());
        let Some(said) = said else {
            return Ok(Burial::default());
        };
        let account = &retraction.ask.from.bare;
        let own = room.occupant_id(account);
        // The occupant id may have changed since.
        let is_own = row.as_ref().is_some_and(|row| row.peer == account.as_str())
            || said
                .children()
                .any(|child| child.bytes == own.as_str().as_bytes());
        if !retraction.is_moderated && !is_own {
            let text = "this is another user's message; only moderators can retract it";
            return Err(refuse(StanzaCondition::Forbidden, text));
        }
        if said.has("retract", ns::RETRACTION) {
            let text = "a retraction cannot be retracted";
            return Err(refuse(StanzaCondition::NotAllowed, text));
        }
        // The tombstone stays, so that the sender cannot overwrite a moderator's reason.
        if said.has("retracted", ns::RETRACTION) {
            return Ok(Burial::default());
        }
        let mut gone = vec![(position, said)];
        if let Some(row) = &row {
            self.add_corrections(room, row, &mut gone).await?;
        }
        Ok(room.burial(&gone, &retraction.retracted))
    }

    /// XEP-0308: adds the sender's later corrections of a message to `gone`.
    async fn add_corrections(
        &self,
        room: &Room,
        first: &ArchivedRow,
        gone: &mut Vec<(Position, Stanza)>,
    ) -> Result<(), StanzaError> {
        let theirs = ArchiveFilter {
            with: Some((first.peer.clone(), None)),
            after: Some(first.pos),
            ..ArchiveFilter::default()
        };
        for row in self.rows(room.id(), &theirs, CORRECTED_WITHIN).await? {
            let Ok(said) = Stanza::parse_stored(row.bytes) else {
                continue;
            };
            let replace = said.find("replace", ns::CORRECTION);
            let corrected = replace.and_then(|replace| Some(replace.attr("id")?.into_owned()));
            // Some clients name the first version, some the newest.
            let is_theirs = corrected.is_some_and(|id| {
                gone.iter()
                    .any(|(_, one)| one.id().as_deref() == Some(&*id))
            });
            if is_theirs {
                gone.push((row.pos, said));
            }
        }
        Ok(())
    }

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
            bytes_max: CORRECTED_WITHIN_BYTES,
            count_max: 0,
        };
        let storage = &self.shared.storage;
        let found = storage.archive_query(room, filter, &page).await;
        found
            .map(|found| found.rows)
            .map_err(|error| storage_error(&error))
    }
}

/// Answers a moderator once the retraction has been broadcast or has failed.
async fn answer_moderator(
    ask: Ask,
    told: oneshot::Receiver<Stored>,
    handled: Option<oneshot::Sender<Stored>>,
) {
    let answer = match told.await {
        Ok(Ok(_)) => Some(iq_result(&ask.stanza, None)),
        _ => {
            let error = StanzaError::new(StanzaCondition::ResourceConstraint);
            error_reply(&ask.stanza, &error.kind(ErrorType::Wait))
        }
    };
    if let Some(answer) = answer {
        delivery::answer(&ask.from, answer);
    }
    if let Some(handled) = handled {
        let _ = handled.send(Ok(0));
    }
}
