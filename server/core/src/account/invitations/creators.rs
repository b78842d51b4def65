//! Decides whether a link is paused, because its creator could no longer create it, or a former member may have it.

use std::collections::HashMap;

use eider_base::clock;
use eider_config::{Config, Inviters};
use eider_net::access::grants::{GrantProblem, Grants, Rights};
use eider_storage::{Creator, Error, InvitationRecord, Storage};
use eider_xmpp::jid::BareJid;

use super::inviters;
use crate::account::changes::{Account, Mark};

/// Checks links against one configuration. It reads each creator's rights once, so use one value for a whole list.
pub struct LinkCheck<'a> {
    storage: &'a dyn Storage,
    config: &'a Config,
    grants: Grants<'a>,
    by_creator: HashMap<Creator, Rights>,
}

impl<'a> LinkCheck<'a> {
    pub fn new(storage: &'a dyn Storage, config: &'a Config) -> Self {
        LinkCheck {
            storage,
            config,
            grants: Grants::new(config),
            by_creator: HashMap::new(),
        }
    }

    /// Why a link is paused, if it is.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn problem(
        &mut self,
        link: &InvitationRecord,
    ) -> Result<Option<GrantProblem>, Error> {
        if link.localpart.is_none() && self.storage.invitation_is_paused(&link.id).await? {
            return Ok(Some(GrantProblem::MemberRemoved));
        }
        if self.precedes_suspension(link).await? {
            return Ok(Some(GrantProblem::MemberSuspended));
        }
        self.creator_problem(link).await
    }

    /// Whether a member of the link's room has been suspended since the link was created. A suspension closes no link, because
    /// the source may be mistaken. Groups need no such check: a host with a source has no invitations.
    async fn precedes_suspension(&self, link: &InvitationRecord) -> Result<bool, Error> {
        let Some(room) = link.terms.room else {
            return Ok(false);
        };
        let mut members = Vec::new();
        for (host, localpart) in self.storage.invitation_suspended_members(room).await? {
            members.push(Account { localpart, host });
        }
        if members.is_empty() {
            return Ok(false);
        }

        let marks = Vec::from_iter(members.iter().map(Mark::Disabled));
        let times = Mark::times(&marks, self.storage).await?;
        Ok(times.into_iter().flatten().any(|at| at >= link.created_at))
    }

    /// Why a link's creator has no right to it, if that is so.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn creator_problem(
        &mut self,
        link: &InvitationRecord,
    ) -> Result<Option<GrantProblem>, Error> {
        let user = inviting_user(link);
        let Some(creator) = user.as_ref().or(link.creator.as_ref()) else {
            return Ok(None);
        };
        if !self.by_creator.contains_key(creator) {
            let rights = Rights::of(self.storage, Some(creator)).await?;
            self.by_creator.insert(creator.clone(), rights);
        }
        let rights = &self.by_creator[creator];

        // A user's link that an ordinary user could not create now needs an administrator, like all other links.
        if user.is_some()
            && link.terms.extra_uses < self.config.invitations.per_account
            && let Rights::Account { jid, .. } = rights
            && may_invite_as_user(self.storage, self.config, jid).await?
        {
            return Ok(self.grants.check_active(rights).err());
        }
        // An invitation for a name with special rights, or that of a removed account, needs the scope for accounts too.
        let named = link.localpart.clone().map(|localpart| Account {
            localpart,
            host: link.host.clone(),
        });
        if rights.lacks_scope("accounts:write")
            && let Some(account) = &named
            && account.is_protected(self.storage, self.config).await?
        {
            return Ok(Some(GrantProblem::Demoted));
        }
        // Only an invitation for one ordinary account outlasts its token. Any other would let the token's holder keep rights.
        let terms = &link.terms;
        let is_plain = terms.groups.is_empty() && terms.room.is_none() && terms.extra_uses == 0;
        let is_privileged = named.is_some_and(|account| account.is_privileged(self.config));
        let now = clock::timestamp();
        if let Rights::Token {
            expires_at,
            integrations_until,
            ..
        } = rights
            && ((is_privileged && *expires_at <= now) || (!is_plain && *integrations_until <= now))
        {
            return Ok(Some(GrantProblem::Expired));
        }
        Ok(self.grants.check_link(rights, link, now).err())
    }
}

/// The inviter, if she has created the link with the right of an ordinary user.
fn inviting_user(link: &InvitationRecord) -> Option<Creator> {
    let (inviter, id) = link.inviter.as_deref().zip(link.account)?;
    let is_own = link.creator == Some(Creator::named(inviter));
    is_own.then(|| Creator::account(inviter, id))
}

/// Whether an account may invite without being an administrator. The account from the first link may, as long as its host has no
/// `admins` who could invite instead.
pub(super) async fn may_invite_as_user(
    storage: &dyn Storage,
    config: &Config,
    account: &BareJid,
) -> Result<bool, Error> {
    let account = Account::of(account);
    let host = config.host(&account.host);
    match inviters(config, &account.host) {
        Inviters::Accounts => Ok(true),
        Inviters::Admins if host.is_some_and(|host| host.admins.is_empty()) => {
            Ok(Mark::FirstLink(&account).get(storage).await?.is_some())
        }
        Inviters::Admins | Inviters::Off => Ok(false),
    }
}
