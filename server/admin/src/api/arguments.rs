//! Reads an operation's arguments from a query or a JSON body, and writes them as a query.

use std::time::Duration;

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::http::{Method, StatusCode};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use serde_json::{Map, Value};

use super::schema::{check_fields, fields, type_of};
use super::{Endpoint, JSON, PREFIX, Problem};

/// The largest request body. With this size, a request can still be forwarded to another member.
const BODY_BYTES: usize = 2 * 1024 * 1024;
/// How long a client may take to send the body.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// The arguments of an operation, by name.
pub type Arguments = Map<String, Value>;

fn bad_request(detail: impl Into<String>) -> Problem {
    Problem::malformed(StatusCode::BAD_REQUEST, detail)
}

/// The checked arguments of a request, with their defaults.
pub(super) async fn read(
    endpoint: &Endpoint,
    head: &Parts,
    body: Body,
) -> Result<Arguments, Problem> {
    let query = head.uri.query().unwrap_or_default();
    let mut arguments = if endpoint.method == Method::GET {
        from_query(query, &endpoint.input)?
    } else if query.is_empty() {
        from_body(head, body).await?
    } else {
        return Err(bad_request(
            "a POST request has its arguments in a JSON body, not in the query",
        ));
    };
    check_fields(&arguments, &endpoint.input, "").map_err(bad_request)?;
    // Neither XML nor PostgreSQL can hold this character.
    if let Some((name, _)) = arguments.iter().find(|(_, value)| has_nul(value)) {
        let detail = format!("{name} contains a NUL character");
        return Err(Problem::malformed(StatusCode::UNPROCESSABLE_ENTITY, detail));
    }
    for (name, field, _) in fields(&endpoint.input) {
        if let Some(default) = field.get("default") {
            arguments.entry(name).or_insert_with(|| default.clone());
        }
    }
    Ok(arguments)
}

fn has_nul(value: &Value) -> bool {
    match value {
        Value::String(text) => text.contains('\0'),
        Value::Array(items) => items.iter().any(has_nul),
        Value::Object(object) => object
            .iter()
            .any(|(key, value)| key.contains('\0') || has_nul(value)),
        _ => false,
    }
}

/// Parses a query string, in which an array is a repeated parameter. A value that does not parse as its type stays a string, so
/// that the schema check reports it.
fn from_query(query: &str, schema: &Value) -> Result<Arguments, Problem> {
    let typed = |text: &str, schema: &Value| {
        let parsed = match type_of(schema) {
            "integer" => text.parse().ok().map(Value::Number),
            "boolean" => text.parse().ok().map(Value::Bool),
            _ => None,
        };
        parsed.unwrap_or_else(|| text.into())
    };
    let mut arguments = Arguments::new();
    for (name, text) in form_urlencoded::parse(query.as_bytes()) {
        let field = &schema["properties"][&*name];
        match arguments.get_mut(&*name) {
            Some(Value::Array(items)) => items.push(typed(&text, &field["items"])),
            Some(_) => return Err(bad_request(format!("{name} is given more than once"))),
            None => {
                let value = match type_of(field) {
                    "array" => Value::Array(vec![typed(&text, &field["items"])]),
                    _ => typed(&text, field),
                };
                arguments.insert(name.into_owned(), value);
            }
        }
    }
    Ok(arguments)
}

/// Parses a JSON body. An empty body means no arguments.
async fn from_body(head: &Parts, body: Body) -> Result<Arguments, Problem> {
    let read = tokio::time::timeout(BODY_TIMEOUT, Limited::new(body, BODY_BYTES).collect());
    let bytes = match read.await {
        Ok(Ok(body)) => body.to_bytes(),
        Ok(Err(error)) if error.is::<LengthLimitError>() => {
            let detail = format!("the body is larger than {BODY_BYTES} bytes");
            return Err(Problem::malformed(StatusCode::PAYLOAD_TOO_LARGE, detail));
        }
        Ok(Err(error)) => return Err(bad_request(format!("cannot read the body: {error}"))),
        Err(_) => {
            let detail = "the body did not arrive in time";
            return Err(Problem::malformed(StatusCode::REQUEST_TIMEOUT, detail));
        }
    };
    if bytes.is_empty() {
        return Ok(Arguments::new());
    }
    let kind = head.headers.get(CONTENT_TYPE);
    let kind = kind.and_then(|kind| kind.to_str().ok()?.split(';').next());
    if !kind.is_some_and(|kind| kind.trim().eq_ignore_ascii_case(JSON)) {
        let detail = format!("the body needs the header Content-Type: {JSON}");
        return Err(Problem::malformed(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            detail,
        ));
    }
    // Parse into a `Value`: if the body is not an object, Serde's type error would quote it, and it can be a secret.
    match serde_json::from_slice(&bytes) {
        Ok(Value::Object(arguments)) => Ok(arguments),
        Ok(_) => Err(bad_request("the body must be a JSON object")),
        Err(error) => Err(bad_request(format!("the body is not valid JSON: {error}"))),
    }
}

/// The path and query of a GET request with these arguments.
pub fn url(endpoint: &Endpoint, arguments: &Arguments) -> String {
    let mut query = form_urlencoded::Serializer::new(String::new());
    for (name, value) in arguments {
        let values = value
            .as_array()
            .map_or(std::slice::from_ref(value), Vec::as_slice);
        for value in values.iter().filter(|value| !value.is_null()) {
            match value {
                Value::String(text) => query.append_pair(name, text),
                other => query.append_pair(name, &other.to_string()),
            };
        }
    }
    let (name, query) = (endpoint.name(), query.finish());
    let separator = if query.is_empty() { "" } else { "?" };
    format!("{PREFIX}/{name}{separator}{query}")
}
