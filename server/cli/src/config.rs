//! `eider config`: checks the configuration, and prints the example file, the systemd unit and the generated reference pages.

use clap::Subcommand;
use eider_admin::monitoring::alerts::{grafana, prometheus};
use eider_admin::operations::declared::ConfigPlan;
use eider_admin::protocol::{Failure, FailureKind};
use eider_config::render;
use eider_xep::published;

use crate::request::ask;
use crate::{Global, manual, output};

/// Check the configuration, or print an example, the systemd unit or a reference page
#[derive(Debug, Subcommand)]
pub enum Config {
    /// Print an example configuration file that documents every option
    Example,
    /// Print the systemd unit
    Unit,
    /// Print the option reference as Markdown
    Reference,
    /// Print the JSON Schema of the configuration file
    Schema,
    /// Print the command reference as Markdown
    Commands,
    /// Print the supported RFCs and XEPs as Markdown
    Specs,
    /// Print the metrics reference as Markdown
    Metrics,
    /// Print alerting rules for Prometheus, with the thresholds and durations of the configuration
    PrometheusRules,
    /// Print a Grafana dashboard as JSON
    GrafanaDashboard,
    /// Print the supported RFCs and XEPs as a DOAP file
    Doap,
    /// Validate the configuration, and list the options that differ from their defaults
    Check {
        /// Do not read secrets from files, credentials or AWS; a credential only has to exist
        #[arg(long)]
        no_files: bool,
    },
    /// Print what the declared accounts, groups, rooms and tokens would change
    ///
    /// It reads the configuration file as it is now, so you can run it before a reload.
    Plan {
        /// Exit with 8 if there is a change or a conflict
        #[arg(long)]
        check: bool,
    },
}

/// The systemd unit, including the sandbox settings. Every way of installing Eider uses this one file.
const UNIT: &str = include_str!("eider.service");

/// Runs the subcommand.
///
/// # Errors
/// If the subcommand needs the configuration, and it is invalid.
pub fn run(global: &Global, command: &Config) -> Result<(), Failure> {
    match command {
        Config::Example => output::text(format_args!("{}", render::example())),
        Config::Unit => output::text(UNIT),
        Config::Reference => output::text(format_args!("{}", render::reference())),
        Config::Schema => output::text(eider_config::json_schema()),
        Config::Commands => output::text(manual::markdown()),
        Config::Metrics => output::text(eider_base::metrics::reference()),
        Config::PrometheusRules => {
            output::text(prometheus::rules(&global.load_without_files()?.alerts));
        }
        Config::GrafanaDashboard => output::text(grafana::dashboard()),
        Config::Specs => output::text(published::table()),
        Config::Doap => output::text(published::doap()),
        Config::Check { no_files } => check(global, *no_files)?,
        // It needs a runtime, so the caller runs `plan` instead.
        Config::Plan { .. } => {}
    }
    Ok(())
}

/// Runs `eider config plan`.
///
/// # Errors
/// If the configuration is invalid or the database fails. With `check`, also if there is a change or a conflict.
pub async fn plan(global: &Global, check: bool) -> Result<(), Failure> {
    let file = global
        .config
        .as_ref()
        .and_then(|file| std::path::absolute(file).ok());
    let plan = ask(global, ConfigPlan { file }).await?;
    let (changes, conflicts) = (plan.changes.len(), plan.conflicts.len());
    if global.json {
        output::json(&plan);
    } else if changes + conflicts == 0 {
        output::line("nothing to change");
    } else {
        plan.changes
            .iter()
            .for_each(|change| output::line(&change.what));
        plan.conflicts
            .iter()
            .for_each(|one| output::line(one.line()));
    }

    if check && changes + conflicts > 0 {
        let what = format!(
            "the database differs from the declarations: changes: {changes}, conflicts: {conflicts}"
        );
        return Err(Failure::new(FailureKind::Findings, what));
    }
    Ok(())
}

/// Configured listeners replace the default ones, which must then not be listed as changed.
fn forget_if_replaced<L: PartialEq>(defaults: &mut Vec<L>, configured: &[L]) {
    if defaults != configured && !configured.is_empty() {
        defaults.clear();
    }
}

fn check(global: &Global, no_files: bool) -> Result<(), Failure> {
    let config = if no_files {
        global.load_without_files()?
    } else {
        global.load()?
    };
    config.warnings().iter().for_each(output::warn);
    let mut defaults = eider_config::Config::default();
    forget_if_replaced(&mut defaults.listeners.c2s, &config.listeners.c2s);
    forget_if_replaced(&mut defaults.listeners.web, &config.listeners.web);
    forget_if_replaced(&mut defaults.listeners.s2s, &config.listeners.s2s);
    let changes = eider_config::Changes::between(&defaults, &config);
    let mut keys = [changes.applied, changes.restart].concat();
    keys.sort();
    if global.json {
        output::json(&serde_json::json!({ "valid": true, "set": keys }));
        return Ok(());
    }
    match keys.as_slice() {
        [] => output::line("the configuration is valid; all options have their defaults"),
        keys => output::line(format_args!(
            "the configuration is valid; options set: {}",
            keys.join(", ")
        )),
    }
    Ok(())
}
