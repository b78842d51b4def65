//! The conformance suite on PostgreSQL, and races between transactions.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};

use crate::conformance::pubsub::{CONDITIONS, KEEP, SERVICE, item, node_id, relation};
use crate::conformance::{Bench, NOW, account, at_second};
use crate::server::Postgres;
use crate::waiting::OtherClient;
use eider_storage::{
    Cause, Config, PostgresConfig, PublishConditions, PubsubRelation, PubsubRetention, Storage,
};
use tokio::sync::OnceCell;

/// Takes the schema back to version 5. The loop drops every newer table, but newer columns and functions must be listed.
pub const VERSION_5: &str = "DO $$ DECLARE newer text; BEGIN
        FOR newer IN SELECT relname FROM pg_class
            WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'p') AND NOT relispartition AND relname NOT IN
            ('schema_migration', 'meta', 'account', 'removed_account', 'roster', 'roster_removed', 'pending_request', 'private_xml',
             'vcard', 'archive_owner', 'message', 'archive', 'message_text', 'resend_key', 'saved_session', 'pubsub_node',
             'pubsub_item', 'pubsub_subscription', 'pubsub_affiliation')
        LOOP EXECUTE format('DROP TABLE IF EXISTS %I CASCADE', newer); END LOOP; END $$;
    DROP FUNCTION upload_of_removed, account_words, profile_words, profile_name_changed, count_key_gap, archive_widen_span,
        record_revocation, record_membership, record_withdrawn_upload, archive_of_removed, host_size_more, host_size_less,
        record_policy, pubsub_count, pubsub_locked_count, pubsub_next_seq, pubsub_grow, pubsub_end_reservation, room_keeps_past,
        pubsub_subscription_more, pubsub_subscription_less, pubsub_of_removed, pubsub_forget, room_affiliation_of_removed CASCADE;
    DROP INDEX account_awaiting_approval, pubsub_subscription_jid, pubsub_affiliation_jid;
    ALTER TABLE account DROP COLUMN source, DROP COLUMN subject, DROP COLUMN new_since, DROP COLUMN contact_policy,
        DROP COLUMN last_login, DROP COLUMN limited_at, DROP COLUMN device_passwords, DROP COLUMN oidc_grant,
        DROP COLUMN privacy_lists, DROP COLUMN source_admin, DROP COLUMN policy_exempt, DROP COLUMN missing_keys,
        DROP COLUMN source_password_at, DROP COLUMN logins_ended_at, DROP COLUMN retired_credentials, DROP COLUMN absent_since;
    ALTER TABLE roster DROP COLUMN shared;
    ALTER TABLE archive DROP COLUMN unpacked_size, DROP COLUMN words;
    ALTER TABLE pubsub_subscription DROP COLUMN since, DROP COLUMN ends_at;
    CREATE TABLE member_fence (token bigint);
    DELETE FROM schema_migration WHERE version > 5; SELECT 1";

/// One server for all cases of a process, each in a database of its own.
fn shared() -> &'static Postgres {
    static SERVER: OnceLock<Postgres> = OnceLock::new();
    SERVER.get_or_init(|| {
        Postgres::start(&["fsync=off", "max_connections=300"]).expect("PostgreSQL starts")
    })
}

pub async fn start() -> (Bench, ()) {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    static MIGRATED: OnceCell<()> = OnceCell::const_new();
    // A copy costs a fraction of the migrations.
    let migrate = || async {
        let url = shared().database("migrated");
        let config = PostgresConfig::new(url.expect("a database can be made"));
        let storage = eider_storage::open(&Config::Postgres(config)).await;
        storage.expect("PostgreSQL opens").close().await;
        let disconnect = "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE datname = 'migrated'";
        shared()
            .sql("postgres", disconnect)
            .expect("its connections end");
    };
    MIGRATED.get_or_init(migrate).await;

    let name = format!("bench{}", NEXT.fetch_add(1, Ordering::Relaxed));
    let url = shared().copy_database("migrated", &name);
    let config = Config::Postgres(PostgresConfig::new(url.expect("a database can be copied")));
    let storage = eider_storage::open(&config)
        .await
        .expect("PostgreSQL opens");
    (Bench { storage, config }, ())
}

crate::conformance!(crate::postgres::start);

/// Runs `ours` while another transaction is open. That transaction has run `first`. Once `ours` waits for it or has finished,
/// it runs `then` and commits.
async fn during_transaction<T>(
    database: &'static str,
    first: &str,
    then: &str,
    ours: impl Future<Output = T>,
) -> T {
    let mut theirs = OtherClient::holding(shared(), database, first).await;
    let mut ours = std::pin::pin!(ours);
    let unhindered = tokio::select! {
        outcome = &mut ours => Some(outcome),
        () = theirs.until_blocking(1) => None,
    };
    theirs.run(then).await;
    theirs.commit().await;
    match unhindered {
        Some(outcome) => outcome,
        None => ours.await,
    }
}

/// A database with a pubsub node that keeps its item for 5 seconds, and its number.
async fn with_a_node(database: &str) -> (Arc<dyn Storage>, i64) {
    let url = shared().database(database).expect("a database can be made");
    let config = Config::Postgres(PostgresConfig::new(url));
    let s = eider_storage::open(&config).await.expect("opens");
    let made = s.pubsub_create(SERVICE, "n", b"{}", 9, NOW);
    made.await.expect("is made");
    let node = node_id(&s, SERVICE, "n").await;
    let keep = PubsubRetention {
        seconds: Some(5),
        ..KEEP
    };
    let conditions = PublishConditions {
        retention: keep,
        ..CONDITIONS
    };
    s.pubsub_publish(SERVICE, node, &item("a", 1), conditions, None)
        .await
        .expect("is published");
    (s, node)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expiry_does_not_deadlock_with_a_publication() {
    let (s, node) = with_a_node("expiring").await;
    let expired = during_transaction(
        "expiring",
        "SELECT 1 FROM pubsub_node FOR UPDATE",
        "DELETE FROM pubsub_item",
        s.pubsub_expire(node, 9, at_second(99), Cause::Request),
    )
    .await;
    assert_eq!(expired, Ok(0));
    s.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_subscription_renewed_during_expiry_stays() {
    let (s, node) = with_a_node("renewed").await;
    let subscription = PubsubRelation {
        ends_at: Some(at_second(5)),
        ..relation("n", "bob@x", "", "subscribed")
    };
    let subscribed = s.pubsub_subscribe(SERVICE, node, &subscription, 9);
    subscribed.await.expect("is subscribed");
    let ended = during_transaction(
        "renewed",
        "UPDATE pubsub_subscription SET ends_at = NULL",
        "SELECT 1",
        s.pubsub_end_subscriptions(at_second(9), 9),
    )
    .await;
    assert_eq!(ended, Ok(0));
    s.close().await;
}

/// The removals of two co-owners would deadlock if each locked the revocations in the order of its own rows.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removal_locks_the_revocations_of_owned_rooms_in_order() {
    let (s, _) = with_a_node("owned").await;
    let alice = account(&s, "alice").await;
    let sql =
        "INSERT INTO room (id, service, name, config, subject, public, persistent, created_at)
            VALUES (2, 'rooms.x', 'a', '', '', 0, 1, 0), (1, 'rooms.x', 'b', '', '', 0, 1, 0);
        INSERT INTO room_affiliation (room, jid, affiliation)
            VALUES (2, 'alice@example.org', 'owner'), (1, 'alice@example.org', 'owner')";
    shared().sql("owned", sql).expect("runs");

    let removed = during_transaction(
        "owned",
        "SELECT 1 FROM revocation WHERE subject = 'address 1 0' FOR UPDATE",
        "SELECT 1 FROM revocation WHERE subject = 'address 2 0' FOR UPDATE NOWAIT",
        s.account_remove(alice, &[], Cause::Request),
    )
    .await;
    assert_eq!(removed, Ok(true));
    s.close().await;
}

/// After a rollback, an older version reconfigures the node without updating the stored item lifetime, which then must not
/// apply.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_an_older_server_configures_holds() {
    let (s, node) = with_a_node("configured").await;
    let configure = "UPDATE pubsub_node SET version = version + 1";
    shared().sql("configured", configure).expect("runs");
    assert_eq!(
        s.pubsub_expire(node, 9, at_second(99), Cause::Request)
            .await,
        Ok(0)
    );
    s.close().await;
}
