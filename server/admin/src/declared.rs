//! Keeps the accounts, groups, rooms and tokens of the configuration as they are declared.
//!
//! A *pass* reads what is stored about the declared names (`stored.rs`), lets a pure function compare that with the configuration
//! (`plan.rs`), and runs the resulting operations (`apply.rs`). In a cluster, the keeper runs the passes, and only while all
//! members declare the same (`members.rs`).
//!
//! An account or a room that the configuration has created or adopted is *claimed*: a `Mark` has the time of its creation. The
//! mark outlasts it, so it is never created again. A claim follows the creation. If the process dies in between, the next pass
//! adopts it like one that an administrator has created.

pub(crate) mod apply;
pub mod members;
mod passwords;
pub(crate) mod plan;
pub(crate) mod removals;
pub(crate) mod stored;
mod validate;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::watch;
use tokio::time::sleep;

pub use self::validate::validate;
use crate::commands::{Answers, Commands, while_keeper};

/// The time between two passes, after which a change by hand is undone.
const INTERVAL: Duration = Duration::from_mins(3);
/// The pause after a failure. It doubles up to [`INTERVAL`].
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// How often members that differ are compared. That needs no query.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Runs the passes from the moment that this server is the keeper, until this future is dropped.
pub fn run(answers: watch::Receiver<Answers>) -> BoxFuture<'static, ()> {
    Box::pin(while_keeper(answers, keep_applying))
}

async fn keep_applying(commands: Arc<Commands>) {
    let Some(live) = &commands.live else { return };
    let (mut config, mut retry_delay) = (live.reloader.watch(), RETRY_DELAY);
    loop {
        let has_declarations = config.borrow_and_update().has_declarations();
        let pause = match apply::pass(commands.clone()).await {
            Ok(None) => POLL_INTERVAL,
            Ok(Some(applied)) if !applied.has_failures => {
                retry_delay = RETRY_DELAY;
                if !has_declarations {
                    // There were only former tokens to stop. The reloader holds the sender.
                    let _ = config.wait_for(|new| new.has_declarations()).await;
                    continue;
                }
                INTERVAL
            }
            failed => {
                if let Err(failure) = failed {
                    tracing::warn!("cannot apply the declarations yet, will retry: {failure}");
                }
                let doubled = INTERVAL.min(retry_delay * 2);
                std::mem::replace(&mut retry_delay, doubled)
            }
        };
        tokio::select! {
            () = sleep(pause) => {}
            Ok(()) = config.changed() => {}
        }
    }
}
