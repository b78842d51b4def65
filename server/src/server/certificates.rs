//! Loads and reloads the certificates, and starts the ACME tasks that order, renew and install those of a public CA.
//!
//! Each host has an *ACME record* with its certificates, orders and challenge responses. A `Vault` stores these records,
//! encrypted by a `Seal`. One task orders certificates and writes the records (`order`). Another reads them whenever they change,
//! and installs the certificates in the `TlsContext`, which selects the certificate for each connection (`serve_stored`).
//!
//! A single server keeps the records in its database. A cluster keeps them in the Raft store, as `SharedRecords`. Every member
//! reads them, and one member orders for all.
//!
//! The `Reloader` holds the current configuration. Certificates are always loaded under its lock (`with_config_locked`), so that
//! a concurrent reload cannot leave them with an outdated configuration.

use std::sync::Arc;
use std::time::{Duration, Instant};

use eider_admin::runtime::reload::Reloader;
use eider_base::lifecycle::{Lifecycle, with_extended_timeout};
use eider_base::{clock, tasks};
use eider_config::Config;
use eider_net::access::Policy;
use eider_net::web::plain;
use eider_storage::Storage;
use eider_tls::acme::{Published, Vault};
use eider_tls::{Seal, TlsContext, acme};

use super::{Error, Setup};
use crate::member::certificate_store::SharedRecords;

/// Starts serving the stored certificates to clients, and challenge responses to the CA.
pub async fn serve_stored(vault: &Vault, reloader: &Arc<Reloader>, tls: &Arc<TlsContext>) {
    let (context, own_reloader) = (tls.clone(), reloader.clone());
    // Installs the certificates that the CA has issued for a host.
    let take = move |host: &str, issued: &[acme::Issued]| match own_reloader
        .with_config_locked(|config| context.take(config, host, issued, clock::now()))
    {
        Ok(problems) => report(&problems),
        Err(error) => tracing::error!("cannot use a new certificate: {error}"),
    };
    // `Published` is this server's view of the records. It calls `take` whenever a host's certificates change.
    let published = Arc::new(Published::new(vault.clone(), reloader.watch(), take));
    // Load the certificates before the first client connects, or that client would be presented another one.
    if let Err(error) = published.refresh().await {
        tracing::warn!("cannot read the stored ACME certificates yet: {error}");
    }
    // Other tasks find the challenge responses and the vault here. This runs once per process, so the cell is still empty.
    let _ = tls.published.set(published.clone());
    // The plain HTTP port answers the CA's `http-01` challenges, and redirects other requests to HTTPS.
    tasks::spawn(plain::serve(tls.clone(), reloader.watch()));
    tasks::spawn(async move { published.follow().await });
}

/// Serves and orders certificates on a member, using the cluster's shared records.
pub(crate) async fn share(
    records: &Arc<SharedRecords>,
    storage: &Arc<dyn Storage>,
    setup: &Setup,
    tls: &Arc<TlsContext>,
) {
    let (reloader, lifecycle) = (&setup.reloader, &setup.lifecycle);
    // The encryption key is derived from the cluster's secret, so that every member can read the records.
    let seal = Seal::of(&setup.secrets, acme::PURPOSE);
    let vault = Vault::new(records.clone(), seal);
    take_over(&vault, storage, &reloader.current(), lifecycle).await;
    serve_stored(&vault, reloader, tls).await;
    order(vault, reloader, lifecycle, Some(records.clone()));
}

/// Takes over the certificates of a single server that has used the same database. If that fails, the cluster orders new ones.
async fn take_over(
    vault: &Vault,
    storage: &Arc<dyn Storage>,
    config: &Config,
    lifecycle: &Lifecycle,
) {
    let taking = with_extended_timeout(acme::take_over(vault, storage.clone(), config));
    if let Some(Err(error)) = lifecycle.soft_stop().run_until_cancelled(taking).await {
        tracing::warn!("cannot take over the single server's certificates: {error}");
    }
}

/// Orders and renews certificates until the server stops. In a cluster, `shared` is set, and this first waits for a lock in the
/// Raft store. A member keeps that lock until it stops or is declared dead, and another member then takes over.
pub fn order(
    vault: Vault,
    reloader: &Reloader,
    lifecycle: &Lifecycle,
    shared: Option<Arc<SharedRecords>>,
) {
    let (config, stop) = (reloader.watch(), lifecycle.soft_stop().clone());
    let order = async move {
        let Some(shared) = shared else {
            return acme::run(vault, config).await;
        };
        shared.acquire_lock().await;
        // The same member keeps copies of the records in the database, from which a new cluster continues if the Raft store is
        // lost. `keep_copies` never returns.
        tokio::select! {
            () = acme::run(vault, config) => {}
            never = shared.keep_copies() => match never {},
        }
    };
    tasks::spawn(async move {
        tokio::select! {
            () = order => {}
            () = stop.cancelled() => {}
        }
    });
}

/// How often the certificate directory is checked for changes.
const CERTIFICATE_POLL_INTERVAL: Duration = Duration::from_secs(30);
/// How often certificates are reloaded even without a change, so that the local CA renews its certificates.
const CERTIFICATE_RELOAD_INTERVAL: Duration = Duration::from_secs(3_600);

/// Loads the certificates and access rules, and has each reload update them before the new configuration is published. Reloads
/// are blocked meanwhile, so that none is missed.
pub(crate) fn follow(reloader: &Reloader) -> Result<(Arc<TlsContext>, Arc<Policy>), Error> {
    reloader.with_config_locked(|config| {
        let (tls, problems) = TlsContext::load(config, clock::now())?;
        report(&problems);
        let (tls, policy) = (Arc::new(tls), Arc::new(Policy::new(config)));
        let (certificates, rules) = (tls.clone(), policy.clone());
        reloader.before_publish(move |config| read_certificates(&certificates, config));
        reloader.before_publish(move |config| {
            rules.reload(config);
            Vec::new()
        });
        Ok((tls, policy))
    })
}

/// Reloads the certificates when their files change, and once an hour.
pub(crate) fn watch_certificates(
    reloader: &Arc<Reloader>,
    tls: &Arc<TlsContext>,
    lifecycle: &Lifecycle,
) {
    let (reloader, tls) = (reloader.clone(), tls.clone());
    let stop = lifecycle.soft_stop().clone();
    tasks::spawn(async move {
        let mut read_at = Instant::now();
        loop {
            tokio::select! {
                () = tokio::time::sleep(CERTIFICATE_POLL_INTERVAL) => {}
                () = stop.cancelled() => return,
            }
            let due = read_at.elapsed() >= CERTIFICATE_RELOAD_INTERVAL;
            let (reloader, tls) = (reloader.clone(), tls.clone());
            let read = tokio::task::spawn_blocking(move || {
                reloader.with_config_locked(|config| {
                    let wanted = due || tls.is_stale(config);
                    wanted.then(|| read_certificates(&tls, config))
                })
            });
            match read.await {
                Ok(None) => continue,
                Ok(Some(problems)) => problems.iter().for_each(|found| tracing::warn!("{found}")),
                Err(e) => tracing::error!("cannot reload the certificates: {e}"),
            }
            read_at = Instant::now();
        }
    });
}

/// Reloads the certificates, and returns the problems found.
fn read_certificates(tls: &TlsContext, config: &Config) -> Vec<String> {
    match tls.reload(config, clock::now()) {
        Ok(problems) => problems.iter().map(ToString::to_string).collect(),
        Err(e) => vec![format!("cannot reload the certificates: {e}")],
    }
}

fn report(problems: &[eider_tls::Error]) {
    for problem in problems {
        tracing::warn!("{problem}");
    }
}
