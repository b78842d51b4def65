//! Compares the declarations of a cluster's members, including their secrets.
//!
//! Each member publishes a digest in its record. One that declares nothing publishes none, and neither does version 0.6.0.

use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::hmac;
use eider_base::random;
use eider_config::{Config, Secret};
use eider_storage::{Error, Storage};
use eider_xmpp::payload::vcard::hex;
use serde_json::json;
use tokio::time::timeout;

use crate::commands::{Commands, StatusFrom};
use crate::protocol::{ClusterMember, ClusterStatus, Failure};

/// The digest's name among those of a member's configuration.
pub const SECTION: &str = "declarations";
/// That digest, and those of the sections that it covers.
pub(crate) const SECTIONS: [&str; 5] = [SECTION, "accounts", "groups", "rooms", "tokens"];
/// The key of `meta` with the digest's key. `eider cluster status` shows the digest, which must not help to guess a password.
const KEY: &str = "declarations_key";
/// A member's record also reports that its database is down, so it cannot wait long for that key.
const KEY_TIMEOUT: Duration = Duration::from_secs(2);

async fn digest(storage: &dyn Storage, config: &Config) -> Result<Option<String>, Error> {
    if !config.has_declarations() {
        return Ok(None);
    }
    let key = match storage.meta_get(KEY).await? {
        Some(key) => key,
        None => storage.meta_init(KEY, &random::bytes::<32>()).await?,
    };

    let secrets = config.accounts.iter().map(|one| &one.password);
    let secrets = secrets.chain(config.rooms.iter().map(|one| &one.password));
    let secrets = secrets.chain(config.tokens.iter().map(|one| &one.secret));
    let secrets = Vec::from_iter(secrets.flatten().map(Secret::reveal));
    let all = json!([
        config.accounts,
        config.groups,
        config.rooms,
        config.tokens,
        secrets
    ]);
    let key = hmac::Key::new(hmac::HMAC_SHA256, &key);
    let digest = hmac::sign(&key, all.to_string().as_bytes());
    Ok(Some(hex(&digest.as_ref()[..16])))
}

/// The digest that this member publishes. It is computed once for each configuration.
#[derive(Default)]
pub struct OwnDigest(Option<(Arc<Config>, Option<String>)>);

impl OwnDigest {
    /// While the database does not answer, the result is one that matches no configuration.
    pub async fn of(&mut self, storage: &dyn Storage, config: &Arc<Config>) -> Option<String> {
        if let Some((known, digest)) = &self.0
            && Arc::ptr_eq(known, config)
        {
            return digest.clone();
        }
        let Ok(Ok(digest)) = timeout(KEY_TIMEOUT, digest(storage, config)).await else {
            return Some("unknown".to_owned());
        };
        self.0 = Some((config.clone(), digest.clone()));
        digest
    }
}

/// A member's digest. The outer `None` is for a member that is starting, and has no record yet.
fn published(member: &ClusterMember) -> Option<Option<&str>> {
    let digest = member.about.as_ref()?.configuration.get(SECTION);
    Some(digest.map(String::as_str))
}

fn own(status: &ClusterStatus) -> Option<Option<&str>> {
    let mut members = status.members.iter();
    published(members.find(|one| one.member == status.member)?)
}

/// The running members whose declarations differ from those of the member that has reported this status, or are not known yet.
pub(crate) fn differing(status: &ClusterStatus) -> Vec<&ClusterMember> {
    let running = status.members.iter().filter(|member| member.up);
    running
        .filter(|member| published(member) != own(status))
        .collect()
}

/// The digests that the members have published. A single server has no need for them.
pub(crate) struct Digests(Option<ClusterStatus>);

impl Digests {
    pub async fn read(commands: &Commands) -> Result<Digests, Failure> {
        let live = commands.live.as_ref();
        Ok(Digests(match live.and_then(|live| live.cluster.as_ref()) {
            Some(cluster) => Some(cluster.status(StatusFrom::ThisMember).await?),
            None => None,
        }))
    }

    /// Whether this member's is that of `config`.
    pub async fn is_published(
        &self,
        storage: &dyn Storage,
        config: &Config,
    ) -> Result<bool, Error> {
        let Some(status) = &self.0 else {
            return Ok(true);
        };
        Ok(own(status) == Some(digest(storage, config).await?.as_deref()))
    }

    /// Whether all running members have the same.
    pub fn are_alike(&self) -> bool {
        self.0
            .as_ref()
            .is_none_or(|status| differing(status).is_empty())
    }
}
