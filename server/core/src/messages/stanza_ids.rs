//! Public stanza-ids (XEP-0359, XEP-0313 §3). An id is an encrypted position in its owner's archive.
//!
//! An id must be unpredictable, and must lead back to its archive row. Encrypting (owner, position) as one AES block achieves
//! both without a random column and its index. Equal ids mean equal rows, and nobody can guess an id without the key.
//!
//! A message that was imported from another server keeps its old id instead, in its stored bytes.

use std::collections::HashMap;
use std::sync::Arc;

use eider_base::sealed_ids::SealedIds;
use eider_storage::{AccountId, ArchivedRow, Error, Position, Storage};
use eider_xmpp::payload::stanza_id;
use eider_xmpp::stanza::Stanza;
use eider_xmpp::{datetime, ns};
use futures_util::FutureExt as _;

use super::versions::Version;
use crate::hooks::RetractionCheck;
use crate::spec::{Spec, Status, Target};

/// Ids of owners and new positions are counters, or times in microseconds plus at most 2^52.
const ISSUED: std::ops::Range<i64> = 0..1 << 54;

/// Declares support for XEP-0359.
pub const SPEC: Spec = Spec {
    number: 359,
    name: "Unique and Stable Stanza IDs",
    version: "0.7.0",
    status: Status::Complete,
    note: "",
    features: &[
        (Target::Server, ns::STANZA_ID),
        (Target::Account, ns::STANZA_ID),
        (Target::Account, ns::EIDER_RESEND),
    ],
    switch: None,
};

/// The old id of an imported message in the archive of `by`. No other stored message has a stanza-id by its archive.
pub fn imported_id(stored: &Stanza, by: &str) -> Option<String> {
    stanza_id::id_by(stored, by)
}

/// The original time of an imported message in the archive of `by`. It is recorded only if the row's timestamp is later.
pub fn imported_time(stored: &Stanza, by: &str) -> Option<i64> {
    let mut delays = stored
        .children()
        .filter(|child| child.is("delay", ns::DELAY));
    let delay = delays.find(|delay| delay.attr("from").as_deref() == Some(by))?;
    datetime::parse(&delay.attr("stamp")?).ok()
}

/// Encodes and decodes stanza-ids.
pub struct StanzaIds(SealedIds);

impl StanzaIds {
    /// Uses `ids`, which holds the installation's key.
    pub fn new(ids: SealedIds) -> StanzaIds {
        StanzaIds(ids)
    }

    /// The id of an owner's archive row: 22 characters of the URL-safe base64 alphabet.
    pub fn encode(&self, owner: AccountId, position: i64) -> String {
        self.0
            .seal(owner.0.cast_unsigned(), position.cast_unsigned())
    }

    /// The id by which clients know a stored message in the archive of `owner`, whose address is `by`.
    pub fn of(&self, owner: AccountId, by: &str, position: Position, stored: &Stanza) -> String {
        imported_id(stored, by).unwrap_or_else(|| self.encode(owner, position.0))
    }

    /// Looks up the archive position of each id, and omits ids that are not in this owner's archive. Only ids that this server
    /// has not issued need a query.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn find(
        &self,
        storage: &dyn Storage,
        owner: AccountId,
        ids: &[String],
    ) -> Result<HashMap<String, Position>, Error> {
        let (mut found, mut foreign) = (HashMap::new(), Vec::new());
        for id in ids {
            match self.decode(owner, id) {
                Some(position) => _ = found.insert(id.clone(), Position(position)),
                None => foreign.push(id.clone()),
            }
        }
        if !foreign.is_empty() {
            found.extend(storage.import_positions(owner, &foreign).await?);
        }
        Ok(found)
    }

    /// The owner and the position of an id. An id that this server has not issued gives `None`, or a row that does not exist.
    pub fn locate(&self, id: &str) -> Option<(AccountId, i64)> {
        let (owner, position) = self.0.open(id)?;
        Some((AccountId(owner.cast_signed()), position.cast_signed()))
    }

    /// The owner whose archive has issued an id for a new message, even if that owner no longer exists. An id of another Eider,
    /// as in an import, decodes to random numbers, which are this small only once in a million.
    pub fn issuer(&self, id: &str) -> Option<AccountId> {
        let (owner, position) = self.locate(id)?;
        (ISSUED.contains(&owner.0) && ISSUED.contains(&position)).then_some(owner)
    }

    /// Reads the row that an id of this server stands for, in any archive. The caller must check who may see it.
    ///
    /// # Errors
    /// If the query fails.
    pub async fn row(
        &self,
        storage: &dyn Storage,
        id: &str,
    ) -> Result<Option<(AccountId, ArchivedRow)>, Error> {
        let Some((owner, position)) = self.locate(id) else {
            return Ok(None);
        };
        let row = storage.archive_row(owner, Position(position)).await?;
        Ok(row.map(|row| (owner, row)))
    }

    /// The function with which hooks find out whether a message has been retracted. A row that is gone does not count.
    pub fn retraction_check(self: Arc<Self>, storage: Arc<dyn Storage>) -> RetractionCheck {
        Arc::new(move |id: String| {
            let (ids, storage) = (self.clone(), storage.clone());
            let check = async move {
                let row = ids.row(&*storage, &id).await?;
                let message = row.and_then(|(_, row)| Version::parse(&row));
                Ok::<bool, Error>(message.is_some_and(|message| message.is_retracted()))
            };
            check.boxed()
        })
    }

    /// The position that an id stands for, or `None` if the id is not from this owner's archive.
    pub fn decode(&self, owner: AccountId, id: &str) -> Option<i64> {
        let (id_owner, position) = self.0.open(id)?;
        (id_owner.cast_signed() == owner.0).then_some(position.cast_signed())
    }
}

#[cfg(test)]
mod tests {
    use eider_base::sealed_ids::KEY_LEN_BYTES;

    use super::*;

    #[test]
    fn an_id_decodes_only_for_its_owner() {
        let ids = StanzaIds::new(SealedIds::new(&[7; KEY_LEN_BYTES]));
        let id = ids.encode(AccountId(3), 41);
        assert_eq!(ids.decode(AccountId(3), &id), Some(41));
        assert_eq!(ids.decode(AccountId(4), &id), None);
        assert_ne!(id, ids.encode(AccountId(3), 42));
        assert_eq!(ids.decode(AccountId(3), "forged"), None);
        assert_eq!(ids.decode(AccountId(3), "AAAAAAAAAAAAAAAAAAAAAA"), None);
    }
}
