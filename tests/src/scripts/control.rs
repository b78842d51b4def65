//! Setting up scripts through the server's control socket. Starting an `eider` process for each account would cost more
//! CPU than most scripts do.

use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;

use crate::harness::{Kind, Server};

fn socket(server: &Server) -> PathBuf {
    eider_config::control_socket(&server.directory.join("data"))
}

/// Sends plain JSON. With the server's own types, each edit of the server would compile all test tools again.
async fn request(server: &Server, request: Value) -> Result<Value> {
    let connected = UnixStream::connect(socket(server)).await;
    let mut stream = connected.context("the server is not running")?;
    stream.write_all(format!("{request}\n").as_bytes()).await?;

    let mut lines = BufReader::new(stream).lines();
    while let Some(line) = lines.next_line().await? {
        let mut reply: Value = serde_json::from_str(&line)?;
        match reply["reply"].as_str() {
            Some("done") => return Ok(reply["result"].take()),
            Some("failed") => bail!("{request}: {}", reply["failure"]),
            _ => {}
        }
    }
    bail!("the server has exited")
}

/// Creates accounts that all have the same password.
pub async fn add_accounts(server: &Server, users: &[String], password: &str) -> Result<()> {
    // The socket of a member in a mount namespace of its own is not visible from here.
    if server.kind != Kind::Eider || !socket(server).exists() {
        return server.add_accounts(users, password).await;
    }
    for user in users {
        let account = format!("{user}@{}", server.domain);
        let add = json!({ "request": "user-add", "account": account, "password": password });
        request(server, add).await?;
    }
    Ok(())
}

/// The id of the member that is the home of each of these bare JIDs.
pub async fn homes(member: &Server, names: Vec<String>) -> Result<Vec<Option<String>>> {
    let query = json!({ "request": "cluster-homes", "names": names });
    let homes: Vec<Value> = serde_json::from_value(request(member, query).await?)?;
    let member_of = |home: &Value| home["member"].as_str().map(str::to_owned);
    Ok(homes.iter().map(member_of).collect())
}
