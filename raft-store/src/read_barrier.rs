//! Read barriers for linearizable reads. In a *round*, a quorum confirms the leader. One round runs at a time and serves all
//! waiting reads. A read that arrives during a round waits for the next, because it must see writes completed in between.
//!
//! The leader records its commit index and then has a majority acknowledge an empty append. A follower asks the leader for that
//! index. In both cases the read waits until that entry has been applied locally.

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
    waiting: Mutex<Vec<PendingRead>>,
    /// Wakes the task that runs the rounds, which is its only waiter.
    added: Notify,
}

enum PendingRead {
    /// A local read, woken once the read index has been applied here.
    Local(oneshot::Sender<()>),
    /// A peer's request to the leader, answered with the read index.
    Peer(oneshot::Sender<Result<u64, NoIndex>>),
}

impl PendingRead {
    fn is_cancelled(&self) -> bool {
        match self {
            Self::Local(sender) => sender.is_closed(),
            Self::Peer(sender) => sender.is_closed(),
        }
    }
}

impl Rounds {
    fn push(&self, read: PendingRead) -> Result<(), Error> {
        let mut waiting = self.0.waiting.lock();
        if waiting.len() >= READS_IN_FLIGHT {
            waiting.retain(|read| !read.is_cancelled());
        }
        if waiting.len() >= READS_IN_FLIGHT {
            return Err(Error::Busy);
        }
        waiting.push(read);
        drop(waiting);
        self.0.added.notify_one();
        Ok(())
    }

    /// Waits until every write acknowledged before this call is applied here. Fails with `NoQuorum` at the deadline.
    /// `waiters` only reports whether the store has closed.
    pub(crate) async fn barrier(&self, waiters: &Waiters, deadline: Instant) -> Result<(), Error> {
        let (sender, receiver) = oneshot::channel();
        self.push(PendingRead::Local(sender))?;
        // Checked after the push: `run` drops the waiting reads only once, so a later one would wait until its deadline.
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
        self.push(PendingRead::Peer(sender))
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

    /// Runs one round for each batch of waiting reads. After a failed round, peers get an error and local reads are retried.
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
                        waiting.retain(|read| !read.is_cancelled());
                        // The retry also serves the reads that arrived meanwhile.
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
        waiting: &mut Vec<PendingRead>,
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

/// Obtains the read index, by confirming this member's leadership or by asking the leader.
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

fn answer_peers(waiting: &mut Vec<PendingRead>, result: Result<u64, NoIndex>) {
    let (peers, own) = std::mem::take(waiting)
        .into_iter()
        .partition::<Vec<_>, _>(|read| matches!(read, PendingRead::Peer(_)));
    *waiting = own;
    for read in peers {
        if let PendingRead::Peer(sender) = read {
            // The request may have been cancelled.
            let _ = sender.send(result);
        }
    }
}

fn wake_local_readers(waiting: &mut Vec<PendingRead>) {
    for read in waiting.drain(..) {
        if let PendingRead::Local(sender) = read {
            // Its deadline may have passed.
            let _ = sender.send(());
        }
    }
}

#[cfg(test)]
mod tests;
