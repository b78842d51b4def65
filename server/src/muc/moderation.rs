//! XEP-0424, XEP-0425: retraction of messages by their sender or by a moderator. A tombstone replaces the message, both in the
//! archive and in the history that is sent on joining.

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

use super::delivery;
use super::room::{Ask, Effect, Effects, Room};
use super::task::{Committing, Known, Task};
use crate::account::writer::Stored;
use crate::errors::storage_error;

/// Corrections of a message are looked for among so many that its sender has said after it, and so many bytes of them.
pub(super) const CORRECTED_WITHIN: u32 = 1_000;
const CORRECTED_WITHIN_BYTES: u64 = 1 << 20;

/// A message that takes another one back.
pub struct Retraction {
    /// Who wants that.
    ask: Ask,
    /// The other one, by the id that the room gave it.
    id: String,
    /// What everybody is told.
    said: Stanza,
    /// What the other one becomes.
    retracted: Vec<Fragment>,
    /// Whether a moderator does it, and not who has said it.
    is_moderated: bool,
    /// Whether it goes into the archive.
    is_kept: bool,
}

fn refuse(condition: StanzaCondition, text: &str) -> StanzaError {
    StanzaError::new(condition).text(text)
}

/// XEP-0424 §4: of a message only who has said it, and when, is left; and its origin-id, by which its client may send it again.
pub(super) fn tombstone(said: &Stanza, room: &str, retracted: &[Fragment]) -> Stanza {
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

/// Messages that are taken back.
#[derive(Default)]
pub struct Burial {
    /// What the archive keeps of them.
    pub tombstones: Vec<Tombstone>,
    /// Their ids, as the room gave them.
    ids: Vec<String>,
    /// What they become.
    retracted: Vec<Fragment>,
}

impl Room {
    pub(super) fn burial(&self, gone: &[(Position, Stanza)], retracted: &[Fragment]) -> Burial {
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

    /// What is taken back in the archive goes from what is shown to who enters too.
    pub(super) fn bury(&mut self, burial: &Burial) {
        for id in &burial.ids {
            let room = &self.jid;
            let bury = |said: &Stanza| tombstone(said, room.as_str(), &burial.retracted);
            self.history.replace(room, id, bury);
        }
    }

    /// What an occupant says, where it takes back a message by that.
    pub(super) fn retraction(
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
    pub(super) fn moderation(
        &self,
        moderated: &Moderated<'_>,
        target: &str,
        now: Timestamp,
    ) -> (Stanza, Vec<Fragment>) {
        // The same each time: whoever has to ask again says nothing new.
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
    pub(super) fn moderate(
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
    /// Takes a message back, with all that its sender has said in its place since. That goes in one commit with the message that
    /// says so; only then everybody is told.
    pub(super) async fn retract(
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
            tokio::spawn(answer_moderator(retraction.ask, answer, handled));
        }
        let (said, is_kept) = (retraction.said, retraction.is_kept);
        self.commit(said, from, is_kept, burial, done.take()).await;
        out
    }

    /// What was to be stored has been, or surely not.
    pub(super) fn settle(&mut self, next: &Committing, is_stored: bool) {
        match self.room() {
            Some(room) if is_stored => room.bury(&next.burial),
            Some(room) => room.unsaid(&next.stanza),
            None => {}
        }
    }

    /// What is to be buried. Where the message is not there any more, nothing is left to be done.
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
            return match retraction.is_moderated {
                true => Err(StanzaError::new(StanzaCondition::ItemNotFound)),
                // Clients may know what is meant.
                false => Ok(Burial::default()),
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
        // Who enters may still be shown what the archive has deleted.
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
        // Nobody takes back that something was taken back.
        if said.has("retract", ns::RETRACTION) {
            let text = "a retraction cannot be retracted";
            return Err(refuse(StanzaCondition::NotAllowed, text));
        }
        // Who has said it cannot take a moderator's words away.
        if said.has("retracted", ns::RETRACTION) {
            return Ok(Burial::default());
        }
        let mut gone = vec![(position, said)];
        if let Some(row) = &row {
            self.add_corrections(room, row, &mut gone).await?;
        }
        Ok(room.burial(&gone, &retraction.retracted))
    }

    /// XEP-0308: adds what the same person has said later in the place of the message that is there.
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

    pub(super) async fn rows(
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

/// Answers a moderator once everybody has been told, or surely nobody.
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
