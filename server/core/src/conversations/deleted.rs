//! Which rows of an archive a user no longer sees, because she has deleted their conversation.

use std::collections::HashMap;

use eider_storage::{AccountId, ArchivedRow, Error, MessageKind, Position, Storage};
use futures_util::future::BoxFuture;

use super::imported;
use super::state::States;
use crate::messages::stanza_ids::StanzaIds;

/// The position up to which a user has deleted each conversation of one archive, by bare JID. The private messages
/// with an occupant of a room have her address there.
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
            let marks = states.deletion_marks(room);
            let all = Vec::from_iter(marks.iter().map(|(_, id)| *id));
            let imported = imported::find(storage, ids, owner, &all).await?;
            let found = marks.into_iter().filter_map(|(chat, id)| {
                let own = ids.decode(owner, id).map(Position);
                Some((chat.to_owned(), own.or_else(|| imported.get(id).copied())?))
            });
            Ok(Deletions(found.collect()))
        })
    }

    /// Repeats the deletion of a chat that a restore has undone, and returns whether it had been. This stores only the mark, which
    /// hides the messages and makes maintenance remove them. It bypasses the account cache, so it belongs before a start.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn mark_again(
        storage: &dyn Storage,
        ids: &StanzaIds,
        account: AccountId,
        chat: &str,
        up_to: Position,
    ) -> Result<bool, Error> {
        let mut states = States::read(storage, account).await?;
        let marked = Deletions::read(&states, storage, ids, account, Some(chat)).await?;
        if marked.up_to(chat) >= Some(up_to) {
            return Ok(false);
        }
        states.flags.entry(chat.to_owned()).or_default().deleted =
            Some(ids.encode(account, up_to.0));
        let [.., flags] = states.lists(eider_base::clock::timestamp());
        // The mark was within the account's limit when she set it.
        let (xml, bytes_max) = (flags.to_xml(), u64::from(u32::MAX));
        storage
            .private_set(account, flags.ns(), flags.name(), &xml, bytes_max)
            .await?;
        Ok(true)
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
        is_of_room || self.covers(row)
    }

    /// Whether a row of the user's own archive belongs to a deleted conversation.
    pub fn covers(&self, row: &ArchivedRow) -> bool {
        if self.0.is_empty() {
            return false;
        }
        let nick = row.peer_resource.as_ref();
        let private = nick.and_then(|nick| self.up_to(&format!("{}/{nick}", row.peer)));
        Some(row.pos) <= self.up_to(&row.peer).max(private)
    }
}
