//! Health checks: watches whether the database answers and messages can be written, and reports that to readiness probes and
//! the log. Also publishes the metrics of connection pools and queues.

mod diagnosis;

use std::sync::Arc;
use std::time::Duration;

use eider_base::lifecycle::{Lifecycle, Readiness};
use eider_base::metrics::Metrics;
use eider_core::messages::writer::Heartbeat;
use eider_core::sessions::Sessions;
use eider_storage::{Error, Storage};
use tokio::time::Instant;

pub use self::diagnosis::Cause;
use self::diagnosis::{Problem, storage_problem};

/// The time between two checks of the database.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long another server may hold the database before this one exits. A server that fails to start releases it at once, and a
/// lost connection of our own holds it for at most 11 s.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(15);

/// Updates the metrics of the database's health, from which alerts and `eider check` take it, and logs a change. Returns why the
/// server is not ready.
pub async fn check(storage: &dyn Storage, writer: &Heartbeat, metrics: &Metrics) -> Option<String> {
    let before = Cause::current(metrics).filter(|cause| cause.is_outage());
    let problem = storage_problem(storage, writer).await;
    // While logins wait, they keep the pools' queues short.
    let problem = problem.or_else(|| (metrics.logins_waiting.get() > 0).then(Problem::overloaded));
    Cause::publish(problem.as_ref().map(|problem| problem.cause), metrics);

    let outage = problem.filter(|problem| problem.cause.is_outage());
    match &outage {
        Some(outage) if before != Some(outage.cause) => {
            tracing::error!(
                "not ready: {}; run `eider check` for details",
                outage.reason
            );
        }
        None if before.is_some() => tracing::info!("the database is reachable and writable again"),
        _ => {}
    }
    outage.map(|outage| outage.reason)
}

/// Checks the database and the archive writer until the drain begins, and marks the server as degraded while either fails. Start
/// it once the server is ready.
pub async fn watch(
    storage: Arc<dyn Storage>,
    writer: Arc<Heartbeat>,
    metrics: Arc<Metrics>,
    lifecycle: Lifecycle,
) {
    let mut healthy = true;
    loop {
        tokio::select! {
            () = tokio::time::sleep(POLL_INTERVAL) => {}
            () = lifecycle.soft_stop().cancelled() => return,
        }
        match check(storage.as_ref(), &writer, &metrics).await {
            None if healthy => {}
            None => {
                healthy = true;
                lifecycle.set_readiness(Readiness::Ready);
            }
            Some(problem) => {
                healthy = false;
                lifecycle.set_readiness(Readiness::Degraded(problem));
            }
        }
    }
}

/// Returns once another server has taken over the database, or the cluster has declared this member dead. From then on, cached
/// rosters, blocklists and sessions may be stale, and nothing can be stored.
pub async fn database_lost(storage: &dyn Storage) -> Error {
    let mut last_owned = Instant::now();
    loop {
        tokio::time::sleep(POLL_INTERVAL * 3).await;
        match storage.ping().await {
            Err(error @ Error::InUse(_)) if last_owned.elapsed() >= TAKEOVER_TIMEOUT => {
                return error;
            }
            Err(error @ Error::Fenced) => return error,
            Err(Error::InUse(_)) => {}
            _ => last_owned = Instant::now(),
        }
    }
}

/// Publishes the metrics of the database's connection pools.
pub fn publish_pool_metrics(metrics: &Metrics, storage: Arc<dyn Storage>) {
    metrics.on_scrape(move |metrics| {
        for state in storage.pools() {
            if matches!(state.name, "login" | "archive") {
                let option = format!("storage.{}_connections", state.name);
                metrics.limit(&option, state.in_use, state.connections_max);
            }
            let levels = metrics.pool(state.name);
            levels.busy.set(state.in_use.into());
            levels.open.set(state.connections_open.into());
            metrics
                .pool_max
                .set(&[state.name], state.connections_max.into());
            metrics
                .pool_waiting
                .set(&[state.name], state.waiting.into());
        }
    });
}

/// Publishes the bytes that are queued in mailboxes, and those that sessions hold: taken out, but unwritten or unacknowledged.
pub fn publish_queue_metrics(metrics: &Metrics, sessions: &Arc<Sessions>) {
    // The metrics can outlive the sessions, and must not keep them alive.
    let sessions = Arc::downgrade(sessions);
    metrics.on_scrape(move |metrics| {
        let Some(sessions) = sessions.upgrade() else {
            return;
        };
        let (mut queued, mut held) = (0, 0);
        for handle in sessions.all() {
            let waiting = handle.mailbox.waiting_bytes();
            queued += waiting.0;
            held += waiting.1;
        }
        metrics.queue_bytes.set(gauge_value(queued));
        metrics.held_bytes.set(gauge_value(held));
    });
}

fn gauge_value(value: impl TryInto<i64>) -> i64 {
    value.try_into().unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use eider_config::Config;
    use eider_core::messages::message::Message;
    use eider_core::messages::writer::{Deliver, Writer, WriterTask};
    use eider_core::sessions::ledger::Acknowledged;
    use eider_storage::{AccountId, Position};

    use super::*;

    struct NoDelivery;

    impl Deliver for NoDelivery {
        fn committed(&self, _: &Message, _: &[Position]) {}

        fn failed(&self, _: &Message, _: &[Position]) {}

        fn paid(&self) -> Vec<(AccountId, Acknowledged)> {
            Vec::new()
        }

        fn acknowledged(&self, _: &str, _: AccountId) -> Position {
            Position(0)
        }

        fn number(&self, _: &str) -> i64 {
            unreachable!("nothing is for another server")
        }
    }

    fn writer(storage: &Arc<dyn Storage>) -> (Writer, WriterTask) {
        let metrics = Arc::new(Metrics::new());
        let deliver = Arc::new(NoDelivery);
        Writer::new(storage.clone(), deliver, metrics, 10, 1_000_000)
    }

    async fn open(name: &str) -> (std::path::PathBuf, Arc<dyn Storage>) {
        let folder = std::env::temp_dir().join(format!("eider-{name}-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        let config = Config {
            data_directory: folder.clone(),
            ..Config::default()
        };
        let storage = eider_storage::open(&config.storage_config()).await.unwrap();
        (folder, storage)
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_writer_that_is_gone_degrades_the_server() {
        let (folder, storage) = open("health-writer").await;
        let (writer, task) = writer(&storage);
        let lifecycle = Lifecycle::new();
        lifecycle.set_readiness(Readiness::Ready);
        let heartbeat = writer.heartbeat();
        assert_eq!(storage_problem(storage.as_ref(), &heartbeat).await, None);
        let watching = tokio::spawn(watch(
            storage.clone(),
            heartbeat.clone(),
            Arc::default(),
            lifecycle.clone(),
        ));
        let running = tokio::spawn(task.run());
        running.abort();
        let mut readiness = lifecycle.readiness();
        let degraded = readiness
            .wait_for(|r| matches!(r, Readiness::Degraded(why) if why.contains("writer")))
            .await;
        assert!(degraded.is_ok());
        drop(degraded);
        assert!(!heartbeat.is_alive(Instant::now()));
        lifecycle.stop();
        watching.await.unwrap();
        storage.close().await;
        std::fs::remove_dir_all(folder).unwrap();
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_database_that_is_gone_degrades_the_server() {
        let (folder, storage) = open("health").await;
        let metrics = Metrics::new();
        publish_pool_metrics(&metrics, storage.clone());
        assert!(metrics.render().contains("eider_pool_open{pool="));

        let lifecycle = Lifecycle::new();
        lifecycle.set_readiness(Readiness::Ready);
        let (writer, task) = writer(&storage);
        let heartbeat = writer.heartbeat();
        let watching = tokio::spawn(watch(
            storage.clone(),
            heartbeat.clone(),
            Arc::default(),
            lifecycle.clone(),
        ));
        let mut readiness = lifecycle.readiness();
        storage.close().await;
        let degraded = readiness
            .wait_for(|r| matches!(r, Readiness::Degraded(why) if why.contains("database")))
            .await;
        assert!(degraded.is_ok());
        drop(degraded);
        drop(task);
        lifecycle.stop();
        watching.await.unwrap();
        std::fs::remove_dir_all(folder).unwrap();
    }
}
