//! Account isolation of the calls for conversation lists.

use eider_storage::{Cause, Direction, NewMessage, Window};

use super::*;

/// Each call with the key of `stranger`, who has no messages, and whether it leaves the data of `owner` alone.
pub async fn as_stranger(
    s: &Arc<dyn Storage>,
    owner: AccountId,
    stranger: AccountId,
) -> [(&'static str, bool); 9] {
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
    let heads = s.conversation_heads(&[stranger]).await.unwrap();
    s.conversation_cache_put(owner, b"own").await.unwrap();
    let cached = s.conversation_cache(stranger).await.unwrap();
    s.conversation_cache_put(stranger, b"other").await.unwrap();
    let kept = s.conversation_cache(owner).await.unwrap();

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
            heads.iter().all(|head| head.last == Position(0)),
        ),
        ("conversation_cache", cached.is_none()),
        ("conversation_cache_put", kept == Some(b"own".to_vec())),
    ]
}
