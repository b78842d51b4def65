//! Public stanza-ids (XEP-0359, XEP-0313 §3). An id is an encrypted position in its owner's archive.
//!
//! An id must be unpredictable, and must lead back to its archive row. Encrypting (owner, position) as one AES block achieves
//! both without a random column and its index. Equal ids mean equal rows, and nobody can guess an id without the key.

use eider_storage::AccountId;
use eider_xmpp::ns;

use crate::sealed_ids::SealedIds;
use crate::spec::{Spec, Status, Target};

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
    ],
    switch: None,
};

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

    /// The owner and the position of an id. An id that this server has not issued gives `None`, or a row that does not exist.
    pub fn locate(&self, id: &str) -> Option<(AccountId, i64)> {
        let (owner, position) = self.0.open(id)?;
        Some((AccountId(owner.cast_signed()), position.cast_signed()))
    }

    /// The position that an id stands for, or `None` if the id is not from this owner's archive.
    pub fn decode(&self, owner: AccountId, id: &str) -> Option<i64> {
        let (id_owner, position) = self.0.open(id)?;
        (id_owner.cast_signed() == owner.0).then_some(position.cast_signed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sealed_ids::KEY_LEN_BYTES;

    #[test]
    fn leads_back_to_its_row_and_to_no_other_owner() {
        let ids = StanzaIds::new(SealedIds::new(&[7; KEY_LEN_BYTES]));
        let id = ids.encode(AccountId(3), 41);
        assert_eq!(ids.decode(AccountId(3), &id), Some(41));
        assert_eq!(ids.decode(AccountId(4), &id), None);
        assert_ne!(id, ids.encode(AccountId(3), 42));
        assert_eq!(ids.decode(AccountId(3), "forged"), None);
        assert_eq!(ids.decode(AccountId(3), "AAAAAAAAAAAAAAAAAAAAAA"), None);
    }
}
