//! Connects sessions to the rooms that their account is subscribed to. This runs on the server that has the session.
//!
//! A session keeps a [`Seat`] for each subscription, with the last message that it has received. It *reports* that position to
//! the room, as an occupant does after a failover (`rejoin.rs`). The room then sends it the messages that it has missed (the
//! *replay*), followed by new events. The session drops any message that it gets twice. Rooms therefore store nothing about these
//! sessions. A room that has nothing to replay is not loaded for a report (`parked.rs`).
//!
//! Progress is measured in positions of the room's archive. A seat starts at `since`, and `heard` is the last message queued for
//! the client; its `position` is the greater of the two. In a stored membership, `last` is the room's newest message, `floor` the
//! newest deleted one, and `delivered` the last that the account is known to have received. In its subscription, `after` is where
//! the archive ended when the account subscribed to messages, and `nodes` are the kinds of events that it wants.
//!
//! A session's seats are updated and reported under its `subscriptions_lock`, so that rooms get the reports in order.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use eider_base::{retry, tasks};
use eider_core::conversations::recent_subscriptions;
use eider_core::messages::writer::Stored;
use eider_core::peers::{handled, messages};
use eider_core::sessions::SessionHandle;
use eider_core::sessions::joined_rooms::{Seat, Subscribed};
use eider_core::sessions::mailbox::Delivery;
use eider_storage::{AccountId, Error, Position, RoomMembership};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::muc::sub::{self, Nodes};
use eider_xmpp::payload::stanza_id;
use eider_xmpp::stanza::Stanza;
use futures_util::future::{BoxFuture, join_all};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::followers::FollowerJob;
use super::subscriber_event;
use crate::access::archive_config;
use crate::catch_up::RETRY_DELAY;
use crate::delivery;
use crate::effects::spawn_job;
use crate::service::{Rooms, Shared};
use crate::task::{Job, Task, Work};

/// The most subscriptions of one account that take effect. Only operators can create that many.
const SEATS_MAX: u32 = 10_000;
/// How long a change waits for an account's sessions. After that, they are updated in the background.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of accounts whose sessions are updated at once.
const ACCOUNTS_AT_ONCE: usize = 64;

/// Why a session reports to its rooms.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Follow {
    /// It has sent initial presence.
    Available,
    /// Its client wants none of the messages that it has missed so far.
    SkipsReplay,
    /// It has been restored, and waits for its client.
    Restored,
    /// It has a stream again.
    Resumed,
    /// The subscription to a room has changed at the request of the session with this key.
    Changed(BareJid, u64),
}

impl Follow {
    /// The one room to read again, unless the session has so many `seats` that a change can displace or admit another room.
    fn only_room(&self, seats: usize) -> Option<&BareJid> {
        match self {
            Follow::Changed(room, _) if seats < SEATS_MAX as usize => Some(room),
            _ => None,
        }
    }

    /// Whether the client needs no event about the start or end of its subscription to `room`: it has made the change itself, or
    /// it has just logged in and has yet to list its subscriptions.
    fn is_clients_own(&self, room: &BareJid, session: &SessionHandle) -> bool {
        match self {
            Follow::Available | Follow::SkipsReplay => true,
            Follow::Restored | Follow::Resumed => false,
            Follow::Changed(changed, by) => changed == room && *by == session.key,
        }
    }
}

fn seats_of(session: &SessionHandle) -> Vec<Seat> {
    session.with_seats(|seats| seats.subscribed().cloned().collect())
}

/// Compares room ids, so that a seat does not match a later room with the same address.
fn is_seat_of(seat: &Seat, membership: &RoomMembership) -> bool {
    seat.subscription
        .is_some_and(|subscribed| subscribed.room == membership.room.id.0)
}

/// Tells a client that its subscription has started, or else ended. An event without a nickname means the end.
fn announce(session: &SessionHandle, room: &BareJid, membership: Option<&RoomMembership>) {
    let nick = membership.and_then(|row| row.entry.nick.as_deref());
    let event = subscriber_event(room, nick.is_some(), Some(session.bare.as_str()), nick);
    let _ = session.mailbox.push(Delivery::copy(event));
}

impl Shared {
    /// Whether the account's host allows subscriptions.
    pub(super) fn may_subscribe(&self, account: &BareJid) -> bool {
        let config = self.config.borrow();
        config
            .host(account.domain())
            .is_some_and(|host| host.rooms.subscriptions)
    }

    /// The subscriptions of an account that are in effect, by room.
    pub(super) async fn subscriptions_of(
        &self,
        account: &BareJid,
    ) -> Result<BTreeMap<BareJid, RoomMembership>, Error> {
        if !self.may_subscribe(account) {
            return Ok(BTreeMap::new());
        }
        let recent = recent_subscriptions(&*self.storage, account.as_str(), SEATS_MAX).await?;
        if recent.is_truncated {
            tracing::warn!(%account, limit = SEATS_MAX, "an account has too many subscriptions; the least recent are ignored");
        }
        let all = recent
            .items
            .into_iter()
            .filter_map(|row| Some((BareJid::parse(&row.jid).ok()?, row)));
        Ok(all
            .filter(|(room, _)| self.limits(room.domain()).subscriptions)
            .collect())
    }

    /// Like [`Shared::subscriptions_of`], but reads `only` one room if that is given.
    async fn subscriptions_in(
        &self,
        account: &BareJid,
        only: Option<&BareJid>,
    ) -> Result<BTreeMap<BareJid, RoomMembership>, Error> {
        let Some(room) = only else {
            return self.subscriptions_of(account).await;
        };
        if !self.may_subscribe(account) || !self.limits(room.domain()).subscriptions {
            return Ok(BTreeMap::new());
        }

        let name = room.localpart().unwrap_or_default();
        let row = self
            .storage
            .room_subscription(room.domain(), name, account.as_str())
            .await?;
        Ok(BTreeMap::from_iter(row.map(|row| (room.clone(), row))))
    }

    /// Where the replay starts for a session that has received everything up to `received`, and whether it leaves nothing out. It
    /// leaves out messages that have been deleted, and all but the newest `rooms.replay_messages`. Messages from before the
    /// subscription do not count as left out.
    async fn replay_start(
        &self,
        room: &BareJid,
        membership: &RoomMembership,
        received: Position,
    ) -> Result<(Position, bool), Error> {
        let subscription = membership.entry.subscription.unwrap_or_default();
        if !subscription.has_messages() {
            return Ok((membership.last, true));
        }
        let wanted = received.max(subscription.after);
        let limit = self.with_host(room.domain(), |host| host.rooms.replay_messages);
        let mut start = wanted.max(membership.floor);
        // Positions can jump, so their difference is only an upper limit for the number of messages.
        if membership.last.0 - start.0 > i64::from(limit) {
            start = self.limit_replay(membership.room.id, start, limit).await?;
        }
        Ok((start, start == wanted))
    }

    /// Makes a session's seats match the stored subscriptions, and tells its client about changes that it has not made itself.
    /// Returns the seats to report to their rooms: the new ones, and that of the room which `Follow::Changed` names.
    ///
    /// The turn limits how many sessions read the database at once. Seats without a subscription belong to joined rooms, and stay
    /// as they are. A subscription is *replayable* if the archive has all its events.
    async fn update_seats(
        &self,
        session: &SessionHandle,
        reason: &Follow,
    ) -> Result<Vec<Seat>, Error> {
        let _turn = self.turns.following.turn().await;
        let seats = seats_of(session);
        let only = reason.only_room(seats.len());
        let stored = self.subscriptions_in(&session.bare, only).await?;
        let is_compared =
            |seat: &Seat| only.is_none_or(|room| seat.address.bare_str() == room.as_str());

        // `old` ends up with the seats of ended subscriptions. `continuing` has the other subscriptions, by room id.
        let mut old = BTreeMap::new();
        for seat in seats.into_iter().filter(is_compared) {
            old.insert(seat.address.bare(), seat);
        }
        let (mut added, mut to_report) = (Vec::new(), Vec::new());
        let mut continuing = HashMap::new();
        for (room, membership) in &stored {
            let nodes = Nodes(membership.entry.subscription.unwrap_or_default().nodes);
            let is_archived = archive_config(&self.config.borrow(), membership).is_some();
            let subscribed = Subscribed {
                room: membership.room.id.0,
                is_replayable: is_archived && nodes.is_replayable(),
            };
            let subscription = Some(subscribed);
            if let Some(seat) = old.remove(room).filter(|seat| is_seat_of(seat, membership)) {
                continuing.insert(subscribed.room, subscribed);
                if matches!(reason, Follow::Changed(changed, _) if changed == room) {
                    to_report.push(Seat {
                        subscription,
                        ..seat
                    });
                }
            } else {
                let received = match reason {
                    Follow::SkipsReplay => membership.last,
                    _ => membership.delivered,
                };
                let (start, _) = self.replay_start(room, membership, received).await?;
                added.push(Seat::new(room.to_jid(), start.0, subscription));
            }
        }
        session.with_seats(|seats| {
            seats.0.retain_mut(|seat| {
                if let Some(before) = seat.subscription
                    && is_compared(seat)
                {
                    seat.subscription = continuing.get(&before.room).copied();
                    return seat.subscription.is_some();
                }
                true
            });
            seats.0.extend_from_slice(&added);
            session.changed();
        });
        for seat in old.values().chain(&added) {
            let room = seat.address.bare();
            if !reason.is_clients_own(&room, session) {
                announce(session, &room, stored.get(&room));
            }
        }
        to_report.append(&mut added);
        Ok(to_report)
    }
}

impl Rooms {
    /// Connects a session to its account's subscribed rooms, in the background.
    pub fn follow(&self, session: &Arc<SessionHandle>, reason: Follow) {
        drop(self.start_following(session, reason));
    }

    /// Places a session at the end of its subscribed rooms, so that its initial presence replays only what arrives from now on.
    pub(super) async fn skip_replay(&self, session: &Arc<SessionHandle>) -> Result<(), Error> {
        let _lock = session.subscriptions_lock().lock().await;
        // After initial presence, the replay has already started.
        if !session.takes_messages() {
            self.0.update_seats(session, &Follow::SkipsReplay).await?;
        }
        Ok(())
    }

    /// Spawns the task that updates and reports a session's seats. Returns `None` if the session cannot have subscriptions.
    fn start_following(
        &self,
        session: &Arc<SessionHandle>,
        reason: Follow,
    ) -> Option<JoinHandle<Option<()>>> {
        if session.account.is_none() || !self.0.may_subscribe(&session.bare) {
            return None;
        }
        let (rooms, session) = (self.clone(), session.clone());
        let work = async move {
            let _lock = session.subscriptions_lock().lock().await;
            // The seats that the session already has can be reported without reading the database.
            if !matches!(reason, Follow::Changed(..)) {
                rooms.report_seats(&session, seats_of(&session)).await;
            }
            // Then read the stored subscriptions, and retry until the database answers. A restored session does this when it is
            // resumed. A session that is unavailable or has a negative priority gets no events.
            while reason != Follow::Restored
                && session.takes_messages()
                && !session.ended().is_cancelled()
            {
                match rooms.0.update_seats(&session, &reason).await {
                    Ok(seats) => return rooms.report_seats(&session, seats).await,
                    Err(error) => {
                        retry::report_if_permanent("read subscriptions to rooms", &error);
                        tracing::debug!(%error, "cannot read an account's subscriptions to rooms; retrying")
                    }
                }
                sleep(RETRY_DELAY).await;
            }
        };
        Some(tasks::spawn(
            self.0.closing.clone().run_until_cancelled_owned(work),
        ))
    }

    /// Sends each room the position of its seat: directly if the room is on this member, or else by peer message. A seat is
    /// skipped if the session gets no messages, or has no stream and can catch up from the archive later.
    async fn report_seats(&self, session: &Arc<SessionHandle>, mut seats: Vec<Seat>) {
        let (sessions, mut answers) = (&self.0.sessions, Vec::new());
        seats.retain(|seat| session.needs(seat));
        for seat in seats {
            let (position, address) = (seat.position(), seat.address);
            // The guard keeps the room on this member during the call. Without a guard, `enter` returns the slot to whose home
            // the report must be sent. `Back` is that report, and `describe` lets the other member send stanzas to the session.
            match sessions.peers.enter(&address) {
                Ok(_slot_guard) => {
                    self.report_rejoin(session.clone(), address, position, None)
                        .await
                }
                Err(slot) => {
                    let back = messages::Back {
                        who: sessions.describe(session),
                        address,
                        position,
                    };
                    answers.push(sessions.peers.ask(slot, &back));
                }
            }
        }
        handled(answers).await;
    }

    /// Stops the events of subscribed rooms, in the background, if a session has ended, gets no messages, or has no stream and
    /// can catch up from the archive later. It keeps its seats.
    pub fn unfollow(&self, session: &Arc<SessionHandle>) {
        if session.with_seats(|seats| seats.subscribed().next().is_none()) {
            return;
        }
        let (rooms, session) = (self.clone(), session.clone());
        let work = async move {
            let _lock = session.subscriptions_lock().lock().await;
            let (peers, key) = (&rooms.0.sessions.peers, session.key);
            let mut seats = seats_of(&session);
            seats.retain(|seat| !session.needs(seat) || session.ended().is_cancelled());
            for seat in seats {
                let (account, room) = (session.bare.clone(), seat.address.bare());
                match peers.enter(&seat.address) {
                    Ok(_slot_guard) => rooms.unfollow_locally(&room, key).await,
                    Err(slot) => peers.send(slot, &messages::Unfollow { account, room, key }, drop),
                }
            }
        };
        tasks::spawn(self.0.closing.clone().run_until_cancelled_owned(work));
    }

    /// Tells a room on this server that the session `key` wants no more events.
    pub async fn unfollow_locally(&self, room: &BareJid, key: u64) {
        self.0.parked.remove(room, key);
        if self.0.is_loaded(room) {
            let work = Work::Follower(FollowerJob::Leave(key));
            self.0.enqueue(room, Job { work, done: None }).await;
        }
    }

    /// Updates the sessions of these accounts, wherever they are. `by` is the key of the session that made the change, or 0.
    pub(crate) async fn subscriptions_changed(
        &self,
        room: &BareJid,
        accounts: Vec<BareJid>,
        by: u64,
    ) {
        let peers = &self.0.sessions.peers;
        for chunk in accounts.chunks(ACCOUNTS_AT_ONCE) {
            let (mut local, mut answers) = (Vec::new(), Vec::new());
            for account in chunk {
                let change = messages::SubscriptionChanged {
                    account: account.clone(),
                    room: room.clone(),
                    by,
                };
                match peers.remote_slot(&account.to_jid()) {
                    None => local.push(self.subscription_changed_locally(change)),
                    Some(slot) => answers.push(peers.ask(slot, &change)),
                }
            }
            join_all(local).await;
            handled(answers).await;
        }
    }

    /// Updates an account's sessions on this server, and its state in the conversation.
    pub async fn subscription_changed_locally(&self, change: messages::SubscriptionChanged) {
        let mut updates = Vec::new();
        for session in self.0.sessions.of(change.account.as_str()) {
            let reason = Follow::Changed(change.room.clone(), change.by);
            updates.extend(self.start_following(&session, reason));
        }
        if let Some(push) = self.0.post.delivery.push().cloned() {
            updates.push(tasks::spawn(async move {
                push.note_subscription(&change.account, &change.room).await;
                Some(())
            }));
        }
        let _ = timeout(UPDATE_TIMEOUT, join_all(updates)).await;
    }

    /// Checks for a resuming session that the replay will leave out none of the messages that it has missed. If the database
    /// fails, the answer is yes, and the rooms later replay beyond the limit. `None` if there is nothing to check.
    pub fn can_replay(&self, session: &Arc<SessionHandle>) -> Option<JoinHandle<bool>> {
        if !session.takes_messages() || !self.0.may_subscribe(&session.bare) {
            return None;
        }
        let (shared, session) = (self.0.clone(), session.clone());
        Some(tasks::spawn(async move {
            let stored = shared.subscriptions_of(&session.bare).await;
            let seats = seats_of(&session);
            for (room, membership) in stored.unwrap_or_default() {
                // A session that was saved right after its login has no seats yet.
                let seat = seats.iter().find(|seat| is_seat_of(seat, &membership));
                let received = seat.map_or(membership.delivered, |seat| Position(seat.position()));
                match shared.replay_start(&room, &membership, received).await {
                    Ok((_, true)) => {}
                    Ok((_, false)) => return false,
                    Err(_) => break,
                }
            }
            true
        }))
    }

    /// Stores how far a session's client has received the messages of its subscriptions, so that the next login continues there.
    pub fn save_delivered(
        &self,
        session: &SessionHandle,
        unacknowledged: &[Stanza],
    ) -> BoxFuture<'static, ()> {
        // For each room, find the position of the oldest unacknowledged message. `sub::unwrap` takes the room's message out of a
        // subscription's event, and `locate` decodes its stanza-id into the room's id and the position. The stanzas are read
        // newest first, so that the oldest one overwrites the others.
        let mut first_missing: HashMap<AccountId, i64> = HashMap::new();
        for stanza in unacknowledged.iter().rev() {
            let message = sub::unwrap(stanza).unwrap_or_else(|| stanza.clone());
            let id = message
                .from()
                .and_then(|from| stanza_id::id_by(&message, from.bare_str()));
            first_missing.extend(id.and_then(|id| self.0.ids.messages.locate(&id)));
        }
        // The client has received the messages that were queued for it, up to just before the first unacknowledged one. Nothing
        // is stored for a seat that has not got past its start.
        let progress = |seat: Seat| {
            let room = AccountId(seat.subscription?.room);
            let position = first_missing
                .get(&room)
                .map_or(seat.heard, |missing| seat.heard.min(missing - 1));
            (position > seat.since).then_some((room, Position(position)))
        };
        let rooms: Vec<_> = seats_of(session).into_iter().filter_map(progress).collect();
        let (storage, account) = (self.0.storage.clone(), session.bare.clone());
        Box::pin(async move {
            if !rooms.is_empty()
                && let Err(error) = storage.room_delivered(account.as_str(), &rooms).await
            {
                tracing::debug!(%error, "cannot store what a subscriber has received; it will be sent again");
            }
        })
    }
}

impl Task {
    /// Updates the sessions of accounts whose subscription has changed, and then answers the request for it, if any.
    pub(crate) fn report_subscriptions(
        &self,
        accounts: Vec<BareJid>,
        reply: Option<(Arc<SessionHandle>, Stanza)>,
        done: &mut Option<oneshot::Sender<Stored>>,
    ) {
        let (rooms, room) = (Rooms(self.shared.clone()), self.jid.clone());
        // `done` signals that the room's job has finished. A job with a reply is finished only when the reply has been sent, so
        // the background task takes `done` over.
        let done = done.take_if(|_| reply.is_some());
        let work = async move {
            let by = reply.as_ref().map_or(0, |(to, _)| to.key);
            let updating = rooms.subscriptions_changed(&room, accounts, by);
            rooms.0.closing.run_until_cancelled(updating).await;
            if let Some((to, reply)) = reply {
                delivery::answer(&to, reply);
            }
        };
        spawn_job(work, done);
    }
}
