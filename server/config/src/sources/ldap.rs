//! The `[hosts.source.ldap]` section.

use std::path::PathBuf;

use super::{Checks, is_url};
use crate::Secret;
use crate::schema::section;

section! {
    /// An LDAP directory, including Active Directory. The server searches for the user's entry, and then binds as it.
    pub struct LdapSettings {
        /// The `ldaps://` or `ldap://` URLs of servers with the same entries. If one fails, the next is used.
        pub urls: Vec<String> = Vec::new(),
        /// Whether `ldap://` connections must use StartTLS. If false, they carry passwords unencrypted.
        pub starttls: bool = true,
        /// A PEM file with the CAs that may issue the servers' certificates, or with those certificates themselves. If unset, the
        /// system's and public CAs are trusted.
        pub ca_file: Option<PathBuf> = None,
        /// The content of such a file, for machines on which it is hard to place one.
        pub ca_pem: Option<String> = None,
        /// A PEM file with a client certificate to present to the servers.
        pub client_certificate_file: Option<PathBuf> = None,
        /// The private key of that certificate, in PEM format.
        pub client_key: Option<Secret> = None,
        /// The service account that searches. If unset, searches use the client certificate's identity, or are anonymous.
        pub bind_dn: Option<String> = None,
        /// The password of the service account.
        pub bind_password: Option<Secret> = None,
        /// The DN below which users are searched for.
        pub base: String = String::new(),
        /// The filter that every user's entry matches. The server adds the condition on the name.
        pub user_filter: String = "(objectClass=person)".to_owned(),
        /// The attribute with the user name, which may be followed by `@` and `name_domain`.
        pub name_attribute: String = "uid".to_owned(),
        /// The domain that `name_attribute` must have if it is an address. If unset, it is the host's name.
        pub name_domain: Option<String> = None,
        /// The attribute with the user's full name.
        pub display_name_attribute: String = "cn".to_owned(),
        /// The attribute with the user's email address, for example `mail`. If unset, it is not read.
        pub mail_attribute: Option<String> = None,
        /// The attribute with the user's telephone number, for example `telephoneNumber`. If unset, it is not read.
        pub phone_attribute: Option<String> = None,
        /// The attribute with the user's photo, for example `jpegPhoto` or `thumbnailPhoto`. If unset, it is not read.
        pub photo_attribute: Option<String> = None,
        /// Whether to read the attributes that show disabled users and changed passwords. If false, neither ends a login.
        pub read_status: bool = true,
        /// The group whose members may log in: its DN, or a filter that selects it. If unset, all users may.
        pub login_group: Option<String> = None,
        /// The group whose members administer the host: its DN, or a filter that selects it.
        pub admin_group: Option<String> = None,
        /// The DN below which shared groups are searched for. If unset, the directory provides no groups.
        pub group_base: Option<String> = None,
        /// The filter that selects the shared groups.
        pub group_filter: String = "(|(objectClass=group)(objectClass=groupOfNames)(objectClass=groupOfUniqueNames)\
            (objectClass=posixGroup))".to_owned(),
        /// The attribute with a group's name.
        pub group_name_attribute: String = "cn".to_owned(),
        /// Whether a group includes the members of the groups that it contains. Those must be below `group_base` too.
        pub nested_groups: bool = false,
    }
}

fn is_filter(text: &str) -> bool {
    text.starts_with('(') && ldap3::parse_filter(text).is_ok()
}

fn is_group(text: &str) -> bool {
    is_filter(text) || (text.contains('=') && !text.starts_with('('))
}

fn is_attribute(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
}

impl LdapSettings {
    pub(super) fn mistakes(&self) -> Checks {
        const FILTER: &str =
            "must be an LDAP filter in parentheses, for example (objectClass=person)";
        const ATTRIBUTE: &str = "must be the name of an attribute, for example uid";
        const GROUP: &str =
            "must be a DN or a filter, for example cn=Chat,ou=groups,dc=example,dc=org";
        let are_urls = self.urls.iter().all(|url| is_url(url, ["ldap", "ldaps"]));
        let has_password = self.bind_password.as_ref().is_some_and(|p| !p.is_empty());
        let mut checks = vec![
            (
                "urls",
                !are_urls || !(1..=8).contains(&self.urls.len()),
                "must be 1 to 8 URLs, for example ldaps://ldap.example.org",
            ),
            (
                "ca_pem",
                self.ca_pem.is_some() && self.ca_file.is_some(),
                "cannot be set together with ca_file",
            ),
            (
                "client_key",
                self.client_key.is_some() != self.client_certificate_file.is_some(),
                "must be set together with client_certificate_file",
            ),
            (
                "bind_password",
                self.bind_dn.is_some() != has_password,
                "must be set together with bind_dn, and not be empty",
            ),
            (
                "base",
                !self.base.contains('='),
                "must be a DN, for example ou=people,dc=example,dc=org",
            ),
            ("user_filter", !is_filter(&self.user_filter), FILTER),
            ("group_filter", !is_filter(&self.group_filter), FILTER),
            (
                "login_group",
                !self.login_group.as_deref().is_none_or(is_group),
                GROUP,
            ),
            (
                "admin_group",
                !self.admin_group.as_deref().is_none_or(is_group),
                GROUP,
            ),
        ];
        for (key, name) in [
            ("name_attribute", Some(&self.name_attribute)),
            ("display_name_attribute", Some(&self.display_name_attribute)),
            ("group_name_attribute", Some(&self.group_name_attribute)),
            ("mail_attribute", self.mail_attribute.as_ref()),
            ("phone_attribute", self.phone_attribute.as_ref()),
            ("photo_attribute", self.photo_attribute.as_ref()),
        ] {
            checks.push((key, name.is_some_and(|name| !is_attribute(name)), ATTRIBUTE));
        }
        checks
    }
}
