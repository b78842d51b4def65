//! Three members of one binary on a PostgreSQL of their own, and the clients that send messages through them.

use std::future::poll_fn;
use std::path::Path;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use tokio::task::block_in_place;
use tokio::time::{Instant, timeout, timeout_at};

use super::traffic::{Content, HOST, Traffic};
use crate::harness::Cluster;
use crate::harness::postgres::Postgres;
use crate::load::client::Clients;
use crate::load::connection::{Connection, Endpoint};
use crate::load::process;
use crate::load::scanner::attribute;
use crate::load::scram::{Hash, ITERATIONS, Keys, SALT};
use crate::load::server::Site;
use crate::load::stats::CpuTime;
use crate::load::transport::TransportKind;

/// Commits are durable. Checkpoints and vacuums run only when the scenario asks for them.
const SETTINGS: [&str; 4] = [
    "shared_buffers=512MB",
    "max_wal_size=64GB",
    "checkpoint_timeout=1d",
    "autovacuum=off",
];
/// Messages that have been sent and have not arrived yet.
const IN_FLIGHT: u32 = 400;
/// How long all clients may wait without receiving anything.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);

/// A running cluster with the accounts of a [`Traffic`].
pub struct Service {
    /// The members and their database.
    pub cluster: Cluster,
    /// For connecting to each member.
    clients: Vec<Clients>,
    /// The accounts that are logged in, in order.
    connections: Vec<Connection>,
}

impl Service {
    /// Starts the members. The binary itself creates the schema and imports the accounts, because it may be of any version.
    pub async fn start(site: &Site, binary: &Path, traffic: &Traffic) -> Result<Self> {
        let cluster = block_in_place(|| {
            let database = Arc::new(Postgres::start(&SETTINGS)?);
            let cluster = Cluster::plan(database, 3, &format!("[[hosts]]\nname = '{HOST}'\n"))?;
            for member in &cluster.members {
                member.use_binary(binary);
            }
            cluster.run(&[0, 1, 2])?;
            cluster.await_keeper()?;
            cluster.await_balanced()?;
            anyhow::Ok(cluster)
        })?;
        let file = cluster.members[0].directory.join("accounts.xml");
        std::fs::write(&file, accounts_xml(traffic))?;
        let import = ["import".to_owned(), file.display().to_string()];
        cluster.members[0].command(&import, "").await?;
        let clients = cluster.members.iter().map(|member| Clients {
            endpoint: Endpoint {
                address: (member.address, member.port).into(),
                host: HOST.to_owned(),
                transport_kind: TransportKind::StartTls,
                tls: site.tls.clone(),
            },
            keys: site.keys.clone(),
        });
        Ok(Self {
            clients: clients.collect(),
            cluster,
            connections: Vec::new(),
        })
    }

    /// Logs in one account, at any member.
    pub async fn connect(&self, traffic: &Traffic, account: usize) -> Result<Connection> {
        let user = &traffic.users[account];
        let clients = &self.clients[account % self.clients.len()];
        clients.login_as(&user.name, &user.resource).await
    }

    /// Logs in all accounts.
    pub async fn log_in(&mut self, traffic: &Traffic) -> Result<()> {
        for account in 0..traffic.users.len() {
            let connection = self.connect(traffic, account).await?;
            self.connections.push(connection);
        }
        Ok(())
    }

    /// Closes the streams of all accounts.
    pub async fn log_out(&mut self) -> Result<()> {
        for connection in self.connections.drain(..) {
            connection.close().await?;
        }
        Ok(())
    }

    /// Keeps the sessions alive without sending a message.
    pub async fn idle(&mut self, time: Duration) -> Result<()> {
        let end = Instant::now() + time;
        while let Ok(received) = timeout_at(end, self.receive()).await {
            received?;
        }
        Ok(())
    }

    /// Sends messages, and waits until all have arrived and are stored for their senders too. Returns their bytes.
    pub async fn send(
        &mut self,
        traffic: &mut Traffic,
        content: Content,
        count: u32,
    ) -> Result<usize> {
        let (mut sent, mut arrived, mut bytes) = (0, 0, 0);
        while arrived < count || self.request_acknowledgements() {
            while sent < count.min(arrived + IN_FLIGHT) {
                let (sender, stanza) = traffic.message(content);
                self.connections[sender].push_stanza(&stanza);
                sent += 1;
                bytes += stanza.len();
            }
            let received = timeout(SILENCE_TIMEOUT, self.receive()).await;
            arrived += received.with_context(|| format!("only {arrived} messages arrived"))??;
        }
        Ok(bytes)
    }

    /// Requests an acknowledgement on each stream that lacks one. Returns whether there is such a stream.
    fn request_acknowledgements(&mut self) -> bool {
        let mut is_waiting = false;
        for connection in &mut self.connections {
            let management = connection.management.as_ref();
            if management.is_some_and(|counts| counts.acknowledged != counts.sent) {
                connection.push("<r xmlns='urn:xmpp:sm:3'/>");
                is_waiting = true;
            }
        }
        is_waiting
    }

    /// Writes what is queued and waits until a client has read something. Returns the number of messages that arrived.
    async fn receive(&mut self) -> Result<u32> {
        poll_fn(|context| {
            let mut outcome = Poll::Pending;
            for connection in &mut self.connections {
                if connection.poll_progress(context)?.is_ready() {
                    outcome = Poll::Ready(anyhow::Ok(()));
                }
            }
            outcome
        })
        .await?;
        let (mut arrived, mut error) = (0, None);
        for connection in &mut self.connections {
            connection.drain(|stanza| {
                if attribute(stanza, "type") == Some("error") {
                    error = Some(String::from_utf8_lossy(stanza).into_owned());
                }
                arrived += u32::from(stanza.starts_with(b"<message"));
            })?;
        }
        if let Some(error) = error {
            bail!("a stanza was refused: {error}");
        }
        Ok(arrived)
    }

    /// CPU time so far: of the members, and of their database.
    pub fn cpu(&self) -> CpuTime {
        let members = self.cluster.members.iter();
        let members = members.filter_map(|member| member.process_id());
        let database = self.cluster.database.process_id();
        CpuTime {
            server: members.map(process::cpu).sum(),
            database: database.map(process::cpu).unwrap_or_default(),
        }
    }
}

/// The accounts and their rosters, as in XEP-0227.
fn accounts_xml(traffic: &Traffic) -> String {
    let credentials = [Hash::Sha1, Hash::Sha256, Hash::Sha512].map(|hash| {
        let keys = Keys::of_run(hash);
        format!(
            "<scram-credentials xmlns='urn:xmpp:pie:0#scram' mechanism='{}'><iter-count>{ITERATIONS}</iter-count>\
             <salt>{}</salt><server-key>{}</server-key><stored-key>{}</stored-key></scram-credentials>",
            hash.mechanism(),
            BASE64.encode(SALT),
            BASE64.encode(&keys.server_key),
            BASE64.encode(&keys.stored_key),
        )
    });
    let credentials = credentials.concat();
    let mut xml = format!("<server-data xmlns='urn:xmpp:pie:0'><host jid='{HOST}'>");
    for (account, user) in traffic.users.iter().enumerate() {
        let item = |jid: String| format!("<item jid='{jid}' subscription='both'/>");
        let roster: String = traffic.contacts(account).into_iter().map(item).collect();
        xml.push_str(&format!(
            "<user name='{}'>{credentials}<query xmlns='jabber:iq:roster'>{roster}</query></user>",
            user.name
        ));
    }
    xml + "</host></server-data>"
}
