//! Tracks what a session's mirror has been sent, and decides what it needs next.

use eider_base::slots::{NOBODY, Run, Slot};
use eider_core::peers::Successor;

/// The values whose changes a mirror follows. The counts wrap around.
#[derive(Clone, Copy, Default)]
pub(super) struct Counters {
    /// The handle's counter of changes to presence, flags and rooms.
    pub version: u32,
    pub sent: u32,
    pub acknowledged: u32,
    pub handled: u32,
    pub is_inactive: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MirrorStep {
    Nothing,
    AcknowledgementOnly,
    Update { is_whole: bool, must_wait: bool },
}

pub(super) struct MirrorProgress {
    slot: Slot,
    /// The run that holds the mirror, or [`NOBODY`].
    run: Run,
    last: Counters,
    /// Whether the wait for the confirmation of `last` is over, so that output need not wait again.
    is_confirmed: bool,
}

impl MirrorProgress {
    pub fn new(slot: Slot) -> MirrorProgress {
        MirrorProgress {
            slot,
            run: NOBODY,
            last: Counters::default(),
            is_confirmed: false,
        }
    }

    pub fn slot(&self) -> Slot {
        self.slot
    }

    pub fn run(&self) -> Run {
        self.run
    }

    pub fn last_sent(&self) -> Counters {
        self.last
    }

    /// Without output, handled stanzas cause an update only once the mirror is `max_lag` behind.
    /// That limits how many stored messages a client resends after a failover.
    pub fn next_step(
        &self,
        current: Counters,
        successor: Successor,
        has_output: bool,
        max_lag: usize,
    ) -> MirrorStep {
        let run = reachable_run(successor);
        if run == NOBODY {
            return MirrorStep::Nothing;
        }

        let is_whole = run != self.run;
        let lag = current.handled.wrapping_sub(self.last.handled) as usize;
        let has_changed = is_whole
            || self.last.is_inactive != current.is_inactive
            || self.last.sent != current.sent
            || self.last.version != current.version
            || lag >= max_lag;

        // A slow successor must not delay the client. It catches up, unless this home fails first.
        let must_wait = has_output && successor == Successor::Prompt(run);
        // The output may contain an `<a/>`, after which the client forgets the stanzas that it
        // covers. An earlier update that was not waited for must also be confirmed now.
        let is_needed_for_write = (has_output && lag > 0) || (must_wait && !self.is_confirmed);

        if has_changed || is_needed_for_write {
            MirrorStep::Update {
                is_whole,
                must_wait,
            }
        } else if self.last.acknowledged != current.acknowledged {
            MirrorStep::AcknowledgementOnly
        } else {
            MirrorStep::Nothing
        }
    }

    /// Returns the previous run if the successor has changed. That run must drop its mirror.
    pub fn move_to(&mut self, successor: Successor) -> Option<Run> {
        let previous = std::mem::replace(&mut self.run, reachable_run(successor));
        (previous != self.run).then_some(previous)
    }

    /// A confirmation still holds if the client's acknowledgement is the only change.
    pub fn on_sent(&mut self, step: MirrorStep, sent: Counters) {
        self.is_confirmed &= step == MirrorStep::AcknowledgementOnly
            && self.last.handled == sent.handled
            && self.last.version == sent.version;
        self.last = sent;
    }

    pub fn on_confirmed(&mut self) {
        self.is_confirmed = true;
    }
}

fn reachable_run(successor: Successor) -> Run {
    match successor {
        Successor::Prompt(run) | Successor::Slow(run) => run,
        Successor::Nobody | Successor::Unreached => NOBODY,
    }
}

#[cfg(test)]
mod tests {
    use super::MirrorStep::{AcknowledgementOnly, Nothing, Update};
    use super::*;

    const PROMPT: Successor = Successor::Prompt(1);
    const MAX_LAG: usize = 4;
    const SEND: MirrorStep = Update {
        is_whole: false,
        must_wait: false,
    };
    const WAIT: MirrorStep = Update {
        is_whole: false,
        must_wait: true,
    };

    fn confirmed() -> MirrorProgress {
        let mut progress = MirrorProgress::new(Slot::of(0, "anna@localhost"));
        progress.move_to(PROMPT);
        progress.on_confirmed();
        progress
    }

    fn changed(change: fn(&mut Counters)) -> Counters {
        let mut counters = Counters::default();
        change(&mut counters);
        counters
    }

    #[test]
    fn the_step_depends_on_the_change_the_successor_and_the_output() {
        let whole = |must_wait| Update {
            is_whole: true,
            must_wait,
        };
        let same = Counters::default();
        let sent = changed(|c| c.sent = 1);
        let cases = [
            (same, PROMPT, [Nothing, Nothing]),
            (same, Successor::Prompt(2), [whole(false), whole(true)]),
            (sent, PROMPT, [SEND, WAIT]),
            (sent, Successor::Slow(1), [SEND, SEND]),
            (sent, Successor::Unreached, [Nothing, Nothing]),
            (sent, Successor::Nobody, [Nothing, Nothing]),
            (changed(|c| c.version = 1), PROMPT, [SEND, WAIT]),
            (changed(|c| c.is_inactive = true), PROMPT, [SEND, WAIT]),
            (changed(|c| c.handled = 3), PROMPT, [Nothing, WAIT]),
            (changed(|c| c.handled = 4), PROMPT, [SEND, WAIT]),
            (
                changed(|c| c.acknowledged = 1),
                PROMPT,
                [AcknowledgementOnly; 2],
            ),
        ];
        for (row, (current, successor, expected)) in cases.into_iter().enumerate() {
            let step = |has_output| confirmed().next_step(current, successor, has_output, MAX_LAG);
            assert_eq!([false, true].map(step), expected, "row {row}");
        }
    }

    #[test]
    fn output_waits_after_any_update_but_a_mere_acknowledgement() {
        for (step, sent, expected) in [
            (SEND, changed(|c| c.sent = 1), WAIT),
            (
                AcknowledgementOnly,
                changed(|c| c.acknowledged = 1),
                Nothing,
            ),
            (AcknowledgementOnly, changed(|c| c.handled = 1), WAIT),
            (AcknowledgementOnly, changed(|c| c.version = 1), WAIT),
        ] {
            let mut progress = confirmed();
            progress.on_sent(step, sent);
            assert_eq!(progress.next_step(sent, PROMPT, true, MAX_LAG), expected);
        }
    }
}
