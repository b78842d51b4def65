//! Connects the parts of a server to its metrics. Sizes are read at each scrape, which adds no cost to handling stanzas.

mod integrity;
mod memory;
mod tokens;

use std::path::Path;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use eider_admin::monitoring::metrics::recorder;
use eider_base::metrics::Metrics;
use eider_base::slots::Slot;
use eider_base::waiting::Queue;
use eider_base::{clock, tasks};
use eider_config::Config;
use eider_maintenance::{archive_mover, health};
use eider_storage::disk::{self, Disk};
use eider_tls::{TlsContext, acme};
use eider_uploads::store::Files;
use parking_lot::Mutex;

use super::Setup;
use super::core::Core;
use crate::member::record;

/// Registers the core's metrics, and starts recording their history.
pub(super) fn start(setup: &Setup, core: &Core, tls: &Arc<TlsContext>) {
    let (metrics, storage) = (&setup.metrics, &core.parts.storage);
    health::publish_queue_metrics(metrics, &core.parts.sessions);
    health::publish_pool_metrics(metrics, storage.clone());
    // Register the metrics of the archive writer.
    core.parts.writer.register_metrics(metrics);
    memory::start(setup);
    tokens::start(setup, storage.clone());
    integrity::start(setup, storage.clone());

    // These references are weak, because they lead to the archive writer, and the shutdown waits until nothing holds that.
    let (dispatcher, extensions) = (
        Arc::downgrade(&core.dispatcher),
        Arc::downgrade(&core.extensions),
    );
    metrics.on_scrape(move |metrics| {
        let Some((dispatcher, extensions)) = dispatcher.upgrade().zip(extensions.upgrade()) else {
            return;
        };
        dispatcher.cache.measure(metrics);
        dispatcher.rosters.measure(metrics);
        dispatcher.remote_domains.measure(metrics);
        dispatcher.parts.presence.measure(metrics);
        dispatcher.parts.router.measure(metrics);
        dispatcher.parts.resends.measure(metrics);
        dispatcher.parts.sessions.peers.measure(metrics);
        if let Some(wait) = dispatcher.parts.sessions.longest_inbox_wait() {
            let labels = [Queue::Session.as_str()];
            let seconds = wait.age.as_secs() as f64;
            metrics.waiting_oldest_seconds.set(&labels, seconds);
        }
        extensions.pep.measure(metrics);
        extensions.sourced.sources.measure(metrics);
        extensions.avatars.measure(metrics);
    });
    let (config, tls) = (setup.reloader.watch(), tls.clone());
    let last_spare = Mutex::new(None);
    metrics.on_scrape(move |metrics| {
        let config = config.borrow().clone();
        let hosts: Vec<&str> = config.hosts.iter().map(|host| host.name.as_str()).collect();
        metrics.report_hosts(&hosts);
        measure_certificates(metrics, &config, &tls);
        measure_disk(metrics, &config.data_directory, &mut last_spare.lock());
    });

    let stop = setup.lifecycle.soft_stop().clone();
    // The drain waits for this task, so that its last rows are stored before the database closes.
    let recording = recorder::run(metrics.clone(), storage.clone(), stop);
    setup.lifecycle.tasks().spawn(recording);
    watch_archive_databases(setup, core);
}

/// Starts monitoring the archive databases. One member, the keeper, also moves messages to them.
fn watch_archive_databases(setup: &Setup, core: &Core) {
    let peers = core.parts.sessions.peers.clone();
    let may_move = Box::new(move || peers.serves(Slot::KEEPER));
    // An archive database is *shared* if every member has it in its configuration. No messages are moved to it before that,
    // because some members could not read them. Only a cluster member has records; without them, all count as shared.
    let records = setup.member_records.clone();
    let is_shared = Box::new(move |name: &str| {
        records
            .get()
            .is_none_or(|store| record::all_have_archive_database(store, name))
    });

    let running = archive_mover::run(
        core.parts.storage.clone(),
        setup.reloader.watch(),
        setup.metrics.clone(),
        may_move,
        is_shared,
    );
    tasks::spawn(
        setup
            .lifecycle
            .soft_stop()
            .clone()
            .run_until_cancelled_owned(running),
    );
}

/// Reports, for each host, the certificate that expires first among those of its names.
fn measure_certificates(metrics: &Metrics, config: &Config, tls: &TlsContext) {
    let seconds = |time: SystemTime| {
        time.duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_secs() as f64
    };
    let (presented, now) = (tls.current(), seconds(clock::now()));
    for host in &config.hosts {
        let names = acme::names_of(config, &host.name);
        let certificates = names.iter().filter_map(|name| presented.for_domain(name));
        if let Some(first) = certificates.min_by_key(|one| one.not_after) {
            let (labels, end) = ([host.name.as_str()], seconds(first.not_after));
            metrics
                .certificate_remaining_seconds
                .set(&labels, end - now);
            metrics
                .certificate_lifetime_seconds
                .set(&labels, end - seconds(first.not_before));
        }
    }
}

/// Reports the disk of the upload directory, unless it is that of the data directory.
pub(super) fn watch_upload_disk(setup: &Setup, files: Arc<Files>) {
    let data = Disk::at(&setup.reloader.current().data_directory).map(|disk| disk.device);
    setup.metrics.on_scrape(move |metrics| {
        if let Some(disk) = files.disk()
            && Some(disk.device) != data
        {
            metrics
                .disk_spare_percent
                .set(&["upload"], disk.spare_percent());
        }
    });
}

/// `last_spare` is the spare space before any running backup began. What a backup takes only until it ends must raise no alert.
fn measure_disk(metrics: &Metrics, directory: &Path, last_spare: &mut Option<f64>) {
    let Some(measured) = Disk::at(directory) else {
        return;
    };
    metrics.disk_free_bytes.set(&[], measured.free as f64);
    metrics.disk_size_bytes.set(&[], measured.size as f64);

    let spare = match *last_spare {
        Some(before) if disk::is_borrowed(directory) => before,
        _ => measured.spare_percent(),
    };
    *last_spare = Some(spare);
    metrics.disk_spare_percent.set(&["data"], spare);
}
