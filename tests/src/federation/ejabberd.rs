//! Configures Debian's ejabberd for the federation tests.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use super::testbed::{DNS, Testbed};
use super::{Dialback, PASSWORD, ServerKind, TlsMode, USERS};
use crate::load::server::ejabberd_command;

/// The modules of Debian's default configuration that these tests use.
const MODULES: [&str; 12] = [
    "mod_adhoc",
    "mod_caps",
    "mod_carboncopy",
    "mod_disco",
    "mod_mam",
    "mod_offline",
    "mod_ping",
    "mod_roster",
    "mod_stream_mgmt",
    "mod_vcard",
    "mod_vcard_xupdate",
    "mod_version",
];

/// The first host must open no direct TLS streams, or only under its own name. Once ejabberd 23.01
/// has opened a stream with its certificate, it presents that certificate on all inbound direct TLS
/// connections.
fn config(testbed: &Testbed, directory: &Path) -> Result<String> {
    let hosts = || testbed.hosts_of(ServerKind::Ejabberd);
    let names: Vec<String> = hosts().map(|host| format!("{:?}", host.name)).collect();
    let [starttls, direct] =
        [TlsMode::Starttls, TlsMode::Direct].map(|tls_mode| ServerKind::Ejabberd.address(tls_mode));
    let mut text = format!(
        "loglevel: info\nhosts: [{}]\nca_file: {:?}\ncertfiles: [\"{root}/certificates/*\"]\n\
         auth_method: internal\nauth_password_format: plain\naccess_rules: {{c2s: {{allow: all}}}}\n\
         s2s_use_starttls: required\nlisten:\n  \
         - {{port: 5222, ip: \"{starttls}\", module: ejabberd_c2s, shaper: none, access: c2s, starttls_required: true}}\n  \
         - {{port: 5269, ip: \"{starttls}\", module: ejabberd_s2s_in}}\n  \
         - {{port: 5270, ip: \"{direct}\", module: ejabberd_s2s_in, tls: true}}\nmodules:\n",
        names.join(", "),
        testbed.authority,
        root = directory.display(),
    );
    for module in MODULES {
        writeln!(text, "  {module}: {{}}")?;
    }
    writeln!(text, "  mod_pubsub: {{plugins: [flat, pep]}}")?;
    writeln!(text, "append_host_config:")?;
    for host in hosts() {
        let mut modules = Vec::new();
        if host.dialback != Dialback::Off {
            modules.push("mod_s2s_dialback: {}".to_owned());
        }
        if let Some(rooms) = &host.rooms {
            modules.push(format!(
                "mod_muc: {{host: {rooms:?}, default_room_options: {{mam: true}}}}"
            ));
        }
        writeln!(
            text,
            "  {:?}: {{modules: {{{}}}}}",
            host.name,
            modules.join(", ")
        )?;
    }
    Ok(text)
}

/// Names the DNS server in Erlang's own resolver configuration. Erlang otherwise reads resolv.conf at
/// its first lookup, and lookups that begin meanwhile find no server and fail.
fn resolver_config() -> String {
    let [a, b, c, d] = DNS.octets();
    format!("{{resolv_conf, \"\"}}.\n{{nameserver, {{{a},{b},{c},{d}}}}}.\n")
}

/// Writes the configuration and accounts. Returns the command, and a marker file that appears when
/// the server is ready.
pub fn prepare(testbed: &Testbed, directory: &Path) -> Result<(Command, Option<PathBuf>)> {
    let file = directory.join("ejabberd.yml");
    std::fs::write(&file, config(testbed, directory)?)?;
    let mut accounts = String::new();
    for host in testbed.hosts_of(ServerKind::Ejabberd) {
        for user in USERS {
            let name = format!("{{<<\"{user}\">>,<<\"{}\">>}}", host.name);
            writeln!(accounts, "{{passwd,{name},<<\"{PASSWORD}\">>}}.")?;
        }
    }
    let records = directory.join("accounts.term");
    std::fs::write(&records, accounts)?;
    let (mut command, marker) = ejabberd_command(directory, &file, &records)?;
    let inetrc = directory.join("inetrc");
    std::fs::write(&inetrc, resolver_config())?;
    command.env("ERL_INETRC", inetrc);
    Ok((command, Some(marker)))
}
