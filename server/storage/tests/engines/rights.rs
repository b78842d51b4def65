//! The rights that providers withhold from a role or give to others. Each test runs the statements that the findings advise.

use std::sync::Arc;

use crate::postgres::VERSION_5;
use crate::server::Postgres;
use eider_storage::{Config, Finding, Members, PostgresConfig, Run, Storage};

/// A server with the database `eider`, which the role `eider` owns, after these statements have run in it.
fn server_after(sql: &str) -> Postgres {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    server.database("eider").expect("creates");
    let owner = "CREATE ROLE eider LOGIN; ALTER DATABASE eider OWNER TO eider";
    server
        .sql("eider", &format!("{owner}; {sql}"))
        .expect("runs");
    server
}

fn config_of(server: &Postgres, role: &str) -> PostgresConfig {
    PostgresConfig::new(
        server
            .url("eider")
            .replace("postgres@", &format!("{role}@")),
    )
}

async fn open(config: PostgresConfig) -> Arc<dyn Storage> {
    let config = Config::Postgres(config);
    eider_storage::open(&config).await.expect("opens")
}

/// Runs the statement between the backticks of some advice.
fn follow(server: &Postgres, advice: &str) {
    let statement = advice.split('`').nth(1).expect("has a statement");
    server.sql("eider", statement).expect("the advice works");
}

fn follow_all(server: &Postgres, findings: &[Finding], count: usize) {
    assert_eq!(findings.len(), count, "{findings:?}");
    for finding in findings {
        follow(server, &finding.remedy);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_start_names_the_statement_that_helps() {
    let server = server_after("CREATE ROLE provider; ALTER SCHEMA public OWNER TO provider");
    for obstacle in ["SELECT 1", "ALTER ROLE eider SET search_path = 'Chat'"] {
        server.sql("eider", obstacle).expect("runs");
        let config = Config::Postgres(config_of(&server, "eider"));
        let refused = eider_storage::open(&config).await.map(drop);
        follow(&server, &refused.expect_err("lacks a right").to_string());
        open(config_of(&server, "eider")).await.close().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_rights_are_found_without_opening_the_database() {
    let server = server_after(
        "CREATE ROLE provider; ALTER SCHEMA public OWNER TO provider; REVOKE USAGE ON LANGUAGE plpgsql FROM PUBLIC;
         REVOKE EXECUTE ON FUNCTION pg_terminate_backend(integer, bigint) FROM PUBLIC",
    );
    // As after an administrator has restored a dump, the tables belong to the superuser.
    open(config_of(&server, "postgres")).await.close().await;
    let config = Config::Postgres(config_of(&server, "eider"));
    let found = eider_storage::start_findings(&config).await;
    follow_all(&server, &found.expect("connects"), 4);

    assert_eq!(eider_storage::start_findings(&config).await, Ok(Vec::new()));
    let s = open(config_of(&server, "eider")).await;
    let now = crate::conformance::NOW;
    s.prepare_ahead(now).await.expect("creates partitions");
    s.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_roles_that_can_read_the_tables_are_reported() {
    // Eider itself revokes the default privileges of Supabase's two roles.
    let server = server_after(
        "CREATE ROLE anon; CREATE ROLE authenticated; CREATE ROLE reports;
         ALTER DEFAULT PRIVILEGES FOR ROLE eider IN SCHEMA public GRANT ALL ON TABLES TO anon, authenticated, reports",
    );
    let s = open(config_of(&server, "eider")).await;
    let warnings = s.describe().await.expect("describes").warnings;
    follow_all(&server, &warnings, 1);
    assert!(warnings[0].problem.ends_with(": reports"), "{warnings:?}");

    // New partitions stay private too, and creating them revokes no right that an administrator has granted.
    let grant = "GRANT SELECT ON archive TO anon";
    server.sql("eider", grant).expect("runs");
    let now = crate::conformance::NOW;
    s.prepare_ahead(now).await.expect("creates partitions");
    let readable = "SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'p', 'v')
                    AND has_table_privilege('anon', oid, 'SELECT')";
    assert_eq!(
        server.sql("eider", readable).expect("runs").trim(),
        "archive"
    );
    let warnings = s.describe().await.expect("describes").warnings;
    assert!(warnings[0].problem.ends_with(": anon"), "{warnings:?}");
    s.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_upgrade_takes_only_eiders_tables_from_supabases_roles() {
    let server = server_after("CREATE ROLE anon; CREATE ROLE authenticated");
    open(config_of(&server, "postgres")).await.close().await;
    server.sql("eider", VERSION_5).expect("downgrades");
    let publish = "CREATE TABLE message_board (); GRANT ALL ON ALL TABLES IN SCHEMA public TO anon, authenticated";
    server.sql("eider", publish).expect("runs");

    open(config_of(&server, "postgres")).await.close().await;
    let readable = "SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'p', 'v')
                    AND (has_table_privilege('anon', oid, 'SELECT') OR has_table_privilege('authenticated', oid, 'SELECT'))";
    let readable = server.sql("eider", readable).expect("runs");
    assert_eq!(readable.trim(), "message_board");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_whose_login_roles_switch_or_differ_can_be_fenced() {
    let server = server_after(
        "CREATE ROLE one LOGIN IN ROLE eider; CREATE ROLE two LOGIN IN ROLE eider;
         ALTER ROLE one SET role = eider; ALTER ROLE two SET role = eider",
    );
    let run = |incarnation| Run {
        cluster: [1; 16],
        incarnation,
    };
    let member = |role: &str, incarnation| {
        let mut config = config_of(&server, role);
        config.run = Some(run(incarnation));
        config
    };
    let members = Members::open(&config_of(&server, "one")).await;
    let members = members.expect("opens");
    let survivor = open(member("one", 1)).await;

    let _same_login = open(member("one", 2)).await;
    assert_eq!(survivor.describe().await.expect("describes").findings, []);
    members.kill(run(2)).await.expect("needs no grant");

    let _other_login = open(member("two", 3)).await;
    let described = survivor.describe().await.expect("describes");
    members.kill(run(3)).await.expect_err("needs a grant");
    follow_all(&server, &described.findings, 1);
    follow_all(&server, &described.warnings, 1);
    let described = survivor.describe().await.expect("describes");
    assert_eq!(described.findings, []);
    assert_eq!(described.warnings, []);
    members.kill(run(3)).await.expect("has the grant");
}
