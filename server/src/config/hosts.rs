//! Hosts: the domains that are served, each with its own settings.

use eider_xmpp::jid::BareJid;

use super::schema::{choice, section};

section! {
    /// One domain that is served.
    pub struct Host {
        /// The domain: what stands after the @ of its accounts.
        pub name: String = String::new(),
        /// Bare JIDs that may administer this host (ad-hoc commands, XEP-0133).
        pub admins: Vec<String> = Vec::new(),
        /// Features switched off: gone from service discovery, requests for them answered with
        /// `service-unavailable`.
        pub features_off: Vec<Feature> = Vec::new(),
        /// Whether messages are archived for an account that has not chosen for itself.
        pub archive: ArchiveDefault = ArchiveDefault::Always,
        /// Whether the host decides about archiving instead of each account. Owners of rooms decide about theirs, unless it
        /// is "off".
        pub archive_force: ArchiveForce = ArchiveForce::None,
        /// Days after which archived messages go; 0 keeps them for ever. Unset: `archive.retention_days`.
        pub archive_retention_days: Option<u32> = None,
        /// Whether accounts can be made from a client (XEP-0077). See also the section `registration`.
        pub registration: bool = false,
        /// Whether users may log in without an account (SASL ANONYMOUS). They reach only this host, with its rooms and its pubsub
        /// service, and the `anonymous_domains`.
        pub anonymous: bool = false,
        /// Additional domains of this server that anonymous users may reach: other hosts, their services (for example
        /// `conference.example.org`) and gateways. Remote servers are never reachable.
        pub anonymous_domains: Vec<String> = Vec::new(),
        /// Whether a client certificate that names the account logs in (SASL EXTERNAL).
        pub external: bool = false,
        /// Whether messages for an account without a session are kept until it returns (XEP-0160).
        pub offline_messages: bool = true,
        /// Where browsers reach files of this host, as `https://upload.example.org`: a name that leads to listeners for
        /// browsers. Unset: `public_name`, or the host's own name. Addresses that were given before have to go on working.
        pub upload_address: Option<String> = None,
        /// Its group chats.
        pub rooms: RoomService = RoomService::default(),
        /// Its publish-subscribe service.
        pub pubsub: PubsubService = PubsubService::default(),
        /// Further names that its certificate has to stand for, as those that SRV records point to.
        pub further_names: Vec<String> = Vec::new(),
        /// Where to write to when something is wrong (XEP-0157): addresses as mailto:, xmpp: or https:
        pub contact: Contact = Contact::default(),
    }
}

impl Host {
    /// A host of this name with every default.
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

    /// The domains of its services that people elsewhere reach too.
    pub fn service_domains(&self) -> impl Iterator<Item = String> {
        let rooms = self.has(Feature::Rooms).then(|| self.rooms_domain());
        let pubsub = self.has(Feature::Pubsub).then(|| self.pubsub_domain());
        rooms.into_iter().chain(pubsub)
    }

    /// Whether anything may be archived, whoever wants it.
    pub fn archives(&self) -> bool {
        self.has(Feature::Archive) && self.archive_force != ArchiveForce::Off
    }

    /// Whether the feature is on for this host.
    pub fn has(&self, feature: Feature) -> bool {
        !self.features_off.contains(&feature)
    }
}

section! {
    /// Group chats of a host (XEP-0045), and what no owner of one can exceed.
    pub struct RoomService {
        /// What stands before the host's name in the addresses of its rooms. Rooms belong to their address: with another
        /// label there are others.
        pub label: String = "conference".to_owned(),
        /// Who may create rooms. Administrators of the host always may.
        pub creators: RoomCreators = RoomCreators::Local,
        /// The settings with which a new room starts.
        pub defaults: RoomDefaults = RoomDefaults::default(),
        /// Occupants of one room; 50 admins and owners get in beyond it.
        pub occupants: u32 = 5_000,
        /// Old messages shown to who enters a room, at most.
        pub history: u32 = 50,
        /// Rooms of one account: who owns so many makes no further one.
        pub per_account: u32 = 100,
        /// Pubsub nodes whose items ban addresses from all rooms of the host, as `pubsub.example.org/muc_bans_sha256`: an
        /// item's id is the SHA-256 of an account's address or of a domain, in hexadecimal digits. What a list said last holds
        /// while it cannot be reached.
        pub ban_lists: Vec<String> = Vec::new(),
        /// Entries of one such list; those beyond are left out.
        pub ban_list_entries: u32 = 100_000,
        /// How often per minute an account may join one room, register, change its nick or the subject, or invite someone,
        /// and how many rooms it may create. A join does not count if the account sent a message during its previous visit.
        pub changes_per_minute: u32 = 60,
    }
}

section! {
    /// The settings with which a new room starts. Its owner can change them, and existing rooms are not affected.
    pub struct RoomDefaults {
        /// Whether the room is listed in service discovery and search.
        pub public: bool = true,
        /// Whether the room remains after its last occupant leaves.
        pub persistent: bool = false,
        /// Whether only members may join.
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
        pub public_log: bool = true,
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

/// Where a ban list is: the address of its service, and its pubsub node.
pub fn ban_list(text: &str) -> Option<(BareJid, &str)> {
    let (service, node) = text.split_once('/')?;
    let service = BareJid::parse(service).ok()?;
    (!node.is_empty()).then_some((service, node))
}

section! {
    /// Publish-subscribe at a domain of its own (XEP-0060), and what no owner of a node can exceed.
    pub struct PubsubService {
        /// What stands before the host's name in the address of the service. Nodes belong to that address: with another
        /// label there are others.
        pub label: String = "pubsub".to_owned(),
        /// Who may make nodes; administrators of the host always may.
        pub makers: NodeMakers = NodeMakers::Accounts,
        /// Nodes that one account may create. Blogging clients create one for the comments on each post.
        pub per_account: u32 = 10_000,
        /// Items of one node.
        pub items: u32 = 10_000,
        /// Bytes of all items; what comes then is refused with `resource-constraint`.
        pub bytes: u64 = 4 * 1024 * 1024 * 1024,
        /// Subscriptions to one node.
        pub subscriptions: u32 = 1_000_000,
    }
}

section! {
    /// Contact addresses of a host (XEP-0157), each an address with its scheme.
    pub struct Contact {
        /// For reports of abuse.
        pub abuse: Vec<String> = Vec::new(),
        /// For administrators.
        pub admin: Vec<String> = Vec::new(),
        /// For feedback.
        pub feedback: Vec<String> = Vec::new(),
        /// For sales.
        pub sales: Vec<String> = Vec::new(),
        /// For security reports.
        pub security: Vec<String> = Vec::new(),
        /// For support.
        pub support: Vec<String> = Vec::new(),
        /// Where the state of the service is shown.
        pub status: Vec<String> = Vec::new(),
    }
}

choice! {
    /// The archive's default for accounts (XEP-0441).
    pub enum ArchiveDefault {
        /// Everything is archived.
        Always = "always",
        /// Messages with contacts of the roster are archived.
        Roster = "roster",
        /// Nothing is archived.
        Never = "never",
    }
}

choice! {
    /// Whether the host decides about archiving.
    pub enum ArchiveForce {
        /// Each account chooses.
        None = "none",
        /// All messages of accounts are archived, whatever these chose.
        On = "on",
        /// No message is archived, whatever accounts and owners of rooms chose.
        Off = "off",
    }
}

choice! {
    /// Who may make nodes of a publish-subscribe service.
    pub enum NodeMakers {
        /// Accounts of the host.
        Accounts = "accounts",
        /// Administrators of the host alone.
        Admins = "admins",
        /// Whoever reaches the service.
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
        /// XEP-0060: a publish-subscribe service beside that of each account.
        Pubsub = "pubsub",
        /// XEP-0363: HTTP File Upload.
        Uploads = "uploads",
        /// XEP-0202: Entity Time.
        Time = "time",
        /// XEP-0050: Ad-Hoc Commands.
        Commands = "commands",
        /// XEP-0077: In-Band Registration: password change and account removal too.
        Registration = "registration",
    }
}
