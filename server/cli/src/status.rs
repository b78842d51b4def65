//! `eider status` shows the state of the running server. `eider reload` makes it read its configuration and certificates again.

use clap::Args;
use eider_admin::operations::cluster::ClusterShow;
use eider_admin::operations::server::{Reload, ServerStatus};
use eider_admin::protocol::{Failure, FailureKind, Reloaded, Status};
use serde_json::json;

use crate::member::OnMember;
use crate::request::ask;
use crate::{Global, output};

/// Shows the status.
///
/// # Errors
/// If the server is not running.
pub async fn run(global: &Global, member: OnMember) -> Result<(), Failure> {
    let member = member.id(global).await?;
    let status: Status = ask(global, ServerStatus { member }).await?;
    if global.json {
        output::json(&status);
        return Ok(());
    }
    let state = match &status.reason {
        Some(reason) => format!("{}: {reason}", status.state),
        None => status.state.clone(),
    };
    output::line(format_args!("state       {state}"));
    if let Some(member) = &status.member {
        output::line(format_args!("member      {member}"));
    }
    output::line(format_args!(
        "version     {}, process {}",
        status.version, status.process_id
    ));
    output::line(format_args!(
        "uptime      {}",
        output::seconds(status.uptime_seconds)
    ));
    output::line(format_args!("hosts       {}", status.hosts.join(", ")));
    for listener in &status.listeners {
        output::line(format_args!("listener    {listener}"));
    }
    output::line(format_args!("database    {}", status.engine));
    if let Some(problem) = &status.replica_problem {
        output::line(format_args!("replica     not used: {problem}"));
    }
    output::line(format_args!(
        "data        {}",
        status.data_directory.display()
    ));
    output::line(format_args!("sessions    {}", status.sessions));
    output::line(format_args!(
        "memory      {}",
        output::bytes(status.resident_bytes)
    ));
    output::line(format_args!("log         {}", status.log_levels));
    Ok(())
}

/// The members that reload.
#[derive(Debug, Clone, Args)]
pub struct ReloadArguments {
    #[command(flatten)]
    member: OnMember,
    /// Reload every running cluster member, each from its own file
    #[arg(long, conflicts_with = "member")]
    all: bool,
}

/// Makes the server reload its configuration and certificates.
///
/// # Errors
/// If the server is not running, or the configuration is invalid, in which case the server keeps the old one.
/// `FailureKind::Findings` if there are other problems, for example with a certificate.
pub async fn reload(global: &Global, arguments: ReloadArguments) -> Result<(), Failure> {
    if arguments.all
        && ask(global, ServerStatus { member: None })
            .await?
            .member
            .is_some()
    {
        return reload_all(global).await;
    }
    let member = arguments.member.id(global).await?;
    let given = global.config.as_deref().filter(|_| member.is_none());
    let reloaded: Reloaded = ask(global, Reload { member }).await?;
    if let Some((given, read)) = given.zip(reloaded.file.as_deref())
        && std::fs::canonicalize(given).ok() != std::fs::canonicalize(read).ok()
    {
        output::warn(format_args!(
            "the server has read its own file {read}, not {}",
            given.display()
        ));
    }
    if global.json {
        output::json(&reloaded);
    } else {
        print_reloaded(&reloaded);
    }
    fail_on_findings(&reloaded)
}

/// Reloads the members one by one. A failure does not keep the others from reloading, and the first one sets the exit code.
async fn reload_all(global: &Global) -> Result<(), Failure> {
    let (mut first_kind, mut failed) = (None, Vec::new());
    for one in ask(global, ClusterShow { seen_here: true }).await?.members {
        let name = format!("member {} ({})", one.member, one.address);
        if !one.up {
            output::warn(format_args!(
                "{name} is down, and reads its file when it starts"
            ));
            continue;
        }
        let member = Some(one.member.clone());
        let outcome = ask(global, Reload { member }).await.and_then(|reloaded| {
            if global.json {
                let mut row = json!(reloaded);
                row["member"] = json!(one.member);
                output::json(&row);
            } else {
                output::line(format_args!("{name}:"));
                print_reloaded(&reloaded);
            }
            fail_on_findings(&reloaded)
        });
        if let Err(failure) = outcome {
            first_kind.get_or_insert(failure.kind);
            failed.push(format!("{name}: {}", failure.what));
        }
    }
    first_kind.map_or(Ok(()), |kind| Err(Failure::new(kind, failed.join("\n"))))
}

fn print_reloaded(reloaded: &Reloaded) {
    match reloaded.applied.as_slice() {
        [] => output::line("certificates reloaded; no options were applied"),
        keys => output::line(format_args!("changed: {}", keys.join(", "))),
    }
    if !reloaded.restart.is_empty() {
        output::line(format_args!(
            "takes effect after a restart: {}",
            reloaded.restart.join(", ")
        ));
    }
    if !reloaded.reread.is_empty() {
        let keys = reloaded.reread.join(", ");
        output::line(format_args!("new credentials that need no restart: {keys}"));
    }
    if let Some(waiting) = &reloaded.waiting {
        output::line(waiting);
    }
    reloaded.declared.iter().for_each(output::line);
    for finding in &reloaded.findings {
        output::line(format_args!("problem: {finding}"));
    }
}

/// Makes the command fail if the reload found problems. The server keeps running regardless.
fn fail_on_findings(reloaded: &Reloaded) -> Result<(), Failure> {
    match reloaded.findings.len() {
        0 => Ok(()),
        count => Err(Failure::new(
            FailureKind::Findings,
            format!("problems found during the reload: {count}"),
        )
        .hint("run `eider check` for details")),
    }
}
