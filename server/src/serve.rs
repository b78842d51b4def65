//! `eider serve`: runs the server in the foreground until it is stopped.

use std::os::unix::process::CommandExt;
use std::process::Command;

use eider_admin::protocol::{Failure, FailureKind};
use eider_base::lifecycle;
use eider_cli::Global;
use eider_config::Engine;
use eider_maintenance::ownership;

use crate::server;

/// The name that `logging.modules` uses. Filters match by prefix, so `eider::serve` would also select `eider::server`.
const LOG_TARGET: &str = "eider::cli::serve";

/// Loads the configuration and runs the server.
///
/// # Errors
/// If the server cannot start, or has to stop because of an error.
pub fn run(global: &Global) -> Result<(), Failure> {
    // Read the binary's path now, for a restart. After an upgrade has replaced the file, the system no longer reports the path.
    let binary = std::env::current_exe();
    let config = global.load()?;
    let log = eider_log::start(&config.logging);
    for warning in config.warnings() {
        tracing::warn!(target: LOG_TARGET, "{warning}");
    }
    if !global.sources().locate_data() && std::path::Path::new("eider.toml").is_file() {
        tracing::warn!(target: LOG_TARGET, "ignoring ./eider.toml; to use that file, add: --config ./eider.toml");
    }
    let is_missing = config.storage.engine == Engine::Sqlite && !config.sqlite_file().exists();
    if is_missing && !ownership::is_recorded(&config) {
        tracing::info!(
            target: LOG_TARGET,
            "creating a new database at {}",
            config.sqlite_file().display()
        );
    }
    if let Some(limit) = lifecycle::raise_file_limit() {
        tracing::debug!(target: LOG_TARGET, limit, "limit on open files");
    }
    eider_base::orphans::reap_if_init();
    let failed = |e: &dyn std::fmt::Display| Failure::new(FailureKind::Failed, e.to_string());
    let runtime = lifecycle::runtime(config.worker_threads).map_err(|e| failed(&e))?;
    let start = server::Start {
        sources: global.sources(),
        config,
        log,
        program: global.program(),
    };
    let result = runtime.block_on(server::run(start));
    runtime.shutdown_timeout(server::EXIT_TIMEOUT);
    if result.is_ok() && lifecycle::restarts() {
        tracing::info!(target: LOG_TARGET, "restarting");
        // The process keeps its id, so this works with any supervisor, or none.
        let error = match binary {
            Ok(binary) => Command::new(binary)
                .args(std::env::args_os().skip(1))
                .exec(),
            Err(error) => error,
        };
        return Err(failed(&format!("cannot restart: {error}")));
    }
    let kind = |e: &server::Error| match e {
        server::Error::Storage(_) | server::Error::Ownership(_) => FailureKind::Database,
        _ => FailureKind::Failed,
    };
    result.map_err(|e| {
        let failure = Failure::new(kind(&e), e.to_string());
        // This error names its cure, and `eider check` cannot see the cluster's CA while the member is stopped.
        if matches!(e, server::Error::JoinSecret(_)) {
            return failure;
        }
        failure.hint(format!(
            "to diagnose the problem, run: {} check",
            global.program()
        ))
    })
}
