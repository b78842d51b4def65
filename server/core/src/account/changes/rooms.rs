//! Destroys and changes rooms for administrators, whether or not a server is running.

use eider_storage::{AccountId, RoomAffiliation, RoomFound, RoomGone, RoomSettings, Timestamp};
use eider_xmpp::jid::BareJid;

use super::{AccountChanges, ROOM_HELD_MICROS};
use crate::presence::{RoomChange, RoomOrder};

impl AccountChanges {
    /// Destroys a room, with or without a running server.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn end_room(
        &self,
        room: &BareJid,
        address: Option<String>,
        reason: Option<String>,
    ) -> Result<(), eider_storage::Error> {
        let now = eider_base::clock::timestamp();
        let gone = RoomGone {
            until: Timestamp(now.0.saturating_add(ROOM_HELD_MICROS)),
            address,
            reason,
            owner: None,
        };
        let order = RoomOrder::End(gone.clone());
        self.presence.order_room(room, order).await;
        // The room still exists if no server is running, or if the running room failed to store the change. Destroy it in the
        // database, so that any error reaches the caller.
        let name = room.localpart().unwrap_or_default();
        match self.storage.room_find(room.domain(), name, now).await? {
            Some(RoomFound::Room(found, ..)) => self
                .storage
                .room_destroy(found.id, Some(&gone))
                .await
                .map(drop),
            _ => Ok(()),
        }
    }

    /// Changes a room, with or without a running server. `stored` is the result of applying the change to the stored room.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn change_room(
        &self,
        room: &BareJid,
        id: AccountId,
        change: RoomChange,
        stored: (RoomSettings, Vec<RoomAffiliation>),
    ) -> Result<(), eider_storage::Error> {
        let (settings, affiliations) = stored;
        self.presence.order_room(room, RoomOrder::Set(change)).await;
        // A running room may have stored the change already. Otherwise store it here, which reports any failure.
        let name = room.localpart().unwrap_or_default();
        let now = eider_base::clock::timestamp();
        let found = self.storage.room_find(room.domain(), name, now).await?;
        let is_applied = |known: &[RoomAffiliation], new: &RoomAffiliation| {
            let is_unlisted = known.iter().all(|one| one.jid != new.jid);
            known.contains(new) || (new.affiliation == "none" && is_unlisted)
        };
        if let Some(RoomFound::Room(found, known, _)) = found
            && found.settings.config == settings.config
            && affiliations.iter().all(|new| is_applied(&known, new))
        {
            return Ok(());
        }
        let storage = &self.storage;
        storage
            .room_change(id, Some(&settings), &affiliations)
            .await
    }
}
