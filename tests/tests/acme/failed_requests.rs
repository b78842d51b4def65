//! Fails one request of an order, by a proxy in front of pebble. The certificate must arrive unattended, from that same order.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context as _, Result, ensure};
use axum::body::Body;
use axum::http::{Request, Response, StatusCode, Uri, header};
use eider_tests::harness::{Authority, free_port, is_long, trusting};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::{HOST, TrustingClient, command, start_server_and_ca};

/// Orders run side by side, because each waits for the backoff after its failure.
const SIDE_BY_SIDE: usize = 4;

/// Fails one request whose path starts with `path`, after `skipped` such requests have passed.
#[derive(Clone, Copy, Debug)]
struct Fault {
    path: &'static str,
    skipped: usize,
}

/// Pebble builds its URLs from the `Host` header, so they all lead back to the proxy.
struct Proxy {
    port: u16,
    pebble: SocketAddr,
    acceptor: TlsAcceptor,
    connector: TlsConnector,
    fault: Fault,
    matching_requests: AtomicUsize,
}

impl Proxy {
    async fn start(authority: &Authority, fault: Fault) -> Result<Arc<Proxy>> {
        let certificate = CertificateDer::from_pem_file(&authority.trusted)?;
        let key = PrivateKeyDer::from_pem_file(authority.trusted.with_file_name("key.pem"))?;
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let tls = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(vec![certificate.clone()], key)?;

        let url: Uri = authority.url.parse()?;
        let proxy = Arc::new(Proxy {
            port: free_port()?,
            pebble: url.authority().context("no address")?.as_str().parse()?,
            acceptor: TlsAcceptor::from(Arc::new(tls)),
            connector: TlsConnector::from(trusting(vec![certificate])?),
            fault,
            matching_requests: AtomicUsize::new(0),
        });

        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, proxy.port)).await?;
        let accepting = proxy.clone();
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                tokio::spawn(accepting.clone().serve(socket));
            }
        });
        Ok(proxy)
    }

    async fn serve(self: Arc<Self>, socket: TcpStream) -> Result<()> {
        let socket = TokioIo::new(self.acceptor.accept(socket).await?);
        let service = service_fn(move |request| self.clone().answer(request));
        let builder = hyper::server::conn::http1::Builder::new();
        Ok(builder.serve_connection(socket, service).await?)
    }

    async fn answer(self: Arc<Self>, request: Request<Incoming>) -> Result<Response<Body>> {
        if request.uri().path().starts_with(self.fault.path)
            && self.matching_requests.fetch_add(1, Ordering::SeqCst) == self.fault.skipped
        {
            let problem = json!({ "type": "urn:ietf:params:acme:error:serverInternal" });
            let response = Response::builder()
                .status(StatusCode::INTERNAL_SERVER_ERROR)
                .header(header::CONTENT_TYPE, "application/problem+json");
            return Ok(response.body(Body::from(problem.to_string()))?);
        }

        let socket = TcpStream::connect(self.pebble).await?;
        let name = ServerName::from(self.pebble.ip());
        let socket = TokioIo::new(self.connector.connect(name, socket).await?);
        let (mut sender, connection) = hyper::client::conn::http1::handshake(socket).await?;
        tokio::spawn(connection);
        Ok(sender.send_request(request).await?.map(Body::new))
    }
}

/// Orders one certificate for each fault. Returns how many of the orders came as far as their fault.
async fn order_despite(faults: impl IntoIterator<Item = Fault>) -> Result<usize> {
    let mut running = Vec::new();
    for fault in faults {
        let (server, authority) = start_server_and_ca("tls-alpn-01", json!({}))?;
        let proxy = Proxy::start(&authority, fault).await?;
        let url = format!("https://127.0.0.1:{}/dir", proxy.port);
        server.change_config(&format!("acme.directory_url = '{url}'"))?;
        command(&server, "reload").await?;
        running.push((server, authority, proxy));
    }

    let mut reached = 0;
    for (server, authority, proxy) in running {
        let fault = proxy.fault;
        let probe = TrustingClient::new(&server, &authority).await?;
        let obtained = probe.await_public(&server, HOST).await;
        obtained.with_context(|| format!("{fault:?}"))?;

        let accounts = authority.count("accounts in memory");
        let counts = [accounts, authority.orders(), authority.issued()];
        ensure!(counts == [1, 1, 1], "{fault:?}: {}", authority.log());
        reached += usize::from(proxy.matching_requests.load(Ordering::SeqCst) > fault.skipped);
    }
    Ok(reached)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_request_costs_no_certificate() -> Result<()> {
    let paths = ["/chalZ/", "/finalize-order/", "/certZ/"];
    let reached = order_despite(paths.map(|path| Fault { path, skipped: 0 })).await?;
    ensure!(reached == paths.len(), "only {reached} requests failed");

    if is_long() {
        let mut faults = (0..).map(|skipped| Fault { path: "/", skipped });
        while order_despite(faults.by_ref().take(SIDE_BY_SIDE)).await? > 0 {}
    }
    Ok(())
}
