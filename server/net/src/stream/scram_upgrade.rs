//! Adds the SCRAM keys that an account lacks. The client supplies them (XEP-0480), or they are derived from a password that was
//! sent with PLAIN or entered on a web page.

use std::num::NonZeroU32;

use eider_base::metrics::LoginOutcome;
use eider_storage::{LoginRecord, MissingKeys, Storage};
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::sasl::scram::SALT_BYTES;
use eider_xmpp::sasl::{self, Failure, Mechanism, Password, ScramHash, ScramKeys};

use super::authenticate::VerifiedLogin;
use super::check::{LoginCheck, stored_keys};
use super::features::Offer;
use super::negotiation::Negotiation;
use super::sasl::{Failed, Refusal};
use super::withheld::hashes_in;

/// The hashes that a client can upgrade to, with the names of their tasks.
fn tasks(offer: &Offer) -> impl Iterator<Item = (ScramHash, String)> {
    let name = |hash: &ScramHash| (*hash, format!("UPGR-SCRAM-{}", hash.as_str()));
    offer.upgrades.iter().map(name)
}

/// The `<upgrade/>` elements of the stream feature (XEP-0480 §2.1).
pub fn features(offer: &Offer) -> impl Iterator<Item = Element> {
    tasks(offer).map(|(_, task)| Element::new("upgrade", ns::SASL_UPGRADE).with_text(task))
}

impl Negotiation<'_> {
    /// Runs a SASL2 task for each hash that the client asks to upgrade and that has no keys. `data` is the mechanism's final
    /// message, such as SCRAM's server signature. If a task runs, the first one sends it, and leaves `None` for `<success/>`.
    pub async fn upgrade(
        &mut self,
        offer: &Offer,
        request: &Element,
        verified: &mut VerifiedLogin,
        data: &mut Option<Element>,
    ) -> Result<(), Failed> {
        let has_password = matches!(
            verified.identity.mechanism,
            Mechanism::Scram { .. } | Mechanism::Plain
        );
        // Upgrade only local accounts. Keys for a password from an account source are never stored.
        let account = &verified.identity.account;
        let name = account.localpart().unwrap_or_default();
        let host = self.config.host(account.domain());
        let is_local = host.is_some_and(|host| !host.is_from_source(name));
        let Some(login) = verified.login.as_mut().filter(|_| has_password && is_local) else {
            return Ok(());
        };
        // Skip accounts with device passwords. A new salt would invalidate those passwords, and a client that logged in with one
        // would supply its keys as the account's own.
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
            store_keys(&*self.parts.storage, login, vec![keys]).await;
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
}

impl LoginCheck<'_> {
    /// Derives the keys that a local account lacks from its own password, which has just been accepted.
    pub async fn complete_keys(&mut self, login: &mut LoginRecord, password: Password) {
        let missing = MissingKeys::of(&login.credentials);
        if missing.is_empty() || !matches!(self.source(), Ok(None)) {
            return;
        }
        // `all_keys` supplies only the salt and the iteration count. Device passwords use the same ones, and so stay valid.
        let mut templates: Vec<ScramKeys> = Vec::new();
        for hash in hashes_in(missing) {
            templates.push(self.all_keys(Some(&*login), hash));
        }
        let derive_all = move || {
            for keys in &mut templates {
                (keys.stored_key, keys.server_key) = (Vec::new(), Vec::new());
                // Concatenate the keys of each Unicode normalisation of the password, because clients differ in which they use.
                for form in password.forms() {
                    let derived = ScramKeys::derive(keys.hash, form, &keys.salt, keys.iterations);
                    keys.stored_key.extend(derived.stored_key);
                    keys.server_key.extend(derived.server_key);
                }
            }
            templates
        };
        // If the server is busy, a later login adds the keys.
        if let Ok(keys) = self.parts.passwords.run(derive_all).await {
            store_keys(&*self.parts.storage, login, keys).await;
        }
    }
}

/// Adds keys to the account, unless its password has changed meanwhile. The login is valid without them.
async fn store_keys(storage: &dyn Storage, login: &mut LoginRecord, added: Vec<ScramKeys>) {
    let mut upgraded = login.credentials.clone();
    for keys in added {
        let field = match keys.hash {
            ScramHash::Sha1 => &mut upgraded.sha1,
            ScramHash::Sha256 => &mut upgraded.sha256,
            ScramHash::Sha512 => &mut upgraded.sha512,
        };
        *field = Some(eider_storage::ScramKeys {
            salt: keys.salt,
            iterations: keys.iterations.get(),
            stored_key: keys.stored_key,
            server_key: keys.server_key,
        });
    }
    match storage
        .account_upgrade_keys(login.id, &login.credentials, &upgraded)
        .await
    {
        Ok(true) => login.credentials = upgraded,
        Ok(false) => {}
        Err(error) => tracing::warn!(%error, "cannot store the keys from a SCRAM upgrade"),
    }
}
