//! Tests rosters and pending subscription requests on both database engines.
//!
//! Each change to a roster gets a higher *version*, which is taken from the clock. `roster_changes` returns the changes after a
//! version, with each item once. It returns `None` if the version is unknown or too old, and a client would then get the whole
//! roster.
//!
//! `Expect` is the precondition of `roster_put`, and its last argument limits the number of items. The last argument of
//! `pending_put` limits the number of pending requests.

use eider_storage::{
    Error, Expect, PendingRequest, RequestStored, RosterChange, RosterItem, Subscription,
};

use super::*;

fn item(jid: &str) -> RosterItem {
    RosterItem {
        jid: jid.into(),
        name: Some("Näme <&>".into()),
        groups: vec!["Friends".into(), "Ünïcode".into()],
        subscription: Subscription::Both,
        ask: true,
        approved: true,
        hidden: false,
        version: 0,
        shared: None,
    }
}

pub async fn roster_life(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let mut bob = item("bob@example.org");
    bob.version = s.roster_put(alice, &bob, Expect::Any, 2).await.unwrap();
    assert_eq!(
        s.roster_item(alice, "bob@example.org").await.unwrap(),
        Some(bob.clone())
    );
    let mut carol = RosterItem {
        jid: "carol@example.org".into(),
        hidden: true,
        ..Default::default()
    };
    carol.version = s.roster_put(alice, &carol, Expect::Any, 2).await.unwrap();
    let third = s
        .roster_put(alice, &item("dora@example.org"), Expect::Any, 2)
        .await;
    assert!(matches!(third, Err(Error::Conflict(_))));
    bob.subscription = Subscription::From;
    bob.version = s.roster_put(alice, &bob, Expect::Any, 2).await.unwrap();
    let snapshot = s.roster_items(alice).await.unwrap();
    assert_eq!(snapshot.version, bob.version);
    assert_eq!(snapshot.items, [bob, carol]);
    assert_eq!(
        s.roster_remove(alice, "nobody@example.org").await.unwrap(),
        None
    );
    let removed = s.roster_remove(alice, "bob@example.org").await.unwrap();
    assert!(removed > Some(snapshot.version));
    assert_eq!(s.roster_item(alice, "bob@example.org").await.unwrap(), None);
    bench.reopen().await;
    let reopened = bench.storage.roster_items(alice).await.unwrap();
    assert_eq!(Some(reopened.version), removed);
}

pub async fn roster_versions(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let put = async |name: &str| {
        let item = item(&format!("{name}@example.org"));
        s.roster_put(alice, &item, Expect::Any, 1000).await.unwrap()
    };
    let since = async |version| s.roster_changes(alice, version).await.unwrap();
    let mut added = Vec::new();
    for n in 0..5 {
        added.push(put(&format!("c{n}")).await);
    }
    s.roster_remove(alice, "c1@example.org").await.unwrap();
    let newest = put("c0").await;
    assert_eq!(since(newest).await, Some(vec![]));
    assert_eq!(since(newest + 1).await, None);
    // Versions are times, so the number before the first one is not a version. The new, empty roster had the version 0.
    assert_eq!(since(added[0] - 1).await, None, "was never issued");
    assert_eq!(since(0).await.unwrap().len(), 5);
    let changes = since(added[3]).await.unwrap();
    let seen: Vec<_> = changes
        .iter()
        .map(|change| match change {
            RosterChange::Set(item) => format!("+{}", item.jid),
            RosterChange::Removed { jid, .. } => format!("-{jid}"),
        })
        .collect();
    assert_eq!(
        seen,
        ["+c4@example.org", "-c1@example.org", "+c0@example.org"]
    );
    let readded = put("c1").await;
    assert_eq!(since(newest).await.unwrap().len(), 1);
    // Only a limited number of removals is remembered, so the changes since an older version are unknown.
    let mut removals = Vec::new();
    for n in 0..300 {
        put(&format!("t{n}")).await;
        let removed = s.roster_remove(alice, &format!("t{n}@example.org")).await;
        removals.push(removed.unwrap().unwrap());
    }
    assert_eq!(since(readded).await, None);
    assert_eq!(since(removals[249]).await.unwrap().len(), 50);
}

pub async fn roster_expectations(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let bob = item("bob@example.org");
    let conflict = |result| assert!(matches!(result, Err(Error::Conflict(_))));
    conflict(s.roster_put(alice, &bob, Expect::Version(1), 10).await);
    let version = s.roster_put(alice, &bob, Expect::Absent, 10).await.unwrap();
    conflict(s.roster_put(alice, &bob, Expect::Absent, 10).await);
    let next = s
        .roster_put(alice, &bob, Expect::Version(version), 10)
        .await
        .unwrap();
    conflict(
        s.roster_put(alice, &bob, Expect::Version(version), 10)
            .await,
    );
    // A refused change takes no version.
    assert_eq!(s.roster_items(alice).await.unwrap().version, next);
    // Only one of several concurrent writers that expect the same version succeeds.
    let tasks = (0..8).map(|_| {
        let (s, bob) = (s.clone(), bob.clone());
        tokio::spawn(async move {
            s.roster_put(alice, &bob, Expect::Version(next), 10)
                .await
                .is_ok()
        })
    });
    let mut won = 0;
    for task in tasks.collect::<Vec<_>>() {
        won += u32::from(task.await.unwrap());
    }
    assert_eq!(won, 1);
    conflict(
        // This account does not exist.
        s.roster_put(AccountId(alice.0 + 999), &bob, Expect::Any, 10)
            .await,
    );
}

fn request(from: &str, n: i64) -> PendingRequest {
    PendingRequest {
        from: from.into(),
        stanza: Bytes::from(format!("<presence n='{n}'/>")),
        at: at_second(n),
    }
}

pub async fn pending_requests(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    assert!(
        s.pending_put(alice, &request("b@example.org", 1), 2)
            .await
            .unwrap()
    );
    assert!(
        s.pending_put(alice, &request("a@example.org", 2), 2)
            .await
            .unwrap()
    );
    assert!(
        // A third sender exceeds the limit.
        !s.pending_put(alice, &request("c@example.org", 3), 2)
            .await
            .unwrap()
    );
    assert!(
        // A second request from the same sender replaces the first, so the limit allows it.
        s.pending_put(alice, &request("b@example.org", 4), 2)
            .await
            .unwrap()
    );
    let list = s.pending_list(alice).await.unwrap();
    assert_eq!(
        list,
        [request("a@example.org", 2), request("b@example.org", 4)]
    );
    for (sender, waits) in [("a@example.org", true), ("c@example.org", false)] {
        assert_eq!(s.pending_has(alice, sender).await.unwrap(), waits);
    }
    assert!(s.pending_remove(alice, "a@example.org").await.unwrap());
    assert!(!s.pending_remove(alice, "a@example.org").await.unwrap());
    assert!(
        // This account does not exist.
        !s.pending_put(AccountId(alice.0 + 99), &request("b@example.org", 1), 2)
            .await
            .unwrap()
    );

    // Two of these reach the limit for waiting requests. A repeated one keeps its place.
    for (from, n) in [("z@x", 1), ("z@x", 3), ("y@x", 2), ("x@x", 4)] {
        let large = PendingRequest {
            stanza: Bytes::from(vec![0; 256 * 1024]),
            ..request(from, n)
        };
        s.waiting_request_add(alice, &large).await.unwrap();
    }
    let waiting = s.waiting_request_list(alice).await.unwrap();
    let senders = Vec::from_iter(waiting.iter().map(|request| request.from.as_str()));
    assert_eq!(senders, ["z@x", "y@x"]);
    for from in senders {
        let oldest = s.waiting_request_oldest("example.org", "alice").await;
        assert_eq!(oldest.unwrap().unwrap().from, from);
        s.waiting_request_remove(alice, from).await.unwrap();
    }
    let oldest = s.waiting_request_oldest("example.org", "alice").await;
    assert!(oldest.unwrap().is_none());

    pending_else_waiting(s).await;
}

async fn pending_else_waiting(s: &Arc<dyn Storage>) {
    let bob = account(s, "bob").await;
    // Each row has a request's sender and time, the limit, the result, and the time of the request that is then found.
    for (from, n, max, stored, found) in [
        ("a@x", 1, 1, RequestStored::Pending, 1),
        ("b@x", 2, 1, RequestStored::Waiting, 2),
        ("b@x", 3, 1, RequestStored::No, 2),
        ("b@x", 4, 2, RequestStored::Pending, 4),
    ] {
        let put = s.request_put(bob, &request(from, n), max).await;
        assert_eq!(put.unwrap(), stored);
        let got = s.request_get(bob, from).await;
        assert_eq!(got.unwrap(), Some(request(from, found)));
    }
    assert_eq!(s.request_get(bob, "c@x").await.unwrap(), None);
}
