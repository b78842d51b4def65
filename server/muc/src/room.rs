//! XEP-0045: a room as a state machine. [`Room::apply`] takes an event and returns effects. It never waits and does no I/O.
//!
//! A persistent change takes two steps: it is stored first, and then applied and announced. Likewise, a message is committed to
//! the room's archive before it is reflected to the occupants.

use std::sync::Arc;

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use eider_core::ban_lists::Hashes;
use eider_core::messages::message::Message;
use eider_core::messages::stanza_ids::{StanzaIds, imported_id};
use eider_core::presence::RoomOrder;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::step::Step;
use eider_storage::{AccountId, ArchivedRow, Position, RoomAffiliation, RoomRecord, Timestamp};
use eider_xep::archive::Senders;
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::muc::user::Destroy;
use eider_xmpp::payload::muc::{Affiliation, Role};
use eider_xmpp::payload::{hints, occupant_id, stanza_id};
use eider_xmpp::stanza::{Fragment, Kind, Stanza, error_reply, iq_result};
use smallvec::SmallVec;

use crate::affiliation::Affiliations;
use crate::blocking::Parties;
use crate::change::{Change, Update};
use crate::config::RoomConfig;
use crate::contact_policies::PolicyCheck;
use crate::earlier_pseudonyms::EarlierPseudonyms;
use crate::forwarded_requests::ForwardedRequests;
use crate::granted_roles::GrantedRoles;
use crate::hidden_members::ShownNicks;
use crate::history::{History, delayed};
use crate::large_rooms::Audience;
use crate::message::RecentPrivate;
use crate::moderation::Retraction;
use crate::muted_nicks::MutedNicks;
use crate::occupant::{Client, Forms, Occupant, Occupants};
use crate::own_names::NamedSender;
use crate::push::Wakeable;
use crate::rate_limit::RateLimiter;
use crate::read_position::{Notes, ReadPosition};
use crate::recent_ids::RecentIds;
use crate::repeated_text::Correction;
use crate::stored_steps::StoredSteps;
use crate::subscriptions::followers::Publication;
use crate::withheld::Withheld;

/// A stanza from a client to the room or to one of its occupants. Both `from` and `to` are set.
#[derive(Clone)]
pub struct Incoming {
    /// The sender's session.
    pub from: Arc<SessionHandle>,
    pub stanza: Stanza,
}

/// An input to the room's state machine.
pub enum Event {
    /// A client sent a stanza. A private message comes with the copy for the sender's own archive and carbons.
    Received(Incoming, Option<Box<Message>>),
    /// A persistent change has been stored and can be applied.
    Stored(Box<Update>),
    /// A message has been committed. It has a position and a time if it is archived.
    Committed(Stanza, Option<(Position, Timestamp)>),
    /// A client has missed something that can no longer be sent to it, so it must be removed.
    Lost(Arc<SessionHandle>),
    /// An account was removed, or the host with this domain was erased.
    AccountGone(BareJid),
    /// These addresses were added to the named ban list, and are now banned from all rooms of the host.
    Banned(Arc<Hashes>, Arc<str>),
    /// An operator destroys or changes the room.
    Ordered(RoomOrder),
    /// An operator sends a message without joining. The stanza's `to` holds the nickname to show as its sender.
    Posted(Incoming),
    /// An operator has deleted the room's archived messages.
    HistoryCleared,
    /// An operator reads the room's state.
    Inspect(Box<dyn FnOnce(&Room) + Send + Sync>),
    /// The host's group chat service was disabled.
    SwitchedOff,
    /// The room has been quiet for a while, or the configuration was reloaded. Triggers the periodic cleanup.
    Tick,
}

/// A stanza to broadcast to the occupants.
pub struct Frame {
    pub audience: Audience,
    /// The stanza with and without real JIDs.
    pub forms: Forms,
    /// `None` if it is not archived.
    pub position: Option<Position>,
    /// For a presence, the step that first announced its occupant ([`Occupant::joined_step`]).
    pub joined_step: Step,
    /// The keys (numeric ids) of the sessions that do not get it.
    pub except: SmallVec<u64, 2>,
}

/// A message for an account, which need not be in the room.
pub struct Notification {
    pub stanza: Stanza,
    pub to: Jid,
    /// Additional clients that get a copy if the delivery succeeds.
    pub copies: SmallVec<Arc<SessionHandle>, 1>,
    /// The request that gets an error reply if the delivery fails.
    pub by: Option<Incoming>,
    /// The copy for the sender's own archive and carbons, used if the delivery succeeds.
    pub own: Option<Box<Message>>,
    /// The real sender and recipient, whose contact policies, block lists and privacy lists apply. `None` if the message comes
    /// from the room alone.
    pub parties: Option<Parties>,
    /// The occupant whose message this reports. The pipeline cannot check whether the recipient blocks that address, because the
    /// notification comes from the room's own.
    pub author: Option<Jid>,
}

/// An IQ that is answered from an occupant's account.
pub struct AccountRequest {
    pub input: Incoming,
    pub account: BareJid,
    /// The requester's address in the room.
    pub occupant: Jid,
    pub shows_jids: bool,
    /// Whether the requester must not learn whose account it is.
    pub is_pseudonym: bool,
}

/// An action that the room's task carries out. Effects are carried out in order.
pub enum Effect {
    /// Sends a reply to a client. A full mailbox does not refuse it.
    Answer(Arc<SessionHandle>, Stanza),
    /// Sends others' presence or history to a joining client, unless it blocks the sender. A full mailbox does not refuse it.
    Show(Arc<SessionHandle>, Stanza),
    /// Sends a stanza to one client.
    Send(Arc<SessionHandle>, Stanza),
    /// Sends the response to a forwarded request. Its session may have moved to another cluster member since it asked.
    Respond(Arc<SessionHandle>, Stanza),
    /// Broadcasts to all occupants.
    Broadcast(Frame),
    /// Sends a client what it has missed since this position.
    Read(Arc<SessionHandle>, ReadPosition),
    /// Commits a message, given its sender's real JID. One that is not archived is only ordered.
    Commit {
        stanza: Stanza,
        sender: Jid,
        is_archived: bool,
    },
    /// Commits a correction, unless it would reveal its original or its author.
    Correct(Box<Correction>),
    /// Reflects a message only to its sender, in a large room.
    Withhold(Box<Withheld>),
    /// Stores a change, which then returns to the room as [`Event::Stored`].
    Store(Change, Box<Update>),
    /// Sends a message to an account.
    Post(Box<Notification>),
    /// Answers an IQ to an occupant from this account's data, such as its vCard.
    Account(Box<AccountRequest>),
    /// Answers from the archive, with the real JIDs that the requester may see.
    Archive(Incoming, Senders),
    /// Answers with the room's vCard.
    Card(Incoming),
    /// Retracts a message.
    Retract(Box<Retraction>),
    /// Notifies absent members about a message, given with its archive position and time.
    NotifyAbsent(Stanza, Option<Position>, Timestamp),
    /// Sends an event that occupants do not get to the sessions of subscribers.
    Publish(Box<Publication>),
    /// Reports changed subscriptions to the sessions of these accounts, and then sends the reply, if any.
    Subscribed(Vec<BareJid>, Option<(Arc<SessionHandle>, Stanza)>),
}

impl Effect {
    pub fn frame(&self) -> Option<&Frame> {
        match self {
            Effect::Broadcast(frame) => Some(frame),
            _ => None,
        }
    }
}

/// The effects of one event, in order.
#[derive(Default)]
pub struct Effects(pub Vec<Effect>);

/// The error reply to a client's stanza, unless the stanza must not be answered with one.
pub(crate) fn refusal(stanza: &Stanza, error: &StanzaError) -> Option<Stanza> {
    let reply = error_reply(stanza, error)?;
    if reply.kind() != Kind::Presence {
        return Some(reply);
    }

    // §7.2.5: clients recognise a failed join by this element.
    let x = Fragment::new(&Element::new("x", ns::MUC));
    Some(reply.rewrite().append(&x).build())
}

impl Effects {
    /// Answers an IQ with a result.
    pub fn result(&mut self, input: &Incoming, payload: Option<Element>) {
        let result = iq_result(&input.stanza, payload);
        self.0.push(Effect::Answer(input.from.clone(), result));
    }

    /// Answers a stanza of any kind with an error.
    pub fn refuse(&mut self, input: &Incoming, error: &StanzaError) {
        if let Some(reply) = refusal(&input.stanza, error) {
            self.0.push(Effect::Answer(input.from.clone(), reply));
        }
    }

    pub fn send(&mut self, to: &Arc<SessionHandle>, stanza: Stanza) {
        self.0.push(Effect::Send(to.clone(), stanza));
    }

    /// Broadcasts an occupant's presence to all who know that occupant, except its own clients.
    pub fn broadcast_presence(&mut self, forms: Forms, of: &Occupant) {
        self.broadcast_presence_to(of.known_to(), forms, of);
    }

    pub fn broadcast_presence_to(&mut self, audience: Audience, forms: Forms, of: &Occupant) {
        let own = of.clients.iter().map(|client| client.handle.key);
        self.0.push(Effect::Broadcast(Frame {
            audience,
            forms,
            position: None,
            joined_step: of.joined_step,
            except: own.collect(),
        }));
    }

    /// Broadcasts a stanza that is not archived.
    pub fn broadcast(&mut self, stanza: Stanza) {
        self.reflect(stanza, None);
    }

    /// Broadcasts a message that is stored at this archive position.
    pub fn reflect(&mut self, stanza: Stanza, position: Option<Position>) {
        self.reflect_to(Audience::EVERYBODY, stanza, position);
    }

    pub fn reflect_to(&mut self, audience: Audience, stanza: Stanza, position: Option<Position>) {
        self.0.push(Effect::Broadcast(Frame {
            audience,
            forms: Forms {
                with_jid: stanza.clone(),
                without_jid: stanza,
            },
            position,
            joined_step: Step::NONE,
            except: SmallVec::new(),
        }));
    }
}

/// The host's limits, which a room's owner cannot exceed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HostLimits {
    /// Maximum number of occupants, counted by nickname.
    pub occupants: u32,
    /// Maximum number of history messages sent on joining.
    pub history: u32,
    /// Whether the host allows archives.
    pub archives: bool,
    /// Whether the host forbids storing messages, even for the history (`archive_force = "off"`).
    pub stores_nothing: bool,
    /// Whether the host keeps every message, whatever its sender and the room's owner want (`archive_force = "on"`).
    pub keeps_everything: bool,
    /// Maximum number of changes (such as joins and invitations) per account and minute.
    pub changes: u32,
    /// Whether the host allows subscriptions (MUC/Sub).
    pub subscriptions: bool,
}

/// The keys from which a room derives ids.
pub struct Ids {
    /// Encodes archive positions as stanza-ids.
    pub messages: Arc<StanzaIds>,
    /// The HMAC key for occupant ids.
    pub occupants: hmac::Key,
}

/// The element with an account's occupant id; see [`Room::occupant_id`].
pub(crate) fn occupant_id(
    key: &hmac::Key,
    room: AccountId,
    anonymity_changes: u32,
    account: &BareJid,
) -> Fragment {
    let mut input = room.0.to_be_bytes().to_vec();
    input.extend_from_slice(account.as_str().as_bytes());
    if anonymity_changes > 0 {
        // No bare JID contains a slash.
        input.push(b'/');
        input.extend_from_slice(&anonymity_changes.to_be_bytes());
    }
    let tag = hmac::sign(key, &input);
    occupant_id::fragment(&URL_SAFE_NO_PAD.encode(&tag.as_ref()[..16]))
}

/// §7.2.9: admins and owners can join a full room until it exceeds its limit by this many.
const EXTRA_PLACES_FOR_ADMINS: usize = 50;

/// How long rendered presences and other short-lived state are cached.
const CACHE_SECONDS: u64 = 30;

/// The in-memory state of one room: its configuration, affiliations, occupants and history.
pub struct Room {
    pub(crate) id: AccountId,
    pub(crate) jid: BareJid,
    pub(crate) config: RoomConfig,
    pub(crate) affiliations: Affiliations,
    pub(crate) occupants: Occupants,
    /// Caches who can get push notifications for the room's messages.
    pub(crate) wakeable: Wakeable,
    /// The roles that moderators had granted to users who have not rejoined since the room was loaded, for example after a crash.
    pub(crate) granted: GrantedRoles,
    pub(crate) history: History,
    /// The recent broadcasts that are not archived, kept for clients that catch up.
    pub(crate) notes: Notes,
    pub(crate) stored_steps: StoredSteps,
    /// The message that set the subject, with its delay.
    pub(crate) subject: Option<Stanza>,
    pub(crate) created_at: Timestamp,
    /// Nobody has joined since the room was created, so the next join gets status 201.
    pub(crate) is_new: bool,
    /// The room has been destroyed.
    pub(crate) is_destroyed: bool,
    /// The IQs that were forwarded to occupants and are not answered yet.
    pub(crate) forwarded: ForwardedRequests,
    pub(crate) recent_private: RecentPrivate,
    /// Empty unless the occupant ids have ever changed.
    pub(crate) recent_ids: RecentIds,
    pub(crate) muted_nicks: MutedNicks,
    pub(crate) shown_nicks: ShownNicks,
    /// The position up to which the user who is joining has deleted her conversation with the room.
    pub(crate) deleted_by_joiner: Option<Position>,
    pub(crate) named_sender: Option<NamedSender>,
    pub(crate) earlier_pseudonyms: Option<EarlierPseudonyms>,
    /// When the cached presences were last dropped.
    caches_dropped_at: Timestamp,
    /// `None` if the occupants' contact policies must be checked before the next stanza.
    pub(crate) policies_checked: Option<PolicyCheck>,
    /// False if the rights of the subscribers' sessions ("followers") must be checked before the next event.
    pub(crate) followers_checked: bool,
    pub(crate) limiter: RateLimiter,
    pub(crate) limits: HostLimits,
    pub(crate) ids: Arc<Ids>,
}

impl Room {
    /// Builds a room without occupants from its stored record. `last` is the newest position in its archive.
    pub fn new(
        jid: BareJid,
        record: &RoomRecord,
        affiliations: &[RoomAffiliation],
        last: Position,
        limits: HostLimits,
        ids: Arc<Ids>,
    ) -> Room {
        let settings = &record.settings;
        let config = serde_json::from_slice(&settings.config).unwrap_or_else(|error| {
            tracing::error!(room = %jid, %error, "invalid stored room configuration; using the defaults");
            RoomConfig::default()
        });
        let subject = Stanza::parse_stored(settings.subject.clone()).ok();
        Room {
            id: record.id,
            jid,
            config,
            affiliations: Affiliations::new(affiliations),
            occupants: Occupants::default(),
            wakeable: Wakeable::default(),
            granted: GrantedRoles::default(),
            history: History::default(),
            notes: Notes::from(last.0),
            stored_steps: StoredSteps::default(),
            subject,
            created_at: record.created_at,
            is_new: false,
            is_destroyed: false,
            forwarded: ForwardedRequests::default(),
            recent_private: RecentPrivate::default(),
            recent_ids: RecentIds::default(),
            muted_nicks: MutedNicks::default(),
            shown_nicks: ShownNicks::default(),
            deleted_by_joiner: None,
            named_sender: None,
            earlier_pseudonyms: None,
            caches_dropped_at: Timestamp::default(),
            policies_checked: None,
            followers_checked: false,
            limiter: RateLimiter::default(),
            limits,
            ids,
        }
    }

    /// Applies an event, and returns the effects to carry out.
    pub fn apply(&mut self, event: Event, now: Timestamp) -> Effects {
        let mut out = Effects::default();
        let clients = self.occupants.clients_len();
        match event {
            Event::Received(input, own) => {
                // `changes` counts the rate-limited actions in the stanza, such as joins, subject changes and invitations.
                let (account, changes) = (&input.from.bare, self.changes(&input));
                let max = self.limits.changes;
                let within_limit = match changes {
                    0 => Ok(()),
                    changes => self.limiter.count(account, changes, max, now),
                };
                let result = within_limit.and_then(|()| match input.stanza.kind() {
                    Kind::Presence => self.presence(&input, now, &mut out),
                    _ if self.is_locked(&input) => {
                        Err(StanzaError::new(StanzaCondition::ItemNotFound))
                    }
                    Kind::Message => self.message(&input, own, now, &mut out),
                    Kind::Iq => self.iq(&input, now, &mut out),
                });
                if let Err(error) = result {
                    out.refuse(&input, &error.by(self.jid.to_jid()));
                }
            }
            Event::Stored(update) => self.apply_update(*update, &mut out),
            Event::Committed(stanza, row) => self.committed(&stanza, row, now, &mut out),
            Event::Lost(handle) => self.remove_unreachable(&handle, &mut out),
            Event::AccountGone(account) => self.account_gone(&account, &mut out),
            Event::Banned(hashes, list) => self.remove_banned(&hashes, &list, &mut out),
            Event::Ordered(RoomOrder::Set(change)) => self.apply_operator_change(&change, &mut out),
            Event::Ordered(RoomOrder::Admit(account)) => self.admit_invitee(&account, &mut out),
            Event::Ordered(RoomOrder::Include(accounts)) => self.include(accounts, &mut out),
            Event::Ordered(RoomOrder::Regroup { joined, left }) => {
                self.regroup(joined, left, &mut out);
            }
            Event::Ordered(RoomOrder::End(gone)) => {
                let destroy = Destroy {
                    jid: gone.address.clone(),
                    password: None,
                    reason: gone.reason.clone(),
                };
                self.destroy(None, Some(gone), destroy, &mut out);
            }
            Event::Posted(input) => {
                if let Err(error) = self.operator_message(&input, now, &mut out) {
                    out.refuse(&input, &error);
                }
            }
            Event::HistoryCleared => out.broadcast(self.history_notice()),
            Event::Inspect(read) => read(self),
            Event::SwitchedOff => self.switched_off(&mut out),
            Event::Tick => self.tick(now, &mut out),
        }
        if self.occupants.clients_len() < clients {
            self.fail_orphaned_requests(&mut out);
        }
        self.follow_size(&mut out);
        if self.caches_dropped_at <= now.minus_seconds(CACHE_SECONDS) {
            self.caches_dropped_at = now;
            self.granted.drop_if_expired(now);
            self.occupants.have_roles_changed = true;
            self.occupants.clear_cached_presences();
            self.limiter.forget_messages();
            self.notes.checkpoint();
        }
        out
    }

    /// §7.4: adds the stanza-id to a committed message and reflects it to all occupants.
    fn committed(
        &mut self,
        stanza: &Stanza,
        row: Option<(Position, Timestamp)>,
        now: Timestamp,
        out: &mut Effects,
    ) {
        let position = row.map(|(position, _)| position);
        let stanza = match position {
            Some(position) => self.with_stanza_id(stanza, position),
            None => stanza.clone(),
        };
        if self.config.anonymity_changes > 0 {
            self.recent_ids.add(&stanza, &self.jid);
        }
        // Whether the message is of a kind that is archived. It still has no position if the host disables archives.
        let to_archive = hints::is_kept(&stanza);
        if to_archive {
            let max = self.history_max();
            self.history.push(&stanza, position, &self.jid, now, max);
        }
        let live = match row {
            Some((_, at)) => stanza_id::with_stored_time(stanza.clone(), at.0),
            None => stanza.clone(),
        };
        out.reflect(live, position);
        if to_archive {
            out.0.push(Effect::NotifyAbsent(stanza, position, now));
        }
    }

    /// Whether the archive can be queried: the owner has enabled it, and the host allows it.
    pub(crate) fn is_archived(&self) -> bool {
        self.config.archived && self.limits.archives
    }

    /// Maximum number of history messages sent on joining.
    pub fn history_max(&self) -> usize {
        if self.limits.stores_nothing {
            return 0;
        }
        let max = self.config.history_limit().unwrap_or(u32::MAX);
        max.min(self.limits.history) as usize
    }

    /// Prepares an archived message for late delivery, with its stanza-id and delay. Returns `None` if it cannot be parsed.
    pub fn for_late_delivery(&self, row: &ArchivedRow) -> Option<Stanza> {
        let mut stanza = Stanza::parse_stored(row.bytes.clone()).ok()?;
        if imported_id(&stanza, self.jid.as_str()).is_none() {
            stanza = self.with_stanza_id(&stanza, row.pos);
        }
        Some(delayed(&stanza, &self.jid, row.at))
    }

    /// Restores an archived message to the history.
    pub fn restore_to_history(&mut self, row: &ArchivedRow) {
        let max = self.history_max();
        if let Some(stanza) = self.for_late_delivery(row) {
            self.history
                .push(&stanza, Some(row.pos), &self.jid, row.at, max);
        }
    }

    /// XEP-0421 §4.1: the occupant id, which is stable for an account across visits and differs between rooms.
    ///
    /// It changes when the room starts or stops showing real JIDs. An id that was shown beside a JID would otherwise identify the
    /// sender of anonymous messages.
    pub(crate) fn occupant_id(&self, account: &BareJid) -> Fragment {
        occupant_id(
            &self.ids.occupants,
            self.id,
            self.config.anonymity_changes,
            account,
        )
    }

    /// §17.2, rule 3: until a room is configured, it does not exist for anyone but its owners.
    fn is_locked(&self, input: &Incoming) -> bool {
        !self.config.is_open && self.affiliations.of(&input.from.bare) != Affiliation::Owner
    }

    /// §7.2.9: checks that the room has space for one more occupant.
    pub(crate) fn check_capacity(&self, affiliation: Affiliation) -> Result<(), StanzaError> {
        let max = self.config.occupants_max.unwrap_or(u32::MAX);
        let mut max = max.min(self.limits.occupants) as usize;
        if affiliation >= Affiliation::Admin {
            max += EXTRA_PLACES_FOR_ADMINS;
        }
        if self.occupants.len() < max
            || (self.config.includes_everybody && affiliation >= Affiliation::Member)
        {
            return Ok(());
        }
        let full = StanzaError::new(StanzaCondition::ServiceUnavailable).kind(ErrorType::Wait);
        Err(full.limit("room_occupants").text("the room is full"))
    }

    /// Whether an occupant of this role sees real JIDs.
    pub(crate) fn sees_jids(&self, role: Role) -> bool {
        self.config.shows_jids || role == Role::Moderator
    }

    /// §10.1.3, §7.14: destroys an empty room if it is temporary, or if its creator left without configuring it.
    pub(crate) fn destroy_if_abandoned(&mut self, out: &mut Effects) {
        let has_subscribers = self.config.is_open && !self.affiliations.subscribers.is_empty();
        if self.occupants.is_empty()
            && !has_subscribers
            && !self.config.is_permanent()
            && !self.is_destroyed
        {
            let end = Box::new(Update::Destroyed {
                destroy: None,
                by: None,
            });
            out.0.push(Effect::Store(Change::Destroy(None), end));
        }
    }

    /// Whether the room can be unloaded until it is needed again.
    pub fn is_idle(&self) -> bool {
        self.occupants.is_empty()
    }

    pub fn is_destroyed(&self) -> bool {
        self.is_destroyed
    }

    pub fn occupants(&self) -> &Occupants {
        &self.occupants
    }

    /// The clients that get a frame, each with the form that it may see.
    pub fn audience<'a>(
        &'a self,
        frame: &'a Frame,
    ) -> impl Iterator<Item = (&'a Client, &'a Stanza)> {
        let is_for_few = frame.audience.is_only_moderators() && self.occupants.is_large();
        let few = is_for_few.then(|| self.occupants.moderators());
        let all = (!is_for_few).then(|| self.occupants.iter().map(|(_, one)| one));
        let occupants = few.into_iter().flatten().chain(all.into_iter().flatten());
        let clients = occupants.flat_map(|one| one.clients.iter().map(move |client| (one, client)));
        let clients = clients.filter(|(occupant, client)| {
            frame.audience.has(occupant, client) && !frame.except.contains(&client.handle.key)
        });
        clients.map(|(occupant, client)| {
            let form = frame.forms.of(self.sees_jids(occupant.role));
            (client, form)
        })
    }

    /// The room's id in the database.
    pub fn id(&self) -> AccountId {
        self.id
    }
}
