//! A semaphore with priorities, the [`WeightedGate`]. Under overload, requests with a higher weight (that of their traffic class)
//! are served first, and those with a lower weight are refused first.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use eider_base::metrics::Metrics;
use parking_lot::Mutex;
use tokio::sync::oneshot;

/// A semaphore whose waiters are served by descending weight, then in order of arrival. If too many wait, the newest of those
/// with the lowest weight is refused.
#[derive(Debug)]
pub struct WeightedGate {
    state: Mutex<State>,
    max_waiting: usize,
}

#[derive(Debug)]
struct State {
    free: usize,
    arrivals: u64,
    waiting: BTreeMap<(Reverse<u32>, u64), oneshot::Sender<()>>,
}

/// The request was refused because the queue is full. The caller can try again later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the server is overloaded")]
pub struct QueueFull;

/// A permit of a [`WeightedGate`]. Dropping it releases the permit.
#[derive(Debug)]
pub struct GatePermit(Arc<WeightedGate>);

impl WeightedGate {
    /// Creates a gate with this number of permits, and a queue of at most `max_waiting` waiters.
    pub fn new(permits: usize, max_waiting: usize) -> Arc<Self> {
        let state = State {
            free: permits,
            arrivals: 0,
            waiting: BTreeMap::new(),
        };
        Arc::new(WeightedGate {
            state: Mutex::new(state),
            max_waiting,
        })
    }

    /// Takes a permit if one is free, without waiting.
    pub fn try_enter(self: &Arc<Self>) -> Option<GatePermit> {
        let mut state = self.state.lock();
        if state.free == 0 {
            return None;
        }
        state.free -= 1;
        Some(GatePermit(self.clone()))
    }

    /// Takes a permit, and waits for one if necessary.
    ///
    /// # Errors
    /// [`QueueFull`] if the queue is full and this request has the lowest weight.
    pub async fn enter(self: &Arc<Self>, weight: u32) -> Result<GatePermit, QueueFull> {
        let (served, waiter) = oneshot::channel();
        {
            let mut state = self.state.lock();
            if state.free > 0 {
                state.free -= 1;
                return Ok(GatePermit(self.clone()));
            }
            state.arrivals += 1;
            let queue_key = (Reverse(weight), state.arrivals);
            state.waiting.insert(queue_key, served);
            if state.waiting.len() > self.max_waiting {
                state.waiting.pop_last();
            }
        }
        // If this future is cancelled just after it was granted a permit, the guard passes the permit to the next waiter.
        let mut waiter = Waiting {
            gate: self,
            receiver: waiter,
        };
        match (&mut waiter.receiver).await {
            Ok(()) => Ok(GatePermit(self.clone())),
            Err(_) => Err(QueueFull),
        }
    }

    fn release(&self) {
        let mut state = self.state.lock();
        while let Some((_, waiter)) = state.waiting.pop_first() {
            if waiter.send(()).is_ok() {
                return;
            }
        }
        state.free += 1;
    }

    /// Reports the length of the queue as the limit with this name.
    pub fn measure(&self, metrics: &Metrics, name: &str) {
        let waiting = self.state.lock().waiting.len();
        metrics.limit(name, waiting, self.max_waiting);
    }
}

impl Drop for GatePermit {
    fn drop(&mut self) {
        self.0.release();
    }
}

/// An entry in the queue. Dropping it releases a permit that was granted but not taken.
struct Waiting<'a> {
    gate: &'a WeightedGate,
    receiver: oneshot::Receiver<()>,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.receiver.close();
        if self.receiver.try_recv().is_ok() {
            self.gate.release();
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;

    use super::*;

    #[tokio::test]
    async fn the_heaviest_is_served_first_and_the_lightest_shed() {
        let gate = WeightedGate::new(1, 3);
        let first = gate.enter(1).await.expect("free");
        assert!(gate.try_enter().is_none());
        let (served, mut order) = mpsc::unbounded_channel();
        let mut tasks = Vec::new();
        for (name, weight) in [("light", 1), ("normal", 10), ("vip", 50), ("normal2", 10)] {
            let (gate, served) = (gate.clone(), served.clone());
            tasks.push(tokio::spawn(async move {
                let result = gate.enter(weight).await;
                let _ = served.send((name, result.is_ok()));
            }));
            tokio::task::yield_now().await;
        }
        assert_eq!(
            order.recv().await,
            Some(("light", false)),
            "a fourth does not fit"
        );
        drop(first);
        for name in ["vip", "normal", "normal2"] {
            assert_eq!(order.recv().await, Some((name, true)));
        }
        for task in tasks {
            task.await.expect("no panic");
        }
        assert!(gate.try_enter().is_some(), "the place is free again");
    }

    #[tokio::test]
    async fn a_dropped_waiter_gives_its_place_back() {
        let gate = WeightedGate::new(1, 3);
        let first = gate.enter(1).await.expect("free");
        let mut waiting = Box::pin(gate.enter(1));
        assert!(futures_util::poll!(&mut waiting).is_pending());
        drop(first);
        drop(waiting);
        assert!(gate.try_enter().is_some());
    }
}
