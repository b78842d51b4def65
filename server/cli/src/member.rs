//! The option `--member`, which runs a command on another member of the cluster.

use clap::Args;
use eider_admin::operations::server::ServerStatus;
use eider_admin::protocol::{Failure, FailureKind};

use crate::Global;
use crate::request::ask;

/// The member that runs a command.
#[derive(Debug, Clone, Args)]
pub struct OnMember {
    /// Run the command on this cluster member; `eider cluster status` shows the IDs
    #[arg(long, value_name = "ID")]
    member: Option<String>,
}

impl OnMember {
    /// The id given with `--member`. Fails if the server is not a cluster member.
    pub(crate) async fn id(self, global: &Global) -> Result<Option<String>, Failure> {
        if self.member.is_some()
            && let Ok(status) = ask(global, ServerStatus { member: None }).await
            && status.member.is_none()
        {
            let what = "this server is not a cluster member";
            return Err(Failure::new(FailureKind::Failed, what).hint("eider cluster status"));
        }
        Ok(self.member)
    }
}
