//! Keeps a link to the run of every other cluster member, and reconnects it when its connection breaks.
//!
//! One task per run (`keep_linked`) does this until the Raft store reports that the run is gone. A `Carrier` owns the link, and
//! moves its data over one connection (`Channel`) at a time. When the connection breaks, the task keeps the carrier and connects
//! again, so that the wires can continue where they stopped. If that takes too long, the link is *given up*: its wires break, and
//! the next connection starts a new link.
//!
//! The tasks maintain these fields of `KeeperElection`. `up` has the current run of each other member, and `links` the links that
//! are connected now. `unlinked` has the live runs without a connected link, and the time since which they have had none.
//! `ever_linked` has the live runs that have had a link, because only the loss of a link is evidence that a run has failed.
//!
//! `KeeperDuties` is the set of callbacks into this member's own server. It accepts the wires that other runs open, and provides
//! the runtime that serves clients. Carriers run on that runtime, so that passing data to a session wakes no other thread.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use raft_store::ids::{Incarnation, MemberId};
use raft_store::tasks::Tasks;
use raft_store::{Channel, Peer, Role};
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::{KeeperDuties, KeeperElection, RETRY, STORE_TIMEOUT, spawn_essential};
use crate::link::{Carrier, Link};
use crate::slot_table::{self, Table};

/// The name of the Raft store's channel that carries links.
const CHANNEL: &str = "wires";
/// How long wires wait for a new connection to a live run. After that their clients are disconnected, and try another member.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(5);

impl KeeperElection {
    /// The members that are up, but to whose runs there has been no link for at least `time`.
    pub fn unlinked(&self, time: Duration) -> Vec<(MemberId, Incarnation)> {
        let unlinked = self.unlinked.lock();
        let lasting = unlinked
            .iter()
            .filter(|(_, (_, since))| since.elapsed() >= time);
        lasting.map(|(run, (member, _))| (*member, *run)).collect()
    }

    /// Whether the link to `run` has been given up although that run is alive.
    pub fn is_partitioned_from(&self, run: u64) -> bool {
        let given_up = self.unlinked(RECONNECT_TIMEOUT);
        given_up.iter().any(|(_, other)| other.0 == run)
    }

    /// Returns the link to the Raft leader, as a detour, if the direct link to `run` has been given up. The leader reaches every
    /// run that holds a lease.
    pub fn detour(&self, run: u64) -> Option<Arc<Link>> {
        if !self.is_partitioned_from(run) {
            return None;
        }
        let leader = self.store.status().ok()?.leader?;
        self.links.borrow().get(&leader).cloned()
    }

    /// Follows the membership, and starts a task that keeps a link to each other run.
    pub(super) async fn follow_membership(self: Arc<Self>, duties: Arc<dyn KeeperDuties>) {
        let mut peers = self.store.peers();
        while let Some(peer) = peers.next().await {
            match peer {
                Peer::Up {
                    member,
                    incarnation,
                    addresses,
                } => {
                    tracing::info!(%member, run = %incarnation, addresses = addresses.join(", "), "a member is up");
                    self.up.send_modify(|up| {
                        up.insert(member, incarnation);
                    });
                    let linked = self
                        .clone()
                        .keep_linked(member, incarnation, duties.clone());
                    spawn_essential(&duties, linked);
                }
                Peer::Gone {
                    member,
                    incarnation,
                } => {
                    let why = self.why_gone(member, incarnation);
                    tracing::warn!(%member, run = %incarnation, "a member is gone: {why}");
                    self.up.send_modify(|up| {
                        if up.get(&member) == Some(&incarnation) {
                            up.remove(&member);
                        }
                    });
                }
            }
            self.wake_rebalancer();
        }
    }

    /// The likely cause, for the log.
    fn why_gone(&self, member: MemberId, run: Incarnation) -> &'static str {
        let members = self.store.status().map(|status| status.members);
        let mut members = members.into_iter().flatten();
        match members.find(|known| known.member == member) {
            None => "it was removed",
            Some(known) if known.role == Role::Removed => "it was removed",
            Some(known) if known.run.is_some_and(|(now, _)| now != run) => "it was restarted",
            _ if self.has_announced_shutdown(run) => "it was shut down",
            _ if self.links.borrow().contains_key(&member) => {
                "its lease expired; it seems to be frozen"
            }
            _ => "its lease expired; it has exited or is unreachable",
        }
    }

    /// A run keeps its lease until that expires, also after a clean exit.
    fn has_announced_shutdown(&self, run: Incarnation) -> bool {
        let Ok((Some(entry), _)) = self.store.get(slot_table::KEY) else {
            return false;
        };
        Table::decode(&entry.value).is_some_and(|table| table.leaving.contains(&run.0))
    }

    /// Keeps a link to `run` until that run is gone, and then forgets everything about the run.
    async fn keep_linked(
        self: Arc<Self>,
        member: MemberId,
        run: Incarnation,
        duties: Arc<dyn KeeperDuties>,
    ) {
        let is_gone = |up: &BTreeMap<MemberId, Incarnation>| up.get(&member) != Some(&run);
        let mut up = self.up.subscribe();
        let gone = async { drop(up.wait_for(is_gone).await) };
        tokio::select! {
            biased;
            () = gone => {}
            () = self.carry(member, run, duties) => {}
        }
        self.unlink(member, run);
        self.ever_linked.lock().remove(&run);
        self.unlinked.lock().remove(&run);
        // Failure detection records here how long the run has been silent on the database.
        self.database_silence.lock().remove(&run);
    }

    /// Carries the link to a run over successive connections. The link is listed in `links` only while it is connected.
    async fn carry(&self, member: MemberId, run: Incarnation, duties: Arc<dyn KeeperDuties>) {
        let runtime = duties.runtime();
        let acceptor = duties.clone();
        let opened = Arc::new(move |purpose, end| acceptor.clone().opened(purpose, end));
        let mut previous: Option<Carrier> = None;
        // A new link gets the current `number`, and a resumed link keeps its old one. In the handshake, the two ends compare
        // their numbers to find out whether both have kept the same link. If not, the handshake returns the carrier of a new
        // link.
        for number in 1.. {
            self.unlinked.lock().insert(run, (member, Instant::now()));
            let mut connecting = pin!(self.connect(member, run, &runtime));
            let mut channel = tokio::select! {
                biased;
                channel = &mut connecting => channel,
                () = self.wait_until_given_up(run), if previous.is_some() => {
                    // Dropping the carrier breaks its wires. The next connection starts a new link.
                    previous = None;
                    connecting.await
                }
            };
            let carrier = match previous.take() {
                Some(previous) => previous.handshake(&mut channel, number).await,
                None => Carrier::new(run, number, opened.clone()),
            };
            self.ever_linked.lock().insert(run);
            self.unlinked.lock().remove(&run);
            let link = carrier.link().clone();
            self.links
                .send_modify(|links| drop(links.insert(member, link)));
            self.wake_rebalancer();
            let carrier = run_on(duties.clone(), carrier, channel).await;
            self.unlink(member, run);
            // A link can be resumed only if this end has learned the other end's number.
            previous = Some(carrier).filter(Carrier::can_resume);
        }
    }

    /// Opens a connection to exactly this run of the member, and retries until that succeeds.
    async fn connect(&self, member: MemberId, run: Incarnation, runtime: &Handle) -> Channel {
        loop {
            let deadline = Instant::now() + STORE_TIMEOUT;
            match self
                .store
                .traffic_channel((CHANNEL, runtime), member, deadline)
                .await
            {
                Ok(channel) if channel.sender.run().await == Ok(run) => return channel,
                // The member's next run can answer before this member knows of it. Its frames belong to the next link.
                Ok(_) => {}
                Err(error) => tracing::debug!(%member, "no link yet: {error}"),
            }
            sleep(RETRY).await;
        }
    }

    /// Completes when wires should stop waiting for a new connection to this run. That is after the timeout, or earlier if the
    /// run has lost its database connections too (`has_ended`), which shows that it can no longer serve.
    async fn wait_until_given_up(&self, run: Incarnation) {
        let ended = async {
            while !self.has_ended(run).await {
                sleep(RETRY / 2).await;
            }
        };
        let _ = timeout(RECONNECT_TIMEOUT, ended).await;
    }

    /// Removes the run's link from `links`. If the member's next run has already replaced it there, that link stays.
    fn unlink(&self, member: MemberId, run: Incarnation) {
        self.links.send_if_modified(|links| {
            let is_same_run = links.get(&member).is_some_and(|link| link.peer == run);
            is_same_run && links.remove(&member).is_some()
        });
        self.wake_rebalancer();
    }
}

/// Runs a carrier on the runtime that serves clients until its connection closes. Dropping the future drops the carrier.
async fn run_on(duties: Arc<dyn KeeperDuties>, mut carrier: Carrier, channel: Channel) -> Carrier {
    let task = {
        let runtime = duties.runtime();
        let _entered = runtime.enter();
        Tasks::current().spawn(async move {
            let count_write = move || duties.count_write();
            carrier.run(channel, &count_write).await;
            carrier
        })
    };
    match AbortOnDropHandle::new(task).await {
        Ok(carrier) => carrier,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        // The runtime is shutting down.
        Err(_) => std::future::pending().await,
    }
}
