//! XEP-0353: Jingle Message Initiation. The server only reads it, for the conversation list and push notifications.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use crate::ns;
use crate::stanza::Stanza;

/// The reaction of one of the callee's devices to a call. The names are stored in the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum CallAnswer {
    /// The user has taken the call, or another one that crossed it (§4.1).
    Accepted,
    /// The user has declined the call.
    Declined,
    /// The device has refused the call without asking the user, who has therefore missed it.
    Busy,
    /// A rejection without a reason. It counts as declined, unless [`CallAnswer::after_ringing`] says otherwise.
    Unexplained,
}

/// Conversations rejects a call by itself after 30 seconds.
const UNANSWERED_MICROS: i64 = 29_000_000;

impl CallAnswer {
    /// The meaning of an answer that has come this many microseconds after the proposal.
    pub fn after_ringing(self, micros: i64) -> CallAnswer {
        if self == CallAnswer::Unexplained && micros >= UNANSWERED_MICROS {
            CallAnswer::Busy
        } else {
            self
        }
    }
}

/// The id of the call that a message proposes (§3.1).
pub fn proposed_call(stanza: &Stanza) -> Option<String> {
    let propose = stanza.find("propose", ns::JINGLE_MESSAGE)?;
    propose.attr("id").map(Cow::into_owned)
}

/// The id of the call that a message answers, and the answer (§3.4, §3.5).
pub fn answered_call(stanza: &Stanza) -> Option<(String, CallAnswer)> {
    let proceed = stanza.child("proceed", ns::JINGLE_MESSAGE);
    let proceeds = proceed.is_some();
    let element = proceed.or_else(|| stanza.child("reject", ns::JINGLE_MESSAGE))?;
    if stanza.is_error() {
        return None;
    }

    let answer = if proceeds || element.has("tie-break", ns::JINGLE_MESSAGE) {
        CallAnswer::Accepted
    } else if stanza.has("automatic", ns::EIDER_CONVERSATIONS) {
        CallAnswer::Busy
    } else if element.children().any(|child| child.name() == "reason") {
        CallAnswer::Declined
    } else {
        CallAnswer::Unexplained
    };
    Some((element.attr("id")?.to_owned(), answer))
}

/// A message that follows the proposal of a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallStep {
    Answer(CallAnswer),
    /// The callee has refused the call in favour of one that crossed it (§4.1).
    RejectedInTieBreak,
    /// The caller has withdrawn it for the same reason.
    RetractedInTieBreak,
    Retracted,
    Finished,
}

/// The id of the call that a message answers or ends, and how it does that.
pub fn call_step(stanza: &Stanza) -> Option<(String, CallStep)> {
    let mut children = stanza.children();
    let child = children.find(|child| child.ns == ns::JINGLE_MESSAGE)?;
    let is_tie_break = child.element().has("tie-break", ns::JINGLE_MESSAGE);
    let step = match child.name {
        "reject" if is_tie_break => CallStep::RejectedInTieBreak,
        "retract" if is_tie_break => CallStep::RetractedInTieBreak,
        "retract" => CallStep::Retracted,
        "finish" => CallStep::Finished,
        _ => CallStep::Answer(answered_call(stanza)?.1),
    };
    Some((child.attr("id")?.into_owned(), step))
}
