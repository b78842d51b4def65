//! The handlers of the messages that keep copies of other members' sessions here, and the pace at which this member sends its
//! own.

use std::sync::Arc;
use std::time::Duration;

use eider_base::slots::Slots;
use eider_c2s::mirrors::Mirrors;
use eider_core::peers::{Handle, Peers, Receipt, Source, messages};
use eider_core::sessions::SessionHandle;
use eider_core::sessions::control::Control;
use tokio::time::sleep;

use super::Dispatcher;

/// Idle sessions get their new mirrors within this time. All at once, they would delay the messages after a failover. A session
/// with anything to do sends its mirror first anyway.
const RENEWAL_TIME: Duration = Duration::from_secs(2);
const RENEWAL_ROUNDS_MAX: u32 = 40;
/// A round has at least this many sessions, so that few sessions have no delay.
const ROUND_SESSIONS_MIN: usize = 100;

/// Makes these sessions check where their mirrors belong.
pub(super) async fn renew(sessions: Vec<Arc<SessionHandle>>) {
    let per_round = sessions.len().div_ceil(RENEWAL_ROUNDS_MAX as usize);
    for round in sessions.chunks(per_round.max(ROUND_SESSIONS_MIN)) {
        for session in round {
            let _ = session.mailbox.control(Control::Reconfigured);
        }
        sleep(RENEWAL_TIME / RENEWAL_ROUNDS_MAX).await;
    }
}

/// Has all members drop the copies from the move of these slots, when their sessions have new mirrors. The slots were opened here
/// at `revision`.
pub(crate) async fn finish_handover(
    peers: Peers,
    mirrors: Arc<Mirrors>,
    slots: Slots,
    revision: u64,
) {
    sleep(2 * RENEWAL_TIME).await;
    mirrors.finish_handover(&slots, revision);
    peers.notify_all(|| Some(messages::HandoverDone { slots, revision }));
}

impl Handle<Dispatcher> for messages::Mirror {
    async fn handle(self, dispatcher: Arc<Dispatcher>, source: Source, receipt: Receipt) {
        if dispatcher.mirrors.take(source.run, self.news) {
            receipt.done();
        }
    }
}

impl Handle<Dispatcher> for messages::MirrorShared {
    async fn handle(self, dispatcher: Arc<Dispatcher>, source: Source, receipt: Receipt) {
        if dispatcher.mirrors.take_shared(source.run, self) {
            receipt.done();
        }
    }
}

impl Handle<Dispatcher> for messages::Unmirror {
    async fn handle(self, dispatcher: Arc<Dispatcher>, source: Source, receipt: Receipt) {
        dispatcher.mirrors.remove(source.run, self.key);
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::Handover {
    async fn handle(self, dispatcher: Arc<Dispatcher>, source: Source, receipt: Receipt) {
        dispatcher.mirrors.hold(source.run, self);
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::HandoverDone {
    async fn handle(self, dispatcher: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        (dispatcher.mirrors).finish_handover(&self.slots, self.revision);
        receipt.done();
    }
}
