//! Counts sequential round trips without measuring time.
//!
//! The proxy holds the clients' statements until the server can do nothing more, and then releases them together. Each release is
//! one round trip, as with a database that is very far away. A thread that waits for a CPU is not asleep, so a busy machine
//! changes no count.

use std::fmt;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use eider_tests::load::process::wake_ups;
use tokio::time::{sleep, timeout};

use super::proxy::Proxy;

/// The server is idle if nothing has changed between so many samples in a row.
const QUIET_SAMPLES: u32 = 3;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(2);
/// Ends a phase that hangs.
const PHASE_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Default)]
pub struct Cost {
    pub statements: usize,
    /// Only those for which the client had to wait.
    pub round_trips: usize,
    /// The phases and the texts of their statements.
    lines: Vec<String>,
}

impl Cost {
    fn list(&mut self, label: &str, texts: &[String]) {
        for text in texts {
            let words: Vec<&str> = text.split_whitespace().collect();
            self.lines
                .push(format!("{label:>12}  {:.240}", words.join(" ")));
        }
    }
}

impl fmt::Display for Cost {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            out,
            "{} statements, {} round trips\n{}",
            self.statements,
            self.round_trips,
            self.lines.join("\n")
        )
    }
}

/// The proxy and the clients must run on the caller's thread, so that they have handled their input between two samples.
pub struct Lockstep {
    proxy: Proxy,
    /// The server's process id.
    process: u32,
    cost: Cost,
}

impl Lockstep {
    pub fn new(proxy: Proxy, process: u32) -> Self {
        Self {
            proxy,
            process,
            cost: Cost::default(),
        }
    }

    /// The cost of the phases since the last call.
    pub fn take_cost(&mut self) -> Cost {
        std::mem::take(&mut self.cost)
    }

    /// Runs one phase of a client, and adds its cost.
    pub async fn run<T>(
        &mut self,
        phase: &str,
        client: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        self.until_idle().await?;
        self.cost.lines.push(format!("  {phase}"));
        self.proxy.start_holding();

        let mut client = Box::pin(timeout(PHASE_TIMEOUT, client));
        let outcome = loop {
            tokio::select! {
                biased;
                outcome = &mut client => break outcome,
                idle = self.until_idle() => idle?,
            }

            let number = self.cost.round_trips + 1;
            if self.release(&number.to_string()) {
                self.cost.round_trips = number;
            }
        };

        self.until_idle().await?;
        while self.release("afterwards") {
            self.until_idle().await?;
        }

        let background = self.proxy.stop_holding();
        self.cost.list("not counted", &background);

        let Ok(result) = outcome else {
            bail!("{phase}: no answer after {}", self.cost);
        };
        result.with_context(|| format!("{phase}: failed after {}", self.cost))
    }

    /// Lets the held statements pass, and returns whether there were any.
    fn release(&mut self, label: &str) -> bool {
        let texts = self.proxy.release();
        self.cost.statements += texts.len();
        self.cost.list(label, &texts);

        !texts.is_empty()
    }

    async fn until_idle(&self) -> Result<()> {
        let mut previous = None;
        let mut quiet = 0;

        while quiet < QUIET_SAMPLES {
            sleep(SAMPLE_INTERVAL).await;

            let is_waiting = !self.proxy.awaits_database() && is_asleep(self.process)?;
            let progress = Some((self.proxy.messages(), wake_ups(self.process)));
            if is_waiting && progress == previous {
                quiet += 1;
            } else {
                quiet = 0;
            }
            previous = progress;
        }

        Ok(())
    }
}

/// Whether no thread of a process runs, or waits for a CPU or the disk.
fn is_asleep(process: u32) -> Result<bool> {
    for thread in std::fs::read_dir(format!("/proc/{process}/task"))? {
        // The thread may have exited since it was listed.
        let stat = std::fs::read_to_string(thread?.path().join("stat")).unwrap_or_default();
        if stat.contains(") R ") || stat.contains(") D ") {
            return Ok(false);
        }
    }

    Ok(true)
}
