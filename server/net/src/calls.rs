//! STUN and TURN for calls: the built-in relay's life cycle, and the servers and credentials that are offered to clients.
//!
//! The relay is the crate `eider-turn`, and `xep/src/external_services.rs` answers the clients. Each member of a cluster runs its
//! own relay. The members share only the secret, so any member can issue credentials for all relays.

mod addresses;
mod listeners;
mod relay;
mod revoked;

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::net::IpAddr;
use std::sync::OnceLock;
use std::time::UNIX_EPOCH;

use eider_config::Config;
use eider_turn::credentials::{Credentials, Secret};
use serde::{Deserialize, Serialize};

pub use self::addresses::{is_local, own_public_addresses};
use self::relay::Running;
pub use self::revoked::relay_name;

/// How many members' relays are offered to a client. A call's TURN allocation is lost if its member fails, and the client then
/// uses the second one.
const MEMBERS_OFFERED: usize = 2;

/// A STUN or TURN server, as clients reach it. Members publish theirs as JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Endpoint {
    /// Its DNS name in ASCII form, or its IP address.
    pub host: String,
    /// The port for UDP and TCP.
    pub port: u16,
    /// The port for TLS, if it has a certificate for `host`.
    pub tls_port: Option<u16>,
    /// False if it serves only STUN, because it has no public IPv4 address. Common clients ask for no other.
    pub relays: bool,
    /// The public addresses of a built-in relay.
    #[schema(value_type = Vec<String>)]
    pub addresses: Vec<IpAddr>,
}

/// Lists the endpoints that the members of a cluster have published.
type MemberEndpoints = Box<dyn Fn() -> Vec<Endpoint> + Send + Sync>;

/// The state of this process's support for calls.
#[derive(Default)]
pub struct Calls {
    /// Unset unless `calls.enabled` was true at the start.
    running: OnceLock<Running>,
    members: OnceLock<MemberEndpoints>,
}

impl Calls {
    /// Makes this a cluster member, which offers the endpoints of other members too.
    pub fn join(&self, members: impl Fn() -> Vec<Endpoint> + Send + Sync + 'static) {
        let _ = self.members.set(Box::new(members));
    }

    /// The addresses at which peers reach the built-in relay.
    pub fn public_addresses(&self) -> Vec<IpAddr> {
        let running = self.running.get();
        running.map_or_else(Vec::new, |running| running.relay.public_addresses())
    }

    /// The external server or the built-in one, for users of `host`. `None` if there is neither, or if this is a member whose
    /// name and address are both unknown.
    pub fn endpoint(&self, config: &Config, host: &str) -> Option<Endpoint> {
        let settings = &config.calls;
        let tls_port = Some(settings.tls_port).filter(|port| *port != 0);
        if let Some(server) = &settings.external_server {
            return Some(Endpoint {
                host: eider_tls::ascii(server),
                port: settings.port,
                tls_port,
                relays: true,
                addresses: Vec::new(),
            });
        }
        let (running, public) = (self.running.get()?, self.public_addresses());
        let ipv4 = public.iter().find(|address| address.is_ipv4());
        let host = own_name(config, host).or_else(|| ipv4.map(IpAddr::to_string))?;
        let has_certificate = running.tls.current().for_domain(&host).is_some();
        Some(Endpoint {
            host,
            port: settings.port,
            tls_port: tls_port.filter(|_| has_certificate),
            relays: ipv4.is_some(),
            addresses: public,
        })
    }

    /// The servers for an account of `host`. In a cluster, an account keeps the same members for as long as they run.
    pub fn endpoints(&self, config: &Config, host: &str, account: &str) -> Vec<Endpoint> {
        let members = self
            .members
            .get()
            .filter(|_| config.calls.external_server.is_none());
        let Some(members) = members else {
            return self.endpoint(config, host).into_iter().collect();
        };
        let mut all = members();
        // Members that can relay come first. Within each group, rendezvous hashing sets the order, so that accounts are spread
        // evenly and a change of members affects few of them.
        all.sort_by_cached_key(|endpoint| {
            let mut hasher = DefaultHasher::new();
            (account, &endpoint.host, endpoint.port).hash(&mut hasher);
            (!endpoint.relays, hasher.finish())
        });
        all.dedup();
        all.truncate(MEMBERS_OFFERED);
        all
    }

    /// Credentials that are valid for this many seconds, and their expiry in Unix seconds. `None` if there is no server.
    pub fn credentials(
        &self,
        config: &Config,
        account: &str,
        seconds: u32,
    ) -> Option<(Credentials, u64)> {
        let generated = || Some(self.running.get()?.generated_secret.clone());
        let secret = configured_secret(config).or_else(generated)?;
        let now = eider_base::clock::now().duration_since(UNIX_EPOCH).ok()?;
        let expiry = now.as_secs() + u64::from(seconds);
        Some((secret.issue(account, expiry), expiry))
    }
}

fn configured_secret(config: &Config) -> Option<Secret> {
    let secret = config.calls.secret.as_ref()?;
    Some(Secret::new(secret.reveal().as_bytes()))
}

/// The DNS name of this machine: `calls.name`, or else the server's name for `host`. A cluster member does not use the server's
/// name, because that name can resolve to any member.
fn own_name(config: &Config, host: &str) -> Option<String> {
    let of_service = || (!config.cluster.is_on()).then(|| config.server_name(host));
    config
        .calls
        .name
        .as_deref()
        .map(eider_tls::ascii)
        .or_else(of_service)
}
