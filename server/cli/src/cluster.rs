//! `eider cluster`: shows the state of a cluster, manages its members and pins, and recovers it after members are lost.

mod drain;

use std::path::PathBuf;

use clap::Subcommand;
use eider_admin::cluster_recovery;
use eider_admin::cluster_recovery::Recovered;
use eider_admin::operations::cluster::{
    ClusterBusiest, ClusterHomes, ClusterPin, ClusterRecover, ClusterRemove, ClusterSave,
    ClusterShow, ClusterTraffic,
};
use eider_admin::protocol::{
    ClusterMember, ClusterStatus, Failure, FailureKind, HostTraffic, NameHome, Talker,
};
use eider_base::lifecycle::{DataDirectory, with_extended_timeout};
use eider_config::Config;
use raft_store::ids::ClusterId;
use raft_store::random::SystemRandom;
use raft_store::transport::JoinSecret;

use crate::backup::require_stopped;
use crate::request::{ask, lock_data_directory};
use crate::{Global, output};

/// Inspect, manage and recover a cluster
#[derive(Debug, Subcommand)]
pub enum Cluster {
    /// Show the members with their state and slots, the leader, and how many failures the cluster tolerates
    Status,
    /// Generate a join secret; all members must be configured with the same one
    Secret,
    /// Hand a member's slots, clients and leadership over to the others, then stop it
    Drain(drain::Drain),
    /// Remove a member permanently
    ///
    /// If its server is started again, it joins as a new member.
    Remove {
        /// The member's ID from `eider cluster status`; by default, this member
        member: Option<String>,
    },
    /// Show which member is the home of an account, a room, a pubsub node or a remote domain
    Home {
        /// The JIDs of accounts or rooms, nodes as SERVICE/NODE, remote domains, or hosts with keep_together
        #[arg(required = true)]
        names: Vec<String>,
    },
    /// List the accounts, rooms and remote domains that cause the most traffic between members
    ///
    /// The rates cover the last one to two minutes. A room message counts once, regardless of the number of occupants.
    Busiest,
    /// List the hosts that cause the most traffic between members
    ///
    /// The rates cover the last one to two minutes. A host with keep_together saves the share that stays within the host.
    Traffic,
    /// Make a member the home of an account, a room, a pubsub node or a remote domain
    ///
    /// The whole slot moves, including the other names in it. A host with keep_together moves as a whole.
    Pin {
        /// The JID of an account or a room, a node as SERVICE/NODE, a remote domain, or a host with keep_together
        name: String,
        /// The member's ID from `eider cluster status`
        member: String,
    },
    /// Remove a pin, so that the cluster chooses the home again
    Unpin {
        /// The pinned JID or domain
        name: String,
    },
    /// Save the cluster's own state to a file in the data directory, and print its path
    ///
    /// The file includes pins and ACME certificates. For accounts and messages, use `eider backup`.
    Save,
    /// Create a new cluster after the majority of members is lost permanently
    ///
    /// If a member survived, stop its server and run this command on its machine. If all disks are lost, start the server on a
    /// new machine, and run this command there while the server waits for the old cluster. Accounts and messages are not changed.
    Recover {
        /// The ID of the cluster that the database belongs to; needed if that is not this member's own cluster
        #[arg(long, value_name = "CLUSTER", value_parser = cluster)]
        replaces: Option<ClusterId>,
    },
    /// Create a new cluster from saved state; the server must be stopped
    Restore {
        /// The file that `eider cluster save` wrote
        file: PathBuf,
        /// The ID of the cluster that the database belongs to
        #[arg(long, value_name = "CLUSTER", value_parser = cluster)]
        replaces: Option<ClusterId>,
    },
}

fn cluster(text: &str) -> Result<ClusterId, String> {
    let digits = text.replace('-', "");
    let number = u128::from_str_radix(&digits, 16);
    let number = number.ok().filter(|_| digits.len() == 32);
    let wrong =
        "expected a cluster ID of 32 hexadecimal digits, as shown by `eider cluster status`";
    number
        .map(|number| ClusterId(number.to_be_bytes()))
        .ok_or_else(|| wrong.to_owned())
}

pub async fn run(global: &Global, command: Cluster) -> Result<(), Failure> {
    match command {
        Cluster::Status => {
            let status: ClusterStatus = ask(global, ClusterShow { seen_here: false }).await?;
            if global.json {
                output::json(&status);
            } else {
                show(&status);
            }
        }
        Cluster::Secret => output::line(JoinSecret::mint(&SystemRandom).text()),
        Cluster::Drain(arguments) => drain::run(global, arguments).await?,
        Cluster::Remove { member } => {
            let done = match member {
                Some(_) => "member removed",
                None => "this member is handing its work over, and will then stop and be removed",
            };
            ask(global, ClusterRemove { member }).await?;
            output::line(done);
        }
        Cluster::Home { names } => show_homes(global, &ask(global, ClusterHomes { names }).await?),
        Cluster::Busiest => {
            show_talkers(global, &ask(global, ClusterBusiest {}).await?);
        }
        Cluster::Traffic => show_traffic(global, &ask(global, ClusterTraffic {}).await?),
        Cluster::Pin { name, member } => pin(global, name, Some(member)).await?,
        Cluster::Unpin { name } => pin(global, name, None).await?,
        Cluster::Save => {
            output::line(ask(global, ClusterSave {}).await?);
        }
        Cluster::Recover { replaces } => recover(global, replaces).await?,
        Cluster::Restore { file, replaces } => {
            if !file.is_file() {
                let what = format!("{}: no such file", file.display());
                return Err(Failure::new(FailureKind::NotFound, what));
            }
            let (config, _directory) = lock_stopped_member(global).await?;
            let restored =
                with_extended_timeout(cluster_recovery::restore(&config, &file, replaces)).await?;
            print_next_steps(global, &config, &restored);
        }
    }
    Ok(())
}

async fn pin(global: &Global, name: String, member: Option<String>) -> Result<(), Failure> {
    let program = global.program();
    let state = if member.is_some() {
        "pinned"
    } else {
        "unpinned"
    };
    let done = format!("{name} is {state}; to see its home, run: {program} cluster home {name}");
    ask(global, ClusterPin { name, member }).await?;
    output::line(done);
    Ok(())
}

fn show_homes(global: &Global, homes: &[NameHome]) {
    if global.json {
        return output::json(&homes);
    }
    let rows: Vec<_> = homes.iter().map(home_row).collect();
    output::table(&["name", "slot", "home"], &rows, "no names");
}

fn home_row(home: &NameHome) -> Vec<String> {
    let member = home.member.as_deref().unwrap_or("none");
    vec![home.name.clone(), home.slot.to_string(), member.to_owned()]
}

fn show_talkers(global: &Global, talkers: &[Talker]) {
    if global.json {
        return output::json(&talkers);
    }
    let row = |one: &Talker| [home_row(&one.home), vec![format!("{:.1}", one.per_second)]].concat();
    let rows: Vec<_> = talkers.iter().map(row).collect();
    let heading = ["name", "slot", "home", "stanzas per second"];
    output::table(&heading, &rows, "no recent traffic between members");
}

fn show_traffic(global: &Global, hosts: &[HostTraffic]) {
    if global.json {
        return output::json(&hosts);
    }
    let row = |one: &HostTraffic| {
        let placement = if one.keep_together {
            "one member"
        } else {
            "spread"
        };
        vec![
            one.host.clone(),
            placement.to_owned(),
            format!("{:.1}", one.per_second),
            format!("{:.0}", one.bytes_per_second),
            format!("{:.0}%", 100.0 * one.internal_per_second / one.per_second),
        ]
    };
    let rows: Vec<_> = hosts.iter().map(row).collect();
    let heading = [
        "host",
        "placement",
        "stanzas per second",
        "bytes per second",
        "within the host",
    ];
    output::table(&heading, &rows, "no recent traffic between members");
}

/// Creates a new cluster. If the server is running and waiting for its lost cluster, it does the work. Otherwise, this process
/// does.
async fn recover(global: &Global, replaces: Option<ClusterId>) -> Result<(), Failure> {
    require_cluster(&global.load_without_secrets()?)?;
    let request = ClusterRecover {
        replaces: replaces.map(|cluster| cluster.to_string()),
    };
    let cluster: String = match ask(global, request).await {
        Err(failure) if failure.kind == FailureKind::NotRunning => {
            let (config, _directory) = lock_stopped_member(global).await?;
            let recovered =
                with_extended_timeout(cluster_recovery::recover(&config, replaces)).await?;
            print_next_steps(global, &config, &recovered);
            return Ok(());
        }
        answered => answered?,
    };
    if global.json {
        let (uncertain, before) = (0, None);
        output::json(&Recovered {
            cluster,
            uncertain,
            before,
        });
        return Ok(());
    }
    output::line(format_args!(
        "created cluster {cluster}; other waiting machines join it automatically. To watch them, run: {} cluster status",
        global.program()
    ));
    Ok(())
}

fn require_cluster(config: &Config) -> Result<(), Failure> {
    if config.cluster.is_on() {
        return Ok(());
    }
    let what = "this server is not configured as a cluster member";
    Err(Failure::new(FailureKind::Configuration, what)
        .hint("set cluster.join_secret_file to the same secret as on the other machines"))
}

/// Checks that the server is a stopped cluster member, and locks its data directory so that it cannot start.
async fn lock_stopped_member(global: &Global) -> Result<(Config, DataDirectory), Failure> {
    let config = global.load()?;
    require_cluster(&config)?;
    require_stopped(&config, "creating a new cluster").await?;
    let directory = lock_data_directory(&config.data_directory).await?;
    Ok((config, directory))
}

fn print_next_steps(global: &Global, config: &Config, recovered: &Recovered) {
    if global.json {
        return output::json(recovered);
    }
    output::line(format_args!(
        "created cluster {} with this machine as its only member",
        recovered.cluster
    ));
    if recovered.uncertain > 0 {
        output::line(format_args!(
            "changes to the cluster's state that may never have been acknowledged, and are now in effect: {}",
            recovered.uncertain
        ));
    }
    if let Some(before) = &recovered.before {
        output::line(format_args!(
            "the old state was moved to {}",
            before.display()
        ));
    }
    let (program, directory) = (global.program(), config.data_directory.join("cluster"));
    let directory = directory.display();
    output::line(format_args!(
        "Next, start the server on this machine: {program} serve (with systemd: systemctl start eider)\n\
         Then, on each other machine, stop the server and run: mv {directory} {directory}-before\n\
         When you start it again, it joins the new cluster."
    ));
}

/// Prints the pairs of members that cannot reach each other or, if there are none, the leader's next step. That step only
/// concerns membership, so it could say "nothing to do" despite a broken link.
fn show_next(status: &ClusterStatus) {
    let broken_links = status.broken_links();
    for (one, other) in &broken_links {
        output::line(format_args!(
            "gap         {} ({}) and {} ({}) cannot reach each other; check the firewall and the routes",
            one.member, one.address, other.member, other.address
        ));
    }
    if let Some(next) = status.next.as_ref().filter(|_| broken_links.is_empty()) {
        output::line(format_args!("next        {next}"));
    }
}

/// Why a running member is not ready.
fn degraded(member: &ClusterMember) -> Option<&str> {
    member
        .about
        .as_ref()
        .filter(|_| member.up)?
        .degraded
        .as_deref()
}

fn show(status: &ClusterStatus) {
    let name = |member: &Option<String>| {
        let found = status
            .members
            .iter()
            .find(|one| Some(&one.member) == member.as_ref());
        found.map_or("none".to_owned(), |one| {
            format!("{} ({})", one.member, one.address)
        })
    };
    output::line(format_args!("cluster     {}", status.cluster));
    output::line(format_args!("leader      {}", name(&status.leader)));
    output::line(format_args!("keeper      {}", name(&status.home)));
    match status.deaths_borne {
        0 => output::line("tolerates   no failure: losing one more voter would stop the cluster"),
        1 => output::line("tolerates   1 failure"),
        count => output::line(format_args!("tolerates   {count} failures")),
    }
    for member in &status.members {
        if let Some(reason) = degraded(member) {
            output::line(format_args!(
                "degraded    {} ({}): {reason}",
                member.member, member.address
            ));
        }
    }
    show_next(status);
    let row = |member: &ClusterMember| {
        let own = if member.member == status.member {
            " (this one)"
        } else {
            ""
        };
        let up = if !member.up {
            "down"
        } else if degraded(member).is_some() {
            "degraded"
        } else {
            "up"
        };
        vec![
            format!("{}{own}", member.member),
            member.address.clone(),
            member.zone.clone(),
            member.role.clone(),
            up.to_owned(),
            member
                .about
                .as_ref()
                .map(|about| about.version.clone())
                .unwrap_or_default(),
            member
                .behind
                .map(|behind| behind.to_string())
                .unwrap_or_default(),
            member.slots.to_string(),
            member.pinned.join(" "),
        ]
    };
    let rows: Vec<_> = status.members.iter().map(row).collect();
    let heading = [
        "member", "address", "zone", "role", "state", "version", "behind", "slots", "pinned",
    ];
    output::table(&heading, &rows, "no members");
}
