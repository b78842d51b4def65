//! An *amendment* is a change to a row that may have been copied to an archive database: a tombstone, or a new peer. Amendments are
//! numbered per owner, committed to the main database, and applied to the copy before it is next read.

use super::placement::Placement;
use super::{ArchiveDatabases, database};
use crate::postgres::archive_scan::Scan;
use crate::postgres::pool::Lease;
use crate::postgres::{Postgres, get};
use crate::{AccountId, ArchiveFilter, Direction, Error, Position};

const STEP_AMENDMENTS: i64 = 50;

impl ArchiveDatabases {
    /// Begins a snapshot of the owner's archive database, after applying any pending amendments. Fails if the database lacks moved
    /// rows. End the snapshot with [`Lease::end`].
    pub(super) async fn open(&self, placement: &Placement) -> Result<Lease, Error> {
        let database = self.named(&placement.current.name)?;
        let mut archive = database.for_reads(&placement.current.id).await?;
        loop {
            archive.begin_snapshot().await?;
            let state = placement.verified_state(&mut archive).await;
            if state
                .as_ref()
                .is_ok_and(|state| state.amended >= placement.amended)
            {
                return Ok(archive);
            }
            let state = archive.end(state).await?;
            self.amend(&mut archive, placement, state.amended).await?;
        }
    }

    /// Applies the next batch of amendments after the number `applied` to the copy, unless another connection has done so.
    pub(super) async fn amend(
        &self,
        archive: &mut Lease,
        placement: &Placement,
        applied: i64,
    ) -> Result<(), Error> {
        let owner = placement.owner.0;
        let sql = "SELECT number, pos, bytes, peer FROM archive_amendment WHERE owner = $1 AND number > $2
                   ORDER BY number LIMIT $3";
        let statement = sqlx::query(sql)
            .bind(owner)
            .bind(applied)
            .bind(STEP_AMENDMENTS);
        let mut amendments = self.login.acquire().await?.all(statement).await?;
        let last: i64 = amendments
            .last()
            .map_or(Ok(placement.amended), |row| get(row, 0))?;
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
            let pos: i64 = get(&row, 1)?;
            if let Some(bytes) = get::<Option<Vec<u8>>>(&row, 2)? {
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
        archive.end(Ok(())).await
    }
}

impl Postgres {
    /// Replaces the peer `old` with `new` in an owner's rows up to a position, in all databases. Rows can move in both directions
    /// meanwhile, so the main database is changed before and after the archive database is read.
    pub(in crate::postgres) async fn replace_peer(
        &self,
        owner: AccountId,
        (old, new): (&str, &str),
        up_to: Position,
    ) -> Result<(), Error> {
        let mut moved: Vec<i64> = Vec::new();
        loop {
            let mut main = self.begin().await?;
            let lock = "SELECT 1 FROM archive_owner WHERE owner = $1 FOR KEY SHARE";
            main.execute(sqlx::query(lock).bind(owner.0)).await?;
            let sql = "WITH a AS (UPDATE archive SET peer = $3, peer_resource = NULL WHERE owner = $1 AND peer = $2 AND pos <= $4
                       RETURNING pos) SELECT archive_amend($1, pos, NULL, $3) FROM (SELECT pos FROM a UNION SELECT unnest($5)) p";
            let replace = sqlx::query(sql).bind(owner.0).bind(old).bind(new);
            main.execute(replace.bind(up_to.0).bind(moved)).await?;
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
