//! The option `--server`: sends a command's request to the HTTP API instead of the control socket.

mod connection;

use std::collections::HashMap;
use std::path::PathBuf;

use clap::Args;
use eider_admin::api::{Arguments, Endpoint, Line, PAGE_MAX, position};
use eider_admin::operations::sessions::listing::SILENT_MEMBERS;
use eider_admin::operations::{Paging, Request};
use eider_admin::protocol::{Failure, Reply};
use serde_json::Value;

use self::connection::Connection;
use crate::{Global, output};

/// The options that select a remote server.
#[derive(Debug, Clone, Default, Args)]
pub struct Remote {
    /// Run the command through a server's HTTP API, for example `https://xmpp.example.org:5280`
    #[arg(long, global = true, value_name = "URL")]
    server: Option<String>,
    /// The file with the API token for --server
    #[arg(long, global = true, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// A PEM file with the CAs to trust for --server, instead of the system's
    #[arg(long, global = true, value_name = "FILE")]
    ca_file: Option<PathBuf>,
}

/// The failure of a command that the API does not offer.
pub fn local_only() -> Failure {
    Failure::usage("this command works only on the server's own machine")
        .hint("run it there, without --server")
}

/// Refuses options that do not fit together. Clap cannot do that for options that may stand before or after the subcommand.
///
/// # Errors
/// `FailureKind::Usage`, with a message that names the offending option.
pub fn check_options(global: &Global, is_local: bool) -> Result<(), Failure> {
    let remote = &global.remote;
    if !remote.is_set() {
        return if remote.token_file.is_some() || remote.ca_file.is_some() {
            Err(Failure::usage("--token-file and --ca-file need --server"))
        } else {
            Ok(())
        };
    }
    if is_local {
        return Err(local_only());
    }
    if !global.set.is_empty() || global.data_directory.is_some() {
        return Err(Failure::usage(
            "--set and --data-directory cannot be used with --server",
        ));
    }
    Ok(())
}

impl Remote {
    /// Whether commands go to a remote server.
    pub fn is_set(&self) -> bool {
        self.server.is_some()
    }

    /// The URL of the remote server.
    pub fn url(&self) -> Option<&str> {
        self.server.as_deref()
    }

    /// These options as they are typed, each after a space.
    pub fn flags(&self) -> String {
        let mut text = format!(" --server {}", self.server.as_deref().unwrap_or_default());
        for (flag, file) in [("token-file", &self.token_file), ("ca-file", &self.ca_file)] {
            if let Some(file) = file {
                text = format!("{text} --{flag} {}", file.display());
            }
        }
        text
    }

    /// Runs the request with the same replies and result as the control socket.
    pub async fn ask(
        &self,
        request: &Request,
        on_reply: &mut dyn FnMut(Reply),
    ) -> Result<Value, Failure> {
        let declaration = request.declaration();
        let endpoint = Endpoint::find(declaration.name).ok_or_else(local_only)?;
        let arguments = request.0.arguments().and_then(serde_json::from_value);
        let mut arguments: Arguments =
            arguments.map_err(|error| Failure::usage(error.to_string()))?;
        // An older server would refuse an argument that it does not know, even if it is not used.
        arguments.retain(|_, value| !value.is_null());
        let connection = Connection::new(self).await?;
        if declaration.streams {
            return follow(&connection, endpoint, &arguments, on_reply).await;
        }
        let (result, silent) = match declaration.paging {
            Some(Paging::By(_) | Paging::PerHost(_)) => {
                list(&connection, endpoint, arguments).await?
            }
            Some(Paging::Cursor) | None => {
                let success = connection.call(endpoint, &arguments).await?;
                if !success.withheld.is_empty() {
                    output::warn(format!(
                        "the result omits {}, because the token lacks the scope {}:read",
                        success.withheld.join(", "),
                        declaration.area
                    ));
                }
                (success.result, success.silent_members)
            }
        };
        if !silent.is_empty() {
            let (what, done) = (SILENT_MEMBERS.to_owned(), silent.len() as u64);
            on_reply(Reply::Progress { what, done, silent });
        }
        Ok(result)
    }
}

/// Fetches pages until the command's limit is reached, which can exceed the API's page size. Returns the rows, and the cluster
/// members that did not answer.
async fn list(
    connection: &Connection,
    endpoint: &Endpoint,
    mut arguments: Arguments,
) -> Result<(Value, Vec<String>), Failure> {
    let limit = arguments
        .get("limit")
        .and_then(Value::as_u64)
        .unwrap_or(u64::MAX);
    // Without a host, the command's limit applies to each host.
    let by_host = match endpoint.entry.declaration.paging {
        Some(Paging::PerHost(fields)) if !arguments.contains_key("host") => Some(fields),
        _ => None,
    };
    let domain_of = |row: &Value| by_host.map(|fields| position(fields, row).1);
    let page_max = endpoint.input["properties"]["limit"]["maximum"].as_u64();
    arguments.insert(
        "limit".to_owned(),
        limit.clamp(1, page_max.unwrap_or(PAGE_MAX)).into(),
    );
    let (mut rows, mut silent, mut counts) = (Vec::new(), Vec::new(), HashMap::new());
    let mut page = connection.call(endpoint, &arguments).await?;
    loop {
        silent.append(&mut page.silent_members);
        let mut limit_reached = None;
        for row in page.result.as_array().into_iter().flatten() {
            let count = counts.entry(domain_of(row)).or_insert(0_u64);
            *count += 1;
            if *count <= limit {
                rows.push(row.clone());
            }
            limit_reached = (*count >= limit).then(|| domain_of(row));
        }
        // `limit_reached` is `Some(None)` if the whole list is full, and `Some(Some(domain))` if only that host is.
        page = match (page.next, limit_reached) {
            (None, _) | (_, Some(None)) => break,
            (Some(next), None) => connection.get(&next).await?,
            (Some(_), Some(Some(domain))) => {
                // This sorts after every name, and so skips the rest of the host.
                arguments.insert("after".to_owned(), format!("{}@{domain}", char::MAX).into());
                connection.call(endpoint, &arguments).await?
            }
        };
    }
    silent.sort();
    silent.dedup();
    Ok((rows.into(), silent))
}

/// Passes the events of a streaming operation to `on_reply`. Reopens the stream whenever it reaches the API's time limit.
async fn follow(
    connection: &Connection,
    endpoint: &Endpoint,
    arguments: &Arguments,
    on_reply: &mut dyn FnMut(Reply),
) -> Result<Value, Failure> {
    let mut arguments = arguments.clone();
    let longest = endpoint.input["properties"]["seconds"]["maximum"].clone();
    arguments.insert("seconds".to_owned(), longest);
    let mut lines = connection.stream(endpoint, &arguments).await?;
    loop {
        match lines.next().await? {
            Line::Alive => {}
            Line::Event { event } => on_reply(Reply::Event { event }),
            Line::Timeout => lines = connection.stream(endpoint, &arguments).await?,
            Line::Done => return Ok(Value::Null),
            Line::Failed { problem } => return Err(problem.into()),
        }
    }
}
