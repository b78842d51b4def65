//! A cheap client that can have many requests under way. It finds each answer by its id, and ignores all other stanzas.

use std::collections::HashMap;
use std::future::poll_fn;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context, Result, ensure};
use eider_tests::harness::Server;
use eider_tests::load::certs;
use eider_tests::load::client::Clients;
use eider_tests::load::connection::{Connection, Endpoint};
use eider_tests::load::scanner::{attribute, contains};
use eider_tests::load::transport::TransportKind;
use tokio::sync::{mpsc, oneshot};

use super::Outcome;

/// A stanza, its id, and where to send its answer.
type Request = (String, String, oneshot::Sender<Vec<u8>>);

/// The clients of accounts that have the password `load::scram::PASSWORD`.
pub fn clients(server: &Server) -> Result<Clients> {
    let endpoint = Endpoint {
        address: (server.address, server.direct_port).into(),
        host: server.domain.clone(),
        transport_kind: TransportKind::DirectTls,
        tls: certs::client_config()?,
    };
    let keys = Default::default();
    Ok(Clients { endpoint, keys })
}

pub struct Caller(mpsc::UnboundedSender<Request>);

impl Caller {
    /// Takes over a connection whose session is bound.
    pub fn new(connection: Connection) -> Caller {
        let (sender, requests) = mpsc::unbounded_channel();
        tokio::spawn(serve(connection, requests));
        Caller(sender)
    }

    /// Sends a stanza, in which `{id}` is replaced, and waits for a stanza with that id.
    pub async fn answer(&self, stanza: &str) -> Result<Vec<u8>> {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let id = format!("crowd-{}", NEXT_ID.fetch_add(1, Ordering::Relaxed));
        let (sender, answer) = oneshot::channel();
        self.0.send((stanza.replace("{id}", &id), id, sender))?;

        answer.await.context("the connection has ended")
    }

    /// The same for a request whose only acceptable error is a temporary one.
    pub async fn request(&self, stanza: &str) -> Result<Outcome> {
        let answer = self.answer(stanza).await?;
        if attribute(&answer, "type") != Some("error") {
            return Ok(Outcome::Served);
        }
        ensure!(
            contains(&answer, "<resource-constraint") && contains(&answer, "type='wait'"),
            "not a temporary error: {}",
            String::from_utf8_lossy(&answer)
        );
        Ok(Outcome::Refused)
    }
}

async fn serve(
    mut connection: Connection,
    mut requests: mpsc::UnboundedReceiver<Request>,
) -> Result<()> {
    let mut pending = HashMap::new();
    loop {
        tokio::select! {
            request = requests.recv() => {
                let (stanza, id, answer) = request.context("the caller is gone")?;
                pending.insert(id, answer);
                connection.push_stanza(&stanza);
            }
            progress = poll_fn(|context| connection.poll_progress(context)) => {
                progress?;
                connection.drain(|stanza| {
                    if let Some(answer) = attribute(stanza, "id").and_then(|id| pending.remove(id)) {
                        let _ = answer.send(stanza.to_vec());
                    }
                })?;
            }
        }
    }
}
