//! Answered CAPTCHAs on either engine.

use super::*;

pub async fn a_captcha_has_one_attempt_until_it_expires(bench: &mut Bench) {
    let s = &bench.storage;
    let attempt = async |id, now| s.captcha_attempt(id, at(5), at(now)).await.unwrap();
    assert!(attempt("a", 1).await);
    assert!(!attempt("a", 2).await);
    assert!(attempt("b", 6).await);
    assert!(attempt("a", 1).await, "the expired row was not deleted");
}
