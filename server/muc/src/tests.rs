//! A test bench for the room state machine, which records every stanza that the room sends to its clients.
//!
//! A `Room` does no I/O. It turns each `Event` into a list of `Effect`s, which the room's task normally carries out. `Bench`
//! takes the place of that task, with neither a database nor mailboxes. The tests themselves are in the submodules.

mod around;
mod away;
mod crowds;
mod events;
mod large;
mod mutes;
mod tables;
mod visits;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::SystemTime;

use aws_lc_rs::hmac;
use eider_base::sealed_ids::{KEY_LEN_BYTES, SealedIds};
use eider_core::messages::stanza_ids::StanzaIds;
use eider_core::sessions::SessionHandle;
use eider_storage::{AccountId, Position, RoomAffiliation, RoomRecord, Timestamp};
use eider_xmpp::jid::{BareJid, FullJid};
use eider_xmpp::payload::muc::{Affiliation, Role};
use eider_xmpp::stanza::Stanza;

use crate::affiliation::Entry;
use crate::config::RoomConfig;
use crate::nick;
use crate::room::{Effect, Effects, Event, HostLimits, Ids, Incoming, Room};

const ROOM: &str = "coven@conference.x";
const BOUNDS: HostLimits = HostLimits {
    occupants: 100,
    history: 20,
    archives: true,
    stores_nothing: false,
    keeps_everything: false,
    changes: 1_000,
    subscriptions: false,
};

/// A stanza that a client received, and whether the client had requested it.
struct Delivered {
    to: String,
    stanza: Stanza,
    is_answer: bool,
}

/// One persistent room, with a simulated archive and clock.
struct Bench {
    room: Room,
    /// The archive position of the last archived message.
    position: i64,
    /// The time in microseconds. Each call of `apply` advances it by one second.
    now: i64,
}

/// Creates the handle of a session. The bench returns the deliveries instead of putting them into its mailbox.
fn client(jid: &str) -> Arc<SessionHandle> {
    let full: FullJid = jid.parse().expect("a full JID");
    let since = SystemTime::UNIX_EPOCH;
    Arc::new(SessionHandle::new(
        full,
        Some(AccountId(1)),
        None,
        since,
        1_000,
    ))
}

/// Parses a stanza, and sets its `from` to the session's address.
fn parse(xml: &str, from: &SessionHandle) -> Stanza {
    let stanza = Stanza::parse_stored(xml.to_owned().into()).expect("test input");
    stanza.rewrite().from(from.full.clone()).build()
}

impl Bench {
    fn new(config: RoomConfig, affiliations: &[(&str, Affiliation)]) -> Bench {
        let affiliations: Vec<RoomAffiliation> = affiliations
            .iter()
            .map(|(jid, affiliation)| {
                let entry = Entry {
                    affiliation: *affiliation,
                    ..Entry::default()
                };
                entry.stored(jid)
            })
            .collect();
        let config = RoomConfig {
            is_open: true,
            persistent: true,
            ..config
        };
        let record = RoomRecord {
            // A room owns an archive as an account does, so its id has the same type. This one differs from the clients' id, 1.
            id: AccountId(1 << 40),
            name: "coven".into(),
            settings: config.stored(None),
            created_at: Timestamp(0),
        };
        let ids = Ids {
            messages: Arc::new(StanzaIds::new(SealedIds::new(&[1; KEY_LEN_BYTES]))),
            occupants: hmac::Key::new(hmac::HMAC_SHA256, &[2; 32]),
        };
        let jid = BareJid::parse(ROOM).expect("a JID");
        Bench {
            room: Room::new(
                jid,
                &record,
                &affiliations,
                Position(0),
                BOUNDS,
                Arc::new(ids),
            ),
            position: 0,
            now: 0,
        }
    }

    /// Puts a client directly into the room under the nickname `name`, without the checks and the stanzas of a join. If it
    /// becomes a new occupant, it gets `role`.
    fn add_client(&mut self, from: &Arc<SessionHandle>, name: &str, role: Role) {
        let stanza = parse("<presence/>", from);
        let key = nick::key(name).expect("a nick");
        let input = Incoming {
            from: from.clone(),
            stanza,
        };
        self.room.add_client(&input, name, &key, Some(role));
    }

    /// Sends a stanza from a client, and returns the resulting deliveries.
    fn ask(&mut self, from: &Arc<SessionHandle>, xml: &str) -> Vec<Delivered> {
        let input = Incoming {
            from: from.clone(),
            stanza: parse(xml, from),
        };
        // The second field is the sender's own copy of a private message, for its archive and carbons. The bench has none.
        self.apply(Event::Received(input, None))
    }

    /// Applies an event, carries out its effects, and returns the resulting deliveries in order. Commits and stored changes
    /// succeed at once: the event that reports the success is applied, and its effects are appended to the queue.
    fn apply(&mut self, event: Event) -> Vec<Delivered> {
        self.now += 1_000_000;
        let now = Timestamp(self.now);
        let Effects(effects) = self.room.apply(event, now);
        let mut queue = VecDeque::from(effects);
        let mut delivered = Vec::new();
        while let Some(effect) = queue.pop_front() {
            let mut tell = |to: &str, stanza: Stanza, is_answer| {
                let to = to.to_owned();
                delivered.push(Delivered {
                    to,
                    stanza,
                    is_answer,
                });
            };
            match effect {
                Effect::Answer(to, stanza)
                | Effect::Show(to, stanza)
                | Effect::Respond(to, stanza) => {
                    tell(to.full.as_str(), stanza, true);
                }
                Effect::Send(to, stanza) => tell(to.full.as_str(), stanza, false),
                Effect::Post(notification) => {
                    tell(notification.to.as_str(), notification.stanza, false)
                }
                Effect::Broadcast(frame) => {
                    self.room.record_broadcast(&frame);
                    for (to, stanza) in self.room.audience(&frame) {
                        tell(to.handle.full.as_str(), stanza.clone(), false);
                    }
                }
                Effect::Withhold(withheld) => {
                    for to in &withheld.clients {
                        tell(to.full.as_str(), withheld.message.clone(), false);
                    }
                }
                Effect::Commit {
                    stanza,
                    is_archived,
                    ..
                } => {
                    self.position += i64::from(is_archived);
                    let row = is_archived.then_some((Position(self.position), now));
                    queue.extend(self.room.apply(Event::Committed(stanza, row), now).0);
                }
                Effect::Store(_, update) => {
                    queue.extend(self.room.apply(Event::Stored(update), now).0);
                }
                // The bench ignores these effects, which need the database or sessions outside the room.
                Effect::Account(..)
                | Effect::Archive(..)
                | Effect::Card(..)
                | Effect::Correct(..)
                | Effect::Read(..)
                | Effect::NotifyAbsent(..)
                | Effect::Publish(_)
                | Effect::Subscribed(..)
                | Effect::Retract(..) => {}
            }
        }
        delivered
    }

    /// What a client gets for an iq: `result`, or the condition of the error.
    fn iq(&mut self, from: &Arc<SessionHandle>, kind: &str, payload: &str) -> String {
        let delivered = self.ask(
            from,
            &format!("<iq type='{kind}' id='q' to='{ROOM}'>{payload}</iq>"),
        );
        outcome(&delivered, from)
    }
}

/// The type or error condition of the first response to a client.
fn outcome(delivered: &[Delivered], to: &SessionHandle) -> String {
    let mut answers = delivered
        .iter()
        .filter(|delivered| delivered.to == to.full.as_str());
    let Some(answer) = answers.find(|delivered| delivered.is_answer) else {
        return "nothing".to_owned();
    };
    let error = answer.stanza.child("error", eider_xmpp::ns::CLIENT);
    match error {
        Some(error) => {
            let error = eider_xmpp::error::StanzaError::from_element(&error);
            error.condition.as_str().to_owned()
        }
        None => answer.stanza.type_attr().unwrap_or_default().into_owned(),
    }
}
