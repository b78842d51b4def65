//! Shares the local certificate authority (CA) between members, so that a client that trusts it trusts every member.

use std::time::SystemTime;

use eider_config::Config;
use eider_storage::Storage;
use eider_tls::{Authority, KeyRing, Seal};

use crate::server::Error;

/// The database entry with the CA, encrypted with a key derived from the join secret.
pub(super) const KEY: &str = "local_authority";
pub(super) const PURPOSE: &str = "eider local authority";

/// Synchronises the CA in the data directory with the cluster's. The first member stores its CA in the database, and later members
/// adopt that CA.
pub async fn share(
    storage: &dyn Storage,
    config: &Config,
    secrets: &KeyRing,
    now: SystemTime,
) -> Result<(), Error> {
    if !config.tls.local_ca {
        return Ok(());
    }
    let seal = Seal::of(secrets, PURPOSE);
    let own = Authority::open(&config.data_directory, now)?;
    let sealed = seal.seal(&own.to_pem());
    let stored = storage.meta_init(KEY, &sealed).await?;
    match seal.open(&stored) {
        Some(pem) if pem != own.to_pem() => Authority::adopt(&config.data_directory, &pem)?,
        Some(_) => {}
        // The stored CA was encrypted with another join secret. Replace it with this member's CA, which later members then adopt.
        None => storage.meta_set(KEY, &sealed).await?,
    }
    tracing::debug!(file = %eider_tls::authority_file(&config.data_directory).display(), "one authority for all members");
    Ok(())
}
