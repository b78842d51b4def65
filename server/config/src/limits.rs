//! The `[limits]` section: limits on the resources that a connection, an account or the process may use.

use crate::schema::section;

section! {
    /// Resource limits. 0 allows nothing, unless the description says that it means no limit.
    pub struct Limits {
        /// Maximum size of a stanza before login.
        // RFC 6120 §13.12: no maximum below 10,000 bytes.
        #[option(counted_per_item, range(10_000..=1 << 20))]
        pub stanza_bytes_before_login: u32 = 16 * 1024,
        /// Maximum size of a stanza after login. It is announced to clients (XEP-0478).
        // RFC 6120 §13.12: no maximum below 10,000 bytes.
        #[option(counted_per_item, range(10_000..=16 << 20))]
        pub stanza_bytes: u32 = 256 * 1024,
        /// Maximum nesting depth of XML elements in a stanza.
        #[option(counted_per_item, range(8..=1_000))]
        pub element_depth: u32 = 64,
        /// Maximum XML elements in a stanza.
        #[option(counted_per_item, range(64..=1 << 20))]
        pub elements_per_stanza: u32 = 8_192,
        /// Maximum attributes of an XML element, including namespace declarations.
        #[option(counted_per_item, range(16..=4_096))]
        pub attributes_per_element: u32 = 128,
        /// Maximum connections that have not logged in yet, on all listeners together.
        #[option(counted_per_member, at_least(1), member_specific)]
        pub connections_before_login: u32 = 50_000,
        /// Maximum connections from one IP address (IPv6: one /64) that have not logged in yet. 0 means no limit.
        #[option(counted_per_member)]
        pub connections_before_login_per_address: u32 = 20_000,
        /// Maximum bytes that a connection may send before it logs in.
        #[option(counted_per_connection)]
        pub bytes_before_login: u32 = 64 * 1024,
        /// Maximum bytes received from the connections of one IP address (IPv6: one /64) that have not logged in yet. 0 means
        /// no limit.
        #[option(counted_per_member)]
        pub bytes_before_login_per_address: u64 = 64 * 1024 * 1024,
        /// Maximum bytes received from all connections that have not logged in yet. 0 means no limit.
        #[option(counted_per_member, member_specific)]
        pub bytes_before_login_total: u64 = 256 * 1024 * 1024,
        /// Maximum sessions per account, including disconnected ones that can be resumed. A new session replaces the one that
        /// has been disconnected longest. If all are connected, it is refused with `resource-constraint`.
        #[option(counted_per_cluster, at_least(1))]
        pub sessions_per_account: u32 = 50,
        /// Maximum sessions from one IP address (IPv6: one /64). 0 means no limit.
        #[option(counted_per_member)]
        pub sessions_per_address: u32 = 20_000,
        /// Memory that the server may use. From 85% of it, new sessions are refused with `resource-constraint`. If unset, it is
        /// the memory that the server's cgroup and the machine leave for it. 0 means no limit.
        #[option(counted_per_member, member_specific)]
        pub memory_bytes: Option<u64> = None,
        /// Maximum stanzas received from a session and not yet handled. At the limit, the server pauses reading.
        #[option(counted_per_connection, at_least(1))]
        pub session_inbox_stanzas: u32 = 256,
        /// Maximum bytes received from a session and not yet handled. At the limit, the server pauses reading.
        #[option(counted_per_connection)]
        pub session_inbox_bytes: u32 = 512 * 1024,
        /// Maximum bytes from other senders that are queued for a session or not yet acknowledged by it (XEP-0198). Above the
        /// limit, stored messages are delivered later, and other stanzas are refused or dropped. Responses to the session's
        /// own requests have a separate allowance of the same size; above it, no more requests are answered.
        #[option(counted_per_connection)]
        pub session_queue_bytes: u32 = 512 * 1024,
        /// Seconds after which a client is disconnected if it reads none of the data waiting for it, or acknowledges nothing
        /// while its queue is full.
        #[option(at_least(1))]
        pub write_timeout_seconds: u32 = 60,
        /// Maximum contacts in a roster.
        #[option(counted_per_cluster)]
        pub roster_items: u32 = 10_000,
        /// Maximum roster groups per contact.
        #[option(counted_per_item)]
        pub roster_groups_per_item: u32 = 32,
        /// Maximum JIDs in an account's block list.
        #[option(counted_per_cluster)]
        pub blocked_jids: u32 = 5_000,
        /// Maximum items in all privacy lists of an account (XEP-0016), apart from its block list.
        #[option(counted_per_cluster)]
        pub privacy_list_items: u32 = 1_000,
        /// Maximum spam and abuse reports kept per host (`eider report list`). Closed ones are deleted first.
        #[option(counted_per_cluster)]
        pub abuse_reports: u32 = 10_000,
        /// Maximum unanswered presence subscription requests per account.
        #[option(counted_per_cluster)]
        pub pending_requests: u32 = 200,
        /// Maximum size of a stored subscription request. A larger one is stored without its payloads.
        #[option(counted_per_item)]
        pub pending_request_bytes: u32 = 16 * 1024,
        /// Maximum JIDs to which a session is available through directed presence. This includes the rooms that it has
        /// joined.
        #[option(counted_per_connection)]
        pub directed_presences: u32 = 2_000,
        /// Maximum offline messages for an account that does not archive messages.
        #[option(counted_per_cluster)]
        pub offline_messages: u32 = 1_000,
        /// Maximum total size of the offline messages for an account that does not archive messages.
        #[option(counted_per_cluster)]
        pub offline_bytes: u64 = 16 * 1024 * 1024,
        /// Maximum archived messages that none of an offline account's clients has received yet. Additional messages are
        /// refused. If `archive.quota_messages` is lower, that limit applies.
        #[option(counted_per_cluster)]
        pub offline_archived_messages: u32 = 10_000,
        /// Maximum total size of the archived messages that none of an offline account's clients has received yet.
        #[option(counted_per_cluster)]
        pub offline_archived_bytes: u64 = 256 * 1024 * 1024,
        /// Maximum PEP nodes per account.
        #[option(counted_per_cluster)]
        pub pep_nodes: u32 = 500,
        /// Maximum items per PEP node. Read positions (XEP-0490), marks of encrypted chats and a backup of message keys can
        /// always have 100,000.
        #[option(counted_per_cluster)]
        pub pep_items: u32 = 1_000,
        /// Maximum size of a PEP item.
        #[option(counted_per_item)]
        pub pep_item_bytes: u32 = 256 * 1024,
        /// Maximum total size of an account's PEP items. Additional items are refused with `resource-constraint`. A backup of
        /// message keys is counted separately, and may have half this size.
        #[option(counted_per_cluster)]
        pub pep_bytes: u64 = 64 * 1024 * 1024,
        /// Maximum subscriptions per PEP node.
        #[option(counted_per_cluster)]
        pub pep_subscriptions: u32 = 1_000,
        /// Maximum subscriptions that one account and its resources may have to one PEP node.
        #[option(counted_per_cluster)]
        pub pep_subscriptions_per_account: u32 = 10,
        /// Maximum total size of an account's private XML storage (XEP-0049), including namespaces and names. Additional data
        /// is refused with `resource-constraint`.
        #[option(counted_per_cluster)]
        pub private_bytes: u32 = 1024 * 1024,
        /// Maximum size of a vCard (XEP-0054).
        #[option(counted_per_item)]
        pub vcard_bytes: u32 = 256 * 1024,
        /// Maximum size of an account's preferences, such as its archiving preferences.
        #[option(counted_per_cluster)]
        pub preferences_bytes: u32 = 64 * 1024,
        /// Maximum entries in the cache of entity capabilities (XEP-0115).
        #[option(restart, counted_per_member, at_least(1), member_specific)]
        pub caps_cache_entries: u32 = 20_000,
        /// Maximum accounts whose block list, preferences and subscriptions are cached in memory.
        #[option(restart, counted_per_member, at_least(1), member_specific)]
        pub account_cache_entries: u32 = 100_000,
        /// Maximum messages from all sessions that are waiting to be written to the database. Additional messages are refused
        /// with `resource-constraint`.
        #[option(restart, counted_per_member, at_least(1), member_specific)]
        pub archive_queue_stanzas: u32 = 20_000,
        /// Maximum total size of the messages that are waiting to be written to the database. Additional messages are refused
        /// with `resource-constraint`.
        #[option(restart, counted_per_member, member_specific)]
        pub archive_queue_bytes: u64 = 128 * 1024 * 1024,
        /// Maximum unfinished ad-hoc commands (XEP-0050) kept per session. An additional one replaces the oldest.
        #[option(counted_per_connection)]
        pub commands_per_session: u32 = 4,
    }
}

impl Limits {
    /// The maximum number of one sender's stanzas in progress.
    pub fn stanzas_in_progress_max(&self) -> usize {
        (self.session_inbox_stanzas as usize).max(256)
    }

    /// An upper bound on the stanzas of a session that are stored, but not yet counted by its mirror (its standby copy on another
    /// cluster member). It covers those in progress, as many that are not reported yet, and a margin for reports in transit. It
    /// therefore also bounds the stored stanzas that a client resends after a failover.
    pub fn uncounted(&self) -> usize {
        4 * self.stanzas_in_progress_max()
    }
}
