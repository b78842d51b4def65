//! Whether a rolling upgrade is under way, for features whose data an older member would damage.

use std::sync::atomic::Ordering;

use super::Peers;

/// The peer messages, checks and stored formats that a member understands. Each level includes the lower ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FeatureLevel(pub u32);

impl FeatureLevel {
    pub const V0_6: Self = Self(6);
    pub const V0_7: Self = Self(7);
    /// The oldest version that can run beside this one: the previous release.
    pub const OLDEST: Self = Self::V0_6;
    /// The level of this binary. It rises only with a new message or format.
    pub const CURRENT: Self = Self::V0_7;
}

impl Peers {
    /// Sets the lowest level of all members.
    pub fn set_common_level(&self, level: FeatureLevel) {
        if let Some(shared) = &self.0 {
            shared.common_level.store(level.0, Ordering::Relaxed);
        }
    }

    /// Whether all members are known to support `level`, including those that are down, because an older member that has
    /// crashed comes back by itself. Always true on a single server.
    pub fn all_support(&self, level: FeatureLevel) -> bool {
        let shared = self.0.as_ref();
        shared.is_none_or(|shared| shared.common_level.load(Ordering::Relaxed) >= level.0)
    }
}
