//! The list of subcommands, and the dispatch to their modules.

use std::process::ExitCode;

use clap::{Parser, Subcommand};

use crate::admin::protocol::{Failure, FailureKind};
use crate::cli::{self, Global};
use crate::lifecycle;

/// An XMPP server. Without a subcommand it serves.
#[derive(Debug, Parser)]
#[command(name = "eider", version, after_help = cli::EXIT_CODES)]
pub struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Runs the server
    Serve,
    /// Accounts: add, passwd, remove, list, show, disable, enable
    #[command(subcommand)]
    User(cli::user::User),
    /// Sessions: list, kick
    #[command(subcommand)]
    Session(cli::session::Session),
    /// Group chats: list, show, create, destroy
    #[command(subcommand)]
    Room(cli::room::Room),
    /// Nodes of publish-subscribe services: list, show, delete
    #[command(subcommand)]
    Pubsub(cli::pubsub::Pubsub),
    /// What users say of whom they block: list
    #[command(subcommand)]
    Report(cli::report::Report),
    /// Other XMPP servers: list, test, retry, close
    #[command(subcommand)]
    Federation(cli::federation::Federation),
    /// Gateways and other external components: list, add, remove
    #[command(subcommand)]
    Component(cli::component::Component),
    /// Certificates: list, renew
    #[command(subcommand)]
    Certificate(cli::certificate::Certificate),
    /// Looks for what is wrong: configuration, ports, certificates, DNS, database, machine
    Check(cli::check::Check),
    /// Several servers that serve as one: status, secret, drain, remove, save
    #[command(subcommand)]
    Cluster(cli::cluster::Cluster),
    /// Tools for one machine: cluster
    #[command(subcommand)]
    Dev(cli::dev::Dev),
    /// The configuration: check, example, reference; the unit for systemd; supported specifications
    #[command(subcommand)]
    Config(cli::config::Config),
    /// Shows how the server is
    Status,
    /// Has the server read its configuration and certificates again, as SIGHUP does
    Reload,
    /// Writes a verified backup of the database, with the server running or not
    Backup(cli::backup::Backup),
    /// Fills an empty database from a backup, of either engine
    Restore(cli::backup::Restore),
    /// The database: copy
    #[command(subcommand)]
    Storage(cli::storage::Storage),
    /// Shows or changes the level of the log: debug eider::stream --for 10m
    Log(cli::log::Log),
    /// Follows the stanzas of an account: headers, never bodies
    Trace {
        /// The account
        account: String,
    },
}

impl Command {
    /// Whether it works with the configuration of a server that was set up before.
    fn is_about_a_server(&self) -> bool {
        match self {
            Command::Serve | Command::Dev(_) => false,
            Command::Config(command) => matches!(command, cli::config::Config::Check),
            _ => true,
        }
    }
}

/// Parses the arguments of this process and runs the subcommand.
pub fn main() -> ExitCode {
    let Cli {
        mut global,
        command,
    } = Cli::parse();
    lifecycle::keep_files_private();
    let command = command.unwrap_or(Command::Serve);
    if command.is_about_a_server() {
        global.find_config_file();
    }
    let result = match command {
        Command::Serve => cli::serve::run(&global),
        Command::Config(command) => cli::config::run(&global, &command),
        command => asking(&global, command),
    };
    cli::exit(&global, result)
}

/// Runs the subcommands that ask the server or the database.
fn asking(global: &Global, command: Command) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .map_err(|e| Failure::new(FailureKind::Failed, e.to_string()))?;
    runtime.block_on(async {
        lifecycle::end_on_signals()
            .map_err(|e| Failure::new(FailureKind::Failed, e.to_string()))?;
        match command {
            Command::User(command) => cli::user::run(global, command).await,
            Command::Session(command) => cli::session::run(global, command).await,
            Command::Room(command) => cli::room::run(global, command).await,
            Command::Pubsub(command) => cli::pubsub::run(global, command).await,
            Command::Report(command) => cli::report::run(global, command).await,
            Command::Federation(command) => cli::federation::run(global, command).await,
            Command::Component(command) => cli::component::run(global, command).await,
            Command::Certificate(command) => cli::certificate::run(global, command).await,
            Command::Check(command) => cli::check::run(global, command).await,
            Command::Cluster(command) => cli::cluster::run(global, command).await,
            Command::Dev(command) => cli::dev::run(global, command).await,
            Command::Status => cli::status::run(global).await,
            Command::Reload => cli::status::reload(global).await,
            Command::Backup(command) => cli::backup::run(global, command).await,
            Command::Restore(command) => cli::backup::restore(global, command).await,
            Command::Storage(command) => cli::storage::run(global, command).await,
            Command::Log(command) => cli::log::run(global, command).await,
            Command::Trace { account } => cli::trace::run(global, account).await,
            Command::Serve | Command::Config(_) => Ok(()),
        }
    })
}
