//! Dials one peer at its known addresses, with backoff. Each [`ConnectionClass`] (a kind of traffic, such as consensus or
//! snapshots) gets its own connection, so that the kinds do not delay each other.
//!
//! One task per peer asks `Peer::to_dial` what is missing, and sleeps on `wake_dialler` while nothing is. Registered members
//! are kept connected, and other connections are dialled on demand. A dial is *urgent* if a caller is waiting for it, and then
//! skips the backoff. A peer that is neither registered nor in use is *forgotten*: its state is removed, and the task ends.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::LinkError;
use super::handshake::Failed;
use super::manager::Shared;
use super::messages::ConnectionClass;
use super::peer::{Peer, ToDial};

/// Minimum interval between dials of one peer.
const MIN_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum interval between background dials.
const MAX_INTERVAL: Duration = Duration::from_secs(1);

/// Backoff state for one peer.
struct Backoff {
    /// The time from the last attempt to the next, unless that is urgent.
    pause: Duration,
    /// When the last attempt began, on the store's clock.
    last: Option<Duration>,
    /// A counter that selects the second address of each dial, so that all addresses after the first are tried in turn.
    next: usize,
}

impl Shared {
    /// Dials a peer whenever a connection is needed, until the peer is forgotten.
    pub(super) async fn dial_for(self: Arc<Self>, peer: Arc<Peer>) {
        let mut backoff = Backoff {
            pause: MIN_INTERVAL,
            last: None,
            next: 0,
        };
        loop {
            let (class, urgent) = match peer.to_dial(self.stays_connected(peer.id)) {
                // `forget` fails if a caller has begun to use the peer in the meantime.
                ToDial::Forget if self.forget(&peer) => return,
                ToDial::Forget | ToDial::Nothing => {
                    backoff.pause = MIN_INTERVAL;
                    peer.wake_dialler.notified().await;
                    continue;
                }
                ToDial::Connection { class, urgent } => (class, urgent),
            };
            let delay = if urgent { MIN_INTERVAL } else { backoff.pause };
            let since = backoff
                .last
                .map_or(delay, |last| self.clock().now().saturating_sub(last));
            if since < delay {
                tokio::select! {
                    biased;
                    // The connection may no longer be needed, or may have become urgent.
                    () = peer.wake_dialler.notified() => {}
                    () = sleep(self.clock().wait(delay - since)) => {}
                }
                continue;
            }
            self.dial(&peer, class, &mut backoff).await;
        }
    }

    /// Tries the most likely address, which the address book lists first, and then one other. Afterwards it sets the next
    /// pause. A failure doubles it, and a peer that refuses the connection gets the maximum at once.
    async fn dial(
        self: &Arc<Self>,
        peer: &Arc<Peer>,
        class: ConnectionClass,
        backoff: &mut Backoff,
    ) {
        peer.dial_begins();
        let known = self.book.of(peer.id);
        let mut tried = known.iter().take(1).collect::<Vec<_>>();
        if known.len() > 1 {
            tried.push(&known[1 + backoff.next % (known.len() - 1)]);
            backoff.next += 1;
        }
        let mut outcome = Err(LinkError::Unreachable);
        for (at, address) in tried.iter().enumerate() {
            if at > 0 {
                sleep(self.clock().wait(MIN_INTERVAL)).await;
            }
            backoff.last = Some(self.clock().now());
            // Stop dialling as soon as the connection exists, for example because the peer has dialled this member.
            let filled = peer.changed.wait(|| peer.live(class).map(drop));
            outcome = tokio::select! {
                biased;
                () = filled => Ok(()),
                outcome = self.dial_at(peer, class, address) => outcome,
            };
            if outcome.is_ok() {
                break;
            }
        }
        backoff.last = backoff.last.or(Some(self.clock().now()));
        backoff.pause = match &outcome {
            Ok(()) => MIN_INTERVAL,
            Err(LinkError::Refused(_)) => MAX_INTERVAL,
            Err(_) => {
                let longer = (backoff.pause * 2).min(MAX_INTERVAL);
                // Subtract up to a quarter at random, so that two members do not dial each other in lockstep.
                longer - longer.mul_f64(self.parts.random.below(256) as f64 / 1024.0)
            }
        };
        peer.dial_ended(outcome.err());
    }

    /// Connects to one address and runs the handshake. It also succeeds if the peer dialled at the same time and its connection
    /// is kept instead, which the handshake reports as `Failed::Crossed`.
    async fn dial_at(
        self: &Arc<Self>,
        peer: &Arc<Peer>,
        class: ConnectionClass,
        address: &str,
    ) -> Result<(), LinkError> {
        let connecting = self.parts.transport.connect(address);
        let limit = self.clock().wait(self.parts.transport.connect_timeout());
        let connecting = timeout(limit, connecting).await;
        let result = match connecting {
            Err(_) => Err(Failed::TimedOut),
            Ok(Err(error)) => Err(error.into()),
            Ok(Ok(connected)) if connected.member != peer.id => Err(Failed::WrongMember),
            Ok(Ok(connected)) => self.introduce(peer, class, connected.stream).await,
        };
        match result {
            Ok(_) | Err(Failed::Crossed) => Ok(()),
            Err(failed) => {
                tracing::debug!(peer = %peer.id, address, %failed, "a dial has failed");
                Err(failed.into())
            }
        }
    }
}
