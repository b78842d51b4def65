//! XEP-0384 0.3: lists and removes the OMEMO devices that an account has published.
//!
//! One node has the list of device ids, and each device has a node for its *bundle* of public keys.

use eider_base::errors::storage_error;
use eider_storage::{Error, PubsubItem, Timestamp};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::vcard;

use super::Pep;
use crate::avatar::publish;

/// The name of a bundle's node is this, followed by the device id.
const BUNDLE_NODE: &str = "eu.siacs.conversations.axolotl.bundles:";
/// The most devices that are listed. Each takes a query.
const LISTED_MAX: usize = 50;
const KEY_BYTES: usize = 32;

/// An entry of an account's device list.
pub struct Device {
    pub id: u32,
    /// The public identity key, which apps show as the fingerprint. `None` if the bundle is missing or malformed.
    pub identity_key: Option<[u8; KEY_BYTES]>,
    /// When the bundle was last published.
    pub published_at: Option<Timestamp>,
}

/// Whether the client library has chosen this device id for a login. It takes the upper 23 of the 31 bits from the id of the
/// login's client record, so that nothing else has to be stored. The other 8 change if a browser loses its keys.
pub fn belongs_to_client(device: u32, client: &str) -> bool {
    let start = client
        .get(..8)
        .and_then(|hex| u32::from_str_radix(hex, 16).ok());
    start.is_some_and(|start| (start >> 9).max(1) == device >> 8)
}

fn device_id(device: &Element) -> Option<u32> {
    device.attr("id")?.parse().ok()
}

fn identity_key(bundle: &PubsubItem) -> Option<[u8; KEY_BYTES]> {
    let bundle = Element::parse_stored(&bundle.payload).ok()?;
    let bytes = vcard::decode(&bundle.child_text("identityKey", ns::OMEMO_OLD)?)?;
    // A byte for the key's type comes first.
    bytes.last_chunk().copied()
}

impl Pep {
    /// The devices in the account's list.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn omemo_devices(&self, account: &BareJid) -> Result<Vec<Device>, Error> {
        let Some((_, list)) = self.device_list(account).await? else {
            return Ok(Vec::new());
        };
        let ids = Vec::from_iter(list.children().filter_map(device_id).take(LISTED_MAX));

        let mut devices = Vec::new();
        for id in ids {
            let node = format!("{BUNDLE_NODE}{id}");
            let bundle = self.newest_item(account, &node).await?;
            devices.push(Device {
                id,
                identity_key: bundle.as_ref().and_then(identity_key),
                published_at: bundle.map(|bundle| bundle.at),
            });
        }
        Ok(devices)
    }

    /// Removes devices from the account's list and deletes their bundles, with the usual notifications.
    ///
    /// # Errors
    /// If the database fails. Repeating the call completes it.
    pub async fn remove_omemo_devices(
        &self,
        account: &BareJid,
        is_removed: impl Fn(u32) -> bool + Send + Sync,
    ) -> Result<(), StanzaError> {
        self.unlist(account, &is_removed).await?;

        let storage = self.parts.cache.storage();
        let nodes = storage.pubsub_nodes(account.as_str(), None, u32::MAX).await;
        for stored in nodes.map_err(|error| storage_error(&error))? {
            let id = stored.node.strip_prefix(BUNDLE_NODE);
            if !id
                .and_then(|id| id.parse::<u32>().ok())
                .is_some_and(&is_removed)
            {
                continue;
            }

            let delete = Element::new("delete", ns::PUBSUB_OWNER).with_attr("node", stored.node);
            let request = Element::new("pubsub", ns::PUBSUB_OWNER).with_child(delete);
            if let Err(error) = self.publish(account, &request).await
                && error.condition != StanzaCondition::ItemNotFound
            {
                return Err(error);
            }
        }
        Ok(())
    }

    async fn unlist(
        &self,
        account: &BareJid,
        is_removed: &(dyn Fn(u32) -> bool + Send + Sync),
    ) -> Result<(), StanzaError> {
        let _edit = self.device_list_edit.lock().await;
        let found = self.device_list(account).await;
        let Some((item_id, old)) = found.map_err(|error| storage_error(&error))? else {
            return Ok(());
        };

        let mut new = old.clone();
        new.retain_children(|device| !device_id(device).is_some_and(is_removed));
        if new == old {
            return Ok(());
        }
        let change = publish(ns::OMEMO_OLD_DEVICES, Some(&item_id), new);
        let request = Element::new("pubsub", ns::PUBSUB).with_child(change);
        self.publish(account, &request).await
    }

    /// The account's `<list/>`, with the id of its item.
    pub(super) async fn device_list(
        &self,
        account: &BareJid,
    ) -> Result<Option<(String, Element)>, Error> {
        let Some(item) = self.newest_item(account, ns::OMEMO_OLD_DEVICES).await? else {
            return Ok(None);
        };
        let list = Element::parse_stored(&item.payload).ok();
        Ok(list.map(|list| (item.id, list)))
    }

    async fn newest_item(
        &self,
        account: &BareJid,
        node: &str,
    ) -> Result<Option<PubsubItem>, Error> {
        let storage = self.parts.cache.storage();
        Ok(storage.pubsub_items(account.as_str(), node, 1).await?.pop())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_owns_256_device_ids() {
        for (device, client, is_owned) in [
            (2_137_939_199, "fedcba9876543210", false),
            (2_137_939_200, "fedcba9876543210", true),
            (2_137_939_455, "fedcba9876543210", true),
            (2_137_939_456, "fedcba9876543210", false),
            (255, "0000000000000000", false),
            (256, "0000000000000000", true),
            (256, "password-5f0c2a91d37be441", false),
        ] {
            assert_eq!(belongs_to_client(device, client), is_owned, "{device}");
        }
    }
}
