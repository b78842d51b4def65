//! Normalises the addresses that administrators type or paste, once for all operations and front ends. Arguments are recognised
//! by their names.

use eider_xmpp::jid::Jid;
use serde_json::Value;

use crate::operations::{Request, table};

/// The arguments that hold an address, or a list of addresses, in every operation that has them.
const ARGUMENTS: [&str; 16] = [
    "account", "add", "contact", "domain", "from", "host", "hosts", "jid", "members", "only",
    "owner", "remove", "room", "sender", "service", "to",
];
/// Operations with an address in another place, and the JSON pointer to it.
const OTHER_PLACES: [(&str, &str); 8] = [
    ("archive-messages", "/with"),
    ("cluster-homes", "/names"),
    ("cluster-pin", "/name"),
    ("component-add", "/component/name"),
    ("component-add", "/component/further_names"),
    ("component-remove", "/name"),
    ("message-status", "/with"),
    ("user-rebind", "/target"),
];

/// Parses a JID or an `xmpp:` URI (RFC 5122 §2.2), with or without surrounding space.
pub fn parse(text: &str) -> Option<Jid> {
    let text = text.trim_start();
    match text.split_once(':') {
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("xmpp") => {
            let path = rest.trim_end().split(['?', '#']).next()?;
            // The percent decoder is meant for HTML forms, in which `+` and `&` are special, so they are escaped first.
            let form = format!("={}", path.replace('+', "%2B").replace('&', "%26"));
            let (_, decoded) = form_urlencoded::parse(form.as_bytes()).next()?;
            Jid::parse(&decoded).ok()
        }
        // A resource can end with a space.
        _ if text.contains('/') => Jid::parse(text).ok(),
        _ => Jid::parse(text.trim_end()).ok(),
    }
}

/// The normal form of an address. Other text is returned unchanged, so that the operation can quote it in its error.
pub fn normal_form(text: &str) -> String {
    parse(text).map_or_else(|| text.to_owned(), |jid| jid.as_str().to_owned())
}

/// The same request with its addresses in their normal form.
pub(crate) fn normalise(request: Request) -> Request {
    let name = request.declaration().name;
    // Skip import batches, which are large and not typed by people.
    if name == "import-batch" {
        return request;
    }
    let Ok(Value::Object(mut arguments)) = request.0.arguments() else {
        return request;
    };
    let mut is_changed = false;
    for (key, value) in &mut arguments {
        match (key.as_str(), value) {
            // A group's name is not a localpart, and keeps its case.
            ("group", Value::String(group)) => {
                if let Some((label, host)) = group.trim_start().rsplit_once('@') {
                    let normal = format!("{label}@{}", normal_form(host));
                    is_changed |= replace(group, normal);
                }
            }
            ("affiliations", Value::Array(pairs)) => {
                for holder in pairs.iter_mut().filter_map(|pair| pair.get_mut(0)) {
                    is_changed |= normalise_value(holder);
                }
            }
            (key, value) if ARGUMENTS.contains(&key) => is_changed |= normalise_value(value),
            _ => {}
        }
    }
    let mut arguments = Value::Object(arguments);
    for (_, pointer) in OTHER_PLACES.iter().filter(|place| place.0 == name) {
        if let Some(value) = arguments.pointer_mut(pointer) {
            is_changed |= normalise_value(value);
        }
    }
    // This also keeps the type of an internal request that has the name of an operation in the table.
    if !is_changed {
        return request;
    }
    let entry = table().find(|entry| entry.declaration.name == name);
    let parsed = entry.and_then(|entry| (entry.parse)(arguments).ok());
    parsed.unwrap_or(request)
}

/// Returns whether the value has changed.
fn normalise_value(value: &mut Value) -> bool {
    let mut is_changed = false;
    match value {
        Value::String(text) => {
            let normal = normal_form(text);
            is_changed = replace(text, normal);
        }
        Value::Array(values) => {
            for value in values {
                is_changed |= normalise_value(value);
            }
        }
        _ => {}
    }
    is_changed
}

/// Returns whether the text has changed.
fn replace(text: &mut String, new: String) -> bool {
    let is_changed = *text != new;
    *text = new;
    is_changed
}

/// The hosts that a read-only request names. If its result is an empty list, the dispatcher checks that these hosts exist. Returns
/// none after the first page, because a later page can be empty for any host.
pub(crate) fn queried_hosts(request: &Request) -> Vec<String> {
    if request.declaration().changes {
        return Vec::new();
    }
    let arguments = request.0.arguments().unwrap_or_default();
    if !arguments["after"].is_null() {
        return Vec::new();
    }
    let account = arguments["account"].as_str().and_then(Jid::parse_nearest);
    let hosts = [
        arguments["host"].as_str(),
        account.as_ref().map(Jid::domain),
    ];
    hosts.into_iter().flatten().map(str::to_owned).collect()
}
