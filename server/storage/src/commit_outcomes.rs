//! Records the outcome of commits whose callers have timed out. Such a caller gets a *ticket*, a number with which it can query the
//! outcome later.

use std::collections::HashMap;

use crate::{Error, Position};

/// The maximum number of tickets. Each is removed when it is queried, so only cancelled callers leave any behind.
const TICKETS_MAX: usize = 4096;

#[derive(Debug, Clone)]
enum Outcome {
    Pending,
    Committed(Vec<Position>),
    NotStored,
}

/// The outcomes of commits, by ticket.
#[derive(Debug, Default)]
pub(crate) struct CommitOutcomes {
    outcomes: HashMap<u64, Outcome>,
}

impl CommitOutcomes {
    /// Registers a commit as pending, before its caller receives `CommitError::Unknown`.
    pub(crate) fn mark_pending(&mut self, ticket: u64) {
        if self.outcomes.len() >= TICKETS_MAX {
            let oldest = self
                .outcomes
                .iter()
                .filter(|(_, f)| !matches!(f, Outcome::Pending))
                .map(|(t, _)| *t)
                .min();
            if let Some(oldest) = oldest {
                self.outcomes.remove(&oldest);
            }
        }
        self.outcomes.insert(ticket, Outcome::Pending);
    }

    /// Removes a ticket whose caller received the outcome directly.
    pub(crate) fn forget(&mut self, ticket: u64) {
        self.outcomes.remove(&ticket);
    }

    /// Records the outcome of a commit: its rows' positions, or `None` if it was certainly not stored.
    pub(crate) fn record_outcome(&mut self, ticket: u64, stored: Option<Vec<Position>>) {
        if let Some(outcome) = self.outcomes.get_mut(&ticket) {
            *outcome = stored.map_or(Outcome::NotStored, Outcome::Committed);
        }
    }

    /// Removes and returns the outcome for `archive_resolve`. Fails with `Unavailable` while the commit is pending.
    pub(crate) fn take_outcome(&mut self, ticket: u64) -> Result<Option<Vec<Position>>, Error> {
        match self.outcomes.get(&ticket) {
            None => {
                return Err(Error::Other(
                    "the outcome of this commit has already been retrieved".into(),
                ));
            }
            Some(Outcome::Pending) => {
                return Err(Error::Unavailable(
                    "the commit's outcome is not known yet".into(),
                ));
            }
            Some(_) => {}
        }
        match self.outcomes.remove(&ticket) {
            Some(Outcome::Committed(positions)) => Ok(Some(positions)),
            _ => Ok(None),
        }
    }
}
