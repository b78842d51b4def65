//! Configures Eider for the federation tests.

use std::fmt::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use super::push::REFUSALS;
use super::testbed::Testbed;
use super::{Dialback, PASSWORD, ServerKind, TlsMode, USERS};
use crate::harness;

/// Writes the configuration, and returns the command that starts the server.
pub fn prepare(testbed: &Testbed, server_kind: ServerKind, directory: &Path) -> Result<Command> {
    let root = directory.display();
    let hosts: Vec<String> = testbed
        .hosts_of(server_kind)
        .map(|host| format!("{{ name = '{}' }}", host.name))
        .collect();
    let [starttls, direct] =
        [TlsMode::Starttls, TlsMode::Direct].map(|tls_mode| server_kind.address(tls_mode));
    let mut config = format!(
        "data_directory = '{root}/data'\nworker_threads = 2\nhosts = [{}]\n\
         [tls]\ncertificate_directory = '{root}/certificates'\n[login]\niterations = 4096\n\
         [push]\nrefusals = {REFUSALS}\n\
         [listeners]\nweb = []\n[listeners.http]\naddress = '{starttls}'\n\
         [[listeners.c2s]]\naddress = '{starttls}'\nconnections_per_second_per_address = 0\n\
         [[listeners.s2s]]\naddress = '{starttls}'\n\
         [[listeners.s2s]]\naddress = '{direct}'\nport = 5270\ntls = 'direct'\n\
         [federation]\nretry_max_seconds = 10\nnetworks = ['127.0.0.0/8']\nca_file = '{}'\n",
        hosts.join(", "),
        testbed.authority.display()
    );
    let named = |dialback: Dialback, own: bool| -> Vec<String> {
        let hosts = testbed
            .hosts
            .iter()
            .filter(|host| host.dialback == dialback);
        let hosts = hosts.filter(|host| (host.server_kind == server_kind) == own);
        hosts.map(|host| format!("'{}'", host.name)).collect()
    };
    for (names, selector, proof) in [
        (named(Dialback::Off, true), "hosts", "certificate"),
        (
            named(Dialback::Alone, false),
            "domains",
            "unproven-dialback",
        ),
    ] {
        // A rule without names would match every domain.
        if !names.is_empty() {
            let names = names.join(", ");
            writeln!(
                config,
                "[[federation.rules]]\n{selector} = [{names}]\nauthentication = '{proof}'"
            )?;
        }
    }
    std::fs::write(directory.join("eider.toml"), config)?;
    let mut command = command(directory)?;
    command.arg("serve");
    Ok(command)
}

/// The `eider` command, with the configuration in this directory.
pub fn command(directory: &Path) -> Result<Command> {
    let mut command = harness::isolated(harness::eider()?);
    command.arg("--config").arg(directory.join("eider.toml"));
    Ok(command)
}

/// Creates all accounts on a running server.
pub fn add_accounts(testbed: &Testbed, server_kind: ServerKind, directory: &Path) -> Result<()> {
    for host in testbed.hosts_of(server_kind) {
        for user in USERS {
            add_account(directory, &format!("{user}@{}", host.name))?;
        }
    }
    Ok(())
}

/// Creates one account on a running server.
pub fn add_account(directory: &Path, account: &str) -> Result<()> {
    let mut child = command(directory)?
        .args(["user", "add", account])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()?;
    let mut input = child.stdin.take().context("piped")?;
    std::io::Write::write_all(&mut input, format!("{PASSWORD}\n").as_bytes())?;
    drop(input);
    let status = child.wait()?;
    ensure!(status.success(), "{account} was not added: {status}");
    Ok(())
}
