//! Removes an erased account from a room's archive and from its history, which is the copy of recent messages in memory.
//! Retracting the messages would not be enough: that leaves the nickname, the occupant id and the real address, and skips
//! receipts and markers.
//!
//! The archive rows stay, because clients continue their queries from them. Each row's stanza is replaced with a tombstone. The
//! row's `peer`, which is its sender's real address, becomes the room's address.
//!
//! A user who has moderated (retracted) somebody else's message is also named in two more places (XEP-0425): in the room's
//! *announcement* of that moderation, which is one of the user's rows, and in the tombstones of the moderated message and its
//! corrections, which are their author's rows. Both are built again with the room as the moderator.
//!
//! After the last page, the room archives a notice that its history has changed. A client that was offline finds it there, and so
//! does a cached conversation list.

use std::collections::{BTreeMap, HashMap, HashSet};

use eider_base::{clock, tasks};
use eider_core::messages::selection;
use eider_core::messages::stanza_ids::imported_id;
use eider_storage::{
    AccountId, ArchiveFilter, ArchivedRow, Commit, Position, RoomRecord, Timestamp, Tombstone,
};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::delay::Delay;
use eider_xmpp::payload::retraction::{self, Moderated};
use eider_xmpp::payload::stanza_id;
use eider_xmpp::stanza::{Child, Stanza};
use tokio::sync::oneshot;

use crate::bulk_retraction::{Outcome, count_until};
use crate::change::{Change, Update};
use crate::config::RoomConfig;
use crate::moderation::{Redaction, has_occupant_id};
use crate::room::{Effect, Effects, Ids, Room, occupant_id};
use crate::service::Rooms;
use crate::task::Task;

/// The number of an account's latest occupant ids that a subject's is compared with.
const IDS_MAX: usize = 1_000;

/// The moderator's address in the element `name`, and that element's id (XEP-0425 §3.1, §4). An announcement has `retract`, with
/// the id of the moderated message. A tombstone has `retracted`, with the id of the announcement.
fn moderator_in(message: &Stanza, name: &str) -> Option<(String, String)> {
    let element = message.find(name, ns::RETRACTION)?.element();
    let by = element.child("moderated", ns::MODERATION)?.attr("by")?;
    Some((by.to_owned(), element.attr("id")?.to_owned()))
}

/// What an announcement and its tombstones have in common: the moderator's address and the announcement's id.
type Mark = (String, String);

/// The mark of an announcement, and the id of the moderated message. An announcement comes from the room's bare address, unlike a
/// user's own retraction.
fn announced(message: &Stanza) -> Option<(Mark, String)> {
    message.from().filter(|from| from.is_bare())?;
    let (by, target) = moderator_in(message, "retract")?;
    Some(((by, message.id().unwrap_or_default().into_owned()), target))
}

/// When a subject was set. A client can add a `<delay/>` to the room's own, so the latest one counts.
fn set_at(subject: &Stanza) -> Option<Timestamp> {
    let delays = subject
        .children()
        .filter(|child| child.is("delay", ns::DELAY));
    let delays = delays.filter_map(|child| Delay::parse(&child.element()));
    delays.map(|delay| Timestamp(delay.unix_micros)).max()
}

/// Whether this account has set a room's subject. Its occupant id may be from before a change of `whois`.
fn is_set_by(
    subject: &Stanza,
    ids: &Ids,
    room: AccountId,
    config: &RoomConfig,
    account: &BareJid,
) -> bool {
    let changes = (0..=config.anonymity_changes).rev().take(IDS_MAX);
    let mut own = changes.map(|at| occupant_id(&ids.occupants, room, at, account));
    own.any(|id| has_occupant_id(subject, &id))
}

impl Rooms {
    /// Whether this account has set the subject of a stored room. The room is not loaded.
    pub fn has_subject_by(&self, record: &RoomRecord, account: &BareJid) -> bool {
        let Ok(subject) = Stanza::parse_stored(record.settings.subject.clone()) else {
            return false;
        };
        let config: RoomConfig =
            serde_json::from_slice(&record.settings.config).unwrap_or_default();
        is_set_by(&subject, &self.0.ids, record.id, &config, account)
    }
}

impl Room {
    /// The subject, if this account has set it.
    fn subject_by(&self, account: &BareJid) -> Option<&Stanza> {
        let subject = self.subject.as_ref()?;
        is_set_by(subject, &self.ids, self.id, &self.config, account).then_some(subject)
    }
}

impl Task {
    /// Erases one page of the archive. `rows` must be the oldest rows that still have `sender` as their peer. `reply` is dropped
    /// unless the change is known to be stored.
    pub(crate) async fn erase_page(
        &mut self,
        sender: BareJid,
        rows: &[ArchivedRow],
        until: Option<Timestamp>,
        reply: oneshot::Sender<Outcome>,
    ) -> Option<()> {
        // A subject has no row in the archive, so its author may have none.
        self.erase_subject_author(&sender, until).await?;
        let Some(last) = rows.last().map(|row| row.pos) else {
            return reply.send((0, None)).ok();
        };
        self.erase_rows(&sender, rows).await?;

        let room = self.room()?;
        let (owner, to_archive, notice) = (room.id(), room.may_archive(), room.history_notice());
        let later = ArchiveFilter {
            with: Some((sender.as_str().to_owned(), None)),
            after: Some(last),
            ..ArchiveFilter::default()
        };
        let mut announcement = None;
        let next = self.rows(owner, &later, 1).await.ok()?;
        if count_until(&next, until) == 0 {
            let (done, committed) = oneshot::channel();
            let from = self.jid.to_jid();
            self.commit(notice, from, to_archive, Redaction::default(), Some(done))
                .await;
            announcement = Some(committed);
        }

        // The sender's address is replaced last, so that a retry after an interruption still finds the rows. A separate task
        // waits for the notice, because the room's own task must finish its commit.
        let (storage, address) = (self.shared.storage.clone(), self.jid.clone());
        let outcome = (rows.len() as u32, Some(last.0));
        tasks::spawn(async move {
            if let Some(committed) = announcement
                && !matches!(committed.await, Ok(Ok(_)))
            {
                return;
            }
            let replacing =
                storage.erasure_replace_sender(owner, sender.as_str(), address.as_str(), last);
            if replacing.await.is_ok() {
                let _ = reply.send(outcome);
            }
        });
        Some(())
    }

    /// Makes the room the author of a subject that `sender` has set by `until`. Returns `None` unless that is known to be stored.
    async fn erase_subject_author(
        &mut self,
        sender: &BareJid,
        until: Option<Timestamp>,
    ) -> Option<()> {
        let room = self.room()?;
        let Some(subject) = room.subject_by(sender) else {
            return Some(());
        };
        // A later holder of the name has the same occupant id.
        if until.is_some_and(|until| set_at(subject).is_none_or(|at| at > until)) {
            return Some(());
        }
        let is_id = |child: &Child<'_>| child.is("occupant-id", ns::OCCUPANT_ID);
        let subject = subject.rewrite().from(room.jid.clone());
        let subject = subject.strip(&is_id).build();
        let change = Change::Set(Some(room.config.stored(Some(&subject))), Vec::new());
        let store = Effect::Store(change, Box::new(Update::AnonymousSubject(subject)));
        self.run_all_effects(Effects(vec![store]), &mut None).await;
        self.room()?.subject_by(sender).is_none().then_some(())
    }

    /// Replaces the stanzas of these rows. Returns `None` unless that is known to be stored.
    async fn erase_rows(&mut self, sender: &BareJid, rows: &[ArchivedRow]) -> Option<()> {
        let (owner, address) = (self.room()?.id(), self.jid.clone());
        let retracted = retraction::retracted(None, clock::timestamp().0, None);
        let blank = Element::new("message", ns::CLIENT)
            .with_attr("from", address.as_str())
            .with_attr("type", "groupchat")
            .with_child(retracted);
        let blank = Stanza::from_element(&blank);
        let moderated_rows = self.moderated_rows(sender, rows).await?;
        let (mut commit, mut ids, mut redactions) = (Commit::default(), Vec::new(), Vec::new());
        for row in rows {
            let message = Stanza::parse_stored(row.bytes.clone()).ok();
            let mut replacement = blank.clone();
            // The moderated message stays retracted, but the room replaces the user as the moderator, and the reason is removed.
            if let Some((mark, target)) = message.as_ref().and_then(announced) {
                let tombstones = moderated_rows.get(&mark).map_or(&[][..], Vec::as_slice);
                let room = self.room()?;
                let occupant_id = room.occupant_id(&address);
                let moderated = Moderated {
                    by: address.as_str(),
                    occupant_id: &occupant_id,
                    reason: None,
                };
                let (announcement, retracted) = room.moderation(&moderated, &target, row.at);
                // A redaction holds the new tombstones: those for the archive are committed below, and the rest of it updates the
                // history afterwards.
                let mut redaction = room.redaction_for(tombstones, &retracted);
                commit.tombstones.append(&mut redaction.tombstones);
                redactions.push(redaction);
                replacement = announcement;
            }
            let (pos, mut bytes) = (row.pos, replacement.as_bytes().clone());
            // Clients know an imported message by the stanza-id that its old server gave it, so the replacement keeps that id.
            // Other stanza-ids are derived from the position.
            let old_id = message.and_then(|message| imported_id(&message, address.as_str()));
            if let Some(id) = &old_id {
                let id = stanza_id::fragment(address.as_str(), id);
                bytes = replacement.rewrite().append(&id).build().into_bytes();
            }
            ids.push(old_id.unwrap_or_else(|| self.shared.ids.messages.encode(owner, pos.0)));
            commit.tombstones.push(Tombstone { owner, pos, bytes });
        }
        // The texts got their revocations when they were retracted, and the list of erased accounts repeats the rest.
        commit.has_revocation = true;
        let storage = self.shared.storage.clone();
        storage.archive_commit(commit).await.ok()?;
        let room = self.room()?;
        for redaction in &redactions {
            room.replace_in_history(redaction);
        }
        for id in &ids {
            room.history.remove(&address, id);
        }
        Some(())
    }

    /// Finds the tombstones that the announcements among `rows` have left. The moderator's own messages are left out, because they
    /// are erased anyway. Returns `None` if a query fails.
    async fn moderated_rows(
        &mut self,
        moderator: &BareJid,
        rows: &[ArchivedRow],
    ) -> Option<HashMap<Mark, Vec<(Position, Stanza)>>> {
        let owner = self.room()?.id();
        let (ids, storage) = (&self.shared.ids.messages, &*self.shared.storage);

        // The moderator may have named a correction, and its tombstone no longer shows that, so all rows of its sender are searched
        // up to the announcement, once for all of `rows`. If retention has deleted the named row, its sender is unknown, and
        // everybody's later rows are searched.
        let mut announced_at = HashMap::new();
        let mut searches = BTreeMap::<Option<String>, (Position, Position)>::new();
        for row in rows {
            let message = Stanza::parse_stored(row.bytes.clone()).ok();
            let Some((mark, target)) = message.as_ref().and_then(announced) else {
                continue;
            };
            let targets = [target];
            let found = ids.find(storage, owner, &targets).await.ok()?;
            let Some(position) = found.get(&targets[0]).copied() else {
                continue;
            };
            let named = storage.archive_row(owner, position).await.ok()?;
            let search = searches.entry(named.map(|named| named.peer));
            let range = search.or_insert((position, row.pos));
            *range = (range.0.min(position), row.pos);
            announced_at.insert(mark, row.pos);
        }

        let mut tombstones = HashMap::<Mark, Vec<(Position, Stanza)>>::new();
        let mut seen = HashSet::new();
        for (sender, (first_named, last_announced)) in searches {
            let earlier = ArchiveFilter {
                after: sender.is_none().then_some(first_named),
                with: sender.map(|sender| (sender, None)),
                before: Some(last_announced),
                ..ArchiveFilter::default()
            };
            let visit = |row: ArchivedRow| {
                if row.peer != moderator.as_str()
                    && retraction::may_be_in(&row.bytes)
                    && let Ok(message) = Stanza::parse_stored(row.bytes)
                    && let Some(mark) = moderator_in(&message, "retracted")
                    && announced_at.get(&mark).is_some_and(|at| row.pos < *at)
                    && seen.insert(row.pos.0)
                {
                    tombstones.entry(mark).or_default().push((row.pos, message));
                }
                true
            };
            let scan = selection::scan(storage, owner, &earlier, visit);
            scan.await.ok()?;
        }
        Some(tombstones)
    }
}
