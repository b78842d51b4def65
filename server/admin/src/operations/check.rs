//! Runs the checks of `eider check` inside the server.

use std::sync::Arc;
use std::time::Duration;

use eider_config::{Config, Error};
use futures_util::future::LocalBoxFuture;
use serde_json::Value;
use tokio::runtime::Handle;
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::{Caller, Context, Declaration, Entry, Operation, Placement, Request};
use crate::check::run::{Options, Server, all};
use crate::check::{FindingInfo, configuration};
use crate::commands::Commands;
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<Check>(), Entry::of::<FullBacklogs>()];

/// The most full backlogs that one member reports.
const BACKLOGS_MAX: usize = 20;

/// The time for a check, including the wait for an earlier one.
const TIME_LIMIT: Duration = Duration::from_secs(60);

/// Held while a check runs, because it opens connections and uploads a file.
static RUNNING: Mutex<()> = Mutex::const_new(());

inputs! {
    /// Checks the configuration, ports, certificates, DNS, database and operating system. The most severe finding comes first.
    pub struct Check {
        /// The id of the cluster member; by default, the one that receives the request.
        pub member: Option<String>,
        /// Skips the checks that need DNS.
        #[serde(default)]
        pub no_dns: bool,
    }

    /// Lists accounts for which a member has refused a message, because their offline backlog is full.
    pub struct FullBacklogs {
        /// The id of the cluster member; by default, the one that receives the request.
        pub member: Option<String>,
    }
}

impl Operation for FullBacklogs {
    type Output = Vec<String>;
    const DECLARATION: Declaration = Declaration::reads("server", "full-backlogs")
        .on(Placement::Member)
        .control_socket_only();

    fn place(&self, _: &Config) -> Option<&str> {
        self.member.as_deref()
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let live = context.member(self.member.as_deref())?;
        let mut accounts = live.accounts.cache.full_backlogs(BACKLOGS_MAX);
        accounts.retain(|account| !context.config.is_bot(account));
        Ok(accounts)
    }
}

impl Server for Arc<Commands> {
    fn send(&self, request: Request) -> LocalBoxFuture<'_, Result<Value, Failure>> {
        self.call_json(Caller::MEMBER, request, Box::new(drop))
    }
}

impl Operation for Check {
    type Output = Vec<FindingInfo>;
    const DECLARATION: Declaration = Declaration::reads("server", "check").on(Placement::Member);
    audit!(member);

    fn place(&self, _: &Config) -> Option<&str> {
        self.member.as_deref()
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let live = context.member(self.member.as_deref())?;
        // Cancels the checks when the server stops or this function returns.
        let cancel = live.lifecycle.soft_stop().child_token();
        let _cancel_on_return = cancel.clone().drop_guard();
        let (commands, config) = (context.commands.clone(), context.config.clone());
        let (sources, no_dns) = (live.reloader.sources().clone(), self.no_dns);
        // Some checks read files or start a program, so they get a thread of their own.
        let checks = move || {
            let file = sources.file.as_deref();
            let options = Options {
                file,
                no_dns,
                dns_server: None,
            };
            let checking = cancel.run_until_cancelled(all(&commands, &config, &options));
            let mut findings = Handle::current().block_on(checking)?;
            if let Err(Error::Problems(problems)) = sources.load() {
                findings.extend(configuration::invalid(&problems));
            }
            Some(findings)
        };
        let in_turn = async move {
            let turn = RUNNING.lock().await;
            let work = move || {
                let _turn = turn;
                checks()
            };
            tokio::task::spawn_blocking(work).await.ok().flatten()
        };
        let outcome = tokio::select! {
            outcome = timeout(TIME_LIMIT, in_turn) => outcome,
            () = context.replies.closed() => Ok(None),
        };
        let what = match outcome {
            Ok(Some(findings)) => return Ok(FindingInfo::sorted(findings)),
            Ok(None) => "the check was interrupted".to_owned(),
            Err(_) => format!(
                "the check did not finish within {} seconds",
                TIME_LIMIT.as_secs()
            ),
        };
        let hint = "run `eider check` on the server's own machine, where it has no time limit";
        Err(Failure::new(FailureKind::Failed, what).hint(hint))
    }
}
