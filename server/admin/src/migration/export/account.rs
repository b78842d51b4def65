//! XEP-0227 §4.2 to §4.9: an account's keys, roster, vCard, private XML, lists and preferences.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use eider_base::random;
use eider_core::account::privacy::Lists;
use eider_core::account::profile::vcard_for_strangers;
use eider_core::roster::shared_groups::{HostGroups, merged_roster};
use eider_net::stream::accepts_own_password;
use eider_storage::{
    AccountId, AccountSummary, ArchiveDefault, ArchivePreferences, Credentials, LoginRecord,
    RosterItem, ScramKeys, Subscription,
};
use eider_xep::vcard::VCards;
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::mam::{DefaultPolicy, Preferences};
use eider_xmpp::payload::privacy;
use eider_xmpp::payload::roster::{self, ItemView};
use eider_xmpp::sasl::scram::ScramHash;
use eider_xmpp::{datetime, ns};

use super::output::Output;
use super::prosody::OfflineList;
use super::uploads::Copier;
use super::{Error, Export, Reader, settings};

impl Export {
    /// Writes the `user` element. Uploaded files are copied if there is a copier.
    pub(super) async fn user(
        &mut self,
        out: &mut Output,
        account: &AccountSummary,
        files: Option<&Copier>,
    ) -> Result<(), Error> {
        let (id, name) = (account.id, account.localpart.as_str());
        let jid = format!("{name}@{}", account.host);
        out.open("user", &[("xmlns", ns::PIE), ("name", name)]);
        match self.storage.account_by_id(id).await? {
            None => self.skip(format!("{jid} was removed during the export")),
            Some(record) => {
                let prosody = match (self.reader, files) {
                    (Reader::Prosody, Some(copier)) => {
                        Some(OfflineList::new(&copier.root, account))
                    }
                    _ => None,
                };
                // The XEP's schema puts offline messages first.
                self.offline_messages(out, &record, &jid, prosody).await?;
                self.login(out, account, &record);
                if self.reader != Reader::User {
                    self.settings(out, &jid, id, settings::OF_ACCOUNT).await?;
                }
                lists(out, &jid, &record)?;
                self.contacts(out, account, &jid, files).await?;
                self.vcard(out, id, &jid).await?;
                self.private_xml(out, id, &jid).await?;
                self.nodes(out, &jid).await?;
                self.archive(out, id, &jid, None).await?;
                self.uploads(out, account, files).await?;
                self.done.accounts += 1;
            }
        }
        out.close("user");
        Ok(())
    }

    /// Writes the account's creation time, password keys, last activity and archive preferences.
    fn login(&self, out: &mut Output, account: &AccountSummary, record: &LoginRecord) {
        let mut about = Element::new("account", ns::EIDER_EXPORT)
            .with_attr("created", datetime::format(account.created_at.0))
            .with_attr_opt("disabled", record.disabled.then_some("true"));
        let host = self.config.host(&account.host);
        let is_current = accepts_own_password(host, &account.localpart, &record.status);
        for keys in credentials(&record.credentials) {
            match self.reader {
                // A password from before an account source would work again on the next server.
                _ if !is_current => {}
                Reader::User => {}
                // A disabled account's keys go inside Eider's own element, so that a server that ignores it does not let the
                // account log in.
                _ if record.disabled => about.push(keys),
                _ => out.element(&keys, ns::PIE),
            }
        }
        out.element(&about, ns::PIE);
        // Prosody's migrator copies the data of an account without keys, but leaves its name free for anybody. These keys come
        // after the real ones, because an import uses the first.
        let can_log_in = is_current && !record.disabled && record.credentials.sha1.is_some();
        if self.reader == Reader::Prosody && !can_log_in {
            let keys = unusable_sha1_keys(self.config.login.iterations);
            out.element(&scram(ScramHash::Sha1, &keys), ns::PIE);
        }
        if let Some(last) = &record.last_activity {
            let last = Element::new("last-activity", ns::EIDER_EXPORT)
                .with_attr("stamp", datetime::format(last.at.0))
                .with_text(&last.status);
            out.element(&last, ns::PIE);
        }
        if let Some(preferences) = &record.archive_preferences {
            out.element(&archive_preferences(preferences), ns::PIE);
        }
    }

    /// Writes the roster, including the contacts from shared groups, and the pending subscription requests.
    async fn contacts(
        &mut self,
        out: &mut Output,
        account: &AccountSummary,
        jid: &str,
        files: Option<&Copier>,
    ) -> Result<(), Error> {
        let items = self.storage.roster_items(account.id).await?.items;
        let host = jid.rsplit('@').next().unwrap_or_default();
        if self.groups.0 != host {
            self.groups = (
                host.to_owned(),
                HostGroups::load(&*self.storage, host).await?,
            );
        }
        let (view, items_max) = (self.groups.1.view(jid), self.config.limits.roster_items);
        let own = merged_roster(None, items.clone(), items_max);
        let items = merged_roster(view.as_ref(), items, items_max);
        // A user's download has no groups, and must not name those that she does not see.
        let view = view.filter(|_| self.reader != Reader::User);
        let shown = items.iter().map(|item| {
            let groups = view.as_ref().map(|view| view.groups_behind(&item.jid));
            let shared = shared_part(&item.jid, &own, groups.unwrap_or_default(), &self.groups.1);
            contact(item).with_children(shared)
        });
        out.element(&roster::query(None, shown), ns::PIE);
        let mut requests = self.storage.pending_list(account.id).await?;
        requests.extend(self.storage.waiting_request_list(account.id).await?);
        if self.reader == Reader::Prosody
            && items.is_empty()
            && !requests.is_empty()
            && let Some(copier) = files
        {
            let senders = Vec::from_iter(requests.iter().map(|request| request.from.clone()));
            self.prosody_requests(&copier.root, account, &senders)
                .await?;
        }
        for request in requests {
            if let Some(presence) = self.parse(jid, &request.stanza) {
                out.element(&presence.with_attr("from", request.from), ns::PIE);
            }
        }
        Ok(out.drain().await?)
    }

    /// Other servers show a vCard to anybody, so the standard element has only what strangers get from Eider.
    async fn vcard(&mut self, out: &mut Output, id: AccountId, jid: &str) -> Result<(), Error> {
        let stored = self.storage.vcard_get(id).await?;
        let Some(whole) = stored.and_then(|card| self.parse(jid, card.xml.as_bytes())) else {
            return Ok(());
        };
        if self.reader == Reader::User {
            out.element(&whole, ns::PIE);
            return Ok(());
        }

        let models = [
            self.access_model(jid, ns::AVATAR_DATA).await?,
            self.access_model(jid, ns::AVATAR_METADATA).await?,
        ];
        let profile = self.storage.profile_get(id).await?;
        let public = VCards::with_public_photo_only(whole.clone(), &models);
        let public = vcard_for_strangers(public, &profile);
        out.element(&public, ns::PIE);
        // Prosody changes its files in place, so an outdated extension would replace the user's new vCard in a later import.
        if public != whole && self.reader == Reader::Server {
            let extension = Element::new("whole-vcard", ns::EIDER_EXPORT).with_child(whole);
            out.element(&extension, ns::PIE);
        }
        Ok(())
    }

    async fn private_xml(
        &mut self,
        out: &mut Output,
        id: AccountId,
        jid: &str,
    ) -> Result<(), Error> {
        let private = self.storage.private_list(id).await?;
        if !private.is_empty() {
            let mut query = Element::new("query", ns::PRIVATE);
            for xml in &private {
                if let Some(element) = self.parse(jid, xml.as_bytes()) {
                    query.push(self.with_exported_marks(id, jid, element).await?);
                }
            }
            out.element(&query, ns::PIE);
        }
        Ok(out.drain().await?)
    }
}

/// §4.3: one `scram-credentials` element for each hash.
fn credentials(credentials: &Credentials) -> Vec<Element> {
    let all = [&credentials.sha1, &credentials.sha256, &credentials.sha512];
    let pairs = ScramHash::ALL.into_iter().zip(all);
    pairs
        .filter_map(|(hash, keys)| Some(scram(hash, keys.as_ref()?)))
        .collect()
}

/// Random keys, which match no password.
fn unusable_sha1_keys(iterations: u32) -> ScramKeys {
    ScramKeys {
        salt: random::bytes::<16>().to_vec(),
        iterations,
        stored_key: random::bytes::<20>().to_vec(),
        server_key: random::bytes::<20>().to_vec(),
    }
}

/// The `scram-credentials` element for one hash. A password that clients normalise in different ways has several keys: the standard
/// elements get the first, and `more-keys` gets the others.
fn scram(hash: ScramHash, keys: &ScramKeys) -> Element {
    let halves = |key: &[u8]| {
        let (first, more) = key.split_at(hash.len_bytes().min(key.len()));
        (BASE64_STANDARD.encode(first), BASE64_STANDARD.encode(more))
    };
    let (server_key, more_server_keys) = halves(&keys.server_key);
    let (stored_key, more_stored_keys) = halves(&keys.stored_key);
    let more = (!more_stored_keys.is_empty()).then(|| {
        Element::new("more-keys", ns::EIDER_EXPORT)
            .with_attr("server", more_server_keys)
            .with_attr("stored", more_stored_keys)
    });
    let child =
        |name: &'static str, text: String| Element::new(name, ns::PIE_SCRAM).with_text(text);
    Element::new("scram-credentials", ns::PIE_SCRAM)
        .with_attr("mechanism", format!("SCRAM-{}", hash.as_str()))
        .with_child(child("iter-count", keys.iterations.to_string()))
        .with_child(child("salt", BASE64_STANDARD.encode(&keys.salt)))
        .with_child(child("server-key", server_key))
        .with_child(child("stored-key", stored_key))
        .with_children(more)
}

fn subscription(item: &RosterItem) -> &'static str {
    match item.subscription {
        Subscription::None => "none",
        Subscription::To => "to",
        Subscription::From => "from",
        Subscription::Both => "both",
    }
}

/// Names the shared groups that contribute to the contact `jid`, and repeats its item from `own`, the roster without groups in
/// JID order. No element is called `item` or `group`, because an importer may ignore namespaces.
fn shared_part(
    jid: &str,
    own: &[RosterItem],
    groups: Vec<&str>,
    all: &HostGroups,
) -> Option<Element> {
    if groups.is_empty() {
        return None;
    }

    let named = |element: &'static str, name: &str| {
        Element::new(element, ns::EIDER_EXPORT).with_attr("name", name)
    };
    let found = own.binary_search_by(|item| item.jid.as_str().cmp(jid));
    let own = found.ok().map(|index| {
        let item = &own[index];
        Element::new("own", ns::EIDER_EXPORT)
            .with_attr("jid", jid)
            .with_attr_opt("name", item.name.clone())
            .with_attr("subscription", subscription(item))
            .with_attr_opt("ask", item.ask.then_some("subscribe"))
            .with_attr_opt("approved", item.approved.then_some("true"))
            .with_children(item.groups.iter().map(|name| named("label", name)))
    });
    let through = groups.into_iter().map(|name| {
        let from_directory = all.is_from_directory(name).then_some("true");
        named("through", name).with_attr_opt("directory", from_directory)
    });
    Some(Element::new("shared", ns::EIDER_EXPORT).with_children(through.chain(own)))
}

fn contact(item: &RosterItem) -> Element {
    let view = ItemView {
        jid: &item.jid,
        name: item.name.as_deref(),
        subscription: subscription(item),
        ask: item.ask,
        approved: item.approved,
        groups: &item.groups,
    };
    view.to_element()
}

/// §4.8: the privacy lists, whose default list includes the blocked addresses, and the block list itself (XEP-0191).
fn lists(out: &mut Output, jid: &str, record: &LoginRecord) -> Result<(), Error> {
    let blocked = &record.block_list.jids;
    if !blocked.is_empty() {
        let item = |jid: &String| Element::new("item", ns::BLOCKING).with_attr("jid", jid);
        let list = Element::new("blocklist", ns::BLOCKING).with_children(blocked.iter().map(item));
        out.element(&list, ns::PIE);
    }
    // If the user never set privacy lists, none are exported, because an import would create them.
    let (Ok(owner), Some(_)) = (BareJid::parse(jid), &record.privacy_lists) else {
        return Ok(());
    };
    let Lists { default, lists } = Lists::of(&owner, record)?;
    // One `query` gets the default list's name and all lists. `privacy::list` wraps a list in its own `query`, which is dropped.
    let mut query = privacy::names(None, default.as_deref(), std::iter::empty());
    for (name, items) in &lists {
        query = query.with_children(privacy::list(name, items).first_child().cloned());
    }
    out.element(&query, ns::PIE);
    Ok(())
}

/// The archive preferences in the format of XEP-0441.
fn archive_preferences(stored: &ArchivePreferences) -> Element {
    let preferences = Preferences {
        default: match stored.default {
            ArchiveDefault::Always => DefaultPolicy::Always,
            ArchiveDefault::Never => DefaultPolicy::Never,
            ArchiveDefault::Roster => DefaultPolicy::Roster,
        },
        always: stored.always.clone(),
        never: stored.never.clone(),
    };
    preferences.to_element()
}
