//! Keeps the contact policies of groups that a list replaces, for example when two classes merge under a new name.
//!
//! A listed group without a policy *inherits* one if at least half of its members come to it from groups with a policy, and have
//! no other. A new group also inherits the policy of the group whose name it takes. It gets the policy before its members, and
//! they leave their old groups last, so that an interruption exposes none of them.

use std::collections::{BTreeMap, HashMap, HashSet};

use eider_spreadsheet::Person;
use eider_storage::ContactPolicy;

use super::{Group, GroupChangeKind, request};
use crate::account_status::policy_text;
use crate::operations::contact_policies::ContactPolicySet;
use crate::operations::groups::{GroupAdd, GroupSet};
use crate::operations::{Context, Request};
use crate::protocol::Failure;

/// The changes of an import that keep contact policies.
#[derive(Default)]
pub(super) struct Protection {
    /// The policy that each group inherits, by its name after the import.
    inherited: BTreeMap<String, ContactPolicy>,
    /// The members who leave each group only after they have joined their new one.
    leaving_last: BTreeMap<String, Vec<String>>,
    pub warnings: Vec<String>,
}

impl Group {
    /// Its contact policy, if that keeps anybody out.
    fn restriction(&self) -> Option<&ContactPolicy> {
        let policy = self.talks_to.as_ref()?;
        (*policy != ContactPolicy::Exempt).then_some(policy)
    }

    /// Whether the list has it, under any name.
    fn is_listed(&self) -> bool {
        matches!(
            self.change,
            None | Some(GroupChangeKind::Update | GroupChangeKind::Rename)
        )
    }

    /// Whether the list has only its members. They may leave it now or in a later import.
    fn is_dissolved(&self) -> bool {
        matches!(
            self.change,
            Some(GroupChangeKind::Retire | GroupChangeKind::Unlisted)
        )
    }
}

/// The accounts for which the list leaves no group with a policy, each with the policy that it has had.
fn exposed(groups: &BTreeMap<String, Group>) -> HashMap<String, ContactPolicy> {
    let mut exposed = HashMap::<String, ContactPolicy>::new();
    for group in groups.values() {
        let Some(policy) = group.restriction() else {
            continue;
        };
        let mut former = Vec::from_iter(&group.leaving);
        if group.is_dissolved() {
            former.extend(&group.members);
        }
        for account in former {
            let known = exposed.entry(account.clone()).or_default();
            *known = known.stricter(policy.clone());
        }
    }
    for group in groups.values() {
        if group.talks_to.is_some() && !group.is_dissolved() {
            for account in &group.members {
                exposed.remove(account);
            }
        }
    }
    exposed
}

impl Protection {
    /// Decides which groups inherit a policy. It takes the members who leave last out of `leaving`.
    pub fn new(groups: &mut BTreeMap<String, Group>, people: &[Person]) -> Protection {
        let mut protection = Protection::default();
        let mut exposed = exposed(groups);
        let restricted = || groups.values().filter(|one| one.restriction().is_some());
        let leaving: HashSet<&String> = restricted().flat_map(|one| &one.leaving).collect();
        let by_former_name: HashMap<&String, &Group> = restricted()
            .filter_map(|one| Some((one.former_name()?, one)))
            .collect();

        // New groups come first, so that an existing club of the same pupils stays as it is.
        let mut heirs = Vec::from_iter(groups.values());
        heirs.retain(|one| one.talks_to.is_none() && one.is_listed() && !one.from_directory);
        heirs.sort_by_key(|one| one.stored_name.is_some());
        let mut protected = HashSet::new();
        for heir in heirs {
            let joining: HashSet<&String> = heir.joining.iter().collect();
            let members = heir.members.iter();
            let moving = members.filter(|one| joining.contains(one) || leaving.contains(one));
            let mut policies = Vec::from_iter(moving.filter_map(|one| exposed.get(one)));
            if policies.len() * 2 < heir.members.len() {
                policies.clear();
            }
            if heir.stored_name.is_none() {
                let namesake = by_former_name.get(&heir.name);
                policies.extend(namesake.and_then(|old| old.restriction()));
            }
            let policies = policies.into_iter().cloned();
            let Some(policy) = policies.reduce(|all, one| all.stricter(one)) else {
                continue;
            };

            protection.inherit(&heir.name, policy);
            for account in &heir.members {
                exposed.remove(account);
                protected.insert(account.clone());
            }
        }

        let accounts = people.iter().map(|person| &person.account);
        let mut losing = accounts.filter(|one| leaving.contains(one) && exposed.contains_key(*one));
        if let Some(first) = losing.next() {
            protection.warnings.push(format!(
                "people who leave a group with a contact policy for groups without one: {}, such as {first}",
                1 + losing.count()
            ));
        }
        for group in groups.values_mut().filter(|one| one.talks_to.is_some()) {
            let last = Vec::from_iter(group.leaving.extract_if(.., |one| protected.contains(one)));
            if !last.is_empty() {
                protection.leaving_last.insert(group.name.clone(), last);
            }
        }
        protection
    }

    fn inherit(&mut self, name: &str, policy: ContactPolicy) {
        self.warnings.push(format!(
            "the group {name} gets the contact policy `{}` of the groups that it replaces",
            policy_text(&policy)
        ));
        self.inherited.insert(name.to_owned(), policy);
    }

    /// The request that gives a group its inherited policy, if it has one. An existing group gets it under its old name.
    pub fn policy_request(
        &self,
        context: &Context,
        host: &str,
        group: &Group,
    ) -> Result<Option<Request>, Failure> {
        let set = self
            .inherited
            .get(&group.name)
            .map(|policy| ContactPolicySet {
                host: host.to_owned(),
                group: Some(group.stored_name.as_ref().unwrap_or(&group.name).clone()),
                talks_to: policy_text(policy),
            });
        set.map(|set| request(context, set)).transpose()
    }

    /// The requests that create a group. The last one gives it its members.
    pub fn creation(
        &self,
        context: &Context,
        host: &str,
        group: &Group,
        mut add: GroupAdd,
    ) -> Result<(Vec<Request>, Request), Failure> {
        let Some(policy) = self.policy_request(context, host, group)? else {
            return Ok((Vec::new(), request(context, add)?));
        };
        let fill = GroupSet {
            add: std::mem::take(&mut add.members),
            ..GroupSet::of(add.group.clone())
        };
        Ok((
            vec![request(context, add)?, policy],
            request(context, fill)?,
        ))
    }

    /// The requests that remove the members who leave last.
    pub fn removals(&self, context: &Context, host: &str) -> Result<Vec<Request>, Failure> {
        let removal = |(name, members): (&String, &Vec<String>)| {
            let set = GroupSet {
                remove: members.clone(),
                ..GroupSet::of(format!("{name}@{host}"))
            };
            request(context, set)
        };
        self.leaving_last.iter().map(removal).collect()
    }
}
