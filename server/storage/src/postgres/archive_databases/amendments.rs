//! Applies later changes to archive rows that have been copied to an archive database.
//!
//! An owner's copy can have rows beyond the moved ones, but those are still read from the main database.
//!
//! The SQL function `archive_amend` records an amendment in the main database's table `archive_amendment`. That table has one
//! entry for each changed row, so a second change is merged into the entry and gives it a new number. Entries are kept after they
//! have been applied, because an archive database that is restored from a backup needs them again.
//!
//! An owner's amendments have increasing numbers. These are derived from the time, so that none is reused after a restore of the
//! main database. The placement's `amended` is the number of the last amendment. The copy's `amended`, called `applied` in this
//! file, is the number of the last one that it has received. A reader compares the two, and first applies what is missing.

use sqlx::postgres::PgRow;

use super::database::Database;
use super::formats::{Amendment, ArchiveConnection};
use super::placement::Placement;
use super::{ArchiveDatabases, database};
use crate::postgres::archive_scan::Scan;
use crate::postgres::{Postgres, get};
use crate::{AccountId, ArchiveFilter, Direction, Error, Position};

/// The size of a batch: the most amendments that are read, or moved rows that are scanned, in one step.
const STEP_AMENDMENTS: i64 = 50;

impl ArchiveDatabases {
    /// Begins a snapshot (a read transaction) of the owner's archive database, in which the moved rows have all their amendments.
    /// Fails if the database lacks moved rows. End the snapshot with `end`.
    pub(super) async fn open(&self, placement: &Placement) -> Result<ArchiveConnection, Error> {
        let database = self.named(&placement.current.name)?;
        let mut archive = database.for_reads(&placement.current.id).await?;
        loop {
            archive.begin_snapshot().await?;
            let applied = match placement.verified_state(&mut archive).await {
                Ok(state) => state.amended,
                Err(error) => return archive.end(Err(error)).await,
            };
            // Even if the numbers differ, the copy is good enough unless a missing amendment concerns a moved row.
            if applied == placement.amended || !self.is_outdated(placement, applied).await? {
                return Ok(archive);
            }
            // Apply one batch outside the snapshot, and then check again in a new one.
            archive.end(Ok(())).await?;
            self.amend(&database, &mut archive, placement.owner, applied)
                .await?;
        }
    }

    /// Whether a copy whose last amendment has the number `applied` lacks an amendment of a moved row.
    async fn is_outdated(&self, placement: &Placement, applied: i64) -> Result<bool, Error> {
        let pending = self
            .pending_amendments(placement.owner, applied, placement.moved_up_to)
            .await?;
        // There is always a first row. Its position, in column 1, is NULL if no amendment is pending.
        Ok(get::<Option<i64>>(&pending[0], 1)?.is_some())
    }

    /// The next batch of amendments after the number `applied`, for rows up to the position `up_to`. The columns are the number,
    /// the position, the tombstone and the new peer. If there are none, the result is a single row that has the number of the
    /// owner's last amendment, and is otherwise NULL.
    ///
    /// If the main database was restored from a backup, the copy may have received amendments that the main database has lost.
    /// `applied` is then an unknown number that does not show which amendments the copy has, so they start again with the first.
    async fn pending_amendments(
        &self,
        owner: AccountId,
        applied: i64,
        up_to: i64,
    ) -> Result<Vec<PgRow>, Error> {
        // `latest` is the number of the owner's last amendment. It comes from the placement or, without one, from the entries.
        //
        // `known` is `applied` if the main database knows that number, and otherwise 0. The number is known if it is the latest
        // or if an entry has it. A later change of the same row may have renumbered that entry, so it is also known if the next
        // entry has it in `previous`, which holds the number of the owner's preceding amendment.
        //
        // The left join returns a row even if no amendment follows `known`.
        let sql = "WITH latest AS (SELECT coalesce((SELECT amended FROM archive_placement WHERE owner = $1),
                   (SELECT max(number) FROM archive_amendment WHERE owner = $1), 0) AS number),
                   known AS (SELECT CASE WHEN number = $2 OR (SELECT $2 IN (n.number, n.previous) FROM archive_amendment n
                   WHERE n.owner = $1 AND n.number >= $2 ORDER BY n.number LIMIT 1) THEN $2 ELSE 0 END FROM latest)
                   SELECT coalesce(a.number, latest.number), a.pos, a.bytes, a.peer FROM latest LEFT JOIN
                   (SELECT * FROM archive_amendment WHERE owner = $1 AND number > (SELECT * FROM known) AND pos <= $3
                   ORDER BY number LIMIT $4) a ON true ORDER BY 1";
        let statement = sqlx::query(sql)
            .bind(owner.0)
            .bind(applied)
            .bind(up_to)
            .bind(STEP_AMENDMENTS);
        self.login.acquire().await?.all(statement).await
    }

    /// Applies the next batch of amendments after the number `applied` to the copy, unless another connection has done so.
    /// Returns false if the copy was up to date.
    pub(super) async fn amend(
        &self,
        database: &Database,
        archive: &mut ArchiveConnection,
        owner: AccountId,
        applied: i64,
    ) -> Result<bool, Error> {
        let mut amendments = self.pending_amendments(owner, applied, i64::MAX).await?;
        let last: i64 = amendments.last().map_or(Ok(applied), |row| get(row, 0))?;
        if last == applied {
            return Ok(false);
        }
        // Fails if the servers of another main database, such as the original of this clone, use the archive database.
        self.claim(database, archive).await?;
        database::begin(archive).await?;
        // Advance the copy's number in the same transaction as the changes. If it is no longer `applied`, no row is updated:
        // another connection was faster, and this batch must be skipped.
        let sql = "UPDATE archive_copy SET amended = $3 WHERE owner = $1 AND amended = $2";
        if archive
            .execute(sqlx::query(sql).bind(owner.0).bind(applied).bind(last))
            .await?
            == 0
        {
            amendments.clear();
        }

        let mut changes = Vec::new();
        for row in amendments {
            // If no amendment was pending, the only row has no position, and just the number has changed.
            if let Some(pos) = get(&row, 1)? {
                changes.push(Amendment {
                    pos,
                    tombstone: get(&row, 2)?,
                    peer: get(&row, 3)?,
                });
            }
        }
        let amended = archive.copies().amend(owner, &changes).await;
        archive.end(amended).await?;
        Ok(true)
    }
}

impl Postgres {
    /// Replaces the peer `old` with `new` in an owner's rows up to a position, in all databases.
    ///
    /// Each round changes the rows in the main database, and then scans the copy for a batch of moved rows that still have the
    /// old peer. The next round records amendments for those. Rows can move in both directions meanwhile, which is why every
    /// round changes the main database again.
    pub(in crate::postgres) async fn replace_peer(
        &self,
        owner: AccountId,
        old: &str,
        new: &str,
        up_to: Position,
    ) -> Result<(), Error> {
        // The positions that the previous round found in the copy.
        let mut moved: Vec<i64> = Vec::new();
        loop {
            let scanned_up_to = moved.last().copied().map(Position);
            let mut main = self.begin().await?;
            // `archive_amend` needs this lock, which keeps the owner's rows from being moved during the transaction.
            let lock = "SELECT 1 FROM archive_owner WHERE owner = $1 FOR KEY SHARE";
            main.execute(sqlx::query(lock).bind(owner.0)).await?;
            // Changes the main database's rows, and records an amendment for each of them and for each position in `moved`.
            let sql = "WITH a AS (UPDATE archive SET peer = $3, peer_resource = NULL WHERE owner = $1 AND peer = $2 AND pos <= $4
                       RETURNING pos) SELECT archive_amend($1, pos, NULL, $3) FROM (SELECT pos FROM a UNION SELECT unnest($5)) p";
            let replace = sqlx::query(sql).bind(owner.0).bind(old).bind(new);
            main.execute(replace.bind(up_to.0).bind(moved)).await?;
            // The spans, which list each peer's positions per month, must forget the old peer too.
            let trim = sqlx::query("SELECT archive_trim_spans($1, ARRAY[$2], 0, $3)");
            main.execute(trim.bind(owner.0).bind(old).bind(up_to.0))
                .await?;
            let placement = Placement::of(&mut main, owner).await;
            let Some(placement) = main.end(placement).await?.filter(Placement::has_moved_rows)
            else {
                return Ok(());
            };
            drop(main);
            let filter = placement.restrict(&ArchiveFilter {
                with: Some((old.to_owned(), None)),
                after: scanned_up_to,
                before: Some(Position(up_to.0.saturating_add(1))),
                ..ArchiveFilter::default()
            });
            // Opening applies the amendments recorded above, so the scan finds only moved rows that still have the old peer.
            let mut archive = self.databases.open(&placement).await?;
            let scan = Scan::new(owner, &filter, Direction::Forward, STEP_AMENDMENTS);
            let keys = archive.copies().keys(&scan).await;
            moved = archive
                .end(keys)
                .await?
                .iter()
                .map(|(pos, _)| pos.0)
                .collect();
            // If both peers are the same, each scan would find the same rows again, and the loop would never end.
            if moved.is_empty() || old == new {
                return Ok(());
            }
        }
    }
}
