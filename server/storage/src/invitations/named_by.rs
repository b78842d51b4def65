//! Tells who has chosen an account's name.

use std::collections::BTreeMap;

use crate::sql::{Dialect, Sql, statement};
use crate::{AccountId, Error, NamedBy};

/// The key of `meta` with the creation time, in decimal digits, of the newest account that the upgrade to schema 49 has found.
/// Earlier versions did not record who chose a name.
pub(crate) const OLD_ACCOUNTS_KEY: &str = "old_accounts_until";

/// The query of [`super::Invitations::account_named_by`].
pub(super) async fn read<S: Sql + ?Sized>(
    sql: &S,
    accounts: &[AccountId],
) -> Result<BTreeMap<AccountId, NamedBy>, Error> {
    let digits = match sql.dialect() {
        Dialect::Sqlite => "CAST(value AS TEXT)",
        Dialect::Postgres => "convert_from(value, 'UTF8')",
    };
    let text = format!(
        "SELECT id,
             new_since IS NOT NULL OR EXISTS (SELECT 1 FROM meta WHERE key = 'name/' || a.host || '/chosen/' || a.id),
             coalesce(a.created_at <= (SELECT CAST({digits} AS bigint) FROM meta WHERE key = $2), false)
         FROM account a WHERE id {}",
        sql.dialect().is_among("$1")
    );
    let query = statement!(text, accounts, OLD_ACCOUNTS_KEY);
    let found: Vec<(AccountId, NamedBy)> = sql.select(query).await?.all(|row| {
        let named_by = match (row.get::<bool>(1)?, row.get::<bool>(2)?) {
            (true, _) => NamedBy::User,
            (false, true) => NamedBy::Unknown,
            (false, false) => NamedBy::Administrator,
        };
        Ok((row.get(0)?, named_by))
    })?;
    Ok(BTreeMap::from_iter(found))
}
