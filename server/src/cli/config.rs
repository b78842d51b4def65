//! `eider config`: the example, the option reference, the unit for systemd, a check.

use clap::Subcommand;

use super::{Global, output};
use crate::admin::protocol::Failure;
use crate::config::render;
use crate::xep::published;

/// The configuration
#[derive(Debug, Subcommand)]
pub enum Config {
    /// Prints a file with every option, documented
    Example,
    /// Prints the unit for systemd
    Unit,
    /// Prints the option reference (Markdown)
    Reference,
    /// Prints the supported specifications (Markdown)
    Specs,
    /// Prints the supported specifications as DOAP
    Doap,
    /// Checks the configuration and says which keys differ from the defaults
    Check,
}

/// The one confinement of the server; whoever installs it takes it from here.
const UNIT: &str = include_str!("../eider.service");

/// Runs the subcommand.
///
/// # Errors
/// Every problem of the configuration.
pub fn run(global: &Global, command: &Config) -> Result<(), Failure> {
    match command {
        Config::Example => output::text(format_args!("{}", render::example())),
        Config::Unit => output::text(UNIT),
        Config::Reference => output::text(format_args!("{}", render::reference())),
        Config::Specs => output::text(published::table()),
        Config::Doap => output::text(published::doap()),
        Config::Check => check(global)?,
    }
    Ok(())
}

fn check(global: &Global) -> Result<(), Failure> {
    let config = global.load()?;
    config.ignored().iter().for_each(output::warn);
    let mut defaults = crate::config::Config::default();
    if config.listeners.c2s != defaults.listeners.c2s {
        // Naming any replaces these: they would be told as if they were there.
        defaults.listeners.c2s.clear();
    }
    let changes = crate::config::Changes::between(&defaults, &config);
    let mut keys = [changes.applied, changes.restart].concat();
    keys.sort();
    if global.json {
        output::json(&serde_json::json!({ "valid": true, "set": keys }));
        return Ok(());
    }
    match keys.as_slice() {
        [] => output::line("valid; every option has its default"),
        keys => output::line(format_args!("valid; set: {}", keys.join(", "))),
    }
    Ok(())
}
