//! Accounts whose users are managed by an external account source, such as LDAP, SQL or an OpenID Connect provider. The local
//! account is created when it is first needed: at a login, or when a stanza is addressed to it.
//!
//! A `Person` is a user as the source describes them, and a `Fault` is a failure to get an answer. An account is bound to its
//! person's subject, so that a later holder of the same name cannot claim it.
//!
//! A source may know a person under several names. Only the real name gets an account; the others are *aliases*. `find` looks a
//! name up in the source, and treats an alias as absent. Its result is `CannotTell` if the source cannot look names up.
//! `source.unknown` remembers the names that recent lookups did not find, and limits how many of them a sender may try.

mod active;
pub mod admins;
pub mod binding;
mod details;
mod overdue;
mod passwords;
mod provider;
mod recheck;
pub mod revocation;
pub mod self_named;
mod suspension;
pub mod unclaimed;

use std::sync::{Arc, OnceLock};
use std::time::Instant;

use eider_base::waiting::Overloaded;
use eider_config::ConfigWatch;
use eider_config::sources::SourceKind;
use eider_net::stream::{Confirmation, NoAccount, PausedPasswords, SourceAccounts};
use eider_sources::oidc::ReplacedToken;
use eider_sources::{AccountSources, Fault, Found, HostSource, Person, Sender};
use eider_storage::{
    AccountId, AccountOrigin, AccountSource, AccountStatus, DisabledBy, LoginRecord, StatusUpdate,
    Timestamp,
};
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use futures_util::future::BoxFuture;

use self::revocation::ErasedAt;
use crate::account::cache::AccountCache;
use crate::account::changes::{Account, AccountChanges, Change, Error, Mark, NewAccount};

/// Tells an administrator what to do about [`binding::Binding::Mismatch`].
pub const MISMATCH: &str = "the account may belong to an earlier user of this name in the source; \
                            run `eider user rebind` if both are the same person, or else `eider user remove`";

/// The accounts of the hosts that have a source. Any member of a cluster can use it for any account.
pub struct SourcedAccounts {
    pub sources: Arc<AccountSources>,
    /// The refresh tokens from OpenID Connect providers. It is set during the start, when their key is known.
    pub grants: OnceLock<eider_sources::oidc::Grants>,
    config: ConfigWatch,
    changes: AccountChanges,
    cache: Arc<AccountCache>,
    /// Looks up when an account was last erased. JWTs that were issued until then must not create it again.
    erased_at: ErasedAt,
}

/// The updates that assign an account to `source`, and enable it if a source had disabled it.
fn activation_updates(status: &AccountStatus, source: AccountSource) -> Vec<StatusUpdate> {
    let mut updates = Vec::new();
    if status.source != source {
        updates.push(StatusUpdate::Source(source));
    }
    if status.disabled_by == Some(DisabledBy::Source) {
        updates.push(StatusUpdate::DisabledBySource(false));
    }
    updates
}

fn stored_kind(kind: SourceKind) -> AccountSource {
    match kind {
        SourceKind::Ldap => AccountSource::Ldap,
        SourceKind::Sql => AccountSource::Sql,
        SourceKind::Command => AccountSource::Command,
        SourceKind::Oidc => AccountSource::Oidc,
        SourceKind::Jwt => AccountSource::Jwt,
        SourceKind::Http => AccountSource::Http,
    }
}

impl SourcedAccounts {
    pub fn new(
        sources: Arc<AccountSources>,
        config: ConfigWatch,
        changes: AccountChanges,
        erased_at: ErasedAt,
    ) -> SourcedAccounts {
        SourcedAccounts {
            sources,
            grants: OnceLock::new(),
            config,
            cache: changes.cache.clone(),
            changes,
            erased_at,
        }
    }

    /// Whether an account exists. If it does not, but its source knows the name, it is created.
    ///
    /// # Errors
    /// If the source or the database gives no answer.
    pub async fn ensure(&self, account: &BareJid) -> Result<bool, Fault> {
        let known = self.cache.load(account).await.map_err(Fault::new)?;
        match self.source_of(account).filter(|_| known.is_none()) {
            Some(source) => Ok(self.discover(&source, account).await? == Some(true)),
            None => Ok(known.is_some()),
        }
    }

    /// The source in which to look up an account that does not exist. `None` for a local name, or one that a recent lookup did
    /// not find.
    pub fn source_to_ask(&self, account: &BareJid) -> Option<Arc<HostSource>> {
        let name = account.localpart()?;
        self.source_of(account)
            .filter(|source| !source.unknown.has(name, Instant::now()))
    }

    /// The source that decides about an account. `None` for a local one.
    pub fn source_of(&self, account: &BareJid) -> Option<Arc<HostSource>> {
        let (source, name) = (self.sources.of(account.domain())?, account.localpart()?);
        let is_local = source.settings.local_accounts.iter().any(|one| one == name);
        (!is_local).then_some(source)
    }

    /// Creates an account at an administrator's request. If the source cannot look names up, the account is created unchecked.
    /// Returns false if the source has no such user.
    ///
    /// # Errors
    /// If the account exists, the host is full, or the source or the database gives no answer.
    pub fn add<'a>(
        &'a self,
        source: &'a HostSource,
        account: &'a BareJid,
    ) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(async move {
            if self.read(account).await?.is_some() {
                return Err(Error::Exists(account.to_string()));
            }
            let found = self.find(source, account).await;
            let unavailable =
                |_| eider_storage::Error::Unavailable("the account source gave no answer".into());
            let person = match found.map_err(unavailable)? {
                Found::Exists(person) => person,
                Found::CannotTell => Person::default(),
                Found::Disabled(_) | Found::Absent => return Ok(false),
            };
            self.create(source, account, &person).await.map(|()| true)
        })
    }

    /// Creates the recipient of a stanza if the source knows the name. Either way, the stanza can then be routed.
    ///
    /// # Errors
    /// A temporary error for the sender, if it is not known whether the recipient exists.
    pub fn create_recipient<'a>(
        &'a self,
        source: &'a HostSource,
        account: &'a BareJid,
        sender: Sender,
    ) -> BoxFuture<'a, Result<(), StanzaError>> {
        Box::pin(async move {
            let text = "the server cannot look the recipient up now; try again later";
            let temporary_error = || {
                let error = StanzaError::new(StanzaCondition::ResourceConstraint);
                error.kind(ErrorType::Wait).text(text)
            };
            // The source's last query has timed out. Fail at once, or each lookup would delay the sender's other stanzas.
            if source.is_slow() {
                return Err(temporary_error());
            }
            // Lookups of unknown names are rate limited. Count this one now, and take it back below unless the name is unknown.
            if !source.unknown.count(sender, Instant::now()) {
                let error = StanzaError::over("unknown_names_per_minute");
                return Err(error.kind(ErrorType::Wait).text(text));
            }
            let found = self.discover(source, account).await;
            if found.as_ref().is_err_and(Fault::is_overload) {
                source.unknown.take_back(sender);
            }
            if found.map_err(|_| temporary_error())? != Some(false) {
                source.unknown.take_back(sender);
            }
            Ok(())
        })
    }

    /// Asks the source, and creates the account or remembers that there is none. Returns whether it exists now, which is false
    /// if the host is full. `None` if the source cannot tell.
    async fn discover(
        &self,
        source: &HostSource,
        account: &BareJid,
    ) -> Result<Option<bool>, Fault> {
        let name = account.localpart().unwrap_or_default();
        let found = match self.find(source, account).await? {
            Found::Exists(person) => match self.create(source, account, &person).await {
                Ok(()) => return Ok(Some(true)),
                Err(error) => {
                    tracing::warn!(%account, %error, "cannot create an account that its source knows");
                    if !matches!(error, Error::HostFull) {
                        return Err(Fault::new(error));
                    }
                    Some(false)
                }
            },
            Found::Disabled(_) | Found::Absent => Some(false),
            Found::CannotTell => None,
        };
        source.unknown.add(name, Instant::now());
        Ok(found)
    }

    /// Creates an account. It is not an error if a concurrent request has already created it.
    async fn create(
        &self,
        source: &HostSource,
        account: &BareJid,
        person: &Person,
    ) -> Result<(), Error> {
        let new = NewAccount {
            password: None,
            origin: AccountOrigin {
                source: stored_kind(source.kind),
                subject: binding::subject(source.kind, person),
                ..AccountOrigin::default()
            },
            display_name: person.display_name.clone(),
        };
        let created = self.change(account, Change::Create(new)).await;
        // The cache invalidation from the account's home member may arrive after its reply, so invalidate here too.
        self.cache.forget_locally(account.as_str());
        match created {
            Err(Error::Exists(_)) => return Ok(()),
            other => other?,
        }
        if let Some(login) = self.read(account).await? {
            self.copy_details(source, account, login.id, person).await;
        }
        Ok(())
    }

    /// Applies a change to an account, at its home member in a cluster, and logs it.
    async fn change(&self, account: &BareJid, change: Change) -> Result<(), Error> {
        let (config, what) = (self.config.borrow().clone(), change.done());
        self.changes
            .change(config, Account::of(account), change, None)
            .await?;
        tracing::info!(%account, "{what}");
        Ok(())
    }

    async fn read(&self, account: &BareJid) -> Result<Option<LoginRecord>, Error> {
        let (host, name) = (account.domain(), account.localpart().unwrap_or_default());
        Ok(self.changes.storage.account_login(host, name).await?)
    }

    /// Returns the account of a person whom the source has authenticated, and creates or enables it if necessary. `login` is the
    /// account, if it exists. Fails with `Exists` if the account belongs to another person.
    async fn admit(
        &self,
        account: &BareJid,
        person: &Person,
        mut login: Option<LoginRecord>,
    ) -> Result<LoginRecord, Error> {
        let missing = || Error::Missing(account.to_string());
        let source = self.sources.of(account.domain()).ok_or_else(missing)?;
        if source.kind == SourceKind::Oidc {
            self.check_rename(account, person, login.as_ref()).await?;
        }
        if login.is_none() {
            self.create(&source, account, person).await?;
            login = self.read(account).await?;
        }
        let login = login.ok_or_else(missing)?;
        // An HTTP source can accept a password without returning the person's id. Look the id up, so that a new user of the name
        // does not get a former user's disabled account.
        let mut person = person.clone();
        if source.kind == SourceKind::Http && person.id.is_none() && login.disabled {
            let found = self.find(&source, account).await;
            if let Found::Exists(found_person) | Found::Disabled(found_person) =
                found.map_err(|fault| Error::Failed(fault.0))?
            {
                person = found_person;
            }
        }
        // `claim` checks that the account is bound to this person, and binds it if it has no subject yet.
        let is_own = self
            .claim(account, login.id, &login.status, source.kind, &person)
            .await;
        if !is_own.map_err(|fault| Error::Failed(fault.0))? {
            tracing::warn!(%account, "login refused: {MISMATCH}");
            return Err(Error::Exists(account.to_string()));
        }
        // As in an outage, an administrator keeps her rights, but gets no new login until the source confirms them.
        if source.settings.has_admins()
            && person.is_admin.is_none()
            && admins::is_marked(&*self.changes.storage, account, login.id).await?
        {
            let reason = "the account source does not say whether the user is still in admin_group";
            return Err(Error::Failed(reason.to_owned()));
        }
        // Copy the person's changed details from the source. A failure is only logged, and does not prevent the login.
        self.copy_details(&source, account, login.id, &person).await;
        let config = self.config.borrow().clone();
        if let Some(confirmation) = Confirmation::of(&config, account, login.id) {
            confirmation.record(&*self.changes.storage).await?;
        }
        if source.kind == SourceKind::Oidc && login.status.disabled_by == Some(DisabledBy::Source) {
            self.pause_device_passwords(account, &login).await?;
        }
        let updates = activation_updates(&login.status, stored_kind(source.kind));
        // A login with a new password ends the earlier ones at once, and must not be ended with them at the next check.
        let has_ended = self
            .follow_password(account, login.id, &login.status, &person)
            .await?;
        if updates.is_empty() && !has_ended {
            return Ok(login);
        }
        for update in updates {
            self.change(account, Change::Update(update)).await?;
        }
        self.read(account).await?.ok_or_else(missing)
    }

    /// Fails with `Exists` if the provider has renamed this person, and the new name is not open to her.
    async fn check_rename(
        &self,
        account: &BareJid,
        person: &Person,
        login: Option<&LoginRecord>,
    ) -> Result<(), Error> {
        let Some(subject) = &person.id else {
            return Ok(());
        };
        let (storage, config) = (&*self.changes.storage, self.config.borrow().clone());
        let (name, status) = (Account::of(account), login.map(|login| &login.status));
        let refusal = unclaimed::rename_refusal(storage, &config, &name, status, subject).await?;
        if let Some(reason) = refusal {
            tracing::warn!(%account, "login refused: {reason}");
            return Err(Error::Exists(account.to_string()));
        }
        Ok(())
    }

    /// Precedes the enabling of an account by a new sign-in. Apps register for push again when they log in.
    async fn pause_device_passwords(
        &self,
        account: &BareJid,
        login: &LoginRecord,
    ) -> Result<(), Error> {
        let ids = Vec::from_iter(login.device_passwords.iter().map(|one| one.id));
        let paused = PausedPasswords::of(&*self.changes.storage, account.domain(), login.id);
        paused.set(&ids).await?;
        for id in ids {
            self.changes.push().remove_password(account, id).await?;
        }
        Ok(())
    }
}

impl SourceAccounts for SourcedAccounts {
    fn sources(&self) -> &AccountSources {
        &self.sources
    }

    fn certificates_revoked_at<'a>(
        &'a self,
        account: &'a BareJid,
    ) -> BoxFuture<'a, Result<Option<Timestamp>, eider_storage::Error>> {
        Box::pin(async move {
            let account = Account::of(account);
            Mark::CertificatesRevoked(&account)
                .get(&*self.changes.storage)
                .await
        })
    }

    /// Asks the source whether an account is still allowed, at a login in which the source had no part, such as one with a device
    /// password. If the source gives no answer, `login` stays unchanged, so that devices keep working during an outage.
    fn confirm<'a>(
        &'a self,
        account: &'a BareJid,
        login: &'a mut LoginRecord,
    ) -> BoxFuture<'a, Result<(), Overloaded>> {
        Box::pin(async move {
            match self.check_at_login(account, login).await {
                Ok(()) => {}
                Err(fault) if fault.is_overload() => return Err(Overloaded),
                Err(fault) => {
                    tracing::info!(%account, %fault, "cannot check an account with its source at a login");
                }
            }
            Ok(())
        })
    }

    fn check_earlier_logins<'a>(
        &'a self,
        account: &'a BareJid,
        id: AccountId,
        token: ReplacedToken,
    ) -> BoxFuture<'a, Result<(), Fault>> {
        Box::pin(async move {
            let source = self.sources.of(account.domain());
            let oidc = source.as_ref().and_then(|source| source.oidc());
            let oidc = oidc.ok_or_else(|| Fault::new("a reload has removed the provider"))?;
            let grants = self.ready_grants()?;
            if grants.is_refused(oidc, id, token).await? {
                let paused = self.pause_earlier_logins(account, id).await;
                paused.map_err(Fault::new)?;
                grants.forget_refusal(id).await?;
            }
            Ok(())
        })
    }

    /// Returns the account for a login that the source has accepted, and creates or enables it if necessary.
    fn vouched<'a>(
        &'a self,
        account: &'a BareJid,
        person: &'a Person,
    ) -> BoxFuture<'a, Result<LoginRecord, NoAccount>> {
        Box::pin(async move {
            // A login under an alias is refused with the real name, which the user must use instead.
            let real_name = self.real_name(account, person).await;
            if let Some(name) = real_name.map_err(|fault| NoAccount::Unavailable(fault.0))? {
                return Err(NoAccount::Alias(name));
            }
            let unavailable = |error: Error| NoAccount::Unavailable(error.to_string());
            // Read the account before checking the JWT: if an erasure has removed it by now, that has also revoked its JWTs.
            let login = self.read(account).await.map_err(unavailable)?;
            let is_revoked = self.is_revoked(account, person, login.is_some()).await;
            if is_revoked.map_err(unavailable)? {
                return Err(NoAccount::Revoked);
            }
            let admitted = self.admit(account, person, login).await;
            admitted.map_err(|error| match error {
                Error::HostFull => NoAccount::Forbidden(error.to_string()),
                Error::Exists(_) => NoAccount::Forbidden(
                    "the account belongs to somebody else; ask an administrator".into(),
                ),
                _ => unavailable(error),
            })
        })
    }
}
