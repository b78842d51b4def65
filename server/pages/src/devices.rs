//! The account page's list of devices, which are the clients of XEP-0494.

use eider_core::account::clients::Client;
use eider_storage::Timestamp;

use crate::html::{Html, html};
use crate::language::{Text, Texts};
use crate::layout;
use crate::layout::section;

/// The section that lists `clients`. `form` puts the fields of one client into a form that revokes it.
pub fn list(texts: &Texts, clients: &[Client], hint: &Text, form: impl Fn(Html) -> Html) -> Html {
    if clients.is_empty() {
        let body = html!("<p>{text}</p>", text = texts.no_devices);
        return section(&texts.devices, body);
    }
    let item = |client: &Client| html!("<li>{form}</li>", form = form(fields(texts, client)));
    let body = html!(
        "<ul class='devices'>{items}</ul><p><small>{hint}</small></p>",
        items = clients.iter().map(item).collect::<Html>(),
        hint = hint,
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

fn fields(texts: &Texts, client: &Client) -> Html {
    // The time tells more than `connected`, which includes a session that has waited for days to be resumed.
    let last_used = layout::time(Timestamp(client.last_seen));
    html!(
        "<input type='hidden' name='client' value='{id}'><p><b>{name}</b><br><small>{last_used}</small></p>",
        id = client.id,
        name = name(client),
        last_used = texts.last_used.with("time", last_used),
    )
}
