//! PostgreSQL behind PgBouncer with its default settings.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use sqlx::ConnectOptions as _;
use sqlx::postgres::PgConnectOptions;

use crate::conformance::{ARCHIVED_DEBT, account, at_second, commit_of, row};
use crate::server::{Postgres, free_port, new_directory};
use crate::waiting::{TIMEOUT, until};
use eider_storage::{Config, Error, Members, Password, PostgresConfig, Run};

const PGBOUNCER: &str = "/usr/sbin/pgbouncer";

/// A shell script that stops PgBouncer when its standard input closes, even if the test process is killed.
const GUARD: &str = r#""$@" & read -r end; kill $!; wait"#;

/// A running PgBouncer. Dropping it stops the process and removes its directory.
pub struct Bouncer {
    child: Child,
    directory: PathBuf,
    pub url: String,
}

impl Bouncer {
    /// It serves the database `eider`.
    pub fn start(server: &Postgres, pool_mode: &str) -> Bouncer {
        Self::start_with(server, &format!("auth_type = any\npool_mode = {pool_mode}"))
    }

    /// If `settings` require a password, it is `pencil`.
    fn start_with(server: &Postgres, settings: &str) -> Bouncer {
        let is_installed = Path::new(PGBOUNCER).exists();
        assert!(is_installed, "{PGBOUNCER} is missing: install pgbouncer");
        let port = free_port().expect("a port is free");
        let directory = new_directory(&std::env::temp_dir(), "eider-bouncer");
        let directory = directory.expect("makes a directory");
        let file = directory.join("bouncer.ini");
        let users = directory.join("users");
        std::fs::write(&users, "\"postgres\" \"pencil\"\n").expect("writes");
        let settings = format!(
            "[databases]\neider = host=127.0.0.1 port={} user=postgres\n[pgbouncer]\nlisten_addr = 127.0.0.1\n\
             listen_port = {port}\nunix_socket_dir =\nadmin_users = postgres\nauth_file = {}\n{settings}\n",
            server.port,
            users.display()
        );
        std::fs::write(&file, settings).expect("writes");
        let mut command = Command::new("/bin/sh");
        command.args(["-c", GUARD, "guard", PGBOUNCER, "--quiet"]);
        if rustix::process::geteuid().is_root() {
            command.arg("--user=postgres");
        }
        let child = command.arg(&file).stdin(Stdio::piped()).spawn();
        let began = Instant::now();
        while std::net::TcpStream::connect(("127.0.0.1", port)).is_err() {
            assert!(began.elapsed() < TIMEOUT, "PgBouncer does not listen");
            std::thread::sleep(Duration::from_millis(20));
        }
        Bouncer {
            child: child.expect("a shell starts"),
            directory,
            url: format!("postgres://postgres@127.0.0.1:{port}/eider"),
        }
    }
}

impl Bouncer {
    /// Changes the mode, and keeps the clients' connections.
    pub async fn switch_to_session_mode(&self) {
        let console = self.url.replace("/eider", "/pgbouncer");
        let options: PgConnectOptions = console.parse().expect("is valid");
        let mut console = options
            .extra_float_digits(None)
            .connect()
            .await
            .expect("connects");
        sqlx::raw_sql("SET pool_mode = 'session'")
            .execute(&mut console)
            .await
            .expect("changes");
    }
}

impl Drop for Bouncer {
    fn drop(&mut self) {
        drop(self.child.stdin.take());
        let _status = self.child.wait();
        let _left = std::fs::remove_dir_all(&self.directory);
    }
}

fn config(url: &str) -> Config {
    Config::Postgres(PostgresConfig::new(url))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn session_mode_is_as_good_as_a_direct_connection() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    server.database("eider").expect("creates");
    let bouncer = Bouncer::start(&server, "session");
    let s = eider_storage::open(&config(&bouncer.url))
        .await
        .expect("opens");
    s.claim().await.expect("claims");
    let alice = account(&s, "alice").await;
    let rows = vec![row(
        alice,
        0,
        "bob@example.org",
        ARCHIVED_DEBT,
        at_second(0),
    )];
    let written = s.archive_commit(commit_of("hello", rows)).await;
    assert_eq!(written.expect("commits").len(), 1);
    s.close().await;
}

/// The pooler reuses connections, but must not hand a fenced run's connections to the next run.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_are_fenced_behind_a_pooler() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    server.database("eider").expect("creates");
    let bouncer = Bouncer::start(&server, "session");
    let members = Members::open(&PostgresConfig::new(&bouncer.url)).await;
    let members = members.expect("opens");
    let member_config = |incarnation| {
        let mut config = PostgresConfig::new(&bouncer.url);
        let cluster = [1; 16];
        config.run = Some(Run {
            cluster,
            incarnation,
        });
        (config.run, Config::Postgres(config))
    };
    let (run, config) = member_config(1);
    let dead = eider_storage::open(&config).await.expect("opens");
    members.kill(run.expect("is one")).await.expect("fences");
    for _ in 0..2 {
        let set = dead.meta_set("key", b"late").await;
        assert!(set.is_err());
    }
    assert_eq!(dead.ping().await, Err(Error::Fenced));
    dead.close().await;
    let next = eider_storage::open(&member_config(2).1)
        .await
        .expect("opens");
    next.claim().await.expect("takes over");
    assert_eq!(next.meta_get("key").await, Ok(None));
    next.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_start_and_a_check_behind_an_exhausted_pooler_name_the_pool_size() {
    const DEFAULT_POOL_SIZE: usize = 20;
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    server.database("eider").expect("creates");
    let bouncer = Bouncer::start(&server, "session");
    let running = eider_storage::open(&config(&bouncer.url)).await;
    let running = running.expect("opens");
    running.claim().await.expect("claims");
    running.ping().await.expect("answers");
    for _ in 0..DEFAULT_POOL_SIZE {
        // PgBouncer refuses this start-up parameter, which sqlx sends by default.
        let options: PgConnectOptions = bouncer.url.parse().expect("is valid");
        let other = options.extra_float_digits(None).connect().await;
        let mut other = other.expect("connects");
        tokio::spawn(async move {
            sqlx::query("SELECT pg_sleep(600)")
                .execute(&mut other)
                .await
        });
    }
    let backends = "SELECT count(*) FROM pg_stat_activity WHERE datname = 'eider' AND backend_type = 'client backend'";
    let is_full =
        async || server.sql("postgres", backends).expect("counts") == DEFAULT_POOL_SIZE.to_string();
    until("the pool is full", is_full).await;
    let second = config(&bouncer.url);
    let (opened, described) = tokio::join!(eider_storage::open(&second), running.describe());
    let findings = format!("{:?}", described.expect("describes").findings);
    assert!(findings.contains("default_pool_size"), "{findings}");
    let failure = opened.map(drop).expect_err("no backend is left");
    assert!(failure.is_transient(), "{failure}");
    let text = failure.to_string();
    assert!(text.contains("default_pool_size"), "{text}");
}

/// PgBouncer refuses a password with another code than PostgreSQL.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_password_that_a_pooler_refuses_is_read_again() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    server.database("eider").expect("creates");
    let bouncer = Bouncer::start_with(&server, "auth_type = scram-sha-256");
    let with_reread = |reread: &'static str| {
        let mut config = PostgresConfig::new(&bouncer.url);
        config.password = Some(Password::new("old", move || Some(reread.to_owned())));
        Config::Postgres(config)
    };
    assert!(eider_storage::exists(&with_reread("wrong")).await.is_err());
    assert_eq!(
        eider_storage::exists(&with_reread("pencil")).await,
        Ok(false)
    );
}

/// With round robin, two connections seldom get the same backend one after the other.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transaction_mode_is_found_with_round_robin() {
    const BACKENDS: usize = 8;
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    server.database("eider").expect("creates");
    let settings = "auth_type = any\npool_mode = transaction\nserver_round_robin = 1";
    let bouncer = Bouncer::start_with(&server, settings);
    // Each open transaction makes the pooler open one more backend.
    let mut others = Vec::new();
    for _ in 0..BACKENDS {
        let options: PgConnectOptions = bouncer.url.parse().expect("is valid");
        let other = options.extra_float_digits(None).connect().await;
        let mut other = other.expect("connects");
        sqlx::raw_sql("BEGIN")
            .execute(&mut other)
            .await
            .expect("begins");
        others.push(other);
    }
    for other in &mut others {
        sqlx::raw_sql("COMMIT")
            .execute(other)
            .await
            .expect("commits");
    }

    let found = eider_storage::start_findings(&config(&bouncer.url)).await;
    let found = found.expect("connects");
    let is_named = |one: &eider_storage::Finding| one.problem.contains("in transaction mode");
    assert!(found.iter().any(is_named), "{found:?}");
}

/// A permanent refusal is reported at once instead of being retried.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_pooler_refuses_is_named() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    server.database("eider").expect("creates");
    let bouncer = Bouncer::start(&server, "transaction");
    let open = async |url: &str| -> Error {
        match eider_storage::open(&config(url)).await {
            Err(refusal) => refusal,
            Ok(s) => {
                let claimed = s.claim().await;
                s.close().await;
                claimed.expect_err("session locks do not work in transaction mode")
            }
        }
    };
    let refusal = open(&bouncer.url).await;
    assert!(!refusal.is_transient(), "{refusal}");
    assert!(
        refusal.to_string().contains("in transaction mode"),
        "{refusal}"
    );
    assert!(!refusal.to_string().contains("at line"), "{refusal}");
    let members = Members::open(&PostgresConfig::new(&bouncer.url)).await;
    let refusal = members.err().expect("transaction mode is refused");
    assert!(
        refusal.to_string().contains("in transaction mode"),
        "{refusal}"
    );
    let refusal = open(&format!("{}?options[geqo]=off", bouncer.url)).await;
    assert!(!refusal.is_transient(), "{refusal}");
    assert!(
        refusal.to_string().contains("startup parameter"),
        "{refusal}"
    );
}
