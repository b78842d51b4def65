//! The statements that find the links by which a removed member could return, and add their pause rows.
//!
//! Somebody who is taken out of a group loses its room later, in the background. If her newer links are to be spared, a key of
//! `meta` records that until then.

use super::closing;
use crate::sql::{Dialect, Sql, Statement, statement};
use crate::{AccountId, Error, Timestamp};

/// Follows a link's id in the id of its pause row.
const SUFFIX: &str = "/paused";
/// Joins the members of the link's group `g`, as the accounts `a`.
const MEMBERS: &str =
    "JOIN group_member m ON m.host = g.host AND m.name = g.name JOIN account a ON a.id = m.account";
/// Joins the settings of the link's group `g`, as `s`.
const SETTINGS: &str = "JOIN shared_group s ON s.host = g.host AND s.name = g.name";

/// The links that a member who is removed may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KnownLinks {
    All,
    /// Only those with which she may have signed up. This spares the links for next year's class.
    UpToSignUp,
    /// Only those that existed at this time, since when her account has been disabled.
    UpTo(Timestamp),
}

impl KnownLinks {
    /// The condition on the link `i` and the account `a`.
    fn condition(self) -> String {
        match self {
            KnownLinks::All => "true".to_owned(),
            KnownLinks::UpToSignUp => "i.created_at <= a.created_at".to_owned(),
            KnownLinks::UpTo(time) => format!("i.created_at <= {}", time.0),
        }
    }
}

pub(super) fn pause_row_id(link: &str) -> String {
    format!("{link}{SUFFIX}")
}

fn pause(joins: &str, condition: &str) -> String {
    format!(
        "INSERT INTO invitation (id, kind, host, created_at, expires_at, state)
         SELECT DISTINCT i.id || '{SUFFIX}', i.kind, i.host, i.created_at, i.expires_at, 3
         FROM invitation_group g JOIN invitation i ON i.id = g.invitation {joins}
         WHERE i.state = 0 AND i.localpart IS NULL AND {condition} ON CONFLICT DO NOTHING"
    )
}

pub(crate) fn of_group(host: &str, name: &str) -> Statement {
    statement!(pause("", "g.host = $1 AND g.name = $2"), host, name)
}

pub(super) fn of_group_members(
    dialect: Dialect,
    (host, name): (&str, &str),
    localparts: &[String],
    links: KnownLinks,
) -> Statement {
    let (is_removed, is_known) = (dialect.is_among("$3"), links.condition());
    let condition =
        format!("g.host = $1 AND g.name = $2 AND m.localpart {is_removed} AND {is_known}");
    statement!(pause(MEMBERS, &condition), host, name, localparts)
}

/// The key of `meta` which says that an account's coming removal from a room spares the links that are newer than the account.
pub fn spared_links_key(host: &str, room: AccountId, account: AccountId) -> String {
    format!("name/{host}/spared/{}/{}", room.0, account.0)
}

/// The [`spared_links_key`] of the account `a`, in the room whose id is the expression `room`.
fn spared_key(room: &str) -> String {
    format!("'name/' || a.host || '/spared/' || {room} || '/' || a.id")
}

/// Sets or removes the [`spared_links_key`] of members who are about to leave a group, and with it its room.
pub(super) fn record_known_links(
    dialect: Dialect,
    (host, name): (&str, &str),
    localparts: &[String],
    links: KnownLinks,
) -> Statement {
    let (key, is_removed) = (spared_key("g.room_id"), dialect.is_among("$3"));
    let leavers = format!(
        "FROM shared_group g {MEMBERS} WHERE g.host = $1 AND g.name = $2 AND g.room_id IS NOT NULL AND m.localpart {is_removed}"
    );
    if links != KnownLinks::UpToSignUp {
        let sql = format!("DELETE FROM meta WHERE key IN (SELECT {key} {leavers})");
        return statement!(sql, host, name, localparts);
    }

    // Somebody who keeps the room through another group is not removed from it.
    let sql = format!(
        "INSERT INTO meta (key, value) SELECT {key}, $4 {leavers} AND NOT EXISTS
         (SELECT 1 FROM group_member o JOIN shared_group s ON s.host = o.host AND s.name = o.name
          WHERE o.account = a.id AND s.room_id = g.room_id AND s.name <> g.name) ON CONFLICT DO NOTHING"
    );
    statement!(sql, host, name, localparts, "1".as_bytes())
}

/// The time of the newest sign-up among the bare JIDs in `removed`, if each of them has a [`spared_links_key`] for this room.
pub(super) async fn spared_after<S: Sql + ?Sized>(
    sql: &S,
    room: AccountId,
    removed: &[&str],
) -> Result<Option<Timestamp>, Error> {
    let (items, key) = (sql.dialect().items("$2"), spared_key("CAST($1 AS bigint)"));
    let at = format!("{}(item.value, '@')", sql.dialect().find());
    let text = format!(
        "SELECT a.created_at FROM {items}
         JOIN account a ON a.host = substr(item.value, {at} + 1) AND a.localpart = substr(item.value, 0, {at})
         WHERE EXISTS (SELECT 1 FROM meta m WHERE m.key = {key})"
    );
    let jids = Vec::from_iter(removed.iter().map(|jid| (*jid).to_owned()));
    let query = statement!(text, room, jids.as_slice());
    let times: Vec<Timestamp> = sql.select(query).await?.all(|row| row.get(0))?;
    if times.len() < removed.len() {
        return Ok(None);
    }
    Ok(times.into_iter().max())
}

pub(crate) fn of_room(room: AccountId) -> Statement {
    statement!(pause(SETTINGS, "s.room_id = $1"), room)
}

pub(super) fn of_room_members(dialect: Dialect, room: AccountId, jids: &[String]) -> Statement {
    let is_removed = dialect.is_among("$2");
    let condition = format!("s.room_id = $1 AND (a.localpart || '@' || a.host) {is_removed}");
    let joins = format!("{SETTINGS} {MEMBERS}");
    statement!(pause(&joins, &condition), room, jids)
}

/// The statements of [`super::Invitations::invitation_exclude_account`].
pub(crate) async fn account_exclusion<S: Sql + ?Sized>(
    sql: &S,
    account: AccountId,
    links: KnownLinks,
) -> Result<Vec<Statement>, Error> {
    let rooms = sql.select(rooms_of(account, links)).await?;
    let mut statements = vec![of_account(account, links)];
    for (room, newest) in rooms.all(|row| Ok((row.get(0)?, row.get(1)?)))? {
        statements.extend(closing(room, newest));
    }
    Ok(statements)
}

fn of_account(account: AccountId, links: KnownLinks) -> Statement {
    let condition = format!("a.id = $1 AND {}", links.condition());
    statement!(pause(MEMBERS, &condition), account)
}

/// Selects the account's rooms that have such a link, each with the creation time of the newest.
fn rooms_of(account: AccountId, links: KnownLinks) -> Statement {
    let sql = format!(
        "SELECT i.room, max(i.created_at) FROM account a JOIN room_affiliation r ON r.jid = a.localpart || '@' || a.host
         JOIN invitation i ON i.room = r.room
         WHERE a.id = $1 AND r.affiliation IN ('member', 'admin', 'owner') AND i.state <> 3 AND {} GROUP BY i.room",
        links.condition()
    );
    statement!(sql, account)
}
