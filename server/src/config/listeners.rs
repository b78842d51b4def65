//! Listeners: the sockets that accept clients, other servers and components, and the internal one for metrics and health.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use ipnet::IpNet;

use super::schema::{choice, section};

section! {
    /// Where connections are accepted.
    pub struct Listeners {
        /// Listeners for clients. Naming any replaces both defaults.
        pub c2s: Vec<C2sListener> = vec![
            C2sListener::default(),
            C2sListener { port: 5223, tls: TlsMode::Direct, ..C2sListener::default() },
        ],
        /// Listeners for browsers, which XMPP clients may use too. Naming any replaces the default; `web = []` has none.
        pub web: Vec<WebListener> = vec![WebListener::default()],
        /// Listeners for other XMPP servers. Naming any replaces both defaults; `s2s = []` has none.
        pub s2s: Vec<S2sListener> = vec![
            S2sListener::default(),
            S2sListener { port: 5270, tls: TlsMode::Direct, ..S2sListener::default() },
        ],
        /// Listeners for external components, see `components`. Unset, only programs on this machine reach it: mostly gateways
        /// run there, and few of them speak TLS. `component = []` has none.
        pub component: Vec<ComponentListener> = vec![ComponentListener::default()],
        /// The listener for plain HTTP.
        pub plain: PlainListener = PlainListener::default(),
        /// The internal HTTP listener.
        pub http: HttpListener = HttpListener::default(),
        /// The listener for balancers and probes.
        pub health: HealthListener = HealthListener::default(),
    }
}

/// Declares a section for a kind of listener: what all have, around what is its own.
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
                /// The address to listen on; "*" means every address of the machine, IPv6 and IPv4. So does "::", unless
                /// another listener has an IPv4 address with the same port.
                pub address: String = $address.to_owned(),
                /// The TCP port; 0 takes a free one, printed at the start.
                pub port: u16 = $port,
                $($own)*
                /// Networks of proxies whose PROXY protocol header (version 1 or 2) is believed, and
                /// required. All other addresses are served without one. Clients whose address a proxy does not tell, as those
                /// of a unix socket, count as the proxy.
                pub proxy_networks: Vec<IpNet> = Vec::new(),
                /// Connections this listener holds at once; further ones are closed at once.
                pub max_connections: u32 = 100_000,
                /// New connections accepted in a second; further ones wait in the system's queue.
                pub connections_per_second: u32 = $per_second,
                /// New connections accepted in a second from one address (IPv6: one /64); further ones are
                /// closed at once. 0 means no limit.
                pub connections_per_second_per_address: u32 = 200,
                /// Connections from one address (IPv6: one /64) at once, logged in or not. 0 means no limit.
                pub max_connections_per_address: u32 = 20_000,
            }
        }

        impl $name {
            /// What it has in common with listeners of other kinds.
            pub fn accepting(&self) -> Accepting {
                Accepting {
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

            /// This listener, which is open where it is, with the rest as `now` says.
            pub(super) fn following(&self, now: &Self) -> Self {
                Self {
                    address: self.address.clone(),
                    port: self.port,
                    tls: self.tls,
                    ..now.clone()
                }
            }
        }
    };
}

listener! {
    /// One listener for clients.
    pub struct C2sListener on "*" 5222, 2_000 a second {
        /// How TLS begins.
        pub tls: TlsMode = TlsMode::Starttls,
    }
}

listener! {
    /// One listener for browsers and other programs that speak HTTP: WebSocket, BOSH, host-meta. With TLS it takes XMPP
    /// clients with direct TLS too, so that one port serves all.
    pub struct WebListener on "*" 5443, 2_000 a second {
        /// Whether it speaks TLS.
        pub tls: WebTls = WebTls::Direct,
        /// Networks of HTTP proxies that are trusted to report the client's address, see `http_proxy_header`. Without TLS
        /// nobody else is served.
        pub http_proxy_networks: Vec<IpNet> = Vec::new(),
        /// The header in which those proxies report the client's address. The other header is ignored, because proxies pass on
        /// whatever a client puts there. Unset: `X-Forwarded-For`, or `Forwarded` if a request has none; `eider check` then warns.
        pub http_proxy_header: Option<ProxyHeader> = None,
    }
}

listener! {
    /// One listener for other XMPP servers.
    pub struct S2sListener on "*" 5269, 100 a second {
        /// How TLS begins.
        pub tls: TlsMode = TlsMode::Starttls,
    }
}

listener! {
    /// One listener for external components (XEP-0114).
    pub struct ComponentListener on "127.0.0.1" 5347, 100 a second {
        /// Whether it speaks TLS. Without it all that components exchange goes over the network as it is, though not their
        /// secrets.
        pub tls: WebTls = WebTls::None,
    }
}

/// What listeners of all kinds have in common: where they listen, and how much they accept. See [`C2sListener`].
#[derive(Debug, Clone, PartialEq)]
#[expect(missing_docs, reason = "each is documented where it is configured")]
pub struct Accepting {
    pub address: String,
    pub port: u16,
    pub proxy_networks: Vec<IpNet>,
    pub http_proxy_networks: Vec<IpNet>,
    pub max_connections: u32,
    pub connections_per_second: u32,
    pub connections_per_second_per_address: u32,
    pub max_connections_per_address: u32,
}

/// A listener by its place among those of its kind.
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
    /// All that serve clients, other servers or components, each with its place.
    pub fn all(&self) -> Vec<(Listener, Accepting)> {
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

    /// What one accepts now; `None` where there is none in this place.
    pub fn accepting(&self, listener: Listener) -> Option<Accepting> {
        match listener {
            Listener::C2s(place) => self.c2s.get(place).map(C2sListener::accepting),
            Listener::Web(place) => self.web.get(place).map(|one| Accepting {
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

    /// Whether it is one that is there without being named: it makes way for whatever has its port.
    pub fn is_unnamed(&self, listener: Listener) -> bool {
        match listener {
            Listener::C2s(_) => false,
            Listener::Web(_) => self.web == Self::default().web,
            Listener::S2s(_) => self.s2s == Self::default().s2s,
            Listener::Component(_) => self.component == Self::default().component,
        }
    }

    /// Whether a listener is for IPv6 alone: `::` means IPv4 too, unless another has the port for that.
    pub fn is_ipv6_alone(&self, listener: Listener) -> bool {
        let all = self.all();
        let own = all.iter().find(|(place, _)| *place == listener);
        own.is_some_and(|(_, own)| {
            let takes_ipv4 = |(place, other): &(Listener, Accepting)| {
                *place != listener
                    && !self.is_unnamed(*place)
                    && other.port == own.port
                    && other.has_ipv4()
            };
            own.address != "*" && all.iter().any(takes_ipv4)
        })
    }
}

impl Accepting {
    fn has_ipv4(&self) -> bool {
        let addresses = self.socket_addresses().unwrap_or_default();
        self.port != 0 && addresses.iter().any(SocketAddr::is_ipv4)
    }

    /// Whether two listeners cannot both be opened.
    pub(super) fn meets(&self, other: &Self) -> bool {
        let (own, others) = (self.socket_addresses(), other.socket_addresses());
        meet(&own.unwrap_or_default(), &others.unwrap_or_default())
    }

    /// The addresses to bind: for "*" first the dual-stack one, then what to fall back to on a
    /// machine without IPv6. `None` where the text is no address.
    pub fn socket_addresses(&self) -> Option<Vec<SocketAddr>> {
        socket_addresses(&self.address, self.port)
    }
}

choice! {
    /// How TLS begins.
    pub enum TlsMode {
        /// The stream starts in the clear and must switch to TLS (RFC 6120 §5).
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
        /// None: whatever is in front of it does, or nothing.
        None = "none",
    }
}

section! {
    /// The internal HTTP listener: /metrics, /healthz, /readyz. Not for the internet.
    pub struct HttpListener {
        /// Whether it listens at all.
        pub enabled: bool = true,
        /// The address to listen on.
        pub address: String = "127.0.0.1".to_owned(),
        /// The TCP port; 0 takes a free one, printed at the start.
        pub port: u16 = 5280,
    }
}

section! {
    /// The listener for balancers and probes of the platform: /healthz says that the process runs, /readyz that clients are let
    /// in. A database that is away makes no member unready here, since it would take all of them out of service. A PROXY
    /// protocol header may come first.
    pub struct HealthListener {
        /// Whether it listens at all.
        pub enabled: bool = false,
        /// The address to listen on; "*" means every address of the machine, IPv6 and IPv4.
        pub address: String = "*".to_owned(),
        /// The TCP port.
        pub port: u16 = 5281,
        /// Whether it shows /metrics too.
        pub metrics: bool = false,
    }
}

section! {
    /// The listener for plain HTTP: authorities of certificates find their proofs there (`http-01`), and all else is sent
    /// to HTTPS.
    pub struct PlainListener {
        /// Whether it listens at all. Unset: where certificates need it, see `acme.proof`.
        pub enabled: Option<bool> = None,
        /// The address to listen on; "*" means every address of the machine, IPv6 and IPv4.
        pub address: String = "*".to_owned(),
        /// The TCP port. Authorities and browsers come to 80.
        pub port: u16 = 80,
    }
}

impl PlainListener {
    /// The addresses to bind, as for [`Accepting::socket_addresses`].
    pub fn socket_addresses(&self) -> Option<Vec<SocketAddr>> {
        socket_addresses(&self.address, self.port)
    }
}

impl HealthListener {
    /// The addresses to bind, as for [`Accepting::socket_addresses`].
    pub fn socket_addresses(&self) -> Option<Vec<SocketAddr>> {
        socket_addresses(&self.address, self.port)
    }
}

impl HttpListener {
    /// The addresses to bind, as for [`Accepting::socket_addresses`].
    pub fn socket_addresses(&self) -> Option<Vec<SocketAddr>> {
        socket_addresses(&self.address, self.port)
    }
}

/// Whether two lists of addresses cannot both be listened on.
pub(super) fn meet(own: &[SocketAddr], others: &[SocketAddr]) -> bool {
    let takes = |all: &SocketAddr, one: &SocketAddr| all == one || all.ip().is_unspecified();
    own.iter().filter(|one| one.port() != 0).any(|one| {
        let meets = |other: &SocketAddr| takes(one, other) || takes(other, one);
        others.iter().any(|other| {
            one.port() == other.port() && one.is_ipv4() == other.is_ipv4() && meets(other)
        })
    })
}

fn socket_addresses(address: &str, port: u16) -> Option<Vec<SocketAddr>> {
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
