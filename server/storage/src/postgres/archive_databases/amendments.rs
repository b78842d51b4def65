//! An *amendment* is a change to a row that may have been copied to an archive database: a tombstone, or a new peer. Amendments
//! are numbered per owner, committed to the main database, and applied to the copy before the row is next read there.
//!
//! An *owner* is an account or a room. Its *copy* is the set of its rows in an archive database, and its *placement* is the
//! main database's record of where its rows are. *Moved* rows exist only in the copy.

use sqlx::postgres::PgRow;

use super::database::Database;
use super::placement::Placement;
use super::{ArchiveDatabases, database};
use crate::postgres::archive_scan::Scan;
use crate::postgres::pool::Lease;
use crate::postgres::{Postgres, get};
use crate::{AccountId, ArchiveFilter, Direction, Error, Position};

const STEP_AMENDMENTS: i64 = 50;

impl ArchiveDatabases {
    /// Begins a snapshot of the owner's archive database, after applying any pending amendments. Fails if the database lacks
    /// moved rows. End the snapshot with [`Lease::end`].
    pub(super) async fn open(&self, placement: &Placement) -> Result<Lease, Error> {
        let database = self.named(&placement.current.name)?;
        let mut archive = database.for_reads(&placement.current.id).await?;
        loop {
            archive.begin_snapshot().await?;
            let applied = match placement.verified_state(&mut archive).await {
                Ok(state) => state.amended,
                Err(error) => return archive.end(Err(error)).await,
            };
            if applied == placement.amended || !self.is_outdated(placement, applied).await? {
                return Ok(archive);
            }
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
        Ok(get::<Option<i64>>(&pending[0], 1)?.is_some())
    }

    /// The next amendments after the number `applied`, of rows up to a position. The columns are the number, the position, the
    /// tombstone and the new peer. If there are none, the only row has the owner's last number and is otherwise NULL.
    ///
    /// After a restore, the main database may not know `applied`. The state of the copy is then unknown, so the amendments start
    /// again with the first.
    async fn pending_amendments(
        &self,
        owner: AccountId,
        applied: i64,
        up_to: i64,
    ) -> Result<Vec<PgRow>, Error> {
        // `latest` is the number of the owner's last amendment. `known` is `applied` if the main database knows that number, and
        // otherwise 0. A row's new amendment replaces its old one, so the number may survive only as `previous` of the next
        // amendment. The left join returns a row even if no amendment follows `known`.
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
        archive: &mut Lease,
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
        let owner = owner.0;
        database::begin(archive).await?;
        let sql = "UPDATE archive_copy SET amended = $3 WHERE owner = $1 AND amended = $2";
        if archive
            .execute(sqlx::query(sql).bind(owner).bind(applied).bind(last))
            .await?
            == 0
        {
            amendments.clear();
        }
        for row in amendments {
            let pos: Option<i64> = get(&row, 1)?;
            if let Some(bytes) = get::<Option<Vec<u8>>>(&row, 2)? {
                // Stores the tombstone. `w` clears the word hashes in the row's block of the search index.
                let sql = "WITH w AS (UPDATE archive_words SET hashes = NULL WHERE owner = $1 AND last_pos >= $2
                           AND after_pos = (SELECT max(after_pos) FROM archive_words WHERE owner = $1 AND after_pos < $2))
                           UPDATE archive SET own_bytes = $3, unpacked_size = NULL, words = NULL WHERE owner = $1 AND pos = $2";
                archive
                    .execute(sqlx::query(sql).bind(owner).bind(pos).bind(bytes))
                    .await?;
            }
            if let Some(peer) = get::<Option<String>>(&row, 3)? {
                let sql = "UPDATE archive SET peer = $3, peer_resource = NULL WHERE owner = $1 AND pos = $2";
                archive
                    .execute(sqlx::query(sql).bind(owner).bind(pos).bind(peer))
                    .await?;
            }
        }
        archive.end(Ok(true)).await
    }
}

impl Postgres {
    /// Replaces the peer (the other side of a conversation) `old` with `new` in an owner's rows up to a position, in all
    /// databases. Rows can move in both directions meanwhile, so the main database is changed before and after the archive
    /// database is read.
    pub(in crate::postgres) async fn replace_peer(
        &self,
        owner: AccountId,
        old: &str,
        new: &str,
        up_to: Position,
    ) -> Result<(), Error> {
        let mut moved: Vec<i64> = Vec::new();
        loop {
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
                before: Some(Position(up_to.0.saturating_add(1))),
                ..ArchiveFilter::default()
            });
            // Opening applies the amendments recorded above, so the scan finds only moved rows that still have the old peer.
            let mut archive = self.databases.open(&placement).await?;
            let keys = Scan::new(owner, &filter, Direction::Forward, STEP_AMENDMENTS)
                .keys(&mut archive)
                .await;
            moved = archive
                .end(keys)
                .await?
                .iter()
                .map(|(pos, _)| pos.0)
                .collect();
            if moved.is_empty() || old == new {
                return Ok(());
            }
        }
    }
}
