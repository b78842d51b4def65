//! `eider cluster drain`: stops a member gracefully, and can wait until it has exited.

use std::time::Duration;

use clap::Args;
use eider_admin::operations::cluster::{ClusterDrain, ClusterShow};
use eider_admin::operations::server::ServerStatus;
use eider_admin::protocol::{ClusterMember, Failure, FailureKind};
use eider_base::lifecycle::{DataDirectory, Readiness};
use tokio::time::sleep;

use crate::member::OnMember;
use crate::request::ask;
use crate::{Global, output};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The failures of a request to a member that is doing its last writes, and answers no more commands.
const IN_LAST_WRITES: [FailureKind; 2] = [FailureKind::Database, FailureKind::OutcomeUnknown];

/// The arguments of `eider cluster drain`.
#[derive(Debug, Args)]
pub struct Drain {
    #[command(flatten)]
    member: OnMember,
    /// Return only when the member has stopped, which takes at most 10 seconds longer than shutdown.grace_seconds
    #[arg(long)]
    wait: bool,
}

pub async fn run(global: &Global, arguments: Drain) -> Result<(), Failure> {
    let member = arguments.member.id(global).await?;
    let who = member
        .as_ref()
        .map_or("this member".to_owned(), |id| format!("member {id}"));
    if !arguments.wait {
        ask(global, ClusterDrain { member }).await?;
        output::line(format_args!(
            "{who} is handing its work over to the others, and will then stop"
        ));
        return Ok(());
    }

    // Name the member, because a load balancer can send each request to another one.
    let answering = ask(global, ClusterShow { seen_here: true }).await?.member;
    let id = member.map_or(answering.clone(), |id| id.to_ascii_lowercase());
    let member = Some(id.clone());
    if id == answering && !global.remote.is_set() {
        let directory = global.load_without_secrets()?.data_directory;
        ask(global, ClusterDrain { member }).await?;
        DataDirectory::until_released(&directory).map_err(|error| {
            let what = format!("cannot wait for the member, which is stopping: {error}");
            Failure::new(FailureKind::Failed, what).hint("eider status")
        })?;
    } else {
        ask(global, ClusterDrain { member }).await?;
        while !has_stopped(global, &id, id == answering).await? {
            sleep(POLL_INTERVAL).await;
        }
    }
    output::line(format_args!("{who} has stopped"));
    Ok(())
}

/// Whether the member's process has exited. Its service manager may have started another one since.
async fn has_stopped(global: &Global, id: &str, was_answering: bool) -> Result<bool, Failure> {
    let cluster = match ask(global, ClusterShow { seen_here: true }).await {
        Ok(cluster) => cluster,
        Err(failure) if was_answering && failure.kind == FailureKind::NotRunning => {
            return Ok(true);
        }
        Err(failure) if was_answering && IN_LAST_WRITES.contains(&failure.kind) => {
            return Ok(false);
        }
        Err(failure) => return Err(failure),
    };
    let is_up = |member: &ClusterMember| member.member == id && member.up;
    if !cluster.members.iter().any(is_up) {
        return Ok(true);
    }

    let member = Some(id.to_owned());
    let status = ask(global, ServerStatus { member }).await;
    Ok(status.is_ok_and(|status| status.state != Readiness::Draining.as_str()))
}
