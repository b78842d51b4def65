//! Shows the result of any operation, by the shape of its JSON.

use askama::Template;
use eider_admin::operations::hooks::HookAdd;
use eider_admin::operations::invitations::{InvitationCreate, InvitationReset};
use eider_admin::operations::tokens::TokenAdd;
use serde_json::Value;

use crate::cell::{Cell, Tone};
use crate::qr::Qr;
use crate::view::{Details, Finding, Findings, Notice, Section, Table};
use crate::{cell, format};

/// A list with more fields than this is shown as one box per item.
const COLUMNS: usize = 6;

/// A link or a key that is shown only once.
#[derive(Default, Template)]
#[template(path = "console/secret.html")]
struct Secret {
    text: String,
    qr: Qr,
}

impl Secret {
    /// Takes the secret out of the result of an operation that returns one.
    fn take(operation: &str, result: &mut Value) -> Option<Self> {
        let is_link = matches!(operation, InvitationCreate::NAME | InvitationReset::NAME);
        let key = match operation {
            _ if is_link && result["link"].is_string() => "link",
            _ if is_link => "uri",
            TokenAdd::NAME => "token",
            HookAdd::NAME => "secret",
            _ => return None,
        };
        let text = result.as_object_mut()?.remove(key)?.as_str()?.to_owned();
        let qr = if is_link {
            Qr::new(&text)
        } else {
            Qr::default()
        };
        Some(Self { text, qr })
    }
}

pub fn sections(operation: &str, mut result: Value) -> Vec<Section> {
    let secret = Secret::take(operation, &mut result);
    let mut sections = Vec::from_iter(secret.map(|secret| Section::new("", secret)));
    add(&mut sections, "", &result);
    sections
}

fn add(sections: &mut Vec<Section>, title: &str, value: &Value) {
    let is_list = |value: &Value| value[0].is_object();
    match value {
        Value::Null => sections.push(Section::new("", Notice::new("good", "Done.")).class("")),
        Value::Object(fields) => {
            let mut rows = Vec::new();
            for (key, field) in fields.iter().filter(|(_, field)| !is_list(field)) {
                match field {
                    Value::Object(inner) if key == "info" => {
                        rows.extend(inner.iter().filter(|(_, one)| !one.is_null()).map(row));
                    }
                    Value::Null => {}
                    Value::Array(items) if items.is_empty() => {}
                    _ => rows.push(row((key, field))),
                }
            }
            sections.push(Section::new(title, Details::new(rows)));
            for (key, field) in fields.iter().filter(|(_, field)| is_list(field)) {
                add(sections, &format::label(key), field);
            }
        }
        Value::Array(items) if value[0]["what"].is_string() => {
            sections.push(Section::new(title, findings(items, "")));
        }
        Value::Array(items) if items.is_empty() || is_list(value) => {
            let keys = value[0].as_object().into_iter().flat_map(|one| one.keys());
            let keys: Vec<&String> = keys.collect();
            if keys.len() > COLUMNS || keys.iter().any(|key| is_list(&value[0][*key])) {
                return items.iter().for_each(|item| add(sections, "", item));
            }
            let labels: Vec<String> = keys.iter().map(|key| format::label(key)).collect();
            let labels: Vec<&str> = labels.iter().map(String::as_str).collect();
            let cells = |item: &Value| -> Vec<Cell> {
                keys.iter().map(|key| any(key, &item[*key])).collect()
            };
            let table = Table::new(&labels, items.iter().map(cells), "The list is empty.");
            sections.push(Section::new(title, table));
        }
        _ => {
            let details = Details::new([("Result", any("", value))]);
            sections.push(Section::new(title, details));
        }
    }
}

fn row((key, value): (&String, &Value)) -> (String, Cell) {
    (format::label(key), any(key, value))
}

/// Formats any JSON value as a cell. A key that ends in `bytes` or `_seconds` selects the unit.
pub fn any(key: &str, value: &Value) -> Cell {
    match (value, value.as_u64()) {
        (Value::Bool(flag), _) => cell::yes_no(*flag),
        (_, Some(bytes)) if key.ends_with("bytes") => cell::size(bytes),
        (_, Some(seconds)) if key.ends_with("_seconds") => cell::duration(seconds),
        (Value::String(time), _) if cell::seconds_until(time).is_some() => cell::exact_time(time),
        // Commas cannot separate items that contain commas.
        (Value::Array(items), _)
            if items
                .iter()
                .any(|item| item.as_str().is_some_and(|text| text.contains(", "))) =>
        {
            cell::text(Vec::from_iter(items.iter().map(plain)).join("\n"))
        }
        _ => cell::text(plain(value)),
    }
}

/// A value as text, without the punctuation of JSON.
pub fn plain(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(items) => Vec::from_iter(items.iter().map(plain)).join(", "),
        Value::Object(fields) => {
            let fields = fields.iter().map(|(key, value)| (key, plain(value)));
            let known = fields.filter(|(_, value)| !value.is_empty());
            Vec::from_iter(known.map(|(key, value)| format!("{key}: {value}"))).join(", ")
        }
        other => other.to_string(),
    }
}

/// The findings of a check, or the steps of a test.
pub fn findings(items: &[Value], empty: &'static str) -> Findings {
    let findings = items.iter().map(|item| {
        let badge = match (item["severity"].as_str(), item["ok"].as_bool()) {
            (Some("error"), _) | (_, Some(false)) => cell::badge(Tone::Bad, "Error"),
            (Some("warning"), _) => cell::badge(Tone::Warn, "Warning"),
            (_, Some(true)) => cell::badge(Tone::Good, "Passed"),
            _ => cell::badge(Tone::Neutral, "Note"),
        };
        let effect = plain(&item["effect"]) + plain(&item["found"]).as_str();
        Finding::new(
            badge,
            &plain(&item["what"]),
            &effect,
            &plain(&item["remedy"]),
        )
    });
    Findings::new(findings, empty)
}
