//! The test of a directory for `eider check`. LDAP reports no error for a wrong filter, a wrong domain or a missing permission, so
//! the test looks for a user who can log in.

use ldap3::{Ldap, Scope, SearchEntry, SearchOptions, SearchResult, ldap_escape};

use super::Directory;
use super::groups::{Users, WITH_MEMBERS};
use super::membership::dns;
use super::search::{binary, values};
use super::servers::describe;
use crate::{Fault, Steps};

const SAMPLE_ENTRIES: i32 = 100;
/// The result code of a search that has more entries than were asked for.
const SIZE_LIMIT_EXCEEDED: u32 = 4;
/// Every user of Active Directory has these. By default, its global catalog has only the last.
const WINDOWS_ATTRIBUTES: [&str; 3] = ["pwdLastSet", "accountExpires", "userAccountControl"];

/// Names the attributes that an entry lacks, if it is from Active Directory.
fn missing_attributes(entry: &SearchEntry) -> Option<String> {
    binary(entry, "objectGUID")?;
    let mut missing = WINDOWS_ATTRIBUTES.to_vec();
    missing.retain(|name| values(entry, name).is_empty());
    (!missing.is_empty()).then(|| format!("{} shows no {}", entry.dn, missing.join(" and no ")))
}

impl Directory {
    pub(super) async fn probe_on(&self, mut ldap: Ldap, steps: &Steps) -> Result<(), Fault> {
        let (settings, domain) = (&self.settings, &self.domain);
        let (base, users, attribute) = (
            &settings.base,
            &settings.user_filter,
            &settings.name_attribute,
        );
        let filter = self.named_users_filter();
        let (entries, is_complete) = self.sample(&mut ldap, &filter).await?;
        if entries.is_empty() {
            return Err(Fault(format!(
                "no visible entry below {base} matches {filter}"
            )));
        }
        let has_names = entries.iter().any(|entry| !self.names_of(entry).is_empty());
        let filter = format!("(&{users}({attribute}=*@{}))", ldap_escape(domain));
        if !has_names && (is_complete || self.sample(&mut ldap, &filter).await?.0.is_empty()) {
            return Err(Fault(format!(
                "no {attribute} is a user name or an address at {domain}; check name_attribute and name_domain"
            )));
        }
        if let Some(group) = &settings.login_group {
            let dn = self.find_group(&mut ldap, group, steps).await?;
            if dns(&mut ldap, &dn, Scope::Base, WITH_MEMBERS, steps)
                .await?
                .is_empty()
            {
                return Err(Fault(format!(
                    "the login_group {dn} has no visible members"
                )));
            }
        }
        if let Some(group) = &settings.admin_group {
            self.find_group(&mut ldap, group, steps).await?;
        }
        if is_complete
            && Users::among(self, &mut ldap, &entries, steps)
                .await?
                .by_dn
                .is_empty()
        {
            return Err(Fault::new("every user is disabled, or not in login_group"));
        }
        Ok(())
    }

    pub(super) async fn missing_attribute_on(
        &self,
        mut ldap: Ldap,
    ) -> Result<Option<String>, Fault> {
        let filter = self.named_users_filter();
        let (entries, _) = self.sample(&mut ldap, &filter).await?;
        Ok(entries.iter().find_map(missing_attributes))
    }

    fn named_users_filter(&self) -> String {
        let (users, attribute) = (&self.settings.user_filter, &self.settings.name_attribute);
        format!("(&{users}({attribute}=*))")
    }

    /// Some users that match a filter, and whether the sample contains all matching users.
    async fn sample(
        &self,
        ldap: &mut Ldap,
        filter: &str,
    ) -> Result<(Vec<SearchEntry>, bool), Fault> {
        let search = self.user_search(filter);
        let base = search.base;
        ldap.with_search_options(SearchOptions::new().sizelimit(SAMPLE_ENTRIES));
        let SearchResult(entries, result) = ldap
            .search(base, search.scope, filter, search.attributes)
            .await?;
        if !matches!(result.rc, 0 | SIZE_LIMIT_EXCEEDED) {
            return Err(Fault(format!(
                "the search below {base} failed: {}",
                describe(&result)
            )));
        }
        Ok((
            entries.into_iter().map(SearchEntry::construct).collect(),
            result.rc == 0,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_entry_of_active_directory_can_lack_its_attributes() {
        for (names, expected) in [
            ("entryUUID", None),
            (
                "objectGUID userAccountControl pwdLastSet accountExpires",
                None,
            ),
            (
                "objectGUID userAccountControl",
                Some("cn=anna shows no pwdLastSet and no accountExpires"),
            ),
        ] {
            let with_value = |name: &str| (name.to_owned(), vec!["0".to_owned()]);
            let entry = SearchEntry {
                dn: "cn=anna".to_owned(),
                attrs: names.split(' ').map(with_value).collect(),
                bin_attrs: Default::default(),
            };
            assert_eq!(missing_attributes(&entry).as_deref(), expected);
        }
    }
}
