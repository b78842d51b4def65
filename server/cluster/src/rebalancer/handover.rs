//! Gives away the slots that another member should have, in batches.

use std::sync::Arc;
use std::time::Duration;

use eider_base::slots::{Run, Slot, Slots};
use futures_util::future::BoxFuture;
use tokio::time::{Instant, sleep, timeout};

use super::Rebalancer;
use super::busy::BusySlots;
use super::pace::Pace;
use super::precedence::{Precedence, slots_ahead};
use super::serving::{Destination, Moves};
use super::state::{BatchOutcome, HandoverState};
use crate::keeper::{RETRY, STORE_TIMEOUT, TAKEOVER_STAGGER};
use crate::placement::ClusterSnapshot;
use crate::slot_table::{KEEPERS, Table};

/// How long a home waits for the next homes to serve a batch, before it goes on with the next one.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(3);
/// A shutdown spends at most one part in this many of its remaining time on that wait.
const ARRIVAL_PARTS_LEAVING: u32 = 10;

impl Rebalancer {
    /// Gives away misplaced slots whenever there are any.
    pub(super) async fn balance(self: Arc<Self>) {
        while !self.election.is_leaving() {
            match self.give_batch(None).await {
                BatchOutcome::Moved { rest } => sleep(rest).await,
                // Wait until `follow` has read the next snapshot.
                BatchOutcome::NotMoved | BatchOutcome::NothingToMove => {
                    self.wake_balance.notified().await
                }
            }
        }
    }

    /// Prepares for shutdown: this run takes no more slots, and gives away those that other members can take.
    pub fn leave(&self, time_limit: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let deadline = Instant::now() + time_limit;
            self.election.set_leaving();
            let giving_away = async {
                let snapshot = self.snapshot().filter(ClusterSnapshot::is_spread);
                let mark_leaving = |table: &mut Table| _ = table.leaving.insert(self.run);
                if snapshot.is_some_and(|snapshot| snapshot.live_runs.len() > 1)
                    && self.change(STORE_TIMEOUT, mark_leaving).await
                {
                    while Instant::now() < deadline {
                        match self.give_batch(Some(deadline)).await {
                            BatchOutcome::Moved { rest } => sleep(rest).await,
                            BatchOutcome::NotMoved => {}
                            BatchOutcome::NothingToMove => break,
                        }
                    }
                }
                // Wait for a batch that `balance` is still moving.
                drop(self.handover.lock().await);
            };
            // Without a majority the write never completes. Closed slots stay closed, so giving up is safe whether or not it is
            // applied.
            if timeout(time_limit + TAKEOVER_STAGGER, giving_away)
                .await
                .is_err()
            {
                tracing::warn!(
                    "timed out moving slots; other members will take them over after this one exits"
                );
            }
        })
    }

    /// Chooses one batch of misplaced slots, and gives it away. Only a shutdown has a deadline.
    async fn give_batch(&self, deadline: Option<Instant>) -> BatchOutcome {
        let HandoverState {
            settled,
            busy,
            pace,
            precedence,
            waits_for_database,
        } = &mut *self.handover.lock().await;
        // `settled` is the last snapshot in which there was nothing to give away.
        let Some(snapshot) = self.snapshot().filter(|new| settled.as_ref() != Some(new)) else {
            return BatchOutcome::NothingToMove;
        };
        let misplaced = self.misplaced(&snapshot);
        *settled = misplaced.is_empty().then(|| snapshot.clone());
        if misplaced.is_empty() {
            *busy = BusySlots::default();
            *precedence = Precedence::default();
            return BatchOutcome::NothingToMove;
        }
        if !self.election.is_leaving() && precedence.must_wait(slots_ahead(&snapshot, self.run)) {
            return BatchOutcome::NotMoved;
        }

        let served = self.local.lock().await.served.clone();
        let is_reopening = misplaced
            .iter()
            .any(|(slot, _)| busy.contains(*slot) && !served.contains(slot));
        let (kept_here, movable) = self.possible_moves(&snapshot, misplaced, &served);
        if !kept_here.is_empty() {
            // Only the entry changes, between `KEEPERS` and the keeper's own run, so the slots need not close.
            return match self
                .reassign(&kept_here, &Slots::new(), &Moves::new())
                .await
            {
                true => BatchOutcome::Moved {
                    rest: Duration::ZERO,
                },
                false => BatchOutcome::NotMoved,
            };
        }
        if !movable.is_empty() {
            if !self.check_database(waits_for_database).await {
                return BatchOutcome::NotMoved;
            }
            self.move_batch(movable, busy, pace, deadline).await
        } else if is_reopening {
            // A shutdown must not leave behind the slots that stayed in its last batch.
            sleep(RETRY).await;
            BatchOutcome::NotMoved
        } else {
            BatchOutcome::NothingToMove
        }
    }

    /// Whether a move may begin. If not, pauses before the next attempt.
    async fn check_database(&self, is_waiting: &mut bool) -> bool {
        let has_database = self.serving.clone().has_database().await;
        let was_waiting = std::mem::replace(is_waiting, !has_database);
        if !has_database {
            if !was_waiting {
                tracing::warn!("no slots move until the database answers again");
            }
            sleep(TAKEOVER_STAGGER).await;
        }
        has_database
    }

    /// Moves as many of these slots as fit into one batch.
    async fn move_batch(
        &self,
        movable: Vec<Slot>,
        busy: &mut BusySlots,
        pace: &mut Pace,
        deadline: Option<Instant>,
    ) -> BatchOutcome {
        let work = self.serving.clone().work().await;
        let began = Instant::now();
        let time_left = deadline.map(|deadline| deadline - began);
        let batch = pace.fill(&busy.next_slots(movable), &work, time_left);
        let time_limit = busy.close_timeout(&batch.slots, self.election.is_leaving());
        let closed = self.hand_over(&batch.slots, time_limit).await;
        busy.record(&batch.slots, &closed);
        let slots = closed.len();
        let stayed = batch.slots.len() - closed.len();
        if closed.is_empty() {
            let ms = began.elapsed().as_millis() as u64;
            tracing::warn!(
                busy = stayed,
                ms,
                "slots are too busy to move; retrying later"
            );
            sleep(TAKEOVER_STAGGER).await;
            return BatchOutcome::NotMoved;
        }

        // A batch with little work needs no rest.
        let mut rest = Duration::ZERO;
        if batch.is_full {
            let patience = time_left.map_or(ARRIVAL_TIMEOUT, |left| left / ARRIVAL_PARTS_LEAVING);
            let _ = timeout(patience, self.serving.clone().until_served(closed)).await;
            rest = pace.adjust(batch.work, began.elapsed());
        }
        if stayed > 0 {
            // A slot is busiest when it has just reopened, because its waiting messages arrive then.
            rest = rest.max(RETRY);
        }
        if time_left.is_some_and(|time_left| !pace.has_time_to_rest(&work, rest, time_left)) {
            rest = Duration::ZERO;
        }
        let work = batch.work;
        let ms = began.elapsed().as_millis() as u64;
        tracing::info!(
            slots,
            busy = stayed,
            work,
            ms,
            "moved slots to other members"
        );
        BatchOutcome::Moved { rest }
    }

    /// Closes these slots, so that their sessions are sent to their next homes, and then writes those homes to the table. Returns
    /// the slots that were free to move. The others stay.
    async fn hand_over(&self, slots: &Slots, time_limit: Duration) -> Slots {
        let Some(mut moves) = self.plan(slots) else {
            return Slots::new();
        };
        let closed = self.serving.clone().close(moves.clone(), time_limit).await;
        moves.retain(|slot, _| closed.all.contains(slot) && !closed.undelivered.contains(slot));

        let mut local = self.local.lock().await;
        // Write even if no slot moves: senders whose messages the closed slots refused resend them at the table's next revision.
        while !self.reassign(slots, &closed.all, &moves).await {}
        local.served.retain(|slot| !slots.contains(slot));
        local.view_snapshot = None;
        drop(local);

        // `follow` reopens the slots that stayed here.
        self.wake_follow.notify_one();
        moves.into_keys().collect()
    }

    /// The destinations of these slots. `None` if the store cannot answer.
    fn plan(&self, slots: &Slots) -> Option<Moves> {
        let snapshot = self.snapshot()?;
        let candidates = snapshot.candidates();
        let mut moves = Moves::new();
        for slot in slots {
            let entry = candidates.wanted(*slot);
            let home = self.target(&snapshot, entry).unwrap_or(self.run);
            let successor = candidates.successor(*slot, entry);
            moves.insert(*slot, Destination { home, successor });
        }
        Some(moves)
    }

    /// The run that a table entry stands for, if it is alive and reachable.
    fn target(&self, snapshot: &ClusterSnapshot, entry: Run) -> Option<Run> {
        let target = match entry {
            KEEPERS => snapshot.keeper,
            run => run,
        };
        let is_reached = target == self.run || self.election.link(target).is_some();
        (is_reached && snapshot.live_runs.contains_key(&target)).then_some(target)
    }

    /// This run's slots whose table entry should change, each with the desired entry.
    fn misplaced(&self, snapshot: &ClusterSnapshot) -> Vec<(Slot, Run)> {
        let candidates = snapshot.candidates();
        let own_slots = Slot::movable().filter(|slot| snapshot.home(*slot) == self.run);
        let wanted = own_slots.map(|slot| (slot, candidates.wanted(slot)));
        let misplaced = wanted.filter(|(slot, wanted)| *wanted != snapshot.table.entry(*slot));
        misplaced.collect()
    }

    /// Selects the changes that are possible now: the slots that stay here under a new entry, and those that can move.
    fn possible_moves(
        &self,
        snapshot: &ClusterSnapshot,
        wanted: Vec<(Slot, Run)>,
        served: &Slots,
    ) -> (Slots, Vec<Slot>) {
        let mut kept_here = Slots::new();
        let mut movable = Vec::new();
        for (slot, entry) in wanted.into_iter().filter(|(slot, _)| served.contains(slot)) {
            match self.target(snapshot, entry) {
                Some(target) if target == self.run => _ = kept_here.insert(slot),
                Some(_) => movable.push(slot),
                None => {}
            }
        }
        (kept_here, movable)
    }

    /// Writes the desired entries for these slots. A slot gets another home only if `moves` names that home. Returns false if the
    /// write may have failed.
    async fn reassign(&self, slots: &Slots, closed: &Slots, moves: &Moves) -> bool {
        let Some((mut snapshot, revision)) = self.read_snapshot() else {
            sleep(RETRY).await;
            return false;
        };
        let may_reassign = |(slot, entry): &(Slot, Run)| {
            let target = self.target(&snapshot, *entry);
            let planned = moves.get(slot).map(|destination| destination.home);
            let is_allowed =
                target.is_some_and(|target| planned == Some(target) || target == self.run);
            snapshot.home(*slot) == self.run && is_allowed
        };
        let candidates = snapshot.candidates();
        let wanted = slots.iter().map(|slot| (*slot, candidates.wanted(*slot)));
        let wanted: Vec<_> = wanted.filter(may_reassign).collect();

        for slot in closed {
            snapshot.table.close_counts.increment(*slot);
        }
        for (slot, entry) in wanted {
            snapshot.table.homes[slot.index()] = entry;
        }
        self.write(snapshot, revision).await
    }
}
