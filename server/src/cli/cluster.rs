//! `eider cluster`: several servers that serve as one.

use std::path::PathBuf;

use clap::Subcommand;
use raft_store::ids::ClusterId;
use raft_store::random::SystemRandom;
use raft_store::transport::JoinSecret;

use super::backup::stopped;
use super::request::{ask, own_data_directory};
use super::{Global, output};
use crate::admin::protocol::{
    ClusterMember, ClusterStatus, Failure, FailureKind, NameHome, Request, Talker,
};
use crate::cluster::member::recovery::{self, Recovered};
use crate::config::Config;
use crate::lifecycle::{DataDirectory, patiently};

/// The cluster
#[derive(Debug, Subcommand)]
pub enum Cluster {
    /// Shows who serves the accounts, who leads, and how every member is
    Status,
    /// Prints a new join secret for the configuration of all machines
    Secret,
    /// Gives accounts, clients and leadership to other members, and stops this one
    Drain,
    /// Takes a member out for ever: its disk can join again as a new member
    Remove {
        /// Its id, as `eider cluster status` shows it; without one, this member
        member: Option<String>,
    },
    /// Shows which member is the home of accounts, rooms or other servers
    Home {
        /// Their addresses
        #[arg(required = true)]
        names: Vec<String>,
    },
    /// Shows the accounts, rooms and other servers that have sent and got most between members in the last minutes. What
    /// is said in a room counts once, however many hear it
    Busiest,
    /// Has one member be the home of a busy account, room or other server, and of the few names that share its slot
    Pin {
        /// Its address
        name: String,
        /// The member's id, as `eider cluster status` shows it
        member: String,
    },
    /// Lets a pinned name go to whichever member should have it
    Unpin {
        /// Its address
        name: String,
    },
    /// Saves what the members agree on into a file; messages are in `eider backup`
    Save,
    /// Makes a new cluster when most members are lost for good: of this machine's member, whose server must not run; or,
    /// when all disks are lost, of nothing, on a new machine whose server waits. Accounts and messages stay as they are
    Recover {
        /// The cluster to which the database belongs, where that is not this member's own
        #[arg(long, value_name = "CLUSTER", value_parser = cluster)]
        replaces: Option<ClusterId>,
    },
    /// Makes a new cluster of what `eider cluster save` wrote, as `recover` does of a member
    Restore {
        /// The file
        file: PathBuf,
        /// The cluster to which the database belongs
        #[arg(long, value_name = "CLUSTER", value_parser = cluster)]
        replaces: Option<ClusterId>,
    },
}

/// Reads a cluster's UUID.
fn cluster(text: &str) -> Result<ClusterId, String> {
    let digits = text.replace('-', "");
    let number = u128::from_str_radix(&digits, 16);
    let number = number.ok().filter(|_| digits.len() == 32);
    let wrong = "a cluster is 32 hexadecimal digits, as `eider cluster status` shows them";
    number
        .map(|number| ClusterId(number.to_be_bytes()))
        .ok_or_else(|| wrong.to_owned())
}

/// Runs the subcommand.
///
/// # Errors
/// Why it was not done.
pub async fn run(global: &Global, command: Cluster) -> Result<(), Failure> {
    match command {
        Cluster::Status => {
            let status: ClusterStatus = ask(global, Request::Cluster { seen_here: false }).await?;
            match global.json {
                true => output::json(&status),
                false => show(&status),
            }
        }
        Cluster::Secret => output::line(JoinSecret::mint(&SystemRandom).text()),
        Cluster::Drain => {
            ask::<()>(global, Request::ClusterDrain).await?;
            output::line("this member gives everything away and stops");
        }
        Cluster::Remove { member } => {
            let done = match member {
                Some(_) => "removed",
                None => "this member gives everything away, stops, and is removed",
            };
            ask::<()>(global, Request::ClusterRemove { member }).await?;
            output::line(done);
        }
        Cluster::Home { names } => show_homes(
            global,
            &ask::<Vec<_>>(global, Request::ClusterHomes { names }).await?,
        ),
        Cluster::Busiest => {
            show_talkers(
                global,
                &ask::<Vec<_>>(global, Request::ClusterBusiest).await?,
            );
        }
        Cluster::Pin { name, member } => pin(global, name, Some(member)).await?,
        Cluster::Unpin { name } => pin(global, name, None).await?,
        Cluster::Save => {
            let file: PathBuf = ask(global, Request::ClusterSave).await?;
            output::line(file.display());
        }
        Cluster::Recover { replaces } => recover(global, replaces).await?,
        Cluster::Restore { file, replaces } => {
            if !file.is_file() {
                let what = format!("{}: no such file", file.display());
                return Err(Failure::new(FailureKind::NotFound, what));
            }
            let (config, _directory) = alone_here(global).await?;
            let restored = patiently(recovery::restore(&config, &file, replaces)).await?;
            tell(global, &config, &restored);
        }
    }
    Ok(())
}

async fn pin(global: &Global, name: String, member: Option<String>) -> Result<(), Failure> {
    let program = global.program();
    let done = format!("{name} goes where it should be; see: {program} cluster home {name}");
    ask::<()>(global, Request::ClusterPin { name, member }).await?;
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
    let member = home.member.as_deref().unwrap_or("nobody");
    vec![home.name.clone(), home.slot.to_string(), member.to_owned()]
}

fn show_talkers(global: &Global, talkers: &[Talker]) {
    if global.json {
        return output::json(&talkers);
    }
    let row = |one: &Talker| [home_row(&one.home), vec![format!("{:.1}", one.per_second)]].concat();
    let rows: Vec<_> = talkers.iter().map(row).collect();
    let heads = ["name", "slot", "home", "stanzas a second"];
    output::table(&heads, &rows, "nothing has gone between members lately");
}

/// A server that waits for a lost cluster begins the new one itself.
async fn recover(global: &Global, replaces: Option<ClusterId>) -> Result<(), Failure> {
    of_a_cluster(&global.load_without_secrets()?)?;
    let asked = Request::ClusterRecover {
        replaces: replaces.map(|cluster| cluster.to_string()),
    };
    let cluster: String = match ask(global, asked).await {
        Err(failure) if failure.kind == FailureKind::NotRunning => {
            let (config, _directory) = alone_here(global).await?;
            let recovered = patiently(recovery::recover(&config, replaces)).await?;
            tell(global, &config, &recovered);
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
        "cluster {cluster} begins here, and other machines that wait join it by themselves; see: {} cluster status",
        global.program()
    ));
    Ok(())
}

fn of_a_cluster(config: &Config) -> Result<(), Failure> {
    if config.cluster.is_on() {
        return Ok(());
    }
    let what = "the configuration makes this server no member of a cluster";
    Err(Failure::new(FailureKind::Configuration, what)
        .hint("set cluster.join_secret_file, as on the other machines"))
}

/// Holds the data directory, so that no server starts on it meanwhile.
async fn alone_here(global: &Global) -> Result<(Config, DataDirectory), Failure> {
    let config = global.load()?;
    of_a_cluster(&config)?;
    stopped(&config, "a new cluster").await?;
    let directory = own_data_directory(&config.data_directory).await?;
    Ok((config, directory))
}

/// Says what is to be done next, here and on the other machines.
fn tell(global: &Global, config: &Config, recovered: &Recovered) {
    if global.json {
        return output::json(recovered);
    }
    output::line(format_args!(
        "cluster {} is made: this machine is its only member",
        recovered.cluster
    ));
    if recovered.uncertain > 0 {
        output::line(format_args!(
            "changes at the end of its log that may never have been acknowledged, and hold now: {}",
            recovered.uncertain
        ));
    }
    if let Some(before) = &recovered.before {
        output::line(format_args!("what was here is in {}", before.display()));
    }
    let (program, directory) = (global.program(), config.data_directory.join("cluster"));
    let directory = directory.display();
    output::line(format_args!(
        "Next, here: {program} serve (with systemd: systemctl start eider)\n\
         Then on each other machine, with eider stopped: mv {directory} {directory}-before; started again, it joins"
    ));
}

/// The leader's next step concerns only the membership, so its "nothing to do" would mislead beside a gap.
fn show_next(status: &ClusterStatus) {
    let gaps = status.gaps();
    for (one, other) in &gaps {
        output::line(format_args!(
            "gap         {} ({}) and {} ({}) cannot reach each other; check the firewall and the routes",
            one.member, one.address, other.member, other.address
        ));
    }
    if let Some(next) = status.next.as_ref().filter(|_| gaps.is_empty()) {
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
        found.map_or("nobody".to_owned(), |one| {
            format!("{} ({})", one.member, one.address)
        })
    };
    output::line(format_args!("cluster     {}", status.cluster));
    output::line(format_args!("accounts    {}", name(&status.home)));
    output::line(format_args!("leads       {}", name(&status.leader)));
    match status.deaths_borne {
        0 => output::line("may end     none: nobody would serve the accounts any more"),
        borne => output::line(format_args!("may end     {borne} more at once")),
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
        let up = match member.up {
            true if degraded(member).is_some() => "degraded",
            true => "up",
            false => "down",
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
