//! Duplicate detection for federation: a message that a remote server resends after a broken stream is not delivered twice.
//!
//! A stream that may follow a broken one starts a *check period* of some minutes, in which its messages are compared with those
//! that their recipients already have from the same sender. Messages are compared by their *key*, a digest of sender, recipient,
//! id and payload. The earlier keys are read from storage, so this also works after a crash, and are cached for the period.
//!
//! In a cluster, a message is checked at its recipient's home. Another run that forwards it there can mark it as a possible
//! duplicate. This *resend mark* (`messages::PossibleResend`), starts a check period for the sender. It has one of three causes: a
//! stream at that member may be resending, a client there may be resending, or the peer message itself is repeated after a
//! failover. A resend mark's `since` is the earliest time of the original. Its `by` is the key of the client's session, or else
//! `BY_STREAM` or `BY_STREAMS`.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use eider_base::slots::Run;
use eider_storage::{AccountId, ArchiveFilter, Direction, PageRequest, Storage, Timestamp};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::Stanza;
use foldhash::fast::RandomState;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::fingerprint::{Key, parse_arrival_key, received_key, repeated_key, retracted_key};
use super::{CHECK_PERIOD, PAGE_BYTES, RESEND_MAX_AGE};
use crate::peers::messages;
use crate::sessions::federation::InboundStreamEvent;
use crate::sessions::resumable::{Lineage, Resumable, jid_digest};

/// The most messages that are remembered per sender and recipient. This server's own streams never have more unconfirmed.
const RECENT_KEYS_MAX: usize = 10_000;
const PAGE_MESSAGES: u32 = 500;
/// The most pairs of sender and recipient whose keys are cached in one period. Beyond this, all are read again.
const CONVERSATIONS_MAX: usize = 10_000;
/// The most domains that are tracked. Beyond this, those without streams are forgotten, and may then send duplicates.
const DOMAINS_MAX: usize = 100_000;

/// Longer than any process runs.
const FOREVER: Duration = Duration::from_secs(20 * 365 * 86_400);

/// The values of [`messages::PossibleResend::by`] for a resend mark that is caused by one stream, and by several.
const BY_STREAM: u64 = 0;
const BY_STREAMS: u64 = 1;

/// The keys of the messages that one account has recently received from one sender.
type RecentKeys = HashSet<Key, RandomState>;

/// A period in which messages are checked for duplicates.
struct CheckPeriod {
    until: Instant,
    /// Older messages are not compared.
    since: Timestamp,
    /// Whether there are several streams, so that a message may arrive on two of them. If a single stream carries a message
    /// twice, its sender has really sent it twice.
    has_several_streams: bool,
    /// Whether only messages that were in transit between two homes can be duplicates. Those are the latest from their sender, so
    /// `load` reads fewer keys.
    is_between_members: bool,
    /// Whether the client has announced its resends. The originals can then be from its account's other sessions.
    is_announced: bool,
    /// The cached keys, by sender and recipient account. The recipient's address beside them is for `forget_account_keys`.
    recent_keys: HashMap<(BareJid, AccountId), (BareJid, RecentKeys), RandomState>,
}

impl CheckPeriod {
    fn new(streams: u32, (now, time): (Instant, Timestamp)) -> CheckPeriod {
        CheckPeriod {
            until: now + CHECK_PERIOD,
            since: time.minus_seconds(RESEND_MAX_AGE.as_secs()),
            has_several_streams: streams > 1,
            is_between_members: false,
            is_announced: false,
            recent_keys: HashMap::default(),
        }
    }
}

/// The archived messages whose keys a check period needs.
struct KeySearch {
    since: Timestamp,
    /// The search ends with the page that reaches this number of keys.
    wanted: usize,
    is_announced: bool,
}

/// The state of the streams from one remote domain to one local domain.
struct DomainPair {
    local: String,
    streams: u32,
    /// Until this time, the next stream may carry duplicates.
    suspect_until: Instant,
    period: Option<CheckPeriod>,
}

struct State {
    /// Until this time, a stream without a known predecessor may carry duplicates: an earlier run or another member may have had
    /// one.
    all_suspect_until: Instant,
    /// By remote domain.
    domains: HashMap<String, Vec<DomainPair>, RandomState>,
    /// The periods that resend marks have started, by sender.
    reported: HashMap<Jid, ReportedPeriod, RandomState>,
}

struct ReportedPeriod {
    /// The run that reported the resend mark.
    run: Run,
    /// The cause of the resend mark: `BY_STREAM`, `BY_STREAMS`, or the key of the session whose client may be resending. It is
    /// overwritten with another run's id if that run forwards a message without a resend mark.
    by: u64,
    /// Whether a client may be resending, and not a remote server or a member.
    is_by_session: bool,
    period: CheckPeriod,
}

impl ReportedPeriod {
    fn new(
        from: &Jid,
        run: Run,
        reported: &messages::PossibleResend,
        now: Instant,
    ) -> ReportedPeriod {
        let since = Timestamp(reported.since);
        let is_by_session = reported.by > BY_STREAMS;
        // A session with a bare JID stands for an administrative operation, whose caller can repeat it after many other messages.
        let is_by_operation = is_by_session && from.is_bare();
        let any_session = jid_digest(from.bare_str());
        let is_announced = is_by_session
            && !is_by_operation
            && reported.failed.iter().any(|(jid, _)| *jid == any_session);
        let period = CheckPeriod {
            since,
            has_several_streams: reported.by == BY_STREAMS,
            is_between_members: (is_by_session || reported.is_repeated())
                && !is_by_operation
                && !is_announced,
            is_announced,
            ..CheckPeriod::new(1, (now, since))
        };
        ReportedPeriod {
            run,
            by: reported.by,
            is_by_session,
            period,
        }
    }
}

impl State {
    /// The check period for messages from `from` to `to`. One that another member has reported overrides the local one.
    fn current_period(&mut self, from: &Jid, to: &Jid, now: Instant) -> Option<&mut CheckPeriod> {
        if !self.reported.contains_key(from) {
            return self.stream_period(from, to, now);
        }
        Some(&mut self.reported.get_mut(from)?.period).filter(|reported| now <= reported.until)
    }

    fn stream_period(&mut self, from: &Jid, to: &Jid, now: Instant) -> Option<&mut CheckPeriod> {
        let mut pairs = self.domains.get_mut(from.domain())?.iter_mut();
        let pair = pairs.find(|pair| pair.local == to.domain())?;
        // With several streams, one may break at any time and its messages be resent on another.
        if pair.period.take_if(|period| period.until < now).is_some() && pair.streams > 1 {
            pair.period = Some(CheckPeriod::new(
                pair.streams,
                (now, eider_base::clock::timestamp()),
            ));
        }
        pair.period.as_mut()
    }

    /// Records the resend mark, if any, with which `run` has forwarded a message. Returns whether the message may be a duplicate.
    fn note_reported(
        &mut self,
        from: &Jid,
        run: Run,
        reported: Option<&messages::PossibleResend>,
        now: Instant,
    ) -> bool {
        let by_sender = &mut self.reported;
        let known = by_sender
            .get_mut(from)
            .filter(|known| now <= known.period.until);
        match (reported, known) {
            // This run is not the one that reported the resend mark. A dead home's last messages can arrive after its successor
            // has repeated them, so they are compared even without a resend mark. The first one drops the cached keys, which lack
            // what was stored since. Storing the run in `by` records that this was done, and makes the next resend mark start a
            // new period.
            (None, Some(known)) if known.run != run => {
                if std::mem::replace(&mut known.by, run) != run {
                    known.period.recent_keys.clear();
                }
            }
            // A session mixes messages that have a resend mark with others, such as typing notifications, so these do not end the
            // period. Its client can resend only what earlier sessions have sent, so the cached keys stay valid.
            (None, Some(known)) if known.is_by_session => return false,
            (None, _) => {
                by_sender.remove(from);
                return false;
            }
            (Some(reported), Some(known))
                if known.run == run
                    && known.by == reported.by
                    && known.period.since.0 == reported.since =>
            {
                known.period.until = now + CHECK_PERIOD;
            }
            (Some(reported), _) => {
                // Remove expired periods only at powers of two, so that a large map is not scanned for every insertion.
                if by_sender.len() >= CONVERSATIONS_MAX && by_sender.len().is_power_of_two() {
                    by_sender.retain(|_, known| now <= known.period.until);
                }
                by_sender.insert(from.clone(), ReportedPeriod::new(from, run, reported, now));
            }
        }
        true
    }

    /// Records a stream on another member, which does not report how the stream ends.
    fn note_stream_elsewhere(&mut self, remote: &str, now: (Instant, Timestamp)) {
        let Some(pairs) = self.domains.get_mut(remote) else {
            return;
        };
        // Forget how earlier local streams ended, so that the next one is checked. Count the other stream for open pairs.
        pairs.retain(|pair| pair.streams > 0);
        for pair in pairs {
            pair.suspect_until = self.all_suspect_until;
            pair.period = Some(CheckPeriod::new(pair.streams + 1, now));
        }
    }

    /// Updates a pair of domains after one of its streams has begun or ended, and starts a check period if it may now resend.
    fn note_stream(
        &mut self,
        remote: &str,
        local: &str,
        event: InboundStreamEvent,
        now: Instant,
        time: Timestamp,
    ) {
        if self.domains.len() >= DOMAINS_MAX && !self.domains.contains_key(remote) {
            self.domains
                .retain(|_, pairs| pairs.iter().any(|pair| pair.streams > 0));
            self.all_suspect_until = self.all_suspect_until.max(now + RESEND_MAX_AGE);
        }
        let pairs = self.domains.entry(remote.to_owned()).or_default();
        let index = pairs.iter().position(|pair| pair.local == local);
        let index = index.unwrap_or_else(|| {
            pairs.push(DomainPair {
                local: local.to_owned(),
                streams: 0,
                suspect_until: self.all_suspect_until,
                period: None,
            });
            pairs.len() - 1
        });
        let pair = &mut pairs[index];
        let may_resend = match event {
            // A second stream may also carry duplicates, because the first has often broken without being noticed.
            InboundStreamEvent::Began => {
                pair.streams += 1;
                now < std::mem::replace(&mut pair.suspect_until, now) || pair.streams > 1
            }
            InboundStreamEvent::Closed | InboundStreamEvent::Broke => {
                pair.streams = pair.streams.saturating_sub(1);
                if event == InboundStreamEvent::Broke {
                    pair.suspect_until = now + RESEND_MAX_AGE;
                }
                event == InboundStreamEvent::Broke
            }
        };
        if pair.streams == 0 {
            pair.period = None;
        } else if may_resend {
            pair.period = Some(CheckPeriod::new(pair.streams, (now, time)));
        }
    }
}

/// Whether a resend mark only says that a client's session is new: it has neither failed to resume nor announced a resend.
pub fn is_precaution(resend_mark: &messages::PossibleResend) -> bool {
    resend_mark.by > BY_STREAMS && resend_mark.failed.is_empty()
}

/// Returns the resend mark for a peer message: the one that its sender has `reported`, or else a new one if the message itself was
/// `repeated` after a failover.
pub fn resend_mark_of(
    reported: Option<messages::PossibleResend>,
    repeated: Option<Timestamp>,
    stanza: &Stanza,
) -> Option<messages::PossibleResend> {
    reported.or_else(|| {
        let (since, from) = (repeated?.0, stanza.from()?);
        // `failed` normally lists the sessions that a client could not resume. Listing the sender there makes
        // `PossibleResend::is_repeated` true, which tells this resend mark from one that a stream has caused.
        let failed = vec![(jid_digest(from.as_str()), since)];
        Some(messages::PossibleResend {
            by: BY_STREAM,
            since,
            failed,
        })
    })
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Seen {
    New,
    /// The message is a duplicate.
    Again,
    /// The earlier messages are not cached. Call [`FederatedResends::load`] and check again.
    Unknown,
}

/// Tracks which remote domains and senders may repeat messages, and caches the messages to compare them with.
pub struct FederatedResends {
    storage: Arc<dyn Storage>,
    state: Mutex<State>,
}

impl FederatedResends {
    /// Expects duplicates from every server for a while after the start, and permanently on a cluster member.
    pub fn new(storage: Arc<dyn Storage>, is_member: bool) -> FederatedResends {
        let state = State {
            all_suspect_until: Instant::now() + if is_member { FOREVER } else { RESEND_MAX_AGE },
            domains: HashMap::default(),
            reported: HashMap::default(),
        };
        FederatedResends {
            storage,
            state: Mutex::new(state),
        }
    }

    /// Records a change of a stream from the remote domain `remote` to the local domain `local`.
    pub fn stream(&self, remote: &str, local: &str, event: InboundStreamEvent) {
        let now = Instant::now();
        let time = eider_base::clock::timestamp();
        self.state
            .lock()
            .note_stream(remote, local, event, now, time);
    }

    /// Records that the remote domain `remote` has opened a stream to another member.
    pub fn stream_elsewhere(&self, remote: &str) {
        let now = (Instant::now(), eider_base::clock::timestamp());
        self.state.lock().note_stream_elsewhere(remote, now);
    }

    /// Records whether `run` has forwarded this sender's next message with a resend mark. Returns whether the message may be a
    /// duplicate.
    pub fn tell(&self, from: &Jid, run: Run, reported: Option<&messages::PossibleResend>) -> bool {
        self.state
            .lock()
            .note_reported(from, run, reported, Instant::now())
    }

    /// The resend mark to send to the addressee's home with a stanza that has arrived on a stream here.
    pub fn resend_mark_to_report(&self, from: &Jid, to: &Jid) -> Option<messages::PossibleResend> {
        let mut state = self.state.lock();
        let period = state.stream_period(from, to, Instant::now())?;
        Some(messages::PossibleResend {
            by: if period.has_several_streams {
                BY_STREAMS
            } else {
                BY_STREAM
            },
            since: period.since.0,
            failed: Vec::new(),
        })
    }

    /// Forgets the reported resend mark for a sender whose streams are now on this member. It would override their state.
    pub fn forget_reported_resend_mark(&self, from: &Jid) {
        self.state.lock().reported.remove(from);
    }

    /// Drops the local streams' cached keys for this sender, which may lack messages from a stream on another member.
    pub fn forget_stream_keys(&self, from: &Jid, to: &Jid) {
        let mut state = self.state.lock();
        if let Some(period) = state.stream_period(from, to, Instant::now()) {
            let is_other = |sender: &BareJid| sender.as_str() != from.bare_str();
            period.recent_keys.retain(|(sender, _), _| is_other(sender));
        }
    }

    /// Drops the cached keys of these accounts, which may lack messages that other homes have stored since.
    pub fn forget_account_keys(&self, is_new: impl Fn(&str) -> bool) {
        let State {
            reported, domains, ..
        } = &mut *self.state.lock();
        let pairs = domains.values_mut().flatten();
        let stream_periods = pairs.filter_map(|pair| pair.period.as_mut());
        for period in
            stream_periods.chain(reported.values_mut().map(|reported| &mut reported.period))
        {
            period.recent_keys.retain(|_, (to, _)| !is_new(to.as_str()));
        }
    }

    /// Checks whether a message is a duplicate, and passes the result to `then`. That runs under the lock, so that no other stream
    /// can deliver the same message in between. `will_store` is whether the message will be stored if it is new.
    pub fn with_duplicate_check<R>(
        &self,
        stanza: &Stanza,
        account: AccountId,
        will_store: bool,
        then: impl FnOnce(Seen) -> R,
    ) -> R {
        let mut state = self.state.lock();
        let addresses = stanza.from().zip(stanza.to());
        let period = addresses
            .and_then(|(from, to)| Some((from, state.current_period(from, to, Instant::now())?)));
        let Some((from, period)) = period.filter(|_| stanza.id().is_some()) else {
            drop(state);
            return then(Seen::New);
        };
        let Some((_, keys)) = period.recent_keys.get_mut(&(from.bare(), account)) else {
            return then(Seen::Unknown);
        };
        if !keys.is_empty()
            && let Some(retracted) = retracted_key(stanza).filter(|key| keys.contains(key))
        {
            if !period.has_several_streams {
                keys.remove(&retracted);
            }
            return then(Seen::Again);
        }
        // Skip the hashing if there is nothing to compare with and nothing to remember.
        let key = (period.has_several_streams || !keys.is_empty()).then(|| received_key(stanza));
        let is_duplicate = key.flatten().is_some_and(|key| {
            // A single stream resends a message at most once, so a match is used up. With several streams, a new message is
            // remembered too, because it may also arrive on another one.
            if !period.has_several_streams {
                keys.remove(&key)
            } else if will_store && keys.len() < 2 * RECENT_KEYS_MAX {
                !keys.insert(key)
            } else {
                keys.contains(&key)
            }
        });
        then(if is_duplicate { Seen::Again } else { Seen::New })
    }

    /// If a message to a room may be a duplicate, describes its sender as a session that could not be resumed. The room then
    /// checks it like a local client's resend.
    pub fn suspects(&self, from: &Jid, to: &Jid) -> Option<Lineage> {
        let since = self
            .state
            .lock()
            .current_period(from, to, Instant::now())?
            .since;
        let jid = jid_digest(from.as_str());
        Some(Lineage::from([Resumable { jid, since }]))
    }

    /// Drops the cached keys, because a message was not stored after all.
    pub fn forget(&self, from: &Jid, to: &Jid) {
        if let Some(period) = self.state.lock().current_period(from, to, Instant::now()) {
            period.recent_keys.clear();
        }
    }

    /// Loads the account's recent messages from `from`. Call it once pending messages are stored. `in_transit_max` is the most
    /// stanzas of one sender that can be in transit between two homes.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn load(
        &self,
        from: &Jid,
        to: &Jid,
        account: AccountId,
        in_transit_max: usize,
    ) -> Result<(), eider_storage::Error> {
        let current_search = |state: &mut State| {
            let period = state.current_period(from, to, Instant::now())?;
            Some(KeySearch {
                since: period.since,
                wanted: if period.is_between_members {
                    in_transit_max
                } else {
                    RECENT_KEYS_MAX
                },
                is_announced: period.is_announced,
            })
        };
        let Some(search) = current_search(&mut self.state.lock()) else {
            return Ok(());
        };
        let since = search.since;
        let mut received = self.read_archived_keys(from, account, search).await?;
        // A message that the account does not archive leaves only its key in storage.
        let keys = (self.storage).archive_resend_keys(account, RECENT_KEYS_MAX as u32, since);
        received.extend(keys.await?.iter().filter_map(parse_arrival_key));
        let mut state = self.state.lock();
        // A result that was read for an earlier period lacks the newer messages.
        let period = state.current_period(from, to, Instant::now());
        if let Some(period) = period.filter(|period| period.since == since) {
            if period.recent_keys.len() >= CONVERSATIONS_MAX {
                period.recent_keys.clear();
            }
            let keys = period.recent_keys.entry((from.bare(), account));
            keys.or_insert_with(|| (to.bare(), RecentKeys::default()))
                .1
                .extend(received);
        }
        Ok(())
    }

    /// Reads from the archive the keys of the latest messages that the account has received from `from`.
    async fn read_archived_keys(
        &self,
        from: &Jid,
        account: AccountId,
        search: KeySearch,
    ) -> Result<RecentKeys, eider_storage::Error> {
        let filter = ArchiveFilter {
            with: Some((from.bare_str().to_owned(), None)),
            start: Some(search.since),
            ..ArchiveFilter::default()
        };
        let mut page = PageRequest {
            direction: Direction::Backward,
            anchor: None,
            limit: PAGE_MESSAGES.min(search.wanted as u32),
            bytes_max: PAGE_BYTES,
            count_max: 0,
        };
        let (mut keys, mut scanned) = (HashSet::default(), 0);
        loop {
            let result = self.storage.archive_query(account, &filter, &page).await?;
            scanned += result.rows.len();
            page.anchor = result.rows.first().map(|oldest| oldest.pos);
            let incoming = result.rows.into_iter().filter(|row| !row.flags.outgoing);
            keys.extend(incoming.filter_map(|row| {
                let stanza = Stanza::parse_stored(row.bytes).ok()?;
                if search.is_announced {
                    repeated_key(&stanza, from)
                } else {
                    received_key(&stanza)
                }
            }));
            let is_enough = keys.len() >= search.wanted || scanned >= RECENT_KEYS_MAX;
            if result.complete || page.anchor.is_none() || is_enough {
                return Ok(keys);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_streams_that_may_follow_a_broken_one_are_checked() {
        let start = Instant::now();
        let mut state = State {
            all_suspect_until: start + RESEND_MAX_AGE,
            domains: HashMap::default(),
            reported: HashMap::default(),
        };
        let jids = ["a@far", "b@here"].map(|jid| Jid::parse(jid).expect("a JID"));
        let mut checks = |events: &[InboundStreamEvent], now: Instant| {
            for event in events {
                state.note_stream("far", "here", *event, start, Timestamp(0));
            }
            state.current_period(&jids[0], &jids[1], now).is_some()
        };
        let (began, closed, broke) = (
            InboundStreamEvent::Began,
            InboundStreamEvent::Closed,
            InboundStreamEvent::Broke,
        );
        assert!(checks(&[began], start), "an earlier run may have had one");
        assert!(!checks(&[closed, began], start));
        assert!(checks(&[broke, began], start));
        assert!(checks(&[], start + CHECK_PERIOD) && !checks(&[], start + 2 * CHECK_PERIOD));
        assert!(checks(&[began], start), "the other one may be dead");
        assert!(checks(&[], start + 2 * CHECK_PERIOD), "or die later");
        assert!(!checks(&[closed, closed, began], start));
        checks(&[closed], start);
        state.note_stream_elsewhere("far", (start, Timestamp(0)));
        state.note_stream("far", "here", began, start, Timestamp(0));
        let period = state.current_period(&jids[0], &jids[1], start);
        assert!(
            period.is_some(),
            "the one at another member may have broken"
        );
    }

    /// Whether the keys are still cached after a resend mark from run 1 with the cause `by`, and then the `later` messages. Each
    /// of those is given as the run that forwards it, and whether it has the same resend mark.
    fn keeps_recent_keys(by: u64, later: &[(Run, bool)]) -> bool {
        let now = Instant::now();
        let mut state = State {
            all_suspect_until: now,
            domains: HashMap::default(),
            reported: HashMap::default(),
        };
        let from = Jid::parse("a@here/phone").expect("a JID");
        let reported = messages::PossibleResend {
            by,
            since: 0,
            failed: Vec::new(),
        };
        assert!(state.note_reported(&from, 1, Some(&reported), now));
        let recent_keys = &mut state
            .current_period(&from, &from, now)
            .expect("a resend mark")
            .recent_keys;
        recent_keys.insert(
            (from.bare(), AccountId(1)),
            (from.bare(), RecentKeys::default()),
        );
        for &(run, has_resend_mark) in later {
            let is_compared =
                state.note_reported(&from, run, has_resend_mark.then_some(&reported), now);
            assert_eq!(is_compared, has_resend_mark || run != 1);
        }
        state
            .current_period(&from, &from, now)
            .is_some_and(|period| !period.recent_keys.is_empty())
    }

    #[test]
    fn a_sessions_windows_survive_typing_notifications_but_no_failover() {
        let session = 77;
        assert!(keeps_recent_keys(session, &[(1, false), (1, true)]));
        assert!(!keeps_recent_keys(session, &[(2, false), (1, true)]));
        assert!(!keeps_recent_keys(session, &[(2, true)]));
        assert!(!keeps_recent_keys(BY_STREAM, &[(1, false), (1, true)]));
    }
}
