//! One client's stream in the loss test: logs in, resumes or binds, and reads stanzas with a deadline.
//!
//! Accounts are identified by numbers. `old` is the stream management state (XEP-0198) of the client's previous connection.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use tokio::time::Instant;

use super::crowd;
use crate::load::client::Clients;
use crate::load::connection::{Connection, Management};
use crate::load::fast::Device;
use crate::load::scanner::attribute;

/// How long a login may take; the server may be starting.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// Attempts at a login that prepares a run. On a busy machine one may take longer than [`LOGIN_TIMEOUT`].
const SETUP_ATTEMPTS: u32 = 6;
/// After this much silence the server is probed, and after as much again it counts as gone. A machine that fails does not close
/// its connections.
const SILENCE: Duration = Duration::from_secs(15);

/// The endpoints of a service's members. Streams use them round-robin.
#[derive(Debug, Clone)]
pub struct Endpoints {
    clients: Clients,
    addresses: Arc<[SocketAddr]>,
    next_address: Arc<AtomicUsize>,
    /// The number that the first account has in its name.
    first: u32,
    /// The clients of the remote server, if there is one.
    remote: Option<Clients>,
}

impl Endpoints {
    /// Endpoints that connect to these addresses with the settings of `clients`.
    pub fn new(clients: Clients, addresses: Vec<SocketAddr>) -> Endpoints {
        Endpoints {
            clients,
            addresses: addresses.into(),
            next_address: Arc::default(),
            first: 0,
            remote: None,
        }
    }

    /// One value for each address, for clients that choose their member themselves.
    pub fn each(&self) -> Vec<Endpoints> {
        let only = |address: &SocketAddr| Endpoints {
            addresses: [*address].into(),
            ..self.clone()
        };
        self.addresses.iter().map(only).collect()
    }

    /// Numbers the account names from `first` on.
    pub fn beginning_with(self, first: u32) -> Endpoints {
        Endpoints { first, ..self }
    }

    /// Places the accounts that [`crowd::is_remote`] selects on this remote server.
    pub fn with_remote(self, host: &str, address: SocketAddr) -> Endpoints {
        let mut remote = self.clients.clone();
        (remote.endpoint.host, remote.endpoint.address) = (host.to_owned(), address);
        let remote = Some(remote);
        Endpoints { remote, ..self }
    }

    fn remote(&self, account: u32) -> Option<&Clients> {
        self.remote.as_ref().filter(|_| crowd::is_remote(account))
    }

    /// The bare JID of an account.
    pub fn jid(&self, account: u32) -> String {
        let clients = self.remote(account).unwrap_or(&self.clients);
        clients.jid(self.first + account)
    }

    fn next(&self, account: u32) -> Clients {
        if let Some(remote) = self.remote(account) {
            return remote.clone();
        }
        let mut clients = self.clients.clone();
        let turn = self.next_address.fetch_add(1, Ordering::Relaxed);
        clients.endpoint.address = self.addresses[turn % self.addresses.len()];
        clients
    }
}

/// A client's login options.
#[derive(Debug, Clone)]
pub struct LoginOptions {
    /// The resource it asks for.
    pub resource: &'static str,
    /// Whether it uses stream management.
    pub management: bool,
    /// Whether it wants carbons.
    pub carbons: bool,
    /// The priority of its initial presence. With `None`, it sends no presence.
    pub priority: Option<i8>,
}

/// A stream, and whether it resumed its previous session.
pub struct Channel {
    pub connection: Connection,
    pub resumed: bool,
    /// The address of the member that it is connected to.
    pub address: SocketAddr,
    /// When data last arrived from the server.
    last_data_at: Instant,
    /// Whether the server has been probed since then.
    is_probed: bool,
}

/// Logs in, and resumes `old` if possible.
pub async fn open(
    endpoints: &Endpoints,
    account: u32,
    login_options: &LoginOptions,
    old: Option<&Management>,
) -> Result<Channel> {
    let mut attempts_left = endpoints.addresses.len();
    loop {
        let clients = endpoints.next(account);
        let opened = open_now(&clients, endpoints.first + account, login_options, old);
        let opened = tokio::time::timeout(LOGIN_TIMEOUT, opened).await?;
        attempts_left -= 1;
        // Skip a member that is down, as a load balancer would.
        let error = opened.as_ref().err().and_then(|error| error.downcast_ref());
        if attempts_left == 0
            || error.map(io::Error::kind) != Some(io::ErrorKind::ConnectionRefused)
        {
            return opened;
        }
    }
}

/// Logs in with SASL2, and resumes `old` or binds with Bind 2. A new session is not available yet.
pub async fn open_inline(
    endpoints: &Endpoints,
    account: u32,
    device: &mut Device,
    old: Option<&Management>,
) -> Result<Channel> {
    let clients = endpoints.next(account);
    let login = device.log_in(&clients, endpoints.first + account, old);
    let (connection, resumed) = tokio::time::timeout(LOGIN_TIMEOUT, login).await??;
    Ok(Channel::new(connection, resumed, &clients))
}

/// Logs in to prepare a run, and tries again after a timeout.
pub async fn open_for_setup(
    endpoints: &Endpoints,
    account: u32,
    login_options: &LoginOptions,
) -> Result<Channel> {
    for _ in 1..SETUP_ATTEMPTS {
        match open(endpoints, account, login_options, None).await {
            Err(error) if error.is::<tokio::time::error::Elapsed>() => {}
            opened => return opened,
        }
    }
    open(endpoints, account, login_options, None).await
}

async fn open_now(
    clients: &Clients,
    account: u32,
    login_options: &LoginOptions,
    old: Option<&Management>,
) -> Result<Channel> {
    let (mut connection, _) = clients.authenticate(account).await?;
    if let Some(old) = old
        && let Some(id) = &old.id
    {
        connection.push(&format!(
            "<resume xmlns='urn:xmpp:sm:3' previd='{id}' h='{}'/>",
            old.received
        ));
        let answer = connection.answer().await?;
        if answer.starts_with(b"<resumed") {
            let mut management = old.clone();
            management.acknowledged = handled_count(&answer)?;
            connection.management = Some(management);
            return Ok(Channel::new(connection, true, clients));
        }
    }
    bind(&mut connection, login_options).await?;
    Ok(Channel::new(connection, false, clients))
}

/// Binds the resource, and enables the features that the login options select.
pub async fn bind(connection: &mut Connection, login_options: &LoginOptions) -> Result<()> {
    connection.push(&format!(
        "<iq type='set' id='bind'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'><resource>{}</resource></bind></iq>",
        login_options.resource
    ));
    let bound = connection.answer().await?;
    if attribute(&bound, "type") != Some("result") {
        bail!("bind: {}", String::from_utf8_lossy(&bound));
    }
    if login_options.management {
        connection.push("<enable xmlns='urn:xmpp:sm:3' resume='true'/>");
        let enabled = connection.answer().await?;
        let id = attribute(&enabled, "id").map(str::to_owned);
        connection.management = Some(Management {
            id,
            ..Management::default()
        });
    }
    if login_options.carbons {
        connection
            .push_stanza("<iq type='set' id='carbons'><enable xmlns='urn:xmpp:carbons:2'/></iq>");
    }
    if let Some(priority) = login_options.priority {
        connection.push_stanza(&format!(
            "<presence><priority>{priority}</priority></presence>"
        ));
    }
    connection.flush().await
}

fn handled_count(element: &[u8]) -> Result<u32> {
    let h = attribute(element, "h").context("no h")?;
    Ok(h.parse()?)
}

impl Channel {
    fn new(connection: Connection, resumed: bool, clients: &Clients) -> Channel {
        Channel {
            connection,
            resumed,
            address: clients.endpoint.address,
            last_data_at: Instant::now(),
            is_probed: false,
        }
    }

    /// Reads for `time` or until the connection breaks, handing each stanza to `stanza`; answers
    /// requests for acknowledgements. False once the connection is broken.
    pub async fn listen(&mut self, time: Duration, mut stanza: impl FnMut(&[u8])) -> bool {
        let until = Instant::now() + time;
        // Handle the stanzas that arrived with `<resumed/>` first: no more data may follow.
        if self.connection.drain(&mut stanza).is_err() {
            return false;
        }
        while self.is_responding() {
            let connection = &mut self.connection;
            let progress = std::future::poll_fn(|context| connection.poll_progress(context));
            match tokio::time::timeout_at(until, progress).await {
                Err(_) => return true,
                Ok(Err(_)) => {
                    // Stanzas that arrived before the connection broke still count as received.
                    let _ = connection.drain(&mut stanza);
                    return false;
                }
                Ok(Ok(())) => {
                    if connection.drain(&mut stanza).is_err() || connection.flush().await.is_err() {
                        return false;
                    }
                    (self.last_data_at, self.is_probed) = (Instant::now(), false);
                }
            }
        }
        false
    }

    /// Whether the server is still responding. Probes it after a silence.
    fn is_responding(&mut self) -> bool {
        let silent = self.last_data_at.elapsed();
        if silent > SILENCE && !self.is_probed {
            self.is_probed = true;
            let ping = "<iq type='get' id='alive'><ping xmlns='urn:xmpp:ping'/></iq>";
            self.connection.push_stanza(ping);
        }
        silent < 2 * SILENCE
    }
}

/// The text of a stanza's body.
pub fn body(stanza: &[u8]) -> Option<&str> {
    crate::load::scanner::text_after(stanza, "<body")
}
