//! Idempotency keys on either engine. They let an API client repeat a request without running it twice: `idempotency_begin`
//! returns `None` if it has reserved the key, and otherwise the earlier attempt.
//!
//! Where a call needs a limit that does not matter to the test, it gets 9.

use eider_storage::{Attempt, EarlierAttempt};

use super::*;

pub fn attempt(caller: &str, key: u8, seconds: i64) -> Attempt {
    Attempt {
        caller: caller.into(),
        id: vec![key],
        request: seconds.to_be_bytes().to_vec(),
        started_at: at_second(seconds),
    }
}

pub async fn a_key_belongs_to_its_first_attempt(bench: &mut Bench) {
    let s = &bench.storage;
    let begin =
        async |new: &Attempt, expired| s.idempotency_begin(new, at_second(expired)).await.unwrap();
    let (first, second) = (attempt("a", 1, 1), attempt("a", 1, 2));
    let mut earlier = EarlierAttempt {
        request: first.request.clone(),
        started_at: at_second(1),
        response: None,
    };
    assert_eq!(begin(&first, 0).await, None);
    assert_eq!(begin(&second, 0).await.as_ref(), Some(&earlier));
    assert_eq!(begin(&attempt("b", 1, 2), 0).await, None);
    s.idempotency_finish(&first, b"done", 9).await.unwrap();
    earlier.response = Some(b"done".to_vec());
    assert_eq!(begin(&second, 0).await, Some(earlier));

    // After the expiry, the key is free, and the first attempt can no longer write to it.
    assert_eq!(begin(&second, 2).await, None);
    s.idempotency_finish(&first, b"late", 9).await.unwrap();
    assert_eq!(begin(&first, 0).await.unwrap().response, None);

    // Only the attempt that has the key can free it, and only until it has a response.
    s.idempotency_release(&first).await.unwrap();
    assert!(begin(&first, 0).await.is_some());
    s.idempotency_release(&second).await.unwrap();
    assert_eq!(begin(&first, 0).await, None);
    s.idempotency_finish(&first, b"done", 9).await.unwrap();
    s.idempotency_release(&first).await.unwrap();
    assert!(begin(&second, 0).await.is_some());

    let racing = attempt("a", 2, 3);
    let (one, other) = tokio::join!(begin(&racing, 0), begin(&racing, 0));
    assert_ne!(one.is_some(), other.is_some());
}

pub async fn old_idempotency_keys_are_deleted(bench: &mut Bench) {
    let s = &bench.storage;
    for (caller, key) in [("b", 0), ("a", 1), ("a", 2), ("a", 3)] {
        let new = attempt(caller, key, key.into());
        s.idempotency_begin(&new, at_second(0)).await.unwrap();
        s.idempotency_finish(&new, b"done", 2).await.unwrap();
    }
    // The limit has removed the oldest key of "a", and none of "b".
    assert_eq!(s.idempotency_sweep(at_second(2), 9).await.unwrap(), 1);
    assert_eq!(s.idempotency_sweep(at_second(9), 1).await.unwrap(), 1);
    assert_eq!(s.idempotency_sweep(at_second(9), 9).await.unwrap(), 1);

    // With a limit of 200, only the requests whose id starts with an even byte look for old keys.
    for number in 0..=210_u8 {
        let mut new = attempt("c", 0, number.into());
        new.id = vec![u8::from(number != 205), number];
        s.idempotency_begin(&new, at_second(0)).await.unwrap();
        s.idempotency_finish(&new, b"done", 200).await.unwrap();
    }
    let kept = s.idempotency_sweep(at_second(999), 999).await.unwrap();
    assert_eq!(kept, 205);
}
