//! The clocks for the timeouts of a hook's calls in progress.
//!
//! Many targets work on one call at a time, so a call can wait inside the target: in its pipe, its listen queue or a lock. That
//! wait must not count. A call's clock therefore starts again whenever the target answers an earlier call.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

#[derive(Clone, Copy)]
struct Reading {
    since: Instant,
    /// Whether a later filter call has been answered since then.
    is_overtaken: bool,
}

impl Reading {
    fn start() -> Reading {
        Reading {
            since: Instant::now(),
            is_overtaken: false,
        }
    }
}

/// The calls in progress, by numbers that rise in the order of their start.
#[derive(Default)]
pub(super) struct Clocks(Mutex<BTreeMap<u64, Reading>>);

impl Clocks {
    /// Starts the clock of a filter call.
    pub(super) fn start(&self) -> Clock<'_> {
        let mut all = self.0.lock();
        let number = all.last_key_value().map_or(0, |(last, _)| last + 1);
        all.insert(number, Reading::start());
        Clock {
            all: self,
            number,
            can_overtake: true,
        }
    }

    /// Starts the clock of an event. A target can accept events while its filter hangs, so an event overtakes no call.
    pub(super) fn start_for_event(&self) -> Clock<'_> {
        let mut clock = self.start();
        clock.can_overtake = false;
        clock
    }
}

/// The clock of one call.
pub(super) struct Clock<'a> {
    all: &'a Clocks,
    number: u64,
    can_overtake: bool,
}

impl Clock<'_> {
    fn read(&self) -> Reading {
        self.all.0.lock()[&self.number]
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.read().since.elapsed()
    }

    /// Whether the target answers later filter calls, so that it neither hangs nor has this one in a queue.
    pub(super) fn is_overtaken(&self) -> bool {
        self.read().is_overtaken
    }

    /// Waits for the call's answer. `None` if the clock reaches `timeout` first.
    pub(super) async fn time<T>(
        &self,
        timeout: Duration,
        answer: impl Future<Output = T>,
    ) -> Option<T> {
        let expiry = async {
            while self.elapsed() < timeout {
                sleep_until(self.read().since + timeout).await;
            }
        };
        let answer = tokio::select! {
            biased;
            answer = answer => answer,
            () = expiry => return None,
        };

        for (number, reading) in &mut *self.all.0.lock() {
            if *number > self.number {
                *reading = Reading::start();
            } else if self.can_overtake {
                reading.is_overtaken = true;
            }
        }
        Some(answer)
    }
}

impl Drop for Clock<'_> {
    fn drop(&mut self) {
        self.all.0.lock().remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::sleep;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(3);

    #[tokio::test(start_paused = true)]
    async fn only_the_answer_to_an_earlier_call_restarts_a_clock() {
        let (clocks, began) = (Clocks::default(), Instant::now());
        let [first, second, third] = [(); 3].map(|()| clocks.start());
        let expiry = async |clock: &Clock<'_>| {
            assert_eq!(clock.time(TIMEOUT, pending::<()>()).await, None);
            (began.elapsed().as_secs(), clock.is_overtaken())
        };

        let answered = second.time(TIMEOUT, sleep(Duration::from_secs(2)));
        let ends = tokio::join!(expiry(&first), answered, expiry(&third));
        assert_eq!(ends, ((3, true), Some(()), (5, false)));
    }
}
