//! Parcels that have come are begun one after the other for each sender. Most need no waiting, and are done by who reads them; a
//! sender has a lane only while one of its parcels waits.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::hash::BuildHasher;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use foldhash::fast::RandomState;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::protocol::Route;

type Work = BoxFuture<'static, ()>;

/// See [`Lanes::hold`].
pub struct Held {
    _wakes: oneshot::Sender<()>,
}

/// See the module's documentation.
#[derive(Default)]
pub struct Lanes {
    hasher: RandomState,
    waiting: Mutex<HashMap<u64, VecDeque<Work>, RandomState>>,
}

impl Lanes {
    /// The lane of a parcel's sender. What has come by a stream has one of its own: it may wait for other members, and no
    /// other lane waits for it.
    pub fn of(&self, route: &Route<'_>) -> Option<u64> {
        Some(self.lane(route.sender?, route.is_from_stream))
    }

    fn lane(&self, sender: &str, has_arrived: bool) -> u64 {
        self.hasher.hash_one((sender, has_arrived))
    }

    /// Waits behind what streams have brought of this sender, and holds up what they bring next while the result lives.
    pub async fn hold(self: &Arc<Self>, sender: &str) -> Option<Held> {
        let (given, taken) = oneshot::channel();
        let wait = async move {
            let (held, let_go) = oneshot::channel();
            drop(given.send(Held { _wakes: held }));
            let _ = let_go.await;
        };
        self.run(Some(self.lane(sender, true)), Box::pin(wait));
        taken.await.ok()
    }

    /// Does the work behind all that its lane has. Never waits.
    pub fn run(self: &Arc<Self>, lane: Option<u64>, work: Work) {
        if let Some(lane) = lane {
            match self.waiting.lock().entry(lane) {
                Entry::Occupied(mut busy) => return busy.get_mut().push_back(work),
                Entry::Vacant(free) => drop(free.insert(VecDeque::new())),
            }
        }
        let mut next = Some(work);
        while let Some(work) = next {
            // A panic costs one parcel, whose sender is told.
            let mut work = AssertUnwindSafe(work).catch_unwind();
            if (&mut work).now_or_never().is_none() {
                let lanes = self.clone();
                return drop(tokio::spawn(async move {
                    let _ = work.await;
                    while let Some(work) = lanes.next(lane) {
                        let _ = AssertUnwindSafe(work).catch_unwind().await;
                    }
                }));
            }
            next = self.next(lane);
        }
    }

    /// What is next in a lane; one that has nothing is no more.
    fn next(&self, lane: Option<u64>) -> Option<Work> {
        let lane = lane?;
        let mut waiting = self.waiting.lock();
        let next = waiting.get_mut(&lane)?.pop_front();
        if next.is_none() {
            waiting.remove(&lane);
        }
        next
    }
}
