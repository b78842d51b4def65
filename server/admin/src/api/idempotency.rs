//! The `Idempotency-Key` header: a change runs at most once, and a repeated request gets the first response.
//!
//! `message-send` is *repeatable*: it recognises its own earlier message, so it runs again until an outcome is definite.
//!
//! Requests and responses can contain secrets. So the database gets a keyed hash of the request and an encrypted response, and
//! the key for both is derived from the caller's token, which the server does not store.

use aws_lc_rs::hmac;
use axum::http::header::{AUTHORIZATION, RETRY_AFTER};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use eider_base::clock;
use eider_maintenance::IDEMPOTENCY_KEY_SECONDS;
use eider_storage::{Attempt, EarlierAttempt, Error, Storage};
use eider_tls::Seal;
use eider_xmpp::payload::vcard::hex;
use serde_json::json;

use super::call::{Call, no_reply};
use super::{Arguments, Problem, Success, problem};
use crate::operations::Identity;
use crate::operations::messages::{KeyedAttempt, MessageSend};
use crate::protocol::{Failure, FailureKind};

/// The longest key.
pub(super) const KEY_BYTES: usize = 255;
/// The most keys per token. The oldest are forgotten first.
const KEYS_PER_TOKEN: u32 = 10_000;
/// The largest response that is stored.
const RESPONSE_BYTES: usize = 64 * 1024;
/// After this time, an attempt without a response is no longer assumed to be running.
const RUNNING_SECONDS: u64 = 120;
/// The same for a repeatable request. `message-send` skips the search for its earlier message if a first attempt arrives within
/// `ON_TIME_SECONDS` (`operations/messages/once.rs`), so this must be longer, with a margin for clock differences.
const REPEATABLE_RUNNING_SECONDS: u64 = 5;
/// The byte after the hash of a repeatable request. A request from before an upgrade lacks it, and never runs again.
const REPEATABLE: u8 = 1;

type Outcome = Result<Success, Failure>;

/// The key of one request.
pub(super) struct Key {
    /// The key's row in the database: the token's id, hashes of the key and of the request, and the start time.
    attempt: Attempt,
    /// Encrypts and decrypts the stored response.
    seal: Seal,
    is_repeatable: bool,
}

impl Key {
    /// The request's key, if it has one.
    pub fn of(
        call: &Call,
        headers: &HeaderMap,
        arguments: &Arguments,
    ) -> Result<Option<Self>, Problem> {
        let Some(key) = headers.get("idempotency-key").map(|key| key.as_bytes()) else {
            return Ok(None);
        };
        let refuse = |detail: String| Err(Problem::malformed(StatusCode::BAD_REQUEST, detail));
        if !(1..=KEY_BYTES).contains(&key.len()) || !key.iter().all(u8::is_ascii_graphic) {
            return refuse(format!(
                "an Idempotency-Key has 1 to {KEY_BYTES} visible ASCII characters"
            ));
        }
        let token = headers.get(AUTHORIZATION);
        let token = token.and_then(|value| value.to_str().ok()?.split_whitespace().last());
        let (Identity::Token { id, .. }, Some(token)) = (&call.caller.identity, token) else {
            return refuse("an Idempotency-Key can only be used with a token".to_owned());
        };
        let secret = hmac::Key::new(hmac::HMAC_SHA256, token.as_bytes());
        let hash = |purpose: &[u8], text: &[u8]| {
            hmac::sign(&secret, &[purpose, text].concat())
                .as_ref()
                .to_vec()
        };
        let mut request = json!([call.endpoint.name(), arguments]);
        request.sort_all_objects();
        let mut attempt = Attempt {
            caller: id.clone(),
            id: hash(b"key ", key),
            request: hash(b"request ", request.to_string().as_bytes()),
            started_at: clock::timestamp(),
        };
        let is_repeatable = call.endpoint.name() == MessageSend::NAME;
        attempt.request.extend(is_repeatable.then_some(REPEATABLE));
        Ok(Some(Self {
            attempt,
            seal: Seal::new(&hash(b"response ", key), "idempotency"),
            is_repeatable,
        }))
    }

    /// Runs the operation, unless the key has been used and the request must not run again.
    pub async fn once(mut self, call: &Call, mut arguments: Arguments) -> Response {
        let storage = &*call.commands.storage;
        let is_repeat = match self.reserve(storage).await {
            Ok(None) => false,
            Ok(Some(earlier)) if self.may_run_again(&earlier) => {
                self.attempt.started_at = earlier.started_at;
                true
            }
            Ok(Some(earlier)) => return self.replay(&earlier),
            Err(error) => {
                // The key may have been reserved although the commit was not confirmed.
                if matches!(error, Error::Unknown(_)) {
                    let _ = storage.idempotency_release(&self.attempt).await;
                }
                return problem(&Failure::from(error));
            }
        };
        if self.is_repeatable {
            // All attempts get the same id and start time, by which the operation finds its earlier message in the archive.
            let first_at = self.attempt.started_at;
            let attempt = KeyedAttempt {
                id: format!("{}{:x}", hex(&self.attempt.id[..8]), first_at.0),
                first_at,
                is_repeat,
            };
            arguments.insert("attempt".to_owned(), json!(attempt));
        }
        let outcome = call.run(arguments).await;
        let recorded = match &outcome {
            // This repeat has settled nothing. Keep the stored temporary failure, so that the request can run again.
            Err(failure) if is_repeat && (failure.has_not_run || is_temporary(failure)) => Ok(()),
            Err(failure) if failure.has_not_run => storage.idempotency_release(&self.attempt).await,
            _ => self.finish(storage, &self.attempt, &outcome).await,
        };
        if let Err(error) = recorded {
            tracing::warn!("cannot store the response for an idempotency key: {error}");
        }
        outcome.map_err(Problem::from).into_response()
    }

    /// Reserves the key, or returns the earlier attempt that has it. If that attempt is repeatable and its response is overdue,
    /// "outcome unknown" is first stored as its response. That lets the request run again, and keeps the slow attempt from
    /// releasing the key: only keys without a response can be released.
    async fn reserve(&self, storage: &dyn Storage) -> Result<Option<EarlierAttempt>, Error> {
        let now = self.attempt.started_at;
        let expired = now.minus_seconds(IDEMPOTENCY_KEY_SECONDS);
        let earlier = storage.idempotency_begin(&self.attempt, expired).await?;
        let Some(abandoned) = earlier.as_ref().filter(|earlier| {
            self.is_same_repeatable(earlier)
                && earlier.response.is_none()
                && earlier.started_at <= now.minus_seconds(REPEATABLE_RUNNING_SECONDS)
        }) else {
            return Ok(earlier);
        };
        let abandoned = Attempt {
            started_at: abandoned.started_at,
            ..self.attempt.clone()
        };
        self.finish(storage, &abandoned, &Err(no_reply())).await?;
        storage.idempotency_begin(&self.attempt, expired).await
    }

    /// Whether both attempts are for the same repeatable request.
    fn is_same_repeatable(&self, earlier: &EarlierAttempt) -> bool {
        self.is_repeatable && earlier.request == self.attempt.request
    }

    fn may_run_again(&self, earlier: &EarlierAttempt) -> bool {
        self.is_same_repeatable(earlier)
            && matches!(self.outcome_of(earlier), Some(Err(failure)) if is_temporary(&failure))
    }

    fn outcome_of(&self, earlier: &EarlierAttempt) -> Option<Outcome> {
        serde_json::from_str(&self.seal.open(earlier.response.as_ref()?)?).ok()
    }

    async fn finish(
        &self,
        storage: &dyn Storage,
        attempt: &Attempt,
        outcome: &Outcome,
    ) -> Result<(), Error> {
        let stored = self.seal.seal(&stored_form(outcome));
        storage
            .idempotency_finish(attempt, &stored, KEYS_PER_TOKEN)
            .await
    }

    /// The response to a request whose key has been used before: the stored response, or else an error.
    fn replay(&self, earlier: &EarlierAttempt) -> Response {
        // During an upgrade, one of the two hashes can lack `REPEATABLE`.
        let own = &self.attempt.request;
        if !earlier.request.starts_with(own) && !own.starts_with(&earlier.request) {
            let what = "this Idempotency-Key has been used for a different request";
            return problem(&Failure::new(FailureKind::Usage, what));
        }
        if let Some(outcome) = self.outcome_of(earlier) {
            let replayed = [("idempotent-replayed", "true")];
            return (replayed, outcome.map_err(Problem::from)).into_response();
        }
        if earlier.started_at > self.attempt.started_at.minus_seconds(RUNNING_SECONDS) {
            let what = "the first request with this Idempotency-Key has no result yet";
            let failure = Failure::new(FailureKind::Failed, what).hint("repeat this request later");
            return ([(RETRY_AFTER, "1")], Problem::from(failure)).into_response();
        }
        let what = "the first request with this Idempotency-Key left no result, and may or may not have taken effect";
        let hint = "check whether the change was made; if not, send it with a new key";
        problem(&Failure::new(FailureKind::OutcomeUnknown, what).hint(hint))
    }
}

/// Whether a failure is one of the statuses 503 and 504.
fn is_temporary(failure: &Failure) -> bool {
    matches!(
        failure.kind,
        FailureKind::Database | FailureKind::NotRunning | FailureKind::OutcomeUnknown
    )
}

/// The outcome as JSON, for the database. An outcome that is too large is replaced by an error that says so.
fn stored_form(outcome: &Outcome) -> String {
    let text = json!(outcome).to_string();
    if text.len() <= RESPONSE_BYTES {
        return text;
    }
    let ended = if outcome.is_ok() {
        "succeeded"
    } else {
        "failed"
    };
    let what = format!(
        "the first request with this Idempotency-Key {ended}, but its response was too large to store"
    );
    json!(Outcome::Err(Failure::new(FailureKind::Exists, what))).to_string()
}

#[cfg(test)]
mod tests {
    use eider_storage::Timestamp;

    use super::*;

    #[test]
    fn an_attempt_without_a_response_is_first_running_and_then_unknown() {
        let now = Timestamp(1_000_000_000);
        let attempt = Attempt {
            caller: "1".to_owned(),
            id: vec![1],
            request: vec![2],
            started_at: now,
        };
        let seal = Seal::new(b"secret", "idempotency");
        let key = Key {
            attempt,
            seal,
            is_repeatable: false,
        };
        let status = |age| {
            let earlier = EarlierAttempt {
                request: vec![2],
                started_at: now.minus_seconds(age),
                response: None,
            };
            key.replay(&earlier).status()
        };
        assert_eq!(status(RUNNING_SECONDS - 1), StatusCode::CONFLICT);
        assert_eq!(status(RUNNING_SECONDS), StatusCode::GATEWAY_TIMEOUT);
    }
}
