//! Hosts that are stored in the database: loads them into the running configuration, and describes hosts for `eider host`.

mod change;
mod erase;
mod info;
mod paused;
pub mod restored;
mod together;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use eider_base::clock;
use eider_config::{Config, Host, HostProblems, KEEP_TOGETHER};
use eider_storage::{Error, HOSTS_VERSION_KEY, Storage, StoredHost, StoredHostState};
use eider_xmpp::jid::prepare_domain;

pub use self::change::is_open_to_host_admins;
pub(crate) use self::change::{add, remove, set};
pub use self::info::{HostChanged, HostDetails, HostInfo, HostSource, HostState};
pub(crate) use self::paused::pause_omitted_admins;
use crate::check;
use crate::operations::{Context, components};
use crate::protocol::{Failure, FailureKind};
use crate::runtime::reload::Reloader;

/// The maximum number of stored hosts, including removed ones. Routing searches the list of hosts for each stanza.
const HOSTS_MAX: u32 = 1_000;
/// How often the list's version is read. This is the longest delay for a member that missed the notification of a change.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

const SHADOWED: &str = "the configuration file defines this host too, so its stored options are ignored, except keep_together";

/// Reads the stored hosts into the running configuration.
///
/// # Errors
/// If a query fails.
pub async fn load(storage: &dyn Storage, reloader: &Arc<Reloader>) -> Result<(), Error> {
    let _loading = reloader.loading_hosts.lock().await;
    let (list, reloader) = (storage.host_list(HOSTS_MAX).await?, reloader.clone());
    // This reads and creates certificate files, so it needs a blocking thread.
    let installed = tokio::task::spawn_blocking(move || reloader.set_hosts(list)).await;
    installed.map_err(|error| Error::Other(error.to_string()))
}

/// Loads the stored hosts if their version has changed. After a failure, the known hosts are still served.
pub async fn refresh(storage: &dyn Storage, reloader: &Arc<Reloader>) {
    let refreshed = match storage.meta_get(HOSTS_VERSION_KEY).await {
        Ok(Some(version)) if version != reloader.hosts_version() => load(storage, reloader).await,
        other => other.map(drop),
    };
    if let Err(error) = refreshed {
        tracing::debug!(%error, "cannot read the stored hosts");
    }
}

/// Calls [`refresh`] regularly, until it is dropped. A single server needs this after a write whose outcome was unknown.
/// It also records the administrators whom the file leaves out, at the start and after each reload.
pub async fn poll(storage: Arc<dyn Storage>, reloader: Arc<Reloader>) {
    let mut config = reloader.watch();
    let mut recorded = BTreeMap::new();
    loop {
        // Only a change of this member's file counts, or members with different files would keep undoing each other's record.
        let overriding = reloader.overriding_admins();
        if overriding != recorded && pause_omitted_admins(&*storage, &reloader).await {
            recorded = overriding;
        }

        tokio::select! {
            () = tokio::time::sleep(POLL_INTERVAL) => {}
            Ok(()) = config.changed() => {}
        }
        refresh(&*storage, &reloader).await;
    }
}

/// Applies at once what the removal of an account has changed in the stored hosts.
pub(crate) async fn follow_removal(context: &Context) {
    if let Some(live) = &context.commands.live {
        refresh(context.storage(), &live.reloader).await;
    }
}

/// Adds the stored components and hosts to a configuration, for a command that runs without a server.
///
/// # Errors
/// If a query fails.
pub async fn offline_config(storage: &dyn Storage, config: Config) -> Result<Config, Error> {
    let added = components::read_added(storage).await?.unwrap_or_default();
    let rows = storage.host_list(HOSTS_MAX).await?.hosts;
    let config = crate::runtime::reload::with_components(config, &added);
    Ok(config.with_stored_hosts(&rows).0)
}

/// The hosts as the database has them now, which can be ahead of the running configuration. `config` is the running configuration
/// with `rows` merged in, and `problems` says for each invalid row why it cannot be served.
struct Snapshot {
    version: Vec<u8>,
    rows: Vec<StoredHost>,
    config: Config,
    problems: HostProblems,
}

impl Snapshot {
    async fn read(context: &Context) -> Result<Self, Failure> {
        let list = context.storage().host_list(HOSTS_MAX).await?;
        let running = context.commands.config.get();
        let parse = move || {
            let (config, problems) = Config::clone(&running).with_stored_hosts(&list.hosts);
            Self {
                version: list.version,
                rows: list.hosts,
                config,
                problems,
            }
        };
        Ok(eider_base::tasks::compute(parse).await)
    }

    fn row(&self, name: &str) -> Option<&StoredHost> {
        self.rows.iter().find(|row| row.name == name)
    }

    fn is_erasing(&self, name: &str) -> bool {
        self.row(name)
            .is_some_and(|row| row.state == StoredHostState::Erasing)
    }

    fn is_in_file(&self, name: &str) -> bool {
        self.config.host(name).is_some_and(|host| !host.is_stored)
    }

    fn info(&self, name: &str) -> Option<HostInfo> {
        let problem = self.problems.get(name).cloned();
        let stored = self.row(name).map(|row| row.state);
        if self.is_in_file(name) {
            let problem = (stored == Some(StoredHostState::Served)).then(|| SHADOWED.to_owned());
            return Some(HostInfo {
                host: name.to_owned(),
                source: HostSource::File,
                state: HostState::Served,
                problem,
            });
        }
        let state = match stored? {
            StoredHostState::Served if problem.is_some() => HostState::Invalid,
            StoredHostState::Served => HostState::Served,
            StoredHostState::Removed => HostState::Removed,
            StoredHostState::Erasing => HostState::Erasing,
        };
        Some(HostInfo {
            problem: problem.or_else(|| paused::describe(self.row(name)?)),
            ..HostInfo::stored(name, state)
        })
    }
}

/// Normalises a host's name, and checks that the caller administers exactly this host. `authorize` is not enough: it also accepts
/// the domains of a host's services, and a stored host that is not served can have such a name.
fn own_name(context: &Context, text: &str) -> Result<String, Failure> {
    let name = prepare_domain(text.trim()).map_or_else(|_| text.to_owned(), String::from);
    if name.contains('\0') || name.len() > 1_023 {
        return Err(Failure::new(
            FailureKind::Usage,
            "the host must be a domain, for example example.org",
        ));
    }
    if !context.caller.hosts.allows(&name) {
        let what = format!("you do not administer the host {name}");
        return Err(Failure::new(FailureKind::Forbidden, what));
    }
    Ok(name)
}

fn unknown(name: &str) -> Failure {
    Failure::new(FailureKind::NotFound, format!("there is no host {name}")).hint("eider host list")
}

/// Lists hosts by name.
pub(crate) async fn list(
    context: &Context,
    after: Option<&str>,
    limit: Option<u32>,
) -> Result<Vec<HostInfo>, Failure> {
    let snapshot = Snapshot::read(context).await?;
    let served = snapshot.config.hosts.iter().map(|host| &host.name);
    let mut names: Vec<_> = served
        .chain(snapshot.rows.iter().map(|row| &row.name))
        .collect();
    names.retain(|name| after.is_none_or(|after| name.as_str() > after));
    names.sort();
    names.dedup();
    names.truncate(limit.map_or(usize::MAX, |limit| limit as usize));
    Ok(names
        .into_iter()
        .filter_map(|name| snapshot.info(name))
        .collect())
}

/// Describes a host with its options. `check` adds the findings about its certificates and DNS records, and `has_usage` adds the
/// number of its accounts and the size of its uploads.
pub(crate) async fn show(
    context: &Context,
    name: &str,
    check: bool,
    has_usage: bool,
) -> Result<HostDetails, Failure> {
    let name = own_name(context, name)?;
    let snapshot = Snapshot::read(context).await?;
    let info = snapshot.info(&name).ok_or_else(|| unknown(&name))?;
    let host = snapshot.config.host(&name).cloned();
    let host = host.or_else(|| Host::from_row(snapshot.row(&name)?).ok());
    let (mut options, defaults) = (
        host.unwrap_or_default().options(),
        Host::default().options(),
    );
    // This option comes from the database row, even for a host that the configuration file defines.
    let is_together = snapshot.config.keeps_together(&name);
    options.insert(KEEP_TOGETHER.to_owned(), is_together.into());
    let mut changed = Vec::from_iter(options.keys().cloned());
    changed.retain(|key| options.get(key) != defaults.get(key));
    let findings = if check {
        check::hosts::check_one(context, &snapshot.config, &name, true).await
    } else {
        Vec::new()
    };
    let (storage, mut accounts, mut upload_bytes) = (context.storage(), None, None);
    if has_usage {
        accounts = Some(storage.account_count(&name).await?);
        upload_bytes = Some(storage.upload_host_bytes(&name, clock::timestamp()).await?);
    }
    Ok(HostDetails {
        info,
        options,
        changed,
        accounts,
        upload_bytes,
        findings,
    })
}
