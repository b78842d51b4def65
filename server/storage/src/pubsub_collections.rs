//! XEP-0248: collections of pubsub nodes. A collection is itself a node; the tree of parents and children is stored separately.

use async_trait::async_trait;

use crate::{Error, PubsubNode};

/// Collections above a node, at most: so deep is the tree.
pub const COLLECTIONS_ABOVE_MAX: u32 = 5;
/// Nodes in one collection, at most: its configuration names them all.
pub const COLLECTION_NODES_MAX: u32 = 250;

/// A node that comes into a collection, or leaves one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PubsubMove {
    /// Its number.
    pub node: i64,
    /// The collection where it is, and what subscribers of that are told.
    pub from: Option<(i64, Vec<u8>)>,
    /// The collection where it will be, and the same.
    pub to: Option<(i64, Vec<u8>)>,
}

/// Nodes go by their numbers, as in [`crate::PubsubEvents`]. What changes the tree is [`crate::Pubsub::pubsub_configure`].
#[async_trait]
pub trait PubsubCollections {
    /// The collections above a node, the nearest first: number and name.
    async fn pubsub_above(&self, node: i64) -> Result<Vec<(i64, String)>, Error>;

    /// What lies in a collection, in name order.
    async fn pubsub_children(&self, node: i64) -> Result<Vec<PubsubNode>, Error>;
}

/// `Impossible` where a collection would be in itself or too deep, which looks the same; `Full` where it has too many nodes.
pub(crate) fn check_tree((above, below): (u32, u32), children: u32) -> Result<(), Error> {
    if above + below > COLLECTIONS_ABOVE_MAX {
        return Err(Error::Impossible(
            "pubsub collections would form a cycle or be nested too deeply",
        ));
    }
    match children > COLLECTION_NODES_MAX {
        true => Err(Error::Full("nodes of the pubsub collection")),
        false => Ok(()),
    }
}
