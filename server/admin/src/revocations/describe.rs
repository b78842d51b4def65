//! Tells the operator what a restore has withheld, and how to give it back.

use eider_storage::Revoked;

/// The names themselves are unknown, because only their hashes are recorded.
pub(super) fn held_names(count: usize) -> Option<String> {
    (count > 0).then(|| {
        format!(
            "accounts that were created after the backup are lost; names that are held: {count}; `eider user add`, \
             `eider invite --name` or a login through an account source creates such an account again"
        )
    })
}

fn describe_lost(room: &str) -> String {
    format!(
        "the room {room} is newer than the backup, so it is lost, and its name is reserved for 30 days; its owner or \
         `eider room create` can create it again"
    )
}

pub(super) fn describe(revoked: Revoked) -> String {
    match revoked {
        Revoked::ApiToken(name) => {
            format!("the API token {name} was revoked after the backup, and stays revoked")
        }
        Revoked::Account(account) => format!(
            "{account} was disabled or removed after the backup, so it is disabled; unless it was erased, \
             `eider user enable` lets it in again"
        ),
        Revoked::LaterAccount(host) => describe_later(&host),
        Revoked::Password(account) => format!(
            "the password of {account} was replaced after the backup, so it needs a new one or a reset link"
        ),
        Revoked::Devices(account) => {
            format!("devices of {account} were logged out after the backup, and stay logged out")
        }
        Revoked::Link { id, of } => format!(
            "the invitation or reset link {id} of {of} was revoked or used after the backup, and stays revoked"
        ),
        Revoked::Hook(name) => format!(
            "the hook {name} was removed after the backup, so it is paused, and any filters of it follow on_failure; \
             run `eider hook remove {name}`, or resume it with `eider hook adopt {name}`"
        ),
        Revoked::LinkUses { id, of } => format!(
            "the invitation {id} of {of} was used after the backup, and has fewer uses left"
        ),
        Revoked::Component(name) => describe_component(&name),
        Revoked::Host(name) => format!(
            "the host {name} was removed after the backup, so it is not served; `eider host add {name}` serves it with its data"
        ),
        Revoked::HostOptions(host, keys) => describe_options(&host, &keys.join(", ")),
        Revoked::Group { account, group } => describe_left(&account, &group),
        Revoked::Viewers(group) => describe_viewers(&group),
        Revoked::Files(of) => deleted_again(&format!("files of {of}")),
        Revoked::Profile(of, field) => deleted_again(&format!("the {field} of {of}")),
        Revoked::RoomSubject(room) => deleted_again(&format!("the subject of {room}")),
        Revoked::Report(id) => format!("the report {id} was closed after the backup, and stays so"),
        Revoked::Room(room) => describe_destroyed(&room),
        Revoked::LostRoom(room) => describe_lost(&room),
        Revoked::RoomSettings {
            room,
            has_new_password,
        } => describe_settings(&room, has_new_password),
        Revoked::Member {
            room,
            jid,
            before,
            now,
        } => format!(
            "the affiliation of {jid} in {room} was lowered to {now} after the backup, and stays so; \
             `eider room set {room} --{before} {jid}` undoes that"
        ),
        Revoked::Admin { account, host } => describe_admin(&account, &host),
        Revoked::Muted { room, jid } => format!(
            "{jid} was muted in {room} after the backup, and stays so; `eider room unmute {room} {jid}` undoes that"
        ),
        Revoked::Affiliate { service, node, jid } => format!(
            "{jid} lost rights in the pubsub node {node:?} of {service} after the backup; an owner can give them back"
        ),
        Revoked::Policy(arguments) => describe_policy(&arguments),
        Revoked::Trust(account) => describe_trust(&account),
        Revoked::Node(service, node) => describe_node(&service, &node),
        Revoked::DeletedNode(service, node) => describe_deleted("the", &service, &node),
        Revoked::DeletedItems(service, node) => describe_deleted("items of the", &service, &node),
        Revoked::Blocks(account) => format!("{account} keeps its newest privacy choices"),
        Revoked::Bookmarks(account) => format!("{account} does not rejoin rooms that it has left"),
        Revoked::Contacts(account) => format!("former contacts of {account} stay without access"),
    }
}

fn describe_later(host: &str) -> String {
    format!(
        "an account of {host} was created and disabled after the backup, so its source will create it disabled"
    )
}

fn describe_admin(account: &str, host: &str) -> String {
    format!(
        "{account} was taken out of the admins of {host} after the backup, and stays out; \
         `eider host set {host} admins=...` gives the role back"
    )
}

fn deleted_again(what: &str) -> String {
    format!("deleted after the backup, and deleted again: {what}")
}

fn describe_left(account: &str, group: &str) -> String {
    format!(
        "{account} left the group {group} after the backup, and stays out; `eider group set {group} --add {account}` undoes that"
    )
}

fn describe_viewers(group: &str) -> String {
    format!(
        "the group {group} was shown to fewer people after the backup, and stays so; \
         `eider group set {group} --shown-to ...` changes that"
    )
}

fn describe_component(name: &str) -> String {
    format!(
        "the component {name} was removed after the backup, so it is paused; run `eider component remove {name}`, or \
         resume it with `eider component adopt {name}`"
    )
}

fn describe_options(host: &str, keys: &str) -> String {
    format!(
        "the host {host} was restricted after the backup, and keeps its newest {keys}; `eider host set {host}` changes that"
    )
}

fn describe_policy(arguments: &str) -> String {
    format!(
        "a contact policy was restricted after the backup, and stays so; `eider user {arguments} --talks-to ...` changes it"
    )
}

fn describe_trust(account: &str) -> String {
    format!(
        "the trust of {account} was lowered after the backup, and stays so; `eider user set {account} --trust ...` changes it"
    )
}

fn describe_node(service: &str, node: &str) -> String {
    format!(
        "the pubsub node {node:?} of {service} was restricted after the backup, and stays so; an owner can open it again"
    )
}

fn describe_deleted(what: &str, service: &str, node: &str) -> String {
    deleted_again(&format!("{what} pubsub node {node:?} of {service}"))
}

fn describe_destroyed(room: &str) -> String {
    format!(
        "the room {room} was destroyed after the backup, so it has no messages, is members-only and unlisted, and has a random \
         password; run `eider room destroy {room}`, or let its members in with `eider room set {room} passwordprotectedroom=0`"
    )
}

fn describe_settings(room: &str, has_new_password: bool) -> String {
    if has_new_password {
        return format!(
            "the room {room} got a new password after the backup, so it has a random one, and any stricter settings; \
             `eider room set {room} roomsecret=...` sets another"
        );
    }
    format!(
        "the room {room} got stricter settings after the backup, or lost its name, description or avatar, and stays so; \
         `eider room set {room}` changes its settings"
    )
}
