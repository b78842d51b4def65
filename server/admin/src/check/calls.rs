//! Checks the STUN and TURN service: that the relay has a public address, and that it can be used under its name.

use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};

use eider_base::dns::Dns;
use eider_config::Config;
use eider_turn::credentials::Credentials;
use eider_turn::probe::{self, Error};

use super::finding::{Finding, Kind, Severity, Symptom};
use crate::calls::CallsInfo;

const NO_ADDRESS: Kind = Kind {
    id: "turn-no-public-address",
    severity: Severity::Warning,
    symptom: Symptom::Calls,
    what: "the TURN relay has no public IPv4 address: this machine is behind NAT, and no DNS record names its router",
    effect: "calls fail if the two devices cannot reach each other directly",
    remedy: "set `calls.public_addresses` to the router's address, forward {ports} to this machine, and run `eider reload`",
};

const BEHIND_NAT: Kind = Kind {
    id: "turn-behind-nat",
    severity: Severity::Note,
    symptom: Symptom::Calls,
    what: "the TURN relay is behind NAT, and announces the address {address}",
    effect: "calls are relayed only if the router forwards the relay's ports without changing their numbers",
    remedy: "forward {ports} to this machine",
};

const UNREACHABLE: Kind = Kind {
    id: "turn-unreachable",
    severity: Severity::Warning,
    symptom: Symptom::Calls,
    what: "the TURN server {name} does not answer by UDP at {address}: {reason}",
    effect: "calls across NAT fail, unless the server is unreachable only from inside its own network",
    remedy: "check the DNS records of {name}, and open {ports} in the firewall",
};

const REFUSED: Kind = Kind {
    id: "turn-refused",
    severity: Severity::Warning,
    symptom: Symptom::Calls,
    what: "the TURN server {name} refuses to relay: {reason}",
    effect: "calls fail if the two devices cannot reach each other directly",
    remedy: "check that {name} points to the right machine; for error 401, check that `calls.secret` is that server's \
             `static-auth-secret`, and that both clocks are right",
};

const NO_RELAY: Kind = Kind {
    id: "calls-without-relay",
    severity: Severity::Warning,
    symptom: Symptom::Calls,
    what: "the web client offers calls on {host}, but there is no TURN relay",
    effect: "calls fail unless the two devices can reach each other directly, as in one local network",
    remedy: "set `calls.enabled = true` or `calls.external_server` and restart, or set `chat_calls = false` under `[[hosts]]`",
};

pub const KINDS: &[&Kind] = &[&NO_RELAY, &NO_ADDRESS, &BEHIND_NAT, &UNREACHABLE, &REFUSED];

/// Reports the first host whose web client offers calls without a relay. The users of `localhost` are on one machine.
pub fn check_web_client(config: &Config) -> Option<Finding> {
    // The operator's own web client may have no calls.
    let serves_chat = !config.listeners.web.is_empty() && config.web.chat_directory.is_none();
    if config.calls.is_on() || !serves_chat {
        return None;
    }
    let mut hosts = config.hosts.iter();
    let host = hosts.find(|host| host.name != "localhost" && config.chat_has_calls(host))?;
    Some(NO_RELAY.finding(&[("host", &host.name)]))
}

fn ports(config: &Config) -> String {
    let calls = &config.calls;
    let (port, first, last) = (calls.port, calls.first_relay_port, calls.last_relay_port);
    match (calls.enabled, calls.tls_port) {
        (false, _) => format!("port {port} and its relay ports"),
        (true, 0) => format!("TCP port {port}, and UDP ports {port} and {first}-{last}"),
        (true, tls) => {
            format!("TCP ports {port} and {tls}, and UDP ports {port} and {first}-{last}")
        }
    }
}

/// Checks the built-in relay's public address. Clients ask for an IPv4 one.
pub fn check_address(config: &Config, info: &CallsInfo) -> Option<Finding> {
    let ports = ports(config);
    match info.public_addresses.iter().find(|one| one.is_ipv4()) {
        _ if !config.calls.enabled => None,
        None => Some(NO_ADDRESS.finding(&[("ports", &ports)])),
        Some(address) => (info.is_behind_nat)
            .then(|| BEHIND_NAT.finding(&[("address", address), ("ports", &ports)])),
    }
}

/// Allocates a relay port as a client would, at the first address of the server's name.
pub async fn check_relay(dns: &Dns, config: &Config, info: &CallsInfo) -> Option<Finding> {
    let endpoint = info.endpoint.as_ref().filter(|endpoint| endpoint.relays)?;
    let (username, password) = info.credentials.clone()?;
    let (name, ports) = (&endpoint.host, ports(config));
    let unreachable = |address: &dyn Display, reason: &dyn Display| {
        UNREACHABLE.finding(&[
            ("name", name),
            ("address", address),
            ("ports", &ports),
            ("reason", reason),
        ])
    };
    let addresses = match name.parse::<IpAddr>() {
        Ok(address) => vec![address],
        Err(_) if dns.can_know(name) => dns.addresses(name).await.ok()?,
        Err(_) => return None,
    };
    let Some(address) = addresses.first() else {
        return Some(unreachable(
            &format_args!("port {}", endpoint.port),
            &"the name has no address",
        ));
    };
    let address = SocketAddr::new(*address, endpoint.port);
    match probe::allocate(address, Credentials { username, password })
        .await
        .err()?
    {
        Error::Io(error) => Some(unreachable(&address, &error)),
        error @ Error::Refused(_) => Some(REFUSED.finding(&[("name", name), ("reason", &error)])),
    }
}

#[cfg(test)]
mod tests {
    use eider_config::Host;

    use super::*;

    #[test]
    fn calls_in_the_web_client_need_a_relay() {
        let mut config = Config::default();
        assert!(check_web_client(&config).is_none());

        config.hosts.push(Host::named("example.org"));
        assert!(check_web_client(&config).is_some());

        config.calls.enabled = true;
        assert!(check_web_client(&config).is_none());

        config.calls.enabled = false;
        config.hosts[1].chat_calls = false;
        assert!(check_web_client(&config).is_none());
    }
}
