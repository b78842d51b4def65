//! Makes it harmless to send a form twice, and lets an interrupted form be finished.
//!
//! Each form that is shown has a random *submission id* in a hidden field. The id and the form's content give an idempotency key
//! in the database, as in the HTTP API. A form that has changed something stores its response there, and a repeat gets that
//! response from any member. A refused form frees its key. A key without a response is left by a process that has died.
//!
//! A response can contain a secret, so it is encrypted with a key from the submission id, which the server does not store, and is
//! shown only to the same session. The key belongs to the administrator, because a restart of a single server ends its sessions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::hmac;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Redirect, Response};
use eider_admin::grant;
use eider_admin::operations::{Identity, Request};
use eider_admin::protocol::{Failure, FailureKind};
use eider_base::{clock, random, tasks};
use eider_storage::{Attempt, EarlierAttempt, Error, Timestamp};
use eider_tls::Seal;
use eider_xmpp::payload::vcard::hex;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::time::{Instant, sleep, timeout};

use crate::cell::{Action, Prose};
use crate::view::{Notice, Page};
use crate::visit::{Pairs, Visit};
use crate::{form, layout, wording};

/// The name of the hidden field.
const FIELD: &str = "submission";
/// The most keys per administrator. The oldest are forgotten first.
const KEYS_PER_CALLER: u32 = 200;
/// The largest page that is stored. It has about 200 QR codes.
const PAGE_BYTES_MAX: usize = 1 << 20;
/// How long a form waits for each access to its key. It then runs without the key, because closing a session, for example, must
/// work while the database is down.
const DATABASE_TIMEOUT: Duration = Duration::from_secs(2);
/// For this long, a form without a response is assumed to be running on another member.
const RUNNING_ELSEWHERE: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The locks of the keys whose forms are running in this process.
static RUNNING: parking_lot::Mutex<BTreeMap<Vec<u8>, Arc<Mutex<()>>>> =
    parking_lot::Mutex::new(BTreeMap::new());

pub fn new_id() -> String {
    hex(&random::bytes::<16>())
}

/// A submitted form, as its handler gets it.
pub struct Submission {
    pub visit: Visit,
    pub values: Pairs,
    /// If an earlier attempt has left no response, the handler must show the form again with this, instead of running it.
    pub interruption: Option<Failure>,
}

/// The response to a repeat of a form.
#[derive(Serialize, Deserialize)]
enum Stored {
    Redirect(String),
    Page { session: String, html: String },
    TooLarge,
}

/// A row of the idempotency keys.
struct Key {
    attempt: Attempt,
    seal: Seal,
}

impl Key {
    /// The key for these texts in the visit's submission.
    fn new<'a>(visit: &'a Visit, texts: impl IntoIterator<Item = &'a str>) -> Self {
        let secret = visit.submission.as_bytes();
        let mut hash = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, secret));
        for text in texts {
            hash.update(&(text.len() as u64).to_be_bytes());
            hash.update(text.as_bytes());
        }
        let caller = match &visit.caller.identity {
            Identity::Console { account, token, .. } => account.as_ref().or(token.as_ref()),
            _ => None,
        };
        let attempt = Attempt {
            caller: format!("console {}", grant::hash(caller.map_or("", String::as_str))),
            id: hash.sign().as_ref().to_vec(),
            request: Vec::new(),
            started_at: clock::timestamp(),
        };
        let seal = Seal::new(secret, "console form");
        Self { attempt, seal }
    }

    /// Waits until no other request of this process uses the key.
    async fn lock(&self) -> OwnedMutexGuard<()> {
        let lock = {
            let mut running = RUNNING.lock();
            running.retain(|_, lock| Arc::strong_count(lock) > 1);
            running.entry(self.attempt.id.clone()).or_default().clone()
        };
        lock.lock_owned().await
    }

    /// Reserves the key, or takes over the earlier attempt that has it and returns that.
    async fn reserve(&mut self, visit: &Visit) -> Result<Option<EarlierAttempt>, Error> {
        let storage = &visit.commands.storage;
        let earlier = storage.idempotency_begin(&self.attempt, Timestamp(0));
        let earlier = earlier.await?;
        if let Some(earlier) = &earlier {
            self.attempt.started_at = earlier.started_at;
        }
        Ok(earlier)
    }

    /// Like [`Key::reserve`], but waits for an attempt that may be running on another member, and ignores a failure.
    async fn earlier_attempt(&mut self, visit: &Visit) -> Option<EarlierAttempt> {
        let deadline = Instant::now() + RUNNING_ELSEWHERE;
        loop {
            let reserved = timeout(DATABASE_TIMEOUT, self.reserve(visit)).await;
            let earlier = reserved.ok()?.ok()??;
            let recently = clock::timestamp().minus_seconds(RUNNING_ELSEWHERE.as_secs());
            let may_be_running =
                earlier.response.is_none() && earlier.started_at > recently && visit.in_cluster();
            if !may_be_running || Instant::now() > deadline {
                return Some(earlier);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn store(&self, visit: &Visit, text: &str) -> Result<(), Error> {
        let (storage, sealed) = (&visit.commands.storage, self.seal.seal(text));
        let stored = storage.idempotency_finish(&self.attempt, &sealed, KEYS_PER_CALLER);
        stored.await
    }

    fn text_of(&self, earlier: &EarlierAttempt) -> Option<String> {
        self.seal.open(earlier.response.as_ref()?)
    }
}

/// Handles a submitted form to its end, even if the browser leaves, unless it has been handled before.
pub async fn once(
    mut visit: Visit,
    values: Pairs,
    handle: impl FnOnce(Submission) -> BoxFuture<'static, Response> + Send + 'static,
) -> Response {
    let id = values
        .get(FIELD)
        .filter(|id| id.len() == visit.submission.len());
    let has_id = id.is_some();
    visit.submission = id.map_or(visit.submission.clone(), str::to_owned);
    let mut submission = Submission {
        visit: visit.clone(),
        values,
        interruption: None,
    };
    tasks::run_to_completion(async move {
        if !has_id {
            return handle(submission).await;
        }
        let mut key = key_of(&visit, &submission.values);
        let _running = key.lock().await;
        if let Some(earlier) = key.earlier_attempt(&visit).await {
            let text = key.text_of(&earlier);
            if let Some(stored) = text.and_then(|text| serde_json::from_str(&text).ok()) {
                return replay(&visit, stored).await;
            }
            let what = "this form was sent before, and left no result";
            submission.interruption = Some(Failure::new(FailureKind::OutcomeUnknown, what));
        }
        finish(&visit, &key, handle(submission).await).await
    })
    .await
}

fn key_of(visit: &Visit, values: &Pairs) -> Key {
    let mut texts = vec![visit.path.as_str()];
    for (name, value) in visit.query.0.iter().chain(&values.0) {
        texts.extend([name.as_str(), value.as_str()]);
    }
    Key::new(visit, texts)
}

/// Stores the response of a form that has succeeded with a change. Any other form may run again.
async fn finish(visit: &Visit, key: &Key, response: Response) -> Response {
    let is_success = response.status().is_success() || response.status().is_redirection();
    if !is_success || !visit.has_changed() {
        let released = visit.commands.storage.idempotency_release(&key.attempt);
        // If this fails, a repeat is only told of an interruption.
        let _ = timeout(DATABASE_TIMEOUT, released).await;
        return response;
    }

    let (head, body) = response.into_parts();
    let body = axum::body::to_bytes(body, usize::MAX).await;
    let body = body.unwrap_or_default();
    let location = head.headers.get(header::LOCATION);
    let stored = match location.and_then(|url| url.to_str().ok()) {
        Some(url) => Stored::Redirect(url.to_owned()),
        None if body.len() > PAGE_BYTES_MAX => Stored::TooLarge,
        None => Stored::Page {
            session: session(visit).to_owned(),
            html: String::from_utf8_lossy(&body).into_owned(),
        },
    };
    let text = serde_json::json!(stored).to_string();
    let written = timeout(DATABASE_TIMEOUT, key.store(visit, &text)).await;
    if !matches!(written, Ok(Ok(()))) {
        tracing::warn!("cannot store the response to a form of the console");
    }
    Response::from_parts(head, body.into())
}

fn session(visit: &Visit) -> &str {
    match &visit.caller.identity {
        Identity::Console { session, .. } => session,
        _ => "",
    }
}

async fn replay(visit: &Visit, stored: Stored) -> Response {
    match stored {
        Stored::Redirect(url) => match url.rsplit_once("done=") {
            // Its effect may have been undone since, so the message must not claim it.
            Some((page, _)) => {
                Redirect::to(&format!("{page}done={}", wording::REPEAT)).into_response()
            }
            None => Redirect::to(&url).into_response(),
        },
        Stored::Page { session: own, html } if own == session(visit) => layout::repeat(&html),
        _ => {
            let summary = "This form has been carried out, and was not run again. Its result cannot be shown again.";
            let back = Action::link("Back", form::back(visit).to_owned());
            let page = Page::new("Already sent", summary).action(Some(back));
            layout::render(visit, StatusCode::OK, page).await
        }
    }
}

/// Whether a failure can have left an operation half done.
fn is_interruption(failure: &Failure) -> bool {
    matches!(
        failure.kind,
        FailureKind::Database | FailureKind::NotRunning | FailureKind::OutcomeUnknown
    )
}

/// The message above a form that has failed. `advice` says what to do after an interruption.
pub fn problem(visit: &Visit, failure: &Failure, advice: &str) -> Prose {
    let reason = Notice::sentence(failure);
    Prose::new(&if is_interruption(failure) {
        format!(
            "{reason}\nThe form was interrupted, and may have taken effect in part or in whole. {advice}"
        )
    } else if visit.has_changed() {
        format!(
            "{reason}\nOnly part of the form was saved. Correct it, and send it again to finish it."
        )
    } else {
        reason
    })
}

/// A form's record that it has begun to create something. When the form is sent again after an interruption, this tells its own
/// account or group from somebody else's of the same name.
pub struct Claim {
    key: Key,
    /// Whether an earlier attempt found the name free, and began to create it.
    pub is_held: bool,
}

impl Claim {
    const HELD: &str = "held";

    /// `subject` identifies what is created.
    pub async fn read(visit: &Visit, subject: &[&str]) -> Result<Self, Failure> {
        let mut key = Key::new(visit, subject.iter().copied());
        let earlier = key.reserve(visit).await?;
        let text = earlier.and_then(|earlier| key.text_of(&earlier));
        let is_held = text.as_deref() == Some(Self::HELD);
        Ok(Self { key, is_held })
    }

    /// Begins work on a subject. Also returns when the first attempt began that has not [ended](Claim::end).
    pub async fn begin(visit: &Visit, subject: &[&str]) -> Result<(Self, Timestamp), Failure> {
        let mut key = Key::new(visit, subject.iter().copied());
        let earlier = key.reserve(visit).await?;
        let began = earlier.and_then(|earlier| key.text_of(&earlier)?.parse().ok());
        let is_held = began.is_some();
        let began = began.map_or_else(clock::timestamp, Timestamp);
        key.store(visit, &began.0.to_string()).await?;
        Ok((Self { key, is_held }, began))
    }

    /// Runs the request that creates the subject, unless an earlier attempt has. If it `exists` otherwise, the request refuses.
    pub async fn create(
        &self,
        visit: &Visit,
        request: Request,
        exists: bool,
    ) -> Result<(), Failure> {
        match (exists, self.is_held) {
            (true, true) => return Ok(()),
            (true, false) => return visit.run(request).await.map(drop),
            (false, _) => self.key.store(visit, Self::HELD).await?,
        }
        let created = visit.run(request).await;
        if created
            .as_ref()
            .is_err_and(|failure| !is_interruption(failure))
        {
            self.key.store(visit, "").await?;
        }
        created.map(drop)
    }

    /// Ends the claim of a finished form, so that the form cannot add other people to its subject if it is edited and sent again.
    pub async fn end(self, visit: &Visit) -> Result<(), Failure> {
        Ok(self.key.store(visit, "").await?)
    }
}
