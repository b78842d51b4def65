//! Hooks: programs outside the server that are notified of events (`events.rs`), or asked to allow actions (`filters.rs`). They
//! come from the configuration, or are added at run time (`added.rs`).
//!
//! Every cluster member runs every hook (`running.rs`) and calls its target (`target.rs`). Events about stored changes wait in
//! the database, and only one member, the keeper, sends them. Other events wait in the memory of the member on which they
//! happened.

pub mod added;
mod backlog;
mod breaker;
mod chat_messages;
mod clocks;
mod events;
mod filter_calls;
mod filters;
pub mod payloads;
mod program;
mod retry_queues;
pub mod room_members;
mod running;
mod send_loop;
mod target;
pub(crate) mod webhook;

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use eider_base::metrics::Metrics;
use eider_base::slots::Slot;
use eider_base::tasks;
use eider_config::{ConfigWatch, HookEventKind, HookFilter};
use eider_storage::{HookBacklog, Storage};
use futures_util::future::BoxFuture;
use parking_lot::{Mutex, RwLock};
use tokio_util::sync::CancellationToken;

use self::added::Added;
pub use self::backlog::discard;
pub use self::chat_messages::HostMessageSender;
pub use self::events::{account_events, report_events, transfer_events};
pub use self::running::{Definition, Running};
pub use self::send_loop::RetractionCheck;
pub use self::webhook::is_address_outside;
use crate::peers::Peers;

/// How often the added hooks and their creators' rights are read, in case a member has missed a change.
const RELOAD_INTERVAL: Duration = Duration::from_secs(5);

/// The hooks of this server. The default has none. Cheap to clone.
#[derive(Clone, Default)]
pub struct Hooks(Option<Arc<Shared>>);

struct Shared {
    config: ConfigWatch,
    storage: Arc<dyn Storage>,
    peers: Peers,
    /// Sends the chat messages for hooks whose target is a JID.
    courier: HostMessageSender,
    is_retracted: RetractionCheck,
    /// One bit for each event and filter that any hook uses. Without hooks, a stanza costs only this atomic read.
    wanted: AtomicU32,
    running: RwLock<Vec<Arc<Running>>>,
    added: Mutex<Vec<Added>>,
    /// Held while the added hooks are read or written, so that an older list never replaces a newer one.
    update_lock: tokio::sync::Mutex<()>,
    /// The last totals of the stored events. `None` unless this member is the keeper and could read them.
    backlogs: Mutex<Option<Vec<HookBacklog>>>,
    stop: CancellationToken,
}

const fn event_bit(kind: HookEventKind) -> u32 {
    1 << kind as u32
}

/// The bits of filters start at 16, above those of events.
const fn filter_bit(kind: HookFilter) -> u32 {
    1 << (16 + kind as u32)
}

impl Hooks {
    /// Starts the hooks of the configuration and of the database. They run until [`Hooks::stop`].
    ///
    /// # Errors
    /// If the added hooks cannot be read. The server must not start without its filters.
    pub fn start(
        config: ConfigWatch,
        storage: Arc<dyn Storage>,
        peers: Peers,
        courier: HostMessageSender,
        is_retracted: RetractionCheck,
        metrics: &Metrics,
    ) -> BoxFuture<'_, Result<Hooks, eider_storage::Error>> {
        Box::pin(async move {
            let shared = Arc::new(Shared {
                config,
                storage,
                peers,
                courier,
                is_retracted,
                wanted: AtomicU32::new(0),
                running: RwLock::default(),
                added: Mutex::default(),
                update_lock: tokio::sync::Mutex::default(),
                backlogs: Mutex::default(),
                stop: CancellationToken::new(),
            });
            shared.reload().await?;
            let weak = Arc::downgrade(&shared);
            metrics.on_scrape(move |metrics| {
                if let Some(shared) = weak.upgrade() {
                    shared.measure(metrics);
                }
            });
            let this = shared.clone();
            let work = async move {
                tokio::join!(
                    this.follow_config(),
                    this.follow_database(),
                    backlog::watch(&this)
                );
            };
            tasks::spawn(shared.stop.clone().run_until_cancelled_owned(work));
            Ok(Hooks(Some(shared)))
        })
    }

    /// Stops all deliveries and programs.
    pub fn stop(&self) {
        if let Some(shared) = &self.0 {
            shared.stop.cancel();
        }
    }

    /// The hooks of the current configuration, followed by the added ones.
    pub fn all(&self) -> Vec<Arc<Running>> {
        let Some(shared) = &self.0 else {
            return Vec::new();
        };
        shared.apply();
        shared.running.read().clone()
    }

    /// Reads the added hooks again, after another member has changed them.
    ///
    /// # Errors
    /// If the query fails.
    pub async fn reload(&self) -> Result<(), eider_storage::Error> {
        match &self.0 {
            Some(shared) => shared.reload().await,
            None => Ok(()),
        }
    }

    /// The shared state, if any hook has one of these bits.
    fn wanting(&self, bits: u32) -> Option<&Shared> {
        let shared = self.0.as_deref()?;
        (shared.wanted.load(Ordering::Relaxed) & bits != 0).then_some(shared)
    }
}

impl Shared {
    fn is_keeper(&self) -> bool {
        self.peers.serves(Slot::KEEPER)
    }

    async fn reload(self: &Arc<Self>) -> Result<(), eider_storage::Error> {
        let _guard = self.update_lock.lock().await;
        let mut added = added::read_or_none(&*self.storage).await?;
        added::read_rights(&*self.storage, &mut added).await?;
        *self.added.lock() = added;
        self.apply();
        Ok(())
    }

    /// Starts new hooks, restarts changed ones and stops removed ones. The others are not disturbed.
    fn apply(self: &Arc<Self>) {
        // This lock also serialises concurrent calls.
        let added = self.added.lock();
        let config = self.config.borrow().clone();
        let before = self.running.read().clone();
        let (mut after, mut wanted_bits) = (Vec::new(), 0);
        for definition in Definition::all(&config, &added) {
            let hook = &definition.hook;
            wanted_bits = hook
                .events
                .iter()
                .fold(wanted_bits, |bits, kind| bits | event_bit(*kind));
            wanted_bits = hook
                .filters
                .iter()
                .fold(wanted_bits, |bits, kind| bits | filter_bit(*kind));
            // `queue`, the name under which a hook's events are stored, identifies it across changes.
            let old = before
                .iter()
                .find(|old| old.definition.queue == definition.queue);
            after.push(match old {
                Some(old) if old.definition == definition => old.clone(),
                old => Running::start(self, definition, old.map(Arc::as_ref)),
            });
        }
        *self.running.write() = after.clone();
        self.wanted.store(wanted_bits, Ordering::Relaxed);
        for old in &before {
            if !after.iter().any(|new| Arc::ptr_eq(new, old)) {
                old.stop.cancel();
            }
        }
    }

    async fn follow_config(self: &Arc<Self>) {
        let mut config = self.config.clone();
        while config.changed().await.is_ok() {
            self.apply();
        }
    }

    async fn follow_database(self: &Arc<Self>) {
        loop {
            tokio::time::sleep(RELOAD_INTERVAL).await;
            // A single server knows of all changes to the list. It reloads only if a hook's creator can lose its rights.
            let can_lapse = self.added.lock().iter().any(Added::can_lapse);
            if can_lapse || self.peers.is_member() {
                // The health check reports a database outage, and the last list stays in force meanwhile.
                let _ = self.reload().await;
            }
        }
    }

    fn measure(&self, metrics: &Metrics) {
        let backlogs = self.backlogs.lock().clone();
        let now = eider_base::clock::timestamp();
        // The backlog that is closest to its limit: its events, and that limit.
        let mut fullest = (0_u64, 0_u64);
        for running in self.running.read().iter() {
            running.measure(metrics);
            let Some(backlogs) = &backlogs else { continue };
            let Definition { hook, queue, .. } = &running.definition;
            let backlog = backlogs.iter().find(|backlog| backlog.queue == *queue);
            let (events, oldest) =
                backlog.map_or((0, now), |backlog| (backlog.events, backlog.oldest));
            let (labels, seconds) = ([hook.name.as_str()], (now.0 - oldest.0).max(0) / 1_000_000);
            metrics.hook_backlog_events.set(&labels, events as f64);
            metrics.hook_oldest_seconds.set(&labels, seconds as f64);
            let max = u64::from(hook.backlog_events);
            // This compares the fractions `events / max` and `fullest.0 / fullest.1` without dividing.
            if events.saturating_mul(fullest.1) >= fullest.0.saturating_mul(max) {
                fullest = (events, max);
            }
        }
        metrics.limit("hooks.backlog_events", fullest.0, fullest.1);
    }
}
