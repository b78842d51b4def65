//! Chooses a room's next owner when its last one leaves, or loses her account.

use eider_config::Config;
use eider_storage::{Error, MembershipFilter, RoomAffiliation, RoomFound, Storage};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::muc::Affiliation;

use super::changes::AccountChanges;
use crate::presence::RoomChange;

const OWNER: &str = Affiliation::Owner.as_str();
const PAGE_ROOMS: u32 = 500;

/// The row that makes the successor an owner, given a room's rows and the host of the owner who leaves. Admins come before
/// members, then the accounts of that host, and then those who were added first. `None` if the room has neither.
pub fn successor(rows: &[RoomAffiliation], host: &str) -> Option<RoomAffiliation> {
    let candidates = rows.iter().filter_map(|row| {
        // A domain cannot be an owner.
        let (_, domain) = row.jid.split_once('@')?;
        let is_member = match Affiliation::from_name(&row.affiliation)? {
            Affiliation::Admin => false,
            Affiliation::Member => true,
            _ => return None,
        };
        Some(((is_member, domain != host, row.since), row))
    });
    let (_, row) = candidates.min_by_key(|(order, _)| *order)?;
    Some(RoomAffiliation {
        affiliation: OWNER.to_owned(),
        reason: None,
        ..row.clone()
    })
}

/// Gives a second owner to each room that has only this one. Running it again continues with what is left.
pub(super) async fn hand_over(
    changes: &AccountChanges,
    storage: &dyn Storage,
    config: &Config,
    account: &str,
) -> Result<(), Error> {
    let mut next = Some(String::new());
    while let Some(after) = next {
        let page = storage
            .room_memberships(account, MembershipFilter::All, &after, PAGE_ROOMS)
            .await?;
        for membership in &page {
            if membership.entry.affiliation == OWNER
                && let Ok(room) = BareJid::parse(&membership.jid)
            {
                hand_over_room(changes, storage, config, &room, account).await?;
            }
        }
        next = page.last().map(|last| last.jid.clone());
    }
    Ok(())
}

async fn hand_over_room(
    changes: &AccountChanges,
    storage: &dyn Storage,
    config: &Config,
    room: &BareJid,
    account: &str,
) -> Result<(), Error> {
    let name = room.localpart().unwrap_or_default();
    let now = eider_base::clock::timestamp();
    let found = storage.room_find(room.domain(), name, now).await?;
    let Some(RoomFound::Room(record, rows, _)) = found else {
        return Ok(());
    };
    let has_other_owner = rows
        .iter()
        .any(|row| row.affiliation == OWNER && row.jid != account);
    if has_other_owner {
        return Ok(());
    }
    let host = account.rsplit('@').next().unwrap_or_default();
    let Some(row) = successor(&rows, host) else {
        return Ok(());
    };

    let owner = row.jid.clone();
    let change = RoomChange {
        affiliations: vec![(owner.clone(), OWNER.to_owned())],
        ..RoomChange::default()
    };
    let stored = (record.settings, vec![row]);
    match changes
        .change_room(config, room, record.id, change, stored)
        .await
    {
        Ok(()) => {
            tracing::info!(%room, owner, "room has a new owner because its last one's account is removed");
            Ok(())
        }
        // A temporary room without occupants ends when it is loaded.
        Err(Error::Conflict(_)) => Ok(()),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use eider_storage::Position;

    use super::*;

    #[test]
    fn admins_come_first_then_the_own_host_then_the_earliest() {
        let row = |(jid, affiliation, since): (&str, &str, i64)| RoomAffiliation {
            jid: jid.to_owned(),
            affiliation: affiliation.to_owned(),
            since: Position(since),
            ..RoomAffiliation::default()
        };
        let mut rows = Vec::from(
            [
                ("own.example", "member", 0),
                ("banned@own.example", "outcast", 0),
                ("remote@far.example", "member", 1),
                ("late@own.example", "member", 3),
                ("early@own.example", "member", 2),
                ("admin@far.example", "admin", 4),
            ]
            .map(row),
        );
        while rows.len() > 2 {
            let next = successor(&rows, "own.example").unwrap();
            assert_eq!(next.affiliation, OWNER);
            assert_eq!(next.jid, rows.pop().unwrap().jid);
        }
        assert_eq!(successor(&rows, "own.example"), None);
    }
}
