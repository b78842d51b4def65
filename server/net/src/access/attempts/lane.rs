//! The failed logins of one account or address within the window, and the pacing of additional attempts.
//!
//! With only a limit, a forgotten device with an old password would use it up and lock the account's owner out. Failed attempts
//! are therefore also paced. Such a device retries repeatedly, one connection at a time. After the first few failures, each
//! client that failed is expected back for a while, and that many clients wait before their password is checked. If one more
//! arrives, one of them is new, so they all proceed at once. An attacker with many connections can get around the pacing, but
//! never the limit.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::{Duration, Instant};

/// A password that was wrong, to be recognised when it comes again; or one try whose password is not known.
pub type Mark = u64;

/// So many wrong tries within a window; 0 means no limit, and no pace.
#[derive(Clone, Copy, Debug)]
pub struct Rate {
    /// Wrong tries.
    pub limit: u32,
    /// The window.
    pub window: Duration,
}

impl Rate {
    /// Tries without any pace, of whatever limit: people mistype.
    const FREE_TRIES: u32 = 3;

    /// For how long somebody is expected back who was wrong after `before` others: three quarters of a place's time
    /// for each beyond the first three tenths. One device alone never uses up the limit then, and three rarely do.
    fn expected_for(self, before: u32) -> Duration {
        let free = (self.limit / 10 * 3).max(Self::FREE_TRIES);
        let paced = before.min(self.limit).saturating_sub(free);
        self.window * 3 / 4 * paced / self.limit.max(1)
    }
}

/// A wrong try.
#[derive(Clone, Copy, Debug)]
pub struct Wrong {
    /// When it was made, or last came again.
    pub at: Instant,
    /// What it is recognised by.
    pub mark: Mark,
    /// How often the same password came again.
    pub again: u32,
    /// Where it first came from.
    pub address: IpAddr,
}

/// The recent failures of one account or address, and its attempts in progress.
#[derive(Debug, Default)]
pub struct Lane {
    /// One for each password that was wrong, in the order of their times; never more than the limit.
    wrong: VecDeque<Wrong>,
    /// Until when those are expected back who were wrong and have gone.
    expected: Vec<Instant>,
    /// Tries under way.
    pub under_way: u32,
    /// Those among them that wait before their password is looked at.
    waiting: usize,
    arrivals: u64,
    /// Whoever arrived up to this one need not wait.
    let_in: u64,
}

/// A place among those who wait.
#[derive(Debug)]
pub struct Ticket(u64);

impl Lane {
    /// How long until there is room for one more wrong try; `None` where there is.
    pub fn wait(&mut self, rate: Rate, now: Instant) -> Option<Duration> {
        let is_over = |at: Instant| now.saturating_duration_since(at) >= rate.window;
        while self.wrong.front().is_some_and(|first| is_over(first.at)) {
            self.wrong.pop_front();
        }
        let above = self.wrong.len().checked_sub(rate.limit as usize)?;
        let next = self.wrong.get(above).filter(|_| rate.limit != 0)?;
        Some(
            rate.window
                .saturating_sub(now.saturating_duration_since(next.at)),
        )
    }

    /// Whether nobody was wrong lately.
    pub fn is_clean(&self) -> bool {
        self.wrong.is_empty()
    }

    /// Whether nothing is left to remember.
    pub fn is_idle(&self) -> bool {
        self.is_clean() && self.expected.is_empty() && self.under_way == 0
    }

    /// The time of the last wrong try.
    pub fn last(&self) -> Option<Instant> {
        self.wrong.back().map(|wrong| wrong.at)
    }

    /// Somebody comes with a password: a ticket where it has to wait. Where as many wait already as are expected
    /// back, somebody is new among them, and nobody knows who: all may go.
    pub fn arrive(&mut self, now: Instant) -> Option<Ticket> {
        self.expected.retain(|until| *until > now);
        self.arrivals += 1;
        if self.waiting >= self.expected.len() {
            self.let_in = self.arrivals;
            return None;
        }
        self.waiting += 1;
        Some(Ticket(self.arrivals))
    }

    /// Whether one that waits may go.
    pub fn may_go(&mut self, ticket: &Ticket, now: Instant) -> bool {
        self.expected.retain(|until| *until > now);
        ticket.0 <= self.let_in || self.expected.is_empty()
    }

    /// One that waited has gone, to try or away.
    pub fn leave(&mut self, _: Ticket) {
        self.waiting = self.waiting.saturating_sub(1);
    }

    /// A wrong try; for how long whoever made it is expected back.
    pub fn count(&mut self, wrong: Wrong, rate: Rate) -> Duration {
        let before = u32::try_from(self.wrong.len()).unwrap_or(u32::MAX);
        if rate.limit == 0 {
            return Duration::ZERO;
        }
        self.wrong.push_back(wrong);
        rate.expected_for(before)
    }

    /// A wrong try at another member, however often it is told.
    pub fn learn(&mut self, wrong: Wrong, rate: Rate, now: Instant) {
        let same = |known: &Wrong| known.mark == wrong.mark;
        if let Some(place) = self.wrong.iter().position(same) {
            if self.wrong[place].again >= wrong.again {
                return;
            }
            self.wrong.remove(place);
        }
        if now.saturating_duration_since(wrong.at) < rate.window {
            let place = self.wrong.partition_point(|known| known.at <= wrong.at);
            self.wrong.insert(place, wrong);
        }
        // Several members may have counted up to the limit before they heard of each other.
        let above = self.wrong.len().saturating_sub(rate.limit as usize);
        self.wrong.drain(..above);
    }

    /// All wrong tries that are remembered.
    pub fn wrong(&self) -> impl Iterator<Item = &Wrong> {
        self.wrong.iter()
    }

    /// Takes back a wrong try.
    pub fn give_back(&mut self, mark: Mark) {
        if let Some(place) = self.wrong.iter().rposition(|wrong| wrong.mark == mark) {
            self.wrong.remove(place);
        }
    }

    /// Whether a password was wrong within the window: how often it has come again, with this time. It is
    /// remembered from now on.
    pub fn again(&mut self, password: Mark, now: Instant) -> Option<u32> {
        let same = |wrong: &Wrong| wrong.mark == password;
        let mut wrong = self.wrong.remove(self.wrong.iter().position(same)?)?;
        (wrong.at, wrong.again) = (now, wrong.again.saturating_add(1));
        self.wrong.push_back(wrong);
        Some(wrong.again)
    }

    /// Somebody who was wrong has gone and is expected back until then.
    pub fn expect(&mut self, until: Instant) {
        self.expected.push(until);
    }

    /// The right password came then: what was wrong before is forgotten.
    pub fn forgive(&mut self, then: Instant) {
        self.wrong.retain(|wrong| wrong.at > then);
        self.expected.clear();
        self.let_in = self.arrivals;
    }
}
