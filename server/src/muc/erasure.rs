//! Removes an erased account from a room's archive and history. A retraction alone leaves the nickname, the occupant id and the
//! real address, and skips receipts and markers.
//!
//! The rows stay, because clients continue their archive queries from them.

use eider_storage::{ArchivedRow, Commit, Tombstone};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::retraction;
use eider_xmpp::stanza::Stanza;

use super::task::Task;
use crate::clock;

impl Task {
    /// Replaces the first `rows` of `sender` with tombstones from the room itself. Returns `None` unless that is known to be stored.
    pub(super) async fn erase_rows(
        &mut self,
        sender: &BareJid,
        rows: &[ArchivedRow],
    ) -> Option<()> {
        let Some(last) = rows.last() else {
            return Some(());
        };
        let (owner, address) = (self.room()?.id(), self.jid.clone());
        let retracted = retraction::retracted(None, clock::timestamp().0, None);
        let blank = Element::new("message", ns::CLIENT)
            .with_attr("from", address.as_str())
            .with_attr("type", "groupchat")
            .with_child(retracted);
        let blank = Stanza::from_element(&blank);
        let mut commit = Commit::default();
        for row in rows {
            let (pos, bytes) = (row.pos, blank.as_bytes().clone());
            commit.tombstones.push(Tombstone { owner, pos, bytes });
        }
        // The address goes last, so that an interrupted run finds the rows again.
        let storage = self.shared.storage.clone();
        storage.archive_commit(commit).await.ok()?;
        let room = self.room()?;
        for row in rows {
            let id = room.ids.messages.encode(owner, row.pos.0);
            room.history.remove(&address, &id);
        }
        storage
            .erasure_replace_sender(owner, sender.as_str(), address.as_str(), last.pos)
            .await
            .ok()
    }
}
