//! Finds the rows that may give an existing account to another person, as when a school imports each class from its own sheet.

use std::collections::{HashMap, HashSet};

use eider_core::account::profile;
use eider_spreadsheet::Person;

use super::accounts::ExistingAccount;
use super::{Group, ImportedUsers, succession};

/// The most warnings of one kind.
const WARNINGS_MAX: usize = 20;

pub(super) struct Clashes {
    /// The accounts of the list that exist, by their addresses.
    pub existing: HashMap<String, ExistingAccount>,
    /// Whether the caller may read the accounts' names.
    pub shows_names: bool,
}

impl Clashes {
    /// The assigned name that a row replaces.
    fn replaced_name(&self, person: &Person) -> Option<&str> {
        let old = self.existing.get(&person.account)?.name.as_str();
        let new = profile::named(&person.name).name?;
        (!old.is_empty() && old != new).then_some(old)
    }

    /// Whether most existing accounts get another name. The list then has other people, and is not their next year's.
    pub fn replaces_most_names(&self, people: &[Person]) -> bool {
        let replaced = people.iter().filter_map(|one| self.replaced_name(one));
        replaced.count() * 2 > self.existing.len()
    }

    pub fn name_warnings(&self, people: &[Person]) -> Vec<String> {
        let warning = |person: &Person| {
            let old = self.replaced_name(person)?;
            let from = if self.shows_names {
                format!(" from {old:?}")
            } else {
                String::new()
            };
            Some(format!(
                "line {} renames {}{from} to {:?}; if that is another person, give the row a \"User name\" of its own",
                person.line, person.account, person.name
            ))
        };
        shortened(
            people.iter().filter_map(warning).collect(),
            "renamed accounts",
        )
    }

    /// The accounts that join a group although the row lacks one of their groups, or although they are in use without any group,
    /// and the warnings about them. Only a row without a user name counts, or one that replaces the account's name.
    pub fn namesakes(&self, people: &[Person], groups: &[Group]) -> (Vec<String>, Vec<String>) {
        let memberships = succession::memberships(groups);
        let warning = |person: &Person| {
            let account = self.existing.get(&person.account)?;
            let indexes = memberships.get(&person.account).into_iter().flatten();
            let own: Vec<&String> = indexes.map(|index| &groups[*index].name).collect();
            let joined = person.groups.iter().find(|name| !own.contains(name))?;
            let state = match own.iter().find(|name| !person.groups.contains(name)) {
                Some(other) => format!("in {other}"),
                None if own.is_empty() && account.is_in_use => "in use".to_owned(),
                None => return None,
            };
            let text = format!(
                "line {} adds {}, which is already {state}, to {joined}; if that is another person, \
                 give the row a \"User name\" of its own",
                person.line, person.account
            );
            Some((person.account.clone(), text))
        };
        let is_doubtful =
            |person: &&Person| person.is_found_by_name || self.replaced_name(person).is_some();
        let doubtful = people.iter().filter(is_doubtful);
        let (accounts, warnings) = doubtful.filter_map(warning).unzip();
        (accounts, shortened(warnings, "possible namesakes"))
    }
}

/// Adds to the possible namesakes each self-named account that gets a name from its row, or that joins a group although no
/// administrator has named its user yet.
pub(super) fn add_self_named(
    result: &mut ImportedUsers,
    existing: &HashMap<String, ExistingAccount>,
) {
    let known = HashSet::<String>::from_iter(result.possible_namesakes.iter().cloned());
    let mut warnings = Vec::new();
    for change in &result.changes {
        let Some(account) = existing.get(&change.account) else {
            continue;
        };
        let joins_unnamed = account.name.is_empty() && !change.joins.is_empty();
        if !account.is_self_named || (change.name.is_none() && !joins_unnamed) {
            continue;
        }
        warnings.push(format!(
            "line {} changes {}, whose user chose that address; if that is another person, give the row a \"User name\" of its own",
            change.line, change.account
        ));
        if !known.contains(&change.account) {
            result.possible_namesakes.push(change.account.clone());
        }
    }
    let warnings = shortened(warnings, "accounts whose users chose their addresses");
    result.warnings.extend(warnings);
}

/// Adds to the possible namesakes each new account that would get one of the `held` addresses.
pub(super) fn add_held(result: &mut ImportedUsers, held: &HashSet<String>) {
    let mut warnings = Vec::new();
    for change in &result.changes {
        if held.contains(&change.account) {
            warnings.push(format!(
                "line {} creates {}, which was the address of an earlier account; if that is another person, give the row a \
                 \"User name\" of its own",
                change.line, change.account
            ));
            result.possible_namesakes.push(change.account.clone());
        }
    }
    let warnings = shortened(warnings, "addresses of earlier accounts");
    result.warnings.extend(warnings);
}

fn shortened(mut warnings: Vec<String>, what: &str) -> Vec<String> {
    let count = warnings.len();
    if count > WARNINGS_MAX {
        warnings.truncate(WARNINGS_MAX);
        warnings.push(format!("more {what}: {}", count - WARNINGS_MAX));
    }
    warnings
}
