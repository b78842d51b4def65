//! What other homes send, on its way to the part of the core that takes it.

mod handlers;

use std::sync::Arc;
use std::time::Duration;

use eider_xmpp::jid::Jid;
use eider_xmpp::stanza::{Kind, Stanza, error_reply};
use futures_util::future::BoxFuture;

use crate::account::cache::AccountCache;
use crate::account::changes::AccountChanges;
use crate::account::federation::RemoteDomains;
use crate::account::roster::Rosters;
use crate::admin::reload::Reloader;
use crate::c2s::anonymous::Anonymous;
use crate::c2s::mirrors::Mirrors;
use crate::c2s::session::SessionParts;
use crate::cluster::peers::{Arrival, Push, Taker, messages};
use crate::cluster::slots::{NOBODY, Run, Slot, Slots};
use crate::muc::is_farewell;
use crate::s2s::Federation;
use crate::sessions::control::Control;
use crate::sessions::federation::Outbound;
use crate::sessions::mailbox::Origin;
use crate::sessions::remote_sessions::origin;
use crate::xep::pep::Pep;

/// The slots of a dead run have their homes within this time.
const MIRRORS_KEPT: Duration = Duration::from_secs(120);

/// See the module's documentation.
pub(crate) struct Dispatcher {
    pub parts: Arc<SessionParts>,
    pub facts: Arc<AccountCache>,
    pub rosters: Arc<Rosters>,
    pub remote_domains: Arc<RemoteDomains>,
    pub servers: Arc<Federation>,
    pub pep: Arc<Pep>,
    pub changes: AccountChanges,
    pub mirrors: Arc<Mirrors>,
    pub anonymous: Anonymous,
    pub reloader: Option<Arc<Reloader>>,
}

impl Taker for Dispatcher {
    fn take(self: Arc<Self>, arrival: Arrival) -> BoxFuture<'static, ()> {
        let Arrival {
            source,
            parcel,
            receipt,
        } = arrival;
        parcel.dispatch(self, source, receipt)
    }

    fn pushed(&self, run: Run, key: u64, push: &Push) {
        let session = self.parts.sessions.take_push(run, key, push);
        // As a room does for the sessions of its own home.
        if let Some((session, from)) = session.zip(push.stanza.from())
            && origin(push) == Some(Origin::Answer)
            && is_farewell(&push.stanza)
            && self.parts.presence.is_room(from)
        {
            session.remove_directed(from);
        }
    }

    fn moved(&self, homes: &Slots, dead: &[Run]) -> Vec<(Slot, messages::Back)> {
        let sessions = &self.parts.sessions;
        if !dead.is_empty() {
            sessions.remote_sessions.are_dead(dead);
            self.parts.router.rooms().await_absent();
            // They may have changed something, and not have told.
            let peers = &sessions.peers;
            self.facts
                .forget_where(|name| !peers.serves(peers.slot(name)));
            self.rosters.forget_all();
            let (mirrors, dead) = (self.mirrors.clone(), dead.to_vec());
            tokio::spawn(async move {
                tokio::time::sleep(MIRRORS_KEPT).await;
                dead.into_iter().for_each(|run| mirrors.forget(run));
            });
        }
        self.streams_ended(homes, dead);
        if homes.is_empty() {
            return Vec::new();
        }
        // Who has them now has taken what it could: later they would come back as ghosts.
        let is_dead = |run| dead.contains(&run) || sessions.peers.mailboxes(run).is_none();
        drop(self.mirrors.inherit(is_dead, homes));
        self.seats(|room, own| homes.contains(&room) || homes.contains(&own))
    }

    fn have_heirs(&self, slots: &Slots) {
        let sessions = &self.parts.sessions;
        for session in sessions.all() {
            if slots.contains(&sessions.peers.slot(session.bare.as_str())) {
                let _ = session.mailbox.control(Control::Reconfigured);
            }
        }
    }
}

impl Dispatcher {
    /// Makes good what may be lost with other servers and components whose last home has not given them away.
    fn streams_ended(&self, homes: &Slots, dead: &[Run]) {
        let Some(views) = self.parts.sessions.peers.views() else {
            return;
        };
        let before = views.borrow().clone();
        let elsewhere = Slot::of_domains().chain([Slot::KEEPER]);
        let died = elsewhere.filter(|slot| dead.contains(&before.home(*slot)));
        let died: Slots = died.collect();
        let keeper = (homes.contains(&Slot::KEEPER)).then(|| before.home(Slot::KEEPER));
        let has_ended = |slot: &Slot| {
            let home = before.home(*slot);
            died.contains(slot) || home == NOBODY || keeper == Some(home)
        };
        let moved = Slot::of_domains().filter(|slot| homes.contains(slot));
        self.parts.presence.gap_in(moved.filter(has_ended));
        if !died.is_empty() {
            self.parts.router.rooms().visitors_have_missed(died);
        }
    }

    /// What rooms are told of sessions here that sit in them, where that is wanted for the slots of room and session.
    fn seats(&self, is_wanted: impl Fn(Slot, Slot) -> bool) -> Vec<(Slot, messages::Back)> {
        let (sessions, mut all) = (&self.parts.sessions, Vec::new());
        for session in sessions.all() {
            let own = sessions.peers.slot(session.bare.as_str());
            for seat in session.with_seats(|seats| seats.0.clone()) {
                let room = sessions.peers.slot(seat.address.bare_str());
                if is_wanted(room, own) {
                    let (who, position) = (sessions.who(&session), seat.position());
                    let address = seat.address;
                    all.push((
                        room,
                        messages::Back {
                            who,
                            address,
                            position,
                        },
                    ));
                }
            }
        }
        all
    }

    /// See [`messages::Seated`].
    fn seated(&self, run: Run, key: u64, address: Jid, position: i64) {
        let sessions = &self.parts.sessions;
        let Some(session) = sessions.remote_sessions.abroad(key) else {
            return;
        };
        session.seat(&address, position);
        // The room has moved on before this came.
        let (peers, room) = (&sessions.peers, sessions.peers.slot(address.bare_str()));
        if peers
            .views()
            .is_some_and(|view| view.borrow().home(room) != run)
        {
            let back = messages::Back {
                who: sessions.who(&session),
                address,
                position,
            };
            peers.send(room, &back, drop);
        }
    }

    /// Passes a stanza of another home on to another server or a component. Whoever waits for it learns where that fails.
    fn send_outward(&self, stanza: &Stanza) {
        let Err(error) = self
            .remote_domains
            .deliver_here(Outbound::fleeting(stanza.clone()))
        else {
            return;
        };
        let (peers, Some((from, to))) =
            (&self.parts.sessions.peers, stanza.from().zip(stanza.to()))
        else {
            return;
        };
        if stanza.kind() != Kind::Iq && self.parts.presence.is_room(from) {
            let missed = messages::Missed {
                room: from.bare(),
                visitor: to.clone(),
            };
            peers.send(peers.slot(from.bare_str()), &missed, drop);
        } else if stanza.kind() == Kind::Iq && from.is_domain() {
            peers
                .tell_all(|| error_reply(stanza, &error).map(|stanza| messages::Answer { stanza }));
        } else {
            self.parts.router.bounce(stanza, &error);
        }
    }
}
