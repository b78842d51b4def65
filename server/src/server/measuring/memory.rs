//! Reports how full the memory is: in the metrics, and to an AWS Auto Scaling group.

use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use eider_aws::cloudwatch;
use eider_base::metrics::Metrics;
use eider_base::metrics::memory::{LIMIT_NAME, MemoryUse};
use eider_base::{clock, tasks};
use eider_config::{Cloud, ConfigWatch};

use crate::server::Setup;

/// Target tracking needs a value for each minute.
const AWS_INTERVAL: Duration = Duration::from_secs(60);

/// Registers the metrics, and starts the reports to AWS on a member of an Auto Scaling group.
pub(super) fn start(setup: &Setup) {
    let config = setup.reloader.watch();
    setup.metrics.on_scrape(move |metrics| {
        let configured_limit = config.borrow().limits.memory_bytes;
        if let Some(memory) = metrics.memory_use(configured_limit) {
            measure(metrics, memory);
        }
    });

    let cluster = &setup.reloader.current().cluster;
    if cluster.is_on() && cluster.cloud_provider == Some(Cloud::Aws) {
        let group = cluster.autoscaling_group.clone().unwrap_or_default();
        let reporting = report_to_aws(group, setup.metrics.clone(), setup.reloader.watch());
        let stop = setup.lifecycle.soft_stop().clone();
        tasks::spawn(stop.run_until_cancelled_owned(reporting));
    }
}

fn measure(metrics: &Metrics, memory: MemoryUse) {
    metrics.limit(LIMIT_NAME, memory.used, memory.max);
    metrics.memory_limit_bytes.set(&[], memory.limit as f64);
    // As of the previous scrape. Slots are spread evenly, so each survivor of a failure grows by the same factor.
    let members_up = metrics.cluster_members_up.get(&[]).map_or(0, |up| up.get());
    if members_up > 1 {
        let percent = memory.percent() * members_up as f64 / (members_up - 1) as f64;
        metrics
            .cluster_failover_memory_percent
            .set(&[], percent.round());
    }
}

async fn report_to_aws(group: String, metrics: Arc<Metrics>, config: ConfigWatch) {
    loop {
        let configured_limit = config.borrow().limits.memory_bytes;
        if let Some(memory) = metrics.memory_use(configured_limit) {
            // Not through `tracing`: the line must be nothing but this JSON, whatever the log's level and format.
            let line = cloudwatch::memory_line(&group, memory.percent(), clock::now());
            let _ = std::io::stderr().write_all(line.as_bytes());
        }
        tokio::time::sleep(AWS_INTERVAL).await;
    }
}
