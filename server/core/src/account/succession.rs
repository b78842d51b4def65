//! Chooses a room's next owner when its last one leaves, or loses her account. Only an admin qualifies, because a person has given
//! her rights there, and has not just invited her. Admins cannot be muted.

use eider_config::Config;
use eider_storage::{Error, MembershipFilter, RoomAffiliation, RoomFound, RoomSettings, Storage};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::muc::Affiliation;
use serde_json::json;

use super::changes::{AccountChanges, ChangedRoom};
use crate::automatic;
use crate::presence::RoomChange;

const OWNER: &str = Affiliation::Owner.as_str();
const PAGE_ROOMS: u32 = 500;

/// A room's admins in the order of succession: the accounts of the leaving owner's host, and then those who were added first.
fn candidates(rows: &[RoomAffiliation], host: &str) -> Vec<RoomAffiliation> {
    let mut admins = rows.to_vec();
    // A domain cannot be an owner.
    admins.retain(|row| row.affiliation == Affiliation::Admin.as_str() && row.jid.contains('@'));
    admins.sort_by_key(|row| (row.jid.rsplit('@').next() != Some(host), row.since));
    admins
}

/// The row that makes the successor an owner, given a room's rows and the host of the owner who leaves. An admin of a local host
/// needs an enabled account.
///
/// # Errors
/// If a query fails.
pub async fn successor(
    storage: &dyn Storage,
    config: &Config,
    rows: &[RoomAffiliation],
    host: &str,
) -> Result<Option<RoomAffiliation>, Error> {
    for row in candidates(rows, host) {
        let (name, domain) = row.jid.split_once('@').unwrap_or_default();
        if config.host(domain).is_some() {
            let account = storage.account_show(domain, name).await?;
            if account.is_none_or(|account| account.disabled) {
                continue;
            }
        }
        return Ok(Some(RoomAffiliation {
            affiliation: OWNER.to_owned(),
            reason: None,
            ..row
        }));
    }
    Ok(None)
}

/// A room's owners, or `None` if there is no such room.
///
/// # Errors
/// If a query fails.
pub async fn owners(storage: &dyn Storage, room: &BareJid) -> Result<Option<Vec<String>>, Error> {
    let name = room.localpart().unwrap_or_default();
    let Some(record) = storage.room_record(room.domain(), name).await? else {
        return Ok(None);
    };
    // No domain has the empty name.
    let rows = storage.room_owners_and_domain(&[record.id], "").await?;
    let mut owners = Vec::from_iter(rows.into_iter().map(|(_, row)| row.jid));
    owners.sort();
    Ok(Some(owners))
}

/// The rooms of which an account is the only owner.
///
/// # Errors
/// If a query fails.
pub async fn owned_alone(storage: &dyn Storage, account: &str) -> Result<Vec<BareJid>, Error> {
    let mut rooms = Vec::new();
    let mut next = Some(String::new());
    while let Some(after) = next {
        let page = storage
            .room_memberships(account, MembershipFilter::All, &after, PAGE_ROOMS)
            .await?;
        for membership in &page {
            if membership.entry.affiliation == OWNER
                && let Ok(room) = BareJid::parse(&membership.jid)
                && owners(storage, &room)
                    .await?
                    .is_some_and(|all| all.len() == 1)
            {
                rooms.push(room);
            }
        }
        next = page.last().map(|last| last.jid.clone());
    }
    Ok(rooms)
}

/// Records in the audit log who has got a room whose last owner has left, if anybody has.
pub async fn record_succession(
    storage: &dyn Storage,
    config: &Config,
    room: &BareJid,
    owner: Option<&str>,
) {
    let mut hosts = config.hosts.iter();
    let host = hosts.find(|host| host.rooms_domain() == room.domain());
    let host = host.map(|host| host.name.as_str());
    let details =
        json!({ "cause": "the last owner has left", "room": room.as_str(), "owner": owner });
    automatic::record(storage, host, "room-succession", details).await;
}

/// Gives a second owner to each room that has only this one. Running it again continues with what is left.
pub(super) async fn hand_over(
    changes: &AccountChanges,
    storage: &dyn Storage,
    config: &Config,
    account: &str,
) -> Result<(), Error> {
    for room in owned_alone(storage, account).await? {
        hand_over_room(changes, storage, config, &room, account).await?;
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
    let host = account.rsplit('@').next().unwrap_or_default();
    let Some(row) = successor(storage, config, &rows, host).await? else {
        tracing::warn!(%room, "room has no owner because its last one's account is removed");
        record_succession(storage, config, room, None).await;
        return Ok(());
    };

    let owner = row.jid.clone();
    let change = RoomChange {
        affiliations: vec![(owner.clone(), OWNER.to_owned())],
        ..RoomChange::default()
    };
    let changed = ChangedRoom {
        id: record.id,
        settings: record.settings,
        rows: vec![row],
        // The settings stay as they are, even if somebody has changed them meanwhile.
        complete: |current: &RoomSettings, _, _| current.clone(),
    };
    let planned = std::future::ready(Ok(changed.clone()));
    let stored = changes.change_room::<Error>(config, room, &change, changed, planned);
    match stored.await {
        Ok(()) => {
            tracing::info!(%room, owner, "room has a new owner because its last one's account is removed");
            record_succession(storage, config, room, Some(&owner)).await;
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
    fn only_admins_succeed_first_those_of_the_own_host_then_the_earliest() {
        let row = |(jid, affiliation, since): (&str, &str, i64)| RoomAffiliation {
            jid: jid.to_owned(),
            affiliation: affiliation.to_owned(),
            since: Position(since),
            ..RoomAffiliation::default()
        };
        let rows = [
            ("own.example", "admin", 0),
            ("banned@own.example", "outcast", 0),
            ("member@own.example", "member", 0),
            ("remote@far.example", "admin", 1),
            ("late@own.example", "admin", 3),
            ("early@own.example", "admin", 2),
        ];
        let found = candidates(&rows.map(row), "own.example");
        assert_eq!(
            Vec::from_iter(found.iter().map(|row| row.jid.as_str())),
            [
                "early@own.example",
                "late@own.example",
                "remote@far.example"
            ]
        );
    }
}
