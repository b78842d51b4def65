//! The HTTP API, and the command line that uses it.

mod archive;
mod every_operation;
mod front_ends;
mod idempotency;
mod presence;
mod remote;
mod request_ids;
mod requests;

use std::io::Write as _;
use std::process::{Command, Stdio};

use anyhow::Result;
use eider_tests::harness::{Kind, Server, eider, isolated};
use eider_tests::scripts::run::PASSWORD;
use serde_json::json;

const TWO_HOSTS: &str = "hosts = [{ name = 'localhost' }, { name = 'other.localhost' }]";

/// A server with these accounts, and a token with the scope `all`.
async fn start(config: &str, accounts: &[&str]) -> Result<(Server, String)> {
    let server = Server::start(Kind::Eider, config)?;
    let token = server.token("all --scope all").await?;
    for account in accounts {
        let new = json!({ "account": account, "password": PASSWORD });
        let added = server.api(&token, "user-add", new).await?;
        assert_eq!(added.status, 200, "{added:?}");
    }
    Ok((server, token))
}

/// `eider --server`, in a directory without a configuration.
fn remotely(server: &Server, url: &str, token: &str) -> Result<Command> {
    let directory = server.directory.join("elsewhere");
    std::fs::create_dir_all(&directory)?;
    let file = directory
        .join(&token[token.len() - 8..])
        .with_extension("token");
    // As an editor on Windows saves it.
    std::fs::write(&file, format!("\u{feff}{token}\r\n"))?;
    let mut command = isolated(eider()?);
    command
        .current_dir(directory)
        .args(["--server", url, "--token-file"])
        .arg(file);
    Ok(command)
}

/// `eider` with the server's configuration, and so its control socket.
fn locally(server: &Server) -> Result<Command> {
    let mut command = isolated(eider()?);
    command.arg("--config").arg(server.config_file());
    Ok(command)
}

/// How a command has ended.
#[derive(Debug, PartialEq, Eq)]
struct Ended {
    code: Option<i32>,
    output: String,
    errors: String,
}

/// Runs a command with these words, and a password on its standard input.
fn finish(mut command: Command, words: &str) -> Result<Ended> {
    command.args(words.split_whitespace()).stdin(Stdio::piped());
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    if let Some(mut input) = child.stdin.take() {
        // A command that reads no password may have ended already.
        let _ = writeln!(input, "{PASSWORD}");
    }
    let ended = child.wait_with_output()?;
    Ok(Ended {
        code: ended.status.code(),
        output: String::from_utf8(ended.stdout)?,
        errors: String::from_utf8(ended.stderr)?,
    })
}

/// Changes the server's SQLite database behind its back.
fn sql(server: &Server, statements: &str) -> Result<()> {
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    database.busy_timeout(std::time::Duration::from_secs(60))?;
    Ok(database.execute_batch(statements)?)
}
