//! Prevents ghost occupants after a failover: users whom clients still display although the room no longer knows them.
//!
//! A room stores its occupants with a delay, so the stored list may be incomplete after a crash. The cluster member that runs
//! the room therefore sends each join and leave to its successor, which would take the room over. After a takeover, the
//! successor announces those that were not stored as gone. `rejoin.rs` readmits any that are still connected.

use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};
use std::time::Duration;

use eider_base::metrics::Metrics;
use eider_base::slots::Run;
use eider_core::peers::{Successor, messages};
use eider_storage::RoomOccupant;
use eider_xmpp::jid::{BareJid, FullJid, Jid};
use eider_xmpp::stanza::Kind;
use tokio::time::Instant;

use crate::delivery::is_unavailable_presence;
use crate::read_position::departed;
use crate::room::Frame;
use crate::service::Rooms;
use crate::task::Task;

/// Addresses are kept at least this long: longer than storing the occupants and a takeover together.
const RETENTION: Duration = Duration::from_secs(60);
/// Maximum addresses per room; the oldest is dropped first. Their departures must all fit into `NOTES_MAX` of
/// `read_position.rs`.
const PER_ROOM_MAX: usize = 1_000;
/// Maximum addresses of all rooms together; additional ones are dropped.
const TOTAL_MAX: usize = 200_000;

/// Occupants who recently joined or left rooms on other cluster members, each with the [`Run`] (server process) that reported
/// it.
#[derive(Default)]
pub(crate) struct RecentOccupants {
    rooms: HashMap<BareJid, VecDeque<(FullJid, Run, Instant)>>,
    total: usize,
    swept_at: Option<Instant>,
}

impl RecentOccupants {
    fn add(&mut self, address: FullJid, run: Run, now: Instant) {
        if self.swept_at.is_none_or(|at| at + RETENTION <= now) {
            self.swept_at = Some(now);
            self.rooms.retain(|_, entries| {
                entries.retain(|(_, _, at)| *at + RETENTION > now);
                !entries.is_empty()
            });
            self.total = self.rooms.values().map(VecDeque::len).sum();
        }
        if self.total >= TOTAL_MAX {
            return;
        }
        let entries = self.rooms.entry(address.bare()).or_default();
        if entries.len() == PER_ROOM_MAX {
            entries.pop_front();
        } else {
            self.total += 1;
        }
        entries.push_back((address, run, now));
    }

    /// Forgets a room, and returns the addresses reported by processes that have died. A process that is still alive has stored
    /// all occupants before handing the room over.
    fn take(&mut self, room: &BareJid, is_dead: impl Fn(Run) -> bool) -> BTreeSet<FullJid> {
        let entries = self.rooms.remove(room).unwrap_or_default();
        self.total -= entries.len();
        let of_dead = entries.into_iter().filter(|(_, run, _)| is_dead(*run));
        of_dead.map(|(address, _, _)| address).collect()
    }

    pub fn measure(&self, metrics: &Metrics) {
        metrics.cache("recent_occupants", self.total as u64, TOTAL_MAX as u64);
    }
}

impl Rooms {
    /// Records that the cluster member `run` has announced a join or leave at this address, in case this one takes over the
    /// room.
    pub fn occupant_changed(&self, run: Run, address: &Jid) {
        if let Some(address) = address.to_full() {
            self.0.recent.lock().add(address, run, Instant::now());
        }
    }
}

impl Task {
    /// If this broadcast announces a join or leave, reports it to the cluster member that would take over the room.
    pub(crate) fn inform_successor(&self, frame: &Frame) {
        let (peers, stanza) = (&self.shared.sessions.peers, &frame.forms.with_jid);
        // `joined_step` numbers the broadcast that first announced the occupant. It is still 0 in the presence of a join, unlike
        // in later updates. The successor is told even if it is `Slow`, because nothing waits for its answer.
        let is_arrival = stanza.kind() == Kind::Presence && frame.joined_step == 0;
        if (is_arrival || is_unavailable_presence(stanza))
            && let Successor::Prompt(successor) | Successor::Slow(successor) =
                peers.successor(peers.slot(self.jid.as_str()))
            && let Some(address) = stanza.from().cloned()
        {
            peers.notify_run(successor, &messages::OccupantChanged { address });
        }
    }

    /// The occupants that the room's failed previous server had announced but not yet stored. Only their addresses are known, so
    /// they are returned as `departed`, which makes the room announce them as gone when it is loaded.
    pub(crate) fn take_unstored(&self, stored: &[RoomOccupant]) -> Vec<RoomOccupant> {
        let peers = &self.shared.sessions.peers;
        // There is no route to the mailboxes of a run that is dead or unknown.
        let is_dead = |run: Run| peers.mailboxes(run).is_none();
        let addresses = self.shared.recent.lock().take(&self.jid, is_dead);
        let nicks: HashSet<&str> = stored.iter().map(|one| one.nick.as_str()).collect();
        let unstored = addresses
            .iter()
            .filter(|one| !nicks.contains(one.resource()));
        unstored.map(departed).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(nick: &str) -> FullJid {
        FullJid::parse(&format!("room@x/{nick}")).expect("a full JID")
    }

    #[test]
    fn only_recent_addresses_from_dead_runs_are_returned() {
        let (mut recent, start) = (RecentOccupants::default(), Instant::now());
        recent.add(address("old"), 1, start);
        recent.add(address("new"), 1, start + RETENTION);
        recent.add(address("stored"), 2, start + RETENTION);
        let taken = recent.take(&address("any").bare(), |run| run == 1);
        assert_eq!(taken, BTreeSet::from([address("new")]));
        assert_eq!(recent.total, 0);
    }

    #[test]
    fn a_room_keeps_its_newest_addresses() {
        let (mut recent, now) = (RecentOccupants::default(), Instant::now());
        for number in 0..=PER_ROOM_MAX {
            recent.add(address(&number.to_string()), 1, now);
        }
        let taken = recent.take(&address("any").bare(), |_| true);
        assert_eq!(taken.len(), PER_ROOM_MAX);
        assert!(!taken.contains(&address("0")));
        assert_eq!(recent.total, 0);
    }
}
