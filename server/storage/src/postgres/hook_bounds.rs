//! Tracks the range of row numbers in which hook events can exist.
//!
//! PostgreSQL keeps deleted rows while an older snapshot is open, which during a backup can be hours. To skip them, every read of
//! the queue needs a lower bound. The highest number read so far is not a safe bound, because transactions can commit out of order.
//! A number is *settled* once all transactions that were writing to the table when it was issued have ended.

use std::time::{Duration, Instant};

use super::pool::PooledConnection;
use super::{get, scalar};
use crate::Error;

/// The minimum time between two updates of the bounds.
const UPDATE_INTERVAL: Duration = Duration::from_millis(500);
/// How often tracking restarts from zero, in case crash recovery has set the sequence back unnoticed.
const LIFETIME: Duration = Duration::from_secs(600);

const ISSUED: &str = "SELECT last_value - (NOT is_called)::int, pg_postmaster_start_time()::text FROM hook_event_id_seq";
/// Lists the transactions that are writing events. Each takes this lock before it gets a number, and holds it until it ends.
const WRITERS: &str = "SELECT ARRAY (SELECT virtualtransaction FROM pg_locks
    WHERE relation = 'hook_event'::regclass AND mode = 'RowExclusiveLock'
    AND database = (SELECT oid FROM pg_database WHERE datname = current_database()))";
const FIRST: &str = "SELECT id FROM hook_event WHERE id > $1 AND id <= $2 ORDER BY id LIMIT 1";

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Bounds {
    /// All events up to this number have been deleted, and no more will appear.
    pub floor: i64,
    /// No further event up to this number will appear.
    pub settled: i64,
    /// When tracking began. Numbers that were settled before that may be issued again.
    pub since: Option<Instant>,
}

#[derive(Default)]
pub(super) struct BoundsTracker {
    bounds: Bounds,
    updated_at: Option<Instant>,
    /// The start time of the database server. It changes with a failover, which can set the sequence back.
    server: String,
    /// The next number to be settled, and the transactions that must end first.
    candidate: Option<(i64, Vec<String>)>,
}

impl BoundsTracker {
    /// Returns the bounds, after updating them if that is due.
    pub(super) async fn current(&mut self, pooled: &mut PooledConnection) -> Result<Bounds, Error> {
        if self
            .updated_at
            .is_some_and(|at| at.elapsed() < UPDATE_INTERVAL)
        {
            return Ok(self.bounds);
        }
        let row = pooled.optional(sqlx::query(ISSUED)).await?;
        let row =
            row.ok_or_else(|| Error::Other("the sequence of hook events has no value".into()))?;
        let (issued, server): (i64, String) = (get(&row, 0)?, get(&row, 1)?);
        let is_expired = self.bounds.since.is_none_or(|at| at.elapsed() >= LIFETIME);
        if is_expired || server != self.server || issued < self.bounds.settled {
            *self = BoundsTracker {
                server,
                ..BoundsTracker::default()
            };
            self.bounds.since = Some(Instant::now());
        }
        if issued > self.bounds.settled {
            let writers = scalar::<Vec<String>>(pooled.optional(sqlx::query(WRITERS)).await?)?;
            self.settle(issued, writers.unwrap_or_default());
        }
        let Bounds { floor, settled, .. } = self.bounds;
        if floor < settled {
            let first = pooled
                .optional(sqlx::query(FIRST).bind(floor).bind(settled))
                .await?;
            self.bounds.floor = scalar::<i64>(first)?.map_or(settled, |first| first - 1);
        }
        self.updated_at = Some(Instant::now());
        Ok(self.bounds)
    }

    /// Advances the settled number. `issued` is the last number issued, and `writers` are the transactions found after reading it.
    fn settle(&mut self, issued: i64, writers: Vec<String>) {
        let ended = self
            .candidate
            .take_if(|(_, earlier)| !earlier.iter().any(|one| writers.contains(one)));
        if let Some((number, _)) = ended {
            self.bounds.settled = number;
        }
        if writers.is_empty() {
            self.bounds.settled = issued;
        } else if self.candidate.is_none() {
            self.candidate = Some((issued, writers));
        }
    }
}
