//! The rows for the HTTP API and for a pool of database connections. Their slow peer is the database.

use std::time::Duration;

use anyhow::{Result, bail};
use eider_tests::harness::Server;
use serde_json::Value;

use super::caller::Caller;
use super::stanzas::Site;
use super::{Outcome, Row};

pub struct Api {
    site: Site,
    token: String,
}

impl Row for Api {
    const SIZE: usize = 64;
    const AT_ONCE: usize = 2;

    async fn start() -> Result<Self> {
        let site = Site::start("storage.login_connections = 2").await?;
        let token = site.server.token("app --scope all").await?;
        Ok(Api { site, token })
    }

    fn server(&self) -> &Server {
        &self.site.server
    }

    fn slow_down(&self) {
        self.site.proxy.set(Duration::from_millis(15));
    }

    async fn request(&self, _: usize) -> Result<Outcome> {
        let show = "user-show?account=u0@localhost";
        let answer = self.server().api(&self.token, show, Value::Null).await?;
        match answer.status {
            200 => Ok(Outcome::Served),
            429 | 503 => Ok(Outcome::Refused),
            _ => bail!("{answer:?}"),
        }
    }
}

/// Sessions that share two connections. Under overload, they wait for longer than a statement may take.
pub struct Pool(Site, Vec<Caller>);

impl Row for Pool {
    const SIZE: usize = 32;
    const AT_ONCE: usize = 2;

    async fn start() -> Result<Self> {
        let site = Site::start("storage.login_connections = 2\nstorage.deadline_ms = 2000").await?;
        let sessions = site.sessions(4 * Self::SIZE).await?;
        Ok(Pool(site, sessions.into_iter().map(Caller::new).collect()))
    }

    fn server(&self) -> &Server {
        &self.0.server
    }

    fn slow_down(&self) {
        self.0.proxy.set(Duration::from_millis(60));
    }

    async fn request(&self, number: usize) -> Result<Outcome> {
        let read = "<iq type='get' id='{id}'><query xmlns='jabber:iq:private'><notes xmlns='urn:example'/></query></iq>";
        self.1[number % self.1.len()].request(read).await
    }
}
