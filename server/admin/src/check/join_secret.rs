//! Reports the stage of a rotation of the join secret, and a secret that cannot open the cluster's CA.

use super::finding::{Finding, Kind, Severity, Symptom};
use crate::member_record::JoinSecrets;
use crate::protocol::{ClusterMember, ClusterStatus};

const MISMATCH: Kind = Kind {
    id: "join-secret-mismatch",
    severity: Severity::Error,
    symptom: Symptom::Members,
    what: "the join secret of {members} cannot open the cluster's CA",
    effect: "if no member can open it, no new member can join, and the links between members fail when their certificates expire",
    remedy: "on every member, add the secret with which the cluster was created as the second line of cluster.join_secret, and \
             run `eider reload`; if that secret is lost or has leaked, create a new CA instead: stop all members, and run \
             `eider cluster recover` on one",
};

const ROTATING: Kind = Kind {
    id: "join-secret-rotating",
    severity: Severity::Warning,
    symptom: Symptom::Members,
    what: "the rotation of the join secret waits {reason}",
    effect: "the old secret is still needed",
    remedy: "on every member, list the new secret and then the old one in cluster.join_secret, and run `eider reload`; upgrade \
             members that run 0.6.0, and start or remove those that are down",
};

const OLD_IN_USE: Kind = Kind {
    id: "join-secret-old-in-use",
    severity: Severity::Note,
    symptom: Symptom::Members,
    what: "only logins still depend on the old join secret, until {until} at the latest: web sessions from before the \
           rotation, and the login tokens of devices (at most {devices})",
    effect: "removing the old secret now would end these logins; until it is removed, anyone who has it can join",
    remedy: "wait until this finding has gone; after a leak, remove the second line of cluster.join_secret on every member now, \
             and run `eider reload`; a stolen token that was used meanwhile ends only in a rotation with login.tokens = false",
};

const OLD_UNUSED: Kind = Kind {
    id: "join-secret-old-unused",
    severity: Severity::Note,
    symptom: Symptom::Members,
    what: "the old join secret is no longer needed, but is still listed on {members}",
    effect: "anyone who has it can join the cluster",
    remedy: "remove the second line of cluster.join_secret there, and run `eider reload`; keep the old secret with the backups \
             from before the rotation",
};

pub const KINDS: &[&Kind] = &[&MISMATCH, &ROTATING, &OLD_IN_USE, &OLD_UNUSED];

fn secrets(member: &ClusterMember) -> Option<&JoinSecrets> {
    member.about.as_ref()?.join_secrets.as_ref()
}

/// Names the members that match. `None` if there are none.
fn names(status: &ClusterStatus, matches: impl Fn(&ClusterMember) -> bool) -> Option<String> {
    let members = status.members.iter();
    let members = members.filter(|one| one.role != "removed" && matches(one));
    let names: Vec<_> = members
        .map(|one| format!("{} ({})", one.member, one.address))
        .collect();
    (!names.is_empty()).then(|| names.join(", "))
}

pub fn check(status: &ClusterStatus) -> Vec<Finding> {
    let cannot_open = |one: &ClusterMember| secrets(one).is_some_and(|own| own.authority.is_none());
    let mismatch =
        names(status, cannot_open).map(|members| MISMATCH.finding(&[("members", &members)]));
    mismatch.into_iter().chain(rotation(status)).collect()
}

fn rotation(status: &ClusterStatus) -> Option<Finding> {
    let with_two = || {
        status
            .members
            .iter()
            .filter_map(secrets)
            .filter(|own| own.listed.len() > 1)
    };
    let new = with_two().next()?.listed.first();
    let logins = with_two().filter_map(|own| own.old_logins.as_ref());
    let logins = logins.max_by_key(|logins| &logins.until);

    // A member that is down holds up the switch, but nothing afterwards.
    let lacks_new = |one: &ClusterMember| match one.about {
        Some(_) => secrets(one).and_then(|own| own.listed.first()) != new,
        None => logins.is_none(),
    };
    if let Some(members) = names(status, lacks_new) {
        let reason = format!(
            "for members that are down or do not list the same new secret first: {members}"
        );
        return Some(ROTATING.finding(&[("reason", &reason)]));
    }
    if with_two().any(|own| own.awaits_members) {
        let reason = "for up to 10 minutes after the cluster was created, so that members can join with the old secret";
        return Some(ROTATING.finding(&[("reason", &reason)]));
    }
    let Some(logins) = logins else {
        return Some(
            ROTATING.finding(&[("reason", &"until the stored data has been encrypted again")]),
        );
    };
    if let Some(until) = &logins.until {
        return Some(OLD_IN_USE.finding(&[("devices", &logins.devices), ("until", until)]));
    }
    let members = names(status, |one| {
        secrets(one).is_some_and(|own| own.listed.len() > 1)
    })?;
    Some(OLD_UNUSED.finding(&[("members", &members)]))
}
