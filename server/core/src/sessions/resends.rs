//! Duplicate detection: a message that a client resends is not stored or delivered twice.
//!
//! After a restart or an unclean end of its session, a client may resend messages that it never saw acknowledged. The account's
//! next messages are then compared with its recent ones by origin-id. A plain `id` is compared only on a stream that has just
//! failed to resume a session (see `resends/fingerprint.rs`). All other messages are new.
//!
//! If the client fails again before its resends are acknowledged, it sends them a third time. They were then stored by a session
//! before the one that it fails to resume (see [`Lineage`]). Such a client returns quickly. If the session that it fails to
//! resume began more than `LINEAGE_MAX_AGE` ago, the client has had time to read the acknowledgements, so a repeat of an earlier
//! session's message counts as new.

pub mod federation;
mod fingerprint;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use eider_base::metrics::Metrics;
use eider_storage::{AccountId, Position, Storage, Timestamp};
use eider_xmpp::stanza::Stanza;
use parking_lot::Mutex;
use smallvec::SmallVec;
use tokio::time::Instant;

use self::federation::FederatedResends;
pub use self::fingerprint::{Fingerprint, Sent, arrival_key, resend_key};
use self::fingerprint::{Key, is_comparable};
use crate::sessions::resumable::{Lineage, Resumable, jid_digest};

/// Messages of an account that are remembered, newest first: of each some 50 bytes. Only who sends seven a second for
/// hours has more, and none of the older ones is still unacknowledged then.
const REMEMBERED_MESSAGES: usize = 50_000;
/// Messages, and bytes of them, that are read at once.
const PAGE_MESSAGES: u32 = 5_000;
const PAGE_BYTES: u64 = 1024 * 1024;
/// Older messages are not looked at: the longest time a session waits for its client, and as much again.
const REMEMBERED: Duration = Duration::from_secs(7_200);
/// For this long after its session's start an account's messages are compared.
const WATCHED: Duration = Duration::from_secs(300);
/// Longer than a try to read from storage takes.
const TRY: Duration = Duration::from_secs(30);
/// A session that began longer ago stands for itself alone, not for those before it.
const LINEAGE_MAX_AGE: Duration = Duration::from_secs(900);
/// Accounts remembered; beyond it all are suspect.
const SUSPECTS_MAX: usize = 100_000;
/// Lost sessions remembered of one account.
const LOST_SESSIONS_MAX: usize = 16;

/// What a session has to do about messages sent again.
#[derive(Debug, Default)]
pub enum Watch {
    /// Nothing: its client has no reason to send anything again.
    #[default]
    No,
    /// What was sent lately has to be read first.
    Suspect(Box<Suspicion>),
    /// What was sent lately.
    Window(Box<Window>),
}

impl Watch {
    /// What the session's stream failed to resume, while that matters.
    pub fn failed(&self) -> &[Resumable] {
        match self {
            Watch::No => &[],
            Watch::Suspect(suspicion) => &suspicion.failed,
            Watch::Window(window) => &window.suspicion.failed,
        }
    }

    /// Only the last so many messages of the session itself can come again.
    pub fn narrow(&mut self, messages: usize) {
        if let Watch::Suspect(suspicion) = self {
            suspicion.failed.truncate(1);
            suspicion.last = Some(messages);
        }
    }

    /// Whether a message that storage has to be asked for may be stored already. Then it is compared however long
    /// storage is away, if this is called before each try.
    pub fn holds(&mut self, stanza: &Stanza, now: Instant) -> bool {
        let suspicion = match self {
            Watch::No => return false,
            Watch::Suspect(suspicion) => suspicion,
            Watch::Window(window) => &mut window.suspicion,
        };
        let holds = suspicion.concerns(stanza);
        if holds {
            suspicion.prolong(now);
        }
        holds
    }

    /// What the session's stream failed to resume, where a message to a room may have been sent before. The room compares.
    pub fn suspects(&self, stanza: &Stanza) -> Option<Lineage> {
        let suspicion = match self {
            Watch::No => return None,
            Watch::Suspect(suspicion) => suspicion,
            Watch::Window(window) => &window.suspicion,
        };
        let concerns = suspicion.concerns(stanza);
        concerns.then(|| suspicion.failed.clone())
    }

    /// Nothing is kept once nothing more is to be expected.
    pub fn forget_if_over(&mut self, now: Instant) {
        let is_over = match self {
            Watch::No => return,
            Watch::Suspect(suspicion) => suspicion.is_over(now),
            // Also an empty one: what was said in rooms lies in their archives.
            Watch::Window(window) => window.suspicion.is_over(now),
        };
        if is_over {
            *self = Watch::No;
        }
    }
}

/// Why a session's messages are compared, and how long.
#[derive(Debug, Clone)]
pub struct Suspicion {
    /// What its stream failed to resume.
    failed: Lineage,
    /// Fixed when the session begins, however late its first message comes.
    until: Instant,
    /// See [`Watch::narrow`].
    last: Option<usize>,
}

impl Suspicion {
    fn is_over(&self, now: Instant) -> bool {
        now > self.until
    }

    /// It lasts at least as long as a try to read from storage.
    fn prolong(&mut self, now: Instant) {
        self.until = self.until.max(now + TRY);
    }

    /// Whether the message can be one that was sent before.
    pub fn concerns(&self, stanza: &Stanza) -> bool {
        is_comparable(stanza, &self.failed)
    }
}

/// What an account sent lately: each message is recognised once.
#[derive(Debug)]
pub struct Window {
    sent: Vec<Sent>,
    /// Of all that were in `sent`.
    keys: HashSet<Key>,
    suspicion: Suspicion,
}

/// Which accounts may send something again: those with a session that ended and was not closed.
/// Another session's orderly end changes nothing about that, only time does.
#[derive(Debug)]
struct Suspects {
    /// Until then everyone: what an earlier run knew is gone.
    everyone_until: Instant,
    /// Of sessions that began before, it is not known how they ended.
    known_since: Timestamp,
    /// But of these it is: their clients closed them.
    closed: HashSet<(AccountId, Resumable)>,
    accounts: HashMap<AccountId, Suspect>,
}

#[derive(Debug)]
struct Suspect {
    until: Instant,
    lost: SmallVec<[Resumable; 1]>,
}

impl Suspects {
    fn new(now: Instant, time: Timestamp) -> Suspects {
        Suspects {
            everyone_until: now + REMEMBERED,
            known_since: time,
            closed: HashSet::new(),
            accounts: HashMap::new(),
        }
    }

    fn lost(
        &mut self,
        account: AccountId,
        session: Option<Resumable>,
        now: Instant,
        time: Timestamp,
    ) {
        if self.accounts.len() >= SUSPECTS_MAX {
            self.accounts.retain(|_, suspect| now < suspect.until);
            if self.accounts.len() > SUSPECTS_MAX / 2 {
                *self = Suspects::new(now, time);
            }
        }
        let suspect = self.accounts.entry(account).or_insert(Suspect {
            until: now,
            lost: SmallVec::new(),
        });
        suspect.until = now + REMEMBERED;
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

    fn watch(
        &self,
        account: AccountId,
        mut failed: Lineage,
        now: Instant,
        time: Timestamp,
    ) -> Watch {
        let newest = failed.first().copied();
        let newest = newest.filter(|session| self.has_lost(account, session));
        if newest.is_none() && !self.is_suspect(account, now) {
            return Watch::No;
        }
        match newest {
            None => failed.clear(),
            Some(newest) if newest.since < time.minus_seconds(LINEAGE_MAX_AGE.as_secs()) => {
                failed.truncate(1);
            }
            Some(_) => {}
        }
        let (until, last) = (now + WATCHED, None);
        Watch::Suspect(Box::new(Suspicion {
            failed,
            until,
            last,
        }))
    }

    /// Whether a session ended and was not closed, as far as is known.
    fn has_lost(&self, account: AccountId, session: &Resumable) -> bool {
        let suspect = self.accounts.get(&account);
        let is_known =
            session.since >= self.known_since || self.closed.contains(&(account, *session));
        !is_known || suspect.is_some_and(|suspect| suspect.lost.contains(session))
    }
}

/// Recognises what is sent again.
pub struct Resends {
    storage: Arc<dyn Storage>,
    suspects: Mutex<Suspects>,
    /// The same for what other servers send.
    pub federation: FederatedResends,
}

impl Resends {
    /// Every account is suspect after a start, which is now.
    pub fn new(storage: Arc<dyn Storage>, time: Timestamp, is_member: bool) -> Resends {
        Resends {
            federation: FederatedResends::new(storage.clone(), is_member),
            storage,
            suspects: Mutex::new(Suspects::new(Instant::now(), time)),
        }
    }

    /// Slots have come here: nothing is known of what their accounts did before.
    pub fn suspect_all(&self, is_new: impl Fn(&str) -> bool) {
        *self.suspects.lock() = Suspects::new(Instant::now(), eider_base::clock::timestamp());
        self.federation.forget_read(is_new);
    }

    /// What a new session of the account has to do; `failed` is what its stream could not resume.
    pub fn watch(
        &self,
        account: AccountId,
        failed: Lineage,
        now: Instant,
        time: Timestamp,
    ) -> Watch {
        self.suspects.lock().watch(account, failed, now, time)
    }

    /// The same for a session that an earlier run has saved, by the lineage that its id tells. Where it had just begun, its
    /// client may not have sent anything again yet.
    pub fn watch_saved(
        &self,
        account: AccountId,
        lineage: &[Resumable],
        now: Instant,
        time: Timestamp,
    ) -> Watch {
        match lineage.split_first() {
            Some((own, failed)) if own.since >= time.minus_seconds(WATCHED.as_secs()) => {
                self.watch(account, failed.into(), now, time)
            }
            _ => Watch::No,
        }
    }

    /// A session of the account ended without its client closing it; with what its id tells of it.
    pub fn lost(&self, account: AccountId, session: Option<Resumable>, now: Instant) {
        let time = eider_base::clock::timestamp();
        self.suspects.lock().lost(account, session, now, time);
    }

    /// A session of the account was closed by its client; with what its id tells of it.
    pub fn closed(&self, account: AccountId, session: Resumable) {
        self.suspects.lock().closed(account, session);
    }

    /// Reads what the account sent lately.
    ///
    /// # Errors
    /// Storage's.
    pub async fn load(
        &self,
        account: AccountId,
        mut suspicion: Suspicion,
    ) -> Result<Watch, eider_storage::Error> {
        let mut sent = self.archived(account, &suspicion).await?;
        // They are few, and deleted by their age.
        let keys = self
            .storage
            .archive_resend_keys(account, REMEMBERED_MESSAGES as u32, Timestamp(0))
            .await?;
        let keys = keys.iter();
        sent.extend(keys.filter_map(|key| Sent::key(key, &suspicion.failed)));
        sent.shrink_to_fit();
        suspicion.prolong(Instant::now());
        Ok(Watch::Window(Box::new(Window::new(sent, suspicion))))
    }

    /// What the archive has of it. Ages count from its last message, not from now: a clock that was set since then
    /// makes none older.
    async fn archived(
        &self,
        account: AccountId,
        suspicion: &Suspicion,
    ) -> Result<Vec<Sent>, eider_storage::Error> {
        let mut sent = Vec::new();
        let Some((_, last)) = self.storage.archive_metadata(account).await?.last else {
            return Ok(sent);
        };
        let since = last.minus_seconds(REMEMBERED.as_secs());
        let (failed, mut wanted) = (&suspicion.failed, suspicion.last.unwrap_or(usize::MAX));
        let messages = wanted.min(PAGE_MESSAGES as usize) as u32;
        let (mut before, mut looked_at) = (Position(i64::MAX), 0);
        while looked_at < REMEMBERED_MESSAGES && wanted > 0 {
            let page = self
                .storage
                .archive_recent_sent(account, before, messages, PAGE_BYTES, since)
                .await?;
            let Some(oldest) = page.last() else { break };
            before = oldest.pos;
            looked_at += page.len();
            sent.extend(page.into_iter().filter_map(|row| {
                let stanza = Stanza::parse_stored(row.bytes).ok()?;
                let jid = jid_digest(stanza.from()?.as_str());
                let is_own = failed.first().is_some_and(|own| own.jid == jid);
                wanted = wanted.saturating_sub(is_own.into());
                Sent::stanza(&stanza, row.at, failed)
            }));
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

    /// Whether the account has sent this message before. `stanza` with both addresses.
    pub fn recognises(&mut self, stanza: &Stanza) -> bool {
        let looked = Fingerprint::new(stanza, &self.suspicion.failed);
        // Most are new.
        if !looked.keys().any(|key| self.keys.contains(&key)) {
            return false;
        }
        let found = self.sent.iter().position(|sent| looked.is(sent));
        found.map(|at| self.sent.swap_remove(at)).is_some()
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    const NAMED: &str = "<message from='a@h/1' to='b@h' id='1'><body>x</body><origin-id xmlns='urn:xmpp:sid:0' id='o'/></message>";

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
    fn each_message_is_recognised_once_whichever_name_it_is_known_by() {
        let failed = [session()];
        let sent = Sent::stanza(&stanza(NAMED), Timestamp(11), &failed);
        let suspicion = Suspicion {
            failed: failed[..].into(),
            until: Instant::now() + WATCHED,
            last: None,
        };
        let mut window = Window::new(sent.into_iter().collect(), suspicion);
        assert!(!window.recognises(&stanza(&NAMED.replace("'b@h'", "'c@h'"))));
        assert!(window.recognises(&stanza(NAMED)));
        assert!(!window.recognises(&stanza(NAMED)));
    }

    #[test]
    fn who_waits_for_storage_stays_under_suspicion() {
        let now = Instant::now();
        let suspects = Suspects::new(now, Timestamp(0));
        let mut watch = suspects.watch(AccountId(1), Lineage::new(), now, Timestamp(1));
        let plain = stanza("<message from='a@h/1' to='b@h' id='1'/>");
        assert!(!watch.holds(&plain, now), "it has no name that counts");
        let mut late = now + WATCHED;
        for _ in 0..10 {
            assert!(watch.holds(&stanza(NAMED), late));
            late += TRY;
            watch.forget_if_over(late);
        }
        watch.forget_if_over(late + TRY);
        assert!(!watch.holds(&stanza(NAMED), late));
    }

    #[test]
    fn suspicion_ends_with_time_and_knows_lost_sessions() {
        let (start, one, two) = (Instant::now(), AccountId(1), AccountId(2));
        let mut suspects = Suspects::new(start, Timestamp(5));
        assert!(suspects.is_suspect(one, start));
        let later = start + REMEMBERED;
        assert!(!suspects.is_suspect(one, later));
        assert!(!suspects.has_lost(one, &session()));
        suspects.lost(one, Some(session()), later, Timestamp(20));
        assert!(suspects.is_suspect(one, later) && !suspects.is_suspect(two, later));
        assert!(suspects.has_lost(one, &session()) && !suspects.has_lost(two, &session()));
        assert!(!suspects.is_suspect(one, later + REMEMBERED));
        let of_an_earlier_run = Resumable {
            since: Timestamp(4),
            ..session()
        };
        assert!(suspects.has_lost(two, &of_an_earlier_run));
        suspects.closed(two, of_an_earlier_run);
        assert!(!suspects.has_lost(two, &of_an_earlier_run));
        assert!(suspects.has_lost(one, &of_an_earlier_run));
    }

    #[test]
    fn who_has_had_time_to_read_is_not_compared_with_what_earlier_sessions_sent() {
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
            let watch = suspects.watch(one, lineage[..].into(), now, minutes(at));
            watch.failed().len()
        };
        assert_eq!((failed(45), failed(46)), (2, 1));
    }

    #[test]
    fn messages_are_compared_from_the_sessions_start_on_for_so_long() {
        let now = Instant::now();
        let suspects = Suspects::new(now, Timestamp(0));
        let watch = suspects.watch(AccountId(1), Lineage::new(), now, Timestamp(1));
        let Watch::Suspect(suspicion) = watch else {
            panic!("everyone is suspect after a start");
        };
        assert!(!suspicion.is_over(now + WATCHED));
        let later = now + WATCHED + Duration::from_secs(1);
        assert!(suspicion.is_over(later));
        let mut watch = Watch::Suspect(suspicion);
        watch.forget_if_over(now);
        assert!(matches!(watch, Watch::Suspect(_)));
        watch.forget_if_over(later);
        assert!(matches!(watch, Watch::No), "an idle session keeps nothing");
    }

    #[test]
    fn suspects_are_bounded() {
        let now = Instant::now();
        let mut suspects = Suspects::new(now - REMEMBERED, Timestamp(0));
        for account in 0..=SUSPECTS_MAX as i64 {
            suspects.lost(AccountId(account), None, now, Timestamp(9));
        }
        assert!(suspects.accounts.len() <= SUSPECTS_MAX);
        assert!(suspects.is_suspect(AccountId(0), now));
    }
}
