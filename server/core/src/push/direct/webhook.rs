//! Sends notifications to the operator's backend, which passes them on to any vendor. Requests are signed like those of hooks.

use aws_lc_rs::hmac;
use aws_lc_rs::rand::SystemRandom;
use axum::http::Request;
use eider_base::https::Https;
use eider_base::random;
use eider_config::push_services::PushService;
use eider_xmpp::jid::BareJid;
use serde_json::json;

use super::content::Content;
use super::response::{Cause, Failure, post};
use super::target::Target;
use crate::hooks::webhook::sign;

pub(super) async fn send(
    client: &Https,
    settings: &PushService,
    key: &hmac::Key,
    account: &BareJid,
    target: &Target,
    content: &Content,
) -> Result<(), Failure> {
    let body = json!({
        "service": target.service,
        "account": account.as_str(),
        "device_id": target.token,
        "topic": target.topic,
        "silent": target.is_data_only,
        "notification": content.data(true),
    });
    let body = body.to_string().into_bytes();
    let id = random::token::<16>(&SystemRandom::new());
    let request = Request::post(settings.url.as_deref().unwrap_or_default());
    let request = sign(request, key, &id, &body);
    let response = post(client, request, body).await?;
    let cause = match response.status.as_u16() {
        200..=299 => return Ok(()),
        410 => Cause::Gone,
        400 | 413 | 422 => Cause::Rejected,
        401 | 403 => Cause::Credentials,
        _ => Cause::Outage,
    };
    Err(response.failure(cause, ""))
}
