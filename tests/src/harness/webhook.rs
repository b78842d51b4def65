//! A receiver of webhooks on a loopback port. The test decides when and how each request is answered.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use aws_lc_rs::hmac;
use axum::Router;
use axum::http::{HeaderMap, StatusCode, Uri, header};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use super::free_port;

/// The secret of the hooks that tests configure.
pub const WEBHOOK_SECRET: &str = "whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=";
/// Ends a test whose request never comes.
const TIMEOUT: Duration = Duration::from_secs(90);

/// A request that waits for its answer. If it is dropped, the answer is 500.
pub struct WebhookCall {
    pub path: String,
    pub event: Value,
    pub headers: HeaderMap,
    body: String,
    reply: oneshot::Sender<(StatusCode, String)>,
}

impl WebhookCall {
    /// Checks the signature as the Standard Webhooks specification describes.
    pub fn verify(&self, secret: &str) -> Result<()> {
        let text = |name: &str| self.headers.get(name).and_then(|value| value.to_str().ok());
        let id = text("webhook-id").context("no id")?;
        let time = text("webhook-timestamp").context("no timestamp")?;
        let signature = text("webhook-signature").and_then(|value| value.strip_prefix("v1,"));
        let signature = STANDARD.decode(signature.context("no signature")?)?;
        let key = hmac::Key::new(
            hmac::HMAC_SHA256,
            &STANDARD.decode(secret.trim_start_matches("whsec_"))?,
        );
        let signed = format!("{id}.{time}.{}", self.body);
        ensure!(
            hmac::verify(&key, signed.as_bytes(), &signature).is_ok(),
            "wrong signature: {signed}"
        );
        ensure!(
            self.event["id"] == id,
            "the header has another id: {signed}"
        );
        Ok(())
    }

    /// Answers the request, and returns its event.
    pub fn answer(self, status: u16, body: &str) -> Value {
        let status = StatusCode::from_u16(status).expect("a status code");
        // The server may have been killed.
        let _ = self.reply.send((status, body.to_owned()));
        self.event
    }
}

/// Listens until it is dropped. Every response has `Location: /redirected`.
pub struct Webhook {
    pub url: String,
    calls: mpsc::UnboundedReceiver<WebhookCall>,
    _server: JoinSet<()>,
}

impl Webhook {
    pub async fn start() -> Result<Self> {
        Self::start_on(free_port()?).await
    }

    /// Listens on this port of 127.0.0.1. Fails if it is in use.
    pub async fn start_on(port: u16) -> Result<Self> {
        let listener = TcpListener::bind(("127.0.0.1", port)).await?;
        let (sender, calls) = mpsc::unbounded_channel();
        let receive = move |uri: Uri, headers: HeaderMap, body: String| {
            let (reply, answer) = oneshot::channel();
            let _ = sender.send(WebhookCall {
                path: uri.path().to_owned(),
                event: serde_json::from_str(&body).unwrap_or_default(),
                headers,
                body,
                reply,
            });
            async move {
                let failure = (StatusCode::INTERNAL_SERVER_ERROR, String::new());
                let (status, body) = answer.await.unwrap_or(failure);
                (status, [(header::LOCATION, "/redirected")], body)
            }
        };
        let (router, mut server) = (Router::new().fallback(receive), JoinSet::new());
        server.spawn(async move { axum::serve(listener, router).await.expect("it never ends") });
        Ok(Self {
            url: format!("http://127.0.0.1:{port}/events"),
            calls,
            _server: server,
        })
    }

    /// A `[[hooks]]` section for this receiver, with the longest timeout and these further options.
    pub fn section(&self, name: &str, options: &str) -> String {
        let url = &self.url;
        format!(
            "\n[[hooks]]\nname = '{name}'\nurl = '{url}'\nsecret = '{WEBHOOK_SECRET}'\ntimeout_ms = 60000\n{options}\n"
        )
    }

    /// Waits for the next request.
    pub async fn call(&mut self) -> Result<WebhookCall> {
        let call = tokio::time::timeout(TIMEOUT, self.calls.recv()).await;
        call.ok().flatten().context("the hook was not called")
    }

    /// Whether no request is waiting.
    pub fn is_idle(&self) -> bool {
        self.calls.is_empty()
    }
}
