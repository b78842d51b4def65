//! The account page's list of OMEMO devices, from which users delete the keys of apps that they no longer have.

use eider_core::account::clients::Client;
use eider_xep::pep::omemo::{Device, belongs_to_client};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::vcard::hex;

use crate::html::{Html, html};
use crate::language::Texts;
use crate::layout::{Problem, section};
use crate::{Pages, devices, layout};

/// Deletes a device's keys, and returns the confirmation. Keys that are already gone are no error, so the form can be resent.
pub async fn delete(
    pages: &Pages,
    texts: &Texts,
    account: &BareJid,
    id: &str,
) -> Result<Html, Problem> {
    let id: u32 = id.parse().map_err(|_| Problem::input(&texts.device_gone))?;
    let removed = pages
        .parts
        .pep
        .remove_omemo_devices(account, move |device| device == id)
        .await;
    removed.map_err(|error| Problem::unavailable(texts, &error))?;

    tracing::info!(%account, device = id, "OMEMO device deleted on the account page");
    Ok(html!(
        "<section role='status'><p>{text}</p></section>",
        text = texts.key_deleted
    ))
}

/// The section that lists `devices`, if there are any. `form` puts the fields of one device into a form that deletes it.
pub fn list(
    texts: &Texts,
    devices: &[Device],
    clients: &[Client],
    form: impl Fn(Html) -> Html,
) -> Html {
    if devices.is_empty() {
        return Html::default();
    }
    let item = |device: &Device| {
        html!(
            "<li>{form}</li>",
            form = form(fields(texts, device, clients))
        )
    };
    let body = html!(
        "<ul class='devices'>{items}</ul><p><small>{hint}</small></p>",
        items = devices.iter().map(item).collect::<Html>(),
        hint = texts.keys_hint,
    );
    section(&texts.keys, body)
}

fn fields(texts: &Texts, device: &Device, clients: &[Client]) -> Html {
    let client = clients
        .iter()
        .find(|client| belongs_to_client(device.id, &client.id));
    let name = client.map_or_else(
        || texts.key_of_device.with("number", device.id),
        devices::name,
    );
    let fingerprint = match &device.identity_key {
        Some(key) => html!(
            "<code>{digits}</code>",
            digits = Vec::from_iter(key.chunks(4).map(hex)).join(" ")
        ),
        None => html!("{text}", text = texts.no_fingerprint),
    };
    let updated = device
        .published_at
        .map(|at| texts.key_updated.with("time", layout::time(at)));
    html!(
        "<input type='hidden' name='device' value='{id}'><p><b>{name}</b><br>{fingerprint}<br><small>{updated}</small></p>",
        id = device.id.to_string(),
        name = name,
        fingerprint = fingerprint,
        updated = updated.unwrap_or_default(),
    )
}
