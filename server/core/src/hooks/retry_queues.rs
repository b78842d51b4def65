//! Decides which of a hook's waiting events are sent next. It knows their numbers and sizes, and does no I/O.
//!
//! Each subject (the account or room that an event concerns) has its own queue and backoff, so a slow or refused event delays
//! no other subject. At any time, a subject is either ready, waiting for a retry, or has one [`Batch`] in progress.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::time::{Duration, Instant};

use eider_storage::HookEventHead;

use super::target::Backoff;

/// The most events that are tracked. Later ones stay unread until there is room.
const EVENTS_MAX: usize = 128 * 1024;
/// The limits of a batch, after which other subjects get their turn. A single event may be larger.
const BATCH_EVENTS: usize = 64;
const BATCH_BYTES: u64 = 128 * 1024;
/// The limits of all batches in progress, whose events are in memory.
const BATCHES_MAX: usize = 256;
const BYTES_MAX: u64 = 4 * 1024 * 1024;
/// While the hook accepts nothing, one subject is retried in this time, however many are waiting.
const PROBE_INTERVAL: Duration = Duration::from_millis(250);

/// The oldest events of one subject.
pub(super) struct Batch {
    pub subject: String,
    pub numbers: Vec<i64>,
    bytes: u64,
}

/// The result of sending a batch.
pub(super) struct Sent {
    pub batch: Batch,
    pub accepted: Vec<i64>,
    /// The event at which sending stopped. Those before it were accepted, or no longer exist.
    pub failed: Option<i64>,
}

#[derive(Default)]
struct Subject {
    /// Numbers and sizes, in order, including those of a batch in progress.
    events: VecDeque<(i64, u64)>,
    backoff: Backoff,
}

#[derive(Default)]
pub(super) struct Schedule {
    subjects: HashMap<String, Subject>,
    ready: VecDeque<String>,
    retries: BTreeSet<(Instant, String)>,
    /// The retries that need not wait for [`PROBE_INTERVAL`]. Each success allows two, so a recovery speeds up exponentially.
    free_retries: usize,
    next_probe: Option<Instant>,
    events: usize,
    batches: usize,
    batch_bytes: u64,
}

impl Schedule {
    pub(super) fn is_empty(&self) -> bool {
        self.events == 0
    }

    pub(super) fn is_full(&self) -> bool {
        self.events >= EVENTS_MAX
    }

    /// Adds an event, unless it is already known.
    pub(super) fn add(&mut self, head: HookEventHead) {
        if !self.subjects.contains_key(&head.subject) {
            self.ready.push_back(head.subject.clone());
        }
        let events = &mut self.subjects.entry(head.subject).or_default().events;
        if let Err(at) = events.binary_search_by_key(&head.number, |event| event.0) {
            events.insert(at, (head.number, head.bytes));
            self.events += 1;
        }
    }

    fn release_retries(&mut self, now: Instant) {
        while self.retries.first().is_some_and(|(due, _)| *due <= now) {
            if self.free_retries > 0 {
                self.free_retries -= 1;
            } else if self.next_probe.is_none_or(|at| at <= now) {
                self.next_probe = Some(now + PROBE_INTERVAL);
            } else {
                return;
            }
            self.ready
                .extend(self.retries.pop_first().map(|(_, name)| name));
        }
    }

    /// The batches to send now. Each must be passed to [`Schedule::finish`].
    pub(super) fn start(&mut self, now: Instant) -> Vec<Batch> {
        self.release_retries(now);
        let mut batches = Vec::new();
        while self.batches < BATCHES_MAX
            && self.batch_bytes < BYTES_MAX
            && let Some(subject) = self.ready.pop_front()
        {
            let (mut numbers, mut bytes) = (Vec::new(), 0_u64);
            for &(number, size) in self.subjects[&subject].events.iter().take(BATCH_EVENTS) {
                if !numbers.is_empty() && bytes + size > BATCH_BYTES {
                    break;
                }
                numbers.push(number);
                bytes += size;
            }
            self.batches += 1;
            self.batch_bytes += bytes;
            batches.push(Batch {
                subject,
                numbers,
                bytes,
            });
        }
        batches
    }

    pub(super) fn finish(&mut self, sent: Sent, now: Instant) {
        let Sent {
            batch,
            accepted,
            failed,
        } = sent;
        self.batches -= 1;
        self.batch_bytes -= batch.bytes;
        let Some(subject) = self.subjects.get_mut(&batch.subject) else {
            return;
        };
        for number in batch
            .numbers
            .iter()
            .take_while(|number| Some(**number) != failed)
        {
            if let Ok(at) = subject.events.binary_search_by_key(number, |event| event.0) {
                subject.events.remove(at);
                self.events -= 1;
            }
        }
        if !accepted.is_empty() {
            subject.backoff.reset();
        }
        if failed.is_some() {
            self.retries
                .insert((now + subject.backoff.next_pause(), batch.subject));
        } else if subject.events.is_empty() {
            self.subjects.remove(&batch.subject);
        } else {
            self.ready.push_back(batch.subject);
        }
        if failed.is_none() || !accepted.is_empty() {
            self.free_retries = (self.free_retries + 2).min(BATCHES_MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends the due batches to a hook that accepts or refuses all of them, and returns their number.
    fn round(schedule: &mut Schedule, now: Instant, accepts: bool) -> usize {
        let batches = schedule.start(now);
        let count = batches.len();
        for batch in batches {
            let accepted = Vec::from_iter(accepts.then_some(batch.numbers[0]));
            let failed = (!accepts).then_some(batch.numbers[0]);
            schedule.finish(
                Sent {
                    batch,
                    accepted,
                    failed,
                },
                now,
            );
        }
        count
    }

    #[test]
    fn a_hook_that_is_down_is_probed_slowly_and_recovers_quickly() {
        let (mut schedule, start) = (Schedule::default(), Instant::now());
        for number in 0..15_i64 {
            schedule.add(HookEventHead {
                number,
                subject: number.to_string(),
                bytes: 1,
            });
        }
        let at = |seconds: u64| start + Duration::from_secs(seconds);
        assert_eq!(
            [0, 0, 1, 1].map(|time| round(&mut schedule, at(time), false)),
            [15, 0, 1, 0]
        );
        assert_eq!(
            [9; 4].map(|time| round(&mut schedule, at(time), true)),
            [1, 2, 4, 8]
        );
        assert!(schedule.is_empty() && schedule.subjects.is_empty());
    }
}
