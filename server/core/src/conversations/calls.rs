//! The outcomes of a chat's calls (XEP-0353).
//!
//! A `Scan` passes its rows to `Calls`, from the newest to the oldest, so the answer to a call comes before its proposal. The
//! library's `withOutcome` applies the same rules to a timeline.

use std::collections::HashMap;

use eider_xmpp::payload::calls::{CallAnswer, CallStep, call_step, proposed_call};
use eider_xmpp::stanza::Stanza;
use serde::{Deserialize, Serialize};

/// The outcome of a call, for both sides. It is part of the stored list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum CallOutcome {
    Answered,
    Declined,
    /// The callee was in another call, and has missed this one.
    Busy,
    Missed,
}

impl CallOutcome {
    pub fn as_str(self) -> &'static str {
        match self {
            CallOutcome::Answered => "answered",
            CallOutcome::Declined => "declined",
            CallOutcome::Busy => "busy",
            CallOutcome::Missed => "missed",
        }
    }
}

/// The steps of one call.
#[derive(Default)]
struct Steps {
    /// The callee's first answer, with its time in microseconds.
    answer: Option<(CallAnswer, i64)>,
    has_ended: bool,
    is_superseded: bool,
}

/// The call that a row proposes. The default is for a row that proposes no call, or a call that may still ring.
#[derive(Default)]
pub(super) struct Call {
    pub outcome: Option<CallOutcome>,
    /// It has given way to a call that crossed it, and is not shown.
    pub is_superseded: bool,
}

impl Call {
    /// Whether the callee has seen the call, so that it is not unread.
    pub fn is_handled(&self) -> bool {
        matches!(
            self.outcome,
            Some(CallOutcome::Answered | CallOutcome::Declined)
        )
    }
}

/// The calls whose proposals have not been reached yet.
#[derive(Default)]
pub(super) struct Calls {
    /// By the call's id, and then by whether the account is the caller. A `<finish/>` does not show who that is.
    steps: HashMap<String, [Steps; 2]>,
}

impl Calls {
    pub fn awaits_proposal(&self) -> bool {
        !self.steps.is_empty()
    }

    /// Remembers a step, or sums up those of a proposal. Only the caller can retract a call, and only the callee answer it.
    pub fn follow(&mut self, stanza: &Stanza, is_own: bool, at: i64) -> Call {
        let (as_caller, as_callee) = (usize::from(is_own), usize::from(!is_own));
        if let Some(id) = proposed_call(stanza) {
            let steps = self.steps.remove(&id).unwrap_or_default();
            return steps[as_caller].sum_up(at);
        }

        if let Some((id, step)) = call_step(stanza) {
            let steps = self.steps.entry(id).or_default();
            match step {
                CallStep::Answer(answer) => steps[as_callee].answer = Some((answer, at)),
                CallStep::RejectedInTieBreak => steps[as_callee].is_superseded = true,
                CallStep::RetractedInTieBreak => steps[as_caller].is_superseded = true,
                CallStep::Retracted => steps[as_caller].has_ended = true,
                CallStep::Finished => {
                    steps[as_caller].has_ended = true;
                    steps[as_callee].has_ended = true;
                }
            }
        }
        Call::default()
    }
}

impl Steps {
    fn sum_up(&self, proposed_at: i64) -> Call {
        let outcome = match self.answer {
            None => self.has_ended.then_some(CallOutcome::Missed),
            Some((CallAnswer::Accepted, _)) => Some(CallOutcome::Answered),
            Some((CallAnswer::Busy, _)) => Some(CallOutcome::Busy),
            Some((answer, at)) if answer.after_ringing(at - proposed_at) == CallAnswer::Busy => {
                Some(CallOutcome::Missed)
            }
            Some(_) => Some(CallOutcome::Declined),
        };
        Call {
            outcome,
            is_superseded: self.is_superseded,
        }
    }
}
