//! Profiles: the name and details that an account gets from an administrator, an invitation or its source. Unless an
//! administrator or the source has assigned the name, its user can change it.
//!
//! Anybody can read a stored vCard, so the profile is kept apart, and added for readers on the same host and for contacts. A name
//! that its user has published for her contacts is *restricted*, and `names.rs` withholds it from the rest of the host.

use eider_base::clock;
use eider_base::errors::storage_error;
use eider_base::text::is_printable;
use eider_storage::{AccountId, AccountSource, Error, Profile, Storage};
use eider_xmpp::element::Element;
use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::vcard::{self, Photo};

use super::cache::{AccountCache, CachedAccount};
use super::changes::AccountChanges;
use super::{assigned_names, former_profile, user_search};
use crate::roster::contacts::state_of;
use crate::roster::group_cache::GroupCache;

/// The most characters in a name, an email address or a telephone number.
pub const TEXT_MAX: usize = 200;
const PHOTO_BYTES: usize = 128 * 1024;
/// The most bytes in the URL of a picture.
pub const PICTURE_URL_BYTES_MAX: usize = 2048;

/// Whether a text can be the URL of a picture. Apps put it into pages, so no other scheme is allowed.
pub fn is_picture_url(text: &str) -> bool {
    let rest = text
        .strip_prefix("https://")
        .or_else(|| text.strip_prefix("http://"));
    text.len() <= PICTURE_URL_BYTES_MAX
        && rest.is_some_and(|rest| !rest.is_empty() && !rest.starts_with('/'))
        && text.chars().all(|c| is_printable(c) && !c.is_whitespace())
}

/// Removes the bidirectional embeddings, overrides and isolates, with which a name could look like another or reverse the text
/// after it. The marks that right-to-left names need stay.
pub(crate) fn without_bidi_controls(mut text: String) -> String {
    text.retain(|c| !matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}'));
    text
}

/// Cuts a profile's texts to printable, single-spaced lines. Drops a photo that is too large, and an invalid URL.
pub fn cleaned(profile: Profile) -> Profile {
    let clean = |text: Option<String>| {
        let mut text = without_bidi_controls(text?);
        text.retain(|c| c.is_whitespace() || is_printable(c));
        let line = Vec::from_iter(text.split_whitespace()).join(" ");
        let line: String = line.chars().take(TEXT_MAX).collect();
        Some(line.trim().to_owned()).filter(|line| !line.is_empty())
    };
    let name = clean(profile.name);
    let is_name_chosen = profile.is_name_chosen && name.is_some();
    Profile {
        is_name_chosen,
        is_name_restricted: profile.is_name_restricted && is_name_chosen,
        name,
        email: clean(profile.email),
        phone: clean(profile.phone),
        photo: profile
            .photo
            .filter(|photo| (1..=PHOTO_BYTES).contains(&photo.len())),
        picture_url: profile.picture_url.filter(|url| is_picture_url(url)),
    }
}

/// A profile with only an assigned name.
pub fn named(name: &str) -> Profile {
    cleaned(Profile {
        name: Some(name.to_owned()),
        ..Profile::default()
    })
}

/// A profile with only a name that its user chose.
pub fn chosen(name: &str) -> Profile {
    cleaned(Profile {
        is_name_chosen: true,
        ..named(name)
    })
}

/// The profile as somebody sees it from whom its name is withheld.
pub fn without_name(profile: Profile) -> Profile {
    Profile {
        name: None,
        is_name_chosen: false,
        is_name_restricted: false,
        ..profile
    }
}

/// The name that a vCard gives its owner: the full name, or else the nickname.
pub fn name_in(card: &Element) -> Option<String> {
    ["FN", "NICKNAME"]
        .into_iter()
        .filter_map(|field| card.child_text(field, ns::VCARD))
        .find(|name| !name.is_empty())
}

/// Stores the name that a user has chosen, or removes it if it is empty. An assigned name stays. Rosters, the nickname and the
/// user search follow in the background.
///
/// # Errors
/// If the name is assigned to somebody else, or the database fails.
pub async fn choose_name(
    storage: &dyn Storage,
    groups: &GroupCache,
    account: &BareJid,
    id: AccountId,
    name: &str,
    is_restricted: bool,
) -> Result<(), StanzaError> {
    let old = storage.profile_get(id).await;
    let old = old.map_err(|error| storage_error(&error))?;
    let name = chosen(name).name;
    let was_restricted = old.is_name_restricted;
    let is_name_restricted = is_restricted && name.is_some();
    let is_same = name == old.name && is_name_restricted == was_restricted;
    if assigned_names::assigned_in(&old).is_some() || is_same {
        return Ok(());
    }
    if name != old.name {
        assigned_names::check_chosen(storage, account, name.as_slice(), &[]).await?;
    }

    let new = Profile {
        is_name_chosen: name.is_some(),
        is_name_restricted,
        name,
        ..old
    };
    let stored = assigned_names::store_profile(storage, id, &new).await;
    stored.map_err(|error| storage_error(&error))?;
    groups.changed(account.domain());
    // The user search has the old name, and would no longer withhold it.
    if was_restricted && !is_name_restricted {
        let indexed = user_search::vcard_changed(storage, account, id).await;
        indexed.map_err(|error| storage_error(&error))?;
    }
    Ok(())
}

/// Restricts the chosen name of the account at `address`, if there is one. It is for a restored database, in which the name may
/// come from a nickname that its user has since hidden or removed.
///
/// # Errors
/// If the database fails.
pub async fn restrict_name(storage: &dyn Storage, address: &str) -> Result<(), Error> {
    let Some((localpart, host)) = address.split_once('@') else {
        return Ok(());
    };
    let Some(id) = storage.account_id(host, localpart).await? else {
        return Ok(());
    };
    let mut profile = storage.profile_get(id).await?;
    if profile.is_name_chosen && !profile.is_name_restricted {
        profile.is_name_restricted = true;
        assigned_names::store_profile(storage, id, &profile).await?;
    }
    Ok(())
}

/// The profile's photo, if it is in a known image format.
pub fn photo(profile: &Profile) -> Option<Photo> {
    Some(Photo::new(profile.photo.clone()?, "")).filter(|photo| !photo.media_type.is_empty())
}

/// Whether `reader` may see the profile of `owner`: as an account of the same host, or as a contact who may see the owner's
/// presence (subscription `from` or `both`). Shared groups need no check, because they stay within a host.
///
/// # Errors
/// If the database fails.
pub async fn is_shown_to(
    accounts: &AccountCache,
    owner: &CachedAccount,
    reader: &BareJid,
) -> Result<bool, Error> {
    if reader.domain() == owner.bare().domain() && accounts.load(reader).await?.is_some() {
        return Ok(true);
    }
    let item = accounts.storage().roster_item(owner.id, reader.as_str());
    Ok(item
        .await?
        .is_some_and(|item| state_of(&item, false).from()))
}

/// Adds a profile to a vCard. The profile's name takes precedence, and so does the user's own photo.
pub fn add_to_vcard(own: Option<Element>, profile: &Profile) -> Option<Element> {
    if *profile == Profile::default() {
        return own;
    }
    let mut card = remove_from_vcard(own.unwrap_or_else(vcard::empty), profile);
    let field = |name: &'static str| Element::new(name, ns::VCARD);
    if let Some(name) = &profile.name {
        card.retain_children(|child| !child.is("FN", ns::VCARD));
        card.push(field("FN").with_text(name));
    }
    if let Some(email) = &profile.email {
        card.push(
            field("EMAIL")
                .with_child(field("INTERNET"))
                .with_child(field("USERID").with_text(email)),
        );
    }
    if let Some(phone) = &profile.phone {
        card.push(
            field("TEL")
                .with_child(field("VOICE"))
                .with_child(field("NUMBER").with_text(phone)),
        );
    }
    if let Some(photo) = photo(profile).filter(|_| vcard::photo(&card).is_none()) {
        card = vcard::with_photo(card, Some(&photo));
    }
    Some(card)
}

/// Removes a profile's values from a vCard. Clients write back the vCard that they have read, which would make them public.
pub fn remove_from_vcard(mut card: Element, profile: &Profile) -> Element {
    let has_photo =
        profile.photo.is_some() && vcard::photo(&card).map(|photo| photo.bytes) == profile.photo;
    card.retain_children(|child| {
        let (value, given) = match child.name() {
            "FN" | "NICKNAME" => (Some(child.text()), &profile.name),
            "EMAIL" => (child.child_text("USERID", ns::VCARD), &profile.email),
            "TEL" => (child.child_text("NUMBER", ns::VCARD), &profile.phone),
            "PHOTO" => return !has_photo,
            _ => return true,
        };
        given.is_none() || value != *given
    });
    card
}

/// A stored vCard for somebody who may not see the profile. It lacks the fields that the profile sets, because a client that saves
/// an outdated copy stores their earlier values. A name that the user has chosen keeps the audience that she gave it.
pub fn vcard_for_strangers(mut card: Element, profile: &Profile) -> Element {
    card.retain_children(|child| match child.name() {
        "FN" | "N" | "NICKNAME" => assigned_names::assigned_in(profile).is_none(),
        "EMAIL" => profile.email.is_none(),
        "TEL" => profile.phone.is_none(),
        _ => true,
    });
    card
}

impl AccountChanges {
    /// Replaces an account's profile. Rosters, the nickname and the user search follow in the background.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn set_profile(
        &self,
        account: &BareJid,
        id: AccountId,
        profile: Profile,
    ) -> Result<(), Error> {
        let (old, new) = (self.storage.profile_get(id).await?, cleaned(profile));
        if old == new {
            return Ok(());
        }
        if old.name.is_none() && new.name.is_some() {
            self.remove_public_name(account, id).await?;
        }
        former_profile::record(&*self.storage, id, &old, &new, clock::timestamp()).await?;
        assigned_names::store_profile(&*self.storage, id, &new).await?;
        if assigned_names::assigned_in(&old) != assigned_names::assigned_in(&new) {
            self.cache.forget(account.as_str());
        }
        // This starts the background work, which profiles have in common with shared groups.
        self.groups().changed(account.domain());
        Ok(())
    }

    /// Deletes a vCard with nothing but a full name, which versions before 0.2 created for the accounts of a source.
    async fn remove_public_name(&self, account: &BareJid, id: AccountId) -> Result<(), Error> {
        let card = self
            .storage
            .vcard_get(id)
            .await?
            .and_then(|card| Element::parse_stored(card.xml).ok());
        if card.is_some_and(|card| card.children().all(|child| child.is("FN", ns::VCARD)))
            && self
                .cache
                .load(account)
                .await?
                .is_some_and(|cached| cached.status.source != AccountSource::Local)
        {
            self.storage.vcard_set(id, None).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_loses_bidirectional_overrides_but_keeps_marks() {
        for (given, kept) in [
            ("\u{202e}greB annA\u{202c}", Some("greB annA")),
            ("Anna \u{2067} \u{7} Berg", Some("Anna Berg")),
            ("\u{5d3}\u{5df}\u{200f}", Some("\u{5d3}\u{5df}\u{200f}")),
            ("\u{202e}", None),
        ] {
            assert_eq!(named(given).name.as_deref(), kept);
        }
    }

    #[test]
    fn a_picture_needs_a_web_url() {
        assert!(is_picture_url("https://cdn.example/安娜.png?sig=1"));
        let long = format!("https://a.example/{}", "a".repeat(PICTURE_URL_BYTES_MAX));
        for text in ["", "https://", "javascript:1", "https://a b", long.as_str()] {
            assert!(!is_picture_url(text), "{text}");
        }
    }
}
