//! RFC 6120 §10.1: keeps the stanzas of one incoming stream in order where the order matters.
//!
//! A stanza waits for earlier ones from the same sender, and for earlier ones that concern the same account or room. Unrelated
//! stanzas are handled concurrently, so that they share commits and one slow request does not delay other users. Each bare JID
//! has a lane. Stanzas are numbered in the order of arrival.

use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap, VecDeque};

use eider_base::tasks::run_to_completion;
use eider_core::sessions::mailbox::STANZA_OVERHEAD_BYTES;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::payload::privilege;
use eider_xmpp::stanza::{IqType, Kind, Stanza};
use foldhash::fast::RandomState;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::task::coop::consume_budget;

/// Handles a stanza.
pub type Handle = dyn Fn(Stanza) -> BoxFuture<'static, ()> + Send + Sync;

/// The lanes of a stanza: its sender's, and that of the account or room that it concerns.
type Keys = [Option<BareJid>; 2];

/// A stanza that was handled: its lanes, its number, and its cost, which is the size that it added to `Lanes::bytes`.
type Handled = (Keys, u64, usize);

/// The stanzas of one stream that are not handled yet.
pub struct Lanes {
    handle: Box<Handle>,
    /// For each busy lane, the numbers of the stanzas that wait behind its first one.
    lanes: HashMap<BareJid, VecDeque<u64>, RandomState>,
    /// Stanzas that have not begun, each with the number of lanes in which it is not the first.
    waiting: HashMap<u64, (Stanza, Keys, u8), RandomState>,
    in_progress: FuturesUnordered<BoxFuture<'static, Handled>>,
    /// The numbers of stanzas that were handled before an earlier one.
    handled_early: BTreeSet<u64>,
    /// All up to this number are handled.
    handled: u64,
    /// The number of the newest stanza.
    received: u64,
    bytes: usize,
}

impl Lanes {
    /// Creates empty lanes that pass each stanza to `handle`.
    pub fn new(handle: Box<Handle>) -> Lanes {
        Lanes {
            handle,
            lanes: HashMap::default(),
            waiting: HashMap::default(),
            in_progress: FuturesUnordered::new(),
            handled_early: BTreeSet::new(),
            handled: 0,
            received: 0,
            bytes: 0,
        }
    }

    /// Takes a stanza, which is handled in its turn.
    pub fn push(&mut self, stanza: Stanza) {
        let Some(sender) = stanza.from().map(Jid::bare) else {
            return self.count_as_handled();
        };
        let concerned = concerned(&stanza).filter(|concerned| *concerned != sender);
        let (keys, cost) = ([Some(sender), concerned], cost(&stanza));
        let is_busy = |key: &BareJid| self.lanes.contains_key(key);
        if keys.iter().flatten().any(is_busy) {
            let blocked_lanes = self.enqueue(&keys, cost);
            self.waiting
                .insert(self.received, (stanza, keys, blocked_lanes));
            return;
        }
        let mut work = (self.handle)(stanza);
        // Most stanzas that are not stored wait for nothing, and need neither lanes nor a task. Tokio's budget limits how many
        // are handled like this before the recipients' sessions can run.
        if consume_budget().now_or_never().is_some() && (&mut work).now_or_never().is_some() {
            return self.count_as_handled();
        }
        self.enqueue(&keys, cost);
        self.spawn(work, (keys, self.received, cost));
    }

    /// Numbers the next stanza and adds it to its lanes. Returns the number of lanes in which it is not the first.
    fn enqueue(&mut self, keys: &Keys, cost: usize) -> u8 {
        self.received += 1;
        self.bytes += cost;
        let mut blocked_lanes = 0;
        for key in keys.iter().flatten() {
            match self.lanes.entry(key.clone()) {
                Entry::Vacant(free) => drop(free.insert(VecDeque::new())),
                Entry::Occupied(mut lane) => {
                    lane.get_mut().push_back(self.received);
                    blocked_lanes += 1;
                }
            }
        }
        blocked_lanes
    }

    /// Counts a stanza that needs no more handling.
    pub fn count_as_handled(&mut self) {
        self.received += 1;
        self.mark_handled(self.received);
    }

    /// Runs a stanza in a task of its own, so that it makes progress even while the stream is not polling the lanes. It may hold
    /// something that others need, such as a roster, and must not keep that while the stream waits for its socket.
    fn spawn(&mut self, work: BoxFuture<'static, ()>, handled: Handled) {
        let task = run_to_completion(work).map(move |()| handled);
        self.in_progress.push(Box::pin(task));
    }

    /// Waits until one more stanza is handled. Never completes if none is in progress.
    pub async fn next(&mut self) {
        let Some((keys, number, cost)) = self.in_progress.next().await else {
            return std::future::pending().await;
        };
        self.bytes -= cost;
        self.mark_handled(number);
        for key in keys.iter().flatten() {
            match self.lanes.get_mut(key).and_then(VecDeque::pop_front) {
                Some(next) => self.advance(next),
                None => drop(self.lanes.remove(key)),
            }
        }
    }

    /// Records that a waiting stanza has become the first in one of its lanes, and starts it once it is the first in all.
    fn advance(&mut self, number: u64) {
        if let Entry::Occupied(mut waiting) = self.waiting.entry(number) {
            let (_, _, blocked_lanes) = waiting.get_mut();
            *blocked_lanes -= 1;
            if *blocked_lanes == 0 {
                let (stanza, keys, _) = waiting.remove();
                let handled = (keys, number, cost(&stanza));
                self.spawn((self.handle)(stanza), handled);
            }
        }
    }

    /// Removes the stanzas that have not begun, and returns them in order. Only [`Lanes::end`] may follow.
    pub fn take_waiting(&mut self) -> Vec<Stanza> {
        let mut waiting: Vec<_> = self.waiting.drain().collect();
        waiting.sort_unstable_by_key(|(number, _)| *number);
        let stanzas = waiting.into_iter().map(|(_, (stanza, _, _))| stanza);
        stanzas.collect()
    }

    /// Drops the waiting stanzas, and waits for those in progress.
    pub async fn end(&mut self) {
        self.lanes.clear();
        self.waiting.clear();
        while self.in_progress.next().await.is_some() {}
    }

    fn mark_handled(&mut self, number: u64) {
        if number != self.handled + 1 {
            self.handled_early.insert(number);
            return;
        }
        self.handled = number;
        while self.handled_early.remove(&(self.handled + 1)) {
            self.handled += 1;
        }
    }

    /// The number up to which all stanzas are handled.
    pub fn handled(&self) -> u64 {
        self.handled
    }

    /// The number of stanzas received.
    pub fn received(&self) -> u64 {
        self.received
    }

    /// The number of stanzas in progress.
    pub fn in_progress(&self) -> usize {
        self.in_progress.len()
    }

    /// The size of the stanzas that are in progress or waiting.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

/// The account or room that a stanza goes to, or that a component sends it for (XEP-0356). Requests that only read have none. Nor
/// have answers, because an earlier stanza may be waiting for them.
fn concerned(stanza: &Stanza) -> Option<BareJid> {
    let to = stanza.to()?;
    match stanza.kind() {
        Kind::Iq if stanza.iq_type() != Ok(IqType::Set) => None,
        _ if to.localpart().is_some() => Some(to.bare()),
        Kind::Message => privilege::message(stanza)?.from().map(Jid::bare),
        Kind::Iq | Kind::Presence => None,
    }
}

fn cost(stanza: &Stanza) -> usize {
    stanza.as_bytes().len() + STANZA_OVERHEAD_BYTES
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use parking_lot::Mutex;
    use tokio::sync::Notify;

    use super::*;

    fn stanza(from: &str, to: &str, id: &str) -> Stanza {
        let xml = format!("<message id='{id}' from='{from}' to='{to}'/>");
        Stanza::parse_stored(Bytes::from(xml)).expect("well-formed")
    }

    #[tokio::test]
    async fn a_slow_stanza_holds_up_its_sender_and_its_recipient_alone() {
        let (slow, seen) = (Arc::new(Notify::new()), Arc::new(Mutex::new(Vec::new())));
        let handle = {
            let (slow, seen) = (slow.clone(), seen.clone());
            move |stanza: Stanza| -> BoxFuture<'static, ()> {
                let (slow, seen) = (slow.clone(), seen.clone());
                Box::pin(async move {
                    let id = stanza.id().expect("it has one").into_owned();
                    if id == "1" {
                        slow.notified().await;
                    }
                    seen.lock().push(id);
                })
            }
        };
        let mut lanes = Lanes::new(Box::new(handle));
        for (from, to, id) in [
            ("a@x/1", "a@h", "1"),
            ("a@x/2", "b@h", "2"),
            ("b@x/1", "c@h", "3"),
            ("c@x/1", "b@h", "4"),
        ] {
            lanes.push(stanza(from, to, id));
        }
        lanes.count_as_handled();
        assert_eq!((seen.lock().join(" "), lanes.handled()), ("3".into(), 0));
        slow.notify_one();
        lanes.next().await;
        assert_eq!(lanes.handled(), 1);
        lanes.next().await;
        lanes.next().await;
        assert_eq!(
            (seen.lock().join(" "), lanes.handled()),
            ("3 1 2 4".into(), 5)
        );
        assert!(lanes.in_progress() == 0 && lanes.bytes() == 0 && lanes.lanes.is_empty());
    }

    #[tokio::test]
    async fn a_flood_is_not_handled_without_yielding() {
        let mut lanes = Lanes::new(Box::new(|_: Stanza| async {}.boxed()));
        for _ in 0..1000 {
            lanes.push(stanza("a@x/1", "a@h", "1"));
        }
        assert!((1..1000).contains(&lanes.handled()), "{}", lanes.handled());
        while lanes.in_progress() > 0 {
            lanes.next().await;
        }
        assert_eq!((lanes.handled(), lanes.bytes()), (1000, 0));
    }
}
