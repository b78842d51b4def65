//! Keeps a restore from publishing the fields that a user has removed from her vCard since the backup.
//!
//! Only the field's name is recorded, so a restore removes all fields of that name. A field that only has a new value is left as it
//! is in the backup.

use std::collections::{BTreeMap, BTreeSet};

use eider_storage::{AccountId, Clearing, Error, Storage, VCard};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;

use super::user_search;

/// The fields of XEP-0054 that describe a person. All others count as one, which limits the records of an account.
const NAMES: &str = "FN N NICKNAME PHOTO BDAY ADR LABEL TEL EMAIL JABBERID TZ GEO TITLE ROLE LOGO ORG NOTE SOUND URL KEY DESC";
const OTHER: &str = "other";

fn name_of(field: &Element) -> &'static str {
    let mut names = NAMES.split(' ');
    names.find(|name| *name == field.name()).unwrap_or(OTHER)
}

/// The number of values for each field and part of a field, such as the street of an address. Apps write empty ones too.
fn values(card: &Element) -> BTreeMap<(&'static str, &str), usize> {
    let mut counts = BTreeMap::new();
    for field in card.children() {
        for part in [field].into_iter().chain(field.children()) {
            if !part.text().trim().is_empty() {
                *counts.entry((name_of(field), part.name())).or_default() += 1;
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
    let (Ok(account), Some(stored)) = (BareJid::parse(address), storage.vcard_get(id).await?)
    else {
        return Ok(false);
    };
    let Ok(mut card) = Element::parse_stored(&stored.xml) else {
        return Ok(false);
    };

    let had_field = card.children().any(|field| name_of(field) == name);
    if had_field {
        card.retain_children(|field| name_of(field) != name);
        let mut written = VCard {
            xml: card.to_xml(),
            ..stored
        };
        if name == "PHOTO" {
            written.photo_hash.clear();
        }
        storage.vcard_set(id, Some(&written)).await?;
    }
    // An earlier attempt may have been interrupted before this.
    user_search::vcard_changed(storage, &account, id).await?;
    Ok(had_field)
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
