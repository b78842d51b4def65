//! All metrics of the server, in OpenMetrics format. Counting an event costs one atomic addition. The help texts and
//! `docs/reference/metrics.md` are generated from the declarations here.

pub mod charts;
pub mod conditions;
mod families;
mod heap;
pub mod history;
mod hosts;
pub mod memory;
mod process;
mod sampled;
mod values;

use std::sync::OnceLock;
use std::sync::atomic::AtomicI64;
use std::time::Duration;

use eider_xmpp::error::{StanzaError, StreamError};
use eider_xmpp::stanza::Kind;
use parking_lot::Mutex;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;

use self::families::Families;
pub use self::families::{Aggregation, Description, describe, reference};
pub use self::hosts::HostCounters;
pub use self::process::resident_bytes;
pub use self::sampled::Sampled;
pub use self::values::{Sample, Values};
use crate::waiting::{self, Queue};

/// A gauge of whole numbers.
pub type Level = Gauge<i64, AtomicI64>;

type OneLabel = [(&'static str, &'static str); 1];
type TwoLabels = [(&'static str, &'static str); 2];

/// Increments a gauge until it is dropped, which includes a panic.
#[derive(Debug)]
pub struct Counted(Level);

impl Counted {
    /// Increments the gauge.
    pub fn new(level: &Level) -> Self {
        level.inc();
        Counted(level.clone())
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.dec();
    }
}

/// A gauge that only cluster members export.
pub type MemberLevel = Family<[(&'static str, &'static str); 0], Level>;

/// One metric for each kind of stanza.
#[derive(Debug, Clone, Default)]
pub struct ByKind<M> {
    /// Messages.
    pub message: M,
    /// Presences.
    pub presence: M,
    /// IQ stanzas.
    pub iq: M,
}

impl<M> ByKind<M> {
    /// The metric for this kind.
    pub fn of(&self, kind: Kind) -> &M {
        match kind {
            Kind::Message => &self.message,
            Kind::Presence => &self.presence,
            Kind::Iq => &self.iq,
        }
    }
}

/// How a login attempt ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoginOutcome {
    /// Logged in.
    Success,
    /// Wrong credentials, or no such account.
    Refused,
    /// Too many attempts; told to wait.
    Throttled,
    /// Refused by an access rule, a limit or because the account is disabled.
    Forbidden,
    /// Given up or broken off by the client.
    Aborted,
    /// The database or the account source did not answer.
    Unavailable,
}

impl LoginOutcome {
    fn as_str(self) -> &'static str {
        match self {
            Self::Success => "success",
            Self::Refused => "refused",
            Self::Throttled => "throttled",
            Self::Forbidden => "forbidden",
            Self::Aborted => "aborted",
            Self::Unavailable => "unavailable",
        }
    }
}

/// Connections of one pool of the database.
#[derive(Debug, Clone)]
pub struct PoolLevels {
    /// Connections in use.
    pub busy: Level,
    /// Connections open.
    pub open: Level,
}

type Sampler = Box<dyn Fn(&Metrics) + Send + Sync>;

/// Declares [`Metrics`]: a field's documentation is its help text, its name the metric's. The values of several members are
/// summed, unless another [`Aggregation`] follows `=>`.
macro_rules! metrics {
    ($(
        #[doc = $doc:literal]
        $vis:vis $field:ident : $ty:ty = $make:ident $(($($arg:expr),+))? $(=> $across:ident)?
    ),* $(,)?) => {
        /// All metrics. They are created once at startup, and shared as `Arc<Metrics>`.
        pub struct Metrics {
            $( #[doc = $doc] $vis $field: $ty, )*
            /// This member's id. It stays empty on a single server.
            pub member: OnceLock<String>,
            /// The recent values of the charts.
            pub recent: history::Recent,
            hosts: hosts::Hosts,
            memory: memory::Meter,
            samplers: Mutex<Vec<Sampler>>,
            families: Families,
        }

        impl Metrics {
            /// All metrics at zero.
            pub fn new() -> Self {
                let mut families = Families::new();
                $(
                    let $field = families.$make(stringify!($field), $doc $(, $($arg),+)?);
                    $( families.combine_last(Aggregation::$across); )?
                )*
                Self {
                    $( $field, )*
                    member: OnceLock::new(),
                    recent: history::Recent::default(),
                    hosts: hosts::Hosts::default(),
                    memory: memory::Meter::default(),
                    samplers: Mutex::default(),
                    families,
                }
            }
        }
    };
}

// After `=` comes the method of `Families` that creates the metric. Its arguments are the names of the labels, or for a histogram
// the first bucket's bound and the number of buckets, each twice as high as the last. `sampled` is a gauge and `sampled_total` a
// counter, whose values an `on_scrape` function sets again for each scrape.
metrics! {
    /// Open connections, logged in or not.
    pub connections: Level = level,
    /// Always 1, with the version of the running binary.
    build_info: Sampled = sampled(&["version"]),
    /// Requests to the HTTP API, by operation and result.
    api_calls: Family<TwoLabels, Counter> = family(&["operation", "result"]),
    /// Logins that wait because the database is overloaded.
    pub logins_waiting: Level = level,
    /// Sessions under 30 seconds old that wait for a request, such as joining a room.
    pub sessions_catching_up: Level = level,
    /// Open connections that have not logged in yet.
    pub connections_before_login: Level = level,
    /// Connections accepted.
    pub connections_accepted: Counter = counter,
    /// Successful TLS handshakes.
    pub tls_handshakes: Counter = counter,
    /// Failed TLS handshakes.
    pub tls_failures: Counter = counter,
    /// Client sessions, including those that are waiting to be resumed.
    pub sessions: Level = level,
    /// Sessions that have lost their connection and are waiting to be resumed (XEP-0198).
    pub sessions_waiting: Level = level,
    /// Sessions started.
    pub sessions_started: Counter = counter,
    /// Sessions resumed (XEP-0198).
    pub resumptions: Counter = counter,
    /// Failed attempts to resume a session.
    pub resumption_failures: Counter = counter,
    /// Connections that stayed open when their session's home failed, and continued at this cluster member.
    pub streams_followed: Counter = counter,
    /// Stanzas received from clients, by kind: message, presence or iq.
    pub stanzas_in: ByKind<Counter> = stanzas,
    /// Stanzas sent to clients, by kind: message, presence or iq.
    pub stanzas_out: ByKind<Counter> = stanzas,
    /// Bytes of XML received from clients.
    pub bytes_in: Counter = counter,
    /// Bytes of XML sent to clients.
    pub bytes_out: Counter = counter,
    /// Bytes of stanzas that are queued for sessions and have not been picked up yet.
    pub queue_bytes: Level = level,
    /// Bytes of stanzas that sessions have not sent yet, or that clients have not acknowledged yet (XEP-0198).
    pub held_bytes: Level = level,
    /// Stanzas waiting to be written to the database.
    pub archive_queue_stanzas: Level = level,
    /// Duration of the database commits that store messages, in seconds.
    pub commit_seconds: Histogram = histogram(0.000_1, 18),
    /// Messages stored per database commit.
    pub commit_messages: Histogram = histogram(1.0, 14),
    /// Failed database commits of messages.
    pub commit_failures: Counter = counter,
    /// Messages stored as pending delivery to an account.
    pub debts_made: Counter = counter,
    /// Pending deliveries cleared because the message was received.
    pub debts_cleared: Counter = counter,
    /// Rooms loaded in memory because they have occupants or were used recently.
    pub rooms: Level = level,
    /// Stanzas broadcast in rooms, counted once for each receiving client.
    pub room_deliveries: Counter = counter,
    /// Bytes of stanzas, responses and session mirrors sent to other members, excluding forwarded client connections.
    pub between_homes_bytes: Counter = counter,
    /// Requests, responses, stanzas and mirror updates sent to other members, excluding forwarded client connections.
    pub peer_messages: Counter = counter,
    /// Writes to the links with other members. One write can carry many messages, and the data of many forwarded connections.
    pub peer_writes: Counter = counter,
    /// Entries in the subscribed ban lists.
    pub ban_list_entries: Level = level => Max,
    /// Open federation streams, by direction and by how the remote server was authenticated.
    server_streams: Family<TwoLabels, Level> = family(&["direction", "proof"]),
    /// Stanzas in memory that are queued for remote servers, or that those servers have not confirmed yet.
    pub server_waiting_stanzas: Level = level,
    /// Age of the oldest stanza that is queued for a remote server, in seconds.
    pub server_oldest_seconds: Level = level => Max,
    /// Failed attempts to connect to a remote server, by cause.
    server_failures: Family<OneLabel, Counter> = family(&["cause"]),
    /// Relay ports (allocations) in use on the built-in TURN server.
    pub turn_allocations: Level = level,
    /// Packets relayed for calls. A packet between two clients of the same relay counts twice.
    pub turn_packets: Counter = counter,
    /// Bytes relayed for calls.
    pub turn_bytes: Counter = counter,
    /// File transfers through the SOCKS5 proxy that have ended.
    pub file_proxy_transfers: Counter = counter,
    /// Bytes relayed by the SOCKS5 proxy.
    pub file_proxy_bytes: Counter = counter,
    /// Push notifications, by outcome: accepted, refused, failed (retried later), expired or dropped.
    push_notifications: Family<OneLabel, Counter> = family(&["outcome"]),
    /// Devices for which a push notification may be due.
    pub push_waiting: Level = level,
    /// Push registrations removed because their token was dead, or their app server kept refusing them.
    pub push_registrations_refused: Counter = counter,
    /// 1 if the push service is unreachable or does not accept the configured credentials, otherwise 0.
    pub push_service_failing: Sampled = sampled(&["service"]) => Max,
    /// Calls to hooks and their events, by outcome: accepted, allowed, refused, overloaded, failed or dropped (a queue was full).
    pub hook_events: Sampled = sampled_total(&["hook", "outcome"]),
    /// 1 if the last call to the hook failed or its program is not running, otherwise 0.
    pub hook_failing: Sampled = sampled(&["hook"]) => Max,
    /// Events that wait in memory for a hook.
    pub hook_queue_events: Sampled = sampled(&["hook"]),
    /// Events that wait in the database for a hook. In a cluster, only the keeper reports this.
    pub hook_backlog_events: Sampled = sampled(&["hook"]) => Max,
    /// Age of the oldest event that waits in the database for a hook, in seconds. In a cluster, only the keeper reports this.
    pub hook_oldest_seconds: Sampled = sampled(&["hook"]) => Max,
    /// 1 if the last query to the host's account source failed, or if the source knows none of the accounts, otherwise 0.
    pub source_failing: Sampled = sampled(&["host"]) => Max,
    /// Queries to the host's account source, by outcome: answered or failed.
    pub source_queries: Sampled = sampled_total(&["host", "outcome"]),
    /// Messages detected as duplicates of an earlier transmission.
    pub resends_recognised: Counter = counter,
    /// Strangers that new and ordinary accounts have written to. Each counts once a day for each account.
    pub strangers_reached: Counter = counter,
    /// Panics caught. Each one closed a session or discarded the in-memory state of a room.
    pub panics: Counter = counter,
    /// Seconds since this kind of background work last failed with an error that a retry cannot fix. Absent if it never did.
    permanent_error_age_seconds: Sampled = sampled(&["work"]) => Min,
    /// Login attempts, by SASL mechanism (or `web`) and outcome: success, refused, throttled, forbidden, aborted or unavailable.
    logins: Family<TwoLabels, Counter> = family(&["mechanism", "outcome"]),
    /// Sessions closed, by reason.
    session_ends: Family<OneLabel, Counter> = family(&["reason"]),
    /// Stream errors sent, by error condition.
    stream_errors: Family<OneLabel, Counter> = family(&["condition"]),
    /// Connections, requests and stanzas refused, by the limit that they exceeded.
    refused: Family<OneLabel, Counter> = family(&["limit"]),
    /// Database connections in use, by pool.
    pool_busy: Family<OneLabel, Level> = family(&["pool"]),
    /// Open database connections, by pool.
    pool_open: Family<OneLabel, Level> = family(&["pool"]),
    /// Cluster members, by role.
    cluster_members: Family<OneLabel, Level> = family(&["role"]) => Cluster,
    /// Cluster members that are up.
    pub cluster_members_up: MemberLevel = family(&[]) => Cluster,
    /// 1 if the member with this id is up, otherwise 0. A member that has been removed is absent.
    pub cluster_member_up: Sampled = sampled(&["member"]) => Cluster,
    /// Number of members that can fail at the same time without stopping the cluster.
    pub cluster_deaths_borne: MemberLevel = family(&[]) => Cluster,
    /// 1 if this member is the keeper, which runs components and any slots that are not spread. The sum over all members is 1.
    pub cluster_serves: MemberLevel = family(&[]),
    /// Account and room slots whose home is this member. The sum over all members is 4,096.
    pub cluster_slots: MemberLevel = family(&[]),
    /// Sessions of other members that are mirrored on this member, so that they can be resumed after a failover.
    pub cluster_mirrors: MemberLevel = family(&[]),
    /// 1 if this member is the Raft leader, otherwise 0.
    pub cluster_leads: MemberLevel = family(&[]),
    /// Cluster members that are up, but that this member cannot reach.
    pub cluster_members_unheard: MemberLevel = family(&[]) => Max,
    /// Raft log entries that the slowest member has not written yet. Always 0 except on the leader.
    pub cluster_behind_entries: MemberLevel = family(&[]) => Max,
    /// Size of the replicated cluster state (the Raft store), in bytes.
    pub cluster_store_bytes: MemberLevel = family(&[]) => Cluster,
    /// Seconds since the cluster with this id replaced a lost one automatically. Absent if it did not.
    pub cluster_recovery_age_seconds: Sampled = sampled(&["cluster"]) => Cluster,
    /// Estimated use of memory after another member has failed, as a percentage of the use at which new sessions are refused.
    pub cluster_failover_memory_percent: Sampled = sampled(&[]) => Max,
    /// Memory that the process may use, in bytes: `limits.memory_bytes`, or what its cgroup and the machine leave for it.
    pub memory_limit_bytes: Sampled = sampled(&[]),
    /// Resident memory of the process, in bytes.
    resident_bytes: Sampled = sampled(&[]),
    /// Memory that is allocated and not freed, in bytes. If it keeps growing under a steady load, there is a leak.
    heap_bytes: Sampled = sampled(&[]),
    /// Asynchronous tasks that have not ended, for example sessions and rooms.
    tasks: Sampled = sampled(&[]),
    /// File descriptors that the process has open.
    open_files: Sampled = sampled(&[]),
    /// CPU time that the process has used, in seconds.
    cpu_seconds: Sampled = sampled_total(&[]),
    /// CPU cores that the process may use.
    cpu_cores: Sampled = sampled(&[]),
    /// Space that is available in the file system of the data directory, in bytes.
    pub disk_free_bytes: Sampled = sampled(&[]) => Min,
    /// Total size of the file system of the data directory, in bytes.
    pub disk_size_bytes: Sampled = sampled(&[]) => Min,
    /// Percentage of the `data` or `upload` directory's disk that uploads and backups may still use. At most 20 GiB count.
    pub disk_spare_percent: Sampled = sampled(&["directory"]) => Min,
    /// 1 if the database responds and messages can be stored, otherwise 0.
    pub database_up: MemberLevel = family(&[]) => Min,
    /// 1 from the moment that work meets damage in a database until it is repaired, otherwise 0.
    pub database_damaged: Sampled = sampled(&[]) => Max,
    /// 1 if the last scheduled backup has failed, otherwise 0. Absent without scheduled backups.
    pub backup_failed: Sampled = sampled(&[]) => Max,
    /// Seconds since the last scheduled backup succeeded, or since the first was expected. Absent without scheduled backups.
    pub backup_age_seconds: Sampled = sampled(&[]) => Max,
    /// 1 while a lock in the database stops logins or messages.
    pub database_locked: MemberLevel = family(&[]) => Max,
    /// 1 while commits wait for a synchronous standby.
    pub database_standby_missing: MemberLevel = family(&[]) => Max,
    /// 1 while the database responds, but statements wait long for a free connection.
    pub database_overloaded: MemberLevel = family(&[]) => Max,
    /// 1 if the bucket or directory for uploads responds and holds this database's files, otherwise 0.
    pub upload_store_up: Sampled = sampled(&[]) => Min,
    /// 1 if this database holds the upload store, and 0 if its deletions wait for an adoption. Only the keeper reports this.
    pub upload_store_held: Sampled = sampled(&[]) => Min,
    /// About how many messages, files and other records wait for a large deletion. Only the keeper reports this.
    pub deletions_waiting: Sampled = sampled(&[]) => Max,
    /// Accounts that have been absent from their source, or expired there, for less than seven days. Only the keeper reports this.
    pub source_suspended_accounts: Sampled = sampled(&["host"]) => Max,
    /// All accounts of a host that has such accounts.
    pub source_host_accounts: Sampled = sampled(&["host"]) => Max,
    /// 1 for each API token that is in the last tenth of its lifetime, or its last 14 days if that is less.
    pub token_expiring: Sampled = sampled(&["token"]) => Max,
    /// 1 if an archive database responds and has all messages that were moved to it, otherwise 0.
    pub archive_database_up: Sampled = sampled(&["database"]) => Min,
    /// Size of an archive database, in bytes. In a cluster, only the keeper reports this.
    pub archive_database_size_bytes: Sampled = sampled(&["database"]) => Max,
    /// Accounts and rooms whose messages are due to move to or from an archive database. Only the keeper reports this.
    pub archive_database_pending: Sampled = sampled(&["database"]) => Max,
    /// Archived messages copied to or from archive databases.
    pub archive_copied_messages: Counter = counter,
    /// Time from reading a client's stanza until it is handled, in seconds, for every 16th stanza. This includes a message's commit.
    pub stanza_seconds: ByKind<Histogram> = stanza_histograms,
    /// Messages refused because the server could not store them: the write queue was full or too slow, or the commit failed.
    pub messages_refused: Sampled = sampled_total(&[]),
    /// Age of the oldest work that waits for the server, in seconds, by kind of queue: session, room, hook, source or archive.
    pub waiting_oldest_seconds: Sampled = sampled(&["queue"]) => Max,
    /// Requests refused with a temporary error because they found no place in a queue, by kind of queue.
    overloads: Sampled = sampled_total(&["queue"]),
    /// Current use of a limit at which something is refused or dropped. For a limit per address, the highest use.
    limit_used: Sampled = sampled(&["limit"]) => Max,
    /// The value of each limit in `eider_limit_used`.
    limit_max: Sampled = sampled(&["limit"]) => Min,
    /// Current size of a cache, in the unit of its capacity. A full cache is normal.
    cache_used: Sampled = sampled(&["cache"]),
    /// Capacity of a cache.
    cache_max: Sampled = sampled(&["cache"]),
    /// Maximum database connections, by pool.
    pub pool_max: Sampled = sampled(&["pool"]),
    /// Queries that are waiting for a database connection, by pool.
    pub pool_waiting: Sampled = sampled(&["pool"]),
    /// Client sessions, by host.
    host_sessions: Sampled = sampled(&["host"]),
    /// Stanzas received from clients, by host and kind.
    host_stanzas_in: Sampled = sampled_total(&["host", "kind"]),
    /// Upload slots granted (XEP-0363), by host.
    uploads: Sampled = sampled_total(&["host"]),
    /// Total size of the files for which upload slots were granted, in bytes, by host.
    upload_bytes: Sampled = sampled_total(&["host"]),
    /// Items published to pubsub services and PEP nodes.
    pub pubsub_publishes: Sampled = sampled_total(&[]),
    /// Notifications sent by pubsub services and PEP nodes, counted once for each recipient.
    pub pubsub_notifications: Sampled = sampled_total(&[]),
    /// 1 if an external component is connected, otherwise 0. In a cluster, only the keeper reports it.
    pub component_connected: Sampled = sampled(&["component"]) => Max,
    /// Stanzas that are queued for an external component, or that it has not confirmed yet.
    pub component_waiting_stanzas: Sampled = sampled(&["component"]),
    /// Time until the first of a host's certificates expires, in seconds. It is negative after that.
    pub certificate_remaining_seconds: Sampled = sampled(&["host"]) => Min,
    /// Total validity period of the certificate in `eider_certificate_remaining_seconds`, in seconds.
    pub certificate_lifetime_seconds: Sampled = sampled(&["host"]) => Min,
    /// Slots that this member has taken over, by cause: `move` from a running member, or `takeover` of a slot without a home.
    cluster_slot_moves: Family<OneLabel, Counter> = family(&["cause"]),
}

impl Default for Metrics {
    fn default() -> Self {
        Self::new()
    }
}

impl Metrics {
    /// Counts a request to the HTTP API.
    pub fn api_call(&self, operation: &'static str, result: &'static str) {
        let labels = [("operation", operation), ("result", result)];
        self.api_calls.get_or_create(&labels).inc();
    }

    /// Counts one login attempt. `mechanism` as in SASL: `SCRAM-SHA-256-PLUS`.
    pub fn login(&self, mechanism: &'static str, outcome: LoginOutcome) {
        self.logins
            .get_or_create(&[("mechanism", mechanism), ("outcome", outcome.as_str())])
            .inc();
    }

    /// Counts a closed session. `reason` becomes a label, so it must come from a small fixed set.
    pub fn session_ended(&self, reason: &'static str) {
        self.session_ends.get_or_create(&[("reason", reason)]).inc();
    }

    /// Counts one push notification.
    pub fn push(&self, outcome: &'static str) {
        let labels = [("outcome", outcome)];
        self.push_notifications.get_or_create(&labels).inc();
    }

    /// Counts one stream error sent, and the limit that was passed, if any.
    pub fn stream_error(&self, error: &StreamError) {
        self.stream_errors
            .get_or_create(&[("condition", error.condition.as_str())])
            .inc();
        if let Some(limit) = error.limit {
            self.refused(limit);
        }
    }

    /// Counts the limit that caused a stanza error, if any. The code that sends the error must call this.
    pub fn stanza_error(&self, error: &StanzaError) {
        if let Some(limit) = error.limit {
            self.refused(limit);
        }
    }

    /// Counts something refused by a limit, named as in the configuration.
    pub fn refused(&self, limit: &'static str) {
        self.refused.get_or_create(&[("limit", limit)]).inc();
    }

    /// Counts several refusals by one limit.
    pub fn refused_times(&self, limit: &'static str, times: u32) {
        if times > 0 {
            let counter = self.refused.get_or_create(&[("limit", limit)]);
            counter.inc_by(times.into());
        }
    }

    /// The gauge of federation streams with this direction and authentication.
    pub fn server_streams(&self, direction: &'static str, proof: &'static str) -> Level {
        let labels = [("direction", direction), ("proof", proof)];
        self.server_streams.get_or_create_owned(&labels)
    }

    /// Counts one attempt to reach another server that failed.
    pub fn server_not_reached(&self, cause: &'static str) {
        self.server_failures
            .get_or_create(&[("cause", cause)])
            .inc();
    }

    /// The gauges of one database connection pool.
    pub fn pool(&self, pool: &'static str) -> PoolLevels {
        PoolLevels {
            busy: self.pool_busy.get_or_create_owned(&[("pool", pool)]),
            open: self.pool_open.get_or_create_owned(&[("pool", pool)]),
        }
    }

    /// Sets the number of cluster members that have a role.
    pub fn members(&self, role: &'static str, count: i64) {
        self.cluster_members
            .get_or_create(&[("role", role)])
            .set(count);
    }

    /// Counts slots that have moved to this member.
    pub fn slots_moved(&self, cause: &'static str, slots: usize) {
        let counter = self.cluster_slot_moves.get_or_create(&[("cause", cause)]);
        counter.inc_by(slots as u64);
    }

    /// Reports the use of a limit during a scrape. `name` is its option, if it has one. A `max` of 0 means no limit.
    pub fn limit(&self, name: &str, used: impl TryInto<u64>, max: impl TryInto<u64>) {
        if let (Ok(used), Ok(max @ 1..)) = (used.try_into(), max.try_into()) {
            self.limit_used.set(&[name], used as f64);
            self.limit_max.set(&[name], max as f64);
        }
    }

    /// Reports the size of a cache during a scrape.
    pub fn cache(&self, name: &str, used: u64, max: u64) {
        self.cache_used.set(&[name], used as f64);
        self.cache_max.set(&[name], max as f64);
    }

    /// Registers a function that sets gauges and [`Sampled`] values at the start of each scrape.
    pub fn on_scrape(&self, sampler: impl Fn(&Metrics) + Send + Sync + 'static) {
        self.samplers.lock().push(Box::new(sampler));
    }

    /// Renders all metrics in the OpenMetrics 1.0 text format.
    pub fn render(&self) -> String {
        // Held to the end, so that another scrape does not clear what this one has read.
        let samplers = self.samplers.lock();
        self.families.sampled.iter().for_each(Sampled::clear);
        self.show_queues();
        for sampler in samplers.iter() {
            sampler(self);
        }
        for (work, age) in crate::retry::permanent_errors() {
            let seconds = age.as_secs() as f64;
            self.permanent_error_age_seconds.set(&[work], seconds);
        }
        self.build_info.set(&[env!("CARGO_PKG_VERSION")], 1.0);
        self.show_process();
        let mut text = String::with_capacity(32 * 1024);
        encode(&mut text, &self.families.registry).expect("a String takes everything");
        text
    }

    /// Runs before the samplers, one of which replaces the wait of the sessions.
    fn show_queues(&self) {
        for queue in Queue::ALL {
            let labels = [queue.as_str()];
            let seconds = waiting::oldest(queue).map_or(0, |(_, age)| age.as_secs());
            self.waiting_oldest_seconds.set(&labels, seconds as f64);
            let refused = waiting::overloads(queue).map_or(0, |overloads| overloads.total);
            self.overloads.set(&labels, refused as f64);
        }
    }

    /// This member's current values, as a scrape would get them.
    pub fn values(&self) -> Values {
        let text = self.render();
        Values::parse(self.member.get().cloned(), &text)
    }

    /// Records one commit of the archive.
    pub fn commit(&self, took: Duration, messages: usize) {
        self.commit_seconds.observe(took.as_secs_f64());
        self.commit_messages.observe(messages as f64);
    }

    /// Counts a session of this host that has been bound or restored.
    pub fn session_added(&self, host: &str) {
        self.sessions.inc();
        self.host(host).sessions.inc();
    }
}

#[cfg(test)]
mod tests;
