//! Holds anonymous sessions while their slot (a group of accounts) moves from one cluster member, its home, to another.
//!
//! They have no account, so they cannot be saved in the database, and the next home is not known yet. Every member therefore
//! keeps them in memory for a while.

use std::collections::HashMap;
use std::time::Duration;

use eider_base::slots::{Run, Slot};
use eider_core::peers::messages::MovingSession;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Longer than any slot move takes.
const RETENTION: Duration = Duration::from_secs(90);

/// The anonymous sessions from a slot's latest move.
struct MovedSessions {
    run: Run,
    /// The revision of the slot table at which the old home got the slot. A later move has a higher one, and replaces this entry.
    epoch: u64,
    until: Instant,
    sessions: Vec<MovingSession>,
}

/// The anonymous sessions that are waiting for the next home of their slot.
#[derive(Default)]
pub struct Anonymous(Mutex<HashMap<Slot, MovedSessions>>);

impl Anonymous {
    /// Keeps a session whose slot is being handed over by `run`, the process of its old home.
    pub fn hold_moving(&self, run: Run, session: MovingSession) {
        let (mut all, now) = (self.0.lock(), Instant::now());
        let (slot, epoch) = (session.slot, session.epoch);
        if all.get(&slot).is_none_or(|known| known.epoch < epoch) {
            all.retain(|_, moved| now < moved.until);
            let (until, sessions) = (now + RETENTION, Vec::new());
            all.insert(
                slot,
                MovedSessions {
                    run,
                    epoch,
                    until,
                    sessions,
                },
            );
        }
        if let Some(moved) = all.get_mut(&slot).filter(|known| known.epoch == epoch) {
            moved.sessions.push(session);
        }
    }

    /// Removes and returns the sessions for which `has_moved_here` is true, given their slot and the process that sent them.
    pub fn take(&self, has_moved_here: impl Fn(Slot, Run) -> bool) -> Vec<MovingSession> {
        let (mut all, now) = (self.0.lock(), Instant::now());
        let taken = all.extract_if(|slot, moved| has_moved_here(*slot, moved.run));
        let unexpired = taken.filter(|(_, moved)| now < moved.until);
        unexpired.flat_map(|(_, moved)| moved.sessions).collect()
    }
}
