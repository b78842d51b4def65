//! XEP-0398: User Avatar to vCard-Based Avatars Conversion. Keeps an account's PEP avatar (XEP-0084) and its vCard avatar
//! (XEP-0153) the same.
//!
//! An avatar is two PEP nodes: one has the image, and the other its metadata. A *profile* is the name and photo that an account
//! gets from an administrator, an invitation or an account source, as opposed to the vCard that its user writes.

use std::sync::{Arc, Weak};

use aws_lc_rs::digest;
use eider_base::metrics::Metrics;
use eider_config::Feature;
use eider_core::account::vcard_fields::record_removed;
use eider_core::presence::{Presence, PresenceStamp};
use eider_storage::{AccountId, Profile, Storage, VCard};
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::vcard::{self, Photo, Update};
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;
use quick_cache::sync::Cache;

use crate::pep::Pep;
use crate::{Request, Spec, Status, Target, storage_error};

pub(crate) const SPEC: Spec = Spec {
    number: 398,
    name: "User Avatar to vCard-Based Avatars Conversion",
    version: "1.0.1",
    status: Status::Complete,
    note: "",
    features: &[(Target::Account, ns::PEP_VCARD_CONVERSION)],
    switch: Some(Feature::Vcard),
};

pub(crate) const AVATAR_SPEC: Spec = Spec {
    number: 84,
    name: "User Avatar",
    version: "1.1.4",
    status: Status::Complete,
    note: "through PEP (XEP-0163)",
    features: &[],
    switch: Some(Feature::Pep),
};

pub(crate) const UPDATE_SPEC: Spec = Spec {
    number: 153,
    name: "vCard-Based Avatars",
    version: "1.1.1",
    status: Status::Complete,
    note: "the server adds the avatar's hash to presence (XEP-0398)",
    features: &[],
    switch: Some(Feature::Vcard),
};

/// Synchronises vCard photos with PEP avatars, and adds their hash to presence.
pub struct Avatars {
    storage: Arc<dyn Storage>,
    pep: Arc<Pep>,
    presence: Weak<Presence>,
    /// The hash of each account's avatar, cached for [`Avatars::current`].
    hashes: Cache<AccountId, Option<Arc<str>>>,
    /// Whether strangers may see each account's avatar.
    public: Cache<AccountId, bool>,
}

pub struct AvatarParts {
    pub storage: Arc<dyn Storage>,
    pub pep: Arc<Pep>,
    /// Rebroadcasts an account's presence when its avatar has changed.
    pub presence: Weak<Presence>,
    /// The capacity of each of the two caches, in accounts.
    pub entries: usize,
}

impl Avatars {
    /// Clears the cache when this server takes over accounts from another cluster member, where their avatars may have changed.
    pub fn forget_all(&self) {
        self.hashes.clear();
        self.public.clear();
    }

    /// Like [`Avatars::forget_all`], but keeps the accounts that this member has been serving.
    pub fn forget_except(&self, is_current: impl Fn(AccountId) -> bool) {
        self.hashes.retain(|account, _| is_current(*account));
        self.public.retain(|account, _| is_current(*account));
    }

    /// Invalidates the hash of an account whose vCard was replaced in storage.
    pub fn forget(&self, account: AccountId) {
        self.hashes.remove(&account);
        self.public.remove(&account);
    }

    pub fn new(parts: AvatarParts) -> Avatars {
        Avatars {
            storage: parts.storage,
            pep: parts.pep,
            presence: parts.presence,
            hashes: Cache::new(parts.entries),
            public: Cache::new(parts.entries),
        }
    }

    pub(crate) fn pep(&self) -> &Pep {
        &self.pep
    }

    /// Rebroadcasts the account's presence with the new hash, after the request is answered.
    fn announce(&self, request: &Request) {
        if let Some(presence) = self.presence.upgrade() {
            let account = request.to.clone();
            let again = async move { presence.announce_again(&account).await };
            request.afterwards.set(again);
        }
    }

    /// The photo's hash in presence: SHA-1 in lower-case hexadecimal.
    pub fn hash(photo: &Photo) -> String {
        let hash = digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, &photo.bytes);
        vcard::hex(hash.as_ref())
    }

    /// Notes the hash of a vCard that has been stored, and announces it if it is new.
    pub(crate) fn vcard_written(
        &self,
        request: &Request,
        id: AccountId,
        old_hash: &str,
        hash: &str,
    ) {
        self.hashes.insert(id, Some(hash.into()));
        if old_hash != hash {
            self.announce(request);
        }
    }

    /// §3.2: publishes the photo of a new vCard as the PEP avatar, or removes the avatar if there is no photo. The hashes are
    /// those of the old and the new photo. A first photo is public, like the vCard. A later one keeps the avatar's audience.
    /// With `restricts`, only contacts may read the nodes from now on. Only a temporary failure is an error.
    pub(crate) async fn publish_photo(
        &self,
        account: &BareJid,
        id: AccountId,
        photo: Option<&Photo>,
        old_hash: &str,
        hash: &str,
        restricts: bool,
    ) -> Result<(), StanzaError> {
        if old_hash == hash && !restricts {
            return Ok(());
        }

        let changes = match photo {
            Some(photo) => publish_requests(photo, hash),
            None => removal_requests(old_hash),
        };
        for change in changes {
            let published = if restricts {
                self.publish_with_access(account, change, "presence").await
            } else if old_hash.is_empty() {
                self.publish_with_access(account, change, "open").await
            } else {
                let pubsub = Element::new("pubsub", ns::PUBSUB).with_child(change);
                self.pep.publish(account, &pubsub).await
            };
            self.public.remove(&id);

            if let Err(error) = published {
                if is_temporary(&error) {
                    return Err(error);
                }
                tracing::debug!(%account, %error, "the avatar does not follow the vCard");
                break;
            }
        }
        Ok(())
    }

    /// Publishes an item to a node with this access model. A node with another one is deleted first, so that its older items get
    /// no new readers.
    async fn publish_with_access(
        &self,
        account: &BareJid,
        publish: Element,
        model: &str,
    ) -> Result<(), StanzaError> {
        let delete =
            Element::new("delete", ns::PUBSUB_OWNER).with_attr_opt("node", publish.attr("node"));
        let pubsub = Element::new("pubsub", ns::PUBSUB)
            .with_child(publish)
            .with_child(access_model(model));
        match self.pep.publish(account, &pubsub).await {
            // The node exists with another access model.
            Err(error) if error.condition == StanzaCondition::Conflict => {}
            result => return result,
        }
        let delete = Element::new("pubsub", ns::PUBSUB_OWNER).with_child(delete);
        self.pep.publish(account, &delete).await?;
        self.pep.publish(account, &pubsub).await
    }

    /// Publishes a profile's name (XEP-0172) and photo to the account's contacts, if they differ from the last ones. `before` is
    /// the result of the previous call. The photo does not replace an avatar that the user has set, and only a name that she has
    /// chosen is published to a node whose access model is not `presence`.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn publish_profile(
        &self,
        account: &BareJid,
        id: AccountId,
        profile: &Profile,
        before: &str,
    ) -> Result<String, StanzaError> {
        // `before` has the form `HASH/NAME`: the photo's hash and the name that were last published.
        let (old_hash, old_name) = before.split_once('/').unwrap_or_default();
        let (photo, name) = (
            eider_core::account::profile::photo(profile),
            profile.name.as_deref().unwrap_or_default(),
        );
        let hash = photo.as_ref().map(Self::hash).unwrap_or_default();
        let mut changes = Vec::new();
        let is_assigned = profile.name.is_some() && !profile.is_name_chosen;
        let is_due =
            is_assigned && (name != old_name || self.pep.has_other_nickname(account, name).await?);
        if name != old_name && !is_assigned {
            let new = profile.name.as_deref();
            self.pep.follow_name(account, Some(old_name), new).await?;
        } else if is_due {
            changes.push(publish(
                ns::NICK,
                Some("current"),
                Element::new("nick", ns::NICK).with_text(name),
            ));
        }
        if hash != old_hash && self.current(id).await?.is_none_or(|own| own.is_empty()) {
            changes.extend(photo.map_or_else(
                || removal_requests(old_hash),
                |photo| publish_requests(&photo, &hash),
            ));
        }
        let mut is_complete = true;
        for change in changes {
            let options = (change.name() == "publish").then(|| access_model("presence"));
            let pubsub = Element::new("pubsub", ns::PUBSUB)
                .with_child(change)
                .with_children(options);
            match self.pep.publish(account, &pubsub).await {
                Err(error) if is_temporary(&error) => {
                    return Err(error);
                }
                Err(error) => {
                    is_complete = false;
                    tracing::debug!(%account, %error, "a part of the profile is not published");
                }
                Ok(()) => {}
            }
        }
        // A node with another audience does not get the assigned name, but must not keep an earlier nickname.
        if is_due && !is_complete && self.pep.has_other_nickname(account, name).await? {
            self.pep.set_nickname(account, "").await?;
        }
        if is_assigned {
            self.pep.remove_other_vcard4_names(account, name).await?;
        }
        Ok(format!("{hash}/{name}"))
    }

    /// Checks whether a completed pubsub request changed the account's avatar. Any change to the metadata node can: a publish,
    /// retract, purge or delete.
    ///
    /// # Errors
    /// If the vCard cannot be updated. Publishing again repairs it.
    pub async fn after(&self, request: &Request) -> Result<(), StanzaError> {
        let is_about = |node: &str| {
            request
                .payload
                .children()
                .any(|part| part.attr("node") == Some(node))
        };
        let id = request.session.as_ref().and_then(|session| session.account);
        let Some(id) = id.filter(|_| request.set && request.is_own()) else {
            return Ok(());
        };
        if is_about(ns::AVATAR_DATA) || is_about(ns::AVATAR_METADATA) {
            self.public.remove(&id);
        }
        if is_about(ns::AVATAR_METADATA) {
            self.metadata_changed(request, id).await?;
        }
        Ok(())
    }

    /// §3.1: copies a changed PEP avatar to the vCard, or removes the photo if the avatar was removed.
    async fn metadata_changed(&self, request: &Request, id: AccountId) -> Result<(), StanzaError> {
        let Some(metadata) = self.item(&request.to, ns::AVATAR_METADATA, None).await? else {
            return Ok(());
        };
        let photo = match metadata {
            // Metadata without any children means that there is no avatar.
            Some(metadata) if metadata.first_child().is_some() => {
                let Some(photo) = self.published(&request.to, &metadata).await? else {
                    return Ok(());
                };
                Some(photo)
            }
            _ => None,
        };
        let hash = photo.as_ref().map(Self::hash).unwrap_or_default();
        if *self.current(id).await?.unwrap_or_default() == *hash {
            return Ok(());
        }

        let stored = self.storage.vcard_get(id).await;
        let stored = stored.map_err(|error| storage_error(&error))?;
        let card = stored.and_then(|stored| Element::parse_stored(stored.xml).ok());
        let old = card.unwrap_or_else(vcard::empty);
        let card = vcard::with_photo(old.clone(), photo.as_ref());
        let recorded = record_removed(&*self.storage, id, &old, &card).await;
        recorded.map_err(|error| storage_error(&error))?;
        let written = VCard {
            xml: card.to_xml(),
            photo_hash: hash.clone(),
        };
        let set = self.storage.vcard_set(id, Some(&written)).await;
        set.map_err(|error| storage_error(&error))?;

        self.hashes.insert(id, Some(hash.into()));
        self.announce(request);
        Ok(())
    }

    /// The image that `metadata` describes. `None` if it is missing, is malformed or does not match its hash.
    async fn published(
        &self,
        account: &BareJid,
        metadata: &Element,
    ) -> Result<Option<Photo>, StanzaError> {
        // An `<info/>` with a URL describes an image outside PEP.
        let Some(info) = metadata
            .children()
            .find(|info| info.is("info", ns::AVATAR_METADATA) && info.attr("url").is_none())
        else {
            return Ok(None);
        };
        let Some(id) = info.attr("id") else {
            return Ok(None);
        };

        let data = self
            .item(account, ns::AVATAR_DATA, Some(id))
            .await?
            .flatten();
        let bytes = data.and_then(|data| vcard::decode(&data.text()));
        let photo = bytes.map(|bytes| Photo::new(bytes, info.attr("type").unwrap_or_default()));
        Ok(photo.filter(|photo| Self::hash(photo) == id))
    }

    /// The payload of an item, or of the newest one: `Some(None)` if there is none, `None` if the node refuses the request. Only
    /// a temporary failure is an error.
    async fn item(
        &self,
        account: &BareJid,
        node: &str,
        id: Option<&str>,
    ) -> Result<Option<Option<Element>>, StanzaError> {
        let wanted = id.map(|id| Element::new("item", ns::PUBSUB).with_attr("id", id));
        let items = Element::new("items", ns::PUBSUB)
            .with_attr("node", node)
            .with_attr_opt("max_items", id.is_none().then_some("1"))
            .with_children(wanted);
        let pubsub = Element::new("pubsub", ns::PUBSUB).with_child(items);
        let answer = match self.pep.items(account, &pubsub).await {
            Ok(Some(answer)) => answer,
            Err(error) if error.condition == StanzaCondition::ItemNotFound => {
                return Ok(Some(None));
            }
            Err(error) if is_temporary(&error) => {
                return Err(error);
            }
            Ok(None) | Err(_) => return Ok(None),
        };
        let items = answer.child("items", ns::PUBSUB);
        Ok(items.map(|items| items.first_child().and_then(Element::first_child).cloned()))
    }

    /// The hash of the account's photo, empty if its vCard has none. `None` if there is no vCard.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn current(&self, id: AccountId) -> Result<Option<Arc<str>>, StanzaError> {
        if let Some(hash) = self.hashes.get(&id) {
            return Ok(hash);
        }
        let card = self.storage.vcard_get(id).await;
        let card = card.map_err(|error| storage_error(&error))?;
        let hash = card.map(|card| Arc::<str>::from(card.photo_hash));
        self.hashes.insert(id, hash.clone());
        Ok(hash)
    }

    /// Whether strangers may see the avatar of the account that sends a presence. False if that cannot be read.
    async fn is_public(&self, id: AccountId, presence: &Stanza) -> bool {
        let Some(account) = presence.from().map(Jid::bare) else {
            return false;
        };
        // The host's own address has no subscription and no affiliation.
        let Ok(stranger) = Jid::parse(account.domain()) else {
            return false;
        };
        let read = self.pep.shows_avatar(&account, &stranger);
        self.public
            .get_or_insert_async(&id, Box::pin(read))
            .await
            .unwrap_or(false)
    }

    /// Adds the hash of the account's photo to an available presence, unless the client states that it has no photo. An account
    /// without a photo gets an empty `<photo/>` (XEP-0153 §4.1), because contacts would otherwise keep the old one.
    async fn with_photo_hash(&self, id: AccountId, presence: &Stanza) -> Stanza {
        let client_update = presence.child("x", ns::VCARD_UPDATE);
        if vcard::parse_update(client_update.as_ref()) == Update::NoPhoto {
            return presence.clone();
        }
        let Ok(Some(hash)) = self.current(id).await else {
            return presence.clone();
        };
        if vcard::parse_update(client_update.as_ref()) == Update::Hash(hash.to_string()) {
            return presence.clone();
        }
        // Presence with a recipient may go to an anonymous room, where the hash of a private avatar would identify its owner.
        if presence.to().is_some() && !hash.is_empty() && !self.is_public(id, presence).await {
            return presence.clone();
        }
        let update = vcard::update(&hash).into();
        let stale = |child: &eider_xmpp::stanza::Child<'_>| child.is("x", ns::VCARD_UPDATE);
        presence.rewrite().strip(&stale).append(&update).build()
    }

    pub fn measure(&self, metrics: &Metrics) {
        metrics.cache(
            "avatar_hashes",
            self.hashes.weight(),
            self.hashes.capacity(),
        );
    }
}

/// An exceeded limit has the same error type as a database error, but repeating the request does not help.
pub(crate) fn is_temporary(error: &StanzaError) -> bool {
    error.kind == ErrorType::Wait && error.limit.is_none()
}

/// The requests that publish a photo as the avatar (XEP-0084 §3.1 and §3.2).
fn publish_requests(photo: &Photo, hash: &str) -> Vec<Element> {
    let data = Element::new("data", ns::AVATAR_DATA).with_text(vcard::encode(&photo.bytes));
    let info = Element::new("info", ns::AVATAR_METADATA)
        .with_attr("id", hash)
        .with_attr("bytes", photo.bytes.len().to_string())
        .with_attr("type", photo.media_type.as_str());
    let metadata = Element::new("metadata", ns::AVATAR_METADATA).with_child(info);
    vec![
        publish(ns::AVATAR_DATA, Some(hash), data),
        publish(ns::AVATAR_METADATA, Some(hash), metadata),
    ]
}

/// The requests that disable the avatar (XEP-0084 §3.5) and retract the image with this hash.
fn removal_requests(hash: &str) -> Vec<Element> {
    let item = Element::new("item", ns::PUBSUB).with_attr("id", hash);
    let retract = Element::new("retract", ns::PUBSUB)
        .with_attr("node", ns::AVATAR_DATA)
        .with_child(item);
    let metadata = Element::new("metadata", ns::AVATAR_METADATA);
    vec![publish(ns::AVATAR_METADATA, None, metadata), retract]
}

/// XEP-0060 §7.1.5: the precondition that a node has this access model.
fn access_model(model: &str) -> Element {
    let field = |(name, value): (&str, &str)| {
        Element::new("field", ns::DATA_FORMS)
            .with_attr("var", name)
            .with_child(Element::new("value", ns::DATA_FORMS).with_text(value))
    };
    let fields = [
        ("FORM_TYPE", ns::PUBSUB_PUBLISH_OPTIONS),
        ("pubsub#access_model", model),
    ];
    let form = Element::new("x", ns::DATA_FORMS)
        .with_attr("type", "submit")
        .with_children(fields.map(field));
    Element::new("publish-options", ns::PUBSUB).with_child(form)
}

pub(crate) fn publish(node: &str, id: Option<&str>, payload: Element) -> Element {
    let item = Element::new("item", ns::PUBSUB)
        .with_attr_opt("id", id)
        .with_child(payload);
    Element::new("publish", ns::PUBSUB)
        .with_attr("node", node)
        .with_child(item)
}

impl PresenceStamp for Avatars {
    /// XEP-0398 §4.
    fn stamp<'a>(&'a self, account: AccountId, presence: &'a Stanza) -> BoxFuture<'a, Stanza> {
        Box::pin(self.with_photo_hash(account, presence))
    }
}
