//! Keeps the next owner of a name from inheriting the rights of the previous one.

use aws_lc_rs::hmac;
use eider_base::{clock, random};
use eider_config::{Action, Config};
use eider_net::stream::Kick;
use eider_storage::{
    DisabledBy, Error, NAME_SALT_KEY as SALT_KEY, StatusUpdate, Storage, Timestamp,
};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::vcard::hex;
use eider_xmpp::sasl;

use super::{Account, AccountChanges, Change};

/// A *mark* is a stored timestamp that records an event in the life of an account or a host, such as its removal. Its
/// key contains only a salted hash of the name, so it can be kept after personal data is erased.
#[derive(Clone, Copy)]
pub enum Mark<'a> {
    /// The account was removed, and its name is still reserved, because other servers still trust the address.
    Held(&'a Account),
    /// The account was last disabled, which ends its console sessions and begins a suspension.
    Disabled(&'a Account),
    /// The account's JWTs were last revoked, or the account was removed. Tokens that were issued until then are refused.
    TokensRevoked(&'a Account),
    /// The account was removed while the room of a shared group had banned it. The ban itself is deleted with the account.
    Banned(&'a Account),
    /// The account was created with the link that a new server prints, which lets it invite others.
    FirstLink(&'a Account),
    /// The host was last erased. Earlier console sessions and audit entries are those of a previous owner.
    HostErased(&'a str),
}

fn salted_hash(salt: &[u8], name: &str) -> String {
    let digest = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, salt), name.as_bytes());
    hex(&digest.as_ref()[..16])
}

impl Mark<'_> {
    /// The mark's key in the database. Erasing a host deletes the keys that start with `name/HOST/`.
    fn key(self, salt: &[u8]) -> String {
        let (prefix, name) = match self {
            Mark::Held(account) => (format!("name/{}/held", account.host), account.jid()),
            Mark::Disabled(account) => (format!("name/{}/disabled", account.host), account.jid()),
            Mark::TokensRevoked(account) => {
                (format!("name/{}/tokens", account.host), account.jid())
            }
            Mark::Banned(account) => (format!("name/{}/banned", account.host), account.jid()),
            Mark::FirstLink(account) => (format!("name/{}/first", account.host), account.jid()),
            Mark::HostErased(host) => ("host_erased".to_owned(), host.to_owned()),
        };
        format!("{prefix}/{}", salted_hash(salt, &name))
    }

    /// Records that the event happens now.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn set(self, storage: &dyn Storage) -> Result<(), Error> {
        let salt = storage.meta_init(SALT_KEY, &random::bytes::<16>()).await?;
        let now = clock::timestamp().0.to_be_bytes();
        let key = self.key(&salt);
        storage.meta_set(&key, &now).await?;
        if matches!(self, Mark::TokensRevoked(_)) {
            storage.revocation_of_jwts(&key).await?;
        }
        Ok(())
    }

    /// When the event happened, if it did.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn get(self, storage: &dyn Storage) -> Result<Option<Timestamp>, Error> {
        let Some(salt) = storage.meta_get(SALT_KEY).await? else {
            return Ok(None);
        };
        let value = storage.meta_get(&self.key(&salt)).await?;
        let bytes = value.and_then(|value| <[u8; 8]>::try_from(value).ok());
        Ok(bytes.map(|bytes| Timestamp(i64::from_be_bytes(bytes))))
    }

    /// For each of these marks, whether it is set.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn are_set(marks: &[Mark<'_>], storage: &dyn Storage) -> Result<Vec<bool>, Error> {
        let Some(salt) = storage.meta_get(SALT_KEY).await? else {
            return Ok(vec![false; marks.len()]);
        };
        let keys = Vec::from_iter(marks.iter().map(|mark| mark.key(&salt)));
        let found = storage.meta_existing(&keys).await?;
        Ok(keys.iter().map(|key| found.contains(key)).collect())
    }

    /// Deletes the mark, and returns whether it existed.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn clear(self, storage: &dyn Storage) -> Result<bool, Error> {
        match storage.meta_get(SALT_KEY).await? {
            Some(salt) => storage.meta_remove(&self.key(&salt)).await,
            None => Ok(false),
        }
    }
}

impl Account {
    /// Stands for the address in records that outlast the account.
    pub(crate) async fn name_hash(&self, storage: &dyn Storage) -> Result<String, Error> {
        let salt = storage.meta_init(SALT_KEY, &random::bytes::<16>()).await?;
        Ok(salted_hash(&salt, &self.jid()))
    }

    /// Whether the configuration makes this address an administrator, or sends it alerts or a hook's events.
    pub fn is_privileged(&self, config: &Config) -> bool {
        let admins = config.hosts.iter().flat_map(|host| &host.admins);
        let rules = config.access.rules.iter();
        let rules = rules.filter(|rule| rule.allow && rule.actions.contains(&Action::Administer));
        let jid = self.jid();
        admins
            .chain(rules.flat_map(|rule| &rule.accounts))
            .chain(&config.admin.accounts)
            .chain(&config.alerts.recipients)
            .chain(config.hooks.iter().filter_map(|hook| hook.jid.as_ref()))
            .any(|named| *named == jid)
    }

    /// Whether this name is closed to self-registration, because it is privileged or belonged to a removed account.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn is_protected(
        &self,
        storage: &dyn Storage,
        config: &Config,
    ) -> Result<bool, Error> {
        Ok(self.is_privileged(config) || Mark::Held(self).get(storage).await?.is_some())
    }

    /// Whether a new account of this name would get the rights of a removed one.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn would_inherit(
        &self,
        storage: &dyn Storage,
        config: &Config,
    ) -> Result<bool, Error> {
        Ok(self.is_privileged(config) && Mark::Held(self).get(storage).await?.is_some())
    }
}

impl AccountChanges {
    /// Revokes the rights that refer to an account by name (console sessions, API tokens, hooks, JWTs), if `change` disables or
    /// removes it. This runs before the change is stored, so that a crash cannot leave rights to the name's next owner. A new
    /// password ends the reset links that the account has created, because whoever had the old one could log in through them.
    pub(super) async fn end_grants(
        &self,
        config: &Config,
        account: &Account,
        change: &Change,
    ) -> Result<(), Error> {
        // An unusable password is going to be refused.
        if let Change::Password(password) = change
            && sasl::prepare_password(password).is_ok()
            && let Some(id) = self
                .storage
                .account_id(&account.host, &account.localpart)
                .await?
        {
            return self.storage.invitation_revoke_created_resets(id).await;
        }
        if change.kick_reason() != Some(Kick::AccountGone) {
            return Ok(());
        }
        let (storage, host, name) = (&*self.storage, &account.host, &account.localpart);
        let Some(found) = storage.account_show(host, name).await? else {
            return Ok(());
        };
        // The end of a suspension keeps the time of its beginning.
        if found.disabled && matches!(change, Change::Update(StatusUpdate::DisabledBySource(true)))
        {
            return Ok(());
        }
        if !matches!(change, Change::Remove) {
            return Mark::Disabled(account).set(storage).await;
        }
        // An app logs in again as soon as its session is closed, and a valid JWT would create the account again.
        if config.host(host).is_some_and(|host| host.needs_jwt(name)) {
            Mark::TokensRevoked(account).set(storage).await?;
        }
        // An account that was never approved has had no contact with anybody.
        if found.status.disabled_by != Some(DisabledBy::Approval) {
            Mark::Held(account).set(storage).await?;
        }
        let jid = account.jid();
        if storage.group_bans(host, &jid).await?.is_empty() {
            Mark::Banned(account).clear(storage).await?;
        } else {
            Mark::Banned(account).set(storage).await?;
        }
        let tokens = storage.access_revoke(host, name).await?;
        if !tokens.is_empty() {
            // Pause the hooks that were added with the revoked API tokens.
            self.sessions.hooks.recheck_tokens().await;
        }
        for token in tokens {
            tracing::warn!(
                token,
                account = jid,
                "API token revoked because its creator's account is removed"
            );
        }
        // Remove the added hooks that send their events to this address.
        self.sessions.hooks.remove_target(storage, &jid).await?;
        Mark::FirstLink(account).clear(storage).await?;
        Mark::Disabled(account).clear(storage).await.map(drop)
    }

    /// Pauses or resumes the hooks that an account or its API tokens have added, after a change of the account.
    pub(super) async fn recheck_hooks(&self, account: &Account) {
        self.sessions.hooks.recheck_account(&account.jid()).await;
    }

    /// Ends the rights that other hosts' rooms and nodes give to an erased host's domain, or to its addresses without an account.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn end_host_grants(&self, host: &str) -> Result<(), Error> {
        self.storage.host_revoke(host).await?;
        if let Ok(domain) = BareJid::parse(host) {
            self.presence.end_affiliations(&domain).await;
        }
        Ok(())
    }
}
