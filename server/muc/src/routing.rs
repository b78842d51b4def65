//! Routes presence and operator commands to a room, which handles each as a `Job` from its queue.
//!
//! The methods of `Rooms` here reach only rooms on this server. `WeakRooms` is the entry point for the presence service, and also
//! forwards work as a peer message if the room's slot is on another cluster member. `peers.enter` decides that. It returns either
//! a *slot guard*, which keeps the room's slot from moving until the job is in the room's queue, or the slot to send the message
//! to. `peers.remote_slot` makes the same decision without keeping a guard.

use std::sync::{Arc, Weak};
use std::time::Duration;

use eider_base::errors::unconfirmed;
use eider_core::messages::writer::Stored;
use eider_core::peers::{SHORT_TIMEOUT, handled, messages};
use eider_core::presence::{InvitableRoom, RoomOrder, RoomPresence};
use eider_core::sessions::SessionHandle;
use eider_storage::{AccountId, PendingContact};
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::stanza::{PresenceType, Stanza, error_reply};
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::delivery;
use crate::room::{Event, Incoming};
use crate::service::{Rooms, Shared};
use crate::task::{Job, Work};

/// How long a session in a cluster waits for a room to handle its departure or new nickname: longer than a failover.
const SEAT_CHANGE_TIMEOUT: Duration = Duration::from_secs(30);

impl Rooms {
    /// Queues a presence for a room that runs on this server. The receiver completes when the room has handled it.
    pub async fn presence_locally(
        &self,
        from: &Arc<SessionHandle>,
        stanza: Stanza,
    ) -> oneshot::Receiver<Stored> {
        let (done, answer) = oneshot::channel();
        self.ask(from, stanza, Some(done)).await;
        answer
    }

    /// Tells a room on this server that a client is active again (XEP-0352), so that it sends the presence that it held back.
    /// Does nothing if the session is on another cluster member and has become inactive again.
    pub async fn awake_locally(&self, client: &Arc<SessionHandle>, room: &BareJid) {
        // `home` is the member that has a remote session, so it is `None` for a local one.
        if client.is_awake() || client.mailbox.home().is_none() {
            let work = Work::Awake(client.clone());
            self.0.enqueue(room, Job { work, done: None }).await;
        }
    }

    /// Tells the rooms that are loaded or followed on this server that an account is being removed.
    pub async fn account_gone_locally(&self, account: &BareJid) {
        if let Err(error) = self.0.load_rooms_of(account).await {
            tracing::warn!(%account, %error, "cannot notify the subscribers of a removed account's rooms");
        }
        for room in self.0.loaded(|_| true) {
            let work = Work::Event(Event::AccountGone(account.clone()));
            self.0.enqueue(&room, Job { work, done: None }).await;
        }
    }

    /// Stores and broadcasts an operator's message in a room on this server. The stanza's `to` is `room@service/nickname`, and
    /// occupants see that nickname as the sender. If the room refuses the message, `from` gets the error.
    ///
    /// # Errors
    /// The room is not on this server, or storing the message failed or was not confirmed.
    pub async fn post(&self, from: &Arc<SessionHandle>, stanza: Stanza) -> Result<(), StanzaError> {
        let retry_error = |text: &str| {
            let error = StanzaError::new(StanzaCondition::ResourceConstraint);
            error.kind(ErrorType::Wait).text(text)
        };
        let room = stanza.to().map(Jid::bare);
        let room = room.ok_or_else(|| StanzaError::new(StanzaCondition::BadRequest))?;
        let peers = &self.0.sessions.peers;
        let slot_guard = peers.try_guard_slot(peers.slot(room.as_str()));
        let slot_guard =
            slot_guard.ok_or_else(|| retry_error("the room is moving to another member"))?;
        let (done, answer) = oneshot::channel();
        let from = from.clone();
        let job = Job {
            work: Work::Event(Event::Posted(Incoming { from, stanza })),
            done: Some(done),
        };
        self.0.enqueue(&room, job).await;
        drop(slot_guard);
        match answer.await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(retry_error("the message could not be stored")),
            Err(_) => Err(unconfirmed()),
        }
    }

    /// Runs an operator's command in a room on this server, and waits until it is done.
    pub async fn run_order(&self, room: &BareJid, order: RoomOrder) {
        let (done, answer) = oneshot::channel();
        let job = Job {
            work: Work::Event(Event::Ordered(order)),
            done: Some(done),
        };
        self.0.enqueue(room, job).await;
        let _ = answer.await;
    }
}

/// The weak reference through which the presence service calls [`Rooms`]. Calls do nothing once the rooms have been dropped.
pub struct WeakRooms(pub Weak<Shared>);

impl RoomPresence for WeakRooms {
    fn presence<'a>(&'a self, from: &'a Arc<SessionHandle>, stanza: Stanza) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let (Some(rooms), Some(to)) = (self.0.upgrade().map(Rooms), stanza.to()) else {
                return;
            };
            let (sessions, is_join) = (&rooms.0.sessions, stanza.has("x", ns::MUC));
            let seat = from.with_seats(|seats| seats.get(to.bare_str()));
            // A session must not move before the answer to a departure or a new nickname, which nothing would replay. It waits
            // only briefly for other presence, so that the effects normally come before those of its next one to this room.
            let left = (seat.as_ref()).filter(|_| delivery::is_unavailable_presence(&stanza));
            let is_seat_change =
                left.is_some() || seat.as_ref().is_some_and(|seat| seat.address != *to);
            if let Some(seat) = left {
                from.with_departures(|departures| departures.add(&seat.address));
                from.changed();
            } else if stanza.presence_type() == Ok(PresenceType::Available)
                && from.with_departures(|departures| departures.forget(to.bare_str()))
            {
                from.changed();
            }

            match sessions.peers.enter(to) {
                Ok(slot_guard) => {
                    let answer = rooms.presence_locally(from, stanza).await;
                    drop(slot_guard);
                    if is_join {
                        let _ = answer.await;
                    } else if is_seat_change {
                        let _ = timeout(SEAT_CHANGE_TIMEOUT, answer).await;
                    } else if seat.is_some() {
                        let _ = timeout(SHORT_TIMEOUT, answer).await;
                    }
                }
                // The room is on another member, or earlier peer messages to its slot must not be overtaken. A join gets an error
                // if no answer comes.
                Err(slot) => {
                    let peer_message = messages::SessionStanza {
                        who: sessions.describe(from),
                        stanza,
                    };
                    let answer = sessions.peers.ask(slot, &peer_message);
                    if is_join {
                        if answer.get().await.is_none()
                            && let Some(error) = error_reply(&peer_message.stanza, &unconfirmed())
                        {
                            delivery::answer(from, error);
                        }
                    } else if is_seat_change {
                        let _ = timeout(SEAT_CHANGE_TIMEOUT, answer.get()).await;
                    } else {
                        handled([answer]).await;
                    }
                }
            }
            if let Some(seat) = left {
                from.remove_directed(&seat.address);
            }
            if is_join {
                // A join produces many stanzas. Waiting until the session has taken them keeps repeated joins from growing its
                // queue without limit.
                from.mailbox.wait_until_drained().await;
            }
        })
    }

    fn awake<'a>(&'a self, client: &'a Arc<SessionHandle>, room: &'a BareJid) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let Some(rooms) = self.0.upgrade().map(Rooms) else {
                return;
            };
            let sessions = &rooms.0.sessions;
            match sessions.peers.remote_slot(&room.to_jid()) {
                Some(slot) => {
                    let awake = messages::Awake {
                        who: sessions.describe(client),
                        room: room.clone(),
                    };
                    // The answer is not needed.
                    sessions.peers.send(slot, &awake, drop);
                }
                None => rooms.awake_locally(client, room).await,
            }
        })
    }

    fn account_gone<'a>(&'a self, account: &'a BareJid) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if let Some(rooms) = self.0.upgrade().map(Rooms) {
                rooms.account_gone_locally(account).await;
                let gone = messages::AccountGone {
                    account: account.clone(),
                };
                rooms.0.sessions.peers.ask_all(&gone).await;
            }
        })
    }

    fn subscriptions_changed<'a>(
        &'a self,
        room: &'a BareJid,
        accounts: Vec<BareJid>,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if let Some(rooms) = self.0.upgrade().map(Rooms) {
                // The last argument identifies the session that made the change. It is 0 because no session did.
                rooms.subscriptions_changed(room, accounts, 0).await;
            }
        })
    }

    fn invitable<'a>(
        &'a self,
        inviter: &'a BareJid,
    ) -> BoxFuture<'a, Result<Vec<InvitableRoom>, eider_storage::Error>> {
        Box::pin(async move {
            match self.0.upgrade().map(Rooms) {
                Some(rooms) => rooms.invitable(inviter).await,
                None => Ok(Vec::new()),
            }
        })
    }

    fn invite_by_link<'a>(
        &'a self,
        room: AccountId,
        inviter: &'a BareJid,
        invitee: &'a BareJid,
    ) -> BoxFuture<'a, Option<()>> {
        Box::pin(async move {
            let rooms = Rooms(self.0.upgrade()?);
            rooms.invite_by_link(room, inviter, invitee).await
        })
    }

    fn explain_closed_link<'a>(&'a self, used: &'a PendingContact) -> BoxFuture<'a, Option<()>> {
        Box::pin(async move { Rooms(self.0.upgrade()?).explain_closed_link(used).await })
    }

    fn order<'a>(&'a self, room: &'a BareJid, order: RoomOrder) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let Some(rooms) = self.0.upgrade().map(Rooms) else {
                return;
            };
            let peers = &rooms.0.sessions.peers;
            let Some(slot) = peers.remote_slot(&room.to_jid()) else {
                return rooms.run_order(room, order).await;
            };
            let order = messages::RoomOrder {
                room: room.clone(),
                order: order.into(),
            };
            peers.ask(slot, &order).get().await;
        })
    }
}
