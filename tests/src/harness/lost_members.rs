//! Replaces the members of a test cluster with empty ones, and waits for its automatic recovery.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::{Cluster, Server, log_tail};

const TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

impl Server {
    /// Waits until the current process has logged this text.
    pub fn await_log(&self, text: &str) -> Result<()> {
        let began = Instant::now();
        while !self.log_of_run().contains(text) {
            ensure!(
                began.elapsed() < TIMEOUT,
                "the log lacks '{text}': {}",
                log_tail(&self.log_file())
            );
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }
}

impl Cluster {
    /// Kills these members, empties their data directories, and starts them again without waiting.
    pub fn replace(&self, numbers: &[usize]) -> Result<()> {
        let members = || numbers.iter().map(|number| &self.members[*number]);
        members().for_each(|member| member.kill());
        for member in members() {
            // This path also leads into the member's mount namespace, where the directory is a mount point.
            let data = member.authority.parent().context("no data directory")?;
            for entry in std::fs::read_dir(data)? {
                let path = entry?.path();
                if path.is_dir() {
                    std::fs::remove_dir_all(path)?;
                } else {
                    std::fs::remove_file(path)?;
                }
            }
        }
        members().try_for_each(|member| member.begin())
    }

    /// Waits until all running members serve, with automatic recovery armed.
    pub fn await_armed(&self) -> Result<()> {
        for number in self.running() {
            self.members[number].await_log("automatic recovery is armed")?;
            self.members[number].await_readiness()?;
        }
        self.await_keeper().map(drop)
    }

    /// Waits until the cluster consists of exactly the running members and tolerates a failure. Returns its status.
    pub async fn await_all_members(&self) -> Result<Value> {
        let (began, running) = (Instant::now(), self.running());
        // `deaths_borne` is the number of failures that the cluster tolerates.
        let is_whole = |status: &Value| {
            let members = status["members"].as_array().map_or(&[][..], Vec::as_slice);
            members.len() == running.len()
                && members.iter().all(|one| one["up"] == true)
                && status["deaths_borne"] != 0
        };
        loop {
            let status = self.status(running[0]).await;
            if status.as_ref().is_ok_and(is_whole) {
                return status;
            }
            ensure!(
                began.elapsed() < TIMEOUT,
                "the cluster is not whole: {status:?}"
            );
            tokio::time::sleep(4 * POLL_INTERVAL).await;
        }
    }
}
