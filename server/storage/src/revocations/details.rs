//! Revocations of single details: a cleared field of a profile, a room's cleared subject, and the copies in a closed report.
//!
//! The new value is not recorded, so a restore clears a field that has been filled again since.

use super::{Plan, Revoked, Stamp, record};
use crate::codec::encode_strings;
use crate::groups::MARK_ACCOUNT;
use crate::reports::closing;
use crate::sql::{Dialect, Sql, Statement, statement};
use crate::{AccountId, Error, Profile, Timestamp};

const NAME: &str = "name";
/// The columns of `profile` that describe a person.
const COLUMNS: [&str; 5] = [NAME, "email", "phone", "photo", "picture_url"];

/// A deleted detail, as a subject names it.
#[derive(Clone, Copy)]
pub(super) enum Detail<'a> {
    /// An account, and one of the [`COLUMNS`].
    Profile(Stamp, &'static str),
    RoomSubject(Stamp),
    Report(&'a str),
}

impl Detail<'_> {
    pub(super) fn of_profile(account: Stamp, column: &str) -> Option<Self> {
        let known = COLUMNS.into_iter().find(|known| *known == column)?;
        Some(Detail::Profile(account, known))
    }

    /// Plans to repeat the deletion.
    pub(super) async fn delete_again<S: Sql + ?Sized>(
        self,
        sql: &S,
        deleted_at: Timestamp,
        plan: &mut Plan,
    ) -> Result<(), Error> {
        match self {
            Detail::Profile(account, column) => {
                clear_profile(sql, (account, column), deleted_at, plan).await?;
            }
            Detail::RoomSubject(room) => {
                let text = "SELECT name || '@' || service FROM room WHERE id = $1 AND created_at = $2 AND length(subject) > 0";
                let query = statement!(text, room.id, room.created_at);
                if let Some(address) = sql.select(query).await?.first(|row| row.get(0))? {
                    let text = "UPDATE room SET subject = $2 WHERE id = $1";
                    plan.add(statement!(text, room.id, Vec::<u8>::new()));
                    plan.revoked.push(Revoked::RoomSubject(address));
                }
            }
            Detail::Report(id) => {
                let text = "SELECT 1 FROM abuse_report WHERE id = $1 AND closed_at IS NULL";
                if !sql.select(statement!(text, id)).await?.is_empty() {
                    plan.statements.extend(closing(id, deleted_at));
                    plan.revoked.push(Revoked::Report(id.to_owned()));
                }
            }
        }
        Ok(())
    }
}

async fn clear_profile<S: Sql + ?Sized>(
    sql: &S,
    (account, column): (Stamp, &'static str),
    deleted_at: Timestamp,
    plan: &mut Plan,
) -> Result<(), Error> {
    let text = format!(
        "SELECT a.localpart || '@' || a.host, coalesce(p.name_key = '' AND (a.last_login > $3 OR a.last_at > $3), false)
         FROM profile p JOIN account a ON a.id = p.account WHERE a.id = $1 AND a.created_at = $2 AND p.{column} IS NOT NULL"
    );
    let query = statement!(text, account.id, account.created_at, deleted_at);
    let rows = sql.select(query).await?;
    let found: Option<(String, bool)> = rows.first(|row| Ok((row.get(0)?, row.get(1)?)))?;
    let Some((address, may_be_chosen_again)) = found else {
        return Ok(());
    };
    if column == NAME && may_be_chosen_again {
        return Ok(());
    }

    let text = format!("UPDATE profile SET {column} = NULL WHERE account = $1");
    plan.add(statement!(text, account.id));
    if column == NAME {
        let text = "UPDATE profile SET words = $2, name_key = '' WHERE account = $1";
        plan.add(statement!(text, account.id, encode_strings(&[])));
    }
    // The user search, the nickname and the avatar follow a due account.
    plan.add(statement!(MARK_ACCOUNT, account.id));
    plan.revoked.push(Revoked::Profile(address, column));
    Ok(())
}

/// The statement that records the fields which a `new` profile clears. It must run before that is stored.
pub(crate) fn record_profile(dialect: Dialect, account: AccountId, new: &Profile) -> Statement {
    let cleared = Vec::from_iter(COLUMNS.iter().zip(2..).map(|(column, parameter)| {
        format!(
            "SELECT 'profile ' || a.id || ' ' || a.created_at || ' {column}' AS subject
             FROM profile p JOIN account a ON a.id = p.account WHERE p.account = $1 AND p.{column} IS NOT NULL AND ${parameter}"
        )
    }));
    statement!(
        record(dialect, &cleared.join(" UNION ALL ")),
        account,
        new.name.is_none(),
        new.email.is_none(),
        new.phone.is_none(),
        new.photo.is_none(),
        new.picture_url.is_none()
    )
}

/// The statement that records the closing of a report.
pub(crate) fn record_report(dialect: Dialect, id: &str) -> Statement {
    let subjects = "SELECT 'report ' || id AS subject FROM abuse_report WHERE id = $1";
    statement!(record(dialect, subjects), id)
}

pub(super) fn record_subject(dialect: Dialect, room: AccountId) -> Statement {
    let subjects =
        "SELECT 'subject ' || id || ' ' || created_at AS subject FROM room WHERE id = $1";
    statement!(record(dialect, subjects), room)
}
