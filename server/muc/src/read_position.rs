//! Tracks what each client in a room has received, so that neither a client with a full mailbox nor an inactive one (XEP-0352)
//! misses anything. Missed messages are read from the room's archive. Missed joins and leaves are replayed from the occupant
//! list and from notes in memory. `catch_up.rs` sends them.
//!
//! A *note* is a copy of a broadcast that cannot be found again elsewhere, such as a departure. Joins and changes of presence
//! need no note: each occupant records the step that first announced it (`joined_step`) and that of its latest presence
//! (`presence_step`), and only that presence is replayed.
//!
//! An occupant is a nickname with one or more clients. Its key is that of the nickname, whereas `session` is the key of one
//! client's session. A broadcast has two *forms*, with and without the real JID, and each client gets the one that it may see.
//!
//! Notes exist only in memory. When a room is *loaded* after a restart or a move to another cluster member, it readmits its stored
//! occupants, and rebuilds the notes from the stored steps (`stored_steps.rs`). Its new steps are higher than all earlier ones.

use std::collections::VecDeque;

use eider_core::sessions::step::Step;
use eider_storage::{Position, RoomOccupant, Timestamp};
use eider_xmpp::payload::muc::user;
use eider_xmpp::stanza::{Kind, Stanza};
use smallvec::SmallVec;

use crate::delivery::is_unavailable_presence;
use crate::large_rooms::Audience;
use crate::message::is_subject;
use crate::nick;
use crate::occupant::{Client, Forms, Occupant, PresenceDetails};
use crate::room::{Frame, Room};
use crate::stored_steps::{StoredSteps, Topic};

/// Maximum number of notes. A client that needs older ones is removed and must join again.
pub(crate) const NOTES_MAX: usize = 2_000;
/// Maximum number of entries in [`Notes::presences`]. For a client that has missed more, all occupants are visited.
pub(crate) const PRESENCES_MAX: usize = 128;

/// The point up to which a client has received everything.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ReadPosition {
    /// The archive position of the last message.
    pub position: i64,
    /// The number of the last broadcast. Each broadcast is one step, whether or not it is archived.
    pub step: Step,
}

impl ReadPosition {
    /// The position of a stored client in a room that has just been loaded at `live`.
    pub fn of_stored(client: &RoomOccupant, live: ReadPosition) -> ReadPosition {
        let step = if client.knows_occupants {
            live.step
        } else {
            Step::NONE
        };
        ReadPosition {
            position: client.sent_up_to.0,
            step,
        }
    }
}

/// Whether a client gets broadcasts as they happen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum DeliveryState {
    /// The client is up to date.
    #[default]
    Live,
    /// The client is inactive. It gets the joins and leaves since this step before the next message, or when it becomes active.
    Inactive(Step),
    /// The client's mailbox was full, and it catches up from this position.
    Behind(ReadPosition),
}

/// A broadcast that is not archived: a departure, a subject change, or a message from the room itself.
struct Note {
    step: Step,
    audience: Audience,
    /// For a departure, the step at which the occupant had joined.
    joined_step: Step,
    forms: Forms,
    /// Whether all occupants saw real JIDs at that time.
    showed_jids: bool,
    /// The keys of the sessions that got their own copy instead.
    except: SmallVec<u64, 2>,
}

/// The recent broadcasts that are not archived, kept for clients that catch up.
#[derive(Default)]
pub struct Notes {
    /// The room's newest archive position and step.
    now: ReadPosition,
    /// The step of the newest note that was dropped.
    dropped_step: Step,
    entries: VecDeque<Note>,
    /// The notes that only moderators need. They are kept apart, so that a crowd that leaves pushes out no other note.
    moderators_entries: VecDeque<Note>,
    moderators_dropped_step: Step,
    /// The step of the newest available presence that only moderators were sent. Those are not in `presences`.
    moderators_presence_step: Step,
    /// The latest available presences, each with its step and its occupant's key. This is an index that saves visiting all
    /// occupants, because every inactive client of a large room may need the same few presences.
    presences: VecDeque<(Step, String)>,
    /// The step of the newest presence that is not among them.
    dropped_presence_step: Step,
    /// The steps at the last two calls of [`Notes::checkpoint`], the older one first.
    checkpoints: [Step; 2],
    /// Whether a checkpoint was taken since old steps were last forgotten.
    has_new_checkpoint: bool,
    /// The step at which the room was loaded.
    pub loaded_step: Step,
    /// The step of the newest broadcast that can be replayed.
    pub newest_step: Step,
}

impl Notes {
    /// Empty notes for a room whose archive ends at `position`.
    pub fn from(position: i64) -> Notes {
        Notes {
            now: ReadPosition {
                position,
                step: Step::NONE,
            },
            ..Notes::default()
        }
    }

    /// Records the current step. The room calls this at most every 30 seconds.
    pub fn checkpoint(&mut self) {
        self.checkpoints = [self.checkpoints[1], self.now.step];
        self.has_new_checkpoint = true;
    }

    /// A step that is old enough for everything sent before it to have arrived. It is the older checkpoint, because the newer one
    /// may have been taken just now.
    fn settled_step(&self) -> Step {
        self.checkpoints[0]
    }

    /// The step from which to continue for a session whose seat has none yet. It may then get broadcasts twice.
    pub fn assumed_step(&self) -> Step {
        self.settled_step()
            .max(self.dropped_step)
            .max(self.loaded_step)
    }

    fn keep_presence(&mut self, step: Step, key: String) {
        if self.presences.len() == PRESENCES_MAX
            && let Some((oldest, _)) = self.presences.pop_front()
        {
            self.dropped_presence_step = oldest;
        }
        self.presences.push_back((step, key));
    }

    fn keep(&mut self, note: Note) {
        let (entries, dropped_step) = if note.audience.is_only_moderators() {
            (
                &mut self.moderators_entries,
                &mut self.moderators_dropped_step,
            )
        } else {
            (&mut self.entries, &mut self.dropped_step)
        };
        if entries.len() == NOTES_MAX
            && let Some(oldest) = entries.pop_front()
        {
            *dropped_step = oldest.step.max(*dropped_step);
        }
        entries.push_back(note);
    }

    /// The broadcasts of all notes after a step.
    pub fn entries_after(&self, step: Step) -> impl Iterator<Item = (&Audience, &Forms)> {
        let notes = self.entries.iter().chain(&self.moderators_entries);
        let later = notes.filter(move |note| note.step > step);
        later.map(|note| (&note.audience, &note.forms))
    }

    /// Records the broadcast of an occupant's available presence.
    fn record_presence(
        &mut self,
        occupant: &mut Occupant,
        key: String,
        step: Step,
        audience: &Audience,
    ) {
        occupant.presence_step = step;
        if audience.is_only_moderators() {
            self.moderators_presence_step = step;
        } else {
            occupant.public_step = step;
            self.keep_presence(step, key);
        }
    }
}

impl Occupant {
    /// The step of the latest broadcast of its presence that was meant for this occupant.
    fn step_for(&self, recipient: &Occupant) -> Step {
        if recipient.is_moderator() {
            self.presence_step
        } else {
            self.public_step
        }
    }
}

impl Room {
    /// The position of a client that is up to date.
    pub fn live_position(&self) -> ReadPosition {
        self.notes.now
    }

    /// Restores the steps of the readmitted occupants, and the notes. New steps begin at the time in microseconds, because an empty
    /// room and a room of 0.4.0 store none, and a session may remember one from before.
    pub fn load_steps(&mut self, stored: StoredSteps, now: Timestamp) {
        let keys: Vec<String> = self.occupants.iter().map(|(key, _)| key.clone()).collect();
        for key in &keys {
            if let Some(occupant) = self.occupants.get_mut(key) {
                (occupant.joined_step, occupant.presence_step) = (Step::FIRST, Step::FIRST);
                occupant.public_step = Step::FIRST;
            }
        }
        self.notes.dropped_presence_step = Step::FIRST;
        self.notes.newest_step = Step::FIRST;

        for (step, topic) in stored.in_order() {
            self.notes.newest_step = step;
            let audience = match topic {
                Topic::NickForModerators(_) => Audience::MODERATORS,
                _ => Audience::EVERYBODY,
            };
            if let Some(stanza) = self.load_step(step, &topic, &audience) {
                let forms = Forms {
                    with_jid: stanza.clone(),
                    without_jid: stanza,
                };
                self.notes.keep(Note {
                    step,
                    audience,
                    joined_step: Step::NONE,
                    forms,
                    showed_jids: false,
                    except: SmallVec::new(),
                });
            }
        }
        self.stored_steps = stored;
        self.notes.loaded_step = self.notes.newest_step.max(Step(now.0.unsigned_abs()));
        self.notes.now.step = self.notes.loaded_step;
    }

    /// Restores one step. Returns the stanza for its note, if it needs one.
    fn load_step(&mut self, step: Step, topic: &Topic, audience: &Audience) -> Option<Stanza> {
        match topic {
            Topic::Nick(nick) | Topic::NickForModerators(nick) => {
                let (key, shown_roles) = (nick::key(nick)?, &self.config.broadcast);
                let Some(occupant) = self.occupants.get_mut(&key) else {
                    return self.departure(nick, None);
                };
                // If only moderators know the occupant, a broadcast to others was about an earlier holder of the nickname.
                let is_unknown = occupant.known_below == 0 && !audience.is_only_moderators();
                if occupant.nick() != nick.as_str() || !shown_roles.has(occupant.role) || is_unknown
                {
                    return self.departure(nick, None);
                }
                self.notes.record_presence(occupant, key, step, audience);
                None
            }
            Topic::Subject => self.subject.clone(),
            Topic::Settings => {
                // Status codes: 104 (configuration changed), 172 (real JIDs are visible), 173 (only moderators see them).
                let code = if self.config.shows_jids { 172 } else { 173 };
                let x = user::x(None, &[104, code], None);
                let message = Stanza::empty(Kind::Message);
                let message = message.rewrite().type_attr("groupchat");
                Some(message.from(self.jid.clone()).append(&x).build())
            }
            Topic::Dropped => {
                self.notes.dropped_step = step;
                None
            }
            Topic::DroppedForModerators => {
                self.notes.moderators_dropped_step = step;
                None
            }
        }
    }

    /// After each checkpoint, forgets the stored steps that no client needs or can use any more. Returns the last dropped steps if
    /// a client may have needed them. Call this only together with a new step, which keeps the next load's steps higher.
    pub fn forget_old_steps(&mut self) -> Vec<(Topic, Step)> {
        if !std::mem::take(&mut self.notes.has_new_checkpoint) || self.stored_steps.is_empty() {
            return Vec::new();
        }
        let known = self.step_known_to_all().min(self.notes.settled_step());
        let dropped = self.notes.dropped_step;
        let moderators_dropped = self.notes.moderators_dropped_step;
        self.stored_steps.forget_where(&self.jid, |topic, step| {
            let is_for_moderators = matches!(topic, Topic::NickForModerators(_));
            step <= known.max(dropped) || (is_for_moderators && step <= moderators_dropped)
        });

        let mut gaps = vec![
            (Topic::Dropped, dropped),
            (Topic::DroppedForModerators, moderators_dropped),
        ];
        gaps.retain(|(_, step)| *step > known);
        gaps
    }

    /// Records a frame that is about to be broadcast. Returns the position before it.
    pub fn record_broadcast(&mut self, frame: &Frame) -> ReadPosition {
        let before = self.notes.now;
        let step = before.step.next();
        self.notes.now.step = step;
        // Only archived messages have a position. They are replayed from the archive.
        if let Some(Position(position)) = frame.position {
            self.notes.now.position = position;
            return before;
        }
        let Some(topic) = Topic::of(frame) else {
            return before;
        };
        self.notes.newest_step = step;

        // An available presence is recorded in its occupant. Everything else becomes a note.
        match topic {
            Topic::Nick(nick) | Topic::NickForModerators(nick)
                if !is_unavailable_presence(&frame.forms.with_jid) =>
            {
                let key = nick::key(&nick).unwrap_or_default();
                if let Some(occupant) = self.occupants.get_mut(&key) {
                    if occupant.joined_step.is_none() {
                        occupant.joined_step = step;
                    }
                    self.notes
                        .record_presence(occupant, key, step, &frame.audience);
                }
            }
            _ => self.notes.keep(Note {
                step,
                audience: frame.audience.clone(),
                joined_step: frame.joined_step,
                forms: frame.forms.clone(),
                showed_jids: self.config.shows_jids,
                except: frame.except.clone(),
            }),
        }
        before
    }

    /// Everything except occupants' messages that a client has missed after step `since`, ordered by step. Returns `None` if the
    /// client is not in the room, or if the notes that it needs were dropped.
    pub fn missed_broadcasts(&self, session: u64, since: Step) -> Option<Vec<(Step, Stanza)>> {
        let own = self.occupants.of(session)?;
        let client = own.clients.iter().find(|c| c.handle.key == session)?;
        let is_moderator = own.is_moderator();
        if since < self.notes.dropped_step
            || (is_moderator && since < self.notes.moderators_dropped_step)
        {
            return None;
        }
        let sees_jids = self.sees_jids(own.role);
        let shows_jids = |note: &Note| note.showed_jids || is_moderator;
        let for_moderators = is_moderator.then_some(&self.notes.moderators_entries);
        let notes = self
            .notes
            .entries
            .iter()
            .chain(for_moderators.into_iter().flatten());
        let notes = notes.filter(|note| note.audience.has(own, client));
        // The departure of an occupant that joined after `since` is skipped, because the client never saw that occupant. A client
        // that has rejoined after a move to another member gets all departures, because it is unknown whom it saw.
        let is_relevant = |note: &Note| {
            if !client.has_rejoined {
                return note.joined_step <= since.max(Step::FIRST);
            }
            // The others may have been told that this client had left, but the client itself must not be told so.
            let stanza = &note.forms.with_jid;
            !(is_unavailable_presence(stanza) && stanza.from() == Some(&own.jid.to_jid()))
        };
        let notes = notes.filter(|note| {
            note.step > since && !note.except.contains(&session) && is_relevant(note)
        });
        let shows_subject = self.shows_subject_to(&own.account);
        let notes = notes.filter(|note| shows_subject || !is_subject(&note.forms.with_jid));
        let mut changed = self.changed_since(own, client, since);
        // The client's own presence is replayed even if the room does not broadcast the presence of its role.
        changed.retain(|occupant| occupant.jid != own.jid);
        changed.extend((own.presence_step > since).then_some(own));
        let mut missed: Vec<(Step, Stanza)> = notes
            .map(|note| (note.step, note.forms.of(shows_jids(note)).clone()))
            .collect();
        missed.extend(changed.into_iter().filter_map(|occupant| {
            if occupant.jid == own.jid {
                Some((occupant.presence_step, self.own_presence(session)?))
            } else {
                Some((occupant.step_for(own), occupant.shown(sees_jids)))
            }
        }));
        missed.sort_by_key(|(step, _)| *step);
        Some(missed)
    }

    /// The occupants that a client knows, and whose presence was last broadcast to it after step `since`.
    fn changed_since<'a>(
        &'a self,
        own: &'a Occupant,
        client: &'a Client,
        since: Step,
    ) -> Vec<&'a Occupant> {
        // If the index does not have all of these, visit the client's whole list.
        if since < self.notes.dropped_presence_step
            || (own.is_moderator() && since < self.notes.moderators_presence_step)
        {
            let known = self.known_by(own, client);
            return known.filter(|o| o.step_for(own) > since).collect();
        }
        // An occupant can be in the index several times. Only the entry of its latest presence counts.
        let newest_first = self.notes.presences.iter().rev();
        newest_first
            .take_while(|(step, _)| *step > since)
            .filter_map(|(step, key)| self.occupants.get(key).filter(|o| o.public_step == *step))
            .filter(|occupant| occupant.known_to().has(own, client))
            .filter(|occupant| self.config.broadcast.has(occupant.role))
            .collect()
    }

    /// A client's current self-presence (status 110).
    pub fn own_presence(&self, session: u64) -> Option<Stanza> {
        let own = self.occupants.of(session)?;
        let client = own.clients.iter().find(|c| c.handle.key == session)?;
        let presence = own.newest().last_presence();
        Some(own.self_presence(&presence, &client.handle.full, &PresenceDetails::default()))
    }

    /// A client's delivery state, or `None` if it is not in the room.
    pub fn delivery_state(&self, session: u64) -> Option<DeliveryState> {
        let occupant = self.occupants.of(session)?;
        let mut clients = occupant.clients.iter();
        let client = clients.find(|c| c.handle.key == session)?;
        Some(client.delivery_state)
    }

    /// The archive position up to which a client has been sent all messages.
    pub fn position_of(&self, session: u64) -> i64 {
        match self.delivery_state(session) {
            Some(DeliveryState::Behind(read_position)) => read_position.position,
            _ => self.notes.now.position,
        }
    }

    pub fn set_delivery_state(&mut self, session: u64, delivery_state: DeliveryState) {
        let key = self.occupants.key_of(session).cloned();
        let occupant = key.and_then(|key| self.occupants.get_mut(&key));
        let mut clients = occupant.into_iter().flat_map(|o| &mut o.clients);
        if let Some(client) = clients.find(|c| c.handle.key == session) {
            client.delivery_state = delivery_state;
        }
    }

    /// The step up to which every client has everything, or `Step::MAX` if all are up to date.
    pub fn step_known_to_all(&self) -> Step {
        let clients = self.occupants.clients();
        let steps = clients.map(|(_, client)| {
            let step = match client.delivery_state {
                DeliveryState::Live => Step::MAX,
                DeliveryState::Inactive(step)
                | DeliveryState::Behind(ReadPosition { step, .. }) => step,
            };
            // If the client's session was on another member and is gone from there, the last stanzas may not have arrived.
            match client.handle.mailbox.lost_since() {
                Some(_) => step.min(self.notes.settled_step()),
                None => step,
            }
        });
        steps.min().unwrap_or(Step::MAX)
    }
}
