//! Reads the [`Location`] of a PostgreSQL database.

use super::get;
use super::pool::PooledConnection;
use crate::{Error, Location};

/// Only a system identifier that the provider hides is left out. An outage is an error, or a copy could pass for its original.
pub(crate) async fn read(pooled: &mut PooledConnection) -> Result<Location, Error> {
    let sql = "SELECT current_database()::text,
               coalesce(has_function_privilege(to_regprocedure('pg_control_system()')::oid, 'EXECUTE'), false)";
    let row = pooled.one(sqlx::query(sql)).await?;
    let name: String = get(&row, 0)?;
    if !get::<bool>(&row, 1)? {
        return Ok(Location::of_postgres(None, &name));
    }

    let sql = "SELECT system_identifier FROM pg_control_system()";
    let system = match pooled.one(sqlx::query(sql)).await {
        Ok(row) => get::<Option<i64>>(&row, 0)?,
        Err(Error::Other(_)) => None,
        Err(error) => return Err(error),
    };
    Ok(Location::of_postgres(system.map(i64::cast_unsigned), &name))
}
