//! Shares the local certificate authority (CA) between members, so that a client that trusts it trusts every member.

use std::time::SystemTime;

use eider_config::Config;
use eider_storage::Storage;
use eider_tls::{Authority, Seal};

use crate::server::Error;

/// Where it lies in the database, sealed under a key of the join secret.
const KEY: &str = "local_authority";

/// Makes the authority in the data directory that of the cluster.
pub async fn share(storage: &dyn Storage, config: &Config, now: SystemTime) -> Result<(), Error> {
    if !config.tls.local_authority {
        return Ok(());
    }
    let seal = Seal::new(config.cluster.secret(), "eider local authority");
    let own = Authority::open(&config.data_directory, now)?;
    let sealed = seal.seal(&own.to_pem());
    let stored = storage.meta_init(KEY, &sealed).await?;
    match seal.open(&stored) {
        Some(pem) if pem != own.to_pem() => Authority::adopt(&config.data_directory, &pem)?,
        Some(_) => {}
        // Written under another join secret: who starts next takes this one.
        None => storage.meta_set(KEY, &sealed).await?,
    }
    tracing::debug!(file = %eider_tls::authority_file(&config.data_directory).display(), "one authority for all members");
    Ok(())
}
