//! The Eider-specific settings of accounts and rooms. An export writes each as JSON, and an import stores it again.

use eider_base::clock;
use eider_core::account::changes::{Account, Mark};
use eider_core::account::clients::DEVICE_PASSWORDS_MAX;
use eider_core::account::{assigned_names, profile, user_search};
use eider_core::added_by::AddedBy;
use eider_import::record::GROUP_ROOMS;
use eider_muc::{RoomConfig, importing};
use eider_net::stream::PausedPasswords;
use eider_storage::{
    AccountId, AccountSource, CREDIT_ENTRIES_MAX, ContactPolicy, Credit, DevicePassword, Error,
    OwnQuotas, Profile, QuotaKind, RoomAffiliation, RoomFound, RoomSettings, StatusUpdate, Storage,
    Timestamp, Trust, chosen_name_key,
};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::output::Output;
use super::{Export, logouts};
use crate::groups::rooms::{export_grants, import_grants};
use crate::operations::data;
use crate::operations::quotas::is_valid_reference;

const TRUST: &str = "trust";
pub const CONTACT_POLICY: &str = "contact-policy";
const SOURCE: &str = "source";
const SELF_NAMED: &str = "self-named";
const SOURCE_PASSWORD_TIME: &str = "source-password-time";
const DEVICE_PASSWORDS: &str = "device-passwords";
const LOGOUTS: &str = "logouts";
const TOKENS_REVOKED: &str = "tokens-revoked";
const SEARCH_LISTED: &str = "search-listed";
const PROFILE: &str = "profile";
const QUOTAS: &str = "quotas";
const CREDIT: &str = "credit";
const HATS: &str = "hats";
const DATA: &str = "data";
const RETIRED_NICKS: &str = "retired-nicks";

pub const OF_ACCOUNT: &[&str] = &[
    // It precedes the profile, whose import makes the server apply the account's groups.
    GROUP_ROOMS,
    TRUST,
    SELF_NAMED,
    CONTACT_POLICY,
    SOURCE,
    // It precedes the device passwords, which a later change of the password in the source must end.
    SOURCE_PASSWORD_TIME,
    DEVICE_PASSWORDS,
    LOGOUTS,
    TOKENS_REVOKED,
    SEARCH_LISTED,
    PROFILE,
    QUOTAS,
    CREDIT,
];
pub const OF_ROOM: &[&str] = &[HATS, DATA, RETIRED_NICKS];

/// Whether a setting lists revocations. An import adds them to those that were made on Eider, and never removes any.
pub fn is_revocation(name: &str) -> bool {
    matches!(
        name,
        SOURCE_PASSWORD_TIME | LOGOUTS | TOKENS_REVOKED | RETIRED_NICKS
    )
}

const INVALID: Error = Error::Impossible("the setting's value is invalid");

/// The JSON of a value, unless it is the default.
fn encode<T: Serialize + Default + PartialEq>(value: T) -> Option<String> {
    (value != T::default()).then(|| serde_json::to_string(&value).expect("it has a JSON form"))
}

fn decode<T: DeserializeOwned + Default>(text: Option<&str>) -> Result<T, Error> {
    text.map_or_else(
        || Ok(T::default()),
        |text| serde_json::from_str(text).map_err(|_| INVALID),
    )
}

impl Export {
    /// Writes those of these settings that differ from their defaults.
    pub(super) async fn settings(
        &self,
        out: &mut Output,
        owner: &str,
        id: AccountId,
        names: &[&str],
    ) -> Result<(), Error> {
        for name in names {
            if let Some(value) = get(&*self.storage, owner, id, name).await? {
                // 0.6.0 imports no defaults. It ignores the attribute, and so stores the policy as the account's own.
                let is_inherited = *name == CONTACT_POLICY && self.inherits_policy(id).await?;
                let setting = Element::new("setting", ns::EIDER_EXPORT)
                    .with_attr("name", *name)
                    .with_attr_opt("inherited", is_inherited.then_some("true"));
                out.element(&setting.with_text(value), "");
            }
        }
        Ok(())
    }

    async fn inherits_policy(&self, id: AccountId) -> Result<bool, Error> {
        let record = self.storage.account_by_id(id).await?;
        Ok(record.is_some_and(|record| record.status.inherits_policy))
    }
}

/// The value of a setting of the account or room `owner`, unless it is the default.
///
/// # Errors
/// If the database fails.
pub async fn get(
    storage: &dyn Storage,
    owner: &str,
    id: AccountId,
    name: &str,
) -> Result<Option<String>, Error> {
    if name == HATS {
        let (_, config, affiliations) = room(storage, owner).await?;
        // With a record for each member, a large room's setting would exceed the size that an import accepts.
        let mut worn: Vec<_> = affiliations
            .into_iter()
            .map(|one| (one.jid, AddedBy::strip(&one.hats)))
            .filter(|(_, hats)| !hats.is_empty())
            .collect();
        // An import compares the text, and PostgreSQL returns the rows in any order.
        worn.sort_unstable();
        return Ok(encode((config.hats, worn)));
    }
    if name == DATA {
        let (_, config, _) = room(storage, owner).await?;
        return Ok(Some(config.data).filter(|data| !data.is_empty()));
    }
    if name == RETIRED_NICKS {
        let (_, config, _) = room(storage, owner).await?;
        return Ok(encode(config.retired_nicks));
    }
    get_of_account(storage, owner, id, name).await
}

async fn get_of_account(
    storage: &dyn Storage,
    owner: &str,
    id: AccountId,
    name: &str,
) -> Result<Option<String>, Error> {
    let (localpart, host) = owner.split_once('@').unwrap_or_default();
    if name == PROFILE {
        // Photos come only from sources, which supply them again.
        return Ok(encode(Profile {
            photo: None,
            ..storage.profile_get(id).await?
        }));
    }
    if name == SEARCH_LISTED {
        return Ok(encode(storage.search_is_listed(id).await? == Some(true)));
    }
    if name == SELF_NAMED {
        let chosen = storage.meta_get(&chosen_name_key(host, id)).await?;
        return Ok(encode(chosen.is_some()));
    }
    if name == GROUP_ROOMS {
        return export_grants(storage, id).await;
    }
    if name == QUOTAS {
        return Ok(encode(storage.quota_get(id).await?));
    }
    if name == CREDIT {
        return Ok(encode(storage.quota_credit(id).await?));
    }
    if name == TOKENS_REVOKED {
        let account = Account {
            localpart: localpart.to_owned(),
            host: host.to_owned(),
        };
        return Ok(encode(Mark::TokensRevoked(&account).get(storage).await?));
    }
    let Some(record) = storage.account_by_id(id).await? else {
        return Ok(None);
    };
    Ok(match name {
        TRUST => encode(record.status.trust),
        CONTACT_POLICY => encode(record.status.contact_policy),
        SOURCE => encode((record.status.source, record.status.subject)),
        SOURCE_PASSWORD_TIME => encode(record.status.source_password_at),
        DEVICE_PASSWORDS => {
            // An import would resume the paused ones.
            let paused = PausedPasswords::of(storage, host, id).get().await?;
            let mut passwords = record.device_passwords;
            passwords.retain(|one| !paused.contains(&one.id));
            encode(passwords)
        }
        LOGOUTS => encode(logouts::get(storage, &record).await?),
        _ => None,
    })
}

/// Stores a result of [`get`].
///
/// # Errors
/// `Impossible` if the name or the value is invalid. Others if the database fails.
pub async fn put(
    storage: &dyn Storage,
    owner: &BareJid,
    id: AccountId,
    name: &str,
    text: Option<&str>,
) -> Result<(), Error> {
    let updates = match name {
        TRUST => vec![StatusUpdate::Trust(decode::<Trust>(text)?)],
        CONTACT_POLICY => vec![StatusUpdate::ContactPolicy(decode::<ContactPolicy>(text)?)],
        SOURCE => {
            // `subject` is the account's permanent id in its source, such as the `sub` of OpenID Connect.
            let (source, subject): (AccountSource, Option<String>) = decode(text)?;
            let subject = subject.map(StatusUpdate::Subject);
            subject
                .into_iter()
                .chain([StatusUpdate::Source(source)])
                .collect()
        }
        SELF_NAMED => return put_self_named(storage, owner, id, decode(text)?).await,
        // An earlier time stays, so that the next answer of the source ends the logins that this server has granted since.
        SOURCE_PASSWORD_TIME => {
            let at = decode::<Option<Timestamp>>(text)?.ok_or(INVALID)?;
            return storage.account_first_password_time(id, at).await;
        }
        DEVICE_PASSWORDS => return put_device_passwords(storage, id, decode(text)?).await,
        LOGOUTS => {
            let login = storage.account_by_id(id).await?;
            let login = login.ok_or(Error::Conflict("the account was removed"))?;
            return logouts::put(storage, &login, decode(text)?).await;
        }
        TOKENS_REVOKED => {
            let (account, at) = (Account::of(owner), decode::<Timestamp>(text)?);
            return Mark::TokensRevoked(&account).raise(storage, at).await;
        }
        SEARCH_LISTED => return user_search::index(storage, owner, id, Some(decode(text)?)).await,
        PROFILE => {
            let profile = profile::cleaned(decode(text)?);
            return assigned_names::store_profile(storage, id, &profile).await;
        }
        GROUP_ROOMS => return import_grants(storage, id, text).await,
        QUOTAS => return put_quotas(storage, id, decode(text)?).await,
        CREDIT => return put_credit(storage, id, decode(text)?).await,
        HATS => return put_hats(storage, owner.as_str(), id, text).await,
        DATA => return put_data(storage, owner.as_str(), id, text).await,
        RETIRED_NICKS => {
            let (before, ..) = room(storage, owner.as_str()).await?;
            let settings = importing::with_retired_nicks(&before, decode(text)?);
            return storage.room_change(id, Some(&settings), &[], &[]).await;
        }
        _ => return Err(INVALID),
    };
    for update in &updates {
        storage.account_update(id, update, &[]).await?;
    }
    Ok(())
}

async fn put_self_named(
    storage: &dyn Storage,
    owner: &BareJid,
    id: AccountId,
    is_self_named: bool,
) -> Result<(), Error> {
    let key = chosen_name_key(owner.domain(), id);
    if is_self_named {
        storage.meta_set(&key, &[1]).await
    } else {
        storage.meta_remove(&key).await.map(drop)
    }
}

async fn put_quotas(storage: &dyn Storage, id: AccountId, own: OwnQuotas) -> Result<(), Error> {
    storage.quota_set(id, QuotaKind::Upload, own.upload).await?;
    storage
        .quota_set(id, QuotaKind::Transfer, own.transfer)
        .await
}

async fn put_credit(storage: &dyn Storage, id: AccountId, credit: Credit) -> Result<(), Error> {
    let entries = &credit.entries;
    if entries.len() > CREDIT_ENTRIES_MAX as usize
        || !entries.iter().all(|one| is_valid_reference(&one.reference))
    {
        return Err(INVALID);
    }
    storage.quota_credit_put(id, &credit).await
}

async fn put_device_passwords(
    storage: &dyn Storage,
    id: AccountId,
    new: Vec<DevicePassword>,
) -> Result<(), Error> {
    let is_valid = |one: &DevicePassword| {
        let all = [
            &one.credentials.sha1,
            &one.credentials.sha256,
            &one.credentials.sha512,
        ];
        let mut keys = all.into_iter().flatten();
        one.id != 0
            && one.name.len() <= 1024
            && keys.all(|keys| {
                let parts = [&keys.salt, &keys.stored_key, &keys.server_key];
                keys.iterations > 0 && parts.iter().all(|part| (1..=1024).contains(&part.len()))
            })
    };
    if new.len() > DEVICE_PASSWORDS_MAX || !new.iter().all(is_valid) {
        return Err(INVALID);
    }
    let old = storage.account_by_id(id).await?;
    let old = old
        .map(|record| record.device_passwords)
        .unwrap_or_default();
    if storage.device_passwords_swap(id, &old, &new).await? {
        Ok(())
    } else {
        Err(Error::Conflict("the device passwords have changed"))
    }
}

/// A room's stored settings, the configuration parsed from them, and its affiliations. A missing room has the defaults.
async fn room(
    storage: &dyn Storage,
    jid: &str,
) -> Result<(RoomSettings, RoomConfig, Vec<RoomAffiliation>), Error> {
    let (name, service) = jid.split_once('@').unwrap_or_default();
    let Some(RoomFound::Room(room, affiliations, _)) =
        storage.room_find(service, name, clock::timestamp()).await?
    else {
        let settings = RoomConfig::default().stored(None);
        return Ok((settings, RoomConfig::default(), Vec::new()));
    };
    let config = serde_json::from_slice(&room.settings.config).unwrap_or_default();
    Ok((room.settings, config, affiliations))
}

/// Stores the JSON that a backend has set for a room.
async fn put_data(
    storage: &dyn Storage,
    jid: &str,
    id: AccountId,
    text: Option<&str>,
) -> Result<(), Error> {
    let (before, mut config, _) = room(storage, jid).await?;
    let object: std::collections::BTreeMap<String, serde_json::Value> = decode(text)?;
    config.data = data::of_room(&object).map_err(|_| INVALID)?;
    let settings = RoomSettings {
        subject: before.subject,
        ..config.stored(None)
    };
    storage.room_change(id, Some(&settings), &[], &[]).await
}

/// Stores a room's hats (XEP-0317), and who wears which. `text` is a JSON pair: the room's hats, and a list of JIDs with theirs.
async fn put_hats(
    storage: &dyn Storage,
    jid: &str,
    id: AccountId,
    text: Option<&str>,
) -> Result<(), Error> {
    let (before, mut config, mut affiliations) = room(storage, jid).await?;
    let worn: Vec<(String, String)>;
    (config.hats, worn) = decode(text)?;
    let mut worn = std::collections::BTreeMap::from_iter(worn);
    // Only the rows whose hats change are written. The JIDs that then remain in `worn` have no row yet.
    affiliations.retain_mut(|one| {
        let hats = worn.remove(&one.jid).unwrap_or_default();
        if hats == AddedBy::strip(&one.hats) {
            return false;
        }
        let mut words: Vec<&str> = hats.split_whitespace().collect();
        if let Some(origin) = AddedBy::of(one) {
            words.push(origin.mark());
        }
        one.hats = words.join(" ");
        true
    });
    for (jid, hats) in worn {
        affiliations.push(RoomAffiliation {
            jid: BareJid::parse(&jid)
                .map_err(|_| INVALID)?
                .as_str()
                .to_owned(),
            affiliation: "none".to_owned(),
            hats,
            ..RoomAffiliation::default()
        });
    }
    let settings = RoomSettings {
        subject: before.subject,
        ..config.stored(None)
    };
    storage
        .room_change(id, Some(&settings), &affiliations, &[])
        .await
}
