//! Decides whether the creator of an API token, a hook, a component or a link still has the right to create it.
//!
//! A right can end in many ways, for example by a change of the configuration. So the creator's [`Rights`] are read whenever a
//! token or a link is used, and regularly for hooks and components.

use std::sync::Arc;

use eider_config::{Config, Host};
use eider_storage::{
    AccountFilter, AccountSource, ApiToken, Creator, Error, InvitationKind, InvitationRecord,
    LoginRecord, Storage, Timestamp,
};
use eider_xmpp::jid::BareJid;

use super::{Policy, Rules};

/// The most administrators that an account source can give a host.
pub const SOURCE_ADMINS_MAX: u32 = 1_000;

/// Grants every scope except [`ARCHIVE_SCOPE`].
pub const ALL_SCOPES: &str = "all";
/// Grants every `:read` scope except [`ARCHIVE_SCOPE`].
pub const ALL_READ_SCOPES: &str = "all:read";
/// Allows reading users' messages. A caller on the network has it only if it was granted by name.
pub const ARCHIVE_SCOPE: &str = "archive:read";

/// Whether the scopes `own` include a scope.
pub fn includes_scope(own: &[String], scope: &str) -> bool {
    let has = |name: &str| own.iter().any(|one| one == name);
    let is_implied = has(ALL_SCOPES) || (scope.ends_with(":read") && has(ALL_READ_SCOPES));
    has(scope) || (is_implied && scope != ARCHIVE_SCOPE)
}

/// Whether a token has all these scopes and hosts. A declared one may have lost some since it passed them on.
pub fn covers(token: &ApiToken, scopes: &[String], hosts: &[String]) -> bool {
    let has_each_host = !hosts.is_empty() && hosts.iter().all(|host| token.hosts.contains(host));
    let has_scopes = scopes
        .iter()
        .all(|scope| includes_scope(&token.scopes, scope));
    has_scopes && (token.hosts.is_empty() || has_each_host)
}

/// Why a token, a link, a hook or a component is paused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum GrantProblem {
    #[error("its creator's account was removed")]
    Removed,
    #[error("its creator's account is disabled")]
    Disabled,
    #[error("the configuration no longer lets its creator log in")]
    LoginDenied,
    #[error("the token that created it was revoked")]
    Revoked,
    #[error("the token that created it has expired")]
    Expired,
    #[error("its creator no longer has the right to create it")]
    Demoted,
    #[error("its account administers a host that its creator does not")]
    Outranked,
    #[error("it was removed after the backup that has been restored")]
    Withheld,
    #[error("it is, or comes from, a token that was taken out of the configuration")]
    TakenOut,
    #[error(
        "it is, or comes from, a token with more scopes, hosts or time than its declared creator has now"
    )]
    Narrowed,
    #[error("somebody who may have the link was removed or disabled, or its group was removed")]
    MemberRemoved,
    #[error("a member of its room is suspended by her account source, so create a new link")]
    MemberSuspended,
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
        /// `None` unless it is declared, because no other token can lose a scope.
        scopes: Option<Vec<String>>,
        expires_at: Timestamp,
        /// When its hooks and components are paused. For an earlier value of a declared token, this is not its own expiry.
        integrations_until: Timestamp,
        origin: Box<Origin>,
    },
    Account {
        jid: BareJid,
        /// The account source that has made it an administrator of its own host, if any.
        admin_by: Option<AccountSource>,
    },
    Lost(GrantProblem),
}

/// Who created an API token, directly or through other tokens.
#[derive(Debug, Clone)]
pub struct Origin {
    /// As in the audit log. Empty if one of those tokens no longer exists.
    pub name: String,
    rights: Rights,
}

impl Origin {
    /// Reads a token's origin. The name is enough to find an account, because a removal adds a prefix to it.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn of(storage: &dyn Storage, token: &ApiToken) -> Result<Origin, Error> {
        let creators = storage.token_creators(token).await?;
        let name = creators
            .iter()
            .find(|name| !name.starts_with(Creator::TOKEN_PREFIX));
        let name = name.cloned().unwrap_or_default();

        let rights = match name.split_once('@') {
            Some(_) if name.starts_with(Creator::REMOVED_PREFIX) => {
                Rights::Lost(GrantProblem::Removed)
            }
            Some((localpart, host)) => {
                let login = storage.account_login(host, localpart).await?;
                Rights::of_account(storage, &name, login).await?
            }
            None if name.is_empty() => Rights::Lost(GrantProblem::Revoked),
            None if name == Creator::TAKEN_OUT => Rights::Lost(GrantProblem::TakenOut),
            // An earlier value counts as expired, and no token outlasts its creator.
            None if name == Creator::REPLACED && token.created_by != name => {
                Rights::Lost(GrantProblem::Expired)
            }
            None if name == Creator::CONFIGURATION && token.created_by != name => {
                let is_within = |root: ApiToken| {
                    covers(&root, &token.scopes, &token.hosts)
                        && token.expires_at <= root.expires_at
                };
                if storage
                    .token_declared_among(&creators)
                    .await?
                    .is_some_and(is_within)
                {
                    Rights::Unlimited
                } else {
                    Rights::Lost(GrantProblem::Narrowed)
                }
            }
            None => Rights::Unlimited,
        };
        Ok(Origin { name, rights })
    }
}

impl Rights {
    /// Reads a creator's rights.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn of(storage: &dyn Storage, creator: Option<&Creator>) -> Result<Rights, Error> {
        match creator {
            Some(creator) if creator.is_withheld => Ok(Rights::Lost(GrantProblem::Withheld)),
            Some(creator) if creator.token.as_deref() == Some(Creator::STAND_IN) => {
                Ok(Rights::Lost(GrantProblem::Removed))
            }
            Some(Creator {
                token: Some(id), ..
            }) => Rights::of_token(storage, id).await,
            Some(Creator {
                account: Some(id),
                name,
                ..
            }) => Rights::of_account(storage, name, storage.account_by_id(*id).await?).await,
            _ => Ok(Rights::Unlimited),
        }
    }

    async fn of_token(storage: &dyn Storage, id: &str) -> Result<Rights, Error> {
        let Some(token) = storage.token_get(id).await? else {
            return Ok(Rights::Lost(GrantProblem::Revoked));
        };
        let origin = Box::new(Origin::of(storage, &token).await?);
        let (expires_at, is_declared) = (token.expires_at, token.is_declared());

        // The hooks and links of a replaced token have the limits of its successor. The successor is stored after the old token
        // has been stopped, so it may not exist yet.
        let mut current = token;
        if current.created_by == Creator::REPLACED {
            match storage.token_successor(&current).await? {
                Some(successor) => current = successor,
                None => current.expires_at = Timestamp(i64::MAX),
            }
        }
        Ok(Rights::Token {
            hosts: current.hosts,
            scopes: is_declared.then_some(current.scopes),
            expires_at,
            integrations_until: current.expires_at,
            origin,
        })
    }

    /// Whether the creator is a declared token that does not have this scope.
    pub fn lacks_scope(&self, scope: &str) -> bool {
        matches!(self, Rights::Token { scopes: Some(own), .. } if !includes_scope(own, scope))
    }

    async fn of_account(
        storage: &dyn Storage,
        name: &str,
        login: Option<LoginRecord>,
    ) -> Result<Rights, Error> {
        let (Some(login), Ok(jid)) = (login, BareJid::parse(name)) else {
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
            let is_admin = admins.await?.iter().any(|admin| admin.id == login.id);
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
    rules: Arc<Rules>,
}

impl<'a> Grants<'a> {
    /// Use one value for a whole list, so that the access rules are compiled only once.
    pub fn new(config: &'a Config) -> Self {
        let rules = Arc::new(Rules::new(config));
        Grants { config, rules }
    }

    /// Checks that a creator can still act at all: an account can log in, and a token is not paused. An expired token counts:
    /// programs replace their tokens regularly, and that must not end the plain invitations that they have handed out.
    ///
    /// # Errors
    /// Why the creator cannot.
    pub fn check_active(&self, creator: &Rights) -> Result<(), GrantProblem> {
        match creator {
            Rights::Unlimited => Ok(()),
            Rights::Token { hosts, origin, .. } => self.check_token(origin, hosts),
            Rights::Account { jid, .. } => {
                let is_served = self.config.host(jid.domain()).is_some();
                let may_log_in = is_served && self.rules.may_log_in(jid);
                may_log_in.then_some(()).ok_or(GrantProblem::LoginDenied)
            }
            Rights::Lost(problem) => Err(*problem),
        }
    }

    /// Checks that a creator administers a host, or the whole server if `host` is `None`.
    fn check(&self, creator: &Rights, host: Option<&str>) -> Result<(), GrantProblem> {
        self.check_active(creator)?;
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
            Rights::Lost(_) => false,
        };
        is_admin.then_some(()).ok_or(GrantProblem::Demoted)
    }

    /// Checks that a creator could still add a hook or a token for a host, or for the whole server if `host` is `None`. An account
    /// can do that only in the console.
    fn check_console(&self, creator: &Rights, host: Option<&str>) -> Result<(), GrantProblem> {
        self.check(creator, host)?;
        let Rights::Account { jid, .. } = creator else {
            return Ok(());
        };

        let mut server_admins = self.config.admin.accounts.iter();
        let host = host.and_then(|name| self.config.host(name));
        let has_console = server_admins.any(|admin| admin == jid.as_str())
            || host.is_some_and(|host| host.console_login);
        has_console.then_some(()).ok_or(GrantProblem::Demoted)
    }

    /// Checks that a creator could still add a hook or a component, which needs `scope`. Both go on reading messages, so they do
    /// not outlast a token.
    ///
    /// # Errors
    /// Why it is paused.
    pub fn check_integration(
        &self,
        creator: &Rights,
        scope: &str,
        host: Option<&str>,
        now: Timestamp,
    ) -> Result<(), GrantProblem> {
        self.check_console(creator, host)?;
        match creator {
            _ if creator.lacks_scope(scope) => Err(GrantProblem::Demoted),
            Rights::Token {
                integrations_until, ..
            } if *integrations_until <= now => Err(GrantProblem::Expired),
            _ => Ok(()),
        }
    }

    /// The scopes that a token needs to create a link.
    fn link_scopes(&self, link: &InvitationRecord) -> impl Iterator<Item = &'static str> {
        let is_reset = link.kind == InvitationKind::Reset;
        let named = link.localpart.as_ref();
        let named = named.map(|name| format!("{name}@{}", link.host));
        let mut accounts = named.iter().chain(&link.inviter);
        let has_server_admin = accounts.any(|one| self.config.admin.accounts.contains(one));

        let scopes = [
            (is_reset, "accounts:write"),
            (!is_reset, "invitations:write"),
            (!link.terms.groups.is_empty(), "groups:write"),
            (link.terms.room.is_some(), "rooms:write"),
            (has_server_admin, ALL_SCOPES),
        ];
        scopes
            .into_iter()
            .filter_map(|(is_needed, scope)| is_needed.then_some(scope))
    }

    /// Checks that the origin of a token for these hosts could still create it.
    ///
    /// # Errors
    /// Why the token is paused.
    pub fn check_token(&self, origin: &Origin, hosts: &[String]) -> Result<(), GrantProblem> {
        if hosts.is_empty() {
            return self.check_console(&origin.rights, None);
        }
        self.check_active(&origin.rights)?;

        // A token can do nothing on a host that is not served, so removing one host does not pause it for its other hosts.
        let mut served = hosts.iter().filter_map(|name| self.config.host(name));
        served.try_for_each(|host| self.check_console(&origin.rights, Some(&host.name)))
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
        if self.link_scopes(link).any(|one| creator.lacks_scope(one)) {
            return Err(GrantProblem::Demoted);
        }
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

/// Why an API token is paused, if it is. This runs for each API request, so it uses the rules that `policy` has compiled.
///
/// # Errors
/// If the database fails.
pub async fn token_problem(
    storage: &dyn Storage,
    config: &Config,
    policy: &Policy,
    token: &ApiToken,
) -> Result<Option<GrantProblem>, Error> {
    let origin = Origin::of(storage, token).await?;
    let rules = policy.current.read().rules.clone();
    let grants = Grants { config, rules };
    Ok(grants.check_token(&origin, &token.hosts).err())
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
