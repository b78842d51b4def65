//! Keeps an import from opening rooms and profiles to every federated server, if the old server may have kept remote users out.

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
pub enum History {
    /// The old server federated with everybody, so anybody may read the imported messages
    #[value(name = "with-history")]
    Shown,
    /// Only members read the imported messages
    #[value(name = "without-history")]
    Withheld,
}

/// Names the rooms and profiles that anybody on any server could reach, and withholds the rooms' history if the old server kept
/// such users out.
///
/// # Errors
/// If `--allow-remote-users` is needed: for new rooms unless the old server is known to have been open, and for a host's first
/// profiles if it is known to have been closed. A dry run only warns.
pub async fn check(job: Job<'_>, staging: &mut Staging, host: &Host) -> Result<(), Failure> {
    if !admits_any_server(job, host) {
        return Ok(());
    }
    let (choice, was_open) = (job.import.allow_remote_users, staging.was_open(&host.name));
    let service = host.rooms_domain();
    let rooms = staging.open_rooms(&service)?;
    let has_profiles = was_open != Some(true) && staging.has_open_profiles(&host.name)?;
    if rooms.is_empty() && !has_profiles {
        return Ok(());
    }

    let was_closed = was_open == Some(false);
    if choice.is_none() && was_open != Some(true) {
        let imported = absent::imported(job, &service, true).await?;
        let imported: HashSet<String> = imported.into_iter().map(|room| room.name).collect();
        let mut new = rooms.clone();
        new.retain(|name| !imported.contains(name));
        let is_first_pass = absent::imported(job, &host.name, false).await?.is_empty();
        if !new.is_empty() || (has_profiles && was_closed && is_first_pass) {
            return refuse(job, &describe(job, host, &new, has_profiles), was_closed);
        }
    }

    let mut what = describe(job, host, &rooms, has_profiles);
    // The flag applies to all hosts, so it does not overrule the data of a closed one.
    let is_withheld = choice == Some(History::Withheld) || (choice.is_some() && was_closed);
    if is_withheld && !rooms.is_empty() {
        for name in &rooms {
            staging.withhold_history(&Owner::room(name, &service))?;
        }
        what.push_str("; only members will read the imported messages");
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

fn describe(job: Job<'_>, host: &Host, rooms: &[String], has_profiles: bool) -> String {
    let mut actions = Vec::new();
    if has_profiles {
        let name = &host.name;
        actions.push(format!(
            "read the profiles of {name} (vCards, and open PEP or pubsub nodes)"
        ));
    }
    if !rooms.is_empty() {
        let names = if job.global.json || rooms.len() <= NAMED_ROOMS_MAX {
            rooms.join(", ")
        } else {
            let first = rooms[..NAMED_ROOMS_MAX].join(", ");
            format!("{first} and more (--json lists all)")
        };
        let service = host.rooms_domain();
        actions.push(format!("join these rooms of {service}: {names}"));
    }
    let actions = actions.join(" and to ");
    format!("users of any server will be able to {actions}")
}

fn refuse(job: Job<'_>, what: &str, was_closed: bool) -> Result<(), Failure> {
    let limit = "set federation.enabled = false, give the host an allowlist, or add --allow-remote-users without-history";
    let (reason, advice) = if was_closed {
        (
            "the old server did not federate with everybody",
            limit.to_owned(),
        )
    } else {
        let advice = format!("if it did, add --allow-remote-users with-history; otherwise {limit}");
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
