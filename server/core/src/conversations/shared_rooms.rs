//! Finds the private rooms that an account shares with somebody.

use std::collections::HashSet;

use eider_config::Config;
use eider_storage::{AccountId, Error, MembershipFilter};

use super::{Bookmarked, Conversations, ROOMS_MAX};
use crate::account::cache::CachedAccount;
use crate::added_by::AddedBy;

/// A local room for members only, which the account has not left.
pub(crate) struct SharedRoom {
    pub jid: String,
    /// False if another user has added the account, and it has not bookmarked the room. That user can also have subscribed it.
    pub is_accepted: bool,
}

impl Conversations {
    /// The private rooms in which both the account and the bare JID `other` take part.
    pub(crate) async fn private_rooms_with(
        &self,
        config: &Config,
        account: &CachedAccount,
        other: &str,
    ) -> Result<Vec<SharedRoom>, Error> {
        let (storage, all) = (&*self.storage, MembershipFilter::All);
        let theirs = storage.room_memberships(other, all, "", ROOMS_MAX).await?;
        let theirs: HashSet<AccountId> = theirs.iter().map(|one| one.room.id).collect();
        if theirs.is_empty() {
            return Ok(Vec::new());
        }

        let mut shared = storage
            .room_memberships(account.bare().as_str(), all, "", ROOMS_MAX)
            .await?;
        shared.retain(|one| theirs.contains(&one.room.id));
        let bookmarks = Bookmarked::read_all(storage, account.bare()).await?;
        let states = account.states();
        let rooms = self
            .rooms(config, account, states, &bookmarks, shared)
            .await?;

        let mut found = Vec::new();
        for room in rooms {
            let bookmark = bookmarks.get(room.jid.as_str());
            if !room.is_members_only
                || (!room.is_subscribed && states.has_left(&room.jid, bookmark))
            {
                continue;
            }
            let is_answered = bookmark.is_some();
            found.push(SharedRoom {
                is_accepted: is_answered || room.group.added_by != Some(AddedBy::User),
                jid: room.jid,
            });
        }
        Ok(found)
    }
}
