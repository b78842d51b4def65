//! Checks that the federation settings let push notifications reach the app servers of common clients.

use eider_config::{Config, Direction, Feature};
use eider_s2s::rules;

use super::finding::{Finding, Kind, Severity, Symptom};

/// The app servers of Monal, Siskin, Snikket for iOS and Conversations.
const APP_SERVERS: [&str; 4] = [
    "eu.prod.push.monal-im.org",
    "push.tigase.im",
    "push-ios.snikket.net",
    "p2.siacs.eu",
];

const BLOCKED: Kind = Kind {
    id: "push-blocked",
    severity: Severity::Note,
    symptom: Symptom::Messages,
    what: "the federation settings keep {host} from reaching the push app servers {servers}",
    effect: "phones that use these app servers get no notifications while their app is closed",
    remedy: "enable federation and allow these domains in `federation.rules`, or add `push` to the host's `features_off`",
};

pub const KINDS: &[&Kind] = &[&BLOCKED];

/// Reports each host with push that may not exchange stanzas with one of the app servers.
pub fn check(config: &Config) -> Vec<Finding> {
    let hosts = config.hosts.iter().filter(|host| host.has(Feature::Push));
    let findings = hosts.filter_map(|host| {
        let is_blocked = |server: &&str| {
            let mut directions = [Direction::Outgoing, Direction::Incoming].into_iter();
            directions
                .any(|direction| rules::terms(config, &host.name, server, direction).is_none())
        };
        let blocked: Vec<&str> = APP_SERVERS.into_iter().filter(is_blocked).collect();
        (!blocked.is_empty())
            .then(|| BLOCKED.finding(&[("host", &host.name), ("servers", &blocked.join(", "))]))
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disabled_federation_blocks_push() {
        let mut config = Config::default();
        assert!(check(&config).is_empty());
        config.federation.enabled = false;
        assert_eq!(check(&config).len(), 1);
    }
}
