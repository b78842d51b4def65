//! Removes an erased account from a room's archive and history. A retraction alone leaves the nickname, the occupant id and the
//! real address, and skips receipts and markers.
//!
//! The rows stay, because clients continue their archive queries from them.

use eider_storage::{ArchivedRow, Commit, Tombstone};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::{retraction, stanza_id};
use eider_xmpp::stanza::Stanza;

use super::task::Task;
use crate::account::stanza_ids::imported_id;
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
        let (mut commit, mut ids) = (Commit::default(), Vec::new());
        for row in rows {
            let (pos, mut bytes) = (row.pos, blank.as_bytes().clone());
            let said = Stanza::parse_stored(row.bytes.clone()).ok();
            // Clients know an imported message by its old id.
            let old_id = said.and_then(|said| imported_id(&said, address.as_str()));
            if let Some(id) = &old_id {
                let id = stanza_id::fragment(address.as_str(), id);
                bytes = blank.rewrite().append(&id).build().into_bytes();
            }
            ids.push(old_id.unwrap_or_else(|| self.shared.ids.messages.encode(owner, pos.0)));
            commit.tombstones.push(Tombstone { owner, pos, bytes });
        }
        // The address goes last, so that an interrupted run finds the rows again.
        let storage = self.shared.storage.clone();
        storage.archive_commit(commit).await.ok()?;
        let room = self.room()?;
        for id in &ids {
            room.history.remove(&address, id);
        }
        storage
            .erasure_replace_sender(owner, sender.as_str(), address.as_str(), last.pos)
            .await
            .ok()
    }
}
