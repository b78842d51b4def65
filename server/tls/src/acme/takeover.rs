//! Continues a single server's certificates in the cluster that it grows into.
//!
//! The single server's records are in the database, encrypted with a key in its data directory. The member that has this
//! directory copies them to the cluster's records. They also stay where they are, for a return to the single server.

use std::sync::Arc;
use std::time::Duration;

use eider_base::clock;
use eider_config::Config;
use eider_storage::Storage;
use tokio::time::timeout;

use super::account::Identity;
use super::orders::Record;
use super::protocol::seconds;
use super::records::{Error, Records as _, Rows, Vault, stored_seal};
use super::{account_key, host_key};

/// How long a member without the single server's key waits for the member that has it. The key may be lost, as after a restore.
const KEY_HOLDER_TIMEOUT: Duration = Duration::from_secs(30);

/// Gives the cluster the single server's ACME account and certificates, or waits for the member that can. Call it before the
/// member accepts clients or orders certificates. After a crash, the next start copies what is still missing.
///
/// # Errors
/// If the database, the Raft store or the key cannot be read.
pub async fn take_over(
    cluster: &Vault,
    storage: Arc<dyn Storage>,
    config: &Config,
) -> Result<(), Error> {
    if !config.acme.agree_terms {
        return Ok(());
    }
    let rows = Arc::new(Rows::new(storage));
    let seal = stored_seal(&config.data_directory);
    let Some(seal) = seal.map_err(|error| Error::Unavailable(error.to_string()))? else {
        return await_key_holder(cluster, &rows, config).await;
    };

    let single = Vault::new(rows, seal);
    copy_account(&single, cluster, &account_key(&config.acme)).await?;
    for host in &config.hosts {
        while !copy_certificates(&single, cluster, &host.name).await? {
            cluster.catch_up().await?;
        }
    }
    Ok(())
}

/// The account matters if a CAA record names it, or if its external binding could be used only once.
async fn copy_account(single: &Vault, cluster: &Vault, key: &str) -> Result<(), Error> {
    if cluster.version(key).await? == 0
        && let (Some(identity), _) = single.open::<Identity>(key).await?
    {
        match cluster.write(key, &identity, 0).await {
            Ok(_) | Err(Error::Changed) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Copies a host's record, unless the cluster has a certificate of its own. Returns false if another member has written the
/// record meanwhile.
async fn copy_certificates(single: &Vault, cluster: &Vault, host: &str) -> Result<bool, Error> {
    let key = host_key(host);
    let (existing, version) = cluster.open::<Record>(&key).await?;
    // A record that is encrypted with another secret may have newer certificates.
    let is_vacant = existing.map_or(version == 0, |record| record.certificates.is_empty());
    if !is_vacant {
        return Ok(true);
    }
    let (Some(mut record), _) = single.open::<Record>(&key).await? else {
        return Ok(true);
    };
    let now = seconds(clock::now());
    record.certificates.retain(|issued| issued.ends > now);
    // Even a record without a certificate ends the wait of the other members, but it must not replace their order.
    if record.certificates.is_empty() && version > 0 {
        return Ok(true);
    }

    // An unfinished order belongs to the single server's account, and the cluster may already have another one.
    record.order = None;
    match cluster.write(&key, &record, version).await {
        Ok(_) => {
            tracing::info!(
                host,
                "the cluster has taken over the single server's certificates"
            );
            Ok(true)
        }
        Err(Error::Changed) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Waits until the cluster has a record for each host for which the single server has one.
async fn await_key_holder(cluster: &Vault, single: &Rows, config: &Config) -> Result<(), Error> {
    let mut changes = cluster.changes();
    let mut awaited = Vec::new();
    for key in config.hosts.iter().map(|host| host_key(&host.name)) {
        if cluster.version(&key).await? == 0 && single.get(&key).await?.is_some() {
            awaited.push(key);
        }
    }
    if awaited.is_empty() {
        return Ok(());
    }

    tracing::info!("waiting for the former single server to join and share its certificates");
    let copied = async {
        for key in &awaited {
            while cluster.version(key).await? == 0 && changes.changed().await.is_ok() {}
        }
        Ok(())
    };
    timeout(KEY_HOLDER_TIMEOUT, copied).await.unwrap_or_else(|_| {
        tracing::warn!(
            "ordering new certificates, because no member has the file acme.key from the single server's data directory"
        );
        Ok(())
    })
}
