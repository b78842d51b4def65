//! Records which subscribers have been notified of a stored event, so that the node's next home repeats nothing.

use std::collections::BTreeSet;

/// The subscribers who have been notified.
///
/// It is stored as one JID per line. A line break sorts before every character of a JID, so version 0.1, which takes the whole
/// text for one JID, continues after the first line.
pub(crate) struct Progress<'a> {
    /// This JID and all that sort before it.
    pub up_to: &'a str,
    /// Later ones, if a page was interrupted while an earlier subscriber waited for a retry.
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

    /// The stored form after the next page, whose subscribers have been notified except for those that are `left`.
    pub fn after(mut self, page: impl Iterator<Item = &'a str>, left: &BTreeSet<&str>) -> String {
        for jid in page {
            if left.first().is_none_or(|first| jid < *first) {
                self.up_to = jid;
            } else if !left.contains(jid) {
                self.beyond.insert(jid);
            }
        }
        let mut lines = vec![self.up_to];
        lines.extend(self.beyond.iter().copied().filter(|jid| *jid > self.up_to));
        lines.join("\n")
    }
}
