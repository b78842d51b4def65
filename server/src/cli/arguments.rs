//! The list of subcommands, and the dispatch to their modules.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use clap_complete::Shell;
use futures_util::future::LocalBoxFuture;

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
        dispatch(global, command).await
    })
}

/// Boxes the future of each subcommand, because one future that contains them all compiles to much more code.
fn dispatch(global: &Global, command: Command) -> LocalBoxFuture<'_, Result<(), Failure>> {
    match command {
        Command::Init(command) => Box::pin(cli::init::run(global, command)),
        Command::Host(command) => Box::pin(cli::host::run(global, command)),
        Command::User(command) => Box::pin(cli::user::run(global, command)),
        Command::Invite(command) => Box::pin(cli::invite::run(global, command)),
        Command::Session(command) => Box::pin(cli::session::run(global, command)),
        Command::Room(command) => Box::pin(cli::room::run(global, command)),
        Command::Pubsub(command) => Box::pin(cli::pubsub::run(global, command)),
        Command::Client(command) => Box::pin(cli::client::run(global, command)),
        Command::Group(command) => Box::pin(cli::group::run(global, command)),
        Command::Roster(command) => Box::pin(cli::roster::run(global, command)),
        Command::Vcard(command) => Box::pin(cli::vcard::run(global, command)),
        Command::Send(command) => Box::pin(cli::send::run(global, command)),
        Command::Archive(command) => Box::pin(cli::archive::run(global, command)),
        Command::Push(command) => Box::pin(cli::push::run(global, command)),
        Command::Upload(command) => Box::pin(cli::upload::run(global, command)),
        Command::Transfer(command) => Box::pin(cli::transfer::run(global, command)),
        Command::Alert(command) => Box::pin(cli::alert::run(global, command)),
        Command::Limit(command) => Box::pin(cli::alert::run_limit(global, command)),
        Command::Report(command) => Box::pin(cli::report::run(global, command)),
        Command::Metric(command) => Box::pin(cli::metric::run(global, command)),
        Command::Federation(command) => Box::pin(cli::federation::run(global, command)),
        Command::Component(command) => Box::pin(cli::component::run(global, command)),
        Command::Hook(command) => Box::pin(cli::hook::run(global, command)),
        Command::Run(command) => Box::pin(cli::run::run(global, command)),
        Command::Certificate(command) => Box::pin(cli::certificate::run(global, command)),
        Command::Console(command) => Box::pin(cli::console::run(global, command)),
        Command::Token(command) => Box::pin(cli::token::run(global, command)),
        Command::Audit(command) => Box::pin(cli::audit::run(global, command)),
        Command::Check(command) => Box::pin(cli::check::run(global, command)),
        Command::Cluster(command) => Box::pin(cli::cluster::run(global, command)),
        Command::Dev(command) => Box::pin(cli::dev::run(global, command)),
        Command::Status(member) => Box::pin(cli::status::run(global, member)),
        Command::Reload(member) => Box::pin(cli::status::reload(global, member)),
        Command::Export(command) => Box::pin(cli::export::run(global, command)),
        Command::Backup(command) => Box::pin(cli::backup::run(global, command)),
        Command::Restore(command) => Box::pin(cli::restore::run(global, command)),
        Command::Import(command) => Box::pin(cli::import::run(global, command)),
        Command::Storage(command) => Box::pin(cli::storage::run(global, command)),
        Command::Log(command) => Box::pin(cli::log::run(global, command)),
        Command::Trace { account } => Box::pin(cli::trace::run(global, account)),
        Command::Serve
        | Command::Idle
        | Command::Config(_)
        | Command::Completions { .. }
        | Command::Man { .. } => Box::pin(async { Ok(()) }),
    }
}
