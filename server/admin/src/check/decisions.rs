//! Reports what Eider leaves to the operator: the next owner of a room, who may enter one, and the accounts of a removed source.

use super::finding::{Finding, Kind, Severity, Symptom};
use super::run::Server;
use crate::operations::deletions::DecisionList;

const OWNERLESS: Kind = Kind {
    id: "room-ownerless",
    severity: Severity::Warning,
    symptom: Symptom::Messages,
    what: "the room {room} has no owner",
    effect: "only administrators can change its settings or delete it",
    remedy: "run `eider room set {room} --owner ACCOUNT`, or `eider room destroy {room}`",
};

const OPEN_ROOMS: Kind = Kind {
    id: "rooms-open",
    severity: Severity::Note,
    symptom: Symptom::Messages,
    what: "these rooms have members, but are open to everybody: {rooms}",
    effect: "anybody who knows a room's address can join it and read its messages, also from another server",
    remedy: "if a room is meant only for its members, run `eider room set ROOM membersonly=1 publicroom=0`",
};

const ROOM_OUTSIDERS: Kind = Kind {
    id: "group-room-outsiders",
    severity: Severity::Note,
    symptom: Symptom::Messages,
    what: "these people are in the room {room}, but not in its shared group: {accounts}",
    effect: "they read its messages; owners, and members whom the group did not add, stay in the room when they leave the group",
    remedy: "for each who should not be there, run `eider room set {room} --none ACCOUNT`",
};

const INCOMPLETE_CHANNEL: Kind = Kind {
    id: "channel-incomplete",
    severity: Severity::Note,
    symptom: Symptom::Messages,
    what: "the channel {room} is for everybody, but some accounts are not members yet",
    effect: "those accounts will not see what is written there until they are",
    remedy: "a running server adds them within seconds; otherwise finish the cluster's upgrade, and search the log for the room",
};

const SOURCE_REMOVED: Kind = Kind {
    id: "source-removed",
    severity: Severity::Warning,
    symptom: Symptom::Authentication,
    what: "{host} has accounts of an account source, but no source",
    effect: "their users cannot log in with the source's passwords, and nobody is logged out on leaving",
    remedy: "set the host's `source.kind` again, or run `eider user reset` for each account that should stay and remove the others",
};

const OLD_PASSWORDS: Kind = Kind {
    id: "source-old-passwords",
    severity: Severity::Warning,
    symptom: Symptom::Authentication,
    what: "{host} left its account source before version 0.7.0",
    effect: "passwords from before the source may work again, also for people who have left since",
    remedy: "give its accounts new passwords or remove them; list those whose passwords should stay in `source.local_accounts`",
};

pub const KINDS: &[&Kind] = &[
    &OWNERLESS,
    &OPEN_ROOMS,
    &ROOM_OUTSIDERS,
    &INCOMPLETE_CHANNEL,
    &SOURCE_REMOVED,
    &OLD_PASSWORDS,
];

pub(super) async fn check(server: &dyn Server) -> Vec<Finding> {
    // Another check reports a database that does not answer.
    let open = server.call(DecisionList {}).await.unwrap_or_default();
    let mut findings = Vec::new();
    for room in &open.ownerless_rooms {
        findings.push(OWNERLESS.finding(&[("room", room)]));
    }
    if !open.open_rooms.is_empty() {
        findings.push(OPEN_ROOMS.finding(&[("rooms", &open.open_rooms.join(", "))]));
    }
    for (room, people) in &open.room_outsiders {
        let people = people.join(", ");
        findings.push(ROOM_OUTSIDERS.finding(&[("room", room), ("accounts", &people)]));
    }
    for room in &open.incomplete_channels {
        findings.push(INCOMPLETE_CHANNEL.finding(&[("room", room)]));
    }
    for host in &open.hosts_without_source {
        findings.push(SOURCE_REMOVED.finding(&[("host", host)]));
    }
    for host in &open.hosts_with_old_passwords {
        findings.push(OLD_PASSWORDS.finding(&[("host", host)]));
    }
    findings
}
