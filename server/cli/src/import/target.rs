//! The server that receives an import: a running one, or the database of a stopped one.

use std::path::PathBuf;

use eider_admin::commands::not_running;
use eider_admin::hosts::HostState;
use eider_admin::operations::hosts::HostShow;
use eider_admin::operations::{Needs, Operation, Request};
use eider_admin::protocol::{Failure, FailureKind, parse_reply};
use eider_config::{Config, Host};
use serde_json::Value;

use crate::Global;
use crate::backup::require_stopped;
use crate::request::{Offline, ask_running};

/// Where the import's requests go. It is chosen once, so that an import never locks the database while the server restarts.
pub enum Target {
    /// A running server, with the path of its control socket.
    Running(PathBuf),
    Stopped(Offline),
    /// There is no database yet, and a dry run does not create one.
    New,
}

impl Target {
    pub async fn open(global: &Global, config: &Config, dry_run: bool) -> Result<Target, Failure> {
        if require_stopped(config, "importing").await.is_err() {
            return Ok(Target::Running(config.control_socket()));
        }
        let needs = if dry_run {
            Needs::Database
        } else {
            Needs::NewOrExistingDatabase
        };
        match Offline::open(global, needs, !dry_run).await {
            Err(failure) if dry_run && failure.kind == FailureKind::NotFound => Ok(Target::New),
            opened => opened.map(Target::Stopped),
        }
    }

    pub async fn close(self) {
        if let Target::Stopped(offline) = self {
            offline.close().await;
        }
    }

    pub async fn ask<O: Operation>(&self, operation: O) -> Result<O::Output, Failure> {
        parse_reply(self.send(Request::new(operation)).await?)
    }

    async fn send(&self, request: Request) -> Result<Value, Failure> {
        let mut ignore = |_| {};
        match self {
            Target::Running(socket) => ask_running(socket, &request, &mut ignore)
                .await?
                .ok_or_else(not_running),
            Target::Stopped(offline) => offline.ask(request, &mut ignore).await,
            Target::New => Err(Failure::new(
                FailureKind::NotFound,
                "there is no database yet",
            )),
        }
    }

    /// Looks up a served host. If the host is defined in the database, the result has only the options that an import needs.
    pub async fn host(&self, config: &Config, name: &str) -> Result<Option<Host>, Failure> {
        if let Some(host) = config.host(name) {
            return Ok(Some(host.clone()));
        }
        let show = HostShow {
            host: name.to_owned(),
            check: false,
            no_usage: true,
        };
        let details = match self.ask(show).await {
            Ok(details) if details.info.state == HostState::Served => details,
            Err(failure) if !matches!(failure.kind, FailureKind::NotFound | FailureKind::Usage) => {
                return Err(failure);
            }
            _ => return Ok(None),
        };
        let mut host = Host::named(name);
        if let Some(label) = details.options.get("rooms.label").and_then(Value::as_str) {
            label.clone_into(&mut host.rooms.label);
        }
        let days = details
            .options
            .get("archive_retention_days")
            .and_then(Value::as_u64);
        host.archive_retention_days = days.and_then(|days| u32::try_from(days).ok());
        let allowlist = details.options.get("allowlist").and_then(Value::as_array);
        let entries = allowlist.into_iter().flatten().filter_map(Value::as_str);
        host.allowlist = entries.map(str::to_owned).collect();
        Ok(Some(host))
    }
}
