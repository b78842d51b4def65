//! The way in which a client's request waits for a place in a queue.
//!
//! A waiter gets the place that it waited for, or [`Overloaded`] after the wait's own limit. The timeout of the work starts only
//! with the place. Otherwise a long queue would use up every timeout, and a busy service would be taken for one that is down.
//!
//! All waits are listed here while they last, for `eider_waiting_oldest_seconds` and `eider check`.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use futures_util::future::poll_immediate;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

/// The usual limit of a wait. Clients commonly give up on a request after 30 seconds, and the work needs time too.
pub const WAIT_MAX: Duration = Duration::from_secs(15);

static WAITS: Mutex<Waits> = Mutex::new(Waits {
    next: 0,
    by_age: BTreeMap::new(),
});
static OVERLOADS: Mutex<BTreeMap<Queue, Overloads>> = Mutex::new(BTreeMap::new());

/// A kind of queue, which is the metrics' label `queue`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Queue {
    /// The stanzas that a session has read from its client.
    Session,
    Room,
    /// Calls to a filter, or to a hook that answers.
    Hook,
    /// Queries to an account source.
    Source,
    /// The queries of one account to archives.
    Archive,
}

impl Queue {
    pub const ALL: [Queue; 5] = [
        Queue::Session,
        Queue::Room,
        Queue::Hook,
        Queue::Source,
        Queue::Archive,
    ];

    pub fn as_str(self) -> &'static str {
        match self {
            Queue::Session => "session",
            Queue::Room => "room",
            Queue::Hook => "hook",
            Queue::Source => "source",
            Queue::Archive => "archive",
        }
    }

    /// The words before the name of the queue's owner, in messages.
    pub fn owner(self) -> &'static str {
        match self {
            Queue::Session => "the account",
            Queue::Room => "the room",
            Queue::Hook => "the hook",
            Queue::Source => "the account source of",
            Queue::Archive => "the archive of",
        }
    }
}

/// No place became free within the limit. The work has not begun, and this says nothing about the service behind the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Overloaded;

impl Display for Overloaded {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("too many requests are waiting; try again later")
    }
}

impl std::error::Error for Overloaded {}

impl From<Overloaded> for StanzaError {
    fn from(overloaded: Overloaded) -> StanzaError {
        StanzaError::new(StanzaCondition::ResourceConstraint)
            .kind(ErrorType::Wait)
            .text(overloaded.to_string())
    }
}

/// Waits for `place`, such as a semaphore's permit or a channel's capacity. `name` is that of the room, hook or host that is
/// waited for.
///
/// # Errors
/// If `limit` passes first.
pub async fn wait_for<T>(
    queue: Queue,
    name: &str,
    limit: Duration,
    place: impl Future<Output = T>,
) -> Result<T, Overloaded> {
    let mut place = pin!(place);
    if let Some(place) = poll_immediate(&mut place).await {
        return Ok(place);
    }

    let _listed = Listed::new(queue, name);
    timeout(limit, place)
        .await
        .map_err(|_| overloaded(queue, name))
}

/// Counts a request that is refused because its queue is full.
pub fn overloaded(queue: Queue, name: &str) -> Overloaded {
    let mut all = OVERLOADS.lock();
    let earlier = all.get(&queue).map_or(0, |earlier| earlier.total);
    let overloads = Overloads {
        total: earlier + 1,
        last_name: name.into(),
        last_at: Instant::now(),
    };
    all.insert(queue, overloads);
    Overloaded
}

/// A fixed number of places, which waiters get in the order of their arrival.
#[derive(Debug)]
pub struct Line {
    queue: Queue,
    name: Box<str>,
    places: Arc<Semaphore>,
    wait_max: Duration,
}

/// A place in a [`Line`]. Dropping it passes the place to the next waiter.
pub type Place = OwnedSemaphorePermit;

impl Line {
    pub fn new(queue: Queue, name: &str, places: usize, wait_max: Duration) -> Line {
        Line {
            queue,
            name: name.into(),
            places: Arc::new(Semaphore::new(places)),
            wait_max,
        }
    }

    /// Waits for a place. Start the work's timeout afterwards.
    ///
    /// # Errors
    /// If the wait takes longer than the line's limit.
    pub async fn enter(&self) -> Result<Place, Overloaded> {
        let place = self.places.clone().acquire_owned();
        let place = wait_for(self.queue, &self.name, self.wait_max, place).await?;
        Ok(place.expect("a line is never closed"))
    }
}

struct Waits {
    next: u64,
    by_age: BTreeMap<(Queue, u64), (Instant, Box<str>)>,
}

/// Keeps a wait in [`WAITS`] until it is dropped.
struct Listed((Queue, u64));

impl Listed {
    fn new(queue: Queue, name: &str) -> Listed {
        let mut waits = WAITS.lock();
        let key = (queue, waits.next);
        waits.next += 1;
        waits.by_age.insert(key, (Instant::now(), name.into()));
        Listed(key)
    }
}

impl Drop for Listed {
    fn drop(&mut self) {
        WAITS.lock().by_age.remove(&self.0);
    }
}

/// The name and the age of the longest current wait in a kind of queue. The sessions keep those of [`Queue::Session`] themselves.
pub fn oldest(queue: Queue) -> Option<(Box<str>, Duration)> {
    let waits = WAITS.lock();
    let (_, (since, name)) = waits.by_age.range((queue, 0)..=(queue, u64::MAX)).next()?;
    Some((name.clone(), since.elapsed()))
}

/// The requests that one kind of queue has refused since the start.
#[derive(Debug, Clone)]
pub struct Overloads {
    pub total: u64,
    /// The room, hook or host that refused the last one.
    pub last_name: Box<str>,
    pub last_at: Instant,
}

pub fn overloads(queue: Queue) -> Option<Overloads> {
    OVERLOADS.lock().get(&queue).cloned()
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::time::sleep;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn waiters_are_served_in_order_until_their_limit() {
        let line = Line::new(Queue::Source, "example.org", 2, 5 * SECOND);
        let request = async || {
            let _place = line.enter().await?;
            sleep(2 * SECOND).await;
            Ok(())
        };
        let look = async {
            sleep(3 * SECOND).await;
            oldest(Queue::Source)
        };

        let (results, seen) = tokio::join!(join_all((0..8).map(|_| request())), look);

        assert_eq!(results[..6], [Ok(()); 6]);
        assert_eq!(results[6..], [Err(Overloaded); 2]);
        assert_eq!(seen, Some(("example.org".into(), 3 * SECOND)));
        assert_eq!(oldest(Queue::Source), None);
        assert_eq!(overloads(Queue::Source).map(|all| all.total), Some(2));
    }
}
