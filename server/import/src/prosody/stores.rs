//! Decides which stores are imported, which code reads each, and what is reported about the others.
//!
//! Prosody keeps named *stores* for each host, such as `roster`. A store has either one Lua *table* for each user, or an
//! *archive*, which is a list of entries with XML elements. A `ReadLocation` names the host, the store and the user. In the
//! stores of a room service, the "user" is a room.
//!
//! Two relatives of Prosody are read too. Snikket adds *circles*, which become shared groups: `group_info` has their names, and
//! `groups` their members. Metronome keeps messages and PEP nodes in tables instead of archives. Its `archiving` has one table
//! for each account, `stanza_log/DATE` one for each room, and `pep/USER` one for each node of that user.

use super::{Entry, ReadLocation, Reader, is_among};
use crate::lua::Value;
use crate::{Error, Kind};

/// Stores with caches, indexes and session state, which are skipped silently.
const INTERNAL: &str = "archive_cleanup accounts_cleanup audit_status bob_cache cron csi_config muc_log_cleanup offline_cleanup
    persistent push_account_list server_presence skeletons smacks_h stanza_log_metada stanza_log_metadata state
    update_notifications upload_stats vcard_hash";

/// Stores that administrators can set again, or that clients renew. Omitting them causes only a warning, not a reported skip.
const REPLACEABLE: &str = "account_details account_flags audit auth_tokens clients cloud_notify fast_tokens
    firewall_marks gdpr hashes invite_api_keys invite_token invites_bootstrap invites_tracking lastlog lastlog2 push
    push2_registrations redirects whitelisted_md";

/// What a store holds. [`Kind::Other`] if it is not imported.
pub(super) fn kind(store: &str) -> Kind {
    match store {
        "accounts" => Kind::Account,
        "roster" => Kind::Contact,
        "vcard" | "vcard_muc" | "room_icons" => Kind::VCard,
        "private" => Kind::Private,
        "blocklist" => Kind::Blocked,
        "privacy" => Kind::PrivacyList,
        "archive_prefs" | "archive2_prefs" => Kind::ArchivePreferences,
        "account_activity" | "last_activity" => Kind::LastActivity,
        "account_roles" | "roles" => Kind::Setting,
        "config" => Kind::Room,
        "archive" | "archive2" | "archiving" | "muc_log" => Kind::Archived,
        "offline" => Kind::Offline,
        "uploads" | "http_upload" => Kind::Upload,
        "tombstones" => Kind::HeldName,
        "group_info" | "groups" => Kind::Group,
        "pep" => Kind::Node,
        _ if store.starts_with("pep/") => Kind::Node,
        // Prosody's `pep` lists a user's nodes, and the archive `pep_NODE` has the items of one node.
        _ if store.starts_with("pep_") => Kind::Item,
        _ if store.starts_with("stanza_log/") => Kind::Archived,
        _ => Kind::Other,
    }
}

impl Reader<'_> {
    /// Whether the store is imported. If it is not, this reports it once for each host.
    pub(super) fn is_wanted(&mut self, at: ReadLocation<'_>) -> Result<bool, Error> {
        let ReadLocation { host, store, .. } = at;
        if kind(store) != Kind::Other {
            return Ok(true);
        }
        if !is_among(store, INTERNAL) && self.reported.insert((host.into(), store.into())) {
            let text = format!("the store {store:?} is not imported");
            if is_among(store, REPLACEABLE) {
                self.sink.warn(at.place, &text)?;
            } else {
                self.skip(at, Kind::Other, &text)?;
            }
        }
        Ok(false)
    }

    /// Reads one user's table in a store. Stores come in the order of their names, so `group_info` is read before `groups`.
    pub(super) fn table(&mut self, at: ReadLocation<'_>, table: &Value) -> Result<(), Error> {
        if !matches!(table, Value::Table(_)) {
            return self.skip(at, kind(at.store), "it is not a table");
        }
        match (kind(at.store), at.store.split_once('/')) {
            // Tables without a user are Metronome's lists of nodes and of uploaders, which the import does not need.
            (Kind::Node | Kind::Upload, _) if at.user.is_empty() => Ok(()),
            (Kind::Node, Some((_, user))) => self.metronome_node(at, user, table),
            (Kind::Node, None) => self.nodes(at, table),
            (Kind::Account, _) => self.account(at, table),
            (Kind::Contact, _) => self.roster(at, table),
            (Kind::VCard, _) => self.vcard(at, table),
            (Kind::Private, _) => self.private(at, table),
            (Kind::Blocked, _) => self.block_list(at, table),
            (Kind::PrivacyList, _) => self.privacy(at, table),
            // The table maps addresses to exceptions. Its `metadata`, the value under the key `false`, has the default.
            (Kind::ArchivePreferences, _) => self.preferences(at, table.metadata(), table),
            (Kind::LastActivity, _) => self.last_activity(at, table),
            (Kind::Setting, _) => self.roles(at, table),
            (Kind::HeldName, _) => self.tombstones(at, table),
            (Kind::Group, _) if at.store == "groups" => self.circle_members(at, table),
            (Kind::Group, _) => self.circle(at, table),
            (Kind::Room, _) => self.room(at, table),
            (Kind::Archived, Some(_)) => self.metronome_room_log(at, table),
            (Kind::Archived, None) if at.store == "archiving" => self.metronome_archive(at, table),
            (kind, _) => self.skip(at, kind, "it is a table where an archive should be"),
        }
    }

    /// Reads one entry of an archive store, or reports why it is unreadable.
    pub(super) fn entry(
        &mut self,
        at: ReadLocation<'_>,
        entry: Result<Entry, String>,
    ) -> Result<(), Error> {
        match (kind(at.store), entry) {
            (kind, Err(reason)) => self.skip(at, kind, &reason),
            (Kind::Archived, Ok(entry)) if at.store == "muc_log" => self.room_message(at, entry),
            (Kind::Archived, Ok(entry)) => self.archived(at, entry),
            (Kind::Offline, Ok(entry)) => self.offline(at, entry),
            (Kind::Item, Ok(entry)) => self.item(at, &at.store["pep_".len()..], entry),
            (Kind::Upload, Ok(entry)) => self.upload(at, entry),
            (kind, Ok(_)) => self.skip(at, kind, "it is an archive where a table should be"),
        }
    }
}
