//! Rooms on PostgreSQL.
//!
//! A room owns an archive as an account does, so its id is an `AccountId`. When the room is destroyed, `removed_account` queues
//! its archive for deletion, and `room_gone` can reserve its name.
//!
//! `room_affiliation` has a row for each JID with an affiliation, a reserved nickname, hats or a MUC/Sub subscription. `since` is
//! the archive's last position when the JID became a member or a subscriber. `nodes` has a bit for each subscribed kind of event,
//! and is null without a subscription. `subscribed_after` is the position at which the subscription to messages began, and
//! `delivered` the one up to which its messages are known to have been received.
//!
//! `room_occupant` keeps a room's occupants over a restart or a failover. `heard` is the position up to which an occupant was
//! sent all messages, and `live` says whether it was also sent all joins and leaves.
//!
//! A room's oldest messages may be in an *archive database*, an additional PostgreSQL database. In `archive_placement`, those are
//! the positions above `deleted_up_to` and up to `moved_up_to`.

use std::collections::BTreeMap;

use async_trait::async_trait;
use sqlx::postgres::PgRow;
use sqlx::{AssertSqlSafe, Row as _};

use super::archive_databases::erasure::record_removal;
use super::conversations::LAST_POSITION;
use super::pool::PooledConnection;
use super::{Postgres, flag, get, hooks, ids, occupants, scalar};
use crate::rooms::{MEMBERSHIP_PAGE, NO_ROOM, ONE_SUBSCRIPTION, memberships};
use crate::tables::check_key;
use crate::{
    AccountId, Cause, Error, HookEvent, MembershipFilter, Position, RoomAffiliation, RoomFound,
    RoomGone, RoomMembership, RoomOccupant, RoomRecord, RoomSettings, RoomSubscription, Rooms,
    RoomsListed, Timestamp,
};

/// The numbers of columns that [`affiliation`] and [`occupant`] read.
const AFFILIATION_COLUMNS: usize = 8;
const OCCUPANT_COLUMNS: usize = 8;

// The query for the rooms that meet a condition, with the columns that `record` reads.
macro_rules! room {
    ($condition:literal) => {
        concat!(
            "SELECT id, name, config, subject, public, persistent, created_at FROM room WHERE ",
            $condition
        )
    };
}

fn record(row: &PgRow) -> Result<RoomRecord, Error> {
    let (config, subject): (Vec<u8>, Vec<u8>) = (get(row, 2)?, get(row, 3)?);
    Ok(RoomRecord {
        id: AccountId(get(row, 0)?),
        name: get(row, 1)?,
        settings: RoomSettings {
            config: config.into(),
            subject: subject.into(),
            public: flag(row, 4)?,
            persistent: flag(row, 5)?,
        },
        created_at: Timestamp(get(row, 6)?),
    })
}

/// Reads the eight columns of an affiliation, starting at the index `first`.
fn affiliation(row: &PgRow, first: usize) -> Result<RoomAffiliation, Error> {
    let nodes: Option<i64> = get(row, first + 6)?;
    let after = Position(get(row, first + 7)?);
    Ok(RoomAffiliation {
        jid: get(row, first)?,
        affiliation: get(row, first + 1)?,
        nick: get(row, first + 2)?,
        reason: get(row, first + 3)?,
        hats: get(row, first + 4)?,
        since: Position(get(row, first + 5)?),
        subscription: nodes.map(|nodes| RoomSubscription { nodes, after }),
    })
}

pub(super) fn memberships_sql(selection: &str) -> AssertSqlSafe<String> {
    // `LAST_POSITION` is 0 for an archive without rows. As NULL, it makes the query use the room's `floor` instead.
    let newest = format!("nullif({LAST_POSITION}, 0)");
    AssertSqlSafe(memberships(&newest, selection))
}

/// Reads a row of the query `memberships`: a room, the account's affiliation, the room's address, and three positions. `last` is
/// the newest one in the room's archive, and `floor` the newest one that retention has deleted.
pub(super) fn membership(row: &PgRow) -> Result<RoomMembership, Error> {
    Ok(RoomMembership {
        room: record(row)?,
        entry: affiliation(row, 7)?,
        jid: get(row, 15)?,
        last: Position(get(row, 16)?),
        floor: Position(get(row, 17)?),
        delivered: Position(get(row, 18)?),
    })
}

fn occupant(row: &PgRow, first: usize) -> Result<RoomOccupant, Error> {
    let presence: Vec<u8> = get(row, first + 3)?;
    Ok(RoomOccupant {
        jid: get(row, first)?,
        nick: get(row, first + 1)?,
        role: get(row, first + 2)?,
        presence: presence.into(),
        sent_up_to: Position(get(row, first + 4)?),
        knows_occupants: flag(row, first + 5)?,
        arrival: get(row, first + 6)?,
        known_below: get(row, first + 7)?,
    })
}

/// The query for [`loaded`]. `FULL JOIN … ON false` gives the room, each affiliation and each occupant a row of its own, in which
/// the columns of the other two are null. `$1` and `$2` are the service and the name.
fn load_query() -> String {
    let room = room!("service = $1 AND name = $2");
    format!(
        "WITH found AS ({room})
         SELECT r.*, a.*, c.* FROM (SELECT found.*, coalesce((SELECT greatest(o.pos_floor, o.acked_up_to, {LAST_POSITION})
             FROM archive_owner o WHERE o.owner = found.id), 0) FROM found) r
         FULL JOIN (SELECT jid, affiliation, nick, reason, hats, since, nodes, subscribed_after
             FROM room_affiliation WHERE room = (SELECT id FROM found)) a ON false
         FULL JOIN (SELECT jid, nick, role, presence, heard, live, arrival, known_below
             FROM room_occupant WHERE room = (SELECT id FROM found)) c ON false
         ORDER BY r.id, a.jid, c.jid"
    )
}

/// A room and the last position of its archive, from the rows of [`load_query`].
fn loaded(rows: &[PgRow]) -> Result<Option<(RoomFound, Position)>, Error> {
    let Some((room, others)) = rows.split_first() else {
        return Ok(None);
    };
    let occupant_at = room.len() - OCCUPANT_COLUMNS;
    let affiliation_at = occupant_at - AFFILIATION_COLUMNS;

    let (mut affiliations, mut occupants) = (Vec::new(), Vec::new());
    for row in others {
        if get::<Option<&str>>(row, affiliation_at)?.is_some() {
            affiliations.push(affiliation(row, affiliation_at)?);
        } else {
            occupants.push(occupant(row, occupant_at)?);
        }
    }
    let found = RoomFound::Room(record(room)?, affiliations, occupants);
    Ok(Some((found, Position(get(room, affiliation_at - 1)?))))
}

fn gone(row: &PgRow) -> Result<RoomGone, Error> {
    let gone = RoomGone {
        until: Timestamp(get(row, 0)?),
        address: get(row, 1)?,
        reason: get(row, 2)?,
        owner: None,
    };
    Ok(gone.with_owner(get(row, 3)?))
}

async fn create(
    pooled: &mut PooledConnection,
    service: &str,
    name: &str,
    settings: &RoomSettings,
    owner: &str,
    rooms_max: u32,
    now: Timestamp,
) -> Result<AccountId, Error> {
    // Lock the owner, so that concurrent calls cannot exceed `rooms_max`.
    let lock = "SELECT pg_advisory_xact_lock(hashtextextended($1, 1))";
    pooled.execute(sqlx::query(lock).bind(owner)).await?;
    let sql = "SELECT count(*) FROM room_affiliation a JOIN room r ON r.id = a.room
               WHERE a.jid = $1 AND a.affiliation = 'owner' AND r.service = $2";
    // An administrator has no limit, and may give one owner any number of rooms.
    if rooms_max < u32::MAX {
        let owned = pooled.optional(sqlx::query(sql).bind(owner).bind(service));
        if scalar::<i64>(owned.await?)?.unwrap_or(0) >= i64::from(rooms_max) {
            return Err(Error::Full("rooms of the account"));
        }
    }
    let id = ids::next("room");
    let sql = format!(
        "INSERT INTO room (id, service, name, config, subject, public, persistent, created_at)
         VALUES ({id}, $1, $2, $3, $4, $5, $6, $7) ON CONFLICT DO NOTHING RETURNING id"
    );
    let statement = sqlx::query(AssertSqlSafe(sql))
        .bind(service)
        .bind(name)
        .bind(&settings.config[..])
        .bind(&settings.subject[..])
        .bind(i16::from(settings.public))
        .bind(i16::from(settings.persistent))
        .bind(now.0);
    let id: Option<i64> = scalar(pooled.optional(statement).await?)?;
    let id = id.ok_or(Error::Conflict("the room already exists"))?;
    let sql = "INSERT INTO archive_owner (owner) VALUES ($1)";
    pooled.execute(sqlx::query(sql).bind(id)).await?;
    let sql = "DELETE FROM room_gone WHERE service = $1 AND name = $2";
    let statement = sqlx::query(sql).bind(service).bind(name);
    pooled.execute(statement).await?;
    // The owner of a reserved name is stored in `meta`, because `room_gone` has no column for it.
    let statement = sqlx::query("DELETE FROM meta WHERE key = $1");
    pooled
        .execute(statement.bind(RoomGone::owner_key(service, name)))
        .await?;
    let sql = "INSERT INTO room_affiliation (room, jid, affiliation) VALUES ($1, $2, 'owner')";
    let statement = sqlx::query(sql).bind(id).bind(owner);
    pooled.execute(statement).await?;
    Ok(AccountId(id))
}

/// Changes a room's affiliations and settings. All affiliations share one statement, because the room waits for the result.
async fn change(
    pooled: &mut PooledConnection,
    room: i64,
    settings: Option<&RoomSettings>,
    affiliations: &[RoomAffiliation],
) -> Result<(), Error> {
    // A statement may change a row only once, so the last entry for each JID wins.
    let last_by_jid: BTreeMap<_, _> = affiliations.iter().map(|new| (&new.jid, new)).collect();
    let (removals, upserts): (Vec<_>, Vec<_>) =
        last_by_jid.into_values().partition(|new| new.is_none());
    let column = |of: fn(&RoomAffiliation) -> Option<&str>| -> Vec<_> {
        upserts.iter().map(|new| of(new)).collect()
    };
    let numbers = |of: fn(&RoomAffiliation) -> Option<i64>| -> Vec<_> {
        upserts.iter().map(|new| of(new)).collect()
    };
    // `there` locks the room's row, so that the room cannot be destroyed meanwhile. If the room does not exist, nothing is
    // changed and no row is returned. `gone` deletes the entries with nothing left to store, and `kept` writes the others.
    let sql = "WITH there AS (SELECT id FROM room WHERE id = $1 FOR NO KEY UPDATE),
               gone AS (DELETE FROM room_affiliation a USING there WHERE a.room = there.id AND a.jid = ANY ($2)),
               kept AS (INSERT INTO room_affiliation (room, jid, affiliation, nick, reason, hats, since, nodes, subscribed_after)
                        SELECT there.id, u.* FROM there, unnest($3::text[], $4::text[], $5::text[], $6::text[], $7::text[],
                        $8::bigint[], $9::bigint[], $10::bigint[]) u
                        ON CONFLICT (room, jid) DO UPDATE SET affiliation = excluded.affiliation, nick = excluded.nick,
                        reason = excluded.reason, hats = excluded.hats, since = excluded.since, nodes = excluded.nodes,
                        subscribed_after = excluded.subscribed_after)
               SELECT id FROM there";
    let statement = sqlx::query(sql)
        .bind(room)
        .bind(removals.iter().map(|new| &*new.jid).collect::<Vec<_>>())
        .bind(column(|new| Some(&new.jid)))
        .bind(column(|new| Some(&new.affiliation)))
        .bind(column(|new| new.nick.as_deref()))
        .bind(column(|new| new.reason.as_deref()))
        .bind(column(|new| Some(&new.hats)))
        .bind(numbers(|new| Some(new.since.0)))
        .bind(numbers(|new| Some(new.subscription?.nodes)))
        .bind(numbers(|new| {
            Some(new.subscription.unwrap_or_default().after.0)
        }));
    pooled.optional(statement).await?.ok_or(NO_ROOM)?;
    match settings {
        Some(new) => store_settings(pooled, room, new).await,
        None => Ok(()),
    }
}

/// Ends a transaction. If the change has succeeded, its events for webhooks are committed with it.
async fn end<T: Send>(
    pooled: &mut PooledConnection,
    result: Result<T, Error>,
    events: &[HookEvent],
) -> Result<T, Error> {
    let result = match result {
        Ok(value) => hooks::insert(pooled, events).await.map(|()| value),
        failed => failed,
    };
    pooled.end(result).await
}

async fn store_settings(
    pooled: &mut PooledConnection,
    room: i64,
    new: &RoomSettings,
) -> Result<(), Error> {
    let sql =
        "UPDATE room SET config = $2, subject = $3, public = $4, persistent = $5 WHERE id = $1";
    let statement = sqlx::query(sql)
        .bind(room)
        .bind(&new.config[..])
        .bind(&new.subject[..])
        .bind(i16::from(new.public))
        .bind(i16::from(new.persistent));
    pooled.execute(statement).await.map(drop)
}

async fn set_vcard(
    pooled: &mut PooledConnection,
    room: i64,
    vcard: Option<&str>,
    settings: &RoomSettings,
) -> Result<(), Error> {
    let sql = "UPDATE room SET vcard = $2 WHERE id = $1 RETURNING id";
    let statement = sqlx::query(sql).bind(room).bind(vcard);
    pooled.optional(statement).await?.ok_or(NO_ROOM)?;
    store_settings(pooled, room, settings).await
}

async fn destroy(
    pooled: &mut PooledConnection,
    room: i64,
    gone: Option<&RoomGone>,
) -> Result<bool, Error> {
    let sql = "DELETE FROM room WHERE id = $1 RETURNING service, name";
    let Some(names) = pooled.optional(sqlx::query(sql).bind(room)).await? else {
        return Ok(false);
    };
    let (service, name): (String, String) = (get(&names, 0)?, get(&names, 1)?);
    // Record the room with its host, so that erasing the host later also finds the room's rows in archive databases.
    let host = service.split_once('.').map_or("", |(_, host)| host);
    record_removal(pooled, AccountId(room), None, host).await?;
    for sql in [
        "DELETE FROM archive_owner WHERE owner = $1",
        "INSERT INTO removed_account (id) VALUES ($1)",
    ] {
        pooled.execute(sqlx::query(sql).bind(room)).await?;
    }
    if let Some(gone) = gone {
        let sql =
            "INSERT INTO destroyed_room (room, service, until) VALUES ($2 || '@' || $1, $1, $3)
                   ON CONFLICT (room) DO UPDATE SET until = excluded.until";
        let statement = sqlx::query(sql).bind(&service).bind(&name);
        pooled.execute(statement.bind(gone.until.0)).await?;

        let sql = "INSERT INTO room_gone (service, name, until, address, reason) VALUES ($1, $2, $3, $4, $5)
                   ON CONFLICT (service, name) DO UPDATE SET until = excluded.until, address = excluded.address,
                   reason = excluded.reason";
        if let Some(owner) = gone.owner_value() {
            let sql = "INSERT INTO meta (key, value) VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET value = excluded.value";
            let key = RoomGone::owner_key(&service, &name);
            pooled
                .execute(sqlx::query(sql).bind(key).bind(owner))
                .await?;
        }
        let statement = sqlx::query(sql)
            .bind(service)
            .bind(name)
            .bind(gone.until.0)
            .bind(&gone.address)
            .bind(&gone.reason);
        pooled.execute(statement).await?;
    }
    Ok(true)
}

#[async_trait]
impl Rooms for Postgres {
    async fn room_find(
        &self,
        service: &str,
        name: &str,
        now: Timestamp,
    ) -> Result<Option<RoomFound>, Error> {
        let loaded = self.room_load(service, name, now).await?;
        Ok(loaded.map(|(found, _)| found))
    }

    async fn room_load(
        &self,
        service: &str,
        name: &str,
        now: Timestamp,
    ) -> Result<Option<(RoomFound, Position)>, Error> {
        let statement = sqlx::query(AssertSqlSafe(load_query()));
        let rows = self.all(statement.bind(service).bind(name)).await?;
        if let Some(found) = loaded(&rows)? {
            return Ok(Some(found));
        }

        let sql = "SELECT until, address, reason, (SELECT value FROM meta WHERE key = $4)
                   FROM room_gone WHERE service = $1 AND name = $2 AND until > $3";
        let statement = sqlx::query(sql).bind(service).bind(name).bind(now.0);
        let statement = statement.bind(RoomGone::owner_key(service, name));
        let reserved = self.optional(statement).await?;
        let reserved = reserved.as_ref().map(gone).transpose()?;
        Ok(reserved.map(|gone| (RoomFound::Gone(gone), Position(0))))
    }

    async fn room_last_positions(
        &self,
        service: &str,
        names: &[String],
    ) -> Result<Vec<(String, Position)>, Error> {
        let sql = format!(
            "SELECT r.name, coalesce(nullif({LAST_POSITION}, 0), o.pos_floor)
             FROM room r JOIN archive_owner o ON o.owner = r.id WHERE r.service = $1 AND r.name = ANY($2)"
        );
        let statement = sqlx::query(AssertSqlSafe(sql)).bind(service).bind(names);
        let rows = self.all(statement).await?;
        let read = |row| Ok((get(row, 0)?, Position(get(row, 1)?)));
        rows.iter().map(read).collect()
    }

    async fn room_get(&self, room: AccountId) -> Result<Option<RoomRecord>, Error> {
        let found = self.optional(sqlx::query(room!("id = $1")).bind(room.0));
        found.await?.as_ref().map(record).transpose()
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
        let mut pooled = self.begin().await?;
        let result = create(&mut pooled, service, name, settings, owner, rooms_max, now).await;
        end(&mut pooled, result, events).await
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
        let mut pooled = self.begin().await?;
        let result = match create(&mut pooled, service, name, settings, owner, u32::MAX, now).await
        {
            Ok(id) => change(&mut pooled, id.0, None, affiliations)
                .await
                .map(|()| id),
            failed => failed,
        };
        end(&mut pooled, result, events).await
    }

    async fn room_change(
        &self,
        room: AccountId,
        settings: Option<&RoomSettings>,
        affiliations: &[RoomAffiliation],
        events: &[HookEvent],
    ) -> Result<(), Error> {
        let mut pooled = self.begin().await?;
        let result = change(&mut pooled, room.0, settings, affiliations).await;
        end(&mut pooled, result, events).await
    }

    async fn room_vcard(&self, room: AccountId) -> Result<Option<String>, Error> {
        let statement = sqlx::query("SELECT vcard FROM room WHERE id = $1").bind(room.0);
        let found = self.optional(statement).await?;
        let vcard: Option<Option<String>> = found.as_ref().map(|row| get(row, 0)).transpose()?;
        Ok(vcard.flatten())
    }

    async fn room_vcard_set(
        &self,
        room: AccountId,
        vcard: Option<&str>,
        settings: &RoomSettings,
    ) -> Result<(), Error> {
        let mut pooled = self.begin().await?;
        let result = set_vcard(&mut pooled, room.0, vcard, settings).await;
        pooled.end(result).await
    }

    async fn room_destroy(
        &self,
        room: AccountId,
        gone: Option<&RoomGone>,
        events: &[HookEvent],
        _cause: Cause,
    ) -> Result<bool, Error> {
        let mut pooled = self.begin().await?;
        let result = destroy(&mut pooled, room.0, gone).await;
        let removed = hooks::end_with(&mut pooled, result, events).await?;
        drop(pooled);
        if removed {
            // Without its cached position, the archive writer notices the removal, and adds no more rows.
            self.writer.forget(room).await?;
        }
        Ok(removed)
    }

    async fn room_occupants_set(
        &self,
        room: AccountId,
        occupants: &[RoomOccupant],
    ) -> Result<(), Error> {
        let statement = occupants::replace(room, occupants);
        self.write(statement).await.map(drop)
    }

    async fn room_occupants_change(
        &self,
        room: AccountId,
        changed: &[RoomOccupant],
        removed: &[String],
    ) -> Result<(), Error> {
        self.check_not_taken_over()?;
        self.occupant_writes.change(room, changed, removed).await
    }

    async fn room_list(
        &self,
        service: &str,
        listed: RoomsListed,
        after: Option<&str>,
        limit: u32,
    ) -> Result<Vec<RoomRecord>, Error> {
        let sql = match listed {
            RoomsListed::All => room!("service = $1 AND name > $2 ORDER BY name LIMIT $3"),
            RoomsListed::Public => {
                room!("service = $1 AND name > $2 AND public = 1 ORDER BY name LIMIT $3")
            }
            RoomsListed::Temporary => {
                room!("service = $1 AND name > $2 AND persistent = 0 ORDER BY name LIMIT $3")
            }
        };
        let statement = sqlx::query(sql)
            .bind(service)
            .bind(after.unwrap_or_default())
            .bind(i64::from(limit));
        let rows = self.all(statement).await?;
        rows.iter().map(record).collect()
    }

    async fn room_list_with_sender(
        &self,
        service: &str,
        sender: &str,
        after: &str,
        limit: u32,
    ) -> Result<Vec<RoomRecord>, Error> {
        // The query selects the rooms that may have a message of the sender, who is the `peer` of an archive row. It cannot look
        // into archive databases, so every room with messages there qualifies. For the months before `closed_below`,
        // `archive_span` lists each room's peers, and only later months are searched in `archive` itself. `has_peer` then checks
        // each room. `OFFSET 0` keeps the planner from turning a subquery into a join that scans the whole archive.
        let sql = room!(
            "service = $1 AND name > $2
             AND (EXISTS (SELECT FROM archive_placement WHERE owner = room.id AND moved_up_to > deleted_up_to)
             OR EXISTS (SELECT FROM archive_span WHERE owner = room.id AND peer = $3 OFFSET 0)
             OR EXISTS (SELECT FROM archive WHERE owner = room.id AND peer = $3
             AND month >= (SELECT closed_below FROM archive_months) OFFSET 0)) ORDER BY name LIMIT $4"
        );
        let (mut rooms, mut after) = (Vec::new(), after.to_owned());
        // `has_peer` can reject rooms, so more are read until there are no more, or the list is full and the limit is 0.
        loop {
            let statement = sqlx::query(sql)
                .bind(service)
                .bind(after.clone())
                .bind(sender);
            let rows = self
                .all(statement.bind(i64::from(limit) - rooms.len() as i64))
                .await?;
            if rows.is_empty() {
                return Ok(rooms);
            }
            for row in rows {
                let room = record(&row)?;
                after.clone_from(&room.name);
                if self.has_peer(room.id, sender).await? {
                    rooms.push(room);
                }
            }
        }
    }

    async fn room_memberships(
        &self,
        jid: &str,
        filter: MembershipFilter,
        after: &str,
        limit: u32,
    ) -> Result<Vec<RoomMembership>, Error> {
        let only_subscribed = filter == MembershipFilter::Subscribed;
        let statement = sqlx::query(memberships_sql(MEMBERSHIP_PAGE))
            .bind(jid)
            .bind(only_subscribed);
        let rows = self
            .all(statement.bind(after).bind(i64::from(limit)))
            .await?;
        rows.iter().map(membership).collect()
    }

    async fn room_subscription(
        &self,
        service: &str,
        name: &str,
        jid: &str,
    ) -> Result<Option<RoomMembership>, Error> {
        let statement = sqlx::query(memberships_sql(ONE_SUBSCRIPTION));
        let rows = self
            .all(statement.bind(jid).bind(service).bind(name))
            .await?;
        rows.first().map(membership).transpose()
    }

    async fn room_replay_start(
        &self,
        room: AccountId,
        after: Position,
        count: u32,
    ) -> Result<Position, Error> {
        // The result is the position just before the newest `count` messages, or `after` if that is later. The query reads
        // `count` + 1 rows backward (`true`) from the end. If there are that many, the oldest is the answer. Otherwise the rest
        // is counted back from `moved_up_to`, the last position in an archive database. Rows there are assumed to have
        // consecutive positions, which can only shorten the replay. Without such rows, the answer is `after`.
        let sql = "SELECT CASE WHEN count(*) > $3 THEN min(pos)
                   ELSE greatest($2, (SELECT moved_up_to FROM archive_placement WHERE owner = $1) - $3 + count(*)) END
                   FROM (SELECT pos FROM archive_scan($1, $2, 9223372036854775807, true, $3 + 1)
                         ORDER BY pos DESC LIMIT $3 + 1) newest";
        let statement = sqlx::query(sql).bind(room.0).bind(after.0);
        let row = self.optional(statement.bind(i64::from(count))).await?;
        Ok(scalar::<i64>(row)?.map_or(after, Position))
    }

    async fn room_delivered(
        &self,
        jid: &str,
        rooms: &[(AccountId, Position)],
    ) -> Result<(), Error> {
        let (rooms, positions): (Vec<i64>, Vec<i64>) = rooms
            .iter()
            .map(|(room, position)| (room.0, position.0))
            .unzip();
        let sql = "UPDATE room_affiliation a SET delivered = u.pos FROM unnest($2::bigint[], $3::bigint[]) u (room, pos)
                   WHERE a.room = u.room AND a.jid = $1 AND a.delivered < u.pos";
        let statement = sqlx::query(sql).bind(jid).bind(rooms).bind(positions);
        self.write(statement).await.map(drop)
    }

    async fn room_list_sole(&self, service: &str, jid: &str) -> Result<Vec<RoomRecord>, Error> {
        let sql = room!(
            "service = $1 AND id IN
             (SELECT own.room FROM room_affiliation own WHERE own.jid = $2 AND own.affiliation IN ('owner', 'admin', 'member')
              AND NOT EXISTS (SELECT 1 FROM room_affiliation other WHERE other.room = own.room AND other.jid <> own.jid
                              AND other.affiliation IN ('owner', 'admin', 'member')))"
        );
        let rows = self.all(sqlx::query(sql).bind(service).bind(jid)).await?;
        rows.iter().map(record).collect()
    }
}
