//! XEP-0425: an administrator retracts one message in a room, or all of one sender, one page of the archive at a time.
//!
//! Each tombstone is committed together with its announcement, and existing ones are skipped. An interrupted run can therefore be
//! repeated, and no progress is stored.

use eider_base::{clock, tasks};
use eider_core::peers::messages::{RetractMessage, RetractPage, RetractPageUntil};
use eider_storage::{ArchiveFilter, ArchivedRow, Position, Timestamp};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::retraction::Moderated;
use eider_xmpp::stanza::Stanza;
use tokio::sync::{mpsc, oneshot};

use crate::moderation::Redaction;
use crate::service::Rooms;
use crate::task::{Job, RoomState, Task, Work};

/// Archive rows per page. The room handles other jobs between two pages.
const PAGE_ROWS: u32 = 100;
/// A page also ends once it has this many files. Each needs a search, and another member's request for the page has a timeout.
const PAGE_FILES: usize = 20;

/// The number of retracted messages, and the last position that was read, or `None` if no row was left.
pub(crate) type Outcome = (u32, Option<i64>);

/// A job for the room's task: retract the messages in one page of the archive. If that fails, `reply` is dropped.
pub struct RetractJob {
    filter: ArchiveFilter,
    /// The job stops at the first row after this time. A filter would skip such rows, but erasing works on a range of positions.
    until: Option<Timestamp>,
    reason: Option<String>,
    /// The sender to remove from the messages, instead of retracting them.
    erase: Option<BareJid>,
    reply: oneshot::Sender<Outcome>,
}

/// Whether a message has content. Tombstones, receipts, read markers and bare retractions have none.
fn has_content(message: &Stanza) -> bool {
    let mut children = message.children();
    message.has("body", ns::CLIENT)
        || !children.any(|child| {
            matches!(
                child.ns.as_ref(),
                ns::RETRACTION | ns::RECEIPTS | ns::MARKERS
            )
        })
}

/// The number of rows before the first one that is newer than `until`.
pub(crate) fn count_until(rows: &[ArchivedRow], until: Option<Timestamp>) -> usize {
    let is_included = |row: &&ArchivedRow| until.is_none_or(|until| row.at <= until);
    rows.iter().take_while(is_included).count()
}

impl Rooms {
    /// Retracts the messages of `sender` in a room on any cluster member, and adds their number to `count`. Returns false if it
    /// was interrupted. With `erase`, the sender's identity is removed from the archive too, and no message is named. Messages
    /// after `until` stay.
    pub async fn retract_all(
        &self,
        room: &BareJid,
        sender: &BareJid,
        until: Option<Timestamp>,
        reason: Option<&str>,
        erase: bool,
        count: &mut u64,
    ) -> bool {
        let (peers, mut next) = (&self.0.sessions.peers, Some(0));
        while let Some(after) = next {
            let page = RetractPage {
                room: room.clone(),
                sender: sender.clone(),
                reason: reason.map(str::to_owned),
                after,
                erase,
            };
            let outcome = match (peers.remote_slot(&room.to_jid()), until) {
                (Some(slot), None) => peers.ask(slot, &page).get().await,
                (Some(slot), Some(until)) => {
                    let page = RetractPageUntil {
                        room: page.room,
                        sender: page.sender,
                        reason: page.reason,
                        after,
                        erase,
                        until: until.0,
                    };
                    peers.ask(slot, &page).get().await
                }
                (None, _) => self.retract_page(page, until).await,
            };
            let Some((retracted, last)) = outcome else {
                return false;
            };
            *count += u64::from(retracted);
            next = last;
        }
        true
    }

    /// Retracts one page in a room whose home is this member. Returns `None` unless all of it is known to be stored.
    pub async fn retract_page(
        &self,
        page: RetractPage,
        until: Option<Timestamp>,
    ) -> Option<(u32, Option<i64>)> {
        let filter = ArchiveFilter {
            with: Some((page.sender.as_str().to_owned(), None)),
            after: (page.after > 0).then_some(Position(page.after)),
            ..ArchiveFilter::default()
        };
        let erase = page.erase.then_some(page.sender);
        self.retract_selected(&page.room, filter, until, page.reason, erase)
            .await
    }

    /// Like [`Rooms::retract_page`], for another member's request with a time limit.
    pub async fn retract_page_until(
        &self,
        request: RetractPageUntil,
    ) -> Option<(u32, Option<i64>)> {
        let page = RetractPage {
            room: request.room,
            sender: request.sender,
            reason: request.reason,
            after: request.after,
            erase: request.erase,
        };
        self.retract_page(page, Some(Timestamp(request.until)))
            .await
    }

    /// Retracts one message, and returns 0 if it is already gone. Returns `None` unless the result is known to be stored.
    pub async fn retract_message(&self, message: RetractMessage) -> Option<u32> {
        let peers = &self.0.sessions.peers;
        let outcome = match peers.remote_slot(&message.room.to_jid()) {
            Some(slot) => peers.ask(slot, &message).get().await,
            None => self.retract_message_here(message).await,
        };
        outcome.map(|(count, _)| count)
    }

    /// Retracts one message in a room whose home is this member.
    pub async fn retract_message_here(
        &self,
        message: RetractMessage,
    ) -> Option<(u32, Option<i64>)> {
        let filter = ArchiveFilter {
            ids: Some(vec![Position(message.position)]),
            ..ArchiveFilter::default()
        };
        self.retract_selected(&message.room, filter, None, message.reason, None)
            .await
    }

    async fn retract_selected(
        &self,
        room: &BareJid,
        filter: ArchiveFilter,
        until: Option<Timestamp>,
        reason: Option<String>,
        erase: Option<BareJid>,
    ) -> Option<Outcome> {
        let (reply, outcome) = oneshot::channel();
        let work = Work::RetractPage(Box::new(RetractJob {
            filter,
            until,
            reason,
            erase,
            reply,
        }));
        self.0.enqueue(room, Job { work, done: None }).await;
        outcome.await.ok()
    }
}

impl Task {
    /// Retracts the messages of one page. The room itself appears as the moderator.
    pub(crate) async fn retract_page(&mut self, order: RetractJob) {
        let RetractJob {
            filter,
            until,
            reason,
            erase,
            reply,
        } = order;
        let RoomState::Room(room) = &self.state else {
            // The room has been destroyed with its archive.
            let _ = reply.send((0, None));
            return;
        };
        let Ok(mut rows) = self.rows(room.id(), &filter, PAGE_ROWS).await else {
            return;
        };
        rows.truncate(count_until(&rows, until));
        if let Some(sender) = erase {
            self.erase_page(sender, &rows, until, reply).await;
            return;
        }
        let (occupant_id, to_archive) = (room.occupant_id(&room.jid), room.may_archive());
        let moderated = Moderated {
            by: room.jid.as_str(),
            occupant_id: &occupant_id,
            reason: reason.as_deref(),
        };
        let now = clock::timestamp();
        let (mut retractions, mut last, mut files) = (Vec::new(), None, 0);
        for row in rows {
            if files >= PAGE_FILES {
                break;
            }
            last = Some(row.pos.0);
            if let Some(message) = Stanza::parse_stored(row.bytes.clone())
                .ok()
                .filter(has_content)
            {
                let id = room
                    .ids
                    .messages
                    .of(room.id(), room.jid.as_str(), row.pos, &message);
                let (announcement, retracted) = room.moderation(&moderated, &id, now);
                // A single message is selected by `ids`, so its other versions are not among the rows.
                let versions = if filter.ids.is_some() {
                    self.versions_to_retract(room.id(), &row).await
                } else {
                    Ok(vec![(row.pos, message)])
                };
                let Ok(versions) = versions else {
                    return;
                };
                let redaction = room.redaction_for(&versions, &retracted);
                let redaction = redaction.with_files(&row.peer, &versions);
                files += redaction.file_count();
                retractions.push((announcement, redaction));
            }
        }
        self.commit_page(retractions, to_archive, last, reply).await;
    }

    /// Replies when the occupants have been sent all retractions, and the files have been deleted: a removal of the sender may
    /// follow, after which her files stay. A separate task waits, because the room's own task must finish the commits.
    async fn commit_page(
        &mut self,
        retractions: Vec<(Stanza, Redaction)>,
        to_archive: bool,
        last: Option<i64>,
        reply: oneshot::Sender<Outcome>,
    ) {
        let (guard, mut deletions) = mpsc::channel(1);
        let mut commits = Vec::new();
        for (announcement, mut redaction) in retractions {
            redaction.deletion_guard = Some(guard.clone());
            let (done, committed) = oneshot::channel();
            let from = self.jid.to_jid();
            self.commit(announcement, from, to_archive, redaction, Some(done))
                .await;
            commits.push(committed);
        }
        tasks::spawn(async move {
            let count = commits.len() as u32;
            for committed in commits {
                if !matches!(committed.await, Ok(Ok(_))) {
                    return;
                }
            }
            deletions.recv().await;
            let _ = reply.send((count, last));
        });
    }
}
