//! Records of uploaded files on either engine.
//!
//! An upload is first *reserved*, then *stored* when its file arrives. It has *ended* once it has expired or been displaced,
//! and is *removed* when its file has been deleted. *Lasting* files are never displaced, and have their own quota.
//!
//! Where a call needs a limit that does not matter to the test, it gets 9.

use eider_storage::{
    Aged, Cause, Error, Report, ReportMark, ReportedVersion, Reserved, UPLOAD_SLOT_SECONDS, Upload,
    UploadLimits, UploadPurpose,
};

use super::*;

const DAY_SECONDS: i64 = 24 * 60 * 60;
const LIMITS: UploadLimits = UploadLimits {
    per_day: 100,
    bytes_max: 100,
    lasting_bytes_max: 40,
    host_bytes_max: None,
    evicts: true,
};

/// An upload of `size` bytes that is not stored yet, requested `seconds` after [`NOW`].
pub fn file(account: AccountId, id: &str, size: u64, seconds: i64) -> Upload {
    Upload {
        id: id.into(),
        account,
        host: "example.org".into(),
        name: "très cool.jpg".into(),
        content_type: None,
        size,
        purpose: UploadPurpose::Message,
        made_at: at_second(seconds),
        stored_at: None,
        expires_at: Timestamp(i64::MAX),
        is_interrupted: false,
    }
}

/// Reserves the upload, and records that its file has arrived.
async fn reserve_and_store(s: &Arc<dyn Storage>, upload: &Upload) {
    let reserved = s.upload_reserve(upload, LIMITS).await.unwrap();
    assert_eq!(reserved, Reserved::Yes, "{}", upload.id);
    let stored = s.upload_store(&upload.id, None, LIMITS.bytes_max, upload.made_at);
    assert!(stored.await.unwrap(), "{}", upload.id);
}

pub async fn upload_life(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let upload = file(alice, "a1", 60, 0);
    assert_eq!(s.upload_get("a1").await.unwrap(), None);
    s.upload_reserve(&upload, LIMITS).await.unwrap();
    assert_eq!(s.upload_get("a1").await.unwrap(), Some(upload.clone()));
    for flag in [true, false] {
        s.upload_set_interrupted("a1", flag).await.unwrap();
        let read = s.upload_get("a1").await.unwrap().unwrap();
        assert_eq!(read.is_interrupted, flag);
    }
    let store = |id| s.upload_store(id, Some("image/jpeg"), 100, at_second(1));
    assert!(!store("a2").await.unwrap(), "it was never reserved");
    assert!(store("a1").await.unwrap());
    assert!(!store("a1").await.unwrap(), "it is already stored");
    let complete = Upload {
        content_type: Some("image/jpeg".into()),
        stored_at: Some(at_second(1)),
        ..upload
    };
    assert_eq!(s.upload_get("a1").await.unwrap(), Some(complete));
    let short = Upload {
        expires_at: at_second(50),
        purpose: UploadPurpose::Ephemeral,
        ..file(alice, "a3", 1, 2)
    };
    reserve_and_store(s, &short).await;
    s.upload_reserve(&file(alice, "b1", 1, 2), LIMITS)
        .await
        .unwrap();
    let mut ids = s.upload_ids("a").await.unwrap();
    ids.sort();
    let expected = [
        ("a1".into(), Some(at_second(1))),
        ("a3".into(), Some(at_second(2))),
    ];
    assert_eq!(ids, expected);
    assert_eq!(s.upload_ended(at_second(49), 9).await.unwrap().len(), 0);
    let ended = s.upload_ended(at_second(50), 9).await.unwrap();
    assert_eq!(ended, ["a3"]);
    s.upload_removed(&ended, Cause::Consequence).await.unwrap();
    s.upload_delete_old(at_second(-DAY_SECONDS), &[])
        .await
        .unwrap();
    assert_eq!(s.upload_ended(at_second(50), 9).await.unwrap().len(), 0);
    let counted = s.upload_get("a3").await.unwrap().unwrap();
    assert_eq!(counted.stored_at, None);
    assert!(!store("a3").await.unwrap(), "it was already removed");
    let unfinished = s.upload_unfinished(at_second(2), at_second(50), 9).await;
    assert_eq!(unfinished.unwrap().len(), 0);
    let unfinished = s
        .upload_unfinished(at_second(3), at_second(50), 9)
        .await
        .unwrap();
    assert_eq!(unfinished, [("b1".to_owned(), at_second(2))]);
    s.upload_delete_old(at_second(3), &["b1".into()])
        .await
        .unwrap();
    assert_eq!(s.upload_get("a3").await.unwrap(), None);
    assert!(s.upload_get("b1").await.unwrap().is_some());
    // Of the old records, only those with a stored file are kept.
    s.upload_delete_old(at_second(3), &[]).await.unwrap();
    let left = ["a1", "a3", "b1"].map(|id| s.upload_get(id));
    let left = futures_util::future::join_all(left).await;
    let left: Vec<_> = left
        .iter()
        .map(|row| row.as_ref().unwrap().is_some())
        .collect();
    assert_eq!(left, [true, false, false]);
}

pub async fn uploads_of_a_day(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let limits = UploadLimits {
        per_day: 2,
        ..LIMITS
    };
    let reserve = async |id: &str, seconds| {
        let upload = file(alice, id, 1, seconds);
        s.upload_reserve(&upload, limits).await.unwrap()
    };
    assert_eq!(reserve("a", 0).await, Reserved::Yes);
    assert_eq!(reserve("b", 10).await, Reserved::Yes);
    let retry_later = Reserved::NotBefore(at_second(DAY_SECONDS));
    assert_eq!(reserve("c", 20).await, retry_later);
    // Removed uploads still count against the daily limit.
    s.upload_removed(&["a".into()], Cause::Request)
        .await
        .unwrap();
    s.upload_delete_old(at_second(20 - DAY_SECONDS), &[])
        .await
        .unwrap();
    assert_eq!(reserve("c", 30).await, retry_later);
    assert_eq!(reserve("c", DAY_SECONDS).await, Reserved::Yes);
    let retry_later = Reserved::NotBefore(at_second(10 + DAY_SECONDS));
    assert_eq!(reserve("d", DAY_SECONDS + 1).await, retry_later);
}

pub async fn old_files_make_room(bench: &mut Bench) {
    let s = &bench.storage;
    let (alice, bob) = (account(s, "alice").await, account(s, "bob").await);
    let lasting = |id, size, seconds| Upload {
        purpose: UploadPurpose::Permanent,
        ..file(alice, id, size, seconds)
    };
    reserve_and_store(s, &file(bob, "bobs", 100, 0)).await;
    reserve_and_store(s, &lasting("lasts", 30, 0)).await;
    for (n, id) in ["one", "two", "three"].into_iter().enumerate() {
        reserve_and_store(s, &file(alice, id, 20, n as i64 + 1)).await;
    }
    assert_eq!(s.upload_ended(at_second(9), 9).await.unwrap().len(), 0);
    reserve_and_store(s, &file(alice, "four", 30, 10)).await;
    assert_eq!(s.upload_ended(at_second(10), 9).await.unwrap(), ["one"]);
    // Neither lasting files nor open reservations are displaced.
    let refused = async |upload: Upload| {
        let reserved = s.upload_reserve(&upload, LIMITS).await;
        matches!(reserved, Err(Error::Full(_)))
    };
    assert!(refused(file(alice, "x", 71, 11)).await);
    assert!(refused(lasting("x", 11, 11)).await);
    let open = file(alice, "open", 70, 11);
    s.upload_reserve(&open, LIMITS).await.unwrap();
    assert!(refused(file(alice, "x", 1, 12)).await);
    let later = 12 + UPLOAD_SLOT_SECONDS as i64;
    assert!(!refused(file(alice, "x", 1, later)).await);
    let of_unknown_account = file(AccountId(99), "y", 1, 0);
    let gone = s.upload_reserve(&of_unknown_account, LIMITS).await;
    assert!(matches!(gone, Err(Error::Conflict(_))));
}

pub async fn files_go_with_their_account(bench: &mut Bench) {
    let s = &bench.storage;
    let (alice, bob) = (account(s, "alice").await, account(s, "bob").await);
    reserve_and_store(s, &file(alice, "a", 1, 0)).await;
    s.upload_reserve(&file(alice, "b", 1, 0), LIMITS)
        .await
        .unwrap();
    reserve_and_store(s, &file(bob, "c", 1, 0)).await;
    assert!(s.account_remove(alice, &[], Cause::Request).await.unwrap());
    assert_eq!(s.upload_get("b").await.unwrap(), None);
    // The stored file of a removed account counts as ended at any time.
    let ended = s.upload_ended(Timestamp(0), 9).await.unwrap();
    assert_eq!(ended, ["a"]);
    s.upload_removed(&ended, Cause::Consequence).await.unwrap();
    assert_eq!(s.upload_get("a").await.unwrap(), None);
    assert!(s.upload_get("c").await.unwrap().is_some());
}

pub async fn kept_files_outlast_their_account(bench: &mut Bench) {
    let s = &bench.storage;
    let (alice, bob) = (account(s, "alice").await, account(s, "bob").await);
    let carol = account(s, "carol").await;
    let profile = Upload {
        purpose: UploadPurpose::Profile,
        ..file(alice, "profile", 1, 0)
    };
    reserve_and_store(s, &profile).await;
    for (owner, id, second) in [
        (alice, "a1", 0),
        (alice, "a2", 5),
        (bob, "b", 0),
        (carol, "c", 0),
    ] {
        reserve_and_store(s, &file(owner, id, 1, second)).await;
    }
    for (owner, jid) in [
        (alice, "alice@example.org"),
        (bob, "bob@example.org"),
        (carol, "carol@example.org"),
    ] {
        s.upload_keep(owner, Some(jid)).await.unwrap();
    }
    s.upload_keep(carol, None).await.unwrap();
    for owner in [alice, bob, carol] {
        assert!(s.account_remove(owner, &[], Cause::Request).await.unwrap());
    }
    let ended = async || {
        let mut ids = s.upload_ended(at_second(9), 9).await.unwrap();
        ids.sort();
        ids
    };
    assert_eq!(ended().await, ["c", "profile"]);
    let owners = s.upload_former_owners("", 9).await.unwrap();
    assert_eq!(owners, ["alice@example.org", "bob@example.org"]);
    let rest = s.upload_former_owners(&owners[0], 9).await.unwrap();
    assert_eq!(rest, ["bob@example.org"]);

    let imported = file(eider_storage::NO_OWNER, "b2", 1, 0);
    for _ in 0..2 {
        s.upload_add_kept(&imported, &rest[0]).await.unwrap();
    }
    let stored = s.upload_store("b2", None, 9, at_second(0)).await;
    assert!(!stored.unwrap());
    let kept = s.upload_kept("example.org", "a2", at_second(9), 9).await;
    let of_bob = |id: &str| (id.to_owned(), rest[0].clone());
    assert_eq!(kept.unwrap(), [of_bob("b"), of_bob("b2")]);
    assert_eq!(
        s.upload_former_owner("b").await.unwrap().as_ref(),
        rest.first()
    );
    assert_eq!(s.upload_former_owner("c").await.unwrap(), None);

    let end = s.upload_end_kept("alice@example.org", at_second(1), Cause::Request);
    end.await.unwrap();
    assert_eq!(ended().await, ["a1", "c", "profile"]);

    for (host, count) in [("other.example", 3), ("example.org", 6)] {
        while s.host_erase_step(host, 1, Cause::Request).await.unwrap() > 0 {}
        assert_eq!(ended().await.len(), count);
    }
    assert!(s.upload_former_owners("", 9).await.unwrap().is_empty());
}

pub async fn files_are_listed_and_expired(bench: &mut Bench) {
    let s = &bench.storage;
    let (alice, eve) = (account(s, "alice").await, account(s, "eve").await);
    for (owner, id) in [(alice, "a2"), (alice, "a1"), (eve, "e1")] {
        reserve_and_store(s, &file(owner, id, 1, 0)).await;
    }
    let missing = file(alice, "a3", 1, 0);
    s.upload_reserve(&missing, LIMITS).await.unwrap();
    let ids = |files: Vec<Upload>| files.into_iter().map(|file| file.id).collect::<Vec<_>>();
    let list = |after, limit| s.upload_list(alice, after, at_second(1), limit);
    assert_eq!(ids(list(None, 9).await.unwrap()), ["a1", "a2"]);
    assert_eq!(ids(list(None, 1).await.unwrap()), ["a1"]);
    assert_eq!(ids(list(Some("a1"), 9).await.unwrap()), ["a2"]);
    assert!(
        s.upload_expire(alice, "a1", at_second(1), Cause::Request)
            .await
            .unwrap()
    );
    assert!(
        !s.upload_expire(alice, "a1", at_second(1), Cause::Request)
            .await
            .unwrap()
    );
    assert_eq!(ids(list(None, 9).await.unwrap()), ["a2"]);
    assert_eq!(s.upload_ended(at_second(1), 9).await.unwrap(), ["a1"]);
}

pub async fn without_eviction_a_full_quota_refuses(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    reserve_and_store(s, &file(alice, "small", 30, 0)).await;
    reserve_and_store(s, &file(alice, "large", 60, 0)).await;
    let limits = UploadLimits {
        evicts: false,
        ..LIMITS
    };
    for (size, expected) in [(11, Reserved::OverQuota(90)), (10, Reserved::Yes)] {
        let reserved = s.upload_reserve(&file(alice, "new", size, 1), limits).await;
        assert_eq!(reserved.unwrap(), expected);
    }

    let largest = s.upload_largest(alice, at_second(1), 1).await.unwrap();
    assert_eq!(largest, (vec!["large".to_owned()], 90));
}

pub async fn an_open_report_keeps_a_deleted_file(bench: &mut Bench) {
    let s = &bench.storage;
    let (alice, now) = (account(s, "alice").await, at_second(1));
    for id in ["photo", "video", "other"] {
        reserve_and_store(s, &file(alice, id, 1, 0)).await;
    }
    let report = Report {
        id: "report".to_owned(),
        host: "example.org".to_owned(),
        ..Report::default()
    };
    let copy = ReportedVersion {
        stanza_id: "1".to_owned(),
        host: "example.org".to_owned(),
        writer: "alice@example.org".to_owned(),
        at: now,
        is_in_room: false,
        xml: "<body>/files/photo/a /files/video/b</body>".to_owned(),
    };
    s.report_add(&report, &[copy], 9, &[]).await.unwrap();
    s.account_remove(alice, &[], Cause::Request).await.unwrap();
    for (id, is_kept) in [("photo", true), ("video", true), ("other", false)] {
        assert_eq!(s.upload_is_reported(id).await.unwrap(), is_kept, "{id}");
    }

    assert!(s.upload_purge("video", now, Cause::Request).await.unwrap());
    assert!(!s.upload_is_reported("video").await.unwrap());
    s.report_mark("report", ReportMark::Closed, now)
        .await
        .unwrap();
    assert!(!s.upload_is_reported("photo").await.unwrap());
}

pub async fn aged_rows_are_counted(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    for (id, second) in [("a", 4), ("b", 5), ("c", 6)] {
        let upload = Upload {
            expires_at: at_second(second),
            ..file(alice, id, 1, 0)
        };
        reserve_and_store(s, &upload).await;
    }
    for (kind, count) in [
        (Aged::Files, 1),
        (Aged::AuditEntries, 0),
        (Aged::Clients, 0),
        (Aged::UnapprovedAccounts, 0),
        (Aged::Transfers, 0),
    ] {
        let counted = s.aged_count(kind, at_second(5), at_second(6), 9).await;
        assert_eq!(counted.unwrap(), count, "{kind:?}");
    }
}

pub async fn the_oldest_files_are_evicted(bench: &mut Bench) {
    let s = &bench.storage;
    let (alice, eve) = (account(s, "alice").await, account(s, "eve").await);
    let avatar = Upload {
        purpose: UploadPurpose::Profile,
        ..file(alice, "avatar", 10, 0)
    };
    reserve_and_store(s, &avatar).await;
    for (owner, id, second) in [
        (alice, "a", 1),
        (eve, "b", 2),
        (alice, "c", 2),
        (eve, "d", 3),
    ] {
        reserve_and_store(s, &file(owner, id, 10, second)).await;
    }

    let now = at_second(9);
    for (bytes, files, until) in [
        (0, 0, None),
        (10, 1, Some(1)),
        (11, 3, Some(2)),
        (99, 4, Some(3)),
    ] {
        let oldest = s.upload_oldest(bytes, now).await.unwrap();
        assert_eq!((oldest.files, oldest.bytes), (files, 10 * files));
        assert_eq!(oldest.until, until.map(at_second));
    }
    assert_eq!(
        s.upload_evict(at_second(2), now, Cause::Request)
            .await
            .unwrap(),
        3
    );
    assert_eq!(
        s.upload_evict(at_second(2), now, Cause::Request)
            .await
            .unwrap(),
        0
    );
    let mut ended = s.upload_ended(now, 9).await.unwrap();
    ended.sort();
    assert_eq!(ended, ["a", "b", "c"]);
}

/// Whether each call leaves the file `alices` alone when `eve` makes it.
pub async fn as_stranger(s: &Arc<dyn Storage>, eve: AccountId) -> [(&'static str, bool); 4] {
    let listed = s.upload_list(eve, None, at_second(0), 9).await.unwrap();
    let expired = s
        .upload_expire(eve, "alices", at_second(0), Cause::Request)
        .await
        .unwrap();
    let largest = s.upload_largest(eve, at_second(0), 9).await.unwrap();
    s.upload_keep(eve, Some("eve@example.org")).await.unwrap();
    let kept = s.upload_former_owners("", 9).await.unwrap();
    [
        ("upload_keep", kept.is_empty()),
        ("upload_largest", largest.0.is_empty()),
        ("upload_list", listed.is_empty()),
        ("upload_expire", !expired),
    ]
}
