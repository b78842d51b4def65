//! Keeps an import from opening rooms to every federated server, if the old server may have kept remote users out.

use std::collections::HashSet;

use clap::ValueEnum;
use eider_admin::protocol::{Failure, FailureKind};
use eider_config::Host;
use eider_import::Owner;
use eider_import::staging::Staging;
use eider_s2s::rules;

use super::report::warn;
use super::{Job, absent};

/// Without `--json`, a message names at most this many rooms.
const NAMED_ROOMS_MAX: usize = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum OpenRooms {
    /// The old server federated with everybody, so anybody may read the imported messages
    WithHistory,
    /// Only members read the imported messages
    WithoutHistory,
}

/// Names the rooms that anybody on any server could join, and withholds their history if the old server kept such users out.
///
/// # Errors
/// If there are new ones, and neither the data nor `--open-rooms` allows them. A dry run only warns.
pub async fn check(
    job: Job<'_>,
    staging: &mut Staging,
    service: &str,
    host: &Host,
) -> Result<(), Failure> {
    let rooms = staging.open_rooms(service)?;
    if rooms.is_empty() || !admits_any_server(job, host) {
        return Ok(());
    }

    let (choice, was_open) = (job.import.open_rooms, staging.was_open(&host.name));
    let was_closed = was_open == Some(false);
    let mut what = describe(job, service, &rooms);
    // The flag applies to all hosts, so it does not overrule the data of a closed one.
    if choice == Some(OpenRooms::WithoutHistory) || (choice.is_some() && was_closed) {
        for name in &rooms {
            staging.withhold_history(&Owner::room(name, service))?;
        }
        what.push_str("; only members will read the imported messages");
    } else if choice.is_none() && was_open != Some(true) {
        let imported = absent::imported(job, service, true).await?;
        let imported: HashSet<String> = imported.into_iter().map(|room| room.name).collect();
        let mut new = rooms;
        new.retain(|name| !imported.contains(name));
        if !new.is_empty() {
            return refuse(job, &describe(job, service, &new), was_closed);
        }
    }
    warn(job.global, &what);
    Ok(())
}

fn admits_any_server(job: Job<'_>, host: &Host) -> bool {
    // The command's configuration lacks the hosts in the database, so the rules that name them would not match.
    let mut config = job.config.clone();
    config.hosts.push(host.clone());
    rules::admits_any_server(&config, host)
}

fn describe(job: Job<'_>, service: &str, rooms: &[String]) -> String {
    let names = if job.global.json || rooms.len() <= NAMED_ROOMS_MAX {
        rooms.join(", ")
    } else {
        let first = rooms[..NAMED_ROOMS_MAX].join(", ");
        format!("{first} and more (--json lists all)")
    };
    format!("users of any server will be able to join these rooms of {service}: {names}")
}

fn refuse(job: Job<'_>, what: &str, was_closed: bool) -> Result<(), Failure> {
    let limit = "set federation.enabled = false, give the host an allowlist, or add --open-rooms without-history";
    let (reason, advice) = if was_closed {
        (
            "the old server did not federate with everybody",
            limit.to_owned(),
        )
    } else {
        let advice = format!("if it did, add --open-rooms with-history; otherwise {limit}");
        (
            "the data does not show whether the old server federated with everybody",
            advice,
        )
    };

    let what = format!("{what}; {reason}");
    if job.import.dry_run {
        warn(
            job.global,
            &format!("{what}, so the import will stop; {advice}"),
        );
        return Ok(());
    }
    Err(Failure::new(FailureKind::Failed, what).hint(format!("{advice}; nothing was imported")))
}
