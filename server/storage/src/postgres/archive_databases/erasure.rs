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

use super::formats::{Amendment, ArchiveConnection};
use super::{ArchiveDatabases, database};
use crate::postgres::archive_scan::Scan;
use crate::postgres::pool::PooledConnection;
use crate::postgres::{NOW_US, get};
use crate::{AccountId, ArchiveFilter, Direction, Error, Timestamp};

/// The rows that one transaction blanks.
const STEP_ROWS: i64 = 50;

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
        archive: &mut ArchiveConnection,
        room: &SweptRoom,
    ) -> Result<(), Error> {
        let all = Scan::range(room.id, 0, i64::MAX, Direction::Forward, i64::MAX);
        let senders = archive.copies().peers(&all, "").await?;
        let senders: Vec<String> = senders.into_iter().map(|(sender, _)| sender).collect();

        // The senders whose erasure covers this room, with the time of the erasure and a blank tombstone. `e.rooms` must be ''
        // (all rooms) or the room's host, which comes from the room or else from the record of its removal.
        let sql = "SELECT sender, max(e.at), archive_blank() FROM unnest($2::text[]) sender
                   JOIN archive_erasure e ON e.name = archive_name(sender) WHERE e.rooms IN (archive_name(''), coalesce(
                   (SELECT archive_name(substring(service FROM '[.](.*)')) FROM room WHERE id = $1),
                   (SELECT host FROM archive_removal WHERE owner = $1), e.rooms)) GROUP BY sender";
        let erased = sqlx::query(sql).bind(room.id.0).bind(senders);
        for row in self.run_on_main(erased).await? {
            let sent = ArchiveFilter {
                with: Some((get(&row, 0)?, None)),
                end: Some(Timestamp(get(&row, 1)?)),
                ..ArchiveFilter::default()
            };
            room.blank(archive, &sent, get(&row, 2)?).await?;
        }
        Ok(())
    }
}

impl SweptRoom {
    /// Replaces the matching rows with a tombstone without a sender, except those that still have originals.
    async fn blank(
        &self,
        archive: &mut ArchiveConnection,
        filter: &ArchiveFilter,
        tombstone: &[u8],
    ) -> Result<(), Error> {
        let mut scan = Scan::new(self.id, filter, Direction::Forward, STEP_ROWS);
        loop {
            database::begin_locked(archive, self.id).await?;
            let keys = archive.copies().keys(&scan).await?;
            let mut blanks = Vec::new();
            for (pos, _) in &keys {
                scan.low = pos.0;
                if pos.0 <= self.originals_after || pos.0 > self.copied_up_to {
                    blanks.push(Amendment {
                        pos: pos.0,
                        tombstone: Some(tombstone.to_vec()),
                        peer: Some(String::new()),
                    });
                }
            }

            let blanked = archive.copies().amend(self.id, &blanks).await;
            archive.end(blanked).await?;
            if (keys.len() as i64) < STEP_ROWS {
                return Ok(());
            }
        }
    }
}
