//! Holds anonymous sessions while their slot moves to another home.
//!
//! They have no account, so they cannot be saved in the database, and the next home is not known yet. Every member therefore
//! keeps them in memory for a while.

use std::collections::HashMap;
use std::time::Duration;

use eider_base::slots::{Run, Slot};
use eider_core::peers::messages::Moving;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Longer than any slot move takes.
const RETENTION: Duration = Duration::from_secs(90);

/// The anonymous sessions from a slot's latest move.
struct Parted {
    run: Run,
    epoch: u64,
    until: Instant,
    sessions: Vec<Moving>,
}

/// The anonymous sessions that are waiting for the next home of their slot.
#[derive(Default)]
pub struct Anonymous(Mutex<HashMap<Slot, Parted>>);

impl Anonymous {
    /// Keeps a session whose slot `run` is handing over.
    pub fn keep(&self, run: Run, session: Moving) {
        let (mut all, now) = (self.0.lock(), Instant::now());
        let (slot, epoch) = (session.slot, session.epoch);
        if all.get(&slot).is_none_or(|known| known.epoch < epoch) {
            all.retain(|_, parted| now < parted.until);
            let (until, sessions) = (now + RETENTION, Vec::new());
            all.insert(
                slot,
                Parted {
                    run,
                    epoch,
                    until,
                    sessions,
                },
            );
        }
        if let Some(parted) = all.get_mut(&slot).filter(|known| known.epoch == epoch) {
            parted.sessions.push(session);
        }
    }

    /// Removes and returns the sessions whose slots have moved here from the run that sent them.
    pub fn take(&self, has_come: impl Fn(Slot, Run) -> bool) -> Vec<Moving> {
        let (mut all, now) = (self.0.lock(), Instant::now());
        let taken = all.extract_if(|slot, parted| has_come(*slot, parted.run));
        let lately = taken.filter(|(_, parted)| now < parted.until);
        lately.flat_map(|(_, parted)| parted.sessions).collect()
    }
}
