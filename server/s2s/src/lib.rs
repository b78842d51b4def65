//! Federation (RFC 6120 §3, §4.4, §13.7): streams to and from remote servers, and the queues of stanzas for them.
//!
//! Each pair of a local and a remote domain has a queue ([`delivery`]), which one [`stream`] at a time sends. That is either a
//! stream that this server opened ([`outgoing`]), or a bidirectional one that the remote server opened ([`incoming`]). Messages are
//! also stored in the database, in the [`outbox`], until the remote server confirms them.
//!
//! In a cluster, all this runs on the remote domain's home. [`handover`] forwards incoming streams to that member, and [`moving`]
//! takes and releases domains when they move between members.

pub mod channel;
mod delivery;
mod dialback;
mod failure;
pub mod flow_control;
mod handle;
mod handover;
mod incoming;
mod lanes;
mod moving;
pub mod outbox;
mod outgoing;
pub mod oversized;
pub mod queue;
mod resolve;
pub mod rules;
mod secrets;
mod sending;
pub mod status;
mod stream;
mod verification;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use eider_base::fault;
use eider_base::fault::Point;
use eider_base::metrics::Metrics;
use eider_base::slots::Slot;
use eider_config::{ConfigWatch, Direction};
use eider_core::ban_lists::BanLists;
use eider_core::peers::{Peers, messages};
use eider_core::sessions::answers::Answers;
use eider_core::sessions::federation::{InboundRoute, Outbound, OutboundRoute};
use eider_core::sessions::mailbox::Refused;
use eider_net::access::Policy;
use eider_net::stream::Bytes;
use eider_storage::Storage;
use eider_tls::TlsContext;
use eider_xmpp::jid::Jid;
use foldhash::fast::RandomState;
use futures_util::future::{BoxFuture, join_all};
pub use handover::StreamToForward;
pub use incoming::Accepted;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::delivery::Pair;
use self::handle::StreamHandle;
use self::outbox::PendingDeletes;
use self::queue::QueueLimits;
use self::resolve::Finder;
use self::secrets::Secrets;

/// The dependencies of [`Federation`].
pub struct FederationParts {
    /// The current configuration.
    pub config: ConfigWatch,
    /// Certificates.
    pub tls: Arc<TlsContext>,
    /// The outbox.
    pub storage: Arc<dyn Storage>,
    /// Routes incoming stanzas.
    pub arrivals: Arc<dyn InboundRoute>,
    /// Traffic classes.
    pub policy: Arc<Policy>,
    /// Counters.
    pub metrics: Arc<Metrics>,
    /// The ban lists that federation rules refer to.
    pub ban_lists: Arc<BanLists>,
    /// The server's own requests that await an answer.
    pub answers: Arc<Answers>,
    /// Routes stanzas to any remote domain, whichever member is its home.
    pub outbound: Arc<dyn OutboundRoute>,
    /// Locates a domain's home.
    pub peers: Peers,
}

/// The limit on domain pairs that have queued stanzas or were used recently.
const PAIRS_MAX: usize = 50_000;

/// The pairs by remote domain. Each list is short, because few local domains talk to the same one.
#[derive(Default)]
struct Pairs {
    by_domain: HashMap<String, Vec<Arc<Pair>>, RandomState>,
    count: usize,
}

impl Pairs {
    fn to(&self, domain: &str) -> &[Arc<Pair>] {
        self.by_domain.get(domain).map_or(&[], Vec::as_slice)
    }

    fn find(&self, from: &str, to: &str) -> Option<&Arc<Pair>> {
        self.to(to).iter().find(|pair| pair.from == from)
    }

    /// Removes this very pair, but not a newer one for the same domains.
    fn remove(&mut self, pair: &Pair) {
        let Some(pairs) = self.by_domain.get_mut(&pair.to) else {
            return;
        };
        let is_same = |one: &mut Arc<Pair>| std::ptr::eq(&**one, pair);
        self.count -= pairs.extract_if(.., is_same).count();
        if pairs.is_empty() {
            self.by_domain.remove(&pair.to);
        }
    }

    fn all(&self) -> Vec<Arc<Pair>> {
        self.by_domain.values().flatten().cloned().collect()
    }
}

struct Shared {
    config: ConfigWatch,
    tls: Arc<TlsContext>,
    storage: Arc<dyn Storage>,
    arrivals: Arc<dyn InboundRoute>,
    secrets: Secrets,
    policy: Arc<Policy>,
    metrics: Arc<Metrics>,
    finder: Finder,
    pairs: Mutex<Pairs>,
    /// The streams on which a remote domain is authenticated, by the memory address of their handle.
    streams: Mutex<HashMap<usize, Arc<StreamHandle>, RandomState>>,
    pending_deletes: PendingDeletes,
    /// Bytes that wait for all other servers together.
    queued_bytes: Arc<AtomicUsize>,
    ban_lists: Arc<BanLists>,
    answers: Arc<Answers>,
    outbound: Arc<dyn OutboundRoute>,
    peers: Peers,
    stop: CancellationToken,
    tasks: TaskTracker,
}

/// The federation service: accepts streams from remote servers, and queues and delivers stanzas to them.
pub struct Federation(Arc<Shared>);

impl Federation {
    /// Starts the service, without any connections.
    ///
    /// # Errors
    /// If the dialback secret cannot be loaded.
    pub fn start(
        parts: FederationParts,
    ) -> BoxFuture<'static, Result<Federation, eider_storage::Error>> {
        Box::pin(async move {
            let secrets = Secrets::open(&*parts.storage).await?;
            let name_server = parts.config.borrow().federation.name_server();
            let shared = Arc::new(Shared {
                config: parts.config,
                tls: parts.tls,
                storage: parts.storage,
                arrivals: parts.arrivals,
                secrets,
                policy: parts.policy,
                metrics: parts.metrics,
                finder: Finder::new(name_server),
                pairs: Mutex::default(),
                streams: Mutex::default(),
                pending_deletes: PendingDeletes::default(),
                queued_bytes: Arc::default(),
                ban_lists: parts.ban_lists,
                answers: parts.answers,
                outbound: parts.outbound,
                peers: parts.peers,
                stop: CancellationToken::new(),
                tasks: TaskTracker::new(),
            });
            status::register_metrics(&shared);
            shared.tasks.spawn(shared.clone().maintain());
            Ok(Federation(shared))
        })
    }

    /// Serves a remote server's connection until it ends. If another member is the home of its domain, returns the connection
    /// instead, for the caller to forward.
    pub async fn accept(&self, accepted: Accepted) -> Option<StreamToForward> {
        let serving = incoming::serve(self.0.clone(), accepted);
        self.0.tasks.track_future(serving).await
    }

    /// Serves a forwarded connection. `state` is the [`StreamToForward::state`] from this or another member.
    pub async fn accept_handed(
        &self,
        state: &[u8],
        connection: Box<dyn Bytes>,
    ) -> Option<StreamToForward> {
        let serving =
            incoming::serve_forwarded(self.0.clone(), messages::decode(state)?, connection);
        self.0.tasks.track_future(serving).await
    }

    /// Closes all streams, and removes confirmed messages from the outbox so that they are not sent again.
    pub async fn close(&self) {
        self.0.stop.cancel();
        self.0.tasks.close();
        self.0.tasks.wait().await;
        self.0.pending_deletes.write(&*self.0.storage).await;
    }
}

impl OutboundRoute for Federation {
    fn send(&self, outbound: Outbound) -> Result<(), Refused> {
        self.0.send(outbound)
    }

    fn allows(&self, from: &Jid, to: &Jid) -> bool {
        let config = self.0.config.borrow();
        let lists = &self.0.ban_lists;
        rules::allows_stanza(&config, lists, from.bare_str(), to, Direction::Outgoing)
    }

    fn keeps_out(&self, from: &Jid, to: &Jid) -> bool {
        let config = self.0.config.borrow();
        let lists = &self.0.ban_lists;
        !rules::allows_stanza(&config, lists, to.bare_str(), from, Direction::Incoming)
    }

    fn half_empty<'a>(&'a self, domain: &'a str) -> BoxFuture<'a, ()> {
        let limits = QueueLimits::of(&self.0.config.borrow().federation);
        let pairs = self.0.pairs.lock().to(domain).to_vec();
        Box::pin(async move {
            join_all(pairs.iter().map(|pair| pair.queue.half_empty(limits))).await;
        })
    }
}

impl Shared {
    /// Deletes confirmed and bounced messages from the outbox, and refreshes the dialback secret, until shutdown. Only the
    /// keeper rotates the secret.
    async fn maintain(self: Arc<Self>) {
        let storage = &*self.storage;
        let secrets = (self.secrets).follow(storage, || self.peers.serves(Slot::KEEPER));
        let all = async { tokio::join!(self.pending_deletes.run(storage), secrets) };
        self.stop.run_until_cancelled(all).await;
    }

    fn send(self: &Arc<Self>, outbound: Outbound) -> Result<(), Refused> {
        let stanza = outbound.stanza.clone();
        let (Some(from), Some(to)) = (stanza.from(), stanza.to()) else {
            return Ok(());
        };
        let limits = QueueLimits::of(&self.config.borrow().federation);
        let is_kept = outbound.outbox_seq.is_some();
        self.with_pair(from.domain(), to.domain(), |pair| {
            // With a stream, the retracted message is about to leave anyway.
            if !pair.has_stream() {
                for number in pair.queue.withdraw(&outbound) {
                    self.pending_deletes.add(number);
                }
            }
            pair.push(outbound, limits)
        })?;
        if is_kept {
            fault::reached(Point::OutboxHandedOver);
        }
        Ok(())
    }

    /// Calls `action` with the pair of two domains, creating it if needed, under the lock that guards the removal of idle pairs.
    fn with_pair(
        self: &Arc<Self>,
        from: &str,
        to: &str,
        action: impl FnOnce(&Arc<Pair>) -> Result<(), Refused>,
    ) -> Result<(), Refused> {
        let mut pairs = self.pairs.lock();
        if let Some(pair) = pairs.find(from, to) {
            return action(pair);
        }
        // The owner of a domain can create any number of subdomains.
        if pairs.count >= PAIRS_MAX {
            self.metrics.refused("federation.pairs");
            return Err(Refused::Full);
        }
        let pair = Arc::new(Pair::new(from, to, self));
        pairs.count += 1;
        pairs
            .by_domain
            .entry(to.to_owned())
            .or_default()
            .push(pair.clone());
        self.tasks.spawn(pair.clone().run(self.clone()));
        action(&pair)
    }

    /// Whether this member is the home of a remote domain.
    fn serves(&self, domain: &str) -> bool {
        self.peers.serves(self.peers.slot_of_domain(domain))
    }

    /// Registers a stream on which a remote domain is authenticated.
    fn register_stream(&self, stream: &Arc<StreamHandle>) {
        let key = Arc::as_ptr(stream).addr();
        self.streams.lock().insert(key, stream.clone());
    }

    /// The streams that send for these pairs, and those on which a matching remote domain is authenticated.
    fn streams_with(
        &self,
        pairs: &[Arc<Pair>],
        matches_domain: impl Fn(&str) -> bool,
    ) -> Vec<Arc<StreamHandle>> {
        let mut streams: Vec<_> = self.streams.lock().values().cloned().collect();
        streams.retain(|stream| {
            stream
                .incoming_proofs
                .lock()
                .iter()
                .any(|one| matches_domain(&one.theirs))
        });
        streams.extend(pairs.iter().flat_map(|pair| pair.streams()));
        streams.sort_by_key(Arc::as_ptr);
        streams.dedup_by_key(|stream| Arc::as_ptr(stream));
        streams
    }

    /// Ends the pause before a pair's next connection attempt, because a server that has connected to us is reachable again.
    fn retry(&self, theirs: &str, ours: &str) {
        if let Some(pair) = self.pairs.lock().find(ours, theirs) {
            pair.retry();
        }
    }

    /// Removes an idle pair. Returns false if it is still in use.
    fn forget(&self, pair: &Pair) -> bool {
        let mut pairs = self.pairs.lock();
        if pair.has_stream() || !pair.queue.close_if_idle() {
            return false;
        }
        pairs.remove(pair);
        true
    }
}
