//! The clients that log in: first as fast as the servers allow, and then all at once.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use futures_util::future::try_join_all;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::fuzz::Random;
use crate::load::app::{App, CIRCLE};
use crate::load::client::{Clients, is_temporary};
use crate::load::server::Distant;

/// The search for the best rate ends when twice the concurrency gains less than this factor.
const GAIN_MIN: f64 = 1.1;
/// The time within which the crowd arrives.
const ARRIVAL: Duration = Duration::from_secs(5);
const FIRST_PAUSE: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(15);

/// How the attempts to log in have ended.
#[derive(Debug, Clone, Default)]
pub struct Attempts {
    pub whole: u32,
    /// With a temporary error, before there was a session.
    pub refused: u32,
    /// At the client's deadline.
    pub late: u32,
    pub failed: u32,
    pub first_error: Option<String>,
}

/// One device of an account.
struct Device {
    clients: Clients,
    account: u32,
    number: u32,
    deadline: Duration,
    attempts: Arc<Mutex<Attempts>>,
}

impl Device {
    /// Returns `None` if the server refuses early.
    async fn log_in(&self) -> Result<Option<App>> {
        let mut app = match App::connect(&self.clients, self.account, self.number).await {
            Ok(app) => app,
            Err(error) if is_temporary(&error) => return Ok(None),
            Err(error) => return Err(error),
        };

        app.catch_up().await?;
        Ok(Some(app))
    }

    /// Logs in and out, counts the outcome, and returns whether the login was whole.
    async fn attempt(&self) -> bool {
        match timeout(self.deadline, self.log_in()).await {
            Ok(Ok(Some(app))) => {
                self.attempts.lock().whole += 1;
                let _closed = timeout(self.deadline, app.close()).await;
                return true;
            }
            Ok(Ok(None)) => self.attempts.lock().refused += 1,
            Ok(Err(error)) => self.note_failure(&error),
            Err(_) => self.attempts.lock().late += 1,
        }

        false
    }

    fn note_failure(&self, error: &anyhow::Error) {
        let mut attempts = self.attempts.lock();
        attempts.failed += 1;
        attempts
            .first_error
            .get_or_insert_with(|| format!("{error:#}"));
    }

    async fn return_after(self, wait: Duration) {
        sleep(wait).await;

        let mut random = Random::new(self.number.into());
        let mut pause = FIRST_PAUSE;
        while !self.attempt().await {
            let percent = 50 + random.below(100) as u32;
            sleep(pause * percent / 100).await;
            pause = PAUSE_MAX.min(pause * 2);
        }
    }
}

/// The clients stop when this value is dropped.
pub struct Logins<'a> {
    target: &'a Distant,
    accounts: u32,
    deadline: Duration,
    devices: AtomicU32,
    attempts: Arc<Mutex<Attempts>>,
    crowd: JoinSet<()>,
}

impl<'a> Logins<'a> {
    pub fn new(target: &'a Distant, accounts: u32, deadline: Duration) -> Self {
        Self {
            target,
            accounts,
            deadline,
            devices: AtomicU32::new(1),
            attempts: Arc::default(),
            crowd: JoinSet::new(),
        }
    }

    pub fn attempts(&self) -> Attempts {
        self.attempts.lock().clone()
    }

    /// Consecutive devices belong to different circles, so that concurrent logins share as little as those of a crowd.
    fn next_device(&self) -> Device {
        let number = self.devices.fetch_add(1, Ordering::Relaxed);
        let circles = self.accounts / CIRCLE;

        Device {
            clients: self.target.clients(number).clone(),
            account: (number % circles) * CIRCLE + (number / circles) % CIRCLE,
            number,
            deadline: self.deadline,
            attempts: self.attempts.clone(),
        }
    }

    /// Logs in a few clients per server at once, so that the pools open their connections.
    pub async fn warm_up(&self) -> Result<()> {
        let at_once = 4 * self.target.servers.len();
        self.rate(at_once, Duration::from_secs(1)).await.map(drop)
    }

    /// Doubles the concurrent logins, for `step` each, until their rate stops rising.
    pub async fn best_rate(&self, step: Duration) -> Result<f64> {
        let mut at_once = 2 * self.target.servers.len();
        let mut best = 0.0_f64;

        loop {
            let rate = self.rate(at_once, step).await?;
            eprintln!("{at_once} logins at once: {rate:.2} per second");

            let has_risen = rate > best * GAIN_MIN;
            best = best.max(rate);
            if !has_risen {
                ensure!(best > 0.0, "no login was whole: {:?}", self.attempts());
                return Ok(best);
            }
            at_once *= 2;
        }
    }

    async fn rate(&self, at_once: usize, time: Duration) -> Result<f64> {
        let rates = try_join_all((0..at_once).map(|_| self.rate_in_sequence(time))).await?;
        Ok(rates.iter().sum())
    }

    /// The last login runs to its end, because one can take as long as `time`.
    async fn rate_in_sequence(&self, time: Duration) -> Result<f64> {
        let began = Instant::now();
        let mut whole = 0_u32;

        while began.elapsed() < time {
            let device = self.next_device();
            if tokio::spawn(async move { device.attempt().await }).await? {
                whole += 1;
            } else {
                sleep(FIRST_PAUSE).await;
            }
        }

        Ok(f64::from(whole) / began.elapsed().as_secs_f64())
    }

    /// Resets the counts, and lets so many clients return. Each tries until it has logged in.
    pub fn start_crowd(&mut self, clients: u32) {
        self.attempts = Arc::default();

        for index in 0..clients {
            let device = self.next_device();
            self.crowd
                .spawn(device.return_after(ARRIVAL * index / clients));
        }
    }
}
