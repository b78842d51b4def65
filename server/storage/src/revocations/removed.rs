//! Marks that let the servers keep their copies of a removed account's lists, because a restore brings the account back.
//!
//! An erasure can follow a removal, when no row leads from the address to the account any more. A mark therefore ends with
//! digests of the address and of the host. It stays in the database.

use super::{Stamp, record};
use crate::sql::{Dialect, Sql, Statement, Transaction, statement};
use crate::{AccountId, Error, short_digest};

/// One word of a mark, with the space before it.
fn digest_word(name: &str) -> String {
    format!(" {:016x}", short_digest(name))
}

/// The statement that marks an account, if its lists have a revocation.
pub(super) fn keep_lists(dialect: Dialect, account: AccountId, address: &str) -> Statement {
    let (_, host) = address.split_once('@').unwrap_or_default();
    let subjects = "SELECT 'kept ' || r.subject || CAST($2 AS text) AS subject FROM account a
                    JOIN revocation r ON r.subject = 'blocks ' || a.id || ' ' || a.created_at WHERE a.id = $1";
    let digests = digest_word(address) + digest_word(host).as_str();
    statement!(record(dialect, subjects), account, digests)
}

/// Deletes the marks of a bare JID or a host, and renews the revocations of their lists, so that the servers read those again.
pub(super) fn drop_lists(dialect: Dialect, name: &str) -> Transaction {
    let marks = "FROM revocation WHERE subject > 'kept ' AND subject < 'kept!' AND subject LIKE $1";
    let (start, digests) = ("kept ".len(), 2 * digest_word(name).len());
    let subjects = format!(
        "SELECT substr(subject, {start} + 1, length(subject) - {start} - {digests}) AS subject {marks}"
    );
    let pattern = format!("%{}%", digest_word(name));
    Transaction::of([
        statement!(record(dialect, &subjects), pattern.clone()),
        statement!(format!("DELETE {marks}"), pattern),
    ])
}

pub(super) async fn has_kept_lists<S: Sql + ?Sized>(
    sql: &S,
    account: Stamp,
) -> Result<bool, Error> {
    let start = format!("kept blocks {} {}", account.id.0, account.created_at.0);
    let text = "SELECT 1 FROM revocation WHERE subject > $1 AND subject < $2";
    let query = statement!(text, format!("{start} "), format!("{start}!"));
    Ok(!sql.select(query).await?.is_empty())
}
