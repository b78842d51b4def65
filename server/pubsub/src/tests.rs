//! The fixtures for testing XEP-0060 and XEP-0163 requests against a real database.

mod collections;
mod fan_out;
mod flow;
mod manage;
mod tables;

use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

use eider_storage::SqliteConfig;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::FullJid;
use eider_xmpp::ns;
use futures_util::future::BoxFuture;

use super::*;

const OWNER: &str = "juliet@capulet.lit";

/// The directory of one test's database, removed at its end.
struct Scratch(PathBuf);

impl Scratch {
    fn new() -> Scratch {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("eider-pubsub-{}-{number}", std::process::id());
        let path = std::env::temp_dir().join(name);
        std::fs::create_dir_all(&path).expect("a directory for the test");
        Scratch(path)
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// The account's contacts, and the online resources with their `+notify` nodes.
#[derive(Default)]
struct World {
    contacts: Vec<Contact>,
    online: HashMap<String, Vec<&'static str>>,
    roster_reads: Arc<AtomicU64>,
}

impl World {
    fn contact(mut self, jid: &str, sees_presence: bool, groups: &[&str]) -> World {
        self.contacts.push(Contact {
            jid: bare(jid),
            sees_presence,
            groups: groups.iter().map(|g| (*g).to_owned()).collect(),
            blocked: false,
        });
        self
    }

    fn online(mut self, full: &str, wants: &[&'static str]) -> World {
        self.online.insert(full.to_owned(), wants.to_vec());
        self
    }

    fn block(mut self, jid: &str) -> World {
        let contact = self.contacts.iter_mut().find(|c| c.jid.as_str() == jid);
        contact.expect("a contact").blocked = true;
        self
    }

    fn resources(&self, entity: &BareJid, wanting: Option<&str>) -> Vec<FullJid> {
        let mut found: Vec<FullJid> = self
            .online
            .iter()
            .filter(|(_, wants)| wanting.is_none_or(|node| wants.contains(&node)))
            .map(|(full, _)| FullJid::parse(full).expect("test input"))
            .filter(|full| full.bare() == *entity)
            .collect();
        found.sort();
        found
    }
}

impl Audience for World {
    fn contact<'a>(
        &'a self,
        _: &'a BareJid,
        other: &'a BareJid,
    ) -> BoxFuture<'a, Result<Contact, eider_storage::Error>> {
        Box::pin(async move {
            let known = self
                .contacts
                .iter()
                .find(|contact| contact.jid == *other)
                .cloned();
            Ok(known.unwrap_or_else(|| Contact {
                jid: other.clone(),
                sees_presence: false,
                groups: Vec::new(),
                blocked: false,
            }))
        })
    }

    fn contacts<'a>(
        &'a self,
        _: &'a BareJid,
    ) -> BoxFuture<'a, Result<Vec<Contact>, eider_storage::Error>> {
        Box::pin(async move {
            self.roster_reads.fetch_add(1, Ordering::Relaxed);
            let seeing = self
                .contacts
                .iter()
                .filter(|c| c.sees_presence && !c.blocked);
            Ok(seeing.cloned().collect())
        })
    }

    fn owners_exclude<'a>(
        &'a self,
        _: &'a BTreeSet<String>,
        _: &'a BareJid,
    ) -> BoxFuture<'a, Result<bool, eider_storage::Error>> {
        Box::pin(std::future::ready(Ok(false)))
    }

    fn groups<'a>(
        &'a self,
        _: &'a BareJid,
    ) -> BoxFuture<'a, Result<BTreeSet<String>, eider_storage::Error>> {
        let groups = self.contacts.iter().flat_map(|one| one.groups.clone());
        Box::pin(std::future::ready(Ok(groups.collect())))
    }

    fn resources<'a>(
        &'a self,
        entity: &'a BareJid,
        node: &'a str,
    ) -> BoxFuture<'a, Vec<(Jid, bool)>> {
        Box::pin(async move {
            let interested = self.resources(entity, Some(node));
            let with_interest = |full: FullJid| (full.to_jid(), interested.contains(&full));
            self.resources(entity, None)
                .into_iter()
                .map(with_interest)
                .collect()
        })
    }
}

fn bare(jid: &str) -> BareJid {
    BareJid::parse(jid).expect("test input")
}

/// One account's service.
struct Service {
    engine: Engine,
    next: AtomicU64,
    now: AtomicU64,
    _scratch: Scratch,
}

impl Service {
    async fn new(world: World) -> Service {
        let scratch = Scratch::new();
        let config = SqliteConfig::new(scratch.0.join("test.db"));
        let storage = eider_storage::open(&eider_storage::Config::Sqlite(config)).await;
        let storage = storage.expect("a new database");
        let limits = Limits {
            max_items: 5,
            max_payload_bytes: 2000,
            max_nodes: 20,
            max_bytes: 20_000,
            max_subscriptions: 20,
            max_affiliations: 20,
            max_per_account: 3,
        };
        Service {
            engine: Engine::new(storage, Arc::new(world), move || limits),
            next: AtomicU64::new(1),
            now: AtomicU64::new(1_000_000_000),
            _scratch: scratch,
        }
    }

    fn token(&self) -> impl Fn() -> String + Send + Sync + '_ {
        || format!("token{}", self.next.fetch_add(1, Ordering::Relaxed))
    }

    fn now(&self) -> Timestamp {
        let now = self.now.fetch_add(1_000_000, Ordering::Relaxed);
        Timestamp(i64::try_from(now).expect("small"))
    }

    async fn send(&self, from: &str, set: bool, xml: &str) -> Result<Answer, StanzaError> {
        let (service, from) = (bare(OWNER), Jid::parse(from).expect("test input"));
        let token = self.token();
        let call = Call {
            service: &service,
            authority: self.engine.account(&service, &from),
            from: &from,
            set,
            now: self.now(),
            token: &token,
        };
        self.engine
            .handle(&call, &Element::parse(xml).expect("test input"))
            .await
    }

    /// An iq set in the namespace of publishers and subscribers.
    async fn set(&self, from: &str, inner: &str) -> Result<Answer, StanzaError> {
        self.send(
            from,
            true,
            &format!("<pubsub xmlns='{}'>{inner}</pubsub>", ns::PUBSUB),
        )
        .await
    }

    /// An iq get in the namespace of publishers and subscribers.
    async fn get(&self, from: &str, inner: &str) -> Result<String, StanzaError> {
        let xml = format!("<pubsub xmlns='{}'>{inner}</pubsub>", ns::PUBSUB);
        let answer = self.send(from, false, &xml).await?;
        Ok(answer
            .payload
            .map(|payload| payload.to_xml())
            .unwrap_or_default())
    }

    /// An iq in the namespace of owners.
    async fn owner_iq(&self, from: &str, set: bool, inner: &str) -> Result<Answer, StanzaError> {
        let xml = format!("<pubsub xmlns='{}'>{inner}</pubsub>", ns::PUBSUB_OWNER);
        self.send(from, set, &xml).await
    }

    async fn publish(&self, node: &str, id: &str, options: &str) -> Result<Answer, StanzaError> {
        let item = format!(
            "<publish node='{node}'><item id='{id}'><x xmlns='urn:x'>{id}</x></item></publish>{}",
            submit("publish-options", options)
        );
        self.set("juliet@capulet.lit/balcony", &item).await
    }
}

/// Builds `element` with a submitted form from fields such as `access_model=open max_items=max`. Returns "" for no fields.
fn submit(element: &str, fields: &str) -> String {
    if fields.is_empty() {
        return String::new();
    }
    let mut xml = format!("<{element}><x xmlns='jabber:x:data' type='submit'>");
    for field in fields.split(' ') {
        let (var, value) = field.split_once('=').expect("name=value");
        xml += &format!("<field var='pubsub#{var}'><value>{value}</value></field>");
    }
    xml + &format!("</x></{element}>")
}

/// Condition and pubsub condition of an error.
fn refusal<T: std::fmt::Debug>(result: Result<T, StanzaError>) -> (StanzaCondition, String) {
    let error = result.expect_err("a refusal");
    let name = error
        .application
        .map(|e| e.name().to_owned())
        .unwrap_or_default();
    (error.condition, name)
}

/// The sorted recipients and the event's XML for each notification.
fn notifications(answer: &Answer) -> Vec<(Vec<String>, String)> {
    let each = answer.notices.iter().map(|notice| {
        let mut to: Vec<String> = notice
            .to
            .iter()
            .map(|jid| jid.as_str().to_owned())
            .collect();
        to.sort();
        let event = notice.message.child("event", ns::PUBSUB_EVENT);
        (to, event.map(|event| event.to_xml()).unwrap_or_default())
    });
    each.collect()
}

/// The recipients of all notifications.
fn audience(answer: &Answer) -> Vec<String> {
    let mut all: Vec<String> = notifications(answer)
        .into_iter()
        .flat_map(|(to, _)| to)
        .collect();
    all.sort();
    all
}
