//! Declares whose data a table or a key of `meta` holds, and generates the statements that delete it from these declarations.
//!
//! A *removal* deletes an account and its own data. An *erasure* also deletes what other rows still record about it.
//!
//! `tests/tests/erasure` checks each declaration of personal data against a removal, an erasure and an export.

use self::OfAccount::{Deleted, Erased, InCode, Kept, Removed, Swept};
use crate::tables::key_names;
pub use crate::tables::{TABLES, Table};

/// Selects the rows that concern one account.
#[derive(Debug, Clone, Copy)]
pub enum Rows {
    /// This column has its id.
    Id(&'static str),
    /// This column has its bare JID, or one of its full JIDs.
    Address(&'static str),
    /// An SQL condition for both engines, in which `{id}` stands for its id and `{jid}` for its bare JID.
    Where(&'static str),
}

impl Rows {
    /// The SQL condition, given SQL expressions for the account's id and bare JID.
    pub fn condition(self, id: &str, jid: &str) -> String {
        match self {
            Rows::Id(column) => format!("{column} = {id}"),
            Rows::Address(column) => {
                format!("{column} = {jid} OR substr({column}, 1, length({jid}) + 1) = {jid} || '/'")
            }
            Rows::Where(condition) => condition.replace("{id}", id).replace("{jid}", jid),
        }
    }
}

/// What becomes of rows that concern an account.
#[derive(Debug, Clone, Copy)]
pub enum OfAccount {
    /// A foreign key, a trigger or the feature's own code deletes them when the account is removed. For keys of `meta`,
    /// see [`MetaKey::account`].
    Removed(Rows),
    /// A generated statement deletes them together with the account. The column has its id, and must be indexed.
    Deleted(&'static str),
    /// Like `Deleted`, but in small steps after the removal, for tables with many rows per account.
    Swept(&'static str),
    /// They outlast a removal. A generated statement deletes them when the account is erased.
    Erased(Rows),
    /// They can outlast a removal. An erasure makes them expire, and maintenance deletes them with their files.
    Expired(Rows),
    /// The code in the named source file edits the rows that mention the account.
    InCode(&'static str),
    /// They outlast an erasure, for this reason. The manual must list them.
    Kept(Rows, &'static str),
}

/// What becomes of a host's rows when the host is erased.
#[derive(Debug, Clone, Copy)]
pub enum OfHost {
    /// No row belongs to a host.
    Nothing,
    /// They are deleted with the host's accounts, rooms, nodes or invitations.
    WithOwner,
    /// A generated statement deletes the rows in which this column has the host's name.
    Column(&'static str),
    /// Like `Column`, with an SQL condition. `{host}` stands for the name, and `{find}` for the function that locates a substring.
    Matching(&'static str),
    /// The code in the named source file deletes them.
    ByCode(&'static str),
    /// They stay, for this reason.
    Stays(&'static str),
}

/// Whether `eider export` writes the first kind of rows in [`Table::account`], so that an import restores them.
#[derive(Debug, Clone, Copy)]
pub enum Export {
    Yes,
    /// With the reason.
    No(&'static str),
}

pub(crate) const NOT_PERSONAL: &str = "not personal data";
pub const BOOKKEEPING: &str = "the server's own bookkeeping";
pub(crate) const FOR_ADMINISTRATORS: &str = "only for administrators";
pub(crate) const FOR_THIS_SERVER: &str = "of no use on another server";
pub(crate) const OF_OTHERS: &str = "other people's data";
pub(crate) const EVIDENCE: &str = "a record that is kept for its retention period";
pub(crate) const WAITING: &str = "waits to be sent";

/// A key of the table `meta`. None is exported as an account's data.
#[derive(Debug)]
pub struct MetaKey {
    /// The key. If it ends with a slash or a space, it stands for all keys that start with it.
    pub name: &'static str,
    /// One generated statement deletes all keys that are `Removed`, so their conditions can use only the account's id.
    pub account: &'static [OfAccount],
    pub host: OfHost,
}

impl MetaKey {
    /// A key that belongs to the server alone.
    const fn of_server(name: &'static str) -> MetaKey {
        MetaKey {
            name,
            account: &[],
            host: OfHost::Nothing,
        }
    }

    pub fn matches(&self, key: &str) -> bool {
        key == self.name || (self.name.ends_with(['/', ' ']) && key.starts_with(self.name))
    }
}

/// Every key of `meta`.
pub const META_KEYS: &[MetaKey] = &[
    MetaKey::of_server("acme/"),
    MetaKey::of_server("alerts"),
    MetaKey::of_server("archive_database_failure/"),
    MetaKey::of_server("backup_attempt"),
    MetaKey::of_server("backup_directory"),
    MetaKey::of_server("backup_downtime"),
    MetaKey::of_server("backup_holder"),
    MetaKey::of_server("backup_holder_place"),
    MetaKey::of_server("backup_holder_time"),
    MetaKey::of_server("backup_revocations_known_until"),
    MetaKey::of_server("backup_written"),
    MetaKey::of_server("ban_list "),
    MetaKey::of_server("captcha_key"),
    MetaKey::of_server("clock_steps"),
    MetaKey::of_server("cluster_acme/"),
    MetaKey::of_server("cluster_heartbeat"),
    MetaKey::of_server("cluster_pins"),
    MetaKey::of_server("compact_archive"),
    MetaKey::of_server("copied_from"),
    MetaKey::of_server("damage"),
    MetaKey::of_server("declarations_key"),
    MetaKey::of_server("declared_token/"),
    MetaKey::of_server("decoy_key"),
    MetaKey::of_server("deletion_pace"),
    MetaKey::of_server("dialback_secrets"),
    MetaKey::of_server("erasures_version"),
    MetaKey::of_server("erasures_waiting"),
    MetaKey::of_server("host_erased/"),
    MetaKey::of_server("hosts_version"),
    MetaKey::of_server("join_secret_rotation"),
    MetaKey::of_server("local_authority"),
    MetaKey::of_server("name_salt"),
    MetaKey::of_server("name_taken/"),
    MetaKey::of_server("occupant_id_key"),
    MetaKey::of_server("old_accounts_until"),
    MetaKey::of_server("old_listings"),
    MetaKey::of_server("old_release_ran"),
    MetaKey::of_server("old_retractions"),
    MetaKey::of_server("old_sources"),
    MetaKey::of_server("own_backups"),
    MetaKey::of_server("owner"),
    MetaKey::of_server("push_tag_key"),
    MetaKey::of_server("push_vapid_key"),
    MetaKey::of_server("resumption_id_key"),
    MetaKey::of_server("scheduled_backups"),
    MetaKey::of_server("schema/"),
    MetaKey::of_server("stanza_id_key"),
    MetaKey::of_server("turn_secret"),
    MetaKey::of_server("uploads_claim"),
    MetaKey::of_server("uploads_predecessor"),
    MetaKey::of_server("uploads_store"),
    MetaKey::of_server("writer_barrier"),
    MetaKey::of_server("written"),
    MetaKey {
        name: "components",
        account: &[InCode("admin/src/operations/components/stored.rs")],
        host: OfHost::Nothing,
    },
    // The digests of the values that an account's profile has from its source.
    MetaKey {
        name: "copied_details/",
        account: &[Removed(Rows::Where(
            "key = 'copied_details/' || CAST({id} AS BIGINT)",
        ))],
        host: OfHost::WithOwner,
    },
    MetaKey {
        name: "first_account",
        account: &[InCode("storage/src/erasures.rs")],
        host: OfHost::Stays("the next start would create the account again"),
    },
    // The digests of the values that an account's profile had.
    MetaKey {
        name: "former_profile/",
        account: &[Removed(Rows::Where(
            "key = 'former_profile/' || CAST({id} AS BIGINT)",
        ))],
        host: OfHost::WithOwner,
    },
    MetaKey {
        name: "hooks",
        account: &[InCode("core/src/hooks/added.rs")],
        host: OfHost::ByCode("admin/src/operations/hooks/registry.rs"),
    },
    // These keys have only a salted hash of the account's name. The range of keys matches the prefix `name/HOST/`, because `0`
    // follows `/` in ASCII.
    MetaKey {
        name: "name/",
        account: &[],
        host: OfHost::Matching("key > ('name/' || {host} || '/') AND key < ('name/' || {host} || '0')"),
    },
    MetaKey {
        name: "notices",
        account: &[Kept(Rows::Where("key = 'notices'"), "the host's texts")],
        host: OfHost::ByCode("admin/src/hosts/erase.rs"),
    },
    MetaKey {
        name: "old_retractions/",
        account: &[],
        host: OfHost::Matching("key = ('old_retractions/' || {host})"),
    },
    MetaKey {
        name: "paused_admins/",
        account: &[InCode("core/src/account/stored_admins.rs")],
        host: OfHost::Matching("key = ('paused_admins/' || {host})"),
    },
    // These keys end with a room's JID. Its host is the part after the first dot that follows the `@`.
    MetaKey {
        name: "room_destroyed_by/",
        account: &[InCode("storage/src/erasures.rs")],
        host: OfHost::Matching(
            "key > 'room_destroyed_by/' AND key < 'room_destroyed_by0' AND substr(substr(key, {find}(key, '@') + 1),
             {find}(substr(key, {find}(key, '@') + 1), '.') + 1) = {host}",
        ),
    },
];

/// Everything that is declared about accounts, each with its table.
pub fn of_accounts() -> impl Iterator<Item = (&'static Table, OfAccount)> {
    let of_tables = TABLES.iter().map(|table| (table, table.account));
    let of_keys = META_KEYS.iter().map(|key| (meta(), key.account));
    of_tables
        .chain(of_keys)
        .flat_map(|(table, all)| all.iter().map(move |one| (table, *one)))
}

fn meta() -> &'static Table {
    let found = TABLES.iter().find(|table| table.name == "meta");
    found.expect("meta is listed")
}

fn delete(table: &Table, condition: &str) -> String {
    format!("DELETE FROM {} WHERE {condition}", table.name)
}

fn delete_some(table: &Table, condition: &str, limit: &str) -> String {
    let (name, key) = (table.name, key_names(table));
    delete(
        table,
        &format!(
            "({key}) IN
             (SELECT * FROM (SELECT {key} FROM {name} WHERE {condition} LIMIT {limit}) AS batch)"
        ),
    )
}

/// The statements for the transaction that removes the account with the id `$1`.
pub(crate) fn on_removal() -> Vec<String> {
    let statements = of_accounts().filter_map(|(table, rows)| match rows {
        Deleted(column) => Some(delete(table, &format!("{column} = $1"))),
        _ => None,
    });

    let of_keys = META_KEYS.iter().flat_map(|key| key.account);
    let conditions = of_keys.filter_map(|rows| match rows {
        Removed(rows) => Some(rows.condition("$1", "NULL")),
        _ => None,
    });
    let of_meta = delete(meta(), &conditions.collect::<Vec<_>>().join(" OR "));
    statements.chain([of_meta]).collect()
}

/// Statements that each delete at most `$2` rows of the removed account or room `$1`.
pub(crate) fn after_removal() -> Vec<String> {
    let statements = of_accounts().filter_map(|(table, rows)| match rows {
        Swept(column) => Some(delete_some(table, &format!("{column} = $1"), "$2")),
        _ => None,
    });
    statements.collect()
}

/// The statements that erase an account, for whose bare JID `jid` is the placeholder. Those by id need the account to exist.
pub(crate) fn on_erasure(jid: &str) -> Vec<String> {
    let id = format!("(SELECT a.id FROM account a WHERE a.localpart || '@' || a.host = {jid})");
    let statements = of_accounts().filter_map(|(table, rows)| match rows {
        Erased(rows) => Some(delete(table, &rows.condition(&id, jid))),
        _ => None,
    });
    statements.collect()
}

/// Statements that each delete at most `limit` rows of `host`. Both are placeholders, and `find` is as in [`OfHost::Matching`].
pub(crate) fn on_host_erasure(host: &str, limit: &str, find: &str) -> Vec<String> {
    let of_tables = TABLES.iter().map(|table| (table, table.host));
    let of_keys = META_KEYS.iter().map(|key| (meta(), key.host));
    let statements = of_tables.chain(of_keys).filter_map(|(table, rows)| {
        let condition = match rows {
            OfHost::Column(column) => format!("{column} = {host}"),
            OfHost::Matching(sql) => sql.replace("{host}", host).replace("{find}", find),
            _ => return None,
        };
        Some(delete_some(table, &condition, limit))
    });
    statements.collect()
}
