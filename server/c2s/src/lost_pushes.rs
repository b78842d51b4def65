//! Repeats the roster and block list pushes that a failed home has not sent to a session's mirror.
//!
//! The new home compares the session's `KnownVersions` with the stored ones before it opens the slot, so no later change can
//! overtake these pushes. Only a session that is behind costs a query of its own.

use std::collections::HashMap;

use eider_core::presence::roster_push;
use eider_core::roster::Rosters;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::known_versions::KnownVersions;
use eider_core::sessions::mailbox::{Delivery, Gap};
use eider_storage::{AccountId, BlockList, Error, ListVersions, Storage};
use eider_xep::blocking;
use eider_xmpp::element::Element;
use futures_util::future::join_all;

use crate::mirrors::Inherited;

/// The number of sessions whose versions one query reads.
const PAGE_SIZE: usize = 1_024;
/// The most sessions whose changes are read at once.
const READS_MAX: usize = 16;

/// The changes that one session has missed.
#[derive(Default)]
pub struct LostPushes {
    roster: Vec<Element>,
    block_list: Option<BlockList>,
    /// Whether the changes could not be read, so that the client must log in again.
    is_incomplete: bool,
}

/// A session whose home has failed.
struct Orphan<'a> {
    id: &'a str,
    account: AccountId,
    known: KnownVersions,
}

impl LostPushes {
    /// Returns the changes that these sessions have missed, by resumption id.
    ///
    /// # Errors
    /// Fails if the versions cannot be read.
    pub async fn find(
        storage: &dyn Storage,
        rosters: &Rosters,
        sessions: &[Inherited],
    ) -> Result<HashMap<String, LostPushes>, Error> {
        let mut orphans = Vec::new();
        for session in sessions {
            let known = session.saved.known_versions;
            if let Some(account) = session.account
                && session.saved.mirrored.is_some()
                && !known.is_empty()
            {
                let id = session.id.as_str();
                orphans.push(Orphan { id, account, known });
            }
        }

        let mut behind = Vec::new();
        for page in orphans.chunks(PAGE_SIZE) {
            let accounts: Vec<AccountId> = page.iter().map(|orphan| orphan.account).collect();
            let versions = storage.batch_list_versions(&accounts).await?;
            let versions: HashMap<AccountId, ListVersions> = versions.into_iter().collect();
            for orphan in page {
                if let Some(stored) = versions.get(&orphan.account)
                    && (is_behind(orphan.known.roster, stored.roster)
                        || is_behind(orphan.known.block_list, stored.block_list))
                {
                    behind.push((orphan, *stored));
                }
            }
        }

        let mut found = HashMap::new();
        for round in behind.chunks(READS_MAX) {
            let mut reads = Vec::new();
            for (orphan, stored) in round {
                reads.push(LostPushes::read(storage, rosters, orphan, *stored));
            }
            let all = join_all(reads).await;
            for ((orphan, _), lost) in round.iter().zip(all) {
                // One unreadable roster must not hold up the takeover.
                let lost = lost.unwrap_or_else(|| LostPushes {
                    is_incomplete: true,
                    ..LostPushes::default()
                });
                found.insert(orphan.id.to_owned(), lost);
            }
        }
        Ok(found)
    }

    /// `None` if a query fails, or if the roster has forgotten some of its removals.
    async fn read(
        storage: &dyn Storage,
        rosters: &Rosters,
        orphan: &Orphan<'_>,
        stored: ListVersions,
    ) -> Option<LostPushes> {
        let mut lost = LostPushes::default();
        if let Some(known) = orphan.known.roster
            && known < stored.roster
        {
            if known < stored.roster_floor {
                return None;
            }
            let reading = rosters.pushes_after(orphan.account, stored.roster_floor, known);
            lost.roster = reading.await.ok()??;
        }
        if is_behind(orphan.known.block_list, stored.block_list) {
            lost.block_list = Some(storage.blocking_list(orphan.account).await.ok()?);
        }
        Some(lost)
    }

    /// Puts the pushes into the mailbox of the restored session.
    pub fn send(self, session: &SessionHandle) {
        if self.is_incomplete {
            session.mailbox.add_gap(Gap::State);
        }
        for query in self.roster {
            let push = roster_push(session, query);
            let _ = session.mailbox.push(Delivery::push(push));
        }
        if let Some(list) = &self.block_list {
            blocking::push_whole_list(session, list);
        }
    }
}

fn is_behind(known: Option<i64>, stored: i64) -> bool {
    known.is_some_and(|known| known < stored)
}
