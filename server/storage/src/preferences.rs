//! User preferences: archive preferences (XEP-0441), block list (XEP-0191), private XML (XEP-0049) and vCard (XEP-0054).

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use crate::codec::{decode_strings, encode_archive_preferences, encode_strings};
use crate::sql::{Sql, statement};
use crate::{AccountId, Error};

/// Which messages are archived by default (XEP-0441 §2).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ArchiveDefault {
    #[default]
    Always,
    Never,
    Roster,
}

/// A user's archive preferences.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ArchivePreferences {
    pub default: ArchiveDefault,
    #[serde(default)]
    pub always: Vec<String>,
    #[serde(default)]
    pub never: Vec<String>,
}

/// The blocked JIDs (XEP-0191) in sorted order, and a version that each change increments.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BlockList {
    pub version: i64,
    pub jids: Vec<String>,
}

/// A stored vCard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VCard {
    /// The `vCard` element.
    pub xml: String,
    /// Lower-case hexadecimal SHA-1 of the photo (XEP-0153); empty: no photo.
    pub photo_hash: String,
}

#[async_trait]
pub trait Preferences: Sql {
    /// Writes the archive preferences; they are read with the account.
    async fn archive_preferences_set(
        &self,
        account: AccountId,
        preferences: &ArchivePreferences,
    ) -> Result<(), Error> {
        let sql = "UPDATE account SET archive_preferences = $2 WHERE id = $1";
        let json = encode_archive_preferences(preferences);
        self.execute(statement!(sql, account, json)).await.map(drop)
    }

    async fn blocking_list(&self, account: AccountId) -> Result<BlockList, Error> {
        let sql = "SELECT blocked_version, blocked FROM account WHERE id = $1";
        let list = self.select(statement!(sql, account)).await?.first(|row| {
            Ok(BlockList {
                version: row.get(0)?,
                jids: decode_strings(&row.get::<String>(1)?)?,
            })
        })?;
        Ok(list.unwrap_or_default())
    }

    /// Adds JIDs; returns the new list. `Conflict` if it would exceed `blocked_max` or the account is gone.
    async fn blocking_add(
        &self,
        account: AccountId,
        jids: &[String],
        blocked_max: u32,
    ) -> Result<BlockList, Error>;

    /// Removes JIDs, or all with `None`; returns the new list.
    async fn blocking_remove(
        &self,
        account: AccountId,
        jids: Option<&[String]>,
    ) -> Result<BlockList, Error>;

    /// Replaces the privacy lists and the block list, and increments the block list's version. `blocked` must be sorted. Returns
    /// false, and changes nothing, if that version is no longer `version`.
    async fn privacy_set(
        &self,
        account: AccountId,
        lists: Option<&str>,
        blocked: &[String],
        version: i64,
    ) -> Result<bool, Error> {
        let sql = "UPDATE account SET privacy_lists = $2, blocked = $3, blocked_version = blocked_version + 1
                   WHERE id = $1 AND blocked_version = $4";
        let update = statement!(sql, account, lists, encode_strings(blocked), version);
        Ok(self.execute(update).await? > 0)
    }

    /// The private XML element with this namespace and name.
    async fn private_get(
        &self,
        account: AccountId,
        namespace: &str,
        name: &str,
    ) -> Result<Option<String>, Error> {
        let sql = "SELECT xml FROM private_xml WHERE account = $1 AND namespace = $2 AND name = $3";
        let query = statement!(sql, account, namespace, name);
        self.select(query).await?.first(|row| row.get(0))
    }

    /// All private XML of an account, by namespace and name. [`Preferences::private_set`] limits its size.
    async fn private_list(&self, account: AccountId) -> Result<Vec<String>, Error> {
        let sql = "SELECT xml FROM private_xml WHERE account = $1 ORDER BY namespace, name";
        let rows = self.select(statement!(sql, account)).await?;
        rows.all(|row| row.get(0))
    }

    /// Whether an account has private XML in this namespace, or one of these PEP nodes. `service` is its bare JID.
    async fn bookmarks_exist(
        &self,
        account: AccountId,
        namespace: &str,
        service: &str,
        nodes: [&str; 2],
    ) -> Result<bool, Error> {
        let sql = "SELECT 1 FROM private_xml WHERE account = $1 AND namespace = $2
                   UNION ALL SELECT 1 FROM pubsub_node WHERE service = $3 AND node IN ($4, $5) LIMIT 1";
        let query = statement!(sql, account, namespace, service, nodes[0], nodes[1]);
        Ok(!self.select(query).await?.is_empty())
    }

    /// Replaces private XML. Returns `Full` if the account's total size, including names, would grow beyond `bytes_max`.
    async fn private_set(
        &self,
        account: AccountId,
        namespace: &str,
        name: &str,
        xml: &str,
        bytes_max: u64,
    ) -> Result<(), Error>;

    async fn vcard_get(&self, account: AccountId) -> Result<Option<VCard>, Error> {
        let sql = "SELECT xml, photo_hash FROM vcard WHERE account = $1";
        self.select(statement!(sql, account)).await?.first(|row| {
            Ok(VCard {
                xml: row.get(0)?,
                photo_hash: row.get(1)?,
            })
        })
    }

    /// The XML of the vCards of those of these accounts that have one. A vCard can be large, so ask for few.
    async fn vcard_texts(&self, accounts: &[AccountId]) -> Result<Vec<(AccountId, String)>, Error> {
        let is_listed = self.dialect().is_among("$1");
        let sql = format!("SELECT account, xml FROM vcard WHERE account {is_listed}");
        let rows = self.select(statement!(sql, accounts)).await?;
        rows.all(|row| Ok((row.get(0)?, row.get(1)?)))
    }

    /// Replaces the vCard; `None` removes it.
    async fn vcard_set(&self, account: AccountId, vcard: Option<&VCard>) -> Result<(), Error> {
        let put = "INSERT INTO vcard (account, xml, photo_hash) VALUES ($1, $2, $3)
                   ON CONFLICT (account) DO UPDATE SET xml = excluded.xml, photo_hash = excluded.photo_hash";
        let change = match vcard {
            Some(vcard) => statement!(put, account, vcard.xml, vcard.photo_hash),
            None => statement!("DELETE FROM vcard WHERE account = $1", account),
        };
        self.execute(change).await.map(drop)
    }
}
