//! The saved form of a session, from which it is restored after a restart, a move to another cluster member or a failover
//! (XEP-0198 §5).
//!
//! `Saved` is stored as JSON, and has three parts: the counters and the *queue* of stream management, which holds the stanzas
//! that the client has not acknowledged; the state that the client has set up, such as presence and carbons; and what the next
//! home needs to know after a failover. `Saved::whole` captures a session for a restart or a move. `Saved::of` captures it for a
//! mirror, which keeps the counters and the queue up to date separately. `restore` turns either form into a `Restored`.
//!
//! Members of different releases read each other's sessions, and ignore fields that they do not know. `VERSION` rises only if
//! ignoring a new field would do harm, because the previous release cannot restore a session with a higher one.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use eider_core::peers::messages::PaidPositions;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::joined_rooms::{Departures, Seats};
use eider_core::sessions::known_versions::KnownVersions;
use eider_core::sessions::ledger::Acknowledged;
use eider_core::sessions::mailbox::{Gap, Origin};
use eider_core::sessions::privacy::Privacy;
use eider_core::sessions::resends::DuplicateCheck;
use eider_storage::{AccountId, SavedSession, Timestamp};
use eider_xmpp::jid::FullJid;
use eider_xmpp::sasl::Mechanism;
use eider_xmpp::stanza::Stanza;
use serde::{Deserialize, Serialize};

use crate::stream_management::{Sent, StreamManagement};

/// The format that is written. Formats 1 and 2 have a subset of its fields, and the others get their defaults.
const VERSION: u32 = 3;

/// One session as stored.
#[derive(Debug, Serialize, Deserialize)]
pub struct Saved {
    version: u32,
    /// Its full JID.
    pub jid: String,
    /// The SASL mechanism of its login.
    mechanism: String,
    /// When the session began, in Unix microseconds.
    since_micros: i64,
    resume_seconds: u64,
    /// Stream management's count of the client's stanzas that the server has handled.
    pub(crate) handled: u32,
    /// Its count of stanzas that the client has acknowledged. `queue` holds those that were sent after them.
    pub(crate) acknowledged: u32,
    presence: Option<SavedPresence>,
    carbons: bool,
    /// Whether the client has requested its roster, and so gets roster pushes.
    interested: bool,
    /// The same for its block list.
    blocking_interest: bool,
    #[serde(default, skip_serializing_if = "KnownVersions::is_empty")]
    pub(crate) known_versions: KnownVersions,
    /// Whether it has requested the conversation list with all groups, and so gets reports about them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    follows_groups: bool,
    /// The recipients of its directed presence.
    directed: Vec<String>,
    /// Whether the client put an empty `<photo/>` into its presence, which the server must not replace (XEP-0398 §4).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    hides_avatar: bool,
    /// The legacy bookmarks that the client last saw, as (hash of the room, hash of the bookmark).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    bookmarks_seen: Vec<(u64, u64)>,
    /// Bytes and stanzas its client has sent.
    #[serde(default)]
    sent: (u64, u64),
    /// The archive positions of messages that stayed in storage because the session's queue was full, each with whether another
    /// client has acknowledged it.
    #[serde(default)]
    pub(crate) left: Vec<(i64, bool)>,
    pub(crate) queue: Vec<SavedDelivery>,
    /// The rooms that the session has joined, each with the last message received from it.
    #[serde(default)]
    pub(crate) seats: Seats,
    #[serde(default, skip_serializing_if = "Departures::is_empty")]
    departures: Departures,
    /// Set if the session is restored after a failover: the archive position up to which the account had acknowledged everything,
    /// and the acknowledged ranges above it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) mirrored: Option<(i64, Vec<(i64, i64)>)>,
    /// Whether its home has recently failed, so that the client may resend messages that were stored but not counted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_unsure: bool,
    /// Set if it is saved again before its client has returned: see [`Restored::reachable_count`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reachable_count: Option<u32>,
    /// Whether its messages were not being checked for duplicates. A mirror never has this set.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    expects_no_resends: bool,
    /// Whether the failed home held presence back for the inactive client.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_missed: bool,
    /// Set if the session's device has push notifications.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    hibernation: Option<Hibernation>,
    /// The remote rooms in which only mentions wake its device.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    public_rooms: Vec<String>,
    /// The rooms without an archive here for which its device shows a notification, each after the device's id.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    notified_rooms: Vec<(i64, String)>,
    /// The id of the device password of its login.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    device_password: Option<i64>,
    /// Its client's last address. During an overload, logins to the account from there go first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    peer: Option<IpAddr>,
    /// Its privacy list and invisibility.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    privacy: Option<Privacy>,
    /// Set if it has missed stanzas, and must not be resumed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    gap: Option<Gap>,
    /// For a device with push notifications: when the newest stanza that it has acknowledged was queued, in Unix microseconds.
    /// After a failover, the messages archived since then are compared with `queue`, to find any that the mirror has missed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) acknowledged_to: Option<i64>,
}

/// The longer resumption time of a device with push notifications. A restore does not restart it.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Hibernation {
    seconds: u32,
    /// When the session was disconnected, in Unix seconds; 0 if it was connected.
    since: u64,
}

impl Hibernation {
    fn of(handle: &SessionHandle) -> Option<Hibernation> {
        let seconds = handle.push.resume_seconds();
        let since = handle.about.waits_since.load(Ordering::Relaxed);
        // `can_hibernate` requires push notifications and a resumable session. The second can be false here, because a session
        // that is not resumable is saved too when its open stream moves to another member.
        handle
            .can_hibernate()
            .then_some(Hibernation { seconds, since })
    }

    /// How long the session has been disconnected.
    fn waited(self) -> Duration {
        if self.since == 0 {
            return Duration::ZERO;
        }
        let since = SystemTime::UNIX_EPOCH + Duration::from_secs(self.since);
        let waited = eider_base::clock::now().duration_since(since);
        waited.unwrap_or_default()
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct SavedPresence {
    stanza: String,
    priority: i8,
}

/// A stanza that its client has not acknowledged.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct SavedDelivery {
    pub stanza: String,
    pub debt: Option<i64>,
    /// False if someone sent the stanza to this session or its account (`Origin::Direct`). True for all others, such as carbons,
    /// stanzas from rooms and answers. These are all restored as `Origin::Copy`, which can be dropped without an error.
    pub copy: bool,
    /// When it was queued, in microseconds. Older versions do not save it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<i64>,
}

/// A session as parsed from its saved form.
pub struct Restored {
    /// The handle, with presence and flags as they were.
    pub handle: Arc<SessionHandle>,
    /// Counters and queue.
    pub sm: StreamManagement,
    /// The mechanism of its login.
    pub mechanism: Mechanism,
    /// Debts in its queue.
    pub debts: Vec<i64>,
    /// Bytes and stanzas its client has sent.
    pub sent: (u64, u64),
    /// The positions of messages that stayed in storage because the queue was full, each with whether another client has
    /// acknowledged it.
    pub left: Vec<(i64, bool)>,
    /// The debts that its account had acknowledged, if it is restored from a mirror.
    pub mirrored: Option<Acknowledged>,
    /// The highest count of stanzas that its client can have received from this copy. A client that reports more has continued
    /// with a newer one, for example because a failed home went on without its mirror.
    pub reachable_count: u32,
    /// Set if its home has recently failed.
    pub orphaned: Option<Orphaned>,
    /// Whether the previous process knew that the client has nothing to resend.
    pub expects_no_resends: bool,
    /// The part of its resumption time that has passed.
    pub waited: Duration,
}

/// The state of a session whose home has failed. It is needed when the client resumes.
#[derive(Debug, Clone, Copy)]
pub struct Orphaned {
    /// Whether the failed home held presence back for the client.
    pub has_missed: bool,
}

impl Saved {
    /// Captures a session with its queue. `sent` and `left` are described at the fields of the same names.
    pub fn whole(
        handle: &SessionHandle,
        sm: &StreamManagement,
        mechanism: &str,
        sent: (u64, u64),
        left: Vec<(i64, bool)>,
        orphaned: Option<Orphaned>,
    ) -> Saved {
        let expects_no_resends = matches!(*handle.resends.lock(), DuplicateCheck::Off);
        Saved {
            is_unsure: orphaned.is_some(),
            expects_no_resends,
            has_missed: orphaned.is_some_and(|orphaned| orphaned.has_missed),
            sent,
            left,
            queue: sm.unacknowledged().iter().map(delivery).collect(),
            ..Saved::of(handle, sm, mechanism)
        }
    }

    /// A session without its queue.
    pub(crate) fn of(handle: &SessionHandle, sm: &StreamManagement, mechanism: &str) -> Saved {
        let presence = handle.presence().zip(handle.priority());
        let privacy = handle.privacy.get().map(Arc::unwrap_or_clone);
        // `sm.acknowledged_to` is zero until the client's first acknowledgement to this process. Until then, keep the value from
        // the previous restore, or else use the start of the session.
        let earlier = sm
            .restored_acknowledged_to
            .unwrap_or(Timestamp::from_system(handle.since));
        let mut saved = Saved {
            version: VERSION,
            jid: handle.full.as_str().to_owned(),
            mechanism: mechanism.to_owned(),
            since_micros: Timestamp::from_system(handle.since).0,
            resume_seconds: sm.resume.as_secs(),
            handled: sm.handled,
            acknowledged: sm.acknowledged,
            presence: presence.map(|(stanza, priority)| SavedPresence {
                stanza: text(stanza.as_bytes()),
                priority,
            }),
            carbons: handle.carbons(),
            interested: handle.interested(),
            blocking_interest: handle.blocking_interest(),
            known_versions: handle.known_versions(),
            follows_groups: handle.follows_groups(),
            directed: handle.directed().iter().map(ToString::to_string).collect(),
            hides_avatar: handle.hides_avatar(),
            bookmarks_seen: handle.bookmarks_seen(),
            sent: (0, 0),
            left: Vec::new(),
            queue: Vec::new(),
            seats: handle.with_seats(|seats| seats.clone()),
            departures: handle.with_departures(|departures| departures.clone()),
            mirrored: None,
            is_unsure: false,
            reachable_count: None,
            expects_no_resends: false,
            has_missed: false,
            hibernation: Hibernation::of(handle),
            public_rooms: handle.push.public_rooms(),
            notified_rooms: handle.notified_rooms(),
            device_password: handle.device_password(),
            peer: handle.peer(),
            privacy,
            gap: None,
            acknowledged_to: handle
                .can_hibernate()
                .then_some(sm.acknowledged_to.max(earlier).0),
        };
        // Dropped presence and notifications count as a gap here. A running session would get them again, but the saved form does
        // not record that they must be resent.
        saved.add_gap(handle.mailbox.gap_if_restored());
        saved
    }

    /// Records a gap, unless one that is at least as severe is recorded already.
    pub(crate) fn add_gap(&mut self, gap: Option<Gap>) {
        self.gap = self.gap.max(gap);
    }

    /// Records that the session's home has failed since this copy was made. `paid` is what its account had acknowledged.
    pub(crate) fn orphan(&mut self, paid: PaidPositions, may_be_inactive: bool) {
        self.mirrored = Some((paid.up_to, paid.above));
        // The client may resend messages that the failed home stored but did not count.
        (self.is_unsure, self.expects_no_resends) = (true, false);
        // Presence that was held back for an inactive client is lost.
        self.has_missed |= may_be_inactive;
    }

    /// `None` if the format is unknown.
    pub fn parse(json: &[u8]) -> Option<Saved> {
        let saved: Saved = serde_json::from_slice(json).ok()?;
        (saved.version <= VERSION).then_some(saved)
    }

    /// Orders the copies of one full JID: by the start of their session, and then by how far it had got.
    pub fn recency(&self) -> impl Ord + use<> {
        let sent = self.acknowledged as usize + self.queue.len();
        (self.since_micros, sent, self.handled)
    }

    /// How long the session can wait for its client from now on.
    pub fn time_left(&self) -> Duration {
        let resume = Duration::from_secs(self.resume_seconds);
        let Some(hibernation) = self.hibernation else {
            return resume;
        };
        let whole = resume.max(Duration::from_secs(hibernation.seconds.into()));
        whole.saturating_sub(hibernation.waited())
    }

    /// Converts the session to its database record. Its remaining resumption time starts now.
    pub fn stored(&self, id: String, account: AccountId) -> Option<SavedSession> {
        Some(SavedSession {
            id,
            account,
            state: Bytes::from(serde_json::to_vec(self).ok()?),
            expires_at: Timestamp::from_system(eider_base::clock::now() + self.time_left()),
        })
    }
}

/// Rebuilds a saved session. `None` if a part of it is invalid. `id` is its resumption id, and `limit_bytes` limits its mailbox.
pub fn restore(
    id: &str,
    account: Option<AccountId>,
    state: Saved,
    limit_bytes: usize,
) -> Option<Restored> {
    let full: FullJid = state.jid.parse().ok()?;
    let since = Timestamp(state.since_micros).to_system();
    let handle = handle(&state, full, account, since, limit_bytes)?;
    let mut queue = VecDeque::with_capacity(state.queue.len());
    for delivery in &state.queue {
        queue.push_back(restored_delivery(delivery)?);
    }
    let debts = queue.iter().filter_map(|delivery| delivery.debt).collect();
    let resume = Duration::from_secs(state.resume_seconds);
    let id = id.to_owned();
    let mut sm = StreamManagement::restored(id, resume, state.handled, state.acknowledged, queue);
    sm.restored_acknowledged_to = state.acknowledged_to.map(Timestamp);
    let mechanism = Mechanism::from_name(&state.mechanism)?;
    let has_missed = state.has_missed;
    Some(Restored {
        reachable_count: state.reachable_count.unwrap_or(sm.sent),
        orphaned: state.is_unsure.then_some(Orphaned { has_missed }),
        handle,
        sm,
        mechanism,
        debts,
        expects_no_resends: state.expects_no_resends,
        waited: state
            .hibernation
            .map_or(Duration::ZERO, Hibernation::waited),
        sent: state.sent,
        left: state.left,
        mirrored: (state.mirrored).map(|(up_to, above)| Acknowledged::from_numbers(up_to, &above)),
    })
}

fn handle(
    state: &Saved,
    full: FullJid,
    account: Option<AccountId>,
    since: SystemTime,
    limit_bytes: usize,
) -> Option<Arc<SessionHandle>> {
    let handle = SessionHandle::new(full, account, state.peer, since, limit_bytes);
    if let Some(gap) = state.gap {
        handle.mailbox.add_gap(gap);
    }
    handle.set_carbons(state.carbons);
    handle.set_device_password(state.device_password);
    if let Some(hibernation) = state.hibernation {
        handle.push.set_resume_seconds(hibernation.seconds);
    }
    handle.push.set_public_rooms(state.public_rooms.clone());
    handle.change_notified_rooms(|rooms| rooms.clone_from(&state.notified_rooms));
    if state.interested {
        handle.set_interested();
    }
    if state.blocking_interest {
        handle.set_blocking_interest();
    }
    handle.change_known_versions(|known| *known = state.known_versions);
    if state.follows_groups {
        handle.set_follows_groups();
    }
    if let Some(saved) = &state.privacy {
        handle.change_privacy(|privacy| privacy.clone_from(saved));
    }
    handle.set_hides_avatar(state.hides_avatar);
    handle.set_bookmarks_seen(state.bookmarks_seen.clone());
    for jid in &state.directed {
        handle.add_directed(jid.parse().ok()?, usize::MAX);
    }
    handle.with_seats(|seats| *seats = state.seats.clone());
    handle.with_departures(|departures| departures.clone_from(&state.departures));
    if let Some(presence) = &state.presence {
        handle.set_presence(Some((stanza(&presence.stanza)?, presence.priority)));
        // A session's presence is accepted only after its privacy list has been loaded. The saved list is therefore complete, and
        // need not be read from the database again.
        handle.privacy.set_loaded();
    }
    Some(Arc::new(handle))
}

fn text(stanza: &[u8]) -> String {
    String::from_utf8_lossy(stanza).into_owned()
}

fn stanza(text: &str) -> Option<Stanza> {
    Stanza::parse_stored(Bytes::copy_from_slice(text.as_bytes())).ok()
}

/// The saved form of an unacknowledged stanza.
pub(crate) fn delivery(sent: &Sent) -> SavedDelivery {
    SavedDelivery {
        stanza: text(&sent.bytes),
        debt: sent.debt,
        copy: sent.origin != Origin::Direct,
        at: Some(sent.at.0),
    }
}

/// Like `delivery`, but writes the time into the stanza as `<delay/>`, because a mirror update has no field for it.
pub(crate) fn delayed_delivery(sent: &Sent, host: &str) -> SavedDelivery {
    let mut saved = delivery(sent);
    if let Some(delayed) = sent.delayed(host) {
        saved.stanza = text(delayed.as_bytes());
    }
    saved
}

fn restored_delivery(saved: &SavedDelivery) -> Option<Sent> {
    let origin = if saved.copy {
        Origin::Copy
    } else {
        Origin::Direct
    };
    Some(Sent {
        bytes: stanza(&saved.stanza)?.into_bytes(),
        debt: saved.debt,
        origin,
        at: saved
            .at
            .map_or_else(eider_base::clock::timestamp, Timestamp),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_session_without_a_duplicate_check_is_restored_without_one() {
        let full = "a@h/1".parse().expect("a full JID");
        let handle = SessionHandle::new(full, None, None, eider_base::clock::now(), 1_000);
        let sm = StreamManagement::new(None, Duration::from_secs(60));
        let whole = || Saved::whole(&handle, &sm, "PLAIN", (0, 0), Vec::new(), None);
        let expects_no_resends = |saved: Saved| {
            let state = serde_json::to_vec(&saved).expect("JSON");
            let state = Saved::parse(&state).expect("it is parsed");
            restore("id", None, state, 1_000)
                .expect("it is read")
                .expects_no_resends
        };
        assert!(expects_no_resends(whole()));
        assert!(!expects_no_resends(Saved::of(&handle, &sm, "PLAIN")));

        *handle.resends.lock() = DuplicateCheck::for_repeated_request(&handle.bare, Timestamp(0));
        assert!(!expects_no_resends(whole()));
    }

    #[test]
    fn stanzas_that_are_queued_after_a_restore_stay_unreachable_in_the_next_one() {
        let saved = |more: &str| {
            let json = format!(
                r#"{{"version":3,"jid":"a@h/1","mechanism":"PLAIN","since_micros":2,"resume_seconds":3,"handled":4,
                "acknowledged":5,"presence":null,"carbons":false,"interested":false,"blocking_interest":false,"directed":[],
                "queue":[{{"stanza":"<message/>","debt":null,"copy":true}}]{more}}}"#
            );
            let saved = Saved::parse(json.as_bytes()).expect("it is parsed");
            restore("id", None, saved, 1_000).expect("it is read")
        };
        assert_eq!(saved("").reachable_count, 6);
        assert_eq!(saved(r#","reachable_count":5"#).reachable_count, 5);
    }

    /// Mirrors and moving sessions are sent in this form to other members, which may run another version.
    #[test]
    fn a_saved_session_keeps_its_json() {
        let pinned = concat!(
            r#"{"version":1,"jid":"a@h/1","mechanism":"PLAIN","since_micros":2,"resume_seconds":3,"#,
            r#""handled":4,"acknowledged":5,"presence":{"stanza":"<presence/>","priority":6},"#,
            r#""carbons":true,"interested":false,"blocking_interest":true,"#,
            r#""follows_groups":true,"directed":["b@h"],"#,
            r#""sent":[7,8],"left":[[9,true]],"queue":[{"stanza":"<message/>","debt":10,"copy":true}],"#,
            r#""seats":[{"address":"r@m/n","since":11,"heard":12}],"mirrored":[13,[[14,15]]],"#,
            r#""is_unsure":true,"has_missed":true}"#,
        );
        let saved: Saved = serde_json::from_str(pinned).expect("it is read");
        assert_eq!(serde_json::to_string(&saved).expect("JSON"), pinned);
    }
}
