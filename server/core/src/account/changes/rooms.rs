//! Destroys and changes rooms for administrators, whether or not a server is running.
//!
//! `end_room` and `change_room` first send a `RoomOrder` to the room service, which does nothing if no server is running. They
//! then read the room from the database, and store the change themselves if it is not there yet.

use std::collections::HashMap;

use eider_config::Config;
use eider_storage::{
    AccountId, Cause, DisabledBy, KnownLinks, Position, RoomAffiliation, RoomGone, RoomSettings,
    Storage, Timestamp,
};
use eider_xmpp::jid::BareJid;

use super::{Account, AccountChanges, Mark, ROOM_HELD_MICROS};
use crate::hooks::room_members;
use crate::presence::{RoomChange, RoomOrder};

/// The result of applying a change to a stored room.
#[derive(Clone)]
pub struct ChangedRoom {
    pub id: AccountId,
    pub settings: RoomSettings,
    /// The rows that the change writes.
    pub rows: Vec<RoomAffiliation>,
    /// Adds to `settings` what depends on the moment of the change. It gets the settings that they replace, and the end of the
    /// room's archive.
    pub complete: fn(&RoomSettings, RoomSettings, Position) -> RoomSettings,
}

/// Keeps the members whom `rows` remove or ban from returning by an earlier invitation link: those links then admit nobody to
/// the room. A `requester` who leaves by herself may return. `before` returns a JID's current row.
///
/// This must precede the change, so that a crash cannot leave such a link usable.
///
/// # Errors
/// If the database fails.
pub async fn exclude_from_links(
    storage: &dyn Storage,
    room: AccountId,
    rows: &[RoomAffiliation],
    before: impl Fn(&str) -> Option<RoomAffiliation>,
    requester: Option<&str>,
) -> Result<(), eider_storage::Error> {
    let mut removed = Vec::new();
    let mut has_ban = false;
    for new in rows.iter().filter(|new| !new.is_member()) {
        let old = before(&new.jid).unwrap_or_default();
        has_ban |= new.is_banned() && !old.is_banned();
        if old.is_member() && requester != Some(new.jid.as_str()) {
            removed.push(new.jid.as_str());
        }
    }
    if removed.is_empty() && !has_ban {
        return Ok(());
    }

    let jids = Vec::from_iter(removed.iter().map(|jid| (*jid).to_owned()));
    storage
        .invitation_pause_for_room(room, &jids, has_ban)
        .await?;
    storage.invitation_exclude(room, &removed).await
}

/// Closes the links that the owner of an account may have, before the account is disabled for good or removed.
///
/// The owner of a disabled account was not given the links that were created since. The earlier ones may still be open if its
/// source has disabled it, because a suspension closes none.
///
/// # Errors
/// If the database fails.
pub async fn exclude_account_from_links(
    storage: &dyn Storage,
    account: &Account,
) -> Result<(), eider_storage::Error> {
    let found = storage.account_show(&account.host, &account.localpart);
    let Some(found) = found.await? else {
        return Ok(());
    };

    let links = match found.status.disabled_by {
        Some(DisabledBy::Administrator | DisabledBy::Approval) => return Ok(()),
        Some(DisabledBy::Source) => {
            let since = Mark::Disabled(account).get(storage).await?;
            since.map_or(KnownLinks::All, KnownLinks::UpTo)
        }
        None => KnownLinks::All,
    };
    storage.invitation_exclude_account(found.id, links).await
}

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
        match self.storage.room_record(room.domain(), name).await? {
            Some(found) => {
                super::keep_room_claim(&*self.storage, config, room.as_str()).await?;
                let events = room_members::destroyed(&*self.storage, config, room).await?;
                let destroyed =
                    self.storage
                        .room_destroy(found.id, Some(&gone), &events, Cause::Consequence);
                destroyed.await.map(drop)
            }
            None => Ok(()),
        }
    }

    /// Changes a room, with or without a running server. If the room does not then have the `expected` result, no server is
    /// running, or the room has refused the change or failed to store it. Only then is `planned` awaited and stored, so that any
    /// failure reaches the caller.
    ///
    /// # Errors
    /// If `planned` or the database fails.
    pub async fn change_room<E: From<eider_storage::Error>>(
        &self,
        config: &Config,
        room: &BareJid,
        change: &RoomChange,
        mut expected: ChangedRoom,
        planned: impl Future<Output = Result<ChangedRoom, E>>,
    ) -> Result<(), E> {
        let order = RoomOrder::Set(change.clone());
        self.presence.order_room(room, order).await;
        if self.compare(&mut expected).await?.is_some() {
            let planned = planned.await?;
            self.store_room_change(config, room, planned).await?;
        }
        self.subscriptions_changed(room, change).await;
        Ok(())
    }

    /// Has the running room make these accounts members, unless they have an affiliation or a ban by then. An order reports no
    /// failure, so the caller must read the result. In a cluster, this needs `FeatureLevel::V0_7`.
    pub async fn include_in_room(&self, room: &BareJid, accounts: Vec<String>) {
        let order = RoomOrder::Include(accounts);
        self.presence.order_room(room, order).await;
    }

    /// Has the running room make those of `joined` members who have no affiliation, and remove those of `left` who are members
    /// or admins. As for [`AccountChanges::include_in_room`], the caller must check the cluster's level and read the result.
    pub async fn regroup_room(&self, room: &BareJid, joined: Vec<String>, left: Vec<String>) {
        let order = RoomOrder::Regroup { joined, left };
        self.presence.order_room(room, order).await;
    }

    /// Stores a change that no running room has applied.
    async fn store_room_change(
        &self,
        config: &Config,
        room: &BareJid,
        mut changed: ChangedRoom,
    ) -> Result<(), eider_storage::Error> {
        let storage = &*self.storage;
        if let Some(stored) = self.compare(&mut changed).await? {
            let ChangedRoom {
                id, settings, rows, ..
            } = changed;
            if rows.iter().any(RoomAffiliation::is_banned) {
                super::keep_room_claim(storage, config, room.as_str()).await?;
            }
            exclude_from_links(storage, id, &rows, |jid| stored.get(jid).cloned(), None).await?;
            let events = room_members::changed(storage, config, room, &rows).await?;
            storage
                .room_change(id, Some(&settings), &rows, &events)
                .await?;
        }
        Ok(())
    }

    /// Completes `changed` from the stored room. Returns `None` if it is stored already, and otherwise the rows that it replaces.
    async fn compare(
        &self,
        changed: &mut ChangedRoom,
    ) -> Result<Option<HashMap<String, RoomAffiliation>>, eider_storage::Error> {
        let Some(found) = self.storage.room_get(changed.id).await? else {
            return Ok(Some(HashMap::new()));
        };
        let jids = Vec::from_iter(changed.rows.iter().map(|row| row.jid.clone()));
        let stored = self.storage.room_rows_of(changed.id, &jids).await?;
        let stored: HashMap<_, _> = stored
            .into_iter()
            .map(|row| (row.jid.clone(), row))
            .collect();
        let last = self.storage.archive_last_position(changed.id).await?;

        changed.settings = (changed.complete)(&found.settings, changed.settings.clone(), last);
        let mut is_stored = found.settings.config == changed.settings.config;
        for new in &mut changed.rows {
            let old = stored.get(&new.jid);
            // New members and subscribers start at the end of the room's archive. Existing ones keep their positions.
            new.set_positions(old, last);
            is_stored &= old.map_or(new.is_none(), |old| *old == *new);
        }
        Ok((!is_stored).then_some(stored))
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
