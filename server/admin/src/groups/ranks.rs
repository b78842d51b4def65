//! The ranks that imported groups gave their members in rooms. On the old server a group could be a room's owner or admin.

use eider_core::account::succession::owners;
use eider_core::presence::RoomChange;
use eider_xmpp::jid::BareJid;

use super::SharedGroups;
use super::rooms::{Grant, IMPORTED};
use crate::operations::rooms;
use crate::protocol::Failure;

impl SharedGroups {
    /// Demotes the account to the highest rank that has not ended. An affiliation that was changed in the room is left alone.
    /// Returns false if the account stays as the room's last owner. Its next update then tries again.
    pub(super) async fn end_ranks(
        &self,
        account: &BareJid,
        grant: &mut Grant,
    ) -> Result<bool, Failure> {
        let ended = grant
            .ranks
            .iter()
            .take_while(|rank| rank.groups.is_empty())
            .count();
        if ended == 0 || grant.room_id == IMPORTED {
            return Ok(true);
        }

        let room = crate::acting::address(&grant.room)?.bare();
        for rank in &grant.ranks[..ended] {
            let current = self.affiliation(account, grant.room_id).await?;
            if current.as_deref() == Some(rank.affiliation.name())
                && !self.demote(account, &room, rank.below.name()).await?
            {
                return Ok(false);
            }
        }
        grant.ranks.drain(..ended);
        Ok(true)
    }

    /// Returns false for the last owner. Nobody replaces her, because the right to change groups must not give anybody a room:
    /// a room that owns itself accepts any group (`rooms::open`), and an admin may have her rank from a group too.
    async fn demote(
        &self,
        account: &BareJid,
        room: &BareJid,
        affiliation: &str,
    ) -> Result<bool, Failure> {
        let (storage, config) = (&*self.storage, self.config.borrow().clone());
        let change = RoomChange {
            affiliations: vec![(account.to_string(), affiliation.to_owned())],
            ..RoomChange::default()
        };
        // The owners are read only after a refusal, because the others may be leaving at the same time.
        let outcome = rooms::set(storage, &config, &self.changes, room, change).await;
        if outcome.is_err() && owners(storage, room).await? == Some(vec![account.to_string()]) {
            return Ok(false);
        }
        outcome.map(|()| true)
    }
}
