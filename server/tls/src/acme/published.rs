//! Serves the stored ACME records on every member: certificates to clients, and challenge responses to the CA.

use std::collections::HashMap;
use std::time::Duration;

use eider_config::ConfigWatch;
use parking_lot::Mutex;

use super::host_key;
use super::orders::{Answer, Issued, Record};
use super::records::{Error, Vault};

/// After records could not be read.
const RETRY: Duration = Duration::from_secs(5);

/// This member's view of the ACME records, refreshed whenever they change.
pub struct Published {
    vault: Vault,
    config: ConfigWatch,
    /// The answers of each host, with the version of the record that they are from.
    answers: Mutex<HashMap<String, (u64, Vec<Answer>)>>,
    /// Certificates are taken up by one at a time, in the order of their records.
    presented: tokio::sync::Mutex<HashMap<String, Vec<Issued>>>,
    take: Take,
}

/// Shows the certificates of a host to clients from now on.
type Take = Box<dyn Fn(&str, &[Issued]) + Send + Sync>;

impl Published {
    /// `take` is told of new certificates.
    pub fn new(
        vault: Vault,
        config: ConfigWatch,
        take: impl Fn(&str, &[Issued]) + Send + Sync + 'static,
    ) -> Self {
        Published {
            vault,
            config,
            answers: Mutex::default(),
            presented: tokio::sync::Mutex::default(),
            take: Box::new(take),
        }
    }

    /// Where the records lie.
    pub fn vault(&self) -> &Vault {
        &self.vault
    }

    /// Reads the records of all hosts that have changed.
    pub async fn refresh(&self) -> Result<(), Error> {
        let mut shown = self.presented.lock().await;
        let config = self.config.borrow().clone();
        for host in &config.hosts {
            let key = host_key(&host.name);
            let version = self.vault.version(&key).await?;
            let is_known = |(known, _): &(u64, _)| *known == version;
            if self.answers.lock().get(&host.name).is_some_and(is_known) {
                continue;
            }
            let (record, version) = self.vault.open::<Record>(&key).await?;
            // Kept under another secret, while that is being changed on all members: what is shown stays.
            let Some(record) = record else {
                let none = (version, Vec::new());
                self.answers.lock().insert(host.name.clone(), none);
                continue;
            };
            let answers = record.order.map(|order| order.answers).unwrap_or_default();
            let answers = (version, answers);
            self.answers.lock().insert(host.name.clone(), answers);
            let before = shown.insert(host.name.clone(), record.certificates.clone());
            if before.unwrap_or_default() != record.certificates {
                (self.take)(&host.name, &record.certificates);
            }
        }
        Ok(())
    }

    /// Goes on with that for ever.
    pub async fn follow(&self) {
        let (mut changes, mut config) = (self.vault.changes(), self.config.clone());
        loop {
            let refreshed = self.refresh().await;
            if let Err(error) = &refreshed {
                tracing::warn!("new certificates cannot be read: {error}");
            }
            tokio::select! {
                () = tokio::time::sleep(RETRY), if refreshed.is_err() => {}
                changed = changes.changed() => if changed.is_err() { return },
                changed = config.changed() => if changed.is_err() { return },
            }
        }
    }

    /// The answer that fits. Who orders may have written it a moment ago, and the authority asks every member at once: all
    /// that was written is waited for before anybody is told that there is none.
    pub async fn answer(&self, fits: impl Fn(&Answer) -> bool) -> Option<Answer> {
        if let Some(answer) = self.find(&fits) {
            return Some(answer);
        }
        let fresh = async {
            self.vault.catch_up().await?;
            self.refresh().await
        };
        if let Err(error) = fresh.await {
            tracing::warn!("cannot look up the response to an ACME challenge: {error}");
        }
        self.find(&fits)
    }

    fn find(&self, fits: impl Fn(&Answer) -> bool) -> Option<Answer> {
        let answers = self.answers.lock();
        let mut all = answers.values().flat_map(|(_, answers)| answers);
        all.find(|answer| fits(answer)).cloned()
    }
}
