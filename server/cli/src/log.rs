//! `eider log`: shows or changes the log levels of the running server.

use std::time::Duration;

use clap::{Args, ValueEnum};
use eider_admin::operations::server::{LogSet, LogShow};
use eider_admin::protocol::{Failure, Levels};
use eider_config::Level;

use crate::member::OnMember;
use crate::request::ask;
use crate::{Global, output, parse_duration};

/// Arguments of `eider log`.
#[derive(Debug, Clone, Args)]
pub struct Log {
    /// The new log level; omit it to show the current levels
    level: Option<LevelWord>,
    /// Change only this module, for example `eider::stream`
    module: Option<String>,
    /// Undo the change after this time, for example 30s, 10m or 2h; by default it lasts until the next restart
    #[arg(long = "for", value_name = "TIME", value_parser = parse_duration)]
    lasting: Option<Duration>,
    #[command(flatten)]
    member: OnMember,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum LevelWord {
    Off,
    Error,
    Warn,
    Info,
    Debug,
    Trace,
}

impl From<LevelWord> for Level {
    fn from(word: LevelWord) -> Self {
        match word {
            LevelWord::Off => Self::Off,
            LevelWord::Error => Self::Error,
            LevelWord::Warn => Self::Warn,
            LevelWord::Info => Self::Info,
            LevelWord::Debug => Self::Debug,
            LevelWord::Trace => Self::Trace,
        }
    }
}

/// Runs the subcommand.
///
/// # Errors
/// If the server is not running.
pub async fn run(global: &Global, log: Log) -> Result<(), Failure> {
    let member = log.member.id(global).await?;
    let levels: Levels = match log.level {
        Some(level) => {
            let request = LogSet {
                level: Level::from(level),
                module: log.module,
                for_seconds: log.lasting.map(|l| l.as_secs()),
                member,
            };
            ask(global, request).await?
        }
        None => ask(global, LogShow { member }).await?,
    };
    output::result(global, &levels, &levels.levels);
    Ok(())
}
