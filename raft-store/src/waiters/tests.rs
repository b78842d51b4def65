//! Tests that each waiter gets the right answer, and that no awaited result is lost.
//!
//! A proposal's id consists of its run's incarnation and a sequence number that starts at 1. `begin(number of writes)` assigns
//! the id and returns a *ticket*, with which the caller waits for the result (`ProposalFate`).
//!
//! Dropping a ticket without reading its result *abandons* the proposal, as a caller does after a timeout. The caller can
//! *resolve* it later: it gets another ticket from `wait_again`, and proposes a no-op with the same id. If the original was
//! applied, the answer is its stored result. Otherwise the no-op uses up the id, so that the original is never applied. `forget`
//! drops a ticket whose proposal will not be resolved.
//!
//! A run's window is limited in results and in writes. A request for a result below its floor is answered with `Stale`. Each
//! proposal carries `lowest_unanswered`, the lowest number that is awaited or may still be resolved, so that the state can drop
//! the results below it. `begin` fails with `Busy` if the new proposal would push an awaited result out of a full window. The
//! results of abandoned proposals have no such protection.

use super::*;
use crate::entry::{Action, Expect, MemberInfo, Op, Proposal, Registration, Write};
use crate::ids::MemberId;
use crate::state::test_random::Random;
use crate::state::test_world::small_limits;
use crate::state::{Answer, Outcome};

fn registered() -> Waiters {
    registered_with(Limits::format_1()).0
}

/// Returns waiters that are registered as incarnation 4, and the state that contains their registration.
fn registered_with(limits: Limits) -> (Waiters, State) {
    let waiters = Waiters::new(BootNonce(3), &limits);
    assert!(matches!(waiters.begin(1), Err(Error::NotReady)));
    let mut state = State::new(limits);
    let request = Registration {
        member: MemberId(1),
        nonce: BootNonce(3),
        latest: None,
        info: MemberInfo::default(),
    };
    let body = EntryBody {
        proposals: Vec::new(),
        command: Some(InternalCommand::Register(request)),
    };
    let applied = state.apply(4, &body).expect("applied");
    waiters.applied(&body, applied);
    assert_eq!(waiters.incarnation(), Some(Incarnation(4)));
    (waiters, state)
}

/// Reports a result for this proposal, as if an entry with it had been applied.
fn answer(waiters: &Waiters, id: ProposalId) {
    let fate = ProposalFate::Known(Outcome::Nop);
    let applied = Applied {
        answers: vec![Answer { id, fate }],
        ..Applied::default()
    };
    waiters.applied(&EntryBody::default(), applied);
}

#[tokio::test]
async fn each_is_answered_once_and_the_lowest_is_known() {
    let waiters = registered();
    let mut first = waiters.begin(1).expect("a ticket");
    let second = waiters.begin(1).expect("a ticket");
    assert_eq!(waiters.lowest_unanswered(), 1);
    let id = first.id;
    let mut other = waiters.wait_again(id).expect("a ticket");
    answer(&waiters, id);
    let nop = Some(Notice::Fate(ProposalFate::Known(Outcome::Nop)));
    assert_eq!(first.fate().await, nop);
    assert_eq!(other.fate().await, nop);
    assert_eq!(waiters.lowest_unanswered(), 2);
    let id = second.id;
    drop(second);
    assert_eq!(
        waiters.lowest_unanswered(),
        2,
        "an abandoned proposal may still be resolved"
    );
    answer(&waiters, id);
    assert_eq!(
        waiters.lowest_unanswered(),
        2,
        "no caller has received the result"
    );
    let mut request = waiters.wait_again(id).expect("a ticket");
    answer(&waiters, id);
    assert!(request.fate().await.is_some());
    assert_eq!(waiters.lowest_unanswered(), 3);
    let mut third = waiters.begin(1).expect("a ticket");
    waiters.close();
    assert_eq!(third.fate().await, None);
    assert!(matches!(waiters.begin(1), Err(Error::Closed)));
}

/// If resolving an abandoned proposal fails for lack of a quorum, its result must be kept for a later attempt.
#[tokio::test]
async fn a_result_is_kept_after_resolving_fails_without_a_quorum() {
    let waiters = registered();
    let abandoned = waiters.begin(1).expect("a ticket");
    let id = abandoned.id;
    drop(abandoned);
    let mut request = waiters.wait_again(id).expect("a ticket");
    // `refuse` reports that the leader has no quorum. That is true of the no-op only: the original may have been applied.
    waiters.refuse(&[id.sequence]);
    assert_eq!(request.fate().await, Some(Notice::NoQuorum));
    drop(request);
    assert_eq!(waiters.lowest_unanswered(), id.sequence);
    // A proposal that no leader ever accepted needs no result.
    let mut unsent = waiters.begin(1).expect("a ticket");
    waiters.refuse(&[unsent.id.sequence]);
    assert_eq!(unsent.fate().await, Some(Notice::NoQuorum));
    unsent.forget();
    let mut retry = waiters.wait_again(id).expect("a ticket");
    answer(&waiters, id);
    assert!(retry.fate().await.is_some());
    // One proposal is resolved and the other forgotten, so the lowest unanswered number is the next unused one.
    assert_eq!(waiters.lowest_unanswered(), id.sequence + 2);
}

/// Entries that a snapshot replaces are never applied here, so their waiters get the results stored in the snapshot.
#[tokio::test]
async fn installing_a_snapshot_delivers_its_stored_results() {
    let (waiters, mut state) = registered_with(Limits::format_1());
    let mut tickets: Vec<_> = (0..4)
        .map(|_| waiters.begin(1).expect("a ticket"))
        .collect();
    // The tickets have the sequence numbers 1 to 4. `apply` applies a no-op without notifying the waiters, and returns the state
    // that a snapshot would then contain.
    let mut apply = |index, sequence, lowest_unanswered, command| {
        let id = ProposalId {
            incarnation: Incarnation(4),
            sequence,
        };
        let proposal = Proposal {
            id,
            lowest_unanswered,
            op: Op::Nop,
        };
        let body = EntryBody {
            proposals: vec![proposal],
            command,
        };
        state.apply(index, &body).expect("in order");
        state.clone()
    };
    let notice = |ticket: &mut Ticket| ticket.receiver.try_recv().ok();
    let nop = Some(Notice::Fate(ProposalFate::Known(Outcome::Nop)));
    waiters.installed(&apply(5, 1, 1, None));
    assert_eq!(notice(&mut tickets[0]), nop);
    assert_eq!(notice(&mut tickets[1]), None);
    // Proposal 3 lets the state drop everything below 3, so the result of proposal 2 can no longer be known.
    waiters.installed(&apply(6, 3, 3, None));
    assert_eq!(
        notice(&mut tickets[1]),
        Some(Notice::Fate(ProposalFate::Stale))
    );
    assert_eq!(notice(&mut tickets[2]), nop);
    assert!(!waiters.is_dead() && notice(&mut tickets[3]).is_none());
    // Declaring the process dead fails its remaining waiter. No ticket has the number 9, whose proposal only fills the entry.
    let dead = Some(InternalCommand::Dead(Incarnation(4)));
    waiters.installed(&apply(7, 9, 3, dead));
    assert!(waiters.is_dead());
    assert_eq!(
        notice(&mut tickets[3]),
        Some(Notice::Fate(ProposalFate::Dead))
    );
}

#[test]
fn waiters_are_limited_in_number_and_sequence_range() {
    let waiters = registered();
    let mut tickets: Vec<_> = (0..PROPOSALS_IN_FLIGHT)
        .map(|_| waiters.begin(1).expect("a ticket"))
        .collect();
    assert!(matches!(waiters.begin(1), Err(Error::Busy)));
    // The window holds as many results as there may be waiters. Dropping the newest ticket makes room for a waiter, but only
    // dropping the oldest makes room in the window.
    drop(tickets.pop());
    assert!(
        matches!(waiters.begin(1), Err(Error::Busy)),
        "the oldest awaited result would leave the window"
    );
    drop(tickets.remove(0));
    assert!(waiters.begin(1).is_ok());
}

#[test]
fn large_batches_reduce_the_number_of_waiters() {
    let waiters = registered();
    let limits = Limits::format_1();
    // This many of the largest batches fill the window's limit on writes.
    let fit = limits.window_writes / limits.batch_writes;
    let mut tickets: Vec<_> = (0..fit)
        .map(|_| waiters.begin(limits.batch_writes).expect("a ticket"))
        .collect();
    assert!(matches!(waiters.begin(1), Err(Error::Busy)));
    // The result of an abandoned proposal may be dropped.
    let first = tickets.remove(0).id;
    assert_eq!(waiters.lowest_unanswered(), first.sequence);
    tickets.push(waiters.begin(1).expect("a ticket"));
    assert_eq!(waiters.lowest_unanswered(), first.sequence + 1);
    // Waiting for a dropped result does not block new proposals. The window has room for one batch less the one write above.
    let _late = waiters.wait_again(first).expect("a ticket");
    assert!(waiters.begin(limits.batch_writes).is_err());
    assert!(waiters.begin(limits.batch_writes - 1).is_ok());
}

/// Simulated callers in one process, whose proposals are lost, repeated, late and in any order.
struct Calls {
    random: Random,
    waiters: Waiters,
    state: State,
    /// Sent, and perhaps applied.
    sent: Vec<Proposal>,
    /// Each ticket, and whether its result must still be in the window.
    waiting: Vec<(Ticket, bool)>,
    abandoned: Vec<ProposalId>,
    /// The index of the entry that applied each sequence number.
    done: BTreeMap<u64, u64>,
    /// How often `begin` was refused, and how many waiters were answered with `Stale` and with a result.
    busy: u32,
    stale: u32,
    known: u32,
}

impl Calls {
    fn new(seed: u64) -> Self {
        let (waiters, state) = registered_with(small_limits());
        Self {
            random: Random::new(seed),
            waiters,
            state,
            sent: Vec::new(),
            waiting: Vec::new(),
            abandoned: Vec::new(),
            done: BTreeMap::new(),
            busy: 0,
            stale: 0,
            known: 0,
        }
    }

    fn send(&mut self, id: ProposalId, op: Op) {
        let lowest = self.waiters.lowest_unanswered();
        self.sent.push(Proposal {
            id,
            lowest_unanswered: lowest.min(id.sequence),
            op,
        });
    }

    fn call(&mut self) {
        let writes = 1 + self.random.below(4) as usize;
        let Ok(ticket) = self.waiters.begin(writes) else {
            self.busy += 1;
            return;
        };
        let write = Write {
            key: ticket.id.sequence.to_be_bytes().to_vec().into(),
            expect: Expect::Any,
            action: Action::Put {
                value: Default::default(),
                owner: None,
            },
        };
        self.send(ticket.id, Op::Batch(vec![write; writes]));
        self.waiting.push((ticket, true));
    }

    fn give_up(&mut self) {
        if !self.waiting.is_empty() {
            let at = self.random.below(self.waiting.len() as u64) as usize;
            self.abandoned.push(self.waiting.swap_remove(at).0.id);
        }
    }

    fn resolve(&mut self) {
        if !self.abandoned.is_empty() {
            let at = self.random.below(self.abandoned.len() as u64) as usize;
            let id = self.abandoned.swap_remove(at);
            // `forecast` predicts the window's floor once all proposals so far are applied. A result below it may be gone.
            let floor = self.waiters.0.inner.lock().forecast.floor();
            let ticket = self.waiters.wait_again(id).expect("a ticket");
            self.send(id, Op::Nop);
            self.waiting.push((ticket, id.sequence >= floor));
        }
    }

    /// Applies a random one of the sent proposals. One time in three it stays in `sent`, to arrive again as a duplicate.
    fn arrive(&mut self) {
        if self.sent.is_empty() {
            return;
        }
        let at = self.random.below(self.sent.len() as u64) as usize;
        let proposals = match self.random.below(3) {
            0 => self.sent[at].clone(),
            _ => self.sent.swap_remove(at),
        };
        let sequence = proposals.id.sequence;
        let body = EntryBody {
            proposals: vec![proposals],
            command: None,
        };
        let index = self.state.applied() + 1;
        let applied = self.state.apply(index, &body).expect("in order");
        // There are events only if keys were written, which neither a no-op nor a recognised duplicate does.
        if !applied.events.is_empty() {
            let before = self.done.insert(sequence, index);
            assert_eq!(before, None, "{sequence} was applied twice");
        }
        let window = self
            .state
            .window(Incarnation(4))
            .expect("the process is live");
        assert!(window.writes() <= small_limits().window_writes);
        // One time in four, the waiters learn of the entry through a snapshot instead.
        match self.random.below(4) {
            0 => self.waiters.installed(&self.state),
            _ => self.waiters.applied(&body, applied),
        }
        self.check_notices();
    }

    fn check_notices(&mut self) {
        for (mut ticket, must_be_kept) in std::mem::take(&mut self.waiting) {
            match ticket.receiver.try_recv() {
                Ok(Notice::Fate(ProposalFate::Known(_))) => self.known += 1,
                Ok(Notice::Fate(ProposalFate::Stale)) => {
                    assert!(
                        !must_be_kept,
                        "the awaited result of {} was dropped",
                        ticket.id
                    );
                    self.stale += 1;
                }
                Ok(other) => panic!("{other:?}"),
                Err(_) => self.waiting.push((ticket, must_be_kept)),
            }
        }
    }
}

#[test]
fn nobody_who_waits_loses_a_result_and_nothing_is_applied_twice() {
    let (mut busy, mut stale, mut known) = (0, 0, 0);
    for seed in 0..40 {
        let mut calls = Calls::new(seed);
        for _ in 0..1000 {
            match calls.random.below(9) {
                0..=2 => calls.call(),
                3 => calls.give_up(),
                4 => calls.resolve(),
                _ => calls.arrive(),
            }
        }
        busy += calls.busy;
        stale += calls.stale;
        known += calls.known;
    }
    // The test proves something only if each of the three outcomes was frequent.
    assert!(
        busy > 1000 && stale > 100 && known > 1000,
        "{busy} {stale} {known}"
    );
}

/// The deadline passes just as the result arrives. The caller drops its ticket unread, so the proposal counts as abandoned.
#[test]
fn an_answer_that_nobody_read_is_kept() {
    let waiters = registered();
    let ticket = waiters.begin(1).expect("a ticket");
    let id = ticket.id;
    answer(&waiters, id);
    drop(ticket);
    assert_eq!(waiters.lowest_unanswered(), id.sequence);
    // `forget` releases a proposal even if its ticket has an unread notice, whether that is a refusal or a result.
    let unsent = waiters.begin(1).expect("a ticket");
    waiters.refuse(&[unsent.id.sequence]);
    unsent.forget();
    let request = waiters.wait_again(id).expect("a ticket");
    answer(&waiters, id);
    request.forget();
    assert_eq!(waiters.lowest_unanswered(), 3);
}
