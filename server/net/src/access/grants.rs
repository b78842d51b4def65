//! Decides whether a link or a hook still has its creator's right behind it, and who may take control of an account.
//!
//! A right can end in many ways, for example by a change of the configuration. So the creator's [`Rights`] are read whenever a link
//! is used, and regularly for hooks.

use eider_config::{AccessRule, Action, Config};
use eider_storage::{
    AccountFilter, AccountId, AccountSource, Creator, Error, InvitationKind, InvitationRecord,
    Storage, Timestamp,
};
use eider_xmpp::jid::BareJid;

/// The most administrators that an account source can give a host.
pub const SOURCE_ADMINS_MAX: u32 = 1_000;

/// Why a link does not work, or a hook is paused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Lapse {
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
    Lost(Lapse),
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
            }) => Ok(match storage.token_get(id).await? {
                Some(token) => Rights::Token {
                    hosts: token.hosts,
                    expires_at: token.expires_at,
                },
                None => Rights::Lost(Lapse::Revoked),
            }),
            Some(Creator {
                account: Some(id),
                name,
                ..
            }) => Rights::of_account(storage, name, *id).await,
            _ => Ok(Rights::Unlimited),
        }
    }

    async fn of_account(storage: &dyn Storage, name: &str, id: AccountId) -> Result<Rights, Error> {
        let (Some(login), Ok(jid)) = (storage.account_by_id(id).await?, BareJid::parse(name))
        else {
            return Ok(Rights::Lost(Lapse::Removed));
        };
        if login.disabled {
            return Ok(Rights::Lost(Lapse::Disabled));
        }
        let mut admin_by = None;
        if login.status.source != AccountSource::Local {
            let filter = AccountFilter {
                source_admin: true,
                ..AccountFilter::default()
            };
            let admins = storage.account_select(jid.domain(), None, &filter, SOURCE_ADMINS_MAX);
            let is_admin = admins.await?.iter().any(|one| one.id == id);
            admin_by = is_admin.then_some(login.status.source);
        }
        Ok(Rights::Account { jid, admin_by })
    }

    /// Checks that the creator administers a host, or the whole server if `host` is `None`. An expired token still does: programs
    /// replace their tokens regularly, and that must not end their invitations and hooks.
    ///
    /// # Errors
    /// Why the creator does not.
    pub fn check(&self, config: &Config, host: Option<&str>) -> Result<(), Lapse> {
        let is_admin = match self {
            Rights::Unlimited => true,
            Rights::Token { hosts, .. } => {
                hosts.is_empty() || hosts.iter().any(|own| Some(own.as_str()) == host)
            }
            Rights::Account { jid, admin_by } => administers(config, jid, *admin_by, host),
            Rights::Lost(lapse) => return Err(*lapse),
        };
        is_admin.then_some(()).ok_or(Lapse::Demoted)
    }

    /// The time at which the creator's links of this kind stop working, if there is one.
    pub fn links_end(&self, kind: InvitationKind) -> Option<Timestamp> {
        match self {
            Rights::Token { expires_at, .. } if kind == InvitationKind::Reset => Some(*expires_at),
            _ => None,
        }
    }

    /// Checks that the creator of a link could still create it.
    ///
    /// # Errors
    /// Why the link does not work.
    pub fn check_link(
        &self,
        config: &Config,
        link: &InvitationRecord,
        now: Timestamp,
    ) -> Result<(), Lapse> {
        self.check(config, Some(&link.host))?;
        if self.links_end(link.kind).is_some_and(|end| end <= now) {
            return Err(Lapse::Expired);
        }
        let Ok(account) = BareJid::new(link.localpart.as_deref(), &link.host) else {
            return Ok(());
        };
        let needed = administered_elsewhere(config, &account);
        let has_all = needed
            .into_iter()
            .all(|host| self.check(config, host).is_ok());
        has_all.then_some(()).ok_or(Lapse::Outranked)
    }
}

/// Like [`Policy::may_administer`](super::Policy::may_administer), but from any network, because the creator is not connected.
/// `host` is `None` for the whole server.
pub fn administers(
    config: &Config,
    account: &BareJid,
    admin_by: Option<AccountSource>,
    host: Option<&str>,
) -> bool {
    let is_server_admin = lists(&config.admin.accounts, account.as_str());
    let rule = admin_rules(config, account).find(|rule| rule.allow || rule.networks.is_empty());
    let Some(host) = host else {
        return is_server_admin && rule.is_none_or(|rule| rule.allow);
    };
    if let Some(rule) = rule {
        return rule.allow;
    }
    is_server_admin
        || config.host(host).is_some_and(|host| {
            let is_from_source = host.name == account.domain()
                && host.source.has_admins()
                && host.is_from_source(account.localpart().unwrap_or_default());
            let sources = admin_by.zip(host.source.kind);
            lists(&host.admins, account.as_str())
                || (is_from_source && sources.is_some_and(|(by, kind)| by.name() == kind.as_str()))
        })
}

/// The hosts besides its own over which the configuration gives an address rights; `None` stands for the whole server. Only somebody
/// who administers all of them may create this account or take control of it. A domain stands for any new account of that host.
pub fn administered_elsewhere<'a>(config: &'a Config, account: &BareJid) -> Vec<Option<&'a str>> {
    if lists(&config.admin.accounts, account.as_str()) {
        return vec![None];
    }
    // A rule that matches every account gives this one nothing that its host's administrators lack.
    let is_named_by_rule = admin_rules(config, account)
        .any(|rule| rule.allow && !(rule.accounts.is_empty() && rule.hosts.is_empty()));
    let others = config
        .hosts
        .iter()
        .filter(|host| host.name != account.domain());
    others
        .filter(|host| is_named_by_rule || lists(&host.admins, account.as_str()))
        .map(|host| Some(host.name.as_str()))
        .collect()
}

/// The `administer` rules that match an account, from some network or from all.
fn admin_rules<'a>(
    config: &'a Config,
    account: &'a BareJid,
) -> impl Iterator<Item = &'a AccessRule> {
    config.access.rules.iter().filter(move |rule| {
        rule.actions.contains(&Action::Administer)
            && (rule.accounts.is_empty() || lists(&rule.accounts, account.as_str()))
            && (rule.hosts.is_empty() || lists(&rule.hosts, account.domain()))
    })
}

fn lists(names: &[String], name: &str) -> bool {
    names.iter().any(|one| one == name)
}
