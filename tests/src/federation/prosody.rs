//! Configures Debian's Prosody for the federation tests.

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

use anyhow::Result;

use super::testbed::Testbed;
use super::{Dialback, PASSWORD, ServerKind, TlsMode, USERS};
use crate::harness::prosody;
use crate::scripts::run::PASSWORD as COMPONENT_SECRET;

/// The modules of Debian's default configuration that these tests use.
const MODULES: &str = "'disco';'roster';'saslauth';'tls';'blocklist';'carbons';'pep';'private';'smacks';'vcard4';'vcard_legacy';\
    'ping';'version';'mam';'s2s_bidi'";

/// Writes the configuration and accounts, and returns the command that starts the server.
pub fn prepare(testbed: &Testbed, directory: &Path) -> Result<Command> {
    let root = directory.display();
    let [starttls, direct] =
        [TlsMode::Starttls, TlsMode::Direct].map(|tls_mode| ServerKind::Prosody.address(tls_mode));
    let insecure = testbed
        .hosts
        .iter()
        .filter(|host| host.dialback == Dialback::Alone);
    let insecure: Vec<String> = insecure.map(|host| format!("'{}'", host.name)).collect();
    let mut config = format!(
        "run_as_root = true; pidfile = '{root}/pid'; data_path = '{root}/data'; plugin_paths = {{}}\n\
         modules_enabled = {{ {MODULES} }}; modules_disabled = {{ 'dialback' }}\n\
         authentication = 'internal_plain'; storage = 'internal'; log = {{ debug = '*console' }}\n\
         interfaces = {{ '{starttls}' }}; s2s_direct_tls_interfaces = {{ '{direct}' }}; s2s_direct_tls_ports = {{ 5270 }}\n\
         component_interfaces = {{ '{starttls}' }}\n\
         s2s_secure_auth = true; s2s_insecure_domains = {{ {} }}; ssl = {{ cafile = '{}' }}\n",
        insecure.join(";"),
        testbed.authority.display()
    );
    for host in testbed.hosts_of(ServerKind::Prosody) {
        writeln!(config, "VirtualHost '{}'", host.name)?;
        writeln!(
            config,
            "certificate = '{root}/certificates/{}.crt'",
            host.name
        )?;
        if host.dialback != Dialback::Off {
            writeln!(config, "modules_enabled = {{ 'dialback' }}")?;
        }
        prosody::add_accounts(directory, &host.name, &USERS, PASSWORD)?;
        if let Some(rooms) = &host.rooms {
            writeln!(
                config,
                "Component '{rooms}' 'muc'\nmodules_enabled = {{ 'muc_mam'; 'dialback' }}"
            )?;
            writeln!(
                config,
                "certificate = '{root}/certificates/{}.crt'; muc_log_by_default = true",
                host.name
            )?;
        }
        for domain in &host.app_servers {
            writeln!(
                config,
                "Component '{domain}'\ncomponent_secret = '{COMPONENT_SECRET}'; modules_enabled = {{ 'dialback' }}\n\
                 certificate = '{root}/certificates/{}.crt'",
                host.name
            )?;
        }
    }
    std::fs::write(directory.join(prosody::CONFIG_FILE), config)?;
    Ok(prosody::command(directory))
}
