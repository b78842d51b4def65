//! Revocations of texts: retracted messages, deleted chats, cleared archives and removed fields of vCards. They name positions in
//! an archive or kinds of fields, and never contain a text.
//!
//! The code that deletes records them, because a row may be in an archive database, where no trigger would see it. Repeating one
//! needs a stanza to be rewritten, so this crate only says what was deleted.

use super::{Access, Revocation, Stamp, Subject, digest_of, record};
use crate::sql::{Dialect, Sql, Statement, statement};
use crate::{AccountId, Error, PosRange, Position, Watermark};

/// A deletion that a restored database may have lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LostDeletion {
    Message {
        /// An account or a room.
        owner: AccountId,
        pos: Position,
        /// Whether its text was kept for administrators.
        is_kept: bool,
    },
    Chats {
        account: AccountId,
        up_to: Position,
        peers: DeletedPeers,
    },
    History {
        /// An account or a room.
        owner: AccountId,
        address: String,
        is_account: bool,
        is_temporary_room: bool,
        /// See [`Clearing::History`].
        delivered: Vec<PosRange>,
    },
    VCardField {
        account: AccountId,
        /// The account's bare JID.
        address: String,
        name: String,
    },
}

/// What was deleted as a whole.
#[derive(Debug, Clone, Copy)]
pub enum Clearing<'a> {
    /// The archive of an account or a room, with at most [`Clearing::RANGES_MAX`] ranges of the account's messages that were
    /// delivered by then. A clearing keeps undelivered messages, and a backup has more of those.
    History(&'a [PosRange]),
    /// A field of an account's vCard, by a name without spaces.
    VCardField(&'a str),
}

impl Clearing<'_> {
    /// The ranges are part of the subject, which must fit into an entry of PostgreSQL's index.
    pub const RANGES_MAX: usize = 50;
}

impl Watermark {
    /// The watermark that covers these ranges, which may overlap and be in any order.
    pub fn covering(mut ranges: Vec<PosRange>) -> Watermark {
        ranges.sort_by_key(|range| range.first);
        let mut watermark = Watermark::default();
        for range in ranges {
            let end = match watermark.acked_above.last_mut() {
                Some(previous) => &mut previous.last,
                None => &mut watermark.acked_up_to,
            };
            if range.first.0 <= end.0.saturating_add(1) {
                *end = range.last.max(*end);
            } else {
                watermark.acked_above.push(range);
            }
        }
        watermark
    }

    /// All acknowledged positions, in order.
    pub fn into_ranges(mut self) -> Vec<PosRange> {
        let (first, last) = (Position(0), self.acked_up_to);
        self.acked_above.insert(0, PosRange { first, last });
        self.acked_above
    }
}

impl Revocation {
    /// For a destroyed room, the deletion of its archive.
    pub fn destroyed_history(&self) -> Option<Revocation> {
        let (kind, room) = self.subject.split_once(' ')?;
        let is_room = matches!(kind, "room" | "temporary");
        (is_room && self.access == Access::Destroyed).then(|| Revocation {
            subject: format!("cleared {room}"),
            at: self.at,
            access: Access::Nothing,
        })
    }
}

pub(super) fn record_clearing(dialect: Dialect, owner: AccountId, what: Clearing<'_>) -> Statement {
    let subjects = "SELECT 'cleared ' || id || ' ' || created_at || CAST($2 AS text) AS subject
                    FROM (SELECT id, created_at FROM account WHERE id = $1 UNION ALL SELECT id, created_at FROM room WHERE id = $1) o";
    let suffix = match what {
        Clearing::History([]) => String::new(),
        Clearing::History(delivered) => {
            let ranges = delivered
                .iter()
                .map(|range| format!("{}-{}", range.first.0, range.last.0));
            format!(" delivered {}", Vec::from_iter(ranges).join(","))
        }
        Clearing::VCardField(name) => format!(" {name}"),
    };
    statement!(record(dialect, subjects), owner, suffix)
}

/// Parses the ranges that [`record_clearing`] has written.
pub(super) fn parse_ranges(text: &str) -> Option<Vec<PosRange>> {
    let ranges = text.split(',').map(|range| {
        let (first, last) = range.split_once('-')?;
        Some(PosRange {
            first: Position(first.parse().ok()?),
            last: Position(last.parse().ok()?),
        })
    });
    ranges.collect()
}

/// The other sides of deleted chats, as digests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeletedPeers(Vec<i64>);

impl DeletedPeers {
    pub fn contains(&self, peer: &str) -> bool {
        self.0.contains(&digest_of(peer))
    }
}

/// The statement that records tombstones. `rows` is a table `t` with their `owner` and `pos`.
pub(crate) fn record_tombstones(dialect: Dialect, rows: &str) -> String {
    let subjects = format!(
        "SELECT DISTINCT 'message ' || t.owner || ' ' || coalesce(a.created_at, r.created_at) || ' ' || t.pos AS subject
         FROM {rows} LEFT JOIN account a ON a.id = t.owner LEFT JOIN room r ON r.id = t.owner"
    );
    record(dialect, &subjects)
}

/// The statement that records the deletion of a chat.
pub(crate) fn record_chat(dialect: Dialect, account: AccountId, up_to: Position) -> Statement {
    let subjects = "SELECT 'chat ' || id || ' ' || created_at || ' ' || CAST($2 AS bigint) AS subject FROM account WHERE id = $1";
    statement!(record(dialect, subjects), account, up_to.0)
}

pub(super) async fn read_message<S: Sql + ?Sized>(
    sql: &S,
    owner: Stamp,
    pos: Position,
) -> Result<Access, Error> {
    let query = statement!(
        "SELECT 1 FROM deleted_text WHERE account = $1 AND pos = $2",
        owner.id,
        pos.0
    );
    let is_kept = !sql.select(query).await?.is_empty();
    Ok(Access::Retracted { is_kept })
}

/// `None` if the chats have been deleted up to a later position since, or their account is gone.
pub(super) async fn read_chats<S: Sql + ?Sized>(
    sql: &S,
    account: Stamp,
    up_to: Position,
) -> Result<Option<Access>, Error> {
    let text = "SELECT c.peer FROM deleted_chat c JOIN account a ON a.id = c.account
                WHERE a.id = $1 AND a.created_at = $2 AND c.up_to = $3";
    let query = statement!(text, account.id, account.created_at, up_to.0);
    let peers = sql
        .select(query)
        .await?
        .all(|row| row.get::<String>(0).map(digest_of))?;
    Ok((!peers.is_empty()).then_some(Access::Chats(peers)))
}

/// `None` if the revocation is of another kind, or the archive's owner does not exist. Also `None` for a vCard
/// whose account was used in this database after the revocation, because she may have entered the field again.
pub(super) async fn deletion<S: Sql + ?Sized>(
    sql: &S,
    revocation: &Revocation,
) -> Result<Option<LostDeletion>, Error> {
    let (owner, deletion) = match (Subject::parse(&revocation.subject), &revocation.access) {
        (Some(Subject::Message(owner, pos)), Access::Retracted { is_kept }) => (
            owner,
            LostDeletion::Message {
                owner: owner.id,
                pos,
                is_kept: *is_kept,
            },
        ),
        (Some(Subject::Chats(account, up_to)), Access::Chats(peers)) => (
            account,
            LostDeletion::Chats {
                account: account.id,
                up_to,
                peers: DeletedPeers(peers.clone()),
            },
        ),
        (Some(Subject::Cleared(owner, delivered)), Access::Nothing) => {
            let text = "SELECT localpart || '@' || host, true, false FROM account WHERE id = $1 AND created_at = $2
                        UNION ALL SELECT name || '@' || service, false, persistent = 0 FROM room
                        WHERE id = $1 AND created_at = $2";
            let query = statement!(text, owner.id, owner.created_at);
            return sql.select(query).await?.first(|row| {
                Ok(LostDeletion::History {
                    owner: owner.id,
                    address: row.get(0)?,
                    is_account: row.get(1)?,
                    is_temporary_room: row.get(2)?,
                    delivered: delivered.clone(),
                })
            });
        }
        (Some(Subject::VCardField(account, name)), Access::Nothing) => {
            let text = "SELECT 1 FROM account WHERE id = $1 AND (last_login > $2 OR last_at > $2)";
            let later_use = statement!(text, account.id, revocation.at);
            if !sql.select(later_use).await?.is_empty() {
                return Ok(None);
            }
            let address = account.address(sql).await?;
            return Ok(address.map(|address| LostDeletion::VCardField {
                account: account.id,
                address,
                name: name.to_owned(),
            }));
        }
        _ => return Ok(None),
    };
    let text = "SELECT 1 FROM account WHERE id = $1 AND created_at = $2
                UNION ALL SELECT 1 FROM room WHERE id = $1 AND created_at = $2";
    let rows = sql
        .select(statement!(text, owner.id, owner.created_at))
        .await?;
    Ok((!rows.is_empty()).then_some(deletion))
}
