//! The status of an archive database that answers, but cannot do its work.
//!
//! `archive_placement` has a row for each account that the mover works on, and `due_at = 0` makes that work due at once. `Twins`
//! sets up three accounts, the first with 700 rows. `run_mover` takes the minimum age of rows in days, the grace time, and a
//! limit of steps.

use std::sync::Arc;
use std::time::Duration;

use eider_storage::{
    ArchiveFilter, ArchiveMover, Config, Direction, PostgresConfig, Storage, Timestamp,
};

use super::twins::{Twins, create_row_tables, days_ago, page};
use super::{GRACE, UNMOVED_ROWS, problem};
use crate::bouncer::Bouncer;
use crate::server::Postgres;
use crate::waiting::{TIMEOUT, until};

/// Runs the mover without a grace time until it has only work left that fails.
pub async fn try_to_move(twins: &Twins) {
    let due = "UPDATE archive_placement SET due_at = 0";
    twins.server.sql("main", due).unwrap();
    let mut mover = ArchiveMover::new(twins.databases());
    while mover.step(days_ago(10), Duration::ZERO).await.unwrap().more {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unfit_databases_and_failing_work_are_reported() {
    let twins = Twins::start().await;
    for sql in [
        "CREATE DATABASE latin ENCODING 'LATIN1' LOCALE 'C' TEMPLATE template0",
        "CREATE DATABASE frozen TEMPLATE template0",
        "ALTER DATABASE frozen SET default_transaction_read_only = on",
    ] {
        twins.server.sql("postgres", sql).unwrap();
    }
    for (database, expected) in [("latin", "LATIN1"), ("frozen", "read-only")] {
        twins.configure(&[("a", database)]);
        try_to_move(&twins).await;
        assert!(problem(&twins).await.contains(expected), "{database}");
        assert_eq!(twins.count("main", "archive_placement"), 0);
    }

    twins.create_with_rows("a").await;
    let mut mover = ArchiveMover::new(twins.databases());
    mover.withheld = vec!["a".to_owned()];
    mover.step(days_ago(10), GRACE).await.unwrap();
    assert_eq!(twins.count("main", "archive_placement"), 0);
    twins.run_mover(10, GRACE, 100).await;
    assert_eq!(problem(&twins).await, "");
    let described = twins.databases().describe("a").await.unwrap().unwrap();
    assert!(!described.durable, "the server runs with fsync = off");

    let owner = twins.postgres.owners[0].0;
    let damage = format!("UPDATE archive SET peer = upper(peer) WHERE owner = {owner} AND pos = 2");
    twins.server.sql("a", &damage).unwrap();
    try_to_move(&twins).await;
    assert_eq!(
        twins.count("main", &format!("archive WHERE owner = {owner}")),
        700
    );
    assert!(problem(&twins).await.contains("differs from its original"));
    // A process that does not run the mover reports it too.
    let mut config = PostgresConfig::new(twins.server.url("main"));
    config.archives = vec![("a".to_owned(), twins.server.url("a"))];
    let other = eider_storage::open(&Config::Postgres(config)).await;
    let findings = other.unwrap().describe().await.unwrap().findings;
    assert!(format!("{findings:?}").contains("differs from its original"));

    twins.move_old_rows().await;
    assert_eq!(twins.count("main", "archive"), UNMOVED_ROWS);
    assert_eq!(twins.count("a", "archive WHERE peer <> lower(peer)"), 0);

    let break_reads = "ALTER FUNCTION archive_scan RENAME TO missing";
    twins.server.sql("a", break_reads).unwrap();
    let (all, oldest) = (ArchiveFilter::default(), page(Direction::Forward, 1));
    let storage = &twins.postgres.storage;
    let read = storage.archive_query(twins.postgres.owners[0], &all, &oldest);
    assert!(read.await.is_err());
    assert!(problem(&twins).await.contains("reading from it fails"));
    let newest = page(Direction::Backward, 1_000);
    let read = storage.archive_query(twins.postgres.owners[0], &all, &newest);
    assert!(read.await.unwrap().is_cut_short);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drain_keeps_what_cannot_be_read_back_and_a_read_reveals_a_loss() {
    let twins = Twins::start().await;
    twins.configure(&[("a", "a")]);
    twins.move_old_rows().await;
    twins.create_with_rows("b").await;
    twins.configure(&[("a", "a"), ("b", "b")]);
    twins.move_old_rows().await;
    // Pages need this function, but copying does not.
    let break_reads = "ALTER FUNCTION message_bytes RENAME TO missing";
    twins.server.sql("b", break_reads).unwrap();
    twins.databases().set_draining("a", true).await.unwrap();
    try_to_move(&twins).await;
    assert!(twins.count("b", "archive") > 0);
    assert_eq!(
        twins.count("main", "archive_placement WHERE database = 'a'"),
        3
    );

    twins.server.sql("a", "DELETE FROM archive_copy").unwrap();
    let (all, oldest) = (ArchiveFilter::default(), page(Direction::Forward, 1));
    let storage = &twins.postgres.storage;
    let read = storage.archive_query(twins.postgres.owners[0], &all, &oldest);
    assert!(read.await.is_err());
    let mut mover = ArchiveMover::new(twins.databases());
    mover.step(days_ago(10), GRACE).await.unwrap();
    assert!(problem(&twins).await.contains("lacks messages"));

    // Operators wait until nothing is moving, so overdue retries must not count. Owners that are still to be compared do.
    for (due_at, moving) in [(days_ago(100).0, 0), (0, 3)] {
        let due = format!("UPDATE archive_placement SET due_at = {due_at}");
        twins.server.sql("main", &due).unwrap();
        let status = twins.databases().list().await.unwrap().remove(0);
        assert_eq!((status.moving, status.waiting), (moving, 3 - moving));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_repeated_timeouts_make_a_database_unusable() {
    let twins = Twins::start().await;
    twins.create_with_rows("a").await;
    twins.move_old_rows().await;
    // Each page now ends with the error of a statement timeout.
    let time_out = "DO $$ BEGIN EXECUTE (SELECT format(
        'CREATE OR REPLACE FUNCTION archive_scan(%s) RETURNS %s LANGUAGE plpgsql AS %L', pg_get_function_arguments(oid),
        pg_get_function_result(oid), 'BEGIN RAISE query_canceled; END') FROM pg_proc WHERE proname = 'archive_scan'); END $$";
    twins.server.sql("a", time_out).unwrap();
    let (all, oldest) = (ArchiveFilter::default(), page(Direction::Forward, 1));
    let storage = &twins.postgres.storage;
    for is_reported in [false, false, true] {
        let read = storage.archive_query(twins.postgres.owners[0], &all, &oldest);
        assert!(read.await.unwrap_err().is_transient());
        let problem = problem(&twins).await;
        assert_eq!(!problem.is_empty(), is_reported, "{problem}");
    }
}

/// With one connection at a time, PgBouncer always uses the same backend, and no statement fails.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_moves_through_pgbouncer_in_transaction_mode() {
    let twins = Twins::start().await;
    twins.server.database("eider").unwrap();
    let bouncer = Bouncer::start(&twins.server, "transaction");
    twins
        .databases()
        .configure(&[("a".to_owned(), bouncer.url.clone())])
        .unwrap();

    let mut mover = ArchiveMover::new(twins.databases());
    let step = mover.step(days_ago(10), Duration::ZERO).await.unwrap();
    assert_eq!(twins.count("main", "archive_placement"), 0);
    assert_eq!(
        twins.count("eider", "pg_tables WHERE schemaname = 'public'"),
        0
    );
    assert!(
        step.failure
            .unwrap()
            .to_string()
            .contains("in transaction mode")
    );
    let findings = twins.postgres.storage.describe().await.unwrap().findings;
    let is_named = findings.iter().any(|one| {
        one.problem.contains("in transaction mode") && one.remedy.contains("pool_mode = session")
    });
    assert!(is_named, "{findings:?}");

    bouncer.switch_to_session_mode().await;
    assert_eq!(problem(&twins).await, "");
    twins.move_old_rows().await;
    assert_eq!(twins.count("main", "archive"), UNMOVED_ROWS);
    twins.assert_reads_agree().await;
}

/// The test for a pooler needs a second connection, and the mover does nothing until it has passed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_database_that_cannot_be_tested_for_a_pooler_is_reported() {
    let twins = Twins::start().await;
    let url = twins.server.database("small").unwrap();
    let role = "CREATE ROLE small LOGIN CONNECTION LIMIT 1; ALTER DATABASE small OWNER TO small";
    twins.server.sql("postgres", role).unwrap();
    let archives = [("a".to_owned(), url.replace("postgres@", "small@"))];
    twins.databases().configure(&archives).unwrap();

    let reported = problem(&twins).await;
    assert!(reported.contains("no free connection"), "{reported}");

    let raise = "ALTER ROLE small CONNECTION LIMIT -1";
    twins.server.sql("postgres", raise).unwrap();
    assert_eq!(problem(&twins).await, "");
}

/// Two processes on a new main database, with the empty archive database `a`.
async fn two_members(server: &Postgres) -> [Arc<dyn Storage>; 2] {
    let mut config = PostgresConfig::new(server.database("main").unwrap());
    config.archives = vec![("a".to_owned(), server.database("a").unwrap())];
    config.deadline = TIMEOUT;
    let config = Config::Postgres(config);
    [
        eider_storage::open(&config).await.unwrap(),
        eider_storage::open(&config).await.unwrap(),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_that_start_together_create_the_tables_once() {
    let server = Postgres::start(&["fsync=off"]).unwrap();
    let members = two_members(&server).await;
    let slow = "CREATE FUNCTION slow() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.1); END';
                CREATE EVENT TRIGGER slow ON ddl_command_end WHEN TAG IN ('CREATE TABLE') EXECUTE FUNCTION slow()";
    server.sql("a", slow).unwrap();

    let databases = members
        .each_ref()
        .map(|member| member.archive_databases().unwrap());
    let mut movers = databases.map(ArchiveMover::new);
    let steps = movers
        .iter_mut()
        .map(|mover| mover.step(Timestamp(0), GRACE));
    for step in futures_util::future::join_all(steps).await {
        assert_eq!(step.unwrap().failure, None);
    }
    assert_eq!(databases[0].check().await.unwrap()[0].problem, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_never_renewed_the_claim_follows_an_upgrade() {
    let mut server = Postgres::start_upgradable(&["fsync=off"]).unwrap();
    let [keeper, other] = two_members(&server).await;
    create_row_tables(keeper.archive_databases().unwrap()).await;
    let databases = other.archive_databases().unwrap();
    assert_eq!(databases.check().await.unwrap()[0].problem, None);

    server.upgrade(None).unwrap();
    until("the archive database is usable", async || {
        databases
            .check()
            .await
            .is_ok_and(|checked| checked[0].problem.is_none())
    })
    .await;
}
