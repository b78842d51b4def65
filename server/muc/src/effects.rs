//! Carries out the effects that a room's state machine returns.
//!
//! The state machine does no I/O: it answers each event with effects, such as stanzas to send and changes to store. A *frame* is
//! one broadcast, and *followers* are the sessions of the room's subscribers (MUC/Sub). `done` reports a job's outcome to its
//! sender; `Ok(0)` means handled, without an archive position.

use std::collections::VecDeque;
use std::time::Duration;

use eider_core::messages::writer::Stored;
use eider_xep::archive::Senders;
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
        out: Effects,
        done: &mut Option<oneshot::Sender<Stored>>,
    ) {
        let mut queue = VecDeque::from(out.0);
        self.list_occupants();
        while let Some(effect) = queue.pop_front() {
            // Any effect can change the number of occupants, which `list_occupants` updates for room searches.
            let more = self.run_one_effect(effect, &mut queue, done).await;
            self.list_occupants();
            queue.extend(more.0);
        }
        if matches!(&self.state, RoomState::Room(room) if room.is_destroyed()) {
            self.state = RoomState::Unloaded(None);
        }
    }

    /// Carries out one effect, and any that follow it in `queue` and can be batched with it. Returns the resulting effects.
    /// If `Show` cannot read a joining client's block list, the client is removed, because its view would be incomplete.
    async fn run_one_effect(
        &mut self,
        effect: Effect,
        queue: &mut VecDeque<Effect>,
        done: &mut Option<oneshot::Sender<Stored>>,
    ) -> Effects {
        match effect {
            Effect::Answer(to, stanza) => self.answer(&to, stanza),
            Effect::Show(to, stanza) => {
                match delivery::is_shown(&to, &stanza, &self.shared.cache).await {
                    Ok(true) => self.answer(&to, stanza),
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
                if let Some(event) = delivery::request(&to, stanza) {
                    return self.apply(event);
                }
            }
            // An update of a client's own presence is no reason to wake an inactive phone.
            Effect::Send(to, stanza)
                if stanza.kind() == Kind::Presence
                    && !delivery::is_unavailable_presence(&stanza)
                    && !to.is_awake() =>
            {
                self.defer_own_presence(&to);
            }
            Effect::Send(to, stanza) => self.send(&to, stanza),
            Effect::Broadcast(frame) => return self.broadcast(&frame).await,
            Effect::Read(to, read_position) => {
                self.read_next_page(to, read_position, Duration::ZERO)
            }
            // A message that is not archived (`false`) is sent at once, unless earlier ones still wait for their commit.
            Effect::Commit(stanza, from, false) if self.committing.is_empty() => {
                return self.broadcast_unstored(stanza, &from);
            }
            Effect::Commit(stanza, from, to_archive) => {
                self.commit(stanza, from, to_archive, Redaction::default(), done.take())
                    .await;
            }
            Effect::Store(change, update) => return self.store(change, update).await,
            Effect::Post(notification) => self.post_all(*notification, queue, done.take()),
            Effect::Account(input, account, from) => {
                let shared = self.shared.clone();
                let work = async move { shared.ask_account(&input, account, from).await };
                spawn_job(work, done.take());
            }
            Effect::Archive(input, senders) => self.query_archive(input, senders, done.take()),
            Effect::Publish(publication) => Box::pin(self.publish(&publication)).await,
            Effect::Subscribed(accounts, reply) => self.report_subscriptions(accounts, reply, done),
            Effect::Card(input) => {
                if let RoomState::Room(room) = &self.state {
                    let (shared, id) = (self.shared.clone(), room.id());
                    let work = async move { shared.show_card(&input, id).await };
                    spawn_job(work, done.take());
                }
            }
            Effect::Retract(retraction) => return self.retract(*retraction, done).await,
            Effect::Report(message, position, at) => {
                return self.report(&message, position, at).await;
            }
        }
        Effects::default()
    }

    fn query_archive(
        &self,
        input: Incoming,
        senders: Senders,
        done: Option<oneshot::Sender<Stored>>,
    ) {
        if let RoomState::Room(room) = &self.state {
            let (shared, id) = (self.shared.clone(), room.id());
            let hidden = room.hidden_up_to(&input.from.bare);
            let work = async move { shared.read_archive(&input, id, senders, hidden).await };
            spawn_job(work, done);
        }
    }

    /// Sends a frame to the occupants and then to the followers. A join or leave is first reported to the cluster member that
    /// would take over the room, and the followers' rights are checked again if the room has changed.
    async fn broadcast(&mut self, frame: &Frame) -> Effects {
        self.inform_successor(frame);
        self.check_followers();
        let RoomState::Room(room) = &mut self.state else {
            return Effects::default();
        };
        let before = room.record_broadcast(frame);
        // If the broadcast panics, the room is reloaded and the occupants continue from this position.
        self.broadcast_start = Some(before);
        let late = delivery::broadcast(room, frame, &self.shared.cache, &self.shared.metrics).await;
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
            let _ = done.send(Ok(0));
        }
    });
}
