//! Keeps a resumable session's mirror up to date.
//!
//! Stream management (XEP-0198) counts the stanzas in each direction, and a client can resume only if the server's counts cover
//! its own. The session therefore updates the mirror before it writes to its client. Before each write, `send_mirror_update`
//! sends the changes. If it returns true, the session pauses in `poll_mirror` until the successor confirms them, and then writes.
//!
//! The session waits only for a successor that has been answering promptly (`Successor::Prompt`). A `Slow` one gets the updates,
//! but is not waited for, and an `Unreached` one gets nothing. The mirror can then fall behind the client, and
//! `has_passed_copy` detects that after a failover.
//!
//! An update usually carries only the counters and the newly sent stanzas. The rarely changing *state* (presence, flags and
//! joined rooms) is added when the version of the session's handle has changed. A *whole* update replaces the entire mirror.

use std::task::{Context, Poll};
use std::time::Duration;

use eider_core::peers::messages::{MirrorState, MirrorUpdate, PaidPositions, SentStanza};
use eider_core::peers::{MirrorUrgency, Successor, messages};
use eider_core::sessions::mailbox::{Gap, Missed};
use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::Session;
use super::mirror_progress::{Counters, MirrorProgress, MirrorStep};
use crate::saved;
use crate::saved::{Orphaned, Saved};

/// How often to check whether an unreachable successor is reachable again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The state that was last sent to a session's mirror.
pub(super) struct Mirrored {
    progress: MirrorProgress,
    /// The pending confirmation, if the session is waiting for it. It yields false if the update failed. A timeout yields true,
    /// and the successor then counts as slow.
    confirmation: Option<BoxFuture<'static, bool>>,
}

impl Session {
    /// Starts mirroring if the session is resumable and mirrors are enabled.
    pub(super) fn begin_mirror(&mut self) {
        let peers = &self.parts.sessions.peers;
        let is_resumable = self.is_resumable();
        let is_wanted = peers.is_member() && self.parts.config.borrow().cluster.mirrors;
        self.mirrored = (is_wanted && is_resumable && self.account().is_some()).then(|| {
            Box::new(Mirrored {
                progress: MirrorProgress::new(peers.slot(self.handle.bare.as_str())),
                confirmation: None,
            })
        });
    }

    /// Stops mirroring, and tells the successor to drop the mirror.
    pub(super) fn end_mirror(&mut self) {
        if let Some(mirrored) = self.mirrored.take() {
            let end = messages::Unmirror {
                key: self.handle.key,
            };
            self.parts
                .sessions
                .peers
                .notify_run(mirrored.progress.run(), &end);
        }
    }

    /// Called when the client resumes. After a failover, it starts duplicate detection, because the client resends messages that
    /// were stored but not counted. It also sends the presence that the failed home held back.
    pub(super) fn recover_after_failover(&mut self, id: &str) {
        let Some((orphaned, account)) = self.orphaned.take().zip(self.account()) else {
            return;
        };
        // The mirror has `reachable_count`, which no longer holds.
        self.handle.changed();
        let parts = &self.parts;
        let now = eider_base::clock::timestamp();

        // The resumption id names this session first, and then earlier ones that its client failed to resume. While the check
        // lasts, possible resends are compared with the stored messages of these sessions, so that none is stored twice.
        let lineage = parts.resumables.read(id);
        let mut check = parts
            .resends
            .check_for(account, lineage, Instant::now(), now);
        // The mirror's count of handled stanzas lags by at most `uncounted`. If the session has handled that many, the client can
        // resend only the latest messages of this session, so older messages and earlier sessions need no comparison.
        let uncounted = parts.config.borrow().limits.uncounted();
        if (self.sm.as_ref()).is_some_and(|sm| sm.handled as usize >= uncounted) {
            check.limit_to_latest(uncounted);
        }
        *self.handle.resends.lock() = check;

        let missed = Missed {
            presence: orphaned.has_missed,
            events: false,
        };
        parts.presence.resend_missed(&self.handle, missed);
    }

    /// The failover state to save with the session, if its previous home failed recently. It is still returned for a while after
    /// the client has resumed, because the client may not have resent everything yet. A session that is restored with this state
    /// starts duplicate detection again.
    pub(super) fn recent_failover(&self) -> Option<Orphaned> {
        let sm = self.sm.as_ref()?;
        let own = self.parts.resumables.read(sm.id.as_ref()?).first().copied();
        let mut check = self.handle.resends.lock();
        check.forget_if_over(Instant::now());
        let expects_resends = own.is_some_and(|own| check.failed().contains(&own));
        let resumed = Orphaned { has_missed: false };
        self.orphaned.or(expects_resends.then_some(resumed))
    }

    /// Waits for a pending confirmation from the mirror. Returns true if the wait has just ended, and false if none was pending.
    pub(super) fn poll_mirror(&mut self, cx: &mut Context<'_>) -> Poll<bool> {
        let Some(mirrored) = self.mirrored.as_mut() else {
            return Poll::Ready(false);
        };
        let Some(confirmation) = mirrored.confirmation.as_mut() else {
            return Poll::Ready(false);
        };
        let is_confirmed = std::task::ready!(confirmation.as_mut().poll(cx));
        mirrored.confirmation = None;
        mirrored.progress.on_confirmed();
        if !is_confirmed {
            // The successor does not have this mirror, so start again with a full copy.
            self.end_mirror();
            self.begin_mirror();
        }
        Poll::Ready(true)
    }

    /// Sends changes to the mirror. Returns whether the session must wait for the confirmation before it writes.
    pub(super) fn send_mirror_update(&mut self) -> bool {
        let (Some(mirrored), Some(sm)) = (self.mirrored.as_mut(), self.sm.as_ref()) else {
            return false;
        };
        let progress = &mut mirrored.progress;
        let peers = &self.parts.sessions.peers;

        let successor = peers.successor(progress.slot());
        let current = Counters {
            version: self.handle.version(),
            sent: sm.sent,
            acknowledged: sm.acknowledged,
            handled: sm.handled,
            is_inactive: self.client_state.is_inactive(),
        };
        let has_output = self
            .stream
            .as_ref()
            .is_some_and(|stream| stream.unwritten() > 0);
        let step = progress.next_step(current, successor, has_output, self.limits.inbox_stanzas);

        if let Some(previous) = progress.move_to(successor) {
            let key = self.handle.key;
            peers.notify_run(previous, &messages::Unmirror { key });
        }
        let run = progress.run();
        if successor == Successor::Unreached {
            self.wake_at(Instant::now() + RETRY_INTERVAL);
        }

        let urgency = match step {
            MirrorStep::Nothing => return false,
            // Nothing waits for this update, because a client that resumes repeats its count.
            MirrorStep::AcknowledgementOnly => MirrorUrgency::Soon,
            MirrorStep::Update {
                must_wait: true, ..
            } => MirrorUrgency::Awaited,
            MirrorStep::Update { .. } => MirrorUrgency::Now,
        };
        let Some(update) = self.build_mirror_update(step, current) else {
            return false;
        };

        let peers = &self.parts.sessions.peers;
        let confirmation = peers.update_mirror(run, update, urgency);
        if step != MirrorStep::AcknowledgementOnly
            && let Some(mirrored) = self.mirrored.as_mut()
        {
            mirrored.confirmation = confirmation;
        }
        urgency == MirrorUrgency::Awaited
    }

    /// Builds the update with the changes since the last one, or with the whole session, and records it as sent.
    fn build_mirror_update(&mut self, step: MirrorStep, current: Counters) -> Option<MirrorUpdate> {
        let progress = &mut self.mirrored.as_mut()?.progress;
        let sm = self.sm.as_ref()?;
        let handle = &self.handle;
        let last = progress.last_sent();
        let is_whole = matches!(step, MirrorStep::Update { is_whole: true, .. });

        let queue = sm.unacknowledged();
        let new_count = if is_whole {
            queue.len()
        } else {
            queue.len().min(sm.sent.wrapping_sub(last.sent) as usize)
        };
        // The mirror timestamps each stanza on arrival. The stanzas of a full copy are older, so they carry their own time.
        let sent = queue.iter().skip(queue.len() - new_count).map(|stanza| {
            let delivery = if is_whole {
                saved::delayed_delivery(stanza, handle.bare.domain())
            } else {
                saved::delivery(stanza)
            };
            SentStanza {
                xml: delivery.stanza,
                debt: delivery.debt,
                is_generated: delivery.copy,
            }
        });

        // A seat's `heard` changes with each message, so the changed positions are sent separately from the state.
        let mut heard = Vec::new();
        // Read the version under the rooms' lock, because updates name each room by its index in the state.
        let version = handle.with_seats(|seats| {
            for (seat, index) in seats.0.iter_mut().zip(0..) {
                if !std::mem::replace(&mut seat.is_mirrored, true) {
                    heard.push((index, seat.heard));
                    if !seat.step.is_none() {
                        heard.push((index, seat.step.to_negative_position()));
                    }
                }
            }
            handle.version()
        });

        let mut state = None;
        if is_whole || version != last.version {
            let mut saved = Saved::of(handle, sm, self.identity.mechanism.as_str());
            saved.has_missed = self.orphaned.is_some_and(|orphaned| orphaned.has_missed);
            saved.reachable_count = self.orphaned.and(self.reachable_count);
            // If the session is holding stanzas that a failover would lose, the mirror gets a gap. It keeps the client from
            // resuming from this mirror without noticing the loss.
            saved.add_gap(self.gaps.is_mirror_incomplete.then_some(Gap::State));
            let json = serde_json::to_string(&saved).ok()?;
            state = Some(MirrorState {
                slot: progress.slot(),
                resumption_id: sm.id.clone()?,
                account: handle.account?.0,
                saved_json: json,
            });
            // The state includes these positions.
            heard.clear();
        }

        // The next home need not deliver paid messages again.
        let sessions = &self.parts.sessions;
        let paid = sessions.with(handle.bare.as_str(), |entry| Some(entry?.ledger.paid()));
        let paid = paid.unwrap_or_default();

        progress.on_sent(step, Counters { version, ..current });
        Some(MirrorUpdate {
            key: handle.key,
            state,
            is_whole,
            is_inactive: current.is_inactive,
            handled: sm.handled,
            acknowledged: sm.acknowledged,
            sent: sent.collect(),
            heard,
            paid: PaidPositions {
                up_to: paid.up_to.0,
                above: paid.numbers_above(),
            },
        })
    }
}
