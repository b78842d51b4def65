//! `eider host`: lists, adds, changes and removes the domains that the server serves.

use clap::Subcommand;
use eider_admin::check::FindingInfo;
use eider_admin::hosts::{HostChanged, HostDetails, HostInfo, HostState};
use eider_admin::operations::hosts::{HostAdd, HostList, HostRemove, HostSet, HostShow};
use eider_admin::protocol::Failure;
use eider_config::HostOptions;
use serde_json::Value;

use crate::request::ask;
use crate::{Global, output};

/// Manage the domains that the server serves (virtual hosts)
#[derive(Debug, Subcommand)]
pub enum Host {
    /// List the hosts of the configuration file and of the database
    List,
    /// Show a host's options, accounts and uploads
    Show {
        /// The host's domain
        host: String,
        /// Also list the options that have their default value
        #[arg(long)]
        all: bool,
        /// Also check its DNS records and certificates
        #[arg(long)]
        check: bool,
    },
    /// Add a host on all members, and report the DNS records and certificates that it lacks
    ///
    /// A host that was removed and not erased comes back with its data and options. Only a new host can get
    /// keep_together=true, with which a cluster serves it on one member.
    Add {
        /// The host's domain, for example example.org
        host: String,
        /// Options of a host, for example max_accounts=50 or admins=anna@example.org,bert@example.org
        #[arg(value_name = "KEY=VALUE", value_parser = option)]
        options: Vec<(String, String)>,
        /// Skip the check of its DNS records
        #[arg(long)]
        no_dns: bool,
    },
    /// Change options of a host that was added by command
    Set {
        /// The host's domain
        host: String,
        /// Options of a host, for example registration=true or rooms.occupants=200
        #[arg(value_name = "KEY=VALUE", value_parser = option, required_unless_present = "unset")]
        options: Vec<(String, String)>,
        /// Restore an option's default; can be repeated
        #[arg(long, value_name = "KEY")]
        unset: Vec<String>,
    },
    /// Stop serving a host that was added by command, and close its sessions; its data is kept
    Remove {
        /// The host's domain
        host: String,
        /// Permanently delete its accounts, rooms, nodes, uploads, invitations and reports, also after an earlier removal
        #[arg(long)]
        erase: bool,
    },
}

fn option(text: &str) -> Result<(String, String), String> {
    let (key, value) = text
        .split_once('=')
        .ok_or("write KEY=VALUE, for example max_accounts=50")?;
    Ok((key.trim().to_owned(), value.to_owned()))
}

fn by_key(options: Vec<(String, String)>) -> HostOptions {
    options
        .into_iter()
        .map(|(key, text)| (key, text.into()))
        .collect()
}

pub async fn run(global: &Global, command: Host) -> Result<(), Failure> {
    let (changed, done) = match command {
        Host::List => {
            let hosts = ask(
                global,
                HostList {
                    after: None,
                    limit: None,
                },
            )
            .await?;
            list(global, &hosts);
            return Ok(());
        }
        Host::Show { host, all, check } => {
            let details = ask(
                global,
                HostShow {
                    host,
                    check,
                    no_usage: false,
                },
            )
            .await?;
            show(global, &details, all);
            return Ok(());
        }
        Host::Add {
            host,
            options,
            no_dns,
        } => {
            let options = by_key(options);
            (
                ask(
                    global,
                    HostAdd {
                        host,
                        options,
                        no_dns,
                    },
                )
                .await?,
                "added",
            )
        }
        Host::Set {
            host,
            options,
            unset,
        } => {
            let mut options = by_key(options);
            options.extend(unset.into_iter().map(|key| (key, Value::Null)));
            (ask(global, HostSet { host, options }).await?, "changed")
        }
        Host::Remove { host, erase } => {
            let done = if erase { "erased" } else { "removed" };
            (ask(global, HostRemove { host, erase }).await?, done)
        }
    };
    report(global, &changed, done);
    Ok(())
}

fn list(global: &Global, hosts: &[HostInfo]) {
    if global.json {
        return hosts.iter().for_each(output::json);
    }
    let row = |info: &HostInfo| {
        let problem = info.problem.as_deref().unwrap_or_default();
        let cells = [
            &*info.host,
            info.source.as_str(),
            info.state.as_str(),
            problem,
        ];
        cells.map(str::to_owned).to_vec()
    };
    let rows: Vec<_> = hosts.iter().map(row).collect();
    output::table(
        &["host", "defined in", "state", "problem"],
        &rows,
        "no hosts",
    );
}

fn show(global: &Global, details: &HostDetails, all: bool) {
    if global.json {
        return output::json(details);
    }
    let info = &details.info;
    output::line(format_args!("host        {}", info.host));
    output::line(format_args!("defined in  {}", info.source.as_str()));
    output::line(format_args!("state       {}", info.state.as_str()));
    if let Some(problem) = &info.problem {
        output::line(format_args!("problem     {problem}"));
    }
    output::line(format_args!(
        "accounts    {}",
        details.accounts.unwrap_or_default()
    ));
    output::line(format_args!(
        "uploads     {}",
        output::bytes(details.upload_bytes.unwrap_or_default())
    ));
    for (key, value) in &details.options {
        match value {
            _ if !all && !details.changed.contains(key) => {}
            Value::Null => output::line(format_args!("{key} is not set")),
            value => output::line(format_args!("{key} = {value}")),
        }
    }
    findings(&details.findings);
}

fn report(global: &Global, changed: &HostChanged, done: &str) {
    if global.json {
        return output::json(changed);
    }
    let host = &changed.info.host;
    output::line(format_args!("{host} was {done}"));
    if changed.info.state == HostState::Removed {
        output::line(format_args!(
            "it is not served, and its data is kept until you run: eider host remove {host} --erase"
        ));
    }
    if !changed.members.is_empty() {
        output::line(format_args!(
            "applied on the members {}",
            changed.members.join(", ")
        ));
    }
    if !changed.pending_members.is_empty() {
        output::warn(format_args!(
            "these members are down or have not confirmed the change, and will read it from the database: {}",
            changed.pending_members.join(", ")
        ));
    }
    findings(&changed.findings);
}

fn findings(findings: &[FindingInfo]) {
    for finding in findings {
        output::line(finding.line());
    }
}
