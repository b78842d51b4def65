//! The trace of a simulation run: a hash of all events in order, and the last lines for debugging.

use std::collections::VecDeque;
use std::fmt::Arguments;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The number of recent lines that are kept.
const LINES: usize = 250;

/// Clones write to the same trace.
#[derive(Clone)]
pub struct Trace(Arc<Mutex<Inner>>);

struct Inner {
    hasher: blake3::Hasher,
    began: Instant,
    steps: u64,
    lines: VecDeque<String>,
    /// The first invariant violation.
    violation: Option<String>,
    /// Lines go to standard output as well.
    loud: bool,
}

impl Trace {
    /// Must be called within a Tokio runtime.
    pub fn begin() -> Self {
        Self(Arc::new(Mutex::new(Inner {
            hasher: blake3::Hasher::new(),
            began: Instant::now(),
            steps: 0,
            lines: VecDeque::new(),
            violation: None,
            loud: std::env::var_os("SIM_LOUD").is_some(),
        })))
    }

    /// Records an event in the hash and in the readable trace.
    pub fn note(&self, what: Arguments<'_>) {
        let mut inner = self.0.lock();
        let at = inner.began.elapsed();
        let line = format!("{:>8}.{:03} {what}", at.as_secs(), at.subsec_millis());
        inner.steps += 1;
        inner.hasher.update(line.as_bytes());
        if inner.loud {
            println!("{line}");
        }
        if inner.lines.len() == LINES {
            inner.lines.pop_front();
        }
        inner.lines.push_back(line);
    }

    /// Records an event in the hash only.
    pub fn bytes(&self, what: &[u8]) {
        let mut inner = self.0.lock();
        inner.steps += 1;
        let at = inner.began.elapsed().as_micros() as u64;
        inner.hasher.update(&at.to_le_bytes());
        inner.hasher.update(what);
    }

    pub fn hash(&self) -> blake3::Hash {
        self.0.lock().hasher.finalize()
    }

    pub fn steps(&self) -> u64 {
        self.0.lock().steps
    }

    /// Records an invariant violation. The first one is kept.
    pub fn violated(&self, what: String) {
        self.note(format_args!("VIOLATION {what}"));
        self.0.lock().violation.get_or_insert(what);
    }

    pub fn violation(&self) -> Option<String> {
        self.0.lock().violation.clone()
    }

    /// The last lines, for the report of a failed run.
    pub fn tail(&self) -> String {
        let inner = self.0.lock();
        let lines: Vec<_> = inner.lines.iter().map(String::as_str).collect();
        lines.join("\n")
    }
}
