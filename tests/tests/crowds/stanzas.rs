//! The rows for rooms, pubsub nodes and the inbox of a session. Their slow peer is the database.

use std::time::Duration;

use anyhow::{Result, ensure};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{DelayProxy, Kind, Server};
use eider_tests::load::client::Features;
use eider_tests::load::connection::Connection;
use eider_tests::load::scenario::room;
use eider_tests::load::scram::PASSWORD;

use super::caller::{self, Caller};
use super::{Outcome, Row};

pub const ROOM: &str = "r0@conference.localhost";
const PUBSUB: &str = "http://jabber.org/protocol/pubsub";

/// A server with the account `u0`, whose database can be made slow.
pub struct Site {
    pub server: Server,
    pub proxy: DelayProxy,
    _database: Postgres,
}

impl Site {
    pub async fn start(options: &str) -> Result<Site> {
        let database = Postgres::start(&["fsync=off"])?;
        database.database("eider")?;
        let proxy = DelayProxy::start(database.port)?;
        let options = format!(
            "login = {{ attempts_per_account = 0, attempts_per_address = 0, logins_per_account_per_minute = 0 }}
             limits.sessions_per_account = 1000
             hosts = [{{ name = 'localhost', rooms.changes_per_minute = 1000 }}]
             storage.engine = 'postgres'
             storage.dsn = 'postgres://postgres@127.0.0.1:{}/eider'
             {options}",
            proxy.port
        );
        let server = Server::start(Kind::Eider, &options)?;
        server.add_accounts(&["u0".to_owned()], PASSWORD).await?;
        Ok(Site {
            server,
            proxy,
            _database: database,
        })
    }

    /// Sessions of `u0`. They send no presence, so they do not hear of each other.
    pub async fn sessions(&self, count: usize) -> Result<Vec<Connection>> {
        let clients = caller::clients(&self.server)?;
        let mut sessions = Vec::new();
        for number in 0..count {
            let (mut connection, features) = clients.authenticate(0).await?;
            let resource = number.to_string();
            clients
                .start_session(&mut connection, &features, &resource, Features::LOGIN)
                .await?;
            sessions.push(connection);
        }
        Ok(sessions)
    }

    /// Sessions that have joined [`ROOM`].
    pub async fn occupants(&self, count: usize) -> Result<Vec<Caller>> {
        let mut sessions = self.sessions(count).await?;
        room::create(&mut sessions[0], ROOM, &[]).await?;
        let (sessions, _) = room::join_all(sessions, ROOM, 1).await?;
        Ok(sessions.into_iter().map(Caller::new).collect())
    }
}

/// A stored read marker. The room commits these one at a time.
pub async fn mark_read(occupant: &Caller) -> Result<Outcome> {
    let marker = format!(
        "<message type='groupchat' to='{ROOM}' id='{{id}}'><displayed xmlns='urn:xmpp:chat-markers:0' id='news'/>\
         <store xmlns='urn:xmpp:hints'/></message>"
    );
    occupant.request(&marker).await
}

pub struct Room(Site, Vec<Caller>);

impl Row for Room {
    const SIZE: usize = 64;
    const AT_ONCE: usize = 1;

    async fn start() -> Result<Self> {
        let site = Site::start("").await?;
        let occupants = site.occupants(4 * Self::SIZE).await?;
        Ok(Room(site, occupants))
    }

    fn server(&self) -> &Server {
        &self.0.server
    }

    fn slow_down(&self) {
        self.0.proxy.set(Duration::from_millis(40));
    }

    async fn request(&self, number: usize) -> Result<Outcome> {
        mark_read(&self.1[number % self.1.len()]).await
    }
}

/// Publishers of one node. They wait for a database connection, and then for the node's row.
pub struct Pubsub(Site, Vec<Caller>);

impl Row for Pubsub {
    const SIZE: usize = 16;
    const AT_ONCE: usize = 4;

    async fn start() -> Result<Self> {
        let site = Site::start("").await?;
        let sessions = site.sessions(4 * Self::SIZE).await?;
        let publishers: Vec<_> = sessions.into_iter().map(Caller::new).collect();
        let created = pubsub(&publishers[0], "<create node='news'/>").await?;
        ensure!(created == Outcome::Served);
        Ok(Pubsub(site, publishers))
    }

    fn server(&self) -> &Server {
        &self.0.server
    }

    fn slow_down(&self) {
        self.0.proxy.set(Duration::from_millis(15));
    }

    async fn request(&self, number: usize) -> Result<Outcome> {
        let publish = "<publish node='news'><item><goal xmlns='urn:example'/></item></publish>";
        pubsub(&self.1[number % self.1.len()], publish).await
    }
}

async fn pubsub(caller: &Caller, payload: &str) -> Result<Outcome> {
    let request = format!(
        "<iq type='set' to='pubsub.localhost' id='{{id}}'><pubsub xmlns='{PUBSUB}'>{payload}</pubsub></iq>"
    );
    caller.request(&request).await
}

/// The requests of one client, which its session handles one at a time.
pub struct Session(Site, Caller);

impl Row for Session {
    const SIZE: usize = 256;
    const AT_ONCE: usize = 1;

    async fn start() -> Result<Self> {
        let site = Site::start("").await?;
        let caller = Caller::new(site.sessions(1).await?.remove(0));
        Ok(Session(site, caller))
    }

    fn server(&self) -> &Server {
        &self.0.server
    }

    fn slow_down(&self) {
        self.0.proxy.set(Duration::from_millis(10));
    }

    async fn request(&self, _: usize) -> Result<Outcome> {
        let read = "<iq type='get' id='{id}'><query xmlns='jabber:iq:private'><notes xmlns='urn:example'/></query></iq>";
        self.1.request(read).await
    }
}
