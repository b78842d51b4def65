//! Reads the CPU time, memory and file descriptors of this process.

use std::num::NonZero;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::process::{Resource, getrlimit};
use rustix::time::{ClockId, clock_gettime};

use super::Metrics;

const DESCRIPTORS: &str = "/proc/self/fd";
/// How long the result of listing all descriptors is reused. With many connections, a listing takes a long time.
const LISTING_MAX_AGE: Duration = Duration::from_secs(30);

static CORES: LazyLock<Option<NonZero<usize>>> =
    LazyLock::new(|| std::thread::available_parallelism().ok());

impl Metrics {
    pub(super) fn show_process(&self) {
        let cpu = clock_gettime(ClockId::ProcessCPUTime);
        self.cpu_seconds
            .set(&[], cpu.tv_sec as f64 + cpu.tv_nsec as f64 / 1e9);
        if let Some(cores) = *CORES {
            self.cpu_cores.set(&[], cores.get() as f64);
        }
        if let Some(bytes) = resident_bytes() {
            self.resident_bytes.set(&[], bytes as f64);
        }
        if let Some(heap) = super::heap::read() {
            self.heap_bytes.set(&[], heap.live as f64);
        }
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            self.tasks
                .set(&[], runtime.metrics().num_alive_tasks() as f64);
        }
        if let Some(files) = open_files() {
            self.open_files.set(&[], files as f64);
            self.limit(
                "open_files",
                files,
                getrlimit(Resource::Nofile).current.unwrap_or(0),
            );
        }
    }
}

/// The resident memory of the process in bytes, if the system reports it.
pub fn resident_bytes() -> Option<u64> {
    let statm = std::fs::read_to_string("/proc/self/statm").ok()?;
    let pages: u64 = statm.split(' ').nth(1)?.parse().ok()?;
    Some(pages * rustix::param::page_size() as u64)
}

fn open_files() -> Option<u64> {
    static LISTED: Mutex<Option<(Instant, u64)>> = Mutex::new(None);
    // Since Linux 6.2, the size of this directory is the number of its entries. Before that, it is 0.
    let size = std::fs::metadata(DESCRIPTORS).ok()?.len();
    if size > 0 {
        return Some(size);
    }
    let mut listed = LISTED.lock();
    if listed.is_none_or(|(at, _)| at.elapsed() >= LISTING_MAX_AGE) {
        let count = std::fs::read_dir(DESCRIPTORS).ok()?.count();
        *listed = Some((Instant::now(), count as u64));
    }
    listed.map(|(_, count)| count)
}
