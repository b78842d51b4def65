//! The queues of events that hooks have not accepted yet, on either engine. The tests use the queues "crm" and "log". A *head*
//! describes an event without its body.
//!
//! Where a call needs a limit that does not matter to the test, it gets 9.

use eider_storage::{Cause, HookBacklog, HookCursor, HookEvent, InvitationLimit};

use super::*;

pub fn event(queue: &str, id: &str) -> HookEvent {
    HookEvent {
        queue: queue.to_owned(),
        id: id.to_owned(),
        subject: "alice@example.org".to_owned(),
        at: NOW,
        body: Bytes::from_static(b"0123456789"),
    }
}

pub async fn oldest(s: &Arc<dyn Storage>, queue: &str, limit: u32) -> Vec<(i64, HookEvent)> {
    let heads = s
        .hook_event_heads(queue, &mut HookCursor::default(), limit)
        .await
        .unwrap();
    let numbers: Vec<i64> = heads.iter().map(|head| head.number).collect();
    s.hook_events(queue, &numbers).await.unwrap()
}

async fn ids(s: &Arc<dyn Storage>, queue: &str, limit: u32) -> Vec<String> {
    let page = oldest(s, queue, limit).await;
    page.into_iter().map(|(_, event)| event.id).collect()
}

pub async fn events_wait_in_order(bench: &mut Bench) {
    let alice = account(&bench.storage, "alice").await;
    let mut commit = commit_of("hello", vec![row(alice, 0, "b@x", ARCHIVED_DEBT, NOW)]);
    commit.hook_events = ["d", "c", "b", "a"].map(|id| event("crm", id)).into();
    commit.hook_events.push(event("log", "d"));
    bench.storage.archive_commit(commit).await.unwrap();
    bench.reopen().await;
    let s = &bench.storage;
    assert_eq!(ids(s, "crm", 3).await, ["d", "c", "b"]);
    let mut cursor = HookCursor::default();
    for sizes in [&[10_u64, 10, 10][..], &[10], &[]] {
        let heads = s.hook_event_heads("crm", &mut cursor, 3).await.unwrap();
        assert_eq!(Vec::from_iter(heads.iter().map(|head| head.bytes)), sizes);
    }

    let page = oldest(s, "crm", 9).await;
    assert!(s.hook_events("log", &[page[0].0]).await.unwrap().is_empty());
    assert_eq!(page[0].1, event("crm", "d"));
    s.hook_events_remove("log", &[page[0].0]).await.unwrap();
    s.hook_events_remove("crm", &[page[1].0]).await.unwrap();
    assert_eq!(ids(s, "crm", 9).await, ["d", "b", "a"]);
    assert_eq!(s.hook_events_drop("crm", 1).await.unwrap(), 1);
    assert_eq!(s.hook_events_drop("log", 5).await.unwrap(), 1);
    assert_eq!(ids(s, "crm", 9).await, ["b", "a"]);
    let backlog = HookBacklog {
        queue: "crm".to_owned(),
        events: 2,
        bytes: 20,
        oldest: NOW,
    };
    assert_eq!(s.hook_backlogs().await.unwrap(), [backlog]);
}

pub async fn events_are_written_only_with_their_change(bench: &mut Bench) {
    let (s, keys, host) = (&bench.storage, keys(1), "example.org");
    let with = |id: &str| [event("crm", id)];
    let alice = s
        .account_create(host, "alice", &keys, NOW, &with("created"))
        .await
        .unwrap();
    s.account_create(host, "alice", &keys, NOW, &with("exists"))
        .await
        .unwrap_err();
    s.invitation_add(&invitations::invitation("i", alice), InvitationLimit::NONE)
        .await
        .unwrap();
    // The second round finds neither the account nor the invitation.
    for is_there in [true, false] {
        let done = [
            s.invitation_register("i", (host, "bob"), &keys, NOW, None, &with("invited"))
                .await,
            s.account_set_keys(alice, &keys, &with("keys")).await,
            s.account_set_disabled(alice, true, &with("disabled")).await,
            s.account_remove(alice, &with("removed"), Cause::Request)
                .await,
        ];
        assert_eq!(done.map(Result::unwrap), [is_there; 4]);
    }
    assert!(
        !s.invitation_reset("i", alice, &keys, &with("reset"))
            .await
            .unwrap()
    );
    s.report_add(&reports::report(1), &[], 9, &with("report"))
        .await
        .unwrap();
    let written = [
        "created", "invited", "keys", "disabled", "removed", "report",
    ];
    assert_eq!(ids(s, "crm", 99).await, written);
}
