//! Finds out why the database does not work: it is down, a lock or a missing standby blocks it, or it is only overloaded.

use std::pin::pin;
use std::time::Duration;

use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use eider_base::metrics::{MemberLevel, Metrics};
use eider_core::messages::writer::{Heartbeat, WriterProblem};
use eider_net::access::overload::{QUEUE_DELAY_MAX, queue_delay};
use eider_storage::{Error, Obstacle, Storage};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

/// After this time without an answer to a ping, the database is asked for the reason.
const SLOW_PING: Duration = Duration::from_millis(1_500);

/// The key and size of the test write. It is larger than a typical message.
const TRIAL_KEY: &str = "written";
const TRIAL_BYTES: usize = 32 * 1024;

/// Why the database does not work as it should. Each cause has the name of its alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "kebab-case")]
#[schema(as = DatabaseProblem)]
pub enum Cause {
    DatabaseDown,
    DatabaseLocked,
    StandbyMissing,
    DatabaseOverloaded,
}

impl Cause {
    /// An overloaded server stays ready, because the other members wait for the same database.
    pub fn is_outage(self) -> bool {
        self != Self::DatabaseOverloaded
    }

    /// The result of the latest check.
    pub fn current(metrics: &Metrics) -> Option<Cause> {
        let value = |gauge: &MemberLevel| gauge.get(&[]).map(|level| level.get());
        let named = Self::gauges(metrics)
            .into_iter()
            .find(|(_, gauge)| value(gauge) == Some(1));
        let is_down = value(&metrics.database_up) == Some(0);
        named
            .map(|(cause, _)| cause)
            .or(is_down.then_some(Self::DatabaseDown))
    }

    pub(super) fn publish(current: Option<Cause>, metrics: &Metrics) {
        for (cause, gauge) in Self::gauges(metrics) {
            gauge
                .get_or_create(&[])
                .set((current == Some(cause)).into());
        }
        let is_up = !current.is_some_and(Self::is_outage);
        metrics.database_up.get_or_create(&[]).set(is_up.into());
    }

    fn gauges(metrics: &Metrics) -> [(Cause, &MemberLevel); 3] {
        [
            (Self::DatabaseLocked, &metrics.database_locked),
            (Self::StandbyMissing, &metrics.database_standby_missing),
            (Self::DatabaseOverloaded, &metrics.database_overloaded),
        ]
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Problem {
    pub cause: Cause,
    pub reason: String,
}

impl Problem {
    fn down(reason: String) -> Self {
        Self {
            cause: Cause::DatabaseDown,
            reason,
        }
    }

    pub fn overloaded() -> Self {
        Self {
            cause: Cause::DatabaseOverloaded,
            reason: "statements wait long for a database connection".to_owned(),
        }
    }
}

impl From<Obstacle> for Problem {
    fn from(obstacle: Obstacle) -> Self {
        match obstacle {
            Obstacle::MissingStandby => Self {
                cause: Cause::StandbyMissing,
                reason: "the database waits for a synchronous standby".to_owned(),
            },
            Obstacle::Lock(holder) => Self {
                cause: Cause::DatabaseLocked,
                reason: format!("the database waits for a lock held by {holder}"),
            },
        }
    }
}

/// Returns `None` if the database can be read without much delay, and messages can be stored.
pub(super) async fn storage_problem(storage: &dyn Storage, writer: &Heartbeat) -> Option<Problem> {
    let reading = read_problem(storage).await;
    if reading
        .as_ref()
        .is_some_and(|problem| problem.cause.is_outage())
    {
        return reading;
    }
    write_problem(storage, writer).await.or(reading)
}

async fn read_problem(storage: &dyn Storage) -> Option<Problem> {
    // The question runs beside the ping, so that a server that has vanished costs only one timeout.
    let mut asking = pin!(async {
        sleep(SLOW_PING).await;
        storage.obstacle().await
    });
    let began = Instant::now();
    let mut ping = storage.ping();
    let (pinged, mut answer) = tokio::select! {
        pinged = &mut ping => (pinged, None),
        answer = &mut asking => (ping.await, answer.ok()),
    };

    // A ping passes a lock on which other statements time out. With a short deadline, it can also fail before the question.
    let login = storage
        .pools()
        .into_iter()
        .find(|pool| pool.name == "login")?;
    let is_full = login.in_use >= login.connections_max;
    let is_suspicious = if pinged.is_ok() {
        login.problem.is_some()
    } else {
        is_full
    };
    if is_suspicious && began.elapsed() < SLOW_PING {
        answer = storage.obstacle().await.ok();
    }

    match (pinged, answer) {
        (Ok(_), Some(Some(lock @ Obstacle::Lock(_)))) if is_suspicious => Some(lock.into()),
        (Ok(_), _) => (queue_delay(&storage.pools()) >= QUEUE_DELAY_MAX).then(Problem::overloaded),
        (Err(error @ (Error::InUse(_) | Error::Fenced)), _) => {
            Some(Problem::down(error.to_string()))
        }
        (Err(_), Some(Some(obstacle))) => Some(obstacle.into()),
        (Err(_), Some(None)) if is_full => Some(Problem::overloaded()),
        (Err(error), _) => Some(Problem::down(format!(
            "the database does not answer: {error}"
        ))),
    }
}

async fn write_problem(storage: &dyn Storage, writer: &Heartbeat) -> Option<Problem> {
    let writer_pool = storage
        .pools()
        .into_iter()
        .find(|pool| pool.name == "writer");
    let disconnected = writer_pool.and_then(|pool| pool.problem);
    let stalled = writer.problem(Instant::now());
    if (disconnected.is_some() || stalled.is_some())
        && let Ok(Some(obstacle)) = storage.obstacle().await
    {
        return Some(obstacle.into());
    }
    if let Some(reason) = disconnected {
        return Some(Problem::down(format!(
            "messages cannot be stored, because the archive writer has no connection: {reason}"
        )));
    }

    let problem = stalled?;
    if !matches!(problem, WriterProblem::Failed(_)) {
        return Some(Problem::down(problem.to_string()));
    }
    // After a failed commit, test with a write of our own. Load balancers send no clients to a server that is not ready, so no
    // other commit would show that the database has recovered.
    if let Err(error) = try_writing(storage).await {
        return Some(Problem::down(format!(
            "{problem}; a test write failed too: {error}"
        )));
    }
    writer.recovered(Instant::now());
    None
}

/// Writes random data durably. A write that changes nothing would succeed even on a full disk.
async fn try_writing(storage: &dyn Storage) -> Result<(), Error> {
    let mut trial = vec![0; TRIAL_BYTES];
    SystemRandom::new()
        .fill(&mut trial)
        .expect("the system has randomness");
    storage.meta_set(TRIAL_KEY, &trial).await
}
