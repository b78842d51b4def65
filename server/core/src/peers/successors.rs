//! Finds the run that would take over a slot if this one failed. That successor keeps copies of the slot's sessions, called
//! mirrors, and this file sends their updates.

use std::sync::atomic::Ordering;
use std::time::Duration;

use eider_base::fault::Pause;
use eider_base::slots::{NOBODY, Run, Slot};
use futures_util::future::BoxFuture;
use tokio::time::timeout;

use super::frame::Frame;
use super::messages::{Handover, Mirror, MirrorUpdate};
use super::reply::Reply;
use super::{Encode, Peers, SHORT_TIMEOUT, reply_channel};

/// A slot's successor, which takes it over if this run fails, and how well it can be reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Successor {
    /// The slot has no successor.
    Nobody,
    /// Nothing can be sent to it now.
    Unreached,
    /// Messages will arrive, but the caller should not wait for them.
    Slow(Run),
    /// It answers promptly.
    Prompt(Run),
}

/// How urgent an update of a mirror is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MirrorUrgency {
    /// The link may hold it back briefly.
    Soon,
    /// It is sent at once.
    Now,
    /// The session waits for its confirmation.
    Awaited,
}

impl Peers {
    /// The run that takes over a slot if this run fails.
    pub fn successor(&self, slot: Slot) -> Successor {
        let Some(shared) = &self.0 else {
            return Successor::Nobody;
        };
        let run = shared.view.borrow().successor(slot);
        if run == shared.own || run == NOBODY {
            return Successor::Nobody;
        }
        match shared.channel(run).filter(|channel| !channel.is_full()) {
            Some(channel) if channel.is_prompt() => Successor::Prompt(run),
            Some(_) => Successor::Slow(run),
            None => Successor::Unreached,
        }
    }

    /// This process. [`NOBODY`] on a single server.
    pub fn own_run(&self) -> Run {
        self.0.as_ref().map_or(NOBODY, |shared| shared.own)
    }

    /// Sends sessions to their next home at once. The result says whether that run has confirmed them. Its `time_limit` counts
    /// from when it is first polled.
    pub fn hand_over(&self, handover: &Handover, time_limit: Duration) -> BoxFuture<'static, bool> {
        let answer = self.ask_run(handover.next_home, handover);
        Box::pin(async move { matches!(timeout(time_limit, answer).await, Ok(Ok(Reply::Done))) })
    }

    /// Sends an update to the run that has a session's mirror. For [`MirrorUrgency::Awaited`], the result waits briefly for the
    /// reply: it is false if the update failed, and true if it was confirmed or timed out. After a timeout, the run counts as slow
    /// until it answers anything.
    pub fn update_mirror(
        &self,
        run: Run,
        news: MirrorUpdate,
        urgency: MirrorUrgency,
    ) -> Option<BoxFuture<'static, bool>> {
        let shared = self.0.as_ref()?;
        let is_awaited = urgency == MirrorUrgency::Awaited;
        let Some(peer) = shared.peers.read().get(&run).cloned().flatten() else {
            return is_awaited.then(|| Box::pin(async { false }) as _);
        };
        let (waiter, answer) = is_awaited.then(reply_channel).unzip();
        let number = waiter.map_or(0, |waiter| shared.gates.lock().expect(run, waiter));
        let send = |message: &dyn Encode| match urgency {
            MirrorUrgency::Soon => (peer.channel).send_soon(&Frame::Tell(number, message.encode())),
            _ => peer.channel.send(&Frame::Tell(number, message.encode())),
        };
        let may_repeat = !news.is_whole && news.sent.iter().any(|sent| sent.debt.is_none());
        if may_repeat {
            // The lock keeps the updates in the order in which they were packed.
            let mut repeats = peer.repeats.lock();
            send(&repeats.pack(news));
        } else {
            send(&Mirror { news });
        }
        let answer = answer?;
        Some(Box::pin(async move {
            let reply = timeout(SHORT_TIMEOUT, answer).await;
            if reply.is_err() {
                peer.channel.is_slow.store(true, Ordering::Relaxed);
            }
            Pause::MirrorConfirmed.sleep().await;
            matches!(reply, Ok(Ok(Reply::Done)) | Err(_))
        }))
    }
}
