//! The command line, with one file per subcommand. A command sends a request to the running server over the control socket.
//! If no server is running and the request needs only the database, the command opens the database itself.

mod alert;
mod archive;
mod archive_db;
mod arguments;
mod audit;
mod backup;
mod certificate;
mod check;
mod clear_history;
mod client;
mod cluster;
mod component;
mod config;
mod console;
mod dev;
mod export;
mod federation;
mod group;
mod hook;
mod host;
mod idle;
mod import;
mod init;
mod input;
mod invite;
mod locate;
mod log;
mod manual;
mod member;
mod message;
mod metric;
mod output;
mod page;
mod password;
mod progress_bar;
mod pubsub;
mod push;
mod remote;
mod replace;
mod report;
mod request;
mod restore;
mod room;
mod roster;
mod run;
mod send;
mod session;
mod source;
mod status;
mod storage;
mod token;
mod trace;
mod transfer;
mod upload;
mod user;
mod vcard;

use std::path::PathBuf;
use std::process::ExitCode;

pub use arguments::{Cli, main};
use clap::Args;
use eider_admin::protocol::{Failure, FailureKind};
use eider_base::units::parse_duration;
use eider_config::{Config, Secrets, Sources};

/// The end of `eider --help`.
pub(crate) const EXIT_CODES: &str = "\
Exit codes:
  0  Success
  1  Other failure
  2  Wrong arguments
  3  No such account, session or file
  4  Already exists
  5  The server is not running
  6  Invalid configuration
  7  The database cannot be used
  8  `eider check` or `eider reload` found problems, or `eider import` skipped data";

/// Options of every subcommand.
#[derive(Debug, Clone, Args)]
pub struct Global {
    /// The configuration file (TOML)
    ///
    /// Without this option, `serve` uses the defaults and the environment. Other commands also look for ./eider.toml and
    /// /etc/eider/eider.toml, unless ./eider-data exists.
    #[arg(long, short, global = true, value_name = "FILE", env = "EIDER_CONFIG")]
    pub config: Option<PathBuf>,
    /// Override a configuration option, for example `--set logging.level=debug`
    #[arg(long, global = true, value_name = "KEY=VALUE", value_parser = key_value)]
    pub set: Vec<(String, String)>,
    /// The data directory; short for `--set data_directory=DIR`
    #[arg(long, global = true, value_name = "DIR")]
    pub data_directory: Option<PathBuf>,
    /// Print JSON for scripts, one object per line
    #[arg(long, global = true)]
    pub json: bool,
    #[command(flatten)]
    pub remote: remote::Remote,
}

impl Global {
    /// Where the configuration comes from.
    pub fn sources(&self) -> Sources {
        let mut overrides = self.set.clone();
        if let Some(directory) = &self.data_directory {
            let directory = directory.to_string_lossy().into_owned();
            overrides.push(("data_directory".to_owned(), directory));
        }
        Sources::of_process(self.config.clone(), overrides)
    }

    /// Loads the configuration, including its secrets.
    pub fn load(&self) -> Result<Config, Failure> {
        self.read(&self.sources())
    }

    /// The configuration without fetching externally stored secrets. A command that only talks to the server needs none.
    pub(crate) fn load_without_secrets(&self) -> Result<Config, Failure> {
        self.read(&Sources {
            secrets: Secrets::Local,
            ..self.sources()
        })
    }

    /// Loads the configuration without reading any secret, so that it can be checked on a machine that lacks them.
    pub(crate) fn load_without_files(&self) -> Result<Config, Failure> {
        self.read(&Sources {
            secrets: Secrets::None,
            ..self.sources()
        })
    }

    fn read(&self, sources: &Sources) -> Result<Config, Failure> {
        if self.remote.is_set() {
            return Err(remote::local_only());
        }
        let loaded = sources.load().and_then(eider_admin::declared::validate);
        loaded.map_err(|e| {
            let hint = if matches!(e, eider_config::Error::Read { .. }) {
                "check the path, and that this user can read the file and its directory".to_owned()
            } else {
                format!("`{} config example` shows all options", self.program())
            };
            Failure::new(FailureKind::Configuration, e.to_string()).hint(hint)
        })
    }

    /// The start of a command line for hints: the binary's name, and the options that select the same server.
    pub fn program(&self) -> String {
        let mut text = std::env::args()
            .next()
            .unwrap_or_else(|| "eider".to_owned());
        if self.remote.is_set() {
            return format!("{text}{}", self.remote.flags());
        }
        if let Some(file) = &self.config {
            text = format!("{text} --config {}", file.display());
        }
        if let Some(directory) = &self.data_directory {
            text = format!("{text} --data-directory {}", directory.display());
        }
        text
    }
}

/// Prints a failure with its hint, and returns the exit code.
pub fn exit(global: &Global, result: Result<(), Failure>) -> ExitCode {
    let Err(failure) = result.and_then(|()| output::written()) else {
        return ExitCode::SUCCESS;
    };
    if global.json {
        let line = serde_json::json!({ "failure": failure });
        output::line(format_args!("{line}"));
    }
    if !global.json || output::is_closed() {
        output::note(format_args!("eider: {failure}"));
        if let Some(hint) = &failure.hint {
            output::note(format_args!("  hint: {hint}"));
        }
    }
    ExitCode::from(failure.kind.exit_code())
}

fn key_value(text: &str) -> Result<(String, String), String> {
    let (key, value) = text
        .split_once('=')
        .ok_or("expected KEY=VALUE, for example logging.level=debug")?;
    Ok((key.trim().to_owned(), value.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_override_is_split_at_the_first_equals_sign() {
        let pair = key_value("storage.dsn=postgres://a?b=c").unwrap();
        assert_eq!(
            pair,
            ("storage.dsn".to_owned(), "postgres://a?b=c".to_owned())
        );
        assert!(key_value("storage.dsn").is_err());
    }
}
