//! Writes the occupants of rooms. A room waits for each write, so that is always a single statement.
//!
//! A crowd that logs in changes many rooms at once, and a statement costs far more than its rows. While several rooms have changes,
//! a statement therefore begins at most every [`WRITE_INTERVAL`], and takes all that wait. A room that is alone does not wait.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};

use super::pool::{Pool, PooledConnection, Statement};
use crate::{AccountId, Error, RoomOccupant};

/// The most rooms in one statement.
const BATCH_MAX: usize = 64;
const WRITE_INTERVAL: Duration = Duration::from_millis(20);

// Deletes the rows that meet a condition, and writes those in the parameters of `bind_rows`, unless their room is gone.
// A subquery around an array hides its length from the planner, which would otherwise plan each call again.
macro_rules! write_and_delete {
    ($condition:literal) => {
        concat!(
            "WITH gone AS (DELETE FROM room_occupant WHERE ",
            $condition,
            ") INSERT INTO room_occupant (room, jid, nick, role, presence, heard, live, arrival, known_below)
             SELECT * FROM unnest((SELECT $1::bigint[]), $2::text[], $3::text[], $4::text[], $5::bytea[], $6::bigint[],
             $7::smallint[], $8::bigint[], $9::bigint[]) u (room)
             WHERE EXISTS (SELECT FROM room WHERE id = u.room OFFSET 0)
             ON CONFLICT (room, jid) DO UPDATE SET nick = excluded.nick, role = excluded.role,
             presence = excluded.presence, heard = excluded.heard, live = excluded.live,
             arrival = excluded.arrival, known_below = excluded.known_below"
        )
    };
}

fn bind_rows<'a>(sql: &'static str, rows: &[(AccountId, &'a RoomOccupant)]) -> Statement<'a> {
    let rooms: Vec<i64> = rows.iter().map(|(room, _)| room.0).collect();
    let occupants = || rows.iter().map(|(_, occupant)| *occupant);
    let column = |of: fn(&RoomOccupant) -> &str| occupants().map(of).collect::<Vec<_>>();
    let presences: Vec<&[u8]> = occupants().map(|new| &new.presence[..]).collect();
    let sent_up_to: Vec<i64> = occupants().map(|new| new.sent_up_to.0).collect();
    let knows_occupants: Vec<i16> = occupants().map(|new| new.knows_occupants.into()).collect();

    sqlx::query(sql)
        .bind(rooms)
        .bind(column(|new| &new.jid))
        .bind(column(|new| &new.nick))
        .bind(column(|new| &new.role))
        .bind(presences)
        .bind(sent_up_to)
        .bind(knows_occupants)
        .bind(Vec::from_iter(occupants().map(|new| new.arrival)))
        .bind(Vec::from_iter(occupants().map(|new| new.known_below)))
}

/// The statement that replaces all occupants of a room.
pub(super) fn replace(room: AccountId, occupants: &[RoomOccupant]) -> Statement<'_> {
    let rows: Vec<_> = occupants.iter().map(|new| (room, new)).collect();
    let sql = write_and_delete!("room = $10 AND jid NOT IN (SELECT unnest((SELECT $2::text[])))");
    bind_rows(sql, &rows).bind(room.0)
}

struct Change {
    room: AccountId,
    changed: Vec<RoomOccupant>,
    removed: Vec<String>,
    done: oneshot::Sender<Result<(), Error>>,
}

async fn write(connection: &mut PooledConnection, changes: &[Change]) -> Result<(), Error> {
    let mut rows = Vec::new();
    let mut removed_from = Vec::new();
    let mut removed = Vec::new();
    for change in changes {
        rows.extend(change.changed.iter().map(|new| (change.room, new)));
        removed_from.extend(change.removed.iter().map(|_| change.room.0));
        removed.extend(change.removed.iter().map(String::as_str));
    }

    let sql = write_and_delete!(
        "(room, jid) IN (SELECT * FROM unnest((SELECT $10::bigint[]), $11::text[]))"
    );
    let statement = bind_rows(sql, &rows).bind(removed_from).bind(removed);
    connection.write(statement).await.map(drop)
}

/// The changes that wait for their statement. A room has at most one.
#[derive(Default)]
struct Waiting {
    changes: Vec<Change>,
    /// The earliest time for the next statement, unless the member is idle.
    next_write_at: Option<Instant>,
}

impl Waiting {
    fn take_batch(&mut self, now: Instant) -> Vec<Change> {
        self.next_write_at = Some(now + WRITE_INTERVAL);
        let count = self.changes.len().min(BATCH_MAX);
        self.changes.drain(..count).collect()
    }

    /// Ends the pause if no other room has shared the statement or come since, because a pause would then gather nothing.
    fn note_written(&mut self, rooms: usize) {
        if rooms == 1 && self.changes.is_empty() {
            self.next_write_at = None;
        }
    }
}

pub(super) struct OccupantWrites {
    pool: Arc<Pool>,
    waiting: Mutex<Waiting>,
}

impl OccupantWrites {
    pub(super) fn new(pool: Arc<Pool>) -> Arc<OccupantWrites> {
        let waiting = Mutex::default();
        Arc::new(OccupantWrites { pool, waiting })
    }

    pub(super) async fn change(
        self: &Arc<Self>,
        room: AccountId,
        changed: &[RoomOccupant],
        removed: &[String],
    ) -> Result<(), Error> {
        let (done, outcome) = oneshot::channel();
        self.enqueue(Change {
            room,
            changed: changed.to_vec(),
            removed: removed.to_vec(),
            done,
        });
        let interrupted = |_| Error::Unknown("the write was interrupted".into());
        outcome.await.map_err(interrupted)?
    }

    /// Queues a change. One task waits for each batch that has been begun.
    fn enqueue(self: &Arc<Self>, change: Change) {
        let mut waiting = self.waiting.lock();
        if waiting.changes.len().is_multiple_of(BATCH_MAX) {
            tokio::spawn(self.clone().write_batch(waiting.next_write_at));
        }
        waiting.changes.push(change);
    }

    async fn write_batch(self: Arc<Self>, not_before: Option<Instant>) {
        if let Some(time) = not_before.filter(|time| *time > Instant::now()) {
            sleep_until(time).await;
        }
        let mut connection = self.pool.acquire().await;
        let batch = self.waiting.lock().take_batch(Instant::now());
        let outcome = match &mut connection {
            Ok(connection) => write(connection, &batch).await,
            Err(error) => Err(error.clone()),
        };
        self.waiting.lock().note_written(batch.len());

        // A row that the database refuses must not fail the other rooms.
        let is_refused = matches!(&outcome, Err(error) if !error.is_transient());
        let must_split = is_refused && batch.len() > 1;
        for change in batch {
            let outcome = match &mut connection {
                Ok(connection) if must_split => {
                    write(connection, std::slice::from_ref(&change)).await
                }
                _ => outcome.clone(),
            };
            let _ = change.done.send(outcome);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(waiting: &mut Waiting, rooms: usize) {
        let change = || Change {
            room: AccountId(1),
            changed: Vec::new(),
            removed: Vec::new(),
            done: oneshot::channel().0,
        };
        let changes = std::iter::repeat_with(change).take(rooms);
        waiting.changes.extend(changes);
    }

    #[test]
    fn the_next_statement_waits_only_if_several_rooms_have_changes() {
        let now = Instant::now();
        let later = Some(now + WRITE_INTERVAL);
        for (before, meanwhile, expected) in [(1, 0, None), (2, 0, later), (1, 1, later)] {
            let mut waiting = Waiting::default();
            add(&mut waiting, before);
            let batch = waiting.take_batch(now);
            assert_eq!(waiting.next_write_at, later);

            add(&mut waiting, meanwhile);
            waiting.note_written(batch.len());
            assert_eq!(waiting.next_write_at, expected);
        }
    }
}
