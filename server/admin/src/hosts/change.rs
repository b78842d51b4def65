//! Adds, changes and removes stored hosts. A change is validated against one version of the list of hosts, and is stored only if
//! that version is still current. Any member can therefore make a change without a lock.
//!
//! A *stored* host is a row in the database, as opposed to a host in the configuration file. The row's state is `Served`,
//! `Removed` (not served, but its data is kept) or `Erasing` (its data is being deleted). A `Snapshot` has the rows of one
//! version of the list, and the running configuration with those rows merged in. After storing a change, this member asks all
//! members to load it. A member *confirms* the change by replying that it serves the host, or does not, as the new row demands.
//!
//! The module `together` guards the option `keep_together`, which puts all accounts and rooms of a host into one slot. Members
//! must never disagree about the slots of a host that is served, so only a new host can get the option, and only an erasure
//! clears it.

use std::collections::BTreeSet;

use eider_base::tasks;
use eider_config::{Config, Host, HostOptions};
use eider_core::account::changes::{Account, Mark};
use eider_core::account::stored_admins;
use eider_core::peers::messages;
use eider_storage::{StoredHost, StoredHostState};
use eider_tls::acme;
use eider_xep::pep::token;
use eider_xmpp::jid::prepare_domain;

use super::{
    HOSTS_MAX, HostChanged, HostInfo, HostState, Snapshot, erase, load, own_name, together, unknown,
};
use crate::check;
use crate::commands::StatusFrom;
use crate::operations::{Context, FrontEnd, Limit};
use crate::protocol::{Failure, FailureKind};

/// The maximum size of a host's stored options, as JSON.
const OPTIONS_BYTES_MAX: usize = 128 * 1024;
/// The most options in one change, which is more than a host has. For each unknown one, a similar name is searched.
const CHANGES_MAX: usize = 256;
/// How often a change is tried while others change the list.
const ATTEMPTS: usize = 10;

/// The options that the administrator of a single host may change. An entry that ends with a dot stands for a section. All others
/// are limits, or decide what the host may reach and which names it uses.
const HOST_ADMIN_OPTIONS: &[&str] = &[
    "allowlist",
    "archive",
    "blocklist",
    "contact.",
    "invitations",
    "pubsub.creators",
    "registration",
    "rooms.creators",
    "rooms.defaults.",
];

/// Whether the administrator of a single host may change this option.
pub fn is_open_to_host_admins(key: &str) -> bool {
    let covers = |open: &&str| key == *open || (open.ends_with('.') && key.starts_with(open));
    HOST_ADMIN_OPTIONS.iter().any(covers)
}

/// The state and options to store, or `None` to delete the row.
pub(super) type Row = Option<(StoredHostState, String)>;

/// Adds a host, or serves a removed one again.
pub(crate) async fn add(
    context: &Context,
    name: &str,
    options: &HostOptions,
    checks_dns: bool,
) -> Result<HostChanged, Failure> {
    let name = own_name(context, name)?;
    // After a restore, the time of the list's last change tells this host from an erased one of its name.
    context.storage().host_list_init().await?;
    // A new host with `keep_together` is first stored as `Removed`, so that all members know its slot before any serves it.
    together::prepare(context, &name, options).await?;
    let edit = |snapshot: &Snapshot| {
        let row = snapshot.row(&name);
        match row.map(|row| row.state) {
            Some(StoredHostState::Served) => {
                let what = format!("the host {name} already exists");
                Err(Failure::new(FailureKind::Exists, what).hint(format!("eider host show {name}")))
            }
            Some(StoredHostState::Erasing) => Err(being_erased(&name)),
            _ => {
                let options = merged_options(&name, row, options)?;
                together::check_unchanged(&name, row, &options)?;
                Ok(Some((StoredHostState::Served, options)))
            }
        }
    };
    let changed = change(context, &name, &edit).await?.result;
    let mut changed = confirm_admins(context, options, changed).await?;
    tracing::info!(host = name, "host added by command");
    // The host has been stored, so a failure here must not be reported as a failure of the command.
    if let Ok(snapshot) = Snapshot::read(context).await {
        changed.findings =
            check::hosts::check_one(context, &snapshot.config, &name, checks_dns).await;
    }
    Ok(changed)
}

/// Changes options. This must run on the member that received the request, because only that one knows the caller.
pub(crate) async fn set(
    context: &Context,
    name: &str,
    options: &HostOptions,
) -> Result<HostChanged, Failure> {
    let name = own_name(context, name)?;
    if options.is_empty() {
        return Err(Failure::usage("no option is named"));
    }
    let is_open = |key: &String| {
        // An administrator may appoint others (XEP-0133 §4.29). A token must not, because the new administrators would get scopes
        // that the token lacks.
        let appoints = key == "admins" && context.caller.front_end == FrontEnd::AdHoc;
        // A host's administrator may turn these protections on but not off, which could undo the operator's choice.
        let protects = matches!(
            key.as_str(),
            "registration_approval" | "registration_captcha"
        ) && (options[key].as_bool() == Some(true) || options[key] == "true");
        context.caller.hosts == Limit::All || appoints || protects || is_open_to_host_admins(key)
    };
    if let Some(key) = options.keys().find(|key| !is_open(key)) {
        let what = format!("only an administrator of the whole server may change {key}");
        return Err(Failure::new(FailureKind::Forbidden, what));
    }
    let edit = |snapshot: &Snapshot| match snapshot.row(&name) {
        None => Err(unknown(&name)),
        Some(row) if row.state == StoredHostState::Erasing => Err(being_erased(&name)),
        Some(row) => {
            let options = merged_options(&name, Some(row), options)?;
            together::check_unchanged(&name, Some(row), &options)?;
            Ok(Some((row.state, options)))
        }
    };
    let changed = change(context, &name, &edit).await?.result;
    let changed = confirm_admins(context, options, changed).await?;
    let options = Vec::from_iter(options.keys().map(String::as_str)).join(", ");
    tracing::info!(host = name, options, "host changed by command");
    Ok(changed)
}

/// Ends the pause of a host's administrators if the stored change has set `admins`. A crash before this leaves them paused.
async fn confirm_admins(
    context: &Context,
    options: &HostOptions,
    changed: HostChanged,
) -> Result<HostChanged, Failure> {
    if !options.contains_key("admins") {
        return Ok(changed);
    }
    let (storage, name) = (context.storage(), &changed.info.host);
    let rows = storage.host_list(HOSTS_MAX).await?.hosts;
    if rows
        .iter()
        .all(|row| row.name != *name || row.paused_admins.is_empty())
    {
        return Ok(changed);
    }

    let version = token();
    storage
        .host_pause_admins(name, &[], version.as_bytes())
        .await?;
    Ok(apply(context, changed.info).await.result)
}

/// Stops serving a host, and optionally erases its data. This runs on the keeper, so that one lock in that process can keep two
/// erasures from overlapping.
pub(crate) async fn remove(
    context: &Context,
    name: &str,
    erases: bool,
) -> Result<HostChanged, Failure> {
    let name = own_name(context, name)?;
    if !erases {
        let edit = |snapshot: &Snapshot| match snapshot.row(&name) {
            None => Err(unknown(&name)),
            Some(row) if row.state == StoredHostState::Erasing => Err(being_erased(&name)),
            Some(row) => Ok(Some((StoredHostState::Removed, row.options.clone()))),
        };
        let changed = change(context, &name, &edit).await?.result;
        tracing::info!(host = name, "host removed by command");
        return Ok(changed);
    }
    let _guard = erase::ERASING.lock().await;
    erase_locked(context, name).await
}

/// Erases a host, or resumes its erasure. The caller holds [`erase::ERASING`].
pub(super) async fn erase_locked(context: &Context, name: String) -> Result<HostChanged, Failure> {
    // A host that was deleted from the configuration file has data, but no row.
    let snapshot = Snapshot::read(context).await?;
    if snapshot.info(&name).is_none() && !erase::has_data(context.storage(), &name).await? {
        return Err(unknown(&name));
    }
    let edit = |snapshot: &Snapshot| {
        let options = snapshot.row(&name).map_or("{}", |row| row.options.as_str());
        Ok(Some((StoredHostState::Erasing, options.to_owned())))
    };
    let applied = change(context, &name, &edit).await?;
    let is_new = !snapshot.is_erasing(&name);
    context.storage().host_record_erasure(&name, is_new).await?;
    if !applied.running_confirmed {
        let what = format!("nothing was erased, because a running member may still serve {name}");
        let hint = "check `eider cluster status` and the members' configuration files, then repeat the command";
        return Err(Failure::new(FailureKind::Failed, what).hint(hint));
    }
    erase::run(context, &name).await?;
    // A later host of the same name must inherit nothing: no hooks, no rights on other hosts, and no console sessions or audit
    // entries. The mark records the time of the erasure for the last two.
    crate::operations::hooks::registry::erase_host(context, &name).await?;
    let suffix = format!("@{name}");
    stored_admins::dismiss(context.storage(), &|_, admin| admin.ends_with(&suffix)).await?;
    hold_privileged_names(context, &name).await?;
    context.accounts().end_host_grants(&name).await?;
    Mark::HostErased(&name).set(context.storage()).await?;
    // If the row has `keep_together`, clear it, and have the members confirm that before the name becomes free again.
    together::release(context, &name).await?;
    // Finally, delete the host's row. After a failover, the new keeper may have done that already.
    let delete_row = |snapshot: &Snapshot| match snapshot.row(&name) {
        Some(row) if row.state != StoredHostState::Erasing => {
            let what = format!("the host {name} was added again during its erasure");
            Err(Failure::new(FailureKind::Failed, what))
        }
        _ => Ok(None),
    };
    let changed = change(context, &name, &delete_row).await?.result;
    tracing::info!(host = name, "host erased by command");
    Ok(changed)
}

/// Holds the names of an erased host to which the configuration file still gives rights, so that the domain's next owner does not
/// get those. The erasure has released all its other names.
async fn hold_privileged_names(context: &Context, host: &str) -> Result<(), Failure> {
    let (config, suffix) = (Snapshot::read(context).await?.config, format!("@{host}"));
    let addresses = BTreeSet::from_iter(Account::privileged_addresses(&config));
    for address in addresses {
        if let Some(localpart) = address.strip_suffix(&suffix) {
            let account = Account {
                localpart: localpart.to_owned(),
                host: host.to_owned(),
            };
            Mark::Held(&account).set(context.storage()).await?;
        }
    }
    Ok(())
}

fn being_erased(name: &str) -> Failure {
    Failure::usage(format!(
        "the host {name} is being erased, or its erasure was interrupted"
    ))
    .hint(format!(
        "to finish it, run: eider host remove {name} --erase"
    ))
}

/// The stored options with these changes, normalised, as JSON. If the stored JSON cannot be parsed, the changes replace it.
pub(super) fn merged_options(
    name: &str,
    row: Option<&StoredHost>,
    changes: &HostOptions,
) -> Result<String, Failure> {
    let too_large = || {
        Failure::usage(format!(
            "the options of a host may have at most {OPTIONS_BYTES_MAX} bytes"
        ))
    };
    if changes.len() > CHANGES_MAX {
        let what = format!("at most {CHANGES_MAX} options can be changed at once");
        return Err(Failure::usage(what));
    }
    // Refuse oversized changes before parsing them. The limit is doubled, because they can be longer than their normal form.
    if serde_json::to_string(changes).unwrap_or_default().len() > 2 * OPTIONS_BYTES_MAX {
        return Err(too_large());
    }
    let stored = row.and_then(|row| serde_json::from_str(&row.options).ok());
    let mut options: HostOptions = stored.unwrap_or_default();
    for (key, value) in changes {
        // Null unsets an option. If the key is not stored, the null is kept, so that parsing refuses a misspelt key. An unknown
        // key that is stored, for example after a downgrade, can be unset.
        if options.remove(key).is_none() || !value.is_null() {
            options.insert(key.clone(), value.clone());
        }
    }
    let mut all = Host::from_options(name, &options)
        .map_err(Failure::usage)?
        .options();
    // `all` has every option in its normal form. Only those that were set are stored.
    all.retain(|key, _| options.get(key).is_some_and(|value| !value.is_null()));
    let json = serde_json::to_string(&all).unwrap_or_default();
    match json.len() {
        0..=OPTIONS_BYTES_MAX => Ok(json),
        _ => Err(too_large()),
    }
}

/// The result of [`change`], and whether the members have applied it.
pub(super) struct Applied {
    result: HostChanged,
    /// Whether every running member has confirmed the change.
    pub running_confirmed: bool,
    /// Like `running_confirmed`, but also false while a member is starting. Such a member may have read the old list of hosts,
    /// and cannot confirm the change yet.
    pub all_confirmed: bool,
}

/// Changes one host's row, and has all members load the result. `edit` computes the new row from the current hosts, and is called
/// again if another command has changed them in the meantime.
pub(super) async fn change(
    context: &Context,
    name: &str,
    edit: &(dyn Fn(&Snapshot) -> Result<Row, Failure> + Sync),
) -> Result<Applied, Failure> {
    // `live` is `None` if the command works directly on the database, without a running server.
    let live = context.commands.live.as_ref();
    for _ in 0..ATTEMPTS {
        let before = Snapshot::read(context).await?;
        if before.is_in_file(name) {
            if live.is_some_and(|live| live.reloader.sources().file.is_none()) {
                let what = format!(
                    "{name} comes from the server's start-up options, so commands cannot change it"
                );
                return Err(Failure::usage(what).hint(
                    "restart the server with a configuration file that defines it, or add another host with `eider host add`",
                ));
            }
            let what = format!(
                "{name} is defined in the configuration file, so commands cannot change it"
            );
            return Err(Failure::usage(what).hint("edit the file, then run `eider reload`"));
        }
        // The list's new version is a random value.
        let (row, version) = (edit(&before)?, token());
        let expected = before.version.clone();
        let host = name.to_owned();
        let new_row = row.clone();
        let info = tasks::compute(move || validate(&before, &host, &new_row)).await?;
        let row = row
            .as_ref()
            .map(|(state, options)| (*state, options.as_str()));
        let versions = (expected.as_slice(), version.as_bytes());
        if context.storage().host_put(name, row, versions).await? {
            return Ok(apply(context, info).await);
        }
    }
    let what = "other commands are changing the hosts at the same time";
    Err(Failure::new(FailureKind::Failed, what).hint("try again"))
}

/// Checks the configuration that would result, and describes the host in it.
pub(super) fn validate(before: &Snapshot, name: &str, row: &Row) -> Result<HostInfo, Failure> {
    let Some((state, options)) = row.clone() else {
        return Ok(HostInfo::stored(name, HostState::Erased));
    };
    if before.row(name).is_none() && before.rows.len() >= HOSTS_MAX as usize {
        let what = format!("the database already has the maximum of {HOSTS_MAX} hosts");
        return Err(Failure::usage(what).hint("removed hosts count until they are erased"));
    }
    match state {
        StoredHostState::Removed => return Ok(HostInfo::stored(name, HostState::Removed)),
        StoredHostState::Erasing => return Ok(HostInfo::stored(name, HostState::Erasing)),
        StoredHostState::Served => {}
    }
    // The host is merged last, so that a conflict invalidates it rather than an existing host.
    let mut rows = before.rows.clone();
    rows.retain(|row| row.name != name);
    rows.push(StoredHost {
        name: name.to_owned(),
        state,
        options,
        paused_admins: Vec::new(),
    });
    let (after, mut problems) = before.config.clone().with_stored_hosts(&rows);
    match problems
        .remove(name)
        .or_else(|| takeover(&before.config, &after, name))
    {
        Some(problem) => Err(Failure::usage(problem)),
        None => Ok(HostInfo::stored(name, HostState::Served)),
    }
}

/// Describes the conflict if the host `name` would take over the server's public name, a domain of another host, or a component
/// of another host. The domains in question are those for which `name` would request certificates.
fn takeover(before: &Config, after: &Config, name: &str) -> Option<String> {
    if after.public_name.as_deref() == Some(name) && before.host(name).is_none() {
        return Some(format!("{name} is the server's public_name"));
    }
    let components: BTreeSet<_> = after.components_of(name).collect();
    let owners = after.domain_owners();
    for domain in acme::names_of(after, name) {
        let domain = prepare_domain(&domain).map_or_else(|_| domain.clone(), String::from);
        let owner = owners.get(&domain).filter(|owner| *owner != name);
        if let Some(owner) = owner.filter(|_| !components.contains(domain.as_str())) {
            return Some(format!("the domain {domain} is in use by {owner}"));
        }
    }
    components.iter().find_map(|component| {
        let mut others = before.hosts.iter().filter(|host| host.name != name);
        let owner = others.find(|host| {
            before
                .components_of(&host.name)
                .any(|one| one == *component)
        })?;
        Some(format!(
            "the component {component} belongs to {}, and would move to {name}",
            owner.name
        ))
    })
}

/// Has all members load a change that has been stored.
async fn apply(context: &Context, info: HostInfo) -> Applied {
    let is_served = info.state == HostState::Served;
    let mut result = HostChanged {
        info,
        members: Vec::new(),
        pending_members: Vec::new(),
        findings: Vec::new(),
    };
    let Some(live) = &context.commands.live else {
        return Applied {
            result,
            running_confirmed: true,
            all_confirmed: true,
        };
    };
    let host = result.info.host.clone();
    let message = messages::HostsChanged { host };
    let peers = &live.accounts.sessions.peers;
    let (loaded, mut outcomes) = tokio::join!(
        load(context.storage(), &live.reloader),
        peers.ask_all_by_run(&message)
    );
    if let Err(error) = &loaded {
        tracing::warn!(%error, "a change of a host is stored, but not applied yet");
    }
    let asked = outcomes.len();
    // Each member replies whether it serves the host after loading the change. The expected reply is its confirmation.
    outcomes.retain(|(_, serves)| *serves == Some(is_served));
    let running_confirmed = loaded.is_ok() && outcomes.len() == asked;
    let mut all_confirmed = running_confirmed && live.cluster.is_none();
    if let Some(cluster) = &live.cluster {
        let confirmed = outcomes
            .iter()
            .filter_map(|(run, _)| cluster.member_of(*run));
        result.members.extend(confirmed);
        if let Ok(status) = cluster.status(StatusFrom::ThisMember).await {
            result
                .members
                .extend(loaded.is_ok().then_some(status.member));
            let mut up = status
                .members
                .iter()
                .filter(|one| one.up && one.role != "removed");
            all_confirmed = running_confirmed && up.all(|one| result.members.contains(&one.member));
            let all = status
                .members
                .into_iter()
                .filter(|one| one.role != "removed");
            let pending = all
                .map(|one| one.member)
                .filter(|id| !result.members.contains(id));
            result.pending_members = pending.collect();
        }
        result.members.sort();
    }
    Applied {
        result,
        running_confirmed,
        all_confirmed,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn too_many_options_are_refused_before_they_are_parsed() {
        let unknown = |number| (format!("contact.x{number}"), Value::from("y"));
        let changes: HostOptions = (0..=CHANGES_MAX).map(unknown).collect();
        let refusal = merged_options("example.org", None, &changes).unwrap_err();
        assert!(refusal.what.contains("at most 256"), "{refusal}");
    }
}
