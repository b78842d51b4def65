//! The in-memory contents of ban lists, which rooms and federation rules check.
//!
//! A ban list is a pubsub node, on this server or a remote one, whose item ids are the SHA-256 hashes of banned addresses.
//! `services/src/ban_lists.rs` keeps the contents up to date.

use std::collections::{HashMap, HashSet};
use std::iter::successors;
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use eider_config::{Config, ban_list};
use eider_xmpp::element::Element;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::stanza::Stanza;
use foldhash::fast::RandomState;
use parking_lot::RwLock;
use tokio::sync::{Notify, mpsc};

const HASH_BYTES: usize = 32;

type Hash = [u8; HASH_BYTES];
/// The hashes of banned addresses.
pub type Hashes = HashSet<Hash, RandomState>;

/// Identifies one service's subscription to a ban list.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Source {
    /// The subscriber: a group chat service, or a host if federation rules use the list.
    pub reader: BareJid,
    /// The pubsub service that has the list.
    pub service: BareJid,
    pub node: String,
}

struct List {
    banned: Hashes,
    /// Passes notifications to the task that follows the list. Dropping it ends that task.
    notices: mpsc::Sender<Element>,
    /// Notified when a notification did not fit into `notices`. The task then reads the whole list again.
    missed: Arc<Notify>,
}

#[derive(Default)]
pub struct BanLists(RwLock<HashMap<Source, List, RandomState>>);

#[derive(Debug, Default)]
pub struct BanListUpdate {
    pub added: Hashes,
    /// The removed entries.
    pub gone: Hashes,
    /// Whether all earlier entries are removed.
    pub is_purged: bool,
}

fn hash(address: &str) -> Hash {
    let digest = digest(&SHA256, address.as_bytes());
    digest.as_ref().try_into().expect("256 bits")
}

/// Parses an item id as a hexadecimal hash.
fn parse_id(id: &str) -> Option<Hash> {
    let mut hash = [0; HASH_BYTES];
    hex::decode_to_slice(id, &mut hash).ok()?;
    Some(hash)
}

/// Whether an address, its domain or a parent domain is banned.
pub fn has(banned: &Hashes, address: &BareJid) -> bool {
    let is_banned = |name: &str| banned.contains(&hash(name));
    let mut domains = successors(Some(address.domain()), |domain| {
        domain.split_once('.').map(|(_, parent)| parent)
    });
    !banned.is_empty() && (is_banned(address.as_str()) || domains.any(is_banned))
}

/// The hashes in the ids of the children with this name, which is `item` or `retract`.
pub fn hashes_of(items: &Element, name: &str) -> Hashes {
    let items = items.children().filter(|item| item.name() == name);
    items
        .filter_map(|item| parse_id(item.attr("id")?))
        .collect()
}

/// The stored form of hashes. It is sorted, so equal sets give equal bytes.
pub fn stored(hashes: &Hashes) -> Vec<u8> {
    let mut hashes: Vec<&Hash> = hashes.iter().collect();
    hashes.sort_unstable();
    hashes.into_iter().flatten().copied().collect()
}

/// Parses the stored form of hashes.
pub fn restored(bytes: &[u8]) -> Hashes {
    let (hashes, _) = bytes.as_chunks();
    hashes.iter().copied().collect()
}

impl BanListUpdate {
    /// An update that replaces the whole list.
    pub fn whole(added: Hashes) -> BanListUpdate {
        BanListUpdate {
            added,
            is_purged: true,
            ..BanListUpdate::default()
        }
    }

    /// Parses a pubsub notification.
    pub fn of(event: &Element) -> BanListUpdate {
        BanListUpdate {
            added: hashes_of(event, "item"),
            gone: hashes_of(event, "retract"),
            is_purged: matches!(event.name(), "purge" | "delete"),
        }
    }
}

impl Source {
    /// Parses a list's name from the configuration.
    pub fn new(reader: &str, list: &str) -> Option<Source> {
        let (service, node) = ban_list(list)?;
        Some(Source {
            reader: BareJid::parse(reader).ok()?,
            service,
            node: node.to_owned(),
        })
    }

    /// The source for a list that a federation rule names. The first host subscribes for the whole server.
    pub fn of_rule(config: &Config, list: &str) -> Option<Source> {
        Source::new(&config.hosts.first()?.name, list)
    }

    /// The list's name, as `service/node`.
    pub fn name(&self) -> String {
        format!("{}/{}", self.service, self.node)
    }
}

impl BanLists {
    /// The name of a list that bans an account from the service `reader`, if there is one.
    pub fn names(&self, account: &BareJid, reader: &str) -> Option<String> {
        let lists = self.0.read();
        let mut own = lists
            .iter()
            .filter(|(source, _)| source.reader.as_str() == reader);
        let found = own.find(|(_, list)| has(&list.banned, account));
        found.map(|(source, _)| source.name())
    }

    /// Whether an address or its domain is on a list.
    pub fn has(&self, source: &Source, address: &BareJid) -> bool {
        let lists = self.0.read();
        let list = lists.get(source);
        list.is_some_and(|list| has(&list.banned, address))
    }

    /// Queues a ban list notification for the subscriber `to`. Returns false for any other message.
    pub fn takes(&self, to: &Jid, message: &Stanza) -> bool {
        self.with_notification(to, message, |list, event| {
            if list.notices.try_send(event.clone()).is_err() {
                list.missed.notify_one();
            }
        })
    }

    /// Whether the message is a notification about a ban list to which `to` subscribes.
    pub fn is_notice(&self, to: &Jid, message: &Stanza) -> bool {
        self.with_notification(to, message, |_, _| {})
    }

    fn with_notification(
        &self,
        to: &Jid,
        message: &Stanza,
        then: impl FnOnce(&List, &Element),
    ) -> bool {
        if !to.is_domain() {
            return false;
        }
        let event = message.child("event", ns::PUBSUB_EVENT);
        let event = event.as_ref().and_then(Element::first_child);
        let (Some(event), Some(from)) = (event, message.from()) else {
            return false;
        };
        let lists = self.0.read();
        let found = lists.iter().find(|(source, _)| {
            source.reader.as_str() == to.as_str()
                && source.service.as_str() == from.as_str()
                && event.attr("node") == Some(source.node.as_str())
        });
        found.map(|(_, list)| then(list, event)).is_some()
    }

    /// Whether a list is in use.
    pub fn knows(&self, source: &Source) -> bool {
        self.0.read().contains_key(source)
    }

    /// Sets the lists that are in use. A new list starts with its hashes from `wanted`, and `follow` is called with the receiver
    /// of its notifications.
    pub fn set_lists(
        &self,
        wanted: HashMap<Source, Hashes>,
        notices_max: usize,
        mut follow: impl FnMut(Source, mpsc::Receiver<Element>, Arc<Notify>),
    ) {
        let mut lists = self.0.write();
        lists.retain(|source, _| wanted.contains_key(source));
        for (source, banned) in wanted {
            lists.entry(source).or_insert_with_key(|source| {
                let (sender, notices) = mpsc::channel(notices_max);
                let missed = Arc::new(Notify::new());
                follow(source.clone(), notices, missed.clone());
                List {
                    banned,
                    notices: sender,
                    missed,
                }
            });
        }
    }

    /// Applies an update to a list, and returns the entries that are new. Additions beyond `max` entries are dropped.
    pub fn change(&self, source: &Source, update: BanListUpdate, max: usize) -> Hashes {
        let mut lists = self.0.write();
        let Some(list) = lists.get_mut(source) else {
            return Hashes::default();
        };
        let before = if update.is_purged {
            std::mem::take(&mut list.banned)
        } else {
            Hashes::default()
        };
        list.banned.retain(|entry| !update.gone.contains(entry));
        let mut new = Hashes::default();
        for entry in update.added {
            if list.banned.len() >= max {
                break;
            }
            if list.banned.insert(entry) && !before.contains(&entry) {
                new.insert(entry);
            }
        }
        new
    }

    /// A list's entries in their stored form. `None` if the list is no longer in use.
    pub fn stored(&self, source: &Source) -> Option<Vec<u8>> {
        let lists = self.0.read();
        lists.get(source).map(|list| stored(&list.banned))
    }

    pub fn entry_count(&self) -> usize {
        let lists = self.0.read();
        lists.values().map(|list| list.banned.len()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn item_ids_are_hexadecimal_hashes() {
        let id = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(parse_id(id), Some(hash("abc")));
        assert_eq!(parse_id(&id.to_uppercase()), parse_id(id));
        for other in ["", "abc", &id[1..], &id.replace('f', "g")] {
            assert_eq!(parse_id(other), None, "{other}");
        }
    }

    #[test]
    fn updates_respect_the_size_limit_and_return_only_new_entries() {
        let jid = |text| BareJid::parse(text).expect("a JID");
        let source = Source::new("conference.x", "pubsub.x/bans").expect("a list");
        let lists = BanLists::default();
        lists.set_lists(
            [(source.clone(), Hashes::default())].into(),
            1,
            |_, _, _| {},
        );
        let entries = |names: &[&str]| names.iter().map(|name| hash(name)).collect::<Hashes>();
        let published = |names: &[&str], is_purged| BanListUpdate {
            added: entries(names),
            gone: Hashes::default(),
            is_purged,
        };
        let change = |news| lists.change(&source, news, 2);
        assert_eq!(change(published(&["a@x"], false)), entries(&["a@x"]));
        // When the whole list is replaced, only the new entry is returned.
        assert_eq!(change(published(&["a@x", "y"], true)), entries(&["y"]));
        assert_eq!(change(published(&["b@x"], false)), entries(&[]));
        let listed = |account| lists.names(&jid(account), "conference.x");
        assert_eq!(listed("b@y").as_deref(), Some("pubsub.x/bans"));
        assert!(listed("b@a.y").is_some() && listed("b@yy").is_none());
        assert_eq!((listed("b@x"), listed("a@x").is_some()), (None, true));
        assert_eq!(lists.names(&jid("a@x"), "conference.y"), None);
        let bytes = lists.stored(&source).expect("a list");
        assert_eq!(restored(&bytes), entries(&["a@x", "y"]));
        let gone = BanListUpdate {
            gone: entries(&["a@x"]),
            ..BanListUpdate::default()
        };
        assert_eq!((change(gone), listed("a@x")), (entries(&[]), None));
        lists.set_lists(HashMap::new(), 1, |_, _, _| {});
        assert_eq!((lists.entry_count(), lists.stored(&source)), (0, None));
    }
}
