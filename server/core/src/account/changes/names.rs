//! Keeps the next owner of a name from inheriting the rights of the previous one.

use std::collections::{BTreeSet, HashMap};

use aws_lc_rs::hmac;
use eider_base::{clock, random};
use eider_config::Config;
use eider_net::stream::{Confirmation, Kick, PausedPasswords};
use eider_storage::{
    Access, AccountId, DisabledBy, Error, NAME_SALT_KEY as SALT_KEY, Revocation, RevocationKind,
    StatusUpdate, Storage, Timestamp,
};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::vcard::hex;
use eider_xmpp::sasl;

use super::{Account, AccountChanges, Change};
use crate::account::sourced::self_named::rebound_key;
use crate::account::sourced::unclaimed::offered_key;

/// A *mark* is a stored timestamp that records an event in the life of an account or a host, such as its removal. Its
/// key contains only a salted hash of the name, so it can be kept after personal data is erased.
#[derive(Clone, Copy)]
pub enum Mark<'a> {
    /// The account was removed, and its name is still reserved, because other servers still trust the address.
    Held(&'a Account),
    /// An import has given rights to this address before it had an account, so only an administrator may create that.
    Awaited(&'a Account),
    /// An account of this name was last created. A restore that loses the account keeps this mark, which then holds the name.
    /// It does not count if the host was erased later.
    Taken(&'a Account),
    /// The account was last disabled, which ends its console sessions and begins a suspension.
    Disabled(&'a Account),
    /// The declared account was last enabled. It cancels an earlier `Disabled` that a restore has kept without the account.
    Enabled(&'a Account),
    /// The account's JWTs were last revoked, or the account was removed. Tokens that were issued until then are refused.
    TokensRevoked(&'a Account),
    /// The account was removed from a host that accepts client certificates. Those that were valid by then are refused, also
    /// after the name is released.
    CertificatesRevoked(&'a Account),
    /// The user last logged out of the account page. Its earlier tickets and login forms are refused.
    LoggedOut(&'a Account),
    /// The account was removed while the room of a shared group had banned it. The ban itself is deleted with the account.
    Banned(&'a Account),
    /// The name was last erased. Unlike the list of erased accounts, this is exported. It only keeps imports from creating the
    /// account, and never causes an erasure.
    Erased(&'a Account),
    /// The account was created with the link that a new server prints, which lets it invite others.
    FirstLink(&'a Account),
    /// The configuration has created or adopted the account that was created at this time. It never creates another.
    Declared(&'a Account),
    /// The same for the room with this address.
    DeclaredRoom { host: &'a str, room: &'a str },
    /// The host was last erased. Earlier console sessions and audit entries are those of a previous owner.
    HostErased(&'a str),
}

pub(super) const SALT_BYTES: usize = 16;
/// Follows the time of a cancelled mark, so that the value is no longer read as a time. A restore keeps the greater of two
/// values, and this one sorts after the time that it cancels, and before any later time.
const CANCELLED: u8 = 0;

async fn own_salt(storage: &dyn Storage) -> Result<Vec<u8>, Error> {
    if let Some(salt) = storage.meta_get(SALT_KEY).await? {
        return Ok(salt);
    }
    let fresh = random::bytes::<SALT_BYTES>();
    storage.meta_init(SALT_KEY, &fresh).await
}

/// The key of `meta` with the fingerprint of the password that was last declared for an account or a room.
pub fn declared_password_key(host: &str, id: AccountId) -> String {
    format!("name/{host}/password/{}", id.0)
}

/// The key of the salts with which other servers have hashed the marks that a host has imported from them.
pub(super) fn imported_salts_key(host: &str) -> String {
    format!("name/{host}/salts")
}

/// This server's salt if it has one, and the imported salts of these hosts.
pub(super) async fn salts(
    storage: &dyn Storage,
    hosts: BTreeSet<&str>,
) -> Result<Vec<Vec<u8>>, Error> {
    let mut keys = Vec::from_iter(hosts.into_iter().map(imported_salts_key));
    keys.push(SALT_KEY.to_owned());
    let mut salts = Vec::new();
    for (key, value) in storage.meta_values(&keys).await? {
        if key == SALT_KEY {
            salts.push(value);
        } else {
            salts.extend(value.chunks(SALT_BYTES).map(<[u8]>::to_vec));
        }
    }
    Ok(salts)
}

pub(crate) fn time_of(value: Vec<u8>) -> Option<Timestamp> {
    let bytes = <[u8; 8]>::try_from(value).ok()?;
    Some(Timestamp(i64::from_be_bytes(bytes)))
}

/// The key of an account's mark. Erasing a host deletes the keys that start with `name/HOST/`.
pub(super) fn account_key(host: &str, kind: &str, hash: &str) -> String {
    format!("name/{host}/{kind}/{hash}")
}

/// The start of the keys of a host's [`Mark::Taken`]. Their revocations outlast an erasure of the host, so it has only a hash.
pub(super) fn taken_prefix(salt: &[u8], host: &str) -> String {
    format!("name_taken/{}", salted_hash(salt, host))
}

pub(super) fn salted_hash(salt: &[u8], name: &str) -> String {
    let digest = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, salt), name.as_bytes());
    hex(&digest.as_ref()[..16])
}

impl<'a> Mark<'a> {
    /// The host whose imported salts may have hashed the mark.
    fn host(self) -> Option<&'a str> {
        match self {
            Mark::Held(account)
            | Mark::Awaited(account)
            | Mark::Disabled(account)
            | Mark::Enabled(account)
            | Mark::TokensRevoked(account)
            | Mark::CertificatesRevoked(account)
            | Mark::LoggedOut(account)
            | Mark::Banned(account)
            | Mark::Erased(account)
            | Mark::FirstLink(account)
            | Mark::Declared(account) => Some(&account.host),
            Mark::DeclaredRoom { host, .. } => Some(host),
            Mark::Taken(_) | Mark::HostErased(_) => None,
        }
    }

    /// The mark's key with each salt that may have hashed it.
    async fn keys(self, storage: &dyn Storage) -> Result<Vec<String>, Error> {
        let salts = salts(storage, BTreeSet::from_iter(self.host())).await?;
        Ok(salts.iter().map(|salt| self.key(salt)).collect())
    }

    /// The mark's key in the database.
    fn key(self, salt: &[u8]) -> String {
        let (kind, account) = match self {
            Mark::Held(account) => ("held", account),
            Mark::Awaited(account) => ("awaited", account),
            Mark::Disabled(account) => ("disabled", account),
            Mark::Enabled(account) => ("enabled", account),
            Mark::TokensRevoked(account) => ("tokens", account),
            Mark::CertificatesRevoked(account) => ("certificates", account),
            Mark::LoggedOut(account) => ("page-logout", account),
            Mark::Banned(account) => ("banned", account),
            Mark::Erased(account) => ("erased", account),
            Mark::FirstLink(account) => ("first", account),
            Mark::Declared(account) => ("declared", account),
            Mark::DeclaredRoom { host, room } => {
                return account_key(host, "room", &salted_hash(salt, room));
            }
            Mark::Taken(account) => {
                let prefix = taken_prefix(salt, &account.host);
                return format!("{prefix}/{}", salted_hash(salt, &account.jid()));
            }
            Mark::HostErased(host) => return format!("host_erased/{}", salted_hash(salt, host)),
        };
        account_key(&account.host, kind, &salted_hash(salt, &account.jid()))
    }

    /// Records that the event happens now.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn set(self, storage: &dyn Storage) -> Result<(), Error> {
        self.set_at(storage, clock::timestamp()).await
    }

    /// Records that the event has happened at this time, unless a later one is known.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn raise(self, storage: &dyn Storage, at: Timestamp) -> Result<(), Error> {
        if self.get(storage).await? < Some(at) {
            self.set_at(storage, at).await?;
        }
        Ok(())
    }

    /// Records that the event has happened at this time.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn set_at(self, storage: &dyn Storage, at: Timestamp) -> Result<(), Error> {
        let key = self.key(&own_salt(storage).await?);
        storage.meta_set(&key, &at.0.to_be_bytes()).await?;
        if matches!(
            self,
            Mark::TokensRevoked(_) | Mark::LoggedOut(_) | Mark::Taken(_)
        ) {
            storage.revocation_of_meta_key(&key).await?;
        }
        Ok(())
    }

    /// Has a restore of an older backup set the mark again.
    async fn keep_through_restores(self, storage: &dyn Storage) -> Result<(), Error> {
        storage
            .revocation_of_meta_key(&self.key(&own_salt(storage).await?))
            .await
    }

    /// When the event happened, if it did.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn get(self, storage: &dyn Storage) -> Result<Option<Timestamp>, Error> {
        let keys = self.keys(storage).await?;
        if keys.is_empty() {
            return Ok(None);
        }
        let found = storage.meta_values(&keys).await?.into_iter();
        Ok(found.filter_map(|(_, value)| time_of(value)).max())
    }

    /// For each of these marks, whether it is set.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn are_set(marks: &[Mark<'_>], storage: &dyn Storage) -> Result<Vec<bool>, Error> {
        let times = Mark::times(marks, storage).await?;
        Ok(times.iter().map(Option::is_some).collect())
    }

    /// [`Mark::get`] for each of these marks.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn times(
        marks: &[Mark<'_>],
        storage: &dyn Storage,
    ) -> Result<Vec<Option<Timestamp>>, Error> {
        let hosts = marks.iter().filter_map(|mark| mark.host()).collect();
        let salts = salts(storage, hosts).await?;
        let mut keys = Vec::new();
        for mark in marks {
            keys.extend(salts.iter().map(|salt| mark.key(salt)));
        }
        let found = storage.meta_values(&keys).await?;
        let found: HashMap<String, Vec<u8>> = found.into_iter().collect();
        let latest = |mark: &Mark<'_>| {
            let values = salts.iter().filter_map(|salt| found.get(&mark.key(salt)));
            values.cloned().filter_map(time_of).max()
        };
        Ok(marks.iter().map(latest).collect())
    }

    /// Unsets the mark, and returns whether it was set.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn clear(self, storage: &dyn Storage) -> Result<bool, Error> {
        if matches!(self, Mark::Taken(_)) {
            return self.cancel(storage).await;
        }
        let mut has_existed = false;
        for key in self.keys(storage).await? {
            has_existed |= storage.meta_remove(&key).await?;
        }
        Ok(has_existed)
    }

    /// Unsets the mark in a way that outlasts a restore, which would set a deleted one again.
    async fn cancel(self, storage: &dyn Storage) -> Result<bool, Error> {
        let Some(at) = self.get(storage).await? else {
            return Ok(false);
        };
        let key = self.key(&own_salt(storage).await?);
        let mut value = at.0.to_be_bytes().to_vec();
        value.push(CANCELLED);
        storage.meta_set(&key, &value).await?;
        storage.revocation_of_meta_key(&key).await?;
        Ok(true)
    }

    /// Whether this revocation sets a [`Mark::Taken`]. That of a released name unsets it.
    pub fn holds_name(revocation: &Revocation) -> bool {
        RevocationKind::of(&revocation.subject) == RevocationKind::Names
            && matches!(&revocation.access, Access::Jwts { until, .. } if time_of(until.clone()).is_some())
    }
}

impl Account {
    /// Stands for the address in records that outlast the account.
    pub(crate) async fn name_hash(&self, storage: &dyn Storage) -> Result<String, Error> {
        Ok(salted_hash(&own_salt(storage).await?, &self.jid()))
    }

    /// The addresses that the configuration makes administrators, or sends alerts or a hook's events. One can occur several
    /// times.
    pub fn privileged_addresses(config: &Config) -> impl Iterator<Item = &String> {
        config
            .administrators()
            .chain(&config.alerts.recipients)
            .chain(config.hooks.iter().filter_map(|hook| hook.jid.as_ref()))
    }

    /// Whether this is one of the [`Account::privileged_addresses`].
    pub fn is_privileged(&self, config: &Config) -> bool {
        let jid = self.jid();
        Account::privileged_addresses(config).any(|named| *named == jid)
    }

    /// Whether this name is closed to self-registration, because it is privileged, has rights from an import, or belonged
    /// to an account that was removed, or lost by a restore.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn is_protected(
        &self,
        storage: &dyn Storage,
        config: &Config,
    ) -> Result<bool, Error> {
        let marks = [Mark::Held(self), Mark::Awaited(self)];
        if self.is_privileged(config) || Mark::are_set(&marks, storage).await?.contains(&true) {
            return Ok(true);
        }
        let (host, name) = (&self.host, &self.localpart);
        Ok(self.was_taken(storage).await? && storage.account_id(host, name).await?.is_none())
    }

    /// Whether an account has had this name under the domain's present owner, and the name has not been released since.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn was_taken(&self, storage: &dyn Storage) -> Result<bool, Error> {
        let marks = [Mark::Taken(self), Mark::HostErased(&self.host)];
        let times = Mark::times(&marks, storage).await?;
        Ok(times[0] > times[1])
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

fn is_declared(config: &Config, account: &Account) -> bool {
    let jid = account.jid();
    config.accounts.iter().any(|declared| declared.name == jid)
}

/// Keeps a declaration from creating a room again if a backup from before its creation is restored. Call it when the room is
/// destroyed or bans somebody, whom a new room would admit.
///
/// # Errors
/// If the database fails.
pub async fn keep_room_claim(
    storage: &dyn Storage,
    config: &Config,
    room: &str,
) -> Result<(), Error> {
    let of_groups = config.groups.iter().filter_map(|group| group.room.as_ref());
    let mut declared = config.rooms.iter().map(|one| &one.name).chain(of_groups);
    if declared.any(|name| name == room)
        && let Some(host) = config.host_of_room(room)
    {
        let claim = Mark::DeclaredRoom {
            host: &host.name,
            room,
        };
        if claim.get(storage).await?.is_some() {
            claim.keep_through_restores(storage).await?;
        }
    }
    Ok(())
}

/// Deletes the records of a removed account. They must not go earlier, and do no harm if they stay.
pub(super) async fn forget_records(storage: &dyn Storage, host: &str, id: AccountId) {
    if let Err(error) = Confirmation::forget(storage, host, id).await {
        tracing::debug!(%error, "cannot delete the last confirmation of a removed account");
    }
    if let Err(error) = PausedPasswords::of(storage, host, id).set(&[]).await {
        tracing::debug!(%error, "cannot delete the paused passwords of a removed account");
    }
    for key in [
        eider_storage::chosen_name_key(host, id),
        eider_storage::restricted_name_key(host, id),
        rebound_key(host, id),
        offered_key(host, id),
    ] {
        if let Err(error) = storage.meta_remove(&key).await {
            tracing::debug!(%error, "cannot delete a record about the name of a removed account");
        }
    }
}

impl AccountChanges {
    /// Ends the rights that refer to an account by name (console sessions, API tokens, hooks, JWTs), if `change` disables or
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
        let is_declared = is_declared(config, account);
        let is_enabling = is_declared && matches!(change, Change::Enable(true));
        if change.kick_reason() != Some(Kick::AccountGone) && !is_enabling {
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
        let mark = match change {
            Change::Remove => Mark::Declared(account),
            Change::Enable(true) => Mark::Enabled(account),
            _ => Mark::Disabled(account),
        };
        if !matches!(change, Change::Remove) {
            mark.set(storage).await?;
        }
        // A declaration must know of this change even if a backup from before the account's creation is restored.
        if is_declared {
            mark.keep_through_restores(storage).await?;
        }
        if matches!(change, Change::Remove) {
            self.end_grants_of_removed(config, account, found.id, found.status.disabled_by)
                .await?;
        }
        Ok(())
    }

    async fn end_grants_of_removed(
        &self,
        config: &Config,
        account: &Account,
        id: AccountId,
        disabled_by: Option<DisabledBy>,
    ) -> Result<(), Error> {
        let (storage, host, name) = (&*self.storage, &account.host, &account.localpart);
        storage
            .meta_remove(&declared_password_key(host, id))
            .await?;
        // An app logs in again as soon as its session is closed, and a valid JWT would create the account again.
        if config.host(host).is_some_and(|host| host.needs_jwt(name)) {
            Mark::TokensRevoked(account).set(storage).await?;
        }
        // An account that was never approved has had no contact with anybody.
        if disabled_by == Some(DisabledBy::Approval) {
            Mark::Taken(account).clear(storage).await?;
        } else {
            Mark::Held(account).set(storage).await?;
            if config.host(host).is_some_and(|host| host.external) {
                Mark::CertificatesRevoked(account).set(storage).await?;
            }
            // `Taken` holds the name after a restore, but lets a source or `user add` pass the rights on.
            if account.is_privileged(config) {
                Mark::Held(account).keep_through_restores(storage).await?;
            }
        }
        let jid = account.jid();
        if storage.group_bans(host, &jid).await?.is_empty() {
            Mark::Banned(account).clear(storage).await?;
        } else {
            Mark::Banned(account).set(storage).await?;
        }
        let tokens = storage.access_revoke(host, name).await?;
        if !tokens.is_empty() {
            // Pause the hooks that were added with these API tokens.
            self.sessions.hooks.recheck_tokens().await;
        }
        for token in tokens {
            tracing::warn!(
                token,
                account = jid,
                "API token paused because its creator's account is removed"
            );
        }
        // Remove the added hooks that send their events to this address.
        self.sessions.hooks.remove_target(storage, &jid).await?;
        Mark::FirstLink(account).clear(storage).await?;
        Mark::LoggedOut(account).clear(storage).await?;
        Mark::Awaited(account).clear(storage).await?;
        if is_declared(config, account) {
            Mark::Enabled(account).clear(storage).await?;
        }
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
