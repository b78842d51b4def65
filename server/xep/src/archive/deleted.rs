//! Hides the history of the conversations that a user has deleted from her own archive queries.

use eider_core::conversations::Deletions;
use eider_storage::{ArchivedRow, Position};
use eider_xmpp::error::StanzaError;

use super::{ArchiveRequest, Archives};
use crate::storage_error;

/// The conversations that the requester has deleted, in the archive that is being queried.
pub(super) struct Deleted<'a> {
    deletions: Deletions,
    /// The address of the archive, if it is a room's.
    room: Option<&'a str>,
}

impl<'a> Deleted<'a> {
    pub async fn read(
        archives: &Archives,
        asked: &ArchiveRequest<'a>,
    ) -> Result<Self, StanzaError> {
        let room = asked.senders.map(|_| asked.archive.as_str());
        let requester = archives.cache.load_local(&asked.session.bare).await;
        // A user of another server has no marks here.
        let Some(requester) = requester.map_err(|error| storage_error(&error))? else {
            return Ok(Deleted {
                deletions: Deletions::default(),
                room,
            });
        };

        let (storage, ids) = (&*archives.storage, &*archives.ids);
        let deletions = Deletions::read(requester.states(), storage, ids, asked.owner, room).await;
        Ok(Deleted {
            deletions: deletions.map_err(|error| storage_error(&error))?,
            room,
        })
    }

    /// The position up to which a room's archive is hidden, or the chat `with` a contact in the account's own.
    pub fn up_to(&self, with: Option<&str>) -> Option<Position> {
        self.deletions.up_to(self.room.or(with)?)
    }

    pub fn hides(&self, row: &ArchivedRow) -> bool {
        match self.room {
            Some(room) => Some(row.pos) <= self.deletions.up_to(room),
            None => self.deletions.hides(row),
        }
    }
}
