//! Creates, changes, disables and removes accounts, and closes the sessions that a change affects.
//!
//! All callers use this code, whether or not a server is running. `Change::Add` creates an account from a password alone, and
//! `Change::Create` also with a source, trust level or name. An account source, such as LDAP, disables an account with
//! `DisabledBySource(true)`, which also revokes its devices, or with `Suspend`, which keeps them in case the source is mistaken.

mod create;
mod hashed_marks;
mod invited;
mod names;
mod restrict;
mod rooms;

use std::num::NonZeroU32;
use std::sync::{Arc, LazyLock};

use aws_lc_rs::rand;
use eider_base::metrics::Metrics;
use eider_base::tasks;
use eider_base::tasks::run_to_completion;
use eider_config::Config;
use eider_net::stream::Kick;
pub use eider_storage::ROOM_HELD_MICROS;
use eider_storage::{AccountId, Cause, Credentials, HookEvent, ScramKeys, StatusUpdate, Storage};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::sasl;
use futures_util::future::BoxFuture;
use tokio::sync::{Semaphore, watch};

use self::create::create;
pub use self::hashed_marks::HashedMark;
pub(super) use self::names::time_of;
pub use self::names::{Mark, declared_password_key, keep_room_claim};
pub use self::rooms::{ChangedRoom, exclude_account_from_links, exclude_from_links};
use crate::account::cache::AccountCache;
use crate::account::{leftovers, stored_admins};
use crate::hooks::account_events;
use crate::messages::federation::RemoteDomains;
use crate::peers::payload::ChangeError;
pub use crate::peers::payload::{Change, NewAccount};
use crate::peers::{Peers, messages};
use crate::presence::Presence;
use crate::push::Push;
use crate::roster::Rosters;
use crate::sessions::control::Control;
use crate::sessions::{SessionHandle, Sessions};

/// The normalised name of an account on a local host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    pub localpart: String,
    pub host: String,
}

impl Account {
    pub fn of(jid: &BareJid) -> Account {
        Account {
            localpart: jid.localpart().unwrap_or_default().to_owned(),
            host: jid.domain().to_owned(),
        }
    }

    fn host_limit(&self, config: &Config) -> Option<u32> {
        config.host(&self.host)?.max_accounts
    }

    /// Checks that the account's password is stored on this server.
    ///
    /// # Errors
    /// If the password is managed by the host's account source, such as LDAP.
    pub fn check_is_local(&self, config: &Config) -> Result<(), Error> {
        let host = config.host(&self.host);
        if host.is_some_and(|host| host.is_from_source(&self.localpart)) {
            Err(Error::Password(format!(
                "the password of {} is managed by the host's account source, because the name is not in source.local_accounts",
                self.jid()
            )))
        } else {
            Ok(())
        }
    }

    pub fn jid(&self) -> String {
        format!("{}@{}", self.localpart, self.host)
    }
}

impl Change {
    fn sets_password(&self) -> bool {
        match self {
            Change::Add(_) | Change::Password(_) => true,
            Change::Create(new) => new.password.is_some(),
            Change::Remove | Change::Enable(_) | Change::Update(_) => false,
        }
    }

    fn revokes_push(&self) -> bool {
        match self {
            // An unusable password is going to be refused.
            Change::Password(password) => sasl::prepare_password(password).is_ok(),
            other => matches!(other, Change::Update(StatusUpdate::DisabledBySource(true))),
        }
    }

    fn affects_shared_contacts(&self) -> bool {
        match self {
            Change::Add(_) | Change::Create(_) | Change::Remove | Change::Enable(_) => true,
            Change::Update(StatusUpdate::DisabledBySource(_) | StatusUpdate::Suspend) => true,
            Change::Password(_) | Change::Update(_) => false,
        }
    }

    /// Describes the completed change for the log.
    pub fn done(&self) -> &'static str {
        match self {
            Change::Add(_) | Change::Create(_) => "account created",
            Change::Password(_) => "password changed",
            Change::Remove => "account removed",
            Change::Enable(true) => "account enabled",
            Change::Enable(false) => "account disabled",
            Change::Update(StatusUpdate::DisabledBySource(true) | StatusUpdate::Suspend) => {
                "account disabled by its source"
            }
            Change::Update(StatusUpdate::DisabledBySource(false)) => {
                "account enabled by its source"
            }
            Change::Update(_) => "account changed",
        }
    }

    /// The name of the change in hook events, if hooks are notified of it.
    fn event_name(&self) -> Option<&'static str> {
        Some(match self {
            Change::Add(_) | Change::Create(_) => "created",
            Change::Password(_) => "password",
            Change::Remove => "removed",
            Change::Enable(true) | Change::Update(StatusUpdate::DisabledBySource(false)) => {
                "enabled"
            }
            Change::Enable(false)
            | Change::Update(StatusUpdate::DisabledBySource(true) | StatusUpdate::Suspend) => {
                "disabled"
            }
            Change::Update(_) => return None,
        })
    }

    /// The reason with which the account's sessions are closed after this change. `None` if they stay open.
    pub fn kick_reason(&self) -> Option<Kick> {
        match self {
            Change::Password(_) => Some(Kick::CredentialsChanged),
            Change::Remove
            | Change::Enable(false)
            | Change::Update(StatusUpdate::DisabledBySource(true) | StatusUpdate::Suspend) => {
                Some(Kick::AccountGone)
            }
            Change::Add(_) | Change::Create(_) | Change::Enable(true) | Change::Update(_) => None,
        }
    }
}

/// Why an account was not changed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the account {0} already exists")]
    Exists(String),
    #[error("there is no account {0}")]
    Missing(String),
    /// The host has reached its `max_accounts`.
    #[error("the host has reached its maximum number of accounts")]
    HostFull,
    /// The password is invalid, or is not managed by this server.
    #[error("{0}")]
    Password(String),
    /// An internal failure, for example of the random number generator.
    #[error("{0}")]
    Failed(String),
    /// The database failed, or the outcome of the change is unknown.
    #[error(transparent)]
    Storage(#[from] eider_storage::Error),
}

impl From<Error> for ChangeError {
    fn from(error: Error) -> ChangeError {
        match error {
            Error::Exists(account) => ChangeError::Exists(account),
            Error::Missing(account) => ChangeError::Missing(account),
            Error::Password(why) => ChangeError::Password(why),
            Error::Storage(eider_storage::Error::Unavailable(why)) => ChangeError::Unavailable(why),
            Error::Storage(eider_storage::Error::Unknown(why)) => ChangeError::Unknown(why),
            Error::HostFull | Error::Failed(_) | Error::Storage(_) => {
                ChangeError::Failed(error.to_string())
            }
        }
    }
}

impl From<ChangeError> for Error {
    fn from(error: ChangeError) -> Error {
        match error {
            ChangeError::Exists(account) => Error::Exists(account),
            ChangeError::Missing(account) => Error::Missing(account),
            ChangeError::Password(why) => Error::Password(why),
            // Version 0.6.0 must be able to decode this error, so `HostFull` has no variant of its own and is sent as text.
            ChangeError::Failed(why) if why == Error::HostFull.to_string() => Error::HostFull,
            ChangeError::Failed(why) => Error::Failed(why),
            ChangeError::Unavailable(why) => eider_storage::Error::Unavailable(why).into(),
            ChangeError::Unknown(why) => eider_storage::Error::Unknown(why).into(),
        }
    }
}

/// Changes accounts, and closes the sessions that a change affects.
#[derive(Clone)]
pub struct AccountChanges {
    pub sessions: Arc<Sessions>,
    pub cache: Arc<AccountCache>,
    /// Notifies the contacts of an account that is removed.
    pub(crate) presence: Arc<Presence>,
    pub(super) storage: Arc<dyn Storage>,
}

impl AccountChanges {
    /// Changes accounts in `storage`, and keeps the sessions, the cache and presence up to date.
    pub fn new(
        sessions: &Arc<Sessions>,
        cache: &Arc<AccountCache>,
        presence: &Arc<Presence>,
        storage: &Arc<dyn Storage>,
    ) -> AccountChanges {
        AccountChanges {
            sessions: sessions.clone(),
            cache: cache.clone(),
            presence: presence.clone(),
            storage: storage.clone(),
        }
    }

    /// Creates an instance for commands that run without a server, and therefore without sessions.
    pub fn without_running_server(
        storage: Arc<dyn Storage>,
        config: Arc<Config>,
    ) -> AccountChanges {
        let accounts_max = config.limits.account_cache_entries as usize;
        let (_, config) = watch::channel(config);
        let sessions = Arc::new(Sessions::default());
        let cache = Arc::new(AccountCache::new(
            storage.clone(),
            config.clone(),
            Peers::default(),
        ));
        let rosters = Rosters::new(storage.clone(), accounts_max, Peers::default());
        let remote_domains = Arc::new(RemoteDomains::new(config.clone(), Peers::default()));
        let presence = Presence::new(
            config,
            sessions.clone(),
            cache.clone(),
            Arc::new(rosters),
            storage.clone(),
            Arc::new(Metrics::new()),
            remote_domains,
        );
        AccountChanges::new(&sessions, &cache, &Arc::new(presence), &storage)
    }

    /// Makes all members read an account and its roster again, after they were changed in storage.
    pub fn invalidate(&self, account: &BareJid, id: AccountId) {
        self.cache.forget(account.as_str());
        self.presence.rosters.forget(id);
        self.groups()
            .account_changed(account.domain(), account.as_str());
    }

    /// The push registrations of accounts.
    pub fn push(&self) -> &Arc<Push> {
        &self.presence.push
    }

    /// Closes one session (full JID) or all of an account (bare JID), resumable ones too, with `reason`. Returns their number.
    pub async fn kick(&self, jid: &str, reason: Kick) -> usize {
        let Ok(jid) = Jid::parse(jid) else { return 0 };
        let peers = &self.sessions.peers;
        // Only an administrator's kick is forwarded. The others come from the account's own session, at its home.
        match peers
            .remote_slot(&jid)
            .filter(|_| reason == Kick::Administrator)
        {
            Some(slot) => {
                let reply = peers.ask(slot, &messages::Kick { jid }).get().await;
                reply.unwrap_or_default()
            }
            None => self.kick_locally(&jid, reason).await,
        }
    }

    /// Does the work of [`AccountChanges::kick`] on the account's home.
    pub async fn kick_locally(&self, jid: &Jid, reason: Kick) -> usize {
        let mut handles = self.sessions.of(jid.bare_str());
        handles.retain(|handle| {
            jid.resource()
                .is_none_or(|named| handle.full.resource() == Some(named))
        });
        end(&handles, reason).await
    }

    /// Changes an account, and runs to completion even if the caller is cancelled. A removed account's contacts are notified
    /// first, and the cache is invalidated whatever the outcome. Sessions that are no longer authorised are closed, except
    /// `requester`, which the caller must first answer. Returns the number of closed sessions.
    ///
    /// # Errors
    /// If the account already exists or is missing, the password is unusable, or the database or the account's home fails.
    pub async fn change(
        &self,
        config: Arc<Config>,
        account: Account,
        change: Change,
        requester: Option<Arc<SessionHandle>>,
    ) -> Result<usize, Error> {
        let (peers, jid) = (&self.sessions.peers, account.jid());
        let is_own = requester
            .as_ref()
            .is_some_and(|one| one.bare.as_str() == jid);
        // Forward the change to the account's home, unless its own session asks: a peer message cannot name the session to spare.
        let other_account = BareJid::parse(&jid).ok().filter(|_| !is_own);
        let Some((slot, jid)) =
            other_account.and_then(|jid| Some((peers.remote_slot(&jid.to_jid())?, jid)))
        else {
            return self
                .change_locally(config, account, change, requester)
                .await;
        };
        let request = messages::Change {
            account: jid,
            change,
        };
        let reply = peers.ask(slot, &request).get().await;
        Ok(reply.ok_or_else(no_answer)??)
    }

    /// Makes a change that another member requested for an account whose home is this member.
    pub async fn change_for_member(
        &self,
        config: Arc<Config>,
        account: &BareJid,
        change: Change,
    ) -> Result<usize, ChangeError> {
        let account = Account::of(account);
        let changed = self.change_locally(config, account, change, None).await;
        changed.map_err(ChangeError::from)
    }

    async fn change_locally(
        &self,
        config: Arc<Config>,
        account: Account,
        change: Change,
        requester: Option<Arc<SessionHandle>>,
    ) -> Result<usize, Error> {
        let this = self.clone();
        run_to_completion(async move {
            let closed = this.apply_change(&config, &account, &change, requester.as_deref(), None);
            let closed = closed.await;
            this.recheck_hooks(&account).await;
            let closed = closed?;
            if matches!(change, Change::Remove) {
                this.delete_pubsub_data(account.jid(), requester).await;
            }
            Ok(closed)
        })
        .await
    }

    /// Deletes a removed account's pubsub subscriptions and affiliations after its sessions have ended, so that the name's next
    /// owner does not inherit them. With a `requester` it runs in the background: that session ends only once it is answered.
    async fn delete_pubsub_data(&self, jid: String, requester: Option<Arc<SessionHandle>>) {
        let storage = self.storage.clone();
        let delete = async move {
            if let Err(error) = storage.pubsub_forget(&jid).await {
                tracing::warn!(account = jid, %error, "cannot delete the pubsub subscriptions and affiliations of a removed account");
            }
        };
        match requester {
            None => delete.await,
            Some(requester) => drop(tasks::spawn(async move {
                requester.ended().cancelled().await;
                delete.await;
            })),
        }
    }

    /// Stores a change with its hook events, invalidates the caches, and closes the affected sessions. It uses up `invitation`,
    /// if there is one. A new contact policy is compared with the state `before`, to update the account's presence. A new
    /// password, or `DisabledBySource(true)`, also removes the push registrations of all devices but the requester's.
    fn apply_change<'a>(
        &'a self,
        config: &'a Config,
        account: &'a Account,
        change: &'a Change,
        requester: Option<&'a SessionHandle>,
        invitation: Option<&'a str>,
    ) -> BoxFuture<'a, Result<usize, Error>> {
        Box::pin(async move {
            let (jid, storage) = (account.jid(), self.storage.as_ref());
            if change.sets_password() {
                account.check_is_local(config)?;
            }
            let mut events = match change.event_name() {
                Some(event_name) => {
                    account_events(storage, config, &account.host, &jid, event_name).await?
                }
                None => Vec::new(),
            };
            // Revoke the console sessions, API tokens and hooks that this change ends, before it is stored.
            self.end_grants(config, account, change).await?;
            if change.revokes_push() {
                // After the change, an error would make the requester believe that the old password still applies.
                self.push().remove_others(&jid, requester).await?;
            }
            if matches!(change, Change::Remove) {
                // Delete the rooms and nodes that the account abandons. An address that has no account keeps its own.
                if storage
                    .account_id(&account.host, &account.localpart)
                    .await?
                    .is_some()
                {
                    self.dismiss_admin(config, account).await?;
                    events.extend(leftovers::delete(self, storage, config, &jid).await?);
                }
                self.notify_contacts_of_removal(&jid).await?;
            }
            let before = self.before_new_policy(&jid, change).await?;
            let stored = match invitation {
                Some(id) => {
                    invited::change_stored(storage, config, account, change, id, &events).await
                }
                None => change_stored(storage, config, account, change, &events).await,
            };
            // Invalidate even if the outcome is unknown, because the database is authoritative.
            self.cache.forget(&jid);
            if change.affects_shared_contacts() {
                self.groups().account_changed(&account.host, &jid);
            }
            if change.kick_reason().is_some() {
                // Logins in progress have no session to close yet. This makes them check the account again when they bind.
                self.sessions.revocations.note();
            }
            self.recheck_sessions(&jid, before).await;
            if let Err(error) = stored {
                if !self.is_usable(account).await {
                    end(&self.sessions.of(&jid), Kick::AccountGone).await;
                }
                return Err(error);
            }
            let Some(reason) = change.kick_reason() else {
                return Ok(0);
            };
            let mut handles = self.sessions.of(&jid);
            handles.retain(|handle| requester.is_none_or(|requester| requester.key != handle.key));
            let closed = end(&handles, reason).await;
            // One of those sessions may have registered during the change.
            if change.revokes_push()
                && let Err(error) = self.push().remove_others(&jid, requester).await
            {
                tracing::warn!(account = jid, %error, "cannot remove push registrations after a password change");
            }
            Ok(closed)
        })
    }

    /// Takes an account that is being removed out of the `admins` of stored hosts, where the name's next owner would replace it.
    async fn dismiss_admin(&self, config: &Config, account: &Account) -> Result<(), Error> {
        // The erasure of a host does this once for all its accounts.
        if config.host(&account.host).is_none() {
            return Ok(());
        }
        let jid = account.jid();
        let changed = stored_admins::dismiss(&*self.storage, &|_, admin| admin == jid).await?;
        // A member reads all hosts again, whichever one the message names.
        if let Some(host) = changed.into_iter().next() {
            let message = messages::HostsChanged { host };
            self.sessions.peers.ask_all(&message).await;
        }
        Ok(())
    }

    /// A temporary error stops the removal, because the name's next owner would inherit the remaining subscriptions. An account
    /// whose own data is corrupt must still be removable.
    async fn notify_contacts_of_removal(&self, account: &str) -> Result<(), eider_storage::Error> {
        let Ok(bare) = account.parse::<BareJid>() else {
            return Ok(());
        };
        match self.presence.leaving(&bare).await {
            Err(error) if !error.is_transient() => {
                tracing::warn!(account, %error, "cannot notify the contacts of an account that is being removed");
                Ok(())
            }
            result => result,
        }
    }

    /// Whether the account exists and is enabled. True if the database fails, so that an outage closes no session.
    async fn is_usable(&self, account: &Account) -> bool {
        let found = self
            .storage
            .account_login(&account.host, &account.localpart)
            .await;
        found.map_or(true, |found| found.is_some_and(|account| !account.disabled))
    }
}

pub(super) fn no_answer() -> eider_storage::Error {
    eider_storage::Error::Unknown("the account's home member did not answer".into())
}

/// Closes these sessions, waits until they have ended, and returns their number.
pub(super) async fn end(handles: &[Arc<SessionHandle>], kick: Kick) -> usize {
    let mut closed = 0;
    for handle in handles {
        if handle.mailbox.control(Control::Kick(kick)).is_ok() {
            handle.ended().cancelled().await;
            closed += 1;
        }
    }
    closed
}

/// Precedes the deletion of an account's clients. The account can still be erased later, and they must then delete their data.
async fn prepare_logouts(
    storage: &dyn Storage,
    account: &Account,
    id: AccountId,
) -> Result<(), Error> {
    let name_hash = account.name_hash(storage).await?;
    let now = eider_base::clock::timestamp();
    Ok(storage.client_logouts_prepare(id, &name_hash, now).await?)
}

async fn change_stored(
    storage: &dyn Storage,
    config: &Config,
    account: &Account,
    change: &Change,
    events: &[HookEvent],
) -> Result<(), Error> {
    let is_found = match change {
        Change::Add(password) => {
            let new = NewAccount::with_password(password);
            return create(storage, config, account, &new, events).await;
        }
        Change::Create(new) => return create(storage, config, account, new, events).await,
        Change::Update(update) => {
            let id = id(storage, account).await?;
            // Login tokens survive a password change in the source. Delete them, or they would work once the account is enabled.
            if *update == StatusUpdate::DisabledBySource(true) {
                prepare_logouts(storage, account, id).await?;
                for client in storage.client_list(id).await? {
                    storage
                        .client_remove(id, &client.id, Cause::Consequence)
                        .await?;
                }
                crate::account::clients::forget_device_passwords(storage, config, account, id)
                    .await?;
                exclude_account_from_links(storage, account).await?;
            }
            let is_applied = storage.account_update(id, update, events).await?;
            // The account is already bound to another person's id in its source.
            if !is_applied && matches!(update, StatusUpdate::Subject(_)) {
                return Err(Error::Exists(account.jid()));
            }
            true
        }
        Change::Password(password) => {
            let id = id(storage, account).await?;
            let credentials = credentials(password, config.login.iterations).await?;
            storage.invitation_revoke_resets(id).await?;
            storage.account_set_keys(id, &credentials, events).await?
        }
        Change::Remove => {
            let id = id(storage, account).await?;
            prepare_logouts(storage, account, id).await?;
            storage.revocation_keep_lists(id, &account.jid()).await?;
            let is_found = storage
                .account_remove(id, events, Cause::Consequence)
                .await?;
            names::forget_records(storage, &account.host, id).await;
            is_found
        }
        Change::Enable(on) => {
            let id = id(storage, account).await?;
            storage.account_set_disabled(id, !on, events).await?
        }
    };
    is_found
        .then_some(())
        .ok_or_else(|| Error::Missing(account.jid()))
}

/// Derives a new password's keys for all mechanisms. That takes milliseconds, so it runs on a blocking thread.
///
/// # Errors
/// [`Error::Password`] if the password cannot be normalised.
pub async fn credentials(password: &str, iterations: u32) -> Result<Credentials, Error> {
    // With a thread for each of a crowd's sign-ups, the threads that deliver messages would get almost no CPU time.
    static CORES: LazyLock<Semaphore> = LazyLock::new(|| {
        Semaphore::new(std::thread::available_parallelism().map_or(1, usize::from))
    });

    let prepared = sasl::prepare_password(password).map_err(|e| Error::Password(e.to_string()))?;
    let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
    let core = CORES.acquire().await;
    let derived = tokio::task::spawn_blocking(move || {
        let _core = core;
        let mut salts = [[0; sasl::scram::SALT_BYTES]; 3];
        for salt in &mut salts {
            rand::fill(salt).map_err(|_| {
                "cannot generate a salt: the operating system's random number generator failed"
                    .to_owned()
            })?;
        }
        Ok(sasl::ScramKeys::derive_all(&prepared, salts, iterations))
    });
    let derived = derived.await.unwrap_or_else(|e| Err(e.to_string()));
    let [sha1, sha256, sha512] = derived.map_err(Error::Failed)?.map(|keys| {
        Some(ScramKeys {
            salt: keys.salt,
            iterations: keys.iterations.get(),
            stored_key: keys.stored_key,
            server_key: keys.server_key,
        })
    });
    Ok(Credentials {
        sha1,
        sha256,
        sha512,
    })
}

pub(super) async fn id(storage: &dyn Storage, account: &Account) -> Result<AccountId, Error> {
    let id = storage
        .account_id(&account.host, &account.localpart)
        .await?;
    id.ok_or_else(|| Error::Missing(account.jid()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn keys_of_equal_passwords_differ_by_salt_and_verify() {
        let a = credentials("pencil", 4096).await.unwrap();
        let b = credentials("pencil", 4096).await.unwrap();
        assert_ne!(a.sha256, b.sha256);
        let keys = a.sha256.unwrap();
        let again = sasl::ScramKeys::derive(
            sasl::ScramHash::Sha256,
            "pencil",
            &keys.salt,
            NonZeroU32::new(4096).unwrap(),
        );
        assert_eq!(again.stored_key, keys.stored_key);
        assert!(credentials("", 4096).await.is_err());
    }
}
