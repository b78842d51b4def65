//! The bounded FIFO queue of everything read from one client (docs/develop/invariants.md, "Order").
//!
//! Items complete in order, and start in order within their lane (`inbox/lanes.rs`). Within a lane only messages overlap: a
//! message may start while earlier ones wait for their commit, so that a burst of messages shares commits.
//!
//! The session (`session/process_inbox.rs`) drives the queue. To *start* a stanza, it takes the entry from `startable`, passes
//! the stanza to the filters or the router, and stores the resulting `State` in the entry. `poll_lanes` reports when its work is
//! done. To *complete* it, the session pops it when it is the oldest item. Only then does stream management count it.
//!
//! A stanza can start several times. If the router lacks data, such as the recipient's account, it returns a future that loads
//! the data and yields `StepOutcome::Reroute`. The stanza is then `Unrouted` again. A filter that allows a stanza yields the
//! same.

mod lanes;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use eider_core::messages::writer::Stored;
use eider_xmpp::ns;
use eider_xmpp::stanza::{Kind, Stanza};
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;

use self::lanes::Lanes;
pub use self::lanes::Scope;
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
    /// A message that waits for a place in its room's queue.
    Queueing(BoxFuture<'static, oneshot::Receiver<Stored>>),
    /// A message that waits for its commit.
    Committing(oneshot::Receiver<Stored>),
    /// An asynchronous handler is running, or the router is waiting for something that it needs to route the stanza.
    Running(BoxFuture<'static, StepOutcome>),
    /// Delivered or answered, which [`Inbox::poll_lanes`] has not reported yet.
    Finished,
    /// It only waits for the items before it, so that stream management can count it.
    Handled,
}

/// How the work on a stanza has ended.
pub enum Completion {
    Handled,
    /// Storing the message failed.
    NotStored,
    /// It is unknown whether the message was stored.
    Unconfirmed,
    /// The stanza must be routed again, because a filter has allowed it, or because the router now has what it was waiting for,
    /// such as the recipient's account.
    Reroute,
    /// The message has entered its room's queue and is now `Committing`, so later messages may start.
    Queued,
}

/// One stanza, or the end of the client's stream.
enum Item {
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
    scope: Scope,
    /// Its lane, or all of them.
    lanes: Lanes,
}

impl Entry {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Completion> {
        match &mut self.state {
            State::Unrouted | State::Held | State::Handled => Poll::Pending,
            State::Finished => Poll::Ready(Completion::Handled),
            State::Queueing(wait) => {
                self.state = State::Committing(ready!(wait.as_mut().poll(cx)));
                Poll::Ready(Completion::Queued)
            }
            // The outer error means that no answer came. Another member may then have stored the message.
            State::Committing(answer) => Pin::new(answer).poll(cx).map(|answer| match answer {
                Ok(Ok(_)) => Completion::Handled,
                Ok(Err(_)) => Completion::NotStored,
                Err(_) => Completion::Unconfirmed,
            }),
            State::Filtering(future) | State::Running(future) => {
                future.as_mut().poll(cx).map(|after| match after {
                    StepOutcome::Done => Completion::Handled,
                    StepOutcome::Reroute => Completion::Reroute,
                })
            }
        }
    }

    /// Whether a hook, an operator's program or an occupant's remote server may be working on the stanza. Each has a timeout.
    fn may_wait_for_others(&self) -> bool {
        match self.state {
            State::Filtering(_) => true,
            State::Running(_) if self.stanza.kind() == Kind::Iq => {
                let has_resource = self.stanza.to().is_some_and(|to| !to.is_bare());
                (self.scope == Scope::Room && has_resource)
                    || self.stanza.has("command", ns::COMMANDS)
            }
            _ => false,
        }
    }

    fn is_handled(&self) -> bool {
        matches!(self.state, State::Handled)
    }
}

fn recipient(stanza: &Stanza) -> &str {
    stanza.to().map_or("", |to| to.bare_str())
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
    pub fn push(&mut self, stanza: Stanza, scope: Scope, counted: bool, read_at: Option<Instant>) {
        self.release();
        self.add(stanza, scope, State::Unrouted, counted, read_at);
    }

    /// Adds a counted stanza that does not start until it is released.
    pub fn push_held(&mut self, stanza: Stanza, scope: Scope) {
        self.add(stanza, scope, State::Held, true, None);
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

    fn add(
        &mut self,
        stanza: Stanza,
        scope: Scope,
        state: State,
        counted: bool,
        read_at: Option<Instant>,
    ) {
        let lanes = match scope {
            Scope::General | Scope::Ping => lanes::GENERAL,
            Scope::Room => lanes::of_room(recipient(&stanza), self.unhandled_for_rooms()),
            Scope::Everything => lanes::ALL,
        };
        self.bytes += stanza.as_bytes().len();
        self.counted += u32::from(counted);
        self.items.push_back(Item::Stanza(Entry {
            stanza,
            state,
            counted,
            is_filtered: false,
            read_at,
            scope,
            lanes,
        }));
    }

    /// The room and the lane of each stanza that a room has yet to handle.
    fn unhandled_for_rooms(&self) -> impl Iterator<Item = (&str, Lanes)> {
        self.items.iter().filter_map(|item| match item {
            Item::Stanza(entry) if entry.scope == Scope::Room && !entry.is_handled() => {
                Some((recipient(&entry.stanza), entry.lanes))
            }
            _ => None,
        })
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

    /// The end of the input, once all stanzas before it have completed.
    pub fn reached_end(&self) -> Option<&SessionEnd> {
        match self.items.front()? {
            Item::End(end) => Some(end),
            Item::Stanza(_) => None,
        }
    }

    /// The oldest stanza, unless it may be waiting for somebody other than the server.
    pub fn waiting_for_server(&self) -> Option<&Stanza> {
        let Item::Stanza(entry) = self.items.front()? else {
            return None;
        };
        (!entry.may_wait_for_others()).then_some(&entry.stanza)
    }

    /// Removes the oldest item, if it is a stanza that has been handled.
    pub fn pop_handled(&mut self) -> Option<Entry> {
        if !matches!(self.items.front()?, Item::Stanza(entry) if entry.is_handled()) {
            return None;
        }
        let Item::Stanza(entry) = self.items.pop_front()? else {
            return None;
        };

        self.bytes -= entry.stanza.as_bytes().len();
        self.counted -= u32::from(entry.counted);
        if self.items.is_empty() {
            // Free the buffer, so that an idle session has none.
            self.items = VecDeque::new();
        }
        Some(entry)
    }

    /// Polls the oldest started stanza of each lane, and returns the first whose work has ended. That stanza is then `Handled`,
    /// `Committing`, or `Unrouted` again.
    pub fn poll_lanes(&mut self, cx: &mut Context<'_>) -> Option<(&Entry, Completion)> {
        let mut polled: Lanes = 0;
        for item in &mut self.items {
            let Item::Stanza(entry) = item else {
                return None;
            };
            let is_started = !matches!(entry.state, State::Unrouted | State::Held | State::Handled);
            if !is_started || polled & entry.lanes != 0 {
                continue;
            }

            polled |= entry.lanes;
            if let Poll::Ready(completion) = entry.poll(cx) {
                match completion {
                    Completion::Reroute => entry.state = State::Unrouted,
                    Completion::Queued => {}
                    _ => entry.state = State::Handled,
                }
                return Some((&*entry, completion));
            }
        }
        None
    }

    /// Polls the oldest stanza that waits for its filter, and returns whether the filter has answered. Nothing behind such a
    /// stanza can start.
    ///
    /// Without this method, a filtered message would have to wait until all earlier messages in its lane were committed, and
    /// could not share their commit.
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

    /// The next stanza that may start. All earlier stanzas in its own lane and in the general lane must be handled. For a
    /// message, it is enough that they are committing.
    ///
    /// The `Turn` is `AfterCommits` if earlier messages are still committing. The router then sends even a message that needs no
    /// storing through the archive writer, so that it does not overtake them.
    pub fn startable(&mut self) -> Option<(&mut Entry, Turn)> {
        let mut unhandled: Lanes = 0;
        let mut committing: Lanes = 0;
        // The lanes in which not even a message may start.
        let mut blocked: Lanes = 0;
        let mut has_room_message = false;

        for item in &mut self.items {
            let Item::Stanza(entry) = item else {
                return None;
            };
            let is_message = entry.stanza.kind() == Kind::Message;
            let awaited = entry.lanes | lanes::GENERAL;
            let in_the_way = if is_message { blocked } else { unhandled };

            match entry.state {
                State::Handled => continue,
                // A ping changes nothing, so others may pass it.
                State::Unrouted if entry.scope == Scope::Ping && has_room_message => continue,
                State::Unrouted if in_the_way & awaited == 0 => {
                    let turn = match committing & awaited {
                        0 => Turn::Now,
                        _ => Turn::AfterCommits,
                    };
                    return Some((entry, turn));
                }
                State::Held | State::Filtering(_) => return None,
                State::Unrouted | State::Queueing(_) | State::Running(_) => blocked |= entry.lanes,
                State::Committing(_) => committing |= entry.lanes,
                State::Finished => {}
            }
            if blocked & lanes::GENERAL != 0 {
                return None;
            }

            unhandled |= entry.lanes;
            has_room_message |= is_message && entry.scope == Scope::Room;
        }
        None
    }
}
