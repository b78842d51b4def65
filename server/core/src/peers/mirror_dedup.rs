//! Deduplicates stanzas in mirror updates. A mirror is a session's copy on another cluster member. If many sessions get the same
//! stanza, for example from a room, it is sent to that member only once.
//!
//! Both ends remember the last stanzas by serial number, and an update refers to a repeated stanza by that number.

use super::messages::{MirrorShared, MirrorUpdate, SentStanza};

/// The number of stanzas that each end remembers.
const CAPACITY: usize = 64;
/// Larger stanzas are always sent whole.
const STANZA_BYTES: usize = 32 * 1024;

/// The stanzas that were last sent from one member to another, each with its serial number.
#[derive(Default)]
pub struct Repeats {
    stanzas: Vec<(u64, Box<str>)>,
    last: u64,
}

impl Repeats {
    /// Leaves out the stanzas that the receiver has. The results must be sent in the order of the calls.
    pub fn pack(&mut self, mut news: MirrorUpdate) -> MirrorShared {
        let mut serials = Vec::with_capacity(news.sent.len());
        for SentStanza { xml, debt, .. } in &mut news.sent {
            // A message that is stored for delivery (`debt`) goes to one account only, so it is not worth remembering.
            let may_repeat = debt.is_none() && (1..=STANZA_BYTES).contains(&xml.len());
            serials.push(may_repeat.then(|| self.serial(xml)));
        }
        MirrorShared { news, serials }
    }

    fn serial(&mut self, stanza: &mut String) -> u64 {
        let mut newest_first = (1..=self.last).rev().take(CAPACITY);
        if let Some(serial) = newest_first.find(|serial| self.get(*serial) == Some(stanza.as_str()))
        {
            stanza.clear();
            return serial;
        }
        self.last += 1;
        self.set(self.last, stanza);
        self.last
    }

    /// Restores the stanzas that were left out. `None` if one is unknown.
    pub fn unpack(&mut self, shared: MirrorShared) -> Option<MirrorUpdate> {
        let MirrorShared { mut news, serials } = shared;
        for (SentStanza { xml, .. }, serial) in news.sent.iter_mut().zip(serials) {
            match serial {
                Some(serial) if xml.is_empty() => *xml = self.get(serial)?.to_owned(),
                Some(serial) => self.set(serial, xml),
                None => {}
            }
        }
        Some(news)
    }

    fn get(&self, serial: u64) -> Option<&str> {
        let (held, stanza) = self.stanzas.get(serial as usize % CAPACITY)?;
        (*held == serial).then_some(&**stanza)
    }

    fn set(&mut self, serial: u64, stanza: &str) {
        self.stanzas.resize_with(CAPACITY, Default::default);
        self.stanzas[serial as usize % CAPACITY] = (serial, stanza.into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn news(numbers: impl IntoIterator<Item = usize>) -> MirrorUpdate {
        let stanza = |number| SentStanza {
            xml: format!("<message id='{number}'/>"),
            debt: None,
            is_generated: true,
        };
        MirrorUpdate {
            sent: numbers.into_iter().map(stanza).collect(),
            ..MirrorUpdate::default()
        }
    }

    #[test]
    fn a_stanza_is_sent_again_only_after_it_was_forgotten() {
        let (mut sender, mut receiver) = (Repeats::default(), Repeats::default());
        let mut sent_whole = |news: MirrorUpdate| {
            let packed = sender.pack(news.clone());
            let whole = packed.news.sent.iter().filter(|one| !one.xml.is_empty());
            let whole = whole.count();
            assert_eq!(receiver.unpack(packed).unwrap().sent, news.sent);
            whole
        };
        assert_eq!(sent_whole(news([0, 1, 0])), 2);
        assert_eq!(sent_whole(news([1, 0])), 0);
        assert_eq!(sent_whole(news(0..=CAPACITY)), CAPACITY - 1);
        assert_eq!(sent_whole(news([1, 0, 1])), 2);
        assert!(Repeats::default().unpack(sender.pack(news([1]))).is_none());
    }
}
