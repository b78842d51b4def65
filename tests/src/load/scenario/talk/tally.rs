//! Counts what has arrived at all phones, and what is still missing.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::stanzas;
use crate::load::client::shown;
use crate::load::scanner::{attribute, contains};

/// The arrivals and errors since the start of a measurement.
#[derive(Clone)]
pub struct Counts {
    /// Earlier messages belong to another measurement.
    since: Instant,
    /// Messages, receipts and read markers that have not arrived yet. Read markers in groups are not counted.
    pub missing: i64,
    pub duplicates: u32,
    /// Connections that the server has closed, and sessions that a sleeping phone could not resume.
    pub disconnects: u32,
    /// Stanzas whose senders were told to try again. The phones do not, so these may be missing.
    pub refused: u32,
    pub last_arrival: Instant,
    /// The first error that a server has returned.
    pub error: Option<String>,
}

impl Counts {
    fn new() -> Self {
        Self {
            since: Instant::now(),
            missing: 0,
            duplicates: 0,
            disconnects: 0,
            refused: 0,
            last_arrival: Instant::now(),
            error: None,
        }
    }
}

/// The counts of all people.
pub struct Tally {
    /// The times in ids count from here.
    pub epoch: Instant,
    counts: Mutex<Counts>,
}

impl Tally {
    pub fn new() -> Self {
        Self {
            epoch: Instant::now(),
            counts: Mutex::new(Counts::new()),
        }
    }

    pub fn reset(&self) {
        *self.counts.lock() = Counts::new();
    }

    pub fn counts(&self) -> Counts {
        self.counts.lock().clone()
    }

    pub fn expect(&self, arrivals: i64) {
        self.counts.lock().missing += arrivals;
    }

    /// Counts a stanza that has arrived again. After a lost connection, that is a fault only if a person would see it: clients
    /// drop a message whose stanza-id they know, and a second receipt changes nothing.
    pub fn count_repetition(&self, is_visible: bool) {
        let mut counts = self.counts.lock();
        counts.duplicates += u32::from(is_visible || counts.disconnects == 0);
    }

    pub fn count_disconnect(&self) {
        self.counts.lock().disconnects += 1;
    }

    /// Records the time of an arrival, and the stanza if it is the first error.
    pub fn note(&self, stanza: &[u8]) {
        let mut counts = self.counts.lock();
        counts.last_arrival = Instant::now();
        if attribute(stanza, "type") == Some("error") {
            counts.refused += u32::from(contains(stanza, "<resource-constraint"));
            counts.error.get_or_insert_with(|| shown(stanza));
        }
    }

    /// When the message with this id was due.
    pub fn due(&self, id: &str) -> Option<Instant> {
        Some(self.epoch + Duration::from_micros(stanzas::due_us(id)?))
    }

    /// Counts the arrival of the message with this id, or of an answer to it. Returns the time since the message was due.
    pub fn count(&self, id: &str) -> Option<Duration> {
        let due = self.due(id)?;
        let mut counts = self.counts.lock();
        if due < counts.since {
            return None;
        }
        counts.missing -= 1;
        Some(due.elapsed())
    }
}
