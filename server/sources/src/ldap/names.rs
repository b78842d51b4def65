//! Converts between the values of `name_attribute` and user names.

use eider_xmpp::jid::prepare_localpart;
use ldap3::{SearchEntry, ldap_escape};

use super::Directory;
use super::search::values;

/// XEP-0106 §4.2: characters of directory names that a JID cannot contain, and what replaces them.
const ESCAPES: [(&str, &str); 3] = [(" ", r"\20"), ("&", r"\26"), ("'", r"\27")];

/// The user name for a value without a domain.
pub(super) fn user_name(value: &str) -> Option<String> {
    let escaped = ESCAPES
        .into_iter()
        .fold(value.to_owned(), |name, (plain, code)| {
            name.replace(plain, code)
        });
    prepare_localpart(&escaped).ok().map(String::from)
}

impl Directory {
    /// An entry's user names: first the one in the DN, and then in alphabetical order.
    pub(super) fn names_of(&self, entry: &SearchEntry) -> Vec<String> {
        let (attribute, dn) = (&self.settings.name_attribute, entry.dn.to_lowercase());
        let names = values(entry, attribute).iter().filter_map(|value| {
            let name = match value.split_once('@') {
                Some((name, domain)) => {
                    domain.eq_ignore_ascii_case(&self.domain).then_some(name)?
                }
                None => value.as_str(),
            };
            let is_in_dn = dn.starts_with(&format!("{attribute}={value},").to_lowercase());
            // A name that can be typed as it is comes before all that need escaping.
            Some((
                prepare_localpart(name).is_err(),
                !is_in_dn,
                user_name(name)?,
            ))
        });
        let mut names = Vec::from_iter(names);
        names.sort();
        names.into_iter().map(|(_, _, name)| name).collect()
    }

    /// The filter for the users who may have this name.
    pub(super) fn name_filter(&self, name: &str) -> String {
        let (users, attribute) = (&self.settings.user_filter, &self.settings.name_attribute);
        let either = |value: &str| {
            let (value, domain) = (ldap_escape(value), ldap_escape(&self.domain));
            format!("({attribute}={value})({attribute}={value}@{domain})")
        };
        let (mut terms, plain) = (either(name), unescaped(name));
        if plain != name {
            terms += &either(&plain);
        }
        format!("(&{users}(|{terms}))")
    }
}

fn unescaped(name: &str) -> String {
    ESCAPES
        .into_iter()
        .fold(name.to_owned(), |name, (plain, code)| {
            name.replace(code, plain)
        })
}
