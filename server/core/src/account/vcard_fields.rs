//! Keeps a restore from publishing the fields that a user has removed from her vCard since the backup.
//!
//! Only the field's name is recorded, so a restore removes all fields of that name. A field that only has a new value is left as it
//! is in the backup. The names of a vCard4's fields are in lower case, which tells the two kinds of vCard apart.

use std::collections::{BTreeMap, BTreeSet};

use eider_storage::{
    AccountId, Clearing, Error, PublishConditions, PubsubRetention, Storage, VCard,
};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;

use super::user_search;

/// The fields of XEP-0054 that describe a person. All others count as one, which limits the records of an account.
const NAMES: &str = "FN N NICKNAME PHOTO BDAY ADR LABEL TEL EMAIL JABBERID TZ GEO TITLE ROLE LOGO ORG NOTE SOUND URL KEY DESC";
const OTHER: &str = "other";
/// The same for a vCard4 (XEP-0292).
const NAMES_4: &str = "fn n nickname photo bday anniversary gender adr tel email impp lang tz geo title role logo org related \
                       note sound url key";
const OTHER_4: &str = "other4";
/// The namespace of a vCard4.
pub const VCARD4_NS: &str = "urn:ietf:params:xml:ns:vcard-4.0";
/// The PEP node of a vCard4.
pub const VCARD4_NODE: &str = "urn:xmpp:vcard4";

fn name_of(card: &Element, field: &Element) -> &'static str {
    let (names, other) = if card.ns() == VCARD4_NS {
        (NAMES_4, OTHER_4)
    } else {
        (NAMES, OTHER)
    };
    let mut names = names.split(' ');
    names.find(|name| *name == field.name()).unwrap_or(other)
}

/// A stored vCard without the fields of this name. `None` if it has none.
fn without_field(stored: &[u8], name: &str) -> Option<String> {
    let old = Element::parse_stored(stored).ok()?;
    let mut new = old.clone();
    new.retain_children(|field| name_of(&old, field) != name);
    (new != old).then(|| new.to_xml())
}

/// The number of values for each field and part of a field, such as the street of an address. Apps write empty ones too.
fn values(card: &Element) -> BTreeMap<(&'static str, &str), usize> {
    let mut counts = BTreeMap::new();
    for field in card.children() {
        for part in [field].into_iter().chain(field.children()) {
            if !part.text().trim().is_empty() {
                let key = (name_of(card, field), part.name());
                *counts.entry(key).or_default() += 1;
            }
        }
    }
    counts
}

/// The names of the fields that have fewer values in the `new` vCard.
fn removed(old: &Element, new: &Element) -> BTreeSet<&'static str> {
    let left = values(new);
    let mut before = values(old);
    before.retain(|key, count| left.get(key).is_none_or(|left| *left < *count));
    before.into_keys().map(|(name, _)| name).collect()
}

/// Records the fields that a `new` vCard lacks. Call it before storing that, because a repeated request would find no difference.
///
/// # Errors
/// If the database fails.
pub async fn record_removed(
    storage: &dyn Storage,
    id: AccountId,
    old: &Element,
    new: &Element,
) -> Result<(), Error> {
    for name in removed(old, new) {
        let field = Clearing::VCardField(name);
        storage.revocation_of_clearing(id, field).await?;
    }
    Ok(())
}

/// Removes the fields with a recorded name from a restored vCard. Returns whether it had any.
///
/// # Errors
/// If the database fails.
pub async fn remove_again(
    storage: &dyn Storage,
    address: &str,
    id: AccountId,
    name: &str,
) -> Result<bool, Error> {
    if name == OTHER_4 || NAMES_4.split(' ').any(|known| known == name) {
        return remove_from_vcard4(storage, address, name).await;
    }
    let (Ok(account), Some(stored)) = (BareJid::parse(address), storage.vcard_get(id).await?)
    else {
        return Ok(false);
    };

    let rest = without_field(stored.xml.as_bytes(), name);
    let had_field = rest.is_some();
    if let Some(xml) = rest {
        let mut written = VCard { xml, ..stored };
        if name == "PHOTO" {
            written.photo_hash.clear();
        }
        storage.vcard_set(id, Some(&written)).await?;
    }
    // An earlier attempt may have been interrupted before this.
    user_search::vcard_changed(storage, &account, id).await?;
    Ok(had_field)
}

async fn remove_from_vcard4(
    storage: &dyn Storage,
    address: &str,
    name: &str,
) -> Result<bool, Error> {
    let node = storage.pubsub_node(address, VCARD4_NODE).await?;
    let item = storage.pubsub_items(address, VCARD4_NODE, 1).await?.pop();
    let (Some(node), Some(mut item)) = (node, item) else {
        return Ok(false);
    };
    let Some(rest) = without_field(&item.payload, name) else {
        return Ok(false);
    };

    item.payload = rest.into();
    // No configuration has the version 0, so the retention does not apply.
    let conditions = PublishConditions {
        retention: PubsubRetention {
            items: u32::MAX,
            seconds: None,
        },
        version: 0,
        service_bytes: u64::MAX,
        replaces_others: true,
    };
    let written = storage.pubsub_publish(address, node.id, &item, conditions, None);
    Ok(written.await?.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_is_removed_if_it_has_fewer_values() {
        let card = |fields: &str| {
            Element::parse_stored(format!("<vCard xmlns='vcard-temp'>{fields}</vCard>")).unwrap()
        };
        let old = card(
            "<FN>安娜</FN><URL/><BDAY>1990</BDAY><ADR><STREET>a</STREET><CTRY>b</CTRY></ADR>\
             <TEL><NUMBER>1</NUMBER></TEL><TEL><NUMBER>2</NUMBER></TEL><X-PET>c</X-PET>",
        );
        let new =
            card("<FN>Anna</FN><BDAY/><ADR><CTRY>b</CTRY></ADR><TEL><NUMBER>1</NUMBER></TEL>");
        assert_eq!(
            Vec::from_iter(removed(&old, &new)),
            ["ADR", "BDAY", "TEL", OTHER]
        );
        assert!(removed(&new, &old).is_empty());
    }
}
