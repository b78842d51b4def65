//! All metrics of the server, in OpenMetrics format. Counting an event costs one atomic addition. The help texts and
//! `docs/metrics.md` are generated from the declarations here.

use std::fmt::Write as _;
use std::sync::atomic::AtomicI64;
use std::time::Duration;

use eider_xmpp::error::{StanzaError, StreamError};
use parking_lot::Mutex;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Metric, Registry};

/// A gauge of whole numbers.
pub type Level = Gauge<i64, AtomicI64>;

type OneLabel = [(&'static str, &'static str); 1];
type TwoLabels = [(&'static str, &'static str); 2];

/// One more on a level, until dropped: also where a panic ends what is counted.
#[derive(Debug)]
pub struct Counted(Level);

impl Counted {
    /// One more from now on.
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

/// A level that only members of a cluster show.
pub type MemberLevel = Family<[(&'static str, &'static str); 0], Level>;

/// Stanzas of one direction by kind.
#[derive(Debug, Clone)]
pub struct StanzaCounters {
    /// Messages.
    pub message: Counter,
    /// Presences.
    pub presence: Counter,
    /// Info queries.
    pub iq: Counter,
}

/// How a try to log in ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoginOutcome {
    /// Logged in.
    Success,
    /// Wrong credentials, or no such account.
    Refused,
    /// Too many tries; told to wait.
    Throttled,
    /// Refused by an access rule, a limit or because the account is disabled.
    Forbidden,
    /// Given up or broken off by the client.
    Aborted,
    /// The storage did not answer in time.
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

/// Declares [`Metrics`]: a field's documentation is its help text, its name the metric's.
macro_rules! metrics {
    ($( #[doc = $doc:literal] $vis:vis $field:ident : $ty:ty = $make:ident $(($($arg:expr),+))? ),* $(,)?) => {
        /// All metrics; made once by the composition root, shared as `Arc<Metrics>`.
        pub struct Metrics {
            $( #[doc = $doc] $vis $field: $ty, )*
            samplers: Mutex<Vec<Sampler>>,
            registry: Registry,
            /// The table rows of the reference page.
            rows: String,
        }

        impl Metrics {
            /// All metrics at zero.
            pub fn new() -> Self {
                let mut maker = Maker { registry: Registry::with_prefix("eider"), rows: String::new() };
                $( let $field = maker.$make(stringify!($field), help($doc) $(, $($arg),+)?); )*
                Self { $( $field, )* samplers: Mutex::default(), registry: maker.registry, rows: maker.rows }
            }
        }
    };
}

metrics! {
    /// Open connections, logged in or not.
    pub connections: Level = level,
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
    /// Stanzas received from clients, by kind: message, presence or iq.
    pub stanzas_in: StanzaCounters = stanzas,
    /// Stanzas sent to clients, by kind: message, presence or iq.
    pub stanzas_out: StanzaCounters = stanzas,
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
    /// Entries in the subscribed ban lists.
    pub ban_list_entries: Level = level,
    /// Open federation streams, by direction and by how the remote server was authenticated.
    server_streams: Family<TwoLabels, Level> = family(&["direction", "proof"]),
    /// Stanzas in memory that are queued for remote servers, or that those servers have not confirmed yet.
    pub server_waiting_stanzas: Level = level,
    /// Age of the oldest stanza that is queued for a remote server, in seconds.
    pub server_oldest_seconds: Level = level,
    /// Failed attempts to connect to a remote server, by cause.
    server_failures: Family<OneLabel, Counter> = family(&["cause"]),
    /// Relay ports (allocations) in use on the built-in TURN server.
    pub turn_allocations: Level = level,
    /// Packets relayed for calls. A packet between two clients of the same relay counts twice.
    pub turn_packets: Counter = counter,
    /// Bytes relayed for calls.
    pub turn_bytes: Counter = counter,
    /// Push notifications, by outcome: accepted, refused, failed (retried later), expired or dropped.
    push_notifications: Family<OneLabel, Counter> = family(&["outcome"]),
    /// Devices for which a push notification may be due.
    pub push_waiting: Level = level,
    /// Push registrations removed because their app server kept refusing them.
    pub push_registrations_refused: Counter = counter,
    /// Messages detected as duplicates of an earlier transmission.
    pub resends_recognised: Counter = counter,
    /// Panics caught. Each one closed a session or discarded the in-memory state of a room.
    pub panics: Counter = counter,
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
    cluster_members: Family<OneLabel, Level> = family(&["role"]),
    /// Cluster members that are up.
    pub cluster_members_up: MemberLevel = family(&[]),
    /// Number of members that can fail at the same time without stopping the cluster.
    pub cluster_deaths_borne: MemberLevel = family(&[]),
    /// 1 if this member is the keeper, which runs components and any slots that are not spread. The sum over all members is 1.
    pub cluster_serves: MemberLevel = family(&[]),
    /// Account and room slots whose home is this member. The sum over all members is 4,096.
    pub cluster_slots: MemberLevel = family(&[]),
    /// Sessions of other members that are mirrored on this member, so that they can be resumed after a failover.
    pub cluster_mirrors: MemberLevel = family(&[]),
    /// 1 if this member is the Raft leader, otherwise 0.
    pub cluster_leads: MemberLevel = family(&[]),
    /// Cluster members that are up, but that this member cannot reach.
    pub cluster_members_unheard: MemberLevel = family(&[]),
    /// Raft log entries that the slowest member has not written yet. Always 0 except on the leader.
    pub cluster_behind_entries: MemberLevel = family(&[]),
    /// Size of the replicated cluster state (the Raft store), in bytes.
    pub cluster_store_bytes: MemberLevel = family(&[]),
    /// Resident memory of the process, in bytes.
    resident_bytes: Level = level,
    /// File descriptors that the process has open.
    open_files: Level = level,
}

impl Default for Metrics {
    fn default() -> Self {
        Self::new()
    }
}

impl Metrics {
    /// Counts one try to log in. `mechanism` as in SASL: `SCRAM-SHA-256-PLUS`.
    pub fn login(&self, mechanism: &'static str, outcome: LoginOutcome) {
        self.logins
            .get_or_create(&[("mechanism", mechanism), ("outcome", outcome.as_str())])
            .inc();
    }

    /// Counts one end of a session. `reason` is one of a few words.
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

    /// Counts the limit that refused a stanza, if any. To be called by whoever answers with the error.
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

    /// The level of streams with other servers that are opened and proven so.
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

    /// The levels of one pool of connections.
    pub fn pool(&self, pool: &'static str) -> PoolLevels {
        PoolLevels {
            busy: self.pool_busy.get_or_create_owned(&[("pool", pool)]),
            open: self.pool_open.get_or_create_owned(&[("pool", pool)]),
        }
    }

    /// Shows how many members of the cluster have a role.
    pub fn members(&self, role: &'static str, count: i64) {
        self.cluster_members
            .get_or_create(&[("role", role)])
            .set(count);
    }

    /// Adds a function that sets levels just before they are shown.
    pub fn on_scrape(&self, sampler: impl Fn(&Metrics) + Send + Sync + 'static) {
        self.samplers.lock().push(Box::new(sampler));
    }

    /// The text of the exposition (OpenMetrics 1.0).
    pub fn render(&self) -> String {
        for sampler in self.samplers.lock().iter() {
            sampler(self);
        }
        self.resident_bytes.set(resident_bytes());
        self.open_files.set(open_files());
        let mut text = String::with_capacity(8 * 1024);
        encode(&mut text, &self.registry).expect("a String takes everything");
        text
    }

    /// Records one commit of the archive.
    pub fn commit(&self, took: Duration, messages: usize) {
        self.commit_seconds.observe(took.as_secs_f64());
        self.commit_messages.observe(messages as f64);
    }
}

/// A documentation line as help text: the exposition adds the full stop.
fn help(doc: &str) -> &str {
    doc.trim().trim_end_matches('.')
}

const INTRODUCTION: &str = "\
# Metrics

These are all metrics at `/metrics`. [Monitoring](monitoring.md) shows how to scrape them, and suggests alerts.

Each member of a cluster reports its own values, so scrape all members. `eider_cluster_*` exists only in a cluster. A metric with
labels may be absent until its first event. A histogram has the usual `_bucket`, `_sum` and `_count` series.

The page is generated by `eider config metrics`. To change it, edit `server/src/metrics.rs`.

| Metric | Type | Labels | Description |
|---|---|---|---|
";

/// The metrics reference as Markdown.
pub fn reference() -> String {
    format!("{INTRODUCTION}{}", Metrics::new().rows)
}

/// Creates and registers metrics, and writes a row of the reference for each.
struct Maker {
    registry: Registry,
    rows: String,
}

impl Maker {
    fn add<M: Metric + Clone>(&mut self, name: &str, help: &str, labels: &[&str], metric: M) -> M {
        let kind = metric.metric_type();
        let kind = kind.as_str();
        let suffix = if kind == "counter" { "_total" } else { "" };
        let labels: Vec<_> = labels.iter().map(|label| format!("`{label}`")).collect();
        let labels = labels.join(", ");
        let _ = writeln!(
            self.rows,
            "| `eider_{name}{suffix}` | {kind} | {labels} | {help}. |"
        );
        self.registry.register(name, help, metric.clone());
        metric
    }

    fn counter(&mut self, name: &str, help: &str) -> Counter {
        self.add(name, help, &[], Counter::default())
    }

    fn level(&mut self, name: &str, help: &str) -> Level {
        self.add(name, help, &[], Level::default())
    }

    fn histogram(&mut self, name: &str, help: &str, first: f64, buckets: u16) -> Histogram {
        let histogram = Histogram::new(exponential_buckets(first, 2.0, buckets));
        self.add(name, help, &[], histogram)
    }

    fn family<L, M>(&mut self, name: &str, help: &str, labels: &[&str]) -> Family<L, M>
    where
        Family<L, M>: Metric + Clone + Default,
    {
        self.add(name, help, labels, Family::<L, M>::default())
    }

    fn stanzas(&mut self, name: &str, help: &str) -> StanzaCounters {
        let by_kind: Family<OneLabel, Counter> = self.family(name, help, &["kind"]);
        StanzaCounters {
            message: by_kind.get_or_create_owned(&[("kind", "message")]),
            presence: by_kind.get_or_create_owned(&[("kind", "presence")]),
            iq: by_kind.get_or_create_owned(&[("kind", "iq")]),
        }
    }
}

/// Memory of the process that is in RAM, in bytes; 0 where the system does not say.
pub fn resident_bytes() -> i64 {
    let statm = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let pages: i64 = statm
        .split(' ')
        .nth(1)
        .and_then(|p| p.parse().ok())
        .unwrap_or(0);
    pages * rustix::param::page_size() as i64
}

/// Files and sockets the process holds open; 0 where the system does not say.
pub fn open_files() -> i64 {
    std::fs::read_dir("/proc/self/fd").map_or(0, |dir| dir.count() as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shows_what_was_counted() {
        let metrics = Metrics::new();
        metrics.sessions.set(3);
        metrics.stanzas_in.message.inc_by(7);
        metrics.login("SCRAM-SHA-256", LoginOutcome::Success);
        metrics.refused("roster_items");
        metrics.commit(Duration::from_micros(900), 12);
        metrics.on_scrape(|m| {
            m.queue_bytes.set(5);
        });
        assert!(!metrics.render().contains("eider_cluster"), "of no member");
        metrics.members("voter", 2);
        metrics.cluster_serves.get_or_create(&[]).set(1);
        let text = metrics.render();
        for line in [
            "eider_sessions 3",
            "eider_stanzas_in_total{kind=\"message\"} 7",
            "eider_logins_total{mechanism=\"SCRAM-SHA-256\",outcome=\"success\"} 1",
            "eider_refused_total{limit=\"roster_items\"} 1",
            "eider_commit_messages_count 1",
            "eider_queue_bytes 5",
            "eider_cluster_members{role=\"voter\"} 2",
            "eider_cluster_serves{} 1",
            "# HELP eider_sessions_started Sessions started.\n",
        ] {
            assert!(text.contains(line), "{line} is not in\n{text}");
        }
        assert!(text.ends_with("# EOF\n"));
    }

    #[test]
    fn the_reference_has_the_labels_that_are_exported() {
        let metrics = Metrics::new();
        metrics.login("PLAIN", LoginOutcome::Success);
        metrics.session_ended("closed");
        metrics.refused("roster_items");
        metrics.server_streams("incoming", "dialback").inc();
        metrics.server_not_reached("dns");
        metrics.pool("login").busy.inc();
        metrics.members("voter", 2);
        let (text, page) = (metrics.render(), reference());
        let samples = text.lines().filter(|line| !line.starts_with('#'));
        for (name, labels) in samples.filter_map(|line| line.split_once('{')) {
            if name.ends_with("_bucket") {
                continue;
            }
            let start = format!("| `{name}` |");
            let row = page.lines().find(|row| row.starts_with(&start));
            let column = row.expect(name).split('|').nth(3).unwrap();
            for (label, _) in labels.split(',').filter_map(|pair| pair.split_once('=')) {
                assert!(column.contains(&format!("`{label}`")), "{name}: {label}");
            }
        }
    }

    #[test]
    fn reference_is_not_stale() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/metrics.md");
        let written = std::fs::read_to_string(path).unwrap_or_default();
        assert!(
            written == reference(),
            "docs/metrics.md is out of date; run: eider config metrics > docs/metrics.md"
        );
    }

    #[test]
    fn knows_its_own_memory() {
        assert!(resident_bytes() > 100_000);
        assert!(open_files() > 2);
    }
}
