//! When each member was stopped or has crashed, which decides what a client must put up with.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A client may notice an outage this long after it has ended.
const AFTERMATH: Duration = Duration::from_secs(2);

struct Outage {
    member: usize,
    is_crash: bool,
    began: Instant,
    ended: Option<Instant>,
}

pub struct Timeline {
    began: Instant,
    outages: Mutex<Vec<Outage>>,
    /// The members to which a load balancer would send new connections.
    ready: Mutex<Vec<usize>>,
}

impl Timeline {
    pub fn new(ready: Vec<usize>) -> Timeline {
        Timeline {
            began: Instant::now(),
            outages: Mutex::default(),
            ready: Mutex::new(ready),
        }
    }

    /// The time since the start, for the output.
    pub fn stamp(&self) -> String {
        format!("{:9.3}", self.began.elapsed().as_secs_f64())
    }

    pub fn ready_members(&self) -> Vec<usize> {
        self.ready.lock().clone()
    }

    pub fn begin_outage(&self, member: usize, is_crash: bool) {
        self.ready.lock().retain(|ready| *ready != member);
        self.outages.lock().push(Outage {
            member,
            is_crash,
            began: Instant::now(),
            ended: None,
        });
    }

    /// Records that the cluster has recovered, and now has these members.
    pub fn end_outage(&self, ready: Vec<usize>) {
        *self.ready.lock() = ready;
        for outage in self.outages.lock().iter_mut() {
            outage.ended.get_or_insert_with(Instant::now);
        }
    }

    fn any_since(&self, since: Instant, is_wanted: impl Fn(&Outage) -> bool) -> bool {
        let is_recent = |outage: &&Outage| outage.ended.is_none_or(|at| at + AFTERMATH > since);
        let outages = self.outages.lock();
        outages.iter().rev().take_while(is_recent).any(is_wanted)
    }

    pub fn has_crash_since(&self, since: Instant) -> bool {
        self.any_since(since, |outage| outage.is_crash)
    }

    /// Whether a connection to this member may break now. Any may in a crash, because the session's home may be gone. A member
    /// that stops also ends the logins that have reached it.
    pub fn excuses_disconnection(&self, member: usize, logged_in_at: Option<Instant>) -> bool {
        self.any_since(Instant::now(), |outage| {
            let is_new = logged_in_at.is_none_or(|at| at > outage.began);
            outage.is_crash || outage.member == member || is_new
        })
    }
}
