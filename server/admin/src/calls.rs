//! Describes the STUN and TURN service to `eider check`.

use std::net::IpAddr;

use eider_config::Config;
use eider_net::calls::{Calls, Endpoint, is_local};
use serde::{Deserialize, Serialize};

/// How long the credentials for a check are valid. An external server's clock may differ from ours.
const CREDENTIAL_SECONDS: u32 = 600;

/// The running server's view of its STUN and TURN service.
#[derive(Debug, Serialize, Deserialize, utoipa::ToSchema)]
pub struct CallsInfo {
    /// The external server or the built-in one, as users of the first host are told of it.
    pub endpoint: Option<Endpoint>,
    /// A TURN user name and password.
    pub credentials: Option<(String, String)>,
    /// The built-in relay's public addresses.
    #[schema(value_type = Vec<String>)]
    pub public_addresses: Vec<IpAddr>,
    /// Whether one of them belongs to a router and not to this machine.
    pub is_behind_nat: bool,
}

/// Describes the service, and issues short-lived credentials for it.
pub fn info(calls: &Calls, config: &Config) -> CallsInfo {
    let issued = calls.credentials(config, "eider check", CREDENTIAL_SECONDS);
    let (host, public_addresses) = (config.hosts.first(), calls.public_addresses());
    CallsInfo {
        endpoint: host.and_then(|host| calls.endpoint(config, &host.name)),
        credentials: issued.map(|(issued, _)| (issued.username, issued.password)),
        is_behind_nat: !public_addresses.iter().copied().all(is_local),
        public_addresses,
    }
}
