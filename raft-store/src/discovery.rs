//! Finds peer addresses in sources outside the cluster. They are only hints: a peer is identified when it is connected to.

mod command;
mod dns;
mod file;
mod fixed;
mod search;

use std::time::Duration;

use crate::transport::BoxFuture;

pub use command::Command;
pub use dns::Dns;
pub use file::AddressFile;
pub use fixed::Fixed;
pub(crate) use search::Search;

/// Why a query of a discovery source failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct DiscoveryError(pub String);

/// A source of peer addresses. It is queried repeatedly, with a timeout of ten seconds.
pub trait Discovery: Send + Sync {
    /// The source's name in log messages.
    fn name(&self) -> &str;

    /// Addresses (`host:port`, a host that is a name, an IPv4 address, or an IPv6 address in brackets) of members,
    /// possibly including this one. Excess and invalid addresses are ignored.
    fn find(&self) -> BoxFuture<'_, Result<Vec<String>, DiscoveryError>>;

    /// How long a result may be cached.
    fn holds(&self) -> Duration {
        Duration::from_secs(30)
    }
}
