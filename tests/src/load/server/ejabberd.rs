//! Prepares Debian's ejabberd for a load test: its configuration, its accounts and rosters, and the command that starts it.
//!
//! ejabberd keeps accounts and rosters in Mnesia, Erlang's built-in database. They are written to a file as Erlang terms, and an
//! expression on the command line inserts them into Mnesia once ejabberd has started. Only the message archive is in PostgreSQL.
//! The `Plan` says what one measurement needs, and the `Site` has what all servers of a run share.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use super::nodes::Node;
use super::{Archive, HOST, Kind, Plan, Ports, Prepared, ROOMS, Rosters, Site, TOWN_GROUP_SIZE};
use crate::load::client::localpart;
use crate::load::scram::{Hash, ITERATIONS, Keys, SALT};
use crate::load::transport::{BOSH_PATH, WEBSOCKET_PATH};

/// The modules of Debian's configuration that clients use. Shapers, fail2ban and s2s would only
/// slow it down.
const MODULES: [&str; 17] = [
    "mod_adhoc",
    "mod_blocking",
    "mod_bosh",
    "mod_caps",
    "mod_carboncopy",
    "mod_client_state",
    "mod_disco",
    "mod_last",
    "mod_offline",
    "mod_ping",
    "mod_privacy",
    "mod_private",
    "mod_roster",
    "mod_stream_mgmt",
    "mod_vcard",
    "mod_vcard_xupdate",
    "mod_version",
];

fn configuration(site: &Site, plan: &Plan, ports: Ports) -> Result<String> {
    let host = plan.host;
    let database = Kind::Ejabberd.name();
    let mut text = format!(
        "loglevel: error\ns2s_use_starttls: required\nhosts: [\"{host}\"]\ncertfiles: [\"{}\"]\n\
         disable_sasl_mechanisms: [\"digest-md5\", \"X-OAUTH2\"]\n\
         auth_method: internal\nauth_password_format: scram\nauth_scram_hash: sha256\n\
         access_rules: {{c2s: {{allow: all}}}}\nlisten:\n",
        site.certificate.both.display()
    );
    for (port, tls) in [(ports.starttls, "starttls_required"), (ports.direct, "tls")] {
        writeln!(
            text,
            "  - {{port: {port}, ip: \"127.0.0.1\", module: ejabberd_c2s, max_stanza_size: 262144, shaper: none, \
             access: c2s, backlog: 4096, {tls}: true}}"
        )?;
    }
    writeln!(
        text,
        "  - {{port: {}, ip: \"127.0.0.1\", module: ejabberd_http, tls: true, backlog: 4096, request_handlers: \
         {{{WEBSOCKET_PATH}: ejabberd_http_ws, {BOSH_PATH}: mod_bosh}}}}",
        ports.web
    )?;
    if plan.archive == Archive::On {
        writeln!(
            text,
            "sql_type: pgsql\nsql_server: \"127.0.0.1\"\nsql_port: {}\nsql_database: {database}\n\
             sql_username: postgres\nsql_password: trusted\nsql_pool_size: 10",
            site.postgres()?.port()
        )?;
    }
    text.push_str("modules:\n");
    for module in MODULES {
        writeln!(text, "  {module}: {{}}")?;
    }
    text.push_str("  mod_pubsub: {plugins: [flat, pep]}\n");
    let archived = plan.archive == Archive::On;
    writeln!(
        text,
        "  mod_muc: {{host: {ROOMS}, max_users: 10000, default_room_options: {{max_users: 10000, mam: {archived}}}}}"
    )?;
    if archived {
        text.push_str(
            "  mod_mam: {db_type: sql, default: always, user_mucsub_from_muc_archive: true}\n",
        );
    }
    Ok(text)
}

/// Accounts and rosters as Mnesia records, one Erlang term per line. A record is a tuple of its table's name and its fields, and
/// `<<"text">>` is a string.
///
/// `passwd` has the key (user and host) and the SCRAM keys, which are the same for all accounts. `roster` has the key (user, host
/// and contact), the owner, the contact, an empty name, the subscription, the pending request (`none`), and three empty fields
/// for the groups, the request's text and additional XML.
fn records(plan: &Plan, installation: &Installation) -> Result<String> {
    // Some versions also have the hash function in the key of `passwd`, or a field `approved` after the subscription.
    let has_hash = installation.declares("ejabberd_auth.hrl", "binary(), atom()}")?;
    let hash = if has_hash { ",sha256" } else { "" };
    let has_approval = installation.declares("mod_roster.hrl", "approved")?;
    let approved = if has_approval { "false," } else { "" };
    let keys = Keys::of_run(Hash::Sha256);
    let [stored, server, salt] =
        [&keys.stored_key, &keys.server_key, SALT].map(|k| BASE64.encode(k));
    let scram =
        format!("{{scram,<<\"{stored}\">>,<<\"{server}\">>,<<\"{salt}\">>,sha256,{ITERATIONS}}}");
    let mut text = String::new();
    for index in 0..plan.accounts {
        let user_and_host = format!("<<\"{}\">>,<<\"{}\">>", localpart(index), plan.host);
        writeln!(text, "{{passwd,{{{user_and_host}{hash}}},{scram}}}.")?;
        for contact in plan.rosters.contacts(index, plan.accounts) {
            let jid = format!("{{<<\"{}\">>,<<\"{HOST}\">>,<<>>}}", localpart(contact));
            writeln!(
                text,
                "{{roster,{{{user_and_host},{jid}}},{{{user_and_host}}},{jid},<<>>,both,{approved}none,[],<<>>,[]}}."
            )?;
        }
    }
    if matches!(plan.rosters, Rosters::Town(_)) {
        for group in 0..plan.accounts / TOWN_GROUP_SIZE {
            writeln!(text, "{}", room_record(group))?;
        }
    }
    Ok(text)
}

/// A members-only room that shows real addresses. ejabberd starts it at the first join.
fn room_record(group: u32) -> String {
    let affiliation = |nick: u32| {
        let user = localpart(group * TOWN_GROUP_SIZE + nick);
        let affiliation = if nick == 0 { "owner" } else { "member" };
        format!("{{{{<<\"{user}\">>,<<\"{HOST}\">>,<<>>}},{{{affiliation},<<>>}}}}")
    };
    let affiliations: Vec<String> = (0..TOWN_GROUP_SIZE).map(affiliation).collect();
    format!(
        "{{muc_room,{{<<\"r{group}\">>,<<\"{ROOMS}\">>}},[{{persistent,true}},{{members_only,true}},{{anonymous,false}},\
         {{public,false}},{{mam,true}},{{affiliations,[{}]}}]}}.",
        affiliations.join(",")
    )
}

pub(super) async fn prepare(
    site: &Site,
    plan: &Plan,
    directory: &Path,
    ports: Ports,
    node: Option<Node>,
) -> Result<Prepared> {
    let installation = Installation::find(site.ejabberd_tree.as_deref())?;
    let config = directory.join("ejabberd.yml");
    std::fs::write(&config, configuration(site, plan, ports)?)?;
    let accounts = directory.join("accounts.term");
    // A node that joins a cluster gets the accounts and the database from the first node.
    let join_expression = node.and_then(Node::join);
    let terms = match join_expression {
        Some(_) => String::new(),
        None => records(plan, &installation)?,
    };
    std::fs::write(&accounts, terms)?;
    let mut database_pid = None;
    if plan.archive == Archive::On {
        let postgres = site.postgres()?;
        if join_expression.is_none() {
            let name = Kind::Ejabberd.name();
            let schema = installation.root.join("usr/share/ejabberd/sql/pg.sql");
            postgres.database(name).await?;
            postgres.run_file(name, &schema).await?;
        }
        database_pid = Some(postgres.pid()?);
    }
    // `ok` is an Erlang expression that does nothing.
    let before_load = join_expression.as_deref().unwrap_or("ok");
    let (mut command, ready_marker) =
        installation.command(directory, &config, &accounts, before_load);
    if let Some(node) = node {
        node.distribute(&mut command, directory)?;
    }
    Ok(Prepared {
        command,
        database_pid,
        ready_marker: Some(ready_marker),
    })
}

/// The command that runs ejabberd with this configuration and these Mnesia records, and a marker
/// file that appears when it is ready.
pub fn command(directory: &Path, config: &Path, records: &Path) -> Result<(Command, PathBuf)> {
    Ok(Installation::find(None)?.command(directory, config, records, "ok"))
}

/// The version of the ejabberd that this run measures.
pub fn version(site: &Site) -> Result<String> {
    Ok(Installation::find(site.ejabberd_tree.as_deref())?.version)
}

const LIBRARIES: &str = "/usr/lib/x86_64-linux-gnu";

/// ejabberd's files, on this system or in the tree of another Debian release.
struct Installation {
    root: PathBuf,
    /// ejabberd's own directory below `root`.
    library: PathBuf,
    version: String,
}

impl Installation {
    fn find(tree: Option<&Path>) -> Result<Self> {
        let root = tree.unwrap_or(Path::new("/")).to_owned();
        let libraries = root.join(LIBRARIES.trim_start_matches('/'));
        let all = std::fs::read_dir(libraries).into_iter().flatten().flatten();
        let found = all
            .map(|entry| entry.path())
            .find(|path| path.join("ebin/ejabberd.app").exists());
        let library =
            found.with_context(|| format!("ejabberd is not installed in {}", root.display()))?;
        // The directory is named ejabberd-23.01 or ejabberd-23.01-1.
        let name = library.file_name().and_then(|name| name.to_str());
        let version = name.and_then(|name| name.split('-').nth(1));
        let version = version
            .context("ejabberd's directory names no version")?
            .to_owned();
        Ok(Self {
            root,
            library,
            version,
        })
    }

    /// Whether a header file contains this text: Mnesia's records differ between versions.
    fn declares(&self, header: &str, text: &str) -> Result<bool> {
        let file = self.library.join("include").join(header);
        let content = std::fs::read_to_string(&file).with_context(|| file.display().to_string())?;
        Ok(content.contains(text))
    }

    /// The Erlang runtime. That of a tree needs the tree's libraries, so it sees the tree's `/usr` as its own.
    fn erl(&self) -> Command {
        if self.root == Path::new("/") {
            return Command::new("erl");
        }
        let enter = r#"mount --bind -o ro "$0/usr" /usr && exec /usr/bin/erl "$@""#;
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", enter]).arg(&self.root);
        command
    }

    /// As [`command`]. `before_load` is an Erlang expression that is evaluated before the records are loaded.
    fn command(
        &self,
        directory: &Path,
        config: &Path,
        records: &Path,
        before_load: &str,
    ) -> (Command, PathBuf) {
        // Mnesia's tables are there only once ejabberd has started: the accounts are loaded right after that, and
        // clients wait for the marker.
        let ready_marker = directory.join("accounts.done");
        let load = format!(
            "{before_load}, {{ok, T}} = file:consult(\"{}\"), [mnesia:dirty_write(R) || R <- T], ok = file:write_file(\"{}\", <<>>).",
            records.display(),
            ready_marker.display()
        );
        let mut command = self.erl();
        // `+K true` enables kernel polling, and `+P` is the limit on Erlang processes.
        command.args(["-noinput", "+K", "true", "+P", "250000"]);
        // Schedulers that spin while they wait would count as CPU time, and would take it from the database and the clients.
        command.args(["+sbwt", "none", "+sbwtdcpu", "none", "+sbwtdio", "none"]);
        command
            .args(["-mnesia", "dir"])
            .arg(format!("\"{}\"", directory.join("mnesia").display()));
        command
            .args(["-s", "ejabberd", "-eval", &load])
            .current_dir(directory);
        command
            .env("HOME", directory)
            .env("EJABBERD_CONFIG_PATH", config);
        command.env("EJABBERD_LOG_PATH", directory.join("ejabberd.log"));
        command
            .env("ERL_CRASH_DUMP", "/dev/null")
            .env("ERL_MAX_PORTS", "32000")
            .env("ERL_LIBS", LIBRARIES);
        (command, ready_marker)
    }
}
