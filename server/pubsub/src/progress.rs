//! Records which subscribers have been notified of a stored event, so that sending can continue without duplicates after a
//! restart or on another cluster member. Subscribers are notified in the order of their JIDs.

use std::collections::BTreeSet;

/// The subscribers who have been notified.
///
/// It is stored as one JID per line, with `up_to` first.
pub(crate) struct Progress<'a> {
    /// This JID and all that sort before it have been notified.
    pub up_to: &'a str,
    /// Notified JIDs after `up_to`. There are some if a page was interrupted while an earlier subscriber waited for a retry.
    beyond: BTreeSet<&'a str>,
}

impl<'a> Progress<'a> {
    pub fn parse(stored: &'a str) -> Progress<'a> {
        let mut lines = stored.split('\n');
        Progress {
            up_to: lines.next().unwrap_or_default(),
            beyond: lines.collect(),
        }
    }

    pub fn includes(&self, jid: &str) -> bool {
        jid <= self.up_to || self.beyond.contains(jid)
    }

    /// Adds the subscribers of `page`, except those in `remaining`, and returns the text to store.
    pub fn after(
        mut self,
        page: impl Iterator<Item = &'a str>,
        remaining: &BTreeSet<&str>,
    ) -> String {
        for jid in page {
            if remaining.first().is_none_or(|first| jid < *first) {
                self.up_to = jid;
            } else if !remaining.contains(jid) {
                self.beyond.insert(jid);
            }
        }
        let mut lines = vec![self.up_to];
        lines.extend(self.beyond.iter().copied().filter(|jid| *jid > self.up_to));
        lines.join("\n")
    }
}
