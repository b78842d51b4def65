//! The reference page, which shows the OpenAPI document to people.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use askama::Template;
use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use axum::response::IntoResponse;
use serde_json::{Map, Value};

use super::openapi::{self, ERRORS};
use super::schema::{fields, optional, referenced, type_of};
use super::{Endpoint, Line, PREFIX};
use crate::operations::{Schemas, schema_of};

const POLICY: &str = "default-src 'none'; style-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

#[derive(Template)]
#[template(path = "api/reference.html")]
struct Reference {
    prefix: &'static str,
    areas: BTreeMap<&'static str, Vec<Section>>,
    errors: &'static [(&'static str, &'static str)],
}

/// One operation.
struct Section {
    name: &'static str,
    method: String,
    summary: &'static str,
    scope: String,
    is_paged: bool,
    is_stream: bool,
    arguments: Vec<Row>,
    result_type: String,
    result: Vec<Row>,
}

/// One field.
struct Row {
    name: String,
    kind: String,
    is_required: bool,
    description: String,
}

pub(super) async fn page() -> impl IntoResponse {
    static PAGE: LazyLock<String> = LazyLock::new(|| reference().render().unwrap_or_default());
    let headers = [
        (CONTENT_TYPE, "text/html; charset=utf-8"),
        (CONTENT_SECURITY_POLICY, POLICY),
    ];
    (headers, PAGE.as_str())
}

fn reference() -> Reference {
    let document = openapi::document();
    let named = document["components"]["schemas"]
        .as_object()
        .cloned()
        .unwrap_or_default();
    let mut areas = BTreeMap::<_, Vec<_>>::new();
    for endpoint in Endpoint::all() {
        let declaration = endpoint.entry.declaration;
        let output = if declaration.streams {
            schema_of::<Line>(&mut Schemas::new())
        } else {
            (endpoint.entry.output)(&mut Schemas::new())
        };
        let mut arguments = rows(&endpoint.input, &named, "");
        // Move the optional top-level arguments to the end. The names of nested fields contain a dot.
        arguments.sort_by_key(|row| !row.is_required && !row.name.contains('.'));
        areas.entry(declaration.area).or_default().push(Section {
            name: declaration.name,
            method: endpoint.method.to_string(),
            summary: endpoint.entry.summary.trim(),
            scope: declaration.scope(),
            is_paged: declaration.paging.is_some(),
            is_stream: declaration.streams,
            arguments,
            result_type: describe_type(&output, &named),
            result: rows(&output, &named, ""),
        });
    }
    Reference {
        prefix: PREFIX,
        areas,
        errors: ERRORS,
    }
}

/// The fields of an object or of an array's items, each followed by its own fields. `named` holds the targets of references, and
/// `prefix` is the dotted path of the enclosing field.
fn rows(schema: &Value, named: &Map<String, Value>, prefix: &str) -> Vec<Row> {
    let inner = referenced(schema, named).or(schema.get("items"));
    let parts = ["allOf", "oneOf"]
        .into_iter()
        .filter_map(|key| schema[key].as_array());
    let parts = parts.flatten().chain(inner);
    let mut all: Vec<Row> = parts.flat_map(|part| rows(part, named, prefix)).collect();
    for (name, field, is_required) in fields(schema) {
        let described = optional(field).unwrap_or(field);
        let mut description = described["description"]
            .as_str()
            .unwrap_or_default()
            .to_owned();
        for key in ["default", "maximum"] {
            if let Some(value) = field.get(key) {
                description = format!("{description} The {key} is {value}.");
            }
        }
        all.push(Row {
            name: format!("{prefix}{name}"),
            kind: describe_type(field, named),
            is_required,
            description,
        });
        all.extend(rows(field, named, &format!("{prefix}{name}.")));
    }
    all
}

/// A type in words.
fn describe_type(schema: &Value, named: &Map<String, Value>) -> String {
    if let Some(inner) = referenced(schema, named).or(optional(schema)) {
        return describe_type(inner, named);
    }
    if let Some(values) = schema["enum"].as_array() {
        let values: Vec<_> = values.iter().map(Value::to_string).collect();
        return values.join(" or ");
    }
    if let Some(items) = schema["prefixItems"].as_array() {
        let items: Vec<_> = items
            .iter()
            .map(|item| describe_type(item, named))
            .collect();
        return format!("[{}]", items.join(", "));
    }
    // The type is empty if the schema does not name one.
    match type_of(schema) {
        "array" => format!("array of {}", describe_type(&schema["items"], named)),
        "" if schema.get("allOf").or(schema.get("oneOf")).is_some() => "object".to_owned(),
        "" if schema.get("default") == Some(&Value::Null) => "null".to_owned(),
        "" => "any".to_owned(),
        other => other.to_owned(),
    }
}

impl Row {
    /// The description in parts, each with whether it stood between backticks.
    fn parts(&self) -> Vec<(bool, &str)> {
        let parts = self.description.split('`').enumerate();
        parts.map(|(index, part)| (index % 2 == 1, part)).collect()
    }
}
