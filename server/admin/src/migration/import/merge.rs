//! Decides which imported values to store. A value is replaced or removed only while Eider still has what the last import stored.
//!
//! To detect that, each imported value has a mark. A value is written before its mark. If the process dies between the two, the
//! next attempt finds the value and adds the mark.

use std::collections::{BTreeMap, HashMap};

use aws_lc_rs::digest::{SHA256, digest};
use eider_import::Kind;
use eider_import::record::{GROUP_ROOMS, Keys};
use eider_storage::{Error, ImportMark, Timestamp};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::owner::{Owner, Values};
use super::{Problem, group_marks, service};
use crate::migration::export::settings;
use crate::operations::import::ImportOutcome;

/// The limit on a stored key, which must fit into an index.
const KEY_BYTES_MAX: usize = 2_500;
const DIGEST_BYTES: usize = 16;

/// Identifies a value of an account, a room or a pubsub service. Its JSON form ends the key of the value's mark. Marks are read
/// in the order of those texts, in which `Item` precedes `Node`, so items are removed before their node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Key {
    Disabled,
    Credentials,
    Contact(String),
    /// The JID whose request for a presence subscription is still unanswered.
    Request(String),
    VCard,
    /// The namespace and the name.
    Private(String, String),
    Node(String),
    /// The node and the item's id.
    Item(String, String),
    /// The node and the JID.
    NodeAffiliation(String, String),
    /// The node and the JID.
    NodeSubscriber(String, String),
    /// A node of a pubsub service that is in a collection.
    NodeParent(String),
    Blocked(String),
    PrivacyList(String),
    ArchivePreferences,
    LastActivity,
    Configuration,
    Subject,
    Affiliation(String),
    /// An offline message from the old server, identified by its deduplication key.
    Offline(String),
    /// The name of an Eider-specific setting, such as an account's trust or profile (see `migration/export/settings.rs`).
    Setting(String),
}

impl Key {
    pub fn kind(&self) -> Kind {
        match self {
            Key::Disabled | Key::Credentials => Kind::Account,
            Key::Contact(_) => Kind::Contact,
            Key::Request(_) => Kind::Request,
            Key::VCard => Kind::VCard,
            Key::Private(..) => Kind::Private,
            Key::Node(_)
            | Key::NodeAffiliation(..)
            | Key::NodeSubscriber(..)
            | Key::NodeParent(_) => Kind::Node,
            Key::Item(..) => Kind::Item,
            Key::Blocked(_) => Kind::Blocked,
            Key::PrivacyList(_) => Kind::PrivacyList,
            Key::ArchivePreferences => Kind::ArchivePreferences,
            Key::LastActivity => Kind::LastActivity,
            Key::Configuration | Key::Subject => Kind::Room,
            Key::Affiliation(_) => Kind::Affiliation,
            Key::Offline(_) => Kind::Offline,
            Key::Setting(_) => Kind::Setting,
        }
    }
}

impl Owner<'_> {
    /// The start of the keys of its marks. A pubsub service has no id, so its marks are among others of `NO_OWNER`.
    fn mark_prefix(&self) -> String {
        match self.values {
            Values::Service => service::mark_prefix(&self.host.name),
            Values::Account(_) | Values::Room(_) => String::new(),
        }
    }

    pub fn mark_key(&self, key: &Key) -> String {
        self.mark_prefix() + &encode(key)
    }

    /// At most `limit` of its marks after the key `after` that `pass` has not written, each with the key of its value.
    pub async fn stale_marks(
        &self,
        pass: i64,
        after: &str,
        limit: u32,
    ) -> Result<Vec<(Key, ImportMark)>, Error> {
        let prefix = self.mark_prefix();
        let after = after.max(prefix.as_str());
        let marks = self.storage.import_stale(self.id, pass, after, limit);
        let mut own = Vec::new();
        for mark in marks.await? {
            if let Some(key) = mark.key.strip_prefix(&prefix) {
                own.push((decode(key)?, mark));
            }
        }
        Ok(own)
    }
}

/// A value from the old server.
pub(super) struct Value {
    /// The index of its record.
    pub index: u32,
    pub key: Key,
    /// The value in a canonical form, so that equal values have equal texts.
    pub text: String,
    /// For SCRAM keys that were derived with a random salt, a fingerprint that changes only with the password. The mark stores
    /// its digest after the digest of `text`.
    pub fingerprint: Option<String>,
    /// Its time, which is stored but not compared.
    pub at: Timestamp,
    pub withheld: Option<Withheld>,
}

/// Why a value must not be stored (see `holders.rs`).
#[derive(Clone)]
pub(super) struct Withheld {
    pub reason: String,
    /// Whether to remove it if an earlier import has stored it.
    pub withdraws: bool,
}

pub(super) fn encode(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("texts, numbers and lists")
}

pub(super) fn decode<T: DeserializeOwned>(text: &str) -> Result<T, Error> {
    serde_json::from_str(text).map_err(|error| Error::Corrupt(error.to_string()))
}

/// The start of the text's SHA-256; empty without a text.
pub(super) fn digest_of(text: Option<&str>) -> Vec<u8> {
    text.map_or_else(Vec::new, |text| {
        digest(&SHA256, text.as_bytes()).as_ref()[..DIGEST_BYTES].to_vec()
    })
}

/// Whether Eider still has what the last import stored. A login may have added keys for other hashes to a password, whereas a
/// password change replaces all keys.
fn is_as_imported(key: &Key, current: Option<&str>, imported: &[u8]) -> Result<bool, Error> {
    let (Key::Credentials, Some(text)) = (key, current) else {
        return Ok(digest_of(current) == imported);
    };
    let all: Vec<Keys> = decode(text)?;
    // The imported keys may be any non-empty subset of the current ones. Bit `index` of `subset` selects `all[index]`.
    Ok((1..(1_u32 << all.len())).any(|subset| {
        let chosen = (0..all.len()).filter(|index| (subset >> index) & 1 == 1);
        let keys: Vec<&Keys> = chosen.map(|index| &all[index]).collect();
        digest_of(Some(&encode(&keys))) == imported
    }))
}

/// Writes the value if only the old server has changed it, and returns whether it did. `mark` is the digest from its last import.
async fn merge(owner: &mut Owner<'_>, value: &Value, mark: &[u8]) -> Result<bool, Problem> {
    let (text, imported) = (
        Some(value.text.as_str()),
        mark.get(..DIGEST_BYTES).unwrap_or_default(),
    );
    // Removing an account also removed its affiliations and the subscriptions to it. So with `--recreate`, these values are
    // compared even if the old server has not changed them. Missing ones are reported rather than restored, because restoring could
    // also undo what a user has revoked.
    let may_have_ended =
        owner.is_recreating && matches!(value.key, Key::Contact(_) | Key::Affiliation(_));
    if digest_of(text) == imported && !may_have_ended {
        return Ok(false);
    }
    let current = owner.get(&value.key).await?;
    if current.as_deref() == text {
        return Ok(false);
    }
    // Keys of an account whose import was interrupted may be overwritten: that import may have stored them, with another salt, and
    // not their mark.
    let may_overwrite = match &value.key {
        Key::Credentials => owner.is_unfinished,
        // Eider itself records its progress in the grants, so a difference is nobody's decision. Its own grants are kept.
        Key::Setting(name) if name == GROUP_ROOMS => {
            !group_marks::names_lost_group(owner, &value.text).await?
        }
        Key::Setting(name) => settings::is_revocation(name),
        _ => false,
    };
    if !is_as_imported(&value.key, current.as_deref(), imported)? && !may_overwrite {
        let reason = match value.key {
            Key::Credentials => "its password was set or changed on Eider, which keeps that one",
            _ => "it was set or changed on Eider, which keeps its own version",
        };
        return Err(reason.to_owned().into());
    }
    owner.put(&value.key, text, value.at).await?;
    Ok(true)
}

/// Reports a withheld value, unless there was nothing to store, and returns its new mark. A version from Eider stays.
async fn withhold(
    owner: &mut Owner<'_>,
    (value, withheld): (&Value, &Withheld),
    mark: Vec<u8>,
    outcome: &mut ImportOutcome,
) -> Result<Vec<u8>, Error> {
    let (text, current) = (Some(value.text.as_str()), owner.get(&value.key).await?);
    if withheld.withdraws && current.is_some() && digest_of(current.as_deref()) == mark {
        if let Err(Problem::Storage(error)) = owner.put(&value.key, None, value.at).await {
            return Err(error);
        }
        let reason = format!("withdrawn, because {}", withheld.reason);
        outcome.skip(value.index, reason);
        return Ok(Vec::new());
    }
    if digest_of(text) != mark && current.as_deref() != text {
        outcome.skip(value.index, withheld.reason.clone());
    }
    Ok(mark)
}

/// Stores the values that are new or have changed on the old server, and marks all as found by this pass.
pub(super) async fn values(
    owner: &mut Owner<'_>,
    pass: i64,
    values: Vec<Value>,
    outcome: &mut ImportOutcome,
) -> Result<(), Error> {
    if values.is_empty() {
        return Ok(());
    }
    let keys = Vec::from_iter(values.iter().map(|value| owner.mark_key(&value.key)));
    let previous = owner.storage.import_marks(owner.id, &keys).await?;
    let previous: HashMap<_, _> = previous
        .into_iter()
        .map(|mark| (mark.key, mark.digest))
        .collect();
    let mut marks = BTreeMap::new();
    for (value, key) in values.iter().zip(keys) {
        if key.len() > KEY_BYTES_MAX {
            outcome.skip(value.index, "its name is too long".to_owned());
            continue;
        }
        if marks.contains_key(&key) {
            outcome.skip(
                value.index,
                "an earlier record has the same address".to_owned(),
            );
            continue;
        }
        let imported = previous.get(&key).cloned().unwrap_or_default();
        if let Some(withheld) = &value.withheld {
            let digest = withhold(owner, (value, withheld), imported, outcome).await?;
            marks.insert(key, digest);
            continue;
        }
        let fingerprint = digest_of(value.fingerprint.as_deref());
        // The same fingerprint means the same password, although the new salt has changed `text`. Only the mark is renewed.
        if imported.get(DIGEST_BYTES..) == Some(&fingerprint[..]) && !fingerprint.is_empty() {
            marks.insert(key, imported);
            continue;
        }
        let digest = match merge(owner, value, &imported).await {
            Ok(is_written) => {
                outcome.stored.extend(is_written.then_some(value.index));
                [digest_of(Some(&value.text)), fingerprint].concat()
            }
            Err(Problem::Skip(reason)) => {
                outcome.skip(value.index, reason);
                imported
            }
            Err(Problem::Storage(error)) => return Err(error),
        };
        marks.insert(key, digest);
    }
    owner.flush().await?;
    let marks = marks
        .into_iter()
        .map(|(key, digest)| ImportMark { key, digest });
    let marks: Vec<_> = marks.collect();
    owner.storage.import_mark(owner.id, pass, &marks).await
}
