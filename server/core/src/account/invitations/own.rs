//! The links that users create, list and revoke themselves, within `invitations.per_account`.

use std::net::IpAddr;
use std::time::Duration;

use eider_base::clock;
use eider_config::{Config, Inviters};
use eider_storage::{AccountId, Creator, InvitationLimit, InvitationRecord, InvitationTerms};
use eider_xmpp::jid::BareJid;

use super::{Error, Invitation, Invitations, Kind, NewInvitation, inviters};
use crate::account::changes::{self, Account};

/// The most people whom one link admits, even an administrator's.
const USES_MAX: u32 = 2_000;
const LISTED_MAX: u32 = 100;

/// A user's choices for a new link, as she has entered them in a form.
#[derive(Clone, Copy, Default)]
pub struct LinkRequest<'a> {
    /// The address of a room that the link also invites into.
    pub room: Option<&'a str>,
    /// How many people the link admits. Empty means one.
    pub uses: &'a str,
    /// Empty means `invitations.valid_hours`, which is also the maximum.
    pub valid_hours: &'a str,
}

/// The most that a user can choose for her next link.
#[derive(Clone, Copy)]
pub struct Allowance {
    /// It is 0 if she has reached her limit.
    pub uses: u32,
    pub valid_hours: u32,
}

/// A number from 1 to `max`, or `default` if nothing was entered.
fn entered_number(text: &str, default: u32, max: u32) -> Option<u32> {
    match text.trim() {
        "" => Some(default),
        text => text
            .parse()
            .ok()
            .filter(|number| (1..=max).contains(number)),
    }
}

fn limit_of(config: &Config, is_admin: bool) -> InvitationLimit {
    if is_admin {
        return InvitationLimit::NONE;
    }
    let period = u64::from(config.invitations.valid_hours) * 3_600;
    InvitationLimit {
        places: config.invitations.per_account,
        used_since: clock::timestamp().minus_seconds(period),
    }
}

impl Invitations {
    /// Creates a contact invitation for an authenticated user. All its uses count against her limit at once, so that no invitee
    /// is refused later.
    ///
    /// # Errors
    /// If the user may not invite or would exceed the limit, if a choice is invalid, or if the database fails.
    pub async fn invite(
        &self,
        inviter: &BareJid,
        address: Option<IpAddr>,
        request: LinkRequest<'_>,
    ) -> Result<Invitation, Error> {
        if !self.may_invite(inviter, address).await {
            return Err(Error::NotAllowed);
        }

        let config = self.config();
        let hours_max = config.invitations.valid_hours;
        let hours = entered_number(request.valid_hours, hours_max, hours_max);
        let hours = hours.ok_or(Error::BadValidity(hours_max))?;
        let uses = entered_number(request.uses, 1, USES_MAX).ok_or(Error::BadUses(USES_MAX))?;
        let mut terms = InvitationTerms {
            extra_uses: uses - 1,
            ..InvitationTerms::default()
        };
        if let Some(room) = request.room {
            terms.room = Some(self.check_room(inviter, room).await?);
        }

        let new = |creator| NewInvitation {
            creator,
            kind: Kind::Contact,
            host: inviter.domain(),
            name: None,
            inviter: Some(inviter),
            valid_for: Some(Duration::from_hours(hours.into())),
        };

        // An administrator's link counts as an ordinary user's if it can, so that it outlasts her role.
        let is_admin = self.may_manage(inviter.domain(), inviter, address);
        if !is_admin || inviters(&config, inviter.domain()) == Inviters::Accounts {
            let (as_user, limit) = (Creator::named(inviter.as_str()), limit_of(&config, false));
            match self.store(new(as_user), terms.clone(), limit).await {
                Err(Error::TooMany(_)) if is_admin => {}
                outcome => return outcome,
            }
        }
        let id = changes::id(&*self.storage, &Account::of(inviter)).await?;
        let as_admin = Creator::account(inviter.as_str(), id);
        self.store(new(as_admin), terms, InvitationLimit::NONE)
            .await
    }

    /// The limits for the next link of a user who may invite.
    ///
    /// # Errors
    /// If the account is gone, or the database fails.
    pub async fn allowance(
        &self,
        inviter: &BareJid,
        address: Option<IpAddr>,
    ) -> Result<Allowance, Error> {
        let config = self.config();
        let limit = limit_of(&config, self.may_manage(inviter.domain(), inviter, address));
        let id = changes::id(&*self.storage, &Account::of(inviter)).await?;
        let places = self
            .storage
            .invitation_places_left(id, limit, clock::timestamp())
            .await?;

        Ok(Allowance {
            uses: places.min(USES_MAX),
            valid_hours: config.invitations.valid_hours,
        })
    }

    /// The newest links that a user has created, and that can still be used.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn own_links(&self, inviter: AccountId) -> Result<Vec<InvitationRecord>, Error> {
        let links = self
            .storage
            .invitation_list_own(inviter, clock::timestamp(), LISTED_MAX);
        Ok(links.await?)
    }

    /// Revokes one of [`Invitations::own_links`], which gives its unused places back. Any other id has no effect.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn revoke_own(&self, inviter: AccountId, id: &str) -> Result<(), Error> {
        let links = self.own_links(inviter).await?;
        let is_own = links.iter().any(|link| link.id == id);
        if is_own && self.storage.invitation_revoke(id, None).await? {
            tracing::info!(id, "invitation revoked by its inviter");
        }
        Ok(())
    }
}
