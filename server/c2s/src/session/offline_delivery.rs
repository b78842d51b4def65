//! Delivers offline messages before any live ones. A catch-up reads them from storage in pages, as fast as the client takes
//! them.
//!
//! The account's ledger tracks in memory which sessions *hold* each debt, that is, have the message in their queues. A catch-up
//! *claims* each message in the ledger before it sends it. The claim fails if the debt is paid or a connected session holds it,
//! so the message is not delivered again.
//!
//! Some names use "hold" in other senses, unrelated to the ledger. `send_or_hold` sends a stanza, or delays it while the client
//! says that it is inactive (XEP-0352). `held_since` is when a stanza began to be delayed, and `hold_for_fetch` delays a page.
//! `held_bytes` is the size of the output that the client has not read or acknowledged yet.
//!
//! Live stanzas that must not overtake the owed messages wait in `behind_catch_up`. They are merged with the pages by position,
//! and the remaining ones are sent when the catch-up ends.
//!
//! A catch-up also delivers the live messages for which the session's mailbox had no room. Such a message is *left* in storage,
//! and a `Queued::Owed` marks its place among the live stanzas. To keep the order, the mailbox then leaves later messages in
//! storage too. The session calls `begin_owed_read` before it reads each page, and `finish_owed_read` after the last one. If no
//! message was left between those two calls, the mailbox queues messages normally again. Otherwise the session reads on.

use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

use eider_base::retry;
use eider_core::messages::refusals::Reason;
use eider_core::sessions::control::Control;
use eider_core::sessions::ledger::Holders;
use eider_core::sessions::mailbox::{Delivery, Origin, Queued};
use eider_core::sessions::{Entry, SessionHandle};
use eider_muc::Follow;
use eider_storage::Position;
use tokio::time::Instant;

use super::{Progress, Session};
use crate::catch_up::{CatchUp, Owed, Page};

/// The delay before owed messages are read again after a storage error.
const RETRY_AFTER: Duration = Duration::from_secs(2);

impl Session {
    /// Starts a catch-up if the resource has just become available with a non-negative priority. Also starts or stops the
    /// delivery of events from the rooms to which the account is subscribed. Called after each of the client's presences, and
    /// before each message to it.
    pub(super) fn after_presence(&mut self) {
        if self.handle.takes_messages() {
            if !self.was_taking_messages {
                self.was_taking_messages = true;
                // A catch-up that is still running lacks the messages from the time in which the resource was unavailable.
                self.restart_catch_up();
                // A Bind 2 client first gets time to fetch the messages from the archive itself (`fetch.rs`).
                self.await_fetch();
                self.parts
                    .router
                    .rooms()
                    .follow(&self.handle, Follow::Available);
            }
        } else if std::mem::take(&mut self.was_taking_messages) {
            self.parts.router.rooms().unfollow(&self.handle);
        }
    }

    /// Starts to read owed messages from the beginning, unless that is in progress. Returns whether a catch-up is running.
    pub(super) fn start_catch_up(&mut self) -> bool {
        if self.catch_up.is_none() && self.account().is_some() && self.handle.takes_messages() {
            // How often the ledger has overflowed and forgotten debts. If that happens again meanwhile, the catch-up is repeated.
            let drops = |entry: Option<&mut Entry>| entry.map_or(0, |entry| entry.ledger.drops());
            self.catch_up = Some(Box::new(CatchUp {
                drops: self.parts.sessions.with(self.handle.bare.as_str(), drops),
                ..CatchUp::default()
            }));
        }
        self.catch_up.is_some()
    }

    /// Starts a catch-up, or makes the running one start over when it ends. That one may already have passed messages that must
    /// now be delivered, such as those that an ended session held.
    pub(super) fn restart_catch_up(&mut self) {
        match self.catch_up.as_mut() {
            Some(catch_up) => catch_up.must_restart = true,
            None => drop(self.start_catch_up()),
        }
    }

    /// Queues a live stanza that must not overtake the owed messages.
    pub(super) fn queue_behind_catch_up(&mut self, mut delivery: Delivery) {
        delivery.held_since = Some(eider_base::clock::timestamp());
        if self.stream.is_some() || self.catch_up.as_deref().is_none_or(CatchUp::has_begun) {
            return self.behind_catch_up.push_back(Queued::Stanza(delivery));
        }
        // The session is disconnected, and its catch-up has not begun. It reads nothing until its client returns, which can take
        // long. Meanwhile `behind_catch_up` is not copied to the cluster member that would take the session over after a failure
        // (its mirror). So the stanza is kept out of that queue if possible.
        //
        // `has_unserved` returns true if some debt has no holder that its closure accepts, or if the ledger may not know every
        // debt. Here the closure accepts any holder, even a disconnected one: this session is disconnected too, so its own copy
        // would not reach a client any sooner.
        let read_ledger = |entry: Option<&mut Entry>| {
            let ledger = &entry?.ledger;
            Some((
                ledger.has_left(self.handle.key),
                ledger.has_unserved(|_| true),
            ))
        };
        let ledger_state = self
            .parts
            .sessions
            .with(self.handle.bare.as_str(), read_ledger);
        let is_left = |queued: &Queued| matches!(queued, Queued::Owed(_));
        // The pair is (whether messages were left in storage for this session, whether some debt may have no holder).
        match (ledger_state, delivery.debt) {
            // Earlier messages already wait in storage for this session, so this one can be read from there after them.
            (Some((true, _)), Some(debt)) if self.leave_in_storage(&delivery) => {
                self.on_left_in_storage(debt.0)
            }
            // Every owed message already has a holder, and neither the ledger nor a marker says that one was left for this
            // session. The catch-up is therefore cancelled, and nothing has to wait for it. No message is lost, because the need
            // for a catch-up is checked again when a client resumes (`set_waiting`) and when a holder's session ends.
            (Some((false, false)), _) if !self.behind_catch_up.iter().any(is_left) => {
                self.catch_up = None;
                self.deadlines.on_catch_up_ended();
                self.send_all_behind_catch_up();
                self.send_or_hold(delivery);
            }
            _ => self.behind_catch_up.push_back(Queued::Stanza(delivery)),
        }
    }

    fn send_all_behind_catch_up(&mut self) {
        let behind = std::mem::take(&mut self.behind_catch_up);
        for delivery in behind.into_iter().filter_map(Queued::into_stanza) {
            self.send_or_hold(delivery);
        }
    }

    /// Records in the ledger that this session will read a message from storage later, so that it stays owed until then. Returns
    /// false if the stanza is not an unpaid message that was sent directly to the account, or if too many are left already.
    pub(super) fn leave_in_storage(&self, delivery: &Delivery) -> bool {
        let debt = delivery.debt.filter(|_| delivery.origin == Origin::Direct);
        let leave = |entry: Option<&mut Entry>| Some(entry?.ledger.leave(debt?, self.handle.key));
        self.parts.sessions.with(self.handle.bare.as_str(), leave) == Some(true)
    }

    /// Records since and until when the session waits for its client, in seconds; both are 0 when it is connected.
    ///
    /// That can change who should deliver the owed messages. If some may be held by no connected session, the account's *reader*
    /// is told to catch up. The reader is chosen among the available sessions with a non-negative priority: a connected one if
    /// possible, and then the one with the highest priority. The command is sent under the account's lock, so that later messages
    /// cannot overtake the owed ones.
    pub(super) fn set_waiting(&self, since: u64, until: u64) {
        let about = &self.handle.about;
        self.parts
            .sessions
            .with(self.handle.bare.as_str(), |entry| {
                about.waits_since.store(since, Ordering::Relaxed);
                about.waits_until.store(until, Ordering::Relaxed);
                // `reader()` also decides whether a catch-up is needed. It returns `None` if the ledger knows all debts, and each
                // is acknowledged or held by a connected session. If the reader itself is disconnected, any holder is enough.
                let reader = entry.and_then(|entry| entry.reader());
                // A catch-up that has begun must restart: debts that it skipped because others held them may now have only
                // disconnected holders. The command is needless only if this session is the reader and has not begun.
                let reads_already = |reader: &SessionHandle| {
                    let catch_up = self.catch_up.as_ref();
                    reader.key == self.handle.key
                        && catch_up.is_some_and(|state| !state.has_begun())
                };
                // A disconnected reader cannot read pages, so it gets no command. This function runs again when it resumes.
                if let Some(reader) = reader
                    && reader.has_stream()
                    && !reads_already(&reader)
                {
                    let _ = reader.mailbox.control(Control::CatchUp);
                }
            });
    }

    /// Starts a catch-up for the message at `position`, which did not fit into the mailbox, and marks its place among live stanzas.
    pub(super) fn on_left_in_storage(&mut self, position: i64) {
        if !self.start_catch_up() {
            // This resource does not take its account's messages, so the message stays owed to the account. An empty read makes
            // the mailbox queue new messages normally again.
            self.handle.mailbox.begin_owed_read();
            self.handle.mailbox.finish_owed_read();
        } else if !matches!(self.behind_catch_up.back(), Some(Queued::Owed(_))) {
            self.behind_catch_up.push_back(Queued::Owed(position));
        }
    }

    /// Takes the next step of a catch-up: finishes the current read, delivers its page, or starts to read the next page.
    pub(super) fn poll_catch_up(&mut self, cx: &mut Context<'_>) -> Progress {
        if self.catch_up.is_none() {
            return Progress::None;
        }
        let Some(owner) = self.account() else {
            return Progress::None;
        };
        let has_room = self.has_room_for_page();
        let awaits_retry = self.deadlines.is_catch_up_delayed(Instant::now);
        let Some(catch_up) = self.catch_up.as_mut() else {
            return Progress::None;
        };
        // Always poll a read in progress, even if the client is stalled, because it holds one of the few database connections.
        if let Some(reading) = catch_up.reading.as_mut() {
            let Poll::Ready(page) = reading.as_mut().poll(cx) else {
                return Progress::None;
            };
            catch_up.reading = None;
            // The page is delivered in the next round of the session's loop, which polls the mailbox first. Live stanzas that
            // were queued before the page's newest message was committed are then handled before the page.
            catch_up.page = Some(page);
            return Progress::Some;
        }
        if awaits_retry || !has_room {
            return Progress::None;
        }
        if let Some(page) = catch_up.page.take() {
            // The page waits while a Bind 2 client may still fetch its messages from the archive.
            return match self.hold_for_fetch(page) {
                Some(page) => self.on_page(page),
                None => Progress::None,
            };
        }
        let bare = self.handle.bare.as_str().to_owned();
        self.handle.mailbox.begin_owed_read();
        catch_up.reading = Some(self.parts.catch_up.page(owner, bare, catch_up.cursor));
        Progress::Some
    }

    /// Whether the next page may be read: the client is connected and reading, and less than half of the queue limit is in use.
    fn has_room_for_page(&self) -> bool {
        self.stream.is_some()
            && !self.is_congested()
            && self.held_bytes() < self.limits.queue_bytes / 2
    }

    fn on_page(&mut self, page: Page) -> Progress {
        match page {
            Ok(page) => {
                // `up_to` can lie beyond the last owed message, so that other rows, such as sent messages, are not read again.
                if let Some(catch_up) = self.catch_up.as_mut() {
                    catch_up.cursor = page.up_to;
                }
                self.deliver_owed(page.messages);
                if page.is_last {
                    self.after_last_page();
                }
            }
            Err(error) => {
                retry::report_if_permanent("read offline messages", &error);
                tracing::warn!(jid = %self.handle.full, %error, "cannot read offline messages, retrying");
                let at = Instant::now() + RETRY_AFTER;
                self.deadlines.delay_catch_up(at);
                self.wake_at(at);
            }
        }
        Progress::Some
    }

    /// Delivers a page of owed messages, except those that are paid, held by a connected session, expired (XEP-0079) or denied by
    /// a privacy list. Copies of room messages that have since been retracted or deleted (*withdrawn*) are skipped too.
    ///
    /// A session's *active* privacy list (XEP-0016) applies only to that session, and replaces the account's *default* list.
    fn deliver_owed(&mut self, mut owed: Vec<Owed>) {
        let (has_active_list, mut has_denied) = (self.handle.active_list().is_some(), false);
        let claimed: Vec<Owed> = self
            .parts
            .sessions
            .with(self.handle.bare.as_str(), |entry| {
                let Some(entry) = entry else {
                    return Vec::new();
                };
                // A message that the active list denies is recorded as a debt without holders, so another session can get it.
                let is_denied = |message: &mut Owed| {
                    has_active_list && self.handle.denies_message(&message.stanza)
                };
                for denied in owed.extract_if(.., is_denied) {
                    entry.ledger.add(Position(denied.position), Holders::new());
                    has_denied = true;
                }
                owed.into_iter()
                    .filter(|owed| entry.claim(Position(owed.position), self.handle.key))
                    .collect()
            });
        if let Some(catch_up) = self.catch_up.as_mut() {
            catch_up.has_denied |= has_denied;
        }
        let (expired, claimed): (Vec<Owed>, Vec<Owed>) = claimed.into_iter().partition(|owed| {
            owed.is_withdrawn
                || self.parts.catch_up.has_expired(&owed.stanza, &self.handle)
                || (!has_active_list && self.handle.denies_message(&owed.stanza))
        });
        // Withdrawn and expired messages, and those that the default list now denies, are paid without being delivered.
        self.pay(expired.iter().map(|owed| owed.position));
        expired.iter().for_each(|owed| self.record_discarded(owed));
        self.drain_mailbox();
        // The client has already been sent these messages as results of its archive queries, so they are not sent again. Its
        // acknowledgement of those results pays them.
        let fetched = self.fetched();
        for owed in claimed {
            self.send_waiting_before(owed.position);
            if fetched.contains(&owed.position) {
                continue;
            }
            let debt = Some(Position(owed.position));
            self.send_or_hold(Delivery {
                debt,
                ..Delivery::direct(owed.stanza)
            });
        }
        self.request_acknowledgement();
    }

    /// Records that a message was paid without being delivered, which its row does not show.
    fn record_discarded(&self, owed: &Owed) {
        let why = Reason::Recipient(
            "it had expired, was withdrawn, or was denied by a privacy list when the recipient came online",
        );
        if let Some(from) = owed.stanza.from() {
            let refusals = &self.parts.accounts.refusals;
            refusals.record(from.bare_str(), &owed.stanza, None, why);
        }
    }

    /// Moves stanzas that arrived before the page was claimed from the mailbox to `behind_catch_up`. In the mailbox, they could
    /// not be ordered against the owed messages.
    fn drain_mailbox(&mut self) {
        for queued in self.handle.mailbox.take_stanzas() {
            match queued {
                Queued::Stanza(delivery) => self.deliver(delivery),
                Queued::Owed(position) => self.on_left_in_storage(position),
            }
        }
    }

    /// Sends the waiting live stanzas that are known to precede the owed message at `position`. A page can contain messages that
    /// were committed after those stanzas arrived. The queue is sent up to its last entry that is either a message with a lower
    /// position, or a marker for messages that were left in storage at or before `position`.
    fn send_waiting_before(&mut self, position: i64) {
        let is_before = |queued: &Queued| match queued {
            Queued::Owed(left) => *left <= position,
            Queued::Stanza(delivery) => delivery.debt.is_some_and(|debt| debt.0 < position),
        };
        let Some(last) = self.behind_catch_up.iter().rposition(is_before) else {
            return;
        };
        let before: Vec<Queued> = self.behind_catch_up.drain(..=last).collect();
        for delivery in before.into_iter().filter_map(Queued::into_stanza) {
            self.send_or_hold(delivery);
        }
    }

    /// Called after the last page. Ends the catch-up, unless more messages were left in storage meanwhile.
    fn after_last_page(&mut self) {
        self.drain_mailbox();
        if self.handle.mailbox.finish_owed_read() {
            self.finish_catch_up();
        }
    }

    /// Ends the catch-up and sends the live stanzas that waited for it. If more debts may have appeared, those are read first.
    fn finish_catch_up(&mut self) {
        let Some(catch_up) = self.catch_up.take() else {
            return;
        };
        self.deadlines.on_catch_up_ended();
        // `caught_up` tells the ledger that it now knows every debt. It returns false if the ledger overflowed during this
        // catch-up and forgot some. If all offline messages are already acknowledged, `take_paid_backlog` returns the paid
        // positions, which `write_paid` stores.
        let record_progress = |entry: Option<&mut Entry>| match entry.map(|entry| &mut entry.ledger)
        {
            Some(ledger) => {
                let is_complete = ledger.caught_up(Position(catch_up.cursor), catch_up.drops);
                (is_complete, ledger.take_paid_backlog())
            }
            None => (true, None),
        };
        let (is_complete, paid) = self
            .parts
            .sessions
            .with(self.handle.bare.as_str(), record_progress);
        self.write_paid(paid);
        if catch_up.must_restart && self.start_catch_up() {
            return;
        }
        self.send_all_behind_catch_up();
        self.request_acknowledgement();
        // The debts that the ledger forgot must be read again. That can take many passes, so the live stanzas were sent first. If
        // the active privacy list denied messages, there is no further pass: they stay owed, and could overflow the ledger each
        // time.
        if !is_complete && !catch_up.has_denied {
            self.start_catch_up();
        }
    }
}
