//! Leaves out the quotation of a reply if the quoted message has been deleted.

use std::collections::HashSet;
use std::hash::{BuildHasher as _, RandomState};

use eider_core::messages::selection;
use eider_storage::{AccountId, ArchiveFilter, ArchivedRow};
use eider_xmpp::payload::{quotation, retraction, stanza_id};
use eider_xmpp::stanza::Stanza;

use super::{Error, Export};

/// Limits the memory to about 10 MB. If an archive has more ids of deleted messages, all its quotations are left out.
const IDS_MAX: usize = 500_000;

/// The quotations in one archive and its offline messages.
pub(super) struct Quotations<'a> {
    owner: AccountId,
    jid: &'a str,
    /// The hashes of the deleted messages' ids. They are read at the first quotation.
    deleted: Option<HashSet<u64>>,
    key: RandomState,
}

impl<'a> Quotations<'a> {
    pub(super) fn of(owner: AccountId, jid: &'a str) -> Self {
        Quotations {
            owner,
            jid,
            deleted: None,
            key: RandomState::new(),
        }
    }

    pub(super) async fn remove_if_deleted(
        &mut self,
        export: &Export,
        message: &mut Stanza,
    ) -> Result<(), Error> {
        let Some(id) = quotation::quoted_id(message) else {
            return Ok(());
        };
        if self.deleted.is_none() {
            self.deleted = Some(self.read_deleted(export).await?);
        }
        if let Some(deleted) = &self.deleted
            && (deleted.len() >= IDS_MAX || deleted.contains(&self.key.hash_one(id)))
        {
            *message = quotation::removed(message);
        }
        Ok(())
    }

    /// A reply names a room's message by its stanza-id, and any other by its origin-id or its `id`.
    async fn read_deleted(&self, export: &Export) -> Result<HashSet<u64>, Error> {
        let mut deleted = HashSet::new();
        let visit = |row: ArchivedRow| {
            if retraction::may_be_in(&row.bytes)
                && let Ok(stored) = Stanza::parse_stored(row.bytes)
                && retraction::is_tombstone(&stored)
            {
                let ids = [
                    Some(export.ids.of(self.owner, self.jid, row.pos, &stored)),
                    stanza_id::origin_id(&stored),
                    stored.id().map(String::from),
                ];
                deleted.extend(ids.into_iter().flatten().map(|id| self.key.hash_one(id)));
            }
            deleted.len() < IDS_MAX
        };
        let filter = ArchiveFilter::default();
        selection::scan(&*export.storage, self.owner, &filter, visit).await?;
        Ok(deleted)
    }
}
