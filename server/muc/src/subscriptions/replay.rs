//! Sends a subscriber's session the messages that it has missed, from the room's archive and before any newer ones.
//!
//! `key` identifies this follower. Its `position` is the place in the room's archive up to which it has been sent everything. A
//! message is *announced* once the room has broadcast it, which happens after its commit, and the room's *live position* is that
//! of the last announced message. *Markers* are messages that only report that another one was received or read.
//!
//! While a follower is behind the live position, it gets no live messages. `replay` reads one page in the background, so that the
//! room does not wait for the database. The page comes back as a job for the room's task, where `send_page` sends it and calls
//! `replay` again, until the follower has caught up.

use std::time::Duration;

use eider_base::tasks;
use eider_core::conversations::Deletions;
use eider_core::messages::stanza_ids::imported_id;
use eider_core::messages::without_markers;
use eider_core::peers::messages;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::mailbox::{Delivery, Gap, Refused};
use eider_storage::{
    AccountId, ArchiveFilter, ArchivedRow, Direction, Error, PageRequest, Position,
};
use eider_xmpp::jid::Jid;
use eider_xmpp::payload::muc::sub::Node;
use eider_xmpp::stanza::Stanza;

use super::followers::FollowerJob;
use crate::catch_up::{MissedPage, RETRY_DELAY, read};
use crate::room::Room;
use crate::service::Shared;
use crate::task::{Job, RoomState, Task, Work};

/// The most bytes of messages that `limit_replay` reads to find the start of a replay.
const SEARCH_BYTES_MAX: u64 = 1024 * 1024;

/// The result of one read for a follower.
pub struct Page {
    room: AccountId,
    /// The follower's position when the read was started.
    after: i64,
    /// The room's live position when the read was started.
    announced: i64,
    /// `None` if the database failed.
    missed: Option<MissedPage>,
}

impl Task {
    /// If a follower has missed messages, reads the next ones in the background, after `pause` and once its mailbox has space.
    pub(super) fn replay(&mut self, key: u64, pause: Duration) {
        let (RoomState::Room(room), Some(follower)) = (&self.state, self.followers.get_mut(&key))
        else {
            return;
        };
        let (room, after, announced) =
            (room.id(), follower.position, room.live_position().position);
        follower.is_behind = after < announced;
        if !follower.is_behind {
            return;
        }
        let (shared, jid, to) = (
            self.shared.clone(),
            self.jid.clone(),
            follower.handle.clone(),
        );
        tasks::spawn(async move {
            let reading = async {
                tokio::time::sleep(pause).await;
                to.mailbox.half_empty().await;
                // A permit that limits how many replays read the database at once.
                let _turn = shared.turns.replaying.turn().await;
                read(&shared, room, Position(after)).await.ok()
            };
            if let Some(missed) = shared.closing.run_until_cancelled(reading).await {
                let page = Page {
                    room,
                    after,
                    announced,
                    missed,
                };
                let work = Work::Follower(FollowerJob::Replay(key, page));
                shared.enqueue(&jid, Job { work, done: None }).await;
            }
        });
    }

    /// Sends a follower the page that was read for it. Rows that the room has not announced yet are left out, because the
    /// follower would get them again from the broadcast.
    pub(super) async fn send_page(&mut self, key: u64, page: Page) {
        let (RoomState::Room(room), Some(follower)) = (&self.state, self.followers.get_mut(&key))
        else {
            return;
        };
        // The page is outdated if the follower has moved on, or the room was recreated, during the read.
        if !follower.is_behind || follower.position != page.after || room.id() != page.room {
            return;
        }
        let Some(missed) = page.missed else {
            return self.replay(key, RETRY_DELAY);
        };
        let live = room.live_position().position;
        // Messages up to `floor` may have been deleted, so a follower that was before it may have missed some for good.
        if missed.floor.0 > page.after {
            self.shared.report_gap(&follower.handle);
        }
        if room.occupants.key_of(key).is_some() {
            // The session has joined the room meanwhile, and has chosen its history like any occupant, so the replay ends.
            follower.position = live;
            return self.replay(key, Duration::ZERO);
        }
        // If the page has no announced row, the missed messages no longer exist, and the follower skips them. It skips only to
        // `page.announced` and not to `live`, because messages that were announced during the read may be missing from the page.
        if missed.rows.first().is_none_or(|row| row.pos.0 > live) {
            follower.position = page.announced;
        }
        for row in &missed.rows {
            if row.pos.0 > live {
                break;
            }
            match self.shared.send_row(room, &follower.handle, row).await {
                Ok(()) => follower.position = row.pos.0,
                Err(Refused::Closed) => {
                    self.followers.remove(&key);
                    return;
                }
                // Both mean that the row cannot be queued now. The position has not moved, so the next page has it again.
                Err(Refused::Full | Refused::Owed) => break,
            }
        }
        // Continue at once after progress. Otherwise the mailbox is full or the database has failed, so wait.
        let pause = if follower.position > page.after {
            Duration::ZERO
        } else {
            RETRY_DELAY
        };
        self.replay(key, pause);
    }
}

impl Shared {
    /// Where a replay starts, if it is to have at most `limit` messages apart from markers: the position just before the newest
    /// `limit` of them, or `after` if that is later.
    pub(super) async fn limit_replay(
        &self,
        room: AccountId,
        after: Position,
        limit: u32,
    ) -> Result<Position, Error> {
        // A first estimate, in which markers count. Leaving them out can only move the start further back.
        let with_markers = self.storage.room_replay_start(room, after, limit).await?;
        if with_markers == after {
            return Ok(after);
        }
        // Search backwards for one message more than the limit. The page is in ascending order, so its first row is then the
        // newest message that is not replayed.
        let filter = ArchiveFilter {
            after: Some(after),
            ..ArchiveFilter::default()
        };
        let newest = PageRequest {
            direction: Direction::Backward,
            anchor: None,
            limit: limit.saturating_add(1),
            bytes_max: SEARCH_BYTES_MAX,
            count_max: 0,
        };
        let found = without_markers::query(&*self.storage, room, &filter, newest).await;
        Ok(match found {
            // The search has reached `after` within the limit, so everything is replayed.
            Ok(page) if page.complete && page.rows.len() <= limit as usize => after,
            // Start after the oldest row found. If `SEARCH_BYTES_MAX` ended the search early, that row can be newer than the
            // estimate, which is then the better start.
            Ok(page) => page
                .rows
                .first()
                .map_or(with_markers, |row| row.pos.min(with_markers)),
            // An unavailable archive database must not keep a session from its rooms.
            Err(_) => with_markers,
        })
    }

    /// Sends one archived message to a follower. `Ok` also covers a message that is deliberately skipped. A database failure is
    /// reported as `Full`, so that the row is tried again.
    async fn send_row(
        &self,
        room: &Room,
        to: &SessionHandle,
        row: &ArchivedRow,
    ) -> Result<(), Refused> {
        // Only the newest markers are replayed, because a large group has many for each message.
        let limit = self.with_host(room.jid.domain(), |host| host.rooms.replay_messages);
        if room.live_position().position - row.pos.0 >= i64::from(limit)
            && without_markers::is_marker(row)
        {
            return Ok(());
        }
        if crate::trimming::is_emptied(row) {
            return Ok(());
        }
        // Imported messages are skipped: the server that they come from has delivered them, or stored them for their recipients.
        let stored = Stanza::parse_stored(row.bytes.clone());
        let is_imported = row.pos.is_imported()
            || stored.is_ok_and(|stored| imported_id(&stored, room.jid.as_str()).is_some());
        let Some(message) = room.for_late_delivery(row).filter(|_| !is_imported) else {
            return Ok(());
        };
        let deleted = self.deleted_up_to(room, to).await;
        if Some(row.pos) <= deleted.map_err(|_| Refused::Full)? {
            return Ok(());
        }
        let sender = Jid::parse(&row.peer).ok();
        let is_allowed = self.may_receive(room, to, &message, sender.as_ref()).await;
        if !is_allowed.map_err(|_| Refused::Full)? {
            return Ok(());
        }
        let event = room.event(Node::Messages, &message);
        to.mailbox.push(Delivery::room(event, row.pos.0))
    }

    /// The position up to which a session's user has deleted her conversation with a room.
    pub(crate) async fn deleted_up_to(
        &self,
        room: &Room,
        to: &SessionHandle,
    ) -> Result<Option<Position>, Error> {
        let Some(user) = self.cache.load_local(&to.bare).await? else {
            return Ok(None);
        };
        let (ids, jid) = (&self.ids.messages, room.jid.as_str());
        let deletions = Deletions::read(user.states(), &*self.storage, ids, room.id(), Some(jid));
        Ok(deletions.await?.up_to(jid))
    }

    /// Records that messages which a session has missed were deleted, so that the session cannot be resumed. For a remote
    /// session, the member that has the real one is notified instead.
    fn report_gap(&self, session: &SessionHandle) {
        let failed = messages::ReplayFailed { key: session.key };
        match session.mailbox.home() {
            Some(run) => self.sessions.peers.notify_run(run, &failed),
            None => session.mailbox.add_gap(Gap::Messages),
        }
    }
}
