//! Stored hosts, and the limits of a host, on either engine.
//!
//! A *stored host* was added by command instead of in the configuration file. The list of them has a version, which is empty at
//! first. `host_put` takes the expected and the new version, and changes the list only if it has the expected one. A row is a
//! host's state and its options, and `None` deletes it.
//!
//! Where a call needs a limit that does not matter to the test, it gets 9.

use eider_storage::{
    Cause, Error, HOST_ACCOUNTS, HOST_UPLOADS, InvitationLimit, InvitationRecord, Report, RoomGone,
    StoredHostState, UploadLimits,
};

use super::*;

const HOST: &str = "example.org";

pub async fn hosts_change_only_from_their_version(bench: &mut Bench) {
    let s = &bench.storage;
    let put =
        async |name, row, old: &[u8], new: &[u8]| s.host_put(name, row, (old, new)).await.unwrap();
    let (served, removed) = (StoredHostState::Served, StoredHostState::Removed);
    assert!(put("b", Some((served, "{}")), b"", b"1").await);
    assert!(!put("c", Some((served, "{}")), b"", b"x").await);
    assert!(put("a", Some((served, "{}")), b"1", b"2").await);
    assert!(put("b", Some((removed, "[]")), b"2", b"3").await);
    assert!(!put("b", None, b"2", b"x").await);
    let list = s.host_list(9).await.unwrap();
    let rows = list
        .hosts
        .iter()
        .map(|row| (&*row.name, row.state, &*row.options));
    assert_eq!(
        Vec::from_iter(rows),
        [("a", served, "{}"), ("b", removed, "[]")]
    );
    assert_eq!(list.version, b"3");
    assert!(put("a", None, b"3", b"4").await);
    assert_eq!(s.host_list(9).await.unwrap().hosts, list.hosts[1..]);
}

/// The successful results. All others must be refusals because of this limit.
async fn winners<T>(
    tasks: Vec<tokio::task::JoinHandle<Result<T, Error>>>,
    limit: &'static str,
) -> Vec<T> {
    let mut won = Vec::new();
    for task in tasks {
        match task.await.unwrap() {
            Ok(value) => won.push(value),
            Err(error) => assert_eq!(error, Error::Full(limit)),
        }
    }
    won
}

pub async fn limits_of_a_host_hold_in_a_race(bench: &mut Bench) {
    let s = &bench.storage;
    s.account_create("example.net", "other", &keys(1), NOW, &[])
        .await
        .unwrap();
    // Twelve accounts are created at once on a host that allows five. The other host's account must not count.
    let create = |n: u32| {
        let (s, name) = (s.clone(), format!("user{n}"));
        tokio::spawn(async move {
            let origin = eider_storage::AccountOrigin::default();
            s.account_create_within((HOST, &name), &keys(1), &origin, NOW, Some(5), &[])
                .await
        })
    };
    let accounts = winners((0..12).map(create).collect(), HOST_ACCOUNTS).await;
    assert_eq!(
        (accounts.len(), s.account_count(HOST).await.unwrap()),
        (5, 5)
    );

    // Each of the five reserves a file of 10 bytes at once, and the host has room for 20 bytes.
    let limits = UploadLimits {
        per_day: 9,
        bytes_max: 99,
        lasting_bytes_max: 99,
        host_bytes_max: Some(20),
        evicts: true,
    };
    let reserve = |account: &AccountId| {
        let (s, file) = (
            s.clone(),
            uploads::file(*account, &account.0.to_string(), 10, 0),
        );
        tokio::spawn(async move { s.upload_reserve(&file, limits).await })
    };
    assert_eq!(
        winners(accounts.iter().map(reserve).collect(), HOST_UPLOADS)
            .await
            .len(),
        2
    );
    assert_eq!(s.upload_host_bytes(HOST, NOW).await.unwrap(), 20);
    assert_eq!(s.upload_host_bytes("example.net", NOW).await.unwrap(), 0);

    // The limit on accounts also applies to an invitation, which must stay usable after the refusal.
    let invitation = invitations::invitation("i", accounts[0]);
    assert!(
        s.invitation_add(&invitation, InvitationLimit::NONE)
            .await
            .unwrap()
    );
    let register = async || {
        s.invitation_register("i", (HOST, "guest"), &keys(1), NOW, Some(5), &[])
            .await
    };
    assert_eq!(register().await, Err(Error::Full(HOST_ACCOUNTS)));
    assert!(
        s.account_remove(accounts[1], &[], Cause::Request)
            .await
            .unwrap()
    );
    assert_eq!(register().await, Ok(true));
}

/// Erasing a host must not touch a host that is its subdomain. `host_erase_step` deletes only the rows that do not go away with
/// the host's accounts, rooms and nodes, and returns their number.
///
/// Each of the two hosts gets an invitation, a report, a pubsub service and a PEP service. Each service keeps one node, and
/// deletes another that has a subscriber, which leaves a pending notification.
pub async fn erasing_spares_other_hosts(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    for host in [HOST, "sub.example.org"] {
        let invitation = InvitationRecord {
            host: host.into(),
            ..invitations::invitation(host, alice)
        };
        invitations::add(s, &invitation).await;
        let report = Report {
            id: host.into(),
            host: host.into(),
            ..reports::report(0)
        };
        s.report_add(&report, &[], 9, &[]).await.unwrap();
        for service in [format!("pubsub.{host}"), format!("alice@{host}")] {
            s.pubsub_create(&service, "kept", b"{}", 9, NOW)
                .await
                .unwrap();
            s.pubsub_create(&service, "gone", b"{}", 9, NOW)
                .await
                .unwrap();
            let node = s.pubsub_node(&service, "gone").await.unwrap().unwrap();
            let bob = pubsub::relation("gone", "bob@x", "", "subscribed");
            s.pubsub_subscribe(&service, node.id, &bob, 9)
                .await
                .unwrap();
            s.pubsub_delete(&service, node.id, Some(b"farewell"), Cause::Request)
                .await
                .unwrap();
        }
    }
    // Only `HOST` has rooms. Destroying one reserves its name, and records the owner who may use the name again.
    let gone = RoomGone {
        until: at_second(60),
        address: None,
        reason: None,
        owner: Some("alice@example.org".into()),
    };
    let room = rooms::create_room(s, "gone", "alice@example.org").await;
    s.room_destroy(room, Some(&gone), &[], Cause::Request)
        .await
        .unwrap();
    rooms::create_room(s, "kept", "alice@example.org").await;

    // PEP services and the services of the subdomain are not listed.
    let mut services = s.host_services(HOST, 9).await.unwrap();
    services.sort();
    assert_eq!(services, ["conference.example.org", "pubsub.example.org"]);
    // The six rows are the invitation, the report, the reserved room name, the records of its owner and of its destruction, and
    // the notification of the pubsub service. The subdomain has no rooms, so its three other rows must still be there afterwards.
    assert_eq!(s.host_erase_step(HOST, 9, Cause::Request).await.unwrap(), 6);
    assert_eq!(s.host_erase_step(HOST, 9, Cause::Request).await.unwrap(), 0);
    assert_eq!(
        s.host_erase_step("sub.example.org", 9, Cause::Request)
            .await
            .unwrap(),
        3
    );

    // `host_revoke` deletes the subscriptions that the host and its users have elsewhere: here, the first two. The third belongs
    // to the subdomain, and the fourth to the domain `x`, because everything after the slash is its resource.
    let service = "pubsub.sub.example.org";
    let node = s.pubsub_node(service, "kept").await.unwrap().unwrap();
    for jid in [
        HOST,
        "a@example.org/b",
        "a@sub.example.org",
        "x/a@example.org",
    ] {
        let one = pubsub::relation("kept", jid, "", "subscribed");
        s.pubsub_subscribe(service, node.id, &one, 9).await.unwrap();
    }
    s.host_revoke(HOST).await.unwrap();
    let node = s.pubsub_node(service, "kept").await.unwrap().unwrap();
    assert_eq!(node.subscriptions, 2);
}
