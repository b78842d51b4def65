//! Finds or creates the owner of an import batch.
//!
//! A mark for the owner's name records that an import created the owner, and stays after the owner is removed. So a later import
//! neither brings back what was removed on Eider, nor gives its history to someone else who has taken the name.

use std::collections::HashMap;

use eider_base::clock;
use eider_config::{Config, Host};
use eider_core::account::changes::{Account, AccountChanges, Mark};
use eider_core::spec::Component;
use eider_import::record::Record;
use eider_storage::{
    AccountId, AccountOrigin, Credentials, Error, ImportMark, NO_OWNER, NamedBy, RoomFound,
    RoomsListed, Storage, Timestamp, Trust,
};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::vcard::hex;

use super::account::AccountValues;
use super::merge::{Key, digest_of, encode};
use super::room::RoomValues;
use super::service::{self, Service};
use super::{Problem, convert};
use crate::erasure::lookup::ErasedAccounts;
use crate::migration::export::settings;
use crate::operations::Context;
use crate::operations::import::{ImportBatch, ImportOutcome, ImportOwners, ImportedOwners};
use crate::protocol::Failure;

/// The content of a name's mark while its owner is being created. Afterwards, the mark holds the owner's id.
pub(super) const CREATING: &[u8] = b"creating";

const PAGE_OWNERS: u32 = 500;

/// The owner's data as read from the database, with the changes that are not stored yet.
pub(super) enum Values {
    Account(Box<AccountValues>),
    Room(Box<RoomValues>),
    /// A pubsub service buffers nothing.
    Service,
}

pub(super) struct Owner<'a> {
    pub context: &'a Context,
    pub accounts: &'a AccountChanges,
    pub storage: &'a dyn Storage,
    pub config: &'a Config,
    pub host: &'a Host,
    pub jid: BareJid,
    pub id: AccountId,
    pub values: Values,
    /// Whether an import has created it, and has not yet stored a whole batch for it.
    pub is_unfinished: bool,
    /// Whether the command was given `--recreate`.
    pub is_recreating: bool,
    /// Whether this batch has written anything, so that `invalidate` must make a running server read the owner again.
    pub is_changed: bool,
}

/// The key of a name's mark. It is a digest, so that the name of an erased account is not kept.
pub(super) fn name_key(jid: &BareJid) -> String {
    hex(&digest_of(Some(jid.as_str())))
}

/// The content of a name's mark.
pub(super) async fn name_mark(
    storage: &dyn Storage,
    jid: &BareJid,
) -> Result<Option<Vec<u8>>, Error> {
    let mut marks = storage.import_marks(NO_OWNER, &[name_key(jid)]).await?;
    Ok(marks.pop().map(|mark| mark.digest))
}

/// Those of these accounts of `host` that an import has created or written to.
pub(crate) async fn imported_accounts(
    storage: &dyn Storage,
    host: &str,
    accounts: &[(&str, AccountId)],
) -> Result<Vec<AccountId>, Error> {
    let mut by_key = HashMap::new();
    for &(localpart, id) in accounts {
        if let Ok(jid) = BareJid::new(Some(localpart), host) {
            by_key.insert(name_key(&jid), id);
        }
    }

    let keys = Vec::from_iter(by_key.keys().cloned());
    let mut imported = Vec::new();
    for mark in storage.import_marks(NO_OWNER, &keys).await? {
        if let Some(id) = by_key.remove(&mark.key)
            && (mark.digest == CREATING || mark.digest == id.0.to_be_bytes())
        {
            imported.push(id);
        }
    }
    Ok(imported)
}

/// Writes a name's mark. It is stored under `NO_OWNER` to outlast the account or room, and its pass (0) is not used.
async fn mark_name(storage: &dyn Storage, jid: &BareJid, digest: &[u8]) -> Result<(), Error> {
    let mark = ImportMark {
        key: name_key(jid),
        digest: digest.to_vec(),
    };
    storage.import_mark(NO_OWNER, 0, &[mark]).await
}

async fn find(
    storage: &dyn Storage,
    jid: &BareJid,
    is_room: bool,
) -> Result<Option<(AccountId, Values)>, Error> {
    let (domain, name) = (jid.domain(), jid.localpart().unwrap_or_default());
    if !is_room {
        let found = storage.account_login(domain, name).await?;
        let values = |record| Values::Account(Box::new(AccountValues::new(jid, record)));
        return Ok(found.map(|record| (record.id, values(record))));
    }
    Ok(
        match storage.room_find(domain, name, clock::timestamp()).await? {
            Some(RoomFound::Room(record, affiliations, _)) => {
                let values = RoomValues::new(jid, &record, affiliations);
                Some((record.id, Values::Room(Box::new(values))))
            }
            Some(RoomFound::Gone(_)) | None => None,
        },
    )
}

/// Creates an account or a room from the first record of a batch.
async fn create(
    storage: &dyn Storage,
    host: &Host,
    jid: &BareJid,
    first: Option<&Record>,
) -> Result<(), Problem> {
    let (domain, name) = (jid.domain(), jid.localpart().unwrap_or_default());
    match first {
        Some(Record::Account(account)) => {
            // A disabled account is created without keys, so that nobody can log in before it has been disabled.
            let credentials = if account.disabled || host.is_from_source(name) {
                Credentials::default()
            } else {
                convert::credentials(&account.keys)?
            };
            let (origin, at) = (AccountOrigin::default(), convert::time(account.created_at));
            mark_name(storage, jid, CREATING).await?;
            let max = host.max_accounts;
            storage
                .account_create_within((domain, name), &credentials, &origin, at, max, &[])
                .await?;
            Mark::Taken(&Account::of(jid)).set(storage).await?;
        }
        Some(Record::Room(room)) => {
            let (settings, at) = (
                eider_muc::importing::locked(),
                convert::time(room.created_at),
            );
            mark_name(storage, jid, CREATING).await?;
            // A new room needs an owner affiliation. Its own address is the placeholder until `Owner::finish`, with no limit on
            // its number of rooms. The settings keep everybody out until the room's configuration is imported.
            storage
                .room_create(domain, name, &settings, jid.as_str(), u32::MAX, at, &[])
                .await?;
        }
        _ => return Err(format!("{jid} does not exist").into()),
    }
    Ok(())
}

/// Why a name that was erased, or was imported and then removed, is not imported again.
pub(super) fn why_removed(jid: &BareJid, is_erased: bool, is_removed: bool) -> Option<String> {
    if is_erased {
        return Some(format!(
            "{jid} was erased on Eider; to import it anyway, create it with `eider user add`, and add --recreate"
        ));
    }
    is_removed.then(|| {
        format!(
            "{jid} was imported before, and has been removed on Eider since; --recreate imports it again"
        )
    })
}

fn would_inherit(jid: &BareJid) -> String {
    format!(
        "{jid} was removed, and the configuration still gives it rights; take it out of `admins` and other options, or first run `eider user release {jid} --with-rights`"
    )
}

fn may_be_foreign(jid: &BareJid) -> String {
    format!(
        "{jid} exists on Eider, and may be somebody else's; remove it, and import with --recreate"
    )
}

/// Why an account that is not from an import may be somebody else's. `is_reused` is whether another account had its name, and
/// `is_confirmed` whether the operator says that it is the same person's.
pub(super) async fn why_foreign(
    storage: &dyn Storage,
    jid: &BareJid,
    (id, trust): (AccountId, Trust),
    is_reused: bool,
    is_confirmed: bool,
) -> Result<Option<String>, Error> {
    let is_self_named = storage.account_named_by(&[id]).await?.get(&id) == Some(&NamedBy::User);
    // One confirmation covers the whole import, so it counts for invitees, but not for anybody who has registered.
    if (is_self_named && trust != Trust::Trusted) || (is_reused && !is_confirmed) {
        return Ok(Some(may_be_foreign(jid)));
    }
    if is_self_named && !is_confirmed {
        return Ok(Some(format!(
            "{jid} exists on Eider, and its user has chosen that name; if she is the same person, import with --recreate, and otherwise remove her account first"
        )));
    }
    Ok(None)
}

/// Finds or creates the owner, and checks that the import may write to it. The returned flag is [`Owner::is_unfinished`].
async fn claim(
    storage: &dyn Storage,
    (config, host): (&Config, &Host),
    jid: &BareJid,
    batch: &ImportBatch,
    is_erased: bool,
) -> Result<(AccountId, Values, bool), Problem> {
    let mark = name_mark(storage, jid).await?;
    let mut found = find(storage, jid, batch.is_room).await?;
    let is_new = found.is_none();
    let is_imported =
        |(id, _): &(AccountId, Values)| mark.as_deref() == Some(&id.0.to_be_bytes()[..]);
    if let Some((id, values)) = found.take_if(|found| is_imported(found)) {
        return Ok((id, values, false));
    }
    let account = Account::of(jid);
    let is_new_account = is_new && !batch.is_room;
    let is_marked = is_new_account && Mark::Erased(&account).get(storage).await?.is_some();
    let stays_erased = is_marked || (is_erased && (is_new || !batch.recreate));
    let was_imported = mark.as_ref().is_some_and(|mark| mark != CREATING);
    if let Some(reason) = why_removed(jid, stays_erased, is_new && was_imported && !batch.recreate)
    {
        return Err(reason.into());
    }
    if is_new {
        if is_new_account && account.would_inherit(storage, config).await? {
            return Err(would_inherit(jid).into());
        }
        let is_wanted = |first: &&Record| matches!(first, Record::Room(_)) == batch.is_room;
        create(storage, host, jid, batch.records.first().filter(is_wanted)).await?;
        found = find(storage, jid, batch.is_room).await?;
    }
    let (id, values) = found.ok_or_else(|| format!("{jid} was removed during the import"))?;
    let is_unfinished = is_new || mark.as_deref() == Some(CREATING);
    // The mark does not have this owner's id. An existing room is accepted only if an interrupted import has created it. An
    // existing account needs `--recreate` if the name was imported before with another id.
    let refusal = match &values {
        _ if is_new => None,
        Values::Account(account) => {
            let (trust, is_confirmed) =
                (account.record.status.trust, batch.recreate || is_unfinished);
            why_foreign(storage, jid, (id, trust), was_imported, is_confirmed).await?
        }
        Values::Room(room) if is_unfinished && room.has_placeholder_owner() => None,
        Values::Room(_) | Values::Service => Some(may_be_foreign(jid)),
    };
    if let Some(reason) = refusal {
        return Err(reason.into());
    }
    if !is_unfinished {
        mark_name(storage, jid, &id.0.to_be_bytes()).await?;
    }
    Ok((id, values, is_unfinished))
}

/// Lists a page of the enabled accounts or persistent rooms that an import has written to. Accounts of a source are left out,
/// because the old server has them only if they have data.
///
/// # Errors
/// If the database fails.
pub async fn imported_owners(
    context: &Context,
    request: ImportOwners,
) -> Result<ImportedOwners, Failure> {
    let (storage, domain) = (context.storage(), request.domain.as_str());
    let after = request.after.as_deref();
    let mut page = Vec::new();
    if request.is_room {
        let rooms = storage.room_list(domain, RoomsListed::All, after, PAGE_OWNERS);
        for room in rooms.await? {
            page.push((room.name, room.id, room.settings.persistent));
        }
    } else if let Some(host) = context.config.host(domain) {
        let accounts = storage.account_list(domain, after, None, PAGE_OWNERS);
        for account in accounts.await? {
            let is_wanted = !account.disabled && !host.is_from_source(&account.localpart);
            page.push((account.localpart, account.id, is_wanted));
        }
    }

    let next = page.last().map(|(name, ..)| name.clone());
    let mut by_key = HashMap::new();
    for (name, id, is_wanted) in page {
        if is_wanted && let Ok(jid) = BareJid::new(Some(name.as_str()), domain) {
            by_key.insert(name_key(&jid), (name, id));
        }
    }
    let keys = Vec::from_iter(by_key.keys().cloned());
    let mut names = Vec::new();
    for mark in storage.import_marks(NO_OWNER, &keys).await? {
        if let Some((name, id)) = by_key.remove(&mark.key)
            && mark.digest == id.0.to_be_bytes()
        {
            names.push(name);
        }
    }
    names.sort_unstable();
    Ok(ImportedOwners { names, next })
}

/// The address of an owner, and its host.
pub(super) fn locate<'c>(
    config: &'c Config,
    owner: &str,
    is_room: bool,
) -> Result<(BareJid, &'c Host), String> {
    let jid = BareJid::parse(owner).ok();
    let jid = jid.filter(|jid| jid.as_str() == owner && jid.localpart().is_some());
    let jid = jid.ok_or_else(|| format!("{owner:?} is not a valid address"))?;
    let domain = jid.domain();
    let host = match (is_room, Component::of(config, domain)) {
        (true, Some((Component::Rooms, host))) => Ok(host),
        (true, _) => Err(format!(
            "{domain} is not a group chat service of this server"
        )),
        (false, _) => {
            (config.host(domain)).ok_or_else(|| format!("{domain} is not a host of this server"))
        }
    }?;
    Ok((jid, host))
}

impl<'a> Owner<'a> {
    pub async fn open(
        context: &'a Context,
        accounts: &'a AccountChanges,
        batch: &ImportBatch,
        erased: &ErasedAccounts,
        outcome: &mut ImportOutcome,
    ) -> Result<Owner<'a>, Problem> {
        if service::is_service(&batch.owner) {
            let is_its_own = |record: &Record| matches!(record, Record::Node(_) | Record::Item(_));
            if batch.is_room || !batch.records.iter().all(is_its_own) {
                return Err(format!("{} can only have nodes and items", batch.owner).into());
            }
            let service = Owner::service(context, accounts, &batch.owner, batch.recreate);
            return Ok(service?);
        }
        let (config, storage) = (&*context.config, context.storage());
        let (jid, host) = locate(config, &batch.owner, batch.is_room)?;
        let is_erased = erased.has(jid.as_str());
        let (id, values, is_unfinished) =
            claim(storage, (config, host), &jid, batch, is_erased).await?;
        // The first record of the batch is the one that has created the owner.
        let has_first = is_unfinished && !batch.records.is_empty();
        outcome.stored.extend(has_first.then_some(0));
        Ok(Owner {
            context,
            accounts,
            storage,
            config,
            host,
            jid,
            id,
            values,
            is_unfinished,
            is_recreating: batch.recreate,
            is_changed: is_unfinished,
        })
    }

    fn service(
        context: &'a Context,
        accounts: &'a AccountChanges,
        domain: &str,
        is_recreating: bool,
    ) -> Result<Owner<'a>, String> {
        let (jid, host) = service::locate(&context.config, domain)?;
        Ok(Owner {
            context,
            accounts,
            storage: context.storage(),
            config: &context.config,
            host,
            jid,
            id: NO_OWNER,
            values: Values::Service,
            is_unfinished: false,
            is_recreating,
            is_changed: false,
        })
    }

    /// The owner at this address, if it exists. Unlike [`Owner::open`], this writes nothing.
    pub async fn existing(
        context: &'a Context,
        accounts: &'a AccountChanges,
        address: &str,
        is_room: bool,
    ) -> Result<Option<Owner<'a>>, Error> {
        if service::is_service(address) {
            return Ok(Owner::service(context, accounts, address, false).ok());
        }
        let (config, storage) = (&*context.config, context.storage());
        let Ok((jid, host)) = locate(config, address, is_room) else {
            return Ok(None);
        };
        let found = find(storage, &jid, is_room).await?;
        Ok(found.map(|(id, values)| Owner {
            context,
            accounts,
            storage,
            config,
            host,
            jid,
            id,
            values,
            is_unfinished: false,
            is_recreating: false,
            is_changed: false,
        }))
    }

    /// Completes the creation of the owner, once its first values are stored.
    pub async fn finish(&mut self) -> Result<(), Error> {
        let (storage, id) = (self.storage, self.id);
        if std::mem::take(&mut self.is_unfinished) {
            mark_name(storage, &self.jid, &id.0.to_be_bytes()).await?;
        }
        // Checked for every batch, because an earlier one may have been interrupted right after writing the mark.
        if let Values::Room(room) = &mut self.values
            && room.has_placeholder_owner()
        {
            // The room of a shared group is its own owner in the imported data too.
            let own = encode(&Key::Affiliation(self.jid.as_str().to_owned()));
            if storage.import_marks(id, &[own]).await?.is_empty() {
                self.is_changed = true;
                room.remove_placeholder_owner(storage).await?;
            }
        }
        Ok(())
    }

    pub fn is_room(&self) -> bool {
        matches!(self.values, Values::Room(_))
    }

    /// The value that Eider has now.
    pub async fn get(&mut self, key: &Key) -> Result<Option<String>, Error> {
        if let Key::Setting(name) = key {
            // A default is no value of the account, and must not keep its own policy from being imported.
            if name == settings::CONTACT_POLICY
                && matches!(&self.values, Values::Account(account) if account.record.status.inherits_policy)
            {
                return Ok(None);
            }
            // Settings come last in a batch and are read directly from the database, so buffered changes are written first.
            self.flush().await?;
            return settings::get(self.storage, self.jid.as_str(), self.id, name).await;
        }
        match &mut self.values {
            Values::Account(account) => account.get(self.storage, key).await,
            Values::Room(room) => room.get(self.storage, key).await,
            Values::Service => Service::of(self).get(key).await,
        }
    }

    /// Replaces or removes a value that [`Owner::get`] has read. It is stored after [`Owner::flush`] at the latest.
    pub async fn put(
        &mut self,
        key: &Key,
        text: Option<&str>,
        at: Timestamp,
    ) -> Result<(), Problem> {
        self.is_changed = true;
        if let Key::Setting(name) = key {
            return Ok(settings::put(self.storage, &self.jid, self.id, name, text).await?);
        }
        match &mut self.values {
            Values::Account(account) => {
                account
                    .put(self.storage, &self.config.limits, key, text, at)
                    .await
            }
            Values::Room(room) => room.put(self.storage, key, text, at).await,
            Values::Service => Service::of(self).put(key, text, at).await,
        }
    }

    /// Writes the buffered changes to the database.
    pub async fn flush(&mut self) -> Result<(), Error> {
        match &mut self.values {
            Values::Account(account) => account.flush(self.storage).await,
            Values::Room(room) => room.flush(self.storage).await,
            Values::Service => Ok(()),
        }
    }

    /// Makes a running server read the owner again, and closes the sessions that may no longer be logged in.
    pub async fn invalidate(&self) {
        let Some(live) = self
            .context
            .commands
            .live
            .as_ref()
            .filter(|_| self.is_changed)
        else {
            return;
        };
        if matches!(self.values, Values::Service) {
            return live.pubsub.changed(self.jid.as_str());
        }
        live.origin_ids.forget(self.id);
        let Values::Account(account) = &self.values else {
            return live.rooms.reload(&self.jid).await;
        };
        self.accounts.invalidate(&self.jid, self.id);
        live.avatars.forget(self.id);
        if let Some(reason) = account.kick {
            self.accounts.kick_locally(&self.jid.to_jid(), reason).await;
        }
    }
}
