//! Sends a client the room's broadcasts that it missed while it was inactive (XEP-0352) or its mailbox (its outgoing queue) was
//! full. They arrive in order and before anything newer. `read_position.rs` tracks how far each client is.
//!
//! Archived broadcasts (`Frame`) can be read from the archive again. Of the others, the room can replay presence, subjects and
//! its own announcements from memory. This file calls all of those *notes*. A client's read position therefore has two parts:
//! `position` in the archive, and `step`, the number of the last broadcast that it got.
//!
//! A client is in one of three states. `Live` is up to date. `Inactive` has all archived messages, but presence is held back
//! until the client becomes active or a message must be sent. `Behind` means that its mailbox has refused a stanza. A background
//! task (`read_next_page`) then waits for space, reads a page of the archive, and hands it to the room's task as `Work::Read`.
//! `send_missed_page` sends it and requests the next. After the last page, the client gets its notes and is `Live` again.
//!
//! `Event::Lost` removes a client that cannot catch up, so that it joins again instead of silently missing something.

use std::sync::Arc;
use std::time::Duration;

use eider_base::{retry, tasks};
use eider_core::messages::quotations;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::mailbox::{Delivery, Refused};
use eider_storage::{
    AccountId, ArchiveFilter, ArchivedRow, Direction, Error, PageRequest, Position,
};
use eider_xmpp::jid::Jid;
use eider_xmpp::stanza::Stanza;

use crate::delivery;
use crate::delivery::Undelivered;
use crate::presence::not_joined_presence;
use crate::read_position::{DeliveryState, ReadPosition};
use crate::room::{Effects, Event, Frame};
use crate::service::Shared;
use crate::task::{Job, RoomState, Task, Work};

/// Maximum number of messages and bytes in one page read from the archive.
const PAGE_MESSAGES: u32 = 100;
const PAGE_BYTES: u64 = 64 * 1024;
/// Delay before the next attempt after the archive could not be read, or after a client accepted nothing.
pub(crate) const RETRY_DELAY: Duration = Duration::from_secs(2);

/// A page of archived messages that a client has missed.
pub struct MissedPage {
    pub(crate) rows: Vec<ArchivedRow>,
    /// Messages up to this position may have been deleted. A client that is before it cannot catch up.
    pub(crate) floor: Position,
    /// If the page is empty: the position up to which a restore has skipped, without any message.
    skipped_to: Position,
}

/// The outcome of sending a client what it had missed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CatchUp {
    Complete,
    /// The mailbox filled up. The client continues when it has space.
    Partial,
    /// The missed data no longer exists.
    Impossible,
}

/// Reads the page of the room's archive that follows `after`.
pub(crate) async fn read(
    shared: &Shared,
    room: AccountId,
    after: Position,
) -> Result<MissedPage, Error> {
    let storage = &*shared.storage;
    let page = PageRequest {
        direction: Direction::Forward,
        anchor: Some(after),
        limit: PAGE_MESSAGES,
        bytes_max: PAGE_BYTES,
        count_max: 0,
    };
    let mut rows = storage
        .archive_query(room, &ArchiveFilter::default(), &page)
        .await?
        .rows;
    // If the positions follow `after` without a hole, nothing was deleted, so the query for the floor is skipped. During that
    // query a busy room would move on, and the client would never catch up.
    let last = rows.last().map(|row| row.pos.0);
    let floor = if last == Some(after.0 + rows.len() as i64) {
        Position::default()
    } else {
        // Read after the rows, so that it covers everything that was deleted before they were read.
        storage.archive_floor(room).await?
    };
    // An emptied row is as lost as a deleted one.
    let emptied = rows.iter().rfind(|row| crate::trimming::is_emptied(row));
    let floor = floor.max(emptied.map(|row| row.pos).unwrap_or_default());
    let skipped_to = if rows.is_empty() {
        storage.archive_watermark(room).await?.acked_up_to
    } else {
        Position::default()
    };
    quotations::remove_deleted(storage, &shared.ids.messages, room, &mut rows).await;
    Ok(MissedPage {
        rows,
        floor,
        skipped_to,
    })
}

impl Task {
    /// Handles a client that did not get `frame` with the others. `before` is the position before that frame.
    pub(crate) async fn handle_undelivered(
        &mut self,
        undelivered: Undelivered,
        frame: &Frame,
        before: ReadPosition,
    ) -> Effects {
        let Undelivered {
            to,
            stanza,
            refused,
        } = undelivered;
        let Some((room, delivery_state)) = self.room().and_then(|room| {
            let delivery_state = room.delivery_state(to.key)?;
            Some((room, delivery_state))
        }) else {
            return Effects::default();
        };
        // If the host does not archive this message, a client that misses it now can never get it.
        let is_lost = delivery::cannot_be_replayed(frame);
        // `refused` is `None` if the frame was not offered to the mailbox, because the client is inactive or behind.
        match (delivery_state, refused) {
            (DeliveryState::Live, None) => {
                room.set_delivery_state(to.key, DeliveryState::Inactive(before.step));
            }
            // The client cannot take such a message now, so it is removed rather than left with a gap. `Owed`, like `Full`, means
            // that the mailbox has no space.
            (DeliveryState::Live, Some(Refused::Full | Refused::Owed))
            | (DeliveryState::Behind(_), _)
                if is_lost =>
            {
                return self.apply(Event::Lost(to));
            }
            (DeliveryState::Live, Some(refused)) => self.fall_behind(&to, before, refused),
            // The frame cannot wait, so everything that was held back is sent before it.
            (DeliveryState::Inactive(step), _) if delivery::wakes(frame) => {
                let read_position = ReadPosition { step, ..before };
                let outcome = self
                    .send_missed_notes(
                        &to,
                        read_position,
                        Some((stanza, frame.position.unwrap_or_default().0)),
                    )
                    .await;
                if outcome == CatchUp::Impossible || (outcome == CatchUp::Partial && is_lost) {
                    return self.apply(Event::Lost(to));
                }
            }
            // The client gets the frame when it wakes or catches up.
            _ => {}
        }
        Effects::default()
    }

    /// Handles the jobs that only concern delivery to clients, and are not events for the room.
    pub(crate) async fn handle_delivery_job(&mut self, work: Work) -> Effects {
        match work {
            Work::Awake(client) => self.wake(&client).await,
            Work::Read(client, missed) => self.send_missed_page(&client, missed).await,
            Work::Rejoin(report) => self.rejoin(report).await,
            // A follower is a session of a subscriber (MUC/Sub).
            Work::Follower(job) => {
                Box::pin(self.handle_follower_job(job)).await;
                Effects::default()
            }
            // Removes the occupants that have not rejoined in time after their cluster member failed.
            Work::Absent => self.remove_absent(),
            // Stanzas for these federated users may have been lost.
            Work::Missed(visitors) => self.remove_federated_users(&visitors),
            Work::Event(_)
            | Work::MaybeResent(..)
            | Work::Retract(_)
            | Work::RetractPage(_)
            | Work::RetryLoad
            | Work::Reload
            | Work::Close => Effects::default(),
        }
    }

    /// Sends a client that is active again what was held back. If it wrongly assumes that it is in the room, it is told so.
    pub(crate) async fn wake(&mut self, client: &Arc<SessionHandle>) -> Effects {
        let state = self
            .room()
            .map(|room| (room.delivery_state(client.key), room.live_position()));
        match state {
            Some((Some(DeliveryState::Inactive(step)), live)) => {
                let read_position = ReadPosition { step, ..live };
                if self.send_missed_notes(client, read_position, None).await == CatchUp::Impossible
                {
                    return self.apply(Event::Lost(client.clone()));
                }
            }
            // The client is up to date, or is already catching up.
            Some((Some(_), _)) => {}
            // The client is not an occupant, or the room does not exist.
            Some((None, _)) | None => {
                let directed = client.directed();
                let mut in_room = directed
                    .iter()
                    .filter(|to| to.bare_str() == self.jid.as_str());
                let address: Option<&Jid> = in_room.next();
                let mut out = Effects::default();
                // A session that sent presence to the room assumes that it is inside. In a cluster (`is_member`), a session also
                // records each completed join as a seat. One without a seat was still joining when its server failed. It is not
                // told, because its client will resend the join.
                let is_member = self.shared.sessions.peers.is_member();
                if address.is_some() && (!is_member || client.is_seated(self.jid.as_str())) {
                    out.send(client, not_joined_presence(address));
                }
                return out;
            }
        }
        Effects::default()
    }

    /// Queues a job again after a delay, because the room cannot be loaded now.
    pub(crate) fn retry_later(&self, work: Work) {
        let (shared, jid) = (self.shared.clone(), self.jid.clone());
        tasks::spawn(async move {
            let pause = tokio::time::sleep(RETRY_DELAY);
            if shared.closing.run_until_cancelled(pause).await.is_some() {
                shared.enqueue(&jid, Job { work, done: None }).await;
            }
        });
    }

    /// Sends a client the missed joins, leaves and other broadcasts that are not archived, followed by `then`: a stanza with its
    /// archive position, or with 0 if it has none. The client is then `Live`, or `Behind` if its mailbox has refused a stanza.
    async fn send_missed_notes(
        &mut self,
        to: &Arc<SessionHandle>,
        mut read_position: ReadPosition,
        then: Option<(Stanza, i64)>,
    ) -> CatchUp {
        let state = self.room().map(|room| {
            (
                room.missed_broadcasts(to.key, read_position.step),
                room.live_position(),
            )
        });
        let Some((Some(missed), live)) = state else {
            return CatchUp::Impossible;
        };
        let notes = missed.into_iter().map(|(step, stanza)| {
            (
                step,
                Delivery::room(stanza, 0).at_step(self.shared.step_for_sessions(step)),
            )
        });
        let then = then.map(|(stanza, position)| (live.step, Delivery::room(stanza, position)));
        for (step, stanza) in notes.chain(then).collect::<Vec<_>>() {
            if let Err(refused) = delivery::send_missed(to, stanza, &self.shared.cache).await {
                self.fall_behind(to, read_position, refused);
                return CatchUp::Partial;
            }
            read_position.step = step;
        }
        if let Some(room) = self.room() {
            room.set_delivery_state(to.key, DeliveryState::Live);
        }
        CatchUp::Complete
    }

    /// Defers an update of an inactive client's own presence, which is no reason to wake a phone. The update is not stored here.
    /// Marking the client as `Inactive` makes it get the presence that has changed after this step when it wakes.
    pub(crate) fn defer_own_presence(&mut self, to: &SessionHandle) {
        if let Some(room) = self.room()
            && room.delivery_state(to.key) == Some(DeliveryState::Live)
        {
            let step = room.live_position().step;
            room.set_delivery_state(to.key, DeliveryState::Inactive(step));
        }
    }

    /// Handles a client whose mailbox refused a stanza that was meant only for it. The client falls behind from its current read
    /// position, unless it is behind already.
    pub(crate) fn handle_refusal(&mut self, to: &Arc<SessionHandle>, refused: Refused) {
        let read_position = self
            .room()
            .and_then(|room| match room.delivery_state(to.key)? {
                DeliveryState::Live => Some(room.live_position()),
                DeliveryState::Inactive(step) => Some(ReadPosition {
                    step,
                    ..room.live_position()
                }),
                DeliveryState::Behind(_) => None,
            });
        if let Some(read_position) = read_position {
            self.fall_behind(to, read_position, refused);
        }
    }

    /// Marks a client as behind, and starts catching up once its mailbox has space. If its session has been closed, it catches up
    /// when the session is resumed after a restart.
    fn fall_behind(
        &mut self,
        to: &Arc<SessionHandle>,
        read_position: ReadPosition,
        refused: Refused,
    ) {
        // A federated user has no session here that could be resumed, so it would never catch up.
        if refused == Refused::Closed {
            self.remove_if_federated(to);
        }
        // The session was on another member and is gone. Start the timer that removes it unless it rejoins within the grace
        // period.
        if to.mailbox.lost_since().is_some() {
            self.await_absent();
        }
        if let Some(room) = self.room() {
            room.set_delivery_state(to.key, DeliveryState::Behind(read_position));
        }
        if refused != Refused::Closed {
            self.read_next_page(to.clone(), read_position, Duration::ZERO);
        }
    }

    /// Reads the next page of missed messages in the background, after `pause` and once the client's mailbox is half empty.
    pub(crate) fn read_next_page(
        &self,
        to: Arc<SessionHandle>,
        read_position: ReadPosition,
        pause: Duration,
    ) {
        let RoomState::Room(room) = &self.state else {
            return;
        };
        let (shared, jid, id) = (self.shared.clone(), self.jid.clone(), room.id());
        tasks::spawn(async move {
            let reading = async {
                tokio::time::sleep(pause).await;
                to.mailbox.half_empty().await;
                loop {
                    match read(&shared, id, Position(read_position.position)).await {
                        Ok(missed) => return Work::Read(to.clone(), missed),
                        Err(error) if !retry::should_retry("read missed room messages", &error) => {
                            return Work::Event(Event::Lost(to.clone()));
                        }
                        Err(error) => {
                            tracing::warn!(room = %jid, %error, "cannot read a client's missed room messages; retrying");
                            tokio::time::sleep(RETRY_DELAY).await;
                        }
                    }
                }
            };
            // This task holds references that a shutdown waits for, so it must be cancellable.
            if let Some(work) = shared.closing.run_until_cancelled(reading).await {
                shared.enqueue(&jid, Job { work, done: None }).await;
            }
        });
    }

    /// Sends a client the page that was read for it, and then reads the next page or completes the catch-up. The page can contain
    /// rows that are committed, but that the room has not broadcast (*announced*) yet. They are left out, and the client gets
    /// them with everybody else or from the next page.
    pub(crate) async fn send_missed_page(
        &mut self,
        to: &Arc<SessionHandle>,
        missed: MissedPage,
    ) -> Effects {
        let RoomState::Room(room) = &mut self.state else {
            return Effects::default();
        };
        let Some(DeliveryState::Behind(mut read_position)) = room.delivery_state(to.key) else {
            return Effects::default();
        };
        let start_position = read_position.position;
        if missed.floor.0 > start_position {
            return self.apply(Event::Lost(to.clone()));
        }
        let (mut refused, announced) = (None, room.live_position().position);
        read_position.position = start_position.max(missed.skipped_to.0.min(announced));
        for row in missed.rows.iter().filter(|row| row.pos.0 > start_position) {
            if row.pos.0 > announced {
                read_position.position = read_position.position.max(announced);
                break;
            }
            let outcome = match room.for_late_delivery(row) {
                Some(stanza) => {
                    let missed = Delivery::room(stanza, row.pos.0);
                    delivery::send_missed(to, missed, &self.shared.cache).await
                }
                None => Ok(()),
            };
            refused = outcome.err();
            if refused.is_some() {
                break;
            }
            read_position.position = row.pos.0;
        }
        // The client has all archived messages, so only the notes are left.
        if refused.is_none() && read_position.position >= announced {
            // The client's own presence may have changed too.
            let own = room.own_presence(to.key).map(|own| (own, 0));
            return match self.send_missed_notes(to, read_position, own).await {
                CatchUp::Impossible => self.apply(Event::Lost(to.clone())),
                CatchUp::Partial | CatchUp::Complete => Effects::default(),
            };
        }
        room.set_delivery_state(to.key, DeliveryState::Behind(read_position));
        if refused != Some(Refused::Closed) {
            let pause = if read_position.position > start_position {
                Duration::ZERO
            } else {
                RETRY_DELAY
            };
            self.read_next_page(to.clone(), read_position, pause);
        } else if self.is_federated(to) {
            return self.apply(Event::Lost(to.clone()));
        }
        Effects::default()
    }
}
