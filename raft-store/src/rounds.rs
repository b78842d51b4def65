//! Read barriers. One quorum round runs at a time and serves all waiting reads. A read that arrives during a round
//! waits for the next, because it must see writes that may have completed after the round began.
//!
//! The leader notes its commit index and then has a majority answer an empty append. A member that
//! follows asks the leader for that index. Both wait until their own apply has passed it.

use std::pin::pin;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Duration, Instant, timeout_at};

use crate::error::Error;
use crate::limits::READS_IN_FLIGHT;
use crate::link::Link;
use crate::link::messages::{NotServed, Reply, Request};
use crate::raft::core::{Core, NoIndex};
use crate::waiters::Waiters;

/// The delay after a failed round.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// The timeout for the leader's reply. The leader may have to finish one round and run another.
const READ_INDEX_TIMEOUT: Duration = Duration::from_secs(3);

/// The reads that wait for a round. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct Rounds(Arc<Shared>);

#[derive(Default)]
struct Shared {
    waiting: Mutex<Vec<Waiting>>,
    /// Wakes the task that runs the rounds, which is its only waiter.
    added: Notify,
}

enum Waiting {
    /// A local read, woken once the read index has been applied here.
    Own(oneshot::Sender<()>),
    /// A peer's request to the leader, answered with the read index.
    Peer(oneshot::Sender<Result<u64, NoIndex>>),
}

impl Waiting {
    fn is_gone(&self) -> bool {
        match self {
            Self::Own(sender) => sender.is_closed(),
            Self::Peer(sender) => sender.is_closed(),
        }
    }
}

impl Rounds {
    fn push(&self, one: Waiting) -> Result<(), Error> {
        let mut waiting = self.0.waiting.lock();
        if waiting.len() >= READS_IN_FLIGHT {
            waiting.retain(|one| !one.is_gone());
        }
        if waiting.len() >= READS_IN_FLIGHT {
            return Err(Error::Busy);
        }
        waiting.push(one);
        drop(waiting);
        self.0.added.notify_one();
        Ok(())
    }

    /// Waits until everything acknowledged before this call is applied here. `NoQuorum` at the deadline.
    pub(crate) async fn barrier(&self, waiters: &Waiters, deadline: Instant) -> Result<(), Error> {
        let (sender, receiver) = oneshot::channel();
        self.push(Waiting::Own(sender))?;
        if waiters.is_closed() {
            return Err(Error::Closed);
        }
        match timeout_at(deadline, receiver).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(Error::Closed),
            Err(_) => Err(Error::NoQuorum),
        }
    }

    /// The index that a read started before this call must see. Only for use on the leader.
    pub(crate) async fn index(&self) -> Result<u64, NoIndex> {
        let (sender, receiver) = oneshot::channel();
        self.push(Waiting::Peer(sender))
            .map_err(|_| NoIndex::NoQuorum)?;
        receiver.await.unwrap_or(Err(NoIndex::Ended))
    }

    /// The number of waiting reads.
    pub(crate) fn waiting(&self) -> usize {
        self.0.waiting.lock().len()
    }

    /// Runs rounds until the store has closed.
    pub(crate) async fn run(self, core: Core, waiters: Waiters, link: Arc<dyn Link>) {
        tokio::select! {
            biased;
            () = pin!(waiters.closed()) => {}
            () = self.serve(&core, &waiters, &*link) => {}
        }
        self.0.waiting.lock().clear();
    }

    async fn serve(&self, core: &Core, waiters: &Waiters, link: &dyn Link) {
        loop {
            self.0.added.notified().await;
            let mut waiting = std::mem::take(&mut *self.0.waiting.lock());
            while !waiting.is_empty() {
                match round(core, link).await {
                    Ok(index) => {
                        answer_peers(&mut waiting, Ok(index));
                        if !waiting.is_empty() && !core.machine().wait_applied(index).await {
                            return;
                        }
                        wake_local_readers(&mut waiting);
                    }
                    Err(NoIndex::Ended) => return,
                    Err(why @ (NoIndex::NotLeader | NoIndex::NoQuorum)) => {
                        answer_peers(&mut waiting, Err(why));
                        tokio::time::sleep(RETRY_DELAY).await;
                        if !self.wait_leader(core, waiters, &mut waiting).await {
                            return;
                        }
                        waiting.retain(|one| !one.is_gone());
                        // A later round serves those who came meanwhile as well.
                        waiting.append(&mut self.0.waiting.lock());
                    }
                }
            }
        }
    }

    /// Waits until a leader is known, answering peers with `NotLeader` meanwhile. Returns `false` if the store has closed.
    async fn wait_leader(
        &self,
        core: &Core,
        waiters: &Waiters,
        waiting: &mut Vec<Waiting>,
    ) -> bool {
        loop {
            let known = core.wait_leadership(|| {
                let known = core.leader().is_some();
                (known || waiters.is_closed()).then_some(known)
            });
            tokio::select! {
                biased;
                known = known => return known,
                () = self.0.added.notified() => {
                    waiting.append(&mut self.0.waiting.lock());
                    answer_peers(waiting, Err(NoIndex::NotLeader));
                }
            }
        }
    }
}

/// One exchange that proves leadership, here or at the leader.
async fn round(core: &Core, link: &dyn Link) -> Result<u64, NoIndex> {
    if core.is_leading() {
        return core.read_index().await;
    }
    let leader = core.leader().ok_or(NoIndex::NotLeader)?;
    let replaced = core.wait_leadership(|| (core.leader() != Some(leader)).then_some(()));
    let reply = tokio::select! {
        biased;
        reply = link.call(leader, Request::ReadIndex, READ_INDEX_TIMEOUT) => reply,
        () = replaced => return Err(NoIndex::NotLeader),
    };
    match reply {
        Ok(Reply::ReadIndex(Ok(index))) => Ok(index),
        Ok(Reply::ReadIndex(Err(NotServed::NotLeader(_)))) => Err(NoIndex::NotLeader),
        Ok(_) | Err(_) => Err(NoIndex::NoQuorum),
    }
}

fn answer_peers(waiting: &mut Vec<Waiting>, what: Result<u64, NoIndex>) {
    let (peers, own) = std::mem::take(waiting)
        .into_iter()
        .partition::<Vec<_>, _>(|one| matches!(one, Waiting::Peer(_)));
    *waiting = own;
    for one in peers {
        if let Waiting::Peer(sender) = one {
            // The request may have been cancelled.
            let _ = sender.send(what);
        }
    }
}

fn wake_local_readers(waiting: &mut Vec<Waiting>) {
    for one in waiting.drain(..) {
        if let Waiting::Own(sender) = one {
            // Its deadline may have passed.
            let _ = sender.send(());
        }
    }
}

#[cfg(test)]
mod tests;
