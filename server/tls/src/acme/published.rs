//! Serves the stored ACME records on every member: certificates to clients, and challenge responses to the CA.

use std::collections::HashMap;
use std::time::Duration;

use eider_config::ConfigWatch;
use parking_lot::Mutex;

use super::host_key;
use super::orders::{Answer, Issued, Record};
use super::records::{Error, Vault};

/// The retry delay after a failed read.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// This member's view of the ACME records, refreshed whenever they change.
pub struct Published {
    vault: Vault,
    config: ConfigWatch,
    /// The challenge responses of each host, with the version of the record that they are from.
    answers: Mutex<HashMap<String, (u64, Vec<Answer>)>>,
    /// The installed certificates. The lock makes refreshes run one at a time, in the order of the records.
    presented: tokio::sync::Mutex<HashMap<String, Vec<Issued>>>,
    install: Install,
}

/// Installs a host's certificates.
type Install = Box<dyn Fn(&str, &[Issued]) + Send + Sync>;

impl Published {
    /// `install` is called with a host's certificates whenever they change.
    pub fn new(
        vault: Vault,
        config: ConfigWatch,
        install: impl Fn(&str, &[Issued]) + Send + Sync + 'static,
    ) -> Self {
        Published {
            vault,
            config,
            answers: Mutex::default(),
            presented: tokio::sync::Mutex::default(),
            install: Box::new(install),
        }
    }

    /// The storage of the records.
    pub fn vault(&self) -> &Vault {
        &self.vault
    }

    /// Reads the records of all hosts that have changed.
    pub async fn refresh(&self) -> Result<(), Error> {
        let mut installed = self.presented.lock().await;
        let config = self.config.borrow().clone();
        for host in &config.hosts {
            let key = host_key(&host.name);
            let version = self.vault.version(&key).await?;
            let is_known = |(known, _): &(u64, _)| *known == version;
            if self.answers.lock().get(&host.name).is_some_and(is_known) {
                continue;
            }
            let (record, version) = self.vault.open::<Record>(&key).await?;
            // The record may be encrypted with another secret during a rotation. Keep the current certificates.
            let Some(record) = record else {
                let none = (version, Vec::new());
                self.answers.lock().insert(host.name.clone(), none);
                continue;
            };
            let answers = record.order.map(|order| order.answers).unwrap_or_default();
            let answers = (version, answers);
            self.answers.lock().insert(host.name.clone(), answers);
            let before = installed.insert(host.name.clone(), record.certificates.clone());
            if before.unwrap_or_default() != record.certificates {
                (self.install)(&host.name, &record.certificates);
            }
        }
        Ok(())
    }

    /// Refreshes whenever the records or the configuration change.
    pub async fn follow(&self) {
        let (mut changes, mut config) = (self.vault.changes(), self.config.clone());
        loop {
            let refreshed = self.refresh().await;
            if let Err(error) = &refreshed {
                tracing::warn!("new certificates cannot be read: {error}");
            }
            tokio::select! {
                () = tokio::time::sleep(RETRY_DELAY), if refreshed.is_err() => {}
                changed = changes.changed() => if changed.is_err() { return },
                changed = config.changed() => if changed.is_err() { return },
            }
        }
    }

    /// Finds a challenge response. The ordering member may have only just written it, and the CA can query any member, so this
    /// catches up with the store before it returns `None`.
    pub async fn answer(&self, predicate: impl Fn(&Answer) -> bool) -> Option<Answer> {
        if let Some(answer) = self.find(&predicate) {
            return Some(answer);
        }
        let fresh = async {
            self.vault.catch_up().await?;
            self.refresh().await
        };
        if let Err(error) = fresh.await {
            tracing::warn!("cannot look up the response to an ACME challenge: {error}");
        }
        self.find(&predicate)
    }

    fn find(&self, predicate: impl Fn(&Answer) -> bool) -> Option<Answer> {
        let answers = self.answers.lock();
        let mut all = answers.values().flat_map(|(_, answers)| answers);
        all.find(|answer| predicate(answer)).cloned()
    }
}
