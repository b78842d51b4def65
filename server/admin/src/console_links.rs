//! One-time login links for the console. They exist only in the memory of the process that created them, so they work without
//! the database and cannot be used twice.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::OnceLock;

use aws_lc_rs::rand::SystemRandom;
use eider_base::random;
use eider_storage::Timestamp;
use parking_lot::Mutex;

use crate::grant::{Grant, hash};

/// How long a link can be used.
pub(crate) const VALID_SECONDS: u32 = 10 * 60;
/// Beyond this number of unused links for one host, or for the whole server, the oldest of them becomes invalid.
const LINKS_MAX: usize = 1_000;

/// A login link, with the rights of the session that it opens.
#[derive(Debug, Clone)]
pub struct Link {
    /// The rights of the session.
    pub grant: Grant,
    /// The name of the caller who created it.
    pub created_by: String,
    /// The id of the token that created it. The session ends with that token.
    pub token: Option<String>,
    pub expires: Timestamp,
}

impl Link {
    pub fn created(&self) -> Timestamp {
        self.expires.minus_seconds(VALID_SECONDS.into())
    }
}

/// The unused links of this process.
#[derive(Default)]
pub struct ConsoleLinks {
    /// The address of the internal listener, if it is enabled.
    pub listener: OnceLock<SocketAddr>,
    /// By the hash of their secret.
    unused: Mutex<HashMap<String, Link>>,
}

impl ConsoleLinks {
    /// Stores a link, and returns its secret.
    pub fn add(&self, link: Link) -> String {
        let secret = random::token::<32>(&SystemRandom::new());
        let mut unused = self.unused.lock();
        unused.retain(|_, other| other.expires > link.created());
        let is_own = |other: &Link| other.grant.hosts.first() == link.grant.hosts.first();
        let own = unused.values().filter(|other| is_own(other));
        if own.clone().count() >= LINKS_MAX {
            let oldest = own.map(|other| other.expires).min();
            unused.retain(|_, other| !is_own(other) || Some(other.expires) != oldest);
        }
        unused.insert(hash(&secret), link);
        secret
    }

    /// Uses a link up. Returns `None` if it is unknown, used or expired.
    pub fn take(&self, secret: &str, now: Timestamp) -> Option<Link> {
        let link = self.unused.lock().remove(&hash(secret));
        link.filter(|link| now < link.expires)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_expire_and_are_limited() {
        let links = ConsoleLinks::default();
        let add = |expires: usize| {
            links.add(Link {
                grant: Grant::default(),
                created_by: String::new(),
                token: None,
                expires: Timestamp(expires as i64),
            })
        };
        let of_host = links.add(Link {
            grant: Grant {
                scopes: Vec::new(),
                hosts: vec!["one.example".to_owned()],
            },
            created_by: String::new(),
            token: None,
            expires: Timestamp(1),
        });
        let secrets: Vec<_> = (1..=LINKS_MAX + 1).map(add).collect();
        assert!(links.take(&of_host, Timestamp(0)).is_some());
        assert!(links.take(&secrets[0], Timestamp(0)).is_none());
        assert!(links.take(&secrets[1], Timestamp(2)).is_none());
        assert!(links.take(&secrets[2], Timestamp(2)).is_some());
    }
}
