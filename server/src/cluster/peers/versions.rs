//! Whether a rolling upgrade is under way, for features whose data an older member would damage.

use super::protocol::PeerMessage;
use super::{Outcome, Peers};
use crate::cluster::slots::Run;

/// The peer messages, checks and stored formats that a member understands. Each level includes the lower ones.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct FeatureLevel(pub u32);

impl FeatureLevel {
    /// The last release of 0.1: compact archive rows, and peer messages up to 64.
    pub const V0_1: Self = Self(1);
    /// Version 0.2.
    pub const V0_2: Self = Self(2);
    /// The level of this binary.
    pub const CURRENT: Self = Self::V0_2;
}

impl Peers {
    /// Sets the function that answers [`Peers::has_older_member`]. Only the first call has an effect.
    pub fn set_version_check(&self, check: impl Fn() -> bool + Send + Sync + 'static) {
        if let Some(shared) = &self.0 {
            let _ = shared.version_check.set(Box::new(check));
        }
    }

    /// Whether a running member lacks SASL2, invitations, push, notices, the privacy settings of rooms and the copies of
    /// bookmarks. The check is cheap, and can take half a second to notice a member that has just joined.
    pub fn has_older_member(&self) -> bool {
        let check = self
            .0
            .as_ref()
            .and_then(|shared| shared.version_check.get());
        check.is_some_and(|check| check())
    }

    /// Sets the function that returns the lowest level of all members. Only the first call has an effect.
    pub fn set_common_level(&self, level: impl Fn() -> FeatureLevel + Send + Sync + 'static) {
        if let Some(shared) = &self.0 {
            let _ = shared.common_level.set(Box::new(level));
        }
    }

    /// Whether all members are known to support `level`, including those that are down, because an older member that has
    /// crashed comes back by itself. Always true on a single server.
    pub fn all_support(&self, level: FeatureLevel) -> bool {
        let shared = self.0.as_ref();
        shared.is_none_or(|shared| {
            shared
                .common_level
                .get()
                .is_some_and(|common| common() >= level)
        })
    }

    /// Like [`Peers::ask_all_by_run`], for a message that an older member does not know. While there is one, nothing is sent, and
    /// all runs count as silent.
    pub async fn ask_all_once_upgraded<M: PeerMessage>(
        &self,
        message: &M,
    ) -> Vec<(Run, Outcome<M>)> {
        match self.has_older_member() {
            true => self.others().into_iter().map(|run| (run, None)).collect(),
            false => self.ask_all_by_run(message).await,
        }
    }
}
