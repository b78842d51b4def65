//! Tests of the block format: when it is chosen, damaged blocks, and rewrites of the only copy.

use std::time::Duration;

use eider_storage::{ArchiveFilter, Direction, Error, Position};

use super::health::try_to_move;
use super::restores::Random;
use super::stored::stored_rows;
use super::twins::{Side, Twins, days_ago, page};
use super::{GRACE, UNMOVED_ROWS, problem, remove_first_owner};
use crate::conformance::{ARCHIVED, commit_of, row};

/// Flips a bit in the first owner's block with this position, which a second call undoes. Returns the block's positions.
fn flip_bit(twins: &Twins, database: &str, pos: i64) -> Vec<i64> {
    let sql = format!(
        "WITH b AS (UPDATE archive_block SET data = set_bit(data, 500, 1 - get_bit(data, 500))
         WHERE owner = {} AND after_pos < {pos} AND last_pos >= {pos} RETURNING *)
         SELECT generate_series(after_pos + 1, last_pos) FROM b",
        twins.postgres.owners[0]
    );
    let positions = twins.server.sql(database, &sql).unwrap();
    positions.lines().map(|pos| pos.parse().unwrap()).collect()
}

async fn positions_after(twins: &Twins, after: i64) -> Result<Vec<i64>, Error> {
    let Side { storage, owners } = &twins.postgres;
    let filter = ArchiveFilter {
        after: Some(Position(after)),
        ..ArchiveFilter::default()
    };
    let found = storage
        .archive_query(owners[0], &filter, &page(Direction::Forward, 1_000))
        .await?;
    Ok(found.rows.iter().map(|row| row.pos.0).collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn citus_gets_rows_instead_of_blocks() {
    let twins = Twins::start().await;
    twins.configure(&[("a", "a")]);
    twins.run_mover(170, Duration::ZERO, 100).await;

    // Eider recognises Citus by this name.
    twins.configure(&[("a", "a"), ("b", "b")]);
    twins
        .server
        .sql("b", "UPDATE pg_extension SET extname = 'citus'")
        .unwrap();
    twins.databases().set_draining("a", true).await.unwrap();
    twins.run_mover(170, Duration::ZERO, 100).await;
    assert_eq!(twins.count("b", "archive"), 110);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_block_is_reported_and_is_the_only_loss() {
    let twins = Twins::start().await;
    twins.configure(&[("a", "a")]);

    // Nothing is lost while the originals exist.
    twins.run_mover(10, GRACE, 100).await;
    flip_bit(&twins, "a", 300);
    try_to_move(&twins).await;
    assert!(problem(&twins).await.contains("damaged block"));
    assert_eq!(twins.databases().accept_loss("a").await, Ok(Some(0)));
    twins.move_old_rows().await;
    assert_eq!(twins.count("main", "archive"), UNMOVED_ROWS);

    // A backup finds the damage, and a repair ends the report.
    flip_bit(&twins, "a", 300);
    let file = twins.directory.join("backup");
    let backup = async || twins.postgres.storage.backup(&file, &|_, _| {}).await;
    assert!(backup().await.is_err());
    assert!(problem(&twins).await.contains("damaged block"));
    flip_bit(&twins, "a", 300);
    assert_eq!(problem(&twins).await, "");

    let lost = flip_bit(&twins, "a", 300);
    assert!(matches!(
        positions_after(&twins, 0).await,
        Err(Error::Unavailable(_))
    ));
    assert!(positions_after(&twins, lost[lost.len() - 1]).await.is_ok());
    twins.retract(0, 300).await;
    assert_eq!(twins.databases().accept_loss("a").await, Ok(Some(1)));
    twins.move_old_rows().await;
    let remaining: Vec<i64> = (1..=700).filter(|pos| !lost.contains(pos)).collect();
    assert_eq!(positions_after(&twins, 0).await, Ok(remaining));
    assert_eq!(problem(&twins).await, "");
    backup().await.unwrap();

    // A drain keeps the old copy if the new one was damaged during the grace time.
    twins.configure(&[("a", "a"), ("b", "b")]);
    twins.databases().set_draining("a", true).await.unwrap();
    twins.run_mover(10, GRACE, 100).await;
    flip_bit(&twins, "b", 100);
    try_to_move(&twins).await;
    assert!(positions_after(&twins, 0).await.is_ok());
    assert_eq!(
        twins.count("main", "archive_damage WHERE database = 'b'"),
        1
    );

    remove_first_owner(&twins).await;
    twins.move_old_rows().await;
    assert_eq!(stored_rows(&twins.server, "b").await.len(), 30 + 9);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rewrite_that_reads_back_wrong_keeps_the_old_block() {
    let twins = Twins::start().await;
    twins.configure(&[("a", "a")]);
    twins.run_mover(170, Duration::ZERO, 100).await;
    let before = stored_rows(&twins.server, "a").await;

    let faulty = "CREATE FUNCTION cut() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN new.data := substr(new.data, 1, 40);
                  RETURN new; END $$; CREATE TRIGGER cut BEFORE INSERT ON archive_block FOR EACH ROW EXECUTE FUNCTION cut()";
    twins.server.sql("a", faulty).unwrap();
    // One owner's block is amended, one is shortened, and one is extended.
    twins.retract(0, 50).await;
    twins.expire(1, None, Some(33)).await;
    try_to_move(&twins).await;
    assert_eq!(stored_rows(&twins.server, "a").await, before);
    assert!(problem(&twins).await.contains("differs from its original"));

    twins.server.sql("a", "DROP FUNCTION cut CASCADE").unwrap();
    twins.move_old_rows().await;
    let quiet = format!("archive_block WHERE owner = {}", twins.postgres.owners[2]);
    assert_eq!(twins.count("a", &quiet), 1, "two small moves share a block");

    // These blocks are too large for one statement.
    let mut random = Random(1);
    let noise = (0..600_000).map(|_| 32 + random.below(224) as u8);
    let mut commit = commit_of("large", Vec::new());
    commit.messages[0].bytes = noise.collect();
    let mut pages = Vec::new();
    for Side { storage, owners } in [&twins.postgres, &twins.sqlite] {
        commit.rows = vec![row(owners[1], 0, "large@example.org", ARCHIVED, days_ago(-1)); 4];
        storage.archive_commit(commit.clone()).await.unwrap();
        twins.run_mover(-2, Duration::ZERO, 100).await;
        let all = ArchiveFilter::default();
        pages.push(
            storage
                .archive_query(owners[1], &all, &page(Direction::Backward, 999))
                .await
                .unwrap(),
        );
    }
    assert!(pages[0] == pages[1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn accepting_a_loss_keeps_what_can_be_saved() {
    let twins = Twins::start().await;
    let sql = |database, sql: &str| twins.server.sql(database, sql).unwrap();
    twins.configure(&[("a", "a")]);
    twins.move_old_rows().await;

    // The source of a drain is damaged. The mover finds the blocks that nobody has read.
    twins.configure(&[("a", "a"), ("b", "b")]);
    twins.databases().set_draining("a", true).await.unwrap();
    twins.run_mover(10, GRACE, 100).await;
    flip_bit(&twins, "a", 100);
    flip_bit(&twins, "a", 400);
    assert!(positions_after(&twins, 0).await.is_err());
    twins.run_mover(10, GRACE, 100).await;
    assert_eq!(twins.count("main", "archive_damage"), 2);
    twins.retract(0, 100).await;
    assert_eq!(twins.databases().accept_loss("a").await, Ok(Some(0)));

    // The target is damaged after the switch, so the old copy outlasts its grace time.
    sql("main", "UPDATE archive_placement SET copied_at = 1");
    twins.run_mover(10, GRACE, 100).await;
    flip_bit(&twins, "b", 200);
    assert!(positions_after(&twins, 0).await.is_err());
    twins.move_old_rows().await;
    assert_eq!(twins.rows_in("a"), 600);
    assert_eq!(twins.databases().accept_loss("b").await, Ok(Some(0)));
    twins.move_old_rows().await;
    assert_eq!(twins.rows_in("a"), 0);

    let first = format!("owner = {} AND after_pos = 0", twins.postgres.owners[0]);
    sql(
        "b",
        &format!("UPDATE archive_block SET last_pos = 1 WHERE {first}"),
    );
    assert!(positions_after(&twins, 0).await.is_err());
    assert_eq!(twins.databases().accept_loss("b").await, Ok(Some(0)));
    twins.assert_reads_agree().await;

    // This is an intact frame whose content is the version 2.
    let newer = "decode('28b52ffd200109000002', 'hex')";
    sql(
        "b",
        &format!("UPDATE archive_block SET data = {newer} WHERE {first}"),
    );
    let refusal = positions_after(&twins, 0).await.unwrap_err();
    assert!(refusal.to_string().contains("newer version"), "{refusal}");
    assert_eq!(twins.count("main", "archive_damage"), 0);

    // PostgreSQL itself cannot read a block whose TOAST chunks are lost.
    sql(
        "b",
        &format!("UPDATE archive_block SET data = repeat('x', 5000)::bytea WHERE {first}"),
    );
    let toast = sql(
        "b",
        "SELECT reltoastrelid::regclass FROM pg_class WHERE relname = 'archive_block'",
    );
    let lose = format!(
        "CREATE EXTENSION pg_surgery; SELECT heap_force_kill('{toast}', ARRAY(SELECT ctid FROM {toast}))"
    );
    sql("b", &lose);
    assert!(positions_after(&twins, 0).await.is_err());
    assert!(
        twins.databases().check().await.unwrap()[1]
            .problem
            .as_ref()
            .unwrap()
            .contains("damaged block")
    );
    assert_eq!(twins.databases().accept_loss("b").await, Ok(Some(1)));
    assert!(positions_after(&twins, 0).await.unwrap().len() > 680);
}
