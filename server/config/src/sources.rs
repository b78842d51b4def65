//! The `[hosts.source]` section: the directory, database or service that has a host's accounts and passwords.

mod command;
mod http;
mod jwt;
mod ldap;
mod oidc;
mod sql;

use std::net::IpAddr;

use axum::http::Uri;

pub use self::command::CommandSettings;
pub use self::http::HttpSettings;
pub use self::jwt::{AnyOf, JWT_SECRET_BYTES_MIN, JwtSettings};
pub use self::ldap::LdapSettings;
pub use self::oidc::OidcSettings;
pub use self::sql::{SqlSettings, StoredScram};
use crate::schema::{Describe, Shape, choice, section};
use crate::validate::Findings;
use crate::{Config, Host};

/// The checks of a subsection. Each has an option's name, whether the option is invalid, and the error message.
type Checks = Vec<(&'static str, bool, &'static str)>;

section! {
    /// Where a host's accounts come from.
    pub struct SourceSettings {
        /// The kind of source, whose settings are in the subsection of the same name. If unset, the server keeps the
        /// passwords itself.
        pub kind: Option<SourceKind> = None,
        /// User names that keep a password on this server, for example bots. The source is never asked about them.
        pub local_accounts: Vec<String> = Vec::new(),
        /// Which clients are offered SCRAM if the source can only check a password that is sent with PLAIN.
        pub offer_scram: OfferScram = OfferScram::Auto,
        /// How long to wait for an answer. A timeout counts as an outage, never as a wrong password.
        #[option(range(100..=60_000))]
        pub timeout_ms: u32 = 5_000,
        /// Maximum queries that each server sends to the source at the same time. Additional queries wait, and are refused
        /// temporarily after `timeout_ms`, but no sooner than after 5 seconds and no later than after 15.
        #[option(counted_per_member, range(1..=1_000))]
        pub concurrent_queries: u32 = 16,
        /// Maximum queries per minute and server for recipients that have no account yet and that the source does not know.
        /// Beyond it, stanzas for such recipients get a temporary error.
        #[option(counted_per_member, range(1..=100_000))]
        pub unknown_names_per_minute: u32 = 120,
        /// Maximum wrong passwords in a row for one user that each server sends to a directory, program or web service within an
        /// hour. Additional logins are refused, with the time to wait. Set it below the source's lockout threshold. 0 means no
        /// limit.
        #[option(counted_per_member, range(0..=1_000))]
        pub wrong_passwords_per_hour: u32 = 0,
        /// The time within which somebody who is disabled in the source, or removed from it, is logged out. 0 turns this
        /// check off.
        pub recheck_seconds: u32 = 900,
        /// Whether all users of the host can find each other in the user search. With LDAP, everybody also gets an account
        /// before their first login.
        pub list_users: bool = false,
        /// The settings for `kind = "ldap"`.
        pub ldap: LdapSettings = LdapSettings::default(),
        /// The settings for `kind = "sql"`.
        pub sql: SqlSettings = SqlSettings::default(),
        /// The settings for `kind = "command"`.
        pub command: CommandSettings = CommandSettings::default(),
        /// The settings for `kind = "http"`.
        pub http: HttpSettings = HttpSettings::default(),
        /// The settings for `kind = "oidc"`.
        pub oidc: OidcSettings = OidcSettings::default(),
        /// The settings for `kind = "jwt"`.
        pub jwt: JwtSettings = JwtSettings::default(),
    }
}

choice! {
    /// A kind of account source.
    pub enum SourceKind {
        /// An LDAP directory, including Active Directory.
        Ldap = "ldap",
        /// A table in a PostgreSQL or SQLite database.
        Sql = "sql",
        /// A program that speaks ejabberd's extauth protocol.
        Command = "command",
        /// A web service.
        Http = "http",
        /// An OpenID Connect provider.
        Oidc = "oidc",
        /// JSON Web Tokens, which clients send instead of a password.
        Jwt = "jwt",
    }
}

choice! {
    /// When SCRAM is offered although the source has no keys for it.
    pub enum OfferScram {
        /// Only if the client's stream header names a local account, or one that has a device password.
        Auto = "auto",
        /// To every client. Most clients then need a device password, because they do not fall back to PLAIN.
        Always = "always",
        /// To no client. Device passwords and local accounts then use PLAIN too.
        Never = "never",
    }
}

impl SourceSettings {
    /// Whether the source checks passwords, but cannot be asked whether a user still exists.
    pub fn lacks_lookups(&self) -> bool {
        match self.kind {
            Some(SourceKind::Command) => !self.command.isuser,
            Some(SourceKind::Http) => self.http.lookup_url.is_none(),
            _ => false,
        }
    }

    /// Whether only a login shows that the source still allows a user.
    pub fn confirms_only_at_login(&self) -> bool {
        self.kind == Some(SourceKind::Jwt) || self.lacks_lookups()
    }

    /// Whether the source supplies shared groups.
    pub fn has_groups(&self) -> bool {
        match self.kind {
            Some(SourceKind::Ldap) => self.ldap.group_base.is_some(),
            Some(SourceKind::Oidc) => !self.oidc.shared_groups.is_empty(),
            _ => false,
        }
    }

    /// Whether the source names administrators of the host.
    pub fn has_admins(&self) -> bool {
        match self.kind {
            Some(SourceKind::Ldap) => self.ldap.admin_group.is_some(),
            Some(SourceKind::Oidc) => self.oidc.admin_group.is_some(),
            _ => false,
        }
    }
}

impl Host {
    /// Whether this user is authenticated by the host's account source, rather than by a password on this server.
    pub fn is_from_source(&self, localpart: &str) -> bool {
        let source = &self.source;
        source.kind.is_some() && !source.local_accounts.iter().any(|name| name == localpart)
    }

    /// Whether this user logs in with a JSON Web Token. No password or login token of this server may outlive that.
    pub fn needs_jwt(&self, localpart: &str) -> bool {
        self.source.kind == Some(SourceKind::Jwt) && self.is_from_source(localpart)
    }
}

/// Whether a text is a URL with one of these schemes, a host, and no user name or password.
fn is_url(text: &str, schemes: [&str; 2]) -> bool {
    let url = text.parse::<Uri>().unwrap_or_default();
    let authority = url.authority().map_or("", |authority| authority.as_str());
    let host = url.host().unwrap_or_default();
    schemes.contains(&url.scheme_str().unwrap_or_default())
        && !host.is_empty()
        && !authority.contains('@')
        // If anything follows the host, it must be a valid port number.
        && (url.port_u16().is_some() || authority == host)
}

/// Whether a text is an `https` URL, or an `http` URL of this machine.
fn is_secure_url(text: &str) -> bool {
    let url = text.parse::<Uri>().unwrap_or_default();
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_local = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    is_url(text, ["http", "https"]) && (text.starts_with("https://") || is_local)
}

/// Checks the subsection for the source's kind, and that the numeric options in it and in `source` itself are within their
/// ranges. The other subsections are not in use, and are skipped. `at` is the host's index in `hosts`.
fn validate_kind<P: Fn(&str) -> String>(
    at: usize,
    source: &SourceSettings,
    found: &mut Findings<P>,
) {
    let (kind, mistakes) = match source.kind {
        Some(SourceKind::Ldap) => ("ldap", source.ldap.mistakes()),
        Some(SourceKind::Sql) => ("sql", source.sql.mistakes()),
        Some(SourceKind::Command) => ("command", source.command.mistakes()),
        Some(SourceKind::Http) => ("http", source.http.mistakes()),
        Some(SourceKind::Oidc) => ("oidc", source.oidc.mistakes()),
        Some(SourceKind::Jwt) => ("jwt", source.jwt.mistakes()),
        None => return,
    };
    let values = serde_json::to_value(source).unwrap_or_default();
    for (key, _, what) in mistakes.into_iter().filter(|mistake| mistake.1) {
        found.add(
            &format!("hosts.{at}.source.{kind}.{key}"),
            &values[kind][key],
            what,
        );
    }
    let mut fields = SourceSettings::fields();
    fields.retain(|field| field.name == kind || !matches!(field.shape, Shape::Table(_)));
    found.ranges(&format!("hosts.{at}.source"), source, &fields);
}

pub(crate) fn validate<P: Fn(&str) -> String>(config: &Config, found: &mut Findings<P>) {
    for (i, host) in config.hosts.iter().enumerate() {
        let (source, key) = (&host.source, |name| format!("hosts.{i}.source.{name}"));
        if source.kind.is_none() {
            // An operator who has configured a source but forgotten `kind` would not notice that the local passwords still apply.
            // `local_accounts` alone is allowed: it confirms that accounts of a removed source keep their passwords.
            let only_local_accounts = SourceSettings {
                local_accounts: source.local_accounts.clone(),
                ..SourceSettings::default()
            };
            if *source != only_local_accounts {
                let what = "must be set if other options of the section are";
                found.add(&key("kind"), "", what);
            }
            continue;
        }
        for (option, is_on) in [
            ("registration", host.registration),
            ("anonymous", host.anonymous),
        ] {
            if is_on {
                let what =
                    "must be false on a host with an account source; use another host for guests";
                found.add(&format!("hosts.{i}.{option}"), true, what);
            }
        }
        // Most sources can only check a password in clear text, which needs the PLAIN mechanism. SCRAM can replace it if every
        // password has SCRAM keys. An SQL table may store them. An OpenID Connect provider checks no passwords, so all passwords
        // on such a host are stored on this server, with their keys. A JWT host needs neither mechanism, because clients can send
        // their token with OAUTHBEARER.
        let has_keys = source.kind == Some(SourceKind::Oidc)
            || (source.kind == Some(SourceKind::Sql) && source.sql.scram.is_some());
        let needs_plain = source.kind != Some(SourceKind::Jwt)
            && (!has_keys || source.offer_scram == OfferScram::Never);
        if needs_plain && !config.login.plain {
            let what = format!(
                "must be true, because the account source of {} needs it",
                host.name
            );
            found.add("login.plain", false, what);
        }
        for name in &source.local_accounts {
            if eider_xmpp::jid::prepare_localpart(name).is_err() {
                let what = "must be a user name without the domain, for example bot";
                found.add(&key("local_accounts"), name, what);
            }
        }
        if source.has_admins() && source.recheck_seconds == 0 {
            let what = "must not be 0 with `admin_group`, or former administrators would keep their rights";
            found.add(&key("recheck_seconds"), source.recheck_seconds, what);
        }
        validate_kind(i, source, found);
    }
}
