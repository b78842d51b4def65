//! The errors that prevent the server from starting.

/// Why the server cannot start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An operation on a file, socket or signal handler failed.
    #[error("{what}: {source}")]
    System {
        /// The path, address or facility concerned.
        what: String,
        /// The operating system's error.
        source: std::io::Error,
    },
    /// Another process has locked the data directory.
    #[error(
        "{0}: the data directory is in use by another eider process; run `eider status` to see it"
    )]
    InUse(String),
    /// The database cannot be opened or read.
    #[error(transparent)]
    Storage(#[from] eider_storage::Error),
    /// The data directory belongs to a database, but the configured one is new.
    #[error(transparent)]
    Ownership(#[from] eider_maintenance::ownership::Error),
    /// The certificates cannot be loaded.
    #[error(transparent)]
    Tls(#[from] eider_tls::Error),
    /// The member's join secret is not the cluster's.
    #[error("cluster.join_secret {0}")]
    JoinSecret(String),
    /// The cluster cannot be joined.
    #[error(transparent)]
    Cluster(eider_cluster::Error),
}

impl From<eider_cluster::Error> for Error {
    fn from(error: eider_cluster::Error) -> Self {
        match error {
            eider_cluster::Error::Database(error) => Self::Storage(error),
            error => Self::Cluster(error),
        }
    }
}

impl Error {
    pub(crate) fn system(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let what = what.into();
        |source| Self::System { what, source }
    }
}
