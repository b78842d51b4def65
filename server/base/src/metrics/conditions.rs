//! The conditions that raise alerts. Each is declared once, as data. The evaluator (`admin/src/monitoring/alerts/`) and the
//! Prometheus rules both read these declarations.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How urgent an alert is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Urgency {
    /// Users are affected, or will be with the next failure.
    Critical,
    /// It needs attention soon.
    Warning,
}

impl Urgency {
    /// The word in messages and labels.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Warning => "warning",
        }
    }
}

/// The number that a condition watches. Series are named as at `/metrics`.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Measure {
    /// The value of a gauge.
    Gauge(&'static str),
    /// One gauge as a percentage of another with the same labels. Absent if the whole is 0.
    Percent {
        /// The part.
        part: &'static str,
        /// The whole.
        whole: &'static str,
        /// A larger whole counts as this much.
        cap: Option<f64>,
    },
    /// The increase of a counter within `alerts.window_seconds`, added up over its series and over all members.
    Increase {
        /// The counter.
        counter: &'static str,
        /// Only series with this label and value count.
        only: Option<(&'static str, &'static str)>,
    },
    /// The mean of a histogram of seconds within `alerts.window_seconds`. Absent if nothing was observed.
    MeanMilliseconds(&'static str),
}

/// The side of the threshold on which a condition holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trigger {
    /// Above this default threshold.
    Above(u32),
    /// Below this default threshold.
    Below(u32),
    /// The gauge is 0. There is no threshold to configure.
    Off,
    /// The gauge is above 0. There is no threshold to configure.
    On,
}

impl Trigger {
    /// Whether lower values are worse.
    pub fn is_low(self) -> bool {
        matches!(self, Self::Below(_) | Self::Off)
    }

    /// The default threshold.
    pub fn threshold(self) -> u32 {
        match self {
            Self::Above(threshold) | Self::Below(threshold) => threshold,
            Self::Off => 1,
            Self::On => 0,
        }
    }
}

/// Who reports a condition in a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Each member, about itself.
    Member,
    /// One member (the keeper) evaluates the values of all members, so that one cause raises only one alert.
    Cluster,
}

/// A condition that raises an alert.
#[derive(Debug, Clone, Copy)]
pub struct Condition {
    /// Its name in options, messages and the log.
    pub name: &'static str,
    /// How urgent it is.
    pub severity: Urgency,
    /// Who reports it.
    pub scope: Scope,
    /// What is watched.
    pub measure: Measure,
    /// The label that names the alert's subject. Each subject has an alert of its own.
    pub by: Option<&'static str>,
    /// The values at which the condition is met.
    pub trigger: Trigger,
    /// For how long it must hold, by default, before the alert begins.
    pub seconds: u32,
    /// What is wrong. `{subject}` and `{value}` are replaced.
    pub summary: &'static str,
    /// What to do.
    pub remedy: &'static str,
}

/// The condition with this name.
pub fn named(name: &str) -> Option<&'static Condition> {
    CONDITIONS.iter().find(|condition| condition.name == name)
}

/// The gauge that is 1 while this member can read and write the database.
pub const DATABASE_UP: &str = "eider_database_up";
/// The gauge of how much of each limit is in use.
pub const LIMIT_USED: &str = "eider_limit_used";
/// The gauge of each limit's value.
pub const LIMIT_MAX: &str = "eider_limit_max";

/// Work does not move. `eider check` uses its threshold too.
pub const WORK_STUCK: Condition = Condition {
    name: "work-stuck",
    severity: Urgency::Critical,
    scope: Scope::Cluster,
    measure: Measure::Gauge("eider_waiting_oldest_seconds"),
    by: Some("queue"),
    // An overloaded queue refuses most requests sooner.
    trigger: Trigger::Above(30),
    seconds: 30,
    summary: "Work has been waiting for {value} seconds in a {subject} queue.",
    remedy: "Run `eider check`, which names the room, account or hook.",
};

/// Every condition.
pub const CONDITIONS: &[Condition] = &[
    Condition {
        name: "database-down",
        severity: Urgency::Critical,
        scope: Scope::Cluster,
        measure: Measure::Gauge(DATABASE_UP),
        by: None,
        trigger: Trigger::Off,
        // Longer than a failover of the database.
        seconds: 60,
        summary: "The database does not respond or cannot be written.",
        remedy: "Run `eider check`, and look at the database's log and disk.",
    },
    Condition {
        name: "database-damaged",
        severity: Urgency::Critical,
        scope: Scope::Cluster,
        measure: Measure::Gauge("eider_database_damaged"),
        by: None,
        trigger: Trigger::On,
        seconds: 0,
        summary: "The database is damaged, so some data cannot be read and backups can fail.",
        remedy: "Run `eider check` for the reason and the repair, and keep your older backups.",
    },
    Condition {
        name: "database-locked",
        severity: Urgency::Critical,
        scope: Scope::Cluster,
        measure: Measure::Gauge("eider_database_locked"),
        by: None,
        trigger: Trigger::On,
        seconds: 30,
        summary: "The database is running, but a lock stops logins or messages.",
        remedy: "Let the lock's holder finish, or end it with `pg_terminate_backend`. `eider status` names its process.",
    },
    Condition {
        name: "standby-missing",
        severity: Urgency::Critical,
        scope: Scope::Cluster,
        measure: Measure::Gauge("eider_database_standby_missing"),
        by: None,
        trigger: Trigger::On,
        seconds: 30,
        summary: "The database is running, but commits wait for a synchronous standby.",
        remedy: "Start the standby. To go on without one, empty `synchronous_standby_names` on the primary.",
    },
    Condition {
        name: "member-missing",
        severity: Urgency::Critical,
        scope: Scope::Cluster,
        measure: Measure::Gauge("eider_cluster_member_up"),
        // Counted per member, so that the restarts of a rolling upgrade do not add up.
        by: Some("member"),
        trigger: Trigger::Off,
        seconds: 600,
        summary: "The cluster member {subject} is down.",
        remedy: "Start it again. If it is gone for good, run `eider cluster remove` with its id.",
    },
    Condition {
        name: "messages-refused",
        severity: Urgency::Critical,
        scope: Scope::Cluster,
        measure: Measure::Increase {
            counter: "eider_messages_refused_total",
            only: None,
        },
        by: None,
        trigger: Trigger::Above(0),
        seconds: 0,
        summary: "Messages were refused because they could not be stored ({value} recently).",
        remedy: "Run `eider check`. If the database works, it is too slow for the load.",
    },
    WORK_STUCK,
    Condition {
        name: "source-failing",
        severity: Urgency::Critical,
        scope: Scope::Cluster,
        measure: Measure::Gauge("eider_source_failing"),
        by: Some("host"),
        trigger: Trigger::On,
        seconds: 120,
        summary: "The account source of {subject} is failing, so its users cannot log in with their passwords.",
        remedy: "Run `eider check`, and look for \"source\" in the log.",
    },
    Condition {
        name: "archive-database-down",
        severity: Urgency::Critical,
        scope: Scope::Cluster,
        measure: Measure::Gauge("eider_archive_database_up"),
        by: Some("database"),
        trigger: Trigger::Off,
        seconds: 120,
        summary: "The archive database {subject} is down, failing or lacks messages, so older history cannot be read or moved.",
        remedy: "Run `eider archive-db list` to see why.",
    },
    Condition {
        name: "cluster-recovered",
        severity: Urgency::Warning,
        scope: Scope::Cluster,
        measure: Measure::Gauge("eider_cluster_recovery_age_seconds"),
        by: Some("cluster"),
        trigger: Trigger::Below(900),
        seconds: 0,
        summary: "The cluster had lost its majority, and has recovered automatically as {subject}.",
        remedy: "Find out why the members were lost, and run `eider cluster status` to see whether all are back.",
    },
    Condition {
        name: "permanent-error",
        severity: Urgency::Warning,
        scope: Scope::Cluster,
        measure: Measure::Gauge("eider_permanent_error_age_seconds"),
        by: Some("work"),
        trigger: Trigger::Below(3_600),
        seconds: 0,
        summary: "The server could not {subject}, because of an error that a retry cannot fix.",
        remedy: "Look for \"permanent error\" in the log, which gives the cause.",
    },
    Condition {
        name: "backup-failed",
        severity: Urgency::Warning,
        scope: Scope::Cluster,
        measure: Measure::Gauge("eider_backup_failed"),
        by: None,
        trigger: Trigger::On,
        seconds: 0,
        summary: "The last scheduled backup has failed.",
        remedy: "Look for \"a scheduled backup has failed\" in the log, or at your job's output. Then run `eider backup`, or the job.",
    },
    Condition {
        name: "backup-overdue",
        severity: Urgency::Warning,
        scope: Scope::Cluster,
        measure: Measure::Gauge("eider_backup_age_seconds"),
        by: None,
        trigger: Trigger::Above(36 * 3_600),
        // A machine that was switched off needs time to catch up.
        seconds: 3_600,
        summary: "No scheduled backup has succeeded for too long.",
        remedy: "Run `eider backup`, or check the job that runs it. If that runs less than daily, raise this alert's threshold.",
    },
    Condition {
        name: "members-partitioned",
        severity: Urgency::Warning,
        scope: Scope::Cluster,
        measure: Measure::Gauge("eider_cluster_members_unheard"),
        by: None,
        trigger: Trigger::On,
        seconds: 300,
        summary: "Some cluster members are up, but cannot reach each other.",
        remedy: "Run `eider cluster status` to see which, and check the network and firewalls between them.",
    },
    Condition {
        name: "failover-memory-low",
        severity: Urgency::Warning,
        scope: Scope::Cluster,
        measure: Measure::Gauge("eider_cluster_failover_memory_percent"),
        by: None,
        trigger: Trigger::Above(100),
        // An autoscaler needs time to add a member.
        seconds: 900,
        summary: "If a member fails, the others cannot hold its sessions: the memory of one would be {value}% full.",
        remedy: "Add members, or give them more memory. `eider limit list` shows how full each is.",
    },
    Condition {
        name: "database-overloaded",
        severity: Urgency::Warning,
        scope: Scope::Cluster,
        measure: Measure::Gauge("eider_database_overloaded"),
        by: None,
        trigger: Trigger::On,
        seconds: 60,
        summary: "All of a pool's database connections are busy, so logins wait or are refused.",
        remedy: "`eider limit list` names the pool. Enlarge it if the database has CPU to spare, or else the database. \
                 If no pool is full, give Eider more CPU.",
    },
    Condition {
        name: "uploads-failing",
        severity: Urgency::Warning,
        scope: Scope::Cluster,
        measure: Measure::Gauge("eider_upload_store_up"),
        by: None,
        trigger: Trigger::Off,
        seconds: 120,
        summary: "The bucket or directory for uploads does not work, so files cannot be sent or opened.",
        remedy: "Look for \"uploaded files are not served\" in the log, which gives the reason.",
    },
    Condition {
        name: "uploads-not-adopted",
        severity: Urgency::Warning,
        scope: Scope::Cluster,
        measure: Measure::Gauge("eider_upload_store_held"),
        by: None,
        trigger: Trigger::Off,
        // Longer than the claim of a stopped server lasts.
        seconds: 300,
        summary: "Another copy of the database holds the upload store, so this server deletes no files, not even in an erasure.",
        remedy: "If this database replaces the other one, run `eider storage adopt`. Give a test server its own files.",
    },
    Condition {
        name: "deletions-waiting",
        severity: Urgency::Warning,
        scope: Scope::Cluster,
        measure: Measure::Gauge("eider_deletions_waiting"),
        by: None,
        trigger: Trigger::On,
        seconds: 0,
        summary: "A lower limit, an import or the clock would delete about {value} messages and other records. That waits for 72 hours.",
        remedy: "Run `eider storage confirm-deletions --dry-run`. Correct the option or the clock, or run it again without the flag.",
    },
    Condition {
        name: "accounts-suspended",
        severity: Urgency::Warning,
        scope: Scope::Cluster,
        measure: Measure::Percent {
            part: "eider_source_suspended_accounts",
            whole: "eider_source_host_accounts",
            cap: None,
        },
        by: Some("host"),
        trigger: Trigger::Above(20),
        seconds: 60,
        summary: "{value}% of the accounts of {subject} are absent from their source, or expired. They lose their devices after seven days.",
        remedy: "Check the source and the clock with `eider user test`. If these users have left, remove or disable their accounts.",
    },
    Condition {
        name: "token-expiring",
        severity: Urgency::Warning,
        scope: Scope::Cluster,
        measure: Measure::Gauge("eider_token_expiring"),
        by: Some("token"),
        trigger: Trigger::On,
        seconds: 0,
        summary: "The API token {subject} expires soon.",
        remedy: "Give its program a new token, adopt its hooks and components, and remove the old one. `eider token list` shows the date.",
    },
    Condition {
        name: "commits-slow",
        severity: Urgency::Warning,
        scope: Scope::Cluster,
        measure: Measure::MeanMilliseconds("eider_commit_seconds"),
        by: None,
        trigger: Trigger::Above(250),
        // Longer than the window, so that one slow commit on an idle server is not enough.
        seconds: 600,
        summary: "Storing messages takes {value} ms on average.",
        remedy: "Look at the load and the disk latency of the database's machine.",
    },
    Condition {
        name: "certificate-expiring",
        severity: Urgency::Warning,
        scope: Scope::Cluster,
        // A percentage, because 6-day certificates are always close to expiry. ACME renews with a third or more left, and the
        // local CA with 30 days.
        measure: Measure::Percent {
            part: "eider_certificate_remaining_seconds",
            whole: "eider_certificate_lifetime_seconds",
            cap: Some(90.0 * 86_400.0),
        },
        by: Some("host"),
        trigger: Trigger::Below(15),
        // A server that was switched off needs time to renew.
        seconds: 7_200,
        summary: "The certificate for {subject} expires soon or has expired.",
        remedy: "Run `eider certificate list` to see why it was not renewed, or install a new one.",
    },
    Condition {
        name: "disk-filling",
        severity: Urgency::Warning,
        scope: Scope::Member,
        measure: Measure::Gauge("eider_disk_spare_percent"),
        by: Some("directory"),
        trigger: Trigger::Below(eider_storage::disk::LOW_PERCENT),
        // Uploads can use up the rest within minutes.
        seconds: 0,
        summary: "The disk with the {subject} directory is almost full. Uploads and backups will be refused first.",
        remedy: "Enlarge the disk, or run `eider check` to see what uses the space and how to free it.",
    },
    Condition {
        name: "limit-near",
        severity: Urgency::Warning,
        scope: Scope::Member,
        measure: Measure::Percent {
            part: LIMIT_USED,
            whole: LIMIT_MAX,
            cap: None,
        },
        by: Some("limit"),
        trigger: Trigger::Above(90),
        seconds: 300,
        summary: "{value}% of the limit {subject} is in use.",
        remedy: "Run `eider limit list`, then raise the limit or find what uses it up.",
    },
    Condition {
        name: "hook-failing",
        severity: Urgency::Warning,
        scope: Scope::Cluster,
        measure: Measure::Gauge("eider_hook_failing"),
        by: Some("hook"),
        trigger: Trigger::On,
        seconds: 300,
        summary: "The hook {subject} is failing.",
        remedy: "Run `eider hook list`. Check the hook's target, or adopt the hook if it is paused.",
    },
    Condition {
        name: "push-failing",
        severity: Urgency::Warning,
        scope: Scope::Cluster,
        measure: Measure::Gauge("eider_push_service_failing"),
        by: Some("service"),
        trigger: Trigger::On,
        seconds: 300,
        summary: "The push service {subject} does not accept notifications.",
        remedy: "Run `eider push test` with an account to see the service's answer, and check its key in `push.services`.",
    },
    Condition {
        name: "component-disconnected",
        severity: Urgency::Warning,
        scope: Scope::Cluster,
        measure: Measure::Gauge("eider_component_connected"),
        by: Some("component"),
        trigger: Trigger::Off,
        seconds: 600,
        summary: "The component {subject} is not connected.",
        remedy: "Start the component, and look at its log.",
    },
    Condition {
        name: "logins-failing",
        severity: Urgency::Warning,
        scope: Scope::Cluster,
        measure: Measure::Increase {
            counter: "eider_logins_total",
            only: Some(("outcome", "refused")),
        },
        by: None,
        trigger: Trigger::Above(500),
        seconds: 600,
        summary: "Many logins fail with a wrong password ({value} recently).",
        remedy: "Somebody may be guessing passwords. The log has the addresses, which an access rule can block.",
    },
];
