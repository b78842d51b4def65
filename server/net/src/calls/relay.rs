//! Starts the built-in relay, and keeps its settings and metrics up to date.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use eider_base::metrics::Metrics;
use eider_base::tasks;
use eider_config::{Config, ConfigWatch};
use eider_storage::Storage;
use eider_tls::TlsContext;
use eider_turn::credentials::Secret;
use eider_turn::{Limits, Refusal, Relay, Settings};
use futures_util::future::BoxFuture;
use tokio::time::{Instant, sleep, timeout};

use super::listeners::Listeners;
use super::{Calls, addresses, configured_secret, revoked};

/// The TURN realm. Passwords do not depend on it, so all hosts and members can use the same realm.
const REALM: &str = "eider";
/// How often the relay learns of other members, and a failed DNS lookup is repeated.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
/// How often the public addresses are determined again. The address of a residential connection can change.
const ADDRESS_INTERVAL: Duration = Duration::from_secs(60);
/// How long the start waits for the DNS. Clients keep the first list of servers that they get.
const FIRST_LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Running {
    pub relay: Relay,
    pub tls: Arc<TlsContext>,
    /// Used unless `calls.secret` is set.
    pub generated_secret: Secret,
}

impl Calls {
    /// Starts the built-in relay. Returns a description of each listener.
    ///
    /// It runs on a thread of its own, so that XMPP load does not delay audio, and relaying takes at most one core.
    ///
    /// # Errors
    /// If a port cannot be bound, or the database fails.
    pub fn start<'a>(
        self: &'a Arc<Self>,
        config: ConfigWatch,
        tls: Arc<TlsContext>,
        storage: &'a Arc<dyn Storage>,
        metrics: &'a Metrics,
        generated_secret: &'a [u8],
    ) -> BoxFuture<'a, io::Result<Vec<String>>> {
        Box::pin(async move {
            let (current, secret) = (config.borrow().clone(), Secret::new(generated_secret));
            let public = match timeout(FIRST_LOOKUP_TIMEOUT, addresses::with_dns(&current)).await {
                Ok(Ok(public)) => public,
                _ => addresses::without_dns(&current),
            };
            let relay = Relay::new(REALM, self.settings(&current, &secret, public));
            let read_at = Instant::now();
            let applied = revoked::apply(&relay, &**storage, revoked::CREDENTIAL_AGE_MAX);
            applied.await.map_err(io::Error::other)?;
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?;
            let bound = {
                // Sockets belong to the runtime in which they are created, which must be the relay's own.
                let _entered = runtime.enter();
                Listeners::bind(&current.calls).and_then(|bound| Ok((bound.describe()?, bound)))
            };
            let (lines, listeners) = match bound {
                Ok(bound) => bound,
                Err(error) => {
                    // Dropping a runtime would block, which is not allowed here.
                    runtime.shutdown_background();
                    return Err(error);
                }
            };
            let serving = listeners.serve(relay.clone(), tls.clone());
            let thread = std::thread::Builder::new().name("turn".to_owned());
            thread.spawn(move || runtime.block_on(serving))?;
            let limits = config.clone();
            tasks::spawn(self.clone().follow(relay.clone(), config, secret.clone()));
            let storage = Arc::downgrade(storage);
            tasks::spawn(revoked::follow(relay.clone(), storage, read_at));
            let sampled = relay.clone();
            metrics.on_scrape(move |metrics| {
                sample(&sampled, metrics);
                metrics.limit(
                    "calls.allocations",
                    sampled.allocations(),
                    limits.borrow().calls.allocations,
                );
            });
            let _ = self.running.set(Running {
                relay,
                tls,
                generated_secret: secret,
            });
            Ok(lines)
        })
    }

    fn settings(
        &self,
        config: &Config,
        generated_secret: &Secret,
        public_addresses: Vec<IpAddr>,
    ) -> Settings {
        let (calls, networks) = (&config.calls, config.calls.allowed_networks.clone());
        let members = self.members.get().into_iter().flat_map(|members| members());
        Settings {
            secret: configured_secret(config).unwrap_or_else(|| generated_secret.clone()),
            clock: eider_base::clock::now,
            public_addresses,
            other_relays: members.flat_map(|member| member.addresses).collect(),
            local_address: calls.local_address(),
            ports: calls.first_relay_port..=calls.last_relay_port,
            allows_peer: Arc::new(move |peer| addresses::allows_peer(peer, &networks)),
            total: Limits {
                allocations: calls.allocations as usize,
                bytes_per_second: calls.bytes_per_second,
            },
            per_account: Limits {
                allocations: calls.allocations_per_account as usize,
                bytes_per_second: calls.bytes_per_second_per_account,
            },
        }
    }

    /// Applies reloads, and changes of the public addresses and of the members.
    async fn follow(
        self: Arc<Self>,
        relay: Relay,
        mut watch: ConfigWatch,
        generated_secret: Secret,
    ) {
        let (mut logged, mut next_lookup) = (None, Instant::now());
        loop {
            let config = watch.borrow_and_update().clone();
            let configure =
                |public| relay.configure(self.settings(&config, &generated_secret, public));
            // Apply the configuration and the members first, with the known addresses, because the lookup can be slow or fail.
            configure(relay.public_addresses());
            if next_lookup <= Instant::now() {
                match addresses::with_dns(&config).await {
                    Ok(public) => {
                        configure(public);
                        next_lookup = Instant::now() + ADDRESS_INTERVAL;
                    }
                    Err(error) => {
                        tracing::debug!("cannot look up the relay's public address: {error}")
                    }
                }
            }
            let public = relay.public_addresses();
            if logged.as_ref() != Some(&public) {
                if public.iter().any(IpAddr::is_ipv4) {
                    let addresses = Vec::from_iter(public.iter().map(IpAddr::to_string)).join(", ");
                    tracing::info!(addresses, "calls are relayed")
                } else {
                    tracing::warn!(
                        "calls are not relayed, because no public IPv4 address was found; set calls.public_addresses"
                    )
                }
                logged = Some(public);
            }
            tokio::select! {
                () = sleep(REFRESH_INTERVAL) => {}
                Ok(()) = watch.changed() => next_lookup = Instant::now(),
            }
        }
    }
}

fn sample(relay: &Relay, metrics: &Metrics) {
    let counts = relay.take_counts();
    metrics.turn_allocations.set(relay.allocations() as i64);
    metrics.turn_packets.inc_by(counts.packets);
    metrics.turn_bytes.inc_by(counts.bytes);
    for (refusal, times) in counts.refusals {
        let option = match refusal {
            Refusal::Allocations => "calls.allocations",
            Refusal::AccountAllocations => "calls.allocations_per_account",
            Refusal::Bandwidth => "calls.bytes_per_second",
            Refusal::AccountBandwidth => "calls.bytes_per_second_per_account",
            Refusal::Ports => "calls.last_relay_port",
            Refusal::Peer => "calls.allowed_networks",
        };
        metrics.refused_times(option, times);
    }
}
