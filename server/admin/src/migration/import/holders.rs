//! Keeps the rights in imported data from going to somebody else who has, or later takes, the same name on this server.
//!
//! The *holder* of a value is the local address to which it gives a right, such as a room's member or a roster's contact. If the
//! import would refuse the holder's account, it withholds the value too. A holder without an account may get one later in this
//! pass, in another run or from an account source. Its values are therefore stored, and its name is closed to registration.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use eider_core::account::changes::{Account, Mark};
use eider_import::record::Contact;
use eider_storage::{AccountId, Error, ImportMark, NO_OWNER, Storage};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::vcard::hex;

use super::convert::address;
use super::merge::{Key, Value, Withheld, decode, digest_of};
use super::owner::{CREATING, Owner, name_key, name_mark, why_foreign, why_removed};
use crate::erasure::lookup::ErasedAccounts;

const OUTCAST: &str = "outcast";

/// The key of a mark which says that an import has had accounts of this host.
fn host_key(host: &str) -> String {
    format!("host {}", hex(&digest_of(Some(host))))
}

/// The key of a mark which says that `--recreate` has accepted this account as a holder.
fn accepted_key(id: AccountId) -> String {
    format!("accepted {}", id.0)
}

/// Records that these hosts were on an old server. The users of any other host had their present accounts already.
///
/// # Errors
/// If the database fails.
pub async fn note_hosts(storage: &dyn Storage, hosts: &[String]) -> Result<(), Error> {
    let keys = BTreeSet::from_iter(hosts.iter().map(|host| host_key(host)));
    if keys.is_empty() {
        return Ok(());
    }
    let marks = Vec::from_iter(keys.into_iter().map(ImportMark::seen));
    storage.import_mark(NO_OWNER, 0, &marks).await
}

async fn has_mark(storage: &dyn Storage, key: String) -> Result<bool, Error> {
    Ok(!storage.import_marks(NO_OWNER, &[key]).await?.is_empty())
}

/// The holder of a value. A ban gives nothing, and neither does a roster item without a subscription or a group.
fn holder(owner: &Owner<'_>, value: &Value) -> Option<BareJid> {
    let jid = match &value.key {
        Key::Affiliation(jid) => {
            let fields: Vec<serde_json::Value> = decode(&value.text).ok()?;
            (fields.first()?.as_str() != Some(OUTCAST)).then_some(jid)?
        }
        Key::Contact(jid) => {
            let item: Contact = decode(&value.text).ok()?;
            let is_subscribed = item.to || item.from || item.ask || item.approved;
            (is_subscribed || !item.groups.is_empty()).then_some(jid)?
        }
        Key::NodeAffiliation(_, jid) if value.text != OUTCAST => jid,
        Key::NodeSubscriber(_, jid) | Key::Request(jid) => jid,
        _ => return None,
    };
    let jid = address(jid).ok()?.bare();
    let is_local = jid.localpart().is_some() && owner.config.host(jid.domain()).is_some();
    is_local.then_some(jid)
}

/// The holders whose accounts are not from an import, by their hosts. Each has a flag that is true if it had such an account.
async fn not_imported(
    storage: &dyn Storage,
    holders: &[Option<BareJid>],
) -> Result<BTreeMap<String, Vec<(BareJid, bool)>>, Error> {
    let by_key = BTreeMap::from_iter(holders.iter().flatten().map(|jid| (name_key(jid), jid)));
    let mut by_host = BTreeMap::<String, Vec<(BareJid, bool)>>::new();
    if by_key.is_empty() {
        return Ok(by_host);
    }

    let keys = Vec::from_iter(by_key.keys().cloned());
    let mut ids = HashMap::new();
    for mark in storage.import_marks(NO_OWNER, &keys).await? {
        if mark.digest != CREATING
            && let Ok(bytes) = <[u8; 8]>::try_from(mark.digest.as_slice())
        {
            ids.insert(mark.key, AccountId(i64::from_be_bytes(bytes)));
        }
    }
    // The answer lacks the accounts that no longer exist.
    let imported = Vec::from_iter(ids.values().copied());
    let existing = storage.account_named_by(&imported).await?;
    for (key, jid) in by_key {
        let id = ids.get(&key);
        if !id.is_some_and(|id| existing.contains_key(id)) {
            let of_host = by_host.entry(jid.domain().to_owned()).or_default();
            of_host.push((jid.clone(), id.is_some()));
        }
    }
    Ok(by_host)
}

/// Why an existing account must not get the rights that the old server gives to its address.
async fn why_stranger(
    owner: &Owner<'_>,
    jid: &BareJid,
    is_erased: bool,
) -> Result<Option<String>, Error> {
    let (storage, Account { localpart, host }) = (owner.storage, Account::of(jid));
    let Some(account) = storage.account_show(&host, &localpart).await? else {
        return Ok(None);
    };
    // The mark is read again, because another batch may have created the account meanwhile.
    let (id, mark) = (account.id, name_mark(storage, jid).await?);
    let is_imported = mark
        .as_ref()
        .is_some_and(|mark| *mark == CREATING || *mark == id.0.to_be_bytes());
    let was_moved =
        host == owner.host.name || mark.is_some() || has_mark(storage, host_key(&host)).await?;
    if is_imported || !was_moved {
        return Ok(None);
    }

    let (trust, is_reused) = (account.status.trust, mark.is_some() || is_erased);
    let reason = why_foreign(storage, jid, (id, trust), is_reused, owner.is_recreating).await?;
    if reason.is_none() && owner.is_recreating {
        let accepted = ImportMark::seen(accepted_key(id));
        storage.import_mark(NO_OWNER, 0, &[accepted]).await?;
    } else if reason.is_some() && has_mark(storage, accepted_key(id)).await? {
        return Ok(None);
    }
    Ok(reason)
}

async fn close_to_registration(storage: &dyn Storage, holders: &[BareJid]) -> Result<(), Error> {
    if holders.is_empty() {
        return Ok(());
    }
    let accounts = Vec::from_iter(holders.iter().map(Account::of));
    let marks = Vec::from_iter(accounts.iter().map(Mark::Awaited));
    let are_set = Mark::are_set(&marks, storage).await?;
    for (mark, is_set) in marks.into_iter().zip(are_set) {
        if !is_set {
            mark.set(storage).await?;
        }
    }
    Ok(())
}

/// Sets `withheld` in the values that must not be stored, and returns the holders whose names now await an account. It must run
/// before the values are stored.
pub(super) async fn check(
    owner: &Owner<'_>,
    erased: &ErasedAccounts,
    values: &mut [Value],
) -> Result<Vec<String>, Error> {
    let storage = owner.storage;
    let holders = Vec::from_iter(values.iter().map(|value| holder(owner, value)));
    let (mut refused, mut awaited) = (HashMap::new(), Vec::new());
    for (domain, all) in not_imported(storage, &holders).await? {
        let names = Vec::from_iter(all.iter().map(|(jid, _)| Account::of(jid).localpart));
        let existing = BTreeSet::from_iter(storage.account_existing(&domain, &names).await?);
        let host = owner.config.host(&domain);
        for ((jid, was_imported), name) in all.into_iter().zip(names) {
            let (exists, is_erased) = (existing.contains(&name), erased.has(jid.as_str()));
            let reason = if exists {
                why_stranger(owner, &jid, is_erased).await?
            } else {
                why_removed(&jid, is_erased, was_imported && !owner.is_recreating)
            };
            if let Some(reason) = reason {
                // The removal of an account has ended its rights already.
                let withdraws = exists;
                refused.insert(jid.as_str().to_owned(), Withheld { reason, withdraws });
            } else if !exists && !host.is_some_and(|host| host.is_from_source(&name)) {
                awaited.push(jid);
            }
        }
    }
    close_to_registration(storage, &awaited).await?;

    for (value, holder) in values.iter_mut().zip(holders) {
        value.withheld = holder.and_then(|jid| refused.get(jid.as_str()).cloned());
    }
    Ok(awaited.iter().map(|jid| jid.as_str().to_owned()).collect())
}
