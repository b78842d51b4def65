//! Finds the existing accounts that the rows of a list refer to, and reads all accounts of a host for `--match-groups`.
//!
//! A row without a user name gets an address that is derived from the person's name, so it could match a namesake's account.

use std::collections::{BTreeMap, HashMap, HashSet};

use eider_core::account::changes::Mark;
use eider_net::access::Rules;
use eider_spreadsheet::{Person, Problems, Sheet};
use eider_storage::{AccountFilter, AccountId, NamedBy};
use eider_xmpp::jid::BareJid;

use super::{Group, call};
use crate::erasure::lookup::ErasedAccounts;
use crate::operations::Context;
use crate::operations::users::UserList;
use crate::protocol::{AccountInfo, Failure};

/// The most accounts of a host, including disabled ones, that `--match-groups` compares with a list.
const ACCOUNTS_MAX: u32 = 20_000;

const PEOPLE_PER_QUERY: usize = 500;

/// An existing account.
#[derive(Clone)]
pub(super) struct ExistingAccount {
    /// Its assigned name, which is empty if it has none or its user chose it.
    pub name: String,
    /// Whether it has logged in, or was imported from another server.
    pub is_in_use: bool,
    /// Whether its user chose its user name, which may therefore be the one that the list means for somebody else.
    pub is_self_named: bool,
    is_disabled: bool,
    id: AccountId,
}

/// The fate of an address's earlier account.
#[derive(Clone, Copy, Default)]
struct Past {
    /// Whether a group's room had banned it.
    was_banned: bool,
    /// Whether it was erased here, or on a server that the host has moved from.
    was_erased: bool,
    /// Whether there was one. Its name is then usually held.
    has_existed: bool,
}

/// The accounts that the rows of a list lead to.
pub(super) struct Identified {
    /// By their addresses.
    pub existing: HashMap<String, ExistingAccount>,
    /// The held addresses of the rows without a user name. Remote contacts still take them for their earlier owners'.
    pub held: HashSet<String>,
}

async fn find(context: &Context, address: &str) -> Result<Option<ExistingAccount>, Failure> {
    let account = context.account(address)?;
    let Some(summary) = context
        .storage()
        .account_show(&account.host, &account.localpart)
        .await?
    else {
        return Ok(None);
    };
    let profile = context.storage().profile_get(summary.id).await?;
    let name = profile.name.filter(|_| !profile.is_name_chosen);
    Ok(Some(ExistingAccount {
        name: name.unwrap_or_default(),
        // `find_in_use` and `find_self_named` set these two for many accounts at once.
        is_in_use: false,
        is_self_named: false,
        is_disabled: summary.disabled,
        id: summary.id,
    }))
}

/// All accounts are on one host.
async fn find_in_use(
    context: &Context,
    all: &mut HashMap<String, ExistingAccount>,
) -> Result<(), Failure> {
    let addresses = Vec::from_iter(all.keys().map(String::as_str));
    let Some(first) = addresses.first() else {
        return Ok(());
    };
    let host = context.account(first)?.host;
    let in_use = context.storage().account_in_use(&host, &addresses).await?;
    for (address, account) in all {
        account.is_in_use = in_use.contains(address);
    }
    Ok(())
}

async fn find_self_named(
    context: &Context,
    all: &mut HashMap<String, ExistingAccount>,
) -> Result<(), Failure> {
    let mut accounts = Vec::from_iter(all.values_mut());
    for page in accounts.chunks_mut(PEOPLE_PER_QUERY) {
        let ids = Vec::from_iter(page.iter().map(|one| one.id));
        let named_by = context.storage().account_named_by(&ids).await?;
        for account in page {
            account.is_self_named = named_by.get(&account.id) == Some(&NamedBy::User);
        }
    }
    Ok(())
}

/// Skips a row whose derived address belongs to a disabled account, one that would bring back an erased or banned person or a
/// removed administrator, and one that would give an administrator's name to somebody from another domain.
pub(super) async fn identify(context: &Context, sheet: &mut Sheet) -> Result<Identified, Failure> {
    let mut all = HashMap::new();
    let erased = ErasedAccounts::load(context.storage()).await?;
    use_plain_spellings(context, &erased, &mut sheet.people).await?;
    use_plain_spellings(context, &erased, &mut sheet.disabled).await?;
    let mut problems = Problems::default();
    problems.add_repeated_accounts(&sheet.people);
    problems.into_result()?;

    let addresses = Vec::from_iter(sheet.people.iter().map(|one| &one.account));
    let missing = missing(context, &erased, &addresses).await?;
    for person in std::mem::take(&mut sheet.people) {
        let past = missing.get(&person.account).copied();
        let existing = match past {
            Some(_) => None,
            None => find(context, &person.account).await?,
        };
        let borrowed_rights = borrowed_rights(context, &person)?;
        let Some(existing) = existing else {
            let gone = why_gone(context, &person.account, past.unwrap_or_default()).await?;
            let advice = "to import this row, first add the account by hand";
            match gone.or(borrowed_rights.map(|what| format!("{what}; {advice}"))) {
                Some(reason) => sheet.skip(person.line, reason),
                None => sheet.people.push(person),
            }
            continue;
        };
        let (account, is_disabled) = (&person.account, existing.is_disabled);
        all.insert(account.clone(), existing);
        if is_disabled && person.is_found_by_name {
            let reason = format!(
                "{account} has this name but is disabled; enable it, or give a newcomer a \"User name\""
            );
            sheet.skip(person.line, reason);
            continue;
        }
        if is_disabled {
            sheet.warnings.push(format!(
                "{account} in line {} is disabled, and stays so",
                person.line
            ));
        }
        let warning = borrowed_rights.map(|what| format!("line {}: {what}", person.line));
        sheet.warnings.extend(warning);
        sheet.people.push(person);
    }
    find_in_use(context, &mut all).await?;
    find_self_named(context, &mut all).await?;
    Ok(Identified {
        existing: all,
        held: find_held(context, &sheet.people, &missing).await?,
    })
}

async fn find_held(
    context: &Context,
    people: &[Person],
    missing: &HashMap<String, Past>,
) -> Result<HashSet<String>, Failure> {
    let mut held = HashSet::new();
    for person in people.iter().filter(|one| one.is_found_by_name) {
        let past = missing.get(&person.account).copied().unwrap_or_default();
        if past.has_existed {
            let account = context.account(&person.account)?;
            let is_held = account.is_protected(context.storage(), &context.config);
            if is_held.await? {
                held.insert(person.account.clone());
            }
        }
    }
    Ok(held)
}

/// Gives each person the plain spelling of a Turkish address, unless the literal one belongs or belonged to an account. An
/// account source decides about its own names.
async fn use_plain_spellings(
    context: &Context,
    erased: &ErasedAccounts,
    people: &mut [Person],
) -> Result<(), Failure> {
    let turkish = Vec::from_iter(people.iter_mut().filter(|one| one.plain_account.is_some()));
    let addresses = Vec::from_iter(turkish.iter().map(|one| &one.account));
    let missing = missing(context, erased, &addresses).await?;
    for person in turkish {
        let account = context.account(&person.account)?;
        if let Some(past) = missing.get(&person.account)
            && account.check_is_local(&context.config).is_ok()
            && !account.is_privileged(&context.config)
            && !past.was_banned
            && !past.was_erased
            && let Some(plain) = person.plain_account.take()
        {
            person.account = plain;
        }
    }
    Ok(())
}

/// Describes a row whose address in another domain, such as `admin@partner.example`, leads to a name with special rights.
fn borrowed_rights(context: &Context, person: &Person) -> Result<Option<String>, Failure> {
    let address = &person.account;
    let is_privileged =
        person.is_from_other_domain && context.account(address)?.is_privileged(&context.config);
    Ok(is_privileged.then(|| {
        format!("{address} has special rights, but the row has an address of another domain")
    }))
}

/// Why an import must not create this account again, if it has existed.
async fn why_gone(context: &Context, address: &str, past: Past) -> Result<Option<String>, Failure> {
    let account = context.account(address)?;
    let fate = if past.was_erased {
        "erased"
    } else if past.was_banned {
        "banned from a group's room, and removed"
    } else if account
        .would_inherit(context.storage(), &context.config)
        .await?
    {
        "removed, and the configuration still gives it rights"
    } else {
        return Ok(None);
    };
    Ok(Some(format!(
        "{address} was {fate}; to import this row, first add the account by hand, or give a newcomer another \"User name\""
    )))
}

/// Those of the addresses that have no account, each with its past. All are on one host.
async fn missing(
    context: &Context,
    erased: &ErasedAccounts,
    addresses: &[&String],
) -> Result<HashMap<String, Past>, Failure> {
    let mut missing = HashMap::new();
    for page in addresses.chunks(PEOPLE_PER_QUERY) {
        let mut accounts = Vec::new();
        for &address in page {
            accounts.push((address, context.account(address)?));
        }
        let names = Vec::from_iter(accounts.iter().map(|(_, one)| one.localpart.clone()));
        let existing = context
            .storage()
            .account_existing(&accounts[0].1.host, &names);
        let existing = existing.await?;
        accounts.retain(|(_, one)| !existing.contains(&one.localpart));

        let mut marks = Vec::new();
        for (_, one) in &accounts {
            marks.extend([Mark::Banned(one), Mark::Erased(one)]);
            marks.extend([Mark::Held(one), Mark::Taken(one)]);
        }
        let are_set = Mark::are_set(&marks, context.storage()).await?;
        for ((address, _), own) in accounts.iter().zip(are_set.as_chunks::<4>().0) {
            let [was_banned, is_marked, was_removed, was_taken] = *own;
            let past = Past {
                was_banned,
                was_erased: is_marked || erased.has(address),
                has_existed: was_removed || was_taken,
            };
            missing.insert((*address).clone(), past);
        }
    }
    Ok(missing)
}

/// Why a row is skipped, if it names a group whose room has banned its person. `groups` has the names after the import.
pub(super) async fn why_banned(
    context: &Context,
    host: &str,
    person: &Person,
    groups: &BTreeMap<String, Group>,
) -> Result<Option<String>, Failure> {
    let listed = person.groups.iter().filter_map(|name| groups.get(name));
    let with_room = listed.filter(|group| group.has_room);
    let names = Vec::from_iter(with_room.filter_map(|group| group.stored_name.as_ref()));
    if names.is_empty() {
        return Ok(None);
    }

    let account = &person.account;
    let bans = context.storage().group_bans(host, account).await?;
    let group = bans.iter().find(|name| names.contains(name));
    Ok(group.map(|group| {
        format!("{account} is banned from the room of {group}; to import this row, lift the ban")
    }))
}

/// All accounts of a host, by their addresses.
pub(super) struct HostAccounts {
    pub all: BTreeMap<String, AccountInfo>,
    /// Those that administer any host.
    pub administrators: HashSet<String>,
    /// Those that have logged in, or were imported from another server.
    pub in_use: HashSet<String>,
}

impl HostAccounts {
    pub async fn read(context: &Context, host: &str) -> Result<Self, Failure> {
        let all = call(
            context,
            UserList::first(Some(host.to_owned()), ACCOUNTS_MAX + 1),
        )
        .await?;
        if all.len() > ACCOUNTS_MAX as usize {
            return Err(Failure::usage(format!(
                "groups cannot match a list on a host with more than {ACCOUNTS_MAX} accounts"
            )));
        }
        let filter = AccountFilter {
            source_admin: true,
            ..AccountFilter::default()
        };
        let by_source = context
            .storage()
            .account_select(host, None, &filter, ACCOUNTS_MAX)
            .await?;
        let mut administrators: HashSet<String> = by_source
            .iter()
            .map(|one| format!("{}@{host}", one.localpart))
            .collect();
        let rules = Rules::new(&context.config);
        for jid in all
            .iter()
            .filter_map(|info| BareJid::parse(&info.account).ok())
        {
            tokio::task::coop::consume_budget().await;
            // `false` ignores the rights that an account source grants, because those administrators were added above.
            if rules.administers(&jid, Some(host), false)
                || !rules.administered_elsewhere(&jid).is_empty()
            {
                administrators.insert(jid.as_str().to_owned());
            }
        }
        let addresses = Vec::from_iter(all.iter().map(|info| info.account.as_str()));
        let in_use = context.storage().account_in_use(host, &addresses).await?;
        let all = all
            .into_iter()
            .map(|info| (info.account.clone(), info))
            .collect();
        Ok(Self {
            all,
            administrators,
            in_use,
        })
    }
}
