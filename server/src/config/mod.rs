//! Configuration: one file per section, all described once; layers defaults < credentials < TOML <
//! environment < command line. A [`Config`] is immutable and replaced whole on reload.

pub mod access;
pub mod acme;
mod advice;
pub mod archive;
pub mod cluster;
mod cluster_wide;
pub mod compatibility;
pub mod components;
pub mod federation;
pub mod first_account;
pub mod hosts;
mod ignored;
pub mod keepalive;
mod layers;
pub mod limits;
pub mod listeners;
pub mod load;
pub mod logging;
pub mod login;
pub mod registration;
pub mod reload;
pub mod render;
pub mod schema;
pub mod secret;
pub mod shutdown;
mod spelling;
pub mod storage;
pub mod stream_management;
mod syntax;
pub mod tls;
pub mod traffic;
pub mod uploads;
mod validate;
mod values;
pub mod web;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use schema::section;

pub use crate::aws::secrets::REFERENCE as SECRET_REFERENCE;
pub use access::{Access, AccessRule, Action};
pub use acme::{Acme, DnsService, Proof};
pub use archive::Archive;
pub use cluster::{Cloud, Cluster};
pub use compatibility::Compatibility;
pub use components::{
    Balancing, ExternalComponent, Permission, name_fault as component_name_fault,
};
pub use federation::{
    Direction, Federation, FederationDomain, FederationRule, ServerProof, is_within,
};
pub use first_account::FirstAccount;
pub use hosts::{
    ArchiveDefault, ArchiveForce, Contact, Feature, Host, NodeMakers, PubsubService, RoomCreators,
    RoomDefaults, RoomService, ban_list,
};
pub use ignored::Ignored;
pub use keepalive::{Keepalive, ProbeKind};
pub use layers::secret_keys;
pub use limits::Limits;
pub use listeners::{
    Accepting, C2sListener, ComponentListener, HealthListener, HttpListener, Listener, Listeners,
    PlainListener, ProxyHeader, S2sListener, TlsMode, WebListener, WebTls,
};
pub use load::{Error, Problem, Sources};
pub use logging::{Level, LogFormat, Logging};
pub use login::{Login, Mechanism, ResourceConflict};
pub use registration::Registration;
pub use reload::Changes;
pub use secret::Secret;
pub use shutdown::Shutdown;
pub use storage::{Engine, Standby, Storage};
pub use stream_management::StreamManagement;
pub use tls::{Tls, TlsVersion};
pub use traffic::{COMPONENTS, OverRate, SERVERS, Traffic, TrafficAssignment, TrafficClass};
pub use uploads::{Addressing, Bucket, UploadPlace, Uploads};
pub use web::Web;

/// Where parts read the configuration that is valid now: `borrow().clone()` gives the [`Arc`].
pub type ConfigWatch = tokio::sync::watch::Receiver<Arc<Config>>;

section! {
    /// The whole configuration.
    pub struct Config {
        /// Where the server keeps its files: database (SQLite), keys, certificates, control socket.
        pub data_directory: PathBuf = PathBuf::from("eider-data"),
        /// Threads that serve clients; 0 takes one per core.
        pub worker_threads: u32 = 0,
        /// The DNS name of this server, if the hosts' own names lead elsewhere: for example `xmpp.example.org` if `example.org` is
        /// a website. It is used in WebSocket, BOSH and upload URLs and as the target of suggested SRV records, and is added to
        /// the first host's certificate. Unset: each host's own name.
        pub public_name: Option<String> = None,
        /// The domains that are served. Naming any replaces the default.
        pub hosts: Vec<Host> = vec![Host::named("localhost")],
        /// The account with which a new service begins.
        pub first_account: FirstAccount = FirstAccount::default(),
        /// Where connections are accepted.
        pub listeners: Listeners = Listeners::default(),
        /// What browsers are served.
        pub web: Web = Web::default(),
        /// TLS of all listeners.
        pub tls: Tls = Tls::default(),
        /// Certificates of a public authority.
        pub acme: Acme = Acme::default(),
        /// How clients log in.
        pub login: Login = Login::default(),
        /// Bounds on what one client, account or the process may hold.
        pub limits: Limits = Limits::default(),
        /// Sessions that outlive their connection (XEP-0198).
        pub stream_management: StreamManagement = StreamManagement::default(),
        /// Probes of silent clients.
        pub keepalive: Keepalive = Keepalive::default(),
        /// Other XMPP servers.
        pub federation: Federation = Federation::default(),
        /// Gateways and other services at domains of their own, which connect by XEP-0114.
        pub components: Vec<ExternalComponent> = Vec::new(),
        /// Who, and from where, may do what.
        pub access: Access = Access::default(),
        /// How much a session may send, and who is served first.
        pub traffic: Traffic = Traffic::default(),
        /// The archive of messages (XEP-0313).
        pub archive: Archive = Archive::default(),
        /// Files that users upload and send each other the addresses of (XEP-0363). Listeners for browsers serve them.
        pub uploads: Uploads = Uploads::default(),
        /// The database.
        pub storage: Storage = Storage::default(),
        /// Several servers that serve as one. Wrong passwords count at all of them together; connections, sessions from
        /// one address and successful logins count at each.
        pub cluster: Cluster = Cluster::default(),
        /// Making accounts from a client (XEP-0077).
        pub registration: Registration = Registration::default(),
        /// The log, on standard error.
        pub logging: Logging = Logging::default(),
        /// Switches for old clients and strict rules.
        pub compatibility: Compatibility = Compatibility::default(),
        /// What happens on SIGTERM.
        pub shutdown: Shutdown = Shutdown::default(),
    }
}

impl Config {
    /// The settings of a host by its prepared domain.
    pub fn host(&self, domain: &str) -> Option<&Host> {
        self.hosts.iter().find(|h| h.name == domain)
    }

    /// The directory of certificates: as configured, else in the data directory.
    pub fn certificate_directory(&self) -> PathBuf {
        match &self.tls.certificate_directory {
            Some(directory) => directory.clone(),
            None => self.data_directory.join("certificates"),
        }
    }

    /// The SQLite file.
    pub fn sqlite_file(&self) -> PathBuf {
        self.data_directory.join("eider.sqlite")
    }

    /// The control socket.
    pub fn control_socket(&self) -> PathBuf {
        control_socket(&self.data_directory)
    }
}

/// The control socket of the server that owns this data directory.
pub fn control_socket(data_directory: &Path) -> PathBuf {
    data_directory.join("eider.sock")
}
