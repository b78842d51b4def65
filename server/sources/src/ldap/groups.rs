//! Reads a directory's groups, and turns the DNs of their members into user names.

use std::collections::{BTreeSet, HashMap, HashSet};

use eider_xmpp::jid::prepare_localpart;
use ldap3::{Ldap, Scope, SearchEntry};

use super::search::{Search, values};
use super::{Directory, identity};
use crate::{Fault, SourceGroup, Steps};

/// The filter for entries that have members, and so may be nested groups.
const WITH_MEMBERS: &str = "(|(member=*)(uniqueMember=*)(memberUid=*))";
/// The most parts in which one group's members are read.
const RANGES_MAX: usize = 100;

/// A group's direct members.
struct Group {
    id: Option<String>,
    name: Option<String>,
    /// Users or groups, as [`comparable`] DNs.
    dns: Vec<String>,
    /// The user names of RFC 2307.
    uids: Vec<String>,
}

/// Every group below `base` that matches `group_filter`, with the members who may log in.
pub(super) async fn all(
    directory: &Directory,
    mut ldap: Ldap,
    base: &str,
    steps: &Steps,
) -> Result<Vec<SourceGroup>, Fault> {
    let settings = &directory.settings;
    let users = directory
        .search_users(&mut ldap, &settings.user_filter, steps)
        .await?;
    // Otherwise a lost permission would empty every group.
    if users.is_empty() {
        return Err(Fault::new("no entry matches user_filter"));
    }
    let mut names = HashMap::new();
    for user in users {
        if directory.disabled_by(&user).is_none() {
            names.extend(
                directory
                    .name_of(&user)
                    .map(|name| (comparable(&user.dn), name)),
            );
        }
    }
    let known: HashSet<&str> = names.values().map(String::as_str).collect();
    let shared = read(directory, &mut ldap, base, &settings.group_filter, steps).await?;
    let nested = if settings.nested_groups {
        read(directory, &mut ldap, base, WITH_MEMBERS, steps).await?
    } else {
        HashMap::new()
    };
    let mut groups = Vec::new();
    for (dn, group) in &shared {
        let attribute = &settings.group_name_attribute;
        let name = group.name.clone();
        let name = name.ok_or_else(|| Fault(format!("the group {dn} has no {attribute}")))?;
        let mut members = BTreeSet::new();
        // Groups may contain each other.
        let (mut pending, mut seen) = (vec![group], HashSet::from([dn]));
        while let Some(group) = pending.pop() {
            let uids = group.uids.iter().filter(|uid| known.contains(uid.as_str()));
            members.extend(uids.cloned());
            for dn in &group.dns {
                members.extend(names.get(dn).cloned());
                pending.extend(nested.get(dn).filter(|_| seen.insert(dn)));
            }
        }
        let members = Vec::from_iter(members);
        groups.push(SourceGroup {
            id: group.id.clone(),
            name,
            members,
        });
    }
    groups.sort_by(|one, other| (&one.name, &one.members).cmp(&(&other.name, &other.members)));
    Ok(groups)
}

/// The groups that match a filter, by their DNs.
async fn read(
    directory: &Directory,
    ldap: &mut Ldap,
    base: &str,
    filter: &str,
    steps: &Steps,
) -> Result<HashMap<String, Group>, Fault> {
    let name = directory.settings.group_name_attribute.as_str();
    let attributes = [name, "member", "uniqueMember", "memberUid"];
    let attributes = attributes.into_iter().chain(identity::ID_ATTRIBUTES);
    let search = Search {
        base,
        scope: Scope::Subtree,
        filter,
        attributes: attributes.map(str::to_owned).collect(),
    };
    let mut groups = HashMap::new();
    for entry in search.run(ldap, steps).await? {
        let mut dns = ranged_members(ldap, &entry, steps).await?;
        dns.extend_from_slice(values(&entry, "member"));
        dns.extend_from_slice(values(&entry, "uniqueMember"));
        let uids = values(&entry, "memberUid").iter();
        let uids = uids.filter_map(|uid| prepare_localpart(uid).ok().map(String::from));
        let group = Group {
            id: identity::id(&entry),
            name: values(&entry, name).iter().min().cloned(),
            dns: dns.iter().map(|dn| comparable(dn)).collect(),
            uids: uids.collect(),
        };
        groups.insert(comparable(&entry.dn), group);
    }
    Ok(groups)
}

/// Active Directory returns a long list in parts, named `member;range=0-1499` and so on. The last one ends with `*`.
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
            filter: "(objectClass=*)",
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
fn comparable(dn: &str) -> String {
    dn.to_lowercase().replace(", ", ",")
}
