//! Sends clients what they have missed, in order and before anything newer. `read_position.rs` tracks how far each client is.

use std::sync::Arc;
use std::time::Duration;

use eider_base::tasks;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::mailbox::Refused;
use eider_storage::{
    AccountId, ArchiveFilter, ArchivedRow, Direction, Error, PageRequest, Position, Storage,
};
use eider_xmpp::jid::Jid;
use eider_xmpp::stanza::Stanza;

use crate::delivery;
use crate::delivery::Late;
use crate::presence::not_inside;
use crate::read_position::{DeliveryState, ReadPosition};
use crate::room::{Effects, Event, Frame};
use crate::task::{Job, Known, Task, What};

/// Maximum number of messages and bytes in one page read from the archive.
const PAGE_MESSAGES: u32 = 100;
const PAGE_BYTES: u64 = 64 * 1024;
/// Delay before the next attempt after the archive could not be read, or after a client accepted nothing.
const RETRY: Duration = Duration::from_secs(2);

/// A page of archived messages that a client has missed.
pub struct MissedPage {
    rows: Vec<ArchivedRow>,
    /// Messages up to this position may have been deleted.
    floor: Position,
}

/// The outcome of sending a client what it had missed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Told {
    All,
    /// The mailbox filled up. The client continues when it has space.
    Part,
    /// The missed data no longer exists.
    Nothing,
}

async fn read(
    storage: &dyn Storage,
    room: AccountId,
    after: Position,
) -> Result<MissedPage, Error> {
    let page = PageRequest {
        direction: Direction::Forward,
        anchor: Some(after),
        limit: PAGE_MESSAGES,
        bytes_max: PAGE_BYTES,
        count_max: 0,
    };
    let rows = storage
        .archive_query(room, &ArchiveFilter::default(), &page)
        .await?
        .rows;
    // A page without a gap needs no floor. During that second query a busy room would move on, and the client would never
    // catch up.
    let last = rows.last().map(|row| row.pos.0);
    let floor = if last == Some(after.0 + rows.len() as i64) {
        Position::default()
    } else {
        // Read after the rows, so that it covers everything that was deleted before they were read.
        storage.archive_floor(room).await?
    };
    Ok(MissedPage { rows, floor })
}

impl Task {
    /// Handles a client that did not get `frame` with the others. `before` is the position before that frame.
    pub(crate) async fn tell_late(
        &mut self,
        late: Late,
        frame: &Frame,
        before: ReadPosition,
    ) -> Effects {
        let Late {
            to,
            stanza,
            refused,
        } = late;
        let Some((room, delivery_state)) = self.room().and_then(|room| {
            let delivery_state = room.delivery_state(to.key)?;
            Some((room, delivery_state))
        }) else {
            return Effects::default();
        };
        // A message that is not archived cannot be sent later.
        let is_lost = delivery::is_only_live(frame);
        match (delivery_state, refused) {
            (DeliveryState::Live, None) => {
                room.set_delivery_state(to.key, DeliveryState::Inactive(before.step));
            }
            (DeliveryState::Live, Some(Refused::Full | Refused::Owed))
            | (DeliveryState::Behind(_), _)
                if is_lost =>
            {
                return self.apply(Event::Lost(to));
            }
            (DeliveryState::Live, Some(refused)) => self.fall_behind(&to, before, refused),
            (DeliveryState::Inactive(step), _) if delivery::wakes(frame) => {
                let heard = ReadPosition { step, ..before };
                let told = self
                    .tell_news(&to, heard, Some((stanza, frame.position)))
                    .await;
                if told == Told::Nothing || (told == Told::Part && is_lost) {
                    return self.apply(Event::Lost(to));
                }
            }
            _ => {}
        }
        Effects::default()
    }

    /// Handles the jobs that only concern delivery to clients, and are not events for the room.
    pub(crate) async fn tell_client(&mut self, what: What) -> Effects {
        match what {
            What::Awake(client) => self.wake(&client).await,
            What::Read(client, missed) => self.tell_read(&client, missed).await,
            What::Back(client, address, position) => {
                delivery::note_blocks(&self.shared.cache, &client).await;
                self.come_back(&client, &address, position)
            }
            What::Absent => self.give_up_absent(),
            What::Missed(visitors) => self.lose_visitors(&visitors),
            What::Event(_)
            | What::MaybeResent(..)
            | What::RetractPage(_)
            | What::Reload
            | What::Close => Effects::default(),
        }
    }

    /// Sends a client that is active again what was held back. If it wrongly assumes that it is in the room, it is told so.
    pub(crate) async fn wake(&mut self, client: &Arc<SessionHandle>) -> Effects {
        let known = self
            .room()
            .map(|room| (room.delivery_state(client.key), room.now()));
        match known {
            Some((Some(DeliveryState::Inactive(step)), now)) => {
                let heard = ReadPosition { step, ..now };
                if self.tell_news(client, heard, None).await == Told::Nothing {
                    return self.apply(Event::Lost(client.clone()));
                }
            }
            Some((Some(_), _)) => {}
            Some((None, _)) | None => {
                let directed = client.directed();
                let mut in_room = directed
                    .iter()
                    .filter(|to| to.bare_str() == self.jid.as_str());
                let address: Option<&Jid> = in_room.next();
                let mut out = Effects::default();
                // Without a record of the room, the session was still joining when its home failed. Its client resends the join.
                let is_member = self.shared.sessions.peers.is_member();
                if address.is_some() && (!is_member || client.is_seated(self.jid.as_str())) {
                    out.send(client, not_inside(address));
                }
                return out;
            }
        }
        Effects::default()
    }

    /// Queues a job again after a delay, because the room cannot be loaded now.
    pub(crate) fn later(&self, what: What) {
        let (shared, jid) = (self.shared.clone(), self.jid.clone());
        tasks::spawn(async move {
            let pause = tokio::time::sleep(RETRY);
            if shared.closing.run_until_cancelled(pause).await.is_some() {
                shared.tell(&jid, Job { what, done: None }).await;
            }
        });
    }

    /// Sends a client the joins, leaves and other notes that it has missed, followed by `then`.
    async fn tell_news(
        &mut self,
        to: &Arc<SessionHandle>,
        mut heard: ReadPosition,
        then: Option<(Stanza, i64)>,
    ) -> Told {
        let known = self
            .room()
            .map(|room| (room.news(to.key, heard.step), room.now()));
        let Some((Some(news), now)) = known else {
            return Told::Nothing;
        };
        let then = then.map(|stanza| (now.step, stanza));
        let news = news.into_iter().map(|(step, stanza)| (step, (stanza, 0)));
        for (step, stanza) in news.chain(then) {
            if let Err(refused) = delivery::tell_one(to, stanza, &self.shared.cache).await {
                self.fall_behind(to, heard, refused);
                return Told::Part;
            }
            heard.step = step;
        }
        if let Some(room) = self.room() {
            room.set_delivery_state(to.key, DeliveryState::Live);
        }
        Told::All
    }

    /// Defers an update of an inactive client's own presence.
    pub(crate) fn defer_own_presence(&mut self, to: &SessionHandle) {
        if let Some(room) = self.room()
            && room.delivery_state(to.key) == Some(DeliveryState::Live)
        {
            let step = room.now().step;
            room.set_delivery_state(to.key, DeliveryState::Inactive(step));
        }
    }

    /// Handles a client whose mailbox refused a stanza that was meant only for it.
    pub(crate) fn missed(&mut self, to: &Arc<SessionHandle>, refused: Refused) {
        let heard = self
            .room()
            .and_then(|room| match room.delivery_state(to.key)? {
                DeliveryState::Live => Some(room.now()),
                DeliveryState::Inactive(step) => Some(ReadPosition { step, ..room.now() }),
                DeliveryState::Behind(_) => None,
            });
        if let Some(heard) = heard {
            self.fall_behind(to, heard, refused);
        }
    }

    /// Marks a client as behind, and starts catching up once its mailbox has space. If its session has been closed, it catches up
    /// when the session is resumed after a restart.
    fn fall_behind(&mut self, to: &Arc<SessionHandle>, heard: ReadPosition, refused: Refused) {
        if refused == Refused::Closed {
            self.lose(to);
        }
        if to.mailbox.lost_since().is_some() {
            self.await_absent();
        }
        if let Some(room) = self.room() {
            room.set_delivery_state(to.key, DeliveryState::Behind(heard));
        }
        if refused != Refused::Closed {
            self.read_on(to.clone(), heard, Duration::ZERO);
        }
    }

    /// Reads the next page of missed messages in the background, after `pause` and once the client's mailbox is half empty.
    pub(crate) fn read_on(&self, to: Arc<SessionHandle>, heard: ReadPosition, pause: Duration) {
        let Known::Room(room) = &self.known else {
            return;
        };
        let (shared, jid, id) = (self.shared.clone(), self.jid.clone(), room.id());
        tasks::spawn(async move {
            let reading = async {
                tokio::time::sleep(pause).await;
                to.mailbox.half_empty().await;
                loop {
                    match read(&*shared.storage, id, Position(heard.position)).await {
                        Ok(missed) => return missed,
                        Err(error) => {
                            tracing::warn!(room = %jid, %error, "cannot read a client's missed room messages; retrying");
                            tokio::time::sleep(RETRY).await;
                        }
                    }
                }
            };
            // This task holds references that a shutdown waits for, so it must be cancellable.
            if let Some(missed) = shared.closing.run_until_cancelled(reading).await {
                let job = Job {
                    what: What::Read(to, missed),
                    done: None,
                };
                shared.tell(&jid, job).await;
            }
        });
    }

    /// Sends a client the page that was read for it. Rows that the room has not announced yet are left out: their commits are
    /// still pending here, and the client gets them with everybody else or from the next page.
    pub(crate) async fn tell_read(
        &mut self,
        to: &Arc<SessionHandle>,
        missed: MissedPage,
    ) -> Effects {
        let Known::Room(room) = &mut self.known else {
            return Effects::default();
        };
        let Some(DeliveryState::Behind(mut heard)) = room.delivery_state(to.key) else {
            return Effects::default();
        };
        let had = heard.position;
        if missed.floor.0 > had {
            return self.apply(Event::Lost(to.clone()));
        }
        let (mut refused, announced) = (None, room.now().position);
        for row in missed.rows.iter().filter(|row| row.pos.0 > had) {
            if row.pos.0 > announced {
                heard.position = heard.position.max(announced);
                break;
            }
            let told = match room.for_late_delivery(row) {
                Some(stanza) => {
                    delivery::tell_one(to, (stanza, row.pos.0), &self.shared.cache).await
                }
                None => Ok(()),
            };
            refused = told.err();
            if refused.is_some() {
                break;
            }
            heard.position = row.pos.0;
        }
        if refused.is_none() && heard.position >= announced {
            // The client's own presence may have changed too.
            let own = room.own_presence(to.key).map(|own| (own, 0));
            return match self.tell_news(to, heard, own).await {
                Told::Nothing => self.apply(Event::Lost(to.clone())),
                Told::Part | Told::All => Effects::default(),
            };
        }
        room.set_delivery_state(to.key, DeliveryState::Behind(heard));
        if refused != Some(Refused::Closed) {
            let pause = if heard.position > had {
                Duration::ZERO
            } else {
                RETRY
            };
            self.read_on(to.clone(), heard, pause);
        } else if self.is_visitor(to) {
            return self.apply(Event::Lost(to.clone()));
        }
        Effects::default()
    }
}
