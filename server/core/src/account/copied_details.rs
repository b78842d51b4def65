//! Remembers which email address and telephone number a profile has from its account source. They are withdrawn when the source
//! no longer supplies the field, whereas an administrator's values stay.
//!
//! The record has digests of the values, so it does not apply to a value that an administrator has entered since.

use eider_sources::Details;
use eider_storage::{AccountId, Error, Profile, Storage};
use eider_xmpp::jid::BareJid;

use super::changes::AccountChanges;
use super::former_profile::digest;
use super::profile::cleaned;

fn key(id: AccountId) -> String {
    format!("copied_details/{}", id.0)
}

/// The digests of the email address and the telephone number.
fn digests(id: AccountId, profile: &Profile) -> [Option<String>; 2] {
    [("email", &profile.email), ("phone", &profile.phone)].map(|(field, value)| {
        let text = format!("{field} {}", value.as_deref()?);
        Some(digest(id, text.as_bytes()))
    })
}

async fn store(storage: &dyn Storage, id: AccountId, record: &[String]) -> Result<(), Error> {
    if record.is_empty() {
        return storage.meta_remove(&key(id)).await.map(drop);
    }
    let json = serde_json::to_vec(record).map_err(|error| Error::Other(error.to_string()))?;
    storage.meta_set(&key(id), &json).await
}

impl AccountChanges {
    /// Replaces the profile `old` with `base` and the source's details.
    pub(super) async fn set_profile_with_details(
        &self,
        account: &BareJid,
        id: AccountId,
        old: &Profile,
        base: Profile,
        details: &Details,
    ) -> Result<(), Error> {
        let storage = &*self.storage;
        let stored = storage.meta_get(&key(id)).await?.unwrap_or_default();
        let mut record: Vec<String> = serde_json::from_slice(&stored).unwrap_or_default();
        let copied = digests(id, old).map(|one| one.filter(|one| record.contains(one)));

        let mut new = base;
        let fields = [
            (&mut new.email, &details.email),
            (&mut new.phone, &details.phone),
        ];
        for ((field, supplied), earlier) in fields.into_iter().zip(&copied) {
            if supplied.is_some() || earlier.is_some() {
                field.clone_from(supplied);
            }
        }
        new.photo.clone_from(&details.photo);
        // This removes the fields that are empty in the source.
        let new = cleaned(new);

        let supplied = cleaned(Profile {
            email: details.email.clone(),
            phone: details.phone.clone(),
            ..Profile::default()
        });
        let current = Vec::from_iter(digests(id, &supplied).into_iter().flatten());
        // While the profile is written, the record has the old and the new values, so that it is right after a crash.
        if current.iter().any(|one| !record.contains(one)) {
            record.clone_from(&current);
            record.extend(copied.into_iter().flatten());
            store(storage, id, &record).await?;
        }
        if new != *old {
            self.set_profile(account, id, new).await?;
        }
        if record != current {
            store(storage, id, &current).await?;
        }
        Ok(())
    }
}
