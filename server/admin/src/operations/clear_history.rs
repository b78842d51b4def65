//! Operations that delete all archived messages of one account or room.

use eider_base::clock;
use eider_core::conversations;
use eider_maintenance::retention::retain;
use eider_storage::{AccountId, ArchiveRetention, Cause, Clearing, RoomFound, Storage};
use serde::{Deserialize, Serialize};

use super::{Context, Declaration, Entry, Needs, Operation, Placement, rooms};
use crate::acting;
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<UserClearHistory>(),
    Entry::of::<RoomClearHistory>(),
];

/// A retention rule that keeps no messages.
const KEEP_NOTHING: ArchiveRetention = ArchiveRetention {
    not_before: None,
    rows_max: Some(0),
};

inputs! {
    /// Deletes an account's archived messages, except undelivered ones. If it is interrupted, run it again.
    pub struct UserClearHistory {
        /// The account's bare JID.
        pub account: String,
    }

    /// Deletes a room's archived messages. If it is interrupted, run it again.
    pub struct RoomClearHistory {
        /// The room's address.
        pub room: String,
    }
}

/// The result of clearing a history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct HistoryCleared {
    /// The number of deleted messages.
    pub messages: u64,
}

/// Returns the number of deleted messages. The record for a restore comes last, so that it covers a backup from meanwhile too.
async fn clear_account(storage: &dyn Storage, owner: AccountId) -> Result<u64, Failure> {
    let messages = retain(storage, owner, KEEP_NOTHING, Cause::Request).await?;
    let delivered = storage.archive_watermark(owner).await?.into_ranges();
    for ranges in delivered.chunks(Clearing::RANGES_MAX) {
        storage
            .revocation_of_clearing(owner, Clearing::History(ranges))
            .await?;
    }
    Ok(messages)
}

/// Like [`clear_account`]. A room has no undelivered messages.
async fn clear_room(storage: &dyn Storage, owner: AccountId) -> Result<u64, Failure> {
    let messages = retain(storage, owner, KEEP_NOTHING, Cause::Request).await?;
    storage
        .revocation_of_clearing(owner, Clearing::History(&[]))
        .await?;
    Ok(messages)
}

impl Operation for UserClearHistory {
    type Output = HistoryCleared;
    const DECLARATION: Declaration = Declaration::changes("accounts", "user-clear-history")
        .freeing_space()
        .on(Placement::Home)
        .needs(Needs::Database)
        .title("Clear history")
        .success("The history was cleared.")
        .warning("All archived messages are deleted from the server, except those that the user has not received yet. Copies on devices remain. This cannot be undone.");
    concerns!(account);
    audit!(account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = context.account(&self.account)?;
        let owner = context.account_id(&account).await?;
        let messages = clear_account(context.storage(), owner).await?;
        // Clear the cached conversation list too, because it shows whom the account has talked to.
        context.storage().conversation_cache_put(owner, &[]).await?;
        if let Ok(live) = context.live() {
            let address = acting::address(&account.jid())?.bare();
            conversations::report_cleared_archive(&live.accounts.sessions, &address);
        }
        Ok(HistoryCleared { messages })
    }
}

impl Operation for RoomClearHistory {
    type Output = HistoryCleared;
    const DECLARATION: Declaration = Declaration::changes("rooms", "room-clear-history")
        .freeing_space()
        .on(Placement::Home)
        .needs(Needs::Database)
        .title("Clear history")
        .success("The history was cleared.")
        .warning("All archived messages are deleted from the server. Copies on devices remain. This cannot be undone.");
    concerns!(room);
    audit!(room);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let room = rooms::named(&self.room, &context.config)?;
        let (storage, name) = (context.storage(), room.localpart().unwrap_or_default());
        let found = storage
            .room_find(room.domain(), name, clock::timestamp())
            .await?;
        let Some(RoomFound::Room(record, affiliations, _)) = found else {
            let failure = Failure::new(FailureKind::NotFound, format!("there is no room {room}"));
            return Err(failure.hint("eider room list"));
        };
        let messages = clear_room(storage, record.id).await?;
        if let Ok(live) = context.live() {
            live.rooms.history_cleared(&room).await;
        }
        rooms::report_entries(context, &room, &affiliations);
        Ok(HistoryCleared { messages })
    }
}
