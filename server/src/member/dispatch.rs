//! Passes messages from other cluster members to the code that handles them, and reacts when slots move to a new home.
//!
//! `Slot::KEEPER` is the slot for what a cluster has only once, such as components, and its home is the keeper. The home of a
//! remote domain's slot has the outgoing streams to that domain.
//!
//! A room sends its stanzas directly to the members that have its occupants' sessions. When the room or a session moves, the
//! session's member therefore reports the seat to the room in a `Back` message. That message has the last position in the room's
//! archive that the session has received, so that the room can continue from there.

mod groups;
mod handlers;
pub(super) mod mirrors;
mod rooms;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use eider_admin::groups::SharedGroups;
use eider_admin::runtime::reload::Reloader;
use eider_admin::socket::Starting;
use eider_base::fault::Pause;
use eider_base::slots::{NOBODY, Run, Slot, Slots, View};
use eider_base::tasks;
use eider_c2s::mirrors::Mirrors;
use eider_c2s::remote_rooms;
use eider_c2s::session::SessionParts;
use eider_core::account::cache::AccountCache;
use eider_core::account::changes::AccountChanges;
use eider_core::messages::federation::RemoteDomains;
use eider_core::messages::notices::Notices;
use eider_core::peers::{Arrival, Encode, MessageHandler, Push, messages};
use eider_core::roster::Rosters;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::federation::Outbound;
use eider_core::sessions::joined_rooms::Seat;
use eider_core::sessions::mailbox::Origin;
use eider_core::sessions::remote_sessions::origin;
use eider_core::sessions::step::Step;
use eider_muc::is_unavailable_presence;
use eider_s2s::Federation;
use eider_xep::file_proxy::FileProxy;
use eider_xep::pep::Pep;
use eider_xmpp::jid::Jid;
use eider_xmpp::stanza::{Kind, Stanza, error_reply};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;

/// How long the mirrors of a dead run are kept at least. Its slots have new homes by then, unless the database is unavailable.
const MIRROR_RETENTION: Duration = Duration::from_secs(120);

/// The parts of the core that the handlers of peer messages use.
pub(crate) struct Dispatcher {
    pub parts: Arc<SessionParts>,
    pub cache: Arc<AccountCache>,
    pub rosters: Arc<Rosters>,
    pub remote_domains: Arc<RemoteDomains>,
    pub servers: Arc<Federation>,
    pub pep: Arc<Pep>,
    pub changes: AccountChanges,
    pub notices: Arc<Notices>,
    pub file_proxy: Arc<FileProxy>,
    pub groups: Arc<SharedGroups>,
    /// The handler of administrative operations, which changes as the server starts and stops.
    pub answers: Starting,
    pub mirrors: Arc<Mirrors>,
    /// The runs that have recently exited after finishing all their writes, or are about to.
    pub clean_exits: Arc<Mutex<BTreeSet<Run>>>,
    pub reloader: Option<Arc<Reloader>>,
}

impl MessageHandler for Dispatcher {
    fn take(self: Arc<Self>, arrival: Arrival) -> BoxFuture<'static, ()> {
        let Arrival {
            source,
            parcel,
            receipt,
        } = arrival;
        parcel.dispatch(self, source, receipt)
    }

    /// Delivers a stanza that `run` has sent directly to the mailbox of the local session `key`.
    fn pushed(&self, run: Run, key: u64, push: &Push) {
        let session = self.parts.sessions.take_push(run, key, push);
        let peers = &self.parts.sessions.peers;
        // One stanza can be pushed to several sessions. Only the first push counts as traffic between members.
        if push.is_first
            && !peers.is_own(run)
            && let Some((session, from)) = session.as_ref().zip(push.stanza.from())
        {
            let bytes = push.stanza.as_bytes().len();
            peers.count_pushed(from.domain(), session.bare.domain(), bytes);
        }
        // Joining a room is recorded in the session as directed presence to the room. If the room answers the session's own
        // request (`Origin::Answer`) with unavailable presence, the session has left, so that record is removed. A room removes
        // it itself for sessions on its own member.
        if let Some((session, from)) = session.zip(push.stanza.from())
            && origin(push) == Some(Origin::Answer)
            && is_unavailable_presence(&push.stanza)
            && self.parts.presence.is_room(from)
        {
            session.remove_directed(from);
        }
    }

    /// Repairs this member's state when slots get a new home or runs die. Returns the `Back` messages for the seats whose room or
    /// session has moved, each with the room's slot. The rooms' homes must receive them before all other messages.
    fn moved(&self, moved_slots: &Slots, dead_runs: &[Run]) -> Vec<(Slot, Box<dyn Encode>)> {
        let sessions = &self.parts.sessions;
        // This is called before the new view is published, so the current view still has the previous homes.
        let old_view = sessions.peers.views().map(|views| views.borrow().clone());
        let old_view = old_view.unwrap_or_default();
        let is_failed = |slot: &Slot| dead_runs.contains(&old_view.home(*slot));
        let failed_slots: Slots = Slot::all().filter(is_failed).collect();
        if !dead_runs.is_empty() {
            self.runs_ended(dead_runs, &failed_slots);
        }
        self.streams_ended(moved_slots, &old_view, &failed_slots);
        if moved_slots.is_empty() {
            return Vec::new();
        }
        // The new homes have restored what they could, and mirrors left here could later bring back sessions that have ended.
        // Runs that died before this change count too, and are recognised by having no `mailboxes`.
        let is_dead = |run| dead_runs.contains(&run) || sessions.peers.mailboxes(run).is_none();
        self.mirrors.forget_orphans(is_dead, moved_slots);
        self.seats(|room, session_slot| {
            moved_slots.contains(&room) || moved_slots.contains(&session_slot)
        })
    }

    /// Notifies the sessions in these slots, whose mirrors now belong on another member.
    fn successors_changed(&self, slots: &Slots) {
        let sessions = &self.parts.sessions;
        let mut affected = sessions.all();
        affected.retain(|session| slots.contains(&sessions.peers.slot(session.bare.as_str())));
        if !affected.is_empty() {
            tasks::spawn(mirrors::renew(affected));
        }
    }
}

impl Dispatcher {
    /// Whether a run that is gone had finished its writes, and had notified this member of all its changes.
    pub fn has_exited_cleanly(&self, run: Run) -> bool {
        self.clean_exits.lock().contains(&run)
    }

    /// Repairs this member's state after these runs have exited or failed. `failed_slots` are the slots that they still had.
    fn runs_ended(&self, dead_runs: &[Run], failed_slots: &Slots) {
        let (sessions, peers) = (&self.parts.sessions, self.parts.sessions.peers.clone());
        sessions.remote_sessions.are_dead(dead_runs);
        // Start the rooms' grace period for occupants whose sessions were on the dead runs.
        self.parts.router.rooms().await_absent();
        if !dead_runs.iter().all(|run| self.has_exited_cleanly(*run)) {
            // A failed member may have changed account data without invalidating our caches.
            self.cache
                .forget_where(|name| !peers.serves(peers.slot(name)));
            self.rosters.forget_all();
        }
        self.repeat_presence(failed_slots);
        // A room's home may have stored that push notifications are due, and died before it told this member. `recover` looks
        // for them in the slots that are already served here, and in the newly taken slots of its argument, here none.
        self.parts.presence.push.recover(Slots::new());

        let (mirrors, clean_exits) = (self.mirrors.clone(), self.clean_exits.clone());
        let dead_runs = dead_runs.to_vec();
        tasks::spawn(async move {
            tokio::time::sleep(MIRROR_RETENTION).await;
            peers.until(|view| !view.homes.contains(&NOBODY)).await;
            for run in dead_runs {
                mirrors.forget(run);
                clean_exits.lock().remove(&run);
            }
        });
    }

    /// Repeats the presence that the failed homes of these slots may have accepted, but not passed on.
    fn repeat_presence(&self, failed_slots: &Slots) {
        if !failed_slots.is_empty() {
            let repeating = self
                .parts
                .presence
                .clone()
                .repeat_recent(failed_slots.clone());
            tasks::spawn(
                self.parts
                    .draining
                    .clone()
                    .run_until_cancelled_owned(repeating),
            );
        }
    }

    /// Repairs presence and room state for remote servers and components whose previous home did not hand them over cleanly.
    /// `moved_slots` have moved since `old_view`, and the home of `failed_slots` has died.
    fn streams_ended(&self, moved_slots: &Slots, old_view: &View, failed_slots: &Slots) {
        let outbound_slots = Slot::of_domains().chain([Slot::KEEPER]);
        let failed_outbound: Slots = outbound_slots
            .filter(|slot| failed_slots.contains(slot))
            .collect();
        // The previous keeper, if it has just been replaced.
        let old_keeper = (moved_slots.contains(&Slot::KEEPER)).then(|| old_view.home(Slot::KEEPER));
        // The streams to a slot's domains count as ended if its old home has failed, did not exist, or was the previous keeper,
        // which is replaced only when it exits. Presence on those streams may be lost, which is recorded as an outage.
        let has_ended = |slot: &Slot| {
            let home = old_view.home(*slot);
            failed_outbound.contains(slot) || home == NOBODY || old_keeper == Some(home)
        };
        let moved = Slot::of_domains().filter(|slot| moved_slots.contains(slot));
        self.parts.presence.on_outage_in(moved.filter(has_ended));
        // Stanzas that the failed home had queued are lost. Local sessions in remote rooms may have missed some, and so may
        // remote users (visitors) in local rooms.
        if !failed_outbound.is_empty() {
            let sessions = &self.parts.sessions;
            let is_affected =
                |domain: &str| failed_outbound.contains(&sessions.peers.slot_of_domain(domain));
            for session in sessions.all() {
                remote_rooms::assume_missed(&self.parts, &session, is_affected);
            }
            self.parts
                .router
                .rooms()
                .visitors_have_missed(failed_outbound);
        }
    }

    /// The messages that report local sessions' seats to their rooms. `is_wanted` receives the slots of the room and the session.
    /// A seat is left out unless the session `needs` the room's traffic now. It always does in a room that it has joined, but not
    /// always in one that it only subscribes to (MUC/Sub), for example while it is disconnected and can catch up later.
    fn seats(&self, is_wanted: impl Fn(Slot, Slot) -> bool) -> Vec<(Slot, Box<dyn Encode>)> {
        let (sessions, mut reports) = (&self.parts.sessions, Vec::new());
        for session in sessions.all() {
            let session_slot = sessions.peers.slot(session.bare.as_str());
            for seat in session.with_seats(|seats| seats.0.clone()) {
                let room = sessions.peers.slot(seat.address.bare_str());
                if is_wanted(room, session_slot) && session.needs(&seat) {
                    reports.push((room, self.report(&session, seat)));
                }
            }
        }
        reports
    }

    /// A seat has no step until its room has sent one, and that of a subscription never has one.
    fn report(&self, session: &Arc<SessionHandle>, seat: Seat) -> Box<dyn Encode> {
        let (who, position) = (self.parts.sessions.describe(session), seat.position());
        match (seat.address, seat.step) {
            (address, Step::NONE) => Box::new(messages::Back {
                who,
                address,
                position,
            }),
            (address, Step(step)) => Box::new(messages::BackAtStep {
                who,
                address,
                position,
                step,
            }),
        }
    }

    /// Records that a room on `run` has admitted the local session `key` as the occupant `address`, when the room's archive ended
    /// at `position`.
    fn seated(&self, run: Run, key: u64, address: Jid, position: i64) {
        let sessions = &self.parts.sessions;
        // The room knows the session from a description that this member sent, which also registered it under `key`.
        let Some(session) = sessions.remote_sessions.described_session(key) else {
            return;
        };
        session.seat(&address, position);
        Pause::SeatRecorded.block();
        // If the room moved before this message arrived, report the seat to its new home.
        let (peers, room) = (&sessions.peers, sessions.peers.slot(address.bare_str()));
        if !peers.is_still_home(run, room)
            && let Some(seat) = session.with_seats(|seats| seats.get(address.bare_str()))
        {
            peers.tell(room, &*self.report(&session, seat));
        }
    }

    /// Sends another member's stanza to a remote server or a component. If that fails, notifies the room or sender concerned.
    fn send_outward(&self, stanza: &Stanza) {
        let Err(error) = self
            .remote_domains
            .deliver_locally(Outbound::best_effort(stanza.clone()))
        else {
            return;
        };
        let (peers, Some((from, to))) =
            (&self.parts.sessions.peers, stanza.from().zip(stanza.to()))
        else {
            return;
        };
        // A room is told that its occupant has missed a stanza. The error for an IQ from a host or a service goes to all members,
        // because any of them may be waiting for the response. Other senders get an ordinary bounce.
        if stanza.kind() != Kind::Iq && self.parts.presence.is_room(from) {
            let missed = messages::Missed {
                room: from.bare(),
                visitor: to.clone(),
            };
            peers.send(peers.slot(from.bare_str()), &missed, drop);
        } else if stanza.kind() == Kind::Iq && from.is_domain() {
            peers.notify_all(|| {
                error_reply(stanza, &error).map(|stanza| messages::Answer { stanza })
            });
        } else {
            self.parts.router.bounce(stanza, &error);
        }
    }
}
