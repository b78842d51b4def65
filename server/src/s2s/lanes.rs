//! Order among what one server sends: each sender's stanzas one after the other, and nobody waits for somebody else's
//! slow request

use std::collections::{BTreeSet, HashMap, VecDeque};

use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::Stanza;
use foldhash::fast::RandomState;
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;

use crate::sessions::mailbox::STANZA_OVERHEAD_BYTES;
use crate::tasks::to_its_end;

/// Handles a stanza.
pub type Handle = dyn Fn(Stanza) -> BoxFuture<'static, ()> + Send + Sync;

/// A stanza with its number.
type Numbered = (u64, Stanza);

/// What was handled: whose lane goes on, its number, and what it cost.
type Handled = (BareJid, u64, usize);

/// See the module's documentation.
pub struct Lanes {
    handle: Box<Handle>,
    /// What waits behind the stanza of the same sender that is under way.
    waiting: HashMap<BareJid, VecDeque<Numbered>, RandomState>,
    under_way: FuturesUnordered<BoxFuture<'static, Handled>>,
    /// Handled, though something before them is not.
    ahead: BTreeSet<u64>,
    /// All up to this number are handled.
    handled: u64,
    /// The last number given.
    last: u64,
    bytes: usize,
}

impl Lanes {
    /// Nothing has come; `handle` handles what does.
    pub fn new(handle: Box<Handle>) -> Lanes {
        Lanes {
            handle,
            waiting: HashMap::default(),
            under_way: FuturesUnordered::new(),
            ahead: BTreeSet::new(),
            handled: 0,
            last: 0,
            bytes: 0,
        }
    }

    /// Takes a stanza, which is handled in its turn.
    pub fn push(&mut self, stanza: Stanza) {
        let Some(sender) = stanza.from().map(Jid::bare) else {
            return self.skip();
        };
        self.last += 1;
        self.bytes += cost(&stanza);
        match self.waiting.get_mut(&sender) {
            Some(lane) => lane.push_back((self.last, stanza)),
            None => {
                self.waiting.insert(sender.clone(), VecDeque::new());
                self.begin(sender, (self.last, stanza));
            }
        }
    }

    /// A stanza that is handled as it comes.
    pub fn skip(&mut self) {
        self.last += 1;
        self.done(self.last);
    }

    /// Each has a task of its own: what others wait for, as a roster, is not kept by who waits for this server's socket.
    fn begin(&mut self, sender: BareJid, (number, stanza): Numbered) {
        let (cost, handled) = (cost(&stanza), to_its_end((self.handle)(stanza)));
        self.under_way.push(Box::pin(async move {
            handled.await;
            (sender, number, cost)
        }));
    }

    /// Goes on until one more is handled; never done where nothing is under way.
    pub async fn next(&mut self) {
        let Some((sender, number, cost)) = self.under_way.next().await else {
            return std::future::pending().await;
        };
        self.bytes -= cost;
        self.done(number);
        let next = self.waiting.get_mut(&sender).and_then(VecDeque::pop_front);
        match next {
            Some(next) => self.begin(sender, next),
            None => drop(self.waiting.remove(&sender)),
        }
    }

    /// Begins nothing more, and waits for what is under way.
    pub async fn end(&mut self) {
        self.waiting.clear();
        while self.under_way.next().await.is_some() {}
    }

    fn done(&mut self, number: u64) {
        self.ahead.insert(number);
        while self.ahead.remove(&(self.handled + 1)) {
            self.handled += 1;
        }
    }

    /// How many were handled without a gap.
    pub fn handled(&self) -> u64 {
        self.handled
    }

    /// How many have come.
    pub fn last(&self) -> u64 {
        self.last
    }

    /// How many are under way at once.
    pub fn busy(&self) -> usize {
        self.under_way.len()
    }

    /// What is under way or waits, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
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

    fn stanza(from: &str, id: &str) -> Stanza {
        let xml = format!("<message id='{id}' from='{from}' to='a@h'/>");
        Stanza::parse_stored(Bytes::from(xml)).expect("well-formed")
    }

    #[tokio::test]
    async fn a_slow_request_holds_up_its_sender_alone() {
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
        for (from, id) in [("a@x/1", "1"), ("a@x/2", "2"), ("b@x/1", "3")] {
            lanes.push(stanza(from, id));
        }
        lanes.skip();
        lanes.next().await;
        assert_eq!((seen.lock().join(" "), lanes.handled()), ("3".into(), 0));
        slow.notify_one();
        lanes.next().await;
        assert_eq!(lanes.handled(), 1);
        lanes.next().await;
        assert_eq!(
            (seen.lock().join(" "), lanes.handled()),
            ("3 1 2".into(), 4)
        );
        assert!(lanes.busy() == 0 && lanes.bytes() == 0);
    }
}
