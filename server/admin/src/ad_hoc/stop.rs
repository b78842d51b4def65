//! The ad-hoc commands that restart and shut down the whole service (XEP-0133 §4.30, §4.31).

use eider_xep::commands::Outcome;

use super::client::Submission;
use super::{ANNOUNCEMENT, DELAY};
use crate::operations::cluster::ClusterShow;
use crate::operations::notices::Announce;
use crate::operations::server::{STOP_DELAY_SECONDS_MAX, ServerStop};

impl Submission<'_> {
    /// Sends the announcement to all hosts, and has every running member stop after the delay.
    pub(super) async fn stop(&self, restart: bool) -> Result<Outcome, Outcome> {
        let delay = self.form.value(DELAY).filter(|text| !text.is_empty());
        let delay = delay.map_or(Ok(0), str::parse::<u32>).ok();
        let delay = delay.filter(|delay| *delay <= STOP_DELAY_SECONDS_MAX);
        let delay_seconds = delay.ok_or_else(|| {
            Outcome::Failed(format!(
                "the delay must be between 0 and {STOP_DELAY_SECONDS_MAX} seconds"
            ))
        })?;
        let members = self.running_members().await?;
        let text = self.text(ANNOUNCEMENT);
        if !text.trim().is_empty() {
            for host in &self.request.config.hosts {
                let (host, text) = (host.name.clone(), text.clone());
                self.client.call(Announce { host, text }).await?;
            }
        }
        let mut failed = Vec::new();
        for member in members {
            let stop = ServerStop {
                member: member.clone(),
                restart,
                delay_seconds,
            };
            if let Err(failure) = self.client.call(stop).await {
                let Some(id) = member else {
                    return Err(failure.into());
                };
                failed.push(format!("{id} ({failure})"));
            }
        }
        let verb = if restart { "restart" } else { "shut down" };
        Ok(if failed.is_empty() {
            Outcome::Done(format!("The service will {verb}."))
        } else {
            Outcome::Failed(format!(
                "all members will {verb} except {}",
                failed.join(", ")
            ))
        })
    }

    /// The ids of the members that are up. `None` stands for a single server.
    async fn running_members(&self) -> Result<Vec<Option<String>>, Outcome> {
        let peers = self.client.commands.accounts().sessions.peers.clone();
        if !peers.is_member() {
            return Ok(vec![None]);
        }
        let status = self.client.call(ClusterShow { seen_here: true }).await?;
        let mut members = status.members;
        members.retain(|one| one.up && one.role != "removed");
        // This member comes last, because it forwards the requests to the others.
        members.sort_by_key(|one| one.member == status.member);
        Ok(members.into_iter().map(|one| Some(one.member)).collect())
    }
}
