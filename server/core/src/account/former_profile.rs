//! The values that were recently replaced in an account's profile, or cleared.
//!
//! Apps write back the vCard that they have read, and a copy from before the change would publish such a value. A mark in that
//! vCard would not come back from an app that rebuilds it from its form, so the values are recognised by their digests.

use aws_lc_rs::digest::{Context, SHA256};
use eider_storage::{AccountId, Error, Profile, Storage, Timestamp};
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::payload::vcard;
use serde::{Deserialize, Serialize};

/// How long a value is recognised. After that, the user can make it her own.
const RETENTION_SECONDS: u64 = 7 * 24 * 60 * 60;
const VALUES_MAX: usize = 16;

#[derive(Serialize, Deserialize)]
struct FormerValue {
    digest: String,
    /// In microseconds since 1970.
    replaced_at: i64,
}

fn key(id: AccountId) -> String {
    format!("former_profile/{}", id.0)
}

pub(super) fn digest(id: AccountId, value: &[u8]) -> String {
    let mut context = Context::new(&SHA256);
    context.update(&id.0.to_be_bytes());
    context.update(value);
    hex::encode(context.finish())
}

/// The values that have not expired, newest first.
async fn load(
    storage: &dyn Storage,
    id: AccountId,
    now: Timestamp,
) -> Result<Vec<FormerValue>, Error> {
    let stored = storage.meta_get(&key(id)).await?.unwrap_or_default();
    let mut values: Vec<FormerValue> = serde_json::from_slice(&stored).unwrap_or_default();
    values.retain(|value| value.replaced_at > now.minus_seconds(RETENTION_SECONDS).0);
    Ok(values)
}

/// The values that a profile adds to a vCard.
fn values_of(profile: &Profile) -> [Option<&[u8]>; 4] {
    [
        profile.name.as_deref().map(str::as_bytes),
        profile.email.as_deref().map(str::as_bytes),
        profile.phone.as_deref().map(str::as_bytes),
        profile.photo.as_deref(),
    ]
}

/// Records the values that a `new` profile lacks. Call it before storing that, because a retry would find no difference.
pub(super) async fn record(
    storage: &dyn Storage,
    id: AccountId,
    old: &Profile,
    new: &Profile,
    now: Timestamp,
) -> Result<(), Error> {
    let mut values = Vec::new();
    for (before, after) in values_of(old).into_iter().zip(values_of(new)) {
        if let Some(value) = before
            && before != after
        {
            values.push(FormerValue {
                digest: digest(id, value),
                replaced_at: now.0,
            });
        }
    }
    if values.is_empty() {
        return Ok(());
    }

    values.extend(load(storage, id, now).await?);
    values.truncate(VALUES_MAX);
    let json = serde_json::to_vec(&values).map_err(|error| Error::Other(error.to_string()))?;
    storage.meta_set(&key(id), &json).await
}

/// The value of a vCard's field, if a profile can have it.
fn value_in(field: &Element) -> Option<Vec<u8>> {
    let part = |name: &str| field.child_text(name, ns::VCARD);
    match field.name() {
        "FN" | "NICKNAME" => Some(field.text().into_bytes()),
        "EMAIL" => part("USERID").map(String::into_bytes),
        "TEL" => part("NUMBER").map(String::into_bytes),
        "PHOTO" => vcard::decode(&part("BINVAL")?),
        _ => None,
    }
}

/// A new vCard without the former values of the profile. Those that the `stored` vCard has are the user's own, and stay.
///
/// # Errors
/// If the database fails.
pub async fn remove_from(
    storage: &dyn Storage,
    id: AccountId,
    mut card: Element,
    stored: Option<&Element>,
    now: Timestamp,
) -> Result<Element, Error> {
    let mut former = load(storage, id, now).await?;
    if former.is_empty() {
        return Ok(card);
    }

    let digest_of = |field: &Element| value_in(field).map(|value| digest(id, &value));
    if let Some(stored) = stored {
        let own = Vec::from_iter(stored.children().filter_map(digest_of));
        former.retain(|value| !own.contains(&value.digest));
    }
    card.retain_children(|field| {
        digest_of(field).is_none_or(|found| former.iter().all(|value| value.digest != found))
    });
    Ok(card)
}
