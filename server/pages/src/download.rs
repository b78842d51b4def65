//! The account page's download of the user's own data, as one XEP-0227 file.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use eider_admin::migration::export::{Export, Reader};
use eider_base::tasks;
use eider_storage::AccountId;
use eider_uploads::store::percent_encoded;
use eider_xmpp::jid::BareJid;
use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout};

use crate::Pages;
use crate::layout::Problem;
use crate::request::Visitor;

/// How often an account may start a download on one member.
const INTERVAL: Duration = Duration::from_secs(10 * 60);
/// The most accounts that may start one within that time.
const ACCOUNTS_MAX: usize = 1_000;
/// The most downloads at once.
const RUNNING_MAX: usize = 8;
/// How long one may take.
const TIME_LIMIT: Duration = Duration::from_secs(30 * 60);

/// Limits downloads, because each reads a whole archive.
pub struct Downloads {
    started: Mutex<HashMap<AccountId, Instant>>,
    running: Arc<Semaphore>,
}

impl Default for Downloads {
    fn default() -> Downloads {
        Downloads {
            started: Mutex::default(),
            running: Arc::new(Semaphore::new(RUNNING_MAX)),
        }
    }
}

impl Downloads {
    /// Admits a download, or says how long to wait.
    fn admit(&self, account: AccountId, now: Instant) -> Result<OwnedSemaphorePermit, Duration> {
        let mut started = self.started.lock();
        started.retain(|_, at| *at + INTERVAL > now);
        if let Some(at) = started.get(&account) {
            return Err(*at + INTERVAL - now);
        }
        let permit = self.running.clone().try_acquire_owned().ok();
        let permit = permit.filter(|_| started.len() < ACCOUNTS_MAX);
        let permit = permit.ok_or(INTERVAL)?;
        started.insert(account, now);
        Ok(permit)
    }
}

/// Starts the download. If it fails later, the response is aborted, so that the browser does not keep a partial file.
pub async fn start(pages: &Pages, visitor: &Visitor, jid: &BareJid) -> Result<Response, Problem> {
    let texts = visitor.texts;
    let storage = pages.parts.streams.storage.clone();
    let name = jid.localpart().unwrap_or_default();
    let account = storage.account_show(jid.domain(), name).await;
    let account = account.map_err(|error| Problem::unavailable(texts, &error))?;
    let account = account.ok_or_else(|| Problem::new(StatusCode::FORBIDDEN, &texts.not_allowed))?;
    let export = Export::new(storage, pages.config(), Reader::User, Box::new(|_| {})).await;
    let export = export.map_err(|error| Problem::unavailable(texts, &error))?;
    let admitted = pages.downloads.admit(account.id, Instant::now());
    let permit = admitted.map_err(|wait| {
        let minutes = wait.as_secs().div_ceil(60).max(1);
        let text = texts.download_throttled.with("number", minutes);
        Problem::new(StatusCode::TOO_MANY_REQUESTS, text)
    })?;
    tracing::info!(account = %jid, peer = %visitor.address, "data downloaded from the account page");
    let (sender, mut chunks) = mpsc::channel::<Bytes>(1);
    let task = tasks::spawn(async move {
        let sent = timeout(TIME_LIMIT, export.stream(&account, sender)).await;
        drop(permit);
        let sent = sent.unwrap_or_else(|elapsed| Err(io::Error::from(elapsed).into()));
        sent.inspect_err(|error| tracing::info!(%error, "a download of an account's data failed"))
            .is_ok()
    });
    let end = stream::once(async move {
        match task.await {
            Ok(true) => Ok(Bytes::new()),
            _ => Err(io::Error::other("the download is incomplete")),
        }
    });
    let chunks = stream::poll_fn(move |context| chunks.poll_recv(context));
    let body = Body::from_stream(chunks.map(Ok::<Bytes, io::Error>).chain(end));
    let file = percent_encoded(&format!("{jid}.xml"));
    let disposition = format!("attachment; filename*=UTF-8''{file}");
    let headers = [
        (header::CONTENT_TYPE, "application/xml".to_owned()),
        (header::CONTENT_DISPOSITION, disposition),
    ];
    Ok((headers, body).into_response())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_each_account_and_the_running_downloads() {
        let (downloads, start) = (Downloads::default(), Instant::now());
        let admit = |account: usize, now| downloads.admit(AccountId(account as i64), now);
        let mut running: Vec<_> = (0..RUNNING_MAX).map(|n| admit(n, start).unwrap()).collect();
        assert!(admit(RUNNING_MAX, start).is_err());
        running.clear();
        assert!(admit(RUNNING_MAX, start).is_ok());
        assert_eq!(admit(0, start + INTERVAL / 2).err(), Some(INTERVAL / 2));
        assert!(admit(0, start + INTERVAL).is_ok());
    }
}
