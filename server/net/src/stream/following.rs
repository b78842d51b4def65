//! The bookkeeping that lets a stream follow its session, if its home fails and its socket is on another member.
//!
//! The next home treats such a stream like a resumption for which the client need not reconnect. It must therefore check the
//! login again, and know which of the repeated input has been handled.

use eider_base::byte_stream::InputPosition;
use eider_storage::{LoginRecord, Storage};
use serde::{Deserialize, Serialize};

use super::device_password::has_device_password;
use super::{KnownClient, is_same_password};

/// The credentials with which a stream has logged in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoginProof {
    /// The fingerprint of the account's password.
    pub(super) fingerprint: i64,
    pub(super) client: Option<KnownClient>,
    pub(super) device_password: Option<i64>,
}

impl LoginProof {
    /// Whether the same login would still succeed. False if the database fails.
    pub async fn is_valid(&self, account: &LoginRecord, storage: &dyn Storage) -> bool {
        let has_device = (self.device_password).is_none_or(|id| has_device_password(account, id));
        if account.disabled || !has_device || !is_same_password(account, self.fingerprint) {
            return false;
        }
        let Some(client) = &self.client else {
            return true;
        };
        let current = storage.client_get(account.id, &client.id).await;
        matches!(current, Ok(Some(current)) if current.first_seen.0 == client.first_seen)
    }
}

/// The part of a moving stream's state that lets it continue after a failure of its next home, or of its last one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Continuation {
    pub login: LoginProof,
    /// The most stanzas that have been reported to the client as handled.
    pub handled: u32,
    /// The number of stanzas before the input that travels with the stream.
    pub input_stanzas: u32,
    /// Whether an earlier `<r/>` of the client has not been answered.
    pub owes_answer: bool,
    /// Whether the home has failed. It may then have handled a part of that input.
    pub is_after_failure: bool,
}

/// The state that a session's stream keeps for its marks.
#[derive(Debug)]
pub(super) struct Following {
    pub login: LoginProof,
    /// Whether the stream has come from another home of its session.
    pub is_carried: bool,
    /// Whether the member with the socket has the resumption id.
    pub is_named: bool,
    /// The bytes of input so far, including those that came with the stream.
    pub received: u64,
    pub progress: InputProgress,
}

/// Finds a position before which all input has been handled, even if the inbox never becomes empty.
#[derive(Debug, Default)]
pub(super) struct InputProgress {
    handled: Option<InputPosition>,
    /// A later position, whose stanzas were still in the inbox.
    next: Option<InputPosition>,
}

impl InputProgress {
    /// Notes that the input has been framed up to `offset`. `in_inbox` is `None` if the inbox is empty, and otherwise the number
    /// of its stanzas that stream management will count.
    pub fn advance(&mut self, offset: u64, handled: u32, in_inbox: Option<u32>) {
        let stanzas = handled.wrapping_add(in_inbox.unwrap_or(0));
        let framed = InputPosition { offset, stanzas };
        if in_inbox.is_none() {
            (self.handled, self.next) = (Some(framed), None);
            return;
        }
        // Until the inbox has been empty once, it may hold stanzas from before `<enable/>`, which no count covers.
        if self.handled.is_none() {
            return;
        }

        let is_reached =
            |next: &mut InputPosition| handled.wrapping_sub(next.stanzas).cast_signed() >= 0;
        if let Some(reached) = self.next.take_if(is_reached) {
            self.handled = Some(reached);
        }
        self.next.get_or_insert(framed);
    }

    pub fn handled(&self) -> Option<InputPosition> {
        self.handled
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The handled offset after each step, which is `(offset, handled, in_inbox)`.
    fn offsets<const N: usize>(steps: [(u64, u32, Option<u32>); N]) -> [Option<u64>; N] {
        let mut progress = InputProgress::default();
        steps.map(|(offset, handled, in_inbox)| {
            progress.advance(offset, handled, in_inbox);
            progress.handled().map(|position| position.offset)
        })
    }

    #[test]
    fn the_position_advances_while_the_inbox_stays_busy_and_the_count_wraps() {
        let steps = [
            (10, u32::MAX, None),
            (30, u32::MAX, Some(2)),
            (40, 0, Some(2)),
            (50, 1, Some(2)),
            (50, 3, None),
        ];
        assert_eq!(offsets(steps), [10, 10, 10, 30, 50].map(Some));
    }

    #[test]
    fn stanzas_from_before_stream_management_must_be_handled_first() {
        let steps = [(10, 0, Some(0)), (20, 0, Some(1)), (20, 1, None)];
        assert_eq!(offsets(steps), [None, None, Some(20)]);
    }
}
