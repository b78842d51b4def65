//! Counters for many accounts or addresses, each of which expires at the end of its time window.

use std::borrow::Borrow;
use std::collections::HashMap;
use std::hash::Hash;
use std::time::{Duration, Instant};

/// The maximum number of accounts, and of addresses. Beyond it, the oldest entries are dropped.
pub const MAX_ENTRIES: usize = 100_000;

/// Counters that start at their first event and end with their window.
#[derive(Debug)]
pub struct Windows<K> {
    entries: HashMap<K, (Instant, u32)>,
}

impl<K> Default for Windows<K> {
    fn default() -> Self {
        Windows {
            entries: HashMap::new(),
        }
    }
}

impl<K: Eq + Hash> Windows<K> {
    /// The time until the key's window ends, if its count has reached `limit`. A limit of 0 means no limit.
    pub fn wait<Q>(&self, key: &Q, limit: u32, window: Duration, now: Instant) -> Option<Duration>
    where
        K: Borrow<Q>,
        Q: Eq + Hash + ?Sized,
    {
        let (start, count) = self.entries.get(key)?;
        let left = window.checked_sub(now.saturating_duration_since(*start))?;
        (limit != 0 && *count >= limit && !left.is_zero()).then_some(left)
    }

    /// Counts one event, and returns the number of events in the key's window.
    pub fn count(&mut self, key: K, window: Duration, now: Instant) -> u32 {
        if self.entries.len() >= MAX_ENTRIES && !self.entries.contains_key(&key) {
            self.evict(window, now);
        }
        let entry = self.entries.entry(key).or_insert((now, 0));
        if now.saturating_duration_since(entry.0) >= window {
            *entry = (now, 0);
        }
        entry.1 = entry.1.saturating_add(1);
        entry.1
    }

    /// Resets the key's count to one, in a window that starts at `started`, unless its current window started later.
    pub fn restart(&mut self, key: K, window: Duration, started: Instant) {
        let last = self.entries.remove(&key);
        let last = last.map_or(started, |(start, _)| start.max(started));
        self.count(key, window, last);
    }

    /// Each key, with the start of its window.
    pub fn starts(&self) -> impl Iterator<Item = (&K, Instant)> {
        self.entries.iter().map(|(key, (start, _))| (key, *start))
    }

    /// The keys with at least this many events in an unexpired window.
    pub fn at_least(
        &self,
        count: u32,
        window: Duration,
        now: Instant,
    ) -> impl Iterator<Item = (&K, u32)> {
        let entries = self.entries.iter();
        entries.filter_map(move |(key, (start, counted))| {
            let is_unexpired = now.saturating_duration_since(*start) < window;
            (is_unexpired && *counted >= count).then_some((key, *counted))
        })
    }

    /// Drops expired entries, and the older half if that frees too few.
    fn evict(&mut self, window: Duration, now: Instant) {
        self.entries
            .retain(|_, (start, _)| now.saturating_duration_since(*start) < window);
        if self.entries.len() > MAX_ENTRIES / 2 {
            let median = median(self.entries.values().map(|(start, _)| *start).collect());
            self.entries.retain(|_, (start, _)| *start > median);
        }
    }
}

pub fn median(mut times: Vec<Instant>) -> Instant {
    let middle = times.len() / 2;
    *times.select_nth_unstable(middle).1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_bounded() {
        let mut windows = Windows::default();
        let start = Instant::now();
        for count in 0..MAX_ENTRIES as u64 + 10 {
            let now = start + Duration::from_micros(count);
            windows.count(count, Duration::from_secs(300), now);
        }
        assert!(windows.entries.len() <= MAX_ENTRIES);
        assert!(windows.entries.contains_key(&(MAX_ENTRIES as u64)));
    }
}
