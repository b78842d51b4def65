//! Keeps ban lists up to date. A ban list is a pubsub node, local or remote, whose items are hashes of banned addresses.
//!
//! This module subscribes to each list, rereads it in full periodically, and stores the contents. A list therefore still
//! applies while its server is unreachable, and immediately after a restart.
//!
//! A `Source` identifies one subscription: the list's pubsub `service` and `node`, and its `reader`. The reader is the local
//! subscriber, which is a group chat service, or a host if federation rules use the list.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use eider_base::metrics::Metrics;
use eider_base::slots::Slot;
use eider_config::{Config, ConfigWatch};
use eider_core::ban_lists::{BanListUpdate, BanLists, Hashes, Source, hashes_of, restored, stored};
use eider_core::messages::federation::RemoteDomains;
use eider_core::peers::{Peers, messages};
use eider_core::spec::Component;
use eider_storage::Storage;
use eider_xep::Routes;
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::ns;
use futures_util::future::BoxFuture;
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::requests;

/// Items read at once.
const PAGE_ITEMS: u32 = 1_000;
/// How often a list is reread, because notifications from remote servers can be lost.
const REREAD_INTERVAL: Duration = Duration::from_secs(60 * 60);
/// The retry delay after a failed read.
const RETRY_PAUSE: Duration = Duration::from_secs(60);
/// A changed list is stored as a whole, so a long one waits for further changes. A short one is stored almost at once, so that
/// it is current if the list's server is unreachable after a restart.
const STORE_DELAY_PER_ENTRY: Duration = Duration::from_micros(100);
const STORE_DELAY_MAX: Duration = Duration::from_secs(10);
/// The maximum number of notifications that are queued while a list is being read.
const NOTICES_MAX: usize = 256;

/// Enforces new entries of a ban list, for example by removing occupants from rooms.
pub trait Bans: Send + Sync {
    /// Called with the entries that were added to a list.
    fn banned<'a>(&'a self, list: &'a Source, new: Hashes) -> BoxFuture<'a, ()>;
}

/// Runs one background task for each configured ban list, and applies the changes that it receives.
pub struct Follower {
    pub config: ConfigWatch,
    pub storage: Arc<dyn Storage>,
    pub lists: Arc<BanLists>,
    pub bans: Arc<dyn Bans>,
    /// The IQ routes for lists on this server.
    pub routes: Weak<Routes>,
    pub remote_domains: Arc<RemoteDomains>,
    pub metrics: Arc<Metrics>,
    /// Only one cluster member, the keeper, subscribes to the lists. It sends their changes to the others.
    pub peers: Peers,
    /// Cancelled at shutdown.
    pub closing: CancellationToken,
    pub tasks: TaskTracker,
}

/// All lists that the configuration names.
fn configured_lists(config: &Config) -> Vec<Source> {
    let hosts = config.hosts.iter();
    let hosts = hosts.filter(|host| Component::Rooms.is_served(config, host));
    let of_rooms = hosts.flat_map(|host| {
        let rooms = host.rooms_domain();
        let lists = host.rooms.ban_lists.iter();
        lists.filter_map(move |list| Source::new(&rooms, list))
    });
    let rules = config.federation.rules.iter();
    let rules = rules.filter(|_| config.federation.enabled);
    let of_rules = rules.flat_map(|rule| &rule.ban_lists);
    let of_rules = of_rules.filter_map(|list| Source::of_rule(config, list));
    of_rooms.chain(of_rules).collect()
}

/// The maximum number of entries that are accepted from a list: the limit of the group chat service that reads it, or else
/// that of federation.
pub fn entries_max(config: &Config, list: &Source) -> usize {
    let rooms = Component::of(config, list.reader.as_str());
    let max = rooms.map(|(_, host)| host.rooms.ban_list_entries);
    max.unwrap_or(config.federation.ban_list_entries) as usize
}

/// The database key of a list's stored copy.
fn key(list: &Source) -> String {
    format!("ban_list {} {}", list.reader, list.name())
}

impl Follower {
    /// Follows the configured lists until the server stops. Returns once their stored copies are in force.
    pub fn start(self: Arc<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut config = self.config.clone();
            config.mark_unchanged();
            self.apply_config().await;
            let this = self.clone();
            self.tasks.spawn(async move {
                loop {
                    tokio::select! {
                        changed = config.changed() => if changed.is_err() { return },
                        () = this.closing.cancelled() => return,
                    }
                    this.apply_config().await;
                }
            });
        })
    }

    /// Starts and stops following lists to match the configuration.
    async fn apply_config(self: &Arc<Self>) {
        let wanted = configured_lists(&self.config.borrow());
        let mut known = HashMap::new();
        for list in wanted {
            // `set_lists` keeps the entries of a list that it already has, so only a new list needs its stored copy.
            let stored = if self.lists.knows(&list) {
                Hashes::default()
            } else {
                self.load_stored(&list).await
            };
            known.insert(list, stored);
        }
        self.lists
            .set_lists(known, NOTICES_MAX, |list, notices, missed| {
                let following = self.clone().follow(list, notices, missed);
                self.tasks.spawn(following);
            });
    }

    /// Follows one list until it is no longer configured, which closes `notices`. `missed` signals that a notification was
    /// dropped because `notices` was full. The outer loop waits until this member is the keeper, and reads the whole list. The
    /// inner loop applies notifications until another full read is due.
    async fn follow(
        self: Arc<Self>,
        list: Source,
        mut notices: mpsc::Receiver<Element>,
        missed: Arc<Notify>,
    ) {
        let mut config = self.config.clone();
        // Only the first of consecutive failed reads is logged.
        let mut is_logged = false;
        // Nothing is stored before a full read: if loading the stored copy has failed, the list in memory lacks its entries.
        let mut has_read = false;
        loop {
            tokio::select! {
                biased;
                () = self.peers.until(|_| self.peers.serves(Slot::KEEPER)) => {}
                // While another member is the keeper, discard notifications, and stop if the list is no longer configured.
                () = async { while notices.recv().await.is_some() {} } => return,
                () = self.closing.cancelled() => return,
            }
            let runs = self.peers.other_runs();
            let mut stored = stored(&self.load_stored(&list).await);
            // The full read supersedes queued notifications.
            while notices.try_recv().is_ok() {}
            config.mark_unchanged();
            let read = self.closing.run_until_cancelled(self.read(&list));
            let Some(read) = read.await else { return };
            let pause = match read {
                Ok(banned) => {
                    is_logged = false;
                    has_read = true;
                    self.change(&list, BanListUpdate::whole(banned)).await;
                    REREAD_INTERVAL
                }
                Err(error) => {
                    if !std::mem::replace(&mut is_logged, true) {
                        let (list, condition) = (list.name(), error.condition.as_str());
                        tracing::warn!(
                            list,
                            condition,
                            "cannot read a ban list; keeping its known entries and retrying"
                        );
                    }
                    RETRY_PAUSE
                }
            };
            if has_read {
                self.store(&list, &mut stored).await;
            }
            let reread_at = Instant::now() + pause;
            let mut store_at = None;
            loop {
                tokio::select! {
                    event = notices.recv() => match event {
                        Some(event) => {
                            self.change(&list, BanListUpdate::of(&event)).await;
                            store_at.get_or_insert_with(|| Instant::now() + self.store_delay());
                        }
                        None => return self.stop_following(&list).await,
                    },
                    () = tokio::time::sleep_until(store_at.unwrap_or(reread_at)), if has_read && store_at.is_some() => {
                        store_at = None;
                        self.store(&list, &mut stored).await;
                    }
                    () = missed.notified() => break,
                    // A new member may have loaded an outdated copy, and a dead one may have taken notifications with it.
                    () = self.peers.runs_change(&runs) => break,
                    () = tokio::time::sleep_until(reread_at) => break,
                    Ok(()) = config.changed() => break,
                    () = self.closing.cancelled() => return,
                }
            }
        }
    }

    /// Applies a change, and sends it to the other members.
    async fn change(&self, list: &Source, update: BanListUpdate) {
        let max = entries_max(&self.config.borrow(), list);
        self.peers.notify_all(|| {
            Some(messages::BanList {
                reader: list.reader.to_string(),
                list: list.name(),
                added: stored(&update.added),
                gone: stored(&update.gone),
                is_purged: update.is_purged,
            })
        });
        let added = self.lists.change(list, update, max);
        self.metrics
            .ban_list_entries
            .set(self.lists.entry_count() as i64);
        if !added.is_empty() {
            self.bans.banned(list, added).await;
        }
    }

    /// Loads a list's stored copy.
    async fn load_stored(&self, list: &Source) -> Hashes {
        let stored = self.storage.meta_get(&key(list)).await;
        let stored = stored.unwrap_or_else(|error| {
            tracing::warn!(%error, list = list.name(), "cannot load the stored copy of a ban list");
            None
        });
        restored(&stored.unwrap_or_default())
    }

    fn store_delay(&self) -> Duration {
        let entries = self.lists.entry_count() as f64;
        STORE_DELAY_PER_ENTRY.mul_f64(entries).min(STORE_DELAY_MAX)
    }

    /// Stores a list if it differs from `stored`, the bytes that are in the database, and then updates `stored`.
    async fn store(&self, list: &Source, stored: &mut Vec<u8>) {
        let Some(current) = self.lists.stored(list).filter(|current| current != stored) else {
            return;
        };
        match self.storage.meta_set(&key(list), &current).await {
            Ok(()) => *stored = current,
            Err(error) => {
                tracing::warn!(%error, list = list.name(), "cannot store a ban list; will retry")
            }
        }
    }

    /// Sends a pubsub request from the list's reader to its service. `set` selects an IQ set instead of a get.
    async fn request(
        &self,
        list: &Source,
        set: bool,
        children: impl IntoIterator<Item = Element>,
    ) -> Result<Element, StanzaError> {
        let unavailable = || StanzaError::new(StanzaCondition::ServiceUnavailable);
        let routes = self.routes.upgrade().ok_or_else(unavailable)?;
        let payload = Element::new("pubsub", ns::PUBSUB).with_children(children);
        let config = self.config.borrow().clone();
        let answer = requests::ask(
            &routes,
            &self.remote_domains,
            config,
            &list.reader,
            &list.service,
            set,
            payload,
        )
        .await?;
        Ok(answer.unwrap_or_else(|| Element::new("pubsub", ns::PUBSUB)))
    }

    /// Subscribes, so that nothing is missed from then on, and reads the whole list.
    async fn read(&self, list: &Source) -> Result<Hashes, StanzaError> {
        let node_element = |name: &'static str| {
            Element::new(name, ns::PUBSUB).with_attr("node", list.node.as_str())
        };
        let subscribe = node_element("subscribe").with_attr("jid", list.reader.as_str());
        self.request(list, true, [subscribe]).await?;
        let max = entries_max(&self.config.borrow(), list);
        let (mut banned, mut count) = (Hashes::default(), 0);
        let mut after: Option<String> = None;
        loop {
            let text = |name: &'static str, text: &str| Element::new(name, ns::RSM).with_text(text);
            let set = Element::new("set", ns::RSM)
                .with_child(text("max", &PAGE_ITEMS.to_string()))
                .with_children(after.as_deref().map(|last| text("after", last)));
            let page = self
                .request(list, false, [node_element("items"), set])
                .await?;
            if let Some(items) = page.child("items", ns::PUBSUB) {
                banned.extend(hashes_of(items, "item"));
                count += items.children().count();
            }
            if count > max {
                self.metrics.refused("ban_list_entries");
                let list = list.name();
                tracing::warn!(
                    list,
                    max,
                    "a ban list exceeds ban_list_entries; ignoring the excess"
                );
                return Ok(banned.into_iter().take(max).collect());
            }
            // A service without paging returns everything at once.
            let set = page.child("set", ns::RSM);
            let last = set.and_then(|set| set.child_text("last", ns::RSM));
            if last.is_none() || last == after {
                return Ok(banned);
            }
            after = last;
        }
    }

    /// Ends our subscriptions. Each read of the list has added one if its service has `multi-subscribe`.
    async fn unsubscribe(&self, list: &Source) -> Result<(), StanzaError> {
        let node_element = |name: &'static str| {
            Element::new(name, ns::PUBSUB).with_attr("node", list.node.as_str())
        };
        let unsubscribe = node_element("unsubscribe").with_attr("jid", list.reader.as_str());
        match self.request(list, true, [unsubscribe.clone()]).await {
            // XEP-0060 §6.2.3.1: there are several subscriptions, so each must be ended by its id.
            Err(error) if error.condition == StanzaCondition::BadRequest => {}
            other => return other.map(drop),
        }
        let answer = self
            .request(list, false, [node_element("subscriptions")])
            .await?;
        let all = answer.children().flat_map(Element::children);
        let subids: Vec<&str> = all.filter_map(|one| one.attr("subid")).collect();
        for subid in subids {
            self.request(list, true, [unsubscribe.clone().with_attr("subid", subid)])
                .await?;
        }
        Ok(())
    }

    /// Deletes the stored copy of a list that is no longer configured, and unsubscribes.
    async fn stop_following(&self, list: &Source) {
        if let Err(error) = self.storage.meta_set(&key(list), &[]).await {
            tracing::warn!(%error, list = list.name(), "cannot delete the stored copy of a ban list");
        }
        let unsubscribing = self.unsubscribe(list);
        if let Some(Err(error)) = self.closing.run_until_cancelled(unsubscribing).await {
            let (list, condition) = (list.name(), error.condition.as_str());
            tracing::info!(
                list,
                condition,
                "cannot unsubscribe from a ban list that is no longer used"
            );
        }
    }
}
