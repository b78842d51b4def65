//! Checks that the members of a cluster agree on version, configuration, certificates and time.

use std::collections::{BTreeMap, BTreeSet};

use super::finding::{Finding, Kind, Severity, Symptom};
use crate::declared::members;
use crate::member_record::{Certificate, Clock, MemberDetails};
use crate::protocol::{ClusterMember, ClusterStatus};

/// The largest tolerated difference between clocks.
const MAX_SKEW_MS: u64 = 1_000;

const VERSION: Kind = Kind {
    id: "member-version",
    severity: Severity::Warning,
    symptom: Symptom::Members,
    what: "the version of {members} is {version}, but the other members run {others}",
    effect: "none for consecutive releases; members that are more than one release apart cannot work together",
    remedy: "install the newer release on every machine, then run `systemctl restart eider` on one machine at a time",
};

const CONFIGURATION: Kind = Kind {
    id: "member-configuration",
    severity: Severity::Warning,
    symptom: Symptom::Members,
    what: "the configuration of {members} differs from the other members in these sections: {sections}",
    effect: "the settings that apply to a user depend on which member serves them",
    remedy: "make these sections the same in every member's file, then run `eider reload --all`, which lists the options that \
             need a restart",
};

const CERTIFICATE: Kind = Kind {
    id: "member-certificate",
    severity: Severity::Warning,
    symptom: Symptom::Members,
    what: "the certificate for {host} differs between members: it is {certificate} on {members}, but {others} on the others",
    effect: "none while both are valid, except that clients that pin certificates show a warning",
    remedy: "copy the newer certificate and its key into the certificate directory of every member, then run `eider reload` on \
             each",
};

const CLOCK: Kind = Kind {
    id: "member-clock",
    severity: Severity::Warning,
    symptom: Symptom::Members,
    what: "the clock of {members} is {seconds} s {direction} the other clocks (accurate to {within} s)",
    effect: "messages of accounts and rooms whose home is that member get wrong timestamps",
    remedy: "run `timedatectl set-ntp true` on that machine",
};

pub const KINDS: &[&Kind] = &[&VERSION, &CONFIGURATION, &CERTIFICATE, &CLOCK];

/// A running member and its self-description.
struct Member<'a> {
    name: String,
    is_local: bool,
    about: &'a MemberDetails,
}

/// Compares the members' self-descriptions.
pub fn check(status: &ClusterStatus) -> Vec<Finding> {
    // A member that is starting has not described itself yet.
    let member = |member| describe_member(member, &status.member);
    let up = status.members.iter().filter(|member| member.up);
    let all: Vec<_> = up.filter_map(member).collect();
    let mut findings = versions(&all);
    findings.extend(clocks(&all));
    // Other versions have other options, so their configurations cannot be compared.
    let own = all.iter().find(|one| one.is_local).map(|own| own.about);
    let of_this_version =
        |one: &Member<'_>| own.is_some_and(|own| own.version == one.about.version);
    let same: Vec<_> = all.into_iter().filter(of_this_version).collect();
    findings.extend(configurations(&same));
    // A member with different hosts is expected to have different certificates.
    let hosts = own.and_then(|own| own.configuration.get("hosts"));
    let of_these_hosts = |one: &Member<'_>| one.about.configuration.get("hosts") == hosts;
    let same: Vec<_> = same.into_iter().filter(of_these_hosts).collect();
    findings.extend(certificates(&same));
    findings
}

fn describe_member<'a>(member: &'a ClusterMember, own: &str) -> Option<Member<'a>> {
    let is_local = member.member == own;
    let name = if is_local {
        "this member".to_owned()
    } else {
        format!("the member {} ({})", member.member, member.address)
    };
    Some(Member {
        name,
        is_local,
        about: member.about.as_ref()?,
    })
}

/// The majority's value, and the names of the other members grouped by their value. In a tie, the local member's value wins.
fn split_by_majority<'a, T: Ord>(
    all: &'a [Member<'_>],
    value_of: impl Fn(&'a MemberDetails) -> T,
) -> Option<(T, BTreeMap<T, String>)> {
    let mut groups: BTreeMap<T, Vec<&Member<'_>>> = BTreeMap::new();
    for one in all {
        groups.entry(value_of(one.about)).or_default().push(one);
    }
    let weight = |group: &[&Member<'_>]| (group.len(), group.iter().any(|one| one.is_local));
    let mut groups: Vec<_> = groups.into_iter().collect();
    groups.sort_by_key(|(_, group)| weight(group));
    let (majority, _) = groups.pop()?;
    let names = |group: Vec<&Member<'_>>| {
        let names: Vec<_> = group.iter().map(|one| one.name.as_str()).collect();
        names.join(" and ")
    };
    let outliers = groups.into_iter();
    Some((
        majority,
        outliers
            .map(|(value, group)| (value, names(group)))
            .collect(),
    ))
}

fn versions(all: &[Member<'_>]) -> Vec<Finding> {
    let Some((others, outliers)) = split_by_majority(all, |about| &about.version) else {
        return Vec::new();
    };
    let found = |(version, members): (&String, String)| {
        VERSION.finding(&[
            ("members", &members),
            ("version", version),
            ("others", others),
        ])
    };
    outliers.into_iter().map(found).collect()
}

fn configurations(all: &[Member<'_>]) -> Vec<Finding> {
    let sections: BTreeSet<_> = all
        .iter()
        .flat_map(|one| one.about.configuration.keys())
        // The declarations have a finding of their own.
        .filter(|section| !members::SECTIONS.contains(&section.as_str()))
        .collect();
    let mut differ: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for section in sections {
        let outliers = split_by_majority(all, |about| about.configuration.get(section));
        for members in outliers
            .into_iter()
            .flat_map(|(_, outliers)| outliers.into_values())
        {
            differ.entry(members).or_default().push(section);
        }
    }
    let found = |(members, sections): (String, Vec<&str>)| {
        CONFIGURATION.finding(&[("members", &members), ("sections", &sections.join(", "))])
    };
    differ.into_iter().map(found).collect()
}

fn certificates(all: &[Member<'_>]) -> Vec<Finding> {
    let hosts: BTreeSet<_> = all
        .iter()
        .flat_map(|one| one.about.certificates.keys())
        .collect();
    let describe = |certificate: Option<&Certificate>| match certificate {
        Some(certificate) => format!("valid until {}", certificate.until),
        None => "from the cluster's local CA".to_owned(),
    };
    let mut findings = Vec::new();
    for host in hosts {
        let Some((others, outliers)) = split_by_majority(all, |about| about.certificates.get(host))
        else {
            continue;
        };
        findings.extend(outliers.into_iter().map(|(certificate, members)| {
            CERTIFICATE.finding(&[
                ("host", host),
                ("members", &members),
                ("certificate", &describe(certificate)),
                ("others", &describe(others)),
            ])
        }));
    }
    findings
}

fn clocks(all: &[Member<'_>]) -> Vec<Finding> {
    let known = all.iter().filter_map(|one| Some((one, one.about.clock?)));
    let known: Vec<_> = known.collect();
    // Each `Clock` is a member's offset from the database's clock (`ahead_ms`), with a margin of error (`within_ms`). The median
    // counts as the right time. The database's clock also votes, because two clocks alone cannot show which is right.
    let database = Clock {
        ahead_ms: 0,
        within_ms: 0,
    };
    let mut readings: Vec<_> = known
        .iter()
        .map(|(_, clock)| *clock)
        .chain([database])
        .collect();
    readings.sort_by_key(|clock| clock.ahead_ms);
    let median = readings[readings.len() / 2];
    let found = |(member, clock): &(&Member<'_>, Clock)| {
        let offset = clock.ahead_ms - median.ahead_ms;
        let within = clock.within_ms + median.within_ms;
        let seconds = |ms: u64| format!("{:.1}", ms as f64 / 1e3);
        (offset.unsigned_abs() > MAX_SKEW_MS + within).then(|| {
            CLOCK.finding(&[
                ("members", &member.name),
                ("seconds", &seconds(offset.unsigned_abs())),
                (
                    "direction",
                    if offset > 0 { &"ahead of" } else { &"behind" },
                ),
                ("within", &seconds(within)),
            ])
        })
    };
    known.iter().filter_map(found).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn about(version: &str, limits: &str, until: Option<&str>, ahead_ms: i64) -> MemberDetails {
        let certificate = until.map(|until| {
            let certificate = Certificate {
                digest: until.to_owned(),
                until: until.to_owned(),
            };
            ("example.org".to_owned(), certificate)
        });
        MemberDetails {
            part: None,
            archive_databases: None,
            join_secrets: None,
            degraded: None,
            turn: None,
            version: version.to_owned(),
            configuration: [("limits", limits), ("hosts", "1")]
                .map(|(name, digest)| (name.to_owned(), digest.to_owned()))
                .into(),
            certificates: certificate.into_iter().collect(),
            clock: Some(Clock {
                ahead_ms,
                within_ms: 101,
            }),
            unheard: BTreeSet::new(),
        }
    }

    /// The findings for these descriptions of the members `a` (the local one), `b` and `c`.
    fn found(all: Vec<Option<MemberDetails>>) -> Vec<String> {
        let member = |(name, about): (char, Option<MemberDetails>)| ClusterMember {
            slots: 0,
            domain_slots: 0,
            pinned: Vec::new(),
            member: name.to_string(),
            address: format!("{name}:1"),
            zone: String::new(),
            role: "voter".to_owned(),
            up: true,
            behind: None,
            about,
        };
        let status = ClusterStatus {
            cluster: String::new(),
            member: "a".to_owned(),
            home: None,
            leader: None,
            deaths_borne: 1,
            next: None,
            members: ('a'..).zip(all).map(member).collect(),
        };
        check(&status)
            .into_iter()
            .map(|finding| finding.what)
            .collect()
    }

    #[test]
    fn reports_the_member_that_differs() {
        let good = || Some(about("1.0", "7", Some("2026"), 40));
        assert_eq!(found(vec![good(), good(), good()]), [""; 0]);
        let other = Some(about("1.0", "8", Some("2025"), -4_000));
        let what = |who: &str, within: &str| {
            [
                format!(
                    "the clock of {who} is 4.0 s behind the other clocks (accurate to {within} s)"
                ),
                format!(
                    "the configuration of {who} differs from the other members in these sections: limits"
                ),
                format!(
                    "the certificate for example.org differs between members: it is valid until 2025 on {who}, \
                     but valid until 2026 on the others"
                ),
            ]
        };
        let b = "the member b (b:1)";
        assert_eq!(found(vec![good(), other.clone(), good()]), what(b, "0.2"));
        assert_eq!(
            found(vec![other.clone(), good(), good()]),
            what("this member", "0.2")
        );
        // The database's clock breaks the tie, and is treated as exact.
        assert_eq!(found(vec![good(), other]), what(b, "0.1"));
        let local = found(vec![good(), good(), Some(about("1.0", "7", None, 0))]);
        assert!(
            local[0].contains("from the cluster's local CA on the member c"),
            "{local:?}"
        );
    }

    #[test]
    fn another_version_has_other_options() {
        let one = |version| Some(about(version, version, Some("2026"), 0));
        let (old, new) = (one("1.0"), one("1.1"));
        let expected = ["the version of the member c (c:1) is 1.1, but the other members run 1.0"];
        assert_eq!(found(vec![old.clone(), old.clone(), new]), expected);
    }

    #[test]
    fn a_member_that_is_starting_is_not_compared() {
        let described = || Some(about("1.0", "7", Some("2026"), 0));
        assert!(found(vec![described(), None, described()]).is_empty());
    }
}
