//! Binds an account to a person's subject in the account source (such as LDAP), so that the next holder of the name does not
//! inherit the account.
//!
//! An account is *unbound* if it has no subject, or only one from another kind of source that its host used earlier. It is
//! normally bound to the first person whom the source reports under its name.
//!
//! One exception is a local account whose user has chosen its name; see `self_named.rs`. OpenID Connect has more; see
//! `unclaimed.rs`.
//!
//! If the source has no permanent ids, only time tells two holders of a name apart. After seven days of absence, the account has
//! *lapsed*, and an administrator must decide whose it is.
//!
//! An entry in an LDAP directory can have several user names. Only one of them has the account, and the others are *aliases*.

use eider_base::clock;
use eider_config::sources::SourceKind;
use eider_sources::{Fault, Found, HostSource, Person, Steps};
use eider_storage::{AccountId, AccountStatus, DisabledBy, StatusUpdate};
use eider_xmpp::jid::BareJid;
use futures_util::future::BoxFuture;
use serde_json::json;

use super::SourcedAccounts;
use super::self_named::awaits_rebind;
use super::unclaimed::needs_offer;
use crate::account::changes::{Account, Mark};
use crate::automatic::{self, DAY_SECONDS};

/// The prefix of all subjects except those of OpenID Connect. The kind of source follows it, because a host can change its
/// source.
const PREFIX: &str = "eider-source:";

const LAPSE_SECONDS: u64 = 7 * DAY_SECONDS;

/// Whether an unbound account has been absent from its source for so long that its name may have gone to somebody else.
pub fn has_lapsed(status: &AccountStatus) -> bool {
    let limit = clock::timestamp().minus_seconds(LAPSE_SECONDS);
    status.disabled_by == Some(DisabledBy::Source)
        && status.absent_since.is_some_and(|since| since <= limit)
}

/// Whether the absence of this account has yet to be recorded.
pub(super) fn is_new_absence(status: &AccountStatus, kind: SourceKind) -> bool {
    status.absent_since.is_none() && own_subject(status, kind).is_none()
}

/// The stored form of a person's id. `None` if the source reports no id.
pub fn subject(kind: SourceKind, person: &Person) -> Option<String> {
    let id = person.id.as_ref()?;
    Some(match kind {
        SourceKind::Oidc => id.clone(),
        _ => format!("{PREFIX}{kind}:{id}"),
    })
}

/// The account's subject, unless it is from another kind of source.
pub(super) fn own_subject(status: &AccountStatus, kind: SourceKind) -> Option<&str> {
    status
        .subject
        .as_deref()
        .filter(|subject| match subject.strip_prefix(PREFIX) {
            Some(rest) => rest.starts_with(&format!("{kind}:")),
            None => kind == SourceKind::Oidc,
        })
}

/// How an account relates to the person who has its name in the source.
#[derive(Debug, PartialEq, Eq)]
pub enum Binding {
    /// The account is this person's, as far as the source can tell.
    Unchanged,
    /// The account is to be bound to this subject.
    New(String),
    /// The account belongs to somebody else, or its owner disappeared from the source before the account was bound.
    Mismatch,
}

impl Binding {
    /// Compares the account's subject with the id that the source reports for the person.
    ///
    /// # Errors
    /// If the source has stopped showing the id, for example because its service account has lost a right.
    pub fn of(status: &AccountStatus, kind: SourceKind, person: &Person) -> Result<Binding, Fault> {
        // Only an enabled account is bound. The exception is an OpenID Connect account without any subject, because such an
        // account is disabled until its first sign-in.
        let may_bind =
            status.disabled_by.is_none() || (kind == SourceKind::Oidc && status.subject.is_none());
        // This matters only for an unbound account that may not be bound, which is therefore disabled. If the source disabled it,
        // its owner may have left and this person may only have the same name, so it is a mismatch. With OpenID Connect, such an
        // account still has a subject from another kind of source, and is always a mismatch. In all other cases, the account
        // counts as this person's, but stays unbound.
        let is_owner_gone =
            status.disabled_by == Some(DisabledBy::Source) || kind == SourceKind::Oidc;
        match (own_subject(status, kind), subject(kind, person)) {
            (Some(own), Some(reported)) if own == reported => Ok(Binding::Unchanged),
            (Some(_), Some(_)) => Ok(Binding::Mismatch),
            (Some(_), None) => Err(Fault::new(
                "the source does not show the user's permanent id; make it readable, or run `eider user rebind`",
            )),
            (None, Some(reported)) if may_bind => Ok(Binding::New(reported)),
            (None, Some(_)) if is_owner_gone => Ok(Binding::Mismatch),
            (None, None) if has_lapsed(status) => Ok(Binding::Mismatch),
            (None, _) => Ok(Binding::Unchanged),
        }
    }
}

impl SourcedAccounts {
    /// Whether an account belongs to this person. If it is unbound and may be bound, this stores the person's subject, and
    /// records that in the audit log.
    pub(super) async fn claim(
        &self,
        account: &BareJid,
        id: AccountId,
        status: &AccountStatus,
        kind: SourceKind,
        person: &Person,
    ) -> Result<bool, Fault> {
        let name = Account::of(account);
        let is_waiting = awaits_rebind(&*self.changes.storage, &name, id, status).await;
        if is_waiting.map_err(Fault::new)? {
            return Ok(false);
        }
        let is_closed = needs_offer(&*self.changes.storage, kind, &name.host, id, status).await;
        if is_closed.map_err(Fault::new)? {
            return Ok(false);
        }
        let binding = Binding::of(status, kind, person)?;
        if binding != Binding::Mismatch {
            self.end_absence(id, status).await?;
        }
        let update = match binding {
            Binding::Unchanged => return Ok(true),
            Binding::Mismatch => return Ok(false),
            // `Subject` fails if another person was bound meanwhile. `Rebind` replaces the id from another kind of source.
            Binding::New(subject) if status.subject.is_none() => StatusUpdate::Subject(subject),
            Binding::New(subject) => StatusUpdate::Rebind(Some(subject)),
        };
        let updated = self.changes.storage.account_update(id, &update, &[]).await;
        let is_bound = updated.map_err(Fault::new)?;
        if is_bound {
            let details = json!({ "cause": "the same name in the account source", "account": account.as_str() });
            let host = Some(account.domain());
            automatic::record(&*self.changes.storage, host, "account-bound", details).await;
        }
        Ok(is_bound)
    }

    /// Records that the source does not know an account's name. If the account is disabled already, the absence counts from then.
    pub(super) async fn begin_absence(
        &self,
        account: &BareJid,
        id: AccountId,
        status: &AccountStatus,
    ) -> Result<(), Fault> {
        let (storage, mut since) = (&*self.changes.storage, None);
        if status.disabled_by.is_some() {
            let account = Account::of(account);
            since = Mark::Disabled(&account)
                .get(storage)
                .await
                .map_err(Fault::new)?;
        }
        let since = since.unwrap_or_else(clock::timestamp);
        storage
            .account_set_absent(id, Some(since))
            .await
            .map_err(Fault::new)
    }

    pub(super) async fn end_absence(
        &self,
        id: AccountId,
        status: &AccountStatus,
    ) -> Result<(), Fault> {
        if status.absent_since.is_none() {
            return Ok(());
        }
        let cleared = self.changes.storage.account_set_absent(id, None).await;
        cleared.map_err(Fault::new)
    }

    /// The name of a directory user's account. If the person has several names, it is the one whose account is already bound to
    /// the person, so that a new alias changes nothing. An enabled account wins over a disabled one. If no account is bound, it
    /// is the first name. `None` if the person has no list of names, which only directories report.
    async fn account_name(&self, host: &str, person: &Person) -> Result<Option<String>, Fault> {
        let (subject, mut disabled) = (subject(SourceKind::Ldap, person), None);
        if person.names.len() > 1 && subject.is_some() {
            for name in &person.names {
                let account = self
                    .changes
                    .storage
                    .account_show(host, name)
                    .await
                    .map_err(Fault::new)?;
                match account.filter(|account| account.status.subject == subject) {
                    Some(account) if account.disabled => disabled = disabled.or(Some(name)),
                    Some(account) => return Ok(Some(account.localpart)),
                    None => {}
                }
            }
        }
        Ok(disabled.or(person.names.first()).cloned())
    }

    /// The person's real user name, if `account` has only an alias of it.
    pub(super) async fn real_name(
        &self,
        account: &BareJid,
        person: &Person,
    ) -> Result<Option<String>, Fault> {
        let name = self.account_name(account.domain(), person).await?;
        Ok(name.filter(|name| Some(name.as_str()) != account.localpart()))
    }

    /// Looks an account up in its source. An alias counts as absent.
    pub(super) async fn find(
        &self,
        source: &HostSource,
        account: &BareJid,
    ) -> Result<Found, Fault> {
        let (name, steps) = (account.localpart().unwrap_or_default(), Steps::default());
        let found = source.look_up(name, &steps).await?;
        if let Found::Exists(person) | Found::Disabled(person) = &found
            && self.real_name(account, person).await?.is_some()
        {
            return Ok(Found::Absent);
        }
        Ok(found)
    }

    /// The user name of a person in a directory's listing, whose account is created if necessary. `None` if the name is
    /// configured as a local account, belongs to somebody else, or cannot get an account now.
    ///
    /// # Errors
    /// If the source or the database gives no answer.
    pub fn account_for<'a>(
        &'a self,
        source: &'a HostSource,
        person: &'a Person,
    ) -> BoxFuture<'a, Result<Option<String>, Fault>> {
        Box::pin(async move {
            let name = self.account_name(&source.host, person).await?;
            let Some(name) = name.filter(|name| !source.settings.local_accounts.contains(name))
            else {
                return Ok(None);
            };
            let account = BareJid::new(Some(&name), &source.host).map_err(Fault::new)?;
            let mut login = self.read(&account).await.map_err(Fault::new)?;
            if login.is_none() {
                // `discover` looks the name up in the source, and creates the account if the source knows it.
                match self.discover(source, &account).await {
                    Ok(_) => login = self.read(&account).await.map_err(Fault::new)?,
                    // The query has timed out or found no place, which concerns the whole source and not this entry.
                    Err(fault) if source.is_slow() || fault.is_overload() => return Err(fault),
                    // One bad entry, such as a duplicate name, must not hold up the others.
                    Err(fault) => {
                        tracing::info!(%account, %fault, "cannot create the account of a listed user")
                    }
                }
            }
            let Some(login) = login else { return Ok(None) };
            let is_own = self
                .claim(&account, login.id, &login.status, source.kind, person)
                .await?;
            Ok(is_own.then_some(name))
        })
    }
}
