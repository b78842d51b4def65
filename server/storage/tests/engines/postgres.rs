//! The conformance suite on PostgreSQL.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};

use crate::conformance::pubsub::{KEEP, SERVICE, TERMS, item, number, relation};
use crate::conformance::{Bench, NOW, at};
use crate::server::Postgres;
use crate::waiting::Other;
use eider_storage::{Config, PostgresConfig, PubsubKeep, PubsubRelation, PubsubTerms, Storage};

/// Takes the tables back to what version 5 has left.
pub const VERSION_5: &str = "DROP TABLE upload, outbox, abuse_report, session_record; DROP FUNCTION upload_of_removed CASCADE;
    DROP TABLE hook_event;
    DROP TABLE profile, host_policy, group_viewer, invitation_group, account_word;
    DROP FUNCTION account_words, profile_words, profile_name_changed CASCADE;
    DROP TABLE shared_group, group_member, group_account, search_entry; ALTER TABLE roster DROP COLUMN shared;
    DROP TABLE stranger; DROP INDEX account_awaiting_approval;
    ALTER TABLE account DROP COLUMN source, DROP COLUMN subject, DROP COLUMN new_since, DROP COLUMN contact_policy, DROP COLUMN last_login, DROP COLUMN limited_at;
    ALTER TABLE account DROP COLUMN device_passwords, DROP COLUMN oidc_grant, DROP COLUMN privacy_lists;
    ALTER TABLE account DROP COLUMN source_admin, DROP COLUMN policy_exempt;
    DROP TABLE key_gap, erasure; DROP FUNCTION count_key_gap CASCADE; ALTER TABLE account DROP COLUMN missing_keys;
    DROP TABLE imported_owner, imported_id, imported_mark;
    DROP TABLE archive_span, archive_months, archive_database, archive_placement, archive_amendment, archive_discard;
    DROP FUNCTION archive_widen_span, archive_of_removed, archive_refuse_older_version CASCADE;
    DROP TABLE archive_words; ALTER TABLE archive DROP COLUMN unpacked_size, DROP COLUMN words;
    DROP FUNCTION refuse_older_version CASCADE;
    DROP TABLE client, invitation;
    DROP TABLE api_token, console_logout, audit_entry;
    DROP TABLE stored_host, host_size; DROP FUNCTION host_size_more, host_size_less CASCADE;
    DROP TABLE push_registration, push_due;
    DROP TABLE transfer, transfer_usage, captcha_attempt;
    DROP TABLE conversation_cache, metric_history, idempotency_key;
    DROP TABLE pubsub_child, pubsub_event, pubsub_expiry, pubsub_gone, pubsub_maker, pubsub_size;
    DROP FUNCTION pubsub_subscription_more CASCADE; DROP FUNCTION pubsub_subscription_less CASCADE; DROP FUNCTION pubsub_of_removed CASCADE; DROP FUNCTION pubsub_forget;
    DROP INDEX pubsub_subscription_jid, pubsub_affiliation_jid;
    ALTER TABLE pubsub_subscription DROP COLUMN since, DROP COLUMN ends_at;
    DROP TABLE room, room_affiliation, room_occupant, room_gone; DROP FUNCTION room_affiliation_of_removed CASCADE;
    DROP TABLE member_fence, member_address, cluster_founding; CREATE TABLE member_fence (token bigint);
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
    let name = format!("bench{}", NEXT.fetch_add(1, Ordering::Relaxed));
    let url = shared().database(&name).expect("a database can be made");
    let config = Config::Postgres(PostgresConfig::new(url));
    let storage = eider_storage::open(&config)
        .await
        .expect("PostgreSQL opens");
    (Bench { storage, config }, ())
}

crate::conformance!(crate::postgres::start);

/// What becomes of `ours`, which begins while somebody else is in a transaction: `first` is done, `then` comes.
async fn beside<T>(
    database: &'static str,
    (first, then): (&str, &str),
    ours: impl Future<Output = T>,
) -> T {
    let mut theirs = Other::holding(shared(), database, first).await;
    let mut ours = std::pin::pin!(ours);
    let unhindered = tokio::select! {
        outcome = &mut ours => Some(outcome),
        () = theirs.blocks(1) => None,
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
    let node = number(&s, SERVICE, "n").await;
    let keep = PubsubKeep {
        seconds: Some(5),
        ..KEEP
    };
    let terms = PubsubTerms { keep, ..TERMS };
    s.pubsub_publish(SERVICE, node, &item("a", 1), terms, None)
        .await
        .expect("is published");
    (s, node)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_items_go_beside_who_publishes() {
    let (s, node) = with_a_node("expiring").await;
    let replaces = (
        "SELECT 1 FROM pubsub_node FOR UPDATE",
        "DELETE FROM pubsub_item",
    );
    let expired = beside("expiring", replaces, s.pubsub_expire(node, 9, at(99))).await;
    assert_eq!(expired, Ok(0));
    s.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_renews_at_the_last_moment_stays() {
    let (s, node) = with_a_node("renewed").await;
    let subscription = PubsubRelation {
        ends_at: Some(at(5)),
        ..relation("n", "bob@x", "", "subscribed")
    };
    let subscribed = s.pubsub_subscribe(SERVICE, node, &subscription, 9);
    subscribed.await.expect("is subscribed");
    let renews = ("UPDATE pubsub_subscription SET ends_at = NULL", "SELECT 1");
    let ended = beside("renewed", renews, s.pubsub_end_subscriptions(at(9), 9)).await;
    assert_eq!(ended, Ok(0));
    s.close().await;
}

/// An older version serves again for a while, and has a node keep its items.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_an_older_server_configures_holds() {
    let (s, node) = with_a_node("configured").await;
    let configure = "UPDATE pubsub_node SET version = version + 1";
    shared().sql("configured", configure).expect("is done");
    assert_eq!(s.pubsub_expire(node, 9, at(99)).await, Ok(0));
    s.close().await;
}
