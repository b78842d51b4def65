//! XEP-0045: a room as a state machine. [`Room::apply`] takes what has happened and says what is to be done; it never waits.
//!
//! A lasting change takes two steps: it is stored, and only then comes true and is told. A message is committed to the room's
//! archive, and only then reflected.

use std::sync::Arc;

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use eider_storage::{AccountId, ArchivedRow, Position, RoomAffiliation, RoomRecord, Timestamp};
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::muc::user::Destroy;
use eider_xmpp::payload::muc::{Affiliation, Role};
use eider_xmpp::payload::{hints, occupant_id, stanza_id};
use eider_xmpp::stanza::{Fragment, Kind, Stanza, error_reply, iq_result};
use smallvec::SmallVec;

use super::affiliation::Affiliations;
use super::change::{Change, Lasting};
use super::config::RoomConfig;
use super::granted_roles::Granted;
use super::history::{History, delayed};
use super::iq::Passed;
use super::message::Whispered;
use super::moderation::Retraction;
use super::occupant::{Client, Forms, Occupant, Occupants};
use super::rate_limit::Pace;
use super::read_position::{Heard, Notes};
use crate::account::message::Message;
use crate::account::presence::RoomOrder;
use crate::account::stanza_ids::StanzaIds;
use crate::ban_lists::Hashes;
use crate::sessions::SessionHandle;
use crate::xep::archive::Senders;

/// A stanza of a client for the room or one of its occupants, both addresses in it.
#[derive(Clone)]
pub struct Ask {
    /// Who sent it.
    pub from: Arc<SessionHandle>,
    /// The stanza.
    pub stanza: Stanza,
}

/// What has happened.
pub enum Event {
    /// Somebody wants something. With a private message: what the sender's own account keeps of it.
    Asked(Ask, Option<Box<Message>>),
    /// A lasting change is stored.
    Stored(Box<Lasting>),
    /// A message lies in the archive at this position.
    Committed(Stanza, i64),
    /// A client has missed something that nobody can tell it any more.
    Lost(Arc<SessionHandle>),
    /// An account is no more.
    AccountGone(BareJid),
    /// These addresses are banned from all rooms of the host from now on, because this list has them.
    Banned(Arc<Hashes>, Arc<str>),
    /// An administrator of the server ends the room, or changes it.
    Ordered(RoomOrder),
    /// The host has no rooms any more.
    SwitchedOff,
    /// Some time has passed.
    Tick,
}

/// A stanza for everybody inside.
pub struct Frame {
    /// In its two forms.
    pub forms: Forms,
    /// Where it lies in the archive; 0: it does not.
    pub position: i64,
    /// See [`Occupant::since`], of who goes by it.
    pub since: u64,
    /// Sessions that do not get it.
    pub but: SmallVec<[u64; 2]>,
}

/// A message for an account, whether it is inside or not.
pub struct Notification {
    /// What it gets, `from` the room or an occupant.
    pub stanza: Stanza,
    /// To whom.
    pub to: Jid,
    /// Further clients that get it where it could be delivered.
    pub copies: SmallVec<[Arc<SessionHandle>; 1]>,
    /// Who is told where it could not.
    pub by: Option<Ask>,
    /// What the sender's own account keeps of it then.
    pub own: Option<Box<Message>>,
}

/// What is to be done, in this order.
pub enum Effect {
    /// What a client has asked for: never refused.
    Answer(Arc<SessionHandle>, Stanza),
    /// What others have said, for a client that enters: never refused, but not from those that it blocks.
    Show(Arc<SessionHandle>, Stanza),
    /// Tells one client.
    Send(Arc<SessionHandle>, Stanza),
    /// Tells everybody inside.
    Tell(Frame),
    /// Tells one client what it has not heard yet.
    Read(Arc<SessionHandle>, Heard),
    /// Commits a message of this sender; kept in the archive or only put in order.
    Commit(Stanza, Jid, bool),
    /// Stores a change; then it comes true.
    Store(Change, Box<Lasting>),
    /// Posts a message.
    Post(Box<Notification>),
    /// An occupant's account answers the request instead of its client.
    Account(Ask, BareJid, Jid),
    /// Answers from the archive, with the real JIDs that the requester may see.
    Archive(Ask, Senders),
    /// Answers with the room's card.
    Card(Ask),
    /// Takes a message back.
    Retract(Box<Retraction>),
    /// Says who was away when this was said, and lies in the archive at this position.
    Report(Stanza, i64, Timestamp),
}

/// What is to be done.
#[derive(Default)]
pub struct Effects(pub Vec<Effect>);

impl Effects {
    /// Answers an iq.
    pub fn result(&mut self, ask: &Ask, payload: Option<Element>) {
        let result = iq_result(&ask.stanza, payload);
        self.0.push(Effect::Answer(ask.from.clone(), result));
    }

    /// Answers anything with an error.
    pub fn refuse(&mut self, ask: &Ask, error: &StanzaError) {
        let Some(mut reply) = error_reply(&ask.stanza, error) else {
            return;
        };
        if reply.kind() == Kind::Presence {
            // §7.2.5: by this clients know that it is about a room.
            let x = Fragment::new(&Element::new("x", ns::MUC));
            reply = reply.rewrite().append(&x).build();
        }
        self.0.push(Effect::Answer(ask.from.clone(), reply));
    }

    /// Tells one client.
    pub fn send(&mut self, to: &Arc<SessionHandle>, stanza: Stanza) {
        self.0.push(Effect::Send(to.clone(), stanza));
    }

    /// Tells everybody but the clients of an occupant.
    pub fn tell(&mut self, forms: Forms, but: &Occupant) {
        let own = but.clients.iter().map(|client| client.handle.key);
        self.0.push(Effect::Tell(Frame {
            forms,
            position: 0,
            since: but.since,
            but: own.collect(),
        }));
    }

    /// Tells everybody the same.
    pub fn tell_all(&mut self, stanza: Stanza) {
        self.reflect(stanza, 0);
    }

    /// The same of what lies in the archive at this position.
    pub fn reflect(&mut self, stanza: Stanza, position: i64) {
        self.0.push(Effect::Tell(Frame {
            forms: Forms {
                open: stanza.clone(),
                closed: stanza,
            },
            position,
            since: 0,
            but: SmallVec::new(),
        }));
    }
}

/// Bounds that no owner can exceed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Bounds {
    /// Nicks inside.
    pub occupants: u32,
    /// Messages shown to who enters.
    pub history: u32,
    /// Whether anything may be archived.
    pub archives: bool,
    /// Changes that one account makes within a minute.
    pub changes: u32,
}

/// What ids are made of.
pub struct Ids {
    /// Those of messages.
    pub messages: Arc<StanzaIds>,
    /// The key of those of occupants.
    pub occupants: hmac::Key,
}

/// More admins and owners than this do not get into a full room (§7.2.9).
const BEYOND_FULL: usize = 50;

/// For so long a presence is kept as others are shown it.
const REST_SECONDS: u64 = 30;

/// See the module's documentation.
pub struct Room {
    pub(super) id: AccountId,
    pub(super) jid: BareJid,
    pub(super) config: RoomConfig,
    pub(super) affiliations: Affiliations,
    pub(super) occupants: Occupants,
    pub(super) granted: Granted,
    pub(super) history: History,
    pub(super) notes: Notes,
    /// The message that set the subject, with its delay.
    pub(super) subject: Option<Stanza>,
    pub(super) created_at: Timestamp,
    /// Nobody has entered since it was made.
    pub(super) is_new: bool,
    /// It is destroyed.
    pub(super) is_over: bool,
    pub(super) passed: Passed,
    pub(super) whispered: Whispered,
    /// When the forms of presences were forgotten.
    rested_at: Timestamp,
    pub(super) pace: Pace,
    pub(super) bounds: Bounds,
    pub(super) ids: Arc<Ids>,
}

impl Room {
    /// A room as it is stored, with nobody inside. `last`: the newest position of its archive.
    pub fn new(
        jid: BareJid,
        record: &RoomRecord,
        affiliations: &[RoomAffiliation],
        last: Position,
        bounds: Bounds,
        ids: Arc<Ids>,
    ) -> Room {
        let settings = &record.settings;
        let config = serde_json::from_slice(&settings.config).unwrap_or_else(|error| {
            tracing::error!(room = %jid, %error, "a configuration cannot be read; the default is taken");
            RoomConfig::default()
        });
        let subject = Stanza::parse_stored(settings.subject.clone()).ok();
        Room {
            id: record.id,
            jid,
            config,
            affiliations: Affiliations::new(affiliations),
            occupants: Occupants::default(),
            granted: Granted::default(),
            history: History::default(),
            notes: Notes::from(last.0),
            subject,
            created_at: record.created_at,
            is_new: false,
            is_over: false,
            passed: Passed::default(),
            whispered: Whispered::default(),
            rested_at: Timestamp::default(),
            pace: Pace::default(),
            bounds,
            ids,
        }
    }

    /// Takes what has happened; what is to be done.
    pub fn apply(&mut self, event: Event, now: Timestamp) -> Effects {
        let mut out = Effects::default();
        let clients = self.occupants.clients_len();
        match event {
            Event::Asked(ask, own) => {
                let (account, changes) = (&ask.from.bare, self.changes(&ask));
                let max = self.bounds.changes;
                let may = match changes {
                    0 => Ok(()),
                    changes => self.pace.count(account, changes, max, now),
                };
                let done = may.and_then(|()| match ask.stanza.kind() {
                    Kind::Presence => self.presence(&ask, now, &mut out),
                    _ if self.is_locked(&ask) => {
                        Err(StanzaError::new(StanzaCondition::ItemNotFound))
                    }
                    Kind::Message => self.message(&ask, own, now, &mut out),
                    Kind::Iq => self.iq(&ask, now, &mut out),
                });
                if let Err(error) = done {
                    out.refuse(&ask, &error.by(self.jid.to_jid()));
                }
            }
            Event::Stored(lasting) => self.stored(*lasting, &mut out),
            Event::Committed(stanza, position) => self.committed(&stanza, position, now, &mut out),
            Event::Lost(handle) => self.lost(&handle, &mut out),
            Event::AccountGone(account) => self.account_gone(&account, &mut out),
            Event::Banned(hashes, list) => self.put_outside(&hashes, &list, &mut out),
            Event::Ordered(RoomOrder::Set(change)) => self.ordered(&change, &mut out),
            Event::Ordered(RoomOrder::End(gone)) => {
                let destroy = Destroy {
                    jid: gone.address.clone(),
                    password: None,
                    reason: gone.reason.clone(),
                };
                self.destroy(None, Some(gone), destroy, &mut out);
            }
            Event::SwitchedOff => self.switched_off(&mut out),
            Event::Tick => self.tick(now, &mut out),
        }
        if self.occupants.clients_len() < clients {
            self.answer_for_gone(&mut out);
        }
        if self.rested_at <= now.minus_seconds(REST_SECONDS) {
            self.rested_at = now;
            self.granted.forget_if_over(now);
            self.occupants.rest();
            self.pace.forget_messages();
            self.notes.mark();
        }
        out
    }

    /// §7.4: reflects what is committed.
    fn committed(&mut self, stanza: &Stanza, position: i64, now: Timestamp, out: &mut Effects) {
        let mut stanza = stanza.clone();
        if position > 0 {
            let id = self.ids.messages.encode(self.id, position);
            let id = stanza_id::fragment(self.jid.as_str(), &id);
            stanza = stanza.rewrite().append(&id).build();
        }
        let is_kept = hints::is_kept(&stanza);
        if is_kept {
            let max = self.history_max();
            self.history.push(&stanza, &self.jid, now, max);
        }
        out.reflect(stanza.clone(), position);
        if is_kept {
            out.0.push(Effect::Report(stanza, position, now));
        }
    }

    /// Whether who may enter can read everything that was said: its owner wants that, and the host allows it.
    pub(super) fn is_archived(&self) -> bool {
        self.config.archived && self.bounds.archives
    }

    /// Messages that are shown to who enters.
    pub fn history_max(&self) -> usize {
        let max = self.config.history_max.unwrap_or(u32::MAX);
        max.min(self.bounds.history) as usize
    }

    /// A message of the archive as it is told later; `None` where it cannot be read.
    pub fn told_later(&self, row: &ArchivedRow) -> Option<Stanza> {
        let stanza = Stanza::parse_stored(row.bytes.clone()).ok()?;
        let id = self.ids.messages.encode(self.id, row.pos.0);
        let id = stanza_id::fragment(self.jid.as_str(), &id);
        let stanza = stanza.rewrite().append(&id).build();
        Some(delayed(&stanza, &self.jid, row.at))
    }

    /// Takes a message of the archive into the history again.
    pub fn remember(&mut self, row: &ArchivedRow) {
        let max = self.history_max();
        if let Some(stanza) = self.told_later(row) {
            self.history.push(&stanza, &self.jid, row.at, max);
        }
    }

    /// XEP-0421 §4.1: the same for an account at every visit, and another one in each room.
    ///
    /// It changes when the room starts or stops showing real JIDs. An id that was shown beside a JID would otherwise identify
    /// the sender of anonymous messages.
    pub(super) fn occupant_id(&self, account: &BareJid) -> Fragment {
        let mut of = self.id.0.to_be_bytes().to_vec();
        of.extend_from_slice(account.as_str().as_bytes());
        if self.config.anonymity_changes > 0 {
            // No bare JID contains a slash.
            of.push(b'/');
            of.extend_from_slice(&self.config.anonymity_changes.to_be_bytes());
        }
        let tag = hmac::sign(&self.ids.occupants, &of);
        occupant_id::fragment(&URL_SAFE_NO_PAD.encode(&tag.as_ref()[..16]))
    }

    /// Whether this account may be inside, whatever its nick. Who may enter may read the archive too.
    ///
    /// # Errors
    /// What it is told (§7.2.17).
    pub fn may_enter(
        &self,
        account: &BareJid,
        password: Option<&str>,
    ) -> Result<Affiliation, StanzaError> {
        let affiliation = self.affiliations.of(account);
        let refuse = |condition| Err(StanzaError::new(condition));
        if !self.config.is_open && affiliation != Affiliation::Owner {
            return refuse(StanzaCondition::ItemNotFound);
        }
        if affiliation == Affiliation::Outcast {
            return refuse(StanzaCondition::Forbidden);
        }
        if self.config.members_only && affiliation < Affiliation::Member {
            return refuse(StanzaCondition::RegistrationRequired);
        }
        if self.config.password.is_some() && self.config.password.as_deref() != password {
            return refuse(StanzaCondition::NotAuthorized);
        }
        Ok(affiliation)
    }

    /// §17.2, rule 3: until its owner has configured it there is no room for anybody else.
    fn is_locked(&self, ask: &Ask) -> bool {
        !self.config.is_open && self.affiliations.of(&ask.from.bare) != Affiliation::Owner
    }

    /// The same as [`Room::may_enter`] for a client. One that is inside has said the password.
    pub(super) fn admits(
        &self,
        ask: &Ask,
        password: Option<&str>,
    ) -> Result<Affiliation, StanzaError> {
        let is_inside = self.occupants.key_of(ask.from.key).is_some();
        let said = self.config.password.as_deref().filter(|_| is_inside);
        self.may_enter(&ask.from.bare, said.or(password))
    }

    /// §7.2.9: whether there is room for one more nick.
    pub(super) fn check_room(&self, affiliation: Affiliation) -> Result<(), StanzaError> {
        let max = self.config.occupants_max.unwrap_or(u32::MAX);
        let mut max = max.min(self.bounds.occupants) as usize;
        if affiliation >= Affiliation::Admin {
            max += BEYOND_FULL;
        }
        if self.occupants.len() < max {
            return Ok(());
        }
        let full = StanzaError::new(StanzaCondition::ServiceUnavailable).kind(ErrorType::Wait);
        Err(full.limit("room_occupants").text("the room is full"))
    }

    /// Whether an occupant of this role sees real JIDs.
    pub(super) fn sees_jids(&self, role: Role) -> bool {
        self.config.shows_jids || role == Role::Moderator
    }

    /// §10.1.3, §7.14: who has made a room and gone without configuring it has made none, and a temporary one goes with its
    /// last occupant.
    pub(super) fn end_if_deserted(&mut self, out: &mut Effects) {
        if self.occupants.is_empty() && !self.config.lasts() && !self.is_over {
            let end = Box::new(Lasting::End {
                destroy: None,
                by: None,
            });
            out.0.push(Effect::Store(Change::Destroy(None), end));
        }
    }

    /// Whether it can be forgotten until somebody asks for it.
    pub fn is_idle(&self) -> bool {
        self.occupants.is_empty()
    }

    /// Whether it is destroyed.
    pub fn is_over(&self) -> bool {
        self.is_over
    }

    /// Everybody inside.
    pub fn occupants(&self) -> &Occupants {
        &self.occupants
    }

    /// Who gets a frame, and in which form.
    pub fn audience<'a>(
        &'a self,
        frame: &'a Frame,
    ) -> impl Iterator<Item = (&'a Client, &'a Stanza)> {
        let clients = self.occupants.clients();
        let clients = clients.filter(|(_, client)| !frame.but.contains(&client.handle.key));
        clients.map(|(occupant, client)| {
            let form = frame.forms.of(self.sees_jids(occupant.role));
            (client, form)
        })
    }

    /// Its number.
    pub fn id(&self) -> AccountId {
        self.id
    }
}
