//! The `[listeners]` section: the ports for clients, browsers, remote servers and components, and for metrics and health
//! checks.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use ipnet::IpNet;

use crate::schema::{choice, section};

section! {
    /// Where connections are accepted.
    pub struct Listeners {
        /// Listeners for clients. If you configure one, the default listeners on ports 5222 (STARTTLS) and 5223 (direct TLS)
        /// are not started.
        pub c2s: Vec<C2sListener> = vec![
            C2sListener::default(),
            C2sListener { port: 5223, tls: TlsMode::Direct, ..C2sListener::default() },
        ],
        /// Listeners for browsers: WebSocket, BOSH, uploads and the web client. With TLS, they also accept XMPP clients that
        /// use direct TLS. If you configure one, the default listener is not started. `web = []` disables them.
        pub web: Vec<WebListener> = vec![WebListener::default()],
        /// Listeners for remote XMPP servers. If you configure one, the default listeners on ports 5269 (STARTTLS) and 5270
        /// (direct TLS) are not started. `s2s = []` disables them.
        pub s2s: Vec<S2sListener> = vec![
            S2sListener::default(),
            S2sListener { port: 5270, tls: TlsMode::Direct, ..S2sListener::default() },
        ],
        /// Listeners for external components (see `components`). The default one accepts only local connections, because
        /// gateways usually run on the same machine and few support TLS. `component = []` disables them.
        pub component: Vec<ComponentListener> = vec![ComponentListener::default()],
        /// The plain HTTP listener. It answers ACME `http-01` challenges and redirects all other requests to HTTPS.
        #[option(member_specific)]
        pub plain: PlainListener = PlainListener::default(),
        /// The internal HTTP listener for `/metrics`, `/healthz`, `/readyz`, the HTTP API and the web console. From other
        /// machines, the API and the console need TLS on the same port. Do not expose it to the internet.
        #[option(member_specific)]
        pub http: HttpListener = HttpListener::default(),
        /// The listener for load balancer health checks and Kubernetes probes: `/healthz` (liveness) and `/readyz`
        /// (readiness). It stays ready during a database outage, because all members would otherwise be taken out of service.
        /// It accepts an optional PROXY protocol header.
        #[option(restart, member_specific)]
        pub health: HealthListener = HealthListener::default(),
    }
}

/// Declares the section for a kind of listener, with the common options and its own.
macro_rules! listener {
    (
        $(#[doc = $doc:expr])*
        pub struct $name:ident on $address:literal $port:literal, $per_second:literal a second {
            $($own:tt)*
        }
    ) => {
        section! {
            $(#[doc = $doc])*
            pub struct $name {
                /// The IP address to listen on. "*" means all IPv6 and IPv4 addresses. So does "::", unless another listener
                /// uses the same port on an IPv4 address.
                #[option(restart, member_specific)]
                pub address: String = $address.to_owned(),
                /// The TCP port. 0 picks a free port, which is printed at startup.
                #[option(restart, member_specific)]
                pub port: u16 = $port,
                $($own)*
                /// Networks of trusted proxies, which must send a PROXY protocol header (version 1 or 2). Connections from
                /// other addresses are served without one. If a proxy does not report a client's address, for example for a
                /// Unix socket, the proxy's address is used.
                pub proxy_networks: Vec<IpNet> = Vec::new(),
                /// Maximum open connections on this listener. Additional connections are closed immediately.
                #[option(counted_per_member, at_least(1), member_specific)]
                pub max_connections: u32 = 100_000,
                /// Maximum new connections per second. Additional connections wait in the kernel's backlog.
                #[option(counted_per_member, at_least(1), member_specific)]
                pub connections_per_second: u32 = $per_second,
                /// Maximum new connections per second from one IP address (IPv6: one /64). Additional connections are closed
                /// immediately. 0 means no limit.
                #[option(counted_per_member)]
                pub connections_per_second_per_address: u32 = 1_000,
                /// Maximum open connections from one IP address (IPv6: one /64), logged in or not. 0 means no limit.
                #[option(counted_per_member)]
                pub max_connections_per_address: u32 = 20_000,
            }
        }

        impl $name {
            /// The settings that all kinds of listeners have.
            pub fn accepting(&self) -> ListenerOptions {
                ListenerOptions {
                    address: self.address.clone(),
                    port: self.port,
                    proxy_networks: self.proxy_networks.clone(),
                    http_proxy_networks: Vec::new(),
                    max_connections: self.max_connections,
                    connections_per_second: self.connections_per_second,
                    connections_per_second_per_address: self.connections_per_second_per_address,
                    max_connections_per_address: self.max_connections_per_address,
                }
            }
        }
    };
}

listener! {
    /// One listener for clients.
    pub struct C2sListener on "*" 5222, 2_000 a second {
        /// Whether the listener uses STARTTLS or direct TLS.
        #[option(restart)]
        pub tls: TlsMode = TlsMode::Starttls,
    }
}

listener! {
    /// One HTTP listener, for WebSocket, BOSH and host-meta. With TLS, it also accepts XMPP clients that use direct TLS, so that
    /// one port is enough.
    pub struct WebListener on "*" 5443, 2_000 a second {
        /// Whether the listener uses TLS.
        #[option(restart)]
        pub tls: WebTls = WebTls::Direct,
        /// Networks of HTTP reverse proxies that are trusted to report the client's address (see `http_proxy_header`). A
        /// listener without TLS serves only these proxies.
        pub http_proxy_networks: Vec<IpNet> = Vec::new(),
        /// The header in which those proxies report the client's address. The other header is ignored, because proxies pass
        /// on whatever a client puts there. If unset, `X-Forwarded-For` is used, or `Forwarded` if a request has none, and
        /// `eider check` warns.
        pub http_proxy_header: Option<ProxyHeader> = None,
    }
}

listener! {
    /// One listener for other XMPP servers.
    pub struct S2sListener on "*" 5269, 100 a second {
        /// Whether the listener uses STARTTLS or direct TLS.
        #[option(restart)]
        pub tls: TlsMode = TlsMode::Starttls,
    }
}

listener! {
    /// One listener for external components (XEP-0114).
    pub struct ComponentListener on "127.0.0.1" 5347, 100 a second {
        /// Whether the listener uses TLS. Without it, all component traffic except the secret crosses the network in clear
        /// text.
        #[option(restart)]
        pub tls: WebTls = WebTls::None,
    }
}

/// The address and connection limits that all kinds of listeners have. The fields are the options of the same names.
#[derive(Debug, Clone, PartialEq)]
#[expect(missing_docs, reason = "each is documented where it is configured")]
pub struct ListenerOptions {
    pub address: String,
    pub port: u16,
    pub proxy_networks: Vec<IpNet>,
    pub http_proxy_networks: Vec<IpNet>,
    pub max_connections: u32,
    pub connections_per_second: u32,
    pub connections_per_second_per_address: u32,
    pub max_connections_per_address: u32,
}

choice! {
    /// The kinds of listener that an access rule can select.
    pub enum ListenerKind {
        /// XMPP clients, including those that use a web listener (WebSocket, BOSH or direct TLS).
        C2s = "c2s",
        /// Remote servers.
        S2s = "s2s",
        /// External components.
        Component = "component",
        /// Everything on the web listeners: pages, uploads and XMPP clients.
        Web = "web",
        /// The file transfer proxy.
        FileProxy = "file-proxy",
    }
}

/// Identifies a listener by its kind and index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Listener {
    /// One of `listeners.c2s`.
    C2s(usize),
    /// One of `listeners.web`.
    Web(usize),
    /// One of `listeners.s2s`.
    S2s(usize),
    /// One of `listeners.component`.
    Component(usize),
}

impl Listener {
    /// Its kind, as access rules name it.
    pub fn kind(self) -> ListenerKind {
        match self {
            Listener::C2s(_) => ListenerKind::C2s,
            Listener::Web(_) => ListenerKind::Web,
            Listener::S2s(_) => ListenerKind::S2s,
            Listener::Component(_) => ListenerKind::Component,
        }
    }
}

impl std::fmt::Display for Listener {
    /// Its key in the configuration.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Listener::C2s(place) => write!(f, "listeners.c2s.{place}"),
            Listener::Web(place) => write!(f, "listeners.web.{place}"),
            Listener::S2s(place) => write!(f, "listeners.s2s.{place}"),
            Listener::Component(place) => write!(f, "listeners.component.{place}"),
        }
    }
}

impl Listeners {
    /// All client, web, s2s and component listeners, each with its identifier.
    pub fn all(&self) -> Vec<(Listener, ListenerOptions)> {
        let c2s = (0..self.c2s.len()).map(Listener::C2s);
        let web = (0..self.web.len()).map(Listener::Web);
        let s2s = (0..self.s2s.len()).map(Listener::S2s);
        let component = (0..self.component.len()).map(Listener::Component);
        c2s.chain(web)
            .chain(s2s)
            .chain(component)
            .filter_map(|listener| Some((listener, self.accepting(listener)?)))
            .collect()
    }

    /// A listener's current settings, if it exists.
    pub fn accepting(&self, listener: Listener) -> Option<ListenerOptions> {
        match listener {
            Listener::C2s(place) => self.c2s.get(place).map(C2sListener::accepting),
            Listener::Web(place) => self.web.get(place).map(|one| ListenerOptions {
                http_proxy_networks: one.http_proxy_networks.clone(),
                ..one.accepting()
            }),
            Listener::S2s(place) => self.s2s.get(place).map(S2sListener::accepting),
            Listener::Component(place) => {
                let component = self.component.get(place);
                component.map(ComponentListener::accepting)
            }
        }
    }

    /// Whether this is a default web, s2s or component listener. It is skipped if something else uses its port.
    pub fn is_default_listener(&self, listener: Listener) -> bool {
        match listener {
            Listener::C2s(_) => false,
            Listener::Web(_) => self.web == Self::default().web,
            Listener::S2s(_) => self.s2s == Self::default().s2s,
            Listener::Component(_) => self.component == Self::default().component,
        }
    }

    /// Whether a listener must accept only IPv6. `::` normally includes IPv4, unless another listener has the port on IPv4.
    pub fn is_ipv6_only(&self, listener: Listener) -> bool {
        let all = self.all();
        let own = all.iter().find(|(place, _)| *place == listener);
        own.is_some_and(|(_, own)| {
            let takes_ipv4 = |(place, other): &(Listener, ListenerOptions)| {
                *place != listener
                    && !self.is_default_listener(*place)
                    && other.port == own.port
                    && other.has_ipv4()
            };
            own.address != "*" && all.iter().any(takes_ipv4)
        })
    }
}

impl ListenerOptions {
    fn has_ipv4(&self) -> bool {
        let addresses = self.socket_addresses().unwrap_or_default();
        self.port != 0 && addresses.iter().any(SocketAddr::is_ipv4)
    }

    /// Whether two listeners cannot both be opened.
    pub(crate) fn conflicts_with(&self, other: &Self) -> bool {
        let (own, others) = (self.socket_addresses(), other.socket_addresses());
        addresses_conflict(&own.unwrap_or_default(), &others.unwrap_or_default())
    }

    /// The addresses to try to bind, in order. For "*", these are the dual-stack wildcard and an IPv4 fallback for machines
    /// without IPv6. Returns `None` if `address` is invalid.
    pub fn socket_addresses(&self) -> Option<Vec<SocketAddr>> {
        socket_addresses(&self.address, self.port)
    }
}

choice! {
    /// How TLS begins.
    pub enum TlsMode {
        /// The connection starts in clear text and must switch to TLS (RFC 6120 §5).
        Starttls = "starttls",
        /// TLS from the first byte (XEP-0368).
        Direct = "direct",
    }
}

choice! {
    /// The header in which an HTTP proxy reports the client's address.
    pub enum ProxyHeader {
        /// With `X-Forwarded-Proto` for the scheme. Caddy, Traefik and most load balancers set it by default.
        XForwardedFor = "X-Forwarded-For",
        /// RFC 7239.
        Forwarded = "Forwarded",
    }
}

choice! {
    /// Whether a listener for browsers or components speaks TLS.
    pub enum WebTls {
        /// TLS from the first byte.
        Direct = "direct",
        /// No TLS, for example behind a proxy that terminates TLS.
        None = "none",
    }
}

section! {
    /// The internal HTTP listener: /metrics, /healthz, /readyz, the API and the console. Not for the internet.
    pub struct HttpListener {
        /// Whether the listener is started.
        #[option(restart)]
        pub enabled: bool = true,
        /// The IP address to listen on.
        #[option(restart)]
        pub address: String = "127.0.0.1".to_owned(),
        /// The TCP port. 0 picks a free port, which is printed at startup.
        #[option(restart)]
        pub port: u16 = 5280,
        /// Networks of reverse proxies that are trusted to report the client's address in `X-Forwarded-For`. Requests that they
        /// forward cannot read `/metrics`.
        pub http_proxy_networks: Vec<IpNet> = Vec::new(),
    }
}

section! {
    /// The listener for health checks. It stays ready during a database outage, which would otherwise take all members out of
    /// service.
    pub struct HealthListener {
        /// Whether the listener is started.
        pub enabled: bool = false,
        /// The IP address to listen on. "*" means all IPv6 and IPv4 addresses.
        pub address: String = "*".to_owned(),
        /// The TCP port.
        pub port: u16 = 5281,
        /// Whether the listener also serves `/metrics`.
        pub metrics: bool = false,
    }
}

section! {
    /// The plain HTTP listener, for ACME `http-01` challenges and redirects to HTTPS.
    pub struct PlainListener {
        /// Whether the listener is started. If unset, it is started when ACME uses `http-01` (see `acme.challenge`).
        pub enabled: Option<bool> = None,
        /// The IP address to listen on. "*" means all IPv6 and IPv4 addresses.
        pub address: String = "*".to_owned(),
        /// The TCP port. CAs and browsers connect to port 80.
        pub port: u16 = 80,
    }
}

impl PlainListener {
    /// The addresses to bind, as for [`ListenerOptions::socket_addresses`].
    pub fn socket_addresses(&self) -> Option<Vec<SocketAddr>> {
        socket_addresses(&self.address, self.port)
    }
}

impl HealthListener {
    /// The addresses to bind, as for [`ListenerOptions::socket_addresses`].
    pub fn socket_addresses(&self) -> Option<Vec<SocketAddr>> {
        socket_addresses(&self.address, self.port)
    }
}

impl HttpListener {
    /// The addresses to bind, as for [`ListenerOptions::socket_addresses`].
    pub fn socket_addresses(&self) -> Option<Vec<SocketAddr>> {
        socket_addresses(&self.address, self.port)
    }
}

/// Whether two lists of addresses cannot both be listened on.
pub(crate) fn addresses_conflict(own: &[SocketAddr], others: &[SocketAddr]) -> bool {
    let covers = |all: &SocketAddr, one: &SocketAddr| all == one || all.ip().is_unspecified();
    own.iter().filter(|one| one.port() != 0).any(|one| {
        let conflicts_with = |other: &SocketAddr| covers(one, other) || covers(other, one);
        others.iter().any(|other| {
            one.port() == other.port() && one.is_ipv4() == other.is_ipv4() && conflicts_with(other)
        })
    })
}

pub(crate) fn socket_addresses(address: &str, port: u16) -> Option<Vec<SocketAddr>> {
    let addresses = match address.trim() {
        "*" => vec![Ipv6Addr::UNSPECIFIED.into(), Ipv4Addr::UNSPECIFIED.into()],
        "localhost" => vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()],
        one => vec![one.trim_matches(['[', ']']).parse::<IpAddr>().ok()?],
    };
    Some(
        addresses
            .into_iter()
            .map(|ip| SocketAddr::new(ip, port))
            .collect(),
    )
}
