//! `--match-groups`: makes a host's groups match an imported list, for example a school's classes in a new year. It proposes
//! changes, and applies only those that the administrator has confirmed.
//!
//! A group's *successor* is the listed group with largely the same people, such as 6a for last year's 5a. With a successor, a
//! group keeps its name (`Update`) or changes it (`Rename`). Without one, it gives up its name if other people are listed under
//! it (`Retire`). These three kinds are *proposed*. A list need not cover the whole host, so the other two must be confirmed by
//! name: only some of the group's members are listed, elsewhere (`Unlisted`), or none is (`Absent`).
//!
//! A *leaver* is an enabled account that the list lacks or marks as disabled. If it is confirmed, the import disables it.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::accounts::HostAccounts;
use super::outcome::{GroupChange, GroupChangeKind, ImportedUsers, Leaver};
use super::succession::{self, Listed};
use super::{Group, UserImport};
use crate::protocol::Failure;
use crate::spreadsheet::{Person, Sheet};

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

/// Renames `groups` and removes their members as far as that is confirmed. It takes administrators' rows out of `sheet`, and
/// the groups that nobody may join. The result has only the group changes, the leavers and the possible namesakes.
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
    // Settings move with a renamed group. Warn if its old name goes to a new group, which starts without them.
    let continued: HashSet<&String> = matching.successors.iter().flatten().collect();
    for old in groups
        .iter()
        .filter(|group| group.has_settings)
        .filter_map(Group::former_name)
    {
        if matching.listed.contains_key(old) && !continued.contains(old) {
            sheet.warnings.push(format!(
                "the new group {old} lacks the contact policy and the visibility of the old one"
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
                // This needs `confirm_leavers`, not `confirm_groups`. An `Unlisted` group is `Absent` after its change, and
                // repeating that import must not disable its remaining members.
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

    /// Whether a row might be another person with the account's name. It was matched only by name and is listed in a new group,
    /// and the account either leaves one of its groups, or has none but has been used.
    fn may_be_namesake(&self, person: &Person) -> bool {
        let Some(info) = self
            .accounts
            .all
            .get(&person.account)
            .filter(|_| person.is_found_by_name)
        else {
            return false;
        };
        let own = self.groups_of(&person.account);
        let successors = own
            .iter()
            .filter_map(|index| self.successors[*index].as_ref());
        // The number of the account's groups whose successors also list it.
        let staying_in = successors
            .filter(|name| self.listed[*name].contains(&person.account))
            .count();
        // An unused account without a group can be left from an interrupted import.
        let is_used = info.last_login.is_some() || info.last_seen.is_some();
        staying_in < person.groups.len() && (staying_in < own.len() || (own.is_empty() && is_used))
    }

    /// The enabled accounts that have no row, or a disabled one.
    fn leavers(&self, disabled: &[Person], groups: &[Group]) -> Result<Vec<Leaver>, Failure> {
        let disabled_rows: HashSet<&String> =
            disabled.iter().map(|person| &person.account).collect();
        let to_confirm = self
            .input
            .confirm_leavers
            .iter()
            .map(|one| crate::address::normal_form(one));
        let mut to_confirm: HashSet<String> = to_confirm.collect();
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

    /// Describes the change of each group, and makes it if it is confirmed.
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

    /// Whether a member leaves a group. `listed` are the accounts of the group's successor. Without a successor, only the members
    /// that have a row leave. `leavers` says for each leaver whether it is confirmed.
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

    /// The listed groups that nobody may join, because they depend on a group that is not confirmed.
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
