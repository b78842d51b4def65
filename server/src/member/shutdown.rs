//! Stops a member gracefully: hands its slots, its clients and its roles to the other members.

use std::pin::pin;
use std::time::Duration;

use eider_admin::commands::Answers;
use eider_base::tasks;
use eider_cluster::{KeeperElection, Rebalancer};
use raft_store::Store;
use tokio::time::{Instant, sleep};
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

impl Member {
    /// Shuts down gracefully. Slots move to other members if possible. The sessions of the remaining slots are saved before
    /// another member takes them.
    pub(super) async fn leave(
        &self,
        election: &KeeperElection,
        rebalancer: &Rebalancer,
        store: Store,
    ) {
        let setup = &self.setup;
        let grace = server::grace_time(&setup.reloader.current());
        let began = Instant::now();
        // If all members stop at once, the last ones have no majority, and every write would run into its timeout.
        let no_majority = CancellationToken::new();
        let watched = store.clone();
        let cancel = no_majority.clone();
        let watching = tasks::spawn(async move {
            watched.majority_lost().await;
            tracing::info!("no majority is left: this member is stopping without a handover");
            cancel.cancel();
        });
        let leaving = async {
            // Give away the slots and the vote, and announce the shutdown. A keeper keeps its role until its sessions are saved.
            let announce = async {
                tokio::join!(
                    self.send_clients_away(rebalancer, grace),
                    self.give_up_vote()
                );
                election.leave().await;
            };
            no_majority.run_until_cancelled(announce).await;
            self.relays.ended.cancel();
            // Wait for slots that are just being taken, because their sessions must be saved too.
            self.takeover_lock.lock().await
        };
        let takeover_lock = setup
            .lifecycle
            .hard_stop()
            .run_until_cancelled(leaving)
            .await;
        // Stop answering commands, and take the core away while no slot can arrive. The drain then saves its sessions.
        setup.commands.send_replace(Answers::Nothing);
        let core = self.core.lock().take();
        drop(takeover_lock);
        if let Some(core) = core {
            let time_left = grace.saturating_sub(began.elapsed()).max(grace / 2);
            let mut drain = pin!(server::drain(
                time_left,
                &setup.lifecycle,
                core,
                &*self.storage
            ));
            tokio::select! {
                () = &mut drain => {}
                () = self.abandon_peers(rebalancer, &no_majority) => drain.await,
            }
        }
        // All writes are finished. Give up the keeper's role, mark this run as gone in the slot table, and release the lock for
        // ordering certificates. Then pass on the vote and the Raft leadership.
        let hand_over = async {
            election.give_away().await;
            rebalancer.end().await;
            self.acme_records.leave().await;
            self.pass_vote(rebalancer).await;
            if let Err(error) = store.drain(Instant::now() + LEADERSHIP_TIMEOUT).await {
                tracing::warn!(
                    "cannot transfer the leadership; the other members must elect a leader: {error}"
                );
            }
        };
        no_majority.run_until_cancelled(hand_over).await;
        watching.abort();
        store.shutdown().await;
    }

    /// Moves the slots, and only then closes the connections. The logins of returning clients would slow each batch down, and with
    /// it the messages of clients that stay connected.
    async fn send_clients_away(&self, rebalancer: &Rebalancer, grace: Duration) {
        let deadline = Instant::now() + grace * 9 / 10;
        rebalancer.leave(grace * 3 / 4).await;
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
            && tokio::time::timeout_at(deadline, self.store.vote_moved())
                .await
                .is_ok();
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
