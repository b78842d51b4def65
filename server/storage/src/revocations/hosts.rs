//! Revocations of stored hosts: their removal, their administrators, and the options that decide who gets in and out and
//! which messages are kept.
//!
//! All hosts are one subject, because one version number covers their changes. The erasure of a host is a subject of its own.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::contacts::{decrypt, encrypt};
use super::rooms::days_kept;
use super::{Age, Plan, Revocation, Revoked, SECRET_SALT_KEY, digest_of, meta, record};
use crate::codec::random_hex;
use crate::sql::{Dialect, Sql, Statement, statement};
use crate::{Error, HOST_LIST_ENTRIES_MAX, HOSTS_VERSION_KEY, StoredHostState};

const SERVED: i16 = StoredHostState::Served as i16;
/// Switches that are off by default, each with its stricter value.
const SWITCHES: [(&str, bool); 10] = [
    ("isolated", true),
    ("registration", false),
    ("registration_captcha", true),
    ("registration_approval", true),
    ("anonymous", false),
    ("external", false),
    ("console_login", false),
    ("extended_admin_commands", false),
    ("rooms.subscriptions", false),
    ("erase_retracted", true),
];
/// Options with their values, from the strictest to the loosest, and the index of the default.
const CHOICES: [(&str, &[&str], usize); 5] = [
    ("invitations", &["off", "admins", "accounts"], 1),
    (
        "rooms.creators",
        &["admins", "accounts", "local", "anyone"],
        1,
    ),
    ("pubsub.creators", &["admins", "accounts", "anyone"], 1),
    ("archive", &["never", "roster", "always"], 2),
    ("archive_force", &["off", "none", "on"], 1),
];
/// Lists that restrict nothing if they are empty.
const RESTRICTING: [&str; 4] = ["blocklist", ALLOWLIST, "features_off", "rooms.ban_lists"];
const ALLOWLIST: &str = "allowlist";
const RETENTION: &str = "archive_retention_days";
const ADMINS: &str = "admins";
const ANONYMOUS_DOMAINS: &str = "anonymous_domains";

type Options = Map<String, Value>;

/// What the stored hosts allow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostsAccess {
    /// A digest of each host, of its being served, of its options that are set, and of each entry in a list that grants access.
    digests: BTreeSet<i64>,
    /// By host, its restricting lists and its retention. They must be set again, and are encrypted because lists can name local
    /// accounts.
    lists: BTreeMap<String, String>,
}

impl Revocation {
    pub fn is_host_erasure(&self) -> bool {
        self.subject.starts_with("host ")
    }

    pub fn is_erasure_of(&self, host: &str) -> bool {
        self.subject == erasure_subject(host)
    }
}

fn erasure_subject(host: &str) -> String {
    format!("host {}", digest_of(host))
}

/// The statement of [`crate::StoredHosts::host_record_erasure`].
pub(crate) fn record_host_erasure(dialect: Dialect, host: &str, is_new: bool) -> Statement {
    let subjects = if is_new {
        "SELECT CAST($1 AS text) AS subject"
    } else {
        "SELECT CAST($1 AS text) AS subject WHERE NOT EXISTS (SELECT 1 FROM revocation WHERE subject = $1)"
    };
    statement!(record(dialect, subjects), erasure_subject(host))
}

fn served_digest(host: &str) -> i64 {
    digest_of(format!("{host}/served"))
}

fn value_digest(host: &str, key: &str, value: &Value) -> i64 {
    digest_of(format!("{host} {key} {value}"))
}

/// Each host with its state and its options.
async fn read_rows<S: Sql + ?Sized>(sql: &S) -> Result<Vec<(String, i16, String)>, Error> {
    let query = statement!("SELECT name, state, options FROM stored_host ORDER BY name");
    let rows = sql.select(query).await?;
    rows.all(|row| Ok((row.get(0)?, row.get(1)?, row.get(2)?)))
}

pub(super) async fn read_hosts<S: Sql + ?Sized>(sql: &S) -> Result<HostsAccess, Error> {
    let secret = meta(sql, SECRET_SALT_KEY).await?;
    let (mut digests, mut lists) = (BTreeSet::new(), BTreeMap::new());
    for (host, state, options) in read_rows(sql).await? {
        digests.extend((state == SERVED).then(|| served_digest(&host)));
        let Ok(mut options) = serde_json::from_str::<Options>(&options) else {
            continue;
        };
        digests.insert(digest_of(&host));
        let ranked = SWITCHES
            .iter()
            .map(|one| one.0)
            .chain(CHOICES.iter().map(|one| one.0));
        for key in ranked {
            digests.extend(
                options
                    .get(key)
                    .map(|value| value_digest(&host, key, value)),
            );
        }
        for key in [ADMINS, ANONYMOUS_DOMAINS] {
            let entries = options.get(key).and_then(Value::as_array);
            digests.extend(
                entries
                    .into_iter()
                    .flatten()
                    .map(|entry| value_digest(&host, key, entry)),
            );
        }

        options.retain(|key, value| {
            let has_entries = value.as_array().is_some_and(|list| !list.is_empty());
            key == RETENTION || (RESTRICTING.contains(&key.as_str()) && has_entries)
        });
        if !options.is_empty()
            && let Some(encrypted) = secret.as_ref().and_then(|secret| encrypt(secret, &options))
        {
            lists.insert(host, encrypted);
        }
    }
    Ok(HostsAccess { digests, lists })
}

impl HostsAccess {
    fn has(&self, host: &str, key: &str, value: &Value) -> bool {
        self.digests.contains(&value_digest(host, key, value))
    }

    /// Takes the entries that the host no longer has out of a list, and returns them.
    fn take_lost(&self, host: &str, key: &str, options: &mut Options) -> Vec<Value> {
        let Some(list) = options.get_mut(key).and_then(Value::as_array_mut) else {
            return Vec::new();
        };
        list.extract_if(.., |entry| !self.has(host, key, entry))
            .collect()
    }

    /// Gives options their newest values if those are stricter, and returns their keys. A restricting list is replaced, because
    /// two lists that were joined could exceed their limit, and two without a common entry would allow everything. Only a list
    /// that may have changed since is joined.
    fn restrict(&self, host: &str, secret: &[u8], age: Age, options: &mut Options) -> Vec<String> {
        let lists = self.lists.get(host);
        let mut stricter: Options = lists
            .and_then(|lists| decrypt(secret, lists))
            .unwrap_or_default();
        if age == Age::Superseded {
            join_lists(&mut stricter, options);
        }
        stricter.retain(|key, list| options.get(key) != Some(&*list));
        let days = |options: &Options| options.get(RETENTION).map_or(i64::MAX, days_kept);
        if days(&stricter) >= days(options) {
            stricter.remove(RETENTION);
        }
        for (key, strict) in SWITCHES {
            let own = options.get(key) == Some(&Value::Bool(true));
            if own != strict && self.has(host, key, &Value::Bool(true)) == strict {
                stricter.insert(key.to_owned(), strict.into());
            }
        }
        for (key, values, default) in CHOICES {
            let own = options.get(key).and_then(Value::as_str);
            let own = values.iter().position(|one| own == Some(*one));
            let newest = values
                .iter()
                .position(|one| self.has(host, key, &Value::from(*one)));
            let newest = newest.unwrap_or(default);
            if newest < own.unwrap_or(default) {
                stricter.insert(key.to_owned(), values[newest].into());
            }
        }

        let mut keys = Vec::from_iter(stricter.keys().cloned());
        options.extend(stricter);
        if !self.take_lost(host, ANONYMOUS_DOMAINS, options).is_empty() {
            keys.push(ANONYMOUS_DOMAINS.to_owned());
        }
        keys
    }
}

/// Adds the restrictions of the stored lists to the `earlier` ones. The stored entries have priority if there are too many,
/// or if two allowlists have none in common.
fn join_lists(earlier: &mut Options, stored: &Options) {
    for key in RESTRICTING {
        let list = earlier.get_mut(key).and_then(Value::as_array_mut);
        let own = stored.get(key).and_then(Value::as_array);
        let Some((list, own)) = list.zip(own.filter(|own| !own.is_empty())) else {
            continue;
        };
        if key == ALLOWLIST {
            list.retain(|entry| own.contains(entry));
        } else {
            list.retain(|entry| !own.contains(entry));
            list.splice(..0, own.iter().cloned());
            list.truncate(HOST_LIST_ENTRIES_MAX.max(own.len()));
        }
        if list.is_empty() {
            list.clone_from(own);
        }
    }
}

pub(super) async fn reduce_hosts<S: Sql + ?Sized>(
    sql: &S,
    newest: &HostsAccess,
    age: Age,
    plan: &mut Plan,
) -> Result<(), Error> {
    let secret = meta(sql, SECRET_SALT_KEY).await?.unwrap_or_default();
    for (host, state, old) in read_rows(sql).await? {
        if state == SERVED && !newest.digests.contains(&served_digest(&host)) {
            let text = "UPDATE stored_host SET state = $2 WHERE name = $1";
            plan.add(statement!(text, host, StoredHostState::Removed as i16));
            plan.revoked.push(Revoked::Host(host.clone()));
        }

        // Nothing is known about the administrators and options of a host that was erased later.
        if !newest.digests.contains(&digest_of(&host)) {
            continue;
        }
        let Ok(mut options) = serde_json::from_str::<Options>(&old) else {
            continue;
        };
        let before = plan.revoked.len();
        for admin in newest.take_lost(&host, ADMINS, &mut options) {
            let (account, host) = (admin.as_str().unwrap_or_default().to_owned(), host.clone());
            plan.revoked.push(Revoked::Admin { account, host });
        }
        let keys = newest.restrict(&host, &secret, age, &mut options);
        if !keys.is_empty() {
            plan.revoked.push(Revoked::HostOptions(host.clone(), keys));
        }
        if plan.revoked.len() > before {
            let text = "UPDATE stored_host SET options = $3 WHERE name = $1 AND options = $2";
            plan.add(statement!(
                text,
                host,
                old,
                Value::Object(options).to_string()
            ));
        }
    }
    if !plan.revoked.is_empty() {
        // Members that already run load the hosts again when the version changes.
        let text = "UPDATE meta SET value = $2 WHERE key = $1";
        plan.add(statement!(
            text,
            HOSTS_VERSION_KEY,
            random_hex().into_bytes()
        ));
    }
    Ok(())
}
