//! The titles, confirmation warnings and success messages of operations. An operation that is missing here still works: it gets
//! its name as a title, and its result is shown.

use crate::format;
use crate::visit::Pairs;

/// The key, the title, and the message after success. If there is no message, the result is shown instead.
#[rustfmt::skip]
const TEXTS: &[(&str, &str, &str)] = &[
    ("announce", "Send announcement", "The announcement was sent."),
    ("archive-db-drain", "Drain archive database", "Its messages are being moved out."),
    ("archive-db-resume", "Resume archive database", "It receives messages again."),
    ("certificate-renew", "Renew certificates", "New certificates are being ordered."),
    ("client-revoke", "Log out device", "The device was logged out."),
    ("cluster-drain", "Drain member", "The member is handing over its work, and then stops."),
    ("cluster-pin", "Pin to a member", "The pin was changed."),
    ("cluster-remove", "Remove member", "The member was removed."),
    ("command-run", "Run command", ""),
    ("component-add", "Add component", "The component may connect now."),
    ("component-remove", "Remove component", "The component was removed."),
    ("federation-close", "Close streams", "The streams were closed."),
    ("federation-retry", "Retry now", "The queued stanzas are being sent again."),
    ("federation-test", "Test a domain", ""),
    ("group-add", "Create shared group", "The group was created."),
    ("group-remove", "Remove shared group", "The group was removed."),
    ("group-set", "Change shared group", "The group was changed."),
    ("group-sync", "Read groups from the directory", ""),
    ("hook-add", "Add hook", ""),
    ("hook-adopt", "Adopt hook", "The hook is now yours."),
    ("hook-remove", "Remove hook", "The hook was removed."),
    ("hook-test", "Test hook", ""),
    ("host-add", "Add host", ""),
    ("host-erase", "Erase host", "The host and its data were erased."),
    ("host-remove", "Remove host", "The host is no longer served."),
    ("host-set", "Change host", "The host was changed."),
    ("invitation-create", "Create invitation", ""),
    ("invitation-reset", "Create password reset link", ""),
    ("invitation-revoke", "Revoke invitation", "The invitation was revoked."),
    ("log-set", "Change log level", "The log level was changed."),
    ("message-send", "Send message", "The message was sent."),
    ("motd-set", "Set message of the day", "The message of the day was changed."),
    ("pubsub-delete", "Delete node", "The node was deleted."),
    ("pubsub-publish", "Publish item", "The item was published."),
    ("push-test", "Test push notifications", ""),
    ("reload", "Reload configuration", ""),
    ("report-close", "Close report", "The report was closed."),
    ("report-resolve", "Retract and ban", "The selected actions were carried out."),
    ("report-forward", "Forward report", "The report was forwarded."),
    ("room-clear-history", "Clear history", "The history was cleared."),
    ("room-create", "Create room", "The room was created."),
    ("room-destroy", "Destroy room", "The room was destroyed."),
    ("room-moderate", "Retract message", "The message was retracted."),
    ("room-retract", "Retract a user's messages", ""),
    ("room-set", "Change room", "The room was changed."),
    ("roster-remove", "Remove contact", "The contact was removed."),
    ("roster-set", "Add or change contact", "The contact was saved."),
    ("session-kick", "Kick session", "The session was closed."),
    ("token-add", "Create API token", ""),
    ("token-remove", "Revoke token", "The token was revoked."),
    ("upload-delete", "Delete file", "The file was deleted."),
    ("user-add", "Add account", "The account was created."),
    ("user-clear-history", "Clear history", "The history was cleared."),
    ("user-disable", "Disable account", "The account was disabled."),
    ("user-enable", "Enable account", "The account was changed."),
    ("user-erase", "Erase account", ""),
    ("user-release", "Release a removed name", "The name was released."),
    ("user-passwd", "Set password", "The password was changed."),
    ("user-remove", "Remove account", "The account was removed."),
    ("user-rebind", "Rebind to account source", ""),
    ("user-test", "Test account source", ""),
    ("user-set", "Change trust and contact policy", "The account was changed."),
    ("welcome-set", "Set welcome message", "The welcome message was changed."),
];

/// The destructive operations, and what their confirmation says.
#[rustfmt::skip]
const WARNINGS: &[(&str, &str)] = &[
    ("client-revoke", "The device is disconnected, and needs the password to log in again."),
    ("cluster-drain", "The member stops, and the console cannot start it again."),
    ("cluster-remove", "The member can never join again with its present data."),
    ("component-remove", "The component is disconnected, and its secret is deleted."),
    ("federation-close", "Stanzas for this domain wait until a new stream is open."),
    ("group-remove", "Its members lose the contacts and the room membership that only this group gave them."),
    ("hook-adopt", "Its target gets the waiting events and all new ones. Its former creator may still control that target."),
    ("hook-remove", "The hook gets no more events."),
    ("host-erase", "All accounts, rooms, messages and files of this host are deleted. This cannot be undone."),
    ("host-remove", "All users of this host are disconnected. Its data is kept, unless you erase it."),
    ("invitation-revoke", "The link stops working."),
    ("pubsub-delete", "The node's items and subscriptions are deleted. This cannot be undone."),
    ("room-clear-history", "All archived messages are deleted from the server. Copies on devices remain. This cannot be undone."),
    ("room-destroy", "All occupants are removed, and the room's history is deleted. This cannot be undone."),
    ("room-moderate", "The message is retracted for everybody. This cannot be undone."),
    ("room-retract", "All messages that this user has sent in rooms are retracted. This cannot be undone."),
    ("roster-remove", "The two no longer see each other's presence."),
    ("session-kick", "The client can log in again, unless you disable the account."),
    ("token-remove", "Programs that use this token, or one that it has created, lose their access."),
    ("upload-delete", "Links to this file stop working. This cannot be undone."),
    ("user-clear-history", "All archived messages are deleted from the server. Copies on devices remain. This cannot be undone."),
    ("user-disable", "Its sessions are closed, and it cannot log in until you enable it."),
    ("user-rebind", "Whoever has the name in the account source now can read the account's messages."),
    ("user-erase", "Its contacts, messages and files are deleted. Not even a backup can undo this."),
    ("user-remove", "Its contacts, messages and files are deleted. This cannot be undone."),
];

/// The key for an operation with these fixed arguments. Usually it is the operation's name.
pub fn key(operation: &'static str, query: &Pairs) -> &'static str {
    match operation {
        "user-enable" if query.get("enabled") == Some("false") => "user-disable",
        "host-remove" if query.get("erase") == Some("true") => "host-erase",
        _ => operation,
    }
}

pub fn title(key: &str) -> String {
    let found = TEXTS.iter().find(|texts| texts.0 == key);
    found.map_or_else(|| format::label(key), |texts| texts.1.to_owned())
}

pub fn done(key: &str) -> &'static str {
    let found = TEXTS.iter().find(|texts| texts.0 == key);
    found.map_or("", |texts| texts.2)
}

pub fn warning(key: &str) -> &'static str {
    let found = WARNINGS.iter().find(|warning| warning.0 == key);
    found.map_or("", |warning| warning.1)
}
