//! The rooms that a session has joined in a cluster, and the last message that it received from each. If the room or the session
//! moves to another server of the cluster, the room continues from that position.
//!
//! The subscriptions (MUC/Sub) of its account have such a record too, even on a single server.

use eider_xmpp::jid::Jid;
use serde::{Deserialize, Serialize};

use super::step::Step;

/// A session's record of one room that it has joined, or to which its account is subscribed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seat {
    /// The room's address, with the nick unless this is a subscription.
    pub address: Jid,
    /// The end of the room's archive at the join. Earlier messages may still be in the session's mailbox.
    pub since: i64,
    /// The archive position of the room's last message that was queued for the client.
    pub heard: i64,
    /// The step of the room's last broadcast outside the archive that was queued for the client, if the room has sent any.
    #[serde(default, skip_serializing_if = "Step::is_none")]
    pub step: Step,
    /// Whether the session's backup copy on another server (its mirror) has the current values of `heard` and `step`.
    #[serde(skip)]
    pub is_mirrored: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subscription: Option<Subscribed>,
}

/// What a session knows about a subscription of its account.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscribed {
    /// The room's id, which tells it from a later room of the same name.
    pub room: i64,
    /// Whether the room's archive has all events of the subscription that a disconnected session must get.
    pub is_replayable: bool,
}

impl Seat {
    pub fn new(address: Jid, since: i64, subscription: Option<Subscribed>) -> Seat {
        Seat {
            address,
            since,
            heard: 0,
            step: Step::NONE,
            is_mirrored: false,
            subscription,
        }
    }

    /// The archive position from which the room must continue.
    pub fn position(&self) -> i64 {
        self.since.max(self.heard)
    }
}

/// The rooms that one session has joined, each with the session's position in its archive.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Seats(pub Vec<Seat>);

impl Seats {
    fn of(&mut self, room: &str) -> Option<&mut Seat> {
        let mut seats = self.0.iter_mut();
        seats.find(|seat| seat.subscription.is_none() && seat.address.bare_str() == room)
    }

    /// Whether the session has joined this room.
    pub fn has(&mut self, room: &str) -> bool {
        self.of(room).is_some()
    }

    /// The seat in this room, if the session has joined it.
    pub fn get(&mut self, room: &str) -> Option<Seat> {
        self.of(room).cloned()
    }

    /// Records a broadcast that is not archived. Returns false for a duplicate.
    pub fn record_step(&mut self, room: &str, step: Step) -> bool {
        let Some(seat) = self.of(room) else {
            return true;
        };
        let is_new = step > seat.step;
        if is_new {
            (seat.step, seat.is_mirrored) = (step, false);
        }
        is_new
    }

    /// Records a join. Returns true if the room or the nickname is new.
    pub fn take(&mut self, address: &Jid, since: i64) -> bool {
        if let Some(seat) = self.of(address.bare_str()) {
            return std::mem::replace(&mut seat.address, address.clone()) != *address;
        }
        self.0.reserve_exact(1);
        self.0.push(Seat::new(address.clone(), since, None));
        true
    }

    /// Removes the seat with this occupant address or room address.
    pub fn leave(&mut self, address: &Jid) {
        let is_left =
            |seat: &Seat| seat.address == *address || seat.address.bare_str() == address.as_str();
        self.0
            .retain(|seat| seat.subscription.is_some() || !is_left(seat));
    }

    /// The seats of subscriptions.
    pub fn subscribed(&self) -> impl Iterator<Item = &Seat> {
        self.0.iter().filter(|seat| seat.subscription.is_some())
    }

    /// Records a room's message, which is either plain or a subscription's event. Returns false for a duplicate, which can arrive
    /// when the room has moved between servers.
    pub fn record_received(&mut self, room: &str, position: i64, is_event: bool) -> bool {
        let mut is_new = true;
        for seat in self
            .0
            .iter_mut()
            .filter(|seat| seat.address.bare_str() == room)
        {
            let is_subscription = seat.subscription.is_some();
            if is_subscription == is_event {
                is_new = position > seat.heard;
            }
            // A subscription must not repeat what the session has received as an occupant.
            if position > seat.heard && (is_subscription || !is_event) {
                (seat.heard, seat.is_mirrored) = (position, false);
            }
        }
        is_new
    }
}

/// How many departures a session remembers: as many as it can have in progress.
const DEPARTURES_MAX: usize = 16;

/// The addresses under which a client has last asked to leave rooms, unless it has sent them available presence since.
///
/// If a member fails before the room's answer arrives, the session reports a seat that the room no longer has. The room answers
/// as after an error, and a client might then join again.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Departures(Vec<Jid>);

impl Departures {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn has(&self, address: &Jid) -> bool {
        self.0.contains(address)
    }

    pub fn add(&mut self, address: &Jid) {
        self.forget(address.bare_str());
        if self.0.len() >= DEPARTURES_MAX {
            self.0.remove(0);
        }
        self.0.reserve_exact(1);
        self.0.push(address.clone());
    }

    /// Returns whether there was a departure from this room.
    pub fn forget(&mut self, room: &str) -> bool {
        let count = self.0.len();
        self.0.retain(|address| address.bare_str() != room);
        self.0.len() < count
    }
}
