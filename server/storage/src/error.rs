//! Storage errors. A missing value is never an error: it is returned as `None`.

/// The classes of failure that callers must distinguish. A request that certainly failed can be rejected at once.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Not executed: pool timeout, connection refused, read-only server, any failure before the commit was sent.
    #[error("database unavailable: {0}")]
    Unavailable(String),
    /// A write was sent and may have been committed. Look up whether it was, or repeat it if it is idempotent.
    #[error("outcome unknown: {0}")]
    Unknown(String),
    /// Not executed: something else exists already or has changed since it was read.
    #[error("conflict: {0}")]
    Conflict(&'static str),
    /// Not executed: it would exceed a limit.
    #[error("full: {0}")]
    Full(&'static str),
    /// Not executed: a key is too long for its index. A retry cannot help.
    #[error("too long: {0}")]
    TooLong(&'static str),
    /// Not executed: the resulting state would be invalid. A retry cannot help.
    #[error("impossible: {0}")]
    Impossible(&'static str),
    /// Not executed: this member's run was permanently declared dead, and must stop serving and sending.
    #[error("this member's process has been declared dead by the cluster")]
    Fenced,
    /// Stored data cannot be decoded.
    #[error("stored data is corrupt: {0}")]
    Corrupt(String),
    /// The database holds an unfinished copy of the named source. The same copy or restore must be completed.
    #[error(
        "the database holds an unfinished copy of {0}: run the same copy or restore again to resume it"
    )]
    Unfinished(String),
    /// Another server uses the database. The text describes that server.
    #[error(
        "another server uses this database ({0}): stop that server, or give this one its own database"
    )]
    InUse(String),
    /// A running cluster member, named by its id or address, is too old for a rolling upgrade to this version.
    #[error(
        "a running cluster member ({0}) is too old to run beside this version: a rolling upgrade cannot skip a \
         release, so first upgrade every member to 0.6.0, or stop all members and then start this version"
    )]
    UnsupportedMember(String),
    /// Not executed: anything else (disk full, a refused statement, a bad path).
    #[error("storage failure: {0}")]
    Other(String),
}

impl Error {
    /// True if the database is expected to come back by itself, so that trying again later makes sense.
    pub fn is_transient(&self) -> bool {
        matches!(self, Error::Unavailable(_) | Error::Unknown(_))
    }
}
