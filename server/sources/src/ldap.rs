//! Accounts from an LDAP directory: a service account searches for the user's entry, and the password is checked by a bind.

mod groups;
mod identity;
mod search;
mod servers;
mod status;

use std::time::Duration;

use async_trait::async_trait;
use eider_base::clock;
use eider_config::Host;
use eider_config::sources::LdapSettings;
use eider_xmpp::jid::prepare_localpart;
use futures_util::FutureExt as _;
use ldap3::{Ldap, Scope, SearchEntry, SearchOptions, SearchResult};

use self::search::{Search, escape, values};
use self::servers::{Servers, describe};
use crate::registry::LISTING_TIMEOUTS;
use crate::{Checked, Fault, Found, Person, Source, SourceGroup, Steps};

/// The result code of a search that has more entries than were asked for.
const SIZE_LIMIT_EXCEEDED: u32 = 4;

pub(crate) struct Directory {
    host: String,
    settings: LdapSettings,
    timeout: Duration,
    servers: Servers,
}

impl Directory {
    pub(crate) fn open(host: &Host) -> Result<Directory, Fault> {
        Ok(Directory {
            host: host.name.clone(),
            settings: host.source.ldap.clone(),
            timeout: Duration::from_millis(host.source.timeout_ms.into()),
            servers: Servers::new(&host.source.ldap)?,
        })
    }

    async fn search_users(
        &self,
        ldap: &mut Ldap,
        filter: &str,
        steps: &Steps,
    ) -> Result<Vec<SearchEntry>, Fault> {
        let settings = &self.settings;
        let mut attributes = status::ATTRIBUTES.map(str::to_owned).to_vec();
        attributes.extend(identity::ID_ATTRIBUTES.map(str::to_owned));
        attributes.extend(identity::PASSWORD_ATTRIBUTES.map(str::to_owned));
        attributes.push(settings.name_attribute.clone());
        attributes.push(settings.display_name_attribute.clone());
        let search = Search {
            base: &settings.base,
            scope: Scope::Subtree,
            filter,
            attributes,
        };
        search.run(ldap, steps).await
    }

    /// An entry's single user name. If the attribute has several values, it is the one in the DN, or else the first in
    /// alphabetical order.
    ///
    /// Directories match names loosely, for example without accents. Without this, one entry could have several accounts.
    fn name_of(&self, entry: &SearchEntry) -> Option<String> {
        let (attribute, dn) = (&self.settings.name_attribute, entry.dn.to_lowercase());
        let names = values(entry, attribute).iter().filter_map(|value| {
            let name = match value.split_once('@') {
                Some((name, host)) => host.eq_ignore_ascii_case(&self.host).then_some(name)?,
                None => value.as_str(),
            };
            let is_in_dn = dn.starts_with(&format!("{attribute}={value},").to_lowercase());
            Some((!is_in_dn, prepare_localpart(name).ok()?.into_owned()))
        });
        names.min().map(|(_, name)| name)
    }

    fn disabled_by(&self, entry: &SearchEntry) -> Option<&'static str> {
        status::disabled_by(entry, clock::now())
    }

    /// The DN of a user, whether they are disabled, and their details.
    async fn find(
        &self,
        ldap: &mut Ldap,
        name: &str,
        steps: &Steps,
    ) -> Result<Option<(String, bool, Person)>, Fault> {
        let (users, attribute) = (&self.settings.user_filter, &self.settings.name_attribute);
        let (value, host) = (escape(name), escape(&self.host));
        let filter = format!("(&{users}(|({attribute}={value})({attribute}={value}@{host})))");
        let mut found: Option<SearchEntry> = None;
        for entry in self.search_users(ldap, &filter, steps).await? {
            let dn = &entry.dn;
            if values(&entry, attribute).is_empty() {
                return Err(Fault(format!(
                    "the attribute {attribute} of {dn} cannot be read"
                )));
            }
            if self.name_of(&entry).as_deref() != Some(name) {
                steps.note(|| {
                    format!("{dn} is ignored, because its user name is not exactly {name}")
                });
                continue;
            }
            if let Some(other) = &found {
                return Err(Fault(format!(
                    "both {} and {dn} have the name {name}",
                    other.dn
                )));
            }
            found = Some(entry);
        }
        Ok(found.map(|entry| {
            let disabled_by = self.disabled_by(&entry);
            if let Some(attribute) = disabled_by {
                steps.note(|| format!("the entry is disabled by {attribute}"));
            }
            let display_name = values(&entry, &self.settings.display_name_attribute).first();
            let person = Person {
                id: identity::id(&entry),
                password_version: identity::password_version(&entry),
                may_be_locked: identity::may_be_locked(&entry),
                ..Person::named(display_name.map(String::as_str))
            };
            (entry.dn, disabled_by.is_some(), person)
        }))
    }

    async fn check_on(
        &self,
        mut ldap: Ldap,
        name: &str,
        password: &str,
        steps: &Steps,
    ) -> Result<Checked, Fault> {
        let Some((dn, is_disabled, person)) = self.find(&mut ldap, name, steps).await? else {
            return Ok(Checked::Wrong);
        };
        steps.note(|| format!("bind as {dn}"));
        ldap.with_controls(vec![status::password_policy()]);
        let result = ldap.simple_bind(&dn, password).await?;
        steps.note(|| format!("the result is {}", describe(&result)));
        status::of_bind(&result, is_disabled, person)
    }

    async fn look_up_on(&self, mut ldap: Ldap, name: &str, steps: &Steps) -> Result<Found, Fault> {
        Ok(match self.find(&mut ldap, name, steps).await? {
            None => Found::Absent,
            Some((_, true, person)) => Found::Disabled(person),
            Some((_, false, person)) => Found::Exists(person),
        })
    }

    /// A wrong filter or a missing permission is no error in LDAP, so this looks for any one user.
    async fn probe_on(&self, mut ldap: Ldap) -> Result<(), Fault> {
        let (base, users) = (&self.settings.base, &self.settings.user_filter);
        let filter = format!("(&{users}({}=*))", self.settings.name_attribute);
        ldap.with_search_options(SearchOptions::new().sizelimit(1));
        let no_attributes = vec!["1.1".to_owned()];
        let search = ldap.search(base, Scope::Subtree, &filter, no_attributes);
        let SearchResult(entries, result) = search.await?;
        match result.rc {
            0 if entries.is_empty() => Err(Fault(format!(
                "no visible entry below {base} matches {filter}"
            ))),
            0 | SIZE_LIMIT_EXCEEDED => Ok(()),
            _ => Err(Fault(format!(
                "the search below {base} failed: {}",
                describe(&result)
            ))),
        }
    }
}

#[async_trait]
impl Source for Directory {
    async fn check(&self, name: &str, password: &str, steps: &Steps) -> Result<Checked, Fault> {
        let query = move |ldap: Ldap| self.check_on(ldap, name, password, steps).boxed();
        self.servers.ask(self.timeout, steps, query).await
    }

    async fn look_up(&self, name: &str, steps: &Steps) -> Result<Found, Fault> {
        let query = move |ldap: Ldap| self.look_up_on(ldap, name, steps).boxed();
        self.servers.ask(self.timeout, steps, query).await
    }

    async fn groups(&self, steps: &Steps) -> Result<Option<Vec<SourceGroup>>, Fault> {
        let Some(base) = self.settings.group_base.as_deref() else {
            return Ok(None);
        };
        let query = move |ldap: Ldap| groups::all(self, ldap, base, steps).boxed();
        let time = self.timeout * LISTING_TIMEOUTS;
        self.servers.ask(time, steps, query).await.map(Some)
    }

    async fn probe(&self, steps: &Steps) -> Result<(), Fault> {
        let query = move |ldap: Ldap| self.probe_on(ldap).boxed();
        self.servers.ask(self.timeout, steps, query).await
    }
}
