//! Lets a stream follow its session after a crash of its home, if the client's socket is on another member.
//!
//! The home ends each write with a *mark*: its counts of stanzas, and a position in the input before which all is handled. The
//! member with the socket keeps the last mark and the input after that position, and sends both to the next home. That home has
//! restored the session from its mirror. It treats the stream like a resumption in which the client has received `Mark::sent`
//! stanzas and resends the rest of its input, except that the client is not involved.

use bytes::Bytes;
use eider_base::byte_stream::{InputPosition, Mark};
use eider_net::stream::client_stream::ClientStream;
use eider_net::stream::{Continuation, MovedSession};
use eider_storage::Timestamp;
use eider_xmpp::element::Element;
use eider_xmpp::framing::Frame;
use eider_xmpp::ns;

use super::frames::looks_like_stanza;
use super::resume::refuse;
use super::{Progress, Session};

impl Session {
    /// Notes how much of the input is handled. Returns the latest position before which all is, if one is known.
    pub(super) fn note_handled_input(&mut self) -> Option<InputPosition> {
        let in_inbox = (!self.inbox.is_empty()).then(|| self.inbox.counted());
        let handled = self.sm.as_ref()?.handled;
        self.stream.as_mut()?.note_handled(handled, in_inbox)
    }

    /// Ends the pending output with a mark. Returns false if the stream cannot follow the session, and so gets none.
    pub(super) fn mark_output(&mut self) -> bool {
        let is_forwarded = (self.stream.as_ref()).is_some_and(|stream| stream.can_give_back());
        if !is_forwarded || self.mirrored.is_none() {
            return false;
        }
        let Some(input) = self.note_handled_input() else {
            return false;
        };
        let (Some(stream), Some(sm)) = (self.stream.as_mut(), self.sm.as_deref()) else {
            return false;
        };
        let Some(id) = &sm.id else { return false };

        let mark = Mark {
            sent: sm.sent,
            handled: sm.handled,
            input,
            is_inactive: self.client_state.is_inactive(),
            owes_answer: self.acks.has_delayed_answer() || self.acks.has_due_answers(),
        };
        stream.mark_output(id, mark);
        true
    }

    /// Attaches a stream whose home has failed. If anything is in doubt, the stream is closed instead, and the session goes on
    /// waiting for its client.
    pub(super) fn take_followed(
        &mut self,
        mut stream: ClientStream,
        moved: MovedSession,
    ) -> Progress {
        let continuation = moved.after_failure();
        let owes_answer = continuation.is_some_and(|continuation| continuation.owes_answer);
        let handled = continuation.and_then(|known| self.repeated_stanzas(known));
        let Some(nonzas) = handled.and_then(|count| skip_stanzas(&mut stream, count)) else {
            refuse(stream, None);
            return Progress::Some;
        };
        if !self.take_carried(stream, moved) {
            return Progress::Some;
        }

        self.parts.metrics.streams_followed.inc();
        if owes_answer {
            self.send_acknowledgement();
        }
        for nonza in nonzas {
            if let Progress::End(end) = self.on_nonza(nonza) {
                return Progress::End(end);
            }
        }
        Progress::Some
    }

    /// Whether a carried stream is ahead of the copy from which the session was restored. That can happen even in a planned move,
    /// if the old home fails before its successor has the last copy.
    pub(super) fn is_behind(&self, moved: &MovedSession) -> bool {
        let counts = self.sm.as_deref().zip(moved.continuation.as_deref());
        self.has_passed_copy(moved.sent)
            || counts
                .is_some_and(|(sm, known)| sm.handled.wrapping_sub(known.handled).cast_signed() < 0)
    }

    /// The number of stanzas at the start of a stream's input that the session has handled already. `None` if the stream cannot
    /// continue: its client has resumed on another stream, or has missed stanzas.
    fn repeated_stanzas(&self, continuation: &Continuation) -> Option<u32> {
        let sm = self.sm.as_ref()?;
        if sm.resumed_at != Timestamp(0) || self.handle.mailbox.gap().is_some() {
            return None;
        }
        Some(sm.handled.wrapping_sub(continuation.input_stanzas))
    }
}

/// Takes this many stanzas from the buffered input, and returns the other elements that were between them. `None` if there are
/// fewer.
fn skip_stanzas(stream: &mut ClientStream, mut count: u32) -> Option<Vec<Bytes>> {
    let mut nonzas = Vec::new();
    while count > 0 {
        let Ok(Some(Frame::Stanza(element))) = stream.next_frame() else {
            return None;
        };
        if is_nonza(&element) {
            nonzas.push(element);
        } else {
            count -= 1;
        }
    }
    Some(nonzas)
}

/// For an element that a session has accepted. It accepts only stanzas and the elements of these two extensions.
fn is_nonza(element: &Bytes) -> bool {
    !looks_like_stanza(element)
        && Element::parse(element).is_ok_and(|element| [ns::SM, ns::CSI].contains(&element.ns()))
}
