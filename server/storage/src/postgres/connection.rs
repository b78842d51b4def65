//! Opens and sets up PostgreSQL connections, and classifies PostgreSQL's errors for callers.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use sqlx::postgres::{PgConnection, PgDatabaseError, PgRow, PgSeverity};
use sqlx::{AssertSqlSafe, ConnectOptions, Connection, Row};
use tokio::time::Instant;

use super::failover::{ConnectError, Hosts, PrimaryWatch};
use super::fence::Membership;
use super::latency::Latency;
use crate::{Error, PostgresConfig};

/// Prepared statements kept per connection.
const STATEMENTS_MAX: usize = 250;

/// Disables timeouts inherited from the role, the database or the server. They would abort long operations, or close idle
/// connections such as the one that holds the writer's lock. Each pool sets its own statement timeout. Not every PostgreSQL
/// version has all of these settings.
const TIMEOUTS_OFF: &str = "SELECT set_config(name, '0', false) FROM pg_settings WHERE name IN
     ('idle_session_timeout', 'idle_in_transaction_session_timeout', 'lock_timeout', 'transaction_timeout');";

const IS_STANDBY: &str = "SELECT pg_is_in_recovery()";

/// The error for a pooler that moves a connection between backends, or shares a backend between connections.
pub(crate) const POOLED: &str = "the database is behind a connection pooler in transaction mode; \
     connect directly, or use session mode";

/// The advice that follows a denied permission.
pub(crate) const RIGHTS_ADVICE: &str = ": the connecting role must own Eider's tables, and be allowed to create more \
     (GRANT USAGE, CREATE ON SCHEMA … TO …); `eider check` tests each right";

/// The order in which two connections are asked for their backends to detect a pooler. One that prefers the last backend gives it
/// away at a change of the connection. One that takes turns among its backends (PgBouncer: `server_round_robin`) changes the
/// backend at a repetition. Other clients can hide only single steps.
const POOLER_PROBES: [usize; 8] = [0, 1, 1, 0, 0, 1, 1, 0];

/// Part of each error for a connection that PostgreSQL or a pooler has no room for.
pub(super) const NO_FREE_CONNECTION: &str = "no free connection";

/// The error for a server that answers, but accepts no writes.
pub(super) const STANDBY: &str = "the server is a standby";

/// Permanent errors that poolers report with the code of a broken connection (08P01).
const PERMANENT_ERRORS: [&str; 7] = [
    "unsupported",
    "no such",
    "authentication failed",
    "login rejected",
    "SSL required",
    "config error",
    "is disabled",
];

/// The settings for opening each connection of a pool.
#[derive(Clone)]
pub(crate) struct Setup {
    pub(super) hosts: Arc<Hosts>,
    /// Runs as one simple query after connecting.
    settings: String,
    statement_timeout: Duration,
    /// Whether to refuse a server that is in recovery, such as a demoted primary or a standby.
    needs_primary: bool,
    /// `None` for a standalone server, and for connections that only read.
    membership: Option<Membership>,
    /// The login timeout if the URL names only one server.
    pub(super) login_timeout: Duration,
    /// Shared by the clones, and so by all pools of one database.
    pub(super) damage: Arc<crate::damage::NoticedDamage>,
}

impl Setup {
    /// `statement_timeout` makes PostgreSQL cancel statements whose caller has given up. Zero disables it.
    pub(crate) fn new(
        config: &PostgresConfig,
        url: &str,
        statement_timeout: Duration,
        needs_primary: bool,
    ) -> Result<Setup, Error> {
        let hosts = Hosts::new(url, needs_primary, config, |options| {
            options
                .application_name("eider")
                // Poolers refuse start-up parameters that they do not know; floats are exact without this one.
                .extra_float_digits(None)
                .statement_cache_capacity(STATEMENTS_MAX)
                .disable_statement_logging()
        })?;
        // Keepalives make PostgreSQL release the locks of a vanished client quickly.
        let mut settings = format!(
            "SET tcp_keepalives_idle = 5; SET tcp_keepalives_interval = 2;
             SET tcp_keepalives_count = 3; SET tcp_user_timeout = 10000; SET jit = off;
             SET default_transaction_isolation = 'read committed'; {TIMEOUTS_OFF}"
        );
        match config.synchronous_commit.as_deref() {
            Some(value @ ("off" | "local" | "remote_write" | "on" | "remote_apply")) => {
                settings.push_str(&format!("SET synchronous_commit = {value};"));
            }
            Some(_) => {
                return Err(Error::Other(
                    "synchronous_commit must be off, local, remote_write, on or remote_apply"
                        .into(),
                ));
            }
            // With a setting weaker than `on`, acknowledged messages could be lost.
            None => settings.push_str(
                "SELECT set_config('synchronous_commit', 'on', false)
                 WHERE current_setting('synchronous_commit') IN ('off', 'local', 'remote_write');",
            ),
        }
        Ok(Setup {
            hosts,
            settings,
            statement_timeout,
            needs_primary,
            membership: None,
            login_timeout: config.deadline,
            damage: Arc::default(),
        })
    }

    pub(super) fn with_membership(self, membership: Option<Membership>) -> Setup {
        Setup { membership, ..self }
    }

    /// The same setup with another statement timeout. Both share the state of the database hosts.
    pub(super) fn with_statement_timeout(&self, statement_timeout: Duration) -> Setup {
        Setup {
            statement_timeout,
            ..self.clone()
        }
    }

    /// Whether another server can become the primary while connections are open.
    pub(super) fn may_fail_over(&self) -> bool {
        self.hosts.may_fail_over()
    }

    pub(super) fn latency(&self) -> &Latency {
        &self.hosts.latency
    }

    /// The identity of this cluster member's process, once it has one.
    pub(super) fn run(&self) -> Option<crate::Run> {
        self.membership.as_ref()?.run
    }

    pub(super) fn is_member(&self) -> bool {
        self.membership.is_some()
    }

    /// `Fenced` if the member is known to have been declared dead.
    pub(super) fn check_fence(&self) -> Result<(), Error> {
        self.membership.as_ref().map_or(Ok(()), Membership::check)
    }

    /// Opens a connection, which is usable while its `PrimaryWatch` is current. Each step has its own timeout. On a slow network
    /// this can take longer than a request's deadline, so run it in a task that continues when the request times out.
    pub(crate) fn connect(&self) -> BoxFuture<'_, Result<(PgConnection, PrimaryWatch), Error>> {
        Box::pin(async move {
            self.check_fence()?;
            let (mut connection, primary_watch) = self
                .hosts
                .connect(self)
                .await
                .map_err(ConnectError::into_error)?;
            if let Some(membership) = &self.membership {
                primary_watch
                    .setup_step(Box::pin(membership.enter(&mut connection)))
                    .await?;
            }
            Ok((connection, primary_watch))
        })
    }

    /// Applies the settings to a new connection, and refuses a standby if a primary is needed.
    pub(super) async fn prepare(&self, connection: &mut PgConnection) -> Result<(), Error> {
        let began = Instant::now();
        let timeout = self.statement_timeout.as_millis();
        let sql = format!(
            "SET statement_timeout = {timeout}; {} {IS_STANDBY}",
            self.settings
        );
        let rows = script(connection, sql).await?;
        self.latency().record(began.elapsed());
        if self.needs_primary {
            refuse_standby(&rows)?;
        }
        Ok(())
    }

    /// Fails unless `idle` and a new connection each keep a backend of their own. Otherwise session locks, settings and prepared
    /// statements would not work.
    pub(super) async fn check_not_pooled(&self, idle: &mut PgConnection) -> Result<(), Error> {
        let (mut other, primary_watch) = self.connect().await?;
        let connections = [idle, &mut other];
        let mut backends = [None; 2];
        for index in POOLER_PROBES {
            let asked = Box::pin(backend_id(&mut *connections[index]));
            let seen = primary_watch.setup_step(asked).await?;
            if seen != *backends[index].get_or_insert(seen) || backends[0] == backends[1] {
                return Err(Error::Other(POOLED.into()));
            }
        }
        Ok(())
    }

    /// Whether an idle connection is still usable.
    pub(crate) async fn check(&self, connection: &mut PgConnection) -> bool {
        if self.needs_primary {
            check_primary(connection).await.is_ok()
        } else {
            connection.ping().await.is_ok()
        }
    }
}

/// The process id of a connection's backend.
pub(super) async fn backend_id(connection: &mut PgConnection) -> Result<i32, Error> {
    let mut rows = script(connection, "SELECT pg_backend_pid()".to_owned()).await?;
    super::scalar(rows.pop())?.ok_or_else(|| Error::Corrupt("a query returned no row".into()))
}

/// Runs statements without parameters in one round trip, and returns the rows of all. The first use of a prepared statement
/// takes two.
pub(super) async fn script(
    connection: &mut PgConnection,
    sql: String,
) -> Result<Vec<PgRow>, Error> {
    let rows = sqlx::raw_sql(AssertSqlSafe(sql)).fetch_all(connection);
    rows.await.map_err(error)
}

/// The boolean in a row that a [`script`] has to return.
pub(super) fn is_true(row: Option<&PgRow>) -> Result<bool, Error> {
    let row = row.ok_or_else(|| Error::Corrupt("a query returned no row".into()))?;
    row.try_get(0).map_err(error)
}

pub(super) async fn check_primary(connection: &mut PgConnection) -> Result<(), Error> {
    refuse_standby(&script(connection, IS_STANDBY.to_owned()).await?)
}

/// Fails if the server is a standby. The last of `rows` must be the result of [`IS_STANDBY`].
fn refuse_standby(rows: &[PgRow]) -> Result<(), Error> {
    if is_true(rows.last())? {
        return Err(Error::Unavailable(STANDBY.into()));
    }
    Ok(())
}

/// The message of an error, without the misleading line number in PostgreSQL's source that sqlx adds.
fn error_text(failure: &sqlx::Error) -> String {
    match failure {
        sqlx::Error::Database(database) => {
            format!("error returned from database: {}", database.message())
        }
        other => other.to_string(),
    }
}

/// Classifies a connection failure as permanent or transient.
pub(super) fn connect_error(failure: sqlx::Error) -> Error {
    use std::io::ErrorKind::{InvalidData, InvalidInput, PermissionDenied};
    let text = error_text(&failure);
    let is_permanent = match &failure {
        sqlx::Error::Database(database) if database.code().as_deref() == Some("08P01") => {
            PERMANENT_ERRORS
                .iter()
                .any(|refusal| text.contains(refusal))
        }
        // An untrusted certificate is reported as `InvalidData`.
        sqlx::Error::Io(e) => [InvalidData, InvalidInput, PermissionDenied].contains(&e.kind()),
        sqlx::Error::Protocol(_) | sqlx::Error::Tls(_) => true,
        _ => false,
    };
    if is_permanent {
        Error::Other(text)
    } else {
        error(failure)
    }
}

/// Classifies a failure that occurred before the commit was sent.
pub(crate) fn error(error: sqlx::Error) -> Error {
    let text = error_text(&error);
    match &error {
        sqlx::Error::Database(database) => match database.code().as_deref() {
            Some("25006") => Error::Unavailable(format!("the server is read-only: {text}")),
            // PgBouncer has no code of its own for this.
            Some(code) if code == "53300" || text.contains("no more connections allowed") => {
                Error::Unavailable(format!("the server has {NO_FREE_CONNECTION}: {text}"))
            }
            // Corrupt data, or a corrupt index.
            Some("XX001" | "XX002") => Error::Corrupt(text),
            Some("42501") => Error::Other(format!("{text}{RIGHTS_ADVICE}")),
            // A missing or duplicate prepared statement.
            Some("26000" | "42P05") => Error::Other(format!("{text}: {POOLED}")),
            // Connection exception, insufficient resources, operator intervention, system error, rollback, or lock timeout.
            Some(code)
                if ["08", "53", "57", "58", "40"].contains(&code.get(..2).unwrap_or_default())
                    || code == "55P03" =>
            {
                Error::Unavailable(text)
            }
            _ => Error::Other(text),
        },
        sqlx::Error::ColumnDecode { .. } | sqlx::Error::Decode(_) => Error::Corrupt(text),
        sqlx::Error::Configuration(_) | sqlx::Error::Encode(_) => Error::Other(text),
        _ => Error::Unavailable(text),
    }
}

/// Whether the server gave up on one statement, because of a timeout or a deadlock. The connection still works then.
pub(super) fn is_contention(failure: &sqlx::Error) -> bool {
    let database = failure
        .as_database_error()
        .and_then(|error| error.try_downcast_ref::<PgDatabaseError>());
    database.is_some_and(|error| {
        error.severity() == PgSeverity::Error
            && ["57014", "55P03", "40001", "40P01"].contains(&error.code())
    })
}

/// Classifies a failed commit. It certainly had no effect only if it could not be encoded, or if the server rejected it and kept
/// running.
pub(crate) fn commit_error(failure: sqlx::Error) -> Error {
    let has_no_effect = match &failure {
        sqlx::Error::Database(database) => {
            let severity = database
                .try_downcast_ref::<PgDatabaseError>()
                .map(PgDatabaseError::severity);
            // A FATAL or PANIC error can come after the commit was written, for example while it waits for a standby. An error from
            // a pooler does not show what happened on the server. The codes are a connection exception (08), a shutdown or a
            // terminated session (57P), and an unknown completion (40003).
            let code = database.code().unwrap_or_default();
            severity == Some(PgSeverity::Error)
                && !["08", "57P", "40003"]
                    .iter()
                    .any(|prefix| code.starts_with(prefix))
        }
        sqlx::Error::Encode(_) => true,
        _ => false,
    };
    if has_no_effect {
        error(failure)
    } else {
        Error::Unknown(error_text(&failure))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    /// The error of a connection to a server that answers the request for TLS with these bytes, and then closes.
    async fn error_after(answer: &[u8]) -> Error {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("postgres://{}/db", listener.local_addr().unwrap());
        let serve = async {
            let (mut socket, _) = listener.accept().await.unwrap();
            socket.read_exact(&mut [0; 8]).await.unwrap();
            socket.write_all(answer).await.unwrap();
        };
        let (connected, ()) =
            tokio::join!(<PgConnection as sqlx::Connection>::connect(&url), serve);
        connect_error(connected.unwrap_err())
    }

    #[tokio::test]
    async fn a_proxy_without_a_backend_is_a_transient_error() {
        assert!(error_after(b"").await.is_transient());
        assert!(!error_after(b"HTTP/1.1 400").await.is_transient());
    }
}
