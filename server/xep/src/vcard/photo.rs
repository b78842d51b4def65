//! Who may see the photo in a vCard.
//!
//! The photo is a copy of the PEP avatar, and has the same readers (XEP-0398 §7). No access model describes the people who know
//! a user, so a client asks for those with a *mark*: `<restricted/>` in `<PHOTO/>`. The avatar is then for contacts, and the
//! vCard also shows it to the accounts of the same host and to fellow members. The mark stays in the stored vCard until the
//! photo is removed or replaced through PEP. No reader gets it, so a client that writes a vCard back does not send it by
//! accident.

use eider_core::account::cache::CachedAccount;
use eider_core::account::profile;
use eider_pubsub::AccessModel;
use eider_xmpp::element::Element;
use eider_xmpp::error::StanzaError;
use eider_xmpp::ns;
use eider_xmpp::payload::vcard;

use super::VCards;
use crate::{Request, storage_error};

const MARK: &str = "restricted";

pub(super) fn is_marked(card: &Element) -> bool {
    let photo = card.child("PHOTO", ns::VCARD);
    photo.is_some_and(|photo| photo.has(MARK, ns::EIDER_PHOTO))
}

/// Adds or removes the mark. A vCard without a photo has none.
pub(super) fn with_mark(mut card: Element, is_wanted: bool) -> Element {
    let is_wanted = is_wanted && vcard::photo(&card).is_some();
    if is_marked(&card) == is_wanted {
        return card;
    }
    let Some(mut photo) = card.child("PHOTO", ns::VCARD).cloned() else {
        return card;
    };
    photo.retain_children(|child| !child.is(MARK, ns::EIDER_PHOTO));
    photo = photo.with_children(is_wanted.then(|| Element::new(MARK, ns::EIDER_PHOTO)));
    card.retain_children(|child| !child.is("PHOTO", ns::VCARD));
    card.with_child(photo)
}

/// Whether anybody may read those of the avatar nodes that exist.
fn are_open(models: &[Option<AccessModel>]) -> bool {
    models
        .iter()
        .all(|model| matches!(model, None | Some(AccessModel::Open)))
}

impl VCards {
    /// Whether a `new` vCard restricts a photo that would otherwise be public. The mark never adds readers to an avatar that its
    /// owner has limited in another way.
    pub(super) async fn restricts_photo(
        &self,
        request: &Request,
        new: &Element,
        stored: Option<&Element>,
    ) -> Result<bool, StanzaError> {
        if !is_marked(new) || vcard::photo(new).is_none() {
            return Ok(false);
        }
        if stored.and_then(vcard::photo).is_none() {
            return Ok(true);
        }
        let models = self.avatars.pep().avatar_access(&request.to).await?;
        Ok(are_open(&models))
    }

    /// A stored vCard without its photo, unless anybody may see that. `models` are the access models of the avatar nodes.
    pub fn with_public_photo_only(mut card: Element, models: &[Option<AccessModel>]) -> Element {
        if is_marked(&card) || !are_open(models) {
            card.retain_children(|child| !child.is("PHOTO", ns::VCARD));
        }
        card
    }

    /// The stored vCard of `owner`, without its photo if the requester may not see that.
    pub(super) async fn without_private_photo(
        &self,
        request: &Request,
        owner: &CachedAccount,
        mut card: Element,
    ) -> Result<Element, StanzaError> {
        if !request.is_own()
            && card.has("PHOTO", ns::VCARD)
            && !self.shows_photo(request, owner, &card).await?
        {
            card.retain_children(|child| !child.is("PHOTO", ns::VCARD));
        }
        Ok(with_mark(card, false))
    }

    async fn shows_photo(
        &self,
        request: &Request,
        owner: &CachedAccount,
        card: &Element,
    ) -> Result<bool, StanzaError> {
        let pep = self.avatars.pep();
        // If the owner has given the nodes another access model since, that one decides.
        let is_restricted = is_marked(card)
            && (pep.avatar_access(&request.to).await?.iter())
                .all(|model| matches!(model, None | Some(AccessModel::Presence)));
        if !is_restricted {
            return pep.shows_avatar(&request.to, &request.from).await;
        }

        let reader = request.from.bare();
        let sees_profile = profile::is_shown_to(&self.cache, owner, &reader).await;
        if sees_profile.map_err(|error| storage_error(&error))? {
            return Ok(true);
        }
        self.conversations
            .is_fellow_member(&request.config, owner, reader.as_str())
            .await
            .map_err(|error| storage_error(&error))
    }
}
