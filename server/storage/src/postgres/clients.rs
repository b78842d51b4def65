//! The clients of accounts on PostgreSQL.

use async_trait::async_trait;

use super::{Postgres, get};
use crate::{AccountId, Clients, Error};

#[async_trait]
impl Clients for Postgres {
    async fn client_set_resource(
        &self,
        account: AccountId,
        id: &str,
        resource: &str,
    ) -> Result<Option<String>, Error> {
        // The lock makes the subquery see the result of a concurrent call.
        let sql = "UPDATE client SET resource = $3
                   FROM (SELECT resource FROM client WHERE account = $1 AND id = $2 FOR UPDATE) AS earlier
                   WHERE client.account = $1 AND client.id = $2 RETURNING earlier.resource";
        let statement = sqlx::query(sql).bind(account.0).bind(id).bind(resource);
        let rows = self.write(statement).await?;
        rows.first().map(|row| get(row, 0)).transpose()
    }
}
