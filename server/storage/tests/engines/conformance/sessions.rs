//! Saved sessions on either engine.
//!
//! A graceful shutdown saves resumable sessions, and the next start *takes* (reads and deletes) them. Each comes with its
//! account's watermark. A session record lists the recipients of a session's directed presence.

use eider_storage::{SavedSession, SessionRecord, Watermark};

use super::*;

fn session(id: &str, account: AccountId, expires: i64) -> SavedSession {
    SavedSession {
        id: id.into(),
        account,
        state: Bytes::from(vec![0, 1, 255]),
        expires_at: at_second(expires),
    }
}

pub async fn taken_once(bench: &mut Bench) {
    let alice = account(&bench.storage, "alice").await;
    let sessions: Vec<_> = (0..50)
        .map(|n| session(&format!("s{n}"), alice, 600))
        .collect();
    bench.storage.sessions_save(&sessions).await.unwrap();
    bench.reopen().await;
    let s = &bench.storage;
    let tasks: Vec<_> = (0..8)
        .map(|_| {
            let s = s.clone();
            tokio::spawn(async move { take_all(s.as_ref()).await })
        })
        .collect();
    let mut taken = Vec::new();
    for task in tasks {
        taken.extend(task.await.unwrap());
    }
    taken.extend(take_all(s.as_ref()).await);
    taken.sort_by_key(|(session, _)| session.id[1..].parse::<u32>().unwrap());
    let all: Vec<_> = sessions
        .into_iter()
        .map(|session| (session, Watermark::default()))
        .collect();
    assert_eq!(taken, all);
    assert_eq!(take_all(s.as_ref()).await, []);
}

pub async fn taken_with_watermark(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let row = row(alice, 0, "bob@example.org", ARCHIVED_DEBT, at_second(1));
    s.archive_commit(commit_of("m", vec![row])).await.unwrap();
    let watermark = Watermark {
        acked_up_to: Position(1),
        acked_above: Vec::new(),
    };
    let mut commit = Commit::default();
    commit.watermarks.push((alice, watermark.clone()));
    s.archive_commit(commit).await.unwrap();
    s.sessions_save(&[session("s", alice, 10)]).await.unwrap();
    let sessions = [session("s", alice, 15), session("t", alice, 20)];
    s.sessions_save(&sessions).await.unwrap();
    let gone = AccountId(alice.0 + 99);
    s.sessions_save(&[session("u", gone, 20)]).await.unwrap();
    let expected = sessions.map(|session| (session, watermark.clone()));
    assert_eq!(take_all(s.as_ref()).await, expected);
}

/// If the server was killed during its shutdown, the watermark may be stored only in the archive rows.
pub async fn taken_with_the_watermark_of_archive_rows(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let mut owed = row(alice, 0, "bob@example.org", ARCHIVED_DEBT, at_second(1));
    s.archive_commit(commit_of("m", vec![owed.clone()]))
        .await
        .unwrap();
    owed.acked_up_to = Position(1);
    s.archive_commit(commit_of("n", vec![owed])).await.unwrap();
    let saved = session("s", alice, 10);
    s.sessions_save(std::slice::from_ref(&saved)).await.unwrap();
    let from_rows = Watermark {
        acked_up_to: Position(1),
        acked_above: Vec::new(),
    };
    assert_eq!(take_all(s.as_ref()).await, [(saved, from_rows)]);
}

pub async fn taken_with_whether_anything_is_owed(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let store = |flags: RowFlags| {
        let rows = vec![row(alice, 0, "bob@example.org", flags, at_second(1))];
        async move { s.archive_commit(commit_of("m", rows)).await.unwrap() }
    };
    let is_owed_nothing = || async move {
        s.sessions_save(&[session("s", alice, 10)]).await.unwrap();
        let taken = s.sessions_take(&["s".to_owned()]).await.unwrap().remove(0);
        // A session that arrives from another member gets the same answer, and that of a removed account gets none.
        let accounts = [alice, AccountId(alice.0 + 99)];
        let progress = s.sessions_progress(&accounts).await.unwrap();
        assert_eq!(progress, [(alice, taken.progress.clone())]);
        taken.progress.is_owed_nothing
    };

    assert!(is_owed_nothing().await, "the archive is empty");
    store(SENT).await;
    assert!(is_owed_nothing().await, "a sent message is no debt");
    store(UNARCHIVED_DEBT).await;
    assert!(!is_owed_nothing().await, "the newest row is a debt");
    store(SENT).await;
    assert!(!is_owed_nothing().await, "an earlier row is a debt");
    super::debts::acknowledge(s, alice, 2, &[]).await;
    assert!(is_owed_nothing().await, "the debt is paid");

    for _ in 0..70 {
        store(SENT).await;
    }
    store(ARCHIVED_DEBT).await;
    assert!(!is_owed_nothing().await, "a debt follows many other rows");
    super::debts::acknowledge(s, alice, 74, &[]).await;
    assert!(is_owed_nothing().await, "the newest row is paid");
}

pub fn record(account: AccountId, resource: &str, directed: &[&str]) -> SessionRecord {
    SessionRecord {
        account,
        resource: resource.into(),
        bare: "alice@example.org".into(),
        directed: directed.iter().map(|to| (*to).into()).collect(),
    }
}

pub async fn records_are_as_last_written(bench: &mut Bench) {
    let s = &bench.storage;
    let (one, two) = (AccountId(1), AccountId(2));
    let first = [
        record(two, "a", &[]),
        record(one, "b", &["x@far"]),
        record(one, "a", &[]),
    ];
    s.session_records_set(&first, &[]).await.unwrap();
    let changed = record(one, "b", &["room@far/nick", "y@far"]);
    let removed = [record(one, "a", &[]), record(two, "never", &[])];
    s.session_records_set(std::slice::from_ref(&changed), &removed)
        .await
        .unwrap();
    assert_eq!(
        s.session_records(None, 1).await.unwrap(),
        std::slice::from_ref(&changed)
    );
    assert_eq!(
        s.session_records(Some(&changed), 9).await.unwrap(),
        first[..1]
    );
    assert_eq!(s.session_records(Some(&first[0]), 9).await.unwrap(), []);
}

/// Takes all that are saved.
pub async fn take_all(storage: &dyn eider_storage::Storage) -> Vec<(SavedSession, Watermark)> {
    let saved = storage.sessions_saved().await.unwrap();
    assert!(saved.iter().all(|(_, account)| account.contains('@')));
    let ids: Vec<String> = saved.into_iter().map(|(id, _)| id).collect();
    let taken = storage.sessions_take(&ids).await.unwrap();
    taken
        .into_iter()
        .map(|taken| (taken.session, taken.progress.watermark))
        .collect()
}
