//! Starts and stops serving remote domains: at startup, and when their slot moves between cluster members. Unconfirmed messages
//! are in the outbox, from which the next member sends them.

use std::sync::Arc;
use std::time::Duration;

use eider_base::slots::Slots;
use eider_base::tasks::until;
use futures_util::future::BoxFuture;
use tokio::time::{Instant, sleep};

use crate::delivery::Pair;
use crate::failure::{Cause, Failure};
use crate::handle::StreamHandle;
use crate::queue::{QueueLimits, QueuedStanza};
use crate::stream::CLOSE_TIMEOUT;
use crate::{Federation, Shared, outbox};

/// How long new stanzas wait for the outbox to be read. Until it is, the queue accepts only stored messages.
const OUTBOX_READ_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a connection attempt can delay the move of its slot.
const CONNECT_GRACE: Duration = Duration::from_secs(5);
/// The timeout for sending stanzas that are not in the outbox. Senders to these domains wait meanwhile.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);
/// How long other servers are given to end their streams.
const PEER_CLOSE_TIMEOUT: Duration = Duration::from_millis(300);

impl Federation {
    /// Sends what the outbox has for the domains of these slots, before anything new.
    ///
    /// # Errors
    /// If the database fails.
    pub fn resume_outbox<'a>(
        &'a self,
        slots: &'a Slots,
    ) -> BoxFuture<'a, Result<(), eider_storage::Error>> {
        Box::pin(async move {
            let (shared, mut taken) = (&self.0, Vec::new());
            let config = shared.config.borrow().clone();
            for (from, to) in shared.storage.outbox_pairs().await? {
                let is_server = config.federation.enabled && config.component(&to).is_none();
                // The pair still exists if a move of its slot was cancelled.
                let is_known = shared.pairs.lock().find(&from, &to).is_some();
                if is_server && !is_known && shared.is_in(slots, &to) {
                    let _ = shared.with_pair(&from, &to, |pair| {
                        pair.schedule_outbox_read();
                        taken.push(pair.clone());
                        Ok(())
                    });
                }
            }
            let limits = QueueLimits::of(&config.federation);
            let is_read = |pair: &Arc<Pair>| pair.queue.stored_from(limits).is_none();
            until(OUTBOX_READ_TIMEOUT, || taken.iter().all(is_read)).await;
            Ok(())
        })
    }

    /// The slots in which a stanza that is not in the outbox waits for a stream to open.
    pub fn connecting(&self) -> Slots {
        let (pairs, now) = (self.0.pairs.lock().all(), Instant::now());
        let connects = |pair: &&Arc<Pair>| {
            let since = pair.connecting_since();
            since.is_some_and(|since| now < since + CONNECT_GRACE) && pair.queue.is_urgent()
        };
        let slot = |pair: &Arc<Pair>| self.0.peers.slot_of_domain(&pair.to);
        pairs.iter().filter(connects).map(slot).collect()
    }

    /// Closes the queues and streams for the domains of these slots, which accept no more stanzas. Their next home sends the
    /// messages left in the outbox. Other remaining stanzas are returned to their senders.
    pub fn give_away<'a>(&'a self, slots: &'a Slots) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let shared = &self.0;
            let mut pairs = shared.pairs.lock().all();
            pairs.retain(|pair| shared.is_in(slots, &pair.to));
            pairs.iter().for_each(|pair| pair.queue.close_for_move());
            until(DRAIN_TIMEOUT, || {
                pairs.iter().all(|pair| pair.is_drained_or_unreachable())
            })
            .await;
            for pair in &pairs {
                pair.cancel.cancel();
                shared.pairs.lock().remove(pair);
            }
            let streams = shared.streams_with(&pairs, |domain| shared.is_in(slots, domain));
            streams.iter().for_each(|stream| stream.end());
            // By then, each stream has had everything confirmed, or has signalled that stanzas may be resent.
            until(2 * CLOSE_TIMEOUT, || {
                !pairs.iter().any(|pair| pair.has_stream())
            })
            .await;
            let is_over = |stream: &Arc<StreamHandle>| stream.is_over();
            until(PEER_CLOSE_TIMEOUT, || streams.iter().all(is_over)).await;
            let left = pairs
                .iter()
                .flat_map(|pair| pair.queue.give_up(|_, _| true));
            let left = left
                .filter(|one| one.outbound.outbox_seq.is_none())
                .collect();
            shared.tasks.spawn(shared.clone().bounce(left));
            // Otherwise the next home would resend confirmed messages.
            while !shared.pending_deletes.write(&*shared.storage).await {
                sleep(outbox::RETRY).await;
            }
        })
    }
}

impl Shared {
    fn is_in(&self, slots: &Slots, domain: &str) -> bool {
        slots.contains(&self.peers.slot_of_domain(domain))
    }

    async fn bounce(self: Arc<Self>, left: Vec<QueuedStanza>) {
        let error = Failure::new(
            Cause::Timeout,
            "the remote server could not be reached in time",
        )
        .to_error();
        outbox::bounce(&*self.arrivals, &self.pending_deletes, left, &error).await;
    }
}
