//! Duplicate detection: a message that a client resends is not stored or delivered twice.
//!
//! After a restart or an unclean end of its session, a client may resend messages that it never saw acknowledged. Its account is
//! then a *suspect*: the next messages are compared by origin-id with the account's recent ones, the [`Window`]. A plain `id` is
//! compared only on a stream that has just failed to resume a session (see `resends/fingerprint.rs`). All other messages are new.
//!
//! If the connection breaks again before the resends are acknowledged, the client sends them a third time, and the originals
//! belong to an even earlier session. A resumption id therefore also names the earlier sessions, its [`Lineage`]. They are
//! ignored if the newest one began more than `LINEAGE_MAX_AGE` ago, because the client has then had time to read its
//! acknowledgements.
//!
//! A session is *lost* if it ended uncleanly. `failed` is always the lineage that a stream failed to resume, newest first. A
//! resend key is compared like an archived message.
//!
//! Each session has a `DuplicateCheck`. It starts as `No` or `Suspect`, becomes a `Window` when the recent messages have been
//! loaded, and returns to `No` when the period for comparisons is over. The server-wide `Suspects` decide how it starts.
//!
//! A `Resumable` identifies a session by a digest of its full JID and by its start, `since`. Messages are compared by digests
//! too: a `Sent` holds those of an earlier message, a `Fingerprint` those of a new one, and a `Key` is one such digest.

pub mod federation;
mod fingerprint;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use eider_base::metrics::Metrics;
use eider_storage::{AccountId, Position, Storage, Timestamp};
use eider_xmpp::jid::BareJid;
use eider_xmpp::stanza::Stanza;
use parking_lot::Mutex;
use smallvec::SmallVec;
use tokio::time::Instant;

use self::federation::FederatedResends;
pub use self::fingerprint::{Fingerprint, Sent, arrival_key, resend_key};
use self::fingerprint::{Key, is_comparable};
use crate::sessions::resumable::{Lineage, Resumable, jid_digest};

/// The most recent messages that are remembered per account, at about 50 bytes each. Exceeding this takes seven messages a second
/// for hours, and the older ones are acknowledged by then.
const REMEMBERED_MESSAGES: usize = 50_000;
/// Messages, and bytes of them, that are read at once.
const PAGE_MESSAGES: u32 = 5_000;
const PAGE_BYTES: u64 = 1024 * 1024;
/// Older messages are not compared. This is twice the longest resumption time of a session without push notifications.
pub(crate) const RESEND_MAX_AGE: Duration = Duration::from_secs(7_200);
/// How long after a session's start its messages are checked for duplicates.
const CHECK_PERIOD: Duration = Duration::from_secs(300);
/// Longer than one attempt to read from the database.
const ATTEMPT_TIME: Duration = Duration::from_secs(90);
/// The longest wait for a turn to read.
const TURN_WAIT_MAX: Duration = Duration::from_secs(60);
/// The time that is left for reading after the longest wait. Several pages may each wait long for a connection, but the attempt
/// must still end before the period of checking does.
const READ_TIME_MIN: Duration = Duration::from_secs(25);
/// Senders can wait in their inboxes. If all waited in the pool, the check on a recipient's member would time out behind them, and
/// its message would bounce.
const LOADS_MAX: usize = 16;
/// If a session is older than this, the messages of its predecessors are not compared.
const LINEAGE_MAX_AGE: Duration = Duration::from_secs(900);
/// The most accounts that are tracked. Beyond this, duplicates are expected from all accounts.
const SUSPECTS_MAX: usize = 100_000;
/// The most lost sessions that are remembered per account.
const LOST_SESSIONS_MAX: usize = 16;

/// A session's state of duplicate detection.
#[derive(Debug, Default)]
pub enum DuplicateCheck {
    /// Its client has no reason to resend anything.
    #[default]
    Off,
    /// Duplicates are possible, and the account's recent messages must be loaded first.
    NotLoaded(Box<Suspicion>),
    /// The account's recent messages are loaded.
    Loaded(Box<Window>),
}

impl DuplicateCheck {
    /// The state for an operation that sends a message for `account` again, which was first sent after `since`. The operation has
    /// searched the account's archive itself, so only the resend keys are loaded.
    pub fn for_repeated_request(account: &BareJid, since: Timestamp) -> DuplicateCheck {
        let jid = jid_digest(account.as_str());
        DuplicateCheck::NotLoaded(Box::new(Suspicion {
            failed: Lineage::from([Resumable { jid, since }]),
            until: Instant::now() + CHECK_PERIOD,
            latest_messages_max: Some(0),
        }))
    }

    /// Starts or extends the comparison, because the client will resend messages that it first sent after `since`.
    ///
    /// As for a repeated request, the bare JID in `failed` stands for any session of the account. The resend mark thereby carries
    /// `since` to the recipient's home in a form that all releases read.
    pub fn announce(&mut self, account: &BareJid, since: Timestamp, now: Instant, time: Timestamp) {
        let any_session = Resumable {
            jid: jid_digest(account.as_str()),
            since: since.min(time.minus_seconds(RESEND_MAX_AGE.as_secs())),
        };
        let until = now + CHECK_PERIOD;

        self.forget_if_over(now);
        match self {
            DuplicateCheck::Off => {
                *self = DuplicateCheck::NotLoaded(Box::new(Suspicion {
                    failed: Lineage::from([any_session]),
                    until,
                    latest_messages_max: None,
                }));
            }
            DuplicateCheck::NotLoaded(suspicion) => suspicion.include(any_session, until),
            DuplicateCheck::Loaded(window) => window.suspicion.include(any_session, until),
        }
    }

    /// The sessions that the stream failed to resume, while duplicates are possible.
    pub fn failed(&self) -> &[Resumable] {
        match self {
            DuplicateCheck::Off => &[],
            DuplicateCheck::NotLoaded(suspicion) => &suspicion.failed,
            DuplicateCheck::Loaded(window) => &window.suspicion.failed,
        }
    }

    /// Limits the comparison to this number of the session's own latest messages, and ignores its predecessors. That is enough
    /// for a session resumed after a failover, whose client resends only what the mirror had not counted.
    pub fn limit_to_latest(&mut self, messages: usize) {
        if let DuplicateCheck::NotLoaded(suspicion) = self {
            suspicion.failed.truncate(1);
            suspicion.latest_messages_max = Some(messages);
        }
    }

    /// Whether a message may already be stored. Call it before each database attempt: it extends the comparison period, so that
    /// the message is compared however long an outage lasts.
    pub fn may_be_resend(&mut self, stanza: &Stanza, now: Instant) -> bool {
        let suspicion = match self {
            DuplicateCheck::Off => return false,
            DuplicateCheck::NotLoaded(suspicion) => suspicion,
            DuplicateCheck::Loaded(window) => &mut window.suspicion,
        };
        let may_be_duplicate = suspicion.concerns(stanza);
        if may_be_duplicate {
            suspicion.extend_for_attempt(now);
        }
        may_be_duplicate
    }

    /// If a message to a room may be a duplicate, the sessions that the stream failed to resume. The room does the comparison.
    pub fn suspects(&self, stanza: &Stanza) -> Option<Lineage> {
        let suspicion = match self {
            DuplicateCheck::Off => return None,
            DuplicateCheck::NotLoaded(suspicion) => suspicion,
            DuplicateCheck::Loaded(window) => &window.suspicion,
        };
        suspicion.concerns(stanza).then(|| suspicion.failed.clone())
    }

    /// Resets the state to [`DuplicateCheck::Off`] if the period for comparisons has ended.
    pub fn forget_if_over(&mut self, now: Instant) {
        let is_over = match self {
            DuplicateCheck::Off => return,
            DuplicateCheck::NotLoaded(suspicion) => suspicion.is_over(now),
            // Even an empty window is kept until the period ends. A message to a room is compared with the room's archive, and
            // `suspects` must still report it.
            DuplicateCheck::Loaded(window) => window.suspicion.is_over(now),
        };
        if is_over {
            *self = DuplicateCheck::Off;
        }
    }
}

/// Why a session's messages are compared, and how long.
#[derive(Debug, Clone)]
pub struct Suspicion {
    /// The sessions that its stream failed to resume.
    failed: Lineage,
    /// The end of the period for comparisons. It counts from the session's start, however late the first message comes.
    until: Instant,
    /// If set, only this number of the session's latest messages is compared.
    latest_messages_max: Option<usize>,
}

impl Suspicion {
    fn is_over(&self, now: Instant) -> bool {
        now > self.until
    }

    fn include(&mut self, session: Resumable, until: Instant) {
        self.until = self.until.max(until);
        match self.failed.iter_mut().find(|one| one.jid == session.jid) {
            Some(known) => known.since = known.since.min(session.since),
            None => self.failed.push(session),
        }
    }

    fn extend_for_attempt(&mut self, now: Instant) {
        self.until = self.until.max(now + ATTEMPT_TIME);
    }

    /// Whether the message can be one that was sent before.
    pub fn concerns(&self, stanza: &Stanza) -> bool {
        is_comparable(stanza, &self.failed)
    }
}

/// An account's recently sent messages. Each is removed when it matches, so it suppresses at most one duplicate.
#[derive(Debug)]
pub struct Window {
    sent: Vec<Sent>,
    /// The keys of all messages that were ever in `sent`. A new message that has none of these keys cannot match.
    keys: HashSet<Key>,
    suspicion: Suspicion,
}

/// The accounts that may resend messages, because a session ended uncleanly. Entries only expire: the clean end of another
/// session does not remove them.
#[derive(Debug)]
struct Suspects {
    /// Until this time all accounts may resend, because the state from before the restart is lost.
    everyone_until: Instant,
    /// For sessions that began before this time, it is unknown how they ended.
    known_since: Timestamp,
    /// The exceptions: earlier sessions that their clients are known to have closed.
    closed: HashSet<(AccountId, Resumable)>,
    accounts: HashMap<AccountId, Suspect>,
}

#[derive(Debug)]
struct Suspect {
    /// When the account stops being a suspect.
    until: Instant,
    /// Its lost sessions that had a resumption id, oldest first.
    lost: SmallVec<Resumable, 1>,
}

impl Suspects {
    fn new(now: Instant, time: Timestamp) -> Suspects {
        Suspects {
            everyone_until: now + RESEND_MAX_AGE,
            known_since: time,
            closed: HashSet::new(),
            accounts: HashMap::new(),
        }
    }

    /// Makes the account a suspect, because `session` has ended uncleanly. `now` and `time` are the same moment: the monotonic
    /// clock is for expiry, and the wall clock for comparisons with the start of a session.
    fn lost(
        &mut self,
        account: AccountId,
        session: Option<Resumable>,
        now: Instant,
        time: Timestamp,
    ) {
        if self.accounts.len() >= SUSPECTS_MAX {
            self.accounts.retain(|_, suspect| now < suspect.until);
            // If too few have expired, forget them all, and suspect everyone as after a restart.
            if self.accounts.len() > SUSPECTS_MAX / 2 {
                *self = Suspects::new(now, time);
            }
        }
        let suspect = self.accounts.entry(account).or_insert(Suspect {
            until: now,
            lost: SmallVec::new(),
        });
        suspect.until = now + RESEND_MAX_AGE;
        if suspect.lost.len() == LOST_SESSIONS_MAX {
            suspect.lost.remove(0);
        }
        suspect.lost.extend(session);
    }

    fn is_suspect(&self, account: AccountId, now: Instant) -> bool {
        let suspect = self.accounts.get(&account);
        now < self.everyone_until || suspect.is_some_and(|suspect| now < suspect.until)
    }

    fn closed(&mut self, account: AccountId, session: Resumable) {
        if session.since < self.known_since && self.closed.len() < SUSPECTS_MAX {
            self.closed.insert((account, session));
        }
    }

    /// Decides whether a new session's messages must be compared, and which of the `failed` sessions may have sent the originals.
    fn check_for(
        &self,
        account: AccountId,
        mut failed: Lineage,
        now: Instant,
        time: Timestamp,
    ) -> DuplicateCheck {
        let newest = failed.first().copied();
        let newest = newest.filter(|session| self.has_lost(account, session));
        if newest.is_none() && !self.is_suspect(account, now) {
            return DuplicateCheck::Off;
        }
        // The lineage counts only if its newest session was lost. Without it, messages are compared by origin-id alone.
        match newest {
            None => failed.clear(),
            // The session has lasted long enough for its client to get the acknowledgements for its predecessors' messages.
            Some(newest) if newest.since < time.minus_seconds(LINEAGE_MAX_AGE.as_secs()) => {
                failed.truncate(1);
            }
            Some(_) => {}
        }
        DuplicateCheck::NotLoaded(Box::new(Suspicion {
            failed,
            until: now + CHECK_PERIOD,
            latest_messages_max: None,
        }))
    }

    /// Whether a session may have ended uncleanly.
    fn has_lost(&self, account: AccountId, session: &Resumable) -> bool {
        let suspect = self.accounts.get(&account);
        let is_known =
            session.since >= self.known_since || self.closed.contains(&(account, *session));
        !is_known || suspect.is_some_and(|suspect| suspect.lost.contains(session))
    }
}

pub struct Resends {
    storage: Arc<dyn Storage>,
    suspects: Mutex<Suspects>,
    loading: tokio::sync::Semaphore,
    /// Duplicate detection for remote servers.
    pub federation: FederatedResends,
}

impl Resends {
    /// Starts by expecting duplicates from all accounts, because the server has just started. `is_member` is true in a cluster.
    pub fn new(storage: Arc<dyn Storage>, time: Timestamp, is_member: bool) -> Resends {
        Resends {
            federation: FederatedResends::new(storage.clone(), is_member),
            storage,
            suspects: Mutex::new(Suspects::new(Instant::now(), time)),
            loading: tokio::sync::Semaphore::new(LOADS_MAX),
        }
    }

    /// Expects duplicates from all accounts, because accounts with an unknown history have moved here from another cluster
    /// member. `is_new` selects those accounts.
    pub fn suspect_all(&self, is_new: impl Fn(&str) -> bool) {
        *self.suspects.lock() = Suspects::new(Instant::now(), eider_base::clock::timestamp());
        self.federation.forget_account_keys(is_new);
    }

    /// The initial state for a new session. `failed` lists the sessions that its stream could not resume.
    pub fn check_for(
        &self,
        account: AccountId,
        failed: Lineage,
        now: Instant,
        time: Timestamp,
    ) -> DuplicateCheck {
        self.suspects.lock().check_for(account, failed, now, time)
    }

    /// Like [`Resends::check_for`], for a restored session. `lineage` is from its id, so the session itself comes first, followed by
    /// those that its stream had failed to resume. If the session began less than `CHECK_PERIOD` ago, its client may not have
    /// resent their messages yet, so the comparison starts again. An older session needs none.
    pub fn check_for_restored(
        &self,
        account: AccountId,
        lineage: &[Resumable],
        now: Instant,
        time: Timestamp,
    ) -> DuplicateCheck {
        match lineage.split_first() {
            Some((own, failed)) if own.since >= time.minus_seconds(CHECK_PERIOD.as_secs()) => {
                self.check_for(account, failed.into(), now, time)
            }
            _ => DuplicateCheck::Off,
        }
    }

    /// Records that a session has ended uncleanly. `session` is decoded from its resumption id.
    pub fn lost(&self, account: AccountId, session: Option<Resumable>, now: Instant) {
        let time = eider_base::clock::timestamp();
        self.suspects.lock().lost(account, session, now, time);
    }

    /// Records that a client has closed its session. `session` is decoded from its resumption id.
    pub fn closed(&self, account: AccountId, session: Resumable) {
        self.suspects.lock().closed(account, session);
    }

    /// Loads the account's recently sent messages.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn load(
        &self,
        account: AccountId,
        mut suspicion: Suspicion,
    ) -> Result<DuplicateCheck, eider_storage::Error> {
        // `Timestamp(0)` sets no limit on the keys' age. None is needed, because there are few keys and old ones are deleted.
        let keys =
            self.storage
                .archive_resend_keys(account, REMEMBERED_MESSAGES as u32, Timestamp(0));
        let reading = futures_util::future::try_join(self.read_archived(account, &suspicion), keys);
        let timed_out =
            |_| eider_storage::Error::Unavailable("reading the recent messages timed out".into());
        let deadline = Instant::now() + TURN_WAIT_MAX + READ_TIME_MIN;
        let turn = tokio::time::timeout(TURN_WAIT_MAX, self.loading.acquire()).await;
        let _turn = turn.map_err(timed_out)?;
        let (mut sent, keys) = tokio::time::timeout_at(deadline, reading)
            .await
            .map_err(timed_out)??;

        let keys = keys.iter();
        sent.extend(keys.filter_map(|key| Sent::key(key, &suspicion.failed)));
        sent.shrink_to_fit();
        suspicion.extend_for_attempt(Instant::now());
        Ok(DuplicateCheck::Loaded(Box::new(Window::new(
            sent, suspicion,
        ))))
    }

    /// Reads the account's recently sent messages from its archive. Their age counts from the newest archived message, so that a
    /// change of the clock cannot hide any.
    async fn read_archived(
        &self,
        account: AccountId,
        suspicion: &Suspicion,
    ) -> Result<Vec<Sent>, eider_storage::Error> {
        let mut sent = Vec::new();
        let last_seconds = RESEND_MAX_AGE.as_secs() as u32;
        let failed = &suspicion.failed;
        let mut remaining = suspicion.latest_messages_max.unwrap_or(usize::MAX);
        let page_size = remaining.min(PAGE_MESSAGES as usize) as u32;
        let (mut before, mut scanned) = (Position(i64::MAX), 0);
        while scanned < REMEMBERED_MESSAGES && remaining > 0 {
            let page = self
                .storage
                .archive_recent_sent(account, before, page_size, PAGE_BYTES, last_seconds)
                .await?;
            let Some(oldest) = page.rows.last() else {
                break;
            };
            before = oldest.pos;
            scanned += page.rows.len();
            sent.extend(page.rows.into_iter().filter_map(|row| {
                let stanza = Stanza::parse_stored(row.bytes).ok()?;
                let jid = jid_digest(stanza.from()?.as_str());
                // Only the messages of the newest failed session count towards `latest_messages_max`.
                let is_own = failed.first().is_some_and(|own| own.jid == jid);
                remaining = remaining.saturating_sub(is_own.into());
                Sent::stanza(&stanza, row.at, failed)
            }));
            if page.complete {
                break;
            }
        }
        Ok(sent)
    }

    /// Reports for how many accounts duplicates are expected.
    pub fn measure(&self, metrics: &Metrics) {
        let accounts = self.suspects.lock().accounts.len();
        metrics.cache("lost_sessions", accounts as u64, SUSPECTS_MAX as u64);
    }
}

impl Window {
    fn new(sent: Vec<Sent>, suspicion: Suspicion) -> Window {
        let keys = sent.iter().flat_map(Sent::keys).collect();
        Window {
            sent,
            keys,
            suspicion,
        }
    }

    /// Whether the account has sent this message before. `stanza` must have `from` and `to`.
    pub fn recognises(&mut self, stanza: &Stanza) -> bool {
        let candidate = Fingerprint::new(stanza, &self.suspicion.failed);
        // Most messages are new, so check the key set before searching the list.
        if !candidate.keys().any(|key| self.keys.contains(&key)) {
            return false;
        }
        let index = self.sent.iter().position(|sent| candidate.is(sent));
        index.map(|at| self.sent.swap_remove(at)).is_some()
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    const SENT: &str = "<message from='a@h/1' to='b@h' id='1'><body>x</body><origin-id xmlns='urn:xmpp:sid:0' id='o'/></message>";

    fn stanza(xml: &str) -> Stanza {
        Stanza::parse_stored(Bytes::copy_from_slice(xml.as_bytes())).expect("well-formed")
    }

    /// The session of a@h/1, since time 10.
    fn session() -> Resumable {
        Resumable {
            jid: jid_digest("a@h/1"),
            since: Timestamp(10),
        }
    }

    #[test]
    fn a_message_with_an_id_and_an_origin_id_matches_only_one_duplicate() {
        let failed = [session()];
        let sent = Sent::stanza(&stanza(SENT), Timestamp(11), &failed);
        let suspicion = Suspicion {
            failed: failed[..].into(),
            until: Instant::now() + CHECK_PERIOD,
            latest_messages_max: None,
        };
        let mut window = Window::new(sent.into_iter().collect(), suspicion);
        assert!(!window.recognises(&stanza(&SENT.replace("'b@h'", "'c@h'"))));
        assert!(window.recognises(&stanza(SENT)));
        assert!(!window.recognises(&stanza(SENT)));
    }

    #[test]
    fn checking_continues_during_a_database_outage() {
        let now = Instant::now();
        let suspects = Suspects::new(now, Timestamp(0));
        let mut check = suspects.check_for(AccountId(1), Lineage::new(), now, Timestamp(1));
        let plain = stanza("<message from='a@h/1' to='b@h' id='1'/>");
        assert!(
            !check.may_be_resend(&plain, now),
            "it has no name that counts"
        );
        let mut late = now + CHECK_PERIOD;
        for _ in 0..10 {
            assert!(check.may_be_resend(&stanza(SENT), late));
            late += ATTEMPT_TIME;
            check.forget_if_over(late);
        }
        check.forget_if_over(late + ATTEMPT_TIME);
        assert!(!check.may_be_resend(&stanza(SENT), late));
    }

    #[test]
    fn suspicion_ends_with_time_and_knows_lost_sessions() {
        let (start, one, two) = (Instant::now(), AccountId(1), AccountId(2));
        let mut suspects = Suspects::new(start, Timestamp(5));
        assert!(suspects.is_suspect(one, start));
        let later = start + RESEND_MAX_AGE;
        assert!(!suspects.is_suspect(one, later));
        assert!(!suspects.has_lost(one, &session()));
        suspects.lost(one, Some(session()), later, Timestamp(20));
        assert!(suspects.is_suspect(one, later) && !suspects.is_suspect(two, later));
        assert!(suspects.has_lost(one, &session()) && !suspects.has_lost(two, &session()));
        assert!(!suspects.is_suspect(one, later + RESEND_MAX_AGE));
        let before_restart = Resumable {
            since: Timestamp(4),
            ..session()
        };
        assert!(suspects.has_lost(two, &before_restart));
        suspects.closed(two, before_restart);
        assert!(!suspects.has_lost(two, &before_restart));
        assert!(suspects.has_lost(one, &before_restart));
    }

    #[test]
    fn the_predecessors_of_an_old_session_are_not_compared() {
        let (now, one) = (Instant::now(), AccountId(1));
        let minutes = |minutes: i64| Timestamp(Timestamp(0).0 + minutes * 60_000_000);
        let mut suspects = Suspects::new(now, minutes(0));
        let begun = |jid, at| Resumable {
            jid: jid_digest(jid),
            since: minutes(at),
        };
        let lineage = [begun("a@h/2", 30), begun("a@h/1", 10)];
        suspects.lost(one, Some(lineage[0]), now, minutes(60));
        let failed = |at| {
            let check = suspects.check_for(one, lineage[..].into(), now, minutes(at));
            check.failed().len()
        };
        assert_eq!((failed(45), failed(46)), (2, 1));
    }

    #[test]
    fn the_check_period_counts_from_the_start_of_the_session() {
        let now = Instant::now();
        let suspects = Suspects::new(now, Timestamp(0));
        let check = suspects.check_for(AccountId(1), Lineage::new(), now, Timestamp(1));
        let DuplicateCheck::NotLoaded(suspicion) = check else {
            panic!("everyone is suspect after a start");
        };
        assert!(!suspicion.is_over(now + CHECK_PERIOD));
        let later = now + CHECK_PERIOD + Duration::from_secs(1);
        assert!(suspicion.is_over(later));
        let mut check = DuplicateCheck::NotLoaded(suspicion);
        check.forget_if_over(now);
        assert!(matches!(check, DuplicateCheck::NotLoaded(_)));
        check.forget_if_over(later);
        assert!(
            matches!(check, DuplicateCheck::Off),
            "an idle session keeps nothing"
        );
    }

    #[test]
    fn suspects_are_bounded() {
        let now = Instant::now();
        let mut suspects = Suspects::new(now - RESEND_MAX_AGE, Timestamp(0));
        for account in 0..=SUSPECTS_MAX as i64 {
            suspects.lost(AccountId(account), None, now, Timestamp(9));
        }
        assert!(suspects.accounts.len() <= SUSPECTS_MAX);
        assert!(suspects.is_suspect(AccountId(0), now));
    }
}
