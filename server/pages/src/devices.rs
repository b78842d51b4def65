//! The account page's list of devices, which are the clients of XEP-0494.

use eider_core::account::clients::Client;
use eider_storage::Timestamp;

use crate::html::{Html, html};
use crate::language::{Text, Texts};
use crate::layout;
use crate::layout::section;

/// The section that lists `clients`. `form` puts the fields of one client into a form that revokes it. If the user can change her
/// password, the form of a device that may have saved it also has the `password_fields`.
pub fn list(
    texts: &Texts,
    clients: &[Client],
    password_fields: Option<&Html>,
    form: impl Fn(Html) -> Html,
) -> Html {
    if clients.is_empty() {
        let body = html!("<p>{text}</p>", text = texts.no_devices);
        return section(&texts.devices, body);
    }
    let item = |client: &Client| {
        let id = html!(
            "<input type='hidden' name='client' value='{id}'>",
            id = client.id
        );
        let about = describe(texts, client);
        let Some(password_fields) = password_fields.filter(|_| client.may_have_password()) else {
            return html!("<li>{form}</li>", form = form(Html::from_iter([id, about])));
        };
        let why = html!("<p>{text}</p>", text = texts.logout_needs_password);
        html!(
            "<li><details><summary>{about}<span>{action}</span></summary>{form}</details></li>",
            about = about,
            action = texts.revoke_device,
            form = form(Html::from_iter([id, why, password_fields.clone()])),
        )
    };
    let body = html!(
        "<ul class='devices'>{items}</ul><p><small>{hint}</small></p>",
        items = clients.iter().map(item).collect::<Html>(),
        hint = texts.devices_hint,
    );
    section(&texts.devices, body)
}

/// The software and the device, as far as they are known.
pub fn name(client: &Client) -> String {
    // Without SASL2, the resource is the only hint at the software.
    let hint = match client.resource.as_deref() {
        Some(resource) if resource.starts_with("converse.js-") => Some("Web chat"),
        other => other,
    };
    let software = client.software.as_deref().or(hint);
    let names: Vec<&str> = software
        .into_iter()
        .chain(client.device.as_deref())
        .collect();
    names.join(", ")
}

/// What a logout without a new password has achieved.
pub fn outcome<'t>(texts: &'t Texts, revoked: Option<&Client>) -> &'t Text {
    match revoked {
        Some(client) if client.is_password => &texts.device_password_revoked,
        Some(client) if client.password_id.is_some() => &texts.device_and_password_revoked,
        Some(client) if !client.may_have_password() => &texts.device_revoked,
        Some(client) if client.is_kept_out() => &texts.device_kept_out,
        Some(_) => &texts.device_has_password,
        None => &texts.device_gone,
    }
}

fn describe(texts: &Texts, client: &Client) -> Html {
    // The time tells more than `connected`, which includes a session that has waited for days to be resumed.
    let last_used = layout::time(Timestamp(client.last_seen));
    html!(
        "<p><b>{name}</b><br><small>{last_used}</small></p>",
        name = name(client),
        last_used = texts.last_used.with("time", last_used),
    )
}
