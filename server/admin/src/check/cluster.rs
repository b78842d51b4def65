//! Checks a cluster from one member: whether the other members are reachable, and whether the cluster tolerates another
//! failure.

use std::net::IpAddr;
use std::time::Duration;

use eider_config::Config;
use futures_util::future::join_all;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::finding::{Finding, Kind, Severity, Symptom};
use super::{join_secret, same_config};
use crate::protocol::{ClusterMember, ClusterStatus, Failure};

/// How long a member's port may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

const LOOPBACK: Kind = Kind {
    id: "member-address-loopback",
    severity: Severity::Error,
    symptom: Symptom::Members,
    what: "cluster.address ({address}) is a loopback address, although the database is on another machine ({database})",
    effect: "members on other machines cannot connect to this member",
    remedy: "remove cluster.address, or set it to an address that the other members can reach (see `ip addr`); then restart \
             the server",
};

const STILL_STARTING: Kind = Kind {
    id: "member-waits",
    severity: Severity::Error,
    symptom: Symptom::Members,
    what: "this member is not serving yet: {reason}",
    effect: "clients cannot connect to this member",
    remedy: "start Eider on the other machines, and allow the cluster port between them in the firewall; if most members are \
             permanently lost, run `eider cluster recover`",
};

const NOBODY_SERVES: Kind = Kind {
    id: "nobody-serves",
    severity: Severity::Error,
    symptom: Symptom::Members,
    what: "some accounts or services currently have no home member",
    effect: "the affected users are disconnected and cannot log in",
    remedy: "wait a few seconds and run `eider cluster status`; if the problem persists, read `journalctl -u eider -e` on each \
             machine",
};

const UNREACHABLE: Kind = Kind {
    id: "member-unreachable",
    severity: Severity::Error,
    symptom: Symptom::Members,
    what: "the member {member} is up, but its address {address} cannot be reached from this machine: {reason}",
    effect: "clients of this member cannot use the accounts and rooms whose home is that member",
    remedy: "allow TCP port {port} between the machines in the firewall, and check cluster.address on that member; then run \
             `eider check` again",
};

const PARTITIONED: Kind = Kind {
    id: "member-unheard",
    severity: Severity::Error,
    symptom: Symptom::Members,
    what: "the members {member} and {other} are up, but cannot reach each other",
    effect: "the other members serve users meanwhile, but the cluster may not survive a failure",
    remedy: "check the firewall and the routes between these two addresses, then run `eider check` again",
};

const DOWN: Kind = Kind {
    id: "member-down",
    severity: Severity::Warning,
    symptom: Symptom::Members,
    what: "the member {member} ({address}) is down: {reason}",
    effect: "none while enough other members are up",
    remedy: "run `systemctl start eider` on that machine; if it is permanently gone, run `eider cluster remove {member}`",
};

const NOT_JOINED: Kind = Kind {
    id: "member-outside",
    severity: Severity::Warning,
    symptom: Symptom::Members,
    what: "the member {member} ({address}) is running, but has not joined the other members yet",
    effect: "clients cannot connect to that member; there is no other effect while enough members are up",
    remedy: "run `eider check` on that machine to see what the member is waiting for",
};

const NO_FAILURE_TOLERATED: Kind = Kind {
    id: "no-member-may-end",
    severity: Severity::Warning,
    symptom: Symptom::Members,
    what: "the cluster cannot tolerate the failure of another member: {up} of {members} are up",
    effect: "if another member fails, nobody can log in until it is back",
    remedy: "run at least three members; a member becomes a voter about ten seconds after it starts, which `eider cluster \
             status` shows",
};

const NO_UPLOAD_STORE: Kind = Kind {
    id: "members-take-no-files",
    severity: Severity::Note,
    symptom: Symptom::Members,
    what: "uploads are disabled, because neither a bucket nor a shared directory is configured for the cluster",
    effect: "users cannot send pictures or other files",
    remedy: "configure uploads.bucket, or mount one directory on all machines and set uploads.directory; then restart the \
             members",
};

pub const KINDS: &[&Kind] = &[
    &LOOPBACK,
    &STILL_STARTING,
    &NOBODY_SERVES,
    &UNREACHABLE,
    &PARTITIONED,
    &DOWN,
    &NOT_JOINED,
    &NO_FAILURE_TOLERATED,
    &NO_UPLOAD_STORE,
];

/// Checks the configuration of a member.
pub fn check_configuration(config: &Config) -> Vec<Finding> {
    let no_files = config.upload_place().is_none();
    let no_files = no_files.then(|| NO_UPLOAD_STORE.finding(&[]));
    loopback_address(config)
        .into_iter()
        .chain(no_files)
        .collect()
}

/// Reports a member that announces a loopback address although the others are probably on other machines.
fn loopback_address(config: &Config) -> Option<Finding> {
    let is_local = |host: &str| match host.parse::<IpAddr>() {
        Ok(address) => address.is_loopback(),
        // An empty host or a directory means a Unix socket.
        Err(_) => host.is_empty() || host.starts_with('/') || host == "localhost",
    };
    let address = config.cluster.address.as_ref()?;
    let databases = config.storage.hosts();
    let database = databases.iter().find(|database| !is_local(database))?;
    let is_unreachable = config.cluster.is_on() && is_local(address);
    is_unreachable.then(|| LOOPBACK.finding(&[("address", address), ("database", database)]))
}

/// The finding for a member that is still waiting to start.
pub fn still_starting(failure: &Failure) -> Finding {
    STILL_STARTING.finding(&[("reason", failure)])
}

/// The finding for a cluster in which no member currently serves some accounts or services.
pub fn nobody_serves() -> Finding {
    NOBODY_SERVES.finding(&[])
}

/// Checks the cluster status that the running server reports, and connects to the other members.
pub async fn check(status: &ClusterStatus) -> Vec<Finding> {
    let mut findings = check_status(status);
    let others = status.members.iter();
    let others = others.filter(|one| one.role != "removed" && one.member != status.member);
    findings.extend(join_all(others.map(probe)).await.into_iter().flatten());
    findings.extend(same_config::check(status));
    findings.extend(join_secret::check(status));
    findings
}

fn check_status(status: &ClusterStatus) -> Vec<Finding> {
    let mut findings = Vec::new();
    // `home` is the keeper.
    if status.home.is_none() {
        findings.push(nobody_serves());
    }
    let remaining = status.members.iter().filter(|one| one.role != "removed");
    let (up, down): (Vec<_>, Vec<_>) = remaining.partition(|member| member.up);
    // `deaths_borne` is the number of voters that can still fail without stopping the cluster.
    if status.deaths_borne == 0 {
        let members = up.len() + down.len();
        findings.push(NO_FAILURE_TOLERATED.finding(&[("up", &up.len()), ("members", &members)]));
    }
    let name = |one: &ClusterMember| format!("{} ({})", one.member, one.address);
    for (one, other) in status.broken_links() {
        findings.push(PARTITIONED.finding(&[("member", &name(one)), ("other", &name(other))]));
    }
    findings
}

/// Checks that the member's port accepts a connection. No data is sent.
async fn probe(member: &ClusterMember) -> Option<Finding> {
    let mut reason = Some("it has not announced an address".to_owned());
    for address in member
        .address
        .split(", ")
        .filter(|address| !address.is_empty())
    {
        reason = match timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
            Ok(Ok(_)) => None,
            Ok(Err(error)) => Some(error.to_string()),
            Err(_) => Some("timeout".to_owned()),
        };
        if reason.is_none() {
            break;
        }
    }
    let kind = match (member.up, &reason) {
        (true, None) => return None,
        (true, Some(_)) => &UNREACHABLE,
        (false, None) => &NOT_JOINED,
        (false, Some(_)) => &DOWN,
    };
    let port = member.address.rsplit(':').next().unwrap_or_default();
    Some(kind.finding(&[
        ("member", &member.member),
        ("address", &member.address),
        ("reason", &reason.unwrap_or_default()),
        ("port", &port),
    ]))
}

#[cfg(test)]
mod tests {
    use eider_config::{Engine, Secret};

    use super::*;
    use crate::member_record::MemberDetails;

    fn ids(findings: &[Finding]) -> Vec<&str> {
        findings.iter().map(|finding| finding.id).collect()
    }

    fn member(name: &str, address: &str, up: bool) -> ClusterMember {
        ClusterMember {
            slots: 0,
            domain_slots: 0,
            pinned: Vec::new(),
            member: name.to_owned(),
            address: address.to_owned(),
            zone: String::new(),
            role: "voter".to_owned(),
            up,
            behind: None,
            about: None,
        }
    }

    fn status(members: Vec<ClusterMember>, deaths_borne: u32) -> ClusterStatus {
        ClusterStatus {
            cluster: "c".to_owned(),
            member: "a".to_owned(),
            home: Some("a".to_owned()),
            leader: Some("a".to_owned()),
            deaths_borne,
            next: None,
            members,
        }
    }

    #[tokio::test]
    async fn distinguishes_stopped_members_from_unreachable_ones() {
        let here = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let open = here.local_addr().unwrap().to_string();
        let shut = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let closed = shut.local_addr().unwrap().to_string();
        drop(shut);
        let all = |closed_is_up| {
            vec![
                // The local member is not probed.
                member("a", &closed, true),
                member("b", &open, true),
                member("c", &closed, closed_is_up),
            ]
        };
        assert_eq!(
            ids(&check(&status(all(true), 1)).await),
            ["member-unreachable"]
        );
        let found = check(&status(all(false), 0)).await;
        assert_eq!(ids(&found), ["no-member-may-end", "member-down"]);
        assert!(
            found[0].what.ends_with("2 of 3 are up"),
            "{}",
            found[0].what
        );
        let starts = vec![member("a", &open, true), member("b", &open, false)];
        assert_eq!(ids(&check(&status(starts, 1)).await), ["member-outside"]);
        let nobody = ClusterStatus {
            home: None,
            ..status(vec![member("a", &open, true)], 1)
        };
        assert_eq!(ids(&check(&nobody).await), ["nobody-serves"]);
    }

    #[test]
    fn reports_a_partition_between_two_other_members() {
        let mut partitioned = member("b", "b:1", true);
        partitioned.about = Some(MemberDetails {
            unheard: ["c", "gone"].map(str::to_owned).into(),
            ..MemberDetails::default()
        });
        let all = vec![
            member("a", "a:1", true),
            partitioned,
            member("c", "c:1", true),
        ];
        let found = check_status(&status(all, 1));
        assert_eq!(ids(&found), ["member-unheard"]);
        assert!(found[0].what.contains("b (b:1) and c (c:1)"), "{found:?}");
    }

    #[test]
    fn reports_a_loopback_address_if_the_database_is_remote() {
        let found = |address: Option<&str>, dsn: &str| {
            let mut config = Config::default();
            config.storage.engine = Engine::Postgres;
            config.storage.dsn = Some(Secret::new(dsn));
            config.cluster.join_secret = Some(Secret::new("00"));
            config.cluster.address = address.map(str::to_owned);
            loopback_address(&config).is_some()
        };
        let (near, far) = ("postgres://a@localhost/b", "postgres://a@db.example/b");
        assert!(found(Some("127.0.0.1"), far));
        assert!(found(Some("::1"), "postgres://a@192.0.2.7/b"));
        for (address, dsn) in [
            (Some("127.0.0.1"), near),
            (Some("127.0.0.1"), "postgres://a@/b?host=/run/postgresql"),
            (Some("192.0.2.8"), far),
            (None, far),
        ] {
            assert!(!found(address, dsn), "{address:?} {dsn}");
        }
    }
}
