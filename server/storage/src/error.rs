//! Storage errors. A missing value is never an error: it is returned as `None`.

/// The outcome classes a caller has to tell apart (requests that surely failed may be refused at once).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Surely not done: pool time-out, connection refused, read-only server, any failure before the commit was sent.
    #[error("database unavailable: {0}")]
    Unavailable(String),
    /// A write was sent and its commit may have happened. Look it up, or repeat it where it is idempotent.
    #[error("outcome unknown: {0}")]
    Unknown(String),
    /// Surely not done: something else exists already or has changed since it was read.
    #[error("conflict: {0}")]
    Conflict(&'static str),
    /// Surely not done: it would pass a bound in bytes.
    #[error("full: {0}")]
    Full(&'static str),
    /// Surely not done: an index takes no such names, whatever is tried.
    #[error("too long: {0}")]
    TooLong(&'static str),
    /// Surely not done: what is stored cannot be so, whatever is tried.
    #[error("impossible: {0}")]
    Impossible(&'static str),
    /// This member's run has been declared dead, for good: it must serve nobody and say nothing more. Surely not done.
    #[error("this member's process has been declared dead by the cluster")]
    Fenced,
    /// Stored data that cannot be read as what it should be.
    #[error("stored data is corrupt: {0}")]
    Corrupt(String),
    /// The database holds a part of a copy of what is named: the same copy or restore has to be run to its end.
    #[error(
        "the database holds an unfinished copy of {0}: run the same copy or restore again to resume it"
    )]
    Unfinished(String),
    /// Another server uses the database; what the database knows of it.
    #[error(
        "another server uses this database ({0}): stop that server, or give this one its own database"
    )]
    InUse(String),
    /// A running cluster member, named by its id or address, is too old for a rolling upgrade to this version.
    #[error(
        "a running cluster member ({0}) is too old to run beside this version: first upgrade one member at a time to the last \
         build of 0.1.0 (deedcc91), or stop all members and then start this version"
    )]
    UnsupportedMember(String),
    /// Surely not done: anything else (disk full, a refused statement, a bad path).
    #[error("storage failure: {0}")]
    Other(String),
}

impl Error {
    /// True where the database is expected to come back by itself, so that trying again later makes sense.
    pub fn is_transient(&self) -> bool {
        matches!(self, Error::Unavailable(_) | Error::Unknown(_))
    }
}
