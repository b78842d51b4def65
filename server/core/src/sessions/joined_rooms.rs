//! The rooms that a session has joined in a cluster, and the last message that it received from each. If the room or the session
//! moves to another server of the cluster, the room continues from that position.

use eider_xmpp::jid::Jid;
use serde::{Deserialize, Serialize};

/// A room that the session has joined.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seat {
    /// The room's address with the nick.
    pub address: Jid,
    /// The end of the room's archive at the join. Earlier messages may still be in the session's mailbox.
    pub since: i64,
    /// The archive position of the last message that is on its way to the client.
    pub heard: i64,
    /// Whether the session's backup copy on another server (its mirror) has that position.
    #[serde(skip)]
    pub is_mirrored: bool,
}

impl Seat {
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
        seats.find(|seat| seat.address.bare_str() == room)
    }

    /// Whether the session has joined this room.
    pub fn has(&mut self, room: &str) -> bool {
        self.of(room).is_some()
    }

    /// Records a join. Returns true if the room or the nickname is new.
    pub fn take(&mut self, address: &Jid, since: i64) -> bool {
        if let Some(seat) = self.of(address.bare_str()) {
            return std::mem::replace(&mut seat.address, address.clone()) != *address;
        }
        self.0.reserve_exact(1);
        self.0.push(Seat {
            address: address.clone(),
            since,
            heard: 0,
            is_mirrored: false,
        });
        true
    }

    /// Removes the seat with this occupant address or room address.
    pub fn leave(&mut self, address: &Jid) {
        let is_left =
            |seat: &Seat| seat.address == *address || seat.address.bare_str() == address.as_str();
        self.0.retain(|seat| !is_left(seat));
    }

    /// Records a room's message. Returns false for a duplicate, which can arrive when the room has moved between servers.
    pub fn hear(&mut self, room: &str, position: i64) -> bool {
        let Some(seat) = self.of(room) else {
            return true;
        };
        let is_new = position > seat.heard;
        if is_new {
            (seat.heard, seat.is_mirrored) = (position, false);
        }
        is_new
    }
}
