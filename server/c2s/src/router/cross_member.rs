//! Forwards stanzas to their addressee's home, and handles them there.
//!
//! There are three pairs of functions. The first of each runs at the sender's home, and the second at the addressee's.
//! `send_to_home` and `receive` carry messages for accounts and remote servers, `send_to_room_home` and `receive_for_room` carry
//! messages for rooms, and `ask_remote_home` and `answer_remote_session` carry requests. The second function replies through a
//! `Receipt`. Dropping a receipt unanswered reports a failure, and the stanza then counts as unconfirmed.
//!
//! A message of the first kind is stored in two steps: first the *recipient's side* at the recipient's home, and then the
//! *sender's side* (the sender's archive row and carbons) at the sender's. A failure can come between the two, and the client
//! then resends a message that only the recipient has. The sender's home therefore attaches a `PossibleResend` to a message that
//! may be a resend, and the recipient's home compares it with the messages that it has stored.

use std::sync::Arc;

use eider_base::errors::unconfirmed;
use eider_base::slots::{Run, Slot};
use eider_base::tasks;
use eider_core::destination::Destination;
use eider_core::messages::cross_member::{own_side, sender_copy, store_sender_side};
use eider_core::messages::message::{Message, RemoteDelivery};
use eider_core::messages::pipeline::{Next, Sides};
use eider_core::peers::messages::{PossibleResend, SenderCopy};
use eider_core::peers::{Receipt, Verdict, messages};
use eider_core::sessions::SessionHandle;
use eider_core::sessions::resends::arrival_key;
use eider_core::sessions::resends::federation::{Seen, is_precaution};
use eider_core::sessions::resumable::{Lineage, Resumable};
use eider_muc::Queued;
use eider_storage::{AccountId, Timestamp};
use eider_xmpp::stanza::{Kind, MessageType, Stanza, error_reply};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{Router, Step, StepOutcome, Turn, answer, refuse};

/// A message that a client resends is assumed to have been first sent at most this long before its session started.
const RESEND_WINDOW_SECONDS: u64 = 7_200;
/// The tolerated difference between the clocks of two members.
const SKEW_SECONDS: u64 = 60;

/// The sessions that the sender's client failed to resume. A resend mark lists each as the digest of its JID and its start time.
fn lineage(resend_mark: &PossibleResend) -> Lineage {
    let session = |&(jid, since): &(u64, i64)| Resumable {
        jid,
        since: Timestamp(since),
    };
    resend_mark.failed.iter().map(session).collect()
}

impl Router {
    /// Returns a `PossibleResend` if the client may have sent this message before. The recipient's home must check for a
    /// duplicate itself: the recipient's side is committed first, so it can exist although the sender's archive has nothing.
    ///
    /// `since` is the earliest time at which the original can have been sent. That is the start of the oldest session that the
    /// client failed to resume, or, if none is known, the start of the resend window.
    fn resend_mark(&self, from: &SessionHandle, sender_side: &Message) -> Option<PossibleResend> {
        let failed = self.resend_suspects(from, sender_side)?;
        let began = Timestamp::from_system(from.since).minus_seconds(RESEND_WINDOW_SECONDS);
        let since = failed.iter().map(|session| session.since).min();
        Some(PossibleResend {
            by: from.key,
            since: since.unwrap_or(began).minus_seconds(SKEW_SECONDS).0,
            failed: failed.iter().map(|s| (s.jid, s.since.0)).collect(),
        })
    }

    /// Whether the recipient's side of a message may be stored without the sender's, because the two had different homes when
    /// it was first sent. Such a message takes the cross-member path again, even if they now share a home.
    pub(super) fn may_be_partly_stored(
        &self,
        from: &SessionHandle,
        stanza: &Stanza,
        to: Destination<'_>,
    ) -> bool {
        let is_suspect = || {
            let mut watch = from.resends.lock();
            watch.forget_if_over(Instant::now());
            watch.suspects(stanza).is_some()
        };
        let has_recipient_side = matches!(to, Destination::Account(_) | Destination::Remote);
        self.sessions.peers.is_member() && has_recipient_side && is_suspect()
    }

    /// The account whose stored data would show that this message is a duplicate. `None` if nothing is stored for the message.
    ///
    /// Normally that is the recipient, who owns the message's row. A message for a remote server goes into the outbox instead,
    /// and the recipient's side has no archive row to compare with later. This function therefore adds a *resend key* to it: a
    /// fingerprint of the message, which is stored under the sender's account. It then returns that account.
    async fn duplicate_check_account(&self, message: &mut Message) -> Option<AccountId> {
        if message
            .outward
            .and_then(RemoteDelivery::outbox_seq)
            .is_none()
        {
            return message.rows.first().map(|row| row.owner);
        }
        let sender = self.cache.load(&message.from.bare()).await.ok()??;
        message.resend_key =
            arrival_key(sender.id, &message.stanza, eider_base::clock::timestamp());
        Some(sender.id)
    }

    /// Whether the origin-id shows that the recipient, `owner`, does not have this message yet. The home of a remote domain
    /// cannot tell, because `owner` is then the sender, whose messages other members store too.
    fn has_new_origin_id(
        &self,
        message: &Message,
        owner: AccountId,
        run: Run,
        resend_mark: &PossibleResend,
    ) -> bool {
        if message.outward.is_some() || !is_precaution(resend_mark) {
            return false;
        }
        // A session that has moved to another member counts as a new one.
        let session = resend_mark.by ^ run;
        let since = Timestamp(resend_mark.since);
        let ids = self.writer.origin_ids();
        ids.is_new_since(
            owner,
            message.to.bare_str(),
            &message.stanza,
            session,
            since,
        )
    }

    /// Sends a message to its recipient's home. The sender's side is stored once the recipient's is accepted.
    pub(super) fn send_to_home(
        &self,
        from: &Arc<SessionHandle>,
        stanza: &Stanza,
        slot: Slot,
        sender_side: Message,
        turn: Turn,
    ) -> Step {
        if let Some(step) = self.check_duplicate(from, stanza, &sender_side) {
            return step;
        }
        let request = messages::Message {
            stanza: sender_side.stanza.clone(),
            weight: from.weight(),
            is_behind: turn == Turn::AfterCommits,
            resend_mark: self.resend_mark(from, &sender_side),
        };
        let (done, handled) = oneshot::channel();
        let (writer, from) = (self.writer.weak(), from.clone());
        let on_reply = move |reply| match (reply, writer.upgrade()) {
            (Some(Verdict::Accepted), Some(writer)) => {
                store_sender_side(&writer, sender_side, from.weight(), done)
            }
            (Some(Verdict::Refused(reply)), _) => {
                answer(&from, reply);
                let _ = done.send(Ok(None));
            }
            // Dropping `done` unanswered tells the sender that the message may have arrived.
            _ => drop(done),
        };
        self.sessions.peers.send(slot, &request, on_reply);
        Step::Committing(handled)
    }

    /// Handles the recipient's side of a message from another member, whose process is `run`: applies the recipient's rules,
    /// drops a duplicate, and stores or delivers the message. Returns when the sender's next message may start.
    ///
    /// `weight` is the sender's priority at the archive writer: under overload, messages with a higher weight are stored first.
    /// `is_behind` is set if the sender's earlier messages still wait for their commit. The message then goes through the writer
    /// even if nothing is stored, so that it does not overtake them.
    pub async fn receive(
        &self,
        stanza: Stanza,
        weight: u32,
        is_behind: bool,
        run: Run,
        resend_mark: Option<PossibleResend>,
        receipt: Receipt<Verdict>,
    ) {
        let Some((from, to)) = stanza.from().zip(stanza.to()) else {
            return;
        };
        // The duplicate detection for messages from remote servers also serves those from other members.
        let resend_marks = &self.resends.federation;
        // `tell` records whether this sender's message came with a resend mark. Even without one, it may be a duplicate: a failed
        // member's last messages can arrive after its successor has sent them again.
        let may_be_duplicate = resend_marks.tell(from, run, resend_mark.as_ref());
        let mut message = match self.post.staged(&stanza, to, Sides::Recipient).await {
            Ok(Next::Deliver(message) | Next::Commit(message)) => message,
            Ok(Next::End(reply)) => return receipt.answer(Verdict::Refused(reply)),
            // Without an answer to `receipt`, the sender is told that the message is unconfirmed.
            Ok(_) | Err(_) => return,
        };
        let owner = self.duplicate_check_account(&mut message).await;
        if let Some(owner) = owner.filter(|_| may_be_duplicate) {
            // The check compares the message with cached fingerprints of this sender's earlier messages. It yields `Again` for a
            // duplicate, and `Unknown` if they are not cached. `true` tells it that the message will be stored if it is new.
            let run_check =
                || resend_marks.with_duplicate_check(&message.stanza, owner, true, |check| check);
            let (mut check, max_in_flight) = (
                run_check(),
                self.config.borrow().limits.stanzas_in_progress_max(),
            );
            if check == Seen::Unknown
                && let Some(resend_mark) = &resend_mark
                && self.has_new_origin_id(&message, owner, run, resend_mark)
            {
                check = Seen::New;
            }
            // Fill the cache from the database. The original may still be queued in the writer, so `settled` is awaited before
            // `read` runs. If only messages in transit between two members can be duplicates, about `max_in_flight` are read.
            while check == Seen::Unknown {
                let read = Box::pin(resend_marks.load(from, to, owner, max_in_flight));
                if !self.writer.settled().await || read.await.is_err() {
                    return;
                }
                check = run_check();
            }
            if check == Seen::Again {
                self.metrics.resends_recognised.inc();
                return receipt.answer(Verdict::Accepted);
            }
        }
        if let Some(error) = self.offline_limit_error(&message) {
            return receipt.answer(Verdict::Refused(error_reply(&message.stanza, &error)));
        }
        let needs_writer = message.needs_commit() || is_behind;
        if !needs_writer && self.post.is_private_in_local_room(&message) {
            return receipt.answer(match self.delivery.deliver_private(&message) {
                Ok(()) => Verdict::Accepted,
                Err(error) => Verdict::Refused(error_reply(&message.stanza, &error)),
            });
        }

        // The sender's home gets `Accepted` once the message is stored or delivered.
        message.receipt = Some(receipt.accepting());
        if needs_writer {
            drop(self.writer.submit(message, weight));
        } else {
            self.delivery.deliver(&message, &[]);
        }
    }

    /// Sends a message to its room's home. Unlike in `send_to_home`, that member also stores the sender's side of a private
    /// message, for which it gets `kept`.
    pub(super) fn send_to_room_home(
        &self,
        from: &Arc<SessionHandle>,
        slot: Slot,
        sender_side: &Message,
    ) -> Step {
        let is_groupchat = sender_side.stanza.message_type() == MessageType::Groupchat;
        let resend_mark = is_groupchat
            .then(|| self.resend_mark(from, sender_side))
            .flatten();
        let who = self.sessions.describe(from);
        let request = messages::RoomMessage {
            who,
            stanza: sender_side.stanza.clone(),
            kept: sender_copy(sender_side),
            resend_mark,
        };
        let (done, handled) = oneshot::channel();
        self.sessions.peers.send(slot, &request, move |reply| {
            if reply.is_some() {
                let _ = done.send(Ok(None));
            }
        });
        Step::Committing(handled)
    }

    /// Passes a message from a session on another member to a room on this one. `kept` says whether the sender archives a private
    /// message and gets carbons of it. `receipt` is answered only once the room has handled the message.
    pub async fn receive_for_room(
        &self,
        from: &Arc<SessionHandle>,
        stanza: Stanza,
        kept: SenderCopy,
        resend_mark: Option<PossibleResend>,
        receipt: Receipt,
    ) {
        let is_groupchat = stanza.message_type() == MessageType::Groupchat;
        let failed = resend_mark
            .filter(|_| is_groupchat)
            .map(|resend_mark| lineage(&resend_mark));
        // `own_side` rebuilds the sender's side of the message. `failed` lets the room recognise a resend.
        let Some(message) = own_side(stanza, kept) else {
            return;
        };
        let stored = match self.rooms.message(from, message, failed) {
            Queued::Now(stored) => stored,
            Queued::Later(wait) => wait.await,
        };
        tasks::spawn(async move {
            if let Ok(Ok(_)) = stored.await {
                receipt.done();
            }
        });
    }

    /// Forwards an IQ, or a message for a pubsub service, to its addressee's home, and waits until it is handled.
    pub(super) fn ask_remote_home(
        &self,
        from: &Arc<SessionHandle>,
        stanza: &Stanza,
        slot: Slot,
    ) -> Step {
        let request = messages::SessionStanza {
            who: self.sessions.describe(from),
            stanza: stanza.clone(),
        };
        let answer = self.sessions.peers.ask(slot, &request);
        let (from, stanza) = (from.clone(), stanza.clone());
        Step::Run(Box::pin(async move {
            if answer.get().await.is_none() {
                refuse(&from, &stanza, &unconfirmed());
            }
            StepOutcome::Done
        }))
    }

    /// Handles a request from a session on another member. It runs concurrently, because the session sends no other request
    /// to this addressee until this one is answered.
    pub fn answer_remote_session(
        self: &Arc<Self>,
        from: Arc<SessionHandle>,
        stanza: Stanza,
        receipt: Receipt,
    ) {
        let (this, is_read) = (self.clone(), stanza.type_attr().as_deref() == Some("get"));
        // `mark_accepted` tells the other member that the reply will follow, so that its queue for this slot stops waiting. It
        // returns a guard that keeps the addressee's slot on this member. A change holds the guard until it is complete. A read
        // drops it at once, so that a slow client cannot keep the slot from moving.
        let accepted = receipt.mark_accepted();
        let slot_guard = (!is_read).then_some(accepted);
        let to = stanza.to().cloned().unwrap_or_else(|| from.bare.to_jid());
        // A request to a full JID is only forwarded, so it changes nothing on the server.
        let is_change = !is_read && to.resource().is_none();
        // A session can be replaced while its change is unanswered. The ticket makes the account's next change to the same
        // addressee wait for that one, so that they are applied in order.
        let ticket = is_change.then(|| self.write_order.ticket(from.bare.as_str(), to.as_str()));
        tasks::spawn(async move {
            if let Some(ticket) = &ticket {
                ticket.wait().await;
            }
            let config = this.config.borrow().clone();
            let destination = Destination::of(&config, &to);
            let route = || match stanza.kind() {
                Kind::Iq => this.iq(&config, &from, &to, destination, &stanza),
                _ => this.to_pubsub(&from, &stanza),
            };
            // `Reroute` means that the step has only loaded missing data, and the stanza must be routed again.
            while let Step::Run(run) = route()
                && run.await == StepOutcome::Reroute
            {}
            receipt.done();
            drop(slot_guard);
        });
    }
}
