//! Duplicate detection for federation: a message that a remote server resends after a broken stream is not delivered twice.
//!
//! For some minutes after the start of a stream that may follow a broken one, its messages are compared with those that their
//! recipients already have from the same sender. The comparison uses sender, recipient, id and payload. The earlier messages come
//! from storage, so this also works after a crash. Memory is only a cache.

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

use super::fingerprint::{Key, arrived, stored_arrival};
use super::{PAGE_BYTES, REMEMBERED, WATCHED};
use crate::peers::messages;
use crate::sessions::federation::StreamNews;
use crate::sessions::resumable::{Lineage, Resumable, jid_digest};

/// Messages between two people that are remembered: no more are unconfirmed on a stream of ours.
const WINDOW_MESSAGES: usize = 10_000;
const PAGE_MESSAGES: u32 = 500;
/// Windows that are held of one pair of domains; beyond them all are read anew.
const WINDOWS_MAX: usize = 10_000;
/// Domains that are remembered; beyond them all are in doubt.
const DOMAINS_MAX: usize = 100_000;

/// Longer than any run.
const ALWAYS: Duration = Duration::from_secs(20 * 365 * 86_400);

/// Stand for the session in a [`messages::Doubt`] of one stream, and of several.
const BY_STREAM: u64 = 0;
const BY_STREAMS: u64 = 1;

/// What one account has from one sender, lately.
type Window = HashSet<Key, RandomState>;

/// While messages are compared.
struct Doubt {
    until: Instant,
    /// Older ones are not looked at.
    since: Timestamp,
    /// Whether there are several streams: then what one brings may come by another too. What one stream alone brings twice, its
    /// sender has said twice.
    is_shared: bool,
    /// Whether only what was under way between two homes is in doubt: that is the last which the addressee has of its sender.
    is_of_homes: bool,
    /// By sender and addressee, with the addressee's name.
    windows: HashMap<(BareJid, AccountId), (BareJid, Window), RandomState>,
}

impl Doubt {
    fn new(streams: u32, (now, time): (Instant, Timestamp)) -> Doubt {
        Doubt {
            until: now + WATCHED,
            since: time.minus_seconds(REMEMBERED.as_secs()),
            is_shared: streams > 1,
            is_of_homes: false,
            windows: HashMap::default(),
        }
    }
}

/// From a domain of theirs to one of ours.
struct Pair {
    ours: String,
    streams: u32,
    /// Until then the next stream may bring something again.
    broken_until: Instant,
    doubt: Option<Doubt>,
}

struct State {
    /// Until then every stream is in doubt of whose forerunner nothing is known: an earlier run, or another member, may have had
    /// it.
    unknown_until: Instant,
    domains: HashMap<String, Vec<Pair>, RandomState>,
    /// Senders whose last message came from another home with a doubt.
    told: HashMap<Jid, Told, RandomState>,
}

struct Told {
    /// That home.
    run: Run,
    /// See [`messages::Doubt::by`].
    by: u64,
    doubt: Doubt,
}

impl State {
    fn doubt(&mut self, from: &Jid, to: &Jid, now: Instant) -> Option<&mut Doubt> {
        if !self.told.contains_key(from) {
            return self.doubt_of_streams(from, to, now);
        }
        Some(&mut self.told.get_mut(from)?.doubt).filter(|told| now <= told.until)
    }

    fn doubt_of_streams(&mut self, from: &Jid, to: &Jid, now: Instant) -> Option<&mut Doubt> {
        let mut pairs = self.domains.get_mut(from.domain())?.iter_mut();
        let pair = pairs.find(|pair| pair.ours == to.domain())?;
        // One of several streams may be dead at any time, and what it has brought come again by another.
        if pair.doubt.take_if(|doubt| doubt.until < now).is_some() && pair.streams > 1 {
            pair.doubt = Some(Doubt::new(
                pair.streams,
                (now, eider_base::clock::timestamp()),
            ));
        }
        pair.doubt.as_mut()
    }

    /// Nobody tells how that stream ends.
    fn note_elsewhere(&mut self, theirs: &str, now: (Instant, Timestamp)) {
        let Some(pairs) = self.domains.get_mut(theirs) else {
            return;
        };
        pairs.retain(|pair| pair.streams > 0);
        for pair in pairs {
            pair.broken_until = self.unknown_until;
            pair.doubt = Some(Doubt::new(pair.streams + 1, now));
        }
    }

    fn note(
        &mut self,
        theirs: &str,
        ours: &str,
        news: StreamNews,
        (now, time): (Instant, Timestamp),
    ) {
        if self.domains.len() >= DOMAINS_MAX && !self.domains.contains_key(theirs) {
            self.domains
                .retain(|_, pairs| pairs.iter().any(|pair| pair.streams > 0));
            self.unknown_until = self.unknown_until.max(now + REMEMBERED);
        }
        let pairs = self.domains.entry(theirs.to_owned()).or_default();
        let at = pairs.iter().position(|pair| pair.ours == ours);
        let at = at.unwrap_or_else(|| {
            pairs.push(Pair {
                ours: ours.to_owned(),
                streams: 0,
                broken_until: self.unknown_until,
                doubt: None,
            });
            pairs.len() - 1
        });
        let pair = &mut pairs[at];
        let is_in_doubt = match news {
            // The one before it is often dead, and does not know.
            StreamNews::Began => {
                pair.streams += 1;
                now < std::mem::replace(&mut pair.broken_until, now) || pair.streams > 1
            }
            StreamNews::Closed | StreamNews::Broke => {
                pair.streams = pair.streams.saturating_sub(1);
                if news == StreamNews::Broke {
                    pair.broken_until = now + REMEMBERED;
                }
                news == StreamNews::Broke
            }
        };
        if pair.streams == 0 {
            pair.doubt = None;
        } else if is_in_doubt {
            pair.doubt = Some(Doubt::new(pair.streams, (now, time)));
        }
    }
}

/// Why a message may have come before: its sender says so, or it was repeated after the death of a home.
pub fn doubt_of(
    told: Option<messages::Doubt>,
    repeated: Option<Timestamp>,
    stanza: &Stanza,
) -> Option<messages::Doubt> {
    told.or_else(|| {
        let (since, from) = (repeated?.0, stanza.from()?);
        let failed = vec![(jid_digest(from.as_str()), since)];
        Some(messages::Doubt {
            by: 0,
            since,
            failed,
        })
    })
}

/// What a message is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Seen {
    /// It has not come before.
    New,
    /// It has.
    Again,
    /// [`FederatedResends::load`] has to find out.
    Unknown,
}

/// Tracks which remote domains and senders may repeat messages, and caches the messages to compare them with.
pub struct FederatedResends {
    storage: Arc<dyn Storage>,
    state: Mutex<State>,
}

impl FederatedResends {
    /// Every server may send something again after a start, which is now; and a member at any time.
    pub fn new(storage: Arc<dyn Storage>, is_member: bool) -> FederatedResends {
        let state = State {
            unknown_until: Instant::now() + if is_member { ALWAYS } else { REMEMBERED },
            domains: HashMap::default(),
            told: HashMap::default(),
        };
        FederatedResends {
            storage,
            state: Mutex::new(state),
        }
    }

    /// Of a stream from a domain of theirs to one of ours.
    pub fn stream(&self, theirs: &str, ours: &str, news: StreamNews) {
        let now = (Instant::now(), eider_base::clock::timestamp());
        self.state.lock().note(theirs, ours, news, now);
    }

    /// A stream of that domain has begun at another member.
    pub fn stream_elsewhere(&self, theirs: &str) {
        let now = (Instant::now(), eider_base::clock::timestamp());
        self.state.lock().note_elsewhere(theirs, now);
    }

    /// What the home `run` says of the message of this sender that is looked at next; whether it may have come before.
    pub fn tell(&self, from: &Jid, run: Run, told: Option<&messages::Doubt>) -> bool {
        let (all, now) = (&mut self.state.lock().told, Instant::now());
        let known = all.get_mut(from).filter(|known| now <= known.doubt.until);
        match (told, known) {
            // A dead home's last words may come after its heir has said them again.
            (None, Some(known)) if known.run != run => {
                if std::mem::replace(&mut known.by, run) != run {
                    known.doubt.windows.clear();
                }
            }
            (None, _) => {
                all.remove(from);
                return false;
            }
            (Some(told), Some(known))
                if (known.by, known.doubt.since.0) == (told.by, told.since) =>
            {
                known.doubt.until = now + WATCHED;
            }
            (Some(told), _) => {
                if all.len() >= WINDOWS_MAX && all.len().is_power_of_two() {
                    all.retain(|_, known| now <= known.doubt.until);
                }
                let (by, since) = (told.by, Timestamp(told.since));
                let doubt = Doubt {
                    since,
                    is_shared: by == BY_STREAMS,
                    is_of_homes: by > BY_STREAMS || told.is_repeated(),
                    ..Doubt::new(1, (now, since))
                };
                all.insert(from.clone(), Told { run, by, doubt });
            }
        }
        true
    }

    /// What the home of the addressee is told with a stanza that has come by a stream here.
    pub fn to_tell(&self, from: &Jid, to: &Jid) -> Option<messages::Doubt> {
        let mut state = self.state.lock();
        let doubt = state.doubt_of_streams(from, to, Instant::now())?;
        Some(messages::Doubt {
            by: if doubt.is_shared {
                BY_STREAMS
            } else {
                BY_STREAM
            },
            since: doubt.since.0,
            failed: Vec::new(),
        })
    }

    /// This sender's streams end here: what was told of it earlier would stand before what they say.
    pub fn untell(&self, from: &Jid) {
        self.state.lock().told.remove(from);
    }

    /// What was read of this sender for the streams here may lack what one at another member brings.
    pub fn forget_of_streams(&self, from: &Jid, to: &Jid) {
        let mut state = self.state.lock();
        if let Some(doubt) = state.doubt_of_streams(from, to, Instant::now()) {
            let is_other = |sender: &BareJid| sender.as_str() != from.bare_str();
            doubt.windows.retain(|(sender, _), _| is_other(sender));
        }
    }

    /// What was read may lack what other homes have stored for these accounts since.
    pub fn forget_read(&self, is_new: impl Fn(&str) -> bool) {
        let State { told, domains, .. } = &mut *self.state.lock();
        let pairs = domains.values_mut().flatten();
        let of_streams = pairs.filter_map(|pair| pair.doubt.as_mut());
        for doubt in of_streams.chain(told.values_mut().map(|told| &mut told.doubt)) {
            doubt.windows.retain(|_, (to, _)| !is_new(to.as_str()));
        }
    }

    /// Has `then` act on what a message for this account is, before another stream can bring the same. `keeps`: whether a new one
    /// is stored.
    pub fn look<R>(
        &self,
        stanza: &Stanza,
        (account, keeps): (AccountId, bool),
        then: impl FnOnce(Seen) -> R,
    ) -> R {
        let mut state = self.state.lock();
        let ends = stanza.from().zip(stanza.to());
        let doubt =
            ends.and_then(|(from, to)| Some((from, state.doubt(from, to, Instant::now())?)));
        let Some((from, doubt)) = doubt.filter(|_| stanza.id().is_some()) else {
            drop(state);
            return then(Seen::New);
        };
        let Some((_, window)) = doubt.windows.get_mut(&(from.bare(), account)) else {
            return then(Seen::Unknown);
        };
        let key = (doubt.is_shared || !window.is_empty()).then(|| arrived(stanza));
        let is_again = key.flatten().is_some_and(|key| match doubt.is_shared {
            false => window.remove(&key),
            true if keeps && window.len() < 2 * WINDOW_MESSAGES => !window.insert(key),
            true => window.contains(&key),
        });
        then(if is_again { Seen::Again } else { Seen::New })
    }

    /// For a message to a room, which compares by itself: as if its sender had failed to resume a session.
    pub fn suspects(&self, from: &Jid, to: &Jid) -> Option<Lineage> {
        let since = self.state.lock().doubt(from, to, Instant::now())?.since;
        let jid = jid_digest(from.as_str());
        Some(Lineage::from([Resumable { jid, since }]))
    }

    /// A message was not stored after all.
    pub fn forget(&self, from: &Jid, to: &Jid) {
        if let Some(doubt) = self.state.lock().doubt(from, to, Instant::now()) {
            doubt.windows.clear();
        }
    }

    /// Reads what the account at `to` has of `from`, once all that was on its way there is stored. `under_way`: so many
    /// stanzas of one sender can be between two homes.
    ///
    /// # Errors
    /// Storage's.
    pub async fn load(
        &self,
        from: &Jid,
        to: &Jid,
        account: AccountId,
        under_way: usize,
    ) -> Result<(), eider_storage::Error> {
        let doubt = |state: &mut State| {
            let doubt = state.doubt(from, to, Instant::now())?;
            Some((doubt.since, doubt.is_of_homes))
        };
        let Some((since, is_of_homes)) = doubt(&mut self.state.lock()) else {
            return Ok(());
        };
        let wanted = if is_of_homes {
            under_way
        } else {
            WINDOW_MESSAGES
        };
        let mut had = self.archived(from, account, since, wanted).await?;
        let keys = (self.storage).archive_resend_keys(account, WINDOW_MESSAGES as u32, since);
        had.extend(keys.await?.iter().filter_map(stored_arrival));
        let mut state = self.state.lock();
        // What was read for an earlier doubt lacks what has come since.
        let doubt = state.doubt(from, to, Instant::now());
        if let Some(doubt) = doubt.filter(|doubt| doubt.since == since) {
            if doubt.windows.len() >= WINDOWS_MAX {
                doubt.windows.clear();
            }
            let window = doubt.windows.entry((from.bare(), account));
            window
                .or_insert_with(|| (to.bare(), Window::default()))
                .1
                .extend(had);
        }
        Ok(())
    }

    async fn archived(
        &self,
        from: &Jid,
        account: AccountId,
        since: Timestamp,
        wanted: usize,
    ) -> Result<Window, eider_storage::Error> {
        let theirs = ArchiveFilter {
            with: Some((from.bare_str().to_owned(), None)),
            start: Some(since),
            ..ArchiveFilter::default()
        };
        let mut page = PageRequest {
            direction: Direction::Backward,
            anchor: None,
            limit: PAGE_MESSAGES.min(wanted as u32),
            bytes_max: PAGE_BYTES,
            count_max: 0,
        };
        let (mut keys, mut looked_at) = (HashSet::default(), 0);
        loop {
            let found = self.storage.archive_query(account, &theirs, &page).await?;
            looked_at += found.rows.len();
            page.anchor = found.rows.first().map(|oldest| oldest.pos);
            let got = found.rows.into_iter().filter(|row| !row.flags.outgoing);
            keys.extend(got.filter_map(|row| arrived(&Stanza::parse_stored(row.bytes).ok()?)));
            let is_enough = keys.len() >= wanted || looked_at >= WINDOW_MESSAGES;
            if found.complete || page.anchor.is_none() || is_enough {
                return Ok(keys);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_may_follow_a_broken_stream_is_in_doubt() {
        let start = Instant::now();
        let mut state = State {
            unknown_until: start + REMEMBERED,
            domains: HashMap::default(),
            told: HashMap::default(),
        };
        let jids = ["a@far", "b@here"].map(|jid| Jid::parse(jid).expect("a JID"));
        let mut after = |news: &[StreamNews], now: Instant| {
            for news in news {
                state.note("far", "here", *news, (start, Timestamp(0)));
            }
            state.doubt(&jids[0], &jids[1], now).is_some()
        };
        let (began, closed, broke) = (StreamNews::Began, StreamNews::Closed, StreamNews::Broke);
        assert!(after(&[began], start), "an earlier run may have had one");
        assert!(!after(&[closed, began], start));
        assert!(after(&[broke, began], start));
        assert!(after(&[], start + WATCHED) && !after(&[], start + 2 * WATCHED));
        assert!(after(&[began], start), "the other one may be dead");
        assert!(after(&[], start + 2 * WATCHED), "or die later");
        assert!(!after(&[closed, closed, began], start));
        after(&[closed], start);
        state.note_elsewhere("far", (start, Timestamp(0)));
        state.note("far", "here", began, (start, Timestamp(0)));
        let doubt = state.doubt(&jids[0], &jids[1], start);
        assert!(doubt.is_some(), "the one at another member may have broken");
    }
}
