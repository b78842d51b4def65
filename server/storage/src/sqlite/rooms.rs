//! Rooms on SQLite. The trait `Rooms` documents the calls.
//!
//! A room is named by its *service* and its *name*, the domain and the localpart of its address. It owns an archive as an account
//! does, so its id is an `AccountId`. The `events` of a change are for hooks, and are stored in the same transaction.
//!
//! `room_affiliation` has a row for each JID with an affiliation, a reserved nickname, hats (XEP-0317) or a subscription
//! (MUC/Sub). `since` is the archive position at which the JID became a member or subscriber. `nodes` has a bit for each kind of
//! subscribed event, and is null without a subscription. `subscribed_after` is the position at which the subscription to messages
//! began, and `delivered` the position up to which the subscriber has received them.
//!
//! `room_occupant` keeps the occupants of a room over a restart. `room_gone` reserves the names of destroyed rooms for a
//! while. It has no column for the owner who destroyed the room and may use its name again, so that owner is stored in `meta`.

use async_trait::async_trait;
use rusqlite::{Connection, Row, params};

use super::{Sqlite, all, blob, execute, hooks, optional};
use crate::rooms::{MEMBERSHIP_PAGE, NO_ROOM, ONE_SUBSCRIPTION, memberships};
use crate::sql::{Sql as _, statement};
use crate::tables::check_key;
use crate::{
    AccountId, Archive as _, Cause, Error, HookEvent, MembershipFilter, Position, RoomAffiliation,
    RoomFound, RoomGone, RoomMembership, RoomOccupant, RoomRecord, RoomSettings, RoomSubscription,
    Rooms, RoomsListed, Timestamp,
};

const ROOM: &str = "SELECT id, name, config, subject, public, persistent, created_at FROM room";

fn record(row: &Row<'_>) -> rusqlite::Result<RoomRecord> {
    Ok(RoomRecord {
        id: AccountId(row.get(0)?),
        name: row.get(1)?,
        settings: RoomSettings {
            config: blob(row, 2)?.into(),
            subject: blob(row, 3)?.into(),
            public: row.get(4)?,
            persistent: row.get(5)?,
        },
        created_at: Timestamp(row.get(6)?),
    })
}

/// Reads `jid`, `affiliation`, `nick`, `reason`, `hats`, `since`, `nodes` and `subscribed_after`, from the column `first` on.
fn affiliation(row: &Row<'_>, first: usize) -> rusqlite::Result<RoomAffiliation> {
    let nodes: Option<i64> = row.get(first + 6)?;
    let after = Position(row.get(first + 7)?);
    Ok(RoomAffiliation {
        jid: row.get(first)?,
        affiliation: row.get(first + 1)?,
        nick: row.get(first + 2)?,
        reason: row.get(first + 3)?,
        hats: row.get(first + 4)?,
        since: Position(row.get(first + 5)?),
        subscription: nodes.map(|nodes| RoomSubscription { nodes, after }),
    })
}

pub(super) fn memberships_sql(selection: &str) -> String {
    memberships(
        "(SELECT max(pos) FROM archive WHERE owner = r.id)",
        selection,
    )
}

/// Reads a row of the `memberships` statement: the room, the affiliation, the room's address, the newest position of its archive,
/// the newest position that retention has deleted, and `delivered`.
pub(super) fn membership(row: &Row<'_>) -> rusqlite::Result<RoomMembership> {
    Ok(RoomMembership {
        room: record(row)?,
        entry: affiliation(row, 7)?,
        jid: row.get(15)?,
        last: Position(row.get(16)?),
        floor: Position(row.get(17)?),
        delivered: Position(row.get(18)?),
    })
}

fn write_occupants(
    connection: &Connection,
    room: AccountId,
    occupants: &[RoomOccupant],
) -> Result<(), Error> {
    // Selecting the id from `room` inserts nothing if the room has been destroyed meanwhile.
    let sql = "INSERT OR REPLACE INTO room_occupant (room, jid, nick, role, presence, heard, live, arrival, known_below)
               SELECT id, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9 FROM room WHERE id = ?1";
    for new in occupants {
        let values = params![
            room.0,
            new.jid,
            new.nick,
            new.role,
            &new.presence[..],
            new.sent_up_to.0,
            new.knows_occupants,
            new.arrival,
            new.known_below
        ];
        execute(connection, sql, values)?;
    }
    Ok(())
}

fn occupant(row: &Row<'_>) -> rusqlite::Result<RoomOccupant> {
    Ok(RoomOccupant {
        jid: row.get(0)?,
        nick: row.get(1)?,
        role: row.get(2)?,
        presence: blob(row, 3)?.into(),
        sent_up_to: Position(row.get(4)?),
        knows_occupants: row.get(5)?,
        arrival: row.get(6)?,
        known_below: row.get(7)?,
    })
}

/// Reads a reservation. `with_owner` takes the owner from the value in `meta`, unless that belongs to an earlier reservation.
fn gone(row: &Row<'_>) -> rusqlite::Result<RoomGone> {
    let gone = RoomGone {
        until: Timestamp(row.get(0)?),
        address: row.get(1)?,
        reason: row.get(2)?,
        owner: None,
    };
    Ok(gone.with_owner(row.get(3)?))
}

fn find(
    connection: &Connection,
    service: &str,
    name: &str,
    now: Timestamp,
) -> Result<Option<RoomFound>, Error> {
    let sql = format!("{ROOM} WHERE service = ?1 AND name = ?2");
    let Some(room) = optional(connection, &sql, [service, name], record)? else {
        let sql = "SELECT until, address, reason, (SELECT value FROM meta WHERE key = ?4)
                   FROM room_gone WHERE service = ?1 AND name = ?2 AND until > ?3";
        let key = RoomGone::owner_key(service, name);
        let reserved = optional(connection, sql, params![service, name, now.0, key], gone)?;
        return Ok(reserved.map(RoomFound::Gone));
    };
    let sql = "SELECT jid, affiliation, nick, reason, hats, since, nodes, subscribed_after
               FROM room_affiliation WHERE room = ?1 ORDER BY jid";
    let affiliations = all(connection, sql, [room.id.0], |row| affiliation(row, 0))?;
    // `heard` and `live` are the fields `sent_up_to` and `knows_occupants`.
    let sql = "SELECT jid, nick, role, presence, heard, live, arrival, known_below
               FROM room_occupant WHERE room = ?1 ORDER BY jid";
    let occupants = all(connection, sql, [room.id.0], occupant)?;
    Ok(Some(RoomFound::Room(room, affiliations, occupants)))
}

/// Stores the row of one JID, or deletes it if it has no affiliation, nickname, hats or subscription left.
fn affiliate(connection: &Connection, room: i64, new: &RoomAffiliation) -> Result<(), Error> {
    if new.is_none() {
        let sql = "DELETE FROM room_affiliation WHERE room = ?1 AND jid = ?2";
        return execute(connection, sql, params![room, new.jid]).map(drop);
    }
    let sql = "INSERT INTO room_affiliation (room, jid, affiliation, nick, reason, hats, since, nodes, subscribed_after)
               VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9) ON CONFLICT (room, jid) DO UPDATE
               SET affiliation = ?3, nick = ?4, reason = ?5, hats = ?6, since = ?7, nodes = ?8, subscribed_after = ?9";
    let RoomAffiliation {
        jid,
        affiliation,
        nick,
        reason,
        hats,
        since,
        subscription,
    } = new;
    let nodes = subscription.map(|subscription| subscription.nodes);
    let after = subscription.unwrap_or_default().after;
    let values = params![
        room,
        jid,
        affiliation,
        nick,
        reason,
        hats,
        since.0,
        nodes,
        after.0
    ];
    execute(connection, sql, values).map(drop)
}

fn create(
    connection: &Connection,
    service: &str,
    name: &str,
    settings: &RoomSettings,
    owner: &str,
    rooms_max: u32,
    now: Timestamp,
) -> Result<AccountId, Error> {
    let sql = "SELECT count(*) FROM room_affiliation a JOIN room r ON r.id = a.room
               WHERE a.jid = ?1 AND a.affiliation = 'owner' AND r.service = ?2";
    // `u32::MAX` means no limit, so nothing is counted. An administrator may give one owner any number of rooms.
    let owned: Option<u32> = match rooms_max {
        u32::MAX => None,
        _ => optional(connection, sql, [owner, service], |row| row.get(0))?,
    };
    if owned.unwrap_or(0) >= rooms_max {
        return Err(Error::Full("rooms of the account"));
    }
    let sql = "INSERT INTO room (service, name, config, subject, public, persistent, created_at)
               VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7) ON CONFLICT DO NOTHING RETURNING id";
    let values = params![
        service,
        name,
        &settings.config[..],
        &settings.subject[..],
        settings.public,
        settings.persistent,
        now.0
    ];
    let id: Option<i64> = optional(connection, sql, values, |row| row.get(0))?;
    let id = id.ok_or(Error::Conflict("the room already exists"))?;
    execute(
        connection,
        "INSERT INTO archive_owner (owner) VALUES (?1)",
        [id],
    )?;
    // Drop any reservation of the name by a destroyed room. `meta` has the owner who destroyed it.
    let sql = "DELETE FROM room_gone WHERE service = ?1 AND name = ?2";
    execute(connection, sql, [service, name])?;
    let sql = "DELETE FROM meta WHERE key = ?1";
    execute(connection, sql, [RoomGone::owner_key(service, name)])?;
    let sql = "INSERT INTO room_affiliation (room, jid, affiliation) VALUES (?1, ?2, 'owner')";
    execute(connection, sql, params![id, owner])?;
    Ok(AccountId(id))
}

/// Stores a room's settings. Returns false if the room no longer exists.
fn store_settings(connection: &Connection, room: i64, new: &RoomSettings) -> Result<bool, Error> {
    let sql =
        "UPDATE room SET config = ?2, subject = ?3, public = ?4, persistent = ?5 WHERE id = ?1";
    let (config, subject) = (&new.config[..], &new.subject[..]);
    let values = params![room, config, subject, new.public, new.persistent];
    Ok(execute(connection, sql, values)? > 0)
}

/// Deletes a room, and reserves its name if `gone` is given. Rooms share the id space of accounts, so a row in `removed_account`
/// makes the sweep delete the room's archive later.
fn destroy(connection: &Connection, room: i64, gone: Option<&RoomGone>) -> Result<bool, Error> {
    let sql = "DELETE FROM room WHERE id = ?1 RETURNING service, name";
    let names = optional(connection, sql, [room], |row| {
        Ok((row.get(0)?, row.get(1)?))
    })?;
    let Some::<(String, String)>((service, name)) = names else {
        return Ok(false);
    };
    for sql in [
        "DELETE FROM archive_owner WHERE owner = ?1",
        "INSERT INTO removed_account (id) VALUES (?1)",
    ] {
        execute(connection, sql, [room])?;
    }
    if let Some(gone) = gone {
        let sql = "INSERT OR REPLACE INTO room_gone (service, name, until, address, reason) VALUES (?1, ?2, ?3, ?4, ?5)";
        let values = params![service, name, gone.until.0, gone.address, gone.reason];
        execute(connection, sql, values)?;

        let sql = "INSERT OR REPLACE INTO destroyed_room (room, service, until) VALUES (?2 || '@' || ?1, ?1, ?3)";
        execute(connection, sql, params![service, name, gone.until.0])?;
    }
    if let Some(owner) = gone.and_then(RoomGone::owner_value) {
        let sql = "INSERT OR REPLACE INTO meta (key, value) VALUES (?1, ?2)";
        let key = RoomGone::owner_key(&service, &name);
        execute(connection, sql, params![key, owner])?;
    }
    Ok(true)
}

#[async_trait]
impl Rooms for Sqlite {
    async fn room_find(
        &self,
        service: &str,
        name: &str,
        now: Timestamp,
    ) -> Result<Option<RoomFound>, Error> {
        let (service, name) = (service.to_owned(), name.to_owned());
        self.read(move |c| find(c, &service, &name, now)).await
    }

    async fn room_load(
        &self,
        service: &str,
        name: &str,
        now: Timestamp,
    ) -> Result<Option<(RoomFound, Position)>, Error> {
        let found = self.room_find(service, name, now).await?;
        let last = match &found {
            Some(RoomFound::Room(room, ..)) => self.archive_last_position(room.id).await?,
            Some(RoomFound::Gone(_)) | None => Position(0),
        };
        Ok(found.map(|found| (found, last)))
    }

    async fn room_last_positions(
        &self,
        service: &str,
        names: &[String],
    ) -> Result<Vec<(String, Position)>, Error> {
        let sql = "SELECT r.name, coalesce((SELECT max(pos) FROM archive WHERE owner = r.id), o.pos_floor)
                   FROM room r JOIN archive_owner o ON o.owner = r.id
                   WHERE r.service = $1 AND r.name IN (SELECT value FROM json_each($2))";
        let rows = self.select(statement!(sql, service, names)).await?;
        rows.all(|row| Ok((row.get(0)?, Position(row.get(1)?))))
    }

    async fn room_get(&self, room: AccountId) -> Result<Option<RoomRecord>, Error> {
        let sql = format!("{ROOM} WHERE id = ?1");
        self.read(move |c| optional(c, &sql, [room.0], record))
            .await
    }

    async fn room_create(
        &self,
        service: &str,
        name: &str,
        settings: &RoomSettings,
        owner: &str,
        rooms_max: u32,
        now: Timestamp,
        events: &[HookEvent],
    ) -> Result<AccountId, Error> {
        check_key("the name of a room", &[service, name])?;
        let (service, name, owner) = (service.to_owned(), name.to_owned(), owner.to_owned());
        let settings = settings.clone();
        let events = events.to_vec();
        self.write(move |c| {
            let id = create(c, &service, &name, &settings, &owner, rooms_max, now)?;
            hooks::insert(c, &events).map(|()| id)
        })
        .await
    }

    async fn room_create_with(
        &self,
        service: &str,
        name: &str,
        settings: &RoomSettings,
        owner: &str,
        affiliations: &[RoomAffiliation],
        now: Timestamp,
        events: &[HookEvent],
    ) -> Result<AccountId, Error> {
        check_key("the name of a room", &[service, name])?;
        let (service, name, owner) = (service.to_owned(), name.to_owned(), owner.to_owned());
        let (settings, affiliations) = (settings.clone(), affiliations.to_vec());
        let events = events.to_vec();
        self.write(move |c| {
            let id = create(c, &service, &name, &settings, &owner, u32::MAX, now)?;
            for new in &affiliations {
                affiliate(c, id.0, new)?;
            }
            hooks::insert(c, &events).map(|()| id)
        })
        .await
    }

    async fn room_change(
        &self,
        room: AccountId,
        settings: Option<&RoomSettings>,
        affiliations: &[RoomAffiliation],
        events: &[HookEvent],
    ) -> Result<(), Error> {
        let (settings, affiliations) = (settings.cloned(), affiliations.to_vec());
        let events = events.to_vec();
        self.write(move |connection| {
            let exists = "SELECT 1 FROM room WHERE id = ?1";
            optional(connection, exists, [room.0], |_| Ok(()))?.ok_or(NO_ROOM)?;
            if let Some(new) = settings {
                store_settings(connection, room.0, &new)?;
            }
            let mut affiliations = affiliations.iter();
            affiliations.try_for_each(|new| affiliate(connection, room.0, new))?;
            hooks::insert(connection, &events)
        })
        .await
    }

    async fn room_vcard(&self, room: AccountId) -> Result<Option<String>, Error> {
        let sql = "SELECT vcard FROM room WHERE id = ?1";
        let found = self.read(move |c| optional(c, sql, [room.0], |row| row.get(0)));
        Ok(found.await?.flatten())
    }

    async fn room_vcard_set(
        &self,
        room: AccountId,
        vcard: Option<&str>,
        settings: &RoomSettings,
    ) -> Result<(), Error> {
        let (vcard, settings) = (vcard.map(str::to_owned), settings.clone());
        self.write(move |connection| {
            let sql = "UPDATE room SET vcard = ?2 WHERE id = ?1";
            execute(connection, sql, params![room.0, vcard])?;
            if store_settings(connection, room.0, &settings)? {
                Ok(())
            } else {
                Err(NO_ROOM)
            }
        })
        .await
    }

    async fn room_destroy(
        &self,
        room: AccountId,
        gone: Option<&RoomGone>,
        events: &[HookEvent],
        _cause: Cause,
    ) -> Result<bool, Error> {
        let gone = gone.cloned();
        let events = events.to_vec();
        self.writer
            .run(move |connection, state| {
                // Without its cached archive position, the writer looks the room up again, and stores no more messages for it.
                state.heads.forget(room);
                let existed = destroy(connection, room.0, gone.as_ref())?;
                hooks::insert_if(connection, existed, &events)
            })
            .await
    }

    async fn room_occupants_set(
        &self,
        room: AccountId,
        occupants: &[RoomOccupant],
    ) -> Result<(), Error> {
        let occupants = occupants.to_vec();
        self.write(move |connection| {
            let sql = "DELETE FROM room_occupant WHERE room = ?1";
            execute(connection, sql, [room.0])?;
            write_occupants(connection, room, &occupants)
        })
        .await
    }

    async fn room_occupants_change(
        &self,
        room: AccountId,
        changed: &[RoomOccupant],
        removed: &[String],
    ) -> Result<(), Error> {
        let (changed, removed) = (changed.to_vec(), removed.to_vec());
        self.write(move |connection| {
            let sql = "DELETE FROM room_occupant WHERE room = ?1 AND jid = ?2";
            for jid in &removed {
                execute(connection, sql, params![room.0, jid])?;
            }
            write_occupants(connection, room, &changed)
        })
        .await
    }

    async fn room_list(
        &self,
        service: &str,
        listed: RoomsListed,
        after: Option<&str>,
        limit: u32,
    ) -> Result<Vec<RoomRecord>, Error> {
        let (service, after) = (service.to_owned(), after.unwrap_or_default().to_owned());
        let condition = match listed {
            RoomsListed::All => "true",
            RoomsListed::Public => "public = 1",
            RoomsListed::Temporary => "persistent = 0",
        };
        let sql = format!(
            "{ROOM} WHERE service = ?1 AND name > ?2 AND {condition} ORDER BY name LIMIT ?3"
        );
        self.read(move |c| all(c, &sql, params![service, after, limit], record))
            .await
    }

    async fn room_list_with_sender(
        &self,
        service: &str,
        sender: &str,
        after: &str,
        limit: u32,
    ) -> Result<Vec<RoomRecord>, Error> {
        let (service, sender, after) = (service.to_owned(), sender.to_owned(), after.to_owned());
        let sql = format!(
            "{ROOM} WHERE service = ?1 AND name > ?2
             AND EXISTS (SELECT 1 FROM archive WHERE owner = room.id AND peer = ?3) ORDER BY name LIMIT ?4"
        );
        self.read(move |c| all(c, &sql, params![service, after, sender, limit], record))
            .await
    }

    async fn room_memberships(
        &self,
        jid: &str,
        filter: MembershipFilter,
        after: &str,
        limit: u32,
    ) -> Result<Vec<RoomMembership>, Error> {
        let (jid, after) = (jid.to_owned(), after.to_owned());
        let only_subscribed = filter == MembershipFilter::Subscribed;
        self.read(move |c| {
            let values = params![jid, only_subscribed, after, limit];
            all(c, &memberships_sql(MEMBERSHIP_PAGE), values, membership)
        })
        .await
    }

    async fn room_subscription(
        &self,
        service: &str,
        name: &str,
        jid: &str,
    ) -> Result<Option<RoomMembership>, Error> {
        let values = [jid, service, name].map(str::to_owned);
        self.read(move |c| optional(c, &memberships_sql(ONE_SUBSCRIPTION), values, membership))
            .await
    }

    /// The position just before the room's newest `count` messages, or `after` if that is later.
    async fn room_replay_start(
        &self,
        room: AccountId,
        after: Position,
        count: u32,
    ) -> Result<Position, Error> {
        let sql = "SELECT pos FROM archive WHERE owner = ?1 AND pos > ?2 ORDER BY pos DESC LIMIT 1 OFFSET ?3";
        let values = [room.0, after.0, i64::from(count)];
        let found = self.read(move |c| optional(c, sql, values, |row| row.get(0)));
        Ok(found.await?.map_or(after, Position))
    }

    async fn room_delivered(
        &self,
        jid: &str,
        rooms: &[(AccountId, Position)],
    ) -> Result<(), Error> {
        let (jid, rooms) = (jid.to_owned(), rooms.to_vec());
        let sql = "UPDATE room_affiliation SET delivered = ?3 WHERE room = ?1 AND jid = ?2 AND delivered < ?3";
        self.write(move |connection| {
            for (room, position) in rooms {
                execute(connection, sql, params![room.0, jid, position.0])?;
            }
            Ok(())
        })
        .await
    }

    /// The rooms in which `jid` is an owner, admin or member, and nobody else is.
    async fn room_list_sole(&self, service: &str, jid: &str) -> Result<Vec<RoomRecord>, Error> {
        let (service, jid) = (service.to_owned(), jid.to_owned());
        let sql = format!(
            "{ROOM} WHERE service = ?1 AND id IN
             (SELECT own.room FROM room_affiliation own WHERE own.jid = ?2 AND own.affiliation IN ('owner', 'admin', 'member')
              AND NOT EXISTS (SELECT 1 FROM room_affiliation other WHERE other.room = own.room AND other.jid <> own.jid
                              AND other.affiliation IN ('owner', 'admin', 'member')))"
        );
        self.read(move |c| all(c, &sql, [service, jid], record))
            .await
    }
}
