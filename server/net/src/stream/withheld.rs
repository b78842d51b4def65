//! The SCRAM mechanisms that a host withholds, because some of its enabled local accounts have no keys for them.
//!
//! Most clients try only the strongest mechanism, so offering one of those would lock these accounts out.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use eider_config::{Config, ConfigWatch, Host};
use eider_storage::{Error, MissingKeyCount, MissingKeys, Storage};
use eider_xmpp::sasl::ScramHash;
use parking_lot::RwLock;

/// How often the database's counts of accounts with missing keys are read. Members of a cluster differ in their offer for at most
/// this long.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The hashes of `login.mechanisms`, strongest first.
pub fn configured_hashes(config: &Config) -> Vec<ScramHash> {
    let hash = |mechanism: &eider_config::Mechanism| match mechanism {
        eider_config::Mechanism::ScramSha512 => ScramHash::Sha512,
        eider_config::Mechanism::ScramSha256 => ScramHash::Sha256,
        eider_config::Mechanism::ScramSha1 => ScramHash::Sha1,
    };
    config.login.mechanisms.iter().map(hash).collect()
}

/// The hashes for which keys are missing.
pub fn hashes_in(missing: MissingKeys) -> Vec<ScramHash> {
    let all = ScramHash::ALL.into_iter().zip(missing.each());
    all.filter_map(|(hash, is_in)| is_in.then_some(hash))
        .collect()
}

/// The configured hashes that a host offers if its accounts lack the `missing` keys.
pub fn offered_hashes(config: &Config, missing: MissingKeys) -> Vec<ScramHash> {
    let (mut offered, withheld) = (configured_hashes(config), hashes_in(missing));
    // Withhold nothing if that would leave no mechanism, because then nobody could log in.
    if config.login.plain || offered.iter().any(|hash| !withheld.contains(hash)) {
        offered.retain(|hash| !withheld.contains(hash));
    }
    offered
}

/// The keys that a host's enabled local accounts lack, and the number of those accounts.
///
/// # Errors
/// If a query fails.
pub async fn lacking_keys(
    storage: &dyn Storage,
    counts: &[MissingKeyCount],
    host: &Host,
) -> Result<(MissingKeys, u64), Error> {
    let (mut missing, mut accounts) = (MissingKeys::default(), 0);
    for count in counts.iter().filter(|count| count.host == host.name) {
        missing = missing.union(count.missing);
        accounts += count.accounts;
    }
    if accounts == 0 || host.source.kind.is_none() {
        return Ok((missing, accounts));
    }
    // On a host with a source, count the local accounts individually. The database's counts include the unused keys of accounts
    // that have moved to the source.
    (missing, accounts) = (MissingKeys::default(), 0);
    for name in &host.source.local_accounts {
        let login = storage.account_login(&host.name, name).await?;
        if let Some(login) = login.filter(|login| !login.disabled) {
            let own = MissingKeys::of(&login.credentials);
            missing = missing.union(own);
            accounts += u64::from(!own.is_empty());
        }
    }
    Ok((missing, accounts))
}

/// The missing keys of each host, in memory, so that a login needs no query for them.
#[derive(Debug, Default)]
pub struct MissingKeysCache(RwLock<HashMap<String, MissingKeys>>);

impl MissingKeysCache {
    pub(super) fn of(&self, host: &str) -> MissingKeys {
        self.0.read().get(host).copied().unwrap_or_default()
    }

    /// Reads the counters, and returns a future that keeps them up to date.
    ///
    /// # Errors
    /// If the first query fails. After a later failure, the last offer stays.
    pub async fn follow(
        self: Arc<Self>,
        storage: Arc<dyn Storage>,
        mut config: ConfigWatch,
    ) -> Result<impl Future<Output = ()> + Send + 'static, Error> {
        let mut last_config = config.borrow_and_update().clone();
        let mut last_counts = storage.missing_key_counts().await?;
        self.load(&*storage, &last_counts, &last_config).await?;
        Ok(async move {
            loop {
                tokio::time::sleep(POLL_INTERVAL).await;
                let current = config.borrow().clone();
                if let Ok(counts) = storage.missing_key_counts().await
                    && (counts != last_counts || !Arc::ptr_eq(&current, &last_config))
                    && self.load(&*storage, &counts, &current).await.is_ok()
                {
                    (last_counts, last_config) = (counts, current);
                }
            }
        })
    }

    async fn load(
        &self,
        storage: &dyn Storage,
        counts: &[MissingKeyCount],
        config: &Config,
    ) -> Result<(), Error> {
        let mut all = HashMap::new();
        for host in &config.hosts {
            let (missing, accounts) = lacking_keys(storage, counts, host).await?;
            if missing != self.of(&host.name) {
                let offered = offered_hashes(config, missing).into_iter();
                let offered: Vec<_> = offered.map(ScramHash::as_str).collect();
                tracing::info!(
                    host = host.name,
                    offered = offered.join(", "),
                    accounts_lacking_keys = accounts,
                    "the host's SCRAM mechanisms have changed"
                );
            }
            all.insert(host.name.clone(), missing);
        }
        *self.0.write() = all;
        Ok(())
    }
}
