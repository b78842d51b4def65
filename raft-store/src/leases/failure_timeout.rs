//! The failure timeout lets a run agree to be declared dead sooner than after [`LEASE`].
//!
//! The run obeys its timeout from the start, and announces it in a key that it owns. A leader that has not applied that key, or is
//! too old to know it, waits for the whole lease. Members therefore need not agree on a value.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::{sleep, timeout};

use super::Leases;
use crate::entry::{Action, Expect, Op, Write};
use crate::ids::{Incarnation, MemberId};
use crate::limits::{FAILURE_TIMEOUT_MIN, LEASE};
use crate::state::State;
use crate::transport::registry::RESERVED_PREFIX;

const WRITE_TIMEOUT: Duration = Duration::from_secs(4);
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The timeout that results from `setting`, or `None` if it is not shorter than the lease.
pub(super) fn effective(setting: Duration) -> Option<Duration> {
    (setting < LEASE).then(|| setting.max(FAILURE_TIMEOUT_MIN))
}

fn key(member: MemberId) -> Vec<u8> {
    let name = format!("failure-timeout/{member}");
    [RESERVED_PREFIX, name.as_bytes()].concat()
}

/// The timeout that this run of `member` has announced. A key left by an earlier run is ignored.
pub(super) fn announced(state: &State, member: MemberId, run: Incarnation) -> Option<Duration> {
    let found = state.get(&key(member))?;
    let millis = u64::from_be_bytes(<[u8; 8]>::try_from(&found.value[..]).ok()?);
    effective(Duration::from_millis(millis)).filter(|_| found.owner == Some(run))
}

impl Leases {
    /// Announces the timeout of this run, if it has one. Never returns.
    pub(super) async fn announce(&self) {
        if let Some(time) = self.0.failure_timeout {
            let run = self.0.waiters.run().await;
            self.write_timeout(run, time).await;
            while !self.has_announced(run) {
                sleep(self.0.core.clock().wait(RETRY_DELAY)).await;
                self.write_timeout(run, time).await;
            }
        }
        std::future::pending::<()>().await;
    }

    fn has_announced(&self, run: Incarnation) -> bool {
        let core = &self.0.core;
        let state = core.machine().read();
        state.is_some_and(|state| announced(&state, core.member(), run).is_some())
    }

    /// Tries once to write the key. The caller checks the replicated state for the result.
    async fn write_timeout(&self, run: Incarnation, time: Duration) {
        let core = &self.0.core;
        if core.log().is_full() {
            return;
        }
        let write = Write {
            key: key(core.member()).into(),
            expect: Expect::Any,
            action: Action::Put {
                value: Bytes::copy_from_slice(&(time.as_millis() as u64).to_be_bytes()),
                owner: Some(run),
            },
        };
        // A ticket reserves an id for one write, and `fate` yields the result. `forget` gives it up if nothing was sent.
        let Ok(mut ticket) = self.0.waiters.begin(1) else {
            return;
        };
        let Ok(queue_guard) = self.0.queue.push(ticket.id, Op::Write(write)) else {
            return ticket.forget();
        };
        let outcome = timeout(core.clock().wait(WRITE_TIMEOUT), ticket.fate()).await;
        // `leave` removes the write from the queue, and returns whether a leader may have received it.
        if outcome.is_err() && !queue_guard.leave() {
            ticket.forget();
        }
    }
}
