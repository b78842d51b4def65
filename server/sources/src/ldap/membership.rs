//! Finds out whether one user is in `login_group` or `admin_group`, without reading the group's members.

use std::collections::HashSet;

use ldap3::{Ldap, Scope, SearchEntry};

use super::Directory;
use super::groups::comparable;
use super::search::{Search, escape, values};
use crate::{Fault, Steps};

/// The deepest nesting of groups that is followed.
const DEPTH_MAX: usize = 16;
pub(super) const ANY_ENTRY: &str = "(objectClass=*)";

/// The DNs that a search finds.
pub(super) async fn dns(
    ldap: &mut Ldap,
    base: &str,
    scope: Scope,
    filter: &str,
    steps: &Steps,
) -> Result<Vec<String>, Fault> {
    // RFC 4511 §4.5.1.8: no attributes.
    let attributes = vec!["1.1".to_owned()];
    let entries = Search {
        base,
        scope,
        filter,
        attributes,
    }
    .run(ldap, steps)
    .await?;
    Ok(entries.into_iter().map(|entry| entry.dn).collect())
}

fn has_member(dn: &str) -> String {
    format!("(member={0})(uniqueMember={0})", escape(dn))
}

impl Directory {
    pub(super) fn group_base(&self) -> &str {
        self.settings
            .group_base
            .as_deref()
            .unwrap_or(&self.settings.base)
    }

    /// The DN of the group that an option names by its DN or by a filter.
    pub(super) async fn find_group(
        &self,
        ldap: &mut Ldap,
        group: &str,
        steps: &Steps,
    ) -> Result<String, Fault> {
        let (base, scope, filter) = if group.starts_with('(') {
            (self.group_base(), Scope::Subtree, group)
        } else {
            (group, Scope::Base, ANY_ENTRY)
        };
        match dns(ldap, base, scope, filter, steps).await?.as_slice() {
            [dn] => Ok(dn.clone()),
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

    /// A missing `admin_group` has no members, so that deleting it ends their rights and prevents no login.
    pub(super) async fn is_admin(
        &self,
        ldap: &mut Ldap,
        user: &SearchEntry,
        steps: &Steps,
    ) -> Result<bool, Fault> {
        let Some(group) = &self.settings.admin_group else {
            return Ok(false);
        };
        let Ok(group) = self.find_group(ldap, group, steps).await else {
            return Ok(false);
        };
        self.is_member(ldap, &group, user, steps).await
    }

    /// Whether the user is in the group. With `nested_groups`, follows the user's groups upwards, one level at a time.
    async fn is_member(
        &self,
        ldap: &mut Ldap,
        group: &str,
        user: &SearchEntry,
        steps: &Steps,
    ) -> Result<bool, Fault> {
        let (mut terms, mut seen) = (has_member(&user.dn), HashSet::new());
        for uid in values(user, "uid") {
            terms += &format!("(memberUid={})", escape(uid));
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
