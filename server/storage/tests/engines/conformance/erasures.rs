//! The list of erased accounts on either engine.

use eider_storage::{Access, Cause};

use super::*;

pub async fn erasures_are_listed_once_and_due_until_finished(bench: &mut Bench) {
    let s = &bench.storage;
    let entries = ["a", "b \"ø\" $1", "a", "c"].map(str::to_owned);
    assert_eq!(s.erasure_add(&[], true).await, Ok(0));
    assert_eq!(s.erasure_add(&entries[..3], true).await, Ok(2));
    assert_eq!(s.erasure_add(&entries, false).await, Ok(1));
    let list = async |only_due, after| s.erasure_list(only_due, after, 2).await.unwrap();
    assert_eq!(list(false, "").await, entries[..2]);
    assert_eq!(list(false, entries[1].as_str()).await, ["c"]);
    s.erasure_finish("a").await.unwrap();
    assert_eq!(list(true, "").await, entries[1..2]);
}

pub async fn an_erasure_forgets_only_its_own_address(bench: &mut Bench) {
    let s = &bench.storage;
    let key = "room_destroyed_by/coven@rooms.example.org";
    s.meta_set(key, b"9 alice@example.org").await.unwrap();
    s.erasure_forget("ice@example.org", Cause::Request)
        .await
        .unwrap();
    assert!(s.meta_get(key).await.unwrap().is_some());
    s.erasure_forget("alice@example.org", Cause::Request)
        .await
        .unwrap();
    assert_eq!(s.meta_get(key).await, Ok(None));

    for (name, erased) in [("anna", "anna@example.org"), ("bert", "example.org")] {
        only_an_erasure_drops_the_lists(s, name, erased).await;
    }
}

async fn only_an_erasure_drops_the_lists(s: &Arc<dyn Storage>, name: &str, erased: &str) {
    let id = account(s, name).await;
    assert!(s.privacy_set(id, Some("{}"), &[], 0).await.unwrap());
    let address = format!("{name}@example.org");
    s.revocation_keep_lists(id, &address).await.unwrap();
    assert!(s.account_remove(id, &[], Cause::Request).await.unwrap());

    let start = format!("blocks {} ", id.0);
    let recorded = async || {
        let mut times = s.revocation_times(None).await.unwrap();
        times.retain(|one| one.0.starts_with(&start));
        let (subject, at) = times.pop().unwrap();
        (s.revocation_access(&subject).await.unwrap(), at)
    };
    s.revocation_drop_lists("other@example.org").await.unwrap();
    let (access, removed_at) = recorded().await;
    assert_eq!(access, Some(Access::Removed));

    s.revocation_drop_lists(erased).await.unwrap();
    let (access, erased_at) = recorded().await;
    assert_eq!(access, Some(Access::Nothing));
    assert!(erased_at > removed_at);
}
