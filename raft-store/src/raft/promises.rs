//! Tracks each peer's promises: its highest vote, and the highest committed entry that it has acknowledged. A run that reports
//! less in its hello message has lost data, or was started from an old copy of its disk.
//!
//! openraft would simply refill such a log (`progress/entry/mod.rs:150`), although a majority may have depended on the lost
//! entries. Instead the member is barred: all traffic with it is blocked, and it can return only as a new member. At first only
//! the member that detected the loss knows of the bar. Once the run is dead, the leader removes the member permanently.
//!
//! A single hello may be a delayed one from an earlier run, so only a repeated one bars a member. A run that has passed the check
//! is not checked again, because its hellos and responses may be reordered.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::ids::{BootNonce, MemberId};
use crate::link::Hello;
use crate::log::Vote;

/// The highest vote and committed entry that each peer has acknowledged, used to detect a peer that lost data.
#[derive(Default)]
pub(super) struct Promises(Mutex<BTreeMap<MemberId, Promise>>);

#[derive(Default)]
struct Promise {
    /// The term and candidate of the highest vote that the peer has reported.
    vote: (u64, u64),
    /// The index after the last committed entry that it has acknowledged.
    committed_next: u64,
    /// The peer's last run that passed the check. A run cannot lose data while it is running.
    good: Option<BootNonce>,
    /// A run that has failed the check once.
    bad: Option<BootNonce>,
}

/// The result of checking a hello.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Good,
    /// The hello shows less than was promised. It may be a delayed hello from an earlier run, so it must be repeated.
    Again,
    /// The same run failed the check twice.
    Reverted,
}

impl Promises {
    /// Records that `member` has durably stored this vote or a higher one.
    pub(super) fn record_vote(&self, member: MemberId, vote: Vote) {
        let mut promises = self.0.lock();
        let promise = promises.entry(member).or_default();
        promise.vote = promise.vote.max((vote.term, vote.node));
    }

    /// Records that `member` has durably stored the committed entries below `committed_next`.
    pub(super) fn acknowledged(&self, member: MemberId, committed_next: u64) {
        let mut promises = self.0.lock();
        let promise = promises.entry(member).or_default();
        promise.committed_next = promise.committed_next.max(committed_next);
    }

    /// Checks a hello against the votes and entries that its sender has acknowledged before.
    pub(super) fn check_hello(&self, hello: &Hello) -> Verdict {
        let mut promises = self.0.lock();
        let promise = promises.entry(hello.member).or_default();
        let vote = hello.vote.map_or((0, 0), |vote| (vote.term, vote.node));
        let next = hello.last.map_or(0, |last| last.index + 1);
        let judged = promise.good == Some(hello.nonce);
        if judged || (vote >= promise.vote && next >= promise.committed_next) {
            promise.good = Some(hello.nonce);
            promise.vote = promise.vote.max(vote);
            return Verdict::Good;
        }
        if promise.bad.replace(hello.nonce) == Some(hello.nonce) {
            Verdict::Reverted
        } else {
            Verdict::Again
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::LogId;

    const PEER: MemberId = MemberId(2);

    fn hello(nonce: u64, vote: (u64, u64), last: Option<u64>) -> Hello {
        let (term, node) = vote;
        Hello {
            cluster: None,
            member: PEER,
            nonce: BootNonce(nonce),
            formats: (1, 1),
            vote: Some(Vote {
                term,
                node,
                committed: false,
            }),
            last: last.map(|index| LogId {
                term: 1,
                node: 1,
                index,
            }),
            addresses: Vec::new(),
        }
    }

    #[test]
    fn a_run_with_less_than_was_promised_is_found_at_its_second_hello() {
        let promises = Promises::default();
        let check_hello = |nonce, vote, last| promises.check_hello(&hello(nonce, vote, last));
        assert_eq!(check_hello(1, (0, 0), None), Verdict::Good);
        promises.acknowledged(PEER, 8);
        let vote = Vote {
            term: 3,
            node: 1,
            committed: true,
        };
        promises.record_vote(PEER, vote);
        // A delayed hello from the same run.
        assert_eq!(check_hello(1, (0, 0), None), Verdict::Good);
        assert_eq!(
            check_hello(2, (3, 1), Some(7)),
            Verdict::Good,
            "nothing was lost"
        );
        assert_eq!(check_hello(3, (3, 1), Some(6)), Verdict::Again);
        assert_eq!(
            check_hello(2, (3, 1), Some(9)),
            Verdict::Good,
            "another run"
        );
        assert_eq!(check_hello(3, (3, 1), Some(6)), Verdict::Reverted);
        assert_eq!(
            check_hello(4, (2, 9), Some(20)),
            Verdict::Again,
            "its vote is too old"
        );
        assert_eq!(check_hello(4, (2, 9), Some(20)), Verdict::Reverted);
        assert_eq!(check_hello(5, (4, 2), Some(7)), Verdict::Good);
        assert_eq!(
            check_hello(6, (3, 1), Some(7)),
            Verdict::Again,
            "a hello's vote counts"
        );
    }
}
