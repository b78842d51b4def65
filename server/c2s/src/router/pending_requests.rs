//! Requests that this server has sent on someone's behalf. Responses are matched to them by ids that cannot be guessed.

use std::collections::HashMap;
use std::time::Duration;

use eider_base::metrics::Metrics;
use eider_xep::pep::token;
use eider_xmpp::jid::BareJid;
use eider_xmpp::stanza::Stanza;
use foldhash::fast::RandomState;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Requests of all together.
const PENDING_MAX: usize = 10_000;
/// Requests of one account, or of one component.
const OF_ONE_MAX: usize = 100;
/// How long an answer may take.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

struct Pending {
    asker: BareJid,
    told: oneshot::Sender<Stanza>,
}

/// The unanswered requests by id, limited in total and for each requester.
#[derive(Default)]
pub struct PendingRequests(Mutex<HashMap<String, Pending, RandomState>>);

impl PendingRequests {
    /// An id for a request, and who is told of its answer. `None` where too many wait already, of all or of who asks.
    pub fn expect(&self, asker: &BareJid) -> Option<(String, oneshot::Receiver<Stanza>)> {
        let mut pending = self.0.lock();
        // Nobody waits any more for those whose time is over.
        pending.retain(|_, one| !one.told.is_closed());
        let of_one = pending.values().filter(|one| one.asker == *asker).count();
        if pending.len() >= PENDING_MAX || of_one >= OF_ONE_MAX {
            return None;
        }
        let (told, answer) = oneshot::channel();
        let id = token();
        let asker = asker.clone();
        pending.insert(id.clone(), Pending { asker, told });
        Some((id, answer))
    }

    /// Whether a result or an error is such an answer.
    pub fn is_answered(&self, reply: &Stanza) -> bool {
        let pending = reply.id().and_then(|id| self.0.lock().remove(&*id));
        pending.is_some_and(|pending| pending.told.send(reply.clone()).is_ok())
    }

    /// Reports their number.
    pub fn measure(&self, metrics: &Metrics) {
        let waiting = self
            .0
            .lock()
            .values()
            .filter(|one| !one.told.is_closed())
            .count();
        metrics.limit("privileged_requests", waiting, PENDING_MAX);
    }
}

/// The answer, if it comes in time.
pub async fn within_time(answer: oneshot::Receiver<Stanza>) -> Option<Stanza> {
    timeout(RESPONSE_TIMEOUT, answer).await.ok()?.ok()
}
