//! Which rows of an archive a user no longer sees, because she has deleted their conversation.

use std::collections::HashMap;

use eider_storage::{AccountId, ArchivedRow, Error, MessageKind, Position, Storage};
use futures_util::future::BoxFuture;

use super::state::States;
use crate::messages::stanza_ids::StanzaIds;

/// The position up to which a user has deleted each conversation of one archive, by bare JID.
#[derive(Debug, Default)]
pub struct Deletions(HashMap<String, Position>);

impl Deletions {
    /// Finds a user's marks in the archive of `owner`, which is her own or that of `room`. Only a mark that was imported from
    /// another server needs a query.
    pub fn read<'a>(
        states: &'a States,
        storage: &'a dyn Storage,
        ids: &'a StanzaIds,
        owner: AccountId,
        room: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Deletions, Error>> {
        Box::pin(async move {
            let (mut found, mut imported) = (HashMap::new(), Vec::new());
            for (chat, id) in states.deletion_marks(room) {
                match ids.decode(owner, id) {
                    Some(position) => _ = found.insert(chat.to_owned(), Position(position)),
                    None if ids.issuer(id).is_none() => imported.push((chat, id)),
                    None => {}
                }
            }

            let old_ids = Vec::from_iter(imported.iter().map(|(_, id)| String::from(*id)));
            let positions = ids.find(storage, owner, &old_ids).await?;
            for (chat, id) in imported {
                // A message that was imported late follows this server's own, which the user has not deleted.
                if let Some(position) = positions.get(id).filter(|at| at.is_imported()) {
                    found.insert(chat.to_owned(), *position);
                }
            }
            Ok(Deletions(found))
        })
    }

    pub fn up_to(&self, chat: &str) -> Option<Position> {
        self.0.get(chat).copied()
    }

    /// Each deleted conversation, with the position up to which it is deleted.
    pub fn into_chats(self) -> HashMap<String, Position> {
        self.0
    }

    /// Whether a row of the user's own archive is hidden from her. That includes the messages of remote rooms, which are there
    /// only because her host archives everything. She reads them in the room, which also applies their retractions.
    pub fn hides(&self, row: &ArchivedRow) -> bool {
        let is_of_room = row.kind == MessageKind::Groupchat && !row.pos.is_imported();
        is_of_room || Some(row.pos) <= self.up_to(&row.peer)
    }
}
