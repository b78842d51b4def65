//! Decides whether the creator of a hook, or of an invitation or password reset link, still has the right to create it.
//!
//! A right can end in many ways, for example by a change of the configuration. So the creator's [`Rights`] are read whenever a link
//! is used, and regularly for hooks.

use eider_config::{Config, Host};
use eider_storage::{
    AccountFilter, AccountId, AccountSource, Creator, Error, InvitationKind, InvitationRecord,
    Storage, Timestamp,
};
use eider_xmpp::jid::BareJid;

use super::Rules;

/// The most administrators that an account source can give a host.
pub const SOURCE_ADMINS_MAX: u32 = 1_000;

/// Why a link does not work, or a hook is paused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum GrantProblem {
    #[error("its creator's account was removed")]
    Removed,
    #[error("its creator's account is disabled")]
    Disabled,
    #[error("the token that created it was revoked")]
    Revoked,
    #[error("the token that created it has expired")]
    Expired,
    #[error("its creator no longer has the right to create it")]
    Demoted,
    #[error("its account administers a host that its creator does not")]
    Outranked,
}

/// What the database says about a creator now.
#[derive(Debug, Clone, Default)]
pub enum Rights {
    /// A [`Creator::named`], or the unknown creator of an entry from an older version.
    #[default]
    Unlimited,
    Token {
        /// Empty for the whole server.
        hosts: Vec<String>,
        expires_at: Timestamp,
    },
    Account {
        jid: BareJid,
        /// The account source that has made it an administrator of its own host, if any.
        admin_by: Option<AccountSource>,
    },
    Lost(GrantProblem),
}

impl Rights {
    /// Reads a creator's rights.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn of(storage: &dyn Storage, creator: Option<&Creator>) -> Result<Rights, Error> {
        match creator {
            Some(Creator {
                token: Some(id), ..
            }) => Rights::of_token(storage, id).await,
            Some(Creator {
                account: Some(id),
                name,
                ..
            }) => Rights::of_account(storage, name, *id).await,
            _ => Ok(Rights::Unlimited),
        }
    }

    async fn of_token(storage: &dyn Storage, id: &str) -> Result<Rights, Error> {
        let Some(token) = storage.token_get(id).await? else {
            return Ok(Rights::Lost(GrantProblem::Revoked));
        };
        if storage.token_is_paused(&token).await? {
            return Ok(Rights::Lost(GrantProblem::Disabled));
        }
        Ok(Rights::Token {
            hosts: token.hosts,
            expires_at: token.expires_at,
        })
    }

    async fn of_account(storage: &dyn Storage, name: &str, id: AccountId) -> Result<Rights, Error> {
        let (Some(login), Ok(jid)) = (storage.account_by_id(id).await?, BareJid::parse(name))
        else {
            return Ok(Rights::Lost(GrantProblem::Removed));
        };
        if login.disabled {
            return Ok(Rights::Lost(GrantProblem::Disabled));
        }
        let mut admin_by = None;
        if login.status.source != AccountSource::Local {
            let filter = AccountFilter {
                source_admin: true,
                ..AccountFilter::default()
            };
            let admins = storage.account_select(jid.domain(), None, &filter, SOURCE_ADMINS_MAX);
            let is_admin = admins.await?.iter().any(|admin| admin.id == id);
            admin_by = is_admin.then_some(login.status.source);
        }
        Ok(Rights::Account { jid, admin_by })
    }

    /// The time at which the creator's links of this kind stop working, if there is one. A password reset link expires with the
    /// API token that created it, but an invitation does not.
    pub fn links_expire_at(&self, kind: InvitationKind) -> Option<Timestamp> {
        match self {
            Rights::Token { expires_at, .. } if kind == InvitationKind::Reset => Some(*expires_at),
            _ => None,
        }
    }
}

/// Checks creators' rights against one configuration.
pub struct Grants<'a> {
    config: &'a Config,
    rules: Rules,
}

impl<'a> Grants<'a> {
    /// Compiles the access rules, so use one value for a whole list.
    pub fn new(config: &'a Config) -> Self {
        let rules = Rules::new(config);
        Grants { config, rules }
    }

    /// Checks that a creator administers a host, or the whole server if `host` is `None`. An expired token still does: programs
    /// replace their tokens regularly, and that must not end their invitations and hooks.
    ///
    /// # Errors
    /// Why the creator does not.
    pub fn check(&self, creator: &Rights, host: Option<&str>) -> Result<(), GrantProblem> {
        let is_admin = match creator {
            Rights::Unlimited => true,
            Rights::Token { hosts, .. } => {
                hosts.is_empty() || hosts.iter().any(|own| Some(own.as_str()) == host)
            }
            Rights::Account { jid, admin_by } => {
                let localpart = jid.localpart().unwrap_or_default();
                let source = self.config.host(jid.domain()).zip(*admin_by);
                let is_source_admin =
                    source.is_some_and(|(own, by)| accepts_source_admin(own, localpart, by));
                self.rules.administers(jid, host, is_source_admin)
            }
            Rights::Lost(problem) => return Err(*problem),
        };
        is_admin.then_some(()).ok_or(GrantProblem::Demoted)
    }

    /// Checks that the creator of a link could still create it.
    ///
    /// # Errors
    /// Why the link does not work.
    pub fn check_link(
        &self,
        creator: &Rights,
        link: &InvitationRecord,
        now: Timestamp,
    ) -> Result<(), GrantProblem> {
        self.check(creator, Some(&link.host))?;
        if creator
            .links_expire_at(link.kind)
            .is_some_and(|end| end <= now)
        {
            return Err(GrantProblem::Expired);
        }
        // The link gives control of its account, so the creator must also administer every other host that this account does. An
        // invitation without a name gives the bare domain, which stands for any new account.
        let Ok(account) = BareJid::new(link.localpart.as_deref(), &link.host) else {
            return Ok(());
        };
        let mut needed = self.rules.administered_elsewhere(&account).into_iter();
        let has_all = needed.all(|host| self.check(creator, host).is_ok());
        has_all.then_some(()).ok_or(GrantProblem::Outranked)
    }
}

/// Whether a host still accepts an administrator whom the account source `by` (for example LDAP) has named. The host must still
/// use that kind of source for this account, and let it name administrators.
pub fn accepts_source_admin(host: &Host, localpart: &str, by: AccountSource) -> bool {
    host.source.has_admins()
        && host.is_from_source(localpart)
        && host
            .source
            .kind
            .is_some_and(|kind| kind.as_str() == by.name())
}
