//! Account isolation of the calls for conversation lists.

use eider_storage::{ArchiveHead, Cause, Direction, NewMessage, Window};

use super::*;

/// Each call with the key of `stranger`, who has no messages, and whether it leaves the data of `owner` alone.
pub async fn as_stranger(
    s: &Arc<dyn Storage>,
    owner: AccountId,
    stranger: AccountId,
) -> [(&'static str, bool); 11] {
    let window = |owner| Window {
        owner,
        peer: None,
        after: Position(0),
        before: Position(i64::MAX),
        limit: 2,
    };
    let pages = s
        .conversation_rows(&[window(stranger), window(owner)])
        .await
        .unwrap();
    assert!(pages[1].rows.len() == 2 && !pages[1].complete, "{pages:?}");
    let unknown = |owner| ArchiveHead {
        owner,
        last: Position(-1),
        floor: Position(0),
        next_imported: Position(0),
    };
    let heads = s.conversation_heads(&[unknown(stranger)]).await.unwrap();
    assert_eq!(s.conversation_heads(&heads).await.unwrap(), []);
    let [cache, cache_put, caches, caches_put] = caches_as_stranger(s, owner, stranger).await;

    let message = |text: &'static str| NewMessage {
        bytes: text.into(),
        text: Some(text.to_owned()),
    };
    let (first, peer) = (Position(1), "peer@example.org");
    s.deleted_text_put(owner, &[(first, message("own"))])
        .await
        .unwrap();
    let read = s.deleted_text_get(stranger, first).await.unwrap();
    let search = |account| s.deleted_text_search(account, "OW", Direction::Backward, None);
    assert_eq!(search(owner).await.unwrap().positions, [first]);
    let found = search(stranger).await.unwrap();
    s.deleted_text_put(stranger, &[(first, message("other"))])
        .await
        .unwrap();
    s.deleted_text_remove(stranger, &[first], Cause::Request)
        .await
        .unwrap();
    let is_kept = s.deleted_text_get(owner, first).await.unwrap() == Some("own".into());
    s.deleted_chat_add(stranger, peer, Position(9))
        .await
        .unwrap();
    let added = s.deleted_chat_add(owner, peer, first).await.unwrap();
    [
        ("deleted_text_get", read.is_none()),
        ("deleted_text_search", found.positions.is_empty()),
        ("deleted_text_put", is_kept),
        ("deleted_text_remove", is_kept),
        ("deleted_chat_add", added == Some(Position(0))),
        ("conversation_rows", pages[0].rows.is_empty()),
        (
            "conversation_heads",
            heads.len() == 1 && heads[0].last == Position(0),
        ),
        ("conversation_caches", caches),
        ("conversation_caches_put", caches_put),
        ("conversation_cache", cache),
        ("conversation_cache_put", cache_put),
    ]
}

/// Whether reading and storing one cached list, and then several, leave that of `owner` alone.
async fn caches_as_stranger(
    s: &Arc<dyn Storage>,
    owner: AccountId,
    stranger: AccountId,
) -> [bool; 4] {
    s.conversation_cache_put(owner, b"own").await.unwrap();
    let cached = s.conversation_cache(stranger).await.unwrap();
    s.conversation_cache_put(stranger, b"other").await.unwrap();
    let kept = s.conversation_cache(owner).await.unwrap();
    let lists = vec![
        (stranger, b"long list".to_vec()),
        (AccountId(-1), Vec::new()),
    ];
    s.conversation_caches_put(lists).await.unwrap();
    let short = s.conversation_caches(&[owner], 3).await.unwrap();
    let long = s
        .conversation_caches(&[stranger, AccountId(-1)], 3)
        .await
        .unwrap();
    [
        cached.is_none(),
        kept == Some(b"own".to_vec()),
        long == [(stranger, None)],
        short == [(owner, kept)],
    ]
}
