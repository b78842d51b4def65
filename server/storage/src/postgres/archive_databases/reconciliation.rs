//! Notices that the main database or an archive database was restored from a backup, and queues the work that makes them agree.
//!
//! An owner's placement says what its copy should contain. Setting the placement's `due_at` to 0 makes the owner due: the mover
//! then compares the two as soon as it can.
//!
//! A placement names the owner's `database` and, while the rows move from that one to another, the `next_database`. A copy is
//! identified by `assigned_at`, the time when its owner was assigned to the database. The copy reaches up to `copied_up_to`, and
//! the main database no longer has the rows up to `moved_up_to` or `deleted_up_to`. The placement and the copy each store the
//! number of their last amendment in `amended`.
//!
//! Two mechanisms find the differences between the databases:
//!
//! - Both databases store a *generation*, a number that changes with each step of the mover. If the two numbers differ, one
//!   database was restored, and all owners that are assigned to the archive database become due.
//! - A *sweep* goes the other way, and looks up each copy in the main database. A copy that no placement names is *discarded*:
//!   queued for deletion after a grace time.

use sqlx::AssertSqlSafe;
use sqlx::postgres::PgRow;

use super::erasure::SweptRoom;
use super::placement::CHANGED;
use super::{ArchiveMover, Registration};
use crate::postgres::{NOW_US, get, scalar};
use crate::{AccountId, Error, Timestamp};

/// The number of copies that a sweep looks up in one step.
const SWEPT_OWNERS: i64 = 500;

/// The progress of the sweep of one archive database.
#[derive(Default)]
pub(super) struct Sweep {
    /// The state when it began. The next sweep begins when that has changed.
    trigger: Option<SweepTrigger>,
    /// The last owner that was looked up, or `None` if all were.
    after: Option<i64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct SweepTrigger {
    /// When a restore was last noticed.
    reconciled_at: i64,
    /// When an account's room messages were last erased.
    erased_at: i64,
    /// A sweep cannot finish the erasures in a room with a damaged block.
    has_damage: bool,
    /// Rows older than this are moved. It changes daily, which causes a daily sweep. That sweep finds the effects of a restore
    /// that undid only an interrupted step. The generation does not reveal such a restore, because it changes at the end of a
    /// step.
    before: Timestamp,
}

impl ArchiveMover<'_> {
    /// Detects a restore by comparing the main database's record with the `generation` that the archive database has.
    /// Updates the record, and makes the next batch of owners due if any are left to revisit.
    pub(super) async fn reconcile(
        &mut self,
        registration: &mut Registration,
        generation: i64,
    ) -> Result<(), Error> {
        // `next_generation` is no sign of a restore: `advance_generation` may have been interrupted after it gave that number to
        // the archive database.
        let is_restored = generation != registration.generation
            && Some(generation) != registration.next_generation;
        if is_restored {
            tracing::warn!(name = %registration.name, "an archive database or the main database was restored; comparing all archives");
            // Adopt the archive database's number. `revisit_after = 0` starts to make the owners due below, from the first one.
            let sql = format!(
                "UPDATE archive_database SET generation = $3, next_generation = NULL, revisit_after = 0, reconciled_at = {NOW_US}
                 WHERE name = $1 AND generation = $2 RETURNING reconciled_at"
            );
            let statement = sqlx::query(AssertSqlSafe(sql))
                .bind(&registration.name)
                .bind(registration.generation)
                .bind(generation);
            let changed = self.databases.run_on_main(statement).await?.pop();
            registration.reconciled_at = scalar(changed)?.ok_or(CHANGED)?;
        }
        registration.generation = generation;
        // Owners become due in batches, because a commit that retracts a message waits for the lock on the owner's placement.
        // - `d` locks the cursor `revisit_after`, which is null if no owners are left.
        // - `p` makes the next 500 owners after the cursor due.
        // - The last update advances the cursor, or clears it if `p` was empty.
        let sql = "WITH d AS (SELECT revisit_after FROM archive_database WHERE name = $1 AND revisit_after IS NOT NULL FOR UPDATE),
                   p AS (UPDATE archive_placement SET due_at = 0, version = version + 1 WHERE owner = ANY (ARRAY(
                   SELECT owner FROM archive_placement WHERE owner > (SELECT * FROM d) AND $1 IN (database, next_database)
                   AND EXISTS (SELECT FROM d) ORDER BY owner LIMIT 500)) RETURNING owner)
                   UPDATE archive_database SET revisit_after = (SELECT max(owner) FROM p)
                   WHERE name = $1 AND EXISTS (SELECT FROM d) RETURNING 1";
        let revisited = self
            .databases
            .run_on_main(sqlx::query(sql).bind(&registration.name))
            .await?;
        self.result.more |= !revisited.is_empty();
        Ok(())
    }

    /// Gives both databases a new generation. The number is derived from the time, so that none is reused after a restore.
    ///
    /// No transaction spans both databases, so this takes three writes. The main database announces the number in
    /// `next_generation`, the archive database stores it, and the main database makes it the current one. The announcement keeps
    /// an interruption from looking like a restore. If a write finds another generation than expected, the rest is skipped, and
    /// the next `reconcile` compares the numbers.
    pub(super) async fn advance_generation(
        &self,
        registration: &Registration,
    ) -> Result<(), Error> {
        let sql = format!(
            "UPDATE archive_database SET generation = $2, next_generation = greatest($2 + 1, {NOW_US})
             WHERE name = $1 AND $2 IN (generation, next_generation) RETURNING next_generation"
        );
        let announce = sqlx::query(AssertSqlSafe(sql))
            .bind(&registration.name)
            .bind(registration.generation);
        let Some(next) = scalar::<i64>(self.databases.run_on_main(announce).await?.pop())? else {
            return Ok(());
        };
        let mut archive = self
            .databases
            .named(&registration.name)?
            .for_mover(&registration.id)
            .await?;
        let store =
            sqlx::query("UPDATE archive_identity SET generation = $2 WHERE generation = $1");
        if archive
            .write_counted(store.bind(registration.generation).bind(next))
            .await?
            == 0
        {
            return Ok(());
        }
        let sql =
            "UPDATE archive_database SET generation = $2 WHERE name = $1 AND next_generation = $2";
        self.update_main(sqlx::query(sql).bind(&registration.name).bind(next))
            .await
    }

    /// Looks up the next copies of an archive database. `erased_at` is the time of the last erasure of room messages.
    pub(super) async fn sweep(
        &mut self,
        registration: &Registration,
        erased_at: i64,
    ) -> Result<(), Error> {
        let trigger = Some(SweepTrigger {
            reconciled_at: registration.reconciled_at,
            erased_at,
            has_damage: registration.has_damage,
            before: self.move_before,
        });
        let sweep = self.sweeps.entry(registration.name.clone()).or_default();
        if sweep.after.is_none() && sweep.trigger != trigger {
            sweep.trigger = trigger;
            sweep.after = Some(0);
        }
        let Some(after) = sweep.after else {
            return Ok(());
        };
        let mut archive = self
            .databases
            .named(&registration.name)?
            .for_mover(&registration.id)
            .await?;
        let sql = "SELECT owner, assigned_at, copied_up_to, amended FROM archive_copy WHERE owner > $1 ORDER BY owner LIMIT $2";
        let copies = archive
            .all(sqlx::query(sql).bind(after).bind(SWEPT_OWNERS))
            .await?;
        drop(archive);
        for room in self.queue_differences(registration, &copies).await? {
            // Each room gets the whole deadline of a connection.
            let mut archive = self
                .databases
                .named(&registration.name)?
                .for_mover(&registration.id)
                .await?;
            let blanked = self.databases.blank_erased(&mut archive, &room).await;
            self.tolerate_damage(registration, blanked)?;
        }
        let last = copies.last().map(|row| get::<i64>(row, 0)).transpose()?;
        self.sweeps
            .entry(registration.name.clone())
            .or_default()
            .after = last;
        self.result.more = true;
        Ok(())
    }

    /// Discards the copies that no placement names, and makes the owners of differing ones due. Returns the rooms among them that
    /// may have messages of erased accounts.
    async fn queue_differences(
        &self,
        registration: &Registration,
        copies: &[PgRow],
    ) -> Result<Vec<SweptRoom>, Error> {
        // - `c` joins each copy with its placement. `known_up_to` is how far the main database expects the copy to reach, or null
        //   if no placement names this database. `is_outdated` means that they disagree on the last amendment.
        // - `due` makes an owner due if it has no `due_at` yet, and its copy is outdated or reaches too far. It also does so if
        //   the placement's `checksum` of the moved rows is unknown, because the mover then has to store a new one.
        // - `discarded` queues the copies that no placement names for deletion. A discard that `is_done` is queued again, because
        //   the copy evidently exists again. The grace time starts at `since`, so 0 skips it for an erased owner. `amendment = 0`
        //   asks for an outdated copy to be amended while it waits, because a restore may bring it back into use.
        // - The result lists the rooms, provided that any erasure covers room messages. The copied rows between `originals_after`
        //   and `known_up_to` still have their originals in the main database. They must stay equal to those originals, so
        //   `blank_erased` skips them.
        let sql = format!(
            "WITH c AS MATERIALIZED (SELECT c.*, p.checksum, c.amended IS DISTINCT FROM p.amended AS is_outdated,
             CASE WHEN p.database = $1 THEN p.copied_up_to WHEN p.next_database = $1 THEN p.next_copied_up_to END AS known_up_to,
             greatest(p.moved_up_to, p.deleted_up_to) AS originals_after
             FROM unnest($2::bigint[], $3::bigint[], $4::bigint[], $5::bigint[]) c (owner, assigned_at, copied_up_to, amended)
             LEFT JOIN archive_placement p ON p.owner = c.owner),
             due AS (UPDATE archive_placement SET due_at = 0 WHERE due_at IS NULL AND owner = ANY (ARRAY(SELECT owner FROM c
             WHERE known_up_to IS NOT NULL AND (checksum IS NULL OR is_outdated OR copied_up_to > known_up_to)))),
             discarded AS (INSERT INTO archive_discard AS d (owner, database, assigned_at, since, amendment)
             SELECT owner, $1, assigned_at, CASE WHEN archive_is_erased(owner) THEN 0 ELSE {NOW_US} END,
             CASE WHEN is_outdated THEN 0 END FROM c WHERE known_up_to IS NULL ON CONFLICT (owner, database, assigned_at)
             DO UPDATE SET is_done = false, since = least(d.since, excluded.since),
             amendment = coalesce(d.amendment, excluded.amendment) WHERE d.is_done OR excluded.since = 0 OR excluded.amendment = 0)
             SELECT owner, coalesce(originals_after, 0), coalesce(known_up_to, 0) FROM c
             WHERE archive_is_room(owner) AND EXISTS (SELECT FROM archive_erasure WHERE rooms IS NOT NULL)"
        );
        let mut statement = sqlx::query(AssertSqlSafe(sql)).bind(&registration.name);
        for column in 0..4 {
            let values = copies.iter().map(|row| get::<i64>(row, column));
            statement = statement.bind(values.collect::<Result<Vec<i64>, Error>>()?);
        }
        let room = |row: &PgRow| -> Result<SweptRoom, Error> {
            Ok(SweptRoom {
                id: AccountId(get(row, 0)?),
                originals_after: get(row, 1)?,
                copied_up_to: get(row, 2)?,
            })
        };
        let rooms = self.databases.run_on_main(statement).await?;
        rooms.iter().map(room).collect()
    }
}
