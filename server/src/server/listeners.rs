//! Binds the listeners for clients, remote servers and components, and passes each connection or BOSH session to its handler.

use std::sync::Arc;

use axum::Router;
use eider_base::lifecycle::Lifecycle;
use eider_base::tasks;
use eider_config::{Config, Listener, TlsMode, WebTls};
use eider_net::listener::Admitted;
use eider_net::stream::{Authenticated, StreamParts};
use eider_net::web::{Bosh, BoshForwarder};
use eider_net::{listener, stream, web};
use eider_storage::Storage;
use eider_tls::TlsContext;
use tokio::sync::watch;

use super::core::Core;
use super::keys::secret;
use super::{Error, Setup};

/// The database entry with the secret for TURN passwords.
const TURN_SECRET: &str = "turn_secret";

/// The kind of an incoming connection that is not from a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StreamKind {
    /// A remote server, with its TLS mode.
    Server(TlsMode),
    /// An external component, with TLS from the first byte or without.
    Component(WebTls),
}

/// Binds all listeners, and returns them with a description of each. Connections wait in the backlog until [`accept`] is called.
pub(crate) fn bind(config: &Config) -> Result<(Vec<listener::Bound>, Vec<String>), Error> {
    let mut all = Vec::new();
    let mut lines = Vec::new();
    for (listener, settings) in config.listeners.all() {
        if matches!(listener, Listener::S2s(_)) && !config.federation.enabled {
            continue;
        }
        let what = format!("{listener}, {}:{}", settings.address, settings.port);
        let bound = match listener::bind(&config.listeners, listener) {
            // A web, s2s or component listener with the default settings is optional, because another program may use its port.
            Err(error) if config.listeners.is_default_listener(listener) => {
                let consequence = match listener {
                    Listener::S2s(_) => "remote servers cannot connect",
                    Listener::Component(_) => "components cannot connect",
                    Listener::C2s(_) | Listener::Web(_) => "browsers cannot connect",
                };
                tracing::warn!("{consequence}: {what}: {error}");
                continue;
            }
            bound => bound.map_err(Error::system(what))?,
        };
        lines.push(bound.describe());
        all.push(bound);
    }
    Ok((all, lines))
}

/// Starts the built-in STUN and TURN server if it is enabled, and returns a description of each of its listeners.
pub(crate) async fn start_relay(
    setup: &Setup,
    storage: &Arc<dyn Storage>,
    tls: &Arc<TlsContext>,
) -> Result<Vec<String>, Error> {
    if !setup.reloader.current().calls.enabled {
        return Ok(Vec::new());
    }
    let secret = secret::<32>(&**storage, TURN_SECRET).await?;
    let config = setup.reloader.watch();
    let started = (setup.calls).start(config, tls.clone(), storage, &setup.metrics, &secret);
    started
        .await
        .map_err(Error::system("cannot start the TURN server"))
}

/// Starts the SOCKS5 proxy if it is enabled, and returns a description of its listener.
pub(crate) fn start_file_proxy(setup: &Setup, core: &Core) -> Result<Option<String>, Error> {
    let settings = setup.reloader.current().file_proxy.clone();
    let what = format!("file_proxy, {}:{}", settings.address, settings.port);
    let listen = || core.extensions.file_proxy.listen(&setup.lifecycle);
    let listening = settings.enabled.then(listen).transpose();
    listening.map_err(Error::system(what))
}

/// Accepts connections on every listener while `open` is true. `router` handles HTTP requests, `serve` authenticated clients, and
/// `accept_stream` remote servers and components.
pub(crate) fn accept<S, F, M, G>(
    listeners: Vec<listener::Bound>,
    open: &watch::Receiver<bool>,
    streams: &Arc<StreamParts>,
    lifecycle: &Lifecycle,
    router: Router,
    serve: S,
    accept_stream: M,
) where
    S: Fn(Authenticated) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = ()> + Send + 'static,
    M: Fn(Admitted, StreamKind) -> G + Clone + Send + Sync + 'static,
    G: Future<Output = ()> + Send + 'static,
{
    for bound in listeners {
        let (streams, tasks) = (streams.clone(), lifecycle.tasks().clone());
        let listeners = &streams.config.borrow().listeners.clone();
        let (open, serve) = (open.clone(), serve.clone());
        match bound.listener {
            Listener::C2s(index) => {
                let mode = listeners.c2s[index].tls;
                let begin = move |parts, connection| listener::xmpp(parts, connection, mode);
                tasks::spawn(listener::serve(bound, open, streams, tasks, begin, serve));
            }
            Listener::Web(index) => {
                let (tls, router) = (listeners.web[index].tls, router.clone());
                let begin = move |parts, connection| {
                    web::begin(parts, connection, index, tls, router.clone())
                };
                tasks::spawn(listener::serve(bound, open, streams, tasks, begin, serve));
            }
            Listener::S2s(_) | Listener::Component(_) => {
                let kind = match bound.listener {
                    Listener::Component(index) => {
                        StreamKind::Component(listeners.component[index].tls)
                    }
                    Listener::S2s(index) => StreamKind::Server(listeners.s2s[index].tls),
                    Listener::C2s(_) | Listener::Web(_) => {
                        unreachable!("client listeners are handled above")
                    }
                };
                let accept_stream = accept_stream.clone();
                // `begin` serves the whole stream. It returns `None`, because there is no logged-in client to pass to `serve`.
                let begin = move |_, connection| {
                    let served = accept_stream(connection, kind);
                    async move {
                        served.await;
                        None
                    }
                };
                tasks::spawn(listener::serve(bound, open, streams, tasks, begin, serve));
            }
        }
    }
}

/// Creates the BOSH service. Each BOSH session logs in on its own task, and is then passed to `serve`.
pub(crate) fn bosh<S, F>(
    streams: &Arc<StreamParts>,
    lifecycle: &Lifecycle,
    serve: S,
    forwarder: Option<Arc<dyn BoshForwarder>>,
) -> Arc<Bosh>
where
    S: Fn(Authenticated) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = ()> + Send + 'static,
{
    let (parts, tasks) = (streams.clone(), lifecycle.tasks().clone());
    let begin = move |accepted| {
        let (parts, serve) = (parts.clone(), serve.clone());
        tasks.spawn(async move {
            if let Some(authenticated) = stream::negotiate(&parts, accepted).await {
                serve(authenticated).await;
            }
        });
    };
    Bosh::new(streams.clone(), Arc::new(begin), forwarder)
}
