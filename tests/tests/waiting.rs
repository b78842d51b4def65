//! Waits for a state that no event announces.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

/// Asks `holds` until it is true, for at most 90 seconds.
pub async fn until(what: &str, mut holds: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    let began = Instant::now();
    while !holds().await? {
        let is_early = began.elapsed() < Duration::from_secs(90);
        ensure!(is_early, "never happened: {what}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}
