//! Finds the private rooms that an account shares with somebody.

use eider_config::Config;
use eider_storage::{Error, MembershipFilter};
use futures_util::future::BoxFuture;

use super::{Bookmarked, Conversations, ROOMS_MAX};
use crate::account::cache::CachedAccount;
use crate::added_by::AddedBy;

/// A local room for members only, which the account has not left.
pub(crate) struct SharedRoom {
    pub jid: String,
    /// Whether the account has bookmarked the room, or an operator has added it. A subscription does not count if another user
    /// has added the account, because that user can also have subscribed it.
    pub is_accepted: bool,
    pub is_added_by_user: bool,
    pub shows_jids: bool,
}

impl Conversations {
    /// Whether the bare JID `other` takes part in a private room that the account has accepted. An anonymous room does not count,
    /// because the answer would reveal who is in it.
    pub fn is_fellow_member<'a>(
        &'a self,
        config: &'a Config,
        account: &'a CachedAccount,
        other: &'a str,
    ) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(async move {
            let rooms = self.private_rooms_with(config, account, other).await?;
            Ok(rooms.iter().any(|room| room.is_accepted && room.shows_jids))
        })
    }

    /// The private rooms in which both the account and the bare JID `other` take part.
    pub(crate) async fn private_rooms_with(
        &self,
        config: &Config,
        account: &CachedAccount,
        other: &str,
    ) -> Result<Vec<SharedRoom>, Error> {
        let (storage, all) = (&*self.storage, MembershipFilter::All);
        let mut theirs = storage.room_memberships(other, all, "", ROOMS_MAX).await?;
        // A channel for everybody on a host does not make its members acquaintances.
        theirs.retain(|one| !one.room.settings.includes_everybody());
        let theirs = Vec::from_iter(theirs.into_iter().map(|one| one.jid));
        if theirs.is_empty() {
            return Ok(Vec::new());
        }

        let shared = storage
            .conversation_memberships_in(account.bare().as_str(), &theirs)
            .await?;
        let bookmarks = Bookmarked::read_some(storage, account.bare(), &theirs).await?;
        let states = account.states();
        let rooms = self
            .rooms(config, account, states, &bookmarks, &shared)
            .await?;

        let mut found = Vec::new();
        for room in rooms {
            let bookmark = bookmarks.get(room.jid.as_str());
            if !room.is_members_only
                || (!room.is_subscribed && states.has_left(&room.jid, bookmark))
            {
                continue;
            }
            let is_assigned = match room.group.added_by {
                Some(origin) => origin == AddedBy::Operator,
                None => room.is_subscribed,
            };
            found.push(SharedRoom {
                is_accepted: bookmark.is_some() || is_assigned,
                is_added_by_user: room.group.added_by == Some(AddedBy::User),
                shows_jids: room.group.senders_after.is_some(),
                jid: room.jid,
            });
        }
        Ok(found)
    }
}
