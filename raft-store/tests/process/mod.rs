//! Fault tests with real processes. Members run in their own network namespaces, clients record
//! their requests and results, and porcupine checks the history.

pub mod cell;
pub mod checker;
pub mod client;
pub mod clients;
pub mod faults;
pub mod founders;
pub mod history;
pub mod killed;
pub mod member;
pub mod net;
pub mod recover;
pub mod run;
pub mod scale;
pub mod stalls;
pub mod times;
pub mod world;

use raft_store::random::{Random, SystemRandom};

/// A working directory that is removed on drop, also after a panic.
pub struct Directory(pub std::path::PathBuf);

impl Directory {
    pub fn new(name: &str) -> Self {
        // Process IDs are not unique across PID namespaces.
        let name = format!("raft-store-{name}-{:016x}", SystemRandom.u64());
        let path = std::env::temp_dir().join(name);
        std::fs::create_dir_all(&path).expect("a temporary directory");
        Self(path)
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        // The directory may be gone already.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
