//! Turns a *list*, a spreadsheet with a row for each person, into the requests that import it. Planning changes nothing, so a dry
//! run can show the result, and a mistake in any row stops the import before its first change.
//!
//! By default, an import only adds accounts, names and group members. With `match_groups`, `matching::apply` also makes the
//! existing groups match the list, for example a school's classes in a new year. It renames groups, removes members, and finds
//! the leavers. These changes apply only as far as the administrator has confirmed them.
//!
//! A `Group` describes a shared group as it will be after the import. Its `stored_name` is its name before the import, or `None`
//! if it is new, and `former_name` returns that name only if it changes. `joining` and `leaving` are the changes of its members.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use eider_base::text::is_printable;
use eider_base::{clock, tasks};
use eider_config::Host;
use eider_config::sources::SourceKind;
use eider_core::account::profile;
use eider_spreadsheet::{Person, Problems, Sheet, SkippedRow, looks_like_date};
use eider_xmpp::sasl::prepare_password;
use time::OffsetDateTime;
use unicode_normalization::UnicodeNormalization as _;

use super::accounts::{self, HostAccounts, Identified};
use super::clashes::{self, Clashes};
use super::newcomer::Newcomer;
use super::protection::Protection;
use super::{
    Group, ImportedUser, ImportedUsers, UserImport, existing_groups, matching, new_room_address,
    request, succession,
};
use crate::groups::{self, GROUPS_MAX, MEMBERS_MAX};
use crate::operations::groups::{GroupAdd, GroupSet};
use crate::operations::profiles::ProfileSet;
use crate::operations::text_limit::TEXT_BYTES_MAX;
use crate::operations::users::{UserAdd, UserEnable};
use crate::operations::{Context, Request};
use crate::protocol::{Failure, Password};

/// The most warnings about spellings, and the most spellings in each.
const SPELLINGS_SHOWN: usize = 10;

/// The requests of an import, which are all checked before the first one runs. `request` checks the caller's rights for each.
///
/// Their order lets a repeated import finish an interrupted one. Leavers are disabled first, while they are still in their
/// groups, which is how a repeated import would find them. Then come the accounts and their names, the renamed groups, and the
/// other groups. A group gets its new name and its new members in one request, so that an interruption cannot leave it with only
/// one of them. A new account is created just before its first group, so that its name and that group are applied to it together.
#[derive(Default)]
pub(super) struct Plan {
    pub requests: Vec<Request>,
    /// The report for the administrator.
    pub result: ImportedUsers,
    /// The requests that create accounts and wait for their first group, by address.
    newcomers: BTreeMap<String, Request>,
    /// The groups, by their names after the import.
    groups: BTreeMap<String, Group>,
    /// The groups that each account leaves, by their names before the import. This is only needed for the report.
    leaves: HashMap<String, Vec<String>>,
    protection: Protection,
}

impl Plan {
    pub async fn new(
        context: &Context,
        input: &UserImport,
        mut sheet: Sheet,
    ) -> Result<Self, Failure> {
        let host = context
            .config
            .host(&input.host)
            .cloned()
            .unwrap_or_default();
        let Identified { existing, held } = accounts::identify(context, &mut sheet).await?;
        let clashes = Clashes {
            existing: existing.clone(),
            shows_names: context.caller.has_scope("accounts:read"),
        };
        let (mut plan, people) = Self::compare(context, input.clone(), sheet, clashes).await?;
        plan.result.warn_of_paused_links(input.dry_run);
        plan.check_leaving(context, &host.name).await?;
        for leaver in plan.result.leavers.iter().filter(|one| one.is_confirmed) {
            let disable = UserEnable {
                account: leaver.account.clone(),
                enabled: false,
                withdraw_mechanisms: None,
            };
            plan.requests.push(request(context, disable)?);
            tokio::task::yield_now().await;
        }
        // Problems are collected with their line numbers, so that one attempt reports several of them.
        let mut problems = Problems::default();
        let mut accounts = context.storage().account_count(&host.name).await?;
        for person in &people {
            // This follows the comparison, which would take a person without a row for a leaver.
            let banned = accounts::why_banned(context, &host.name, person, &plan.groups);
            if let Some(reason) = banned.await? {
                let line = person.line as u64;
                plan.result.skipped.push(SkippedRow { line, reason });
                continue;
            }
            let current_name = existing.get(&person.account).map(|one| one.name.clone());
            if current_name.is_none() {
                accounts += 1;
                if let Some(limit) = host
                    .max_accounts
                    .filter(|limit| accounts > u64::from(*limit))
                {
                    problems.add(
                        person.line,
                        &format!("the host can have at most {limit} accounts"),
                    );
                }
            }
            if let Err(failure) = plan.add_person(context, person, current_name) {
                problems.add(person.line, &failure.what);
            }
            tokio::task::yield_now().await;
        }
        problems.into_result()?;
        clashes::add_self_named(&mut plan.result, &existing);
        clashes::add_held(&mut plan.result, &held);
        plan.result.skipped.sort_by_key(|row| row.line);
        check_group_count(plan.groups.len())?;
        plan.protect(context, &host, &people)?;
        plan.rename_groups(context, &host)?;
        plan.add_groups(context, &host, !input.no_rooms)?;
        let others = std::mem::take(&mut plan.newcomers).into_values();
        plan.requests.extend(others);
        Ok(plan)
    }

    /// Compares a list with the host's groups. Returns a plan without requests, and the people to import. With `match_groups`,
    /// the plan's groups already have their new names and have lost their leaving members. `add_person` adds the joining ones
    /// later.
    async fn compare(
        context: &Context,
        input: UserImport,
        mut sheet: Sheet,
        clashes: Clashes,
    ) -> Result<(Self, Vec<Person>), Failure> {
        let mut groups = Vec::new();
        if input.match_groups || sheet.people.iter().any(|person| !person.groups.is_empty()) {
            groups = existing_groups(context, &input.host).await?;
        }
        let mut accounts = None;
        if input.match_groups {
            accounts = Some(HostAccounts::read(context, &input.host).await?);
        }
        tasks::compute(move || {
            unify_spellings(&mut sheet.people, &groups)?;
            sheet
                .warnings
                .extend(spelling_warnings(&sheet.people, &groups));
            let mut plan = Self::default();
            match accounts {
                Some(accounts) => {
                    plan.result =
                        matching::apply(&input, &accounts, &mut sheet, &mut groups, year())?
                }
                None => {
                    // This import only adds members, which is wrong if a class has moved up a year.
                    if !clashes.replaces_most_names(&sheet.people) {
                        let warning = succession::new_year_warning(&groups, &sheet.people);
                        plan.result.looks_like_new_year = warning.is_some();
                        sheet.warnings.extend(warning);
                    }
                    let (namesakes, warnings) = clashes.namesakes(&sheet.people, &groups);
                    sheet.warnings.extend(warnings);
                    plan.result.possible_namesakes = namesakes;
                }
            }
            sheet.warnings.extend(clashes.name_warnings(&sheet.people));

            for group in groups {
                for account in &group.leaving {
                    plan.leaves
                        .entry(account.clone())
                        .or_default()
                        .extend(group.stored_name.clone());
                }
                plan.groups.insert(group.name.clone(), group);
            }
            plan.result.skipped = sheet.skipped;
            plan.result.warnings = sheet.warnings;
            plan.result.ignored_columns = sheet.ignored_columns;
            Ok((plan, sheet.people))
        })
        .await
    }

    /// Refuses to remove a declared member of a group, and names those who leave a group but stay in its room.
    async fn check_leaving(&mut self, context: &Context, host: &str) -> Result<(), Failure> {
        let storage = context.storage();
        for group in self.groups.values().filter(|one| !one.leaving.is_empty()) {
            let name = group.stored_name.as_deref().unwrap_or_default();
            let Some(before) = groups::find(storage, host, name).await? else {
                continue;
            };
            let mut after = before.clone();
            let stays = |member: &String| !group.leaving.contains(&format!("{member}@{host}"));
            after.members.retain(stays);
            crate::declared::removals::check_group(&context.config, host, &before, Some(&after))?;

            let Some((room, id)) = &before.room else {
                continue;
            };
            let rows = storage.room_rows_of(*id, &group.leaving).await?;
            let staying = groups::outsiders::staying(storage, room, rows).await?;
            if !staying.is_empty() {
                self.result.warnings.push(format!(
                    "these people leave {name}, but stay in the room {room} until you remove them there: {}",
                    staying.join(", ")
                ));
            }
        }
        Ok(())
    }

    /// Plans the requests for one row. `current_name` is `None` if the account does not exist. Otherwise it is the display name
    /// that was assigned to the account, which is empty if there is none or if its user chose the name.
    fn add_person(
        &mut self,
        context: &Context,
        person: &Person,
        current_name: Option<String>,
    ) -> Result<(), Failure> {
        let (account, is_new) = (&person.account, current_name.is_none());
        // A user name such as `1001.0` was probably meant to be `1001`.
        if is_new && person.has_formatted_number() {
            return Err(Failure::usage(format!(
                "the spreadsheet has formatted the number in {account}; format its column as text"
            )));
        }
        let is_local_newcomer = is_new && check_password(context, person)?;
        if person.name.chars().count() > profile::TEXT_MAX || !person.name.chars().all(is_printable)
        {
            return Err(Failure::usage(format!(
                "the name {:?} is too long, or contains control characters",
                person.name
            )));
        }
        // `named` cleans up the name as it would be stored, and gives `None` for an empty one. Only a different name is set.
        let name = profile::named(&person.name).name;
        let name = name.filter(|name| current_name.as_ref() != Some(name));
        if is_local_newcomer {
            self.add_newcomer(context, person, name.clone())?;
        } else {
            self.add_other(context, account, is_new, name.clone())?;
        }
        let mut joins = Vec::new();
        for group in &person.groups {
            joins.extend(self.join(group, account).map_err(Failure::usage)?);
        }
        let leaves = self.leaves.remove(account).unwrap_or_default();
        if is_new || name.is_some() || !joins.is_empty() || !leaves.is_empty() {
            let (line, account) = (person.line as u64, account.clone());
            self.result.changes.push(ImportedUser {
                line,
                account,
                is_new,
                name,
                listed_name: person.name.clone(),
                joins,
                leaves,
            });
        } else {
            self.result.unchanged += 1;
        }
        Ok(())
    }

    fn add_newcomer(
        &mut self,
        context: &Context,
        person: &Person,
        name: Option<String>,
    ) -> Result<(), Failure> {
        let password = &person.password;
        let newcomer = Newcomer {
            account: crate::address::normal_form(&person.account),
            password: (!password.is_empty()).then(|| Password(password.clone())),
            name,
        };
        let request = request(context, newcomer)?;
        if person.groups.is_empty() {
            self.requests.push(request);
        } else {
            self.newcomers.insert(person.account.clone(), request);
        }
        Ok(())
    }

    /// Plans the changes of an existing account, or of one from a source.
    fn add_other(
        &mut self,
        context: &Context,
        account: &str,
        is_new: bool,
        name: Option<String>,
    ) -> Result<(), Failure> {
        if is_new {
            let add = UserAdd {
                account: account.to_owned(),
                password: None,
            };
            self.requests.push(request(context, add)?);
        }
        if name.is_some() {
            let set = ProfileSet {
                account: account.to_owned(),
                name,
                ..ProfileSet::default()
            };
            self.requests.push(request(context, set)?);
        }
        Ok(())
    }

    /// Plans to add an account to a group. Returns the group's name, or `None` if the account is already a member.
    fn join(&mut self, name: &str, account: &str) -> Result<Option<String>, String> {
        if !groups::is_name(name) {
            return Err(format!(
                "{name:?} cannot be the name of a group, which has at most 200 bytes and no @"
            ));
        }
        let group = self.groups.entry(name.to_owned()).or_insert_with(|| Group {
            name: name.to_owned(),
            ..Group::default()
        });
        if group.stored_name.as_deref() != Some(name) && looks_like_date(name) {
            return Err(format!(
                "the group {name:?} looks like a date; format its column as text, or create the group first if that is its name"
            ));
        }
        if group.members.contains(account) {
            return Ok(None);
        }
        if group.from_directory {
            return Err(format!(
                "the members of {name} come from the directory; change them there"
            ));
        }
        if group.members.len() >= MEMBERS_MAX {
            return Err(format!(
                "the group {name} can have at most {MEMBERS_MAX} members"
            ));
        }
        group.members.insert(account.to_owned());
        group.joining.push(account.to_owned());
        Ok(Some(group.name.clone()))
    }

    /// Decides which groups inherit a contact policy, and gives it to those that exist.
    fn protect(
        &mut self,
        context: &Context,
        host: &Host,
        people: &[Person],
    ) -> Result<(), Failure> {
        self.protection = Protection::new(&mut self.groups, people);
        self.result.warnings.append(&mut self.protection.warnings);
        for group in self.groups.values().filter(|one| one.stored_name.is_some()) {
            let set = self.protection.policy_request(context, &host.name, group)?;
            self.requests.extend(set);
        }
        Ok(())
    }

    /// Orders the renames so that each new name is free in time: 6a becomes 7a before 5a becomes 6a.
    fn rename_groups(&mut self, context: &Context, host: &Host) -> Result<(), Failure> {
        let renamed = self
            .groups
            .values()
            .filter_map(|group| Some((group.former_name()?.clone(), group)));
        // The groups that are still to be renamed, by their current names. One is ready if no other still has its new name.
        let mut waiting = BTreeMap::from_iter(renamed);
        while let Some(first) = waiting.first_key_value() {
            let ready = waiting
                .iter()
                .find(|(_, group)| !waiting.contains_key(&group.name));
            let (old_name, &group) = ready.unwrap_or(first);
            let old_name = old_name.clone();
            let mut change = GroupSet::of(format!("{old_name}@{}", host.name));
            if ready.is_some() {
                change.rename = Some(group.name.clone());
                change.add.clone_from(&group.joining);
                change.remove.clone_from(&group.leaving);
            } else {
                // No group is ready, so the groups exchange their names in a cycle. One of them gets a temporary name such as
                // `10a (2027)`, which frees its old name, and then waits again under the temporary one.
                let is_taken =
                    |name: &str| self.groups.contains_key(name) || waiting.contains_key(name);
                let spare = succession::spare_name(&old_name, year(), is_taken);
                change.rename = Some(spare.clone());
                waiting.insert(spare, group);
            }
            waiting.remove(&old_name);
            let newcomers = change
                .add
                .iter()
                .filter_map(|one| self.newcomers.remove(one));
            self.requests.extend(newcomers);
            self.requests.push(request(context, change)?);
        }
        Ok(())
    }

    /// Creates the new groups, and changes the members of those that keep their names.
    fn add_groups(
        &mut self,
        context: &Context,
        host: &Host,
        with_rooms: bool,
    ) -> Result<(), Failure> {
        for group in self.groups.values() {
            if group.former_name().is_some()
                || (group.joining.is_empty() && group.leaving.is_empty())
            {
                continue;
            }
            let address = format!("{}@{}", group.name, host.name);
            let change = if group.stored_name.is_some() {
                let set = GroupSet {
                    group: address,
                    add: group.joining.clone(),
                    remove: group.leaving.clone(),
                    ..GroupSet::default()
                };
                request(context, set)
            } else {
                self.result.new_groups.push(group.name.clone());
                let room = new_room_address(&group.name, host).filter(|_| with_rooms);
                let add = GroupAdd {
                    group: address,
                    members: group.joining.clone(),
                    room,
                    ..GroupAdd::default()
                };
                let (first, last) = self.protection.creation(context, &host.name, group, add)?;
                self.requests.extend(first);
                Ok(last)
            };
            let newcomers = group
                .joining
                .iter()
                .filter_map(|one| self.newcomers.remove(one));
            self.requests.extend(newcomers);
            self.requests.push(change?);
        }
        let removals = self.protection.removals(context, &host.name)?;
        self.requests.extend(removals);
        Ok(())
    }
}

/// The current year, which becomes part of the name of a group that must give up its own.
fn year() -> i32 {
    OffsetDateTime::from(clock::timestamp().to_system()).year()
}

fn check_group_count(count: usize) -> Result<(), Failure> {
    if count > GROUPS_MAX {
        return Err(Failure::usage(format!(
            "a host can have at most {GROUPS_MAX} groups"
        )));
    }
    Ok(())
}

/// Makes `5A`, `5a` and the full-width `５A` in a list mean the same group. If existing groups differ only in that way, the exact
/// spelling is preferred.
fn unify_spellings(people: &mut [Person], groups: &[Group]) -> Result<(), Failure> {
    let key = |name: &str| String::from_iter(name.nfkc()).to_lowercase();
    let exact: HashSet<&String> = groups.iter().map(|group| &group.name).collect();
    // Reversed, so that the first of several groups with the same key is inserted last, and wins.
    let spellings = groups
        .iter()
        .rev()
        .map(|group| (key(&group.name), group.name.clone()));
    let mut spellings: HashMap<String, String> = spellings.collect();
    let mut listed = HashSet::new();
    for person in people {
        for name in person
            .groups
            .iter_mut()
            .filter(|name| !exact.contains(&**name))
        {
            *name = spellings
                .entry(key(name))
                .or_insert_with(|| name.clone())
                .clone();
        }
        let mut own = HashSet::new();
        person.groups.retain(|name| own.insert(name.clone()));
        listed.extend(own);
    }
    check_group_count(listed.len())
}

/// A group's name without its case, spaces, punctuation and leading zeros. Numbers stay apart, so `1-11` differs from `11-1`.
fn loose_spelling(name: &str) -> String {
    let name = String::from_iter(name.nfkc()).to_lowercase();
    let mut loose = String::new();
    for word in name.split(|c: char| !c.is_alphanumeric()) {
        let mut is_in_number = false;
        for c in word.chars() {
            if c.is_ascii_digit() && !is_in_number {
                loose.push(' ');
            }
            is_in_number = c.is_ascii_digit();
            if c != '0' || !loose.ends_with(' ') {
                loose.push(c);
            }
        }
    }
    loose
}

/// Points out spellings such as `5a`, `5 a` and `05a`, within the list or between a new group and an existing one. They are not
/// merged, because they can be different groups.
fn spelling_warnings(people: &[Person], groups: &[Group]) -> Vec<String> {
    let listed: HashSet<&String> = people.iter().flat_map(|one| &one.groups).collect();
    let existing: HashSet<&String> = groups.iter().map(|group| &group.name).collect();
    let mut alike: BTreeMap<String, BTreeSet<&String>> = BTreeMap::new();
    for name in listed.union(&existing).copied() {
        alike.entry(loose_spelling(name)).or_default().insert(name);
    }
    alike.remove("");
    let mut warnings = Vec::new();
    for names in alike.values().filter(|names| names.len() > 1) {
        let in_list = names.iter().filter(|name| listed.contains(*name)).count();
        if in_list > 1 || names.iter().any(|name| !existing.contains(name)) {
            let shown = names
                .iter()
                .take(SPELLINGS_SHOWN)
                .map(|name| format!("{name:?}"));
            warnings.push(format!(
                "{} are separate groups; if they are one class, use one spelling",
                Vec::from_iter(shown).join(" and ")
            ));
        }
    }
    warnings.truncate(SPELLINGS_SHOWN);
    warnings
}

/// Checks the password of a new account, and returns whether the account is local and not from a source. If the file has no
/// password, its owner needs a password reset link.
fn check_password(context: &Context, person: &Person) -> Result<bool, Failure> {
    let (account, given) = (context.account(&person.account)?, person.password.as_str());
    if let Err(error) = account.check_is_local(&context.config) {
        // These sources cannot list their users, so a file is the way to create accounts before their first login.
        let kind = context
            .config
            .host(&account.host)
            .and_then(|host| host.source.kind);
        let is_allowed =
            given.is_empty() && matches!(kind, Some(SourceKind::Oidc | SourceKind::Jwt));
        return if is_allowed {
            Ok(false)
        } else {
            Err(error.into())
        };
    }
    if given.is_empty() {
        return Ok(true);
    }
    let minimum = context.config.registration.password_min_characters;
    if given.chars().count() < minimum as usize {
        return Err(Failure::usage(format!(
            "the password needs at least {minimum} characters"
        )));
    }
    if given.len() > TEXT_BYTES_MAX {
        return Err(Failure::usage("the password is too long"));
    }
    prepare_password(given).map_err(|e| Failure::usage(e.to_string()))?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_spellings_are_pointed_out() {
        let warnings = |listed: &[&str], existing: &[&str]| {
            let people = Vec::from_iter(listed.iter().map(|group| Person {
                groups: vec![(*group).to_owned()],
                ..Person::default()
            }));
            let groups = Vec::from_iter(existing.iter().map(|name| Group {
                name: (*name).to_owned(),
                ..Group::default()
            }));
            spelling_warnings(&people, &groups).join("\n")
        };
        let found = warnings(&["5a", "5 a", "05a", "5b"], &[]);
        assert!(
            found.starts_with(r#""05a" and "5 a" and "5a" are"#),
            "{found}"
        );
        assert!(warnings(&["5-A"], &["5a"]).contains("5-A"));
        assert_eq!(warnings(&["5a"], &["5a", "05a"]), "");
        assert_eq!(
            warnings(&["1-11", "11-1", "111", "1a", "10a", "100a"], &[]),
            ""
        );
    }

    #[test]
    fn a_group_is_the_same_in_any_case_and_width() {
        let mut people = ["5A", "５A", "５ａ", "5B"].map(|group| Person {
            groups: vec![group.to_owned()],
            ..Person::default()
        });
        unify_spellings(&mut people, &[]).unwrap();
        assert_eq!(
            people.map(|one| one.groups.concat()),
            ["5A", "5A", "5A", "5B"]
        );
    }
}
