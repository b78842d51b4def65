//! Reads and writes the values of an imported account.
//!
//! The import treats an account as pairs of a `Key` and a text, so that it can compare them with the old server's. A text is JSON
//! or XML. The flags `Disabled` and `Blocked` are an empty text if they are set, and absent otherwise.

use std::collections::{BTreeMap, BTreeSet};

use eider_config::Limits;
use eider_core::account::privacy::Lists;
use eider_core::account::user_search;
use eider_import::record::{Contact, Keys};
use eider_net::stream::Kick;
use eider_storage::{
    DisabledBy, Error, LastActivity, LoginRecord, PendingRequest, RequestStored, RosterItem,
    Storage, Subscription, Timestamp, VCard,
};
use eider_xep::avatar::Avatars;
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::vcard;

use super::convert::{credentials, credentials_text, empty_private};
use super::merge::{Key, decode, encode};
use super::{Problem, exceeds_limit, pep};

/// The maximum stored size of an account's privacy lists. It stands in for the limits on the number of lists and items.
const PRIVACY_BYTES_MAX: usize = 1 << 20;

/// A roster, with the changes that are not stored yet.
#[derive(Default)]
struct Roster {
    /// The version that was read. `flush` fails with a conflict if the stored roster has changed since.
    version: i64,
    items: BTreeMap<String, RosterItem>,
    put: Vec<RosterItem>,
    remove: Vec<String>,
}

/// The stored state of an account. Its roster is loaded on first use.
pub(super) struct AccountValues {
    jid: BareJid,
    pub record: LoginRecord,
    roster: Option<Roster>,
    /// Set if its sessions must be closed.
    pub kick: Option<Kick>,
}

fn contact_text(item: &RosterItem) -> String {
    encode(&Contact {
        jid: item.jid.clone(),
        name: item.name.clone(),
        groups: item.groups.clone(),
        to: matches!(item.subscription, Subscription::To | Subscription::Both),
        from: matches!(item.subscription, Subscription::From | Subscription::Both),
        ask: item.ask,
        approved: item.approved,
    })
}

fn roster_item(contact: Contact) -> RosterItem {
    RosterItem {
        subscription: match (contact.to, contact.from) {
            (false, false) => Subscription::None,
            (true, false) => Subscription::To,
            (false, true) => Subscription::From,
            (true, true) => Subscription::Both,
        },
        jid: contact.jid,
        name: contact.name,
        groups: contact.groups,
        ask: contact.ask,
        approved: contact.approved,
        ..RosterItem::default()
    }
}

impl AccountValues {
    pub fn new(jid: &BareJid, record: LoginRecord) -> AccountValues {
        AccountValues {
            jid: jid.clone(),
            record,
            roster: None,
            kick: None,
        }
    }

    async fn roster(&mut self, storage: &dyn Storage) -> Result<&mut Roster, Error> {
        if self.roster.is_none() {
            let stored = storage.roster_items(self.record.id).await?;
            let items = stored.items.into_iter();
            self.roster = Some(Roster {
                version: stored.version,
                items: items.map(|item| (item.jid.clone(), item)).collect(),
                ..Roster::default()
            });
        }
        Ok(self.roster.get_or_insert_default())
    }

    fn privacy_lists(&self) -> Result<Lists, Error> {
        let stored = self.record.privacy_lists.as_deref();
        stored.map_or_else(|| Ok(Lists::default()), decode)
    }

    /// The value that Eider has for a key, in the form that `convert.rs` produces.
    pub async fn get(&mut self, storage: &dyn Storage, key: &Key) -> Result<Option<String>, Error> {
        let id = self.record.id;
        Ok(match key {
            Key::Disabled => self.record.disabled.then(String::new),
            Key::Credentials => credentials_text(&self.record.credentials),
            Key::Contact(jid) => self.roster(storage).await?.items.get(jid).map(contact_text),
            Key::Request(from) => {
                let request = storage.request_get(id, from).await?;
                request.map(|request| String::from_utf8_lossy(&request.stanza).into_owned())
            }
            Key::VCard => storage.vcard_get(id).await?.map(|card| card.xml),
            Key::Private(namespace, name) => {
                let stored = storage.private_get(id, namespace, name).await?;
                stored.filter(|xml| *xml != empty_private(namespace, name))
            }
            Key::Blocked(jid) => self.record.block_list.jids.contains(jid).then(String::new),
            Key::PrivacyList(name) => {
                let lists = self.privacy_lists()?;
                let is_default = lists.default.as_ref() == Some(name);
                lists
                    .lists
                    .get(name)
                    .map(|items| encode(&(is_default, items)))
            }
            Key::ArchivePreferences => self.record.archive_preferences.as_ref().map(encode),
            Key::LastActivity => {
                let last = self.record.last_activity.as_ref();
                last.map(|last| encode(&(last.at, &last.status)))
            }
            key => pep::get(storage, self.jid.as_str(), key).await?,
        })
    }

    /// Stores a subscription request. One above the limit waits until the user answers another.
    async fn put_request(
        &self,
        storage: &dyn Storage,
        limits: &Limits,
        request: &PendingRequest,
    ) -> Result<(), Problem> {
        let (id, max) = (self.record.id, limits.pending_requests);
        // An earlier import may have left another version of it waiting.
        storage.waiting_request_remove(id, &request.from).await?;
        match storage.request_put(id, request, max).await? {
            RequestStored::Pending | RequestStored::Waiting => Ok(()),
            RequestStored::No => Err(exceeds_limit("pending_requests").into()),
        }
    }

    /// Stores a value, or removes it if `text` is `None`. `at` is the time to store with it, if it has one. Roster changes are
    /// buffered until `flush`.
    pub async fn put(
        &mut self,
        storage: &dyn Storage,
        limits: &Limits,
        key: &Key,
        text: Option<&str>,
        at: Timestamp,
    ) -> Result<(), Problem> {
        let id = self.record.id;
        match (key, text) {
            // The account may have the name, and so the rights, of a removed administrator.
            (Key::Disabled, None)
                if self.record.status.disabled_by == Some(DisabledBy::Approval) =>
            {
                return Err("the account awaits approval on Eider".to_owned().into());
            }
            (Key::Disabled, _) => {
                self.kick = text.map(|_| Kick::AccountGone);
                storage
                    .account_set_disabled(id, text.is_some(), &[])
                    .await?;
            }
            (Key::Credentials, Some(text)) => {
                let keys: Vec<Keys> = decode(text)?;
                self.kick = self.kick.or(Some(Kick::CredentialsChanged));
                storage
                    .account_set_keys(id, &credentials(&keys)?, &[])
                    .await?;
            }
            (Key::Contact(jid), _) => self.put_contact(storage, limits, jid, text).await?,
            (Key::Request(from), Some(xml)) => {
                let (from, stanza) = (from.clone(), xml.to_owned().into());
                let request = PendingRequest { from, stanza, at };
                self.put_request(storage, limits, &request).await?;
            }
            (Key::Request(from), None) => {
                storage.pending_remove(id, from).await?;
                storage.waiting_request_remove(id, from).await?;
            }
            (Key::VCard, _) => self.put_vcard(storage, text).await?,
            (Key::Private(namespace, name), _) => {
                let (empty, max) = (empty_private(namespace, name), limits.private_bytes);
                let xml = text.unwrap_or(&empty);
                storage
                    .private_set(id, namespace, name, xml, max.into())
                    .await?;
            }
            (Key::Blocked(jid), _) => {
                self.put_blocked(storage, limits, jid, text.is_some())
                    .await?
            }
            (Key::PrivacyList(name), _) => self.put_privacy_list(storage, name, text).await?,
            (Key::ArchivePreferences, Some(text)) => {
                storage.archive_preferences_set(id, &decode(text)?).await?;
            }
            (Key::LastActivity, Some(text)) => {
                let (at, status) = decode(text)?;
                let last = LastActivity { at, status };
                storage.account_set_last_activity(id, &last).await?;
            }
            (Key::Credentials | Key::ArchivePreferences | Key::LastActivity, None) => {
                return Err("it cannot be removed".to_owned().into());
            }
            (key, _) => pep::put(storage, limits, self.jid.as_str(), key, text, at).await?,
        }
        Ok(())
    }

    async fn put_contact(
        &mut self,
        storage: &dyn Storage,
        limits: &Limits,
        jid: &str,
        text: Option<&str>,
    ) -> Result<(), Problem> {
        let roster = self.roster(storage).await?;
        let Some(text) = text else {
            roster.remove.push(jid.to_owned());
            return Ok(());
        };
        if !roster.items.contains_key(jid) && roster.items.len() >= limits.roster_items as usize {
            return Err(exceeds_limit("roster_items").into());
        }
        let item = roster_item(decode(text)?);
        roster.items.insert(jid.to_owned(), item.clone());
        roster.put.push(item);
        Ok(())
    }

    async fn put_vcard(&self, storage: &dyn Storage, xml: Option<&str>) -> Result<(), Error> {
        let card = xml.map(|xml| {
            let photo = Element::parse_stored(xml)
                .ok()
                .and_then(|card| vcard::photo(&card));
            VCard {
                xml: xml.to_owned(),
                photo_hash: photo.as_ref().map(Avatars::hash).unwrap_or_default(),
            }
        });
        storage.vcard_set(self.record.id, card.as_ref()).await?;
        user_search::vcard_changed(storage, &self.jid, self.record.id).await
    }

    async fn put_blocked(
        &mut self,
        storage: &dyn Storage,
        limits: &Limits,
        jid: &str,
        is_blocked: bool,
    ) -> Result<(), Problem> {
        let (id, jids, max) = (self.record.id, [jid.to_owned()], limits.blocked_jids);
        if is_blocked && self.record.block_list.jids.len() >= max as usize {
            return Err(exceeds_limit("blocked_jids").into());
        }
        self.record.block_list = if is_blocked {
            storage.blocking_add(id, &jids, max).await?
        } else {
            storage.blocking_remove(id, Some(&jids[..])).await?
        };
        Ok(())
    }

    /// Replaces or removes a privacy list. The block list is updated to match the default list, as when a client changes it.
    async fn put_privacy_list(
        &mut self,
        storage: &dyn Storage,
        name: &str,
        text: Option<&str>,
    ) -> Result<(), Problem> {
        let mut lists = self.privacy_lists()?;
        let mut blocked = BTreeSet::from_iter(self.record.block_list.jids.iter().cloned());
        // An address that was also imported as a record of its own stays blocked until that record is gone.
        let listed = lists.blocks(&self.jid);
        let key = |jid: &str| encode(&Key::Blocked(jid.to_owned()));
        let keys = Vec::from_iter(listed.iter().map(|jid| key(jid.as_str())));
        let marks = storage.import_marks(self.record.id, &keys).await?;
        let marked = BTreeSet::from_iter(marks.into_iter().map(|mark| mark.key));
        for (jid, key) in listed.iter().zip(&keys) {
            if !marked.contains(key) {
                blocked.remove(jid.as_str());
            }
        }

        lists.default.take_if(|default| default == name);
        lists.lists.remove(name);
        if let Some(text) = text {
            let (is_default, items): (bool, _) = decode(text)?;
            lists.lists.insert(name.to_owned(), items);
            if is_default {
                lists.default = Some(name.to_owned());
            }
        }
        let blocks = lists.blocks(&self.jid).into_iter();
        blocked.extend(blocks.map(|jid| jid.as_str().to_owned()));
        let (json, blocked) = (encode(&lists), Vec::from_iter(blocked));
        if json.len() > PRIVACY_BYTES_MAX {
            return Err("the account's privacy lists are too large"
                .to_owned()
                .into());
        }
        let json = (!lists.lists.is_empty()).then_some(json.as_str());
        let (id, version) = (self.record.id, self.record.block_list.version);
        let changed = || Error::Conflict("the block list has changed");
        if !storage.privacy_set(id, json, &blocked, version).await? {
            return Err(changed().into());
        }
        self.record = storage.account_by_id(id).await?.ok_or_else(changed)?;
        Ok(())
    }

    pub async fn flush(&mut self, storage: &dyn Storage) -> Result<(), Error> {
        let Some(Roster {
            version,
            put,
            remove,
            ..
        }) = self.roster.take()
        else {
            return Ok(());
        };
        if !put.is_empty() || !remove.is_empty() {
            storage
                .roster_write(self.record.id, version, &put, &remove)
                .await?;
        }
        Ok(())
    }
}
