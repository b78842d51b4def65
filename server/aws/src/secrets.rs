//! Reads secrets from AWS Secrets Manager: `aws-secret:ARN`, or `aws-secret:ARN#key` for one value of a JSON object.

use axum::http::Request;
use serde_json::{Value, json};
use tokio::runtime::{Builder, Handle, RuntimeFlavor};

use crate::Service;

/// The prefix of a reference to a secret.
pub const REFERENCE: &str = "aws-secret:";
const SERVICE: Service = Service {
    name: "secretsmanager",
    variable: "SECRETS_MANAGER",
};

/// Reads the secret named after [`REFERENCE`]. It blocks, with a timeout, because the configuration cannot load without it.
///
/// # Errors
/// If the secret cannot be read.
pub fn read(reference: &str) -> Result<String, String> {
    let fetch_blocking = || {
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| error.to_string())?;
        runtime.block_on(fetch(reference))
    };
    // Use a separate thread, because a Tokio runtime cannot run inside another.
    let fetch_on_thread = || std::thread::scope(|scope| scope.spawn(fetch_blocking).join());
    let read = match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(fetch_on_thread),
        _ => fetch_on_thread(),
    };
    read.unwrap_or_else(|_| Err("the thread that reads the secret panicked".to_owned()))
}

async fn fetch(reference: &str) -> Result<String, String> {
    let (arn, key) = match reference.split_once('#') {
        Some((arn, key)) => (arn, Some(key)),
        None => (reference, None),
    };
    let region = match arn.split(':').collect::<Vec<_>>()[..] {
        ["arn", _, "secretsmanager", region, _, "secret", ..] => region,
        _ => return Err(format!("{arn} is not the ARN of a secret")),
    };
    let request = Request::post("/")
        .header("content-type", "application/x-amz-json-1.1")
        .header("x-amz-target", "secretsmanager.GetSecretValue")
        .body(json!({ "SecretId": arn }).to_string());
    let request = request.map_err(|error| error.to_string())?;
    let answer = SERVICE.call(region, request).await?;
    let answer: Value = serde_json::from_slice(&answer).map_err(|error| error.to_string())?;
    let secret = answer["SecretString"].as_str();
    let secret =
        secret.ok_or_else(|| format!("{arn} is not a text secret (it has no SecretString)"))?;
    let Some(key) = key else {
        return Ok(secret.to_owned());
    };
    // The parser's error is omitted, because it could quote the secret.
    let parts: Value = serde_json::from_str(secret)
        .map_err(|_| format!("{arn} is not a JSON object, so it has no key {key}"))?;
    match &parts[key] {
        Value::String(text) => Ok(text.clone()),
        Value::Null => Err(format!("{arn} has no key {key}")),
        other => Ok(other.to_string()),
    }
}
