//! Finds out whether one user is in `login_group` or `admin_group`, without reading the group's members.

use std::collections::HashSet;

use ldap3::{Ldap, Scope, SearchEntry, ldap_escape};

use super::Directory;
use super::groups::comparable;
use super::search::{Search, values};
use crate::{Fault, Steps};

/// The deepest nesting of groups that is followed.
const DEPTH_MAX: usize = 16;
pub(super) const ANY_ENTRY: &str = "(objectClass=*)";

/// A search that returns only DNs.
fn dn_search<'a>(base: &'a str, scope: Scope, filter: &'a str) -> Search<'a> {
    Search {
        base,
        scope,
        filter,
        // RFC 4511 §4.5.1.8: no attributes.
        attributes: vec!["1.1".to_owned()],
    }
}

/// The DNs that a search finds.
pub(super) async fn dns(
    ldap: &mut Ldap,
    base: &str,
    scope: Scope,
    filter: &str,
    steps: &Steps,
) -> Result<Vec<String>, Fault> {
    let entries = dn_search(base, scope, filter).run(ldap, steps).await?;
    Ok(entries.into_iter().map(|entry| entry.dn).collect())
}

/// Two filter terms that match a group with this DN as a direct member. The caller must enclose them in an OR.
fn has_member(dn: &str) -> String {
    format!("(member={0})(uniqueMember={0})", ldap_escape(dn))
}

impl Directory {
    pub(super) fn group_base(&self) -> &str {
        self.settings
            .group_base
            .as_deref()
            .unwrap_or(&self.settings.base)
    }

    /// The search for the group that an option names by its DN or by a filter.
    fn group_search<'a>(&'a self, group: &'a str) -> Search<'a> {
        if group.starts_with('(') {
            dn_search(self.group_base(), Scope::Subtree, group)
        } else {
            dn_search(group, Scope::Base, ANY_ENTRY)
        }
    }

    /// The DN of the group that an option names. The group must exist.
    pub(super) async fn find_group(
        &self,
        ldap: &mut Ldap,
        group: &str,
        steps: &Steps,
    ) -> Result<String, Fault> {
        match self.group_search(group).run(ldap, steps).await?.as_slice() {
            [one] => Ok(one.dn.clone()),
            all => Err(Fault(format!(
                "{group} must be one group, but matches {} entries",
                all.len()
            ))),
        }
    }

    /// Whether the user is in `login_group`, if that is set. A missing group is a fault, so that renaming it logs nobody out.
    pub(super) async fn is_admitted(
        &self,
        ldap: &mut Ldap,
        user: &SearchEntry,
        steps: &Steps,
    ) -> Result<bool, Fault> {
        let Some(group) = &self.settings.login_group else {
            return Ok(true);
        };
        let group = self.find_group(ldap, group, steps).await?;
        self.is_member(ldap, &group, user, steps).await
    }

    /// Whether the user is in `admin_group`. If that matches no group or several, nobody is. Deleting the group therefore revokes
    /// its members' rights, and prevents no login. A failed search is a fault, so that a busy directory revokes no rights.
    pub(super) async fn is_admin(
        &self,
        ldap: &mut Ldap,
        user: &SearchEntry,
        steps: &Steps,
    ) -> Result<bool, Fault> {
        let Some(group) = &self.settings.admin_group else {
            return Ok(false);
        };
        let search = self.group_search(group);
        let found = search.run_if_base_exists(ldap, steps).await?;
        let [group] = found.as_slice() else {
            return Ok(false);
        };
        self.is_member(ldap, &group.dn, user, steps).await
    }

    /// Whether the user is in the group. With `nested_groups`, follows the user's groups upwards, one level at a time.
    async fn is_member(
        &self,
        ldap: &mut Ldap,
        group: &str,
        user: &SearchEntry,
        steps: &Steps,
    ) -> Result<bool, Fault> {
        // `terms` matches the groups that directly contain the user, and then those that contain the groups just found.
        let (mut terms, mut seen) = (has_member(&user.dn), HashSet::new());
        for uid in values(user, "uid") {
            terms += &format!("(memberUid={})", ldap_escape(uid));
        }
        for _ in 0..DEPTH_MAX {
            let filter = format!("(|{terms})");
            if !dns(ldap, group, Scope::Base, &filter, steps)
                .await?
                .is_empty()
            {
                return Ok(true);
            }
            if !self.settings.nested_groups {
                break;
            }
            let mut parents = dns(ldap, self.group_base(), Scope::Subtree, &filter, steps).await?;
            parents.retain(|dn| seen.insert(comparable(dn)));
            if parents.is_empty() {
                break;
            }
            terms = parents.iter().map(|dn| has_member(dn)).collect();
        }
        steps.note(|| format!("the user is not a member of {group}"));
        Ok(false)
    }
}
