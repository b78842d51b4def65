//! Calls every operation through every front end that offers it. Each call must succeed with the right credentials, and be
//! refused for a caller that lacks the operation's scope or administers only another host. An operation without a case in
//! `operations.toml` fails these tests.
//!
//! A `Case` is one call, which its `by_` methods (`front_ends.rs`) send through the different front ends. Each test starts its
//! own server and runs the cases in the file's order, so a case can rely on the effects of earlier ones. If a case has `fails`,
//! even an authorized call must fail with that text.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use anyhow::{Context as _, Result};
use eider_admin::operations::{Entry, FrontEnd, table};
use eider_tests::harness::Server;
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;
use serde_json::{Value, json};

use super::front_ends::{Case, Outcome};
use super::start;

const CONFIG: &str = "
    archive.admin_access = true
    hook_api.allow_jids = true
    commands = [{ name = 'nothing', command = ['true'], hosts = ['localhost'] }]
    [[hosts]]
    name = 'localhost'
    admins = ['admin@localhost']
    extended_admin_commands = true
    [[hosts]]
    name = 'other.localhost'
    admins = ['admin@localhost', 'other@localhost']
    extended_admin_commands = true";

/// Operations that the API offers, but that have no command of their own.
const WITHOUT_COMMAND: &str = "announce backup-status conversation-set database disabled-users mechanism-list motd-set notice-show \
    online-users room-moderate upload-create user-count user-find user-presence welcome-set";

/// A server, and the calls to make.
struct Bench {
    server: Server,
    /// A token with every scope.
    token: String,
    cases: Vec<(Case, &'static Entry)>,
    /// The scope of each operation in the server's OpenAPI document.
    scopes: BTreeMap<String, String>,
    /// The session that the cases list and close.
    _anna: Client,
    /// The calls that did not end as expected.
    problems: Vec<String>,
}

impl Bench {
    async fn start() -> Result<Self> {
        let (server, _) = start(CONFIG, &["anna@localhost"]).await?;
        let token = server.token("root --scope all,archive:read").await?;
        std::fs::write(server.directory.join("people.csv"), "User name\nanna")?;
        let text = include_str!("operations.toml")
            .replace("DIRECTORY", &server.directory.to_string_lossy());
        let mut file: HashMap<String, Vec<Case>> = toml::from_str(&text)?;
        let mut entries: BTreeMap<_, _> = table()
            .map(|entry| (entry.declaration.name, entry))
            .collect();
        let mut cases = Vec::new();
        for case in file.remove("case").unwrap_or_default() {
            let entry = entries.remove(case.name.as_str());
            let entry =
                entry.with_context(|| format!("{} is unknown or has two cases", case.name))?;
            cases.push((case, entry));
        }
        assert!(
            entries.is_empty(),
            "operations.toml lacks {:?}",
            entries.keys()
        );

        let document = server
            .http("GET", "/api/v1/openapi.json", &[], "")
            .await?
            .json();
        let mut scopes = BTreeMap::new();
        for item in document["paths"].as_object().context("no paths")?.values() {
            let operation = item.get("get").unwrap_or(&item["post"]);
            let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
            scopes.insert(
                text(&operation["operationId"]),
                text(&operation["security"][0]["token"][0]),
            );
        }
        for (case, entry) in &cases {
            let is_offered = entry.declaration.front_ends.contains(&FrontEnd::Http);
            assert_eq!(scopes.contains_key(&case.name), is_offered, "{}", case.name);
        }
        let _anna = Client::log_in(Transport::Direct, &server, ("anna", PASSWORD), "desk").await?;
        Ok(Self {
            server,
            token,
            cases,
            scopes,
            _anna,
            problems: Vec::new(),
        })
    }

    /// Creates a token with this name and these rights. For the console, returns a session cookie instead, which it gets by
    /// creating a login link and submitting it.
    async fn credential(&self, by: HttpFrontEnd, name: &str, rights: &Value) -> Result<String> {
        if by == HttpFrontEnd::Console {
            let link = self
                .server
                .api(&self.token, "console-link", rights.clone())
                .await?
                .json();
            let path = link["result"]["path"]
                .as_str()
                .and_then(|path| path.split_once('?'));
            let (path, form) = path.with_context(|| link.to_string())?;
            return self.server.http("POST", path, &[], form).await?.cookie();
        }
        let mut arguments = rights.clone();
        arguments["name"] = name.into();
        let new = self
            .server
            .api(&self.token, "token-add", arguments)
            .await?
            .json();
        Ok(new["result"]["token"]
            .as_str()
            .with_context(|| new.to_string())?
            .to_owned())
    }

    async fn call(&self, by: HttpFrontEnd, case: &Case, credential: &str) -> Result<Outcome> {
        match by {
            HttpFrontEnd::Api => case.by_api(&self.server, credential).await,
            HttpFrontEnd::Command => case.by_remote_command(&self.server, credential),
            HttpFrontEnd::Console => case.by_console(&self.server, credential).await,
        }
    }

    fn finish(self) -> Result<()> {
        assert!(self.problems.is_empty(), "{}", self.problems.join("\n"));
        Ok(())
    }
}

/// The front ends that use HTTP.
#[derive(Clone, Copy, PartialEq, Eq)]
enum HttpFrontEnd {
    Api,
    Command,
    Console,
}

/// Describes the outcome of an allowed call, if it is wrong.
fn success_problem(case: &Case, outcome: Outcome) -> Option<String> {
    match (&outcome, &case.fails) {
        (Outcome::Done, None) => None,
        (Outcome::Failed(text), Some(part)) if text.contains(part) => None,
        _ => Some(format!("{}: {outcome:?}", case.name)),
    }
}

/// Describes the outcome of a forbidden call, unless it is a refusal whose text contains `part`.
fn refusal_problem(case: &Case, outcome: Outcome, part: &str) -> Option<String> {
    let is_forbidden = matches!(&outcome, Outcome::Forbidden(text) if text.contains(part));
    (!is_forbidden).then(|| {
        format!(
            "{}, expected a refusal with {part:?}: {outcome:?}",
            case.name
        )
    })
}

/// Runs each case three times: with all scopes except its own, with all scopes but for another host, and with only its own scope.
/// Only the last call may be allowed.
async fn over_http(by: HttpFrontEnd) -> Result<()> {
    let mut bench = Bench::start().await?;
    let all: BTreeSet<_> = bench.scopes.values().collect();
    let rights = json!({ "scopes": all, "hosts": ["other.localhost"] });
    let other_host = bench.credential(by, "other-host", &rights).await?;
    let mut credentials = HashMap::new();
    for scope in &all {
        let name = scope.replace(':', "-");
        let others: Vec<_> = all.iter().filter(|other| *other != scope).collect();
        let only = bench
            .credential(by, &name, &json!({ "scopes": [scope] }))
            .await?;
        let without = bench
            .credential(by, &format!("no-{name}"), &json!({ "scopes": others }))
            .await?;
        credentials.insert(*scope, (only, without));
    }
    for (case, _) in &bench.cases {
        let Some(scope) = bench.scopes.get(&case.name) else {
            continue;
        };
        if by == HttpFrontEnd::Command && WITHOUT_COMMAND.split(' ').any(|name| name == case.name) {
            continue;
        }
        let (only, without) = &credentials[scope];
        let outcome = bench.call(by, case, without).await?;
        bench.problems.extend(refusal_problem(case, outcome, scope));
        let outcome = bench.call(by, case, &other_host).await?;
        bench
            .problems
            .extend(refusal_problem(case, outcome, "host"));
        let outcome = bench.call(by, case, only).await?;
        bench.problems.extend(match (by, case.name.as_str()) {
            // A console session cannot create another login link, even with the scope for it.
            (HttpFrontEnd::Console, "console-link") => {
                refusal_problem(case, outcome, "session cannot")
            }
            _ => success_problem(case, outcome),
        });
    }
    bench.finish()
}

#[tokio::test]
async fn through_the_api() -> Result<()> {
    over_http(HttpFrontEnd::Api).await
}

#[tokio::test]
async fn through_the_remote_command_line() -> Result<()> {
    over_http(HttpFrontEnd::Command).await
}

#[tokio::test]
async fn through_the_console() -> Result<()> {
    over_http(HttpFrontEnd::Console).await
}

/// Whoever can open the socket has every right, so nothing is refused here.
#[tokio::test]
async fn through_the_control_socket() -> Result<()> {
    let mut bench = Bench::start().await?;
    for (case, entry) in &bench.cases {
        let outcome = case.by_control_socket(&bench.server, entry).await?;
        bench.problems.extend(success_problem(case, outcome));
    }
    bench.finish()
}

/// Ad-hoc commands are sent by accounts, which have no scopes: an account either administers a host or does not. `admin`
/// administers all hosts, `other` only `other.localhost`, and `user` none.
#[tokio::test]
async fn through_ad_hoc_commands() -> Result<()> {
    let mut bench = Bench::start().await?;
    let users = ["admin", "other", "user"];
    bench
        .server
        .add_accounts(&users.map(str::to_owned), PASSWORD)
        .await?;
    let log_in = |user| Client::log_in(Transport::Direct, &bench.server, (user, PASSWORD), "desk");
    let [admin, other, user] = users.map(log_in);
    let (mut admin, mut other, mut user) = tokio::try_join!(admin, other, user)?;
    for (case, entry) in &bench.cases {
        // Skip the operations that no ad-hoc command uses. `cluster-status` is used only by the commands `restart` and
        // `shutdown`, and only in a cluster, so it cannot be reached on this single server.
        if !entry.declaration.front_ends.contains(&FrontEnd::AdHoc) || case.name == "cluster-status"
        {
            // Other cases send their commands to the host `new.localhost`, so it is added and removed through the API.
            if case.name == "host-add" || case.name == "host-remove" {
                case.by_api(&bench.server, &bench.token).await?;
            }
            continue;
        }
        for stranger in [&mut user, &mut other] {
            // With `None`, the command goes to the host that the case names, which neither of these accounts administers.
            let outcome = case.by_ad_hoc(stranger, None).await?;
            bench.problems.extend(refusal_problem(case, outcome, ""));
        }
        // If the command names an account in the field `accountjid`, `other` also sends it to its own host. It may run commands
        // there, but must not reach an account of another host that way.
        if case
            .ad_hoc
            .as_ref()
            .is_some_and(|words| words.contains("accountjid"))
        {
            let outcome = case.by_ad_hoc(&mut other, Some("other.localhost")).await?;
            let is_refused = matches!(&outcome, Outcome::Failed(text) if text.contains("not an account on other.localhost"));
            assert!(is_refused, "{}: {outcome:?}", case.name);
        }
        let outcome = case.by_ad_hoc(&mut admin, None).await?;
        bench.problems.extend(success_problem(case, outcome));
    }
    bench.finish()
}
