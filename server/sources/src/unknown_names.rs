//! Limits the queries that stanzas for nonexistent users cause at an account source, with a cache of unknown names and a limit
//! per minute.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quick_cache::sync::Cache;

/// For how long a name is remembered, and the period of the limit.
const MINUTE: Duration = Duration::from_secs(60);
/// The most names that are remembered for one host.
const NAMES_MAX: usize = 4_096;

/// The kind of a stanza's sender. Each has its own limit, so that outsiders cannot use up the limit of the host's own users.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sender {
    /// An account of the recipient's host.
    Colleague,
    /// Anybody else.
    Stranger,
}

/// The unknown names of one host.
pub struct UnknownNames {
    per_minute: u32,
    since: Cache<String, Instant>,
    /// For each kind of sender, when its minute began and the queries since then.
    counts: Mutex<[Option<(Instant, u32)>; 2]>,
}

impl UnknownNames {
    pub(crate) fn new(per_minute: u32) -> UnknownNames {
        UnknownNames {
            per_minute,
            since: Cache::new(NAMES_MAX),
            counts: Mutex::default(),
        }
    }

    /// Whether the source has reported this name as unknown within the last minute.
    pub fn has(&self, name: &str, now: Instant) -> bool {
        self.since.get(name).is_some_and(|at| now < at + MINUTE)
    }

    /// Remembers a name.
    pub fn add(&self, name: &str, now: Instant) {
        self.since.insert(name.to_owned(), now);
    }

    /// Counts a query before it is sent. Returns false if the limit does not allow it.
    pub fn count(&self, sender: Sender, now: Instant) -> bool {
        let mut counts = self.counts.lock();
        let count = &mut counts[sender as usize];
        count.take_if(|(began, _)| now >= *began + MINUTE);
        let (_, queries) = count.get_or_insert((now, 0));
        let is_allowed = *queries < self.per_minute;
        *queries += u32::from(is_allowed);
        is_allowed
    }

    /// Removes a query from the count, because the user turned out to exist.
    pub fn take_back(&self, sender: Sender) {
        if let Some((_, queries)) = &mut self.counts.lock()[sender as usize] {
            *queries = queries.saturating_sub(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_counts_expire_after_a_minute() {
        let (names, now) = (UnknownNames::new(1), Instant::now());
        names.add("eve", now);
        assert!(names.has("eve", now) && !names.has("anna", now));
        assert!(!names.has("eve", now + MINUTE));

        assert!(names.count(Sender::Stranger, now));
        assert!(!names.count(Sender::Stranger, now));
        assert!(names.count(Sender::Colleague, now));
        names.take_back(Sender::Colleague);
        assert!(names.count(Sender::Colleague, now));
        assert!(names.count(Sender::Stranger, now + MINUTE));
    }
}
