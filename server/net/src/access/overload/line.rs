//! The order of waiting logins.
//!
//! A short line is served in order of arrival. In a long one, the newest login goes first. Otherwise every client would have used
//! up most of its own timeout before it begins, and would give up halfway.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::sleep;

pub(super) const SHORT_LINE_MAX: usize = 32;
const POLL_INTERVAL: Duration = Duration::from_millis(5);

pub(super) struct Line {
    capacity: usize,
    /// By ticket, in order of arrival.
    waiting: Mutex<BTreeMap<u64, Arc<Notify>>>,
}

impl Line {
    pub fn new(capacity: usize) -> Self {
        Self {
            capacity,
            waiting: Mutex::default(),
        }
    }

    pub fn len(&self) -> usize {
        self.waiting.lock().len()
    }

    pub fn is_empty(&self) -> bool {
        self.waiting.lock().is_empty()
    }

    /// Polls `try_admit` whenever this login is the next. Returns false if the line is full.
    pub async fn pass(&self, try_admit: impl Fn() -> bool) -> bool {
        let wake = Arc::new(Notify::new());
        let Some(place) = self.enter(wake.clone()) else {
            return false;
        };

        loop {
            if !place.is_next() {
                wake.notified().await;
            } else if try_admit() {
                return true;
            } else {
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    fn enter(&self, wake: Arc<Notify>) -> Option<Place<'_>> {
        let mut waiting = self.waiting.lock();
        if waiting.len() >= self.capacity {
            return None;
        }

        let ticket = waiting.last_key_value().map_or(0, |(last, _)| last + 1);
        waiting.insert(ticket, wake);
        Some(Place { line: self, ticket })
    }
}

fn next<T>(waiting: &BTreeMap<u64, T>) -> Option<(&u64, &T)> {
    if waiting.len() <= SHORT_LINE_MAX {
        waiting.first_key_value()
    } else {
        waiting.last_key_value()
    }
}

struct Place<'a> {
    line: &'a Line,
    ticket: u64,
}

impl Place<'_> {
    fn is_next(&self) -> bool {
        next(&self.line.waiting.lock()).is_some_and(|(ticket, _)| *ticket == self.ticket)
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut waiting = self.line.waiting.lock();
        waiting.remove(&self.ticket);
        if let Some((_, wake)) = next(&waiting) {
            wake.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};

    use futures_util::FutureExt as _;
    use futures_util::future::join_all;

    use super::*;

    #[tokio::test]
    async fn the_newest_go_first_until_the_line_is_short() {
        let line = Line::new(usize::MAX);
        let is_open = Cell::new(false);
        let order = RefCell::new(Vec::new());
        let log_in = async |number: usize| {
            assert!(line.pass(|| is_open.get()).await);
            order.borrow_mut().push(number);
        };
        let mut logins: Vec<_> = (0..SHORT_LINE_MAX + 2)
            .map(|number| Box::pin(log_in(number)))
            .collect();
        for login in &mut logins {
            assert_eq!(login.now_or_never(), None);
        }

        is_open.set(true);
        join_all(logins).await;
        assert_eq!(
            order.borrow()[..4],
            [SHORT_LINE_MAX + 1, SHORT_LINE_MAX, 0, 1]
        );
        assert!(line.is_empty());
    }
}
