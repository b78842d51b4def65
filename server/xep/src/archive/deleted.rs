//! Hides the history of the conversations that a user has deleted from her own archive queries.

use eider_core::account::cache::MaybeAccount;
use eider_core::messages::stanza_ids::StanzaIds;
use eider_storage::{AccountId, ArchivedRow, Position};
use eider_xmpp::error::StanzaError;

use super::{ArchiveRequest, Archives};
use crate::storage_error;

/// The conversations that the requester has deleted, in the archive that is being queried.
pub(super) struct Deleted<'a> {
    /// `None` for a user of another server.
    requester: MaybeAccount,
    ids: &'a StanzaIds,
    owner: AccountId,
    /// The address of the archive, if it is a room's.
    room: Option<&'a str>,
}

impl<'a> Deleted<'a> {
    pub async fn read(
        archives: &'a Archives,
        asked: &ArchiveRequest<'a>,
    ) -> Result<Self, StanzaError> {
        let requester = archives.cache.load_local(&asked.session.bare).await;
        Ok(Deleted {
            requester: requester.map_err(|error| storage_error(&error))?,
            ids: &archives.ids,
            owner: asked.owner,
            room: asked.senders.map(|_| asked.archive.as_str()),
        })
    }

    /// The position up to which a room's archive is hidden, or the chat `with` a contact in the account's own.
    pub fn up_to(&self, with: Option<&str>) -> Option<Position> {
        let states = self.requester.as_ref()?.states();
        states.deleted_up_to(self.room.or(with)?, self.owner, self.ids)
    }

    pub fn hides(&self, row: &ArchivedRow) -> bool {
        Some(row.pos) <= self.up_to(Some(&row.peer))
    }
}
