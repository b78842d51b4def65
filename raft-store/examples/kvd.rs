//! A small replicated key-value daemon, with a line protocol.
//!
//! `kvd DIRECTORY` prints `listening ADDRESS` and serves until SIGTERM. It exits with 1 if the store fails, with 4
//! if its lease is lost (restart it), and with 5 if it was removed from the cluster (do not restart it).
//! To run a cluster on one machine:
//!
//! ```text
//! kvctl secret > secret
//! for n in 1 2 3; do
//!     kvd --dir data$n --client 127.0.0.$n:7001 --listen 127.0.0.$n:7000 --join-secret-file secret \
//!         --founding founding --peers 127.0.0.1:7000,127.0.0.2:7000,127.0.0.3:7000 &
//! done
//! kvctl 127.0.0.2:7001 put key value
//! kvctl 127.0.0.3:7001 get key
//! ```
//!
//! It logs to standard error, at the level in `KVD_LOG` (default `info`).
//!
//! Each request is one line, and so is its answer. `watch` sends one line per event until the client disconnects.
//!
//! | Request | Answer |
//! |---|---|
//! | `get KEY` | `value REVISION VALUE` or `none` |
//! | `put KEY VALUE` | `written REVISION` |
//! | `put-if KEY REVISION VALUE` (0: the key is not there) | `written REVISION`, `conflict REVISION` (0: not there) |
//! | `delete KEY [REVISION]` | `written REVISION`, `conflict REVISION` |
//! | `watch PREFIX` | `put REVISION KEY VALUE`, `removed REVISION KEY`, `orphaned REVISION OWNER`, `resync REVISION` |
//! | `status` | `status FIELD=VALUE …` |
//! | `hand-over [MEMBER]` | `handed-over MEMBER`: the new leader |
//! | `remove MEMBER`, `leave` | `removed`: that member, or this one, is permanently removed |
//! | `save FILE` | `saved INDEX FILE`: a snapshot, in the daemon's directory |
//! | `drain` | `drained`: leadership is handed over, nothing more is accepted |
//!
//! Errors are `error KIND REASON`. After `error unknown` a write may or may not have been applied. After any other error
//! it was not. Keys and values cannot contain whitespace.

#[path = "support/daemon/mod.rs"]
mod daemon;

fn main() -> std::process::ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    std::process::ExitCode::from(daemon::main(&arguments))
}
