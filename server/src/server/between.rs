//! What other homes send, on its way to the part of the core that takes it.

use std::sync::Arc;
use std::time::Duration;

use eider_storage::AccountId;
use eider_xmpp::jid::Jid;
use eider_xmpp::stanza::{Kind, PresenceType, Stanza, error_reply};
use futures_util::future::BoxFuture;

use crate::account::apart::own_side;
use crate::account::changes::AccountChanges;
use crate::account::facts::AccountFacts;
use crate::account::outside::Outside;
use crate::account::roster::Rosters;
use crate::account::writer::SERVICE_WEIGHT;
use crate::admin::reload::Reloader;
use crate::admin::{components, federation, sessions};
use crate::c2s::anonymous::Anonymous;
use crate::c2s::mirrors::Mirrors;
use crate::c2s::session::SessionParts;
use crate::component::muc::is_farewell;
use crate::peers::{Arrival, Parcel, Push, Receipt, Reply, Taker};
use crate::s2s::Federation;
use crate::sessions::control::Control;
use crate::sessions::elsewhere::{Elsewhere as _, Outbound};
use crate::sessions::guests::origin;
use crate::sessions::mailbox::Origin;
use crate::sessions::resends::elsewhere::doubt_of;
use crate::slots::{NOBODY, Run, Slot, Slots};
use crate::stream::Kick;
use crate::xep::pep::Pep;

/// The slots of a dead run have their homes within this time.
const MIRRORS_KEPT: Duration = Duration::from_secs(120);

/// See the module's documentation.
pub(super) struct Between {
    pub parts: Arc<SessionParts>,
    pub facts: Arc<AccountFacts>,
    pub rosters: Arc<Rosters>,
    pub outside: Arc<Outside>,
    pub servers: Arc<Federation>,
    pub pep: Arc<Pep>,
    pub changes: AccountChanges,
    pub mirrors: Arc<Mirrors>,
    pub anonymous: Anonymous,
    pub reloader: Option<Arc<Reloader>>,
}

/// Does what may wait for other members or for clients beside what its sender sends next.
fn aside(receipt: Receipt, work: impl Future<Output = Reply> + Send + 'static) {
    drop(receipt.begun());
    tokio::spawn(async move { receipt.answer(&work.await) });
}

impl Taker for Between {
    fn take(self: Arc<Self>, arrival: Arrival) -> BoxFuture<'static, ()> {
        let Arrival {
            run,
            parcel,
            repeated,
            receipt,
        } = arrival;
        // The most frequent apart: each has room for its own work alone.
        match parcel {
            Parcel::Message {
                stanza,
                weight,
                is_behind,
                doubt,
            } => Box::pin(async move {
                let (router, doubt) = (&self.parts.router, doubt_of(doubt, repeated, &stanza));
                let sent = (weight, is_behind);
                router.receive(stanza, sent, (run, doubt), receipt).await;
            }),
            Parcel::RoomMessage(who, stanza, kept, doubt) => Box::pin(async move {
                let (router, doubt) = (&self.parts.router, doubt_of(doubt, repeated, &stanza));
                let (from, said) = (self.parts.sessions.guest(run, who), (stanza, kept));
                router.receive_for_room(&from, said, doubt, receipt).await;
            }),
            Parcel::Mirror(news) => {
                if self.mirrors.take(run, news) {
                    receipt.answer(&Reply::Done);
                }
                Box::pin(std::future::ready(()))
            }
            // One after the other: a stream that broke and the next one may both have brought it.
            Parcel::Arrived(stanza, doubt) => Box::pin(async move {
                let doubt = doubt_of(doubt, repeated, &stanza);
                self.parts.router.arrive_apart(stanza, run, doubt).await;
                receipt.answer(&Reply::Done);
            }),
            parcel => Box::pin(self.of_sessions(run, parcel, receipt)),
        }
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

    fn moved(&self, homes: &Slots, dead: &[Run]) -> Vec<(Slot, Parcel)> {
        let sessions = &self.parts.sessions;
        if !dead.is_empty() {
            sessions.guests.are_dead(dead);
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

impl Between {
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
    fn seats(&self, is_wanted: impl Fn(Slot, Slot) -> bool) -> Vec<(Slot, Parcel)> {
        let (sessions, mut all) = (&self.parts.sessions, Vec::new());
        for session in sessions.all() {
            let own = sessions.peers.slot(session.bare.as_str());
            for seat in session.with_seats(|seats| seats.0.clone()) {
                let room = sessions.peers.slot(seat.address.bare_str());
                if is_wanted(room, own) {
                    let (who, position) = (sessions.who(&session), seat.position());
                    all.push((room, Parcel::Back(who, seat.address, position)));
                }
            }
        }
        all
    }

    /// See [`Parcel::Seated`].
    fn seated(&self, run: Run, key: u64, address: Jid, position: i64) {
        let sessions = &self.parts.sessions;
        let Some(session) = sessions.guests.abroad(key) else {
            return;
        };
        session.seat(&address, position);
        // The room has moved on before this came.
        let (peers, room) = (&sessions.peers, sessions.peers.slot(address.bare_str()));
        if peers
            .views()
            .is_some_and(|view| view.borrow().home(room) != run)
        {
            let back = Parcel::Back(sessions.who(&session), address, position);
            peers.send(room, &back, drop);
        }
    }

    /// Passes a stanza of another home on to another server or a component. Whoever waits for it learns where that fails.
    fn send_outward(&self, stanza: &Stanza) {
        let Err(error) = self
            .outside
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
            let missed = Parcel::Missed(from.bare(), to.clone());
            peers.send(peers.slot(from.bare_str()), &missed, drop);
        } else if stanza.kind() == Kind::Iq && from.is_domain() {
            peers.tell_all(|| error_reply(stanza, &error).map(Parcel::Answer));
        } else {
            self.parts.router.bounce(stanza, &error);
        }
    }

    /// What sessions of other homes want.
    async fn of_sessions(self: Arc<Self>, run: Run, parcel: Parcel, receipt: Receipt) {
        let (router, presence) = (&self.parts.router, &self.parts.presence);
        let guest = |who| self.parts.sessions.guest(run, who);
        match parcel {
            Parcel::Stanza(who, stanza) if stanza.kind() != Kind::Presence => {
                return router.answer_guest(guest(who), stanza, receipt);
            }
            Parcel::Stanza(who, probe) if probe.presence_type() == Ok(PresenceType::Probe) => {
                let (presence, from) = (presence.clone(), guest(who));
                return aside(receipt, async move { presence.probed(&from, &probe).await });
            }
            Parcel::Stanza(who, stanza) => {
                let handled = router.rooms().presence_here(&guest(who), stanza).await;
                return drop(tokio::spawn(async move {
                    let _ = handled.await;
                    receipt.answer(&Reply::Done);
                }));
            }
            Parcel::Back(who, address, position) => {
                let rooms = router.rooms();
                rooms.come_back(guest(who), address, position).await;
            }
            Parcel::Awake(who, room) => router.rooms().awake_here(&guest(who), &room).await,
            Parcel::Show(who, contact, before) => {
                presence.show_guest(&guest(who), &contact, before).await;
            }
            Parcel::Presence(to, stanza) => presence.tell_here(&to, &stanza).await,
            Parcel::Directed(to, stanza) => presence.deliver_here(&to, &stanza).await,
            Parcel::Subscription(stanza) => {
                return receipt.answer(&presence.subscription_here(&stanza).await);
            }
            Parcel::Shown {
                from,
                to,
                gone,
                is_news,
            } => {
                let presence = presence.clone();
                return aside(receipt, async move {
                    presence.shown_here(&from, &to, gone, is_news).await;
                    Reply::Done
                });
            }
            parcel => return Box::pin(self.of_services(parcel, run, receipt)).await,
        }
        receipt.answer(&Reply::Done);
    }

    /// What rooms, pubsub nodes, other servers and administrators have for accounts and sessions here.
    async fn of_services(self: Arc<Self>, parcel: Parcel, run: Run, receipt: Receipt) {
        let (router, changes) = (self.parts.router.clone(), self.changes.clone());
        match parcel {
            Parcel::Whispered(stanza, kept) => {
                if let Some(own) = own_side(stanza, kept) {
                    let _ = self.parts.writer.submit(own, SERVICE_WEIGHT).await;
                }
            }
            Parcel::Bounce(reply) => router.bounce_here(&reply),
            Parcel::Resources(account, node) => {
                return receipt.answer(&Reply::saying(&self.pep.resources(&account, &node)));
            }
            Parcel::Notice(to, notice, true) => self.pep.notify_here(&to, &notice).await,
            Parcel::Notice(to, notice, false) => router.pubsub().notify_here(&to, &notice).await,
            Parcel::LastItems(viewer, account) => self.pep.show_last_items(&viewer, &account),
            Parcel::Outward(stanza, true) => return self.outside.keep_here(stanza, receipt),
            Parcel::Outward(stanza, false) => self.send_outward(&stanza),
            Parcel::Missed(room, visitor) => router.rooms().has_missed(&room, visitor).await,
            Parcel::HalfEmpty(domain) => {
                return aside(receipt, async move {
                    self.outside.half_empty(&domain).await;
                    Reply::Done
                });
            }
            Parcel::Returned(reply) => {
                return receipt.answer(&Reply::saying(&router.keep_here(&reply).await));
            }
            Parcel::NotTold(from, to) => self.parts.presence.not_told(&from, &to),
            Parcel::RoomOrder(room, order) => {
                return aside(receipt, async move {
                    router.rooms().order_here(&room, &order).await
                });
            }
            Parcel::Change(account, change) => {
                let config = self.parts.config.borrow().clone();
                let changed = async move { changes.asked(config, &account, &change).await };
                return aside(receipt, changed);
            }
            Parcel::Kick(jid) => {
                let kicked = async move { changes.kick_here(&jid, Kick::Administrator).await };
                return aside(receipt, async move { Reply::saying(&kicked.await) });
            }
            parcel => return self.of_runs(parcel, run, receipt).await,
        }
        receipt.answer(&Reply::Done);
    }

    /// What runs tell each other.
    async fn of_runs(&self, parcel: Parcel, run: Run, receipt: Receipt) {
        let (parts, guests) = (&self.parts, &self.parts.sessions.guests);
        match parcel {
            Parcel::Answer(reply) => {
                if let Some(from) = reply.from().filter(|_| !parts.router.is_awaited(&reply)) {
                    self.pep.answered(&self.outside.visitor(from), &reply);
                }
            }
            Parcel::Reopened(slots) => {
                for (room, back) in self.seats(|room, _| slots.contains(&room)) {
                    parts.sessions.peers.send(room, &back, drop);
                }
            }
            Parcel::Gap(domain) => parts.presence.gap(&domain),
            Parcel::Met(domain) => {
                parts.resends.elsewhere.stream_elsewhere(&domain);
                parts.presence.met(&domain);
            }
            Parcel::Talkers => {
                return receipt.answer(&Reply::saying(&parts.sessions.peers.talkers()));
            }
            Parcel::Federation(wanted) => {
                return receipt.answer(&federation::asked(&self.servers, &wanted));
            }
            Parcel::FactsChanged(account) => {
                self.facts.forget_here(account.as_str());
                guests.may_block(&account);
            }
            Parcel::RosterChanged(account) => self.rosters.forget_here(AccountId(account)),
            Parcel::AccountGone(account) => parts.router.rooms().account_gone_here(&account).await,
            Parcel::ComponentsChanged => {
                if let Some(reloader) = &self.reloader
                    && let Err(error) = components::take_up(&*parts.storage, reloader).await
                {
                    tracing::warn!(%error, "the components that were added are not known here");
                }
            }
            Parcel::BanList(reader, list, added, gone, is_purged) => {
                let rooms = parts.router.rooms();
                rooms
                    .ban_list_news((&reader, &list), (&added, &gone), is_purged)
                    .await;
            }
            Parcel::Sessions(account) => {
                let here = sessions::here(&parts.sessions, account.as_deref());
                return receipt.answer(&Reply::saying(&here));
            }
            Parcel::Seated(key, address, position) => {
                self.seated(run, key, address, position);
            }
            Parcel::Full(account, key, is_full) => guests.is_full(&account, key, is_full),
            Parcel::Gone(account, key) => guests.is_gone(&account, key),
            Parcel::Anonymous(session) => self.anonymous.keep(run, session),
            Parcel::Unmirror(key) => self.mirrors.remove(run, key),
            _ => return,
        }
        receipt.answer(&Reply::Done);
    }
}
