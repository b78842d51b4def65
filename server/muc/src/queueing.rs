//! Puts jobs into a room's queue. While it is full, senders wait in the order of their arrival.

use std::sync::Arc;
use std::time::Duration;

use eider_base::errors::unconfirmed;
use eider_base::waiting::{self, Overloaded, Queue, WAIT_MAX};
use eider_core::messages::message::Message;
use eider_core::messages::writer::Stored;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::resumable::Lineage;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::stanza::Kind;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;

use crate::room::{Event, Incoming};
use crate::service::{Rooms, Shared};
use crate::task::{Job, Work};

/// Few clients repeat a refused join, so it waits longer. It is still answered before another member gives up on the request.
const JOIN_WAIT_MAX: Duration = Duration::from_secs(45);

/// How a message enters its room's queue. The receiver completes when the message has been handled or refused.
pub enum Queued {
    Now(oneshot::Receiver<Stored>),
    /// The queue is full. The future waits for a place, and the room must stay on this member until it completes.
    Later(BoxFuture<'static, oneshot::Receiver<Stored>>),
}

impl Rooms {
    /// Queues a message for a room or an occupant, after the sender's rules have been applied. `failed` lists the sessions that
    /// the client could not resume, in which it may already have sent this message.
    pub fn message(
        &self,
        from: &Arc<SessionHandle>,
        message: Message,
        failed: Option<Lineage>,
    ) -> Queued {
        let (done, answer) = oneshot::channel();
        let room = message.to.bare();
        let input = Incoming {
            from: from.clone(),
            stanza: message.stanza.clone(),
        };
        let message = Some(Box::new(message));
        let work = match failed {
            Some(failed) => Work::MaybeResent(input, message, failed),
            None => Work::Event(Event::Received(input, message)),
        };
        let job = Job {
            work,
            done: Some(done),
        };

        let Err(rejected) = self.0.queue(&room).try_send(job) else {
            return Queued::Now(answer);
        };
        let shared = self.0.clone();
        let wait = async move { shared.enqueue(&room, rejected.into_inner()).await };
        Queued::Later(Box::pin(wait.map(|()| answer)))
    }
}

impl Shared {
    /// Queues a job for a room, and waits if its queue is full. A request that waits too long is refused.
    pub(crate) async fn enqueue(self: &Arc<Self>, room: &BareJid, job: Job) {
        while self.is_served(room) {
            let queue = self.queue(room);
            let limit = wait_limit(&job.work);
            match waiting::wait_for(Queue::Room, room.as_str(), limit, queue.reserve()).await {
                Ok(Ok(place)) => return place.send(job),
                // The room's task has just exited. The next attempt starts a new one.
                Ok(Err(_)) => {}
                Err(overloaded) => return self.refuse_overloaded(job, overloaded),
            }
        }

        // The room has closed since the stanza was routed. Its sender would wait forever for the answer to a request or a join.
        let input = match &job.work {
            Work::Event(Event::Received(input, _)) => input,
            Work::Retract(retraction) => &retraction.input,
            _ => return,
        };
        if input.stanza.kind() == Kind::Iq || input.stanza.has("x", ns::MUC) {
            let error = StanzaError::new(StanzaCondition::ResourceConstraint)
                .kind(ErrorType::Wait)
                .text("the room is moving or restarting; try again");
            self.answer(input, Err(error));
        }
    }

    fn refuse_overloaded(&self, job: Job, overloaded: Overloaded) {
        match &job.work {
            Work::Event(Event::Received(input, _) | Event::Posted(input)) => {
                self.answer(input, Err(overloaded.into()));
            }
            // Its first transmission may be in the archive, so the error must not claim that the message was not stored.
            Work::MaybeResent(input, ..) => self.answer(input, Err(unconfirmed())),
            _ => {}
        }
        if let Some(done) = job.done {
            let _ = done.send(Ok(None));
        }
    }
}

/// How long a job may wait for a place. Only what its sender can repeat is refused: dropping a departure, or one of the server's
/// own jobs, would leave the room and a client in different states.
fn wait_limit(work: &Work) -> Duration {
    let (Work::Event(Event::Received(input, _) | Event::Posted(input))
    | Work::MaybeResent(input, ..)) = work
    else {
        return Duration::MAX;
    };

    match input.stanza.kind() {
        Kind::Presence if input.stanza.type_attr().is_none() && input.stanza.has("x", ns::MUC) => {
            JOIN_WAIT_MAX
        }
        Kind::Presence => Duration::MAX,
        // A response, which cannot be answered with an error.
        Kind::Iq if eider_xep::request_kind(&input.stanza).is_none() => Duration::MAX,
        // XEP-0410 §3.2: a client that gets an error joins again, which would add to the overload.
        Kind::Iq if input.stanza.has("ping", ns::PING) => Duration::MAX,
        Kind::Iq | Kind::Message => WAIT_MAX,
    }
}
