//! Account isolation: no storage call for eve's account reads or changes alice's data.
//!
//! Each call's result is checked at once, and alice's data is compared with a snapshot at the end. Eve uses the same client ids,
//! contacts, keys and archive positions as alice, so a statement that forgets its condition on the account would hit alice's
//! rows.
//!
//! The list of calls is taken from the source of the traits, so a call that is neither checked nor exempt fails the test. Some
//! topics are checked in their own modules, which return each call's name with whether it was isolated.
//!
//! Where a call needs a limit that does not matter to the test, it gets 9.

mod nodes;

use std::collections::BTreeSet;

use eider_storage::{
    ArchiveDefault, ArchiveFilter, ArchivePage, ArchivePreferences, ArchiveRetention, ArchivedRow,
    BlockList, Cause, DebtTotals, Direction, Expect, LastActivity, LoginRecord, PageRequest,
    PendingRequest, PosRange, PublishConditions, PubsubExtraChanges, PubsubItem, PubsubNode,
    PubsubRelation, PubsubRetention, RequestStored, ResendKey, Reserved, RosterItem,
    RosterSnapshot, SavedSession, SentRow, Upload, UploadLimits, VCard, Watermark, WordRange,
};

use super::nobodys::EXEMPT_CALLS;
use super::*;

/// One file a day, so that alice's upload would use up eve's quota if it were counted for her.
const UPLOADS: UploadLimits = UploadLimits {
    per_day: 1,
    bytes_max: 1,
    lasting_bytes_max: 1,
    host_bytes_max: None,
    evicts: true,
};
const ALICE: &str = "alice@example.org";
const EVE: &str = "eve@example.org";
const NODE: &str = "urn:node";
const KEEP: PubsubRetention = PubsubRetention {
    items: 9,
    seconds: None,
};
const CONDITIONS: PublishConditions = PublishConditions {
    retention: KEEP,
    version: 1,
    service_bytes: u64::MAX,
    replaces_others: true,
};

/// Everything of alice's that a call could show or change.
#[derive(Debug, PartialEq)]
struct AccountSnapshot {
    login: Option<LoginRecord>,
    clients: Vec<eider_storage::ClientRecord>,
    roster: RosterSnapshot,
    pending: Vec<PendingRequest>,
    blocked: BlockList,
    private: Option<String>,
    vcard: Option<VCard>,
    archive: ArchivePage,
    debts: Vec<ArchivedRow>,
    watermark: Watermark,
    last: Position,
    sent: Vec<SentRow>,
    resends: Vec<ResendKey>,
    nodes: Vec<PubsubNode>,
    items: Vec<PubsubItem>,
    subscriptions: Vec<PubsubRelation>,
    affiliations: Vec<PubsubRelation>,
    upload: Option<Upload>,
    push: Vec<eider_storage::PushRegistration>,
}

const PAGE: PageRequest = PageRequest {
    direction: Direction::Forward,
    anchor: None,
    limit: 100,
    bytes_max: u64::MAX,
    count_max: 100,
};

async fn snapshot(s: &Arc<dyn Storage>, alice: AccountId) -> AccountSnapshot {
    let all = ArchiveFilter::default();
    AccountSnapshot {
        login: s.account_by_id(alice).await.unwrap(),
        clients: s.client_list(alice).await.unwrap(),
        roster: s.roster_items(alice).await.unwrap(),
        pending: s.pending_list(alice).await.unwrap(),
        blocked: s.blocking_list(alice).await.unwrap(),
        private: s.private_get(alice, "urn:p", "p").await.unwrap(),
        vcard: s.vcard_get(alice).await.unwrap(),
        archive: s.archive_query(alice, &all, &PAGE).await.unwrap(),
        debts: s
            .archive_debts(alice, Position(0), 99, 99_999)
            .await
            .unwrap()
            .rows,
        watermark: s.archive_watermark(alice).await.unwrap(),
        last: s.archive_last_position(alice).await.unwrap(),
        sent: s
            .archive_recent_sent(alice, Position(i64::MAX), 99, u64::MAX, u32::MAX)
            .await
            .unwrap()
            .rows,
        resends: s
            .archive_resend_keys(alice, 99, Timestamp(0))
            .await
            .unwrap(),
        nodes: s.pubsub_nodes(ALICE, None, 99).await.unwrap(),
        items: s.pubsub_items(ALICE, NODE, 99).await.unwrap(),
        subscriptions: s.pubsub_subscriptions(ALICE, None, None).await.unwrap(),
        affiliations: s.pubsub_affiliations(ALICE, None, None).await.unwrap(),
        upload: s.upload_get("alices").await.unwrap(),
        push: s.push_registrations(alice).await.unwrap(),
    }
}

fn vcard(name: &str) -> VCard {
    VCard {
        xml: format!("<vCard>{name}</vCard>"),
        photo_hash: "aa".into(),
    }
}

fn item(jid: &str) -> RosterItem {
    RosterItem {
        jid: jid.into(),
        name: Some("friend".into()),
        ..RosterItem::default()
    }
}

fn pubsub_item(id: &str) -> PubsubItem {
    PubsubItem {
        id: id.into(),
        publisher: ALICE.into(),
        payload: Bytes::from_static(b"<secret/>"),
        at: NOW,
    }
}

fn relation(state: &str) -> PubsubRelation {
    PubsubRelation {
        node: NODE.into(),
        jid: "bob@example.org".into(),
        subid: String::new(),
        state: state.into(),
        options: Bytes::new(),
        ends_at: None,
    }
}

fn request(from: &str) -> PendingRequest {
    PendingRequest {
        from: from.into(),
        stanza: Bytes::from_static(b"<presence/>"),
        at: NOW,
    }
}

async fn create_alices_node(s: &Arc<dyn Storage>) {
    s.pubsub_create(ALICE, NODE, b"{}", 9, NOW).await.unwrap();
    let node = s.pubsub_node(ALICE, NODE).await.unwrap().unwrap().id;
    s.pubsub_publish(ALICE, node, &pubsub_item("i"), CONDITIONS, None)
        .await
        .unwrap();
    s.pubsub_subscribe(ALICE, node, &relation("subscribed"), 9)
        .await
        .unwrap();
    s.pubsub_affiliate(ALICE, node, &[relation("owner")])
        .await
        .unwrap();
}

/// Creates alice's account with data of every kind.
async fn create_alice(s: &Arc<dyn Storage>) -> AccountId {
    let alice = account(s, "alice").await;
    s.client_add(alice, &clients::client("a", 1), 9)
        .await
        .unwrap();
    let passwords = [clients::device_password(1)];
    let added = s.device_passwords_swap(alice, &[], &passwords).await;
    assert!(added.unwrap() && s.oidc_grant_swap(alice, b"", b"grant").await.unwrap());
    groups::put(s, "Team", &["alice"]).await;
    s.search_put(alice, &groups::entry(""), None).await.unwrap();
    let bob = "bob@example.org";
    s.roster_put(alice, &item(bob), Expect::Any, 9)
        .await
        .unwrap();
    s.pending_put(alice, &request(bob), 9).await.unwrap();
    s.waiting_request_add(alice, &request(bob)).await.unwrap();
    s.blocking_add(alice, &["x@example.org".into()], 9)
        .await
        .unwrap();
    s.private_set(alice, "urn:p", "p", "<p/>", 99)
        .await
        .unwrap();
    s.vcard_set(alice, Some(&vcard("alice"))).await.unwrap();
    let preferences = ArchivePreferences {
        default: ArchiveDefault::Roster,
        ..ArchivePreferences::default()
    };
    s.archive_preferences_set(alice, &preferences)
        .await
        .unwrap();
    let last = LastActivity {
        at: NOW,
        status: "gone".into(),
    };
    s.account_set_last_activity(alice, &last).await.unwrap();
    for (n, flags) in [SENT, ARCHIVED_DEBT, UNARCHIVED_DEBT, ARCHIVED_DEBT]
        .into_iter()
        .enumerate()
    {
        let row = row(alice, 0, bob, flags, at_second(n as i64));
        let mut commit = commit_of("common secret", vec![row]);
        commit.resend_keys.push(ResendKey {
            account: alice,
            key: vec![n as u8; 9],
            at: NOW,
        });
        s.archive_commit(commit).await.unwrap();
    }
    create_alices_node(s).await;
    s.upload_reserve(&uploads::file(alice, "alices", 1, 0), UPLOADS)
        .await
        .unwrap();
    let session = SavedSession {
        id: "unguessable".into(),
        account: alice,
        state: Bytes::from_static(b"state"),
        expires_at: at_second(600),
    };
    s.sessions_save(&[session]).await.unwrap();
    alice
}

/// Names of the calls that were made.
#[derive(Default)]
struct Coverage(BTreeSet<&'static str>);

impl Coverage {
    /// Asserts that the call showed eve nothing of alice's, and records it as covered. Calls without a result pass `true`.
    #[track_caller]
    fn check(&mut self, call: &'static str, is_isolated: bool) {
        assert!(is_isolated, "{call} shows another account's data");
        self.0.insert(call);
    }
}

/// Names of the functions in the topics' traits.
fn all_calls() -> BTreeSet<String> {
    let mut calls = BTreeSet::new();
    for entry in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/src")).unwrap() {
        let path = entry.unwrap().path();
        // Other crates cannot call the functions of `Sql`.
        if path.is_dir() || path.ends_with("sql.rs") {
            continue;
        }
        let source = std::fs::read_to_string(path).unwrap();
        for rest in source.split("pub trait ").skip(1) {
            let body = rest.split("\n}").next().expect("its end");
            let after = body.split("async fn ").skip(1);
            let names = after.filter_map(|rest| rest.split('(').next());
            calls.extend(names.map(str::to_owned));
        }
    }
    calls
}

async fn client_calls(s: &Arc<dyn Storage>, eve: AccountId, coverage: &mut Coverage) {
    let client = clients::client("a", 2);
    coverage.check(
        "client_get",
        s.client_get(eve, "a").await.unwrap().is_none(),
    );
    coverage.check("client_list", s.client_list(eve).await.unwrap().is_empty());
    coverage.check(
        "client_update",
        !s.client_update(eve, &client).await.unwrap(),
    );
    let replaced = s.client_set_resource(eve, "a", "r").await;
    coverage.check("client_set_resource", replaced.unwrap().is_none());
    coverage.check(
        "client_remove",
        s.client_remove(eve, "a", Cause::Request)
            .await
            .unwrap()
            .is_none(),
    );
    coverage.check("client_add", s.client_add(eve, &client, 1).await.is_ok());
    let keys = s.account_by_id(eve).await.unwrap().unwrap().credentials;
    let upgraded = s
        .account_upgrade_keys(eve, &keys, &Default::default())
        .await;
    coverage.check("account_upgrade_keys", upgraded.unwrap());
    // A swap succeeds only if the old value matches. Eve passes alice's values here and for the grant, so both must fail.
    let passwords = [clients::device_password(1)];
    let removed = s.device_passwords_swap(eve, &passwords, &[]).await;
    coverage.check("device_passwords_swap", !removed.unwrap());
    let grant = s.oidc_grant_get(eve).await;
    coverage.check("oidc_grant_get", grant.unwrap().is_empty());
    let replaced = s.oidc_grant_swap(eve, b"grant", b"").await;
    coverage.check("oidc_grant_swap", !replaced.unwrap());
}

async fn account_calls(s: &Arc<dyn Storage>, eve: AccountId, coverage: &mut Coverage) {
    let login = s.account_by_id(eve).await.unwrap().unwrap();
    let is_blank = login.roster_version == 0
        && login.archive_preferences.is_none()
        && login.block_list.jids.is_empty()
        && login.watermark == Watermark::default()
        && login.pending_requests == 0
        && login.last_activity.is_none();
    coverage.check("account_by_id", is_blank);
    coverage.check(
        "account_set_keys",
        s.account_set_keys(eve, &keys(9), &[]).await.unwrap(),
    );
    coverage.check(
        "account_set_disabled",
        s.account_set_disabled(eve, true, &[]).await.unwrap(),
    );
    let update = eider_storage::StatusUpdate::LastLogin(at_second(9));
    let updated = s.account_update(eve, &update, &[]).await;
    coverage.check("account_update", updated.unwrap());
    let accounts = [AccountId(eve.0 + 99), eve];
    let recorded = s.account_set_last_logins(&accounts, at_second(10)).await;
    recorded.unwrap();
    let login = s.account_by_id(eve).await.unwrap().unwrap();
    let is_recorded = login.status.last_login == Some(at_second(10));
    coverage.check("account_set_last_logins", is_recorded);
    let last = LastActivity {
        at: at_second(9),
        status: "eve".into(),
    };
    s.account_set_last_activity(eve, &last).await.unwrap();
    coverage.check("account_set_last_activity", true);
}

async fn roster_calls(s: &Arc<dyn Storage>, eve: AccountId, coverage: &mut Coverage) {
    let bob = "bob@example.org";
    let rosters = s.roster_items_of_all(&[eve], 9).await.unwrap();
    coverage.check("roster_items_of_all", rosters == [Some(Vec::new())]);
    coverage.check(
        "roster_items",
        s.roster_items(eve).await.unwrap().items.is_empty(),
    );
    coverage.check(
        "roster_item",
        s.roster_item(eve, bob).await.unwrap().is_none(),
    );
    let changes = s.roster_changes(eve, 0).await.unwrap();
    coverage.check(
        "roster_changes",
        changes.is_none_or(|changes| changes.is_empty()),
    );
    coverage.check(
        "roster_remove",
        s.roster_remove(eve, bob).await.unwrap().is_none(),
    );
    let own = s.request_get(eve, bob).await.unwrap();
    coverage.check("request_get", own.is_none());
    coverage.check("pending_has", !s.pending_has(eve, bob).await.unwrap());
    coverage.check(
        "pending_list",
        s.pending_list(eve).await.unwrap().is_empty(),
    );
    coverage.check("pending_remove", !s.pending_remove(eve, bob).await.unwrap());
    // alice's item must not satisfy the version that eve expects.
    let changed = s.roster_put(eve, &item(bob), Expect::Version(1), 9).await;
    coverage.check("roster_put", changed.is_err());
    s.roster_put(eve, &item("carol@example.org"), Expect::Any, 9)
        .await
        .unwrap();
    coverage.check(
        "pending_put",
        s.pending_put(eve, &request(bob), 9).await.unwrap(),
    );

    let oldest = |localpart: &'static str| s.waiting_request_oldest("example.org", localpart);
    let own = oldest("eve").await.unwrap();
    coverage.check("waiting_request_oldest", own.is_none());
    let own = s.waiting_request_list(eve).await.unwrap();
    coverage.check("waiting_request_list", own.is_empty());
    s.waiting_request_add(eve, &request(bob)).await.unwrap();
    let own = oldest("eve").await.unwrap();
    coverage.check("waiting_request_add", own.is_some());
    s.waiting_request_remove(eve, bob).await.unwrap();
    let alices = oldest("alice").await.unwrap();
    coverage.check("waiting_request_remove", alices.is_some());
    let stored = s.request_put(eve, &request(bob), 9).await.unwrap();
    coverage.check("request_put", stored == RequestStored::Pending);
}

async fn group_calls(s: &Arc<dyn Storage>, eve: AccountId, coverage: &mut Coverage) {
    // Alice has joined a group, and is due until that change has been applied to her account. Recording progress for eve must not
    // clear that. Eve has no group, so she has no progress of her own, even after this call.
    s.group_progress_put(eve, 9, "[]").await.unwrap();
    let due = s.group_due(AccountId(0), 9).await.unwrap();
    coverage.check("group_progress_put", !due.is_empty());
    coverage.check(
        "group_progress",
        s.group_progress(eve).await.unwrap().is_none(),
    );
    coverage.check(
        "search_is_listed",
        s.search_is_listed(eve).await.unwrap().is_none(),
    );
    s.search_put(eve, &groups::entry(""), Some(false))
        .await
        .unwrap();
    coverage.check("search_put", true);
    coverage.check(
        "search_find",
        s.search_find(eve, &[], true, 9).await.unwrap().is_empty(),
    );
    let (version, bob) = (
        s.roster_items(eve).await.unwrap().version,
        ["bob@example.org".to_owned()],
    );
    coverage.check(
        "roster_write",
        s.roster_write(eve, version, &[], &bob).await.is_ok(),
    );
}

async fn preference_calls(s: &Arc<dyn Storage>, eve: AccountId, coverage: &mut Coverage) {
    coverage.check(
        "blocking_list",
        s.blocking_list(eve).await.unwrap().jids.is_empty(),
    );
    let list = s.blocking_remove(eve, None).await.unwrap();
    coverage.check("blocking_remove", list.jids.is_empty());
    let list = s
        .blocking_add(eve, &["y@example.org".into()], 9)
        .await
        .unwrap();
    coverage.check("blocking_add", list.jids == ["y@example.org"]);
    let set = s.privacy_set(eve, Some("{}"), &[], list.version);
    coverage.check("privacy_set", set.await.unwrap());
    coverage.check(
        "private_get",
        s.private_get(eve, "urn:p", "p").await.unwrap().is_none(),
    );
    let listed = s.private_list(eve).await.unwrap();
    coverage.check("private_list", listed.is_empty());
    s.private_set(eve, "urn:p", "p", "<eve/>", 99)
        .await
        .unwrap();
    coverage.check("private_set", true);
    coverage.check("vcard_get", s.vcard_get(eve).await.unwrap().is_none());
    s.vcard_set(eve, None).await.unwrap();
    s.vcard_set(eve, Some(&vcard("eve"))).await.unwrap();
    coverage.check("vcard_set", true);
    let preferences = ArchivePreferences::default();
    s.archive_preferences_set(eve, &preferences).await.unwrap();
    coverage.check("archive_preferences_set", true);
}

async fn archive_reads(s: &Arc<dyn Storage>, eve: AccountId, coverage: &mut Coverage) {
    let filters = [
        ArchiveFilter::default(),
        ArchiveFilter {
            ids: Some(positions(&[1, 2, 3, 4])),
            ..ArchiveFilter::default()
        },
        ArchiveFilter {
            text: Some("common".into()),
            ..ArchiveFilter::default()
        },
        ArchiveFilter {
            with: Some(("bob@example.org".into(), None)),
            ..ArchiveFilter::default()
        },
    ];
    for filter in filters {
        let page = s.archive_query(eve, &filter, &PAGE).await.unwrap();
        coverage.check(
            "archive_query",
            page.rows.is_empty() && page.count == Some(0),
        );
    }
    let range = WordRange {
        filter: ArchiveFilter::default(),
        direction: Direction::Backward,
        rows_max: 9,
        bytes_max: 9_999,
    };
    let words = s.archive_words(eve, &range).await.unwrap();
    coverage.check("archive_words", words.rows.is_empty());
    let debts = s.archive_debts(eve, Position(0), 9, 9_999).await.unwrap();
    coverage.check("archive_debts", debts.rows.is_empty());
    let total = s.archive_debt_total(eve, 99).await.unwrap();
    coverage.check("archive_debt_total", total == DebtTotals::default());
    let watermark = s.archive_watermark(eve).await.unwrap();
    coverage.check("archive_watermark", watermark == Watermark::default());
    let last = s.archive_last_position(eve).await.unwrap();
    coverage.check("archive_last_position", last == Position(0));
    let peers = s.archive_peers(eve, "", 9).await.unwrap();
    coverage.check("archive_peers", peers.is_empty());
    let floor = s.archive_floor(eve).await.unwrap();
    coverage.check("archive_floor", floor == Position(0));
    let exist = s.archive_exists(eve, &positions(&[1, 2])).await.unwrap();
    coverage.check("archive_exists", exist == [false, false]);
    let row = s.archive_row(eve, Position(1)).await.unwrap();
    coverage.check("archive_row", row.is_none());
    let metadata = s.archive_metadata(eve).await.unwrap();
    coverage.check("archive_metadata", metadata == Default::default());
    let sent = s.archive_recent_sent(eve, Position(i64::MAX), 9, u64::MAX, u32::MAX);
    coverage.check("archive_recent_sent", sent.await.unwrap().rows.is_empty());
    let keys = s.archive_resend_keys(eve, 9, Timestamp(0)).await.unwrap();
    coverage.check("archive_resend_keys", keys.is_empty());
    s.archive_prepare_commits(&[eve]).await;
    coverage.check("archive_prepare_commits", true);
    let read = s.archive_recent_stanzas(&[eve], recent::RANGE).await;
    coverage.check("archive_recent_stanzas", read.unwrap()[&eve].is_empty());
}

async fn archive_writes(s: &Arc<dyn Storage>, eve: AccountId, coverage: &mut Coverage) {
    // These limits keep nothing, so they would delete alice's rows if they applied to them.
    let keep = ArchiveRetention {
        not_before: Some(at_second(9_999)),
        rows_max: Some(0),
    };
    let retained = s
        .archive_retain(eve, keep, 99, Cause::Request)
        .await
        .unwrap();
    coverage.check("archive_retain", retained.rows_deleted == 0);
    // This commit names the positions and a resend key of alice's rows, but for eve's account. Eve's own row must get position 1.
    let mut commit = Commit::default();
    let all = PosRange {
        first: Position(1),
        last: Position(9),
    };
    let acknowledged = Watermark {
        acked_up_to: Position(9),
        acked_above: vec![all],
    };
    commit.watermarks.push((eve, acknowledged));
    commit.resend_keys.push(ResendKey {
        account: eve,
        key: vec![0; 9],
        at: NOW,
    });
    commit.messages.push(message("eve"));
    commit.rows.push(row(eve, 0, ALICE, ARCHIVED_DEBT, NOW));
    commit.tombstones.push(tombstone(eve, 2));
    let given = s.archive_commit(commit).await.unwrap();
    coverage.check("archive_commit", given == positions(&[1]));
}

pub async fn every_call(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = create_alice(s).await;
    let eve = account(s, "eve").await;
    let phone = push::registration(1);
    s.push_register(alice, &phone, 1).await.unwrap();
    profiles::name_alice(s, alice).await;
    let before = snapshot(s, alice).await;
    let is_populated = before.archive.rows.len() == 3
        && before.debts.len() == 3
        && before.resends.len() == 4
        && before.sent.len() == 1
        && before.subscriptions.len() == 1
        && before.affiliations.len() == 1;
    assert!(is_populated, "{before:?}");
    let mut coverage = Coverage::default();
    client_calls(s, eve, &mut coverage).await;
    account_calls(s, eve, &mut coverage).await;
    archive_reads(s, eve, &mut coverage).await;
    for (call, is_isolated) in super::conversations::as_stranger(s, alice, eve).await {
        coverage.check(call, is_isolated);
    }
    roster_calls(s, eve, &mut coverage).await;
    group_calls(s, eve, &mut coverage).await;
    for (call, is_isolated) in profiles::calls_of_a_stranger(s, alice, eve).await {
        coverage.check(call, is_isolated);
    }
    preference_calls(s, eve, &mut coverage).await;
    archive_writes(s, eve, &mut coverage).await;
    for (call, is_isolated) in invitations::calls_of_a_stranger(s, alice, eve).await {
        coverage.check(call, is_isolated);
    }
    let node = before.nodes[0].id;
    nodes::reads(s, node, &mut coverage).await;
    nodes::writes(s, node, &mut coverage).await;
    for (call, is_isolated) in topics_as_stranger(s, eve).await {
        coverage.check(call, is_isolated);
    }
    // alice's upload does not count against eve's quota.
    let upload = uploads::file(eve, "eves", 1, 0);
    let reserved = s.upload_reserve(&upload, UPLOADS).await.unwrap();
    coverage.check("upload_reserve", reserved == Reserved::Yes);
    let session = SavedSession {
        id: "another".into(),
        account: eve,
        state: Bytes::from_static(b"eve"),
        expires_at: at_second(600),
    };
    s.sessions_save(&[session]).await.unwrap();
    coverage.check("sessions_save", true);
    coverage.check(
        "account_remove",
        s.account_remove(eve, &[], Cause::Request).await.unwrap(),
    );
    // The sweep deletes the data of removed accounts. It must leave alice's, including her saved session.
    while s.sweep(Timestamp(0)).await.unwrap() > 0 {}
    assert_eq!(snapshot(s, alice).await, before);
    let saved = super::sessions::take_all(s.as_ref()).await;
    let owners: Vec<_> = saved.iter().map(|(session, _)| session.account).collect();
    assert_eq!(owners, [alice]);

    let mut listed = coverage.0;
    listed.extend(EXEMPT_CALLS.iter().map(|(call, _)| *call));
    // This call accesses no data.
    listed.insert("close");
    let listed: BTreeSet<String> = listed.into_iter().map(str::to_owned).collect();
    assert_eq!(listed, all_calls(), "a call is neither checked nor exempt");
}
