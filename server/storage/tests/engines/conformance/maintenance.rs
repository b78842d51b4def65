//! The server's own key-value pairs (`meta`), the database's self-description, and backups on either engine.
//!
//! Where a call needs a limit that does not matter to the test, it gets 9.

use eider_storage::{CommitError, Error, Expect, InvitationLimit, RosterItem, UploadLimits, VCard};

use super::*;

pub async fn meta_is_made_once(bench: &mut Bench) {
    let s = &bench.storage;
    assert_eq!(s.meta_get("key").await.unwrap(), None);
    let tasks: Vec<_> = (0..8_u8)
        .map(|n| {
            let s = s.clone();
            tokio::spawn(async move { s.meta_init("key", &[n]).await.unwrap() })
        })
        .collect();
    let mut seen = Vec::new();
    for task in tasks {
        seen.push(task.await.unwrap());
    }
    assert!(seen.iter().all(|value| *value == seen[0]));
    s.meta_set("key", b"other").await.unwrap();
    bench.reopen().await;
    assert_eq!(
        bench.storage.meta_get("key").await.unwrap().unwrap(),
        b"other"
    );
    assert!(bench.storage.ping().await.unwrap() < 4_000_000);
}

pub async fn description(bench: &mut Bench) {
    let about = bench.storage.describe().await.unwrap();
    assert_eq!(about.schema_version, about.schema_expected);
    assert!(
        about.encoding.to_ascii_uppercase().contains("UTF"),
        "{}",
        about.encoding
    );
    assert!(!about.read_only && !about.version.is_empty() && !about.durability.is_empty());
    assert!(about.size_bytes > 0);
    assert!(
        bench
            .storage
            .pools()
            .iter()
            .all(|pool| pool.in_use <= pool.connections_max)
    );
    bench.storage.prepare_ahead(NOW).await.unwrap();
    bench.storage.prepare_ahead(NOW).await.unwrap();
}

/// Adds a row to each table about logins and administration.
async fn fill_logins(s: &Arc<dyn Storage>, alice: AccountId) {
    s.token_add(&access::token("t", &[]), 9).await.unwrap();
    s.audit_put(&access::entry(1, None)).await.unwrap();
    let client = clients::client("phone", 1);
    s.client_add(alice, &client, 9).await.unwrap();
    let invitation = invitations::invitation("i", alice);
    s.invitation_add(&invitation, InvitationLimit::NONE)
        .await
        .unwrap();
    let attempt = idempotency::attempt("token", 1, 0);
    s.idempotency_begin(&attempt, NOW).await.unwrap();
    s.captcha_attempt("a", NOW).await.unwrap();
    s.erasure_add(&["a".to_owned()], true).await.unwrap();
    s.revocation_of_meta_key("name/a").await.unwrap();
    let payment = quotas::entry("invoice", 9);
    s.quota_credit_add(alice, &payment).await.unwrap();
}

/// Adds rows to most tables, including 30 messages from alice to bob (60 archive rows). Returns alice's id.
pub async fn fill(s: &Arc<dyn Storage>) -> AccountId {
    let (alice, bob) = (account(s, "alice").await, account(s, "bob").await);
    let item = RosterItem {
        jid: "bob@example.org".into(),
        name: Some("Bøb".into()),
        ..Default::default()
    };
    s.roster_put(alice, &item, Expect::Any, 9).await.unwrap();
    s.vcard_set(
        alice,
        Some(&VCard {
            xml: "<vCard/>".into(),
            photo_hash: "aa".into(),
        }),
    )
    .await
    .unwrap();
    groups::put(s, "Team", &["alice", "bob"]).await;
    s.search_put(alice, &groups::entry(" 0alice"), Some(true))
        .await
        .unwrap();
    let attempt = super::account_status::stranger_attempt(alice, "stranger@far.example");
    s.stranger_approach(&attempt).await.unwrap();
    fill_logins(s, alice).await;
    s.meta_set("secret", &[0, 255, 7]).await.unwrap();
    s.pubsub_create("alice@example.org", "n", b"{}", 9, NOW)
        .await
        .unwrap();
    let upload = uploads::file(alice, "a", 7, 0);
    let limits = UploadLimits {
        per_day: 1,
        bytes_max: 7,
        lasting_bytes_max: 0,
        host_bytes_max: None,
        evicts: true,
    };
    s.upload_reserve(&upload, limits).await.unwrap();
    rooms::create_room(s, "coven", "alice@example.org").await;
    let measured = [metric_history::row(300, 1, "a")];
    s.metric_rows_put(&measured).await.unwrap();
    let phone = push::registration(-1);
    s.push_register(alice, &phone, 9).await.unwrap();
    s.push_due_set(&[push::due(alice, -1, 0)]).await.unwrap();
    let events = [hooks::event("crm", "1")];
    s.report_add(&reports::report(1), &[reports::copy(1)], 9, &events)
        .await
        .unwrap();
    let sent = transfers::transfer(1, "alice@example.org");
    let stored = s.transfer_store(&sent, transfers::first_reservation(9), &[]);
    stored.await.unwrap();
    let records = [sessions::record(
        alice,
        "phone",
        &["coven@far.example/alice"],
    )];
    s.session_records_set(&records, &[]).await.unwrap();
    let mut outbound = Commit::default();
    outbox::enqueue(&mut outbound, 5, "far.example", "wait");
    s.archive_commit(outbound).await.unwrap();
    for n in 0..30 {
        let rows = vec![
            row(alice, 0, "bob@example.org", SENT, at_second(n)),
            row(bob, 0, "alice@example.org", ARCHIVED_DEBT, at_second(n)),
        ];
        s.archive_commit(commit_of(&format!("word{n} common"), rows))
            .await
            .unwrap();
    }
    alice
}

pub async fn backup_is_whole(bench: &mut Bench) {
    let s = &bench.storage;
    fill(s).await;
    let target =
        std::env::temp_dir().join(format!("eider-backup-{}-{}", std::process::id(), line!()));
    let target = target.with_extension(s.describe().await.unwrap().engine);
    drop(std::fs::remove_file(&target));
    let written = s.backup(&target, &|_, _| {}).await.unwrap();
    assert_eq!(written, s.counts(&|_, _| {}).await.unwrap());
    assert_eq!(
        written.iter().find(|c| c.table == "archive").unwrap().rows,
        60
    );
    assert!(matches!(
        s.backup(&target, &|_, _| {}).await,
        Err(Error::Conflict(_))
    ));
    std::fs::remove_file(&target).unwrap();
}

pub async fn closed_is_unavailable(bench: &mut Bench) {
    bench.storage.close().await;
    let s = &bench.storage;
    assert!(matches!(
        s.account_login("example.org", "x").await,
        Err(Error::Unavailable(_))
    ));
    assert!(matches!(
        s.meta_set("k", b"v").await,
        Err(Error::Unavailable(_))
    ));
    let commit = commit_of("x", vec![row(AccountId(1), 0, "b@x", ARCHIVED_DEBT, NOW)]);
    let result = s.archive_commit(commit).await;
    assert!(
        matches!(result, Err(CommitError::Failed(Error::Unavailable(_)))),
        "{result:?}"
    );
    bench.reopen().await;
    account(&bench.storage, "alice").await;
}
