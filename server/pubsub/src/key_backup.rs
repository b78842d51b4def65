//! The size limit of the encrypted backup of message keys that the client library keeps in PEP (`web/client/omemo/backup.js`).
//!
//! The backup grows for years, and must neither take the space of device lists and bookmarks nor lose its own to them. Its items
//! therefore do not count towards the account's limit. Each of its two nodes may instead have half as much.

use eider_storage::PubsubItem;

use crate::paging::ALL;
use crate::{Call, Engine, Problem};

/// One has the backup. While its recovery code is replaced, the other has the new one.
pub const NODES: [&str; 2] = ["urn:eider:omemo-backup:0:a", "urn:eider:omemo-backup:0:b"];

pub(crate) fn is_key_backup(call: &Call<'_>, node: &str) -> bool {
    !call.authority.is_standalone() && NODES.contains(&node)
}

impl Engine {
    /// Refuses an item that does not fit into this node of the backup. Concurrent requests can each exceed the limit by one item.
    pub(crate) async fn check_key_backup(
        &self,
        call: &Call<'_>,
        node: &str,
        item: &PubsubItem,
    ) -> Result<(), Problem> {
        let bytes = self.node_bytes(call, node).await? + item.payload.len() as u64;
        if bytes > call.authority.limits.max_bytes / NODES.len() as u64 {
            return Err(Problem::KeyBackupFull);
        }
        Ok(())
    }

    /// The size of the account's backup.
    pub(crate) async fn key_backup_bytes(&self, call: &Call<'_>) -> Result<u64, Problem> {
        let mut bytes = 0;
        for node in NODES {
            bytes += self.node_bytes(call, node).await?;
        }
        Ok(bytes)
    }

    async fn node_bytes(&self, call: &Call<'_>, node: &str) -> Result<u64, Problem> {
        let service = call.service.as_str();
        let heads = self.storage.pubsub_item_heads(service, node, ALL).await?;
        Ok(heads.iter().map(|head| head.bytes).sum())
    }
}
