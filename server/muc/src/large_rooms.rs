//! Keeps the cost of a join the same in a room of any size. A *large* room passes on an ordinary occupant's presence only to its
//! moderators, and limits how many messages its ordinary occupants send together. `withheld.rs` handles their read markers.
//!
//! A client that has been told of an occupant must also be told when that occupant leaves. Two numbers record who *knows* whom.
//! Each client that joins a large room gets the next *arrival* number, and all earlier clients have 0. An occupant is known to the
//! clients whose number is less than its `known_below`, and always to moderators. Both numbers are stored with the occupants.

use std::ops::Range;
use std::sync::Arc;

use eider_core::sessions::SessionHandle;
use eider_core::sessions::step::Step;
use eider_storage::{RoomOccupant, Timestamp};
use eider_xmpp::error::{ErrorType, StanzaError};
use eider_xmpp::payload::muc::Role;
use eider_xmpp::stanza::Stanza;

use crate::delivery::is_unavailable_presence;
use crate::occupant::{Client, Forms, Occupant, PresenceDetails};
use crate::read_position::DeliveryState;
use crate::room::{Effect, Effects, Incoming, Room};

/// A room becomes large when it has more occupants than this.
pub(crate) const LARGE_ABOVE: usize = 500;
/// It then stays large until it has no more than this many, because it must announce all of them when it ends that.
pub(crate) const SMALL_UP_TO: usize = 450;

/// The ordinary occupants of a large room together may send this many messages at once, and then one in each interval.
pub(crate) const MESSAGE_BURST: i64 = 50;
const MESSAGE_INTERVAL_MICROS: i64 = 200_000;

/// The `known_below` of a moderator, who is also shown to those who join later.
pub(crate) const KNOWN_TO_ALL: i64 = i64::MAX;

/// Who gets a broadcast: the moderators, and the other clients whose arrival is in this range.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Audience(Range<i64>);

impl Audience {
    pub const EVERYBODY: Audience = Audience::below(KNOWN_TO_ALL);
    pub const MODERATORS: Audience = Audience::below(0);

    pub const fn below(arrival: i64) -> Audience {
        Audience(0..arrival)
    }

    pub fn is_only_moderators(&self) -> bool {
        self.0.is_empty()
    }

    pub fn has(&self, occupant: &Occupant, client: &Client) -> bool {
        occupant.is_moderator() || self.0.contains(&client.arrival)
    }
}

/// What a client keeps when it changes its nickname, or when the room is loaded again.
#[derive(Debug, Clone, Copy)]
pub struct Acquaintance {
    pub arrival: i64,
    pub known_below: i64,
}

impl Occupant {
    pub fn is_moderator(&self) -> bool {
        self.role == Role::Moderator
    }

    /// The clients that have this occupant in their lists.
    pub fn known_to(&self) -> Audience {
        Audience::below(self.known_below)
    }
}

/// The allowance that the ordinary occupants of a large room share.
#[derive(Debug, Default)]
pub struct CrowdLimit {
    /// When the allowance will be full again.
    full_at: Timestamp,
}

impl CrowdLimit {
    /// The time that the allowance needs to fill up. Setting the clock back must not extend it.
    fn debt(&self, now: Timestamp) -> i64 {
        (self.full_at.0 - now.0).clamp(0, MESSAGE_BURST * MESSAGE_INTERVAL_MICROS)
    }

    fn has_space(&mut self, now: Timestamp) -> bool {
        let debt = self.debt(now);
        self.full_at = Timestamp(now.0 + debt);
        debt <= (MESSAGE_BURST - 1) * MESSAGE_INTERVAL_MICROS
    }

    fn count(&mut self, now: Timestamp) {
        self.full_at = Timestamp(now.0 + self.debt(now) + MESSAGE_INTERVAL_MICROS);
    }
}

impl Room {
    /// Whether the rules of a large room apply to the sender of a stanza.
    pub(crate) fn is_from_crowd(&self, input: &Incoming) -> bool {
        self.occupants.is_large() && !self.is_from_moderator(input) && !self.is_from_admin(input)
    }

    /// Applies the limits on an occupant's message. One that either limit refuses does not count towards the other.
    pub(crate) fn check_message_rates(
        &mut self,
        input: &Incoming,
        now: Timestamp,
    ) -> Result<(), StanzaError> {
        if !self.is_from_crowd(input) {
            return self.check_slow_mode(input, now);
        }
        if !self.limiter.crowd.has_space(now) {
            let text = "too many people are writing to this room; try again in a few seconds";
            let error = StanzaError::over("large_room_messages");
            return Err(error.kind(ErrorType::Wait).text(text));
        }

        self.check_slow_mode(input, now)?;
        self.limiter.crowd.count(now);
        Ok(())
    }

    /// Restores who knows whom from the rows of the clients that a load has readmitted.
    pub(crate) fn load_acquaintances(
        &mut self,
        readmitted: &[(Arc<SessionHandle>, &RoomOccupant)],
    ) {
        let stored = readmitted.iter().map(|(client, row)| {
            let had = Acquaintance {
                arrival: row.arrival,
                known_below: row.known_below,
            };
            (client.key, had)
        });
        (self.occupants).load_acquaintances(&Vec::from_iter(stored), &self.config);
    }

    /// Makes the room large or small after an event has changed its number of occupants.
    pub(crate) fn follow_size(&mut self, out: &mut Effects) {
        let count = self.occupants.len();
        if !self.occupants.is_large() {
            if count > LARGE_ABOVE && !self.occupants.must_stay_small {
                self.occupants.set_large(true, &self.config);
            }
            return;
        }
        if count > SMALL_UP_TO {
            return;
        }

        self.occupants.set_large(false, &self.config);
        // Those who were known are announced too, because their changes of status were not passed on.
        for occupant in self.occupants.shown(&self.config) {
            if !occupant.is_moderator() {
                out.broadcast_presence(occupant.both_forms(), occupant);
            }
        }
    }

    /// Broadcasts an occupant's join or change of status. A new nickname goes to all who knew the old one.
    pub(crate) fn announce_status(&self, occupant: &Occupant, is_renamed: bool, out: &mut Effects) {
        if !self.config.broadcast.has(occupant.role) {
            return;
        }
        let audience = if self.occupants.is_large() && !occupant.is_moderator() && !is_renamed {
            Audience::MODERATORS
        } else {
            occupant.known_to()
        };
        out.broadcast_presence_to(audience, occupant.both_forms(), occupant);
    }

    /// §7.2.3: sends a joining client the presence of the occupants that it knows.
    pub(crate) fn show_occupants(&self, to: &Arc<SessionHandle>, is_new: bool, out: &mut Effects) {
        let Some((own, client)) = self.occupants.with_jid(&to.full) else {
            return;
        };
        let sees_jids = self.sees_jids(own.role);
        let mut show = |other: &Occupant| {
            if other.jid != own.jid {
                out.0.push(Effect::Show(to.clone(), other.shown(sees_jids)));
            }
        };

        if is_new && self.occupants.is_large() && !own.is_moderator() {
            let moderators = self.occupants.moderators();
            let shown = moderators.filter(|one| self.config.broadcast.has(one.role));
            shown.for_each(&mut show);
        } else {
            self.known_by(own, client).for_each(&mut show);
        }
    }

    /// The occupants in a client's list.
    pub(crate) fn known_by<'a>(
        &'a self,
        own: &'a Occupant,
        client: &'a Client,
    ) -> impl Iterator<Item = &'a Occupant> {
        let knows_all = own.is_moderator() || !self.occupants.is_large();
        let all = knows_all.then(|| self.occupants.shown(&self.config));
        let some = (!knows_all).then(|| self.occupants.announced());
        let candidates = all.into_iter().flatten().chain(some.into_iter().flatten());
        candidates.filter(move |one| {
            self.config.broadcast.has(one.role) && one.known_to().has(own, client)
        })
    }

    /// Announces the sender of a message to the clients that do not know her, if the room shows real JIDs. Clients take a
    /// sender's real JID from her presence.
    pub(crate) fn introduce(&mut self, input: &Incoming, out: &mut Effects) {
        let (session, next_arrival) = (input.from.key, self.occupants.next_arrival());
        let Some(writer) = self.occupants.of(session) else {
            return;
        };
        let strangers = Audience(writer.known_below..next_arrival);
        if !self.config.shows_jids
            || !self.config.broadcast.has(writer.role)
            || strangers.is_only_moderators()
        {
            return;
        }

        out.broadcast_presence_to(strangers, writer.both_forms(), writer);
        self.occupants.make_known(session, next_arrival);
    }

    /// Corrects the lists of an occupant's clients in a large room, if she has just gained or lost the role of moderator.
    pub(crate) fn follow_role(&self, own: &Occupant, previous: Role, out: &mut Effects) {
        if !self.occupants.is_large() || own.is_moderator() == (previous == Role::Moderator) {
            return;
        }
        for client in &own.clients {
            // A client that is not up to date has the broadcasts up to this step.
            let step = match client.delivery_state {
                DeliveryState::Live => Step::MAX,
                DeliveryState::Inactive(step) => step,
                DeliveryState::Behind(position) => position.step,
            };
            let others = self.occupants.shown(&self.config);
            let others = others.filter(|other| other.jid != own.jid);
            let stanzas: Vec<_> = if own.is_moderator() {
                // The later joins are among the broadcasts that it catches up on.
                let joined = others.filter(|other| other.joined_step <= step);
                joined.map(|other| other.shown(true)).collect()
            } else {
                // It will not be sent the departures for moderators, including those that are still on their way.
                let frames = out.0.iter().filter_map(Effect::frame);
                let due = frames.map(|frame| (&frame.audience, &frame.forms));
                let missed = (self.notes.entries_after(step).chain(due))
                    .filter(|(audience, _)| !audience.has(own, client))
                    .map(|(_, forms)| forms.without_jid.clone())
                    .filter(is_unavailable_presence);
                let unknown = others.filter(|other| !other.known_to().has(own, client));
                missed.chain(unknown.map(Occupant::departure)).collect()
            };
            let show = |stanza| Effect::Show(client.handle.clone(), stanza);
            out.0.extend(stanzas.into_iter().map(show));
        }
    }
}

impl Occupant {
    /// The presence that takes this occupant out of a client's list.
    fn departure(&self) -> Stanza {
        let details = PresenceDetails {
            is_gone: true,
            ..PresenceDetails::default()
        };
        let real = &self.newest().handle.full;
        let forms = self.forms(&self.unavailable_presence(), real, &details);
        forms.without_jid
    }

    /// The same for a broadcast that shows nobody the real JID.
    pub(crate) fn anonymous_departure(&self) -> Forms {
        Forms {
            with_jid: self.departure(),
            without_jid: self.departure(),
        }
    }
}
