//! The list of subcommands, and the dispatch to their modules.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use clap_complete::Shell;

use crate::admin::protocol::{Failure, FailureKind};
use crate::cli::{self, Global};
use crate::lifecycle;

/// An XMPP server. Without a command, it runs the server.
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
    /// Run the server in the foreground
    Serve,
    /// Set up a new server: write its configuration and create its administrator
    ///
    /// Asks for whatever the options leave open, and prints the DNS records and ports that the server needs. The file is
    /// the one given with --config, else /etc/eider/eider.toml if /etc/eider exists, else ./eider.toml. Options given with
    /// --set are written into it.
    Init(cli::init::Init),
    /// Manage the domains that the server serves (virtual hosts)
    #[command(subcommand)]
    Host(cli::host::Host),
    /// Manage user accounts
    #[command(subcommand)]
    User(cli::user::User),
    /// Create an invitation link with a QR code, or list and revoke invitations
    ///
    /// Whoever opens the link can create one account, even if the host has no open registration.
    Invite(cli::invite::Invite),
    /// List or close client sessions
    #[command(subcommand)]
    Session(cli::session::Session),
    /// List or revoke the devices of an account
    #[command(subcommand)]
    Client(cli::client::Client),
    /// List or change the contacts of an account
    #[command(subcommand)]
    Roster(cli::roster::Roster),
    /// Manage shared groups, whose members are contacts of each other
    #[command(subcommand)]
    Group(cli::group::Group),
    /// Show or replace the vCard of an account
    #[command(subcommand)]
    Vcard(cli::vcard::Vcard),
    /// Send a message to a user or a room
    Send(cli::send::Message),
    /// Read the archived messages of an account; needs `archive.admin_access` and is audited
    #[command(subcommand)]
    Archive(cli::archive::Archive),
    /// Test push notifications
    #[command(subcommand)]
    Push(cli::push::Push),
    /// Manage group chat rooms (MUC)
    #[command(subcommand)]
    Room(cli::room::Room),
    /// Manage publish-subscribe nodes
    #[command(subcommand)]
    Pubsub(cli::pubsub::Pubsub),
    /// List or delete uploaded files
    #[command(subcommand)]
    Upload(cli::upload::Upload),
    /// List file transfers through the proxy
    #[command(subcommand)]
    Transfer(cli::transfer::Transfer),
    /// List spam and abuse reports
    #[command(subcommand)]
    Report(cli::report::Report),
    /// Inspect and test connections to remote servers
    #[command(subcommand)]
    Federation(cli::federation::Federation),
    /// Manage gateways and other external components
    #[command(subcommand)]
    Component(cli::component::Component),
    /// Manage webhooks and other hooks
    #[command(subcommand)]
    Hook(cli::hook::Hook),
    /// Run one of the custom commands of the configuration, or list them
    Run(cli::run::Run),
    /// List or renew TLS certificates
    #[command(subcommand)]
    Certificate(cli::certificate::Certificate),
    /// Print a one-time login link for the web console
    Console(cli::console::Console),
    /// Manage tokens for the HTTP API
    #[command(subcommand)]
    Token(cli::token::Token),
    /// List the audit log, newest first
    Audit(cli::audit::Audit),
    /// Diagnose the configuration, ports, certificates, DNS, database and operating system
    Check(cli::check::Check),
    /// Inspect, manage and recover a cluster
    #[command(subcommand)]
    Cluster(cli::cluster::Cluster),
    /// Tools for development and for trying Eider
    #[command(subcommand)]
    Dev(cli::dev::Dev),
    /// Check the configuration, or print an example, the systemd unit or a reference page
    #[command(subcommand)]
    Config(cli::config::Config),
    /// Show the status of the running server
    Status(cli::member::OnMember),
    /// List the current alerts
    #[command(subcommand)]
    Alert(cli::alert::Alert),
    /// Show how much of each limit is in use
    #[command(subcommand)]
    Limit(cli::alert::Limit),
    /// Show metrics and their history
    #[command(subcommand)]
    Metric(cli::metric::Metric),
    /// Reload the configuration and certificates, like SIGHUP
    Reload(cli::member::OnMember),
    /// Write a verified backup of the database; the server may be running
    Backup(cli::backup::Backup),
    /// Restore a backup into an empty database; the server must be stopped
    Restore(cli::restore::Restore),
    /// Write accounts and rooms for another server (XEP-0227); the server may be running
    Export(cli::export::Export),
    /// Import accounts, rooms and messages from Prosody, ejabberd, Openfire or XEP-0227 files
    ///
    /// Only reads PATH, and works whether or not the server is running. Run it again to continue an interrupted import, or to
    /// get what has changed on the old server.
    Import(cli::import::Import),
    /// Move the data to another database
    #[command(subcommand)]
    Storage(cli::storage::Storage),
    /// Show or change the log levels of the running server
    ///
    /// For example, `eider log debug eider::stream --for 10m` turns on debug logging for one module for ten minutes.
    Log(cli::log::Log),
    /// Watch the stanzas of an account live; shows headers, never message bodies
    Trace {
        /// The account, for example anna@example.org
        account: String,
    },
    /// Wait until stopped, to keep a container alive for commands that need a stopped server
    Idle,
    /// Print the completion script for a shell
    Completions {
        /// The shell that will load the script
        shell: Shell,
    },
    /// Write man pages, one for each command
    Man {
        /// The directory to write them to; it is created if necessary
        directory: PathBuf,
    },
}

impl Command {
    /// Whether the command needs the configuration of an existing server.
    fn is_about_a_server(&self) -> bool {
        match self {
            Command::Serve | Command::Init(_) | Command::Dev(_) => false,
            Command::Idle | Command::Completions { .. } | Command::Man { .. } => false,
            Command::Config(command) => matches!(
                command,
                cli::config::Config::Check { .. } | cli::config::Config::PrometheusRules
            ),
            _ => true,
        }
    }

    /// Whether the command works on this machine's files or processes, so that `--server` makes no sense.
    fn is_local(&self) -> bool {
        match self {
            Command::Serve | Command::Init(_) | Command::Dev(_) | Command::Idle => true,
            Command::Backup(_) | Command::Restore(_) | Command::Storage(_) => true,
            Command::Export(_) => true,
            Command::Import(_) => true,
            Command::Config(_) => self.is_about_a_server(),
            _ => false,
        }
    }
}

/// Parses the arguments of this process and runs the subcommand. `serve` runs the server, and `--version` prints `long_version`.
pub fn main(serve: fn(&Global) -> Result<(), Failure>, long_version: &'static str) -> ExitCode {
    let definition = || Cli::command().long_version(long_version);
    let parsed = Cli::from_arg_matches_mut(&mut definition().get_matches());
    let Cli {
        mut global,
        command,
    } = parsed.unwrap_or_else(|error| error.format(&mut definition()).exit());
    let command = command.unwrap_or(Command::Serve);
    // Man pages are for all users of the machine, so they get the caller's umask.
    if !matches!(command, Command::Man { .. }) {
        lifecycle::keep_files_private();
    }
    if let Err(failure) = cli::remote::check_options(&global, command.is_local()) {
        return cli::exit(&global, Err(failure));
    }
    if command.is_about_a_server() && !global.remote.is_set() {
        global.find_config_file();
    }
    let result = match command {
        Command::Serve => serve(&global),
        Command::Idle => cli::idle::run(),
        Command::Config(command) => cli::config::run(&global, &command),
        Command::Completions { shell } => {
            cli::output::text(cli::manual::completions(shell));
            Ok(())
        }
        Command::Man { directory } => cli::manual::write_man_pages(definition(), &directory),
        command => run_async(&global, command),
    };
    cli::exit(&global, result)
}

/// Runs the subcommands that need a runtime, because they talk to the server or the database.
fn run_async(global: &Global, command: Command) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .map_err(|e| Failure::new(FailureKind::Failed, e.to_string()))?;
    runtime.block_on(async {
        lifecycle::end_on_signals()
            .map_err(|e| Failure::new(FailureKind::Failed, e.to_string()))?;
        match command {
            Command::Init(command) => cli::init::run(global, command).await,
            Command::Host(command) => cli::host::run(global, command).await,
            Command::User(command) => cli::user::run(global, command).await,
            Command::Invite(command) => cli::invite::run(global, command).await,
            Command::Session(command) => cli::session::run(global, command).await,
            Command::Room(command) => cli::room::run(global, command).await,
            Command::Pubsub(command) => cli::pubsub::run(global, command).await,
            Command::Client(command) => cli::client::run(global, command).await,
            Command::Group(command) => cli::group::run(global, command).await,
            Command::Roster(command) => cli::roster::run(global, command).await,
            Command::Vcard(command) => cli::vcard::run(global, command).await,
            Command::Send(command) => cli::send::run(global, command).await,
            Command::Archive(command) => cli::archive::run(global, command).await,
            Command::Push(command) => cli::push::run(global, command).await,
            Command::Upload(command) => cli::upload::run(global, command).await,
            Command::Transfer(command) => cli::transfer::run(global, command).await,
            Command::Alert(command) => cli::alert::run(global, command).await,
            Command::Limit(command) => cli::alert::run_limit(global, command).await,
            Command::Report(command) => cli::report::run(global, command).await,
            Command::Metric(command) => cli::metric::run(global, command).await,
            Command::Federation(command) => cli::federation::run(global, command).await,
            Command::Component(command) => cli::component::run(global, command).await,
            Command::Hook(command) => cli::hook::run(global, command).await,
            Command::Run(command) => cli::run::run(global, command).await,
            Command::Certificate(command) => cli::certificate::run(global, command).await,
            Command::Console(command) => cli::console::run(global, command).await,
            Command::Token(command) => cli::token::run(global, command).await,
            Command::Audit(command) => cli::audit::run(global, command).await,
            Command::Check(command) => cli::check::run(global, command).await,
            Command::Cluster(command) => cli::cluster::run(global, command).await,
            Command::Dev(command) => cli::dev::run(global, command).await,
            Command::Status(member) => cli::status::run(global, member).await,
            Command::Reload(member) => cli::status::reload(global, member).await,
            Command::Export(command) => cli::export::run(global, command).await,
            Command::Backup(command) => cli::backup::run(global, command).await,
            Command::Restore(command) => cli::restore::run(global, command).await,
            Command::Import(command) => cli::import::run(global, command).await,
            Command::Storage(command) => cli::storage::run(global, command).await,
            Command::Log(command) => cli::log::run(global, command).await,
            Command::Trace { account } => cli::trace::run(global, account).await,
            Command::Serve
            | Command::Idle
            | Command::Config(_)
            | Command::Completions { .. }
            | Command::Man { .. } => Ok(()),
        }
    })
}
