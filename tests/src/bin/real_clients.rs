//! Runs the real clients of `tests/clients/` against a server: `real_clients [--against-prosody | WAY] [NAME…]`.
//!
//! Each client uses the first route that is listed for it, or all of them with
//! `EIDER_TESTS_LONG=1`. WAY selects a route instead: `--directly`, `--nginx` (configured as in the
//! manual), or `--members` (three members behind a round-robin HAProxy).
//!
//! Each `tests/clients/NAME/run` gets the server's address, its CA certificate and two accounts in
//! the environment, and must print `N passed, N failed` at the end.

use anyhow::{Context, Result};
use eider_tests::harness::{
    Cluster, Kind, OidcProvider, ReverseProxy, Server, Slapd, free_port, is_long, repository,
};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

/// Contains `½`, which clients normalise differently before they derive keys (RFC 5802 §2.2).
const PASSWORD: &str = "what-light-through-½-a-window";

/// The exit code of `timeout` when it has ended the client.
const TIMED_OUT: i32 = 124;

/// How clients reach the server.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ClientRoute {
    Directly,
    Nginx,
    Members,
}
use ClientRoute::{Directly, Members, Nginx};

/// Each route with its command-line option and its description in the report.
const ROUTES: [(ClientRoute, &str, &str); 3] = [
    (Directly, "--directly", ""),
    (Nginx, "--nginx", " through nginx"),
    (Members, "--members", " of three members behind a haproxy"),
];

/// The clients in running order, each with its routes.
const CLIENTS: [(&str, &[ClientRoute]); 29] = [
    ("slixmpp", &[Members, Directly]),
    ("aioxmpp", &[Directly]),
    ("nbxmpp", &[Directly]),
    ("nbxmpp7", &[Directly, Members]),
    ("xmppjs", &[Members, Directly]),
    ("goxmpp", &[Directly, Members]),
    ("gosendxmpp", &[Directly, Members]),
    ("sendxmpp", &[Directly]),
    ("profanity", &[Directly]),
    ("smack", &[Directly]),
    ("spade", &[Directly]),
    ("weblibs", &[Directly, Nginx, Members]),
    ("strophe16", &[Directly]),
    ("sharing", &[Nginx, Directly, Members]),
    ("pages", &[Directly]),
    ("quickstart", &[Directly]),
    // These change the configuration, so they are the last.
    ("push", &[Directly]),
    ("chat", &[Directly]),
    ("converse", &[Directly]),
    ("omemo", &[Directly]),
    ("console", &[Directly]),
    // This one kills a member.
    ("messenger", &[Directly, Members]),
    ("sso", &[Directly]),
    ("family", &[Directly]),
    ("school", &[Directly]),
    ("company", &[Directly]),
    ("webkit", &[Directly]),
    ("apps", &[Directly]),
    ("encryption", &[Directly]),
];

/// These follow people through a whole task, each on a server of its own.
const STORIES: [&str; 6] = [
    "family",
    "school",
    "company",
    "webkit",
    "apps",
    "encryption",
];

/// These get the server's command line, in `EIDER_COMMAND`.
const RUN_COMMANDS: [&str; 11] = [
    "console",
    "messenger",
    "push",
    "chat",
    "converse",
    "quickstart",
    "family",
    "school",
    "webkit",
    "apps",
    "encryption",
];

/// These get a server of their own, which differs from the defaults only by this configuration.
const OWN_CONFIGS: [(&str, &str); 2] = [
    ("spade", ""),
    ("strophe16", "login.web_downgrade_protection = false"),
];

struct Outcome {
    name: &'static str,
    passed: bool,
    /// The client's summary line, `N passed, N failed`.
    summary: String,
    took: Duration,
}

/// The shared configuration. Some clients need an administrator, or register their own accounts.
const CONFIG: &str = "hosts = [{ name = 'localhost', registration = true, \
    admins = ['smack-romeo@localhost', 'pages-romeo@localhost'] }]\n\
    [file_proxy]\nenabled = true\n[registration]\naccounts_per_address_per_hour = 1000\n";

/// Additional configuration that gives every page of the console some content.
const CONSOLE_CONFIG: &str = "archive.admin_access = true\nhook_api.allow_jids = true\n\
    commands = [{ name = 'greet', description = 'Prints a name.', command = ['printenv', 'ARG_PERSON'], \
    arguments = [{ name = 'person', description = 'Whom to greet.' }] }]";

/// The host's other accounts come from a provider.
const SSO_CONFIG: &str =
    "[[hosts]]\nname = 'localhost'\n[hosts.source]\nlocal_accounts = ['sso-romeo', 'sso-juliet']\n";

/// The client ports on 127.0.0.1: STARTTLS, direct TLS and HTTPS.
type Ports = [u16; 3];

/// The directory into which the `omemo` client unpacks the library.
fn omemo_directory(server: &Server) -> PathBuf {
    server.directory.join("omemo")
}

async fn reconfigure(servers: &[&Server], config: &str) -> Result<()> {
    for server in servers {
        server.change_config(config)?;
        server.command(&["reload".to_owned()], "").await?;
    }
    Ok(())
}

async fn run(name: &'static str, server: &Server, ports: Ports) -> Result<Outcome> {
    // This only ends a client that hangs. Beside other suites, a scenario can take six times as long as alone.
    let seconds = if is_long() { 1_800 } else { 900 };
    let users = ["romeo", "juliet"].map(|role| format!("{name}-{role}"));
    server.add_accounts(&users, PASSWORD).await?;
    let directory = repository().join("tests/clients").join(name);
    let began = Instant::now();
    println!("\n== {name}");
    let mut command = Command::new("timeout");
    if RUN_COMMANDS.contains(&name) {
        let eider = server.command_line()?;
        let words = std::iter::once(eider.get_program()).chain(eider.get_args());
        let words: Vec<_> = words.map(|word| word.to_string_lossy()).collect();
        command.env("EIDER_COMMAND", serde_json::to_string(&words)?);
    }
    command
        .args(["--kill-after=10", &seconds.to_string()])
        .arg(directory.join("run"))
        .current_dir(&directory)
        .env("EIDER_HOST", &server.domain)
        .env("EIDER_PORT", ports[0].to_string())
        .env("EIDER_DIRECT_PORT", ports[1].to_string())
        .env("EIDER_WEB_PORT", ports[2].to_string())
        .env("EIDER_HTTP_PORT", server.http_port.to_string())
        .env("EIDER_CA", &server.authority)
        .env("EIDER_ROMEO", format!("{}@{}", users[0], server.domain))
        .env("EIDER_JULIET", format!("{}@{}", users[1], server.domain))
        .env("EIDER_PASSWORD", PASSWORD)
        .env("EIDER_OMEMO_DIRECTORY", omemo_directory(server))
        .env("LC_ALL", "C.UTF-8")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let output = tokio::task::spawn_blocking(move || command.output())
        .await?
        .with_context(|| format!("{}", directory.display()))?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    print!("{text}");
    if output.status.code() == Some(TIMED_OUT) {
        println!("FAILED  {name} was ended after {seconds} s");
    }
    let summary = text
        .lines()
        .rfind(|line| line.contains(" passed, "))
        .unwrap_or("no result");
    let passed = output.status.success() && summary.ends_with(" 0 failed");
    if !passed {
        // Libraries log every connection that a scenario cuts, so show their errors only on
        // failure.
        eprint!("{}", String::from_utf8_lossy(&output.stderr));
    }
    let (summary, took) = (summary.to_owned(), began.elapsed());
    Ok(Outcome {
        name,
        passed,
        summary,
        took,
    })
}

/// A directory in which everybody is in the group Staff, and the first employee is also in Admins.
fn company_directory() -> Result<Slapd> {
    let slapd = Slapd::start("sizelimit unlimited")?;
    let (mut people, mut staff) = (String::new(), String::new());
    for number in 0..if is_long() { 2_000_usize } else { 6 } {
        let known = ["Anna Berg", "Bob Stone", "Carla Diaz"]
            .get(number)
            .copied();
        let name = known.map_or_else(|| format!("Employee {number}"), str::to_owned);
        let (dn, surname) = (
            Slapd::dn(&format!("e{number}")),
            name.rsplit(' ').next().unwrap_or_default(),
        );
        people += &format!(
            "dn: {dn}\nobjectClass: inetOrgPerson\nuid: e{number}\ncn: {name}\nsn: {surname}\nuserPassword: {PASSWORD}\n\n"
        );
        staff += &format!("member: {dn}\n");
    }
    let group = |name: &str| {
        format!("dn: cn={name},ou=groups,dc=example,dc=org\nobjectClass: groupOfNames\n")
    };
    slapd.change(&format!(
        "{people}{}{staff}\n{}member: {}\n",
        group("Staff"),
        group("Admins"),
        Slapd::dn("e0")
    ))?;
    Ok(slapd)
}

async fn run_story(name: &'static str) -> Result<Outcome> {
    let mut config = format!(
        "[[hosts]]\nname = 'localhost'\nconsole_login = true\nadmins = ['{name}-romeo@localhost']\n"
    );
    let directory = (name == "company").then(company_directory).transpose()?;
    config += &match &directory {
        Some(slapd) => format!(
            "[hosts.source]\nkind = 'ldap'\nlist_users = true\nlocal_accounts = ['company-romeo', 'company-juliet']\n\
             [hosts.source.ldap]\n{}group_base = 'ou=groups,dc=example,dc=org'\n\
             admin_group = 'cn=Admins,ou=groups,dc=example,dc=org'\n",
            slapd.options()
        ),
        None => "max_accounts = 700\n[[hosts]]\nname = 'outside.test'\n".to_owned(),
    };
    let server = Server::start(Kind::Eider, &config)?;
    run(name, &server, server.ports()).await
}

/// Gives the members the example's configuration, and lists them in a file for the scenario.
async fn prepare_messenger(members: &[&Server]) -> Result<()> {
    let example = std::fs::read_to_string(repository().join("docs/examples/messenger/eider.toml"))?;
    let example = example.replace(
        "[[push.services]]",
        "[[push.services]]\nnetworks = ['127.0.0.1/32']",
    );
    let source = "local_accounts = ['messenger-romeo', 'messenger-juliet']";
    reconfigure(
        members,
        &format!("{example}{source}\njwt.secret = '{PASSWORD}{PASSWORD}'"),
    )
    .await?;
    let mut listed = Vec::new();
    for member in members {
        let status = member
            .json_rows(&["cluster", "status"])?
            .pop()
            .context("no status")?;
        let api = format!("http://{}:{}", member.address, member.http_port);
        listed.push(
            serde_json::json!({ "id": status["member"], "pid": member.process_id(), "api": api }),
        );
    }
    Ok(std::fs::write(
        members[0].directory.join("members.json"),
        serde_json::to_vec(&listed)?,
    )?)
}

/// Runs these clients against one server or cluster, all by the same route.
async fn run_all(clients: &[&'static str], kind: Kind, route: ClientRoute) -> Result<Vec<Outcome>> {
    let (cluster, single, _front);
    let (servers, ports) = match route {
        Directly => {
            single = Server::start(kind, CONFIG)?;
            (vec![&single], single.ports())
        }
        Nginx => {
            let (port, own) = (free_port()?, free_port()?);
            let config = format!(
                "{CONFIG}[web]\npublic_port = {port}\n[[listeners.web]]\naddress = '127.0.0.1'\nport = {own}\n\
                 tls = 'none'\nhttp_proxy_networks = ['127.0.0.1']\n"
            );
            single = Server::start(kind, &config)?;
            let certificate = single.directory.join("data/local-authority/localhost.pem");
            let address = Ipv4Addr::LOCALHOST;
            let block = ReverseProxy::block_from_manual(address, own)?;
            _front = ReverseProxy::nginx(address, port, &certificate, &block)?;
            (vec![&single], [single.port, single.direct_port, port])
        }
        Members => {
            cluster = Cluster::start(3, CONFIG)?;
            let (haproxy, ports) = ReverseProxy::haproxy(&cluster)?;
            let members: Vec<&Server> = cluster.members.iter().map(|member| &**member).collect();
            reconfigure(&members, &format!("[web]\npublic_port = {}", ports[2])).await?;
            _front = haproxy;
            if clients.contains(&"messenger") {
                cluster.wait_until_fault_tolerant()?;
            }
            (members, ports)
        }
    };
    let (server, mut outcomes) = (servers[0], Vec::new());
    for name in clients {
        if STORIES.contains(name) {
            outcomes.push(run_story(name).await?);
            continue;
        }
        if let Some((_, config)) = OWN_CONFIGS.iter().find(|(client, _)| client == name) {
            let own = Server::start(kind, config)?;
            outcomes.push(run(name, &own, own.ports()).await?);
            continue;
        }
        if *name == "omemo" {
            // The option would make `/chat` serve Converse to later scenarios.
            let own = Server::start(kind, "")?;
            let directory = omemo_directory(&own);
            let config = format!("web.omemo_directory = '{}'", directory.display());
            reconfigure(&[&own], &config).await?;
            outcomes.push(run(name, &own, own.ports()).await?);
            continue;
        }
        if *name == "messenger" && route == Members {
            prepare_messenger(&servers).await?;
        }
        if *name == "console" {
            reconfigure(&servers, CONSOLE_CONFIG).await?;
        }
        let provider = (*name == "sso").then(OidcProvider::start).transpose()?;
        if let Some(provider) = &provider {
            reconfigure(&servers, &format!("{SSO_CONFIG}{}", provider.source())).await?;
        }
        outcomes.push(run(name, server, ports).await?);
    }
    Ok(outcomes)
}

#[tokio::main]
async fn main() -> Result<ExitCode> {
    let (mut kind, mut only) = (Kind::Eider, None);
    let mut names = Vec::new();
    for argument in std::env::args().skip(1) {
        let route = ROUTES.iter().find(|(_, option, _)| *option == argument);
        match route {
            Some((route, ..)) => only = Some(*route),
            None if argument == "--against-prosody" => {
                (kind, only) = (Kind::Prosody, Some(Directly))
            }
            None => names.push(argument),
        }
    }
    let (mut lines, mut all_passed) = (Vec::new(), true);
    for (route, _, description) in ROUTES {
        let uses_route = |routes: &[ClientRoute]| match only {
            Some(only) => only == route,
            None if is_long() => routes.contains(&route),
            None => routes[0] == route,
        };
        let is_named = |name: &str| names.is_empty() || names.iter().any(|wanted| wanted == name);
        let clients = CLIENTS
            .iter()
            .filter(|(name, routes)| uses_route(routes) && is_named(name));
        let clients: Vec<_> = clients.map(|(name, _)| *name).collect();
        if clients.is_empty() {
            continue;
        }
        println!("\n==== real clients{description}");
        lines.push(format!("\nreal clients{description}:"));
        for outcome in run_all(&clients, kind, route).await? {
            let verdict = if outcome.passed { "ok    " } else { "FAILED" };
            let (name, summary, seconds) = (outcome.name, outcome.summary, outcome.took.as_secs());
            lines.push(format!("{verdict} {name:12} {summary} ({seconds} s)"));
            all_passed &= outcome.passed;
        }
    }
    println!("{}", lines.join("\n"));
    Ok(match all_passed && !lines.is_empty() {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
    })
}
