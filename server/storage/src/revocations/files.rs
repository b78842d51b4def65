//! Revocations of uploads: the files that a user, a moderator or an administrator has deleted.
//!
//! A file's id is its link, so a subject has only a digest of it. The owner and the time of creation find the row by an index.
//! Expiry and eviction are not recorded: they only free space, and would displace the deletions that somebody has asked for.

use super::{Access, Plan, Revoked, Stamp, digest_of, record};
use crate::sql::{Dialect, Sql, Statement, Transaction, statement};
use crate::{AccountId, Error, Timestamp};

/// A deleted file, as a subject names it.
#[derive(Clone, Copy)]
pub(super) struct DeletedFile {
    /// The file's owner, and the file's own time of creation.
    pub made: Stamp,
    pub digest: i64,
    /// Whether no report may keep it.
    pub is_purged: bool,
}

impl DeletedFile {
    /// The file's id, if it is not deleted in this database.
    async fn find<S: Sql + ?Sized>(self, sql: &S) -> Result<Option<String>, Error> {
        let text = "SELECT id FROM upload WHERE account = $1 AND made_at = $2 AND expires_at > 0";
        let query = statement!(text, self.made.id, self.made.created_at);
        let ids: Vec<String> = sql.select(query).await?.all(|row| row.get(0))?;
        Ok(ids.into_iter().find(|id| digest_of(id) == self.digest))
    }

    /// `None` if the file exists, as after a deletion that a restore has undone on purpose.
    pub(super) async fn read<S: Sql + ?Sized>(self, sql: &S) -> Result<Option<Access>, Error> {
        Ok(self.find(sql).await?.is_none().then_some(Access::Nothing))
    }

    pub(super) async fn delete_again<S: Sql + ?Sized>(
        self,
        sql: &S,
        plan: &mut Plan,
    ) -> Result<(), Error> {
        let Some(id) = self.find(sql).await? else {
            return Ok(());
        };
        let text = "SELECT coalesce(a.localpart || '@' || a.host, u.former_owner, u.host)
                    FROM upload u LEFT JOIN account a ON a.id = u.account WHERE u.id = $1";
        let rows = sql.select(statement!(text, id)).await?;
        let owner: Option<String> = rows.first(|row| row.get(0))?;

        let text = "UPDATE upload SET expires_at = $2 WHERE id = $1";
        plan.add(statement!(text, id, expiry(self.is_purged)));
        plan.revoked.extend(owner.map(Revoked::Files));
        Ok(())
    }
}

/// The value of `expires_at` that marks a deleted file.
fn expiry(is_purged: bool) -> i64 {
    -i64::from(is_purged)
}

/// The subject of a file that its `owner` has created at `made_at`.
fn subject(id: &str, owner: i64, made_at: i64, is_purged: bool) -> String {
    let word = if is_purged { "purged-file" } else { "file" };
    format!("{word} {owner} {made_at} {}", digest_of(id))
}

/// Deletes a file of `owner` and records that. Without an owner, it purges anybody's file, also one that a report has kept.
/// Returns false if there is no such file at `now`.
pub(crate) async fn delete_file<S: Sql + ?Sized>(
    sql: &S,
    id: &str,
    owner: Option<AccountId>,
    now: Timestamp,
) -> Result<bool, Error> {
    let query = statement!("SELECT account, made_at FROM upload WHERE id = $1", id);
    let rows = sql.select(query).await?;
    let found: Option<(i64, i64)> = rows.first(|row| Ok((row.get(0)?, row.get(1)?)))?;
    let Some((account, made_at)) = found else {
        return Ok(false);
    };
    if owner.is_some_and(|owner| owner.0 != account) {
        return Ok(false);
    }

    let is_purged = owner.is_none();
    let condition = if is_purged {
        "id = $1 AND (expires_at > $2 OR (expires_at = 0 AND stored_at IS NOT NULL))"
    } else {
        "id = $1 AND expires_at > $2"
    };
    let subjects = format!("SELECT CAST($3 AS text) AS subject FROM upload WHERE {condition}");
    let subject = subject(id, account, made_at, is_purged);
    let update = format!("UPDATE upload SET expires_at = $3 WHERE {condition}");
    let statements = [
        statement!(record(sql.dialect(), &subjects), id, now, subject),
        statement!(update, id, now, expiry(is_purged)),
    ];
    Ok(sql.transact(Transaction::of(statements)).await? > 0)
}

/// The statement that marks whether an account's files will be deleted with it. The removal's own revocation reads the mark.
pub(crate) fn mark_files(dialect: Dialect, account: AccountId, are_deleted: bool) -> Statement {
    let subjects =
        "SELECT 'files ' || id || ' ' || created_at AS subject FROM account WHERE id = $1";
    if are_deleted {
        return statement!(record(dialect, subjects), account);
    }
    let text = format!("DELETE FROM revocation WHERE subject IN ({subjects})");
    statement!(text, account)
}

/// Whether the files of a removed account were deleted with it.
pub(super) async fn went_with<S: Sql + ?Sized>(sql: &S, account: Stamp) -> Result<bool, Error> {
    let text = "SELECT 1 FROM revocation WHERE subject = $1";
    let subject = format!("files {} {}", account.id.0, account.created_at.0);
    let rows = sql.select(statement!(text, subject)).await?;
    Ok(!rows.is_empty())
}

/// Plans to delete all files of an account.
pub(super) async fn delete_all<S: Sql + ?Sized>(
    sql: &S,
    account: Stamp,
    plan: &mut Plan,
) -> Result<(), Error> {
    let text = "SELECT localpart || '@' || host FROM account a WHERE id = $1 AND created_at = $2
                AND EXISTS (SELECT 1 FROM upload u WHERE u.account = a.id AND u.expires_at > 0)";
    let query = statement!(text, account.id, account.created_at);
    if let Some(owner) = sql.select(query).await?.first(|row| row.get(0))? {
        let text = "UPDATE upload SET expires_at = 0 WHERE account = $1 AND expires_at > 0";
        plan.add(statement!(text, account.id));
        plan.revoked.push(Revoked::Files(owner));
    }
    Ok(())
}
