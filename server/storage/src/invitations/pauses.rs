//! The statements that find the links by which a removed member could return, and add their pause rows.

use super::{closing, use_row_id};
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
    /// Only those that existed at this time, since when her account has been disabled.
    UpTo(Timestamp),
}

impl KnownLinks {
    /// The condition on the link `i`.
    fn condition(self) -> String {
        match self {
            KnownLinks::All => "true".to_owned(),
            KnownLinks::UpTo(time) => format!("i.created_at <= {}", time.0),
        }
    }
}

pub(super) fn pause_row_id(link: &str) -> String {
    format!("{link}{SUFFIX}")
}

/// Pauses the links `i` into the groups `g` that meet a condition.
fn pause(joins: &str, condition: &str) -> String {
    let tables = format!("invitation_group g JOIN invitation i ON i.id = g.invitation {joins}");
    pause_from(&tables, condition)
}

fn pause_from(tables: &str, condition: &str) -> String {
    format!(
        "INSERT INTO invitation (id, kind, host, created_at, expires_at, state)
         SELECT DISTINCT i.id || '{SUFFIX}', i.kind, i.host, i.created_at, i.expires_at, 3
         FROM {tables} WHERE i.state = 0 AND i.localpart IS NULL AND {condition} ON CONFLICT DO NOTHING"
    )
}

pub(crate) fn of_group(host: &str, name: &str) -> Statement {
    statement!(pause("", "g.host = $1 AND g.name = $2"), host, name)
}

pub(super) fn of_group_members(
    dialect: Dialect,
    (host, name): (&str, &str),
    localparts: &[String],
) -> Statement {
    let is_removed = dialect.is_among("$3");
    let condition = format!("g.host = $1 AND g.name = $2 AND m.localpart {is_removed}");
    statement!(pause(MEMBERS, &condition), host, name, localparts)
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

/// Splits each member's address, so that the index of accounts finds her.
pub(super) fn suspended_members(dialect: Dialect, room: AccountId) -> Statement {
    let (localpart, host) = match dialect {
        Dialect::Sqlite => (
            "substr(r.jid, 1, instr(r.jid, '@') - 1)",
            "substr(r.jid, instr(r.jid, '@') + 1)",
        ),
        Dialect::Postgres => ("split_part(r.jid, '@', 1)", "split_part(r.jid, '@', 2)"),
    };
    let sql = format!(
        "SELECT a.host, a.localpart FROM room_affiliation r JOIN account a ON a.host = {host} AND a.localpart = {localpart}
         WHERE r.room = $1 AND r.affiliation IN ('member', 'admin', 'owner') AND a.disabled = 2"
    );
    statement!(sql, room)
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

    let address = "SELECT localpart || '@' || host FROM account WHERE id = $1";
    let found = sql.select(statement!(address, account)).await?;
    let jid: Option<String> = found.first(|row| row.get(0))?;
    statements.extend(jid.map(|jid| used_by(&jid, links)));
    Ok(statements)
}

/// The statements of [`super::Invitations::invitation_exclude_banned`].
pub(super) async fn ban_exclusion<S: Sql + ?Sized>(
    sql: &S,
    up_to: Timestamp,
) -> Result<Vec<Statement>, Error> {
    let has_ban = |room: &str| {
        format!(
            "EXISTS (SELECT 1 FROM room_affiliation r WHERE r.room = {room} AND r.affiliation = 'outcast')"
        )
    };
    let condition = format!("i.created_at <= $1 AND {}", has_ban("s.room_id"));
    let mut statements = vec![statement!(pause(SETTINGS, &condition), up_to)];

    let rooms = format!(
        "SELECT DISTINCT i.room FROM invitation i WHERE i.state <> 3 AND {}",
        has_ban("i.room")
    );
    for room in sql.select(statement!(rooms)).await?.all(|row| row.get(0))? {
        statements.extend(closing(room, up_to));
    }
    Ok(statements)
}

fn of_account(account: AccountId, links: KnownLinks) -> Statement {
    let condition = format!("a.id = $1 AND {}", links.condition());
    statement!(pause(MEMBERS, &condition), account)
}

/// A removal from a room adds rows with the ids of use rows. They stand for no use, and lack the inviter of their link.
fn used_by(jid: &str, links: KnownLinks) -> Statement {
    let condition = format!(
        "{} AND EXISTS (SELECT 1 FROM invitation u WHERE u.id = i.id || $1 AND (u.inviter IS NOT NULL OR i.inviter IS NULL))",
        links.condition()
    );
    statement!(pause_from("invitation i", &condition), use_row_id("", jid))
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
