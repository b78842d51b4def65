//! Account sources: directories, databases and services that have a host's users and their passwords.
//!
//! Every query ends in an answer or a [`Fault`]. An answer is certain, and the server acts on it: it refuses a login, or logs
//! somebody out. Everything else is a fault, for example a timeout, a search that hit a limit or a reply that cannot be read.

mod change_time;
mod command;
mod http;
pub mod jwt;
mod ldap;
pub mod oidc;
mod random_login;
mod registry;
mod sql;
mod steps;
mod tokens;
mod unknown_names;
mod usability;
mod wrong_passwords;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use eider_base::waiting::{self, Overloaded};
use eider_base::{https, text};
use eider_config::Host;
use eider_config::sources::SourceKind;
use eider_storage::Timestamp;
use eider_xmpp::sasl::{ScramHash, ScramKeys};
pub use registry::{AccountSources, HostSource};
use rustls::RootCertStore;
use serde_json::Value;
pub use steps::Steps;
pub use unknown_names::Sender;
pub use wrong_passwords::Unchecked;

/// Longer display names are truncated to this many characters.
const DISPLAY_NAME_CHARS: usize = 200;
/// The longest permanent id.
const ID_BYTES: usize = 255;
/// The reason of the [`Fault`] for overload.
const OVERLOAD: &str = "too many queries wait for the account source";

/// Why a source gave no certain answer. The text goes to the log and to administrators, so it must not contain a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Fault(pub String);

impl Fault {
    /// A fault with this reason.
    pub fn new(reason: impl ToString) -> Fault {
        Fault(reason.to_string())
    }

    /// Whether too many queries were waiting. That is not an outage, and the caller must not act as if it were one.
    pub fn is_overload(&self) -> bool {
        self.0 == OVERLOAD
    }
}

impl From<Overloaded> for Fault {
    fn from(_: Overloaded) -> Fault {
        Fault::new(OVERLOAD)
    }
}

/// What a source knows about somebody who may log in.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Person {
    /// The user's permanent id in the source. It distinguishes them from a later user with the same name.
    pub id: Option<String>,
    /// Changes when the password is set or a lockout is lifted, as far as the source shows that.
    pub password_version: String,
    /// When the password was last set, if the source shows that.
    pub password_changed_at: Option<Timestamp>,
    /// Whether the source shows a lockout that can expire without a change of `password_version`.
    pub may_be_locked: bool,
    /// Whether the user is disabled because a date has passed, which depends on this server's clock.
    pub is_expired: bool,
    /// The full name, if the source has one.
    pub display_name: Option<String>,
    /// The user names of a directory's entry, the preferred one first. The person may have an account under only one of them.
    pub names: Vec<String>,
    /// The profile details. `None` if this answer does not include them.
    pub details: Option<Box<Details>>,
    /// The person's shared groups, if the source names them with each person.
    pub groups: Option<Vec<String>>,
    /// Whether the source makes the person an administrator of the host. `None` if this answer does not say.
    pub is_admin: Option<bool>,
    /// The person's SCRAM keys, at most one set for each hash.
    pub keys: Vec<ScramKeys>,
    /// When the person's JWT was issued, in seconds since the epoch, if it has an `iat`.
    pub issued_at: Option<i64>,
}

/// The parts of a profile that are read only if the configuration names them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Details {
    /// `None` if the source is not configured to supply it, so that an administrator can. Empty if the person has none there.
    pub email: Option<String>,
    /// The same applies as to `email`.
    pub phone: Option<String>,
    /// Only a source supplies a photo, and no command removes it. So `None` removes it in both cases.
    pub photo: Option<Vec<u8>>,
}

impl Person {
    /// A person with only a display name, which is truncated and stripped of unprintable characters.
    fn named(display_name: Option<&str>) -> Person {
        let all = display_name.unwrap_or_default().trim().chars();
        let shown = all.filter(|c| text::is_printable(*c));
        let name = String::from_iter(shown.take(DISPLAY_NAME_CHARS));
        Person {
            display_name: (!name.is_empty()).then_some(name),
            ..Person::default()
        }
    }
}

/// Reads the `permanent_id` from a query or a web service.
fn permanent_id(value: Option<Value>) -> Result<Option<String>, Fault> {
    let is_id = |id: &str| (1..=ID_BYTES).contains(&id.len()) && id.chars().all(text::is_printable);
    match value {
        None | Some(Value::Null) => Ok(None),
        Some(Value::Number(id)) => Ok(Some(id.to_string())),
        Some(Value::String(id)) if is_id(&id) => Ok(Some(id)),
        Some(_) => Err(Fault(format!(
            "permanent_id must be a number, or a text of 1 to {ID_BYTES} bytes"
        ))),
    }
}

/// A Unix time in seconds, from one in seconds or milliseconds. Many programs write the latter by mistake.
fn unix_seconds(time: f64) -> f64 {
    // In seconds, this would be after the year 5000.
    if time > 1e11 { time / 1e3 } else { time }
}

/// The result of a password check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Checked {
    /// The password is right, and the person may log in.
    Right(Person),
    /// The password is wrong, the name is unknown, or the source has locked it after too many wrong passwords.
    Wrong,
    /// The password is right, but must be changed first. The person stays logged in elsewhere.
    Expired,
    /// The password is right, but the person may not log in. A source that cannot tell whether it is right answers `Wrong`.
    Disabled,
}

/// The result of looking up a user name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Found {
    /// The person exists and may log in.
    Exists(Person),
    /// The person exists, but may not log in.
    Disabled(Person),
    /// Nobody has this name.
    Absent,
    /// The source is not configured for lookups, or does not support them. That is not a fault.
    CannotTell,
}

/// A group in a source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceGroup {
    /// The permanent id in the source.
    pub id: Option<String>,
    /// The group's name.
    pub name: String,
    /// Its members who may log in.
    pub members: Vec<Arc<Person>>,
}

/// The content of a directory. Of each person, only `id` and `names` are set, and `names` is never empty.
pub struct Listing {
    /// Everybody who may log in.
    pub users: Vec<Arc<Person>>,
    /// `None` if the directory provides no shared groups.
    pub groups: Option<Vec<SourceGroup>>,
}

/// One host's source. Callers use it through [`HostSource`], which adds the timeout and limits concurrency.
///
/// Each future may be dropped at any await, and a connection or program must not be reused with an answer outstanding. `name` is
/// a normalised JID localpart, which implementations must escape themselves. `steps` collects a trace of the query, which
/// `eider user test` shows.
#[async_trait]
pub trait Source: Send + Sync {
    /// Checks a password, which is as the user typed it and never empty.
    async fn check(&self, name: &str, password: &str, steps: &Steps) -> Result<Checked, Fault>;

    /// Looks a name up without a password.
    async fn look_up(&self, name: &str, steps: &Steps) -> Result<Found, Fault>;

    /// Lists all users and groups. An incomplete listing is a fault. `None` if the source is not configured for one.
    async fn list(&self, _steps: &Steps) -> Result<Option<Listing>, Fault> {
        Ok(None)
    }

    /// Tests the source without knowing a user, for `eider check`.
    async fn probe(&self, steps: &Steps) -> Result<(), Fault> {
        let name = random_login::name();
        if let Checked::Right(_) = self.check(&name, &name, steps).await? {
            return Err(Fault::new(random_login::ACCEPTED));
        }
        match self.look_up(&name, steps).await? {
            Found::Exists(_) => Err(Fault::new("it reports that a random name exists")),
            _ => Ok(()),
        }
    }

    /// Names a user of a directory and an attribute that the entry should show but does not, for `eider check`.
    async fn missing_attribute(&self, _steps: &Steps) -> Result<Option<String>, Fault> {
        Ok(None)
    }

    /// Whether it accepts a login with a random name and password.
    async fn accepts_random_login(&self) -> Result<bool, Fault> {
        let name = random_login::name();
        let checked = self.check(&name, &name, &Steps::default()).await?;
        Ok(matches!(checked, Checked::Right(_)))
    }

    /// The status with which a web service responds to a request without credentials. `None` without a response.
    async fn anonymous_status(&self) -> Option<u16> {
        None
    }

    /// The most queries that it can work on at once. No more are started, so that none spends its timeout waiting inside it.
    fn capacity(&self) -> u32 {
        u32::MAX
    }

    /// Whether it applies `timeout_ms` itself, because a part of each query is this server's work and not the source's.
    fn has_own_timeout(&self) -> bool {
        false
    }

    /// Why none of the users that this instance has seen can log in, if that is so.
    fn unusable(&self) -> Option<Fault> {
        None
    }

    /// The hashes for which [`Source::look_up`] returns everybody's SCRAM keys.
    fn scram_hashes(&self) -> Vec<ScramHash> {
        Vec::new()
    }

    /// The source itself, if it is an OpenID Connect provider.
    fn oidc(&self) -> Option<&oidc::Oidc> {
        None
    }

    /// The source itself, if it checks JSON Web Tokens.
    fn jwt(&self) -> Option<&jwt::Jwt> {
        None
    }
}

/// Runs a query with a timeout.
async fn within<T>(
    time: Duration,
    query: impl Future<Output = Result<T, Fault>>,
) -> Result<T, Fault> {
    let answer = tokio::time::timeout(time, query).await;
    answer.unwrap_or_else(|_| Err(Fault(format!("no answer within {} ms", time.as_millis()))))
}

/// How long a query may wait for a place. Some clients give up on a login after ten seconds, and their queries would be wasted.
fn wait_max(host: &Host) -> Duration {
    let timeout = Duration::from_millis(host.source.timeout_ms.into());
    timeout.clamp(Duration::from_secs(5), waiting::WAIT_MAX)
}

/// The CAs in `ca_file`, or else the public ones and those of the system.
fn authorities(ca_file: Option<&Path>) -> Result<RootCertStore, Fault> {
    let Some(file) = ca_file else {
        let mut roots = https::public_authorities();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        return Ok(roots);
    };
    https::authorities(file).map_err(|reason| Fault(format!("{}: {reason}", file.display())))
}

/// Builds a host's source without waiting for anything. It connects when it is first asked, and stops when it is dropped.
fn open(host: &Host, kind: SourceKind) -> Result<Arc<dyn Source>, Fault> {
    match kind {
        SourceKind::Ldap => Ok(Arc::new(ldap::Directory::open(host)?)),
        SourceKind::Sql => Ok(Arc::new(sql::Sql::open(host)?)),
        SourceKind::Command => Ok(Arc::new(command::Extauth::open(host))),
        SourceKind::Http => Ok(Arc::new(http::Http::open(host)?)),
        SourceKind::Jwt => Ok(Arc::new(jwt::Jwt::open(host)?)),
        SourceKind::Oidc => Ok(Arc::new(oidc::Oidc::new(host)?)),
    }
}
