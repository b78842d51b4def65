//! Starts the ACME tasks that order, renew and install certificates from a public CA.
//!
//! A single server keeps the ACME records in its database. A cluster keeps them in the Raft store, and one member orders for all.

use std::sync::Arc;

use raft_store::Store;

use crate::admin::reload::Reloader;
use crate::clock;
use crate::cluster::member::certificate_store::SharedRecords;
use crate::lifecycle::Lifecycle;
use crate::tls::acme::{self, Published, Vault};
use crate::tls::{Seal, TlsContext};
use crate::web::plain;

/// Shows what lies in the records from now on: to clients, and to the authority.
pub async fn show(vault: &Vault, reloader: &Arc<Reloader>, tls: &Arc<TlsContext>) {
    let (context, turns) = (tls.clone(), reloader.clone());
    let take = move |host: &str, issued: &[acme::Issued]| match turns
        .in_turn(|config| context.take(config, host, issued, clock::now()))
    {
        Ok(findings) => super::report(&findings),
        Err(error) => tracing::error!("cannot use a new certificate: {error}"),
    };
    let published = Arc::new(Published::new(vault.clone(), reloader.watch(), take));
    // Before the first client comes, who would be shown another one.
    if let Err(error) = published.refresh().await {
        tracing::warn!("cannot read the stored ACME certificates yet: {error}");
    }
    let _ = tls.published.set(published.clone());
    tokio::spawn(plain::serve(tls.clone(), reloader.watch()));
    tokio::spawn(async move { published.follow().await });
}

/// Does both for a member, with records that all members share.
pub async fn share(
    store: &Store,
    reloader: &Arc<Reloader>,
    tls: &Arc<TlsContext>,
    lifecycle: &Lifecycle,
) -> Arc<SharedRecords> {
    let records = SharedRecords::new(store.clone());
    let seal = Seal::new(reloader.current().cluster.secret(), acme::PURPOSE);
    let vault = Vault::new(records.clone(), seal);
    show(&vault, reloader, tls).await;
    order(vault, reloader, lifecycle, Some(records.clone()));
    records
}

/// Orders and renews what is missing, until the server stops. In a cluster one member does, the one that has the turn.
pub fn order(
    vault: Vault,
    reloader: &Reloader,
    lifecycle: &Lifecycle,
    all: Option<Arc<SharedRecords>>,
) {
    let (config, stop) = (reloader.watch(), lifecycle.soft_stop().clone());
    let order = async move {
        if let Some(all) = &all {
            all.turn().await;
        }
        acme::run(vault, config).await;
    };
    tokio::spawn(async move {
        tokio::select! {
            () = order => {}
            () = stop.cancelled() => {}
        }
    });
}
