//! Refuses the manual's example secrets, which everybody knows. A secret that another service issues needs no such check,
//! because that service refuses the example.

use super::Findings;
use crate::{Config, Secret};

/// The first is the manual's placeholder. The manual of version 0.6.0 has the others.
const PLACEHOLDERS: [&str; 4] = [
    "replace-with-the-secret",
    "replace-with-openssl-rand-hex-32",
    "a long random secret",
    "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw",
];

pub(super) fn validate<P: Fn(&str) -> String>(config: &Config, found: &mut Findings<P>) {
    let mut check = |key: &str, secret: Option<&Secret>| {
        if secret.is_some_and(|secret| PLACEHOLDERS.contains(&secret.reveal())) {
            let what =
                "is the manual's example, which everybody knows; replace it with a random secret";
            found.add(key, secret, what);
        }
    };
    check("calls.secret", config.calls.secret.as_ref());
    for (at, component) in config.components.iter().enumerate() {
        check(
            &format!("components.{at}.secret"),
            component.secret.as_ref(),
        );
    }
    for (at, hook) in config.hooks.iter().enumerate() {
        check(&format!("hooks.{at}.secret"), hook.secret.as_ref());
    }
    for (at, service) in config.push.services.iter().enumerate() {
        check(&format!("push.services.{at}.key"), service.key.as_ref());
    }
    for (at, host) in config.hosts.iter().enumerate() {
        let key = |name: &str| format!("hosts.{at}.source.{name}");
        check(&key("jwt.secret"), host.source.jwt.secret.as_ref());
        check(
            &key("http.lookup_token"),
            host.source.http.lookup_token.as_ref(),
        );
    }
}
