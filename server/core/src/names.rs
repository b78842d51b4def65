//! The names of people and groups and the pictures of people, as one account may see them. The conversation list and push
//! notifications use them.
//!
//! The name in the viewer's own roster comes first. Otherwise a person has the name of their profile, and a local room that of its
//! configuration. `account/reach.rs` and `account/profile.rs` decide who may see these.
//!
//! A *restricted* name is withheld from everybody but its owner, her contacts, and the fellow members of her private rooms.

use std::collections::{HashMap, HashSet};

use eider_config::{Config, Feature};
use eider_storage::{Error, Storage, StoredName};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::privacy::Traffic;
use futures_util::future::BoxFuture;
use serde::Deserialize;

use crate::account::cache::{AccountCache, CachedAccount};
use crate::account::profile;
use crate::account::reach::PrivacyList;
use crate::conversations::Conversations;
use crate::roster::subscription::State;

/// A longer name in a vCard is cut.
const CHOSEN_CHARACTERS_MAX: usize = 100;
/// Each can have a photo.
const VCARDS_PER_QUERY: usize = 20;

/// The part of a room's stored configuration that has its name, and tells whether it is private.
#[derive(Default, Deserialize)]
#[serde(default)]
struct RoomConfig {
    name: String,
    members_only: bool,
    shows_jids: bool,
    includes_everybody: bool,
}

fn room_config(stored: &StoredName) -> Option<RoomConfig> {
    serde_json::from_slice(stored.room_config.as_ref()?).ok()
}

/// Whether the address is a room for members only that shows addresses, other than a channel for everybody.
pub(crate) fn is_private_room(stored: &StoredName) -> bool {
    room_config(stored)
        .is_some_and(|room| room.members_only && room.shows_jids && !room.includes_everybody)
}

/// How a list presents a person or a room.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Label {
    pub name: Option<String>,
    pub picture_url: Option<String>,
}

/// Returns the labels that `viewer` may see, by bare JID. An address with an empty one is left out. It takes one query, and more
/// only for people who are on another host or block somebody, or whose restricted name depends on a room that they share.
///
/// A room's own rules are not checked here, so the caller must pass only rooms that the viewer may read or is invited to.
pub fn visible<'a>(
    conversations: &'a Conversations,
    viewer: &'a CachedAccount,
    addresses: &'a [String],
) -> BoxFuture<'a, Result<HashMap<String, Label>, Error>> {
    Box::pin(async move {
        let mut names = HashMap::new();
        if addresses.is_empty() {
            return Ok(names);
        }
        let storage = &*conversations.storage;
        for stored in storage.profile_names(Some(viewer.id), addresses).await? {
            let label = label_of(conversations, viewer, &stored).await?;
            if label != Label::default() {
                names.insert(stored.address, label);
            }
        }
        Ok(names)
    })
}

/// Like [`visible`], for addresses that the viewer has chosen. It reveals no more than their vCards would, so rooms are left out.
/// A person without another name has the one in her vCard.
pub fn of_people<'a>(
    conversations: &'a Conversations,
    config: &'a Config,
    viewer: &'a CachedAccount,
    people: &'a [BareJid],
) -> BoxFuture<'a, Result<HashMap<String, Label>, Error>> {
    Box::pin(async move {
        let mut addresses = Vec::new();
        for person in people {
            let host = config.host(person.domain());
            if host.is_some_and(|host| host.has(Feature::Vcard)) {
                addresses.push(person.as_str().to_owned());
            }
        }

        addresses.sort_unstable();
        addresses.dedup();

        let mut names = HashMap::new();
        let mut unnamed = Vec::new();
        let storage = &*conversations.storage;
        for stored in storage.profile_names(Some(viewer.id), &addresses).await? {
            let label = label_of(conversations, viewer, &stored).await?;
            if label.name.is_none() && stored.has_vcard {
                unnamed.extend(BareJid::parse(&stored.address).ok());
            }
            if label != Label::default() {
                names.insert(stored.address, label);
            }
        }
        for (address, name) in in_vcards(&conversations.accounts, viewer, unnamed).await? {
            names.entry(address).or_default().name = Some(name);
        }
        Ok(names)
    })
}

/// Those of these bare JIDs whose restricted name is withheld from `viewer`.
pub fn withheld<'a>(
    conversations: &'a Conversations,
    viewer: &'a CachedAccount,
    addresses: &'a [String],
) -> BoxFuture<'a, Result<HashSet<String>, Error>> {
    Box::pin(async move {
        let mut found = HashSet::new();
        let storage = &*conversations.storage;
        for stored in storage.profile_names(Some(viewer.id), addresses).await? {
            if is_withheld(conversations, viewer, &stored).await? {
                found.insert(stored.address);
            }
        }
        Ok(found)
    })
}

/// Whether the profile's name is restricted, and `viewer` is not among its readers. It takes queries only if the two share a room
/// and are not contacts.
pub(crate) async fn is_withheld(
    conversations: &Conversations,
    viewer: &CachedAccount,
    stored: &StoredName,
) -> Result<bool, Error> {
    if !stored.is_restricted {
        return Ok(false);
    }
    let shared = conversations.rosters.groups.view(viewer.id);
    if shared.is_some_and(|view| view.state(&stored.address) != State::None) {
        return Ok(false);
    }
    if !stored.shares_room {
        return Ok(true);
    }

    let Ok(address) = BareJid::parse(&stored.address) else {
        return Ok(true);
    };
    let Some(person) = conversations.accounts.load_local(&address).await? else {
        return Ok(true);
    };
    let config = conversations.accounts.config().borrow().clone();
    let is_fellow = conversations
        .is_fellow_member(&config, &person, viewer.bare().as_str())
        .await?;
    Ok(!is_fellow)
}

/// The name under which an account presents itself, for example to somebody whom it invites. It is never a restricted one.
///
/// # Errors
/// If the database fails.
pub async fn of_account(storage: &dyn Storage, account: &BareJid) -> Result<Option<String>, Error> {
    let localpart = account.localpart().unwrap_or_default();
    let Some(id) = storage.account_id(account.domain(), localpart).await? else {
        return Ok(None);
    };
    let own = storage.profile_get(id).await?;
    if own.name.is_some() && !own.is_name_restricted {
        return Ok(own.name);
    }
    let stored = storage.vcard_get(id).await?;
    let card = stored.and_then(|stored| Element::parse_stored(stored.xml).ok());
    let name = card.as_ref().and_then(profile::name_in);
    Ok(name.and_then(|name| profile::chosen(&name).name))
}

/// The names in the vCards of these people that `viewer` may read, by bare JID.
async fn in_vcards(
    accounts: &AccountCache,
    viewer: &CachedAccount,
    people: Vec<BareJid>,
) -> Result<Vec<(String, String)>, Error> {
    accounts.preload_local(people.clone()).await;
    let mut readable = HashMap::new();
    for address in people {
        let Some(person) = accounts.load_local(&address).await? else {
            continue;
        };
        let is_reachable = viewer.allows(&address.to_jid(), PrivacyList::Skip)
            && person.allows(&viewer.bare().to_jid(), PrivacyList::Default(Traffic::Iq));
        // While a name is assigned, the vCard's name is only for the readers of the profile, who have already got the assigned one.
        if is_reachable && person.assigned_name.is_none() {
            readable.insert(person.id, address);
        }
    }

    let mut names = Vec::new();
    for ids in Vec::from_iter(readable.keys().copied()).chunks(VCARDS_PER_QUERY) {
        for (id, xml) in accounts.storage().vcard_texts(ids).await? {
            let card = Element::parse_stored(xml).ok();
            if let Some(name) = card.as_ref().and_then(profile::name_in) {
                let name = name.chars().take(CHOSEN_CHARACTERS_MAX).collect();
                names.push((readable[&id].as_str().to_owned(), name));
            }
        }
    }
    Ok(names)
}

async fn label_of(
    conversations: &Conversations,
    viewer: &CachedAccount,
    stored: &StoredName,
) -> Result<Label, Error> {
    let accounts = &*conversations.accounts;
    let is_withheld = is_withheld(conversations, viewer, stored).await?;
    let mut label = Label {
        name: choose(accounts, viewer, stored, is_withheld).await?,
        picture_url: None,
    };
    if stored.picture_url.is_some()
        && let Some(address) = reachable(viewer, stored)
        && shows_profile(accounts, viewer, stored, &address).await?
    {
        label.picture_url.clone_from(&stored.picture_url);
    }
    Ok(label)
}

/// The address, unless the viewer's own rules exclude it.
fn reachable(viewer: &CachedAccount, stored: &StoredName) -> Option<BareJid> {
    let address = BareJid::parse(&stored.address).ok();
    address.filter(|one| viewer.allows(&one.to_jid(), PrivacyList::Skip))
}

/// The one of an address's stored names that `viewer` sees. `is_withheld` rules out the one in the profile.
pub(crate) async fn choose(
    accounts: &AccountCache,
    viewer: &CachedAccount,
    stored: &StoredName,
    is_withheld: bool,
) -> Result<Option<String>, Error> {
    if let Some(name) = stored.in_roster.as_ref().filter(|name| !name.is_empty()) {
        return Ok(Some(name.clone()));
    }
    let Some(address) = reachable(viewer, stored) else {
        return Ok(None);
    };
    if stored.room_config.is_some() {
        let config = room_config(stored);
        return Ok(config.map(|one| one.name).filter(|name| !name.is_empty()));
    }
    if is_withheld {
        return Ok(None);
    }
    let Some(name) = &stored.in_profile else {
        return Ok(None);
    };
    let is_shown = shows_profile(accounts, viewer, stored, &address).await?;
    Ok(is_shown.then(|| name.clone()))
}

/// Whether the person at `address` lets `viewer` see her profile.
async fn shows_profile(
    accounts: &AccountCache,
    viewer: &CachedAccount,
    stored: &StoredName,
    address: &BareJid,
) -> Result<bool, Error> {
    // Within a host, only an account's own lists can hide its profile. Most accounts have none, and need not be loaded.
    if address.domain() == viewer.bare().domain() && !stored.has_lists {
        return Ok(true);
    }
    let Some(person) = accounts.load_local(address).await? else {
        return Ok(false);
    };
    let is_shown = person.allows(&viewer.bare().to_jid(), PrivacyList::Default(Traffic::Iq))
        && profile::is_shown_to(accounts, &person, viewer.bare()).await?;
    Ok(is_shown)
}
