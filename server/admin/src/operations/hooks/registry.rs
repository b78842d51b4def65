//! Lists hooks with the state that all members report, and adds and removes them at run time.
//!
//! A hook is either *configured* in the file, or *added* by command and stored in the database. Its `queue` is the unique key
//! under which its waiting events are stored. Names can repeat between hosts; `NAME@HOST` then tells the hooks apart.

use std::sync::Arc;

use axum::http::Uri;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use eider_base::random;
use eider_config::hooks::SECRET_PREFIX;
use eider_config::{Hook, HookEventKind, HookFallback, HookFilter};
use eider_core::hooks::added::Added;
use eider_core::hooks::{Running, discard, is_address_outside};
use eider_core::peers::messages;
use eider_core::peers::payload::HookState;
use eider_net::access::grants::Rights;
use eider_storage::{Creator, HookBacklog, Timestamp};
use eider_xmpp::jid::BareJid;
use serde::{Deserialize, Serialize};

use crate::accounts::date;
use crate::grant::creator;
use crate::namespace;
use crate::namespace::Name;
use crate::operations::Context;
use crate::operations::hooks::HookAdd;
use crate::protocol::{Failure, FailureKind, Password};

/// The most added hooks of one host, and of the server itself.
const PER_HOST_MAX: usize = 8;
/// The limit on the added hooks of all hosts together. The server's own hooks and the first hook of each host are exempt.
const ADDED_MAX: usize = 256;

/// A hook and its state on all members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct HookInfo {
    /// Its name, followed by `@` and its host if the list has another hook of that name.
    pub name: String,
    /// Whether the configuration file defines it. If not, it was added at run time and can be removed.
    pub configured: bool,
    /// Who added or adopted it, as in the audit log. Null if it is configured, or if an older version did not record that.
    pub created_by: Option<String>,
    /// Why it is paused, if its creator has lost the right to it. `hook-adopt` resumes it.
    pub paused: Option<String>,
    /// Its URL without the path and query, the name of its program, or `xmpp:` and its JID.
    pub target: String,
    /// The hosts whose events it gets. If empty, it gets all events.
    pub hosts: Vec<String>,
    /// The account whose incoming messages are its only events, if it is a bot.
    pub account: Option<String>,
    /// Why that account cannot get or answer messages, for example because it does not exist.
    pub account_error: Option<String>,
    /// The events of which it is notified.
    pub events: Vec<HookEventKind>,
    /// The actions that it filters.
    pub filters: Vec<HookFilter>,
    /// What happens if a filter does not answer.
    pub on_failure: Option<HookFallback>,
    /// The number of events that it has not accepted yet. Null if the database cannot be read.
    pub pending: Option<u64>,
    /// When the oldest stored event among them happened.
    pub oldest_pending: Option<String>,
    /// Whether the last call from any member failed, its program is not running, or it is paused.
    pub failing: bool,
    /// The cause of the last failure since the server started.
    pub last_error: Option<String>,
    /// When that failure happened.
    pub last_error_at: Option<String>,
}

/// A hook that has just been added.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct HookAdded {
    /// Its name.
    pub name: String,
    /// The key with which requests to its URL are signed. It is not shown again.
    pub secret: Option<Password>,
}

/// A test event that a hook has accepted.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct HookTested {
    /// How long the answer took.
    pub milliseconds: u64,
}

fn missing(name: &str) -> Failure {
    Failure::new(FailureKind::NotFound, format!("there is no hook {name}")).hint("eider hook list")
}

/// All hooks, or those that were added for a host.
fn visible(context: &Context, host: Option<&str>) -> Result<Vec<Arc<Running>>, Failure> {
    let mut all = context.live()?.hooks.all();
    if let Some(host) = host {
        all.retain(|one| one.definition.tenant() == Some(host));
    }
    Ok(all)
}

/// The names by which commands address these hooks. Only an added hook can belong to a host. It is recognised by its `limits`,
/// the restrictions of `hook_api` on its target, which a configured hook does not have.
fn names(all: &[Arc<Running>]) -> Vec<Name<'_>> {
    let definitions = all.iter().map(|one| &one.definition);
    definitions
        .map(|one| match one.limits {
            Some(_) => Name::new(&one.hook.name, &one.hook.hosts),
            None => Name::new(&one.hook.name, &[]),
        })
        .collect()
}

/// The running hook of this name, among all or among those of a host.
pub(crate) fn find(
    context: &Context,
    name: &str,
    host: Option<&str>,
) -> Result<Arc<Running>, Failure> {
    let all = visible(context, host)?;
    let at = namespace::find(&names(&all), name)?.ok_or_else(|| missing(name))?;
    Ok(all[at].clone())
}

/// Collects the hooks' states from the other members. With `reload`, the members first read the added hooks from the database
/// again.
async fn ask_members(context: &Context, reload: bool) -> Result<Vec<HookState>, Failure> {
    let peers = &context.live()?.accounts.sessions.peers;
    let message = messages::HookStates { reload };
    let outcomes = peers.ask_all_by_run(&message).await;
    Ok(context.answers(outcomes).await.concat())
}

pub(crate) async fn list(context: &Context, host: Option<&str>) -> Result<Vec<HookInfo>, Failure> {
    let all = visible(context, host)?;
    if all.is_empty() {
        return Ok(Vec::new());
    }
    let (states, backlogs) = tokio::join!(
        ask_members(context, false),
        context.storage().hook_backlogs()
    );
    let (mut states, backlogs) = (states?, backlogs.ok());
    states.extend(all.iter().map(|one| one.state()));
    let mut infos: Vec<HookInfo> = all
        .iter()
        .zip(namespace::labels(&names(&all)))
        .map(|(one, name)| info(name, one, &states, backlogs.as_deref()))
        .collect();
    for hook in &mut infos {
        if let Some(account) = &hook.account {
            hook.account_error = account_error(context, account).await;
        }
    }
    Ok(infos)
}

/// Why a bot's account is unusable. A database failure says nothing about that.
async fn account_error(context: &Context, account: &str) -> Option<String> {
    let checked = context.commands.enabled_account(account, &context.config);
    let failure = checked.await.err()?;
    (failure.kind != FailureKind::Database).then_some(failure.what)
}

/// A URL without its path and query, which often contain a secret.
fn origin(url: &str) -> String {
    let url = url.parse::<Uri>().unwrap_or_default();
    match url.scheme().zip(url.authority()) {
        Some((scheme, authority)) => format!("{scheme}://{authority}"),
        None => String::new(),
    }
}

/// Combines all members' `states` of a hook with its events in the database. `backlogs` is `None` if they could not be read.
fn info(
    name: String,
    running: &Running,
    states: &[HookState],
    backlogs: Option<&[HookBacklog]>,
) -> HookInfo {
    let (hook, queue) = (&running.definition.hook, &running.definition.queue);
    let states = || states.iter().filter(|state| state.queue == *queue);
    let stored = backlogs.and_then(|all| all.iter().find(|backlog| backlog.queue == *queue));
    let in_memory: u64 = states().map(|state| state.waiting).sum();
    let last_error = states().filter_map(|state| state.last_error.as_ref()).max();
    let jid = hook.jid.as_ref().map(|jid| format!("xmpp:{jid}"));
    let url = hook.url.as_deref().map(origin);
    let target = url.or(jid).or(hook.command.first().cloned());
    HookInfo {
        name,
        configured: running.definition.limits.is_none(),
        created_by: running.definition.created_by.clone(),
        paused: running.definition.paused.map(|lapse| lapse.to_string()),
        target: target.unwrap_or_default(),
        hosts: hook.hosts.clone(),
        account: hook.account.clone(),
        account_error: None,
        events: hook.events.clone(),
        filters: hook.filters.clone(),
        on_failure: hook.on_failure,
        pending: backlogs.map(|_| in_memory + stored.map_or(0, |stored| stored.events)),
        oldest_pending: stored.map(|stored| date(stored.oldest)),
        failing: states().any(|state| state.is_failing),
        last_error: last_error.map(|(_, error)| error.clone()),
        last_error_at: last_error.map(|(at, _)| date(Timestamp(*at))),
    }
}

fn unique<T: Ord>(mut all: Vec<T>) -> Vec<T> {
    all.sort();
    all.dedup();
    all
}

/// Checks a request, and builds the hook with a new secret.
fn prepare(context: &Context, new: HookAdd, creator: Creator) -> Result<Added, Failure> {
    if let Some(host) = &new.host {
        context.require_host(host)?;
    }
    let secret = || format!("{SECRET_PREFIX}{}", STANDARD.encode(random::bytes::<32>()));
    let normalised =
        |jid: String| BareJid::parse(&jid).map_or(jid, |parsed| parsed.as_str().to_owned());
    let added = Added {
        // The random suffix keeps a later hook of the same name from getting this one's events.
        queue: format!("{}#{:016x}", new.name, u64::from_be_bytes(random::bytes())),
        name: new.name,
        events: unique(new.events),
        filters: unique(new.filters),
        on_failure: new.on_failure,
        hosts: Vec::from_iter(new.host),
        secret: new.url.is_some().then(secret),
        url: new.url,
        jid: new.jid.map(normalised),
        timeout_ms: new.timeout_ms.unwrap_or(Hook::default().timeout_ms),
        concurrent_calls: new.concurrent_calls,
        creator: Some(creator),
        // A placeholder: the creator's rights are read from the database when the list is changed or reloaded.
        rights: Rights::default(),
    };
    if added.url.is_some() == added.jid.is_some() {
        return Err(Failure::new(
            FailureKind::Usage,
            "give either a url or a jid",
        ));
    }
    if let Some((key, what)) = added.hook().faults().first() {
        return Err(Failure::new(FailureKind::Usage, format!("{key} {what}")));
    }
    let allowed = &context.config.hook_api;
    let (is_allowed, option) = match added.url {
        Some(_) => (!allowed.networks.is_empty(), "hook_api.networks"),
        None => (allowed.allow_jids, "hook_api.allow_jids"),
    };
    if !is_allowed {
        let what = format!("this target is not allowed, because {option} is not set");
        return Err(Failure::new(FailureKind::Usage, what)
            .hint("set it in the configuration file, then run `eider reload`"));
    }
    let url = added.url.as_deref();
    if url.is_some_and(|url| is_address_outside(url, &allowed.networks)) {
        let what = "the address of the URL is outside hook_api.networks";
        return Err(Failure::new(FailureKind::Usage, what)
            .hint("use another address, or add its network to that option"));
    }
    Ok(added)
}

pub(crate) async fn add(context: &Context, new: HookAdd) -> Result<HookAdded, Failure> {
    let live = context.live()?;
    let mut added = prepare(context, new, creator(context).await?)?;
    let (name, secret) = (added.name.clone(), added.secret.clone().map(Password));
    let stored = live.hooks.change(context.storage(), |all| {
        let configured = context
            .config
            .hooks
            .iter()
            .map(|one| Name::new(&one.name, &[]));
        let others = all.iter().map(|one| Name::new(&one.name, &one.hosts));
        let taken = Vec::from_iter(others.chain(configured));
        // A name that is taken only for another host or the server is stored as `NAME@HOST`. For the same one, it is refused.
        let Some(unique) = Name::new(&name, &added.hosts).unique_among(&taken) else {
            let what = format!("the hook {name} already exists");
            return Err(Failure::new(FailureKind::Exists, what).hint("choose another name"));
        };
        added.name = unique;
        let own = all
            .iter()
            .filter(|other| other.hosts == added.hosts)
            .count();
        if own >= PER_HOST_MAX || (all.len() >= ADDED_MAX && own > 0 && !added.hosts.is_empty()) {
            let what = format!(
                "at most {PER_HOST_MAX} hooks can be added for a host, and {ADDED_MAX} in total"
            );
            return Err(Failure::new(FailureKind::Usage, what).hint("eider hook remove NAME"));
        }
        all.push(added.clone());
        Ok(())
    });
    propagate(context, stored.await).await?;
    tracing::info!(name, "hook added by command");
    Ok(HookAdded { name, secret })
}

/// The index in the stored list of the hook that a command names.
fn position(
    context: &Context,
    all: &[Added],
    name: &str,
    host: Option<&str>,
) -> Result<usize, Failure> {
    let is_configured = host.is_none() && context.config.hooks.iter().any(|hook| hook.name == name);
    // If a configured hook and a host's added hook have the same name, the name alone means the configured one.
    let is_meant = |one: &Added| {
        host.is_none_or(|host| one.hosts == [host]) && (!is_configured || one.hosts.is_empty())
    };
    let indexes = Vec::from_iter((0..all.len()).filter(|at| is_meant(&all[*at])));
    let names = Vec::from_iter(
        indexes
            .iter()
            .map(|at| Name::new(&all[*at].name, &all[*at].hosts)),
    );
    match namespace::find(&names, name)? {
        Some(at) => Ok(indexes[at]),
        None if is_configured => {
            let what = format!("the hook {name} is defined in the configuration");
            Err(Failure::new(FailureKind::Usage, what)
                .hint("change or remove it there, then run `eider reload`"))
        }
        None => Err(missing(name)),
    }
}

pub(crate) async fn adopt(
    context: &Context,
    name: &str,
    host: Option<&str>,
) -> Result<(), Failure> {
    let creator = creator(context).await?;
    let adopted = context.live()?.hooks.change(context.storage(), |all| {
        let at = position(context, all, name, host)?;
        all[at].creator = Some(creator.clone());
        Ok(())
    });
    propagate(context, adopted.await).await?;
    tracing::info!(name, by = creator.name, "hook adopted by command");
    Ok(())
}

pub(crate) async fn remove(
    context: &Context,
    name: &str,
    host: Option<&str>,
) -> Result<(), Failure> {
    let removed = context.live()?.hooks.change(context.storage(), |all| {
        let at = position(context, all, name, host)?;
        Ok(all.remove(at).queue)
    });
    let queue = propagate(context, removed.await).await?;
    discard(context.storage(), &queue).await;
    tracing::info!(name, "hook removed by command");
    Ok(())
}

/// Removes the hooks that were added for a host, so that they get nothing from a later host of the same name.
pub(crate) async fn erase_host(context: &Context, host: &str) -> Result<(), Failure> {
    let live = context.commands.live.as_ref();
    let hooks = live.map(|live| live.hooks.clone()).unwrap_or_default();
    let removed = hooks.change(context.storage(), |all| {
        let removed = all.extract_if(.., |one| one.hosts == [host]);
        Ok::<Vec<Added>, Failure>(removed.collect())
    });
    // The other members read the list again within seconds, and the host has no events meanwhile.
    for hook in removed.await? {
        discard(context.storage(), &hook.queue).await;
    }
    Ok(())
}

/// Makes the other members reload the hooks after a change. After a database error, this member reloads them instead, because the
/// write may have been committed nevertheless.
async fn propagate<T>(context: &Context, changed: Result<T, Failure>) -> Result<T, Failure> {
    if changed
        .as_ref()
        .is_err_and(|failure| failure.kind == FailureKind::Database)
    {
        let _ = context.live()?.hooks.reload().await;
    }
    let value = changed?;
    ask_members(context, true).await?;
    Ok(value)
}
