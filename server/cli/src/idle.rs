//! `eider idle` keeps a container alive without a server. The image has no other program that could do that.

use std::io;

use eider_admin::protocol::{Failure, FailureKind};
use tokio::signal::unix::{SignalKind, signal};

/// Waits for SIGTERM or SIGINT.
///
/// # Errors
/// If the system refuses a signal handler.
pub fn run() -> Result<(), Failure> {
    let wait = async {
        let mut terminate = signal(SignalKind::terminate())?;
        let mut interrupt = signal(SignalKind::interrupt())?;
        crate::output::note("eider: idle; the server is not running");
        tokio::select! {
            _ = terminate.recv() => io::Result::Ok(()),
            _ = interrupt.recv() => Ok(()),
        }
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let waited = runtime.and_then(|runtime| runtime.block_on(wait));
    waited.map_err(|e| Failure::new(FailureKind::Failed, e.to_string()))
}
