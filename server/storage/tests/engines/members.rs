//! Tests several cluster members on one PostgreSQL database, using a role with minimal privileges.
//!
//! `Members` is a member's handle for the cluster's own tables, and opening it also migrates the schema. `Members::kill` declares
//! a run dead and fences it. `claim` takes the lock for writing messages. *Founding* records which cluster owns the database.
//!
//! `OtherClient` is a separate connection that holds a lock until it commits, and `until_blocking(n)` waits until `n` statements
//! wait for that lock. `VERSION_5` is SQL that takes the schema back to version 5, which lacks the cluster's tables, so that the
//! next `Members::open` must migrate it.

use std::sync::Arc;
use std::time::Duration;

use crate::conformance::{ARCHIVED_DEBT, NOW, account, at_second, commit_of, fill, row};
use crate::postgres::VERSION_5;
use crate::server::Postgres;
use crate::sqlite::Directory;
use crate::waiting::{OtherClient, TIMEOUT, finishes, until};
use eider_storage::{
    AccountId, CommitError, Config, Error, Expect, Founded, Members, Ownership, OwningCluster,
    Position, PostgresConfig, RosterItem, Run, Storage,
};
use futures_util::future::join_all;

const fn run(cluster: u8, incarnation: u64) -> Run {
    Run {
        cluster: [cluster; 16],
        incarnation,
    }
}

const FIRST: Run = run(1, 7);
const SECOND: Run = run(1, 8);

fn server() -> Postgres {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let create_role = "CREATE ROLE eider LOGIN";
    server.sql("postgres", create_role).expect("makes a role");
    database(&server, "eider");
    server
}

fn database(server: &Postgres, name: &str) -> PostgresConfig {
    server.database(name).expect("creates");
    let owner = format!("ALTER DATABASE {name} OWNER TO eider");
    server.sql("postgres", &owner).expect("changes the owner");
    config(server, name)
}

fn config(server: &Postgres, database: &str) -> PostgresConfig {
    PostgresConfig::new(server.url(database).replace("postgres@", "eider@"))
}

async fn try_open(server: &Postgres, run: Option<Run>) -> Result<Arc<dyn Storage>, Error> {
    let mut config = config(server, "eider");
    config.run = run;
    eider_storage::open(&Config::Postgres(config)).await
}

async fn open(server: &Postgres, run: Run) -> Arc<dyn Storage> {
    try_open(server, Some(run)).await.expect("opens")
}

async fn members(server: &Postgres) -> Members {
    let config = config(server, "eider");
    Members::open(&config).await.expect("opens")
}

async fn send(s: &Arc<dyn Storage>, to: AccountId) -> Result<Vec<Position>, CommitError> {
    let rows = vec![row(to, 0, "bob@example.org", ARCHIVED_DEBT, at_second(0))];
    s.archive_commit(commit_of("hello", rows)).await
}

/// Whether writes fail with `Fenced`. The first one may instead fail on a connection that was terminated.
pub async fn is_fenced(s: &Arc<dyn Storage>) -> bool {
    let first = s.meta_set("key", b"late").await;
    assert!(first.is_err());
    s.meta_set("key", b"late").await == Err(Error::Fenced)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_run_writes_nothing() {
    let server = server();
    let members = members(&server).await;
    members.register(FIRST).await.expect("registers");
    members.register(SECOND).await.expect("registers");
    assert_eq!(members.connected().await, Ok(vec![]));
    // Its writes have to end by the kill, not by their deadline.
    let long_deadline = Config::Postgres(PostgresConfig {
        run: Some(FIRST),
        deadline: 2 * TIMEOUT,
        ..config(&server, "eider")
    });
    let first = eider_storage::open(&long_deadline).await.expect("opens");
    let second = open(&server, SECOND).await;
    let local_address = vec!["127.0.0.1".to_owned()];
    assert_eq!(members.connected().await, Ok(local_address));
    first.claim().await.expect("claims");
    let alice = account(&first, "alice").await;
    send(&first, alice).await.expect("commits");

    // A write that is under way waits for a lock.
    let lock = "LOCK TABLE meta, archive IN EXCLUSIVE MODE";
    let mut other = OtherClient::holding(&server, "eider", lock).await;
    let kill = async {
        other.until_blocking(2).await;
        members.kill(FIRST).await.expect("fences");
    };
    let all = async { tokio::join!(first.meta_set("key", b"late"), send(&first, alice), kill) };
    // The lock is still held, so the kill must not wait for it.
    let (set, sent, ()) = finishes("killing a run that waits for a lock", all).await;
    other.commit().await;
    // The kill has cut the connections of both writes, so their outcome is unknown to the run. It cannot even look up what became
    // of its commit (`archive_resolve`).
    assert!(matches!(set, Err(Error::Unknown(_))), "{set:?}");
    let Err(CommitError::Unknown(unknown)) = sent else {
        panic!("{sent:?}");
    };
    assert_eq!(first.archive_resolve(&unknown).await, Err(Error::Fenced));
    assert!(is_fenced(&first).await);
    assert_eq!(first.ping().await, Err(Error::Fenced));
    let sent = send(&first, alice).await;
    assert!(
        matches!(sent, Err(CommitError::Failed(Error::Fenced))),
        "{sent:?}"
    );
    let reopened = try_open(&server, Some(FIRST)).await;
    assert_eq!(reopened.err(), Some(Error::Fenced));
    assert_eq!(members.register(FIRST).await, Err(Error::Fenced));
    assert_eq!(members.runs().await.expect("reads"), [SECOND]);

    second.claim().await.expect("takes over");
    // The interrupted write has left nothing, and the archive continues after the dead run's first message.
    assert_eq!(second.meta_get("key").await.expect("reads"), None);
    let sent = send(&second, alice).await.expect("commits");
    assert!(sent[0] > Position(1), "{sent:?}");
    first.close().await;
    second.close().await;
}

/// A process that is stopped between two statements leaves its transaction open. Here a lock holds the call up, and it is not
/// polled again after the lock is released.
#[tokio::test]
async fn a_frozen_transaction_keeps_nobody_waiting() {
    let server = server();
    let (members, first) = (members(&server).await, open(&server, FIRST).await);
    let alice = account(&first, "alice").await;
    let item = RosterItem {
        jid: "bob@example.org".into(),
        ..RosterItem::default()
    };
    let mut other = OtherClient::holding(&server, "eider", "LOCK TABLE roster").await;
    let mut put = first.roster_put(alice, &item, Expect::Any, 9);
    tokio::select! {
        done = &mut put => panic!("it did not wait for the lock: {done:?}"),
        () = other.until_blocking(1) => {}
    }
    other.commit().await;
    let frozen = "SELECT count(*) FROM pg_stat_activity WHERE state = 'idle in transaction'";
    let is_frozen = async || server.sql("eider", frozen).expect("counts") == "1";
    until("the transaction is idle", is_frozen).await;
    let killed = finishes("killing a frozen run", members.kill(FIRST)).await;
    killed.expect("fences");
    let put = put.await;
    assert!(put.is_err(), "{put:?}");
    assert!(is_fenced(&first).await);
    first.close().await;
}

/// Runs of different clusters can have the same number. Fencing one does not affect the others.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_cluster_has_its_own_runs() {
    let server = server();
    let members = members(&server).await;
    let dead = open(&server, FIRST).await;
    let other = open(&server, run(2, FIRST.incarnation)).await;
    members.kill(FIRST).await.expect("fences");
    assert!(is_fenced(&dead).await);
    other.meta_set("key", b"on").await.expect("still writes");
    let later = open(&server, run(3, FIRST.incarnation)).await;
    later.meta_set("key", b"on").await.expect("still writes");
    for s in [dead, other, later] {
        s.close().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_one_member_founds_the_cluster() {
    let server = server();
    let handles = join_all((0..10).map(|_| members(&server))).await;
    assert_eq!(handles[0].founding().await, Ok(None));
    let founder = |n: u8| u64::MAX - u64::from(n);
    let attempts = handles.iter().zip(1_u8..);
    let attempts = attempts.map(|(members, n)| members.found([n; 16], founder(n)));
    let answers = join_all(attempts).await;
    let created = |answer: &Result<_, _>| *answer == Ok(Founded::Created);
    assert_eq!(answers.iter().filter(|answer| created(answer)).count(), 1);
    let (cluster, founded_by) = handles[0]
        .founding()
        .await
        .expect("reads")
        .expect("is there");
    assert_eq!(founded_by, founder(cluster[0]));
    assert!(created(&answers[usize::from(cluster[0]) - 1]));
    let exists = Ok(Founded::Exists(cluster, founded_by));
    assert!(answers.iter().all(|a| created(a) || *a == exists));

    let next = [99; 16];
    assert_eq!(handles[1].refound([98; 16], next, 5).await, Ok(false));
    let attempts = handles.iter().map(|m| m.refound(cluster, next, 5));
    let replaced = join_all(attempts).await;
    assert_eq!(replaced.iter().filter(|done| **done == Ok(true)).count(), 1);
    assert_eq!(handles[2].founding().await, Ok(Some((next, 5))));
}

/// A standalone server and cluster members exclude each other, and the error names who has the database.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_standalone_server_excludes_members() {
    let server = server();
    let standalone = try_open(&server, None).await.expect("opens");
    standalone.claim().await.expect("claims");
    let assert_in_use_by = |refused: Option<Error>, who: &str| match refused {
        Some(Error::InUse(holder)) => assert!(holder.contains(who), "{holder}"),
        other => panic!("{other:?}"),
    };
    let refused = Members::open(&config(&server, "eider")).await;
    assert_in_use_by(refused.err(), "process");
    assert_in_use_by(try_open(&server, Some(FIRST)).await.err(), "process");
    standalone.close().await;

    let member = open(&server, FIRST).await;
    let standalone = try_open(&server, None).await.expect("reads");
    assert_in_use_by(standalone.claim().await.err(), "a member of a cluster");
    standalone.close().await;
    let to = Config::Postgres(config(&server, "eider"));
    let copied = eider_storage::copy(&to, &to, &|_, _| {}).await;
    assert_in_use_by(copied.err(), "a member of a cluster");
    member.close().await;
}

/// Two members take turns at writing. Neither may continue from the position that it cached in its previous turn.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn positions_go_on_at_another_member() {
    let server = server();
    let (first, second) = (open(&server, FIRST).await, open(&server, SECOND).await);
    let alice = account(&first, "alice").await;
    let refused = send(&second, alice).await;
    assert!(
        matches!(refused, Err(CommitError::Failed(Error::Unavailable(_)))),
        "{refused:?}"
    );

    let mut last = Position(0);
    for _ in 0..2 {
        for home in [&first, &second] {
            home.claim().await.expect("claims");
            for _ in 0..3 {
                let sent = send(home, alice).await.expect("commits");
                assert!(sent[0] > last, "{sent:?} after {last:?}");
                last = sent[0];
            }
        }
    }
    let messages = "SELECT count(DISTINCT id) FROM message";
    assert_eq!(server.sql("eider", messages).expect("counts"), "12");
    first.close().await;
    second.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upkeep_is_done_by_one() {
    let server = server();
    let (first, second) = (open(&server, FIRST).await, open(&server, SECOND).await);
    let turn = first
        .try_maintenance_lock()
        .await
        .expect("asks")
        .expect("gets it");
    assert!(second.try_maintenance_lock().await.expect("asks").is_none());
    first.sweep(NOW).await.expect("sweeps");
    drop(turn);
    let is_free = async || second.try_maintenance_lock().await.expect("asks").is_some();
    until("the other gets its turn", is_free).await;
    first.close().await;
    second.close().await;
}

/// `addresses` lists the announcements of the last two minutes, newest first. `announced` lists those that name a cluster, with
/// their times.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn addresses_are_those_seen_lately() {
    let mut server = server();
    let members = members(&server).await;
    for (member, address) in [(1, "a:1"), (u64::MAX, "b:1"), (3, "c:1"), (1, "a:2")] {
        let cluster = (member != 3).then_some([1; 16]);
        let announcement = members.announce(member, address, cluster);
        announcement.await.expect("announces");
    }
    let announced = async || members.announced().await.expect("reads");
    let before = announced().await;
    let addresses: Vec<_> = before.iter().map(|(address, _)| &**address).collect();
    assert_eq!(addresses, ["a:2", "b:1"]);
    let announcement = members.announce(1, "a:2", Some([1; 16]));
    announcement.await.expect("announces");
    assert_ne!(announced().await, before);
    let old = "UPDATE member_address SET seen_at = seen_at - interval '1 hour' WHERE member = 3";
    server.sql("eider", old).expect("is old");
    assert_eq!(members.addresses().await.expect("reads"), ["a:2", "b:1"]);
    // The connection recovers by itself after a restart of the database.
    server.kill();
    server.run().expect("PostgreSQL starts again");
    assert_eq!(members.addresses().await.expect("reads"), ["a:2", "b:1"]);
}

/// A backup omits the records of the cluster. The restored database can then be migrated while another `Members` has it open.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_belongs_to_no_cluster() {
    let server = server();
    let founder = members(&server).await;
    founder.found([1; 16], 1).await.expect("founds");
    founder.announce(1, "a:1", None).await.expect("announces");
    let first = open(&server, FIRST).await;
    first.claim().await.expect("claims");
    fill(&first).await;
    let folder = Directory::new();
    let backup = folder.file("backup");
    first.backup(&backup, &|_, _| {}).await.expect("is written");
    let copy = database(&server, "copy");
    let to = Config::Postgres(copy.clone());
    eider_storage::restore(&backup, &to, &|_, _| {})
        .await
        .expect("restores");
    let members = Members::open(&copy).await.expect("opens");
    assert_eq!(members.founding().await, Ok(None));
    assert_eq!(members.addresses().await.expect("reads").len(), 0);

    server.sql("copy", VERSION_5).expect("downgrades");
    let newer = Members::open(&copy).await.expect("beside the others");
    newer.register(FIRST).await.expect("the tables are new");
    first.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_schema_is_migrated_only_once_its_members_have_stopped() {
    let server = server();
    let (observer, old) = (members(&server).await, open(&server, FIRST).await);
    server.sql("eider", VERSION_5).expect("downgrades");
    let refused = Members::open(&config(&server, "eider")).await.err();
    assert!(
        matches!(refused, Some(Error::UnsupportedMember(_))),
        "{refused:?}"
    );
    let schema = server.sql("eider", "SELECT max(version) FROM schema_migration");
    assert_eq!(schema.expect("reads").trim(), "5");

    old.close().await;
    let has_stopped = async || observer.connected().await == Ok(vec![]);
    until("the old member has disconnected", has_stopped).await;
    let new = members(&server).await;
    new.register(SECOND).await.expect("the tables are new");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_schema_of_0_5_0_is_not_migrated_beside_its_members() {
    let server = server();
    let old = open(&server, FIRST).await;
    // Schema 45 counts as that of 0.5.0. Only the recorded version matters, and 0.6.0 is the oldest that may run beside this one.
    let downgrade = "DELETE FROM schema_migration WHERE version > 45";
    server.sql("eider", downgrade).expect("downgrades");
    let refused = Members::open(&config(&server, "eider")).await.err();
    assert!(
        matches!(refused, Some(Error::UnsupportedMember(_))),
        "{refused:?}"
    );
    old.close().await;
}

/// A long reader, such as a backup, delays a migration. The waiting migration must not block the serving members.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_serve_while_tables_change() {
    let server = server();
    members(&server).await.close().await;
    server.sql("eider", VERSION_5).expect("downgrades");
    let read = "SELECT 1 FROM pubsub_node, pubsub_subscription";
    let mut reader = OtherClient::holding(&server, "eider", read).await;
    let mut serving = OtherClient::connect(&server, "eider").await;
    let config = config(&server, "eider");
    let newer = tokio::spawn(async move { Members::open(&config).await.map(drop) });
    // Each query gets in line behind an attempt of the migration, which has to give way while the reader stays.
    for _ in 0..2 {
        reader.until_blocking(1).await;
        finishes("a query beside a migration", serving.run(read)).await;
    }
    assert!(!newer.is_finished(), "the migration does not wait");
    reader.commit().await;
    newer.await.expect("no panic").expect("the tables are new");
}

/// The cluster that owns the database keeps renewing a heartbeat there, and another cluster can replace it as the owner. Both
/// writes compare and swap against what the caller has `seen`. `refound` replaces only the founding record.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_one_of_concurrent_renewals_and_replacements_succeeds() {
    let server = server();
    let (old, new) = (members(&server).await, members(&server).await);
    let owner = async || old.owner().await.expect("reads").expect("is founded");
    old.found([0; 16], 1).await.expect("founds");
    assert_eq!(
        old.renew_heartbeat(&owner().await, b"first").await,
        Ok(true)
    );
    for round in 1..=40 {
        let (seen, renewal) = (owner().await, [round, 0]);
        let [one, other] = [round, round + 100].map(|number| OwningCluster {
            cluster: [number; 16],
            heartbeat: vec![number],
        });
        let results = join_all([
            new.replace_owner(&seen, &one, 2),
            new.replace_owner(&seen, &other, 3),
            old.renew_heartbeat(&seen, &renewal),
        ])
        .await;
        let now = owner().await;
        let is_renewed = now.cluster == seen.cluster && now.heartbeat == renewal;
        assert_eq!(results, [now == one, now == other, is_renewed].map(Ok));
        assert!(results.contains(&Ok(true)));
    }
    // An operator's recovery leaves the heartbeat unchanged.
    let seen = owner().await;
    assert_eq!(new.refound(seen.cluster, [255; 16], 4).await, Ok(true));
    assert_eq!(old.renew_heartbeat(&seen, b"late").await, Ok(false));
    assert_eq!(old.replace_owner(&seen, &seen, 5).await, Ok(false));
}

/// `foreign_runs` lists the runs that may still write, of all clusters but the given one. Marking a run dead does not yet fence
/// it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_fence_of_another_cluster_is_found() {
    let server = server();
    let members = members(&server).await;
    members.register(FIRST).await.expect("registers");
    assert_eq!(members.is_active(FIRST.cluster, TIMEOUT).await, Ok(false));
    let first = open(&server, FIRST).await;
    first.ping().await.expect("connects");
    assert_eq!(members.is_active(FIRST.cluster, TIMEOUT).await, Ok(true));
    assert_eq!(members.foreign_runs(FIRST.cluster).await, Ok(vec![]));
    server
        .sql("eider", "UPDATE member_fence SET dead = true")
        .expect("marks");
    assert_eq!(members.foreign_runs([2; 16]).await, Ok(vec![FIRST]));
    first.close().await;
    members.fence(FIRST).await.expect("fences");
    assert_eq!(members.foreign_runs([2; 16]).await, Ok(vec![]));
    let identity = members.identity().await.expect("needs no privileges");
    assert!(
        identity.system != 0 && identity.timeline == 1,
        "{identity:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn runs_know_whether_the_same_server_answers_them() {
    let (shared, other) = (server(), server());
    let first = open(&shared, FIRST).await;
    let second = open(&shared, SECOND).await;
    let elsewhere = open(&other, SECOND).await;
    assert_eq!(first.answering_server(Duration::MAX), None);

    for storage in [&first, &second, &elsewhere] {
        storage.ping().await.expect("answers");
    }
    let started = first.answering_server(Duration::MAX);
    assert!(started.is_some());
    assert_eq!(second.answering_server(Duration::MAX), started);
    assert_ne!(elsewhere.answering_server(Duration::MAX), started);
    assert_eq!(first.answering_server(Duration::ZERO), None);
}
