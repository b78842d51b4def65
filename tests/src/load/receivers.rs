//! A webhook and a push app server that accept and count everything that Eider sends them.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::certs;
use super::server::HOST;
use crate::harness::{WEBHOOK_SECRET, free_port};
use crate::scripts::client::{Client, Received};
use crate::scripts::component;
use crate::scripts::run::PASSWORD;

/// The component that receives push notifications.
const APP_SERVER: &str = "push.localhost";
const RECONNECT_PAUSE: Duration = Duration::from_millis(500);

/// Both receivers. They stop when this value is dropped.
pub struct Receivers {
    events: Arc<AtomicU64>,
    pushes: Arc<AtomicU64>,
    webhook_port: u16,
    component_port: u16,
    tasks: JoinSet<Result<()>>,
}

impl Receivers {
    /// Starts the webhook. The app server connects later, when Eider runs.
    pub async fn start() -> Result<Self> {
        let webhook_port = free_port()?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, webhook_port)).await?;
        let events = Arc::<AtomicU64>::default();
        let count = events.clone();
        let router = axum::Router::new().fallback(move |_: String| {
            count.fetch_add(1, Ordering::Relaxed);
            std::future::ready(())
        });
        let mut tasks = JoinSet::new();
        tasks.spawn(async move { axum::serve(listener, router).await.context("the webhook") });
        Ok(Self {
            events,
            pushes: Arc::default(),
            webhook_port,
            component_port: free_port()?,
            tasks,
        })
    }

    /// The configuration sections for a server that listens on this address.
    pub fn sections(&self, address: Ipv4Addr) -> String {
        format!(
            "[[listeners.component]]\naddress = '{address}'\nport = {}\n\
             [[components]]\nname = '{APP_SERVER}'\nsecret = '{PASSWORD}'\n\
             [[hooks]]\nname = 'crm'\nevents = ['message']\nurl = 'http://127.0.0.1:{}/'\nsecret = '{WEBHOOK_SECRET}'\n",
            self.component_port, self.webhook_port
        )
    }

    /// The configuration of a push service whose notifications have a badge. They go to the webhook, and count as its events.
    pub fn push_service(&self) -> String {
        format!(
            "[[push.services]]\nkind = 'webhook'\nurl = 'http://127.0.0.1:{}/'\nkey = '{WEBHOOK_SECRET}'\ninclude = ['badge']\n",
            self.webhook_port
        )
    }

    /// Connects the app server to the server on this address, and again whenever that server has restarted.
    pub async fn connect(&mut self, address: Ipv4Addr) -> Result<()> {
        let tls = Arc::unwrap_or_clone(certs::client_config()?);
        let listener = (address, self.component_port);
        let mut app_server = component::connect(listener, APP_SERVER, tls.clone()).await?;

        let pushes = self.pushes.clone();
        self.tasks.spawn(async move {
            loop {
                let _disconnected = accept_pushes(app_server, pushes.clone()).await;

                app_server = loop {
                    tokio::time::sleep(RECONNECT_PAUSE).await;
                    if let Ok(again) = component::connect(listener, APP_SERVER, tls.clone()).await {
                        break again;
                    }
                };
            }
        });

        Ok(())
    }

    /// The events that the webhook has received.
    pub fn events(&self) -> u64 {
        self.events.load(Ordering::Relaxed)
    }

    /// The notifications that the app server has received.
    pub fn pushes(&self) -> u64 {
        self.pushes.load(Ordering::Relaxed)
    }
}

/// The request with which a client registers the app server (XEP-0357).
pub fn enable_push() -> String {
    format!(
        "<iq type='set' id='e'><enable xmlns='urn:xmpp:push:0' jid='{APP_SERVER}' node='n'/></iq>"
    )
}

async fn accept_pushes(mut app_server: Client, count: Arc<AtomicU64>) -> Result<()> {
    loop {
        let request = match app_server.read(Duration::from_secs(60)).await? {
            Received::Node(node) => node,
            Received::Silence => continue,
            other => bail!("the app server received {other:?}"),
        };
        if let Some(id) = request.attr("id") {
            count.fetch_add(1, Ordering::Relaxed);
            let result = format!("<iq type='result' id='{id}' from='{APP_SERVER}' to='{HOST}'/>");
            app_server.send(result.as_bytes()).await?;
        }
    }
}
