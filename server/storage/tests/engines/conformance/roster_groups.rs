//! Tests the revocations of roster groups on both database engines.
//!
//! A test reads a revocation, writes the older state that a backup would have, and then applies or merges the revocation.

use eider_storage::{Access, Cause, Expect, PubsubExtraChanges, Revocation, Revoked, RosterItem};

use super::pubsub::{KEEP, SERVICE};
use super::*;

const ALICE: &str = "alice@example.org";
const LISTS: &str = r#"{"default":"calm","lists":{"calm":[
    {"order":1,"allows":true,"subject":{"group":"Family"},"kinds":[]},
    {"order":2,"allows":false,"subject":{"group":"Pests"},"kinds":[]},
    {"order":3,"allows":false,"subject":{"group":"Rivals"},"kinds":[]}]}}"#;
const FOR_FRIENDS: &str = r#"{"access_model":"roster","roster_groups_allowed":["Friends"]}"#;
/// Before any revocation, whatever the clock shows.
const LONG_AGO: Timestamp = Timestamp(1);

async fn alice(s: &Arc<dyn Storage>) -> AccountId {
    s.meta_set("stanza_id_key", b"secret").await.unwrap();
    account(s, "alice").await
}

fn contact(jid: &str, groups: &[&str]) -> RosterItem {
    RosterItem {
        jid: jid.into(),
        groups: groups.iter().map(|name| (*name).to_owned()).collect(),
        ..Default::default()
    }
}

async fn put(s: &Arc<dyn Storage>, account: AccountId, jid: &str, groups: &[&str]) {
    let item = contact(jid, groups);
    let written = s.roster_put(account, &item, Expect::Any, u32::MAX).await;
    written.unwrap();
}

async fn import(s: &Arc<dyn Storage>, account: AccountId, items: &[RosterItem]) {
    let version = s.roster_items(account).await.unwrap().version;
    s.roster_write(account, version, items, &[]).await.unwrap();
}

async fn groups(s: &Arc<dyn Storage>, account: AccountId, jid: &str) -> Vec<String> {
    s.roster_item(account, jid).await.unwrap().unwrap().groups
}

async fn create_node(s: &Arc<dyn Storage>, name: &str, config: &str, at: Timestamp) {
    let created = s.pubsub_create(ALICE, name, config.as_bytes(), 9, at).await;
    created.unwrap();
}

async fn configure(s: &Arc<dyn Storage>, name: &str, config: &str) {
    let node = s.pubsub_node(ALICE, name).await.unwrap().unwrap();
    let extra = PubsubExtraChanges::default();
    let done = s.pubsub_configure(ALICE, node.id, config.as_bytes(), node.version, KEEP, extra);
    done.await.unwrap();
}

async fn config_of(s: &Arc<dyn Storage>, name: &str) -> String {
    let node = s.pubsub_node(ALICE, name).await.unwrap().unwrap();
    String::from_utf8(node.config.to_vec()).unwrap()
}

/// The only subject that starts with `kind`, and its time.
async fn subject_of(s: &Arc<dyn Storage>, kind: &str) -> Option<(String, Timestamp)> {
    let mut times = s.revocation_times(None).await.unwrap().into_iter();
    times.find(|one| one.0.starts_with(kind))
}

async fn time_of(s: &Arc<dyn Storage>, kind: &str) -> Option<Timestamp> {
    subject_of(s, kind).await.map(|(_, at)| at)
}

async fn recorded(s: &Arc<dyn Storage>) -> Revocation {
    let (subject, at) = subject_of(s, "blocks").await.unwrap();
    let access = s.revocation_access(&subject).await.unwrap().unwrap();
    Revocation {
        subject,
        at,
        access,
    }
}

fn size_of_record(revocation: &Revocation) -> usize {
    let Access::Blocks(encrypted) = &revocation.access else {
        panic!("{revocation:?}");
    };
    encrypted.len()
}

async fn apply(s: &Arc<dyn Storage>, revocation: &Revocation) -> Vec<Revoked> {
    let applied = s.revocation_apply(revocation, Cause::Consequence).await;
    applied.unwrap()
}

pub async fn both_kinds_of_write_record_changes_of_groups(bench: &mut Bench) {
    let s = &bench.storage;
    s.meta_set("stanza_id_key", b"secret").await.unwrap();
    for (name, is_import) in [("alice", false), ("anna", true)] {
        let owner = account(s, name).await;
        let write = async |jid: &str, groups: &[&str]| {
            if is_import {
                import(s, owner, &[contact(jid, groups)]).await;
            } else {
                put(s, owner, jid, groups).await;
            }
            time_of(s, &format!("blocks {} ", owner.0)).await
        };
        // Without a privacy list, joining a group takes nothing away.
        assert_eq!(write("bob@x", &["Friends", "Work"]).await, None);
        let left = write("bob@x", &["Work"]).await;
        assert!(left.is_some(), "{name}");
        assert_eq!(write("bob@x", &["Work"]).await, left);
        assert_eq!(write("carol@x", &[]).await, left);
        let joined = write("bob@x", &["Friends", "Work"]).await;
        assert!(joined > left, "{name}");

        s.roster_remove(owner, "bob@x").await.unwrap();
        let contacts = format!("contacts {} ", owner.0);
        let removed = time_of(s, &contacts).await;
        assert!(write("bob@x", &[]).await > joined, "{name}");
        assert!(time_of(s, &contacts).await > removed, "{name}");
    }
}

pub async fn only_groups_that_rules_name_are_recorded(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = alice(s).await;
    put(s, alice, "bob@x", &["Work"]).await;
    put(s, alice, "bob@x", &[]).await;
    let without_groups = size_of_record(&recorded(s).await);
    put(s, alice, "bob@x", &["Chess", "Pests"]).await;
    assert_eq!(size_of_record(&recorded(s).await), without_groups);

    // The rules come later than the changes of the groups. Lists from before the upgrade have no record.
    assert!(s.privacy_set(alice, Some(LISTS), &[], 0).await.unwrap());
    let forgotten = [subject_of(s, "blocks").await.unwrap()];
    s.revocations_forget(&forgotten).await.unwrap();
    put(s, alice, "stranger@x", &["Rivals"]).await;
    create_node(s, "diary", FOR_FRIENDS, LONG_AGO).await;
    let config = format!(
        r#"{{"access_model":"roster","roster_groups_allowed":["Club"],"roster_of":"{ALICE}"}}"#
    );
    let created = s.pubsub_create_for(SERVICE, "news", config.as_bytes(), ALICE, 9, LONG_AGO);
    created.await.unwrap();
    let newest = recorded(s).await;

    put(s, alice, "bob@x", &["Club", "Family", "Friends", "Work"]).await;
    s.roster_remove(alice, "stranger@x").await.unwrap();
    assert_eq!(apply(s, &newest).await, [Revoked::Blocks(ALICE.into())]);
    assert_eq!(groups(s, alice, "bob@x").await, ["Work", "Pests"]);
    assert_eq!(groups(s, alice, "stranger@x").await, ["Rivals"]);
    assert!(apply(s, &newest).await.is_empty());
}

pub async fn a_rule_that_was_removed_admits_no_former_member(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = alice(s).await;
    let opened = r#"{"access_model":"presence","roster_groups_allowed":["Friends"]}"#;
    create_node(s, "diary", opened, LONG_AGO).await;
    put(s, alice, "bob@x", &["Club", "Friends"]).await;
    put(s, alice, "bob@x", &[]).await;
    let newest = recorded(s).await;

    let for_both = r#"{"access_model":"roster","roster_groups_allowed":["Club","Friends"]}"#;
    configure(s, "diary", for_both).await;
    put(s, alice, "bob@x", &["Club", "Friends"]).await;
    let node = Revoked::Node(ALICE.into(), "diary".into());
    let revoked = apply(s, &newest).await;
    assert_eq!(revoked, [node, Revoked::Blocks(ALICE.into())]);
    assert_eq!(config_of(s, "diary").await, FOR_FRIENDS);
    assert_eq!(groups(s, alice, "bob@x").await, ["Club"]);
}

pub async fn merged_groups_keep_the_restrictions_of_both(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = alice(s).await;
    assert!(s.privacy_set(alice, Some(LISTS), &[], 0).await.unwrap());
    create_node(s, "diary", FOR_FRIENDS, LONG_AGO).await;
    put(s, alice, "bob@x", &["Family", "Pests", "Work"]).await;
    let missed = recorded(s).await;

    put(s, alice, "bob@x", &["Chess", "Club", "Friends", "Rivals"]).await;
    let for_club = FOR_FRIENDS.replace("Friends", "Club");
    create_node(s, "later", &for_club, Timestamp(missed.at.0 + 1)).await;
    let version = s.roster_items(alice).await.unwrap().version;

    let merged = s.revocation_merge(&missed, Cause::Consequence).await;
    assert_eq!(merged.unwrap(), [Revoked::Blocks(ALICE.into())]);
    let kept = groups(s, alice, "bob@x").await;
    assert_eq!(kept, ["Chess", "Club", "Rivals", "Pests"]);
    assert_eq!(config_of(s, "later").await, for_club);
    assert_eq!(s.roster_changes(alice, version).await.unwrap(), None);
}

pub async fn the_groups_of_a_large_roster_are_recorded(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = alice(s).await;
    assert!(s.privacy_set(alice, Some(LISTS), &[], 0).await.unwrap());
    // These addresses take as much space as those of 10,000 usual contacts.
    let jid = |number: usize| format!("{number:01000}@x");
    let pests = Vec::from_iter((0..300).map(|number| contact(&jid(number), &["Pests"])));
    import(s, alice, &pests).await;
    let newest = recorded(s).await;

    let (oldest, latest) = (jid(0), jid(299));
    put(s, alice, &oldest, &["Family"]).await;
    s.roster_remove(alice, &latest).await.unwrap();
    assert_eq!(apply(s, &newest).await, [Revoked::Blocks(ALICE.into())]);
    assert_eq!(groups(s, alice, &oldest).await, ["Pests"]);
    assert_eq!(groups(s, alice, &latest).await, ["Pests"]);
}
