//! Logs in the load generator's clients, from connecting to initial presence.

use std::future::poll_fn;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use futures_util::future::try_join_all;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

use super::connection::{Connection, Endpoint, Management, connect};
use super::scanner::{attribute, contains, text_after};
use super::scram::{Exchange, Hash, KeyCache};

/// The default resource.
pub const RESOURCE: &str = "load";
/// The last is a connection that was closed instead of a handshake.
const TEMPORARY_ERRORS: [&str; 3] = [
    "<temporary-auth-failure",
    "<resource-constraint",
    "TLS: Connection reset",
];

/// The features that a client enables after login.
#[derive(Debug, Clone, Copy)]
pub struct Features {
    /// Stream management with resumption.
    pub management: bool,
    pub carbons: bool,
}

impl Features {
    /// The features that modern clients enable.
    pub const ALL: Self = Self {
        management: true,
        carbons: true,
    };
    /// Only the steps of a measured login: TLS, SASL, bind, roster and presence.
    pub const LOGIN: Self = Self {
        management: false,
        carbons: false,
    };
}

/// The endpoint and keys that all clients of a server share.
#[derive(Debug, Clone)]
pub struct Clients {
    pub endpoint: Endpoint,
    /// Derived keys.
    pub keys: Arc<KeyCache>,
}

/// The localpart of the account with this number.
pub fn localpart(index: u32) -> String {
    format!("u{index}")
}

impl Clients {
    /// The bare JID of an account.
    pub fn jid(&self, index: u32) -> String {
        format!("{}@{}", localpart(index), self.endpoint.host)
    }

    /// Logs in, binds, asks for the roster and becomes available.
    pub async fn login(&self, index: u32, enable: Features) -> Result<Connection> {
        let (mut connection, features) = self.authenticate(index).await?;
        self.bind(&mut connection, &features, RESOURCE, enable)
            .await?;
        Ok(connection)
    }

    /// Logs in as clients do today, with any localpart and resource.
    pub async fn login_as(&self, name: &str, resource: &str) -> Result<Connection> {
        let (mut connection, features) = self.authenticate_as(0, name).await?;
        self.bind(&mut connection, &features, resource, Features::ALL)
            .await?;
        Ok(connection)
    }

    /// Connects and authenticates. Also returns the stream features after SASL.
    pub async fn authenticate(&self, index: u32) -> Result<(Connection, Vec<u8>)> {
        self.authenticate_as(index, &localpart(index)).await
    }

    async fn authenticate_as(&self, index: u32, name: &str) -> Result<(Connection, Vec<u8>)> {
        let host = &self.endpoint.host;
        let mut connection = connect(&self.endpoint, index).await?;
        let features = connection.open(host).await?;
        let hash = [Hash::Sha256, Hash::Sha1]
            .into_iter()
            .find(|h| contains(&features, &format!(">{}<", h.mechanism())));
        let hash =
            hash.with_context(|| format!("no SCRAM in {}", String::from_utf8_lossy(&features)))?;
        let (exchange, first) = Exchange::begin(hash, name)?;
        let mechanism = hash.mechanism();
        connection.push(&format!(
            "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='{mechanism}'>{first}</auth>"
        ));
        let challenge = connection.answer().await?;
        let challenge = text_after(&challenge, "<challenge").with_context(|| shown(&challenge))?;
        let response = exchange.answer(challenge, &self.keys)?;
        connection.push(&format!(
            "<response xmlns='urn:ietf:params:xml:ns:xmpp-sasl'>{response}</response>"
        ));
        let outcome = connection.answer().await?;
        ensure!(
            outcome.starts_with(b"<success"),
            "login: {}",
            shown(&outcome)
        );
        let features = connection.open(host).await?;
        Ok((connection, features))
    }

    /// Binds a resource, and enables stream management if `enable` has it.
    pub async fn start_session(
        &self,
        connection: &mut Connection,
        features: &[u8],
        resource: &str,
        enable: Features,
    ) -> Result<()> {
        connection.push(&format!(
            "<iq type='set' id='b'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'>\
             <resource>{resource}</resource></bind></iq>"
        ));
        let bound = connection.answer().await?;
        ensure!(
            attribute(&bound, "type") == Some("result"),
            "bind: {}",
            shown(&bound)
        );
        if enable.management && contains(features, "urn:xmpp:sm:3") {
            connection.push("<enable xmlns='urn:xmpp:sm:3' resume='true'/>");
            let enabled = connection.answer().await?;
            ensure!(
                enabled.starts_with(b"<enabled"),
                "stream management: {}",
                shown(&enabled)
            );
            let id = attribute(&enabled, "id").map(str::to_owned);
            connection.management = Some(Management {
                id,
                ..Management::default()
            });
        }
        Ok(())
    }

    /// Starts a session, asks for the roster and becomes available.
    async fn bind(
        &self,
        connection: &mut Connection,
        features: &[u8],
        resource: &str,
        enable: Features,
    ) -> Result<()> {
        self.start_session(connection, features, resource, enable)
            .await?;

        connection.push_stanza("<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>");
        if enable.carbons {
            connection
                .push_stanza("<iq type='set' id='c'><enable xmlns='urn:xmpp:carbons:2'/></iq>");
        }
        connection.push_stanza("<presence/>");
        let host_and_slash = format!("{}/", self.endpoint.host);
        connection
            .wait_for(|e| {
                e.starts_with(b"<presence")
                    && attribute(e, "from")
                        .is_some_and(|f| f.contains(&host_and_slash) && is_to_self(f, e))
            })
            .await?;
        Ok(())
    }

    /// Resumes the session if the server still has it, and otherwise logs in again. Also returns whether it resumed.
    pub async fn resume(&self, index: u32, old: &Management) -> Result<(Connection, bool)> {
        let (mut connection, features) = self.authenticate(index).await?;
        if let Some(id) = &old.id {
            let h = old.received;
            connection.push(&format!(
                "<resume xmlns='urn:xmpp:sm:3' previd='{id}' h='{h}'/>"
            ));
            let answer = connection.answer().await?;
            if answer.starts_with(b"<resumed") {
                connection.management = Some(Management {
                    acknowledged: attribute(&answer, "h").context("no count")?.parse()?,
                    ..old.clone()
                });
                return Ok((connection, true));
            }
        }
        self.bind(&mut connection, &features, RESOURCE, Features::ALL)
            .await?;
        Ok((connection, false))
    }

    /// Logs in the accounts in `range` in order, at most `at_once` at a time. Logged-in clients
    /// keep reading until all are done.
    pub async fn login_all(
        &self,
        range: Range<u32>,
        at_once: usize,
        enable: Features,
        limit: Duration,
    ) -> Result<Vec<Connection>> {
        let (first, count) = (range.start, range.len());
        let (release, released) = watch::channel(false);
        let login_permits = Arc::new(Semaphore::new(at_once));
        let logged_in = Arc::new(Semaphore::new(0));
        let mut tasks = JoinSet::new();
        for index in range {
            let (clients, login_permits, logged_in) =
                (self.clone(), login_permits.clone(), logged_in.clone());
            let released = released.clone();
            tasks.spawn(async move {
                let permit = login_permits.acquire().await?;
                let connection = clients.login(index, enable).await;
                drop(permit);
                let connection = connection.with_context(|| format!("account {index}"))?;
                logged_in.add_permits(1);
                let connection = hold(connection, released).await;
                connection
                    .map(|c| (index, c))
                    .with_context(|| format!("account {index}"))
            });
        }
        let all = u32::try_from(count)?;
        tokio::select! {
            _ = logged_in.acquire_many(all) => {}
            Some(failed) = tasks.join_next() => {
                failed??;
            }
            () = tokio::time::sleep(limit) => {
                let so_far = logged_in.available_permits();
                bail!("after {limit:?} only {so_far} of {count} had logged in");
            }
        }
        release.send_replace(true);
        let mut connections: Vec<Option<Connection>> = (0..count).map(|_| None).collect();
        while let Some(held) = tasks.join_next().await {
            let (index, connection) = held??;
            connections[(index - first) as usize] = Some(connection);
        }
        let connections = connections.into_iter();
        connections.map(|c| c.context("a login failed")).collect()
    }
}

/// Whether a login failed because the server is busy.
pub fn is_temporary(error: &anyhow::Error) -> bool {
    let text = format!("{error:#}");
    TEMPORARY_ERRORS.iter().any(|tag| text.contains(*tag))
}

/// Logs in each account at its own endpoint, 16 at a time within `limit`. Returns the JIDs and connections in the same order.
pub async fn login_each(
    accounts: &[(Clients, u32)],
    enable: Features,
    limit: Duration,
) -> Result<Vec<(String, Connection)>> {
    let mut all = Vec::new();
    for chunk in accounts.chunks(16) {
        let logins = chunk.iter().map(|(clients, account)| async move {
            anyhow::Ok((
                clients.jid(*account),
                clients.login(*account, enable).await?,
            ))
        });
        all.extend(tokio::time::timeout(limit, try_join_all(logins)).await??);
    }
    Ok(all)
}

/// Keeps reading from a connection until it is released.
pub async fn hold(
    mut connection: Connection,
    mut released: watch::Receiver<bool>,
) -> Result<Connection> {
    loop {
        connection.drain(|_| ())?;
        tokio::select! {
            read = poll_fn(|context| connection.poll_progress(context)) => read?,
            _ = released.wait_for(|r| *r) => return Ok(connection),
        }
    }
}

/// Whether a presence is the reflection of the client's own: the same bare JID on both sides.
fn is_to_self(from: &str, presence: &[u8]) -> bool {
    let bare = |jid: &str| jid.split('/').next().map(str::to_owned);
    attribute(presence, "to").is_none_or(|to| bare(to) == bare(from))
}

pub(super) fn shown(element: &[u8]) -> String {
    String::from_utf8_lossy(element).into_owned()
}
