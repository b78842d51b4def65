//! Tests access to the HTTP API and the console, and its audit log.

mod adoption;
mod audit;
mod console;
mod creators;
mod faults;
mod leavers;
mod lost_rights;
mod names;
mod tokens;
mod upgraded;

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use eider_tests::harness::{Answer, Server};
use serde_json::Value;

/// A generous timeout for each wait.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Two hosts, of which only the first lets its administrator into the console.
const HOSTS: &str = "hosts = [
    { name = 'one.example', admins = ['root@one.example'], console_login = true },
    { name = 'two.example', admins = ['root@two.example'] },
]\n";

/// Runs `eider WORDS`, with a password on its standard input.
async fn eider(server: &Server, words: &str) -> Result<String> {
    let words: Vec<_> = words.split(' ').map(str::to_owned).collect();
    server.command(&words, "pencil\n").await
}

/// Checks the status of a response, and that its body contains a text.
fn expect(answer: &Answer, status: u16, text: &str) -> Result<()> {
    ensure!(
        answer.status == status && answer.body.contains(text),
        "expected {status} with {text:?}: {answer:?}"
    );
    Ok(())
}

/// The audit log, newest first, as lines of caller, front end, operation, host and outcome.
fn audit_log(server: &Server) -> Result<Vec<String>> {
    let line = |entry: &Value| {
        let fields = ["caller", "front_end", "operation", "host", "outcome"];
        fields
            .map(|field| entry[field].as_str().unwrap_or("-"))
            .join(" ")
    };
    Ok(server.json_rows(&["audit"])?.iter().map(line).collect())
}

fn is_audited(server: &Server, line: &str) -> Result<()> {
    let log = audit_log(server)?;
    ensure!(
        log.iter().any(|entry| entry.ends_with(line)),
        "{line} is not in {log:#?}"
    );
    Ok(())
}

/// Waits until `check` succeeds.
async fn until(mut check: impl AsyncFnMut() -> Result<()>) -> Result<()> {
    let began = Instant::now();
    loop {
        match check().await {
            Err(_) if began.elapsed() < TIMEOUT => {
                tokio::time::sleep(Duration::from_millis(200)).await
            }
            result => return result,
        }
    }
}

async fn page(server: &Server, cookie: &str, path: &str) -> Result<Answer> {
    server.http("GET", path, &[("cookie", cookie)], "").await
}
