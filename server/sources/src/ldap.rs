//! Accounts from an LDAP directory: a service account searches for the user's entry, and the password is checked by a bind.

mod groups;
mod identity;
mod membership;
mod names;
mod probe;
mod search;
mod servers;
mod status;
mod tls;

use std::time::Duration;

use async_trait::async_trait;
use eider_base::clock;
use eider_config::Host;
use eider_config::sources::LdapSettings;
use futures_util::FutureExt as _;
use ldap3::{Ldap, Scope, SearchEntry};

use self::search::{Search, binary, values};
use self::servers::{Servers, describe};
use crate::registry::LISTING_TIMEOUTS;
use crate::{Checked, Details, Fault, Found, Listing, Person, Source, Steps};

pub(crate) struct Directory {
    /// The domain that a user name must have if the directory stores it as an address, such as `anna@example.org`.
    domain: String,
    /// The option `list_users`, which requires a listing even without shared groups.
    list_users: bool,
    settings: LdapSettings,
    timeout: Duration,
    servers: Servers,
}

impl Directory {
    pub(crate) fn open(host: &Host) -> Result<Directory, Fault> {
        Ok(Directory {
            domain: host
                .source
                .ldap
                .name_domain
                .as_ref()
                .unwrap_or(&host.name)
                .clone(),
            list_users: host.source.list_users,
            settings: host.source.ldap.clone(),
            timeout: Duration::from_millis(host.source.timeout_ms.into()),
            servers: Servers::new(&host.source.ldap)?,
        })
    }

    /// A search for the names, ids and status of users.
    fn user_search<'a>(&'a self, filter: &'a str) -> Search<'a> {
        let settings = &self.settings;
        // Groups of RFC 2307 name their members by `uid`, whichever attribute has the user name.
        let mut attributes = vec![settings.name_attribute.clone(), "uid".to_owned()];
        attributes.dedup();
        attributes.extend(identity::ID_ATTRIBUTES.map(str::to_owned));
        if settings.read_status {
            attributes.extend(status::ATTRIBUTES.map(str::to_owned));
            attributes.extend(identity::PASSWORD_ATTRIBUTES.map(str::to_owned));
        }
        Search {
            base: &settings.base,
            scope: Scope::Subtree,
            filter,
            attributes,
        }
    }

    /// The attribute that marks the entry as disabled or expired, if there is one.
    fn disabled_by(&self, entry: &SearchEntry) -> Option<&'static str> {
        status::disabled_by(entry, clock::now())
    }

    /// Finds the entry that has this user name as its preferred name, or else as an alias. Several such entries are a fault.
    async fn entry(
        &self,
        ldap: &mut Ldap,
        name: &str,
        steps: &Steps,
    ) -> Result<Option<SearchEntry>, Fault> {
        let (settings, filter) = (&self.settings, self.name_filter(name));
        let mut search = self.user_search(&filter);
        search
            .attributes
            .push(settings.display_name_attribute.clone());
        search.attributes.extend(settings.mail_attribute.clone());
        search.attributes.extend(settings.phone_attribute.clone());
        search.attributes.extend(settings.photo_attribute.clone());
        let (mut preferred, mut aliased) = (Vec::new(), Vec::new());
        for entry in search.run(ldap, steps).await? {
            let (attribute, dn) = (&settings.name_attribute, &entry.dn);
            if values(&entry, attribute).is_empty() {
                return Err(Fault(format!(
                    "the attribute {attribute} of {dn} cannot be read"
                )));
            }
            match self.names_of(&entry).iter().position(|own| own == name) {
                Some(0) => preferred.push(entry),
                Some(_) => aliased.push(entry),
                // Directories match names loosely, for example without accents.
                None => steps.note(|| {
                    format!("{dn} is ignored, because its user name is not exactly {name}")
                }),
            }
        }
        let mut found = if preferred.is_empty() {
            aliased
        } else {
            preferred
        };
        if let [one, other, ..] = found.as_slice() {
            return Err(Fault(format!(
                "both {} and {} have the name {name}",
                one.dn, other.dn
            )));
        }
        Ok(found.pop())
    }

    /// The DN of a user, whether they are disabled, and their details. `None` if the name is unknown, or not in `login_group`.
    async fn find(
        &self,
        ldap: &mut Ldap,
        name: &str,
        steps: &Steps,
    ) -> Result<Option<(String, bool, Person)>, Fault> {
        let Some(entry) = self.entry(ldap, name, steps).await? else {
            return Ok(None);
        };
        if !self.is_admitted(ldap, &entry, steps).await? {
            return Ok(None);
        }
        let is_admin = self.is_admin(ldap, &entry, steps).await?;
        let (settings, disabled_by) = (&self.settings, self.disabled_by(&entry));
        if let Some(attribute) = disabled_by {
            steps.note(|| format!("the entry is disabled by {attribute}"));
        }
        let text = |attribute: &str| values(&entry, attribute).first().cloned();
        let photo = |attribute: &str| binary(&entry, attribute).map(<[u8]>::to_vec);
        let text_or_empty = |attribute: &str| text(attribute).unwrap_or_default();
        let details = Details {
            email: settings.mail_attribute.as_deref().map(text_or_empty),
            phone: settings.phone_attribute.as_deref().map(text_or_empty),
            photo: settings.photo_attribute.as_deref().and_then(photo),
        };
        let person = Person {
            id: identity::id(&entry),
            password_version: identity::password_version(&entry),
            password_changed_at: identity::password_changed_at(&entry),
            may_be_locked: identity::may_be_locked(&entry),
            is_expired: disabled_by.is_some_and(status::is_expiry),
            names: self.names_of(&entry),
            details: Some(Box::new(details)),
            is_admin: Some(is_admin),
            ..Person::named(text(&settings.display_name_attribute).as_deref())
        };
        Ok(Some((entry.dn, disabled_by.is_some(), person)))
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
        // Ask the server to say why it refuses the bind, for example because the password has expired.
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

    async fn list(&self, steps: &Steps) -> Result<Option<Listing>, Fault> {
        if self.settings.group_base.is_none() && !self.list_users {
            return Ok(None);
        }
        let query = move |ldap: Ldap| groups::list(self, ldap, steps).boxed();
        let time = self.timeout * LISTING_TIMEOUTS;
        self.servers.ask(time, steps, query).await.map(Some)
    }

    async fn probe(&self, steps: &Steps) -> Result<(), Fault> {
        let query = move |ldap: Ldap| self.probe_on(ldap, steps).boxed();
        self.servers.ask(self.timeout, steps, query).await
    }

    async fn missing_attribute(&self, steps: &Steps) -> Result<Option<String>, Fault> {
        if !self.settings.read_status {
            return Ok(None);
        }
        let query = move |ldap: Ldap| self.missing_attribute_on(ldap).boxed();
        self.servers.ask(self.timeout, steps, query).await
    }
}
