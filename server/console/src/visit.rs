//! One request for a page: its caller, its query, and the operations that it runs.
//!
//! All pages share four query parameters. `host` selects a host, `after` is the key of the last row on a list's previous page,
//! `back` is the page to which a form returns, and `done` selects the success message that is shown after that return.
//!
//! The functions that build buttons and links return `None` if the caller may not use them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::request::Parts;
use eider_admin::commands::Commands;
use eider_admin::operations::profiles::{ProfileInfo, ProfileShow};
use eider_admin::operations::users::UserFind;
use eider_admin::operations::{
    Caller, Entry, FrontEnd, Limit, Needs, Operation, Request, authorize, host_of, parse_output,
    table,
};
use eider_admin::protocol::{AccountInfo, Failure, FailureKind, Reply};
use eider_config::Host;
use eider_net::access::{Policy, Subject};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use serde_json::Value;

use crate::cell::Action;
use crate::field::Field;
use crate::format::{url, with_domain};
use crate::{inputs, submission, tasks, wording};

/// The rows on one page of a list.
pub const ROWS: usize = 50;
/// The `limit` for one page. The additional row shows whether there is another page.
pub const LIMIT: u32 = ROWS as u32 + 1;
/// How long a page waits for an operation. It is longer than members wait for each other.
const READ_TIMEOUT: Duration = Duration::from_secs(8);

/// The names and values of a query or a form.
#[derive(Clone, Default)]
pub struct Pairs(pub Vec<(String, String)>);

impl Pairs {
    pub fn parse(encoded: &[u8]) -> Self {
        Self(form_urlencoded::parse(encoded).into_owned().collect())
    }

    pub fn all(&self, name: &str) -> Vec<&str> {
        let named = self.0.iter().filter(|(key, _)| key == name);
        named.map(|(_, value)| value.as_str()).collect()
    }

    /// The first value of a name, unless it is empty.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.all(name).into_iter().find(|value| !value.is_empty())
    }

    /// Like [`Pairs::get`], but returns a copy.
    pub fn owned(&self, name: &str) -> Option<String> {
        self.get(name).map(str::to_owned)
    }
}

/// The operation with this name in the table of operations, if it is available over HTTP.
pub fn entry(name: &str) -> Option<&'static Entry> {
    let found = table().find(|entry| entry.declaration.name == name);
    found.filter(|entry| entry.declaration.front_ends.contains(&FrontEnd::Http))
}

/// The context of one authenticated request, which every page function receives.
#[derive(Clone)]
pub struct Visit {
    pub caller: Caller,
    pub commands: Arc<Commands>,
    policy: Arc<Policy>,
    pub path: String,
    pub query: Pairs,
    /// The cluster members that did not answer, and whose data is therefore missing from the page.
    pub silent: Arc<Mutex<BTreeSet<String>>>,
    /// The [`submission`] id of the form that is shown or was submitted.
    pub submission: String,
    has_changed: Arc<AtomicBool>,
}

impl<S: Sync> FromRequestParts<S> for Visit {
    type Rejection = StatusCode;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, StatusCode> {
        let caller = parts.extensions.get::<Caller>().cloned();
        let commands = parts.extensions.get::<Arc<Commands>>().cloned();
        let (caller, commands) = caller.zip(commands).ok_or(StatusCode::UNAUTHORIZED)?;
        Ok(Self {
            caller,
            commands,
            policy: parts
                .extensions
                .get::<Arc<Policy>>()
                .cloned()
                .ok_or(StatusCode::UNAUTHORIZED)?,
            path: parts.uri.path().to_owned(),
            query: Pairs::parse(parts.uri.query().unwrap_or_default().as_bytes()),
            silent: Arc::default(),
            submission: submission::new_id(),
            has_changed: Arc::default(),
        })
    }
}

impl Visit {
    /// Runs an operation as the caller. One that only reads fails after `READ_TIMEOUT`.
    pub async fn call<O: Operation>(&self, operation: O) -> Result<O::Output, Failure> {
        let timeout = (!O::DECLARATION.changes).then_some(READ_TIMEOUT);
        parse_output(self.send(Request::new(operation), timeout).await)
    }

    /// Like [`Visit::call`], for a read that may take longer than `READ_TIMEOUT`.
    pub async fn call_untimed<O: Operation>(&self, operation: O) -> Result<O::Output, Failure> {
        parse_output(self.send(Request::new(operation), None).await)
    }

    /// Like [`Visit::call_untimed`], for a request of any type.
    pub async fn run(&self, request: Request) -> Result<Value, Failure> {
        self.send(request, None).await
    }

    /// Returns the request if the caller may run it and its arguments are valid. It changes nothing.
    pub async fn check(&self, request: Request) -> Result<Request, Failure> {
        self.commands.check(self.caller.clone(), request).await
    }

    /// Whether an operation of this request has changed something.
    pub fn has_changed(&self) -> bool {
        self.has_changed.load(Ordering::Relaxed)
    }

    /// The part of a call that is compiled only once, instead of for each operation.
    fn send(
        &self,
        request: Request,
        timeout: Option<Duration>,
    ) -> BoxFuture<'_, Result<Value, Failure>> {
        Box::pin(async move {
            let needs = request.declaration().needs;
            let is_change = request.declaration().changes
                && request.0.arguments().unwrap_or_default()["dry_run"] != true;
            let note = Box::new(move |reply: Reply| self.record_silent_members(reply));
            let result = self.commands.call_json(self.caller.clone(), request, note);
            let Some(timeout) = timeout else {
                let result = result.await;
                self.has_changed
                    .fetch_or(is_change && result.is_ok(), Ordering::Relaxed);
                return result;
            };
            let answer = tokio::time::timeout(timeout, result).await;
            answer.unwrap_or_else(|_| {
                let kind = match needs {
                    Needs::Server => FailureKind::NotRunning,
                    _ => FailureKind::Database,
                };
                let what = format!("there was no answer within {timeout:?}");
                Err(Failure::new(kind, what))
            })
        })
    }

    /// Looks up the account with this address.
    pub async fn account(&self, address: &str) -> Result<AccountInfo, Failure> {
        let account = address.to_owned();
        self.call(UserFind { account }).await
    }

    /// Reads the profile of the account with this address.
    pub async fn profile(&self, address: &str) -> Result<ProfileInfo, Failure> {
        let account = address.to_owned();
        self.call(ProfileShow { account }).await
    }

    /// Records the cluster members that a progress report lists as not answering.
    pub fn record_silent_members(&self, reply: Reply) {
        if let Reply::Progress { silent, .. } = reply {
            self.silent.lock().extend(silent);
        }
    }

    /// Whether the caller may run an operation for at least one of their hosts. This only decides what is offered: the
    /// request itself is authorized when it runs.
    pub fn may(&self, operation: &str) -> bool {
        let Some(entry) = entry(operation) else {
            return false;
        };
        let config = self.commands.config.get();
        let allowed = |concerns: &[&str]| {
            authorize(&self.caller, &entry.declaration, concerns, &config).is_ok()
        };
        let Limit::Only(hosts) = &self.caller.hosts else {
            return allowed(&[]);
        };
        // The caller is limited to some hosts. Authorize a made-up request whose addresses are all on one of them.
        let served = hosts.iter().find(|host| config.host(host).is_some());
        let request = served.and_then(|host| (entry.parse)(inputs::sample(entry, host)).ok());
        request.is_some_and(|request| allowed(&request.0.addresses()))
    }

    pub fn in_cluster(&self) -> bool {
        let live = self.commands.live.as_ref();
        live.is_some_and(|live| live.cluster.is_some())
    }

    /// The hosts that the caller administers.
    pub fn hosts(&self) -> Vec<String> {
        let config = self.commands.config.get();
        let names = config.hosts.iter().map(|host| host.name.clone());
        names
            .filter(|name| self.caller.hosts.allows(name))
            .collect()
    }

    /// The current host: the selected one, or else the caller's first.
    pub fn host(&self) -> String {
        let host = self.selected_host();
        host.or_else(|| self.hosts().into_iter().next())
            .unwrap_or_default()
    }

    /// The host in this page's query, or else in that of the page in `back`.
    pub fn selected_host(&self) -> Option<String> {
        let config = self.commands.config.get();
        let named_in = |query: &Pairs| {
            let subject = ["account", "room", "group"]
                .into_iter()
                .find_map(|key| query.get(key));
            let domain = subject.and_then(|address| address.rsplit('@').next());
            let own = domain
                .and_then(|domain| host_of(domain, &config))
                .filter(|host| self.caller.hosts.allows(host));
            query.get("host").or(own).map(str::to_owned)
        };
        let back = self.query.get("back").and_then(|back| back.split_once('?'));
        let back = Pairs::parse(back.unwrap_or_default().1.as_bytes());
        named_in(&self.query).or_else(|| named_in(&back))
    }

    /// The options of the current host, if the caller administers it.
    pub fn host_options(&self) -> Result<Host, Failure> {
        let (config, name) = (self.commands.config.get(), self.host());
        let host = config
            .host(&name)
            .filter(|_| self.caller.hosts.allows(&name));
        host.cloned().ok_or_else(|| {
            Failure::new(
                FailureKind::Forbidden,
                format!("you do not administer {name}"),
            )
        })
    }

    /// Whether the current host's accounts come from a source, such as LDAP.
    pub fn has_source(&self) -> bool {
        self.host_options()
            .is_ok_and(|host| host.source.kind.is_some())
    }

    /// Adds the current host to a bare name.
    pub fn address(&self, name: &str) -> String {
        with_domain(name, &self.host())
    }

    /// The label for an account's administrative role, if it has one.
    pub fn role(&self, account: &str) -> Option<&'static str> {
        if self
            .commands
            .config
            .get()
            .admin
            .accounts
            .iter()
            .any(|admin| admin == account)
        {
            return Some("Server administrator");
        }
        let (_, host) = account.split_once('@')?;
        let subject = Subject {
            account: Some(account),
            host: Some(host),
            address: self.caller.peer,
        };
        self.policy
            .may_administer(host, &subject)
            .then_some("Administrator")
    }

    /// The selected host, or `None` for all hosts if the caller administers the whole server and has selected none.
    pub fn host_or_all(&self) -> Option<String> {
        let is_all = self.caller.hosts == Limit::All && self.query.get("host").is_none();
        (!is_all).then(|| self.host())
    }

    /// The control that selects a host, if there is a choice.
    pub fn host_filter(&self, can_show_all: bool) -> Option<Field> {
        let hosts = self.hosts();
        let all = can_show_all && self.caller.hosts == Limit::All;
        let all = all.then(|| (String::new(), "All hosts".to_owned()));
        let named = hosts.iter().map(|host| (host.clone(), host.clone()));
        let choices = all.into_iter().chain(named).collect();
        (hosts.len() > 1).then(|| self.filter("host", "Host").select(choices))
    }

    /// A control for a parameter of the query.
    pub fn filter(&self, name: &str, label: &str) -> Field {
        let value = self.query.get(name).unwrap_or_default();
        Field {
            id: format!("filter-{name}"),
            ..Field::new(name, label, value)
        }
    }

    /// A parameter that the page cannot do without.
    pub fn require(&self, name: &str) -> Result<&str, Failure> {
        self.query.get(name).ok_or_else(|| {
            let what = format!("the address of this page lacks the parameter `{name}`");
            Failure::new(FailureKind::Usage, what)
        })
    }

    /// The URL of this page with one parameter changed. An empty value removes it.
    pub fn url_with(&self, name: &str, value: &str) -> String {
        let pairs = self.query.0.iter();
        let mut query: Vec<(&str, &str)> = pairs
            .map(|(key, value)| (key.as_str(), value.as_str()))
            .filter(|(key, _)| *key != name && *key != "done")
            .collect();
        query.push((name, value));
        url(&self.path, &query)
    }

    /// Tabs that set a parameter. The first is the default.
    pub fn tabs(&self, name: &str, tabs: &[(&str, &str)]) -> Vec<Action> {
        let selected = self.query.get(name).or(tabs.first().map(|tab| tab.0));
        let mut start = self.clone();
        start.query.0.retain(|(key, _)| key != "after");
        let tabs = tabs.iter().map(|(value, label)| Action {
            is_current: selected == Some(*value),
            ..Action::link(label, start.url_with(name, value))
        });
        tabs.collect()
    }

    /// Cuts rows that were read with [`LIMIT`] to one page, and returns the links to other pages.
    pub fn pages<T>(&self, rows: &mut Vec<T>, key: impl Fn(&T) -> String) -> Vec<Action> {
        let mut links = Vec::new();
        if self.query.get("after").is_some() {
            links.push(Action::link("First page", self.url_with("after", "")));
        }
        if rows.len() > ROWS {
            rows.truncate(ROWS);
            let next = self.url_with("after", &key(&rows[ROWS - 1]));
            links.push(Action::link("Next page", next));
        }
        links
    }

    /// A button that opens the form of an operation with some arguments fixed, and then returns to this page.
    pub fn action(&self, label: &str, operation: &str, fixed: &[(&str, &str)]) -> Option<Action> {
        let back = self.url_with("done", "");
        let mut query = fixed.to_vec();
        if !fixed.iter().any(|(name, _)| *name == "back") {
            query.push(("back", back.as_str()));
        }
        let href = url(&format!("/console/run/{operation}"), &query);
        let is_safe = wording::of(operation).warning.is_empty();
        self.may(operation).then(|| Action {
            class: if is_safe { "" } else { "danger" },
            ..Action::link(label, href)
        })
    }

    /// A button that opens the form of an everyday task for the current host, and then returns to this page.
    pub fn task(&self, label: &str, name: &str, about: &[(&str, &str)]) -> Option<Action> {
        let back = self.url_with("done", "");
        let mut query = about.to_vec();
        query.push(("back", back.as_str()));
        let href = url(&format!("/console/do/{name}"), &query);
        self.may(tasks::find(name)?.operation)
            .then(|| Action::link(label, href))
    }

    /// Like [`Visit::action`], but styled as the page's main button.
    pub fn primary(&self, label: &str, operation: &str, fixed: &[(&str, &str)]) -> Option<Action> {
        self.action(label, operation, fixed).map(Action::primary)
    }

    /// The URL of another page, if the caller may run the operation that it shows.
    pub fn link(&self, operation: &str, path: &str, query: &[(&str, &str)]) -> Option<String> {
        self.may(operation).then(|| url(path, query))
    }

    /// The page of the account that an address belongs to, if it is on one of the caller's hosts.
    pub fn account_link(&self, address: &str) -> Option<String> {
        let bare = address.split('/').next().unwrap_or_default();
        let (_, host) = bare.split_once('@')?;
        let is_local = self.commands.config.get().host(host).is_some();
        let is_allowed = self.caller.hosts.allows(host) && self.caller.has_scope("accounts:read");
        (is_local && is_allowed).then(|| url("/console/accounts/show", &[("account", bare)]))
    }
}
