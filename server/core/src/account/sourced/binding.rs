//! Binds an account to a person's permanent id in the account source (such as LDAP), so that the next holder of the name does not
//! inherit the account. The stored form of that id is called the account's subject.

use eider_config::sources::SourceKind;
use eider_sources::{Fault, Found, HostSource, Person, Steps};
use eider_storage::{AccountId, AccountStatus, DisabledBy, StatusUpdate};
use eider_xmpp::jid::BareJid;
use futures_util::future::BoxFuture;

use super::SourcedAccounts;

/// The prefix of all subjects except those of OpenID Connect. The kind of source follows it, because a host can change its
/// source.
const PREFIX: &str = "eider-source:";

/// The stored form of a person's id.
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
        // An OpenID Connect account is disabled until its first sign-in, and may be bound nevertheless.
        let may_bind =
            status.disabled_by.is_none() || (kind == SourceKind::Oidc && status.subject.is_none());
        // This decides about an unbound account that may not be bound. If its source disabled it, its owner may have left, and
        // the person may only have the same name. OpenID Connect also refuses a disabled account that is bound to another kind
        // of source.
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
            (None, _) => Ok(Binding::Unchanged),
        }
    }
}

impl SourcedAccounts {
    /// Whether an account belongs to this person. An unbound account is bound to the person.
    pub(super) async fn claim(
        &self,
        id: AccountId,
        status: &AccountStatus,
        kind: SourceKind,
        person: &Person,
    ) -> Result<bool, Fault> {
        let update = match Binding::of(status, kind, person)? {
            Binding::Unchanged => return Ok(true),
            Binding::Mismatch => return Ok(false),
            // `Subject` fails if another person was bound meanwhile. `Rebind` replaces the id from another kind of source.
            Binding::New(subject) if status.subject.is_none() => StatusUpdate::Subject(subject),
            Binding::New(subject) => StatusUpdate::Rebind(Some(subject)),
        };
        let updated = self.changes.storage.account_update(id, &update, &[]).await;
        updated.map_err(Fault::new)
    }

    /// The name of a directory user's account. Of several names, it is the one that is already bound to the person, so that a new
    /// alias changes nothing.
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

    /// The user name of somebody in a directory's listing, whose account is created if necessary. `None` if the name is local or
    /// somebody else's, or cannot get an account now.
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
                match self.discover(source, &account).await {
                    Ok(_) => login = self.read(&account).await.map_err(Fault::new)?,
                    Err(fault) if source.is_slow() => return Err(fault),
                    // One bad entry, such as a duplicate name, must not hold up the others.
                    Err(fault) => {
                        tracing::info!(%account, %fault, "cannot create the account of a listed user")
                    }
                }
            }
            let Some(login) = login else { return Ok(None) };
            let is_own = self
                .claim(login.id, &login.status, source.kind, person)
                .await?;
            Ok(is_own.then_some(name))
        })
    }
}
