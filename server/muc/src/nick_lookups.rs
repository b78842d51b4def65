//! Lets a session that joins many rooms at once look up the holders of its nickname only once. The first room starts the query,
//! and the others wait for it or take its result.
//!
//! If the name is assigned meanwhile, the result is as if all those joins had come first.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use eider_storage::Error;
use eider_xmpp::jid::BareJid;
use futures_util::future::{BoxFuture, Shared};
use tokio::time::Instant;

/// All lookups are forgotten this long after the oldest.
const LIFETIME: Duration = Duration::from_secs(5);
const SESSIONS_MAX: usize = 4_096;

type HoldersByNick = HashMap<String, Vec<BareJid>>;

/// One statement for one or more nicknames, which any room that waits for it drives.
pub(crate) type Query = Shared<BoxFuture<'static, Result<Arc<HoldersByNick>, Error>>>;

pub(crate) struct Lookup {
    pub room: BareJid,
    pub nick: String,
    pub query: Query,
}

/// The latest lookup of each session, by the session's key.
#[derive(Default)]
pub(crate) struct NickLookups {
    latest: HashMap<u64, Lookup>,
    expires_at: Option<Instant>,
}

impl NickLookups {
    /// A second attempt in the same room finds nothing, because the user may have corrected the cause of a refusal.
    pub fn find(&self, session: u64, room: &BareJid, nick: &str, now: Instant) -> Option<Query> {
        let lookup = self.latest.get(&session)?;
        let has_failed = matches!(lookup.query.peek(), Some(Err(_)));
        let applies = self.is_fresh(now) && lookup.nick == nick && lookup.room != *room;
        (applies && !has_failed).then(|| lookup.query.clone())
    }

    pub fn insert(&mut self, session: u64, lookup: Lookup, now: Instant) {
        if !self.is_fresh(now) || self.latest.len() >= SESSIONS_MAX {
            self.latest = HashMap::new();
            self.expires_at = Some(now + LIFETIME);
        }
        self.latest.insert(session, lookup);
    }

    fn is_fresh(&self, now: Instant) -> bool {
        self.expires_at.is_some_and(|expires_at| now < expires_at)
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use futures_util::FutureExt as _;

    use super::*;

    fn rooms() -> [BareJid; 2] {
        ["hall@rooms.a", "yard@rooms.a"].map(|jid| BareJid::parse(jid).unwrap())
    }

    /// The lookups after the session 1 has asked for "Anna" in the first room.
    fn after(query: &Query, now: Instant) -> NickLookups {
        let [room, _] = rooms();
        let lookup = Lookup {
            room,
            nick: "Anna".to_owned(),
            query: query.clone(),
        };
        let mut lookups = NickLookups::default();
        lookups.insert(1, lookup, now);
        lookups
    }

    #[test]
    fn a_running_lookup_serves_only_the_same_sessions_other_rooms() {
        let [hall, yard] = rooms();
        let now = Instant::now();
        let query: Query = pending().boxed().shared();
        let lookups = after(&query, now);

        let found = lookups.find(1, &yard, "Anna", now);
        assert!(found.is_some_and(|found| found.ptr_eq(&query)));
        assert!(lookups.find(1, &hall, "Anna", now).is_none());
        assert!(lookups.find(1, &yard, "Ben", now).is_none());
        assert!(lookups.find(2, &yard, "Anna", now).is_none());
        assert!(lookups.find(1, &yard, "Anna", now + LIFETIME).is_none());
    }

    #[tokio::test]
    async fn a_failure_is_not_remembered() {
        let [_, yard] = rooms();
        let now = Instant::now();
        let failure = Error::Unavailable("down".into());
        let query: Query = ready(Err(failure)).boxed().shared();
        let lookups = after(&query, now);

        assert!(query.await.is_err());
        assert!(lookups.find(1, &yard, "Anna", now).is_none());
    }
}
