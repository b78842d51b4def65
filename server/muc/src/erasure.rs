//! Removes an erased account from a room's archive and history. A retraction alone leaves the nickname, the occupant id and the
//! real address, and skips receipts and markers.
//!
//! The rows stay, because clients continue their archive queries from them.

use eider_base::clock;
use eider_core::messages::stanza_ids::imported_id;
use eider_storage::{ArchiveFilter, ArchivedRow, Commit, Position, Tombstone};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::retraction::{self, Moderated};
use eider_xmpp::payload::stanza_id;
use eider_xmpp::stanza::Stanza;

use crate::moderation::CORRECTED_WITHIN;
use crate::task::Task;

/// The moderator's address in the element `name` of an announcement or a tombstone (XEP-0425 §3.1, §4), and that element's id.
fn moderator_in(message: &Stanza, name: &str) -> Option<(String, String)> {
    let element = message.find(name, ns::RETRACTION)?.element();
    let by = element.child("moderated", ns::MODERATION)?.attr("by")?;
    Some((by.to_owned(), element.attr("id")?.to_owned()))
}

impl Task {
    /// Replaces the first `rows` of `sender` with tombstones from the room itself. Returns `None` unless that is known to be
    /// stored.
    pub(crate) async fn erase_rows(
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
        let (mut commit, mut ids, mut redactions) = (Commit::default(), Vec::new(), Vec::new());
        for row in rows {
            let message = Stanza::parse_stored(row.bytes.clone()).ok();
            let mut replacement = blank.clone();
            // If the erased user moderated a message, that message stays retracted. The room replaces the user as the
            // moderator, and the reason is removed.
            if let Some(message) = &message
                && message.from().is_some_and(|from| from.is_bare())
                && let Some((by, target)) = moderator_in(message, "retract")
            {
                let mark = (by, message.id().unwrap_or_default().into_owned());
                let tombstones = self.moderated_rows(sender, &target, &mark).await?;
                let room = self.room()?;
                let occupant_id = room.occupant_id(&address);
                let moderated = Moderated {
                    by: address.as_str(),
                    occupant_id: &occupant_id,
                    reason: None,
                };
                let (announcement, retracted) = room.moderation(&moderated, &target, row.at);
                let mut redaction = room.redaction_for(&tombstones, &retracted);
                commit.tombstones.append(&mut redaction.tombstones);
                redactions.push(redaction);
                replacement = announcement;
            }
            let (pos, mut bytes) = (row.pos, replacement.as_bytes().clone());
            // Clients know an imported message by its old id.
            let old_id = message.and_then(|message| imported_id(&message, address.as_str()));
            if let Some(id) = &old_id {
                let id = stanza_id::fragment(address.as_str(), id);
                bytes = replacement.rewrite().append(&id).build().into_bytes();
            }
            ids.push(old_id.unwrap_or_else(|| self.shared.ids.messages.encode(owner, pos.0)));
            commit.tombstones.push(Tombstone { owner, pos, bytes });
        }
        // The sender's address is replaced last, so that a retry after an interruption still finds the rows.
        let storage = self.shared.storage.clone();
        storage.archive_commit(commit).await.ok()?;
        let room = self.room()?;
        for redaction in &redactions {
            room.replace_in_history(redaction);
        }
        for id in &ids {
            room.history.remove(&address, id);
        }
        storage
            .erasure_replace_sender(owner, sender.as_str(), address.as_str(), last.pos)
            .await
            .ok()
    }

    /// The tombstones of the message `target` and of its corrections for which [`moderator_in`] returns `mark`. The moderator's
    /// own messages are left out, because they are erased anyway. Returns `None` if a query fails.
    async fn moderated_rows(
        &mut self,
        moderator: &BareJid,
        target: &str,
        mark: &(String, String),
    ) -> Option<Vec<(Position, Stanza)>> {
        let (owner, targets) = (self.room()?.id(), [target.to_owned()]);
        let (ids, storage) = (&self.shared.ids.messages, &*self.shared.storage);
        let found = ids.find(storage, owner, &targets).await.ok()?;
        let Some(position) = found.get(target).copied() else {
            return Some(Vec::new());
        };
        let original = ArchiveFilter {
            ids: Some(vec![position]),
            ..ArchiveFilter::default()
        };
        let mut rows = self.rows(owner, &original, 1).await.ok()?;
        // Retention can have deleted the message, but not yet its corrections.
        let later = ArchiveFilter {
            with: rows.first().map(|row| (row.peer.clone(), None)),
            after: Some(position),
            ..ArchiveFilter::default()
        };
        rows.extend(self.rows(owner, &later, CORRECTED_WITHIN).await.ok()?);
        let mut tombstones = Vec::new();
        for row in rows {
            if row.peer != moderator.as_str()
                && let Ok(message) = Stanza::parse_stored(row.bytes)
                && moderator_in(&message, "retracted").as_ref() == Some(mark)
            {
                tombstones.push((row.pos, message));
            }
        }
        Some(tombstones)
    }
}
