//! Where an account comes from, why it is disabled, how far it is trusted, and whom it may talk to.

use serde::{Deserialize, Serialize};

use crate::codec::{decode_strings, encode_strings};
use crate::{AccountId, Error, Timestamp};

/// Who checks an account's password. The numbers are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AccountSource {
    /// Eider itself.
    #[default]
    Local = 0,
    Ldap = 1,
    Sql = 2,
    Command = 3,
    Http = 4,
    Oidc = 5,
    Jwt = 6,
}

impl AccountSource {
    /// All sources, in the order of their numbers.
    pub const ALL: [AccountSource; 7] = [
        AccountSource::Local,
        AccountSource::Ldap,
        AccountSource::Sql,
        AccountSource::Command,
        AccountSource::Http,
        AccountSource::Oidc,
        AccountSource::Jwt,
    ];

    /// The name in the configuration and in the output of commands.
    pub fn name(self) -> &'static str {
        ["local", "ldap", "sql", "command", "http", "oidc", "jwt"][self as usize]
    }
}

/// Why an account is disabled. The numbers are stored in the column `disabled`, where older versions take any but 0 as true.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DisabledBy {
    Administrator = 1,
    /// Its source no longer knows it, or has disabled it.
    Source = 2,
    /// Its registration waits for an administrator's approval.
    Approval = 3,
}

/// Which limits apply to an account's stanzas to non-contacts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Trust {
    /// No limits apply.
    #[default]
    Trusted,
    /// Limits for new accounts apply for a configured period from this time, and those for ordinary accounts afterwards.
    NewSince(Timestamp),
}

impl Trust {
    /// An account that stopped being new long ago.
    pub const ORDINARY: Trust = Trust::NewSince(Timestamp(0));

    /// The value of the column `new_since`.
    pub(crate) fn encode(self) -> Option<i64> {
        match self {
            Trust::Trusted => None,
            Trust::NewSince(since) => Some(since.0),
        }
    }

    pub(crate) fn decode(since: Option<i64>) -> Trust {
        since.map_or(Trust::Trusted, |since| Trust::NewSince(Timestamp(since)))
    }
}

/// Who has chosen an account's name. [`Trust`] alone does not tell, because invitees inherit it and administrators change it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum NamedBy {
    #[default]
    Administrator,
    /// Its user, in a registration or with an invitation for any name. That is assumed of every account that is not trusted.
    User,
    /// The account is older than these records. Declarations also assume this of an imported one.
    Unknown,
}

/// The key of `meta` which says that the user of this account has chosen its name.
pub fn chosen_name_key(host: &str, id: AccountId) -> String {
    format!("name/{host}/chosen/{}", id.0)
}

/// Whom an account may exchange stanzas with.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum ContactPolicy {
    /// No policy is set, so a default applies if there is one.
    #[default]
    Everyone,
    /// Its own host and that host's services.
    Host,
    /// All hosts and services of this server.
    Server,
    /// Its own host, and these domains.
    Domains(Vec<String>),
    /// Everyone, despite the default of a group or the host.
    Exempt,
}

impl ContactPolicy {
    /// A policy that allows only what both allow.
    #[must_use]
    pub fn stricter(&self, other: ContactPolicy) -> ContactPolicy {
        match (self, other) {
            (_, ContactPolicy::Everyone | ContactPolicy::Exempt) => self.clone(),
            (ContactPolicy::Everyone | ContactPolicy::Exempt, other) => other,
            (ContactPolicy::Server, ContactPolicy::Server) => ContactPolicy::Server,
            (ContactPolicy::Domains(own), ContactPolicy::Domains(other)) => {
                let (mut both, lost): (Vec<String>, Vec<String>) = own
                    .iter()
                    .cloned()
                    .partition(|domain| covers(&other, domain));
                both.extend(other.into_iter().filter(|domain| covers(&lost, domain)));
                if both.is_empty() {
                    ContactPolicy::Host
                } else {
                    ContactPolicy::Domains(both)
                }
            }
            _ => ContactPolicy::Host,
        }
    }

    /// The value of the column `contact_policy`.
    pub(crate) fn encode(&self) -> Option<String> {
        match self {
            ContactPolicy::Everyone => None,
            ContactPolicy::Exempt => Some("everyone".to_owned()),
            ContactPolicy::Host => Some("host".to_owned()),
            ContactPolicy::Server => Some("server".to_owned()),
            ContactPolicy::Domains(domains) => Some(encode_strings(domains)),
        }
    }

    pub(crate) fn decode(text: Option<&str>) -> Result<ContactPolicy, Error> {
        Ok(match text {
            None => ContactPolicy::Everyone,
            Some("everyone") => ContactPolicy::Exempt,
            Some("host") => ContactPolicy::Host,
            Some("server") => ContactPolicy::Server,
            Some(list) => ContactPolicy::Domains(decode_strings(list)?),
        })
    }
}

/// A listed domain includes its subdomains.
fn covers(list: &[String], domain: &str) -> bool {
    list.iter()
        .any(|listed| listed == domain || domain.ends_with(&format!(".{listed}")))
}

/// The state of the password whose keys this server has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum OwnPassword {
    #[default]
    Missing,
    Current,
    /// An account source has taken the account over since it was set.
    Retired,
}

/// The part of an account that administrators and its source decide.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AccountStatus {
    pub source: AccountSource,
    /// The account's permanent id in its source, such as the `sub` of OpenID Connect.
    pub subject: Option<String>,
    /// `None` if the account is enabled.
    pub disabled_by: Option<DisabledBy>,
    pub trust: Trust,
    pub contact_policy: ContactPolicy,
    /// Whether `contact_policy` is the default of a group or the host.
    pub inherits_policy: bool,
    /// The last recorded login. Not every login is recorded, so that most need no write.
    pub last_login: Option<Timestamp>,
    /// When a stanza of the account was last refused for exceeding its limit for non-contacts.
    pub limited_at: Option<Timestamp>,
    pub own_password: OwnPassword,
    /// The latest change of its password that its source has shown.
    pub source_password_at: Option<Timestamp>,
    /// The latest such change that has ended its logins.
    pub logins_ended_at: Option<Timestamp>,
    /// Since when its source has not known its name. It is recorded only for an account without a permanent id.
    pub absent_since: Option<Timestamp>,
}

/// Whether the account `a` has been used or imported.
pub(crate) const IS_IN_USE: &str = "coalesce(a.last_login, a.last_at) IS NOT NULL
    OR EXISTS (SELECT 1 FROM imported_mark m WHERE m.owner = a.id)";

/// The index of an account's [`OwnPassword`]. Credentials without keys have four bytes.
macro_rules! own_password {
    () => {
        "CAST(CASE WHEN length(credentials) <= 4 THEN 0 WHEN credentials = retired_credentials THEN 2 ELSE 1 END AS smallint)"
    };
}
pub(crate) use own_password;

/// The strictest contact policy of the groups of the account `a`.
macro_rules! group_policy {
    () => {
        "(SELECT sg.contact_policy FROM group_member gm JOIN shared_group sg ON sg.host = gm.host AND sg.name = gm.name
          WHERE gm.account = a.id AND sg.contact_policy IS NOT NULL
          ORDER BY CASE sg.contact_policy WHEN 'host' THEN 0 WHEN 'server' THEN 1 WHEN 'everyone' THEN 3 ELSE 2 END, sg.name
          LIMIT 1)"
    };
}
pub(crate) use group_policy;

/// The contact policy that the account `a` inherits if it has none of its own: that of its groups, or else that of its host.
macro_rules! default_policy {
    () => {
        concat!(
            "coalesce(",
            $crate::account_status::group_policy!(),
            ", (SELECT hp.contact_policy FROM host_policy hp WHERE hp.host = a.host))"
        )
    };
}
pub(crate) use default_policy;

/// The columns of an [`AccountStatus`], for a table with the alias `a`.
///
/// An account without a contact policy gets the strictest of its groups, or else that of its host. The prefix `*` marks such a
/// policy as inherited. `ContactPolicy::Exempt` is stored as `policy_exempt = 1`, because version 0.1 cannot read `everyone` in
/// an account's `contact_policy`.
macro_rules! status_columns {
    () => {
        concat!(
            "a.source, a.subject, a.disabled, a.new_since,
             coalesce(a.contact_policy, CASE a.policy_exempt WHEN 1 THEN 'everyone' END, '*' || ",
            $crate::account_status::default_policy!(),
            "), a.last_login, a.limited_at, ",
            $crate::account_status::own_password!(),
            ", a.source_password_at, a.logins_ended_at, a.absent_since"
        )
    };
}
pub(crate) use status_columns;

/// The raw values of the columns in `status_columns!`.
pub(crate) struct StatusRow {
    pub source: i16,
    pub subject: Option<String>,
    pub disabled: i16,
    pub new_since: Option<i64>,
    pub contact_policy: Option<String>,
    pub last_login: Option<i64>,
    pub limited_at: Option<i64>,
    pub own_password: i16,
    pub source_password_at: Option<i64>,
    pub logins_ended_at: Option<i64>,
    pub absent_since: Option<i64>,
}

impl StatusRow {
    pub(crate) fn decode(self) -> Result<AccountStatus, Error> {
        let source = AccountSource::ALL.get(self.source as usize).copied();
        let unknown = || Error::Corrupt(format!("account of source {}", self.source));
        let policy = self.contact_policy.as_deref();
        let inherited = policy.and_then(|text| text.strip_prefix('*'));
        Ok(AccountStatus {
            source: source.ok_or_else(unknown)?,
            subject: self.subject,
            disabled_by: match self.disabled {
                0 => None,
                2 => Some(DisabledBy::Source),
                3 => Some(DisabledBy::Approval),
                _ => Some(DisabledBy::Administrator),
            },
            trust: Trust::decode(self.new_since),
            contact_policy: ContactPolicy::decode(inherited.or(policy))?,
            inherits_policy: inherited.is_some(),
            last_login: self.last_login.map(Timestamp),
            limited_at: self.limited_at.map(Timestamp),
            own_password: match self.own_password {
                0 => OwnPassword::Missing,
                1 => OwnPassword::Current,
                _ => OwnPassword::Retired,
            },
            source_password_at: self.source_password_at.map(Timestamp),
            logins_ended_at: self.logins_ended_at.map(Timestamp),
            absent_since: self.absent_since.map(Timestamp),
        })
    }
}

/// The status that an account is created with. The default is that of an account which an administrator adds.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct AccountOrigin {
    pub source: AccountSource,
    pub subject: Option<String>,
    pub trust: Trust,
    /// Whether it is disabled until an administrator enables it.
    pub awaits_approval: bool,
}

impl AccountOrigin {
    /// The value of the column `disabled`.
    pub(crate) fn disabled(&self) -> i16 {
        i16::from(self.awaits_approval) * DisabledBy::Approval as i16
    }
}

/// A change to an [`AccountStatus`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum StatusUpdate {
    /// True disables an enabled account. False enables an account, but only if its source had disabled it.
    DisabledBySource(bool),
    Source(AccountSource),
    /// Sets the account's id in its source, unless the account already has a different one.
    Subject(String),
    Trust(Trust),
    ContactPolicy(ContactPolicy),
    LastLogin(Timestamp),
    /// Replaces or clears the subject.
    Rebind(Option<String>),
    /// Stored like `DisabledBySource(true)`, but the server keeps the account's devices, because the source may be mistaken.
    Suspend,
    /// Whether the source makes the account an administrator of its host.
    SourceAdmin(bool),
}

/// The value that a [`StatusUpdate`] writes.
pub(crate) enum StatusValue {
    Number(Option<i64>),
    Text(Option<String>),
}

impl StatusUpdate {
    /// The statement for both engines, and its first parameter. The second is the account's id. The values of `disabled` are 0
    /// for an enabled account, or the number of a `DisabledBy`.
    pub(crate) fn statement(&self) -> (&'static str, StatusValue) {
        use StatusValue::{Number, Text};
        // The value is `$1` and the id `$2`, because SQLite numbers `$` parameters in the order in which they appear.
        macro_rules! set {
            ($column:literal, $condition:literal) => {
                concat!(
                    "UPDATE account SET ",
                    $column,
                    " = $1 WHERE id = $2",
                    $condition,
                    " RETURNING id"
                )
            };
        }
        match self {
            Self::DisabledBySource(true) | Self::Suspend => {
                (set!("disabled", " AND disabled = 0"), Number(Some(2)))
            }
            Self::DisabledBySource(false) => {
                (set!("disabled", " AND disabled = 2"), Number(Some(0)))
            }
            Self::Source(source) => (set!("source", ""), Number(Some(*source as i64))),
            Self::Subject(subject) => (
                set!("subject", " AND coalesce(subject, $1) = $1"),
                Text(Some(subject.clone())),
            ),
            Self::SourceAdmin(is_admin) => {
                (set!("source_admin", ""), Number(Some(i64::from(*is_admin))))
            }
            Self::Rebind(subject) => (set!("subject", ""), Text(subject.clone())),
            Self::Trust(trust) => (set!("new_since", ""), Number(trust.encode())),
            Self::ContactPolicy(policy) => (
                "UPDATE account SET contact_policy = nullif($1, 'everyone'),
                 policy_exempt = CASE WHEN $1 = 'everyone' THEN 1 ELSE 0 END WHERE id = $2 RETURNING id",
                Text(policy.encode()),
            ),
            Self::LastLogin(at) => (set!("last_login", ""), Number(Some(at.0))),
        }
    }
}

/// Selects accounts. An account must meet every condition that is set.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AccountFilter {
    /// Plain text that the localpart contains.
    pub search: Option<String>,
    pub created_after: Option<Timestamp>,
    pub created_before: Option<Timestamp>,
    /// The end of the last session counts as a login too, because older versions record only that.
    pub login_after: Option<Timestamp>,
    /// An account that has never logged in counts from its creation.
    pub login_before: Option<Timestamp>,
    /// Accounts that have been given full trust since then are left out.
    pub limited_after: Option<Timestamp>,
    pub source: Option<AccountSource>,
    /// Only accounts that their source has made administrators.
    pub source_admin: bool,
    pub disabled_by: Option<DisabledBy>,
    pub own_password: Option<OwnPassword>,
}

impl AccountFilter {
    /// The conditions other than `search`, as SQL for both engines. They contain only numbers.
    pub(crate) fn conditions(&self) -> String {
        let time = |at: Option<Timestamp>| at.map(|at| at.0);
        let all = [
            ("created_at >= #", time(self.created_after)),
            ("created_at < #", time(self.created_before)),
            ("(last_login >= # OR last_at >= #)", time(self.login_after)),
            (
                "coalesce(last_login, created_at) < # AND coalesce(last_at, created_at) < #",
                time(self.login_before),
            ),
            (
                "limited_at >= # AND new_since IS NOT NULL",
                time(self.limited_after),
            ),
            ("source = #", self.source.map(|source| source as i64)),
            ("source_admin = #", self.source_admin.then_some(1)),
            ("disabled = #", self.disabled_by.map(|by| by as i64)),
            (
                concat!(own_password!(), " = #"),
                self.own_password.map(|state| state as i64),
            ),
        ];
        let mut sql = String::new();
        for (condition, value) in all {
            if let Some(value) = value {
                sql += " AND ";
                sql += &condition.replace('#', &value.to_string());
            }
        }
        sql
    }
}
