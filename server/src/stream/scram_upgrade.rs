//! XEP-0480: after a login with its password, a client supplies the SCRAM keys that its account lacks.

use std::num::NonZeroU32;

use eider_storage::LoginRecord;
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::sasl::scram::SALT_BYTES;
use eider_xmpp::sasl::{self, Failure, Mechanism, ScramHash, ScramKeys};

use super::authenticate::Proven;
use super::check::stored_keys;
use super::features::Offer;
use super::negotiation::Negotiation;
use super::sasl::{Failed, Refusal};
use crate::metrics::LoginOutcome;

/// The hashes of the offered SCRAM mechanisms, with the names of their upgrade tasks.
fn tasks(offer: &Offer) -> impl Iterator<Item = (ScramHash, String)> {
    offer
        .mechanisms
        .iter()
        .filter_map(|mechanism| match mechanism {
            Mechanism::Scram { hash, plus: false } => Some((*hash, format!("UPGR-{mechanism}"))),
            _ => None,
        })
}

/// The `<upgrade/>` elements of the stream feature (XEP-0480 §2.1).
pub fn features(offer: &Offer) -> impl Iterator<Item = Element> {
    tasks(offer).map(|(_, task)| Element::new("upgrade", ns::SASL_UPGRADE).with_text(task))
}

impl Negotiation<'_> {
    /// Runs the requested tasks for the hashes that have no keys. The first task takes the mechanism's additional `data`.
    pub async fn upgrade(
        &mut self,
        offer: &Offer,
        request: &Element,
        proven: &mut Proven,
        data: &mut Option<Element>,
    ) -> Result<(), Failed> {
        let has_password = matches!(
            proven.identity.mechanism,
            Mechanism::Scram { .. } | Mechanism::Plain
        );
        // The keys of a source's password are never stored.
        let account = &proven.identity.account;
        let name = account.localpart().unwrap_or_default();
        let host = self.config.host(account.domain());
        let is_local = host.is_some_and(|host| !host.is_from_source(name));
        let Some(login) = proven.login.as_mut().filter(|_| has_password && is_local) else {
            return Ok(());
        };
        // A new salt would end the device passwords, and one of them must not become the account's password.
        if !login.device_passwords.is_empty() {
            return Ok(());
        }
        let is_requested = |task: &str| {
            let mut children = request.children();
            children
                .any(|child| child.is("upgrade", ns::SASL_UPGRADE) && child.text().trim() == task)
        };
        let wanted: Vec<_> = tasks(offer)
            .filter(|(hash, task)| is_requested(task) && stored_keys(login, *hash).is_none())
            .collect();
        for (hash, task) in wanted {
            let keys = self.run_task(hash, &task, data.take()).await?;
            self.store_keys(login, keys).await;
        }
        Ok(())
    }

    /// XEP-0480 §3: sends a salt, and receives the salted password.
    async fn run_task(
        &mut self,
        hash: ScramHash,
        task: &str,
        data: Option<Element>,
    ) -> Result<ScramKeys, Failed> {
        let malformed = |text: &str| Refusal::malformed(Failure::MalformedRequest).text(text);
        let tasks = Element::new("tasks", ns::SASL2)
            .with_child(Element::new("task", ns::SASL2).with_text(task));
        let offered = Element::new("continue", ns::SASL2)
            .with_children(data)
            .with_child(tasks);
        if self.exchange(&offered, "next").await?.attr("task") != Some(task) {
            return Err(malformed("this task was not offered").into());
        }
        let mut salt = [0; SALT_BYTES];
        let filled = self.parts.random.fill(&mut salt);
        filled
            .map_err(|_| Refusal::new(Failure::TemporaryAuthFailure, LoginOutcome::Unavailable))?;
        let iterations = NonZeroU32::new(self.config.login.iterations).unwrap_or(NonZeroU32::MIN);
        let question = Element::new("salt", ns::SCRAM_UPGRADE)
            .with_attr("iterations", iterations.to_string())
            .with_text(sasl::encode(&salt));
        let question = Element::new("task-data", ns::SASL2).with_child(question);
        let answer = self.exchange(&question, "task-data").await?;
        let salted = answer
            .child_text("hash", ns::SCRAM_UPGRADE)
            .unwrap_or_default();
        let salted = sasl::decode(salted.trim_ascii()).map_err(Refusal::malformed)?;
        let salted = salted.filter(|salted| salted.len() == hash.len_bytes());
        let salted =
            salted.ok_or_else(|| malformed("the hash is missing or has the wrong length"))?;
        Ok(ScramKeys::from_salted(hash, &salted, &salt, iterations))
    }

    /// Adds the keys to the account, unless its password has changed meanwhile. The login is valid without them.
    async fn store_keys(&self, login: &mut LoginRecord, keys: ScramKeys) {
        let mut upgraded = login.credentials.clone();
        let place = match keys.hash {
            ScramHash::Sha1 => &mut upgraded.sha1,
            ScramHash::Sha256 => &mut upgraded.sha256,
            ScramHash::Sha512 => &mut upgraded.sha512,
        };
        *place = Some(eider_storage::ScramKeys {
            salt: keys.salt,
            iterations: keys.iterations.get(),
            stored_key: keys.stored_key,
            server_key: keys.server_key,
        });
        let storage = &self.parts.storage;
        match storage
            .account_upgrade_keys(login.id, &login.credentials, &upgraded)
            .await
        {
            Ok(true) => login.credentials = upgraded,
            Ok(false) => {}
            Err(error) => tracing::warn!(%error, "cannot store the keys from a SCRAM upgrade"),
        }
    }
}
