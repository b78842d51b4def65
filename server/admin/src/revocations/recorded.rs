//! Decides which of the file's entries a database has lost, and must get again.

use std::collections::HashMap;

use eider_storage::{Error, Revocation, Storage, Timestamp, UNRECORDED, identity};

use super::{Horizon, can_be_given_back};

/// The revocations that a database has.
pub(super) struct Recorded {
    pub times: HashMap<String, Timestamp>,
    ids: Vec<String>,
    horizon: Horizon,
}

impl Recorded {
    pub async fn read(storage: &dyn Storage) -> Result<Recorded, Error> {
        let ids = identity::ids(storage).await?;
        let times = storage.revocation_times(None).await?;
        Ok(Recorded {
            ids,
            horizon: Horizon::of(&times),
            times: times.into_iter().collect(),
        })
    }

    /// Whether entries with this id belong to the database. A backup from before version 0.6 may have no id.
    pub fn is_own(&self, database: &str) -> bool {
        self.ids.is_empty() || database.is_empty() || self.ids.iter().any(|id| id == database)
    }

    /// A superseded revocation is lost although the database has a later one of its subject.
    pub fn has_lost(&self, one: &Revocation, is_superseded: bool) -> bool {
        let (at, stored) = (Some(&one.at), self.times.get(&one.subject));
        // After a rollback to a backup of 0.6.0, a password or a role may have been given without a record.
        let is_outdated = can_be_given_back(&one.access) && at < self.times.get(UNRECORDED);
        let is_newer = self.horizon.keeps(&one.subject, one.at) && at > stored;
        (is_newer || is_superseded) && !is_outdated
    }
}

#[cfg(test)]
mod tests {
    use eider_storage::{Access, RevocationKind};

    use super::*;

    #[test]
    fn foreign_forgotten_and_outdated_entries_are_not_lost() {
        let recorded = Recorded {
            times: HashMap::from([(UNRECORDED.to_owned(), Timestamp(10))]),
            ids: vec!["own".to_owned()],
            horizon: Horizon(vec![(RevocationKind::Rights, Timestamp(5))]),
        };
        let has_lost = |subject: &str, at, access| {
            let one = Revocation {
                subject: subject.to_owned(),
                at: Timestamp(at),
                access,
            };
            recorded.has_lost(&one, false)
        };

        assert!(recorded.is_own("own") && !recorded.is_own("other"));
        assert!(has_lost("token a", 5, Access::Nothing));
        assert!(!has_lost("token a", 4, Access::Nothing));
        assert!(has_lost("room 1 1", 11, Access::Destroyed));
        assert!(!has_lost("room 1 1", 9, Access::Destroyed));
    }
}
