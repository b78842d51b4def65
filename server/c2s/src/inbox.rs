//! The bounded FIFO queue of everything read from one client (docs/develop/invariants.md, "Order").
//!
//! Items start in order and complete in order. Only messages overlap: a message may start while earlier ones wait for their
//! commit, so that a burst of messages shares commits.
//!
//! The session (`session/process_inbox.rs`) drives the queue. To *start* a stanza, it takes the entry from `startable`, passes
//! the stanza to the filters or the router, and stores the resulting `State` in the entry. To *complete* one, it polls the `head`
//! until its work is done, and then pops it. Only then does the stanza count as handled for stream management.
//!
//! A stanza can start several times. If the router lacks data, such as the recipient's account, it returns a future that loads
//! the data and yields `StepOutcome::Reroute`. The stanza is then `Unrouted` again. A filter that allows a stanza yields the
//! same.

use std::collections::VecDeque;
use std::task::{Context, Poll};
use std::time::Instant;

use eider_core::messages::writer::Stored;
use eider_xmpp::stanza::{Kind, Stanza};
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;

use crate::router::{StepOutcome, Turn};
use crate::session::SessionEnd;

/// The processing state of a stanza.
pub enum State {
    /// It waits to be routed, for the first time or again.
    Unrouted,
    /// A receipt or read marker that waits up to 80 ms, to share a commit with those of other sessions ([`crate::ticks`]). Any
    /// other item that is added releases it, so the held stanzas are always at the end of the queue.
    Held,
    /// It waits for a filter (a hook that can refuse stanzas), and is then routed or finished.
    Filtering(BoxFuture<'static, StepOutcome>),
    /// A message that waits for its commit.
    Committing(oneshot::Receiver<Stored>),
    /// An asynchronous handler is running, or the router is waiting for something that it needs to route the stanza.
    Running(BoxFuture<'static, StepOutcome>),
    /// Delivered or answered, but not counted as handled yet.
    Finished,
}

/// One stanza, or the end of the client's stream.
pub enum Item {
    Stanza(Entry),
    /// The end of the input: the closing tag, or a lost connection.
    End(SessionEnd),
}

/// One stanza in the FIFO.
pub struct Entry {
    /// The stanza as it was read.
    pub stanza: Stanza,
    pub state: State,
    /// Whether stream management counts it: it was read after `<enable/>` (XEP-0198 §4).
    pub counted: bool,
    /// Whether the filters have seen it. A stanza can be routed several times, but is filtered once.
    pub is_filtered: bool,
    /// When it was read, if it is in the sample for the metric `stanza_seconds`.
    pub read_at: Option<Instant>,
}

/// The stanzas that a session has read from its client and not finished handling, in order.
#[derive(Default)]
pub struct Inbox {
    items: VecDeque<Item>,
    /// The total size of the queued stanzas.
    bytes: usize,
    counted: u32,
}

impl Inbox {
    /// Adds a stanza at the end, and releases the held ones before it.
    pub fn push(&mut self, stanza: Stanza, counted: bool, read_at: Option<Instant>) {
        self.release();
        self.add(stanza, State::Unrouted, counted, read_at);
    }

    /// Adds a counted stanza that does not start until it is released.
    pub fn push_held(&mut self, stanza: Stanza) {
        self.add(stanza, State::Held, true, None);
    }

    /// Lets the held stanzas start.
    pub fn release(&mut self) {
        for item in self.items.iter_mut().rev() {
            match item {
                Item::Stanza(entry) if matches!(entry.state, State::Held) => {
                    entry.state = State::Unrouted;
                }
                _ => return,
            }
        }
    }

    fn add(&mut self, stanza: Stanza, state: State, counted: bool, read_at: Option<Instant>) {
        self.bytes += stanza.as_bytes().len();
        self.counted += u32::from(counted);
        self.items.push_back(Item::Stanza(Entry {
            stanza,
            state,
            counted,
            is_filtered: false,
            read_at,
        }));
    }

    /// The number of queued stanzas that stream management will count.
    pub fn counted(&self) -> u32 {
        self.counted
    }

    /// Marks the end of the input.
    pub fn push_end(&mut self, end: SessionEnd) {
        self.release();
        self.items.push_back(Item::End(end));
    }

    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Whether a limit is reached, so that the session must stop reading.
    pub fn is_full(&self, stanzas: usize, bytes: usize) -> bool {
        self.items.len() >= stanzas || self.bytes >= bytes
    }

    /// The oldest item, which must complete next.
    pub fn head(&mut self) -> Option<&mut Item> {
        self.items.front_mut()
    }

    /// Removes the oldest item.
    pub fn pop(&mut self) -> Option<Item> {
        let item = self.items.pop_front();
        if let Some(Item::Stanza(entry)) = &item {
            self.bytes -= entry.stanza.as_bytes().len();
            self.counted -= u32::from(entry.counted);
        }
        if self.items.is_empty() {
            // Free the buffer, so that an idle session has none.
            self.items = VecDeque::new();
        }
        item
    }

    /// Polls the stanza that waits for its filter, and returns whether the filter has answered. There is at most one such stanza,
    /// because nothing behind it can start.
    ///
    /// The session otherwise polls only the head. Without this method, a filtered message would have to wait until all earlier
    /// messages were committed, and could not share their commit.
    pub fn poll_filter(&mut self, cx: &mut Context<'_>) -> bool {
        for item in &mut self.items {
            if let Item::Stanza(entry) = item
                && let State::Filtering(filter) = &mut entry.state
            {
                entry.state = match filter.as_mut().poll(cx) {
                    Poll::Pending => return false,
                    Poll::Ready(StepOutcome::Reroute) => State::Unrouted,
                    Poll::Ready(StepOutcome::Done) => State::Finished,
                };
                return true;
            }
        }
        false
    }

    /// The next stanza that may start: the oldest item, or a message that follows only committing or finished items.
    ///
    /// The `Turn` is `AfterCommits` if earlier messages are still committing. The router then sends even a message that needs no
    /// storing through the archive writer, so that it does not overtake them.
    pub fn startable(&mut self) -> Option<(&mut Entry, Turn)> {
        let (mut first, mut turn) = (true, Turn::Now);
        for item in &mut self.items {
            let Item::Stanza(entry) = item else {
                return None;
            };
            match entry.state {
                State::Unrouted => {
                    let may_start = first || entry.stanza.kind() == Kind::Message;
                    return may_start.then_some((entry, turn));
                }
                State::Held | State::Filtering(_) | State::Running(_) => return None,
                State::Committing(_) => turn = Turn::AfterCommits,
                State::Finished => {}
            }
            first = false;
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The kinds of the stanzas that start, in order, when two messages are held and then `event` happens.
    fn started_after(event: impl FnOnce(&mut Inbox)) -> Vec<Kind> {
        let mut inbox = Inbox::default();
        inbox.push_held(Stanza::empty(Kind::Message));
        inbox.push_held(Stanza::empty(Kind::Message));
        event(&mut inbox);
        let mut started = Vec::new();
        while let Some((entry, _)) = inbox.startable() {
            started.push(entry.stanza.kind());
            inbox.pop();
        }
        started
    }

    #[test]
    fn held_stanzas_start_as_soon_as_anything_else_follows() {
        let both = [Kind::Message, Kind::Message];
        assert_eq!(started_after(|_| ()), []);
        assert_eq!(started_after(Inbox::release), both);
        assert_eq!(
            started_after(|inbox| inbox.push_end(SessionEnd::Closed)),
            both
        );
        let with_iq = started_after(|inbox| inbox.push(Stanza::empty(Kind::Iq), true, None));
        assert_eq!(with_iq, [Kind::Message, Kind::Message, Kind::Iq]);
    }
}
