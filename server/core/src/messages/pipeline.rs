//! The rules that a message passes before it is stored or delivered: first the sender's, then the recipient's.
//!
//! The pipeline does no I/O. If it needs data that is not in memory, it returns a [`Next`] that tells the caller what to load.
//! Otherwise it returns a `Message` that lists everything to store and deliver, or a refusal.
//!
//! `Pipeline::message` applies the sender's rules, and then takes one of four paths: `to_room`, `to_other_member`,
//! `to_remote_domain`, or `incoming` for a recipient on this member. Only `incoming` applies the recipient's rules. All four get
//! an `Outgoing`, named `out`, with the two addresses and the sender's account, if this member processes it.
//!
//! A message is stored with one row for each account that keeps it. A row is *archived* if archive queries return it. It can also
//! be a debt, whether it is archived or not.
//!
//! A client that has missed an acknowledgement may send a message again. The duplicate is normally recognised by the original's
//! archive row. If there is no such row, the message's resend key is stored instead. A `Wake` names the devices that want a push
//! notification.

mod amp;
mod outgoing;
mod privacy;
mod refusing;
mod retractions;

use std::sync::Arc;

use eider_config::{ArchiveDefault, Config, Feature, Host};
use eider_storage::ArchiveDefault as Preference;
use eider_xmpp::error::StanzaCondition;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::amp::can_expire;
use eider_xmpp::payload::carbons::Copies;
use eider_xmpp::payload::{hints, offline, searchable};
use eider_xmpp::stanza::{MessageType, Stanza, error_reply};
use smallvec::SmallVec;
use tokio::time::Instant;

use self::outgoing::Outgoing;
use self::privacy::sender_reason;
use self::retractions::is_outbound_retraction;
pub use self::retractions::{defers_sender_rules, may_be_exempt};
use crate::account::cache::{AccountCache, CachedAccount, Counted, MaybeAccount, OfflineLimit};
use crate::destination::Destination;
use crate::messages::delivery::{Recipients, Verdict, message_verdict};
use crate::messages::federation::RemoteDomains;
use crate::messages::message::{Message, RemoteDelivery, Row};
use crate::messages::refusals::Reason;
use crate::push::Wake;
use crate::roster::Rosters;
use crate::sessions::Sessions;
use crate::sessions::resends::resend_key;
use crate::spec::Component;

/// Which sides of a message this cluster member processes. Each side is processed by its account's home: the member that serves
/// it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sides {
    /// The sender's and the recipient's.
    Both,
    /// Only the sender's. The recipient's home processes the other side afterwards.
    Sender,
    /// Only the recipient's. The sender's home has already processed the other side.
    Recipient,
}

/// What the caller must do with a message next.
pub enum Next {
    /// Load these accounts into the cache and run the pipeline again.
    Load(SmallVec<BareJid, 2>),
    /// Load the size of this account's offline backlog and run the pipeline again.
    LoadOwed(BareJid),
    /// Load this account's contacts and run the pipeline again.
    LoadContacts(BareJid),
    /// Deliver it now. There is nothing to store.
    Deliver(Message),
    /// Commit its rows, and then deliver it.
    Commit(Message),
    /// Pass it to a room. The rows are the sender's side, to be stored once the room has accepted it.
    Room(Message),
    /// Send it to the recipient's home. The rows are the sender's side, to be stored once that member has accepted it.
    CrossMember(Message),
    /// Do not deliver it. Send this reply, if there is one, to the sender.
    End(Option<Stanza>),
}

/// Applies the sender's and the recipient's rules to messages.
pub struct Pipeline {
    sessions: Arc<Sessions>,
    cache: Arc<AccountCache>,
    rosters: Arc<Rosters>,
    remote_domains: Arc<RemoteDomains>,
}

impl Pipeline {
    pub fn new(
        sessions: Arc<Sessions>,
        cache: Arc<AccountCache>,
        rosters: Arc<Rosters>,
        remote_domains: Arc<RemoteDomains>,
    ) -> Pipeline {
        Pipeline {
            sessions,
            cache,
            rosters,
            remote_domains,
        }
    }

    /// Decides what happens to a message from `from` to `to`.
    pub fn message(
        &self,
        config: &Config,
        from: &Jid,
        to: &Jid,
        destination: Destination<'_>,
        stanza: &Stanza,
        sides: Sides,
    ) -> Next {
        let (sender, recipient) = match self.cached_accounts(config, from, to, destination, sides) {
            Ok(accounts) => accounts,
            Err(missing) => return Next::Load(missing),
        };
        let outgoing = Outgoing {
            config,
            from,
            to,
            sender: sender.as_deref(),
            sides,
            is_to_room: matches!(destination, Destination::Component(Component::Rooms, _)),
        };
        self.decide(&outgoing, destination, recipient, stanza)
    }

    /// Like [`Pipeline::message`], from a service to a local account that was read without the cache.
    pub fn message_to_uncached(
        &self,
        config: &Config,
        from: &Jid,
        to: &Jid,
        recipient: MaybeAccount,
        stanza: &Stanza,
    ) -> Next {
        let outgoing = Outgoing {
            config,
            from,
            to,
            sender: None,
            sides: Sides::Both,
            is_to_room: false,
        };
        self.decide(&outgoing, Destination::of(config, to), recipient, stanza)
    }

    fn decide(
        &self,
        outgoing: &Outgoing<'_>,
        destination: Destination<'_>,
        recipient: MaybeAccount,
        stanza: &Stanza,
    ) -> Next {
        let (from, to, sides) = (outgoing.from, outgoing.to, outgoing.sides);
        let stanza = match self
            .check_sender(outgoing, stanza)
            .and_then(|()| outgoing.apply_sender_rules(stanza))
        {
            Ok(stanza) => stanza,
            Err(error) => {
                let (stanza, refusals) = (stanza.addressed(from, to), &self.cache.refusals);
                let why = Reason::Sender(sender_reason(&error));
                refusals.record(from.bare_str(), &stanza, Some(&error), why);
                return Next::End(error_reply(&stanza, &error));
            }
        };
        if let Destination::Component(Component::Rooms, host) = destination {
            return self.to_room(host, outgoing, stanza);
        }
        if let Destination::Account(host) = destination
            && may_be_exempt(outgoing.config, from, to, &stanza)
        {
            return self.retraction(host, outgoing, recipient, stanza);
        }
        if is_outbound_retraction(outgoing.config, from, to, &stanza) && self.is_separated(outgoing)
        {
            return self.refuse_retraction(outgoing, stanza);
        }

        // A message can carry its own delivery rules (AMP, XEP-0079), for example "drop me instead of storing me offline". They
        // depend on the decision below and can replace it, so keep copies of the values that it consumes.
        let amp_input = (stanza.has("amp", ns::AMP)).then(|| (stanza.clone(), recipient.clone()));
        let mut next = match destination.host() {
            _ if sides == Sides::Sender => self.to_other_member(outgoing, stanza),
            Some(host) => self.incoming(host, outgoing, recipient, stanza),
            None => self.to_remote_domain(outgoing, stanza),
        };
        if let Some((stanza, recipient)) = amp_input {
            next = self.apply_rules(outgoing, recipient.as_deref(), &stanza, next);
        }
        self.with_events(outgoing, destination.host().is_some(), next)
    }

    /// Attaches the events for hooks to the message, so that they are stored in the same commit.
    fn with_events(&self, out: &Outgoing<'_>, is_to_local: bool, mut next: Next) -> Next {
        if let Next::Deliver(message) | Next::Commit(message) = &mut next {
            let is_offline = || is_to_local && !self.is_connected(out.to);
            let hooks = &self.sessions.hooks;
            message.events = hooks.message(&message.stanza, message.is_stored(), is_offline);
        }
        next
    }

    /// Whether a connected client gets the messages for this address.
    fn is_connected(&self, to: &Jid) -> bool {
        let sessions = self.sessions.of(to.bare_str());
        let mut connected = sessions.iter().filter(|session| session.has_stream());
        connected.any(|session| session.takes_messages() || session.full == *to)
    }

    /// The sender's side of a message whose recipient's side is processed by another member.
    fn to_other_member(&self, out: &Outgoing<'_>, stanza: Stanza) -> Next {
        // A sender who is not of a local host has no side to store.
        let Some(host) = out.config.host(out.from.domain()) else {
            return Next::CrossMember(Message::new(stanza, out.from.clone(), out.to.clone()));
        };
        match self.rows(host, out, None, &stanza, false) {
            Ok(rows) => Next::CrossMember(self.sender_side(host, out, rows, stanza)),
            Err(account) => Next::LoadContacts(account),
        }
    }

    /// The sender's archive row, resend key and carbons for a message whose recipient is not on this member. Only a message that
    /// is *storable* (of a kind that would be stored for an offline user) and has no row gets a resend key.
    fn sender_side(
        &self,
        host: &Host,
        out: &Outgoing<'_>,
        rows: SmallVec<Row, 2>,
        stanza: Stanza,
    ) -> Message {
        let is_storable = offline::storable(&stanza, stanza.message_type());
        let resend_key = match out.sender {
            Some(sender) if is_storable && rows.is_empty() => {
                resend_key(sender.id, &stanza, eider_base::clock::timestamp())
            }
            _ => None,
        };

        Message {
            carbons: Copies {
                received: false,
                ..copies(host, out, &stanza)
            },
            text: self.text_to_index(out, &rows, &stanza),
            resend_key,
            rows,
            ..Message::new(stanza, out.from.clone(), out.to.clone())
        }
    }

    /// The sender's side of a message to a remote server. A message that would be stored for an offline user goes through the
    /// outbox, so that it survives an outage of that server. The writer replaces the 0 in `Kept(0)` with its sequence number.
    fn to_remote_domain(&self, out: &Outgoing<'_>, stanza: Stanza) -> Next {
        let sender = Destination::of(out.config, out.from).host();
        let Some(host) = sender else {
            let why = Reason::Sender("its sender is not on this server");
            return self.refuse(out, &stanza, StanzaCondition::RemoteServerNotFound, why);
        };
        if let Some(condition) = self.remote_domains.forbids(out.from, out.to) {
            let why = Reason::Sender("federation is disabled, or not allowed with that domain");
            return self.refuse(out, &stanza, condition, why);
        }

        let rows = match self.rows(host, out, None, &stanza, false) {
            Ok(rows) => rows,
            Err(account) => return Next::LoadContacts(account),
        };
        let is_storable = offline::storable(&stanza, stanza.message_type());
        let message = Message {
            outward: Some(if is_storable {
                RemoteDelivery::Kept(0)
            } else {
                RemoteDelivery::Once
            }),
            ..self.sender_side(host, out, rows, stanza)
        };
        if message.is_stored() {
            Next::Commit(message)
        } else {
            Next::Deliver(message)
        }
    }

    /// The text for the full-text index, if that is enabled and the message is archived.
    fn text_to_index(&self, out: &Outgoing<'_>, rows: &[Row], stanza: &Stanza) -> Option<String> {
        let is_indexed = out.config.archive.full_text && rows.iter().any(|row| row.archived);
        is_indexed
            .then(|| searchable::indexed_text(stanza))
            .flatten()
    }

    /// The sender's side of a message to a room. Only a private message is archived and copied for the sender's account.
    fn to_room(&self, host: &Host, out: &Outgoing<'_>, stanza: Stanza) -> Next {
        let rows = match self.rows(host, out, None, &stanza, false) {
            Ok(rows) => rows,
            Err(account) => return Next::LoadContacts(account),
        };

        let is_private = out.to.resource().is_some();
        let carbons = copies(host, out, &stanza);
        Next::Room(Message {
            carbons: Copies {
                sent: carbons.sent && is_private,
                received: false,
            },
            rows: if is_private { rows } else { SmallVec::new() },
            ..Message::new(stanza, out.from.clone(), out.to.clone())
        })
    }

    /// The cached accounts of the sender and the recipient, or the accounts that must be loaded first. An account is `None` if it
    /// does not exist, or if this member does not process its side.
    fn cached_accounts(
        &self,
        config: &Config,
        from: &Jid,
        to: &Jid,
        destination: Destination<'_>,
        sides: Sides,
    ) -> Result<(MaybeAccount, MaybeAccount), SmallVec<BareJid, 2>> {
        let mut missing = SmallVec::new();
        let mut find = |bare: &str, load: &dyn Fn() -> BareJid| match self.cache.cached(bare) {
            Some(known) => known,
            None => {
                missing.push(load());
                None
            }
        };

        // Remote users have no account on this server.
        let sender = match config.host(from.domain()) {
            Some(_) if sides != Sides::Recipient => find(from.bare_str(), &|| from.bare()),
            _ => None,
        };
        let recipient = match destination {
            Destination::Account(_) if sides != Sides::Sender => find(to.bare_str(), &|| to.bare()),
            _ => None,
        };

        if missing.is_empty() {
            Ok((sender, recipient))
        } else {
            Err(missing)
        }
    }

    /// The recipient's side for a local account: existence, blocking, RFC 6121 §8.5, archiving and the offline limits. `to` is
    /// `None` for an unknown address, and for an anonymous user, who has sessions but no account.
    ///
    /// Only a debt for an offline recipient is checked against the offline limits. If it fits, `Counted` adds it to the backlog
    /// before its commit, so that a burst of messages cannot exceed the limits. If not, it is just marked `over_offline_limit`.
    /// The router refuses it later, unless it turns out to be a resend of a message that is already stored.
    fn incoming(&self, host: &Host, out: &Outgoing<'_>, to: MaybeAccount, stanza: Stanza) -> Next {
        let is_anonymous = to.is_none() && self.sessions.with(out.to.bare_str(), |e| e.is_some());
        if to.is_none() && !is_anonymous {
            return self.unavailable(out, &stanza, "the recipient does not exist");
        }

        if let Some(cached) = to.as_deref() {
            if let Some(reason) = self.recipient_refusal(out, cached, &stanza) {
                return self.unavailable(out, &stanza, reason);
            }
            if let Some(next) = self.refuse_presence_poll(out, cached, &stanza) {
                return next;
            }
            // An account that is under the spam limits remembers who has written to it, so that it may reply.
            self.cache.correspondents.note(cached, out.from, &stanza);
        }
        self.accept(host, out, to, stanza)
    }

    /// The part of `incoming` that follows once the sender may reach the recipient.
    fn accept(&self, host: &Host, out: &Outgoing<'_>, to: MaybeAccount, stanza: Stanza) -> Next {
        let (kind, recipient) = (stanza.message_type(), to.as_deref());

        // A bot's hook takes the place of offline delivery. No session would ever pay its debts.
        let is_bot = recipient.is_some() && out.config.is_bot(out.to.bare_str());
        // This makes the recipient's row a debt even if a client is online, because it may fail before it acknowledges.
        let has_backlog = recipient.is_some() && host.offline_messages && !is_bot;
        let store_offline = has_backlog && offline::storable(&stanza, kind);
        let (verdict, reachable) = self.verdict(out.to, kind, store_offline || is_bot);
        let recipients = match verdict {
            Verdict::Deliver(recipients) => recipients,
            Verdict::Refuse => return self.refuse_or_wake(host, out, recipient, stanza),
            Verdict::Drop => return self.drop_message(host, out, recipient, stanza),
        };

        let mut rows = match self.rows(host, out, recipient, &stanza, store_offline) {
            Ok(rows) => rows,
            Err(account) => return Next::LoadContacts(account),
        };
        let wake = match with_push(host, recipient) {
            Some(account) if !is_local_mention(out, &stanza) => {
                Wake::for_message(account, &self.sessions, &stanza, waits(&rows, &stanza))
            }
            _ => None,
        };

        // A message for a bound resource is not an offline message, even if that resource does not receive messages for the
        // bare JID (RFC 6121 §8.5.3.1).
        let is_online = reachable || recipients == Recipients::Resource;
        if !is_online && can_expire(&stanza) && !out.must_archive(host, &stanza) {
            // Do not archive a message with an expiry time, because an archive query would still return it after it has expired.
            rows.iter_mut().for_each(|row| row.archived &= !row.debt);
        }

        let mut owed = None;
        let mut over_offline_limit = false;
        if !is_online
            && let Some(cached) = to
            && let Some(debt) = rows.iter().find(|row| row.debt)
        {
            let bytes = stanza.as_bytes().len() as u64;
            match within_offline_limits(out.config, &cached, debt.archived, bytes) {
                Some(true) => owed = Some(Counted::new(cached, debt.archived, bytes)),
                Some(false) => over_offline_limit = true,
                None => return Next::LoadOwed(out.to.bare()),
            }
        }

        let text = self.text_to_index(out, &rows, &stanza);
        let resend_key = out.resend_key(&rows, &stanza);
        let message = Message {
            carbons: copies(host, out, &stanza),
            recipients: (is_online || !is_bot).then_some(recipients),
            rows,
            text,
            resend_key,
            owed,
            over_offline_limit,
            wakes: Vec::from_iter(wake),
            ..Message::new(stanza, out.from.clone(), out.to.clone())
        };
        if message.rows.is_empty() {
            Next::Deliver(message)
        } else {
            Next::Commit(message)
        }
    }

    /// The rows to commit: the sender's before the recipient's, and only one for a message to oneself. `store_offline` makes the
    /// recipient's row a debt. The error names the account whose contacts must be loaded first.
    fn rows(
        &self,
        host: &Host,
        out: &Outgoing<'_>,
        recipient: Option<&CachedAccount>,
        stanza: &Stanza,
        store_offline: bool,
    ) -> Result<SmallVec<Row, 2>, BareJid> {
        let mut rows = SmallVec::new();
        let is_archivable = hints::archivable(stanza);
        let to_self = recipient.is_some() && out.from.bare_str() == out.to.bare_str();

        if let (Some(sender), Some(sender_host)) = (out.sender, out.config.host(out.from.domain()))
            && !to_self
            && (is_archivable || out.must_archive(sender_host, stanza))
            && self.archives(sender_host, sender, out.to)?
        {
            rows.push(Row {
                owner: sender.id,
                outgoing: true,
                archived: true,
                debt: false,
            });
        }
        if let Some(cached) = recipient {
            let archived = (is_archivable || out.must_archive(host, stanza))
                && self.archives(host, cached, out.from)?;
            if archived || store_offline {
                rows.push(Row {
                    owner: cached.id,
                    outgoing: false,
                    archived,
                    debt: store_offline,
                });
            }
        }
        Ok(rows)
    }

    /// Whether an account archives its messages with `peer`. The error names the account if its contacts must be loaded first.
    fn archives(&self, host: &Host, cached: &CachedAccount, peer: &Jid) -> Result<bool, BareJid> {
        match archiving(host, cached, peer) {
            Archiving::All => Ok(true),
            Archiving::Nothing => Ok(false),
            Archiving::Contacts if !host.has(Feature::Roster) => Ok(false),
            Archiving::Contacts => match self.rosters.cached_contacts(cached.id) {
                Some(contacts) => Ok(contacts.find(peer.bare_str()).is_some()),
                None => Err(cached.bare().clone()),
            },
        }
    }

    /// Decides by RFC 6121 §8.5 whether to deliver, refuse or drop a message. Also returns whether the account is *reachable*:
    /// whether any of its resources receives messages for the bare JID.
    fn verdict(&self, to: &Jid, kind: MessageType, store_offline: bool) -> (Verdict, bool) {
        self.sessions.with(to.bare_str(), |entry| {
            let sessions = entry
                .map(|entry| entry.sessions.as_slice())
                .unwrap_or_default();
            let reachable = sessions.iter().any(|handle| handle.takes_messages());
            let bound = to
                .resource()
                .map(|named| sessions.iter().any(|s| s.full.resource() == Some(named)));
            (
                message_verdict(kind, bound, reachable, store_offline),
                reachable,
            )
        })
    }
}

/// XEP-0280: which sides get carbon copies. Each side's host must have carbons enabled.
fn copies(host: &Host, out: &Outgoing<'_>, stanza: &Stanza) -> Copies {
    let sender_host = out.config.host(out.from.domain());
    let sender_has_carbons = sender_host.is_some_and(|host| host.has(Feature::Carbons));

    // A privileged component can send a carbon from an account's bare JID. Such a message is not copied again.
    let is_copy = || stanza.has("sent", ns::CARBONS) || stanza.has("received", ns::CARBONS);
    let copies = if out.from.is_bare() && is_copy() {
        Copies::default()
    } else {
        Copies::of(stanza)
    };
    Copies {
        sent: copies.sent && sender_has_carbons && out.sides != Sides::Recipient,
        received: copies.received && host.has(Feature::Carbons),
    }
}

/// XEP-0160 §2: whether the message fits within the account's offline limits, or `None` if its backlog must be loaded first.
/// Undelivered messages are never deleted, so nothing else limits the archive of a user who never returns.
fn within_offline_limits(
    config: &Config,
    cached: &CachedAccount,
    archived: bool,
    bytes: u64,
) -> Option<bool> {
    let limits = &config.limits;
    let (rows_max, bytes_max) = if archived {
        let quota = config.archive.quota_messages;
        let quota = if quota > 0 { quota } else { u32::MAX };
        let rows_max = limits.offline_archived_messages.min(quota);
        (rows_max, limits.offline_archived_bytes)
    } else {
        (limits.offline_messages, limits.offline_bytes)
    };

    let limit = OfflineLimit {
        archived,
        rows_max: rows_max.into(),
        bytes_max,
    };
    cached.owed.has_room(bytes, &limit, Instant::now())
}

/// Whether the recipient's devices are meant to get a message later. A row that only the host has forced does not count, so that
/// the sender's hints still decide about push notifications.
fn waits(rows: &[Row], stanza: &Stanza) -> bool {
    rows.iter()
        .any(|row| !row.outgoing && (row.debt || hints::archivable(stanza)))
}

/// The recipient, if it has registered for push notifications and the host has them enabled.
fn with_push<'a>(host: &Host, recipient: Option<&'a CachedAccount>) -> Option<&'a CachedAccount> {
    recipient.filter(|account| account.push.is_some() && host.has(Feature::Push))
}

/// Whether a message is a local room's mention notification (XEP-0452). The room has already woken the devices, with the commit
/// of the original message.
fn is_local_mention(out: &Outgoing<'_>, stanza: &Stanza) -> bool {
    let sender = Destination::of(out.config, out.from);
    matches!(sender, Destination::Component(Component::Rooms, _))
        && out.from.is_bare()
        && stanza.has("mentions", ns::MENTIONS)
}

/// Which messages with one peer an account archives.
enum Archiving {
    All,
    Nothing,
    /// All of them, if the peer is in the roster.
    Contacts,
}

/// Applies the account's archive preferences (XEP-0441), unless the host overrides them.
fn archiving(host: &Host, cached: &CachedAccount, peer: &Jid) -> Archiving {
    if !host.archives() {
        return Archiving::Nothing;
    }
    if host.archives_everything() {
        return Archiving::All;
    }
    match cached.archive_choice(peer) {
        Some(Preference::Always) => Archiving::All,
        Some(Preference::Never) => Archiving::Nothing,
        Some(Preference::Roster) => Archiving::Contacts,
        None => match host.archive {
            ArchiveDefault::Always => Archiving::All,
            ArchiveDefault::Never => Archiving::Nothing,
            ArchiveDefault::Roster => Archiving::Contacts,
        },
    }
}
