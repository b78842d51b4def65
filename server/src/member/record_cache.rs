//! Keeps the members' records decoded, for the tasks that look at all of them every second.

use std::collections::BTreeMap;
use std::sync::Arc;

use eider_admin::member_record::MemberDetails;
use parking_lot::Mutex;
use raft_store::Versioned;
use raft_store::ids::{MemberId, Revision};
use raft_store::limits::Limits;

/// The last record that was decoded for each member, with its revision in the Raft store.
#[derive(Default)]
pub(super) struct RecordCache(Mutex<BTreeMap<MemberId, (Revision, Arc<MemberDetails>)>>);

impl RecordCache {
    /// The content of a member's record. `None` if it is malformed.
    pub fn decode(&self, member: MemberId, record: &Versioned) -> Option<Arc<MemberDetails>> {
        let mut cached = self.0.lock();
        if let Some((revision, details)) = cached.get(&member)
            && *revision == record.revision
        {
            return Some(details.clone());
        }

        // Removed members would otherwise stay for ever.
        if cached.len() > Limits::format_1().members {
            cached.clear();
        }
        let details = Arc::new(MemberDetails::decode(&record.value)?);
        cached.insert(member, (record.revision, details.clone()));
        Some(details)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(revision: u64, version: &str) -> Versioned {
        let details = MemberDetails {
            version: version.to_owned(),
            ..MemberDetails::default()
        };
        Versioned {
            value: details.encode(),
            revision: Revision(revision),
            owner: None,
            orphaned: false,
        }
    }

    #[test]
    fn a_record_is_decoded_once_per_revision() {
        let cache = RecordCache::default();
        let decode = |revision, version: &str| {
            let decoded = cache.decode(MemberId(1), &record(revision, version));
            decoded.expect("is valid")
        };
        assert!(Arc::ptr_eq(&decode(7, "1.0"), &decode(7, "1.0")));
        assert_eq!(decode(8, "2.0").version, "2.0");
    }

    #[test]
    fn removed_members_are_forgotten() {
        let cache = RecordCache::default();
        for member in 0..1_000 {
            cache.decode(MemberId(member), &record(member, "1.0"));
        }
        assert!(cache.0.lock().len() < 100);
    }
}
