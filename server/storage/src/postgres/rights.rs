//! Checks the rights of Eider's database role, also those that only a failover needs, and other roles' access to its tables.
//!
//! Each remedy is SQL for the database's administrator, because managed services have no superuser and no shell. The queries read
//! only the catalog, so they also work if Eider cannot create or read its tables.

use sqlx::AssertSqlSafe;

use super::pool::PooledConnection;
use super::{get, lock};
use crate::tables::TABLES;
use crate::{Error, Finding};

/// The rows `c` of `pg_class` that are Eider's tables. `$1` has the names of [`TABLES`]; the pattern adds partitions and the
/// tables of archive databases. The last condition excludes a schema in which only another application uses such names.
const OUR_TABLES: &str = "pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace AND n.nspname = current_schema()
     AND c.relkind IN ('r', 'p') AND (c.relname::text = ANY ($1::text[]) OR c.relname ~ '^(archive|message)_')
     AND EXISTS (SELECT FROM pg_class WHERE relnamespace = n.oid AND relname IN ('archive_owner', 'archive_copy'))";

/// The functions by which Eider tells an old primary from its successor.
const LINEAGE_FUNCTIONS: [&str; 3] = [
    "pg_control_system()",
    "pg_current_wal_lsn()",
    "pg_walfile_name(pg_lsn)",
];
const TERMINATE_FUNCTION: &str = "pg_terminate_backend(integer, bigint)";

const NO_START: &str = "Eider cannot create or change its tables, which the first start, each new month and each upgrade need";
const NO_TAKEOVER: &str = "if a server freezes or loses its connection, its users cannot log in until its database connections close";

/// Revokes the rights of Supabase's public roles on the tables and views that this transaction has created. Default privileges can
/// give them those, and the Data API then publishes the table. Unlike a table's row in `pg_class`, that of its type is not
/// rewritten by later changes, so rights on older tables stay.
const REVOKE_PUBLISHED: &str = "DO $$ DECLARE reader regrole; created regclass; BEGIN
    FOR reader IN SELECT oid FROM pg_roles WHERE rolname IN ('anon', 'authenticated') LOOP
        FOR created IN SELECT c.oid FROM pg_class c JOIN pg_type t ON t.oid = c.reltype
            WHERE t.xmin = pg_current_xact_id()::xid AND c.relacl IS NOT NULL AND c.relowner <> reader::oid LOOP
            EXECUTE format('REVOKE ALL ON %s FROM %s', created, reader);
        END LOOP;
    END LOOP; END $$";

/// A script that runs `sql`, and keeps the tables that it creates from being published. Use it for every new table.
pub(super) fn with_private_tables(sql: &str) -> AssertSqlSafe<String> {
    AssertSqlSafe(format!("{sql}\n;{REVOKE_PUBLISHED}"))
}

/// A script that revokes the rights of Supabase's public roles on the tables and views that `scripts` have created, and on their
/// partitions. Other applications may share the schema and the role, so no pattern selects the tables. It skips what it may not
/// revoke, which [`readers`] then reports.
pub(super) fn unpublish_tables_of(scripts: &[&str]) -> AssertSqlSafe<String> {
    let statements = scripts.iter().flat_map(|sql| sql.split("CREATE "));
    let names = Vec::from_iter(statements.filter_map(created_table)).join(",");
    AssertSqlSafe(format!(
        "DO $$ DECLARE reader regrole; published regclass; BEGIN
         FOR reader IN SELECT oid FROM pg_roles WHERE rolname IN ('anon', 'authenticated') ORDER BY oid LOOP
             FOR published IN SELECT c.oid FROM pg_class c
                 JOIN pg_class root ON root.oid = coalesce(pg_partition_root(c.oid)::oid, c.oid)
                 JOIN pg_namespace n ON n.oid = root.relnamespace AND n.nspname = current_schema()
                 WHERE root.relname::text = ANY (string_to_array('schema_migration,{names}', ','))
                 AND c.relacl IS NOT NULL AND c.relowner <> reader::oid ORDER BY c.oid LOOP
                 BEGIN
                     EXECUTE format('REVOKE ALL ON %s FROM %s', published, reader);
                 EXCEPTION WHEN OTHERS THEN NULL;
                 END;
             END LOOP;
         END LOOP; END $$"
    ))
}

/// The name of the table or view in the text that follows `CREATE`.
fn created_table(statement: &str) -> Option<&str> {
    let statement = statement.trim_start_matches("UNLOGGED ");
    let (kind, rest) = statement.split_once(' ')?;
    if !matches!(kind, "TABLE" | "VIEW") {
        return None;
    }
    let rest = rest.trim_start_matches("IF NOT EXISTS ");
    rest.split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
        .next()
}

/// The role whose rights count, and its database. Both names are quoted for SQL.
struct Role {
    name: String,
    database: String,
}

impl Role {
    async fn current(pooled: &mut PooledConnection) -> Result<Role, Error> {
        let sql = "SELECT quote_ident(current_user), quote_ident(current_database())";
        let row = pooled.one(sqlx::query(sql)).await?;
        Ok(Role {
            name: get(&row, 0)?,
            database: get(&row, 1)?,
        })
    }

    /// A finding that `statement` fixes.
    fn finding(&self, problem: String, effect: &str, statement: &str) -> Finding {
        let database = &self.database;
        Finding {
            problem,
            effect: effect.to_owned(),
            remedy: format!(
                "run this as an administrator of the database {database}: `{statement}`"
            ),
        }
    }
}

/// The rights that Eider needs and its role lacks.
pub(super) async fn missing(pooled: &mut PooledConnection) -> Result<Vec<Finding>, Error> {
    let role = Role::current(pooled).await?;
    let mut found = Vec::new();
    found.extend(schema(pooled, &role).await?);
    found.extend(language(pooled, &role).await?);
    found.extend(foreign_owners(pooled, &role).await?);
    found.extend(functions(pooled, &role, &[TERMINATE_FUNCTION], NO_TAKEOVER).await?);
    found.extend(signals(pooled, &role).await?);
    Ok(found)
}

/// The missing rights without which Eider works less well, and the rights of other roles on its tables.
pub(super) async fn warnings(pooled: &mut PooledConnection) -> Result<Vec<Finding>, Error> {
    let role = Role::current(pooled).await?;
    let mut found = Vec::new();
    found.extend(readers(pooled, &role).await?);
    found.extend(statistics(pooled, &role).await?);
    if pooled.may_fail_over() {
        let effect = "after a database failover, Eider may keep writing to the old primary if that is still running";
        found.extend(functions(pooled, &role, &LINEAGE_FUNCTIONS, effect).await?);
    }
    Ok(found)
}

/// Adds the first missing right to the error of a refused statement.
pub(super) async fn explain(pooled: &mut PooledConnection, refusal: Error) -> Error {
    let Error::Other(text) = &refusal else {
        return refusal;
    };
    let found = missing(pooled).await.unwrap_or_default();
    let Some(right) = found.iter().find(|right| right.effect == NO_START) else {
        return refusal;
    };
    let text = text.replace(super::connection::RIGHTS_ADVICE, "");
    Error::Other(format!("{text}: {}; {}", right.problem, right.remedy))
}

async fn schema(pooled: &mut PooledConnection, role: &Role) -> Result<Option<Finding>, Error> {
    // `current_schema()` skips the schemas that are missing or closed to the role, so the search path is read as well.
    let sql = r#"SELECT quote_ident(name), n.oid IS NOT NULL, coalesce(has_schema_privilege(current_schema(), 'CREATE'), false)
        FROM string_to_table(current_setting('search_path'), ',') WITH ORDINALITY p (entry, place)
        CROSS JOIN replace(btrim(entry, ' "'), '$user', current_user::text) name LEFT JOIN pg_namespace n ON n.nspname = name
        ORDER BY name IS DISTINCT FROM current_schema()::text, n.oid IS NULL, entry LIKE '%$user%', place LIMIT 1"#;
    let Some(row) = pooled.optional(sqlx::query(sql)).await? else {
        return Ok(None);
    };
    if get::<bool>(&row, 2)? {
        return Ok(None);
    }

    let schema: String = get(&row, 0)?;
    let name = &role.name;
    let statement = if get::<bool>(&row, 1)? {
        format!("GRANT USAGE, CREATE ON SCHEMA {schema} TO {name}")
    } else {
        format!("CREATE SCHEMA {schema} AUTHORIZATION {name}")
    };
    let problem = format!("the role {name} may not create tables in the schema {schema}");
    Ok(Some(role.finding(problem, NO_START, &statement)))
}

async fn language(pooled: &mut PooledConnection, role: &Role) -> Result<Option<Finding>, Error> {
    let sql = "SELECT has_language_privilege('plpgsql', 'USAGE')";
    if get::<bool>(&pooled.one(sqlx::query(sql)).await?, 0)? {
        return Ok(None);
    }
    let problem = format!("the role {} may not use PL/pgSQL", role.name);
    let statement = format!("GRANT USAGE ON LANGUAGE plpgsql TO {}", role.name);
    Ok(Some(role.finding(problem, NO_START, &statement)))
}

fn table_names() -> Vec<&'static str> {
    TABLES.iter().map(|table| table.name).collect()
}

/// Tables that belong to another role, for example after an administrator has restored a dump.
async fn foreign_owners(pooled: &mut PooledConnection, role: &Role) -> Result<Vec<Finding>, Error> {
    // Login roles that take turns share the role that owns the database, so that one should get the tables.
    let sql = format!(
        "SELECT DISTINCT c.relowner::regrole::text, c.relowner::bigint, n.oid::bigint, quote_ident(n.nspname),
         (SELECT CASE WHEN pg_has_role(datdba, 'USAGE') THEN datdba::regrole::text ELSE quote_ident(current_user) END
          FROM pg_database WHERE datname = current_database())
         FROM {OUR_TABLES} WHERE NOT pg_has_role(c.relowner, 'USAGE')"
    );
    let statement = sqlx::query(AssertSqlSafe(sql)).bind(table_names());
    let mut found = Vec::new();
    for row in pooled.all(statement).await? {
        let owner: String = get(&row, 0)?;
        let owner_id: i64 = get(&row, 1)?;
        let schema_id: i64 = get(&row, 2)?;
        let schema: String = get(&row, 3)?;
        let new_owner = get::<String>(&row, 4)?.replace('\'', "''");
        // `REASSIGN OWNED` refuses the first superuser, and would also take other databases. Sequences come after their tables.
        let statement = format!(
            "DO $$ DECLARE o text; BEGIN FOR o IN (SELECT 'TABLE ' || oid::regclass FROM pg_class \
             WHERE relnamespace = {schema_id} AND relowner = {owner_id} AND relkind IN ('r', 'p', 'v', 'S') ORDER BY relkind = 'S') \
             UNION ALL SELECT 'ROUTINE ' || oid::regprocedure FROM pg_proc WHERE pronamespace = {schema_id} AND proowner = {owner_id} \
             LOOP EXECUTE 'ALTER ' || o || ' OWNER TO {new_owner}'; END LOOP; END $$"
        );
        let problem = format!(
            "Eider's tables in the schema {schema} belong to the role {owner}, but Eider connects as {}",
            role.name
        );
        let mut finding = role.finding(problem, NO_START, &statement);
        let scope = format!(" (it transfers everything that {owner} owns in that schema)");
        finding.remedy.push_str(&scope);
        found.push(finding);
    }
    Ok(found)
}

/// Reports those of PostgreSQL's own functions that the role may not call.
async fn functions(
    pooled: &mut PooledConnection,
    role: &Role,
    signatures: &[&str],
    effect: &str,
) -> Result<Option<Finding>, Error> {
    let sql = "SELECT string_agg(f, ', ') FROM unnest($1::text[]) f WHERE NOT has_function_privilege(to_regprocedure(f), 'EXECUTE')";
    let row = pooled
        .one(sqlx::query(sql).bind(signatures.to_vec()))
        .await?;
    Ok(get::<Option<String>>(&row, 0)?.map(|denied| {
        let problem = format!("the role {} may not call {denied}", role.name);
        let statement = format!("GRANT EXECUTE ON FUNCTION {denied} TO {}", role.name);
        role.finding(problem, effect, &statement)
    }))
}

/// The names of those login roles `r` of this and the other running servers that meet a condition.
async fn login_roles(
    pooled: &mut PooledConnection,
    condition: &str,
) -> Result<Option<String>, Error> {
    let sql = format!(
        "SELECT string_agg(quote_ident(r.rolname), ', ' ORDER BY r.rolname) FROM pg_roles r
         WHERE (r.rolname = session_user OR r.oid IN ({})) AND {condition}",
        lock::holder_roles_sql()
    );
    get(&pooled.one(sqlx::query(AssertSqlSafe(sql))).await?, 0)
}

/// Whether this server can terminate the connections of the others, as `lock::terminate_holders` does.
async fn signals(pooled: &mut PooledConnection, role: &Role) -> Result<Vec<Finding>, Error> {
    let name = &role.name;
    let problem = |others: String| {
        format!(
            "the role {name} may not close the connections of Eider servers that log in as {others}"
        )
    };
    let mut found = Vec::new();

    let ordinary = "NOT (r.rolsuper OR pg_has_role(session_user, r.oid, 'USAGE') OR pg_has_role('pg_signal_backend', 'USAGE')
                    OR pg_has_role(session_user, 'pg_signal_backend', 'USAGE'))";
    if let Some(others) = login_roles(pooled, ordinary).await? {
        let statement = format!("GRANT pg_signal_backend TO {name}");
        found.push(role.finding(problem(others), NO_TAKEOVER, &statement));
    }

    let superusers = "r.rolsuper AND NOT EXISTS (SELECT FROM pg_roles WHERE rolname IN (session_user, current_user) AND rolsuper)";
    if let Some(others) = login_roles(pooled, superusers).await? {
        found.push(Finding {
            problem: problem(others),
            effect: NO_TAKEOVER.to_owned(),
            remedy: "no right covers a superuser's connections, so use the same role in storage.dsn on all servers".to_owned(),
        });
    }
    Ok(found)
}

/// Whether `pg_stat_activity` shows what the connections of Eider's servers are doing.
async fn statistics(pooled: &mut PooledConnection, role: &Role) -> Result<Option<Finding>, Error> {
    let hidden = "NOT (pg_has_role(r.oid, 'USAGE') OR pg_has_role('pg_read_all_stats', 'USAGE'))";
    Ok(login_roles(pooled, hidden).await?.map(|others| {
        let name = &role.name;
        role.finding(
            format!("the role {name} may not see the activity of Eider servers that log in as {others}"),
            "a failover can take longer, and Eider cannot tell a slow statement from a lost connection",
            &format!("GRANT pg_read_all_stats TO {name}"),
        )
    }))
}

/// Other roles that were granted access to the tables. Supabase publishes what its roles may read.
async fn readers(pooled: &mut PooledConnection, role: &Role) -> Result<Option<Finding>, Error> {
    let sql = format!(
        "SELECT string_agg(DISTINCT CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END, ', '),
         quote_ident(current_schema()) FROM {OUR_TABLES}, aclexplode(c.relacl) a WHERE a.privilege_type = 'SELECT'
         AND a.grantee <> c.relowner AND pg_get_userbyid(a.grantee) NOT IN (current_user, session_user)"
    );
    let statement = sqlx::query(AssertSqlSafe(sql)).bind(table_names());
    let row = pooled.one(statement).await?;
    let Some(others) = get::<Option<String>>(&row, 0)? else {
        return Ok(None);
    };

    let schema: String = get(&row, 1)?;
    let defaults = format!("ALTER DEFAULT PRIVILEGES FOR ROLE {}", role.name);
    let statement = format!(
        "REVOKE ALL ON ALL TABLES IN SCHEMA {schema} FROM {others}; {defaults} REVOKE ALL ON TABLES FROM {others}; \
         {defaults} IN SCHEMA {schema} REVOKE ALL ON TABLES FROM {others}"
    );
    let mut finding = role.finding(
        format!("other database roles can read Eider's tables: {others}"),
        "they can read messages, password hashes and the server's keys, and a provider's data API may publish them",
        &statement,
    );
    finding
        .remedy
        .push_str(" (it also affects other applications' tables in that schema)");
    Ok(Some(finding))
}
