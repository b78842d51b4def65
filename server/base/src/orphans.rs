//! As process 1 of a container, the server inherits the processes that hook programs leave behind, and must reap them.
//!
//! Waiting for any child would take the exit status of the server's own programs from the tasks that wait for them. The zombies
//! are therefore looked up in `/proc`.

use std::collections::HashMap;
use std::path::Path;
use std::time::{Duration, Instant};

use rustix::process::{Pid, WaitOptions, waitpid};

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How long a zombie that may be one of the server's own programs is left to its task.
const GRACE: Duration = Duration::from_secs(60);

/// Starts a thread that reaps orphans, if this is process 1.
pub fn reap_if_init() {
    if !std::fs::read_link("/proc/self").is_ok_and(|own| own == Path::new("1")) {
        return;
    }
    std::thread::spawn(|| {
        let mut seen: HashMap<i32, Instant> = HashMap::new();
        loop {
            std::thread::sleep(POLL_INTERVAL);
            let earlier = std::mem::take(&mut seen);
            for (id, group) in zombies() {
                let since = earlier.get(&id).copied().unwrap_or_else(Instant::now);
                // A program that the server has started leads its own process group, or is in that of process 1.
                if (group == id || group <= 1) && since.elapsed() < GRACE {
                    seen.insert(id, since);
                } else {
                    let _ = waitpid(Pid::from_raw(id), WaitOptions::NOHANG);
                }
            }
        }
    });
}

/// The id and the process group of each child of process 1 that has exited.
fn zombies() -> impl Iterator<Item = (i32, i32)> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| {
        let id: i32 = entry.file_name().to_str()?.parse().ok()?;
        let stat = std::fs::read(entry.path().join("stat")).ok()?;
        let stat = String::from_utf8_lossy(&stat);
        // The state, the parent and the group follow the program's name, which may contain anything.
        let rest = stat.rsplit_once(") ")?.1.strip_prefix("Z 1 ")?;
        let group: i32 = rest.split(' ').next()?.parse().ok()?;
        Some((id, group))
    })
}
