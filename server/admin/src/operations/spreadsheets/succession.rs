//! Finds each existing group's *successor*: the group in an imported list that continues it, and inherits its room. Members
//! decide this, not names: in a new school year, the people of 5a are listed as 6a, and 5a is another class.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};

use super::Group;
use crate::spreadsheet::Person;

/// The accounts in each group of a list.
pub(super) type Listed = BTreeMap<String, HashSet<String>>;

pub(super) fn listed(people: &[Person]) -> Listed {
    let mut all = Listed::new();
    for person in people {
        for name in &person.groups {
            all.entry(name.clone())
                .or_default()
                .insert(person.account.clone());
        }
    }
    all
}

/// The indexes of the groups of each account, without those of a directory.
pub(super) fn memberships(groups: &[Group]) -> HashMap<String, Vec<usize>> {
    let mut all = HashMap::<String, Vec<usize>>::new();
    for (index, group) in groups
        .iter()
        .enumerate()
        .filter(|(_, group)| !group.from_directory)
    {
        for member in &group.members {
            all.entry(member.clone()).or_default().push(index);
        }
    }
    all
}

/// An existing group and a listed one, with the numbers of their people.
struct Pair<'a> {
    index: usize,
    group: &'a Group,
    name: &'a str,
    /// The size of the listed group.
    listed: usize,
    /// The people who are in both groups.
    common: usize,
    /// The listed people who come from other groups.
    from_others: usize,
}

impl Pair<'_> {
    /// Whether the listed people may have the group's room, with its history. `common_min` of them are needed for a new name.
    fn is_same_group(&self, common_min: usize) -> bool {
        let (common, members) = (self.common, self.group.members.len());
        let is_half_of_list = common * 2 >= self.listed;
        // Under the same name, half of the listed people must be members, or a third if most members stay. A group without a room
        // has no history to protect, and one from a directory cannot be renamed.
        if self.group.name == self.name {
            let has_grown = common * 2 > members && common * 3 >= self.listed;
            return is_half_of_list
                || has_grown
                || !self.group.has_room
                || self.group.from_directory;
        }
        // Under a new name, the common people must be at least half of each group, and few may come from other groups.
        let is_merger = self.from_others * 2 > common;
        common >= common_min && common * 2 >= members && is_half_of_list && !is_merger
    }

    /// A group keeps its name if most listed people are in it already. Otherwise the largest share of common people wins.
    fn priority(&self) -> impl Ord + use<> {
        let keeps_name = self.group.name == self.name;
        let mostly_unchanged =
            keeps_name && (self.common * 2 > self.listed || self.group.from_directory);
        let share = self.common * 10_000 / (self.group.members.len() + self.listed - self.common);
        (mostly_unchanged, share, keeps_name)
    }
}

/// For each group, the name under which it continues in the list.
pub(super) fn successors(groups: &[Group], people: &[Person]) -> Vec<Option<String>> {
    let listed = listed(people);
    let memberships = memberships(groups);
    // A single common name can belong to two people.
    let common_min = 1 + usize::from(people.iter().any(|person| person.is_found_by_name));
    let mut pairs = Vec::new();
    for (name, accounts) in &listed {
        let in_old_groups = Vec::from_iter(
            accounts
                .iter()
                .filter_map(|account| memberships.get(account)),
        );
        let mut common = vec![0; groups.len()];
        for &index in in_old_groups.iter().copied().flatten() {
            common[index] += 1;
        }
        let all = groups.iter().enumerate().map(|(index, group)| Pair {
            index,
            group,
            name,
            listed: accounts.len(),
            common: common[index],
            from_others: in_old_groups.len() - common[index],
        });
        pairs.extend(all.filter(|pair| pair.is_same_group(common_min)));
    }
    pairs.sort_by_key(|pair| Reverse(pair.priority()));
    let mut successors = vec![None; groups.len()];
    let mut taken = HashSet::new();
    for pair in pairs {
        if successors[pair.index].is_none() && taken.insert(pair.name) {
            successors[pair.index] = Some(pair.name.to_owned());
        }
    }
    successors
}

/// A warning for an import that only adds, if a class seems to have moved up.
pub(super) fn new_year_warning(groups: &[Group], people: &[Person]) -> Option<String> {
    groups.iter().zip(successors(groups, people)).find_map(|(group, successor)| {
        let (old, new) = (&group.name, successor.filter(|new| *new != group.name)?);
        Some(format!(
            "this looks like the list of a new year: the people of {old} are listed in {new}, and an import that only adds \
             leaves them in both; make the groups match the list instead (--match-groups)"
        ))
    })
}

/// A name such as `10a (2027)` for a group that must give up its own.
pub(super) fn spare_name(name: &str, year: i32, is_taken: impl Fn(&str) -> bool) -> String {
    /// Leaves room for the suffix in a group's name.
    const STEM_BYTES: usize = 180;
    let stem = &name[..name.floor_char_boundary(STEM_BYTES)];
    let numbered = (2..).map(|number| format!("{stem} ({year}-{number})"));
    let mut names = [format!("{stem} ({year})")].into_iter().chain(numbered);
    names.find(|name| !is_taken(name)).unwrap_or_default()
}
