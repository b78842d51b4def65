//! Reads what the database has under the declared names.

use std::collections::{BTreeMap, BTreeSet};

use eider_base::clock;
use eider_config::{Config, DeclaredAccount, Secret};
use eider_core::account::changes::{Account, Mark, declared_password_key};
use eider_muc::RoomConfig;
use eider_storage::{
    AccountId, AccountSource, AccountStatus, ApiToken, NamedBy, Profile, RoomAffiliation,
    RoomFound, RoomSettings, SharedGroup, Storage, Timestamp, VOID_PASSWORD_PREFIX,
};

use super::passwords;
use crate::erasure::lookup::ErasedAccounts;
use crate::grant::hash;
use crate::groups;
use crate::migration::import::imported_accounts;
use crate::operations::tokens::declared::record_key;
use crate::protocol::Failure;

const NAMES_PER_QUERY: usize = 500;

/// What has a declared name.
#[derive(Debug, Clone)]
pub(crate) enum Holder<T> {
    Nothing,
    /// It was removed, erased or destroyed, or a restore has lost it while it was disabled or after it had banned somebody.
    /// Without a claim, the record of that may not last.
    Gone {
        is_claimed: bool,
    },
    Exists(T),
}

/// How a declared password compares with what is stored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum PasswordState {
    /// None is declared, or it has not changed since it was set.
    #[default]
    Unchanged,
    /// It is the current password, but has no fingerprint yet.
    Unrecorded,
    New,
    /// It has not changed, but a restore has made it unusable, because it was replaced after the backup.
    Void,
}

/// Whom the configuration has created or adopted under a name.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Claim {
    #[default]
    Nobody,
    /// The account or room that has the name now.
    Current,
    /// An earlier one. `adopt = true` was meant for that, and not for whoever has taken the name since.
    Earlier,
}

impl Claim {
    fn of(mark: Option<Timestamp>, created_at: Timestamp) -> Claim {
        match mark {
            None => Claim::Nobody,
            Some(at) if at == created_at => Claim::Current,
            Some(_) => Claim::Earlier,
        }
    }

    /// Whether it, or the entry's `adopt`, gives the configuration what a user may have created.
    pub fn permits(self, adopt: bool) -> bool {
        self == Claim::Current || (self == Claim::Nobody && adopt)
    }
}

/// An existing account that a list names.
#[derive(Debug, Clone, Default)]
pub(crate) struct Person {
    pub status: AccountStatus,
    pub named_by: NamedBy,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct StoredAccount {
    pub status: AccountStatus,
    /// Empty unless a part of it is declared.
    pub profile: Profile,
    pub named_by: NamedBy,
    pub claim: Claim,
    pub password: PasswordState,
}

impl StoredAccount {
    /// Whether it may belong to a user who has registered it or to an account source, and has not been adopted.
    pub fn is_foreign(&self, declared: &DeclaredAccount) -> bool {
        let is_local = self.status.source == AccountSource::Local;
        let is_by_administrator = is_local && self.named_by == NamedBy::Administrator;
        !is_by_administrator && !self.claim.permits(declared.adopt)
    }
}

#[derive(Debug, Clone)]
pub(crate) struct StoredRoom {
    /// `None` for a room that an earlier step of the plan creates.
    pub id: Option<AccountId>,
    pub settings: RoomSettings,
    pub rows: Vec<RoomAffiliation>,
    pub claim: Claim,
    pub password: PasswordState,
}

impl StoredRoom {
    pub fn config(&self) -> RoomConfig {
        serde_json::from_slice(&self.settings.config).unwrap_or_default()
    }
}

/// The stored state. The keys of its maps are addresses.
#[derive(Debug, Clone, Default)]
pub(crate) struct Stored {
    pub tokens: Vec<ApiToken>,
    /// The ids of the declared tokens that have existed at some time.
    pub former_tokens: BTreeSet<String>,
    pub accounts: BTreeMap<String, Holder<StoredAccount>>,
    /// All groups of the hosts that have a declared group or room.
    pub groups: BTreeMap<String, SharedGroup>,
    /// The declared rooms, and those of declared groups.
    pub rooms: BTreeMap<String, Holder<StoredRoom>>,
    /// The existing accounts that a member list names, or that own one of these rooms.
    pub people: BTreeMap<String, Person>,
}

/// The two parts of a validated address.
pub(super) fn parts(address: &str) -> (&str, &str) {
    address.rsplit_once('@').unwrap_or(("", address))
}

pub(super) fn account_of(address: &str) -> Account {
    let (localpart, host) = parts(address);
    Account {
        localpart: localpart.to_owned(),
        host: host.to_owned(),
    }
}

/// The name of a declared room's host.
pub(super) fn host_of<'a>(config: &'a Config, room: &str) -> &'a str {
    config.host_of_room(room).map_or("", |host| &host.name)
}

impl Stored {
    /// Without declarations, this reads only the tokens.
    pub async fn read(storage: &dyn Storage, config: &Config) -> Result<Stored, Failure> {
        let mut stored = Stored {
            tokens: storage.token_list(None, "", u32::MAX).await?,
            ..Stored::default()
        };
        stored.read_former_tokens(storage, config).await?;
        stored.read_accounts(storage, config).await?;

        let of_groups = config.groups.iter().map(|group| group.parts().1);
        let of_rooms = config.rooms.iter().map(|room| host_of(config, &room.name));
        let hosts: BTreeSet<&str> = of_groups.chain(of_rooms).collect();
        for host in hosts {
            for group in groups::list(storage, host, "", groups::GROUPS_MAX).await? {
                let address = format!("{}@{host}", group.name);
                stored.groups.insert(address, group);
            }
        }

        let mut rooms: BTreeMap<&String, Option<&Secret>> = BTreeMap::new();
        for group in &config.groups {
            rooms.extend(group.room.iter().map(|room| (room, None)));
        }
        for room in &config.rooms {
            rooms.insert(&room.name, room.password.as_ref());
        }
        for (room, password) in rooms {
            let holder = read_room(storage, config, room, password).await?;
            stored.rooms.insert(room.clone(), holder);
        }
        stored.read_people(storage, config).await?;
        Ok(stored)
    }

    /// Revocations outlast a restore, but the oldest are forgotten if there are too many. So a token also has its own record.
    async fn read_former_tokens(
        &mut self,
        storage: &dyn Storage,
        config: &Config,
    ) -> Result<(), Failure> {
        for token in &config.tokens {
            let id = hash(token.secret.as_ref().map_or("", Secret::reveal));
            if self.tokens.iter().any(|one| one.id == id)
                || storage.token_was_removed(&id).await?
                || storage.meta_get(&record_key(&id)).await?.is_some()
            {
                self.former_tokens.insert(id);
            }
        }
        Ok(())
    }

    async fn read_accounts(
        &mut self,
        storage: &dyn Storage,
        config: &Config,
    ) -> Result<(), Failure> {
        for page in config.accounts.chunks(NAMES_PER_QUERY) {
            let accounts = Vec::from_iter(page.iter().map(|one| account_of(&one.name)));
            let marks = Vec::from_iter(accounts.iter().map(Mark::Declared));
            let claims = Mark::times(&marks, storage).await?;
            for (at, declared) in page.iter().enumerate() {
                let holder = read_account(storage, declared, &accounts[at], claims[at]).await?;
                self.accounts.insert(declared.name.clone(), holder);
            }
        }
        Ok(())
    }

    async fn read_people(&mut self, storage: &dyn Storage, config: &Config) -> Result<(), Failure> {
        let mut named: BTreeSet<&String> = BTreeSet::new();
        for group in &config.groups {
            named.extend(group.members.iter().flatten());
        }
        for room in &config.rooms {
            named.extend(room.lists().into_iter().flat_map(|list| list.1).flatten());
        }
        for holder in self.rooms.values() {
            if let Holder::Exists(room) = holder {
                let owners = room.rows.iter().filter(|row| row.affiliation == "owner");
                named.extend(owners.map(|row| &row.jid));
            }
        }

        let mut by_host: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for jid in named {
            let (localpart, host) = parts(jid);
            if config.host(host).is_some() {
                by_host.entry(host).or_default().push(localpart.to_owned());
            }
        }
        for (host, localparts) in by_host {
            for page in localparts.chunks(NAMES_PER_QUERY) {
                let logins = storage.account_logins(host, page).await?;
                let mut existing = Vec::new();
                for (localpart, login) in page.iter().zip(&logins) {
                    existing.extend(login.as_ref().map(|login| (localpart.as_str(), login.id)));
                }
                let recorded = named_by(storage, host, &existing).await?;
                for (localpart, login) in page.iter().zip(logins) {
                    let Some(login) = login else { continue };
                    let person = Person {
                        named_by: recorded.get(&login.id).copied().unwrap_or(NamedBy::User),
                        status: login.status,
                    };
                    self.people.insert(format!("{localpart}@{host}"), person);
                }
            }
        }
        Ok(())
    }
}

/// Who has chosen the names of these accounts of `host`. Anybody may have registered an imported one on the old server.
async fn named_by(
    storage: &dyn Storage,
    host: &str,
    accounts: &[(&str, AccountId)],
) -> Result<BTreeMap<AccountId, NamedBy>, Failure> {
    let ids = Vec::from_iter(accounts.iter().map(|(_, id)| *id));
    let mut recorded = storage.account_named_by(&ids).await?;
    for id in imported_accounts(storage, host, accounts).await? {
        if recorded.get(&id) == Some(&NamedBy::Administrator) {
            recorded.insert(id, NamedBy::Unknown);
        }
    }
    Ok(recorded)
}

async fn is_unchanged(
    storage: &dyn Storage,
    (host, id): (&str, AccountId),
    password: &Secret,
) -> Result<bool, Failure> {
    match storage.meta_get(&declared_password_key(host, id)).await? {
        Some(fingerprint) => Ok(passwords::has_fingerprint(password, &fingerprint).await),
        None => Ok(false),
    }
}

async fn read_account(
    storage: &dyn Storage,
    declared: &DeclaredAccount,
    account: &Account,
    claim: Option<Timestamp>,
) -> Result<Holder<StoredAccount>, Failure> {
    let (host, localpart) = (account.host.as_str(), account.localpart.as_str());
    let Some(found) = storage.account_show(host, localpart).await? else {
        let is_claimed = claim.is_some();
        let is_gone = is_claimed
            || Mark::Held(account).get(storage).await?.is_some()
            || Mark::Disabled(account).get(storage).await?
                > Mark::Enabled(account).get(storage).await?
            || ErasedAccounts::load(storage).await?.has(&declared.name);
        return Ok(if is_gone {
            Holder::Gone { is_claimed }
        } else {
            Holder::Nothing
        });
    };
    let recorded = named_by(storage, host, &[(localpart, found.id)]).await?;
    let mut stored = StoredAccount {
        named_by: recorded.get(&found.id).copied().unwrap_or(NamedBy::User),
        status: found.status,
        claim: Claim::of(claim, found.created_at),
        ..StoredAccount::default()
    };
    if stored.is_foreign(declared) {
        return Ok(Holder::Exists(stored));
    }

    let texts = [&declared.display_name, &declared.email, &declared.phone];
    if texts.iter().any(|text| text.is_some()) || declared.picture_url.is_some() {
        stored.profile = storage.profile_get(found.id).await?;
        stored.profile.photo = None;
    }
    if let Some(password) = &declared.password {
        let login = storage.account_by_id(found.id).await?;
        let credentials = login.map(|login| login.credentials).unwrap_or_default();
        if is_unchanged(storage, (host, found.id), password).await? {
            if credentials.is_unusable() {
                stored.password = PasswordState::Void;
            }
        } else if let Some(keys) = &credentials.sha256
            && passwords::opens(password, keys).await
        {
            stored.password = PasswordState::Unrecorded;
        } else {
            stored.password = PasswordState::New;
        }
    }
    Ok(Holder::Exists(stored))
}

pub(super) async fn read_room(
    storage: &dyn Storage,
    config: &Config,
    room: &str,
    password: Option<&Secret>,
) -> Result<Holder<StoredRoom>, Failure> {
    let (host, (name, service)) = (host_of(config, room), parts(room));
    let claim = Mark::DeclaredRoom { host, room }.get(storage).await?;
    let (record, rows) = match storage.room_find(service, name, clock::timestamp()).await? {
        Some(RoomFound::Room(record, rows, _)) => (record, rows),
        None if claim.is_none() => return Ok(Holder::Nothing),
        // A restore reserves the name of a lost room against users, not against its declaration.
        Some(RoomFound::Gone(gone))
            if claim.is_none() && gone.reason.as_deref() == Some(eider_storage::RoomGone::LOST) =>
        {
            return Ok(Holder::Nothing);
        }
        _ => {
            let is_claimed = claim.is_some();
            return Ok(Holder::Gone { is_claimed });
        }
    };
    let mut stored = StoredRoom {
        id: Some(record.id),
        settings: record.settings,
        rows,
        claim: Claim::of(claim, record.created_at),
        password: PasswordState::Unchanged,
    };
    if let Some(password) = password {
        let current = stored.config().password.unwrap_or_default();
        let is_unchanged = is_unchanged(storage, (host, record.id), password).await?;
        stored.password = match (is_unchanged, current == password.reveal()) {
            (true, false) if current.starts_with(VOID_PASSWORD_PREFIX) => PasswordState::Void,
            (true, _) => PasswordState::Unchanged,
            (false, true) => PasswordState::Unrecorded,
            (false, false) => PasswordState::New,
        };
    }
    Ok(Holder::Exists(stored))
}
