//! What each client inside has been told. One that had no room for something, and one whose phone sleeps (XEP-0352), miss
//! nothing: messages are read on from the room's archive, and who has come and gone is told from notes.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use eider_storage::{Position, RoomOccupant};
use eider_xmpp::jid::{FullJid, Jid};
use eider_xmpp::payload::muc::{Role, user};
use eider_xmpp::stanza::{Kind, Stanza};

use super::delivery::is_farewell;
use super::message::is_subject;
use super::nick;
use super::occupant::{Forms, Occupant, Remark};
use super::room::{Frame, Room};

/// Notes that are kept. A client that lacks older ones enters again.
const NOTES_MAX: usize = 2_000;

/// How far somebody has been told everything.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Heard {
    /// The last message of the archive.
    pub position: i64,
    /// The last step of all else: each thing that everybody is told is one.
    pub step: u64,
}

/// Whether a client is told things as they happen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Hearing {
    /// It has been told everything.
    #[default]
    Live,
    /// Who comes and goes since this step it is told before the next message, or once it wakes.
    Dozing(u64),
    /// It had no room, and reads on from here.
    Behind(Heard),
}

/// Who has gone, a subject, or what the room itself has said.
struct Note {
    step: u64,
    /// The step at which an occupant who is gone had come; 0 for what the room says.
    since: u64,
    forms: Forms,
    /// Whether everybody saw real JIDs then.
    showed_jids: bool,
}

/// What happened lately and is in no archive.
#[derive(Default)]
pub struct Notes {
    now: Heard,
    /// The newest step of which there is no note any more.
    forgotten: u64,
    kept: VecDeque<Note>,
    /// The steps at the last two marks.
    marks: [u64; 2],
}

impl Notes {
    /// Of a room whose archive ends there.
    pub fn from(position: i64) -> Notes {
        Notes {
            now: Heard { position, step: 0 },
            ..Notes::default()
        }
    }

    /// Some time has passed.
    pub fn mark(&mut self) {
        self.marks = [self.marks[1], self.now.step];
    }

    /// A step of some time ago: what was told before it has arrived.
    pub fn lately(&self) -> u64 {
        self.marks[0].max(self.forgotten)
    }

    fn keep(&mut self, note: Note) {
        if self.kept.len() == NOTES_MAX
            && let Some(oldest) = self.kept.pop_front()
        {
            self.forgotten = oldest.step;
        }
        self.kept.push_back(note);
    }
}

impl Room {
    /// How far everybody has been told by now.
    pub fn now(&self) -> Heard {
        self.notes.now
    }

    /// An occupant was inside when the room was loaded: who was not told all by then is shown it again.
    pub fn show_again(&mut self, key: &str) {
        self.notes.now.step += 1;
        let step = self.notes.now.step;
        if let Some(occupant) = self.occupants.get_mut(key) {
            (occupant.since, occupant.changed) = (step, step);
        }
    }

    /// The subject, and who sees real JIDs, for who was not told all before the room was loaded.
    pub fn keep_own_words(&mut self) {
        let code = if self.config.shows_jids { 172 } else { 173 };
        let message = Stanza::empty(Kind::Message);
        let message = message.rewrite().type_attr("groupchat");
        let x = user::x(None, &[104, code], None);
        let said = message.from(self.jid.clone()).append(&x).build();
        for stanza in self.subject.clone().into_iter().chain([said]) {
            self.notes.now.step += 1;
            self.notes.keep(Note {
                step: self.notes.now.step,
                since: 0,
                forms: Forms {
                    open: stanza.clone(),
                    closed: stanza,
                },
                showed_jids: false,
            });
        }
    }

    /// Notes what everybody is about to be told; how far they were before.
    pub fn note(&mut self, frame: &Frame) -> Heard {
        let before = self.notes.now;
        self.notes.now.step += 1;
        let step = self.notes.now.step;
        if frame.position > 0 {
            self.notes.now.position = frame.position;
            return before;
        }
        let stanza = &frame.forms.open;
        let speaker = stanza.from().and_then(Jid::resource);
        if stanza.kind() == Kind::Presence && !is_farewell(stanza) {
            let key = speaker.and_then(nick::key).unwrap_or_default();
            if let Some(occupant) = self.occupants.get_mut(&key) {
                if occupant.since == 0 {
                    occupant.since = step;
                }
                occupant.changed = step;
            }
        } else if stanza.kind() == Kind::Presence || speaker.is_none() || is_subject(stanza) {
            self.notes.keep(Note {
                step,
                since: frame.since,
                forms: frame.forms.clone(),
                showed_jids: self.config.shows_jids,
            });
        }
        before
    }

    /// What a client was not told since that step, but messages of occupants: with their steps, in order. `None` where nobody
    /// knows any more.
    pub fn news(&self, session: u64, since: u64) -> Option<Vec<(u64, Stanza)>> {
        let own = self.occupants.of(session)?;
        if since < self.notes.forgotten {
            return None;
        }
        let sees_jids = self.sees_jids(own.role);
        let saw_jids = |note: &Note| note.showed_jids || own.role == Role::Moderator;
        let notes = self.notes.kept.iter();
        // Nobody needs to hear that somebody went whom it never saw. Of one that has come back nobody knows whom it saw.
        let is_back = (own.clients.iter()).any(|one| one.handle.key == session && one.is_back);
        let saw = |note: &Note| {
            if !is_back {
                return note.since <= since;
            }
            // The others may have been told that it had left, but it must not be told so itself.
            let stanza = &note.forms.open;
            !(is_farewell(stanza) && stanza.from() == Some(&own.jid.to_jid()))
        };
        let notes = notes.filter(|note| note.step > since && saw(note));
        let all = self.occupants.iter().map(|(_, occupant)| occupant);
        let is_shown = |one: &&Occupant| one.jid == own.jid || self.config.broadcast.has(one.role);
        let changed = all.filter(|one| one.changed > since).filter(is_shown);
        let mut news: Vec<(u64, Stanza)> = notes
            .map(|note| (note.step, note.forms.of(saw_jids(note)).clone()))
            .collect();
        news.extend(changed.filter_map(|one| match one.jid == own.jid {
            true => Some((one.changed, self.own_presence(session)?)),
            false => Some((one.changed, one.shown(sees_jids))),
        }));
        news.sort_by_key(|(step, _)| *step);
        Some(news)
    }

    /// How the others see a client, as it is told itself.
    pub fn own_presence(&self, session: u64) -> Option<Stanza> {
        let own = self.occupants.of(session)?;
        let client = own.clients.iter().find(|one| one.handle.key == session)?;
        let said = own.newest().said();
        Some(own.own(&said, &client.handle.full, &Remark::default()))
    }

    /// How a client is told things; `None` where it is outside.
    pub fn hearing(&self, session: u64) -> Option<Hearing> {
        let occupant = self.occupants.of(session)?;
        let mut clients = occupant.clients.iter();
        let client = clients.find(|one| one.handle.key == session)?;
        Some(client.hearing)
    }

    /// Up to where a client has been given the archive.
    pub fn position_of(&self, session: u64) -> i64 {
        match self.hearing(session) {
            Some(Hearing::Behind(heard)) => heard.position,
            _ => self.notes.now.position,
        }
    }

    /// Notes how it is from now on.
    pub fn hear(&mut self, session: u64, hearing: Hearing) {
        let key = self.occupants.key_of(session).cloned();
        let occupant = key.and_then(|key| self.occupants.get_mut(&key));
        let mut clients = occupant.into_iter().flat_map(|one| &mut one.clients);
        if let Some(client) = clients.find(|one| one.handle.key == session) {
            client.hearing = hearing;
        }
    }

    /// Those who have gone while somebody who is still inside was not told: as occupants by their addresses here, of whom no
    /// session will be found.
    pub fn gone_unheard(&self) -> impl Iterator<Item = RoomOccupant> {
        let clients = self.occupants.clients();
        let heard = clients.map(|(_, client)| {
            let step = match client.hearing {
                Hearing::Live => u64::MAX,
                Hearing::Dozing(step) | Hearing::Behind(Heard { step, .. }) => step,
            };
            // What was sent last to a session that has left its home may not have arrived.
            match client.handle.mailbox.lost_since() {
                Some(_) => step.min(self.notes.lately()),
                None => step,
            }
        });
        let since = heard.min().unwrap_or(u64::MAX);
        let notes = self.notes.kept.iter().filter(|note| note.step > since);
        let gone = notes.filter(|note| is_farewell(&note.forms.open));
        let gone = gone.filter_map(|note| note.forms.open.from()?.to_full());
        let gone: BTreeSet<FullJid> = gone.collect();
        gone.into_iter().map(|address| departed(&address))
    }
}

/// A stored occupant of whom only the address in the room is known. Loading the room reports it as gone.
pub(super) fn departed(address: &FullJid) -> RoomOccupant {
    RoomOccupant {
        jid: address.as_str().to_owned(),
        nick: address.resource().to_owned(),
        role: Role::Participant.as_str().to_owned(),
        presence: Bytes::new(),
        heard: Position::default(),
        live: true,
    }
}
