//! Keeps an account's IQ `set` requests to one addressee in order when they come from sessions on other cluster members.
//!
//! A session sends an addressee no request until the last one is answered. But it can be replaced while one is unanswered, and
//! that request must not overtake those of the account's next session.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

/// A request that hangs holds up the account's other sessions for this long at most.
const WAIT_TIMEOUT: Duration = Duration::from_secs(10);

/// The bare JIDs of sender and addressee.
type Key = (String, String);

/// The newest unfinished request of each pair. Its token is cancelled when it is finished.
#[derive(Default)]
pub(super) struct WriteOrder(Mutex<HashMap<Key, Arc<CancellationToken>>>);

/// A request's place in the order. Dropping it lets the next request begin.
pub(super) struct Ticket {
    order: Arc<WriteOrder>,
    key: Key,
    previous: Option<Arc<CancellationToken>>,
    finished: Arc<CancellationToken>,
}

impl WriteOrder {
    /// Takes the next place. Call it in the order in which requests arrive.
    pub(super) fn ticket(self: &Arc<Self>, from: &str, to: &str) -> Ticket {
        let key = (from.to_owned(), to.to_owned());
        let finished = Arc::<CancellationToken>::default();
        Ticket {
            previous: self.0.lock().insert(key.clone(), finished.clone()),
            order: self.clone(),
            key,
            finished,
        }
    }
}

impl Ticket {
    /// Waits until the previous request is finished.
    pub(super) async fn wait(&self) {
        if let Some(previous) = &self.previous {
            let _ = tokio::time::timeout(WAIT_TIMEOUT, previous.cancelled()).await;
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.finished.cancel();
        let mut newest = self.order.0.lock();
        let own = |token| Arc::ptr_eq(token, &self.finished);
        if newest.get(&self.key).is_some_and(own) {
            newest.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_request_waits_only_for_the_previous_one_of_its_pair() {
        let order = Arc::<WriteOrder>::default();
        let may_begin = |ticket: &Ticket| ticket.wait().now_or_never().is_some();
        let [first, second, third] = [(); 3].map(|()| order.ticket("anna@h", "room@c"));
        let other = order.ticket("anna@h", "hall@c");
        assert!(may_begin(&first) && may_begin(&other) && !may_begin(&second));
        drop(first);
        assert!(may_begin(&second) && !may_begin(&third));
        drop((second, third, other));
        assert!(order.0.lock().is_empty());
    }
}
