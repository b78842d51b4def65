//! Discovery from a fixed list of addresses.

use super::{Discovery, DiscoveryError};
use crate::transport::BoxFuture;

#[derive(Debug, Clone)]
pub struct Fixed(pub Vec<String>);

impl Discovery for Fixed {
    fn name(&self) -> &str {
        "list"
    }

    fn find(&self) -> BoxFuture<'_, Result<Vec<String>, DiscoveryError>> {
        Box::pin(std::future::ready(Ok(self.0.clone())))
    }
}
