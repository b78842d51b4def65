//! Revocations of bookmarks (XEP-0402): a restore must not make a user join a room that she has left. Her bookmark of it stays,
//! because it may have the room's only name and password.

use std::collections::BTreeSet;

use quick_xml::events::BytesStart;

use super::payloads::{Item, attribute};
use super::{Access, Plan, Revoked, Stamp, digest_of, now, record};
use crate::sql::{Dialect, Sql, Statement, statement};
use crate::{Error, Timestamp};

const NODE: &str = "urn:xmpp:bookmarks:1";
/// Has a copy of all bookmarks, which legacy clients get when they log in. The copy in private XML is updated when it is read.
const LEGACY_NODE: &str = "storage:bookmarks";
const CONFERENCE: &str = "conference";
const AUTOJOIN: &str = "autojoin";

pub(super) fn record_change(dialect: Dialect, account: &str, has_left: bool) -> Statement {
    let (localpart, host) = account.split_once('@').unwrap_or_default();
    let subject = "SELECT 'autojoin ' || id || ' ' || created_at AS subject FROM account WHERE host = $1 AND localpart = $2";
    if has_left {
        return statement!(record(dialect, subject), host, localpart);
    }

    let now = now(dialect);
    let renew = format!(
        "UPDATE revocation SET at = CASE WHEN {now} > at THEN {now} ELSE at + 1 END WHERE subject = ({subject})"
    );
    statement!(renew, host, localpart)
}

fn room_digest(account: Stamp, room: &str) -> i64 {
    digest_of(format!("{} {}", account.created_at.0, room.to_lowercase()))
}

fn joins(bookmark: &Item) -> bool {
    let root = bookmark.root();
    let autojoin = root.and_then(|tag| attribute(&tag, CONFERENCE, AUTOJOIN));
    autojoin.is_some_and(|value| matches!(value.trim(), "true" | "1"))
}

fn without_autojoin(tag: BytesStart) -> BytesStart {
    if attribute(&tag, CONFERENCE, AUTOJOIN).is_none() {
        return tag;
    }
    let attributes = tag.attributes().flatten();
    let others = attributes.filter(|one| one.key.as_ref() != AUTOJOIN);
    BytesStart::new(tag.name().as_ref().to_owned()).with_attributes(others)
}

/// The rooms that the account joins. `None` for a removed account, which comes back disabled and with its bookmarks.
pub(super) async fn read_joined<S: Sql + ?Sized>(
    sql: &S,
    account: Stamp,
) -> Result<Option<Access>, Error> {
    let Some(address) = account.address(sql).await? else {
        return Ok(None);
    };
    let bookmarks = Item::all(sql, &address, NODE).await?;
    let joined = bookmarks.iter().filter(|one| joins(one));
    let digests = joined.map(|one| room_digest(account, &one.id));
    Ok(Some(Access::Only(digests.collect())))
}

/// Plans to turn `autojoin` off, except for the rooms that were `joined` at that time, and in later bookmarks.
pub(super) async fn stop_joining<S: Sql + ?Sized>(
    sql: &S,
    account: Stamp,
    (joined, at): (&[i64], Timestamp),
    plan: &mut Plan,
) -> Result<(), Error> {
    let Some(address) = account.address(sql).await? else {
        return Ok(());
    };
    let mut left = BTreeSet::new();
    for bookmark in Item::all(sql, &address, NODE).await? {
        let room = room_digest(account, &bookmark.id);
        if joins(&bookmark) && bookmark.at <= at && !joined.contains(&room) {
            bookmark.edit(plan, |tag| Some(without_autojoin(tag)));
            left.insert(room);
        }
    }
    if left.is_empty() {
        return Ok(());
    }

    for list in Item::all(sql, &address, LEGACY_NODE).await? {
        list.edit(plan, |tag| match attribute(&tag, CONFERENCE, "jid") {
            Some(room) if left.contains(&room_digest(account, &room)) => {
                Some(without_autojoin(tag))
            }
            _ => Some(tag),
        });
    }
    plan.revoked.push(Revoked::Bookmarks(address));
    Ok(())
}
