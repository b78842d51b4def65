//! Tells the operator when the file may have forgotten revocations that a restore has lost.

use eider_storage::{Revocation, RevocationKind, UNRECORDED};
use eider_xmpp::datetime;

use super::ENTRIES_MAX;

/// A sentence for each kind that is full, and whose oldest revocation is already newer than the backup.
pub(super) fn warnings(all: &[&Revocation], is_lost: impl Fn(&Revocation) -> bool) -> Vec<String> {
    let mut warnings = Vec::new();
    for (kind, max) in ENTRIES_MAX {
        let is_own = |one: &&Revocation| {
            RevocationKind::of(&one.subject) == kind && one.subject != UNRECORDED
        };
        let own = Vec::from_iter(all.iter().copied().filter(is_own));

        // The limit counts the database's rows. The file lacks those that were outdated before they were copied.
        let is_full = own.len() >= max - max / 10;
        if is_full
            && let Some(oldest) = own.into_iter().min_by_key(|one| one.at)
            && is_lost(oldest)
        {
            warnings.push(format!(
                "only about {max} {} are remembered, so those between the backup and {} may be undone; repeat them, or \
                 restore a newer backup",
                name(kind),
                datetime::format(oldest.at.0)
            ));
        }
    }
    warnings
}

fn name(kind: RevocationKind) -> &'static str {
    match kind {
        RevocationKind::Rights => "revocations of accounts, passwords, tokens and links",
        RevocationKind::Memberships => "restrictions of rooms, nodes and memberships",
        RevocationKind::TemporaryRooms => "restrictions and ends of temporary rooms",
        RevocationKind::Contacts => "changes of block lists and rosters",
        RevocationKind::Messages => "retractions of messages",
        RevocationKind::Chats => "deletions of chats, archives and fields of vCards",
        RevocationKind::Items => "deletions of pubsub items, fields of profiles and reports",
        RevocationKind::Files => "deletions of files",
        RevocationKind::Names => "reservations of new accounts' names",
        RevocationKind::RoomAddresses => "reservations of new rooms' names",
    }
}

#[cfg(test)]
mod tests {
    use eider_storage::{Access, Timestamp};

    use super::*;

    #[test]
    fn a_full_kind_is_reported_unless_it_reaches_back_to_the_backup() {
        let retractions = Vec::from_iter((1..=100_000).map(|at| Revocation {
            subject: format!("message 1 1 {at}"),
            at: Timestamp(at),
            access: Access::Nothing,
        }));
        let all = Vec::from_iter(&retractions);

        let reported = warnings(&all, |_| true);
        assert_eq!(reported.len(), 1);
        assert!(reported[0].contains("100000 retractions"), "{reported:?}");
        assert!(warnings(&all, |one| one.at > Timestamp(1)).is_empty());
        assert!(warnings(&all[..1_000], |_| true).is_empty());
    }
}
