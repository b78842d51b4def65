//! XEP-0227 §4.5 and §4.11: offline messages and archives, with the stanza-ids that clients know.

use eider_core::conversations::{Deletions, States};
use eider_core::messages::stanza_ids::{imported_id, imported_time};
use eider_muc::importing::ImportedOccupantIds;
use eider_muc::{RoomConfig, is_withdrawn_mention};
use eider_storage::{
    AccountId, ArchiveFilter, ArchivedRow, Direction, LoginRecord, PageRequest, Position,
    RoomRecord, Storage,
};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::delay::{self, Delay};
use eider_xmpp::payload::{forwarding, stanza_id};
use eider_xmpp::stanza::{Child, Stanza};

use super::output::Output;
use super::prosody::OfflineList;
use super::quotations::Quotations;
use super::{Error, Export, PAGE_ROWS, Reader};

/// The bytes of stanzas that one query reads, beyond the first stanza.
const PAGE_BYTES: u64 = 256 * 1024;

/// A stored message, as its owner's clients have seen it.
struct Message {
    stanza: Stanza,
    id: String,
    at: i64,
    /// Whether the id was imported from another server. An offline message then has a separate row in the archive.
    is_imported: bool,
}

/// The messages that a room received before its last change of `whois`. An import must keep them apart from the later ones.
pub(super) enum HiddenSenders {
    UpTo(Position),
    /// A room does not record where it became anonymous, but its occupant ids have changed there.
    WithOtherIds(Box<ImportedOccupantIds>),
}

impl HiddenSenders {
    pub(super) async fn of(
        storage: &dyn Storage,
        jid: &str,
        room: &RoomRecord,
        config: &RoomConfig,
    ) -> Result<HiddenSenders, Error> {
        if config.shows_jids {
            return Ok(HiddenSenders::UpTo(Position(config.anonymous_up_to)));
        }
        if config.anonymity_changes == 0 {
            return Ok(HiddenSenders::UpTo(Position(0)));
        }
        let Ok(jid) = BareJid::parse(jid) else {
            return Ok(HiddenSenders::UpTo(Position(i64::MAX)));
        };
        let ids = ImportedOccupantIds::load(storage, &jid, room.id, &room.settings).await?;
        Ok(HiddenSenders::WithOtherIds(Box::new(ids)))
    }

    fn has(&self, row: &ArchivedRow, message: &Stanza) -> bool {
        match self {
            HiddenSenders::UpTo(last) => row.pos <= *last,
            HiddenSenders::WithOtherIds(ids) => {
                !BareJid::parse(&row.peer).is_ok_and(|sender| ids.is_on(message, &sender))
            }
        }
    }
}

impl Export {
    /// The chats that an account has deleted. Their messages are left out, so that no import can bring them back.
    async fn deletions(&self, account: AccountId) -> Result<Deletions, Error> {
        let storage = &*self.storage;
        let states = States::read(storage, account).await?;
        Ok(Deletions::read(&states, storage, &self.ids, account, None).await?)
    }

    /// Makes the marks in an account's private XML name messages that the export has, by the ids that they have there.
    pub(super) async fn with_exported_marks(
        &self,
        account: AccountId,
        jid: &str,
        list: Element,
    ) -> Result<Element, Error> {
        if !list.is("conversations", ns::EIDER_CONVERSATIONS) {
            return Ok(list);
        }
        let mut exported = Element::new("conversations", ns::EIDER_CONVERSATIONS);
        for chat in list.children() {
            let mut copy = chat.clone();
            for name in ["deleted", "archived", "unread"] {
                if let (Some(with), Some(mark)) = (chat.attr("jid"), chat.attr(name))
                    && let Some(id) = self.exported_mark(account, jid, with, mark).await?
                {
                    copy.set_attr(name, id);
                }
            }
            exported.push(copy);
        }
        Ok(exported)
    }

    /// The id of the last row that a mark covers in the conversation `with`. The mark's own row may belong to a deleted chat.
    async fn exported_mark(
        &self,
        account: AccountId,
        jid: &str,
        with: &str,
        mark: &str,
    ) -> Result<Option<String>, Error> {
        let located = self.ids.locate(mark);
        let is_issued = |at| self.ids.issuer(mark).is_some() || Position(at).is_imported();
        let Some((owner, at)) = located.filter(|(_, at)| is_issued(*at)) else {
            return Ok(None);
        };
        let is_chat = owner == account;
        let filter = ArchiveFilter {
            with: is_chat.then(|| (with.to_owned(), None)),
            ..ArchiveFilter::default()
        };
        let request = PageRequest {
            direction: Direction::Backward,
            anchor: Some(Position(at + 1)),
            ..PageRequest::FIRST_ROW
        };
        let mut page = self.storage.archive_query(owner, &filter, &request).await?;
        Ok(page.rows.pop().and_then(|row| {
            let stored = Stanza::parse_stored(row.bytes).ok()?;
            let by = if is_chat { jid } else { with };
            Some(self.ids.of(owner, by, row.pos, &stored))
        }))
    }

    /// Writes the messages that none of the account's clients has acknowledged. Those that are not archived also go to `prosody`,
    /// which gets the others with the archive.
    pub(super) async fn offline_messages(
        &mut self,
        out: &mut Output,
        account: &LoginRecord,
        jid: &str,
        mut prosody: Option<OfflineList<'_>>,
    ) -> Result<(), Error> {
        let host = jid.rsplit('@').next().unwrap_or(jid);
        let mut after = account.watermark.acked_up_to;
        let deletions = self.deletions(account.id).await?;
        let mut quotations = Quotations::of(account.id, jid);
        out.open("offline-messages", &[]);
        loop {
            let page = self
                .storage
                .archive_debts(account.id, after, PAGE_ROWS, PAGE_BYTES)
                .await?;
            for row in &page.rows {
                if row.flags.archived && deletions.hides(row) {
                    continue;
                }
                let Some(mut message) = self.message(account.id, jid, row) else {
                    continue;
                };
                quotations
                    .remove_if_deleted(self, &mut message.stanza)
                    .await?;
                // A notification of a mention is left out if the room message has since been retracted or deleted. `message` has
                // already counted it.
                if is_withdrawn_mention(&*self.storage, &self.ids, &self.config, &message.stanza)
                    .await?
                {
                    self.done.messages -= 1;
                    continue;
                }
                let delay = delay::fragment(host, message.at);
                let id = stanza_id::fragment(jid, &message.id);
                if !row.flags.archived
                    && let Some(list) = &mut prosody
                {
                    let element = if message.is_imported {
                        message.stanza.rewrite().append(&id).build().element()
                    } else {
                        message.stanza.element()
                    };
                    self.prosody_offline(list, &element, &message.id, message.at)
                        .await?;
                }
                let mut stanza = message.stanza.rewrite().append(&delay);
                // Only a message that is also in the archive gets a stanza-id.
                if row.flags.archived || message.is_imported {
                    stanza = stanza.append(&id);
                }
                stanza.build().write_str_with_ns(&mut out.text, ns::CLIENT);
                out.text.push('\n');
            }
            out.drain().await?;
            after = page.up_to;
            if page.complete {
                break;
            }
        }
        out.close("offline-messages");
        Ok(())
    }

    /// Writes the archive of an account or a room. A room's messages include their real sender. If that is `hidden`, it has
    /// a different attribute, which a server that would show it does not know.
    pub(super) async fn archive(
        &mut self,
        out: &mut Output,
        owner: AccountId,
        jid: &str,
        hidden: Option<HiddenSenders>,
    ) -> Result<(), Error> {
        let filter = ArchiveFilter::default();
        let mut request = PageRequest {
            direction: Direction::Forward,
            anchor: None,
            limit: PAGE_ROWS,
            bytes_max: PAGE_BYTES,
            count_max: 0,
        };
        let deletions = match hidden {
            Some(_) => None,
            None => Some(self.deletions(owner).await?),
        };
        let mut quotations = Quotations::of(owner, jid);
        out.open("archive", &[("xmlns", ns::PIE_MAM)]);
        loop {
            let page = self.storage.archive_query(owner, &filter, &request).await?;
            for row in &page.rows {
                let is_deleted = deletions.as_ref().is_some_and(|all| all.hides(row));
                if !is_deleted && let Some(mut message) = self.message(owner, jid, row) {
                    quotations
                        .remove_if_deleted(self, &mut message.stanza)
                        .await?;
                    let sender = match hidden.as_ref().map(|all| all.has(row, &message.stanza)) {
                        Some(false) => sender(row, jid, "sender"),
                        // Prosody has no use for a hidden sender.
                        Some(true) if self.reader == Reader::Server => {
                            sender(row, jid, "hidden-sender")
                        }
                        _ => None,
                    };
                    result(out, &message, sender);
                }
            }
            out.drain().await?;
            (self.progress)(self.done.messages);
            request.anchor = page.rows.last().map(|row| row.pos);
            if page.complete || request.anchor.is_none() {
                break;
            }
        }
        out.close("archive");
        Ok(())
    }

    /// Parses and counts a row. The stanza-id and the original time that an import has added to the stanza are moved out of it.
    fn message(&mut self, owner: AccountId, jid: &str, row: &ArchivedRow) -> Option<Message> {
        let Ok(stored) = Stanza::parse_stored(row.bytes.clone()) else {
            self.skip(format!(
                "{jid} has a damaged message at position {}",
                row.pos.0
            ));
            return None;
        };
        self.done.messages += 1;
        let own_time = imported_time(&stored, jid);
        let is_added = |child: &Child<'_>| {
            let is_time =
                child.is("delay", ns::DELAY) && child.attr("from").as_deref() == Some(jid);
            is_time || stanza_id::is_by(child, jid)
        };
        let stanza = stored.rewrite().strip(&is_added).build();
        Some(Message {
            id: self.ids.of(owner, jid, row.pos, &stored),
            at: own_time.unwrap_or(row.at.0),
            is_imported: imported_id(&stored, jid).is_some(),
            stanza,
        })
    }
}

/// The attribute with the real sender of a room message. An imported row may have only the occupant's address.
fn sender(row: &ArchivedRow, room: &str, name: &'static str) -> Option<(&'static str, String)> {
    let jid = match &row.peer_resource {
        _ if row.peer == room => return None,
        Some(resource) => format!("{}/{resource}", row.peer),
        None => row.peer.clone(),
    };
    Some((name, jid))
}

fn result(out: &mut Output, message: &Message, sender: Option<(&'static str, String)>) {
    let mut attributes = vec![("xmlns", ns::MAM), ("id", message.id.as_str())];
    attributes.extend(sender.as_ref().map(|(name, jid)| (*name, jid.as_str())));
    out.open("result", &attributes);
    let delay = Delay {
        unix_micros: message.at,
        from: None,
        reason: None,
    };
    forwarding::write(&mut out.text, &message.stanza, Some(&delay));
    out.close("result");
}
