//! Exports and imports the marks of names, of which only salted hashes are known.

use std::collections::{BTreeMap, BTreeSet};

use eider_config::Config;
use eider_storage::{Error, NAME_SALT_KEY, Storage, Timestamp};

use super::names::{
    SALT_BYTES, account_key, imported_salts_key, salted_hash, salts, taken_prefix, time_of,
};
use super::{Account, Mark};

/// Each salt adds a key to every lookup of a mark.
const IMPORTED_SALTS_MAX: usize = 16;
const PAGE_ROWS: u32 = 500;
const HELD: &str = "held";
const ERASED: &str = "erased";

/// A [`Mark`] as an export has it. Its name is unknown, so it can be used only together with the salt that has hashed it.
#[derive(Debug)]
pub struct HashedMark {
    /// One of [`HashedMark::KINDS`], or `erased`.
    pub kind: String,
    pub hash: String,
    pub at: Timestamp,
}

impl HashedMark {
    /// The marks that refuse something after their account is gone and are all exported, as their keys name them.
    pub const KINDS: [&str; 4] = ["banned", "certificates", HELD, "tokens"];

    /// The salts of a host's marks.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn salts(storage: &dyn Storage, host: &str) -> Result<Vec<Vec<u8>>, Error> {
        salts(storage, BTreeSet::from([host])).await
    }

    /// A host's first `limit` marks of one kind whose hashes follow `after`.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn page(
        storage: &dyn Storage,
        host: &str,
        kind: &str,
        after: &str,
        limit: u32,
    ) -> Result<Vec<HashedMark>, Error> {
        // In ASCII, `0` follows `/`.
        let first = account_key(host, kind, after);
        let last = format!("{}0", account_key(host, kind, "").trim_end_matches('/'));
        let rows = storage.meta_between(&first, &last, limit).await?;
        let mark = |(key, value): (String, Vec<u8>)| HashedMark {
            kind: kind.to_owned(),
            hash: key.rsplit('/').next().unwrap_or_default().to_owned(),
            at: time_of(value).unwrap_or_default(),
        };
        Ok(rows.into_iter().map(mark).collect())
    }

    /// A [`Mark::Held`] for each name that only a [`Mark::Taken`] holds, because a restore has lost its account.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn of_lost_accounts(
        storage: &dyn Storage,
        config: &Config,
        host: &str,
    ) -> Result<Vec<HashedMark>, Error> {
        let Some(salt) = storage.meta_get(NAME_SALT_KEY).await? else {
            return Ok(Vec::new());
        };
        let mut lost = taken_and_not_held(storage, &salt, host).await?;

        // The configuration protects these names. If one were held too, its source would create the account disabled.
        for jid in Account::privileged_addresses(config) {
            lost.remove(&salted_hash(&salt, jid));
        }
        without_accounts(storage, host, &[salt], HELD, lost).await
    }

    /// A host's [`Mark::Erased`], except for names that have an account again, which an import would otherwise skip.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn of_erased_accounts(
        storage: &dyn Storage,
        host: &str,
    ) -> Result<Vec<HashedMark>, Error> {
        let mut erased = BTreeMap::new();
        let mut after = String::new();
        loop {
            let page = HashedMark::page(storage, host, ERASED, &after, PAGE_ROWS).await?;
            let Some(last) = page.last() else { break };
            after.clone_from(&last.hash);
            erased.extend(page.into_iter().map(|mark| (mark.hash, mark.at)));
        }

        let salts = HashedMark::salts(storage, host).await?;
        without_accounts(storage, host, &salts, ERASED, erased).await
    }

    /// Makes a host recognise the marks that another server has hashed with this salt.
    ///
    /// # Errors
    /// `Impossible` if the salt is invalid, or one too many. Others if the database fails.
    pub async fn add_salt(storage: &dyn Storage, host: &str, salt: &[u8]) -> Result<(), Error> {
        if salt.len() != SALT_BYTES {
            return Err(Error::Impossible("the salt is invalid"));
        }
        let known = HashedMark::salts(storage, host).await?;
        if known.iter().any(|one| one == salt) {
            return Ok(());
        }

        let key = imported_salts_key(host);
        let mut imported = storage.meta_get(&key).await?.unwrap_or_default();
        if imported.len() >= IMPORTED_SALTS_MAX * SALT_BYTES {
            return Err(Error::Impossible(
                "the host has held names from too many servers",
            ));
        }
        imported.extend_from_slice(salt);
        storage.meta_set(&key, &imported).await
    }

    /// Stores the mark, unless a later time is stored.
    ///
    /// # Errors
    /// `Impossible` if the mark is invalid. Others if the database fails.
    pub async fn store(&self, storage: &dyn Storage, host: &str) -> Result<(), Error> {
        let is_hash =
            self.hash.len() == 32 && self.hash.bytes().all(|byte| byte.is_ascii_hexdigit());
        let is_kind = self.kind == ERASED || HashedMark::KINDS.contains(&self.kind.as_str());
        if !is_hash || !is_kind {
            return Err(Error::Impossible("the kind or the hash is invalid"));
        }
        let key = account_key(host, &self.kind, &self.hash);
        if storage.meta_get(&key).await?.and_then(time_of) < Some(self.at) {
            storage.meta_set(&key, &self.at.0.to_be_bytes()).await?;
        }
        Ok(())
    }
}

/// A mark for each hash in `times` whose name has no account.
async fn without_accounts(
    storage: &dyn Storage,
    host: &str,
    salts: &[Vec<u8>],
    kind: &str,
    mut times: BTreeMap<String, Timestamp>,
) -> Result<Vec<HashedMark>, Error> {
    let mut after: Option<String> = None;
    while !times.is_empty() {
        let page = storage
            .account_list(host, after.as_deref(), None, PAGE_ROWS)
            .await?;
        let Some(last) = page.last() else { break };
        after = Some(last.localpart.clone());
        for account in &page {
            let jid = format!("{}@{host}", account.localpart);
            for salt in salts {
                times.remove(&salted_hash(salt, &jid));
            }
        }
    }

    let mark = |(hash, at)| HashedMark {
        kind: kind.to_owned(),
        hash,
        at,
    };
    Ok(times.into_iter().map(mark).collect())
}

/// The hashes and times of a host's names for which [`Account::was_taken`] is true, except those that have a [`Mark::Held`].
async fn taken_and_not_held(
    storage: &dyn Storage,
    salt: &[u8],
    host: &str,
) -> Result<BTreeMap<String, Timestamp>, Error> {
    let erased_at = Mark::HostErased(host).get(storage).await?;
    let prefix = taken_prefix(salt, host);
    let (mut after, end) = (format!("{prefix}/"), format!("{prefix}0"));
    let hash_of = |key: &str| key.rsplit('/').next().unwrap_or_default().to_owned();
    let mut taken = BTreeMap::new();
    loop {
        let page = storage.meta_between(&after, &end, PAGE_ROWS).await?;
        let Some((last, _)) = page.last() else {
            return Ok(taken);
        };
        after.clone_from(last);

        let mut held_keys = Vec::new();
        for (key, value) in page {
            let hash = hash_of(&key);
            held_keys.push(account_key(host, HELD, &hash));
            if let Some(at) = time_of(value)
                && Some(at) > erased_at
            {
                taken.insert(hash, at);
            }
        }
        for (key, _) in storage.meta_values(&held_keys).await? {
            taken.remove(&hash_of(&key));
        }
    }
}
