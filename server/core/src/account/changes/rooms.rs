//! Destroys and changes rooms for administrators, whether or not a server is running.
//!
//! Each function first sends a `RoomOrder` to the room service, which does nothing if no server is running. It then reads the
//! room from the database, and stores the change itself if it is not there yet.

use eider_config::Config;
use eider_storage::{
    AccountId, Cause, Position, RoomAffiliation, RoomFound, RoomGone, RoomSettings, Timestamp,
};
use eider_xmpp::jid::BareJid;

use super::{AccountChanges, ROOM_HELD_MICROS};
use crate::hooks::room_members;
use crate::presence::{RoomChange, RoomOrder};

impl AccountChanges {
    /// Destroys a room, with or without a running server. `address` is that of a room that replaces it.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn end_room(
        &self,
        config: &Config,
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
            Some(RoomFound::Room(found, ..)) => {
                let events = room_members::destroyed(&*self.storage, config, room).await?;
                let destroyed =
                    self.storage
                        .room_destroy(found.id, Some(&gone), &events, Cause::Consequence);
                destroyed.await.map(drop)
            }
            _ => Ok(()),
        }
    }

    /// Changes a room, with or without a running server. `stored` is the result of applying the change to the stored room.
    /// `complete` adds to those settings what depends on the moment of the change. It gets the settings that they replace, and the
    /// end of the room's archive.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn change_room(
        &self,
        config: &Config,
        room: &BareJid,
        id: AccountId,
        change: RoomChange,
        stored: (RoomSettings, Vec<RoomAffiliation>),
        complete: fn(&RoomSettings, RoomSettings, Position) -> RoomSettings,
    ) -> Result<(), eider_storage::Error> {
        let (mut settings, mut affiliations) = stored;
        let storage = &self.storage;
        let order = RoomOrder::Set(change.clone());
        self.presence.order_room(room, order).await;
        // A running room may have stored the change already. Otherwise store it here, which reports any failure.
        let name = room.localpart().unwrap_or_default();
        let now = eider_base::clock::timestamp();
        let mut is_applied = false;
        let mut removed = Vec::new();
        let mut has_ban = false;
        if let Some(RoomFound::Room(found, known, _)) =
            storage.room_find(room.domain(), name, now).await?
        {
            let last = storage.archive_last_position(id).await?;
            settings = complete(&found.settings, settings, last);
            is_applied = found.settings.config == settings.config;
            for new in &mut affiliations {
                let old = known.iter().find(|one| one.jid == new.jid);
                // New members and subscribers start at the end of the room's archive. Existing ones keep their positions.
                new.set_positions(old, last);
                is_applied &= old.map_or(new.is_none(), |old| *old == *new);
                has_ban |= new.is_banned() && !old.is_some_and(RoomAffiliation::is_banned);
                if old.is_some_and(RoomAffiliation::is_member) && !new.is_member() {
                    removed.push(new.jid.clone());
                }
            }
        }
        if !is_applied {
            let removed: Vec<&str> = removed.iter().map(String::as_str).collect();
            storage.invitation_exclude(id, &removed, has_ban).await?;
            let events = room_members::changed(&**storage, config, room, &affiliations).await?;
            storage
                .room_change(id, Some(&settings), &affiliations, &events)
                .await?;
        }
        self.subscriptions_changed(room, &change).await;
        Ok(())
    }

    /// Applies the subscriptions of a stored change to the accounts' sessions, and waits until that is done.
    pub async fn subscriptions_changed(&self, room: &BareJid, change: &RoomChange) {
        let accounts: Vec<BareJid> = change
            .subscriptions
            .iter()
            .filter_map(|(jid, _)| BareJid::parse(jid).ok())
            .collect();
        if let Some(rooms) = self.presence.room_service() {
            rooms.subscriptions_changed(room, accounts).await;
        }
    }
}
