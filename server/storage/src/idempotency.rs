//! The idempotency keys of the HTTP API, with which a repeated request gets the first response from any member.

use async_trait::async_trait;

use crate::{Error, Timestamp};

/// A request with an idempotency key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempt {
    /// The API caller that the key belongs to.
    pub caller: String,
    /// A hash of the key.
    pub id: Vec<u8>,
    /// A hash of the operation and its arguments.
    pub request: Vec<u8>,
    pub started_at: Timestamp,
}

/// The request that has used a key first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EarlierAttempt {
    /// Its [`Attempt::request`].
    pub request: Vec<u8>,
    pub started_at: Timestamp,
    /// `None` while it is running, or if its process has died.
    pub response: Option<Vec<u8>>,
}

#[async_trait]
pub trait Idempotency {
    /// Reserves the attempt's key, or returns the earlier attempt that has it. Keys from before `expired_before` are free again.
    async fn idempotency_begin(
        &self,
        attempt: &Attempt,
        expired_before: Timestamp,
    ) -> Result<Option<EarlierAttempt>, Error>;

    /// Stores the response of an attempt that has reserved its key, and keeps the caller's newest `keys_max` keys.
    async fn idempotency_finish(
        &self,
        attempt: &Attempt,
        response: &[u8],
        keys_max: u32,
    ) -> Result<(), Error>;

    /// Deletes at most `limit` keys from before this time, and returns their number.
    async fn idempotency_sweep(&self, before: Timestamp, limit: u32) -> Result<u64, Error>;
}
