//! Lists a directory's users and groups, and resolves the groups' members.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use ldap3::{Ldap, Scope, SearchEntry};

use super::membership::ANY_ENTRY;
use super::names::user_name;
use super::search::{Search, values};
use super::{Directory, identity};
use crate::{Fault, Listing, Person, SourceGroup, Steps};

/// The filter for entries that have members, and so may be nested groups.
pub(super) const WITH_MEMBERS: &str = "(|(member=*)(uniqueMember=*)(memberUid=*))";
/// The most parts in which one group's members are read.
const RANGES_MAX: usize = 100;

/// A group's direct members.
struct Group {
    id: Option<String>,
    name: Option<String>,
    /// Users or groups, as [`comparable`] DNs.
    dns: Vec<String>,
    /// The members' user names, from `memberUid` (RFC 2307).
    uids: Vec<String>,
}

/// The users who may log in.
pub(super) struct Users {
    /// By their [`comparable`] DNs.
    pub by_dn: HashMap<String, Arc<Person>>,
    /// The DN for each value that `memberUid` may have.
    by_uid: HashMap<String, String>,
    /// All groups with members, by their DNs, for resolving nested groups. Empty unless `nested_groups` is set.
    nested: HashMap<String, Group>,
}

impl Users {
    /// Selects the entries that have a user name, are enabled, and are in `login_group`.
    pub(super) async fn among(
        directory: &Directory,
        ldap: &mut Ldap,
        entries: &[SearchEntry],
        steps: &Steps,
    ) -> Result<Users, Fault> {
        let (mut by_dn, mut by_uid, mut nested) = (HashMap::new(), HashMap::new(), HashMap::new());
        for entry in entries {
            let (dn, names) = (comparable(&entry.dn), directory.names_of(entry));
            if names.is_empty() || directory.disabled_by(entry).is_some() {
                continue;
            }
            // `memberUid` matches a `uid`, or else a preferred user name. A `uid` therefore replaces another entry's name here.
            by_uid.entry(names[0].clone()).or_insert_with(|| dn.clone());
            for uid in values(entry, "uid") {
                by_uid.extend(user_name(uid).map(|uid| (uid, dn.clone())));
            }
            by_dn.insert(
                dn,
                Arc::new(Person {
                    id: identity::id(entry),
                    names,
                    ..Person::default()
                }),
            );
        }
        if directory.settings.nested_groups {
            nested = read(
                directory,
                ldap,
                directory.group_base(),
                Scope::Subtree,
                WITH_MEMBERS,
                steps,
            )
            .await?;
        }
        let mut users = Users {
            by_dn,
            by_uid,
            nested,
        };
        if let Some(group) = &directory.settings.login_group {
            let dn = directory.find_group(ldap, group, steps).await?;
            let found = read(directory, ldap, &dn, Scope::Base, ANY_ENTRY, steps).await?;
            let admitted: HashSet<String> = found
                .values()
                .flat_map(|group| users.dns_in(group))
                .collect();
            users.by_dn.retain(|dn, _| admitted.contains(dn));
        }
        Ok(users)
    }

    /// The DNs in a group and its nested groups, which may contain each other.
    fn dns_in(&self, group: &Group) -> BTreeSet<String> {
        let (mut pending, mut dns) = (vec![group], BTreeSet::new());
        while let Some(group) = pending.pop() {
            dns.extend(
                group
                    .uids
                    .iter()
                    .filter_map(|uid| self.by_uid.get(uid))
                    .cloned(),
            );
            for dn in &group.dns {
                if dns.insert(dn.clone()) {
                    pending.extend(self.nested.get(dn));
                }
            }
        }
        dns
    }
}

pub(super) async fn list(
    directory: &Directory,
    mut ldap: Ldap,
    steps: &Steps,
) -> Result<Listing, Fault> {
    let settings = &directory.settings;
    let entries = directory
        .user_search(&settings.user_filter)
        .run(&mut ldap, steps)
        .await?;
    // Treat an empty result as a fault. Otherwise a lost read permission would empty every group.
    if entries.is_empty() {
        return Err(Fault::new("no entry matches user_filter"));
    }
    let users = Users::among(directory, &mut ldap, &entries, steps).await?;
    let mut listing = Listing {
        users: users.by_dn.values().cloned().collect(),
        groups: None,
    };
    let Some(base) = &settings.group_base else {
        return Ok(listing);
    };
    let shared = read(
        directory,
        &mut ldap,
        base,
        Scope::Subtree,
        &settings.group_filter,
        steps,
    )
    .await?;
    let (attribute, mut groups) = (&settings.group_name_attribute, Vec::new());
    for (dn, group) in shared {
        let dns = users.dns_in(&group);
        groups.push(SourceGroup {
            id: group.id,
            name: group
                .name
                .ok_or_else(|| Fault(format!("the group {dn} has no {attribute}")))?,
            members: dns
                .iter()
                .filter_map(|dn| users.by_dn.get(dn))
                .cloned()
                .collect(),
        });
    }
    groups.sort_by(|one, other| one.name.cmp(&other.name));
    listing.groups = Some(groups);
    Ok(listing)
}

/// The groups that match a filter, by their DNs.
async fn read(
    directory: &Directory,
    ldap: &mut Ldap,
    base: &str,
    scope: Scope,
    filter: &str,
    steps: &Steps,
) -> Result<HashMap<String, Group>, Fault> {
    let name = directory.settings.group_name_attribute.as_str();
    let attributes = [name, "member", "uniqueMember", "memberUid"];
    let attributes = attributes.into_iter().chain(identity::ID_ATTRIBUTES);
    let search = Search {
        base,
        scope,
        filter,
        attributes: attributes.map(str::to_owned).collect(),
    };
    let mut groups = HashMap::new();
    for entry in search.run(ldap, steps).await? {
        let mut dns = ranged_members(ldap, &entry, steps).await?;
        dns.extend_from_slice(values(&entry, "member"));
        dns.extend_from_slice(values(&entry, "uniqueMember"));
        let uids = values(&entry, "memberUid").iter();
        let uids = uids.filter_map(|uid| user_name(uid));
        let group = Group {
            id: identity::id(&entry),
            // The values of an attribute are unordered, so take the smallest to get the same name each time.
            name: values(&entry, name).iter().min().cloned(),
            dns: dns.iter().map(|dn| comparable(dn)).collect(),
            uids: uids.collect(),
        };
        groups.insert(comparable(&entry.dn), group);
    }
    Ok(groups)
}

/// Reads the members of a large group from Active Directory, which returns them in parts named `member;range=0-1499` and so on. The
/// name of the last part ends with `*`. Empty if the entry has no such parts.
async fn ranged_members(
    ldap: &mut Ldap,
    entry: &SearchEntry,
    steps: &Steps,
) -> Result<Vec<String>, Fault> {
    let (mut part, mut members) = (range_of(entry), Vec::new());
    if part.is_none() {
        return Ok(members);
    }
    for _ in 0..RANGES_MAX {
        let Some((last, values)) = part else { break };
        members.extend(values);
        if last == "*" {
            return Ok(members);
        }
        let Ok(last) = last.parse::<u32>() else { break };
        let search = Search {
            base: &entry.dn,
            scope: Scope::Base,
            filter: ANY_ENTRY,
            attributes: vec![format!("member;range={}-*", u64::from(last) + 1)],
        };
        part = search.run(ldap, steps).await?.first().and_then(range_of);
    }
    Err(Fault(format!(
        "not all members of {} could be read",
        entry.dn
    )))
}

/// The end of the range of members that an entry has, and those members.
fn range_of(entry: &SearchEntry) -> Option<(String, Vec<String>)> {
    entry.attrs.iter().find_map(|(name, values)| {
        let (_, last) = name.strip_prefix("member;range=")?.split_once('-')?;
        Some((last.to_owned(), values.clone()))
    })
}

/// Normalises a DN for comparison. Two spellings may differ in case, and in spaces after commas.
pub(super) fn comparable(dn: &str) -> String {
    dn.to_lowercase().replace(", ", ",")
}
