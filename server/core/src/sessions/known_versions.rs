//! The versions of the roster and the block list that a session's client has, or gets from the session's queue. After a failover,
//! they show whether the failed home has stored a change without pushing it.

use serde::{Deserialize, Serialize};

/// The id of a roster push is this prefix and the push's `ver`.
pub(crate) const ROSTER_PUSH: &str = "roster-";
/// The id of a block list push may begin with this prefix and the version that the push leads to.
pub const BLOCK_LIST_PUSH: &str = "blocklist-";

/// Each is `None` until the client has requested that list.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KnownVersions {
    pub roster: Option<i64>,
    pub block_list: Option<i64>,
}

/// The first of the parts between hyphens that is a number.
fn number_in(text: &str) -> Option<i64> {
    text.split('-').find_map(|part| part.parse().ok())
}

impl KnownVersions {
    pub fn is_empty(&self) -> bool {
        *self == KnownVersions::default()
    }

    /// Records the `ver` of a roster result or push. With shared contacts, it has a prefix or a suffix. The push for a change of
    /// a shared group names no stored version, and changes nothing here.
    pub fn note_roster(&mut self, version: &str) {
        self.roster = number_in(version).or(self.roster);
    }

    /// Records the version that a push with this id leads to, if it names one.
    pub fn note_push(&mut self, id: &str) {
        if let Some(version) = id.strip_prefix(ROSTER_PUSH) {
            self.note_roster(version);
        } else if let Some(version) = id.strip_prefix(BLOCK_LIST_PUSH) {
            self.block_list = number_in(version);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_of_a_shared_group_keeps_the_known_version() {
        let mut known = KnownVersions::default();
        known.note_roster("7-1234");
        known.note_push("roster-push-t1800000000000000");
        assert_eq!(known.roster, Some(7));

        known.note_push("roster-push-8");
        assert_eq!(known.roster, Some(8));
    }
}
