//! Erases the data of accounts and hosts from archive databases.
//!
//! After an ordinary deletion, rows stay in an archive database for the grace time, so that restoring the main database can undo
//! a mistake. An erasure skips that time. It also covers rows that are left from earlier deletions, and rows that the main
//! database no longer knows because it was restored from an older backup.
//!
//! Erased names are kept as salted hashes (`archive_name` in SQL). The mover applies them whenever it *sweeps* an archive
//! database, which means visiting each copy there.

use futures_util::future::BoxFuture;
use sqlx::AssertSqlSafe;

use super::ArchiveDatabases;
use crate::postgres::pool::PooledConnection;
use crate::postgres::{NOW_US, get};
use crate::{AccountId, Error};

/// The rooms in which an erased account's messages are erased too.
#[derive(Debug, Clone, Copy)]
pub enum ErasedRooms<'a> {
    None,
    /// The rooms of this host.
    Of(&'a str),
    All,
}

/// A room with a copy in an archive database. Its rows after the position `originals_after`, up to and including `copied_up_to`,
/// are still in the main database too. They must stay equal to those originals, so `blank_erased` skips them.
pub(super) struct SweptRoom {
    pub id: AccountId,
    pub originals_after: i64,
    pub copied_up_to: i64,
}

/// Records the name and host of a removed account, so that a later erasure of either finds the account's copies. For a room,
/// `address` is `None` and only the host is recorded. Runs in the caller's transaction, and does nothing if there is no archive
/// database.
pub(in crate::postgres) async fn record_removal(
    main: &mut PooledConnection,
    owner: AccountId,
    address: Option<&str>,
    host: &str,
) -> Result<(), Error> {
    let sql = format!(
        "INSERT INTO archive_removal SELECT $1, {NOW_US}, archive_name($2), archive_name($3)
         WHERE EXISTS (SELECT FROM archive_database) ON CONFLICT DO NOTHING"
    );
    let statement = sqlx::query(AssertSqlSafe(sql)).bind(owner.0).bind(address);
    main.execute(statement.bind(host)).await.map(drop)
}

impl ArchiveDatabases {
    /// Has the mover erase what is left of an account or a host, whose data must be gone from the main database. `name` is the
    /// bare JID or the domain.
    pub fn erase<'a>(
        &'a self,
        name: &'a str,
        rooms: ErasedRooms<'a>,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let rooms = match rooms {
                ErasedRooms::None => None,
                ErasedRooms::Of(host) => Some(host),
                ErasedRooms::All => Some(""),
            };
            let sql = format!(
                "INSERT INTO archive_erasure SELECT {NOW_US}, archive_name($1), archive_name($2)
                 WHERE EXISTS (SELECT FROM archive_database)"
            );
            let record = sqlx::query(AssertSqlSafe(sql)).bind(name).bind(rooms);
            if self.login.acquire().await?.write_counted(record).await? == 0 {
                return Ok(());
            }
            // Ends the grace time of the erased owners' copies that are waiting for deletion.
            let sql = "UPDATE archive_discard SET since = 0 WHERE NOT is_done AND since > 0 AND archive_is_erased(owner)";
            self.run_on_main(sqlx::query(sql)).await.map(drop)
        })
    }

    /// Replaces the messages of erased accounts in a room's copy with blank tombstones. An erasure can be limited to the rooms of
    /// one host. If the main database has neither the room nor a record of its removal, the room's host is unknown, and such an
    /// erasure applies whichever host it names.
    pub(super) async fn blank_erased(
        &self,
        archive: &mut PooledConnection,
        room: &SweptRoom,
    ) -> Result<(), Error> {
        // Lists everyone who has sent a message in this copy. After the room, the arguments are the range of positions (all), the
        // name to continue after (none) and the limit on the results (none).
        let sql = "SELECT name FROM archive_peers($1, 0, $2, '', $2)";
        let senders = archive
            .all(sqlx::query(sql).bind(room.id.0).bind(i64::MAX))
            .await?;
        let senders = senders.iter().map(|row| get::<String>(row, 0));
        let senders = senders.collect::<Result<Vec<String>, Error>>()?;
        // The senders whose erasure covers this room, with the time of the erasure and a blank tombstone. `e.rooms` must be ''
        // (all rooms) or the room's host, which comes from the room or else from the record of its removal.
        let sql = "SELECT sender, max(e.at), archive_blank() FROM unnest($2::text[]) sender
                   JOIN archive_erasure e ON e.name = archive_name(sender) WHERE e.rooms IN (archive_name(''), coalesce(
                   (SELECT archive_name(substring(service FROM '[.](.*)')) FROM room WHERE id = $1),
                   (SELECT host FROM archive_removal WHERE owner = $1), e.rooms)) GROUP BY sender";
        let erased = sqlx::query(sql).bind(room.id.0).bind(senders);
        for row in self.run_on_main(erased).await? {
            // `a` blanks the sender's rows up to that time, except those that still have originals in the main database. The
            // second update clears their word hashes in the search index.
            let sql = "WITH a AS (UPDATE archive SET own_bytes = $4, unpacked_size = NULL, words = NULL, peer = '',
                       peer_resource = NULL WHERE owner = $1 AND peer = $2 AND at <= $3 AND (pos <= $5 OR pos > $6) RETURNING pos)
                       UPDATE archive_words SET hashes = NULL
                       WHERE owner = $1 AND last_pos >= (SELECT min(pos) FROM a) AND after_pos < (SELECT max(pos) FROM a)";
            let blank = sqlx::query(sql)
                .bind(room.id.0)
                .bind(get::<String>(&row, 0)?)
                .bind(get::<i64>(&row, 1)?)
                .bind(get::<Vec<u8>>(&row, 2)?)
                .bind(room.originals_after)
                .bind(room.copied_up_to);
            archive.write(blank).await?;
        }
        Ok(())
    }
}
