//! Finds each existing group's *successor*: the group in an imported list that continues it, and inherits its room. Members
//! decide this, not names: in a new school year, the people of 5a are listed as 6a, and 5a is another class. A wrong match would
//! give a room's history to other people.
//!
//! Every existing group is paired with every *listed* group, that is, every group named in the list. `is_same_group` discards the
//! pairs that are too different. The rest are accepted in the order of their `priority`, and no group is used twice.
//!
//! A group is *from a directory* if its members come from the host's directory, such as LDAP. An import cannot rename such a
//! group, so only the listed group with the same name can be its successor.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};

use eider_spreadsheet::Person;

use super::Group;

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

/// For each account, the indexes in `groups` of the groups that it is in. Groups from a directory are left out, so they count as
/// having no people in common with any listed group.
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

/// An existing group (`group`, at `index`) and a listed group (`name`) that might be its successor, with counts of their people.
struct Pair<'a> {
    index: usize,
    group: &'a Group,
    name: &'a str,
    /// The size of the listed group.
    listed: usize,
    /// The people who are in both groups.
    common: usize,
    /// The listed people who are not in `group`, but in another existing group. People who have no group yet do not count.
    from_others: usize,
}

impl Pair<'_> {
    /// Whether the listed people may have the group's room, with its history. If the names differ, at least `common_min` people
    /// must be in both groups.
    fn is_same_group(&self, common_min: usize) -> bool {
        let (common, members) = (self.common, self.group.members.len());
        let is_half_of_list = common * 2 >= self.listed;
        // Under the same name, half of the listed people must already be members, or a third if most members stay. The name alone
        // is enough for a group without a room, which has no history to protect, and for one from a directory, which cannot be
        // renamed.
        if self.group.name == self.name {
            let has_grown = common * 2 > members && common * 3 >= self.listed;
            return is_half_of_list
                || has_grown
                || !self.group.has_room
                || self.group.from_directory;
        }
        // Under a new name, the common people must be at least half of each group. If more than half as many people come from
        // other groups, the listed group is a merger of several, and does not continue this one.
        let is_merger = self.from_others * 2 > common;
        common >= common_min && common * 2 >= members && is_half_of_list && !is_merger
    }

    /// The rank of this pair among those that compete for a group; the highest wins. A pair with the same name comes first if
    /// most listed people are members already, or if the group is from a directory. Otherwise the largest share of common people
    /// wins, and the same name only breaks a tie.
    fn priority(&self) -> impl Ord + use<> {
        let keeps_name = self.group.name == self.name;
        let mostly_unchanged =
            keeps_name && (self.common * 2 > self.listed || self.group.from_directory);
        // The people in both groups, as a fraction of the people in either, in ten-thousandths.
        let share = self.common * 10_000 / (self.group.members.len() + self.listed - self.common);
        (mostly_unchanged, share, keeps_name)
    }
}

/// For each of `groups`, the name under which it continues in the list, or `None` if it has no successor.
pub(super) fn successors(groups: &[Group], people: &[Person]) -> Vec<Option<String>> {
    let listed = listed(people);
    let memberships = memberships(groups);
    // A row without a user name is matched to an account by the person's name (`is_found_by_name`), and that account may belong
    // to someone else of the same name. If the list has such rows, one common person is not enough to rename a group.
    let common_min = 1 + usize::from(people.iter().any(|person| person.is_found_by_name));
    let mut pairs = Vec::new();
    for (name, accounts) in &listed {
        // One entry for each listed person who is in any existing group: the indexes of that person's groups.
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

/// A warning for an import that only adds members, if a group's successor has another name, as when a class has moved up.
pub(super) fn new_year_warning(groups: &[Group], people: &[Person]) -> Option<String> {
    groups.iter().zip(successors(groups, people)).find_map(|(group, successor)| {
        let (old, new) = (&group.name, successor.filter(|new| *new != group.name)?);
        Some(format!(
            "this looks like the list of a new year: the people of {old} are listed in {new}, and an import that only adds \
             leaves them in both; make the groups match the list instead"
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
