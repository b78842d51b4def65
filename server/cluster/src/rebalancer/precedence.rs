//! Lets the homes give away their slots one after the other.
//!
//! Before a home hands over closed slots, other homes must accept what these slots have sent. Two homes with closed slots would
//! each wait for the other until a timeout, and all their clients with them. Only speed depends on this order.

use std::time::Duration;

use eider_base::slots::{NOBODY, Run, Slot};
use tokio::time::Instant;

use crate::placement::ClusterSnapshot;

/// A home stops waiting for others that move nothing for this long. It exceeds a batch's longest pause and rest.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(6);

/// The number of slots that are to move before those of `own`: first those of stopping runs, then those of older ones.
pub(super) fn slots_ahead(snapshot: &ClusterSnapshot, own: Run) -> usize {
    let rank = |run: Run| (!snapshot.table.leaving.contains(&run), run);
    let candidates = snapshot.candidates();
    let is_ahead = |slot: &Slot| {
        let home = snapshot.home(*slot);
        home != NOBODY
            && rank(home) < rank(own)
            && candidates.wanted(*slot) != snapshot.table.entry(*slot)
    };
    Slot::movable().filter(is_ahead).count()
}

/// The last number of [`slots_ahead`], and when it was first seen.
#[derive(Default)]
pub(super) struct Precedence(Option<(usize, Instant)>);

impl Precedence {
    /// Whether other homes have slots to move first, and make progress.
    pub fn must_wait(&mut self, slots_ahead: usize) -> bool {
        let since = match self.0 {
            Some((before, since)) if before == slots_ahead => since,
            _ => Instant::now(),
        };
        self.0 = Some((slots_ahead, since));
        slots_ahead > 0 && since.elapsed() < PROGRESS_TIMEOUT
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_home_waits_only_for_others_that_make_progress() {
        let mut precedence = Precedence::default();
        let mut waits = Vec::new();
        for slots_ahead in [300, 200, 100, 100, 100, 50, 0] {
            waits.push(precedence.must_wait(slots_ahead));
            sleep(PROGRESS_TIMEOUT * 2 / 3).await;
        }
        assert_eq!(waits, [true, true, true, true, false, true, false]);
    }
}
