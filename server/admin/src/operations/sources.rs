//! Operations that test a host's account source, and the creation of its accounts before their first login. The tests need only
//! the configuration, so the command line also runs them itself.
//!
//! An account is *bound* to a person's permanent id in the source, which is stored as its `subject`. Somebody else who gets the
//! same user name later has another id (`Binding::Mismatch`). A source is `unusable` if none of the users seen so far can log in.

use std::sync::Arc;
use std::time::Duration;

use eider_config::Config;
use eider_config::sources::SourceKind;
use eider_core::account::changes::Account;
use eider_core::account::sourced::MISMATCH;
use eider_core::account::sourced::binding::{Binding, subject};
use eider_core::account::sourced::self_named::awaits_rebind;
use eider_sources::{Checked, Fault, Found, HostSource, Person, Source, Steps};
use eider_storage::{AccountId, AccountStatus};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::{Context, Declaration, Entry, Operation};
use crate::groups::directory::first_problem;
use crate::protocol::{Failure, FailureKind, Password};
use crate::{accounts, acting};

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<UserTest>(), Entry::of::<SourceTest>()];

/// How long a test waits for the list of groups. A slower list is not an error.
const GROUPS_TIMEOUT: Duration = Duration::from_secs(15);

inputs! {
    /// Looks a user up in the host's account source, and returns each step. No account is created or changed.
    pub struct UserTest {
        /// The account's bare JID.
        pub account: String,
        /// A password to check too. The source may count a wrong one as a failed login.
        pub password: Option<Password>,
    }

    /// Tests whether a host's account source answers.
    pub struct SourceTest {
        /// The host.
        pub host: String,
    }
}

/// The result of a lookup.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct UserTested {
    /// Each query, and what the source answered.
    pub steps: Vec<String>,
    /// Whether the user exists, and the password is right if one was given.
    pub passed: bool,
    /// What the answers mean.
    pub conclusion: String,
}

/// What is wrong with a source.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct SourceTested {
    /// Why it cannot be used for logins.
    pub problem: Option<String>,
    /// Why its groups cannot be read.
    pub groups_problem: Option<String>,
    /// The first of its groups that cannot be copied, with the reason.
    pub skipped_group: Option<String>,
    /// A user of Active Directory, and the attributes that the entry does not show.
    pub missing_attribute: Option<String>,
}

/// Opens the host's source with new connections, so that a test also shows the steps of connecting.
pub(super) fn open(config: &Config, host: &str) -> Result<HostSource, Failure> {
    config.host(host).and_then(HostSource::open).ok_or_else(|| {
        let what = format!("{host} has no account source");
        let hint = "after you add a [hosts.source] section, run `eider reload`";
        Failure::new(FailureKind::NotFound, what).hint(hint)
    })
}

impl Context {
    /// The database's key of an account. A running server first creates the account if the host's source knows the name.
    ///
    /// # Errors
    /// If there is no such account, or the source or the database gives no answer.
    pub async fn ensure_account(&self, account: &Account) -> Result<AccountId, Failure> {
        if let Some(live) = &self.commands.live
            && account.check_is_local(&self.config).is_err()
        {
            let jid = acting::address(&account.jid())?.bare();
            let ensured = Box::pin(live.groups.sourced.ensure(&jid)).await;
            ensured.map_err(|_| {
                let what =
                    format!("cannot look up {jid}, because its account source gave no answer");
                Failure::new(FailureKind::Database, what).hint("eider check")
            })?;
        }
        self.account_id(account).await
    }
}

/// Creates the account of a source's user, for `user-add` without a password.
pub(super) async fn add(context: &Context, account: &Account) -> Result<(), Failure> {
    let jid = acting::address(&account.jid())?.bare();
    let sourced = &context.live()?.groups.sourced;
    let Some(source) = sourced.source_of(&jid) else {
        let what = format!("`password` is required, because {jid} is not from an account source");
        return Err(Failure::new(FailureKind::Usage, what));
    };
    if sourced.add(&source, &jid).await? {
        return Ok(());
    }
    let what = format!("the account source has no active user {jid}");
    Err(Failure::new(FailureKind::NotFound, what).hint("add or enable the user there first"))
}

/// Checks whether a person whom the source knows can use the account `name`. Returns the reason if not.
fn refusal_reason(
    source: &HostSource,
    name: &str,
    person: &Person,
    status: Option<&AccountStatus>,
    steps: &Steps,
) -> Result<Option<&'static str>, Fault> {
    steps.note(|| match &person.id {
        Some(id) => format!("the permanent id is {id}"),
        None => "the source shows no permanent id, so the account belongs to whoever has the name"
            .to_owned(),
    });
    if let Some(fault) = source.unusable() {
        return Err(fault);
    }
    // A directory entry can have several user names, and only one gets an account: the first, or one that is already bound.
    let is_bound = person.id.is_some()
        && status.is_some_and(|status| status.subject == subject(source.kind, person));
    if let Some(first) = person
        .names
        .first()
        .filter(|first| *first != name && !is_bound)
    {
        steps.note(|| format!("the entry's user name, {first}, is not exactly {name}"));
        return Ok(Some("the name is only an alias, which gets no account"));
    }
    if person.is_admin == Some(true) {
        steps.note(|| "the user is in admin_group".to_owned());
    }
    if let Some(status) = status
        && Binding::of(status, source.kind, person)? == Binding::Mismatch
    {
        return Ok(Some(MISMATCH));
    }
    Ok(None)
}

/// Looks the user up, and checks the password if one is given. Returns whether the test has passed, and why.
async fn test_user(
    source: &HostSource,
    name: &str,
    password: Option<&str>,
    status: Option<&AccountStatus>,
    steps: &Steps,
) -> Result<(bool, &'static str), Fault> {
    steps.note(|| format!("look up {name} in the {} source", source.kind));
    let found = source.look_up(name, steps).await?;
    if let Found::Exists(person) = &found
        && let Some(reason) = refusal_reason(source, name, person, status, steps)?
    {
        return Ok((false, reason));
    }
    let Some(password) = password else {
        return Ok(match found {
            Found::Exists(_) => (true, "the user exists"),
            Found::Disabled(_) => (false, "the user is disabled in the source"),
            Found::Absent => (false, "the source has no such user"),
            Found::CannotTell => (
                false,
                "this source cannot look up a user without a password",
            ),
        });
    };
    steps.note(|| "check the password".to_owned());
    Ok(match (source.check(name, password, steps).await?, found) {
        (Checked::Right(_), Found::Absent | Found::Disabled(_)) => (
            false,
            "the source accepts the password, but its lookup finds no active user, who would be logged out again",
        ),
        (Checked::Right(_), _) => (true, "the password is right"),
        (Checked::Disabled, _) | (_, Found::Disabled(_)) => {
            (false, "the user is disabled in the source")
        }
        (Checked::Expired, _) => (
            false,
            "the password has expired, or may not be used at present",
        ),
        (Checked::Wrong, Found::Absent) => (false, "the source has no such user"),
        (Checked::Wrong, _) => (
            false,
            "the password is wrong, or the source has locked the user",
        ),
    })
}

impl UserTest {
    /// Runs the test in this process. `status` is that of the existing account, if it is known.
    ///
    /// # Errors
    /// If the host has no source, or the account is a local one.
    pub async fn run_with(
        self,
        config: &Config,
        status: Option<&AccountStatus>,
    ) -> Result<UserTested, Failure> {
        let account = accounts::named(&self.account, config)?;
        let (source, name) = (open(config, &account.host)?, account.localpart.as_str());
        if source.settings.local_accounts.contains(&account.localpart) {
            let what = format!("{name} is in source.local_accounts, so the source is not asked");
            return Err(Failure::new(FailureKind::Usage, what));
        }
        let (password, steps) = (self.password.map(|password| password.0), Steps::recording());
        let (passed, conclusion) =
            match test_user(&source, name, password.as_deref(), status, &steps).await {
                Ok((passed, conclusion)) => (passed, conclusion.to_owned()),
                Err(fault) => (false, format!("the source failed: {fault}")),
            };
        Ok(UserTested {
            steps: steps.into_lines(),
            passed,
            conclusion,
        })
    }
}

impl SourceTest {
    /// Runs the test in this process.
    ///
    /// # Errors
    /// If the host has no source.
    pub async fn run_with(self, config: &Config) -> Result<SourceTested, Failure> {
        let (source, steps) = (open(config, &self.host)?, &Steps::default());
        let probe = |source: Arc<dyn Source>| async move { source.probe(steps).await };
        let mut tested = SourceTested::default();
        // The 1 is the time limit, as a multiple of the source's `timeout_ms`.
        if let Err(fault) = source.ask(1, probe).await {
            tested.problem = Some(fault.0);
        } else if let Ok(listed) = timeout(GROUPS_TIMEOUT, source.list(steps)).await {
            match listed.map(|listing| listing?.groups) {
                Ok(groups) => tested.skipped_group = first_problem(&groups.unwrap_or_default()),
                Err(fault) => tested.groups_problem = Some(fault.0),
            }
        }
        if tested.problem.is_none() {
            let query =
                |source: Arc<dyn Source>| async move { source.missing_attribute(steps).await };
            tested.missing_attribute = source.ask(1, query).await.unwrap_or_default();
        }
        // To detect unusable password hashes in an SQL source, look up the administrators as samples. Its query cannot list users.
        if let Some(host) = config.host(&self.host)
            && source.kind == SourceKind::Sql
            && tested.problem.is_none()
        {
            for admin in &host.admins {
                if let Some((name, domain)) = admin.split_once('@')
                    && domain == host.name
                    && host.is_from_source(name)
                {
                    let _ = source.look_up(name, steps).await;
                }
            }
            tested.problem = source.unusable().map(|fault| fault.0);
        }
        Ok(tested)
    }
}

impl Operation for UserTest {
    type Output = UserTested;
    // This counts as a change, because it tries a password without the limits on failed logins.
    const DECLARATION: Declaration =
        Declaration::changes("accounts", "user-test").title("Test account source");

    /// The steps show the server's configuration, which the administrator of one host may not read.
    fn concerns(&self) -> Vec<&str> {
        Vec::new()
    }

    fn audit(&self) -> Value {
        json!({ "account": self.account, "with_password": self.password.is_some() })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = context.account(&self.account)?;
        let stored = context
            .storage()
            .account_show(&account.host, &account.localpart)
            .await?;
        let status = stored.as_ref().map(|stored| &stored.status);
        let mut tested = self.run_with(&context.config, status).await?;
        if let Some(stored) = stored
            && tested.passed
            && awaits_rebind(context.storage(), &account, stored.id, &stored.status).await?
        {
            tested.passed = false;
            MISMATCH.clone_into(&mut tested.conclusion);
        }
        Ok(tested)
    }
}

impl Operation for SourceTest {
    type Output = SourceTested;
    const DECLARATION: Declaration =
        Declaration::reads("server", "source-test").control_socket_only();
    concerns!(host);
    audit!(host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        // The test opens a new instance of the source. Only the running one knows the faults that real use has revealed:
        // implausible answers, or users who all cannot log in.
        let running = context.live()?.groups.sourced.sources.of(&self.host);
        let suspected_fault =
            running.and_then(|source| source.suspected_fault().or_else(|| source.unusable()));
        let mut tested = self.run_with(&context.config).await?;
        tested.problem = tested.problem.or(suspected_fault.map(|fault| fault.0));
        Ok(tested)
    }
}
