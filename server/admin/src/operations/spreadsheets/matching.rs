//! `--match-groups`: makes a host's groups match an imported list, for example a school's classes in a new year. It proposes
//! changes, and applies only those that the administrator has confirmed.
//!
//! With a successor (`succession.rs`), a group keeps its name (`Update`) or changes it (`Rename`). Without one, it gives up its
//! name if other people are listed under it (`Retire`). Otherwise some of its members are listed in other groups or in none
//! (`Unlisted`), or none of them has a row (`Absent`). A group whose members come from the host's directory (`from_directory`) is
//! never changed.
//!
//! If a leaver is confirmed, the import disables it.
//!
//! `Update`, `Rename` and `Retire` are *proposed*, and so are some leavers (the method `leavers` says which). `accepts_proposal`
//! means that all proposed changes count as confirmed: the administrator has set `confirm_proposed`, or this is a dry run that
//! confirms nothing by name. A list need not cover the whole host, so other changes must be confirmed by name. `confirm_groups`
//! takes the names of groups. `confirm_leavers` takes accounts, and also the names of `Absent` groups, which stand for their
//! members.

use std::collections::{BTreeMap, HashMap, HashSet};

use eider_spreadsheet::{Person, Sheet};

use super::accounts::HostAccounts;
use super::outcome::{GroupChange, GroupChangeKind, ImportedUsers, Leaver};
use super::succession::{self, Listed};
use super::{Group, UserImport};
use crate::protocol::Failure;

/// The effect of a list on the existing groups. The vectors have an entry for each group.
struct Matching<'a> {
    input: &'a UserImport,
    accounts: &'a HostAccounts,
    /// The accounts that the list puts in each group, by the group's name.
    listed: Listed,
    // The accounts that have a row in the list, except those that it marks as disabled.
    with_row: HashSet<String>,
    /// For each account, the indexes of its groups.
    memberships: HashMap<String, Vec<usize>>,
    /// The name under which each group continues in the list, if it does.
    successors: Vec<Option<String>>,
    kinds: Vec<GroupChangeKind>,
    is_confirmed: Vec<bool>,
}

/// Renames `groups` and removes their members, as far as those changes are confirmed. Adding members is left to the caller, so
/// this also edits `sheet`: it drops the administrators' rows, and removes from the other rows the groups that nobody may join
/// (see `blocked_names`). Only the group changes, the leavers and the possible namesakes of the result are filled in.
pub(super) fn apply(
    input: &UserImport,
    accounts: &HostAccounts,
    sheet: &mut Sheet,
    groups: &mut [Group],
    year: i32,
) -> Result<ImportedUsers, Failure> {
    let mut matching = Matching::new(input, accounts, &sheet.people, groups)?;
    for person in std::mem::take(&mut sheet.people) {
        if accounts.administrators.contains(&person.account) {
            sheet.skip(
                person.line,
                format!(
                    "{} is an administrator, and stays unchanged",
                    person.account
                ),
            );
        } else {
            sheet.people.push(person);
        }
    }
    matching
        .listed
        .values_mut()
        .for_each(|listed| listed.retain(|one| !accounts.administrators.contains(one)));
    let namesakes = sheet
        .people
        .iter()
        .filter(|person| matching.may_be_namesake(person));
    let mut result = ImportedUsers {
        possible_namesakes: namesakes.map(|person| person.account.clone()).collect(),
        leavers: matching.leavers(&sheet.disabled, groups)?,
        ..ImportedUsers::default()
    };
    sheet
        .warnings
        .extend(matching.unconfirmed_warning(&result.leavers));
    result.groups = matching.change_groups(groups, &result.leavers, year);
    let blocked = matching.blocked_names(groups)?;
    for person in &mut sheet.people {
        person.groups.retain(|name| !blocked.contains(name));
    }
    for change in result
        .groups
        .iter()
        .filter(|one| !one.is_confirmed && blocked.contains(&one.group))
    {
        sheet.warnings.push(format!(
            "the group {} is not confirmed, so nobody joins or leaves it",
            change.group
        ));
    }
    // Viewers move with a renamed group. Warn if its old name goes to a new group, which starts without them.
    let continued: HashSet<&String> = matching.successors.iter().flatten().collect();
    for old in groups
        .iter()
        .filter(|group| group.is_shown)
        .filter_map(Group::former_name)
    {
        if matching.listed.contains_key(old) && !continued.contains(old) {
            sheet.warnings.push(format!(
                "the new group {old} is not shown to those who see the old one"
            ));
        }
    }
    Ok(result)
}

impl<'a> Matching<'a> {
    fn new(
        input: &'a UserImport,
        accounts: &'a HostAccounts,
        people: &[Person],
        groups: &[Group],
    ) -> Result<Self, Failure> {
        let mut matching = Self {
            input,
            accounts,
            listed: succession::listed(people),
            with_row: people.iter().map(|person| person.account.clone()).collect(),
            memberships: succession::memberships(groups),
            successors: succession::successors(groups, people),
            kinds: Vec::new(),
            is_confirmed: Vec::new(),
        };
        let mut to_confirm: HashSet<&String> = input.confirm_groups.iter().collect();
        let confirmed_leavers: HashSet<&String> = input.confirm_leavers.iter().collect();
        for (group, successor) in groups.iter().zip(&matching.successors) {
            let kind = match successor {
                Some(name) if *name == group.name => GroupChangeKind::Update,
                Some(_) => GroupChangeKind::Rename,
                None if matching.listed.contains_key(&group.name) => GroupChangeKind::Retire,
                None if group.members.is_disjoint(&matching.with_row) => GroupChangeKind::Absent,
                None => GroupChangeKind::Unlisted,
            };
            let is_named = to_confirm.remove(&group.name);
            matching.is_confirmed.push(match kind {
                // An `Absent` group is confirmed through `confirm_leavers`, because confirming it disables its members.
                // `confirm_groups` must not do that: an `Unlisted` group is `Absent` once its listed members have left, so
                // repeating the same import would disable those who remain.
                GroupChangeKind::Absent => confirmed_leavers.contains(&group.name),
                _ => is_named || (kind.is_proposed() && input.accepts_proposal()),
            });
            matching.kinds.push(kind);
        }
        match to_confirm.iter().min() {
            Some(name) => Err(
                Failure::usage(format!("there is no group {name:?} to confirm"))
                    .hint("preview the list again"),
            ),
            None => Ok(matching),
        }
    }

    fn groups_of(&self, account: &str) -> &[usize] {
        self.memberships.get(account).map_or(&[], Vec::as_slice)
    }

    /// Whether a row might be a *namesake*: another person with the same name as the account's owner. That is suspected if the
    /// row was matched only by name and is listed in a group that continues none of the account's groups. In addition, the
    /// account must either leave one of its groups, or have no group although it is in use.
    fn may_be_namesake(&self, person: &Person) -> bool {
        if !person.is_found_by_name || !self.accounts.all.contains_key(&person.account) {
            return false;
        }
        let own = self.groups_of(&person.account);
        let successors = own
            .iter()
            .filter_map(|index| self.successors[*index].as_ref());
        // The number of the account's groups whose successors also list it.
        let staying_in = successors
            .filter(|name| self.listed[*name].contains(&person.account))
            .count();
        // An interrupted import can leave behind an unused account without a group, which is no reason for suspicion.
        let is_used = self.accounts.in_use.contains(&person.account);
        staying_in < person.groups.len() && (staying_in < own.len() || (own.is_empty() && is_used))
    }

    /// The enabled accounts that have no row, or a disabled one, each with whether it is confirmed. Fails if `confirm_leavers`
    /// has an entry that cannot be a leaver.
    fn leavers(&self, disabled: &[Person], groups: &[Group]) -> Result<Vec<Leaver>, Failure> {
        let disabled_rows: HashSet<&String> =
            disabled.iter().map(|person| &person.account).collect();
        let to_confirm = self
            .input
            .confirm_leavers
            .iter()
            .map(|one| crate::address::normal_form(one));
        let mut to_confirm: HashSet<String> = to_confirm.collect();
        // `new` has already handled the names of `Absent` groups. The remaining entries must be accounts.
        for (group, kind) in groups.iter().zip(&self.kinds) {
            if *kind == GroupChangeKind::Absent {
                to_confirm.remove(&crate::address::normal_form(&group.name));
            }
        }
        let mut leavers = Vec::new();
        for (account, info) in &self.accounts.all {
            if self.with_row.contains(account) || self.accounts.administrators.contains(account) {
                continue;
            }
            let own = self.groups_of(account);
            // An account is proposed as a leaver if the list covers one of its groups, and none of its groups is `Absent`. A list
            // of pupils says nothing about the teachers' group, even if one teacher is also in a class.
            let absent = Vec::from_iter(
                own.iter()
                    .filter(|index| self.kinds[**index] == GroupChangeKind::Absent),
            );
            let is_missing =
                absent.is_empty() && own.iter().any(|index| self.kinds[*index].is_proposed());
            let is_proposed =
                (is_missing || disabled_rows.contains(account)) && self.input.accepts_proposal();
            let leaves_with_group =
                !absent.is_empty() && absent.iter().all(|index| self.is_confirmed[**index]);
            let is_confirmed = to_confirm.remove(account) || is_proposed || leaves_with_group;
            if info.enabled {
                leavers.push(Leaver {
                    account: account.clone(),
                    name: info.name.clone(),
                    groups: own
                        .iter()
                        .map(|index| groups[*index].name.clone())
                        .collect(),
                    is_confirmed,
                });
            }
        }
        match to_confirm.iter().min() {
            Some(account) => Err(Failure::usage(format!(
                "{account} cannot be a leaver: it is in the list, is an administrator, or is neither an address nor a group"
            ))),
            None => Ok(leavers),
        }
    }

    /// A warning about the members of confirmed groups who have no row, but are not confirmed as leavers.
    fn unconfirmed_warning(&self, leavers: &[Leaver]) -> Option<String> {
        let mut staying = leavers.iter().filter(|one| {
            let own = self.groups_of(&one.account);
            !one.is_confirmed && own.iter().any(|index| self.is_confirmed[*index])
        });
        let first = &staying.next()?.account;
        Some(format!(
            "members who are not in the list, but stay enabled and in their groups: {}, such as {first}",
            1 + staying.count()
        ))
    }

    /// Describes the change of each group, and makes it if it is confirmed. `year` goes into the new name of a retired group,
    /// such as `10a (2027)`.
    fn change_groups(
        &self,
        groups: &mut [Group],
        leavers: &[Leaver],
        year: i32,
    ) -> Vec<GroupChange> {
        let leavers: HashMap<&String, bool> = leavers
            .iter()
            .map(|one| (&one.account, one.is_confirmed))
            .collect();
        let mut names: HashSet<String> = groups
            .iter()
            .map(|group| &group.name)
            .chain(self.listed.keys())
            .cloned()
            .collect();
        let mut changes = Vec::new();
        for (index, group) in groups
            .iter_mut()
            .enumerate()
            .filter(|(_, group)| !group.from_directory)
        {
            let kind = self.kinds[index];
            group.change = Some(kind);
            let becomes = match kind {
                GroupChangeKind::Rename => self.successors[index].clone(),
                GroupChangeKind::Retire => {
                    Some(succession::spare_name(&group.name, year, |name| {
                        names.contains(name)
                    }))
                }
                _ => None,
            };
            names.extend(becomes.clone());
            let listed = self.successors[index]
                .as_ref()
                .map(|name| &self.listed[name]);
            let joining = listed.map_or(0, |listed| listed.difference(&group.members).count());
            let leaving = group
                .members
                .iter()
                .filter(|member| self.leaves(member, listed, &leavers));
            let mut leaving = Vec::from_iter(leaving.cloned());
            leaving.sort();
            // An `Absent` group does not change, but is reported so that its members can be confirmed as leavers.
            let has_leavers = kind == GroupChangeKind::Absent
                && group.members.iter().any(|one| leavers.contains_key(one));
            if becomes.is_none() && joining == 0 && leaving.is_empty() && !has_leavers {
                continue;
            }
            changes.push(GroupChange {
                group: group.name.clone(),
                kind,
                becomes: becomes.clone(),
                joining: joining as u64,
                leaving: leaving.len() as u64,
                is_confirmed: self.is_confirmed[index],
            });
            if self.is_confirmed[index] {
                group.name = becomes.unwrap_or_else(|| group.name.clone());
                group
                    .members
                    .retain(|member| leaving.binary_search(member).is_err());
                group.leaving = leaving;
            }
        }
        changes
    }

    /// Whether a member leaves a group. `listed` are the accounts of the group's successor, and `leavers` says for each leaver
    /// whether it is confirmed. A member with a row leaves unless the successor lists it. A member without a row leaves only a
    /// group that has a successor, and only if its account is already disabled or is a confirmed leaver.
    fn leaves(
        &self,
        member: &String,
        listed: Option<&HashSet<String>>,
        leavers: &HashMap<&String, bool>,
    ) -> bool {
        if self.accounts.administrators.contains(member) {
            return false;
        }
        let is_disabled = self
            .accounts
            .all
            .get(member)
            .is_some_and(|info| !info.enabled);
        match listed {
            None => self.with_row.contains(member),
            Some(listed) if self.with_row.contains(member) => !listed.contains(member),
            Some(_) => is_disabled || leavers.get(member) == Some(&true),
        }
    }

    /// The names of the groups that nobody may join. If a group's proposed change is not confirmed, both its own name and its
    /// successor's are blocked. Otherwise next year's 5a would join this year's, or 6a would be created beside the group that
    /// should get that name. Fails if a confirmed rename needs the name that an unconfirmed group still has.
    fn blocked_names(&self, groups: &[Group]) -> Result<HashSet<String>, Failure> {
        let renamed = groups
            .iter()
            .filter_map(|group| Some((&group.name, group.former_name()?)));
        let renamed = BTreeMap::from_iter(renamed);
        let mut blocked = HashSet::new();
        for (index, group) in groups.iter().enumerate() {
            if self.is_confirmed[index] || group.from_directory || !self.kinds[index].is_proposed()
            {
                continue;
            }
            let name = &group.name;
            if let Some(old) = renamed.get(name) {
                return Err(Failure::usage(format!(
                    "{old} can become {name} only if the change of {name} is confirmed too"
                )));
            }
            blocked.insert(name.clone());
            blocked.extend(self.successors[index].clone());
        }
        Ok(blocked)
    }
}
