//! Revocations in rooms: a member's lower rank or mute, stricter settings, and the room's destruction.
//!
//! Each member is a subject, so a change in a large room costs as little as one in a small room.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{Access, Plan, Revoked, Stamp, secret_digest};
use crate::codec::random_hex;
use crate::invitations::{exclusion, pauses};
use crate::sql::{Sql, statement};
use crate::{Error, UNTIL_NEXT_MESSAGE};

/// Starts the random password that a restore gives a room.
pub const VOID_PASSWORD_PREFIX: &str = "restored-";
/// The affiliations, from the lowest to the highest.
const RANKS: [&str; 5] = ["outcast", NONE, "member", "admin", "owner"];
const NONE: &str = "none";
/// The hat that marks a mute.
const MUTED: &str = "muted";
/// The switches of a room's configuration that decide who reads and writes: the path, the stricter value, and the value of a
/// missing key. A destroyed room comes back with the first [`CLOSING`].
const LIMITS: [(&str, bool, bool); 23] = [
    ("members_only", true, false),
    ("public", false, true),
    ("public_log", false, true),
    ("includes_everybody", false, false),
    ("hides_history", true, false),
    ("open_history", false, false),
    ("moderated", true, false),
    ("open_invitations", false, false),
    ("shows_jids", false, false),
    ("admins_write", true, false),
    ("archived", false, true),
    ("open_subject", false, false),
    ("open_subscriptions", false, true),
    ("registration", false, true),
    ("reserved_nicks", true, false),
    ("nick_changes", false, true),
    ("broadcast/moderator", false, true),
    ("broadcast/participant", false, true),
    ("broadcast/visitor", false, true),
    ("member_list/moderator", false, true),
    ("member_list/participant", false, true),
    ("member_list/visitor", false, true),
    ("open_queries", false, true),
];
const CLOSING: usize = 4;
/// The hashes of the images in the room's vCard.
const AVATARS: &str = "avatars";
/// The settings with more than two values, each with a measure of how much a value allows or shows.
const LEVELS: [(&str, Measure); 7] = [
    ("name", unless_removed),
    ("description", unless_removed),
    (AVATARS, unless_removed),
    ("retention_days", days_kept),
    ("history_max", |count| count.as_i64().unwrap_or(i64::MAX)),
    ("slow_mode_seconds", |seconds| {
        -seconds.as_i64().unwrap_or(0)
    }),
    ("private_messages", |senders| match senders.as_str() {
        Some("none") => 0,
        Some("moderators") => 1,
        Some("participants") => 2,
        _ => 3,
    }),
];

type Measure = fn(&Value) -> i64;

fn unless_removed(value: &Value) -> i64 {
    let is_empty = value.as_str() == Some("") || value.as_array().is_some_and(Vec::is_empty);
    i64::from(!is_empty)
}

/// The length of a retention. 0 and a missing value set no limit.
pub(super) fn days_kept(days: &Value) -> i64 {
    days.as_i64().filter(|days| *days > 0).unwrap_or(i64::MAX)
}

/// Who has an affiliation.
#[derive(Clone, Copy)]
pub(super) enum Member<'a> {
    Account(Stamp),
    /// A remote user, or a domain.
    Address(&'a str),
}

impl Member<'_> {
    /// `None` if the account does not exist.
    pub(super) async fn address<S: Sql + ?Sized>(self, sql: &S) -> Result<Option<String>, Error> {
        match self {
            Member::Address(address) => Ok(Some(address.to_owned())),
            Member::Account(account) => account.address(sql).await,
        }
    }
}

struct StoredRoom {
    address: String,
    config: Value,
    is_persistent: bool,
}

impl StoredRoom {
    async fn read<S: Sql + ?Sized>(sql: &S, room: Stamp) -> Result<Option<StoredRoom>, Error> {
        let text = "SELECT name || '@' || service, config, persistent = 1 FROM room WHERE id = $1 AND created_at = $2";
        let query = statement!(text, room.id, room.created_at);
        sql.select(query).await?.first(|row| {
            Ok(StoredRoom {
                address: row.get(0)?,
                config: serde_json::from_slice(&row.get::<Vec<u8>>(1)?).unwrap_or_default(),
                is_persistent: row.get(2)?,
            })
        })
    }

    /// The keys of the [`LIMITS`] that are in force.
    fn limits(&self) -> Vec<String> {
        let in_force = LIMITS.iter().filter(|(key, strict, default)| {
            let value = self.config.pointer(&format!("/{key}"));
            value.and_then(Value::as_bool).unwrap_or(*default) == *strict
        });
        in_force.map(|(key, ..)| (*key).to_owned()).collect()
    }

    fn set_limit(&mut self, key: &str, value: bool) {
        let config = &mut self.config;
        match key.split_once('/') {
            Some((roles, role)) => {
                if !config[roles].is_object() {
                    config[roles] = Value::Null;
                }
                config[roles][role] = value.into();
            }
            None => config[key] = value.into(),
        }
        // The room keeps what it has archived, and replaces this placeholder with the archive's end at its next message.
        if key == "archived" {
            if !config["past"].is_object() {
                config["past"] = Value::Null;
            }
            config["past"]["archived_up_to"] = UNTIL_NEXT_MESSAGE.into();
        }
        // Occupant ids depend on this counter.
        if key == "shows_jids" {
            config["anonymity_changes"] =
                (config["anonymity_changes"].as_u64().unwrap_or(0) + 1).into();
        }
    }

    /// The values of the [`LEVELS`] that restrict anything.
    fn levels(&self) -> BTreeMap<String, Value> {
        let in_force = LEVELS
            .iter()
            .filter(|(key, allows)| allows(&self.config[key]) < allows(&Value::Null));
        in_force
            .map(|(key, _)| ((*key).to_owned(), self.config[key].clone()))
            .collect()
    }

    /// Takes over the levels that are stricter than its own. Returns whether there are any.
    fn lower_levels(&mut self, newest: &BTreeMap<String, Value>) -> bool {
        let mut is_changed = false;
        for (key, allows) in LEVELS {
            if let Some(value) = newest.get(key)
                && allows(value) < allows(&self.config[key])
            {
                self.config[key] = value.clone();
                is_changed = true;
            }
        }
        is_changed
    }

    fn report(self, access: &Access, has_new_password: bool) -> Revoked {
        match access {
            Access::Room { .. } => Revoked::RoomSettings {
                room: self.address,
                has_new_password,
            },
            _ => Revoked::Room(self.address),
        }
    }

    async fn password<S: Sql + ?Sized>(&self, sql: &S) -> Result<Option<i64>, Error> {
        match self.config["password"].as_str() {
            Some(password) => secret_digest(sql, &self.address, password).await.map(Some),
            None => Ok(None),
        }
    }
}

pub(super) async fn read_room<S: Sql + ?Sized>(sql: &S, room: Stamp) -> Result<Access, Error> {
    let Some(found) = StoredRoom::read(sql, room).await? else {
        return Ok(Access::Destroyed);
    };
    Ok(Access::Room {
        limits: found.limits(),
        levels: found.levels(),
        password: found.password(sql).await?,
    })
}

/// Plans to make a room as strict as `access`. A password that is not known is replaced with a random one. A temporary room
/// that has ended is left to [`crate::Rooms::room_destroy`].
pub(super) async fn reduce_room<S: Sql + ?Sized>(
    sql: &S,
    room: Stamp,
    access: &Access,
    plan: &mut Plan,
) -> Result<(), Error> {
    let found = StoredRoom::read(sql, room).await?;
    let stays = |found: &StoredRoom| found.is_persistent || *access != Access::Destroyed;
    let Some(mut found) = found.filter(|found| found.config.is_object() && stays(found)) else {
        return Ok(());
    };
    let had_avatar = found.config[AVATARS].get(0).is_some();
    let mut has_lower_level = false;
    let (wanted, needs_password) = match access {
        Access::Room {
            limits,
            levels,
            password,
        } => {
            has_lower_level = found.lower_levels(levels);
            let differs = password.is_some() && *password != found.password(sql).await?;
            (Vec::from_iter(limits.iter().map(String::as_str)), differs)
        }
        _ => (
            Vec::from_iter(LIMITS[..CLOSING].iter().map(|one| one.0)),
            true,
        ),
    };
    let own = found.limits();
    let missing = LIMITS
        .iter()
        .filter(|(key, ..)| wanted.contains(key) && !own.iter().any(|one| one == key));
    let missing = Vec::from_iter(missing);
    if missing.is_empty() && !has_lower_level && !needs_password {
        return Ok(());
    }

    for (key, strict, _) in missing {
        found.set_limit(key, *strict);
    }
    let config = &mut found.config;
    if needs_password {
        config["password"] = format!("{VOID_PASSWORD_PREFIX}{}", random_hex()).into();
    }
    let is_listed = i16::from(config["public"] != false);
    let text = "UPDATE room SET config = $2, public = public * $3 WHERE id = $1";
    plan.add(statement!(
        text,
        room.id,
        config.to_string().into_bytes(),
        is_listed
    ));
    if had_avatar && config[AVATARS].get(0).is_none() {
        let text = "UPDATE room SET vcard = NULL WHERE id = $1";
        plan.add(statement!(text, room.id));
    }
    // A saved occupant would be in the room without passing its checks.
    if needs_password || config["members_only"] == true {
        plan.add(statement!(
            "DELETE FROM room_occupant WHERE room = $1",
            room.id
        ));
    }
    plan.revoked.push(found.report(access, needs_password));
    Ok(())
}

/// An address's affiliation, whether it is subscribed, and whether it is muted.
async fn standing<S: Sql + ?Sized>(
    sql: &S,
    room: Stamp,
    jid: &str,
) -> Result<(String, bool, bool), Error> {
    let text = "SELECT a.hats, a.affiliation, a.nodes IS NOT NULL FROM room_affiliation a JOIN room r ON r.id = a.room
                WHERE r.id = $1 AND r.created_at = $2 AND a.jid = $3";
    let rows = sql
        .select(statement!(text, room.id, room.created_at, jid))
        .await?;
    let found = rows.first(|row| {
        let is_muted = row.get::<String>(0)?.split(' ').any(|hat| hat == MUTED);
        Ok((row.get(1)?, row.get(2)?, is_muted))
    })?;
    Ok(found.unwrap_or((NONE.to_owned(), false, false)))
}

/// `None` for a removed account, which comes back disabled and with its rooms.
pub(super) async fn read_member<S: Sql + ?Sized>(
    sql: &S,
    room: Stamp,
    member: Member<'_>,
) -> Result<Option<Access>, Error> {
    let Some(jid) = member.address(sql).await? else {
        return Ok(None);
    };
    let (affiliation, is_subscribed, is_muted) = standing(sql, room, &jid).await?;
    Ok(Some(Access::Member {
        affiliation,
        is_subscribed,
        is_muted,
    }))
}

/// Plans to lower, mute and unsubscribe a member as in `access`. Her nickname and hats stay.
pub(super) async fn reduce_member<S: Sql + ?Sized>(
    sql: &S,
    (room, member): (Stamp, Member<'_>),
    access: &Access,
    plan: &mut Plan,
) -> Result<(), Error> {
    let Access::Member {
        affiliation,
        is_subscribed,
        is_muted,
    } = access
    else {
        return Ok(());
    };
    let rank = |name: &str| RANKS.iter().position(|one| *one == name);
    let found = StoredRoom::read(sql, room).await?;
    let (Some(found), Some(jid), Some(_)) = (found, member.address(sql).await?, rank(affiliation))
    else {
        return Ok(());
    };
    let (before, was_subscribed, was_muted) = standing(sql, room, &jid).await?;
    let is_lower = rank(affiliation) < rank(&before);
    let is_new_mute = *is_muted && !was_muted;

    if was_subscribed && !is_subscribed {
        let text = "UPDATE room_affiliation SET nodes = NULL, subscribed_after = 0 WHERE room = $1 AND jid = $2";
        plan.add(statement!(text, room.id, jid));
    }
    if is_lower {
        let text = "INSERT INTO room_affiliation (room, jid, affiliation) VALUES ($1, $2, $3)
                    ON CONFLICT (room, jid) DO UPDATE SET affiliation = $3, reason = NULL";
        plan.add(statement!(text, room.id, jid, affiliation));
    }
    if is_new_mute {
        let text = "INSERT INTO room_affiliation (room, jid, affiliation, hats) VALUES ($1, $2, 'none', $3)
                    ON CONFLICT (room, jid) DO UPDATE SET hats = ltrim(room_affiliation.hats || ' ' || $3)";
        plan.add(statement!(text, room.id, jid, MUTED));
        plan.revoked.push(Revoked::Muted {
            room: found.address.clone(),
            jid: jid.clone(),
        });
    }
    if is_lower || is_new_mute {
        let text = "DELETE FROM room_occupant WHERE room = $1 AND substr(jid, 1, length($2)) = $2";
        plan.add(statement!(text, room.id, format!("{jid}/")));
    }
    // This applies also to somebody who joined after the backup, because the link with which she did may have uses left.
    if rank(affiliation) <= rank(NONE) && !is_subscribed {
        let text = "DELETE FROM room_affiliation WHERE room = $1 AND jid = $2
                    AND affiliation = 'none' AND nick IS NULL AND hats = ''";
        plan.add(statement!(text, room.id, jid));
        // In an open room, somebody without an affiliation may only have unsubscribed.
        let closes = is_lower || (before == NONE && found.config["members_only"] == true);
        plan.statements
            .extend(exclusion(room.id, &[jid.as_str()], closes));
        if is_lower {
            plan.add(pauses::of_room(room.id));
        }
    }
    if is_lower {
        plan.revoked.push(Revoked::Member {
            room: found.address,
            jid,
            before,
            now: affiliation.to_owned(),
        });
    }
    Ok(())
}
