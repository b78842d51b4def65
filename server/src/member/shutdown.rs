//! Stops a member gracefully: hands its slots, its clients and its roles to the other members.

use std::pin::pin;
use std::time::Duration;

use eider_admin::commands::Answers;
use eider_base::tasks;
use eider_cluster::{KeeperElection, Rebalancer};
use eider_core::peers::{SHORT_TIMEOUT, messages};
use raft_store::Store;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::{Member, record};
use crate::server;

/// How long answers from other members may take when all members are stopping.
const PEER_ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// How often a member that closes its connections checks that another one stays.
const STAYING_INTERVAL: Duration = Duration::from_millis(250);
/// How long a stopping leader waits for another member to take over the Raft leadership.
const LEADERSHIP_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for handing the cluster's only Raft vote to another member, which takes about ten round trips.
const PASS_VOTE_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a stopping voter waits for another member to replace it. Slots move meanwhile.
const MOVE_VOTE_TIMEOUT: Duration = Duration::from_secs(10);

// The next three count backwards from the end of a stop's time limit. Each phase leaves this much time for the later ones.
const LEFT_AFTER_MOVES: Duration = Duration::from_secs(8);
const LEFT_AFTER_DRAIN: Duration = Duration::from_secs(5);
const LEFT_AFTER_ROLES: Duration = Duration::from_secs(2);
/// The sessions that have not moved get at least this long to be saved.
const SAVE_TIME_MIN: Duration = Duration::from_secs(3);

impl Member {
    /// Shuts down gracefully. Slots move to other members if possible. The sessions of the remaining slots are saved before
    /// another member takes them, or else continue from their mirrors. `began` is when the stop was requested.
    pub(super) async fn leave(
        &self,
        election: &KeeperElection,
        rebalancer: &Rebalancer,
        store: Store,
        began: Instant,
    ) {
        let config = self.setup.reloader.current();
        let (grace, deadline) = (config.grace_time(), began + config.stop_time_limit());
        // If all members stop at once, the last ones have no majority, and every write would run into its timeout.
        let no_majority = CancellationToken::new();
        let watched = store.clone();
        let cancel = no_majority.clone();
        let watching = tasks::spawn(async move {
            watched.majority_lost().await;
            tracing::info!("no majority is left: this member is stopping without a handover");
            cancel.cancel();
        });

        // Give away the slots and the vote, and announce the shutdown. A keeper keeps its role until its sessions are saved.
        let announce = async {
            tokio::join!(
                self.send_clients_away(rebalancer, began, grace),
                self.give_up_vote()
            );
            election.leave().await;
        };
        let announce = no_majority.run_until_cancelled(announce);
        let _ = timeout_at(deadline - LEFT_AFTER_MOVES, announce).await;
        self.relays.ended.cancel();

        let drain = self.drain_core(rebalancer, &no_majority, began + grace);
        let is_drained = timeout_at(deadline - LEFT_AFTER_DRAIN, drain).await.is_ok();
        if !is_drained {
            tracing::warn!(
                "the shutdown has reached its time limit: other members will take over the remaining sessions as after a crash"
            );
            self.setup.lifecycle.stop_now();
        }

        let hand_over = async {
            // With unfinished writes, the other members must find out for themselves that this run has ended.
            if is_drained {
                self.announce_clean_exit(rebalancer).await;
                election.give_away().await;
                rebalancer.end().await;
            }
            self.acme_records.leave().await;
            self.pass_vote(rebalancer).await;
            if let Err(error) = store.drain(Instant::now() + LEADERSHIP_TIMEOUT).await {
                tracing::warn!(
                    "cannot transfer the leadership; the other members must elect a leader: {error}"
                );
            }
        };
        let hand_over = no_majority.run_until_cancelled(hand_over);
        let _ = timeout_at(deadline - LEFT_AFTER_ROLES, hand_over).await;
        watching.abort();
        store.shutdown().await;
    }

    /// Saves the sessions that are still here, and finishes all writes.
    async fn drain_core(
        &self,
        rebalancer: &Rebalancer,
        no_majority: &CancellationToken,
        grace_end: Instant,
    ) {
        // Wait for slots that are just being taken, because their sessions must be saved too.
        let takeover_lock = self.takeover_lock.lock().await;
        // Stop answering commands, and take the core away while no slot can arrive.
        self.setup.commands.send_replace(Answers::Nothing);
        let core = self.core.lock().take();
        drop(takeover_lock);
        let Some(core) = core else { return };

        let time_left = grace_end.saturating_duration_since(Instant::now());
        let mut drain = pin!(server::drain(
            time_left.max(SAVE_TIME_MIN),
            &self.setup,
            core,
            &*self.storage
        ));
        tokio::select! {
            () = &mut drain => {}
            () = self.abandon_peers(rebalancer, no_majority) => drain.await,
        }
    }

    /// Lets the other members keep their caches when this run is gone. They must know that before they see it go.
    async fn announce_clean_exit(&self, rebalancer: &Rebalancer) {
        if !rebalancer.staying().is_empty() {
            let _ = timeout(SHORT_TIMEOUT, self.peers.ask_all(&messages::CleanExit {})).await;
        }
    }

    /// Moves the slots, and only then closes the connections. The logins of returning clients would slow each batch down, and with
    /// it the messages of clients that stay connected.
    async fn send_clients_away(&self, rebalancer: &Rebalancer, began: Instant, grace: Duration) {
        let deadline = began + grace * 9 / 10;
        let time_for_slots = (grace * 3 / 4).saturating_sub(began.elapsed());
        rebalancer.leave(time_for_slots).await;
        // With an older view, the drain would take the last batch for stranded, and save sessions that continue elsewhere.
        if let Some(snapshot) = rebalancer.snapshot() {
            let followed = self.peers.until(|view| view.revision >= snapshot.revision);
            let _ = timeout(SHORT_TIMEOUT, followed).await;
        }
        // If all members stop, the clients have nowhere to go.
        let until_alone = async {
            while !rebalancer.staying().is_empty() {
                sleep(STAYING_INTERVAL).await;
            }
        };
        tokio::select! {
            () = self.relays.close_all(deadline) => {}
            () = until_alone => {}
        }
        self.relays.ended.cancel();
    }

    /// Has the leader move this member's vote to one that stays, so that several members can stop at once.
    async fn give_up_vote(&self) {
        let deadline = Instant::now() + MOVE_VOTE_TIMEOUT;
        let is_moved = self.store.announce_stop(deadline).await.is_ok()
            && timeout_at(deadline, self.store.vote_moved()).await.is_ok();
        if !is_moved {
            tracing::warn!(
                "cannot move this member's vote: stop no other member until this one is back or replaced"
            );
        }
    }

    /// Passes this member's vote on. A cluster of two has one voter, and without that vote the other member would lose its lease.
    async fn pass_vote(&self, rebalancer: &Rebalancer) {
        let mut candidates = rebalancer.staying();
        // Keep those whose published record says that they accept a vote.
        candidates.retain(|member| {
            let part = record::of(&self.store, *member).and_then(|details| details.part);
            part.is_some_and(|part| part.takes_vote)
        });
        let deadline = Instant::now() + PASS_VOTE_TIMEOUT;
        if !candidates.is_empty() && !self.store.pass_vote(&candidates, deadline).await {
            tracing::warn!(
                "no other member has taken this member's vote: the cluster is down until this member is back"
            );
        }
    }

    /// Waits until no member is left to take over, and then makes sessions stop waiting for answers from other members.
    async fn abandon_peers(&self, rebalancer: &Rebalancer, no_majority: &CancellationToken) {
        loop {
            sleep(PEER_ANSWER_TIMEOUT).await;
            if no_majority.is_cancelled() || rebalancer.staying().is_empty() {
                return self.peers.abandon();
            }
        }
    }
}
