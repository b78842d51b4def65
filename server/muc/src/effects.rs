//! Carries out the effects that a room's state machine returns.
//!
//! The state machine does no I/O: `apply` gives it an event, and it answers with effects, such as stanzas to send and changes to
//! store. The room's `Task` carries them out in order. An effect can lead to another event, whose effects join the end of the
//! queue.
//!
//! The task works on one job at a time, for example a stanza from a client. `done` reports the job's outcome to its sender;
//! `Ok(None)` means handled, without an archive position. An effect that finishes the job in the background takes `done` with it,
//! so that the sender waits for that work while the room goes on.
//!
//! A client's *read position* says how far it has received the room's broadcasts, so that it can catch up from there.

use std::collections::VecDeque;
use std::time::Duration;

use eider_core::messages::writer::Stored;
use eider_core::sessions::step::Step;
use eider_xep::archive::Senders;
use eider_xmpp::payload::hints;
use eider_xmpp::stanza::Kind;
use tokio::sync::oneshot;

use crate::delivery;
use crate::moderation::Redaction;
use crate::room::{Effect, Effects, Event, Frame, Incoming};
use crate::task::{RoomState, Task};

impl Task {
    /// Carries out effects, and those that they produce. An effect that completes later takes `done` and notifies it then.
    pub(crate) async fn run_all_effects(
        &mut self,
        mut out: Effects,
        done: &mut Option<oneshot::Sender<Stored>>,
    ) {
        // The effects of earlier presences in the same batch come first.
        if let Some(gathered) = self.gathered.as_mut().filter(|_| !out.0.is_empty()) {
            out.0.splice(..0, gathered.effects.drain(..));
        }
        self.store_announced(&out, &VecDeque::new()).await;
        let mut queue = VecDeque::from(out.0);
        self.list_occupants();
        while let Some(effect) = queue.pop_front() {
            // Any effect can change the number of occupants, which `list_occupants` updates for room searches.
            let more = self.run_one_effect(effect, &mut queue, done).await;
            self.list_occupants();
            if !more.0.is_empty() {
                self.store_announced(&more, &queue).await;
                queue.extend(more.0);
            }
        }
        if matches!(&self.state, RoomState::Room(room) if room.is_destroyed()) {
            self.state = RoomState::Unloaded(None);
        }
    }

    /// Carries out one effect, and any that follow it in `queue` and can be batched with it. Returns the resulting effects.
    ///
    /// Five effects write to one client. `Answer` is a reply, which even a full mailbox accepts. `Show` gives a joining client
    /// another occupant's presence or a message from the history, unless it blocks the sender. If its block list cannot be read,
    /// the client is removed (`Event::Lost`), because its view would be incomplete. `Send` is any other stanza; if the mailbox
    /// refuses an IQ, the room gets an error reply on the client's behalf. `Read` fetches the next page of missed messages for a
    /// client that has fallen behind. `Respond` passes back the response to a forwarded request.
    ///
    /// Three answer a request in the background: `Account` from an occupant's account (for example with its vCard), `Archive`
    /// from the room's archive, and `Card` with the room's own vCard.
    ///
    /// `Commit` archives a message before it is broadcast. `Store` writes a change of the room to the database, and returns it to
    /// the state machine as an event. `NotifyAbsent` results in `Post` effects, which are messages to accounts, and are sent in
    /// batches. `Publish` sends an event to the followers only, and `Subscribed` tells the sessions of some accounts that their
    /// subscriptions have changed.
    async fn run_one_effect(
        &mut self,
        effect: Effect,
        queue: &mut VecDeque<Effect>,
        done: &mut Option<oneshot::Sender<Stored>>,
    ) -> Effects {
        match effect {
            Effect::Answer(to, stanza) => self.answer(&to, stanza, queue),
            Effect::Respond(to, stanza) => self.respond(&to, stanza),
            Effect::Show(to, stanza) => {
                match delivery::is_shown(&to, &stanza, &self.shared.cache).await {
                    Ok(true) => self.show(&to, stanza),
                    Ok(false) => {}
                    Err(_) => {
                        queue.retain(
                            |next| !matches!(next, Effect::Show(other, _) if other.key == to.key),
                        );
                        return self.apply(Event::Lost(to));
                    }
                }
            }
            Effect::Send(to, stanza) if stanza.kind() == Kind::Iq => {
                return self.request(&to, stanza);
            }
            // An update of a client's own presence is no reason to wake an inactive phone, so it is deferred.
            Effect::Send(to, stanza)
                if stanza.kind() == Kind::Presence
                    && !delivery::is_unavailable_presence(&stanza)
                    && !to.is_awake() =>
            {
                self.defer_own_presence(&to);
            }
            Effect::Send(to, stanza) => self.send(&to, stanza, queue),
            Effect::Broadcast(frame) => return self.broadcast(&frame).await,
            Effect::Read(to, read_position) => {
                self.read_next_page(to, read_position, Duration::ZERO)
            }
            Effect::Commit {
                stanza,
                sender,
                is_archived,
            } => {
                // A transient message is sent at once, unless it would overtake others that await their commit.
                if !is_archived && !hints::is_kept(&stanza) && self.committing.is_empty() {
                    return self.broadcast_unstored(stanza, &sender);
                }
                let nothing = Redaction::default();
                self.commit(stanza, sender, is_archived, nothing, done.take())
                    .await;
            }
            Effect::Correct(correction) => return Box::pin(self.correct(*correction)).await,
            Effect::Withhold(withheld) => self.withhold(*withheld, done.take()),
            Effect::Store(change, update) => return self.store(change, update).await,
            Effect::Post(notification) => self.post_all(*notification, queue, done.take()),
            Effect::Account(request) => {
                let shared = self.shared.clone();
                let work = async move { shared.ask_account(*request).await };
                spawn_job(work, done.take());
            }
            Effect::Archive(input, senders) => self.query_archive(input, senders, done.take()),
            Effect::Publish(publication) => Box::pin(self.publish(&publication)).await,
            Effect::Subscribed(accounts, reply) => self.report_subscriptions(accounts, reply, done),
            Effect::Card(input) => self.query_card(input, done),
            Effect::Retract(retraction) => return Box::pin(self.retract(*retraction, done)).await,
            Effect::NotifyAbsent(message, position, at) => {
                return self.notify_absent(&message, position, at).await;
            }
        }
        Effects::default()
    }

    fn query_card(&self, input: Incoming, done: &mut Option<oneshot::Sender<Stored>>) {
        if let RoomState::Room(room) = &self.state {
            let shared = self.shared.clone();
            let id = room.id();
            let work = async move { shared.show_card(&input, id).await };
            spawn_job(work, done.take());
        }
    }

    /// Answers an archive query in the background. `senders` says which real JIDs the requester may see, and `hidden` is the
    /// position up to which the history is hidden from it.
    fn query_archive(
        &self,
        input: Incoming,
        senders: Senders,
        done: Option<oneshot::Sender<Stored>>,
    ) {
        if let RoomState::Room(room) = &self.state {
            let (shared, id) = (self.shared.clone(), room.id());
            let hidden = room.hidden_up_to(&input.from.bare, room.is_inside(&input));
            let kept = room.kept_senders(&input.from.bare);
            let encryption = room.hidden_encryption(&input);
            let work = async move {
                let read = shared.read_archive(&input, id, senders, kept, hidden, encryption);
                read.await;
            };
            spawn_job(work, done);
        }
    }

    /// Sends a frame to the occupants and then to the followers. Their rights are checked again if the room has changed.
    async fn broadcast(&mut self, frame: &Frame) -> Effects {
        self.check_followers();
        let RoomState::Room(room) = &mut self.state else {
            return Effects::default();
        };
        let before = room.record_broadcast(frame);
        let is_replayable = room.notes.newest_step > before.step;
        let step = if is_replayable {
            before.step.next()
        } else {
            Step::NONE
        };
        let step = self.shared.step_for_sessions(step);
        // `before` is the read position before this frame. If the broadcast panics, the room is reloaded and the occupants
        // continue from there.
        self.broadcast_start = Some(before);
        // `late` has the clients that did not get the frame with the others, for example because they are inactive or their
        // mailbox is full. Each is handled separately: it normally catches up later, and is removed if it cannot.
        let late =
            delivery::broadcast(room, frame, step, &self.shared.cache, &self.shared.metrics).await;
        let mut out = Effects::default();
        for late in late {
            out.0
                .extend(self.handle_undelivered(late, frame, before).await.0);
        }
        self.broadcast_start = None;
        if !self.followers.is_empty() {
            Box::pin(self.publish_frame(frame)).await;
        }
        out
    }
}

/// Runs slow work in its own task, so that the room does not wait for it.
pub(crate) fn spawn_job(
    work: impl Future<Output = ()> + Send + 'static,
    done: Option<oneshot::Sender<Stored>>,
) {
    tokio::spawn(async move {
        work.await;
        if let Some(done) = done {
            let _ = done.send(Ok(None));
        }
    });
}
