//! Pause points, which widen the windows of races between cluster members. They do nothing unless `EIDER_PAUSE_SEED` is set, and
//! never in builds without debug assertions.
//!
//! The seed enables a quarter of the points. An enabled point acts on some of its visits, and then sleeps for a time that is
//! drawn on a logarithmic scale.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

const ENABLED_SHARE: f64 = 0.25;

/// A place at which a member may be slow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pause {
    /// Slots that are moving admit no new sessions.
    SlotsLeaving,
    /// Their sessions have stopped reading.
    SessionsPaused,
    /// They accept no more work.
    SlotsClosed,
    /// Their rooms have closed.
    RoomsClosed,
    /// Their sessions are saved, and the slot table is not written yet.
    SessionsSaved,
    /// A new home has not claimed the sessions of its slots yet.
    BeforeClaim,
    /// It has claimed them, and not restored them yet.
    SessionsClaimed,
    /// A member has not switched to a new view yet.
    BeforeView,
    /// It has collected its seat reports, and not published the view yet.
    SwitchingView,
    /// A session has recorded a seat, and not checked yet whether the room has moved.
    SeatRecorded,
    /// A channel has frames to write.
    ChannelWrite,
    /// A peer message is next in its lane.
    LaneStart,
    /// A successor has confirmed a mirror update.
    MirrorConfirmed,
    /// A client has asked to bind a resource.
    Bind,
    /// A client has asked to resume a session.
    Resume,
    /// A room is about to be loaded.
    RoomLoad,
    /// Loading a room fails.
    RoomLoadFails,
    /// A room is about to store its occupants.
    RoomStore,
    /// Storing the occupants fails.
    RoomStoreFails,
}

impl Pause {
    /// False in release builds.
    pub const ARE_COMPILED: bool = cfg!(debug_assertions);

    /// On which share of its visits the point acts, and its longest sleep in milliseconds. Points on the path of every message
    /// stay well below the second for which a session waits for its mirror, because a later crash could otherwise end sessions.
    fn strength(self) -> (f64, f64) {
        match self {
            Pause::ChannelWrite | Pause::LaneStart | Pause::MirrorConfirmed => (0.02, 200.0),
            Pause::SwitchingView | Pause::SeatRecorded => (0.2, 100.0),
            Pause::RoomStore | Pause::RoomStoreFails => (0.1, 2_000.0),
            Pause::RoomLoadFails => (0.3, 1.0),
            _ => (0.7, 2_000.0),
        }
    }

    /// How long to sleep on this visit, or `None` if the point does not act.
    fn draw(self) -> Option<Duration> {
        static VISITS: AtomicU64 = AtomicU64::new(0);
        let seed = seed()?;
        let random = |input: u64| {
            let hash =
                BuildHasherDefault::<DefaultHasher>::new().hash_one((seed, self as u8, input));
            hash as f64 / u64::MAX as f64
        };
        if random(u64::MAX) >= ENABLED_SHARE {
            return None;
        }

        let (share, millis_max) = self.strength();
        let visit = VISITS.fetch_add(2, Ordering::Relaxed);
        let millis = millis_max.powf(random(visit));
        (random(visit + 1) < share).then(|| Duration::from_secs_f64(millis / 1_000.0))
    }

    /// Sleeps if the point acts.
    pub async fn sleep(self) {
        if let Some(time) = self.draw() {
            // Boxed, so that the callers' futures need no space for a timer.
            Box::pin(tokio::time::sleep(time)).await;
        }
    }

    /// Blocks the thread if the point acts, for races in code that has no `await`.
    pub fn block(self) {
        if let Some(time) = self.draw() {
            std::thread::sleep(time);
        }
    }

    /// Pretends that the database is unavailable if the point acts.
    ///
    /// # Errors
    /// The point acts.
    pub fn fail(self) -> Result<(), eider_storage::Error> {
        match self.draw() {
            Some(_) => Err(eider_storage::Error::Unavailable("pause point".into())),
            None => Ok(()),
        }
    }
}

fn seed() -> Option<u64> {
    static SEED: OnceLock<Option<u64>> = OnceLock::new();
    if !Pause::ARE_COMPILED {
        return None;
    }
    *SEED.get_or_init(|| std::env::var("EIDER_PAUSE_SEED").ok()?.parse().ok())
}
