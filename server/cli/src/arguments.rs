//! The list of subcommands, and the dispatch to their modules.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use clap_complete::Shell;
use eider_admin::protocol::{Failure, FailureKind};
use eider_base::lifecycle;
use futures_util::future::LocalBoxFuture;

use crate::Global;

/// An XMPP server. Without a command, it runs the server.
#[derive(Debug, Parser)]
#[command(name = "eider", version, after_help = crate::EXIT_CODES)]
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
    Init(crate::init::Init),
    /// Manage the domains that the server serves (virtual hosts)
    #[command(subcommand)]
    Host(crate::host::Host),
    /// Manage user accounts
    #[command(subcommand)]
    User(crate::user::User),
    /// Create an invitation link with a QR code, or list and revoke invitations
    ///
    /// Whoever opens the link can create one account, even if the host has no open registration.
    Invite(crate::invite::Invite),
    /// List or close client sessions
    #[command(subcommand)]
    Session(crate::session::Session),
    /// List or revoke the devices of an account
    #[command(subcommand)]
    Client(crate::client::Client),
    /// List or change the contacts of an account
    #[command(subcommand)]
    Roster(crate::roster::Roster),
    /// Manage shared groups, whose members are contacts of each other
    #[command(subcommand)]
    Group(crate::group::Group),
    /// Show or replace the vCard of an account
    #[command(subcommand)]
    Vcard(crate::vcard::Vcard),
    /// Send a message to a user or a room
    Send(crate::send::Message),
    /// Find out what has become of a message
    #[command(subcommand)]
    Message(crate::message::Message),
    /// Read the archived messages of an account; needs `archive.admin_access` and is audited
    #[command(subcommand)]
    Archive(crate::archive::Archive),
    /// Test push notifications
    #[command(subcommand)]
    Push(crate::push::Push),
    /// Manage group chat rooms (MUC)
    #[command(subcommand)]
    Room(crate::room::Room),
    /// Manage publish-subscribe nodes
    #[command(subcommand)]
    Pubsub(crate::pubsub::Pubsub),
    /// List or delete uploaded files
    #[command(subcommand)]
    Upload(crate::upload::Upload),
    /// List file transfers through the proxy
    #[command(subcommand)]
    Transfer(crate::transfer::Transfer),
    /// List spam and abuse reports
    #[command(subcommand)]
    Report(crate::report::Report),
    /// Inspect and test connections to remote servers
    #[command(subcommand)]
    Federation(crate::federation::Federation),
    /// Manage gateways and other external components
    #[command(subcommand)]
    Component(crate::component::Component),
    /// Manage webhooks and other hooks
    #[command(subcommand)]
    Hook(crate::hook::Hook),
    /// Run one of the custom commands of the configuration, or list them
    Run(crate::run::Run),
    /// List or renew TLS certificates
    #[command(subcommand)]
    Certificate(crate::certificate::Certificate),
    /// Print a one-time login link for the web console
    Console(crate::console::Console),
    /// Manage tokens for the HTTP API
    #[command(subcommand)]
    Token(crate::token::Token),
    /// List the audit log, newest first
    Audit(crate::audit::Audit),
    /// Diagnose the configuration, ports, certificates, DNS, database and operating system
    Check(crate::check::Check),
    /// Inspect, manage and recover a cluster
    #[command(subcommand)]
    Cluster(crate::cluster::Cluster),
    /// Tools for development and for trying Eider
    #[command(subcommand)]
    Dev(crate::dev::Dev),
    /// Check the configuration, or print an example, the systemd unit or a reference page
    #[command(subcommand)]
    Config(crate::config::Config),
    /// Show the status of the running server
    Status(crate::member::OnMember),
    /// List the current alerts
    #[command(subcommand)]
    Alert(crate::alert::Alert),
    /// Show how much of each limit is in use
    #[command(subcommand)]
    Limit(crate::alert::Limit),
    /// Show metrics and their history
    #[command(subcommand)]
    Metric(crate::metric::Metric),
    /// Reload the configuration and certificates, like SIGHUP
    Reload(crate::status::ReloadArguments),
    /// Write a verified backup of the database; the server may be running
    Backup(crate::backup::Arguments),
    /// Restore a backup into an empty database; the server must be stopped
    Restore(crate::restore::Restore),
    /// Write accounts and rooms for another server (XEP-0227); the server may be running
    Export(crate::export::Export),
    /// Import accounts, rooms and messages from Prosody, ejabberd, Openfire or XEP-0227 files
    ///
    /// Only reads PATH, and works whether or not the server is running. Run it again to continue an interrupted import, or to
    /// get what has changed on the old server.
    Import(crate::import::Import),
    /// Move the data to another database
    #[command(subcommand)]
    Storage(crate::storage::Storage),
    /// Manage the databases that hold older messages
    #[command(subcommand)]
    ArchiveDb(crate::archive_db::ArchiveDb),
    /// Show or change the log levels of the running server
    ///
    /// For example, `eider log debug eider::stream --for 10m` turns on debug logging for one module for ten minutes.
    Log(crate::log::Log),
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
    fn needs_server_config(&self) -> bool {
        match self {
            Command::Serve | Command::Init(_) | Command::Dev(_) => false,
            Command::Idle | Command::Completions { .. } | Command::Man { .. } => false,
            Command::Config(command) => matches!(
                command,
                crate::config::Config::Check { .. }
                    | crate::config::Config::Plan { .. }
                    | crate::config::Config::PrometheusRules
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
            Command::Config(_) => self.needs_server_config(),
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
    if let Err(failure) = crate::remote::check_options(&global, command.is_local()) {
        return crate::exit(&global, Err(failure));
    }
    if command.needs_server_config() && !global.remote.is_set() {
        global.find_config_file();
    }
    let result = match command {
        Command::Serve => serve(&global),
        Command::Idle => crate::idle::run(),
        command @ Command::Config(crate::config::Config::Plan { .. }) => {
            run_async(&global, command)
        }
        Command::Config(command) => crate::config::run(&global, &command),
        Command::Completions { shell } => {
            crate::output::text(crate::manual::completions(shell));
            Ok(())
        }
        Command::Man { directory } => crate::manual::write_man_pages(definition(), &directory),
        command => run_async(&global, command),
    };
    crate::exit(&global, result)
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
        Command::Init(command) => Box::pin(crate::init::run(global, command)),
        Command::Host(command) => Box::pin(crate::host::run(global, command)),
        Command::User(command) => Box::pin(crate::user::run(global, command)),
        Command::Invite(command) => Box::pin(crate::invite::run(global, command)),
        Command::Session(command) => Box::pin(crate::session::run(global, command)),
        Command::Room(command) => Box::pin(crate::room::run(global, command)),
        Command::Pubsub(command) => Box::pin(crate::pubsub::run(global, command)),
        Command::Client(command) => Box::pin(crate::client::run(global, command)),
        Command::Group(command) => Box::pin(crate::group::run(global, command)),
        Command::Roster(command) => Box::pin(crate::roster::run(global, command)),
        Command::Vcard(command) => Box::pin(crate::vcard::run(global, command)),
        Command::Send(command) => Box::pin(crate::send::run(global, command)),
        Command::Message(command) => Box::pin(crate::message::run(global, command)),
        Command::Archive(command) => Box::pin(crate::archive::run(global, command)),
        Command::ArchiveDb(command) => Box::pin(crate::archive_db::run(global, command)),
        Command::Push(command) => Box::pin(crate::push::run(global, command)),
        Command::Upload(command) => Box::pin(crate::upload::run(global, command)),
        Command::Transfer(command) => Box::pin(crate::transfer::run(global, command)),
        Command::Alert(command) => Box::pin(crate::alert::run(global, command)),
        Command::Limit(command) => Box::pin(crate::alert::run_limit(global, command)),
        Command::Report(command) => Box::pin(crate::report::run(global, command)),
        Command::Metric(command) => Box::pin(crate::metric::run(global, command)),
        Command::Federation(command) => Box::pin(crate::federation::run(global, command)),
        Command::Component(command) => Box::pin(crate::component::run(global, command)),
        Command::Hook(command) => Box::pin(crate::hook::run(global, command)),
        Command::Run(command) => Box::pin(crate::run::run(global, command)),
        Command::Certificate(command) => Box::pin(crate::certificate::run(global, command)),
        Command::Console(command) => Box::pin(crate::console::run(global, command)),
        Command::Token(command) => Box::pin(crate::token::run(global, command)),
        Command::Audit(command) => Box::pin(crate::audit::run(global, command)),
        Command::Check(command) => Box::pin(crate::check::run(global, command)),
        Command::Cluster(command) => Box::pin(crate::cluster::run(global, command)),
        Command::Dev(command) => Box::pin(crate::dev::run(global, command)),
        Command::Status(member) => Box::pin(crate::status::run(global, member)),
        Command::Reload(arguments) => Box::pin(crate::status::reload(global, arguments)),
        Command::Export(command) => Box::pin(crate::export::run(global, command)),
        Command::Backup(command) => Box::pin(crate::backup::run(global, command)),
        Command::Restore(command) => Box::pin(crate::restore::run(global, command)),
        Command::Import(command) => Box::pin(crate::import::run(global, command)),
        Command::Storage(command) => Box::pin(crate::storage::run(global, command)),
        Command::Log(command) => Box::pin(crate::log::run(global, command)),
        Command::Trace { account } => Box::pin(crate::trace::run(global, account)),
        Command::Config(crate::config::Config::Plan { check }) => {
            Box::pin(crate::config::plan(global, check))
        }
        Command::Serve
        | Command::Idle
        | Command::Config(_)
        | Command::Completions { .. }
        | Command::Man { .. } => Box::pin(async { Ok(()) }),
    }
}
