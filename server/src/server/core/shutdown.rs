//! Shuts the core down: ends or saves the sessions, closes the services, and waits for the archive writer.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use eider_c2s::late::save_late_stanzas;
use eider_core::sessions::SessionHandle;
use futures_util::future::{OptionFuture, join_all};

use super::Core;
use crate::server::session_transfer::drain_sessions;

/// How long a shutdown waits for other members to accept the last peer messages.
const PEER_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a shutdown waits until the pending push notifications have been stored.
const PUSH_FLUSH_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a shutdown waits for each of the rooms, the pubsub services and the streams to remote servers.
const SERVICE_CLOSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a shutdown waits for each of its last writes to the saved sessions.
const LATE_SAVE_TIMEOUT: Duration = Duration::from_secs(5);

impl Core {
    /// Ends all sessions within `grace`. Resumable sessions are saved, so that they can be resumed after the restart.
    pub async fn drain(&self, grace: Duration) {
        // In a cluster, refuse further requests from other members. They keep them for the members that take over. This member
        // can still send its own.
        self.parts.sessions.peers.end();
        // Stop pubsub first, because sessions that are ending would miss its notifications.
        self.close_pubsub().await;
        // Cancel before listing the sessions, so that a session that binds later sees the drain.
        self.parts.draining.cancel();
        let sessions = self.parts.sessions.all();
        let is_saved = |handle: &Arc<SessionHandle>| {
            handle.about.resumable.load(Ordering::Relaxed) && handle.account.is_some()
        };
        let (saved, ended): (Vec<_>, Vec<_>) = sessions.into_iter().partition(is_saved);
        // End the other sessions first, so that resumable ones are saved with the resulting unavailable presence.
        let _ = tokio::time::timeout(grace / 2, drain_sessions(&ended)).await;
        // `drain_sessions` tells sessions to stop, and waits until they have. The first group is included again, because some of
        // its sessions may have needed more than their half of the time.
        let all = async { tokio::join!(drain_sessions(&ended), drain_sessions(&saved)) };
        if tokio::time::timeout(grace / 2, all).await.is_err() {
            tracing::warn!("some sessions did not close before the shutdown timeout");
        }
        self.close_rooms().await;
        let _ = tokio::time::timeout(PUSH_FLUSH_TIMEOUT, self.parts.presence.push.flush()).await;
        self.parts.sessions.peers.flush(PEER_FLUSH_TIMEOUT).await;
        self.close_outbound().await;
        let _ = tokio::time::timeout(LATE_SAVE_TIMEOUT, self.save_stranded_sessions()).await;
        // Stanzas still arrived for sessions that were already saved. Add them to the saved sessions, now that their sources are
        // closed.
        let late = tokio::time::timeout(LATE_SAVE_TIMEOUT, save_late_stanzas(&self.parts));
        if !matches!(late.await, Ok(Ok(()))) {
            tracing::warn!(
                "cannot save the stanzas that arrived during the shutdown: the database is unavailable"
            );
        }
    }

    /// Saves the sessions that have stopped for a move which will not end. Their other copies are in memory, and are lost if all
    /// members stop. The saver logs a failure.
    async fn save_stranded_sessions(&self) {
        let peers = &self.parts.sessions.peers;
        let Some(view) = peers.views().map(|views| views.borrow().clone()) else {
            return;
        };
        let mirrors = &self.dispatcher.mirrors;
        let stranded =
            mirrors.take_stranded(peers.own_run(), &view, |slot| peers.epoch_of_slot(slot));
        let mut saves = Vec::new();
        for session in stranded {
            saves.push(self.parts.saver.save(session));
        }
        join_all(saves).await;
    }

    /// Closes the streams to remote servers and components. This comes last, because ending sessions and rooms still use them.
    async fn close_outbound(&self) {
        let components = OptionFuture::from(self.outbound.components.get().map(|all| all.close()));
        let closing = async { tokio::join!(self.outbound.servers.close(), components) };
        let closed = tokio::time::timeout(SERVICE_CLOSE_TIMEOUT, closing);
        if closed.await.is_err() {
            tracing::warn!(
                "some streams with remote servers or components did not close before the shutdown timeout"
            );
        }
    }

    /// Stops the pubsub services. Subscribers that were not notified yet are notified after the next start.
    async fn close_pubsub(&self) {
        let closed =
            tokio::time::timeout(SERVICE_CLOSE_TIMEOUT, self.parts.router.pubsub().close());
        if closed.await.is_err() {
            tracing::warn!(
                "pubsub notifications were still being sent when the shutdown timeout expired"
            );
        }
    }

    /// Stops the rooms. Occupants with resumable sessions are still in their rooms after the next start.
    async fn close_rooms(&self) {
        let closed = tokio::time::timeout(SERVICE_CLOSE_TIMEOUT, self.parts.router.rooms().close());
        if closed.await.is_err() {
            tracing::warn!("some rooms did not close before the shutdown timeout");
        }
    }

    /// Waits until the archive writer has written everything. Call this when nothing else holds the core's parts.
    pub async fn stop(self) {
        // The drain has already closed the services, unless they took too long.
        self.parts.draining.cancel();
        self.close_pubsub().await;
        self.close_rooms().await;
        self.close_outbound().await;
        self.parts.sessions.hooks.stop();
        // `writer` holds the join handle of the writer's task. That task finishes only when every handle for submitting messages
        // is gone, so the parts that own those handles must be dropped before waiting for it.
        let writer = self.writer.clone();
        drop(self);
        if tokio::time::timeout(Duration::from_secs(10), &mut *writer.lock().await)
            .await
            .is_err()
        {
            tracing::warn!("the archive writer did not finish before the shutdown timeout");
        }
    }
}
