//! Operations on the cluster and its members.

pub(crate) mod status;

use eider_config::Config;
use eider_core::peers::messages;
use serde_json::{Value, json};

use super::{Context, Declaration, Entry, Operation, Placement};
use crate::commands::StatusFrom;
use crate::commands::{ClusterCommands, not_a_member, running};
use crate::protocol::{ClusterStatus, Failure, HostTraffic, NameHome, Talker};

/// How many hosts `cluster-traffic` lists.
const BUSIEST_HOSTS: usize = 100;

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<ClusterShow>(),
    Entry::of::<ClusterRemove>(),
    Entry::of::<ClusterPin>(),
    Entry::of::<ClusterHomes>(),
    Entry::of::<ClusterBusiest>(),
    Entry::of::<ClusterTraffic>(),
    Entry::of::<ClusterDrain>(),
    Entry::of::<ClusterSave>(),
    Entry::of::<ClusterRecover>(),
];

inputs! {
    /// Shows the cluster and its members.
    pub struct ClusterShow {
        /// Reports only what this member knows, without querying the leader.
        #[serde(default)]
        pub seen_here: bool,
    }

    /// Removes a member permanently.
    pub struct ClusterRemove {
        /// Its id; by default, the member that receives the request.
        pub member: Option<String>,
    }

    /// Pins a name to a member, or unpins it.
    pub struct ClusterPin {
        /// The bare JID of an account or a room, a remote domain, or a host with `keep_together`.
        pub name: String,
        /// The member's id; without it, the name is unpinned.
        pub member: Option<String>,
    }

    /// Shows the homes of some names.
    pub struct ClusterHomes {
        /// Bare JIDs.
        pub names: Vec<String>,
    }

    /// Lists the names that cause the most traffic between members.
    pub struct ClusterBusiest {}

    /// Lists the 100 hosts that cause the most traffic between members.
    pub struct ClusterTraffic {}

    /// Hands a member's work over to the others, and stops it.
    pub struct ClusterDrain {
        /// The id of the cluster member; by default, the one that receives the request.
        pub member: Option<String>,
    }

    /// Saves the cluster's state to a file in the data directory, and returns its path.
    pub struct ClusterSave {}

    /// Creates a cluster in place of a lost one, and returns its UUID.
    pub struct ClusterRecover {
        /// Proceeds only if the lost cluster has this UUID.
        pub replaces: Option<String>,
    }
}

impl Operation for ClusterShow {
    type Output = ClusterStatus;
    const DECLARATION: Declaration = Declaration::reads("cluster", "cluster-status")
        .tagged("cluster")
        .ad_hoc();

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let from = if self.seen_here {
            StatusFrom::ThisMember
        } else {
            StatusFrom::Leader
        };
        cluster(context)?.status(from).await
    }
}

impl Operation for ClusterRemove {
    type Output = ();
    const DECLARATION: Declaration = Declaration::changes("cluster", "cluster-remove")
        .title("Remove member")
        .success("The member was removed.")
        .warning("The member can never join again with its present data.");

    fn audit(&self) -> Value {
        json!({ "member": self.member })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        cluster(context)?.remove(self.member.as_deref()).await
    }
}

impl Operation for ClusterPin {
    type Output = ();
    const DECLARATION: Declaration = Declaration::changes("cluster", "cluster-pin")
        .title("Pin to a member")
        .success("The pin was changed.");

    fn audit(&self) -> Value {
        json!({ "name": self.name, "member": self.member })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        cluster(context)?
            .pin(&self.name, self.member.as_deref())
            .await
    }
}

impl Operation for ClusterHomes {
    type Output = Vec<NameHome>;
    const DECLARATION: Declaration = Declaration::reads("cluster", "cluster-homes");

    fn audit(&self) -> Value {
        json!({ "names": self.names })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        cluster(context)?.homes(&self.names)
    }
}

impl Operation for ClusterBusiest {
    type Output = Vec<Talker>;
    const DECLARATION: Declaration = Declaration::reads("cluster", "cluster-busiest");

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (cluster, peers) = (cluster(context)?, &context.live()?.accounts.sessions.peers);
        // Each other member reports its busiest addresses with their messages per second. `busiest` adds this member's own.
        let outcomes = peers.ask_all_by_run(&messages::Talkers {}).await;
        cluster.busiest(context.answers(outcomes).await.concat())
    }
}

impl Operation for ClusterTraffic {
    type Output = Vec<HostTraffic>;
    const DECLARATION: Declaration = Declaration::reads("cluster", "cluster-traffic");

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        cluster(context)?;
        let peers = &context.live()?.accounts.sessions.peers;
        let outcomes = peers.ask_all_by_run(&messages::HostTraffic {}).await;
        let mut sums = peers.host_traffic();
        for (host, rates) in context.answers(outcomes).await.into_iter().flatten() {
            sums.entry(host).or_default().merge(rates);
        }
        let config = context.commands.config.get();
        let all = sums.into_iter().map(|(host, rates)| HostTraffic {
            keep_together: config.keeps_together(&host),
            host,
            per_second: rates.stanzas,
            internal_per_second: rates.internal,
            bytes_per_second: rates.bytes,
        });
        let mut all: Vec<_> = all.collect();
        all.sort_by(|a, b| b.per_second.total_cmp(&a.per_second));
        all.truncate(BUSIEST_HOSTS);
        Ok(all)
    }
}

impl Operation for ClusterDrain {
    type Output = ();
    const DECLARATION: Declaration = Declaration::changes("cluster", "cluster-drain")
        .on(Placement::Member)
        .title("Drain member")
        .success("The member is handing over its work, and then stops.")
        .warning("The member stops, and the console cannot start it again.");

    fn place(&self, _: &Config) -> Option<&str> {
        self.member.as_deref()
    }

    fn audit(&self) -> Value {
        json!({ "member": self.member })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        cluster(context)?;
        context.live()?.lifecycle.stop();
        Ok(())
    }
}

impl Operation for ClusterSave {
    type Output = String;
    const DECLARATION: Declaration =
        Declaration::changes("cluster", "cluster-save").control_socket_only();

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        Ok(cluster(context)?.save().await?.display().to_string())
    }
}

impl Operation for ClusterRecover {
    type Output = String;
    const DECLARATION: Declaration =
        Declaration::changes("cluster", "cluster-recover").control_socket_only();

    fn audit(&self) -> Value {
        json!({ "replaces": self.replaces })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        // A member that is waiting for a lost cluster handles this request in `Answers::run`. If the request gets here, the member
        // is part of a running cluster, so it is refused.
        cluster(context)?;
        Err(running("creating a new cluster"))
    }
}

/// Fails unless this server is a running cluster member. Some operations call it only for that check.
fn cluster(context: &Context) -> Result<&dyn ClusterCommands, Failure> {
    let cluster = context.live()?.cluster.as_ref().ok_or_else(not_a_member)?;
    Ok(&**cluster)
}
