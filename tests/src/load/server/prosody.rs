//! Debian's prosody: its configuration and its flat files.

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use eider_xmpp::payload::vcard::hex;

use super::{Archive, HOST, Kind, PUBSUB, Plan, Ports, Prepared, ROOMS, Site};
use crate::harness::prosody;
use crate::load::client::localpart;
use crate::load::scram::{Hash, ITERATIONS, Keys, SALT};
use crate::load::transport::{BOSH_PATH, WEBSOCKET_PATH};

/// The modules of Debian's configuration that clients use. Limits, s2s and registration would only
/// slow it down.
const MODULES: &str = "'disco';'bosh';'websocket';'roster';'saslauth';'tls';'blocklist';'bookmarks';'carbons';'pep';'private';'smacks';\
    'vcard4';'vcard_legacy';'csi_simple';'ping';'time';'uptime';'version';'posix'";

fn configuration(site: &Site, plan: &Plan, directory: &Path, ports: Ports) -> Result<String> {
    let at = directory.display();
    let archived = plan.archive == Archive::On;
    let mam = if archived { ";'mam'" } else { "" };
    let host = plan.host;
    let database = Kind::Prosody.name();
    let mut text = format!(
        "run_as_root = true; pidfile = '{at}/prosody.pid'; data_path = '{at}/data'\n\
         modules_enabled = {{ {MODULES}{mam} }}; modules_disabled = {{ 's2s' }}\n\
         c2s_ports = {{ {} }}; c2s_direct_tls_ports = {{ {} }}; interfaces = {{ '127.0.0.1' }}\n\
         authentication = 'internal_hashed'; password_hash = 'SHA-256'; default_iteration_count = {ITERATIONS}\n\
         c2s_require_encryption = true; log = {{ warn = '{at}/prosody.log' }}; plugin_paths = {{}}\n\
         ssl = {{ certificate = '{}'; key = '{}' }}; c2s_direct_tls_ssl = ssl; https_ssl = ssl; \
         http_ports = {{}}; https_ports = {{ {} }}; https_interfaces = {{ '127.0.0.1' }}; \
         http_paths = {{ bosh = '{BOSH_PATH}'; websocket = '{WEBSOCKET_PATH}' }}\n\
         network_settings = {{ backlog = 4096 }}\n",
        ports.starttls,
        ports.direct,
        site.certificate.certificate.display(),
        site.certificate.key.display(),
        ports.web,
    );
    if archived {
        writeln!(
            text,
            "default_archive_policy = true; archive_expires_after = 'never'; storage = {{ archive = 'sql'; muc_log = 'sql' }}\n\
             sql = {{ driver = 'PostgreSQL'; database = '{database}'; username = 'postgres'; password = 'trusted'; \
             host = '127.0.0.1'; port = {} }}",
            site.postgres()?.port()
        )?;
    }
    writeln!(text, "VirtualHost '{host}'")?;
    // Only the service's administrators may create nodes.
    let owner = localpart(0);
    writeln!(
        text,
        "Component '{PUBSUB}' 'pubsub'\nadmins = {{ '{owner}@{HOST}' }}"
    )?;
    writeln!(text, "Component '{ROOMS}' 'muc'")?;
    if archived {
        text.push_str(
            "modules_enabled = { 'muc_mam' }; muc_log_by_default = true; muc_log_expires_after = 'never'\n",
        );
    }
    Ok(text)
}

fn accounts(plan: &Plan, directory: &Path) -> Result<()> {
    let keys = Keys::of_run(Hash::Sha256);
    let account = format!(
        "return {{ iteration_count = {ITERATIONS}; salt = \"{}\"; stored_key = \"{}\"; server_key = \"{}\"; }};\n",
        String::from_utf8_lossy(SALT),
        hex(&keys.stored_key),
        hex(&keys.server_key)
    );
    let data = prosody::host_directory(directory, plan.host);
    for store in ["accounts", "roster"] {
        std::fs::create_dir_all(data.join(store))?;
    }
    for index in 0..plan.accounts {
        let file = format!("{}.dat", localpart(index));
        std::fs::write(data.join("accounts").join(&file), &account)?;
        let contacts = plan.rosters.contacts(index, plan.accounts);
        if contacts.is_empty() {
            continue;
        }
        let mut roster = String::from("return { [false] = { version = 1; pending = {}; };\n");
        for contact in contacts {
            let contact = localpart(contact);
            writeln!(
                roster,
                "[\"{contact}@{HOST}\"] = {{ subscription = \"both\"; groups = {{}}; }};"
            )?;
        }
        roster.push_str("};\n");
        std::fs::write(data.join("roster").join(&file), roster)?;
    }
    Ok(())
}

pub(super) async fn prepare(
    site: &Site,
    plan: &Plan,
    directory: &Path,
    ports: Ports,
) -> Result<Prepared> {
    let config = directory.join(prosody::CONFIG_FILE);
    std::fs::write(&config, configuration(site, plan, directory, ports)?)?;
    accounts(plan, directory)?;
    let mut database_pid = None;
    if plan.archive == Archive::On {
        site.postgres()?.database(Kind::Prosody.name()).await?;
        database_pid = Some(site.postgres()?.pid()?);
    }
    Ok(Prepared {
        command: command(site, directory),
        database_pid,
        ready_marker: None,
    })
}

/// The Prosody of a tree needs the tree's libraries, so it sees the tree's `/usr` as its own.
fn command(site: &Site, directory: &Path) -> Command {
    let installed = prosody::command(directory);
    let Some(tree) = &site.prosody_tree else {
        return installed;
    };

    let enter = r#"mount --bind -o ro "$0/usr" /usr && exec /usr/bin/prosody "$@""#;
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", enter]).arg(tree);
    command.args(installed.get_args()).current_dir(directory);
    command
}

/// The version of the Debian package that this run measures.
pub fn version(site: &Site) -> Result<String> {
    let root = site.prosody_tree.as_deref().unwrap_or(Path::new("/"));
    let output = Command::new("dpkg-query")
        .arg("--admindir")
        .arg(root.join("var/lib/dpkg"))
        .args(["--show", "--showformat=${Version}", "prosody"])
        .output()?;
    ensure!(
        output.status.success(),
        "Prosody is not installed in {}",
        root.display()
    );
    Ok(String::from_utf8(output.stdout)?)
}
