//! Writes the occupants of rooms. A room waits for each write, so that is always a single statement.
//!
//! A crowd that logs in changes many rooms at once, and would fill the login pool with these writes. The changes that arrive
//! while one waits for a connection therefore share its statement.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::pool::{Pool, PooledConnection, Statement};
use crate::{AccountId, Error, RoomOccupant};

/// The most rooms in one statement.
const BATCH_MAX: usize = 64;

// Deletes the rows that meet a condition, and writes those in the parameters of `bind_rows`, unless their room is gone.
// A subquery around an array hides its length from the planner, which would otherwise plan each call again.
macro_rules! write_and_delete {
    ($condition:literal) => {
        concat!(
            "WITH gone AS (DELETE FROM room_occupant WHERE ",
            $condition,
            ") INSERT INTO room_occupant (room, jid, nick, role, presence, heard, live)
             SELECT * FROM unnest((SELECT $1::bigint[]), $2::text[], $3::text[], $4::text[], $5::bytea[], $6::bigint[],
             $7::smallint[]) u (room)
             WHERE EXISTS (SELECT FROM room WHERE id = u.room OFFSET 0)
             ON CONFLICT (room, jid) DO UPDATE SET nick = excluded.nick, role = excluded.role,
             presence = excluded.presence, heard = excluded.heard, live = excluded.live"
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
}

/// The statement that replaces all occupants of a room.
pub(super) fn replace(room: AccountId, occupants: &[RoomOccupant]) -> Statement<'_> {
    let rows: Vec<_> = occupants.iter().map(|new| (room, new)).collect();
    let sql = write_and_delete!("room = $8 AND jid NOT IN (SELECT unnest((SELECT $2::text[])))");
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
        "(room, jid) IN (SELECT * FROM unnest((SELECT $8::bigint[]), $9::text[]))"
    );
    let statement = bind_rows(sql, &rows).bind(removed_from).bind(removed);
    connection.write(statement).await.map(drop)
}

/// The changes that wait for a connection. A room has at most one.
pub(super) struct OccupantWrites {
    pool: Arc<Pool>,
    waiting: Mutex<Vec<Change>>,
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

    /// Queues a change. One task waits for a connection for each batch that has been begun.
    fn enqueue(self: &Arc<Self>, change: Change) {
        let mut waiting = self.waiting.lock();
        if waiting.len().is_multiple_of(BATCH_MAX) {
            tokio::spawn(self.clone().write_batch());
        }
        waiting.push(change);
    }

    fn take_batch(&self) -> Vec<Change> {
        let mut waiting = self.waiting.lock();
        let count = waiting.len().min(BATCH_MAX);
        waiting.drain(..count).collect()
    }

    async fn write_batch(self: Arc<Self>) {
        let mut connection = self.pool.acquire().await;
        let batch = self.take_batch();
        let outcome = match &mut connection {
            Ok(connection) => write(connection, &batch).await,
            Err(error) => Err(error.clone()),
        };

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
