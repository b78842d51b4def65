//! The account sources for the tests in `table.rs`, which try the same logins against each kind of source. Each source is one
//! *row* of that table of tests. It knows the user anna and the disabled user dora, and can be made slow or unavailable.

use std::path::PathBuf;

use anyhow::Result;
use axum::Router;
use axum::http::{HeaderMap, StatusCode, Uri, header};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{
    OidcProvider, Slapd, free_port, refuse_in_first_tier, repository, temporary_directory,
};
use rusqlite::Connection;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;

pub const PASSWORD: &str = "pencil";
/// Hashes of that password.
const ARGON2: &str = "$argon2id$v=19$m=64,t=1,p=1$lOVscAOzdCI3aoAeEV2j3Q$96ZwLlUnVCCRwSck+FaHfw";
const BCRYPT: &str = "$2b$04$70yVJrxF1crWWica7iWWQeiG5OEwCpBk/h1tso.XWiuBKJyb6zs2W";
const SCRAM: &str =
    "SCRAM-SHA-1$4096:QSXCR+Q6sek8bf92$6dlGYMOdZcOPutkcNY8U2g7vK9Y=:D+CSWLOshSulAsxiupA+qs2/fTE=";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    Up,
    /// It takes queries, but does not answer.
    Slow,
    Down,
}

/// One account source. The server under test has a separate host for each.
pub trait Row {
    fn host(&self) -> &'static str;

    /// The lines of `[hosts.source]`, and its subsection.
    fn source(&self) -> String;

    /// Changes the state of the source. The tests set `Slow` and `Down` only while it is `Up`.
    fn set(&mut self, state: State) -> Result<()>;

    /// The SASL answer to a disabled user's login. Some sources cannot distinguish a disabled user from a wrong password.
    fn when_disabled(&self) -> &'static str {
        "failure account-disabled"
    }

    /// The SASL mechanism and the initial response for a login, with right or wrong credentials.
    fn credentials(&self, user: &str, is_right: bool) -> (&'static str, Vec<u8>) {
        let password = if is_right { PASSWORD } else { "wrong" };
        ("PLAIN", format!("\0{user}\0{password}").into_bytes())
    }
}

pub async fn all() -> Result<Vec<Box<dyn Row>>> {
    let rows: Vec<Box<dyn Row>> = vec![
        Box::new(Ldap::start()?),
        Box::new(PostgresTable::start()?),
        Box::new(SqliteTable::create()?),
        Box::new(Program::create()?),
        Box::new(WebService::start().await?),
        Box::new(Provider(OidcProvider::start()?, State::Up)),
    ];
    Ok(rows)
}

/// A directory that is removed when dropped.
struct Directory(PathBuf);

impl Drop for Directory {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

struct Ldap(Slapd, State);

impl Ldap {
    fn start() -> Result<Self> {
        let slapd = Slapd::start("")?;
        slapd.add_user("anna", PASSWORD)?;
        slapd.add_user("dora", PASSWORD)?;
        // An expiry date in the past (day 1 of the Unix epoch) disables the account.
        slapd.set("dora", "shadowExpire", Some("1"))?;
        Ok(Self(slapd, State::Up))
    }
}

impl Row for Ldap {
    fn host(&self) -> &'static str {
        "ldap.localhost"
    }

    fn source(&self) -> String {
        format!("kind = 'ldap'\n[hosts.source.ldap]\n{}", self.0.options())
    }

    fn set(&mut self, state: State) -> Result<()> {
        match (std::mem::replace(&mut self.1, state), state) {
            (_, State::Down) => self.0.kill(),
            (State::Down, _) => self.0.run()?,
            _ => self.0.freeze(state == State::Slow)?,
        }
        Ok(())
    }
}

struct PostgresTable(Postgres, State);

impl PostgresTable {
    fn start() -> Result<Self> {
        let postgres = Postgres::start(&[])?;
        let sql = format!(
            "CREATE TABLE people (name varchar(99), hash text, active boolean);
             INSERT INTO people VALUES ('anna', '{ARGON2}', true), ('dora', '{BCRYPT}', false)"
        );
        postgres.sql("postgres", &sql)?;
        Ok(Self(postgres, State::Up))
    }
}

impl Row for PostgresTable {
    fn host(&self) -> &'static str {
        "postgres.localhost"
    }

    fn source(&self) -> String {
        format!(
            "kind = 'sql'\n[hosts.source.sql]\ndsn = '{}'\n\
             query = 'SELECT hash AS password, NOT active AS disabled FROM people WHERE name = $1;'",
            self.0.url("postgres")
        )
    }

    fn set(&mut self, state: State) -> Result<()> {
        match (std::mem::replace(&mut self.1, state), state) {
            (_, State::Down) => self.0.kill(),
            (_, State::Slow) => self.0.pause(),
            (State::Down, State::Up) => self.0.run()?,
            (_, State::Up) => self.0.resume(),
        }
        Ok(())
    }
}

/// A table in an SQLite file. It is slow while the file is locked, and down while the file has another name.
struct SqliteTable {
    lock: Option<Connection>,
    directory: Directory,
}

impl SqliteTable {
    fn create() -> Result<Self> {
        let directory = Directory(temporary_directory()?);
        Connection::open(directory.0.join("people"))?.execute_batch(&format!(
            "CREATE TABLE people (host, name, password, disabled);
             INSERT INTO people VALUES ('sqlite.localhost', 'anna', '{SCRAM}', 0), ('sqlite.localhost', 'dora', '{SCRAM}', 1)"
        ))?;
        let lock = None;
        Ok(Self { lock, directory })
    }
}

impl Row for SqliteTable {
    fn host(&self) -> &'static str {
        "sqlite.localhost"
    }

    fn source(&self) -> String {
        format!(
            "kind = 'sql'\n[hosts.source.sql]\npath = '{}/people'\nscram = 'SCRAM-SHA-1'\n\
             query = 'SELECT password, disabled FROM people WHERE host = $2 AND name = $1'",
            self.directory.0.display()
        )
    }

    fn set(&mut self, state: State) -> Result<()> {
        let [file, away] = ["people", "away"].map(|name| self.directory.0.join(name));
        self.lock = None;
        match state {
            State::Up if away.exists() => std::fs::rename(away, file)?,
            State::Up => {}
            State::Slow => {
                let lock = self.lock.insert(Connection::open(file)?);
                lock.execute_batch("BEGIN EXCLUSIVE")?;
            }
            State::Down => std::fs::rename(file, away)?,
        }
        Ok(())
    }
}

/// The login program `tests/sources/extauth.py`. It reads the file `state` in this directory, and hangs if that says `Slow` or
/// exits if it says `Down`. The configuration allows only one process, so a login after `Slow` succeeds only if the server has
/// replaced the one that hangs.
struct Program(Directory);

impl Program {
    fn create() -> Result<Self> {
        let mut program = Self(Directory(temporary_directory()?));
        program.set(State::Up)?;
        Ok(program)
    }
}

impl Row for Program {
    fn host(&self) -> &'static str {
        "command.localhost"
    }

    fn source(&self) -> String {
        refuse_in_first_tier("Python packages");
        let (root, directory) = (repository().display(), self.0.0.display());
        format!(
            "kind = 'command'\n[hosts.source.command]\nprocesses = 1\n\
             program = ['{root}/target/tools/extauth/bin/python', '{root}/tests/sources/extauth.py', '{directory}/state']"
        )
    }

    fn set(&mut self, state: State) -> Result<()> {
        // The file is replaced by a rename, so that the program never reads it half written.
        let next = self.0.0.join("next");
        std::fs::write(&next, format!("{state:?}"))?;
        Ok(std::fs::rename(next, self.0.0.join("state"))?)
    }

    fn when_disabled(&self) -> &'static str {
        "failure not-authorized"
    }
}

/// An HTTP service that checks passwords at `/auth`, and answers lookups of users that carry the lookup token. While it is down,
/// it answers 404, like a reverse proxy that has lost its route.
pub struct WebService {
    port: u16,
    state: watch::Sender<State>,
    _server: JoinSet<()>,
}

impl WebService {
    pub async fn start() -> Result<Self> {
        let port = free_port()?;
        let listener = TcpListener::bind(("127.0.0.1", port)).await?;
        let (state, states) = watch::channel(State::Up);
        let respond = move |uri: Uri, headers: HeaderMap| {
            let state = *states.borrow();
            async move {
                match state {
                    State::Up => Self::response(&uri, &headers),
                    State::Slow => std::future::pending().await,
                    State::Down => (StatusCode::NOT_FOUND, ""),
                }
            }
        };
        let (router, mut _server) = (Router::new().fallback(respond), JoinSet::new());
        _server.spawn(async move { axum::serve(listener, router).await.expect("it never ends") });
        Ok(Self {
            port,
            state,
            _server,
        })
    }

    fn response(uri: &Uri, headers: &HeaderMap) -> (StatusCode, &'static str) {
        let given = headers.get(header::AUTHORIZATION);
        let given = given
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default();
        let is = |user: &str| {
            given == format!("Basic {}", STANDARD.encode(format!("{user}:{PASSWORD}")))
        };
        match (uri.path(), uri.query().unwrap_or_default()) {
            ("/auth", _) if is("anna") => (StatusCode::NO_CONTENT, ""),
            ("/auth", _) if is("dora") => (StatusCode::FORBIDDEN, ""),
            _ if given != "Bearer lookup-secret" => (StatusCode::UNAUTHORIZED, ""),
            (_, "user=anna&host=http.localhost") => (StatusCode::OK, r#"{"exists":true}"#),
            (_, "user=dora&host=http.localhost") => {
                (StatusCode::OK, r#"{"exists":true,"disabled":true}"#)
            }
            _ => (StatusCode::OK, r#"{"exists":false}"#),
        }
    }
}

impl Row for WebService {
    fn host(&self) -> &'static str {
        "http.localhost"
    }

    fn source(&self) -> String {
        let port = self.port;
        format!(
            "kind = 'http'\n[hosts.source.http]\nurl = 'http://127.0.0.1:{port}/auth'\n\
             lookup_url = 'http://127.0.0.1:{port}/users'\nlookup_token = 'lookup-secret'"
        )
    }

    fn set(&mut self, state: State) -> Result<()> {
        self.state.send_replace(state);
        Ok(())
    }

    fn when_disabled(&self) -> &'static str {
        "failure not-authorized"
    }
}

/// An OpenID Connect provider, at which logins use OAUTHBEARER. Device passwords, and tokens that are checked without the
/// provider, are tested in `oidc/`.
struct Provider(OidcProvider, State);

impl Row for Provider {
    fn host(&self) -> &'static str {
        "oidc.localhost"
    }

    fn source(&self) -> String {
        self.0.source()
    }

    fn set(&mut self, state: State) -> Result<()> {
        self.1 = state;
        let name = format!("{state:?}").to_lowercase();
        self.0.command("state", json!(name)).map(drop)
    }

    fn when_disabled(&self) -> &'static str {
        "failure not-authorized"
    }

    fn credentials(&self, user: &str, is_right: bool) -> (&'static str, Vec<u8>) {
        // `forge` signs a token for anna, with the given claims and header fields replaced. The provider has two keys, and
        // publishes only the one whose id (`kid`) is `first`. With `next`, it signs with the other, unpublished key.
        let forge = |changes| self.0.command("forge", changes);
        let token = match (user, is_right, self.1) {
            // A disabled user gets no new tokens, so dora has only one that has expired.
            ("dora", ..) => forge(json!({ "sub": user, "preferred_username": user, "exp": 1_000 })),
            // The token names the published key but is signed with the other one, so its signature is wrong.
            (_, false, _) => forge(json!({ "next": true, "header": { "kid": "first" } })),
            (_, _, State::Up) => self.0.token(user, 3_600),
            // The server contacts the provider only for a key that it has not seen, so only such a token runs into the outage.
            _ => forge(json!({ "next": true })),
        };
        let token = token.expect("the control port always answers");
        (
            "OAUTHBEARER",
            format!("n,,\x01auth=Bearer {token}\x01\x01").into_bytes(),
        )
    }
}
