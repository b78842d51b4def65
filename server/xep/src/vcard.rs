//! XEP-0054: vcard-temp
//!
//! An account can also have a *profile*: a name and details from an administrator, an invitation or an account source. Anybody
//! can read a vCard, so the profile is stored separately, and added only for users of the same host and for contacts.
//!
//! A user has one name. A new one in her vCard replaces the name of her profile, unless that is assigned, and her nickname. If the
//! vCard has `<restricted/>`, the name is stored only in her profile, so that strangers cannot read it.

mod photo;

use std::sync::Arc;

use eider_base::clock;
use eider_config::Feature;
use eider_core::account::assigned_names::{check_chosen, names_in, remove_other_names};
use eider_core::account::cache::{AccountCache, CachedAccount};
use eider_core::account::{former_profile, profile, user_search, vcard_fields};
use eider_core::conversations::Conversations;
use eider_core::names;
use eider_core::roster::Rosters;
use eider_storage::{AccountId, Profile, Storage, VCard};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::ns;
use eider_xmpp::payload::vcard;

use crate::avatar::Avatars;
use crate::{Access, Answer, Request, Route, Spec, Status, Target, handler, storage_error};

pub(crate) const SPEC: Spec = Spec {
    number: 54,
    name: "vcard-temp",
    version: "1.3.0",
    status: Status::Complete,
    note: "",
    features: &[
        (Target::Server, ns::VCARD),
        (Target::Account, ns::VCARD),
        (Target::Account, ns::EIDER_NAMES),
    ],
    switch: Some(Feature::Vcard),
};

/// Handles requests for the vCards of accounts.
pub struct VCards {
    pub storage: Arc<dyn Storage>,
    pub cache: Arc<AccountCache>,
    pub rosters: Arc<Rosters>,
    /// Finds the fellow members, who may see a restricted photo or name.
    pub conversations: Conversations,
    /// Keeps PEP avatars in step with vCard photos.
    pub avatars: Arc<Avatars>,
}

impl VCards {
    /// The route for reading and writing vCards.
    pub fn routes(self: &Arc<Self>) -> Vec<Route> {
        vec![Route {
            target: Target::Account,
            ns: ns::VCARD,
            name: "vCard",
            access: Access::Anyone,
            switch: Some(Feature::Vcard),
            handler: handler(
                self,
                |this, request| async move { this.answer(&request).await },
            ),
        }]
    }

    async fn answer(&self, request: &Request) -> Answer {
        if request.set && !request.is_own() {
            return Err(StanzaError::new(StanzaCondition::Forbidden));
        }
        let cached = self
            .cache
            .load(&request.to)
            .await
            .map_err(|error| storage_error(&error))?;
        let cached = cached.ok_or_else(|| StanzaError::new(StanzaCondition::ServiceUnavailable))?;
        if request.set {
            self.set(request, cached.id).await?;
            return Ok(None);
        }
        let found = self.storage.vcard_get(cached.id).await;
        let found = found.map_err(|error| storage_error(&error))?;
        let read = found.and_then(|found| Element::parse_stored(found.xml).ok());
        let mut read = match read {
            Some(card) => Some(self.without_private_photo(request, &cached, card).await?),
            None => None,
        };
        if let (Some(card), Some(assigned)) = (&mut read, &cached.assigned_name)
            && is_from_same_host(request)
        {
            remove_other_names(card, assigned, &request.to);
        }
        let read = self.apply_profile(request, &cached, read).await;
        match read.map_err(|error| storage_error(&error))? {
            Some(card) => Ok(Some(card)),
            // §3.1 also allows an error, but Psi+ shows that to its user.
            None if request.is_own() => Ok(Some(vcard::empty())),
            // §3.3: other users must not be able to distinguish a missing vCard from a missing account.
            None => Err(StanzaError::new(StanzaCondition::ServiceUnavailable)),
        }
    }

    /// Passes the name of a new vCard on to the profile, or else to the nickname. `old` is the name of the stored vCard.
    async fn follow_name(
        &self,
        request: &Request,
        account: AccountId,
        sent: &Element,
        given: &Profile,
        old: Option<&str>,
    ) -> Result<(), StanzaError> {
        // A restricted name does not become public, so it may be a former name of the profile.
        let sent = if restricts_name(sent) {
            &request.payload
        } else {
            sent
        };
        let new = display_name(sent);
        if given.name.is_some() || (new.is_some() && restricts_name(sent)) {
            // Some clients write a vCard with nothing but a photo, so only an empty field removes the name.
            let has_field = |name: &str| sent.has(name, ns::VCARD);
            if new.is_none() && !has_field("FN") && !has_field("NICKNAME") {
                return Ok(());
            }
            let (groups, name) = (&self.rosters.groups, new.as_deref().unwrap_or_default());
            // A name for contacts only passes that audience on. `<restricted/>` never widens it.
            let is_restricted = given.is_name_restricted;
            let storage = &*self.storage;
            profile::choose_name(storage, groups, &request.to, account, name, is_restricted)
                .await?;
            // The nickname follows in the background, but only from a name that has been published there.
            if new.is_some() || !given.is_name_chosen {
                return Ok(());
            }
        }

        let old = given.name.as_deref().or(old);
        let host = request.config.host(request.to.domain());
        if new.as_deref() == old || !host.is_some_and(|host| host.has(Feature::Pep)) {
            return Ok(());
        }
        let pep = self.avatars.pep();
        pep.follow_name(&request.to, old, new.as_deref()).await
    }

    /// Adds the account's profile to its vCard if the requester may see it, and otherwise hides the fields that it sets.
    async fn apply_profile(
        &self,
        request: &Request,
        account: &CachedAccount,
        card: Option<Element>,
    ) -> Result<Option<Element>, eider_storage::Error> {
        let reader = request.from.bare();
        let mut stored = self.storage.profile_get(account.id).await?;
        let is_visible = stored == Profile::default()
            || profile::is_shown_to(&self.cache, account, &reader).await?;
        // Without a local account, only a contact sees the profile.
        if is_visible
            && stored.is_name_restricted
            && !request.is_own()
            && let Some(viewer) = self.cache.load_local(&reader).await?
        {
            let owner = [account.bare().as_str().to_owned()];
            let withheld = names::withheld(&self.conversations, &viewer, &owner).await?;
            if !withheld.is_empty() {
                stored = profile::without_name(stored);
            }
        }
        Ok(if is_visible {
            profile::add_to_vcard(card, &stored)
        } else {
            card.map(|card| profile::vcard_for_strangers(card, &stored))
        })
    }

    async fn set(&self, request: &Request, account: AccountId) -> Result<(), StanzaError> {
        let given = self
            .storage
            .profile_get(account)
            .await
            .map_err(|error| storage_error(&error))?;
        let stored = self.storage.vcard_get(account).await;
        let stored = stored.map_err(|error| storage_error(&error))?;
        let stored = stored.and_then(|stored| Element::parse_stored(stored.xml).ok());
        let public_name = stored.as_ref().and_then(display_name);

        let (sent, now) = (request.payload.clone(), clock::timestamp());
        let sent =
            former_profile::remove_from(&*self.storage, account, sent, stored.as_ref(), now).await;
        let sent = sent.map_err(|error| storage_error(&error))?;
        let mut card = public_part(&sent, &given, public_name.as_deref());
        // Her vCard has shown her the profile's photo, so this one may be an earlier photo of the profile from an outdated copy.
        if given.photo.is_some() && stored.as_ref().and_then(vcard::photo).is_none() {
            card = photo::with_mark(card, true);
        }
        let restricts = self
            .restricts_photo(request, &card, stored.as_ref())
            .await?;
        let card = photo::with_mark(
            card,
            restricts || stored.as_ref().is_some_and(photo::is_marked),
        );
        let xml = card.to_xml();
        if xml.len() > request.config.limits.vcard_bytes as usize {
            return Err(StanzaError::over("vcard_bytes"));
        }
        // A new name must not be assigned to another user. The names of the stored vCard may stay.
        let kept = stored.as_ref().map(names_in).unwrap_or_default();
        check_chosen(&*self.storage, &request.to, &names_in(&card), &kept).await?;
        self.follow_name(request, account, &sent, &given, public_name.as_deref())
            .await?;

        let photo = vcard::photo(&card);
        let photo_hash = photo.as_ref().map(Avatars::hash).unwrap_or_default();
        let written = VCard {
            xml,
            photo_hash: photo_hash.clone(),
        };
        let before = self.avatars.current(account).await?.unwrap_or_default();

        // PEP comes first. Once the vCard is stored, a repeated request no longer changes the photo, and would publish nothing.
        self.avatars
            .publish_photo(
                &request.to,
                account,
                photo.as_ref(),
                &before,
                &photo_hash,
                restricts,
            )
            .await?;
        if let Some(old) = &stored {
            let recorded = vcard_fields::record_removed(&*self.storage, account, old, &card).await;
            recorded.map_err(|error| storage_error(&error))?;
        }
        let set = self.storage.vcard_set(account, Some(&written)).await;
        set.map_err(|error| storage_error(&error))?;
        self.avatars
            .vcard_written(request, account, &before, &photo_hash);

        self.update_lists(request, account, given.name, &card).await
    }

    /// Updates the user search and the shared groups after a vCard was stored. `given_name` is the name of the profile.
    async fn update_lists(
        &self,
        request: &Request,
        account: AccountId,
        given_name: Option<String>,
        card: &Element,
    ) -> Result<(), StanzaError> {
        // A failure is reported only at the end, because the vCard is already stored.
        let indexed = user_search::vcard_changed(&*self.storage, &request.to, account).await;
        // Shared groups list the account under the name from its profile, or else from its vCard. If that differs from the name
        // in their cached `view` of the account, the host's groups must be read again.
        let name = given_name.or_else(|| user_search::name_in_vcard(&request.to, card));
        if self
            .rosters
            .groups
            .view(account)
            .is_some_and(|view| view.name() != name.as_deref())
        {
            self.rosters.groups.changed(request.to.domain());
        }
        indexed.map_err(|error| storage_error(&error))
    }
}

/// Whether another user of the account's host asks, or somebody in one of its rooms who is known only by a nickname.
fn is_from_same_host(request: &Request) -> bool {
    let domain = request.from.domain();
    let host = request.config.host(request.to.domain());
    !request.is_own()
        && host.is_some_and(|host| domain == host.name || domain == host.rooms_domain())
}

const RESTRICTED: &str = "restricted";

/// Whether a new vCard asks to keep its name from strangers.
fn restricts_name(card: &Element) -> bool {
    card.has(RESTRICTED, ns::EIDER_NAMES)
}

/// The name in a vCard, in the form that a profile would have.
fn display_name(card: &Element) -> Option<String> {
    profile::chosen(&profile::name_in(card)?).name
}

/// Clients write back the vCard that they have read. This removes the profile's values, which would otherwise become public. A
/// name that replaces a chosen one keeps its audience: it is public only if the old one is `public_name`.
fn public_part(card: &Element, given: &Profile, public_name: Option<&str>) -> Element {
    let mut private = given.clone();
    if given.is_name_chosen {
        let is_public = given.name.as_deref() == public_name;
        private.name = if is_public {
            None
        } else {
            profile::name_in(card)
        };
    }
    let mut public = profile::remove_from_vcard(card.clone(), &private);
    if restricts_name(card) {
        public.retain_children(|child| !child.is(RESTRICTED, ns::EIDER_NAMES));
        let restricted = Profile {
            name: profile::name_in(card),
            ..Profile::default()
        };
        public = profile::remove_from_vcard(public, &restricted);
    }
    public
}
