//! The configuration: one file per section, with each option declared once.
//!
//! Later sources override earlier ones: defaults, credentials, the TOML file, the environment, the command line. A [`Config`]
//! is immutable, and a reload replaces it as a whole.
//!
//! The macro `section!` declares a struct of options, each with its documentation and, after `=`, its default. Fields under
//! `derived` are not options: the loader fills them in.
//!
//! An `#[option(…)]` line adds rules to an option or a section. `restart` means that a reload keeps the old value.
//! `member_specific` means that the value may differ between the members of a cluster, so `eider check` does not compare it.
//! `counted_per_member` marks a limit that each member counts separately. `checked_separately` leaves the ranges of a section's
//! numbers to that section's own validation.

mod access;
mod acme;
mod address_syntax;
mod admin;
mod advice;
mod alerts;
mod archive;
mod backup;
mod calls;
mod cluster;
mod cluster_wide;
mod commands;
mod compatibility;
mod components;
mod credentials;
mod declared;
mod federation;
mod file_proxy;
mod first_account;
pub mod hooks;
mod hosts;
mod ignored;
pub mod invitations;
pub mod json_schema;
mod keepalive;
mod layers;
mod limits;
mod listeners;
pub mod load;
mod logging;
mod login;
mod push;
pub mod push_services;
mod ranges;
mod reference;
mod registration;
mod reload;
pub mod render;
mod rules;
mod schema;
pub mod secret;
mod shutdown;
pub mod sources;
mod spam;
mod storage;
mod stored_hosts;
mod stream_management;
mod syntax;
mod tls;
mod together;
mod traffic;
mod uploads;
mod validate;
mod values;
mod web;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use access::{Access, AccessRule, Action};
pub use acme::{Acme, DnsService, Proof};
pub use admin::Admin;
pub use alerts::Alerts;
pub use archive::Archive;
pub use backup::{Backup, BackupPlace};
pub use calls::Calls;
pub use cluster::{Cloud, Cluster};
pub use commands::CustomCommand;
pub use compatibility::Compatibility;
pub use components::{
    Balancing, ExternalComponent, Permission, name_fault as component_name_fault,
};
pub use declared::{DeclaredAccount, DeclaredGroup, DeclaredRoom, DeclaredToken};
pub use eider_aws::secrets::REFERENCE as SECRET_REFERENCE;
pub use federation::{
    Direction, Federation, FederationDomain, FederationRule, ServerProof, is_within,
};
pub use file_proxy::FileProxy;
pub use first_account::FirstAccount;
pub use hooks::{Hook, HookApi, HookEventKind, HookFallback, HookFilter};
pub use hosts::{
    ArchiveDefault, ArchiveForce, Contact, Feature, Host, NodeMakers, PubsubService, RoomCreators,
    RoomDefaults, RoomService, ban_list,
};
pub use ignored::Ignored;
pub use invitations::{Invitations, Inviters};
pub use json_schema::json_schema;
pub use keepalive::{Keepalive, ProbeKind};
pub use layers::{host_secret_keys, secret_keys};
pub use limits::Limits;
pub use listeners::{
    C2sListener, ComponentListener, HealthListener, HttpListener, Listener, ListenerKind,
    ListenerOptions, Listeners, PlainListener, ProxyHeader, S2sListener, TlsMode, WebListener,
    WebTls,
};
pub use load::{Error, Problem, Secrets, Sources};
pub use logging::{Level, LogFormat, Logging};
pub use login::{Login, Mechanism, ResourceConflict};
pub use push::Push;
pub use registration::Registration;
pub use reload::Changes;
use schema::section;
pub use secret::Secret;
pub use shutdown::Shutdown;
pub use spam::Spam;
pub use storage::{Engine, Standby, Storage};
pub use stored_hosts::{HostOptions, HostProblems};
pub use stream_management::StreamManagement;
pub use tls::{Tls, TlsVersion};
pub use together::{KEEP_TOGETHER, domains_kept_together};
pub use traffic::{COMPONENTS, OverRate, SERVERS, Traffic, TrafficAssignment, TrafficClass};
pub use uploads::{Addressing, Bucket, UploadPlace, Uploads};
pub use web::Web;

/// A handle to the current configuration, which changes on reload. `borrow().clone()` returns the [`Arc`].
pub type ConfigWatch = tokio::sync::watch::Receiver<Arc<Config>>;

section! {
    /// The whole configuration.
    pub struct Config {
        /// The directory for the server's files: the SQLite database, keys, certificates and the control socket.
        #[option(restart, member_specific)]
        pub data_directory: PathBuf = PathBuf::from("eider-data"),
        /// The number of threads that serve clients. 0 means one per CPU core.
        #[option(restart, member_specific, counted_per_member)]
        pub worker_threads: u32 = 0,
        /// The DNS name of this server, if the hosts' own names point to another machine: for example `xmpp.example.org` if
        /// `example.org` is a website. It is used in WebSocket, BOSH and upload URLs and as the target of suggested SRV
        /// records, and is added to the first host's certificate. If unset, each host's own name is used.
        pub public_name: Option<String> = None,
        /// The domains to serve (virtual hosts). If you configure a host, the default host `localhost` is not served.
        pub hosts: Vec<Host> = vec![Host::named("localhost")],
        /// An account that is created at the very first start, for unattended installations. It is an ordinary account, and
        /// is not created again if you remove it.
        #[option(member_specific)]
        pub first_account: FirstAccount = FirstAccount::default(),
        /// Accounts that the server creates, and keeps as declared. Keys that are left out are not managed, and removing an
        /// entry deletes nothing.
        pub accounts: Vec<DeclaredAccount> = Vec::new(),
        /// Shared groups that the server creates, and keeps as declared.
        pub groups: Vec<DeclaredGroup> = Vec::new(),
        /// Rooms that the server creates, and keeps as declared.
        pub rooms: Vec<DeclaredRoom> = Vec::new(),
        /// API tokens whose values you choose. A token stops working when its entry is removed or its value changes.
        pub tokens: Vec<DeclaredToken> = Vec::new(),
        /// The addresses and ports on which the server accepts connections.
        pub listeners: Listeners = Listeners::default(),
        /// Settings for browsers: allowed origins, response headers and the web client.
        pub web: Web = Web::default(),
        /// TLS settings for all listeners. Only cipher suites with forward secrecy and authenticated encryption are offered.
        pub tls: Tls = Tls::default(),
        /// Automatic certificates from a certificate authority (CA) such as Let's Encrypt, using ACME (RFC 8555). The server
        /// orders and renews one for every host that has no valid certificate in the certificate directory. In a cluster, one
        /// member orders for all.
        pub acme: Acme = Acme::default(),
        /// Client authentication, and limits on login attempts.
        pub login: Login = Login::default(),
        /// Limits on the resources that a connection, an account or the process may use. A client that exceeds one gets the
        /// error that the specification defines. 0 allows nothing, unless the description says that it means no limit.
        pub limits: Limits = Limits::default(),
        /// Acknowledgements, and resumption of sessions after a lost connection (XEP-0198).
        pub stream_management: StreamManagement = StreamManagement::default(),
        /// Push notifications (XEP-0357), which wake phones whose app is suspended. A host can disable the feature `push`.
        pub push: Push = Push::default(),
        /// Probes that detect dead client connections.
        pub keepalive: Keepalive = Keepalive::default(),
        /// Connections with other XMPP servers (server-to-server, s2s).
        pub federation: Federation = Federation::default(),
        /// Gateways and other external components (XEP-0114), each with its own domain. `eider component add` adds one
        /// without editing the configuration.
        // Components that are added by command reach the members at different times.
        #[option(member_specific)]
        pub components: Vec<ExternalComponent> = Vec::new(),
        /// Webhooks, programs and JIDs that are notified of events, or asked to allow messages, registrations and room joins.
        #[option(checked_separately)]
        pub hooks: Vec<Hook> = Vec::new(),
        /// The targets that hooks from `eider hook add`, the HTTP API and the console may have. By default, none are allowed.
        pub hook_api: HookApi = HookApi::default(),
        /// Your own administrative commands. Each runs a program, and is available with `eider run`, in the HTTP API, in the
        /// console and as an ad-hoc command.
        pub commands: Vec<CustomCommand> = Vec::new(),
        /// Access rules. For each action, the first matching rule decides. If no rule matches, anyone may connect, log in,
        /// register (on hosts with `registration = true`) and send to remote domains, and only the host's `admins` may
        /// administer.
        pub access: Access = Access::default(),
        /// The HTTP API and the web console, which `listeners.http` serves, and the audit log.
        pub admin: Admin = Admin::default(),
        /// Rate limits for sessions, and their priority when the server is overloaded.
        pub traffic: Traffic = Traffic::default(),
        /// The message archive (MAM, XEP-0313). Each host's `archive` options decide which messages are archived.
        pub archive: Archive = Archive::default(),
        /// File uploads (XEP-0363). The web listeners serve the files.
        pub uploads: Uploads = Uploads::default(),
        /// STUN and TURN servers, which audio and video calls need to cross NAT routers and firewalls.
        pub calls: Calls = Calls::default(),
        /// The SOCKS5 proxy (XEP-0065, "proxy65"), which relays file transfers between clients that cannot reach each other.
        pub file_proxy: FileProxy = FileProxy::default(),
        /// The database.
        pub storage: Storage = Storage::default(),
        /// Daily backups, which the server writes, verifies and rotates. In a cluster, one member does that for all.
        pub backup: Backup = Backup::default(),
        /// Several servers (members) that share one PostgreSQL database and act as one service. Failed logins are counted
        /// across the cluster. Connections, sessions per address and successful logins are counted per member.
        #[option(member_specific, checked_separately)]
        pub cluster: Cluster = Cluster::default(),
        /// In-band registration (XEP-0077), with which users create accounts from a client. Each host enables it with its
        /// `registration` option.
        pub registration: Registration = Registration::default(),
        /// Limits on the messages and subscription requests that self-registered accounts send to strangers. Accounts that an
        /// administrator or a directory has created are trusted, and have none.
        pub spam: Spam = Spam::default(),
        /// Invitation links (XEP-0401) and password reset links. Each host's `invitations` option says who may invite.
        pub invitations: Invitations = Invitations::default(),
        /// Alerts about conditions such as a database outage or a full disk. They go to the log, to hooks for the event `alert`,
        /// and to `recipients`.
        pub alerts: Alerts = Alerts::default(),
        /// The log, which goes to standard error. It never contains message bodies or secrets.
        #[option(member_specific)]
        pub logging: Logging = Logging::default(),
        /// Switches for old clients and for strict readings of the specifications.
        pub compatibility: Compatibility = Compatibility::default(),
        /// Graceful shutdown on SIGTERM.
        pub shutdown: Shutdown = Shutdown::default(),
    }
    derived {
        /// The keys of secrets that one source sets both directly and with `_file`. The file's value is used.
        pub overridden_secrets: Vec<String>,
        /// Maps each domain of a host with `keep_together` to that host (see `together.rs`). It includes hosts that are not
        /// served.
        pub kept_together: BTreeMap<String, String>,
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
