//! Keeps the followers of rooms that are not loaded, so that a login does not load each of its account's silent rooms.
//!
//! A subscriber's report to a room without a task is *parked* at the room's home. Whatever loads the room later gives it these
//! reports before its first job, so the followers get that job's events. For messages from before the report, a background task
//! compares the reported positions with the ends of the rooms' archives, and loads the rooms that have more.
//!
//! A report is parked first and checked afterwards. A message is therefore either stored before the check reads, or handled by a
//! task that starts after the report was parked. The session's own knowledge of the archive would not do: the room may have had
//! another home since the session read it.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use eider_base::retry;
use eider_core::messages::writer::Stored;
use eider_core::sessions::SessionHandle;
use eider_storage::{Error, MembershipFilter};
use eider_xmpp::jid::BareJid;
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep, timeout};

use super::followers::is_gone;
use crate::catch_up::RETRY_DELAY;
use crate::rejoin::SeatReport;
use crate::service::Shared;
use crate::task::{Job, Task, Work};

/// How long reports are gathered, so that those of one login share a query.
const GATHER_DELAY: Duration = Duration::from_millis(10);
const ROOMS_PER_QUERY: u32 = 1_000;
/// How often the sessions that ended without notice are dropped.
const PRUNE_INTERVAL: Duration = Duration::from_secs(60);
/// How long an account's removal waits for its rooms to load.
const LOAD_TIMEOUT: Duration = Duration::from_secs(20);

struct Report {
    session: Arc<SessionHandle>,
    position: i64,
}

#[derive(Default)]
struct Reports {
    /// For each room, the reports by the keys of their sessions. Each session limits how many rooms it follows.
    by_room: HashMap<BareJid, BTreeMap<u64, Report>>,
    /// The rooms that have got a report since their last check.
    unchecked: HashSet<BareJid>,
}

#[derive(Default)]
pub(crate) struct Parked {
    reports: Mutex<Reports>,
    has_unchecked: Notify,
}

impl Parked {
    /// The caller must keep the room's task from starting until this returns.
    pub(crate) fn add(&self, room: &BareJid, session: Arc<SessionHandle>, position: i64) {
        let mut reports = self.reports.lock();
        let of_room = reports.by_room.entry(room.clone()).or_default();
        of_room.insert(session.key, Report { session, position });
        reports.unchecked.insert(room.clone());
        self.has_unchecked.notify_one();
    }

    pub(super) fn remove(&self, room: &BareJid, key: u64) {
        let by_room = &mut self.reports.lock().by_room;
        if let Some(of_room) = by_room.get_mut(room) {
            of_room.remove(&key);
            if of_room.is_empty() {
                by_room.remove(room);
            }
        }
    }

    /// Drops the reports for rooms that move. Their sessions report to the next home.
    pub(crate) fn forget(&self, is_moving: impl Fn(&BareJid) -> bool) {
        self.reports
            .lock()
            .by_room
            .retain(|room, _| !is_moving(room));
    }

    fn take(&self, room: &BareJid) -> Vec<Report> {
        let of_room = self.reports.lock().by_room.remove(room);
        of_room.unwrap_or_default().into_values().collect()
    }

    /// The position of the follower that is furthest behind, if the room has any.
    fn least_position(&self, room: &BareJid) -> Option<i64> {
        let reports = self.reports.lock();
        let of_room = reports.by_room.get(room)?;
        of_room.values().map(|report| report.position).min()
    }

    fn prune(&self) {
        self.reports.lock().by_room.retain(|_, of_room| {
            of_room.retain(|_, report| !is_gone(&report.session));
            !of_room.is_empty()
        });
    }
}

/// Checks the parked reports, for as long as it is polled.
pub(crate) async fn run(shared: Arc<Shared>) {
    let parked = &shared.parked;
    let mut pruned_at = Instant::now();
    loop {
        let _ = timeout(PRUNE_INTERVAL, parked.has_unchecked.notified()).await;
        sleep(GATHER_DELAY).await;

        let unchecked = std::mem::take(&mut parked.reports.lock().unchecked);
        let mut by_service = HashMap::<&str, Vec<&BareJid>>::new();
        for room in &unchecked {
            by_service.entry(room.domain()).or_default().push(room);
        }
        for (service, rooms) in by_service {
            for page in rooms.chunks(ROOMS_PER_QUERY as usize) {
                while let Err(error) = shared.load_if_followers_are_behind(service, page).await {
                    retry::report_if_permanent("check rooms for their subscribers", &error);
                    tracing::debug!(%error, "cannot check rooms for their subscribers; retrying");
                    sleep(RETRY_DELAY).await;
                }
            }
        }

        if pruned_at.elapsed() >= PRUNE_INTERVAL {
            parked.prune();
            pruned_at = Instant::now();
        }
    }
}

impl Shared {
    async fn load_if_followers_are_behind(
        self: &Arc<Self>,
        service: &str,
        rooms: &[&BareJid],
    ) -> Result<(), Error> {
        let name_of = |room: &BareJid| room.localpart().unwrap_or_default().to_owned();
        let names = Vec::from_iter(rooms.iter().map(|room| name_of(room)));
        let ends = self.storage.room_last_positions(service, &names).await?;
        let ends: HashMap<_, _> = ends.into_iter().collect();

        for (room, name) in rooms.iter().zip(&names) {
            // A room that no longer exists is loaded too, which drops its reports.
            let is_behind = |position| ends.get(name).is_none_or(|last| position < last.0);
            if self.parked.least_position(room).is_some_and(is_behind) {
                self.load_for_followers(room).await;
            }
        }
        Ok(())
    }

    /// Has a room loaded if it has parked followers. Call it before an event that is otherwise only for loaded rooms. The
    /// receiver completes after the first attempt to load.
    pub(crate) async fn load_for_followers(
        self: &Arc<Self>,
        room: &BareJid,
    ) -> Option<oneshot::Receiver<Stored>> {
        self.parked.least_position(room)?;
        let (done, loaded) = oneshot::channel();
        let job = Job {
            work: Work::RetryLoad,
            done: Some(done),
        };
        self.enqueue(room, job).await;
        Some(loaded)
    }

    /// Like [`Shared::load_for_followers`], for each room of which an account is a member. It waits for the rooms, because one
    /// that is read after the account's rows are deleted has no change to announce.
    pub(crate) async fn load_rooms_of(self: &Arc<Self>, account: &BareJid) -> Result<(), Error> {
        let has_parked = !self.parked.reports.lock().by_room.is_empty();
        let mut next = has_parked.then(String::new);
        let mut loads = Vec::new();
        while let Some(after) = next {
            let filter = MembershipFilter::All;
            let page = self
                .storage
                .room_memberships(account.as_str(), filter, &after, ROOMS_PER_QUERY)
                .await?;
            for room in page.iter().filter_map(|one| BareJid::parse(&one.jid).ok()) {
                loads.extend(self.load_for_followers(&room).await);
            }
            next = page
                .get(ROOMS_PER_QUERY as usize - 1)
                .map(|last| last.jid.clone());
        }

        let _ = timeout(LOAD_TIMEOUT, join_all(loads)).await;
        Ok(())
    }
}

impl Task {
    /// Gives a room that has just been loaded its parked followers.
    pub(crate) async fn adopt_parked(&mut self) {
        let reports = self.shared.parked.take(&self.jid);
        let accounts = reports.iter().map(|report| report.session.bare.clone());
        self.shared.cache.preload_local(accounts.collect()).await;

        for Report { session, position } in reports {
            if !is_gone(&session) {
                let report = SeatReport {
                    session,
                    address: self.jid.to_jid(),
                    position,
                    step: None,
                };
                self.rejoin(report).await;
            }
        }
    }
}
