//! Makes the bookmarks of destroyed rooms stop joining, so that they lead nobody into a stranger's room at the same address.
//!
//! Visitors and removed members have such bookmarks too, so the keeper searches all bookmarks, and makes their accounts due. It
//! forgets a room once a search finds none that joins. The bookmarks stay, so that apps can say which room is gone.

use std::collections::BTreeSet;

use eider_base::clock;
use eider_core::account::changes::ROOM_HELD_MICROS;
use eider_core::peers::FeatureLevel;
use eider_storage::{AccountId, Error};
use eider_xep::bookmarks::still_joining;
use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::BareJid;
use tokio::time::{Instant, sleep};

use super::{POLL_INTERVAL, SharedGroups};
use crate::protocol::{Failure, FailureKind};

/// On a large server, the pause after a search is this many times as long as the search.
const PAUSE_FACTOR: u32 = 10;

fn failure(error: &StanzaError) -> Failure {
    Failure::new(FailureKind::Failed, error.to_string())
}

impl SharedGroups {
    /// Runs until it is dropped. A failure is left to the next search.
    pub(super) async fn follow_destroyed_rooms(&self) {
        loop {
            let started = Instant::now();
            // An older member would leave the bookmarks of its accounts unchanged.
            if self.changes.sessions.peers.all_support(FeatureLevel::V0_7)
                && let Err(error) = self.search_old_bookmarks().await
            {
                tracing::debug!(%error, "cannot search for the bookmarks of destroyed rooms");
            }
            sleep(POLL_INTERVAL.max(started.elapsed() * PAUSE_FACTOR)).await;
        }
    }

    async fn search_old_bookmarks(&self) -> Result<(), Error> {
        let rooms = self.storage.destroyed_rooms().await?;
        if rooms.is_empty() {
            return Ok(());
        }

        let mut unfinished = BTreeSet::new();
        let mut after = 0;
        while let Some((bookmarks, last)) = self.storage.old_bookmarks(after).await? {
            after = last;
            let mut accounts = BTreeSet::new();
            for bookmark in bookmarks {
                if still_joining(&bookmark).is_some()
                    && BareJid::parse(&bookmark.owner).is_ok_and(|owner| self.has_pep(&owner))
                {
                    accounts.insert(bookmark.account);
                    unfinished.insert(bookmark.room);
                }
            }
            if !accounts.is_empty() {
                self.storage
                    .group_mark_due(&Vec::from_iter(accounts))
                    .await?;
                self.changes.groups().some_due.notify_one();
            }
        }

        // A bookmark that can never be written must not cause searches for ever.
        let now = clock::timestamp();
        for (room, until) in rooms {
            if !unfinished.contains(&room) || until.0 + ROOM_HELD_MICROS < now.0 {
                self.storage.destroyed_room_forget(&room, until).await?;
            }
        }
        Ok(())
    }

    /// Updates an account's bookmarks of destroyed rooms. This must precede its grants, which can be for a new room at the same
    /// address.
    pub(super) async fn mark_gone(&self, account: &BareJid, id: AccountId) -> Result<(), Failure> {
        if !self.has_pep(account) {
            return Ok(());
        }
        match self.bookmarks.mark_gone(account, id).await {
            Ok(true) => self.edit_bookmarks(account, id, &mut |_| {}).await,
            Ok(false) => Ok(()),
            Err(error) if error.limit.is_some() => {
                tracing::warn!(%account, limit = error.limit, "cannot change the bookmark of a destroyed room, because of a limit");
                Ok(())
            }
            Err(error) => Err(failure(&error)),
        }
    }

    /// Makes the bookmark of a destroyed room join the group's new room at its address.
    pub(super) async fn unmark_gone(
        &self,
        account: &BareJid,
        id: AccountId,
        room: &str,
    ) -> Result<(), Failure> {
        let unmarked = self.bookmarks.unmark_gone(account, id, room).await;
        if unmarked.map_err(|error| failure(&error))? {
            self.edit_bookmarks(account, id, &mut |_| {}).await?;
        }
        Ok(())
    }
}
