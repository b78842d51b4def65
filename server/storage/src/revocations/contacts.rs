//! Revocations that a user makes for herself: her block list, her other privacy choices, and the contacts whom she has removed.

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::privacy_lists;
use super::removed::has_kept_lists;
use super::roster_groups::RosterGroups;
use super::{Access, Age, FormerContacts, Plan, Revoked, SECRET_SALT_KEY, Stamp, digest_of, meta};
use crate::codec::{decode_strings, encode_archive_preferences, encode_strings};
use crate::roster::REMOVALS_MAX;
use crate::sql::{Sql, statement};
use crate::{ArchiveDefault, ArchivePreferences, Error, Timestamp};

/// Limits the lists in a revocation, which a user can cause as often as she likes.
const LISTS_BYTES_MAX: usize = 256 << 10;

/// Precedes changes of a roster. A client whose version is below the floor gets the whole roster.
pub(super) const RESET_ROSTER_VERSION: &str =
    "UPDATE account SET roster_version = roster_version + 1,
    roster_floor = roster_version + 1 WHERE id = $1";

/// An account's privacy choices. The first three fields are its columns.
#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Lists {
    blocked: String,
    privacy_lists: Option<String>,
    archive_preferences: Option<String>,
    /// Whether the user search lists it.
    is_listed: bool,
    /// `None` if they were not read.
    roster_groups: Option<RosterGroups>,
}

async fn read_lists<S: Sql + ?Sized>(sql: &S, account: Stamp) -> Result<Option<Lists>, Error> {
    let text = "SELECT blocked, privacy_lists, archive_preferences,
                EXISTS (SELECT 1 FROM search_entry WHERE account = $1 AND is_listed = 1)
                FROM account WHERE id = $1 AND created_at = $2";
    let query = statement!(text, account.id, account.created_at);
    let rows = sql.select(query).await?;
    rows.first(|row| {
        Ok(Lists {
            blocked: row.get(0)?,
            privacy_lists: row.get(1)?,
            archive_preferences: row.get(2)?,
            is_listed: row.get(3)?,
            roster_groups: None,
        })
    })
}

/// A block must be added again, so a digest would not do. The lists are encrypted instead, with a secret of the database.
fn key(secret: &[u8]) -> RandomizedNonceKey {
    let key = digest(&SHA256, &[&b"block lists"[..], secret].concat());
    RandomizedNonceKey::new(&AES_256_GCM, key.as_ref()).expect("a key of 32 bytes")
}

pub(super) fn encrypt(secret: &[u8], lists: &impl Serialize) -> Option<String> {
    to_json_within_limit(lists).and_then(|json| seal(secret, json))
}

fn to_json_within_limit(lists: &impl Serialize) -> Option<Vec<u8>> {
    let json = serde_json::to_vec(lists).ok()?;
    (json.len() <= LISTS_BYTES_MAX).then_some(json)
}

fn seal(secret: &[u8], mut bytes: Vec<u8>) -> Option<String> {
    let nonce = key(secret).seal_in_place_append_tag(Aad::empty(), &mut bytes);
    Some(STANDARD.encode([&nonce.ok()?.as_ref()[..], &bytes[..]].concat()))
}

pub(super) fn decrypt<T: DeserializeOwned>(secret: &[u8], encrypted: &str) -> Option<T> {
    let mut bytes = STANDARD.decode(encrypted).ok()?;
    let (nonce, bytes) = bytes.split_at_mut_checked(NONCE_LEN)?;
    let nonce = Nonce::try_assume_unique_for_key(nonce).ok()?;
    let json = key(secret).open_in_place(nonce, Aad::empty(), bytes).ok()?;
    serde_json::from_slice(json).ok()
}

/// [`Access::Nothing`] for an erased account, which replaces the copy of its lists.
pub(super) async fn read_blocks<S: Sql + ?Sized>(
    sql: &S,
    account: Stamp,
) -> Result<Option<Access>, Error> {
    let Some(mut lists) = read_lists(sql, account).await? else {
        if has_kept_lists(sql, account).await? {
            return Ok(Some(Access::Removed));
        }
        return Ok(Some(Access::Nothing));
    };
    let Some(secret) = meta(sql, SECRET_SALT_KEY).await? else {
        return Ok(None);
    };
    if to_json_within_limit(&lists).is_none() {
        return Ok(None);
    }

    // The groups do not count towards that limit, because the size of a roster is limited already.
    let groups = RosterGroups::read(sql, account.id, lists.privacy_lists.as_deref()).await?;
    lists.roster_groups = Some(groups);
    let json = serde_json::to_vec(&lists).ok();
    let encrypted = json.and_then(|json| seal(&secret, json));
    Ok(encrypted.map(Access::Blocks))
}

/// Plans to replace the lists with their newest form, so that a block which was lifted does not return. It lists nobody in the
/// user search, because the backup has an older profile than the user agreed to show.
pub(super) async fn restore_blocks<S: Sql + ?Sized>(
    sql: &S,
    account: Stamp,
    encrypted: &str,
    when @ (age, _): (Age, Timestamp),
    plan: &mut Plan,
) -> Result<(), Error> {
    let secret = meta(sql, SECRET_SALT_KEY).await?;
    let newest: Option<Lists> = secret.and_then(|secret| decrypt(&secret, encrypted));
    let (Some(mut newest), Some(address)) = (newest, account.address(sql).await?) else {
        return Ok(());
    };
    let stored = read_lists(sql, account).await?.unwrap_or_default();
    let groups = newest.roster_groups.take();
    newest.is_listed &= stored.is_listed;
    if age == Age::Superseded {
        let blocked = decode_strings(&stored.blocked)?;
        newest.blocked = encode_strings(&union(blocked, decode_strings(&newest.blocked)?));
        newest.privacy_lists = join(
            &stored.privacy_lists,
            newest.privacy_lists,
            privacy_lists::join,
        );
        newest.archive_preferences = join(
            &stored.archive_preferences,
            newest.archive_preferences,
            join_preferences,
        );
    }

    let mut has_changed = stored != newest;
    if has_changed {
        let text = "UPDATE account SET blocked = $2, privacy_lists = $3, archive_preferences = $4,
                    blocked_version = blocked_version + 1 WHERE id = $1";
        plan.add(statement!(
            text,
            account.id,
            newest.blocked,
            newest.privacy_lists,
            newest.archive_preferences
        ));
        if !newest.is_listed {
            let text = "UPDATE search_entry SET is_listed = 0 WHERE account = $1";
            plan.add(statement!(text, account.id));
        }
    }
    if let Some(groups) = groups {
        let rules = newest.privacy_lists.as_deref();
        has_changed |= groups.restore(sql, account.id, rules, when, plan).await?;
    }
    if has_changed {
        plan.revoked.push(Revoked::Blocks(address));
    }
    Ok(())
}

fn union(mut all: Vec<String>, more: Vec<String>) -> Vec<String> {
    all.extend(more);
    all.sort_unstable();
    all.dedup();
    all
}

/// Joins a stored column with its earlier form. The stored one stays if either cannot be parsed.
fn join(
    stored: &Option<String>,
    earlier: Option<String>,
    both: fn(&str, &str) -> Option<String>,
) -> Option<String> {
    match (stored, earlier) {
        (Some(stored), Some(earlier)) => both(stored, &earlier).or_else(|| Some(stored.clone())),
        (stored, earlier) => stored.clone().or(earlier),
    }
}

/// Keeps the stricter default, and every address that either never archives.
fn join_preferences(stored: &str, earlier: &str) -> Option<String> {
    let mut all: ArchivePreferences = serde_json::from_str(stored).ok()?;
    let earlier: ArchivePreferences = serde_json::from_str(earlier).ok()?;
    if all.default == ArchiveDefault::Always || earlier.default == ArchiveDefault::Never {
        all.default = earlier.default;
    }
    all.never = union(all.never, earlier.never);
    all.always.retain(|jid| !all.never.contains(jid));
    Some(encode_archive_preferences(&all))
}

fn contact_digest(account: Stamp, jid: &str) -> i64 {
    digest_of(format!("{} {jid}", account.created_at.0))
}

/// `None` for a removed account, which comes back disabled and with its contacts.
pub(super) async fn read_contacts<S: Sql + ?Sized>(
    sql: &S,
    account: Stamp,
) -> Result<Option<Access>, Error> {
    if account.address(sql).await?.is_none() {
        return Ok(None);
    }

    // The subscriptions that ended with the contact's account come back with it.
    let find = sql.dialect().find();
    let host = format!("substr(r.jid, {find}(r.jid, '@') + 1)");
    let unsubscribed = format!(
        "SELECT jid FROM roster r WHERE account = $1 AND subscription < 2 AND approved = 0
         AND (NOT EXISTS (SELECT 1 FROM host_size WHERE host = {host}) OR EXISTS (SELECT 1 FROM account
             WHERE host = {host} AND localpart = substr(r.jid, 1, {find}(r.jid || '@', '@') - 1)))
         ORDER BY version DESC LIMIT $2"
    );
    let removed =
        "SELECT jid FROM roster_removed WHERE account = $1 ORDER BY version DESC LIMIT $2";
    Ok(Some(Access::Contacts(FormerContacts {
        removed: read_digests(sql, account, removed.to_owned()).await?,
        unsubscribed: read_digests(sql, account, unsubscribed).await?,
    })))
}

async fn read_digests<S: Sql + ?Sized>(
    sql: &S,
    account: Stamp,
    text: String,
) -> Result<Vec<i64>, Error> {
    let query = statement!(text, account.id, REMOVALS_MAX);
    let rows = sql.select(query).await?;
    rows.all(|row| Ok(contact_digest(account, &row.get::<String>(0)?)))
}

/// Plans to remove contacts, and to end the subscriptions of others. Their own rosters follow at their next presence probe.
pub(super) async fn reduce_contacts<S: Sql + ?Sized>(
    sql: &S,
    account: Stamp,
    former: &FormerContacts,
    plan: &mut Plan,
) -> Result<(), Error> {
    let Some(address) = account.address(sql).await? else {
        return Ok(());
    };
    let text = "SELECT jid, subscription >= 2 OR approved = 1 FROM roster WHERE account = $1";
    let rows = sql.select(statement!(text, account.id)).await?;
    let contacts: Vec<(String, bool)> = rows.all(|row| Ok((row.get(0)?, row.get(1)?)))?;

    let mut changes = Vec::new();
    for (jid, sees_presence) in contacts {
        let digest = contact_digest(account, &jid);
        if former.removed.contains(&digest) {
            let text = "DELETE FROM roster WHERE account = $1 AND jid = $2";
            changes.push(statement!(text, account.id, jid));
            // A later revocation must list this removal too.
            let text = "INSERT INTO roster_removed (account, jid, version)
                        SELECT id, $2, roster_version FROM account WHERE id = $1 ON CONFLICT DO NOTHING";
            changes.push(statement!(text, account.id, jid));
        } else if sees_presence && former.unsubscribed.contains(&digest) {
            let text = "UPDATE roster SET subscription = subscription & 1, approved = 0,
                        version = (SELECT roster_version FROM account WHERE id = $1) WHERE account = $1 AND jid = $2";
            changes.push(statement!(text, account.id, jid));
        }
    }

    if !changes.is_empty() {
        plan.add(statement!(RESET_ROSTER_VERSION, account.id));
        plan.statements.extend(changes);
        plan.revoked.push(Revoked::Contacts(address));
    }
    Ok(())
}
