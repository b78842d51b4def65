//! Finds the primary among the hosts of a connection URL. In this file, a *host* is a database server, not an XMPP domain.
//!
//! The hosts are tried in turn, starting with the last one that worked. This finds a standby that replaced a failed server.
//! However, an old primary that keeps running beside its successor still accepts writes, and so does the server that a DNS name
//! pointed to before it was changed. All hosts are therefore polled every two seconds. Each promotion starts a new PostgreSQL
//! timeline, so the primary is the server with the highest timeline. Connections to any other server are then closed.
//! A single IP address is not polled, but it can move to another server too, so each new connection checks the timeline.
//!
//! A server's `Lineage` is its timeline together with its *system identifier*. A primary and its standbys share that
//! identifier, and `pg_upgrade` creates a new, greater one, so timelines are comparable only within one system. The primary's
//! lineage is also saved in the data directory, so that an old primary is still refused after Eider has restarted.

use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use sqlx::postgres::{PgConnectOptions, PgConnection};
use sqlx::{ConnectOptions, Connection, Row};
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use super::activity::ActivityProbe;
use super::connection::{NO_FREE_CONNECTION, STANDBY, Setup, check_primary, connect_error};
use super::latency::Latency;
use super::primaries::{Lineage, PrimaryFiles};
use crate::dsn::{explain_login_failure, stricter};
use crate::{Dsn, Error, Password, PostgresConfig};

/// How long one of several servers may take to answer.
const HOST_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Added to the timeout of a login that may be slow: with TLS and SCRAM it takes up to seven round trips.
const SLOW_LOGIN: Duration = Duration::from_secs(4);
/// The timeout of one setup step after the login, which takes up to six round trips.
const SETUP_STEP_TIMEOUT: Duration = Duration::from_secs(6);
/// Round trips of a login and of the queries that identify the primary.
const POLL_ROUND_TRIPS: u32 = 14;
/// The error texts for a request that got no response.
pub(super) const NO_RESPONSE: &str = "the database is not responding";
pub(super) const PRIMARY_CHANGED: &str = "another server is the primary now";
/// Part of the error for a connection that a pooler does not serve.
pub(super) const POOL_SIZE_ADVICE: &str = "(PgBouncer: default_pool_size)";
const OLD_PRIMARY: &str = "the server is an old primary: a standby was promoted in its place; if you have restored the database \
     on purpose, run `eider storage accept-restore` on each machine and restart Eider";
/// The interval at which all hosts are polled to find the primary.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Why no connection was opened.
pub(super) enum ConnectError {
    /// The login succeeded, but the first statement got no answer. A full pooler behaves like this.
    SilentAfterLogin(Error),
    Other(Error),
}

impl From<Error> for ConnectError {
    fn from(error: Error) -> Self {
        Self::Other(error)
    }
}

impl ConnectError {
    pub(super) fn into_error(self) -> Error {
        match self {
            Self::SilentAfterLogin(error) | Self::Other(error) => error,
        }
    }
}

/// The current knowledge about which server is the primary.
#[derive(Debug, Clone, Copy, Default)]
struct PrimaryState {
    /// The index of the server that worked last. New connections try it first.
    current: usize,
    /// The lineage of that server. Its fields are 0 while they are unknown.
    lineage: Lineage,
    /// How often another server became the primary. Each connection keeps the count from when it was opened in its
    /// `PrimaryWatch`, and is outdated as soon as the two differ.
    failovers: u64,
    polled_once: bool,
}

/// The servers of one connection URL. It does not implement `Debug`, because the options contain a password.
pub(super) struct Hosts {
    all: Vec<PgConnectOptions>,
    state: watch::Sender<PrimaryState>,
    /// Whether the primary can change: the hosts need polling, or the only one is an IP address of another machine.
    may_fail_over: bool,
    /// Whether there are several hosts, or a DNS name that may resolve differently later.
    needs_polling: bool,
    is_polling: AtomicBool,
    /// The primary that the files in the data directory named when these hosts were set up. Servers older than it are refused.
    recorded_primary: Lineage,
    /// The files in which to save the primary. Commands only read them and have `None` here, because they may run as another
    /// user.
    files: Option<PrimaryFiles>,
    /// A password that is configured apart from the URL, and is read again if a server refuses it. If it is set, `url` is not
    /// used.
    password: Option<Password>,
    /// The whole URL as a secret that is read again in the same way, because the credentials in it may have been rotated.
    url: Option<Password>,
    /// The URL from which `all` was read, and its parsed form.
    original_url: String,
    original: Dsn,
    /// Adds Eider's own connection options to those of a URL. It is kept for a URL that is read again.
    prepare: fn(PgConnectOptions) -> PgConnectOptions,
    /// For each server, whether the next login gets [`SLOW_LOGIN`] more time.
    is_login_slow: Vec<AtomicBool>,
    pub(super) latency: Latency,
    pub(super) activity: ActivityProbe,
}

/// Detects whether the server that a connection was opened to has been replaced as the primary.
#[derive(Debug, Clone, Default)]
pub(crate) struct PrimaryWatch {
    failovers: u64,
    /// `None` if the primary cannot change.
    state: Option<watch::Receiver<PrimaryState>>,
}

impl PrimaryWatch {
    /// False if another server is the primary now.
    pub(super) fn is_current(&self) -> bool {
        let newest = self.state.as_ref().map(|state| state.borrow().failovers);
        newest.is_none_or(|failovers| failovers == self.failovers)
    }

    /// Waits until another server is the primary.
    pub(super) async fn superseded(&self) {
        let Some(mut state) = self.state.clone() else {
            return std::future::pending().await;
        };
        while self.is_current() {
            // The sender lives as long as this connection's pool.
            if state.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    /// Runs one step of setting up a new connection, which takes several round trips.
    pub(super) async fn setup_step<T>(
        &self,
        step: BoxFuture<'_, Result<T, Error>>,
    ) -> Result<T, Error> {
        let answer = self
            .await_response(Instant::now() + SETUP_STEP_TIMEOUT, step)
            .await;
        answer.map_err(|reason| Error::Unavailable(reason.into()))?
    }

    /// Waits for a response until the deadline, or until another server becomes the primary.
    pub(super) async fn await_response<T>(
        &self,
        deadline: Instant,
        request: BoxFuture<'_, T>,
    ) -> Result<T, &'static str> {
        tokio::select! {
            biased;
            answer = timeout_at(deadline, request) => answer.map_err(|_| NO_RESPONSE),
            () = self.superseded() => Err(PRIMARY_CHANGED),
        }
    }
}

impl Hosts {
    /// Parses a connection URL. With `needs_primary`, only the server that accepts writes may be used.
    pub(super) fn new(
        dsn: &str,
        needs_primary: bool,
        config: &PostgresConfig,
        prepare: fn(PgConnectOptions) -> PgConnectOptions,
    ) -> Result<Arc<Hosts>, Error> {
        let parsed =
            Dsn::parse(dsn).map_err(|what| Error::Other(format!("the database address {what}")))?;
        let servers = parsed.servers().map_err(|e| Error::Other(e.to_string()))?;
        let all: Vec<_> = servers.into_iter().map(prepare).collect();
        let needs_polling = needs_primary && (all.len() > 1 || all.iter().any(is_dns_name));
        let may_fail_over = needs_polling || (needs_primary && all.iter().any(is_remote_ip));
        let directory = config
            .primaries_directory
            .as_ref()
            .filter(|_| may_fail_over);
        let files = directory.map(|directory| PrimaryFiles::new(directory, &all, !needs_polling));
        Ok(Arc::new(Hosts {
            may_fail_over,
            needs_polling,
            recorded_primary: files.as_ref().map(PrimaryFiles::load).unwrap_or_default(),
            files: files.filter(|_| config.records_primaries),
            is_login_slow: all.iter().map(|_| AtomicBool::new(false)).collect(),
            latency: Latency::default(),
            activity: ActivityProbe::default(),
            all,
            state: watch::Sender::default(),
            is_polling: AtomicBool::new(false),
            password: config.password.clone(),
            url: config.reread_url.clone().map(|reread| {
                let original = dsn.to_owned();
                Password::new(dsn, move || reread(&original))
            }),
            original_url: dsn.to_owned(),
            original: parsed,
            prepare,
        }))
    }

    /// Connects to one server. A refused password is reloaded, because it may have been rotated.
    async fn dial(&self, host: &PgConnectOptions) -> Result<PgConnection, sqlx::Error> {
        let host = &self.original.protected(host).await?;
        let Some(secret) = self.password.as_ref().or(self.url.as_ref()) else {
            return connect_with_current_files(host.clone()).await;
        };
        let known = secret.known();
        let refusal = match connect_with_current_files(self.with_secret(host, &known)?).await {
            Err(refusal) if may_be_wrong_password(&refusal) => refusal,
            connected => return connected,
        };
        match secret.replacement_for(&known).await {
            Some(other) => connect_with_current_files(self.with_secret(host, &other)?).await,
            None => Err(refusal),
        }
    }

    /// The options for a server with this password or URL. A new URL cannot change the server or the database, or weaken
    /// `sslmode`.
    fn with_secret(
        &self,
        host: &PgConnectOptions,
        secret: &str,
    ) -> Result<PgConnectOptions, sqlx::Error> {
        if self.password.is_some() {
            return Ok(host.clone().password(secret));
        }
        let servers = if secret == self.original_url {
            // This reads the password file again.
            self.original.servers()?
        } else {
            let dsn = Dsn::parse(secret).map_err(|what| sqlx::Error::Configuration(what.into()))?;
            dsn.servers()?
        };
        // The password file can have a line for each server. If a new URL no longer names `host`, its last server stands in.
        let same = servers
            .iter()
            .find(|server| address(server) == address(host));
        let Some(reread) = same.or(servers.last()).cloned() else {
            return Ok(host.clone());
        };
        let mode = stricter(reread.get_ssl_mode(), host.get_ssl_mode());
        let mut options = (self.prepare)(reread)
            .ssl_mode(mode)
            .host(host.get_host())
            .port(host.get_port());
        match host.get_socket() {
            Some(socket) => options = options.socket(socket).ssl_mode(host.get_ssl_mode()),
            // The new URL names a Unix socket, which would take precedence over the address of `host`.
            None if options.get_socket().is_some() => return Ok(host.clone()),
            None => {}
        }
        Ok(options.database(host.get_database().unwrap_or(host.get_username())))
    }

    pub(super) fn may_fail_over(&self) -> bool {
        self.may_fail_over
    }

    /// Connects to the primary, or to any reachable server if `setup` does not need the primary.
    pub(super) async fn connect(
        self: &Arc<Hosts>,
        setup: &Setup,
    ) -> Result<(PgConnection, PrimaryWatch), ConnectError> {
        if self.needs_polling {
            self.start_polling().await;
        }
        if self.all.len() == 1 {
            return self.open(0, setup, setup.login_timeout).await;
        }
        let first = self.state.borrow().current;
        let mut failures = Vec::new();
        let mut is_silent = false;
        for index in (first..self.all.len()).chain(0..first) {
            let failure = match self.open(index, setup, HOST_TIMEOUT).await {
                Ok(connected) => return Ok(connected),
                Err(failure) => failure,
            };
            is_silent |= matches!(failure, ConnectError::SilentAfterLogin(_));
            failures.push((address(&self.all[index]), failure.into_error()));
        }

        let error = combine_errors(&failures);
        if is_silent {
            return Err(ConnectError::SilentAfterLogin(error));
        }
        Err(ConnectError::Other(error))
    }

    /// Connects to one server and sets the connection up, unless another server becomes the primary meanwhile.
    async fn open(
        &self,
        index: usize,
        setup: &Setup,
        login_timeout: Duration,
    ) -> Result<(PgConnection, PrimaryWatch), ConnectError> {
        let previous_primary = self.primary_watch();
        let mut connection = tokio::select! {
            biased;
            connection = self.log_in(index, login_timeout) => connection?,
            () = previous_primary.superseded() => return Err(Error::Unavailable(PRIMARY_CHANGED.into()).into()),
        };
        let preparing = Box::pin(async {
            setup.prepare(&mut connection).await?;
            if self.may_fail_over {
                self.record_primary(index, timeline(&mut connection).await, true)
            } else {
                Ok(PrimaryWatch::default())
            }
        });
        match previous_primary.setup_step(preparing).await {
            Ok(primary_watch) => Ok((connection, primary_watch)),
            // A pooler accepts the login itself, and then holds the first statement until a connection is free.
            Err(Error::Unavailable(text)) if text == NO_RESPONSE => {
                Err(ConnectError::SilentAfterLogin(Error::Unavailable(format!(
                    "{text} after the login; a pooler in front of it may have {NO_FREE_CONNECTION} {POOL_SIZE_ADVICE}"
                ))))
            }
            Err(failure) => Err(ConnectError::Other(failure)),
        }
    }

    /// Logs in to one server. A server that times out is either down or distant, so short and long timeouts alternate.
    async fn log_in(&self, index: usize, limit: Duration) -> Result<PgConnection, Error> {
        let is_login_slow = &self.is_login_slow[index];
        let began = Instant::now();
        let is_slow = is_login_slow.load(Ordering::Relaxed);
        let extended = limit + SLOW_LOGIN * u32::from(is_slow);
        let Ok(dialled) = timeout(extended, self.dial(&self.all[index])).await else {
            is_login_slow.store(!is_slow, Ordering::Relaxed);
            return Err(Error::Unavailable(NO_RESPONSE.into()));
        };
        is_login_slow.store(began.elapsed() > limit / 2, Ordering::Relaxed);
        dialled.map_err(|failure| {
            let explained = explain_login_failure(&self.all[index], &failure);
            explained.map_or_else(|| connect_error(failure), Error::Other)
        })
    }

    fn primary_watch(&self) -> PrimaryWatch {
        let state = self.state.subscribe();
        let failovers = state.borrow().failovers;
        PrimaryWatch {
            failovers,
            state: Some(state),
        }
    }

    /// Records the system identifier and timeline of a writable server, which may make it the primary. Fails if a newer primary is
    /// already known. `is_new_connection` is false for a poll.
    fn record_primary(
        &self,
        index: usize,
        seen: Lineage,
        is_new_connection: bool,
    ) -> Result<PrimaryWatch, Error> {
        // `seen` is an old primary if a known one has a higher timeline in the same system. With several hosts, it is also old
        // if a known one has a newer system, because the server from before an upgrade may still be running at another address.
        let is_replaced_by = |known| seen.is_replaced_by(known, self.all.len() > 1);
        let mut is_old_primary = false;
        let mut has_failed_over = false;
        self.state.send_if_modified(|state| {
            let known = state.lineage;
            is_old_primary = is_replaced_by(known) || is_replaced_by(self.recorded_primary);
            let is_other_system = seen.is_other_system(known);
            let is_promoted = !is_other_system && seen.timeline > known.timeline;
            // Another system identifier means an upgraded or unrelated server. A poll may find an unrelated one, so only a new
            // connection switches to it. A known timeline of 0 means that no primary was identified yet, which is no failover.
            if !is_old_primary && (is_new_connection || is_promoted) {
                has_failed_over = is_other_system || (is_promoted && known.timeline != 0);
                state.current = index;
                state.lineage = seen;
                state.failovers += u64::from(has_failed_over);
                // Save even an unchanged primary, in case an earlier attempt to save it has failed.
                if let Some(files) = &self.files {
                    files.save(seen);
                }
            }
            has_failed_over
        });
        if has_failed_over {
            let address = address(&self.all[index]);
            tracing::warn!(
                "the database primary is now {address}: a standby was promoted, or the server was upgraded"
            );
        }
        if is_old_primary {
            return Err(Error::Unavailable(OLD_PRIMARY.into()));
        }
        Ok(self.primary_watch())
    }

    /// Starts polling the hosts. With several, waits for the first poll: if two accept writes, the first may be an old primary.
    async fn start_polling(self: &Arc<Hosts>) {
        if !self.is_polling.swap(true, Ordering::Relaxed) {
            tokio::spawn(poll_until_dropped(Arc::downgrade(self)));
        }
        if self.all.len() > 1 {
            // `changed` cannot fail, because `self` owns the sender.
            let mut state = self.state.subscribe();
            let is_complete = || self.state.borrow().polled_once;
            while !is_complete() && state.changed().await.is_ok() {}
        }
    }

    /// Polls the hosts once. After the first poll, the current host is skipped while its name still resolves to `last_addresses`.
    async fn poll_all(&self, last_addresses: &mut Vec<SocketAddr>) {
        let PrimaryState {
            current,
            polled_once,
            ..
        } = *self.state.borrow();
        let host = &self.all[current];
        let mut addresses = Vec::new();
        if is_dns_name(host)
            && let Ok(Ok(found)) = timeout(
                HOST_TIMEOUT,
                tokio::net::lookup_host((host.get_host(), host.get_port())),
            )
            .await
        {
            addresses.extend(found);
            addresses.sort_unstable();
        }
        let addresses_changed = !addresses.is_empty() && addresses != *last_addresses;
        if addresses_changed {
            *last_addresses = addresses;
        }
        let needs_poll = |index: &usize| *index != current || !polled_once || addresses_changed;
        let polls = (0..self.all.len()).filter(needs_poll);
        let polls: Vec<BoxFuture<'_, ()>> = polls
            .map(|index| Box::pin(self.poll_host(index)) as BoxFuture<'_, ()>)
            .collect();
        join_all(polls).await;
    }

    /// Connects to a server, and returns its system identifier and timeline. Fails if it is a standby.
    async fn query_timeline(&self, index: usize) -> Result<Lineage, Error> {
        let mut connection = self.dial(&self.all[index]).await.map_err(connect_error)?;
        check_primary(&mut connection).await?;
        let timeline = timeline(&mut connection).await;
        let _gone = connection.close().await;
        Ok(timeline)
    }

    /// The addresses of all hosts, sorted and separated by commas.
    pub(super) fn addresses(&self) -> String {
        let mut addresses: Vec<_> = self.all.iter().map(address).collect();
        addresses.sort_unstable();
        addresses.join(",")
    }

    /// The addresses of the hosts that answer neither as a standby nor as this primary.
    pub(super) async fn unconfirmed(&self, primary: Lineage) -> Vec<String> {
        let limit = HOST_TIMEOUT + SLOW_LOGIN + self.latency.extension(POLL_ROUND_TRIPS);
        let mut unconfirmed = Vec::new();
        for (index, host) in self.all.iter().enumerate() {
            match timeout(limit, self.query_timeline(index)).await {
                Ok(Ok(lineage)) if lineage == primary => {}
                Ok(Err(Error::Unavailable(text))) if text == STANDBY => {}
                _ => unconfirmed.push(address(host)),
            }
        }
        unconfirmed
    }

    async fn poll_host(&self, index: usize) {
        let limit = HOST_TIMEOUT + self.latency.extension(POLL_ROUND_TRIPS);
        let request = timeout(limit, self.query_timeline(index)).await;
        if let Ok(Ok(lineage)) = request {
            // The error for an old primary is expected here.
            let _known = self.record_primary(index, lineage, false);
        }
    }
}

/// Polls the hosts until they are dropped.
async fn poll_until_dropped(hosts: Weak<Hosts>) {
    let mut addresses = Vec::new();
    while let Some(hosts) = hosts.upgrade() {
        hosts.poll_all(&mut addresses).await;
        hosts
            .state
            .send_if_modified(|state| !std::mem::replace(&mut state.polled_once, true));
        drop(hosts);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Whether a login may have failed because of its credentials. Servers and poolers report that with many codes, such as 28P01,
/// 28000 and 08P01. So every refusal counts, except from a server that is full (class 53), starting or stopping (class 57).
fn may_be_wrong_password(failure: &sqlx::Error) -> bool {
    failure.as_database_error().is_some_and(|refusal| {
        let code = refusal.code().unwrap_or_default();
        !code.starts_with("53") && !code.starts_with("57")
    })
}

/// The system identifier of a primary, and the timeline that it writes to. Each is 0 if it cannot be read.
pub(super) async fn timeline(connection: &mut PgConnection) -> Lineage {
    let sql = "SELECT system_identifier FROM pg_control_system()";
    let row = sqlx::query(sql).fetch_one(&mut *connection).await;
    let system = row.and_then(|row| row.try_get::<i64, _>(0)).unwrap_or(0);
    // Use the WAL file's name, because the control file is updated only at a checkpoint.
    let sql = "SELECT substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)";
    let row = sqlx::query(sql).fetch_one(connection).await;
    let name = row.and_then(|row| row.try_get::<String, _>(0));
    let timeline = name
        .ok()
        .and_then(|name| u32::from_str_radix(&name, 16).ok());
    Lineage {
        system: system.cast_unsigned(),
        timeline: timeline.unwrap_or(0),
    }
}

/// Connects, and reads the CA, the client certificate and its key again, because they may have been renewed. sqlx keeps what it
/// has read, also in clones of the options, until a TLS option is set.
async fn connect_with_current_files(host: PgConnectOptions) -> Result<PgConnection, sqlx::Error> {
    let mode = host.get_ssl_mode();
    host.ssl_mode(mode).connect().await
}

/// Whether the host is a DNS name, whose address can change.
fn is_dns_name(host: &PgConnectOptions) -> bool {
    let name = host.get_host();
    host.get_socket().is_none()
        && !name.starts_with('/')
        && name != "localhost"
        && name.parse::<IpAddr>().is_err()
}

fn is_remote_ip(host: &PgConnectOptions) -> bool {
    let address = host.get_host().parse::<IpAddr>();
    host.get_socket().is_none() && address.is_ok_and(|address| !address.is_loopback())
}

fn address(host: &PgConnectOptions) -> String {
    match host.get_socket() {
        Some(socket) => socket.display().to_string(),
        None => format!("{}:{}", host.get_host(), host.get_port()),
    }
}

/// Combines the errors of all hosts. The result is transient if any of them is.
fn combine_errors(failures: &[(String, Error)]) -> Error {
    let text = |(address, failure): &(String, Error)| match failure {
        Error::Unavailable(text) | Error::Other(text) => format!("{address}: {text}"),
        other => format!("{address}: {other}"),
    };
    let texts: Vec<_> = failures.iter().map(text).collect();
    let texts = texts.join("; ");
    if failures.iter().any(|(_, failure)| failure.is_transient()) {
        Error::Unavailable(texts)
    } else {
        Error::Other(texts)
    }
}

#[cfg(test)]
mod tests;
