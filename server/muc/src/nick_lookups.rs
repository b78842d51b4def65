//! Lets a session that joins many rooms at once look up the holders of its nickname only once.
//!
//! If the name is assigned meanwhile, the result is as if all those joins had come first.

use std::collections::HashMap;
use std::time::Duration;

use eider_xmpp::jid::BareJid;
use tokio::time::Instant;

/// All lookups are forgotten this long after the oldest.
const LIFETIME: Duration = Duration::from_secs(5);
const SESSIONS_MAX: usize = 4_096;

pub(crate) struct Lookup {
    pub room: BareJid,
    pub nick: String,
    pub holders: Vec<BareJid>,
}

/// The latest lookup of each session, by the session's key.
#[derive(Default)]
pub(crate) struct NickLookups {
    latest: HashMap<u64, Lookup>,
    expires_at: Option<Instant>,
}

impl NickLookups {
    /// A second attempt in the same room finds nothing, because the user may have corrected the cause of a refusal.
    pub fn find(
        &self,
        session: u64,
        room: &BareJid,
        nick: &str,
        now: Instant,
    ) -> Option<Vec<BareJid>> {
        let lookup = self.latest.get(&session)?;
        let applies = self.is_fresh(now) && lookup.nick == nick && lookup.room != *room;
        applies.then(|| lookup.holders.clone())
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
    use super::*;

    #[test]
    fn a_lookup_serves_only_the_same_sessions_next_rooms() {
        let [hall, yard, anna] =
            ["hall@rooms.a", "yard@rooms.a", "anna@a"].map(|jid| BareJid::parse(jid).unwrap());
        let now = Instant::now();
        let lookup = Lookup {
            room: hall.clone(),
            nick: "Anna".to_owned(),
            holders: vec![anna.clone()],
        };
        let mut lookups = NickLookups::default();
        lookups.insert(1, lookup, now);

        assert_eq!(lookups.find(1, &yard, "Anna", now), Some(vec![anna]));
        assert_eq!(lookups.find(1, &hall, "Anna", now), None);
        assert_eq!(lookups.find(1, &yard, "Ben", now), None);
        assert_eq!(lookups.find(2, &yard, "Anna", now), None);
        assert_eq!(lookups.find(1, &yard, "Anna", now + LIFETIME), None);
    }
}
