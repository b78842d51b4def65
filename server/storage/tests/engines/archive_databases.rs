//! An archive reads the same wherever its rows are: in closed months, in archive databases, or on their way between them.
//!
//! A *closed month* is a past partition of the main database. *Draining* empties an archive database. `Twins` applies each change
//! to PostgreSQL, and to SQLite as the reference. It starts with three accounts (owners 0 to 2) that have 700, 35 and 35 rows,
//! spread evenly over seven months. `run_mover` takes the minimum age of rows in days, the grace time, and a limit of steps.
//!
//! The months are 31 days apart, the last is at `NOW`, and owner 2 has an undelivered message (`flags & 2`) at position 10.
//! `configure` takes pairs of a configured name and the database behind it. `retract` takes an owner and a position, and `expire`
//! an owner, the oldest time to keep and the number of rows to keep. `move_old_rows` moves all but the last month, without a
//! grace time. A *discard* is the deletion of an owner's copy from an archive database.
//!
//! So the months are 186, 155, 124, 93, 62, 31 and 0 days old, and each has 100 rows of owner 0 and 5 of each other owner. A
//! complete move takes 600, 30 and 9 rows. With `GRACE`, rows are copied but their originals stay. `count` takes a database and
//! the rest of a `SELECT count(*) FROM` query. `clone_database` stands for a backup, and configuring the clone for a restore.
//! An archive database has blocks, unless `create_with_rows` has named it.

mod blocks;
mod damaged_pages;
mod equal_answers;
mod health;
mod restores;
mod stored;
mod twins;

use std::time::Duration;

use eider_storage::{
    ArchiveFilter, ArchiveMover, Cause, Config, Direction, Error, Position, PostgresConfig,
    SqliteConfig,
};

use self::twins::{Side, Twins, days_ago, page};
use crate::conformance::{ARCHIVED, NOW, commit_of, row};
use crate::waiting::{OtherClient, until};

const GRACE: Duration = Duration::from_secs(3_600);
/// The rows that never move: the last month of two owners, and the third one's rows from its undelivered message on.
const UNMOVED_ROWS: i64 = 100 + 5 + 26;

/// Backs up the PostgreSQL side, and restores the backup into the storage that `config` describes.
async fn restored(twins: &Twins, config: &Config) -> Side {
    let backup = twins.directory.join("backup");
    twins
        .postgres
        .storage
        .backup(&backup, &|_, _| {})
        .await
        .unwrap();
    eider_storage::restore(&backup, config, &|_, _| {})
        .await
        .unwrap();
    std::fs::remove_file(backup).unwrap();
    Side {
        storage: eider_storage::open(config).await.unwrap(),
        owners: twins.postgres.owners.clone(),
    }
}

/// The problem that a check reports for the first archive database, or an empty text.
async fn problem(twins: &Twins) -> String {
    twins
        .databases()
        .check()
        .await
        .unwrap()
        .remove(0)
        .problem
        .unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn closed_months_accept_changes_and_are_dropped_when_sparse() {
    let twins = Twins::start().await;
    // Closing a month records its *spans*: the range of positions that each owner has in it, in total and with each peer.
    assert!(twins.count("main", "archive_span") > 0);
    // The clock is set back into a closed month.
    for Side { storage, owners } in [&twins.postgres, &twins.sqlite] {
        let rows = vec![row(
            owners[1],
            0,
            "late@example.org",
            ARCHIVED,
            days_ago(62),
        )];
        storage
            .archive_commit(commit_of("late", rows))
            .await
            .unwrap();
    }
    twins.retract(0, 150).await;
    twins.assert_reads_agree().await;
    // A partition is dropped when it is *sparse*: empty, or mostly unused space. Make the one with the undelivered message
    // large, by inserting and deleting 5,000 rows for the unused id 0. Retention then empties the three oldest months, except
    // for that message, which has to be moved to another partition.
    let bloat = "INSERT INTO archive SELECT 0, n, month, at, NULL, flags, kind, peer FROM archive, generate_series(1, 5000) n
                 WHERE flags & 2 = 2; DELETE FROM archive WHERE owner = 0; DELETE FROM archive_span WHERE owner = 0";
    twins.server.sql("main", bloat).unwrap();
    for owner in 0..3 {
        twins.expire(owner, Some(days_ago(100)), None).await;
    }
    let s = &twins.postgres.storage;
    let keep = eider_storage::ArchiveRetention {
        not_before: Some(days_ago(100)),
        rows_max: None,
    };
    assert_eq!(
        s.archive_due(&[(twins.postgres.owners[0], keep)])
            .await
            .unwrap(),
        []
    );
    let partitions = || twins.count("main", "pg_inherits WHERE inhparent = 'archive'::regclass");
    let before = partitions();
    while s.sweep(NOW).await.unwrap() > 0 {}
    // A reader has its snapshot, but no lock on the archive yet. That snapshot has the undelivered message in its old
    // partition, so the drop must wait until the reader has finished.
    let snapshot = "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT FROM meta";
    let mut reader = OtherClient::holding(&twins.server, "main", snapshot).await;
    s.reclaim_space().await.unwrap();
    let undelivered = "SELECT count(*) FROM archive WHERE flags & 2 = 2";
    assert_eq!(reader.count(undelivered).await, 1);
    reader.commit().await;
    s.reclaim_space().await.unwrap();
    // The three months are gone, and so are the spans of `peer1`, who occurs only in the second month.
    assert_eq!(partitions(), before - 3);
    assert_eq!(
        twins.count("main", "archive_span WHERE peer = 'peer1@example.org'"),
        0
    );
    twins.assert_reads_agree().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn archives_read_the_same_while_databases_are_added_and_drained() {
    let twins = Twins::start().await;
    let all = [("a", "a"), ("b", "b"), ("c", "c"), ("d", "d")];
    // Each owner gets its own database. The main one still has all originals.
    twins.create_with_rows("a").await;
    twins.create_with_rows("b").await;
    twins.configure(&all[..3]);
    twins.run_mover(10, GRACE, 100).await;
    assert_eq!(
        ["main", "a", "b", "c"].map(|name| twins.rows_in(name)),
        [770, 600, 30, 9]
    );
    // Change copied rows, and stop the mover halfway. It deletes 500 originals at a time, which leaves 100 of owner 0's.
    twins.retract(0, 2).await;
    twins.expire(1, None, Some(33)).await;
    twins.run_mover(10, Duration::ZERO, 2).await;
    assert_eq!(
        twins.count("main", "archive"),
        UNMOVED_ROWS + 100,
        "one batch is left"
    );
    twins.assert_reads_agree().await;
    twins.move_old_rows().await;

    // Draining `a` moves the first owner to `d`, the database with the fewest owners. One row is retracted during that move,
    // and the oldest one expires, which leaves 599.
    twins.configure(&all);
    assert!(twins.databases().set_draining("a", true).await.unwrap());
    twins.run_mover(10, GRACE, 2).await;
    twins.retract(0, 106).await;
    twins.expire(0, None, Some(699)).await;
    twins.assert_reads_agree().await;
    twins.move_old_rows().await;
    assert_eq!(
        ["main", "a", "d"].map(|name| twins.rows_in(name)),
        [UNMOVED_ROWS, 0, 599]
    );
    twins.configure(&all[1..]);

    // A backup includes the rows in archive databases. It must also have this retraction, which the mover has not applied to
    // them yet. The restore puts the rows into the main database, with one partition for each of the seven months.
    twins.retract(0, 202).await;
    let file = Config::Sqlite(SqliteConfig::new(twins.directory.join("restored")));
    let other = Config::Postgres(PostgresConfig::new(
        twins.server.database("restored").unwrap(),
    ));
    for config in [file, other] {
        twins.compare(&restored(&twins, &config).await).await;
    }
    assert_eq!(
        twins.count(
            "restored",
            "(SELECT DISTINCT tableoid FROM archive WHERE month > 0) t"
        ),
        7
    );

    // If all archive databases are drained, the rows return to the main one.
    for (name, _) in all {
        twins.databases().set_draining(name, true).await.unwrap();
    }
    twins.run_mover(10, GRACE, 2).await;
    twins.assert_reads_agree().await;
    twins.move_old_rows().await;
    twins.configure(&[]);
    assert_eq!(twins.databases().check().await.unwrap(), []);
    assert_eq!(
        all.map(|(name, _)| twins.rows_in(name) + twins.count(name, "archive_words")),
        [0; 4]
    );
    twins.assert_reads_agree().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_within_the_grace_time_loses_nothing_and_revives_nothing() {
    let twins = Twins::start().await;
    twins.create_with_rows("a").await;
    // Back up `a` after the first step ("early"), and again when all rows are copied ("late"). Then restore the early backup,
    // and remove more rows from it. The originals still exist, so the mover must copy the missing rows again.
    twins.run_mover(10, GRACE, 1).await;
    twins.clone_database("a", "early");
    twins.run_mover(10, GRACE, 100).await;
    twins.clone_database("a", "late");
    twins.configure(&[("a", "early")]);
    twins
        .server
        .sql("early", "DELETE FROM archive WHERE pos = 6")
        .unwrap();
    twins.move_old_rows().await;
    assert_eq!(twins.count("main", "archive"), UNMOVED_ROWS);
    twins.assert_reads_agree().await;

    // Make one change of each kind to the moved rows: a retraction, the expiry of the first owner's oldest 100 rows, the
    // erasure of a peer's address, and the removal of the second owner. The late backup predates all of them, and restoring it
    // must undo none. In both databases, 500 rows of the first owner and 9 of the third remain.
    twins.retract(0, 302).await;
    twins.expire(0, Some(days_ago(160)), None).await;
    for Side { storage, owners } in [&twins.postgres, &twins.sqlite] {
        let erased = storage.erasure_replace_sender(
            owners[0],
            "peer2@example.org",
            "room@example.org",
            Position(700),
        );
        erased.await.unwrap();
        storage
            .account_remove(owners[1], &[], Cause::Request)
            .await
            .unwrap();
    }
    for database in ["early", "late"] {
        twins.configure(&[("a", database)]);
        twins.assert_reads_agree().await;
        twins.move_old_rows().await;
        assert_eq!(twins.count(database, "archive"), 500 + 9);
        assert_eq!(
            twins.count(
                database,
                "archive WHERE peer LIKE 'peer2@%' OR (pos = 302 AND words IS NOT NULL)"
            ),
            0
        );
    }
}

/// Two months are moved before the backup "outdated", and a third after it. Three more are only copied. Of the first owner's
/// 700 rows, the main database therefore keeps the newest 400. The backup has only 200 of the other 300, so 600 are left once
/// the loss is accepted. `accept_loss` returns the number of owners that have lost rows.
///
/// Setting `due_at` to 0 ends the wait for the grace time, so that the next mover examines the copies at once. With each wrong
/// database, the 400 rows can still be read. A page that needs the others fails, except with `archive_query_available`, which
/// leaves them out.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_empty_or_old_database_is_recognised() {
    let twins = Twins::start().await;
    twins.configure(&[("a", "a"), ("b", "b")]);
    twins.run_mover(150, Duration::ZERO, 100).await;
    twins.clone_database("a", "outdated");
    twins.run_mover(100, Duration::ZERO, 100).await;
    twins.run_mover(10, GRACE, 100).await;
    twins
        .server
        .sql("main", "UPDATE archive_placement SET due_at = 0")
        .unwrap();
    let (s, owner, all) = (
        &twins.postgres.storage,
        twins.postgres.owners[0],
        ArchiveFilter::default(),
    );
    let all_backward = page(Direction::Backward, 1_000);
    for (archives, expected) in [
        (&[][..], "not in storage.archives"),
        (&[("a", "b")][..], "another name"),
        (&[("a", "main")][..], "another name"),
        (&[("a", "blank")][..], "it is empty"),
        (&[("a", "outdated")][..], "old backup"),
    ] {
        twins.configure(archives);
        let recent = s.archive_query(owner, &all, &all_backward).await.unwrap();
        assert!(recent.rows.len() == 400 && !recent.complete, "{expected}");
        let mut older = all_backward;
        older.anchor = Some(recent.rows[0].pos);
        for request in [older, page(Direction::Forward, 1_000)] {
            let found = s.archive_query(owner, &all, &request).await;
            assert!(matches!(found, Err(Error::Unavailable(_))), "{expected}");
        }
        let mut mover = ArchiveMover::new(twins.databases());
        while mover.step(days_ago(10), Duration::ZERO).await.unwrap().more {}
        let found = problem(&twins).await;
        assert!(found.contains(expected), "{found}");
        assert_eq!(
            s.archive_query_available(owner, &all, &all_backward)
                .await
                .unwrap()
                .rows
                .len(),
            400
        );
        assert!(
            !s.archive_query(owner, &all, &page(Direction::Backward, 50))
                .await
                .unwrap()
                .complete
        );
    }
    twins.configure(&[("a", "outdated"), ("b", "b")]);
    assert!(
        s.backup(&twins.directory.join("backup"), &|_, _| {})
            .await
            .is_err()
    );
    assert_eq!(twins.databases().accept_loss("a").await, Ok(Some(1)));
    twins.move_old_rows().await;
    assert_eq!(problem(&twins).await, "");
    assert_eq!(
        s.archive_query(owner, &all, &all_backward)
            .await
            .unwrap()
            .rows
            .len(),
        600
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_movers_can_be_interrupted_anywhere() {
    let twins = Twins::start().await;
    twins.create_with_rows("b").await;
    twins.configure(&[("a", "a"), ("b", "b")]);
    for round in 0..60 {
        // Drain `a` from round 20, and `b` too from round 40.
        if round == 20 || round == 40 {
            twins.assert_reads_agree().await;
            twins
                .databases()
                .set_draining(["a", "b"][round / 40], true)
                .await
                .unwrap();
        }
        // Each mover is cancelled after a time that differs from round to round, so that it stops at many different points.
        let interrupted = async |millis: usize| {
            let mut mover = ArchiveMover::new(twins.databases());
            let step = mover.step(days_ago(10), Duration::ZERO);
            let _ = tokio::time::timeout(Duration::from_millis(millis as u64), step).await;
        };
        tokio::join!(
            interrupted(round % 20 * 9),
            interrupted(round % 20 * 23),
            twins.retract(round % 2, round as i64)
        );
    }
    twins.assert_reads_agree().await;
}

/// Pauses a mover before its first insert for the first owner into `table`, and runs `meanwhile`, which must resume it by
/// committing. Afterwards, the archive database must have none of that owner's messages or words.
async fn pause_mover(twins: &Twins, table: &str, meanwhile: impl AsyncFnOnce(OtherClient)) {
    twins.configure(&[("a", "a")]);
    // No row is this old, so it only creates the tables.
    twins.run_mover(1_000, GRACE, 1).await;
    let owner = twins.postgres.owners[0].0;
    // The trigger makes the first insert wait for an advisory lock, which the client `pause` holds until it commits.
    let trigger = format!(
        "CREATE SEQUENCE calls; CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
         IF nextval('calls') = 1 THEN PERFORM pg_advisory_xact_lock(1); END IF; RETURN new; END $$;
         CREATE TRIGGER pause BEFORE INSERT ON {table} FOR EACH ROW WHEN (new.owner = {owner}) EXECUTE FUNCTION pause()"
    );
    twins.server.sql("a", &trigger).unwrap();
    let mut pause =
        OtherClient::holding(&twins.server, "a", "SELECT pg_advisory_xact_lock(1)").await;
    let paused = async move {
        pause.until_blocking(1).await;
        meanwhile(pause).await;
    };
    // No mover runs after this step, as if it had crashed.
    tokio::join!(twins.run_mover(10, GRACE, 1), paused);
    let stored = stored::stored_rows(&twins.server, "a").await;
    assert!(stored.iter().all(|row| row.owner != owner));
    assert_eq!(
        twins.count("a", &format!("archive_words WHERE owner = {owner}")),
        0
    );
}

async fn remove_first_owner(twins: &Twins) {
    let (storage, owner) = (&twins.postgres.storage, twins.postgres.owners[0]);
    storage
        .account_remove(owner, &[], Cause::Request)
        .await
        .unwrap();
    while storage.sweep(NOW).await.unwrap() > 0 {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_paused_mover_leaves_no_rows_of_a_removed_account() {
    let twins = Twins::start().await;
    pause_mover(&twins, "archive_copy", async |pause: OtherClient| {
        remove_first_owner(&twins).await;
        twins.move_old_rows().await;
        assert_eq!(twins.count("main", "archive_discard WHERE is_done"), 1);
        pause.commit().await;
    })
    .await;
    assert_eq!(twins.count("a", "archive_copy"), 2, "the other owners");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_paused_mover_leaves_no_rows_of_a_deleted_history() {
    let twins = Twins::start().await;
    twins.create_with_rows("a").await;
    pause_mover(&twins, "archive_copy", async |pause: OtherClient| {
        twins.expire(0, None, Some(50)).await;
        twins.move_old_rows().await;
        pause.commit().await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_discard_waits_for_the_uncommitted_batch_of_a_paused_mover() {
    let twins = Twins::start().await;
    pause_mover(&twins, "archive_block", async |mut pause: OtherClient| {
        remove_first_owner(&twins).await;
        let resume = async move {
            // The paused mover is waiting for one lock. The second is awaited when the other mover's discard waits for it.
            let waiting = "SELECT count(*) FROM pg_locks WHERE NOT granted";
            until("the discard waits", async || {
                pause.count(waiting).await >= 2
            })
            .await;
            pause.commit().await;
        };
        tokio::join!(twins.run_mover(10, Duration::ZERO, 1), resume);
    })
    .await;
}
