//! Tracing and the seed runner for deterministic simulations. `raft-store/tests/README.md` describes how this crate is
//! simulated. Crates built on it can be simulated in the same way.

mod trace;

use std::cell::RefCell;
use std::panic::{self, AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Once, mpsc};
use std::time::Duration;

use tokio::runtime::Runtime;

pub use trace::Trace;

/// The wall-clock timeout for one seed, far above the normal run time.
const WALL_LIMIT: Duration = Duration::from_secs(120);

/// A run that has failed.
pub struct Failure {
    pub what: String,
    pub steps: u64,
    /// The last lines of the trace.
    pub tail: String,
}

impl Failure {
    fn without_trace(what: String) -> Self {
        Failure {
            what,
            steps: 0,
            tail: String::new(),
        }
    }
}

thread_local! {
    /// The first panic of a task on this thread, which the runtime would otherwise swallow.
    static PANICKED: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Installs a hook that records panics, even if they are caught.
fn record_panics() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let before = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            PANICKED.with_borrow_mut(|first| {
                first.get_or_insert_with(|| info.to_string());
            });
            before(info);
        }));
    });
}

/// Runs one seed on its own single-threaded runtime.
///
/// # Errors
/// Fails if `run` fails or any task has panicked.
pub fn alone<T>(
    runtime: Runtime,
    run: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    record_panics();
    PANICKED.take();
    let result = runtime.block_on(run);
    drop(runtime);
    let panicked = PANICKED.take().map(Failure::without_trace);
    result.and_then(|report| panicked.map_or(Ok(report), Err))
}

fn env_number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

/// How many of its seeds a test runs: all of them if `EIDER_TESTS_LONG=1`, otherwise an eighth, rounded up.
pub fn seed_count(all: u64) -> u64 {
    let is_long = env_number("EIDER_TESTS_LONG") == Some(1);
    if is_long { all } else { all.div_ceil(8) }
}

/// Calls `run_seed` in parallel for [`seed_count`] of `count` seeds, or for `$SEEDS` seeds starting at `$FIRST`. Does nothing if
/// `$SCENARIO` names another scenario. If a seed fails, prints how to repeat it with `command`, and panics.
pub fn seeds<R: Send + 'static>(
    name: &str,
    command: &str,
    count: u64,
    run_seed: impl Fn(u64) -> Result<R, Failure> + Send + Sync + 'static,
) -> Vec<R> {
    if std::env::var("SCENARIO").is_ok_and(|asked| asked != name) {
        return Vec::new();
    }
    let first = env_number("FIRST").unwrap_or(1);
    let count = env_number("SEEDS").unwrap_or_else(|| seed_count(count));
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let (next, run_seed) = (Arc::new(AtomicU64::new(first)), Arc::new(run_seed));
    let (sender, results) = mpsc::channel();
    for _ in 0..(threads as u64).min(count) {
        let (next, run_seed, sender) = (next.clone(), run_seed.clone(), sender.clone());
        std::thread::spawn(move || {
            loop {
                let seed = next.fetch_add(1, Ordering::Relaxed);
                if seed >= first + count {
                    return;
                }
                let ran = catch_unwind(AssertUnwindSafe(|| run_seed(seed)));
                let ran = ran.unwrap_or_else(|_| {
                    let what = "the simulation itself panicked".to_owned();
                    Err(Failure::without_trace(what))
                });
                if sender.send((seed, ran)).is_err() {
                    return;
                }
            }
        });
    }
    drop(sender);
    let (mut reports, mut failed) = (Vec::new(), Vec::new());
    for _ in 0..count {
        match results.recv_timeout(WALL_LIMIT) {
            Ok((_, Ok(report))) => reports.push(report),
            Ok((seed, Err(Failure { what, steps, tail }))) => {
                if env_number("SEEDS").is_none_or(|seeds| seeds == 1) {
                    println!("{tail}");
                }
                println!("{name} seed {seed}, step {steps}: {what}");
                println!("  SCENARIO={name} FIRST={seed} SEEDS=1 {command} -- --nocapture {name}");
                failed.push(seed);
            }
            Err(_) => {
                let running = next.load(Ordering::Relaxed);
                panic!("no seed ended for {WALL_LIMIT:?}; up to {running} have begun");
            }
        }
    }
    assert!(failed.is_empty(), "seeds {failed:?} of {count} fail");
    reports
}
