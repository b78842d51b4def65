//! Binds an account to a person's permanent id in the account source (such as LDAP), so that the next holder of the name does not
//! inherit the account. The stored form of that id is called the account's subject.

use eider_config::sources::SourceKind;
use eider_sources::{Fault, Found, HostSource, Person, Steps};
use eider_storage::{AccountId, AccountStatus, DisabledBy, StatusUpdate};
use eider_xmpp::jid::BareJid;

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
    /// Compares the ids.
    ///
    /// # Errors
    /// If the source has stopped showing the id, for example because its service account has lost a right.
    pub fn of(status: &AccountStatus, kind: SourceKind, person: &Person) -> Result<Binding, Fault> {
        // A provider's accounts are disabled until their first sign-in.
        let may_bind =
            status.disabled_by.is_none() || (kind == SourceKind::Oidc && status.subject.is_none());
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
            Binding::New(subject) if status.subject.is_none() => StatusUpdate::Subject(subject),
            Binding::New(subject) => StatusUpdate::Rebind(Some(subject)),
        };
        let updated = self.changes.storage.account_update(id, &update, &[]).await;
        updated.map_err(Fault::new)
    }

    /// Like [`SourcedAccounts::ensure`], but false if the account is not that of the person who has the name now.
    ///
    /// # Errors
    /// If the source or the database gives no answer.
    pub async fn ensure_current(
        &self,
        source: &HostSource,
        account: &BareJid,
    ) -> Result<bool, Fault> {
        let Some(login) = self.read(account).await.map_err(Fault::new)? else {
            return self.ensure(account).await;
        };
        let (name, steps) = (account.localpart().unwrap_or_default(), Steps::default());
        match source.look_up(name, &steps).await? {
            Found::Exists(person) => {
                self.claim(login.id, &login.status, source.kind, &person)
                    .await
            }
            _ => Ok(false),
        }
    }
}
