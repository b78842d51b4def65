//! Handles messages from other cluster members in order, with one lane for each sending account or room.
//!
//! A sender's messages for a room have a lane of their own, because they wait while the room's queue is full.
//!
//! Most handlers finish without waiting, and run directly in the channel's reader. A lane exists only while one of its sender's
//! messages is waiting.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::hash::BuildHasher;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use eider_base::tasks;
use eider_config::ConfigWatch;
use foldhash::fast::RandomState;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::host_slots::domain_of;
use super::protocol::Route;
use crate::spec::Component;

type Work = BoxFuture<'static, ()>;

/// Blocks a lane until it is dropped. Returned by [`Lanes::hold`].
pub struct LaneGuard {
    _release: oneshot::Sender<()>,
}

/// The queues of all senders that have a message in progress.
#[derive(Default)]
pub struct Lanes {
    hasher: RandomState,
    waiting: Mutex<HashMap<u64, VecDeque<Work>, RandomState>>,
}

impl Lanes {
    /// The lane of a message's sender. Stanzas from remote servers and components have a separate lane, which may wait for other
    /// members because no other lane waits for it.
    pub fn of(&self, route: &Route<'_>, config: &ConfigWatch) -> Option<u64> {
        let sender = route.sender?;
        let is_room = |name: &&str| {
            let config = config.borrow();
            let service = Component::of(&config, domain_of(name));
            matches!(service, Some((Component::Rooms, _)))
        };
        let room = route.room.or(route.addressee).filter(is_room);
        Some(match room {
            Some(room) if !route.is_from_stream => self.hasher.hash_one((sender, room)),
            _ => self.lane(sender, route.is_from_stream),
        })
    }

    fn lane(&self, sender: &str, is_from_stream: bool) -> u64 {
        self.hasher.hash_one((sender, is_from_stream))
    }

    /// Waits for this sender's earlier stanzas from s2s or component streams, and blocks its later ones until the result is
    /// dropped.
    pub async fn hold(self: &Arc<Self>, sender: &str) -> Option<LaneGuard> {
        let (guard_sender, guard_receiver) = oneshot::channel();
        let wait = async move {
            let (held, released) = oneshot::channel();
            drop(guard_sender.send(LaneGuard { _release: held }));
            let _ = released.await;
        };
        self.run(Some(self.lane(sender, true)), Box::pin(wait));
        guard_receiver.await.ok()
    }

    /// Runs `work` after everything that is already in its lane, or at once if `lane` is `None`. Never blocks: work that is not
    /// ready when it is first polled moves to its own task, which then also runs the rest of the lane.
    pub fn run(self: &Arc<Self>, lane: Option<u64>, work: Work) {
        if let Some(lane) = lane {
            match self.waiting.lock().entry(lane) {
                Entry::Occupied(mut busy) => return busy.get_mut().push_back(work),
                Entry::Vacant(free) => drop(free.insert(VecDeque::new())),
            }
        }
        let mut next = Some(work);
        while let Some(work) = next {
            // A panic loses only this message, and its sender gets a failure.
            let mut work = AssertUnwindSafe(work).catch_unwind();
            if (&mut work).now_or_never().is_none() {
                let lanes = self.clone();
                return drop(tasks::spawn(async move {
                    let _ = work.await;
                    while let Some(work) = lanes.next(lane) {
                        let _ = AssertUnwindSafe(work).catch_unwind().await;
                    }
                }));
            }
            next = self.next(lane);
        }
    }

    /// Takes the next work from a lane, or removes the lane if it is empty.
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

#[cfg(test)]
mod tests {
    use eider_config::Config;
    use tokio::sync::watch;

    use super::*;

    #[test]
    fn only_a_room_gets_a_lane_of_its_own() {
        let (_sender, config) = watch::channel(Arc::new(Config::default()));
        let lanes = Lanes::default();
        let lane = |addressee: Option<&'static str>| {
            let route = Route {
                addressee,
                ..Route::by_name("anna@localhost")
            };
            lanes.of(&route, &config)
        };

        let hall = lane(Some("hall@conference.localhost"));
        assert_eq!(lane(Some("bert@localhost")), lane(None));
        assert_ne!(hall, lane(None));
        assert_ne!(hall, lane(Some("yard@conference.localhost")));

        let report = Route::by_name("anna@localhost").for_room("hall@conference.localhost");
        assert_eq!(lanes.of(&report, &config), hall);
    }
}
