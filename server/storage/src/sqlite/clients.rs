//! The clients of accounts on SQLite.

use async_trait::async_trait;
use rusqlite::params;

use super::{Sqlite, execute, optional};
use crate::{AccountId, Clients, Error};

#[async_trait]
impl Clients for Sqlite {
    async fn client_set_resource(
        &self,
        account: AccountId,
        id: &str,
        resource: &str,
    ) -> Result<Option<String>, Error> {
        let (id, resource) = (id.to_owned(), resource.to_owned());
        self.write(move |connection| {
            let sql = "SELECT resource FROM client WHERE account = ?1 AND id = ?2";
            let earlier = optional(connection, sql, params![account.0, id], |row| row.get(0))?;
            let sql = "UPDATE client SET resource = ?3 WHERE account = ?1 AND id = ?2";
            execute(connection, sql, params![account.0, id, resource])?;
            Ok(earlier)
        })
        .await
    }
}
