//! Builds the OpenAPI 3.1 document. `named` collects the schemas for its `components`; adding one returns a `$ref` to it.

use axum::http::Method;
use serde_json::{Map, Value, json};
use utoipa::PartialSchema;

use super::components::{Components, type_name};
use super::exchange::REQUEST_ID_HEADER;
use super::idempotency::KEY_BYTES;
use super::problem::PROBLEM_JSON;
use super::schema::{fields, type_of};
use super::stream::JSON_LINES;
use super::webhooks::webhooks;
use super::{Endpoint, JSON, Line, PREFIX, Problem, Success};
use crate::operations::Paging;

/// The statuses of errors.
pub(super) const ERRORS: &[(&str, &str)] = &[
    (
        "400",
        "The request does not fit this description, for example because of an unknown field.",
    ),
    ("401", "The token is missing, unknown or expired."),
    ("403", "The token lacks the scope or the host."),
    ("404", "The account, room or other object does not exist."),
    ("408", "The body did not arrive in time."),
    (
        "409",
        "The object already exists, or the server cannot do this in its current state.",
    ),
    ("413", "The body is larger than 2 MiB."),
    ("415", "The body is not of the type application/json."),
    (
        "422",
        "An argument has the right type but an unusable value, such as an invalid address.",
    ),
    (
        "429",
        "There are too many concurrent requests or failed attempts.",
    ),
    ("503", "The database or a cluster member is unavailable."),
    ("504", "The change may or may not have taken effect."),
];

pub(super) fn document() -> Value {
    build(&mut Components::default())
}

fn build(named: &mut Components) -> Value {
    let (paths, webhooks) = (paths(named), webhooks(named));
    let problem = named.add_type::<Problem>();
    let error = |(status, description): &(&str, &str)| {
        let content = json!({ PROBLEM_JSON: { "schema": problem } });
        (
            status.to_string(),
            json!({ "description": description, "headers": headers(), "content": content }),
        )
    };
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Eider administration API",
            "version": env!("CARGO_PKG_VERSION"),
            "license": { "name": "Apache-2.0", "identifier": "Apache-2.0" },
        },
        "paths": paths,
        "webhooks": webhooks,
        "components": {
            "schemas": named.by_name(),
            "responses": ERRORS.iter().map(error).collect::<Map<_, _>>(),
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer" } },
        },
    })
}

/// The headers of every response.
fn headers() -> Value {
    let description = "The id of this request in the server's log and in the audit log.";
    json!({ REQUEST_ID_HEADER: { "description": description, "schema": { "type": "string" } } })
}

fn paths(named: &mut Components) -> Map<String, Value> {
    let path = |endpoint: &Endpoint| {
        let method = endpoint.method.as_str().to_ascii_lowercase();
        let item = json!({ method: operation(endpoint, named) });
        (format!("{PREFIX}/{}", endpoint.name()), item)
    };
    Endpoint::all().iter().map(path).collect()
}

fn operation(endpoint: &Endpoint, named: &mut Components) -> Value {
    let declaration = endpoint.entry.declaration;
    let content = if declaration.streams {
        json!({ JSON_LINES: { "schema": { "type": "array", "items": named.add_type::<Line>() } } })
    } else {
        json!({ JSON: { "schema": success(endpoint, named) } })
    };
    let mut operation = json!({
        "operationId": declaration.name,
        "summary": endpoint.entry.summary.trim(),
        "tags": [declaration.area],
        "security": [{ "token": [declaration.scope()] }],
        "responses": { "200": { "description": "Success.", "headers": headers(), "content": content } },
    });
    for (status, _) in ERRORS {
        operation["responses"][*status] =
            json!({ "$ref": format!("#/components/responses/{status}") });
    }
    if let Some(Paging::PerHost(_)) = declaration.paging {
        operation["description"] = "Without `host`, the pages cover all hosts of the token, and `after` is a whole address.".into();
    }
    if endpoint.method == Method::GET {
        operation["parameters"] = fields(&endpoint.input).map(parameter).collect();
        return operation;
    }
    let is_required = fields(&endpoint.input).any(|(.., is_required)| is_required);
    let input = named.add(
        &type_name(declaration.name, "Request"),
        endpoint.input.clone(),
    );
    operation["requestBody"] =
        json!({ "required": is_required, "content": { JSON: { "schema": input } } });
    if declaration.changes {
        operation["parameters"] = json!([{
            "name": "Idempotency-Key",
            "in": "header",
            "description": "A request that is repeated with the same key takes effect at most once.",
            "schema": { "type": "string", "minLength": 1, "maxLength": KEY_BYTES, "pattern": "^[!-~]+$" },
        }]);
    }
    operation
}

/// Describes an argument as a query parameter. A query cannot express null or an empty array, so the schema excludes both.
fn parameter((name, field, is_required): (&str, &Value, bool)) -> Value {
    let mut schema = field.clone();
    schema["type"] = type_of(field).into();
    if let Some(values) = schema.get_mut("enum").and_then(Value::as_array_mut) {
        values.retain(|value| !value.is_null());
    }
    if is_required && type_of(field) == "array" {
        schema["minItems"] = 1.into();
    }
    let description = field["description"].as_str().unwrap_or_default();
    json!({ "name": name, "in": "query", "required": is_required, "description": description, "schema": schema })
}

/// The schema of [`Success`] with this operation's result.
fn success(endpoint: &Endpoint, named: &mut Components) -> Value {
    let mut schema = json!(Success::schema());
    schema["properties"]["result"] = named.result_of(endpoint.entry);
    // `next` leads to the following page, so only paged operations have it.
    if let Some(fields) = schema["properties"].as_object_mut()
        && endpoint.entry.declaration.paging.is_none()
    {
        fields.remove("next");
    }
    // oapi-codegen gives the name `OPERATIONResponse` to a type of its own. Other generators ignore this key.
    schema["x-go-name"] = type_name(endpoint.name(), "Body").into();
    named.add(&type_name(endpoint.name(), "Response"), schema)
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;
    use crate::operations::Schemas;

    #[test]
    fn no_two_schemas_have_the_same_name() {
        let mut named = Components::default();
        build(&mut named);
        let last = named.by_name();
        for (name, schema) in named.0 {
            assert_eq!(schema, last[&name], "two types are named {name}");
        }
    }

    /// oapi-codegen declares all of these in one package.
    #[test]
    fn no_two_go_types_have_the_same_name() {
        let mut taken =
            HashSet::from(["Client", "ClientOption", "ClientInterface"].map(str::to_owned));
        for endpoint in Endpoint::all() {
            let suffixes = ["Response", "Params", "JSONBody", "JSONRequestBody"];
            taken.extend(suffixes.map(|suffix| type_name(endpoint.name(), suffix)));
        }
        for (name, schema) in document()["components"]["schemas"].as_object().unwrap() {
            let in_go = schema["x-go-name"].as_str().unwrap_or(name);
            assert!(taken.insert(in_go.to_owned()), "Go has two types {in_go}");
        }
    }

    #[test]
    fn every_reference_has_its_target() {
        let document = document();
        for rest in document.to_string().split("\"$ref\":\"#").skip(1) {
            let pointer = rest.split('"').next().unwrap();
            assert!(document.pointer(pointer).is_some(), "{pointer}");
        }
    }

    #[test]
    fn a_list_that_can_be_continued_declares_how() {
        for endpoint in Endpoint::all() {
            let (name, paging) = (endpoint.name(), endpoint.entry.declaration.paging);
            let has = |field: &str| endpoint.input["properties"].get(field).is_some();
            assert_eq!(has("after") && has("limit"), paging.is_some(), "{name}");
            let output = (endpoint.entry.output)(&mut Schemas::new());
            let (row, keys) = match paging {
                None => continue,
                Some(Paging::Cursor) => (&output, vec!["next"]),
                Some(Paging::By(key)) => (&output["items"], vec![key]),
                Some(Paging::PerHost(keys)) => (&output["items"], keys.to_vec()),
            };
            assert_eq!(endpoint.method, Method::GET, "{name}");
            assert!(
                keys.iter().all(|key| row["properties"].get(key).is_some()),
                "{name}"
            );
        }
    }
}
