//! The `[storage]` section: the database engine, its address, connection pools and the request timeout.

use std::time::Duration;

use eider_base::fault;
use eider_storage::{Dsn, Password, PostgresConfig, Run, SqliteConfig, Synchronous};

use crate::Config;
use crate::schema::{choice, section};
use crate::secret::Secret;
use crate::sources::SourceKind;

section! {
    /// The database.
    pub struct Storage {
        /// The database engine. SQLite needs no setup. If `dsn` is set, this must be set too.
        #[option(restart)]
        pub engine: Engine = Engine::Sqlite,
        /// The PostgreSQL connection URL: `postgres://user:password@host/database`. Connect directly or through a pooler in
        /// session mode (PgBouncer: `pool_mode = session`), because the server holds a lock on the connection. For failover,
        /// list the primary and its standbys in any order: `postgres://user:password@one:5432,two:5432/database`. The server
        /// finds the primary, and after a promotion leaves the old one even if that is still running.
        #[option(restart, member_specific)]
        pub dsn: Option<Secret> = None,
        /// The database password, if `dsn` has none. It also applies to `reader_dsn`. It is read again when PostgreSQL
        /// rejects it, because managed services rotate passwords.
        #[option(restart, member_specific)]
        pub password: Option<Secret> = None,
        /// Tells `eider check` where to expect a synchronous standby, which has every commit before clients see it.
        #[option(restart)]
        pub standby: Standby = Standby::Visible,
        /// The connection URL of a PostgreSQL read replica for archive queries. If unset, they go to `dsn`.
        #[option(restart, member_specific)]
        pub reader_dsn: Option<Secret> = None,
        /// Maximum replication lag of the read replica, in milliseconds. If it lags more, archive queries go to `dsn`.
        #[option(restart)]
        pub reader_staleness_ms: u32 = 1_000,
        /// Size of the connection pool for logins and other requests that a client waits for.
        #[option(restart, counted_per_member, range(1..=1_000), member_specific)]
        pub login_connections: u32 = 4,
        /// Size of the connection pool for archive queries. It is separate so that they cannot delay logins.
        #[option(restart, counted_per_member, range(1..=1_000), member_specific)]
        pub archive_connections: u32 = 4,
        /// Size of the PostgreSQL connection pool for administration commands. With SQLite, each command opens its own
        /// connection.
        #[option(restart, counted_per_member, range(1..=1_000), member_specific)]
        pub console_connections: u32 = 1,
        /// Timeout of a database request, in milliseconds, from 100 to 4,500. After it, the client gets `resource-constraint`.
        /// The wait for a free connection does not count, except for writes to SQLite.
        // The maximum ensures that clients get an answer within 5 s, even if the database hangs.
        #[option(restart, range(100..=4_500))]
        pub deadline_ms: u32 = 4_000,
        /// Days after which archived messages move to the archive databases.
        // It cannot be 0, because resent messages are recognised by the rows in the main database.
        #[option(range(1..=36_500))]
        pub move_after_days: u32 = 30,
        /// Hours for which moved messages also stay in the database that they came from, and deleted ones in archive databases.
        /// It should exceed the interval between each database's backups, so that restoring one of them loses nothing.
        #[option(range(0..=8_760))]
        pub move_grace_hours: u32 = 48,
        /// Additional PostgreSQL databases, to which older messages move in the background.
        pub archives: Vec<ArchiveDatabase> = Vec::new(),
    }
}

section! {
    /// One archive database. Before you remove it, empty it with `eider archive-db drain`.
    pub struct ArchiveDatabase {
        /// Its permanent name, of lower-case letters, digits and hyphens.
        pub name: String = String::new(),
        /// Its connection URL, like `storage.dsn` but including any password. A new database must be empty.
        pub dsn: Option<Secret> = None,
    }
}

impl Storage {
    /// The deadline of one request.
    pub fn deadline(&self) -> Duration {
        Duration::from_millis(self.deadline_ms.into())
    }

    /// The names and URLs of the archive databases.
    pub fn archive_urls(&self) -> Vec<(String, String)> {
        let url =
            |one: &ArchiveDatabase| Some((one.name.clone(), one.dsn.as_ref()?.reveal().to_owned()));
        self.archives.iter().filter_map(url).collect()
    }

    /// The URLs of all databases, each with its option or the name of its archive database.
    pub fn urls(&self) -> Vec<(String, String)> {
        let mut all = self.archive_urls();
        for (option, url) in [
            ("storage.dsn", &self.dsn),
            ("storage.reader_dsn", &self.reader_dsn),
        ] {
            all.extend(
                url.as_ref()
                    .map(|url| (option.to_owned(), url.reveal().to_owned())),
            );
        }
        all
    }

    /// The host names of the PostgreSQL servers in `dsn`.
    pub fn hosts(&self) -> Vec<String> {
        let dsn = self.dsn.as_ref().map(Secret::reveal).unwrap_or_default();
        Dsn::parse(dsn).map(|dsn| dsn.hosts()).unwrap_or_default()
    }
}

impl Config {
    /// The PostgreSQL URLs that are in use, each with its key. Unresolved references are left out.
    pub(crate) fn dsns(&self) -> Vec<(String, &Secret)> {
        let storage = &self.storage;
        let mut all = Vec::new();
        if storage.engine == Engine::Postgres {
            all.push(("storage.dsn".to_owned(), &storage.dsn));
            all.push(("storage.reader_dsn".to_owned(), &storage.reader_dsn));
        }
        for (index, archive) in storage.archives.iter().enumerate() {
            all.push((format!("storage.archives.{index}.dsn"), &archive.dsn));
        }
        for (index, host) in self.hosts.iter().enumerate() {
            if host.source.kind == Some(SourceKind::Sql) {
                all.push((
                    format!("hosts.{index}.source.sql.dsn"),
                    &host.source.sql.dsn,
                ));
            }
        }
        all.into_iter()
            .filter_map(|(key, dsn)| Some((key, dsn.as_ref()?)))
            .filter(|(_, dsn)| !dsn.is_reference())
            .collect()
    }

    /// The ways in which Eider treats the PostgreSQL URLs differently from libpq.
    pub fn dsn_warnings(&self) -> Vec<String> {
        let mut all = Vec::new();
        for (key, dsn) in self.dsns() {
            if let Ok(dsn) = Dsn::parse(dsn.reveal()) {
                all.extend(dsn.warnings().iter().map(|what| format!("{key} {what}")));
            }
        }
        all
    }

    /// The keys of the PostgreSQL URLs that name another machine, but no `sslmode`.
    pub fn dsns_without_sslmode(&self) -> Vec<String> {
        let mut all = self.dsns();
        all.retain(|(_, dsn)| Dsn::parse(dsn.reveal()).is_ok_and(|dsn| dsn.lacks_sslmode()));
        all.into_iter().map(|(key, _)| key).collect()
    }

    /// The storage settings for a cluster member. `run` identifies this start of the member.
    pub fn storage_config_of(&self, run: Run) -> eider_storage::Config {
        match self.storage_config() {
            eider_storage::Config::Postgres(config) => {
                eider_storage::Config::Postgres(PostgresConfig {
                    run: Some(run),
                    ..config
                })
            }
            sqlite => sqlite,
        }
    }

    /// The settings for opening the storage.
    pub fn storage_config(&self) -> eider_storage::Config {
        let storage = &self.storage;
        match storage.engine {
            Engine::Sqlite => eider_storage::Config::Sqlite(SqliteConfig {
                login_readers: storage.login_connections as usize,
                archive_readers: storage.archive_connections as usize,
                deadline: storage.deadline(),
                synchronous: if fault::no_sync() {
                    Synchronous::Off
                } else {
                    Synchronous::Full
                },
                ..SqliteConfig::new(self.sqlite_file())
            }),
            Engine::Postgres => {
                let dsn = storage.dsn.as_ref().map(Secret::reveal).unwrap_or_default();
                let password = storage.password.as_ref().map(Secret::reveal);
                eider_storage::Config::Postgres(PostgresConfig {
                    password: password.map(|known| Password::new(known, || None)),
                    primaries_directory: Some(self.data_directory.clone()),
                    reader_url: storage
                        .reader_dsn
                        .as_ref()
                        .map(|dsn| dsn.reveal().to_owned()),
                    reader_staleness_max: Duration::from_millis(storage.reader_staleness_ms.into()),
                    archives: storage.archive_urls(),
                    login_connections: storage.login_connections,
                    archive_connections: storage.archive_connections,
                    console_connections: storage.console_connections,
                    deadline: storage.deadline(),
                    synchronous_commit: fault::no_sync().then(|| "off".to_owned()),
                    ..PostgresConfig::new(dsn)
                })
            }
        }
    }
}

choice! {
    /// Where the synchronous standby is.
    pub enum Standby {
        /// PostgreSQL lists the standby, and `eider check` reports if there is none.
        Visible = "visible",
        /// A managed database service provides the standby, and PostgreSQL does not list it.
        Managed = "managed",
    }
}

choice! {
    /// A database engine.
    pub enum Engine {
        /// One file in the data directory.
        Sqlite = "sqlite",
        /// PostgreSQL 15 or newer.
        Postgres = "postgres",
    }
}
