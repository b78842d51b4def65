//! The `[[hosts]]` sections: the domains that this server serves (virtual hosts), each with its own settings and services.

use eider_xmpp::jid::BareJid;

use crate::Inviters;
use crate::schema::{choice, section};
use crate::sources::SourceSettings;

section! {
    /// One domain that is served.
    pub struct Host {
        /// The domain, which is the part after the @ in its accounts' addresses.
        pub name: String = String::new(),
        /// Accounts (bare JIDs) that may administer this host with ad-hoc commands (XEP-0133).
        pub admins: Vec<String> = Vec::new(),
        /// Whether administrators also get the ad-hoc commands that list users, show their rosters and IP addresses, send
        /// announcements, edit `admins`, `blocklist` and `allowlist` and, if they administer every host, restart or shut down the
        /// service. Otherwise they can only change accounts, close sessions, and count registered and online users.
        pub extended_admin_commands: bool = false,
        /// Whether administrators can log in to the web console with their password. They then have every scope for this host,
        /// except reading archives.
        pub console_login: bool = false,
        /// Features to disable. They are removed from service discovery, and requests for them get `service-unavailable`.
        pub features_off: Vec<Feature> = Vec::new(),
        /// Which messages are archived for accounts that have not set their own preference.
        pub archive: ArchiveDefault = ArchiveDefault::Always,
        /// Overrides the archiving preferences of accounts and rooms. Changing it deletes nothing that is stored.
        pub archive_force: ArchiveForce = ArchiveForce::None,
        /// Days after which this host's archived messages are deleted. 0 keeps them forever. If unset,
        /// `archive.retention_days` applies.
        pub archive_retention_days: Option<u32> = None,
        /// Maximum accounts, however they are created. Existing accounts stay if there are more. If unset, there is no limit.
        #[option(counted_per_cluster)]
        pub max_accounts: Option<u32> = None,
        /// Maximum total size of the files that the host's accounts have uploaded. If unset, only each account has a quota.
        #[option(counted_per_cluster)]
        pub upload_quota_bytes: Option<u64> = None,
        /// Maximum bytes that the file transfer proxy relays for the host's accounts per calendar month. 0 means no limit.
        #[option(counted_per_cluster)]
        pub file_proxy_monthly_bytes: u64 = 0,
        /// The traffic class of the host's sessions, including its administrators. A rule in `traffic.assign` takes precedence.
        pub traffic_class: Option<String> = None,
        /// Whether the host is cut off from this server's other hosts. No stanza passes between their accounts, rooms and pubsub
        /// services, in either direction. Remote servers and gateways stay reachable.
        pub isolated: bool = false,
        /// Whether a cluster serves all the host's accounts, rooms and pubsub nodes on one member, which saves
        /// traffic for a small host. Only `eider host add` can set this, for a new host, and it cannot be changed later.
        pub keep_together: bool = false,
        /// Addresses and domains outside the host with which its accounts and services cannot communicate. A domain includes its
        /// subdomains. The list can have up to 1,000 entries.
        pub blocklist: Vec<String> = Vec::new(),
        /// If this list has entries, the host's accounts and services can communicate only with each other and with these
        /// addresses and domains. It does not override `isolated`, `blocklist` or `federation.rules`.
        pub allowlist: Vec<String> = Vec::new(),
        /// Whether users can create accounts from a client (XEP-0077). The `registration` section has the limits.
        pub registration: bool = false,
        /// Whether registration without an invitation requires a CAPTCHA (XEP-0158).
        pub registration_captcha: bool = false,
        /// Whether an account that is registered without an invitation stays disabled until an administrator enables it. The
        /// host's `admins` get a message about each.
        pub registration_approval: bool = false,
        /// Who may create invitation links. An invitation creates an account even if `registration` is false.
        pub invitations: Inviters = Inviters::Admins,
        /// Whether users may log in without an account (SASL ANONYMOUS). They reach only this host, with its rooms and its pubsub
        /// service, and the `anonymous_domains`.
        pub anonymous: bool = false,
        /// Additional domains of this server that anonymous users may reach: other hosts, their services (for example
        /// `conference.example.org`) and gateways. Remote servers are never reachable.
        pub anonymous_domains: Vec<String> = Vec::new(),
        /// Whether clients can log in with a certificate that names their account (SASL EXTERNAL). It needs
        /// `tls.client_ca_file`.
        pub external: bool = false,
        /// Whether messages for an offline account are stored until it logs in (XEP-0160).
        pub offline_messages: bool = true,
        /// Whether administrators also lose the text of a retracted one-to-one message (XEP-0424) or a deleted chat. Users always
        /// lose it. If false, it is kept for administrators while `archive_force` is "on" or `archive.admin_access` is set.
        pub erase_retracted: bool = false,
        /// Whether `/chat` reads and answers end-to-end encrypted messages (OMEMO). If false, the invitation page asks app users
        /// to turn encryption off. Apps can still encrypt between each other, and so can Converse.js with `web.omemo_directory`.
        pub chat_encryption: bool = true,
        /// Whether users can make and take audio and video calls in `/chat`. Calls between other apps are not affected. Most
        /// calls across the internet need the relay in the `calls` section.
        pub chat_calls: bool = true,
        /// Seconds after which contacts see a disconnected session, such as that of a sleeping phone, as offline. It stays in its
        /// rooms, and can still be called, woken and resumed. 0 shows it as online until it expires.
        pub show_offline_after_seconds: u32 = 300,
        /// The base URL of this host's uploaded files, for example `https://upload.example.org`. It must reach a web
        /// listener. If unset, `public_name` or the host's own name is used. If you change it, keep the old URL working for
        /// links that were already sent.
        pub upload_address: Option<String> = None,
        /// The directory, database or service that has the host's users and their passwords. Only the configuration file can
        /// set this, not `eider host`.
        #[option(checked_separately)]
        pub source: SourceSettings = SourceSettings::default(),
        /// The host's group chat service (MUC, XEP-0045). Room owners cannot exceed these limits.
        pub rooms: RoomService = RoomService::default(),
        /// The host's publish-subscribe service (XEP-0060). Node owners cannot exceed these limits.
        pub pubsub: PubsubService = PubsubService::default(),
        /// Additional DNS names to include in the host's certificate, for example the targets of its SRV records.
        pub additional_names: Vec<String> = Vec::new(),
        /// The host's published contact addresses (XEP-0157). Each is a `mailto:`, `xmpp:` or `https:` URI.
        pub contact: Contact = Contact::default(),
    }
    derived {
        /// Whether it comes from the database instead of the configuration file.
        pub is_stored: bool,
    }
}

impl crate::Config {
    /// The nodes of a pubsub service that any host or federation rule names as a ban list.
    pub fn ban_lists_at(&self, service: &str) -> Vec<String> {
        let of_rooms = self.hosts.iter().flat_map(|host| &host.rooms.ban_lists);
        let rules = self.federation.rules.iter();
        let of_rules = rules.flat_map(|rule| &rule.ban_lists);
        of_rooms
            .chain(of_rules)
            .filter_map(|list| ban_list(list))
            .filter(|(at, _)| at.as_str() == service)
            .map(|(_, node)| node.to_owned())
            .collect()
    }

    /// Whether the texts that a host's accounts delete from their chats are kept for administrators.
    pub fn keeps_deleted_text(&self, host: &Host) -> bool {
        let is_read = host.archive_force == ArchiveForce::On || self.archive.admin_access;
        is_read && !host.erase_retracted
    }
}

impl Host {
    /// A host with this name and default settings.
    pub fn named(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            ..Self::default()
        }
    }

    /// The domain of its rooms.
    pub fn rooms_domain(&self) -> String {
        format!("{}.{}", self.rooms.label, self.name)
    }

    /// The domain of its publish-subscribe service.
    pub fn pubsub_domain(&self) -> String {
        format!("{}.{}", self.pubsub.label, self.name)
    }

    /// The domains of the host's enabled group chat and pubsub services, which remote users can also reach.
    pub fn service_domains(&self) -> impl Iterator<Item = String> {
        let rooms = self.has(Feature::Rooms).then(|| self.rooms_domain());
        let pubsub = self.has(Feature::Pubsub).then(|| self.pubsub_domain());
        rooms.into_iter().chain(pubsub)
    }

    /// Whether the host allows archiving at all. Accounts and rooms can have their own preferences.
    pub fn archives(&self) -> bool {
        self.has(Feature::Archive) && self.archive_force != ArchiveForce::Off
    }

    /// Whether the host archives messages even against the wishes of senders, recipients and room owners.
    pub fn archives_everything(&self) -> bool {
        self.has(Feature::Archive) && self.archive_force == ArchiveForce::On
    }

    /// Whether the feature is on for this host.
    pub fn has(&self, feature: Feature) -> bool {
        !self.features_off.contains(&feature)
    }
}

section! {
    /// A host's group chat service (XEP-0045), with the limits that room owners cannot exceed.
    pub struct RoomService {
        /// The subdomain of the service, as in `conference.example.org`. Rooms belong to their address, so after a change the
        /// existing rooms are no longer reachable.
        pub label: String = "conference".to_owned(),
        /// Who may create rooms. Administrators of the host always may.
        pub creators: RoomCreators = RoomCreators::Accounts,
        /// Whether a new room admits nobody else until its creator has configured it (XEP-0045 §10.1). Set it to false for bots
        /// and load generators that never configure their rooms.
        pub lock_new: bool = true,
        /// The initial settings of new rooms. Owners can change them, and existing rooms are not affected.
        pub defaults: RoomDefaults = RoomDefaults::default(),
        /// Maximum occupants per room. Up to 50 admins and owners can join a full room.
        #[option(counted_per_cluster)]
        pub occupants: u32 = 5_000,
        /// Maximum earlier messages sent to a user who joins a room.
        #[option(counted_per_item)]
        pub history: u32 = 50,
        /// Whether accounts can subscribe to rooms (MUC/Sub), to send and receive messages without joining. It must be on for
        /// the hosts of both the room and the account.
        pub subscriptions: bool = false,
        /// Maximum missed messages per room that a subscriber gets at login, not counting read markers and receipts. A session
        /// that has missed more cannot be resumed.
        #[option(counted_per_item)]
        pub replay_messages: u32 = 100,
        /// Maximum rooms per account. An account that owns this many cannot create another, unless it is one of `admins`.
        #[option(counted_per_cluster)]
        pub per_account: u32 = 100,
        /// Pubsub nodes whose items ban users from all rooms of the host, for example `pubsub.example.org/muc_bans_sha256`.
        /// Each item's ID is the hexadecimal SHA-256 of a bare JID or a domain. While a list is unreachable, its last known
        /// content applies.
        pub ban_lists: Vec<String> = Vec::new(),
        /// Maximum entries per ban list. Additional entries are ignored.
        #[option(counted_per_item)]
        pub ban_list_entries: u32 = 100_000,
        /// How often per minute an account may join one room, register, change its nickname or the subject, or invite
        /// someone. A join does not count if the account sent a message during its previous visit. It also limits the rooms
        /// that an account may create per minute, which each cluster member counts separately. Moderation, invitations by a room's
        /// local admins and owners, and rooms that the host's `admins` create do not count.
        #[option(counted_per_cluster)]
        pub changes_per_minute: u32 = 60,
    }
}

section! {
    /// The settings with which a new room starts. Its owner can change them, and existing rooms are not affected.
    pub struct RoomDefaults {
        /// Whether a room that a client creates is listed in service discovery and search.
        pub public: bool = true,
        /// Whether the room remains after its last occupant leaves.
        pub persistent: bool = false,
        /// Whether only members may join a room that a client creates.
        pub members_only: bool = false,
        /// Whether non-members need a moderator's permission to send messages.
        pub moderated: bool = false,
        /// Whether every occupant sees real JIDs, instead of only moderators. End-to-end encryption needs this.
        pub non_anonymous: bool = false,
        /// Whether participants may change the subject.
        pub change_subject: bool = false,
        /// Whether members may invite others to a members-only room.
        pub allow_invites: bool = false,
        /// Whether messages are archived, if the host allows archives.
        pub archive: bool = true,
        /// Whether anyone may read the archive of an open room without joining it.
        pub public_log: bool = false,
    }
}

choice! {
    /// Who may create rooms.
    pub enum RoomCreators {
        /// Only administrators of the host.
        Admins = "admins",
        /// Accounts of this host.
        Accounts = "accounts",
        /// Accounts of any host of this server.
        Local = "local",
        /// Anyone who can reach the service, including users of other servers.
        Anyone = "anyone",
    }
}

/// Parses the address of a ban list, `SERVICE/NODE`, into the pubsub service and the node.
pub fn ban_list(text: &str) -> Option<(BareJid, &str)> {
    let (service, node) = text.split_once('/')?;
    let service = BareJid::parse(service).ok()?;
    (!node.is_empty()).then_some((service, node))
}

section! {
    /// A host's publish-subscribe service (XEP-0060), with the limits that node owners cannot exceed.
    pub struct PubsubService {
        /// The subdomain of the service, as in `pubsub.example.org`. Nodes belong to that address, so after a change the
        /// existing nodes are no longer reachable.
        pub label: String = "pubsub".to_owned(),
        /// Who may create nodes. Administrators of the host always may.
        pub creators: NodeMakers = NodeMakers::Accounts,
        /// Maximum nodes that one account may create. Blogging clients create one for the comments on each post. It does not
        /// apply to `admins` and trusted components.
        #[option(counted_per_cluster)]
        pub per_account: u32 = 10_000,
        /// Maximum items per node.
        #[option(counted_per_cluster)]
        pub items: u32 = 10_000,
        /// Maximum total size of all items in the service. Additional items are refused with `resource-constraint`.
        #[option(counted_per_cluster)]
        pub bytes: u64 = 4 * 1024 * 1024 * 1024,
        /// Maximum subscriptions per node.
        #[option(counted_per_cluster)]
        pub subscriptions: u32 = 1_000_000,
    }
}

section! {
    /// The contact addresses of a host (XEP-0157), as URIs.
    pub struct Contact {
        /// Addresses for abuse reports.
        pub abuse: Vec<String> = Vec::new(),
        /// Addresses of the administrators.
        pub admin: Vec<String> = Vec::new(),
        /// Addresses for feedback.
        pub feedback: Vec<String> = Vec::new(),
        /// Addresses for sales enquiries.
        pub sales: Vec<String> = Vec::new(),
        /// Addresses for security reports.
        pub security: Vec<String> = Vec::new(),
        /// Addresses for user support.
        pub support: Vec<String> = Vec::new(),
        /// Addresses of the service's status page.
        pub status: Vec<String> = Vec::new(),
    }
}

choice! {
    /// The archive's default for accounts (XEP-0441).
    pub enum ArchiveDefault {
        /// All messages.
        Always = "always",
        /// Only messages exchanged with contacts in the roster.
        Roster = "roster",
        /// No messages.
        Never = "never",
    }
}

choice! {
    /// Whether the host decides about archiving.
    pub enum ArchiveForce {
        /// Each account chooses.
        None = "none",
        /// Every message with a body from an app or a remote server is archived, regardless of preferences and hints.
        On = "on",
        /// Messages are stored only until they are delivered, and rooms have no history.
        Off = "off",
    }
}

choice! {
    /// Who may make nodes of a publish-subscribe service.
    pub enum NodeMakers {
        /// Accounts of the host.
        Accounts = "accounts",
        /// Only administrators of the host.
        Admins = "admins",
        /// Anyone who can reach the service.
        Anyone = "anyone",
    }
}

choice! {
    /// A feature that a host can be without.
    pub enum Feature {
        /// Rosters and subscriptions (RFC 6121 §2, §3).
        Roster = "roster",
        /// Presence (RFC 6121 §4).
        Presence = "presence",
        /// XEP-0313: Message Archive Management.
        Archive = "archive",
        /// XEP-0431: full text search in the archive.
        FullText = "full-text",
        /// XEP-0191: Blocking Command.
        Blocking = "blocking",
        /// XEP-0016: Privacy Lists, with XEP-0126.
        PrivacyLists = "privacy-lists",
        /// XEP-0186: Invisible Command.
        Invisible = "invisible",
        /// XEP-0280: Message Carbons.
        Carbons = "carbons",
        /// XEP-0198: Stream Management.
        StreamManagement = "stream-management",
        /// XEP-0352: Client State Indication.
        ClientState = "client-state",
        /// XEP-0163: Personal Eventing Protocol.
        Pep = "pep",
        /// XEP-0049: Private XML Storage.
        Private = "private",
        /// XEP-0054: vcard-temp, with XEP-0153.
        Vcard = "vcard",
        /// XEP-0012: Last Activity.
        LastActivity = "last-activity",
        /// XEP-0092: Software Version.
        Version = "version",
        /// XEP-0199: XMPP Ping.
        Ping = "ping",
        /// XEP-0045: Multi-User Chat.
        Rooms = "rooms",
        /// XEP-0060: the host's publish-subscribe service, which is separate from PEP.
        Pubsub = "pubsub",
        /// XEP-0363: HTTP File Upload.
        Uploads = "uploads",
        /// XEP-0065: the SOCKS5 proxy for file transfers, if `file_proxy.enabled` is set.
        FileProxy = "file-proxy",
        /// XEP-0202: Entity Time.
        Time = "time",
        /// XEP-0050: Ad-Hoc Commands.
        Commands = "commands",
        /// XEP-0077: In-Band Registration, including password changes and account removal.
        Registration = "registration",
        /// XEP-0357: Push Notifications.
        Push = "push",
        /// XEP-0055: the user search.
        Search = "search",
    }
}
