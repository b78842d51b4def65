//! Accounts on either engine.

use eider_storage::{
    ArchivePreferences, Cause, Error, LastActivity, PendingRequest, RosterItem, SavedSession, VCard,
};

use super::*;

pub async fn account_life(bench: &mut Bench) {
    let s = &bench.storage;
    let id = account(s, "alice").await;
    let duplicate = s
        .account_create("example.org", "alice", &keys(9), NOW, &[])
        .await;
    assert!(matches!(duplicate, Err(Error::Conflict(_))));
    assert_ne!(
        s.account_create("example.net", "alice", &keys(1), NOW, &[])
            .await
            .unwrap(),
        id
    );
    assert_eq!(
        s.account_id("example.org", "alice").await.unwrap(),
        Some(id)
    );
    assert_eq!(s.account_id("example.org", "nobody").await.unwrap(), None);
    assert!(s.account_set_keys(id, &keys(5), &[]).await.unwrap());
    assert_eq!(
        s.account_login("example.org", "alice")
            .await
            .unwrap()
            .unwrap()
            .credentials,
        keys(5)
    );
    assert!(s.account_set_disabled(id, true, &[]).await.unwrap());
    assert!(s.account_by_id(id).await.unwrap().unwrap().disabled);
    assert!(s.account_remove(id, &[], Cause::Request).await.unwrap());
    assert!(!s.account_remove(id, &[], Cause::Request).await.unwrap());
    assert!(!s.account_set_keys(id, &keys(5), &[]).await.unwrap());
    assert_eq!(s.account_login("example.org", "alice").await.unwrap(), None);
    let next = account(s, "alice").await;
    assert!(next > id, "an id is never used again");
    bench.reopen().await;
    assert_eq!(
        bench
            .storage
            .account_id("example.org", "alice")
            .await
            .unwrap(),
        Some(next)
    );
}

async fn acknowledge_one(s: &Arc<dyn Storage>, id: AccountId) {
    let mut commit = commit_of(
        "hello",
        vec![row(id, 0, "bob@example.org", ARCHIVED_DEBT, NOW)],
    );
    let watermark = eider_storage::Watermark {
        acked_up_to: Position(1),
        acked_above: vec![],
    };
    commit.watermarks.push((id, watermark));
    s.archive_commit(commit).await.unwrap();
}

pub async fn login_record(bench: &mut Bench) {
    let s = &bench.storage;
    let id = account(s, "alice").await;
    let fresh = s
        .account_login("example.org", "alice")
        .await
        .unwrap()
        .unwrap();
    assert_eq!(
        (
            fresh.id,
            fresh.disabled,
            fresh.roster_version,
            fresh.pending_requests
        ),
        (id, false, 0, 0)
    );
    assert_eq!(
        (
            fresh.archive_preferences,
            fresh.last_activity,
            fresh.block_list.jids.len()
        ),
        (None, None, 0)
    );
    let item = RosterItem {
        jid: "bob@example.org".into(),
        ..Default::default()
    };
    let version = s
        .roster_put(id, &item, eider_storage::Expect::Any, 10)
        .await
        .unwrap();
    let request = PendingRequest {
        from: "carol@example.org".into(),
        stanza: Bytes::from("<presence/>"),
        at: NOW,
    };
    s.pending_put(id, &request, 10).await.unwrap();
    s.blocking_add(id, &["spam@example.net".into()], 10)
        .await
        .unwrap();
    s.archive_preferences_set(id, &ArchivePreferences::default())
        .await
        .unwrap();
    let last = LastActivity {
        at: at_second(5),
        status: "gone — fishing".into(),
    };
    s.account_set_last_activity(id, &last).await.unwrap();
    acknowledge_one(s, id).await;
    let record = s
        .account_login("example.org", "alice")
        .await
        .unwrap()
        .unwrap();
    assert_eq!(record.credentials, keys(1));
    assert_eq!(record.roster_version, version);
    assert_eq!(record.pending_requests, 1);
    assert_eq!(record.block_list.jids, ["spam@example.net"]);
    assert_eq!(
        record.archive_preferences,
        Some(ArchivePreferences::default())
    );
    assert_eq!(record.last_activity, Some(last));
    assert_eq!(record.watermark.acked_up_to, Position(1));
    assert_eq!(s.account_by_id(id).await.unwrap().unwrap(), record);
}

pub async fn listing(bench: &mut Bench) {
    let s = &bench.storage;
    for name in ["dora", "alice", "bob", "al%ice"] {
        account(s, name).await;
    }
    let names = |list: Vec<eider_storage::AccountSummary>| {
        list.into_iter().map(|a| a.localpart).collect::<Vec<_>>()
    };
    assert_eq!(
        names(s.account_list("example.org", None, None, 2).await.unwrap()),
        ["al%ice", "alice"]
    );
    assert_eq!(
        names(
            s.account_list("example.org", Some("alice"), None, 9)
                .await
                .unwrap()
        ),
        ["bob", "dora"]
    );
    assert_eq!(
        names(
            s.account_list("example.org", None, Some("%"), 9)
                .await
                .unwrap()
        ),
        ["al%ice"]
    );
    assert_eq!(s.account_count("example.org").await.unwrap(), 4);
    assert_eq!(s.account_count("example.net").await.unwrap(), 0);
    let shown = s.account_show("example.org", "bob").await.unwrap().unwrap();
    assert_eq!(
        (shown.host.as_str(), shown.created_at, shown.disabled),
        ("example.org", NOW, false)
    );
}

pub async fn removal_takes_everything(bench: &mut Bench) {
    let s = &bench.storage;
    let (alice, bob) = (account(s, "alice").await, account(s, "bob").await);
    for n in 0..20 {
        let rows = vec![
            row(alice, 0, "bob@example.org", SENT, at_second(n)),
            row(bob, 0, "alice@example.org", ARCHIVED_DEBT, at_second(n)),
        ];
        s.archive_commit(commit_of("both", rows)).await.unwrap();
        s.archive_commit(commit_of(
            "own",
            vec![row(alice, 0, "x@example.net", ARCHIVED_DEBT, at_second(n))],
        ))
        .await
        .unwrap();
    }
    let item = RosterItem {
        jid: "bob@example.org".into(),
        ..Default::default()
    };
    s.roster_put(alice, &item, eider_storage::Expect::Any, 10)
        .await
        .unwrap();
    s.vcard_set(
        alice,
        Some(&VCard {
            xml: "<vCard/>".into(),
            photo_hash: String::new(),
        }),
    )
    .await
    .unwrap();
    s.pubsub_create("alice@example.org", "urn:n", b"{}", 10, NOW)
        .await
        .unwrap();
    let session = SavedSession {
        id: "s".into(),
        account: alice,
        state: Bytes::new(),
        expires_at: at_second(100),
    };
    s.sessions_save(&[session]).await.unwrap();
    assert!(s.account_remove(alice, &[], Cause::Request).await.unwrap());
    assert_eq!(s.roster_items(alice).await.unwrap().items.len(), 0);
    assert_eq!(s.vcard_get(alice).await.unwrap(), None);
    assert_eq!(
        s.pubsub_node("alice@example.org", "urn:n").await.unwrap(),
        None
    );
    assert_eq!(super::sessions::take_all(s.as_ref()).await, []);
    assert_eq!(s.archive_metadata(alice).await.unwrap(), Default::default());
    // A commit that races with the removal skips the removed account's row (position 0), and stores the other one.
    let rows = vec![
        row(alice, 0, "bob@example.org", SENT, at_second(30)),
        row(bob, 0, "alice@example.org", ARCHIVED_DEBT, at_second(30)),
    ];
    assert_eq!(
        s.archive_commit(commit_of("late", rows)).await.unwrap(),
        positions(&[0, 21])
    );
    while s.sweep(Timestamp(0)).await.unwrap() > 0 {}
    let counts = s.counts(&|_, _| {}).await.unwrap();
    let rows = |table: &str| counts.iter().find(|c| c.table == table).unwrap().rows;
    assert_eq!(
        (rows("message"), rows("archive"), rows("removed_account")),
        (21, 21, 0)
    );
}

pub async fn enabled_accounts_that_lack_keys_are_counted(bench: &mut Bench) {
    let s = &bench.storage;
    let counts = async || -> Vec<([bool; 3], u64)> {
        let counts = s.missing_key_counts().await.unwrap().into_iter();
        let counts = counts.filter(|count| count.host == "old.example");
        counts
            .map(|count| (count.missing.each(), count.accounts))
            .collect()
    };
    let all = keys(1);
    let mut two = all.clone();
    two.sha512 = None;
    let mut one = two.clone();
    one.sha256 = None;
    let none = eider_storage::Credentials::default();
    let mut ids = Vec::new();
    for (name, keys) in [
        ("a", &one),
        ("b", &one),
        ("c", &one),
        ("d", &all),
        ("e", &none),
    ] {
        let created = s.account_create("old.example", name, keys, NOW, &[]);
        ids.push(created.await.unwrap());
    }
    // Whether the keys for SHA-1, SHA-256 and SHA-512 are missing.
    let (lacks_both_sha2, lacks_sha512) = ([false, true, true], [false, false, true]);
    assert_eq!(counts().await, [(lacks_both_sha2, 3)]);
    assert!(s.account_upgrade_keys(ids[0], &one, &two).await.unwrap());
    assert_eq!(counts().await, [(lacks_sha512, 1), (lacks_both_sha2, 2)]);
    s.account_set_keys(ids[0], &all, &[]).await.unwrap();
    for id in [ids[1], ids[1], ids[2]] {
        s.account_set_disabled(id, true, &[]).await.unwrap();
    }
    assert!(counts().await.is_empty());
    s.account_set_disabled(ids[1], false, &[]).await.unwrap();
    s.account_remove(ids[2], &[], Cause::Request).await.unwrap();
    assert_eq!(counts().await, [(lacks_both_sha2, 1)]);
    s.account_remove(ids[1], &[], Cause::Request).await.unwrap();
    assert!(counts().await.is_empty());
}
