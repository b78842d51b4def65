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

/// The most pending requests in total.
const PENDING_MAX: usize = 10_000;
/// The most pending requests of one account or component.
const PER_REQUESTER_MAX: usize = 100;
/// How long an answer may take.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

struct Pending {
    requester: BareJid,
    waiter: oneshot::Sender<Stanza>,
}

/// The unanswered requests by id, limited in total and for each requester.
#[derive(Default)]
pub struct PendingRequests(Mutex<HashMap<String, Pending, RandomState>>);

impl PendingRequests {
    /// Registers a request, and returns its id and the receiver of its answer. `None` if a limit is reached.
    pub fn expect(&self, requester: &BareJid) -> Option<(String, oneshot::Receiver<Stanza>)> {
        let mut pending = self.0.lock();
        // Drop the requests that have timed out or were cancelled.
        pending.retain(|_, request| !request.waiter.is_closed());
        let own_count = pending
            .values()
            .filter(|request| request.requester == *requester)
            .count();
        if pending.len() >= PENDING_MAX || own_count >= PER_REQUESTER_MAX {
            return None;
        }
        let (waiter, answer) = oneshot::channel();
        let id = token();
        let requester = requester.clone();
        pending.insert(id.clone(), Pending { requester, waiter });
        Some((id, answer))
    }

    /// Passes a response to the task that waits for it. Returns false if there is none.
    pub fn is_answered(&self, reply: &Stanza) -> bool {
        let pending = reply.id().and_then(|id| self.0.lock().remove(&*id));
        pending.is_some_and(|pending| pending.waiter.send(reply.clone()).is_ok())
    }

    /// Reports the number of pending requests.
    pub fn measure(&self, metrics: &Metrics) {
        let waiting = self
            .0
            .lock()
            .values()
            .filter(|request| !request.waiter.is_closed())
            .count();
        metrics.limit("privileged_requests", waiting, PENDING_MAX);
    }
}

/// The answer, if it comes in time.
pub async fn answer_or_timeout(answer: oneshot::Receiver<Stanza>) -> Option<Stanza> {
    timeout(RESPONSE_TIMEOUT, answer).await.ok()?.ok()
}
