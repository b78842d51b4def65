//! Sends a room's stanzas to single clients.
//!
//! In a cluster, a session records the step of each broadcast that it gets (`rejoin.rs`). An occupant gets its own presence in
//! place of the broadcast that announces it to the others, so that presence carries the broadcast's step.
//!
//! Forwarded requests and their responses cannot be replayed. They go to whichever member is the account's home when they arrive,
//! and not to the session that the room knows.

use std::collections::VecDeque;
use std::sync::Arc;

use eider_base::tasks;
use eider_core::peers::messages;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::mailbox::Delivery;
use eider_core::sessions::step::Step;
use eider_xmpp::stanza::{Kind, Stanza};

use crate::delivery;
use crate::read_position::DeliveryState;
use crate::room::{Effect, Effects, Frame};
use crate::service::{Rooms, Shared};
use crate::task::{Job, RoomState, Task, Work};

/// How far the broadcast of a presence can be behind the occupant's own copy, with the history of a join in between.
const LOOKAHEAD_MAX: usize = 256;

/// How an occupant's own presence relates to the room's broadcasts. A client that has it has everything up to that step.
enum OwnPresence {
    /// It takes the place of the next broadcast, which is the others' copy.
    ReplacesBroadcast(Step),
    /// It comes after the newest broadcast, so its step is not new to the client.
    Follows(Step),
}

impl Shared {
    /// The step to send with a broadcast, if any. Several broadcasts share [`Step::FIRST`], and sessions would drop all but one.
    pub(crate) fn step_for_sessions(&self, step: Step) -> Step {
        if step > Step::FIRST && self.sessions.peers.is_member() {
            step
        } else {
            Step::NONE
        }
    }
}

impl Rooms {
    /// Gives a forwarded request to the local session that it is addressed to. Returns false if there is none, or it is full.
    pub fn deliver_request(&self, request: Stanza) -> bool {
        let to = request.to().and_then(|to| to.to_full());
        let session = to.and_then(|to| self.0.sessions.find(&to));
        session.is_some_and(|session| session.mailbox.push(Delivery::direct(request)).is_ok())
    }
}

impl Task {
    /// Classifies a stanza that is followed by the effects `next`. `None` if it is no presence, if the client is behind, or on a
    /// single server.
    fn own_presence(
        &self,
        to: &SessionHandle,
        stanza: &Stanza,
        next: &VecDeque<Effect>,
    ) -> Option<OwnPresence> {
        let RoomState::Room(room) = &self.state else {
            return None;
        };
        if stanza.kind() != Kind::Presence
            || stanza.is_error()
            || room.delivery_state(to.key) != Some(DeliveryState::Live)
            || !self.shared.sessions.peers.is_member()
        {
            return None;
        }

        let is_same_presence = |frame: &Frame| {
            frame.except.contains(&to.key) && frame.forms.with_jid.from() == stanza.from()
        };
        let frame = next.iter().take(LOOKAHEAD_MAX).find_map(Effect::frame);
        Some(if frame.is_some_and(is_same_presence) {
            OwnPresence::ReplacesBroadcast(room.live_position().step.next())
        } else {
            OwnPresence::Follows(room.notes.newest_step)
        })
    }

    /// Sends a reply, which is followed by the effects `next`. A local session always accepts it, but the queue for a remote server
    /// may be full.
    pub(crate) fn answer(
        &mut self,
        to: &Arc<SessionHandle>,
        stanza: Stanza,
        next: &VecDeque<Effect>,
    ) {
        let step = match self.own_presence(to, &stanza, next) {
            Some(OwnPresence::ReplacesBroadcast(step) | OwnPresence::Follows(step)) => step,
            None => Step::NONE,
        };
        if !delivery::answer_at_step(to, stanza, step) {
            self.remove_if_federated(to);
        }
    }

    /// Sends another occupant's presence or a message from the history to a joining client.
    pub(crate) fn show(&mut self, to: &Arc<SessionHandle>, stanza: Stanza) {
        if !delivery::answer(to, stanza) {
            self.remove_if_federated(to);
        }
    }

    /// Sends any other stanza to one client. The session would drop it if it had a step that is not new.
    pub(crate) fn send(
        &mut self,
        to: &Arc<SessionHandle>,
        stanza: Stanza,
        next: &VecDeque<Effect>,
    ) {
        let step = match self.own_presence(to, &stanza, next) {
            Some(OwnPresence::ReplacesBroadcast(step)) => step,
            Some(OwnPresence::Follows(_)) | None => Step::NONE,
        };
        if let Err(refused) = delivery::send(to, stanza, step) {
            self.handle_refusal(to, refused);
        }
    }

    /// Forwards a request to a client. If that refuses it, the room answers on its behalf.
    pub(crate) fn request(&mut self, to: &Arc<SessionHandle>, stanza: Stanza) -> Effects {
        let peers = &self.shared.sessions.peers;
        let refusal = delivery::refusal(to, &stanza);
        if self.is_federated(to) || !peers.is_member() {
            let is_refused = to.mailbox.push(Delivery::direct(stanza)).is_err();
            return match refusal {
                Some(event) if is_refused => self.apply(event),
                _ => Effects::default(),
            };
        }

        let slot = peers.slot(to.bare.as_str());
        let is_accepted = peers.ask(slot, &messages::Relayed { stanza });
        let shared = self.shared.clone();
        let room = self.jid.clone();
        tasks::spawn(
            shared
                .closing
                .clone()
                .run_until_cancelled_owned(async move {
                    if is_accepted.get().await != Some(true)
                        && let Some(event) = refusal
                    {
                        let work = Work::Event(event);
                        shared.enqueue(&room, Job { work, done: None }).await;
                    }
                }),
        );
        Effects::default()
    }

    /// Sends the response to a forwarded request.
    pub(crate) fn respond(&mut self, to: &Arc<SessionHandle>, stanza: Stanza) {
        if self.is_federated(to) || !self.shared.sessions.peers.is_member() {
            self.show(to, stanza);
        } else {
            self.shared.post.delivery.reply(stanza);
        }
    }
}
