//! Limits the hook events that wait in the database. The keeper counts them periodically and drops the oldest, so that a hook
//! that is down never slows or refuses messages.

use std::time::Duration;

use eider_storage::{Error, HookBacklog, Storage};

use super::running::Outcome;
use super::{Running, Shared};

/// How often the backlogs are counted.
const COUNT_INTERVAL: Duration = Duration::from_secs(2);
/// If there are no hooks, only events of removed hooks can remain, so counting happens only once in this many intervals.
const IDLE_ROUNDS: u64 = 300;
/// The events of an unknown hook are kept this long, because the keeper may be the last member to get a new configuration.
const ORPHAN_SECONDS: u64 = 24 * 3_600;
/// The most events that one transaction drops.
const STEP_EVENTS: u64 = 1_000;

/// Counts and trims the backlogs periodically, until the future is dropped.
pub(super) async fn watch(shared: &Shared) {
    for round in 1..=u64::MAX {
        tokio::time::sleep(COUNT_INTERVAL).await;
        let is_due = !shared.running.read().is_empty() || round.is_multiple_of(IDLE_ROUNDS);
        let backlogs = if is_due && shared.is_keeper() {
            // The health check reports a database outage.
            trim_backlogs(shared).await.ok()
        } else {
            None
        };
        *shared.backlogs.lock() = backlogs;
    }
}

async fn trim_backlogs(shared: &Shared) -> Result<Vec<HookBacklog>, Error> {
    let backlogs = shared.storage.hook_backlogs().await?;
    let running = shared.running.read().clone();
    let orphaned = eider_base::clock::timestamp().minus_seconds(ORPHAN_SECONDS);
    for backlog in &backlogs {
        let hook = running
            .iter()
            .find(|hook| hook.definition.queue == backlog.queue);
        let excess = match hook {
            Some(hook) => excess(backlog, hook),
            None if backlog.oldest < orphaned => backlog.events,
            None => 0,
        };
        let dropped = drop_oldest(&*shared.storage, &backlog.queue, excess).await?;
        match hook {
            _ if dropped == 0 => {}
            Some(hook) => {
                hook.count(Outcome::Dropped, dropped);
                let hook = &hook.definition.hook.name;
                tracing::warn!(
                    hook,
                    dropped,
                    "the backlog of a hook is full; its oldest events were dropped"
                );
            }
            None => tracing::info!(
                hook = backlog.queue,
                dropped,
                "deleted the events of a removed hook"
            ),
        }
    }
    Ok(backlogs)
}

/// The number of events beyond a hook's limits. For the limit in bytes it is an estimate, which later rounds correct.
fn excess(backlog: &HookBacklog, running: &Running) -> u64 {
    let hook = &running.definition.hook;
    let average = (backlog.bytes / backlog.events.max(1)).max(1);
    let by_size = backlog
        .bytes
        .saturating_sub(hook.backlog_bytes)
        .div_ceil(average);
    by_size.max(backlog.events.saturating_sub(hook.backlog_events.into()))
}

async fn drop_oldest(storage: &dyn Storage, queue: &str, count: u64) -> Result<u64, Error> {
    let mut dropped = 0;
    while dropped < count {
        let step = (count - dropped).min(STEP_EVENTS) as u32;
        match storage.hook_events_drop(queue, step).await? {
            0 => break,
            more => dropped += more,
        }
    }
    Ok(dropped)
}

/// Deletes the events of a hook that was removed. If that fails, the keeper deletes them a day later.
pub async fn discard(storage: &dyn Storage, queue: &str) {
    let _ = drop_oldest(storage, queue, u64::MAX).await;
}
