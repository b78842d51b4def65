//! Lists every table with its owners and columns, in the order in which backups and copies write them.
//!
//! `key` is the number of columns in the primary key. `account` selects the rows that concern an account. When it is removed, a
//! foreign key, a trigger or the feature's code deletes the `Removed` rows, and a generated statement the `Deleted` ones.
//! `Erased` and `Expired` rows stay until the account is also erased, and `Kept` rows even then, for the given reason.
//!
//! `host` says how the rows of an erased host are deleted: with its accounts or other data (`WithOwner`), by the host's name in a
//! `Column`, or `ByCode` in the named file. `export` says whether `eider export` writes the rows, or why not.

use super::ColumnType::{Bytes, Integer, Text};
use super::{Table, admin, archive, pubsub, rooms};
use crate::owners::Export::{No, Yes};
use crate::owners::OfAccount::{Deleted, Erased, Expired, Kept, Removed};
use crate::owners::OfHost::{ByCode, Column, Matching, Nothing, Stays, WithOwner};
use crate::owners::Rows::{Address, Id, Where};
use crate::owners::{
    BOOKKEEPING, FOR_ADMINISTRATORS, FOR_THIS_SERVER, NOT_PERSONAL, OF_OTHERS, WAITING,
};

/// The tables that backups and copies include. Left out are derived tables (such as `message_words`, `account_word` and
/// `host_size`), the engine's own, and the cluster's (`member_fence`, `cluster_founding`, `member_address`): a server that starts
/// on a copy must not contact the original's members.
pub const TABLES: &[Table] = &[
    // Each key declares its owner in `META_KEYS`.
    Table {
        name: "meta",
        key: 1,
        account: &[],
        host: Nothing,
        export: No(NOT_PERSONAL),
        columns: &[("key", Text), ("value", Bytes)],
    },
    // Hosts that were added by command. `state` is 0 (served), 1 (removed) or 2 (being erased).
    Table {
        name: "stored_host",
        key: 1,
        account: &[Kept(
            Where("options LIKE '%' || {jid} || '%'"),
            "the operator's configuration",
        )],
        host: ByCode("admin/src/hosts/change.rs"),
        export: No(FOR_ADMINISTRATORS),
        columns: &[("name", Text), ("state", Integer), ("options", Text)],
    },
    Table {
        name: "account",
        key: 1,
        account: &[Removed(Id("id"))],
        host: WithOwner,
        export: Yes,
        columns: &[
            ("id", Integer),
            ("host", Text),
            ("localpart", Text),
            ("disabled", Integer),
            ("created_at", Integer),
            ("credentials", Bytes),
            ("roster_version", Integer),
            // The oldest roster version from which the changes can still be listed.
            ("roster_floor", Integer),
            ("archive_preferences", Text),
            ("blocked_version", Integer),
            ("blocked", Text),
            // The time and status text of its last activity.
            ("last_at", Integer),
            ("last_status", Text),
            // Where the account comes from, such as LDAP (0 is local). `subject` is its permanent id there.
            ("source", Integer),
            ("subject", Text),
            // For the spam limits: it counts as new for a while after this time. NULL for a trusted account.
            ("new_since", Integer),
            ("contact_policy", Text),
            ("last_login", Integer),
            // When it last exceeded its limit for non-contacts.
            ("limited_at", Integer),
            ("device_passwords", Bytes),
            // Its encrypted OpenID Connect refresh token.
            ("oidc_grant", Bytes),
            ("privacy_lists", Text),
            // One bit for each SCRAM hash for which it has no keys.
            ("missing_keys", Integer),
            // 1 if its source makes it an administrator of its host.
            ("source_admin", Integer),
            // 1 if no default contact policy applies to it.
            ("policy_exempt", Integer),
            // The latest change of its password that its source has shown, and the latest one that has ended its logins.
            ("source_password_at", Integer),
            ("logins_ended_at", Integer),
            // A copy of the keys that it had when a source took it over.
            ("retired_credentials", Bytes),
            // Since when a source without permanent ids has not known its name.
            ("absent_since", Integer),
        ],
    },
    // For the spam limits: the non-contacts that an account without full trust has written to.
    Table {
        name: "stranger",
        key: 2,
        account: &[Deleted("account"), Erased(Address("jid"))],
        host: Column("host"),
        export: No(BOOKKEEPING),
        columns: &[
            ("account", Integer),
            ("jid", Text),
            ("host", Text),
            ("at", Integer),
            ("state", Integer),
            ("messages", Integer),
        ],
    },
    // The erased accounts, encoded without names. An entry `is_due` if its account may still exist, for example after a restore.
    Table {
        name: "erasure",
        key: 1,
        account: &[],
        host: Nothing,
        export: No(NOT_PERSONAL),
        columns: &[("entry", Text), ("is_due", Integer)],
    },
    archive::IMPORTED_OWNER,
    archive::IMPORTED_ID,
    archive::IMPORTED_MARK,
    // Removed accounts whose archives are still being deleted in steps.
    Table {
        name: "removed_account",
        key: 1,
        account: &[],
        host: Nothing,
        export: No(NOT_PERSONAL),
        columns: &[("id", Integer)],
    },
    Table {
        name: "roster",
        key: 2,
        account: &[Removed(Id("account")), Kept(Address("jid"), OF_OTHERS)],
        host: WithOwner,
        export: Yes,
        columns: &[
            ("account", Integer),
            ("jid", Text),
            ("name", Text),
            ("contact_groups", Text),
            ("subscription", Integer),
            ("ask", Integer),
            ("approved", Integer),
            // 1 if the item only records a pre-approval or a pending request, and is not shown to clients.
            ("hidden", Integer),
            ("version", Integer),
            // The shared groups that created this contact, and the item's earlier state.
            ("shared", Text),
        ],
    },
    Table {
        name: "shared_group",
        key: 2,
        account: &[],
        host: Column("host"),
        export: No(NOT_PERSONAL),
        columns: &[
            ("host", Text),
            ("name", Text),
            ("from_directory", Integer),
            ("room", Text),
            ("room_id", Integer),
            ("entry_id", Text),
            ("contact_policy", Text),
            ("permanent_id", Text),
        ],
    },
    Table {
        name: "group_member",
        key: 3,
        account: &[Removed(Where("localpart || '@' || host = {jid}"))],
        host: Column("host"),
        export: Yes,
        columns: &[
            ("host", Text),
            ("name", Text),
            ("localpart", Text),
            ("account", Integer),
        ],
    },
    // The members of the group `viewer` see the group `name`. An empty `viewer` stands for all accounts of the host.
    Table {
        name: "group_viewer",
        key: 3,
        account: &[],
        host: Column("host"),
        export: No(NOT_PERSONAL),
        columns: &[("host", Text), ("name", Text), ("viewer", Text)],
    },
    Table {
        name: "host_policy",
        key: 1,
        account: &[],
        host: Column("host"),
        export: No(NOT_PERSONAL),
        columns: &[("host", Text), ("contact_policy", Text)],
    },
    Table {
        name: "profile",
        key: 1,
        account: &[Removed(Id("account"))],
        host: WithOwner,
        export: Yes,
        columns: &[
            ("account", Integer),
            ("name", Text),
            ("email", Text),
            ("phone", Text),
            ("photo", Bytes),
            ("words", Text),
            // Identifies the name and photo that were last published by PEP.
            ("published", Text),
            // The same for assigned names that look alike, and empty for a name that its user chose.
            ("name_key", Text),
            ("picture_url", Text),
        ],
    },
    // `changed` counts the changes of an account's shared groups, and `applied` is the last one that its roster and rooms
    // reflect. `rooms` has the affiliations and bookmarks that the groups gave it.
    Table {
        name: "group_account",
        key: 1,
        account: &[Removed(Id("account"))],
        host: WithOwner,
        export: No(BOOKKEEPING),
        columns: &[
            ("account", Integer),
            ("changed", Integer),
            ("applied", Integer),
            ("rooms", Text),
        ],
    },
    // For the user search: `words` are searched, and `card` has the values to show.
    Table {
        name: "search_entry",
        key: 1,
        account: &[Removed(Id("account"))],
        host: WithOwner,
        export: No(BOOKKEEPING),
        columns: &[
            ("account", Integer),
            ("is_listed", Integer),
            ("card", Text),
            ("words", Text),
        ],
    },
    Table {
        name: "roster_removed",
        key: 2,
        account: &[Removed(Id("account")), Kept(Address("jid"), OF_OTHERS)],
        host: WithOwner,
        export: No(BOOKKEEPING),
        columns: &[("account", Integer), ("jid", Text), ("version", Integer)],
    },
    // Presence subscription requests that the account has not answered.
    Table {
        name: "pending_request",
        key: 2,
        account: &[Removed(Id("account")), Erased(Address("sender"))],
        host: WithOwner,
        export: Yes,
        columns: &[
            ("account", Integer),
            ("sender", Text),
            ("stanza", Bytes),
            ("at", Integer),
        ],
    },
    // Those that did not fit into `limits.pending_requests`.
    Table {
        name: "waiting_request",
        key: 2,
        account: &[Removed(Id("account")), Erased(Address("sender"))],
        host: WithOwner,
        export: Yes,
        columns: &[
            ("account", Integer),
            ("sender", Text),
            ("stanza", Bytes),
            ("at", Integer),
        ],
    },
    admin::API_TOKEN,
    admin::REVOCATION,
    admin::CONSOLE_LOGOUT,
    admin::AUDIT_ENTRY,
    // Invitations and password reset links. `id` is a hash of the token. `account` is the inviter, or the account whose password
    // may be reset. `contact` has used the invitation, but is not the inviter's contact yet. `invitations.rs` explains
    // the additional rows of a link for several people. A removal clears `creator_account` in the links that it pauses.
    Table {
        name: "invitation",
        key: 1,
        account: &[
            Removed(Id("account")),
            Removed(Id("creator_account")),
            Erased(Where(
                "localpart || '@' || host = {jid} OR contact = {jid} OR created_by = 'removed account ' || {jid}",
            )),
        ],
        host: Matching(
            "host = {host}
             OR (created_by LIKE 'removed account %' AND substr(created_by, {find}(created_by, '@') + 1) = {host})",
        ),
        export: No(FOR_THIS_SERVER),
        columns: &[
            ("id", Text),
            ("kind", Integer),
            ("host", Text),
            ("localpart", Text),
            ("account", Integer),
            ("inviter", Text),
            ("created_at", Integer),
            ("expires_at", Integer),
            ("state", Integer),
            ("contact", Text),
            ("extra_uses", Integer),
            ("note", Text),
            ("created_by", Text),
            ("creator_account", Integer),
            ("creator_token", Text),
            ("room", Integer),
            ("was_inviters", Integer),
        ],
    },
    Table {
        name: "invitation_group",
        key: 2,
        account: &[],
        host: WithOwner,
        export: No(NOT_PERSONAL),
        columns: &[("invitation", Text), ("name", Text), ("host", Text)],
    },
    admin::IDEMPOTENCY_KEY,
    Table {
        name: "private_xml",
        key: 3,
        account: &[Removed(Id("account"))],
        host: WithOwner,
        export: Yes,
        columns: &[
            ("account", Integer),
            ("namespace", Text),
            ("name", Text),
            ("xml", Text),
        ],
    },
    Table {
        name: "vcard",
        key: 1,
        account: &[Removed(Id("account"))],
        host: WithOwner,
        export: Yes,
        columns: &[("account", Integer), ("xml", Text), ("photo_hash", Text)],
    },
    archive::OWNER,
    archive::MESSAGE,
    archive::ARCHIVE,
    archive::DELETED_TEXT,
    archive::WORDS,
    archive::TEXT,
    archive::RESEND_KEY,
    archive::OUTBOX,
    pubsub::NODE,
    pubsub::CHILD,
    pubsub::MAKER,
    pubsub::ITEM,
    pubsub::SUBSCRIPTION,
    pubsub::AFFILIATION,
    pubsub::EVENT,
    pubsub::GONE,
    pubsub::EXPIRY,
    rooms::ROOM,
    rooms::AFFILIATION,
    rooms::OCCUPANT,
    rooms::GONE,
    rooms::DESTROYED,
    Table {
        name: "client",
        key: 2,
        account: &[Removed(Id("account"))],
        host: WithOwner,
        export: No(FOR_THIS_SERVER),
        columns: &[
            ("account", Integer),
            ("id", Text),
            ("software", Text),
            ("device", Text),
            ("resource", Text),
            ("first_seen", Integer),
            ("last_seen", Integer),
            // Identifies the password under which its login tokens were issued. The newest and the previous token expire at the
            // times below.
            ("keys_fingerprint", Integer),
            ("token_expiry", Integer),
            ("previous_expiry", Integer),
            ("password_tag", Integer),
        ],
    },
    // The clients that were logged out, or whose account was erased or removed. `id` and `name_hash` are hashes.
    Table {
        name: "client_logout",
        key: 1,
        account: &[Kept(
            Id("account"),
            "its devices have yet to delete their data",
        )],
        host: Stays("the rows name nobody, and expire"),
        export: No(FOR_THIS_SERVER),
        columns: &[
            ("id", Text),
            ("account", Integer),
            ("first_seen", Integer),
            ("keys_fingerprint", Integer),
            ("token_expiry", Integer),
            ("previous_expiry", Integer),
            ("logged_out_at", Integer),
            ("refuses_password", Integer),
            ("password_tag", Integer),
            ("name_hash", Text),
        ],
    },
    admin::ABUSE_REPORT,
    admin::REPORTED_MESSAGE,
    admin::TRANSFER,
    admin::TRANSFER_USAGE,
    admin::ACCOUNT_QUOTA,
    admin::CREDIT_ENTRY,
    Table {
        name: "captcha_attempt",
        key: 1,
        account: &[],
        host: Nothing,
        export: No(NOT_PERSONAL),
        columns: &[("id", Text), ("expires_at", Integer)],
    },
    // `request` is the client's `<enable/>` element, and `refusals` counts the notifications in a row that were refused.
    Table {
        name: "push_registration",
        key: 2,
        account: &[Removed(Id("account"))],
        host: WithOwner,
        export: No(FOR_THIS_SERVER),
        columns: &[
            ("account", Integer),
            ("device", Integer),
            ("resource", Text),
            ("request", Text),
            ("enabled_at", Integer),
            ("refusals", Integer),
        ],
    },
    // Devices that may still need a push notification.
    Table {
        name: "push_due",
        key: 2,
        account: &[Erased(Id("account"))],
        host: Stays(WAITING),
        export: No(WAITING),
        columns: &[
            ("account", Integer),
            ("device", Integer),
            ("at", Integer),
            ("summary", Text),
        ],
    },
    admin::HOOK_EVENT,
    admin::METRIC_HISTORY,
    // Sessions that users of remote servers see as available. A row outlives its account, because these users must still get the
    // unavailable presence. `bare` is the account's JID, and `directed` lists the recipients of directed presence.
    Table {
        name: "session_record",
        key: 2,
        account: &[Erased(Address("bare"))],
        host: Stays(WAITING),
        export: No(FOR_THIS_SERVER),
        columns: &[
            ("account", Integer),
            ("resource", Text),
            ("bare", Text),
            ("directed", Text),
        ],
    },
    Table {
        name: "saved_session",
        key: 1,
        account: &[Removed(Id("account"))],
        host: WithOwner,
        export: No(FOR_THIS_SERVER),
        columns: &[
            ("id", Text),
            ("account", Integer),
            ("state", Bytes),
            ("expires_at", Integer),
        ],
    },
    Table {
        name: "upload",
        key: 1,
        account: &[Expired(Id("account"))],
        host: ByCode("storage/src/stored_hosts.rs"),
        export: Yes,
        columns: &[
            ("id", Text),
            ("account", Integer),
            ("host", Text),
            ("name", Text),
            ("content_type", Text),
            ("size", Integer),
            ("purpose", Integer),
            ("made_at", Integer),
            ("stored_at", Integer),
            ("expires_at", Integer),
            ("former_owner", Text),
            ("is_interrupted", Integer),
        ],
    },
];
