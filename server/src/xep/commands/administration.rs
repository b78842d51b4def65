//! XEP-0133: Service Administration

use std::sync::Arc;

use async_trait::async_trait;
use eider_storage::Storage;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{Jid, prepare_localpart};
use eider_xmpp::ns;
use eider_xmpp::payload::data_forms::{Field, FieldKind, Form, FormKind};

use super::{Command, Outcome};
use crate::access::{Policy, Subject};
use crate::account::changes::{Account, AccountChanges, Change, Error};
use crate::config::Feature;
use crate::sessions::Sessions;
use crate::stream::Kick;
use crate::xep::{Request, Spec, Status, storage_error};

/// Declares support for XEP-0133.
pub const SPEC: Spec = Spec {
    number: 133,
    name: "Service Administration",
    version: "1.3.1",
    status: Status::Partial,
    note: "add, delete, disable and enable users, change passwords, end sessions, and count users",
    features: &[],
    switch: Some(Feature::Commands),
};

/// The most users that one command is about.
const MAX_USERS: usize = 100;
const ACCOUNT: &str = "accountjid";
const ACCOUNTS: &str = "accountjids";
const PASSWORD: &str = "password";
const VERIFY: &str = "password-verify";

/// What commands of administrators reach.
pub struct Administration {
    /// Accounts.
    pub storage: Arc<dyn Storage>,
    /// Sessions that a change ends.
    pub changes: AccountChanges,
    /// Who is online.
    pub sessions: Arc<Sessions>,
    /// Who administers what from where.
    pub policy: Arc<Policy>,
}

/// Which command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    AddUser,
    DeleteUser,
    DisableUser,
    EnableUser,
    EndSession,
    ChangePassword,
    CountRegistered,
    CountOnline,
}

const KINDS: [(Kind, &str, &str); 8] = [
    (
        Kind::AddUser,
        "http://jabber.org/protocol/admin#add-user",
        "Add User",
    ),
    (
        Kind::DeleteUser,
        "http://jabber.org/protocol/admin#delete-user",
        "Delete User",
    ),
    (
        Kind::DisableUser,
        "http://jabber.org/protocol/admin#disable-user",
        "Disable User",
    ),
    (
        Kind::EnableUser,
        "http://jabber.org/protocol/admin#reenable-user",
        "Re-Enable User",
    ),
    (
        Kind::EndSession,
        "http://jabber.org/protocol/admin#end-user-session",
        "End User Session",
    ),
    (
        Kind::ChangePassword,
        "http://jabber.org/protocol/admin#change-user-password",
        "Change User Password",
    ),
    (
        Kind::CountRegistered,
        "http://jabber.org/protocol/admin#get-registered-users-num",
        "Get Number of Registered Users",
    ),
    (
        Kind::CountOnline,
        "http://jabber.org/protocol/admin#get-online-users-num",
        "Get Number of Online Users",
    ),
];

struct AdminCommand {
    parts: Arc<Administration>,
    kind: Kind,
    node: &'static str,
    name: &'static str,
}

impl Administration {
    /// Every command.
    pub fn commands(self) -> Vec<Box<dyn Command>> {
        let parts = Arc::new(self);
        let command = |(kind, node, name)| -> Box<dyn Command> {
            Box::new(AdminCommand {
                parts: parts.clone(),
                kind,
                node,
                name,
            })
        };
        KINDS.into_iter().map(command).collect()
    }
}

fn typed(title: &str) -> Form {
    Form::typed(FormKind::Form, ns::ADMIN).title(title)
}

fn one_account() -> Field {
    Field::new(ACCOUNT, FieldKind::JidSingle)
        .label("The Jabber ID of the account")
        .required()
}

fn several_accounts() -> Field {
    Field::new(ACCOUNTS, FieldKind::JidMulti)
        .label("The Jabber IDs of the accounts")
        .required()
}

fn secret(var: &str, label: &str) -> Field {
    Field::new(var, FieldKind::TextPrivate)
        .label(label)
        .required()
}

/// What went wrong, as XEP-0133 §5 says it.
fn outcome(result: Result<(), Error>, done: &str) -> Outcome {
    let error = match result {
        Ok(()) => return Outcome::Done(done.to_owned()),
        Err(error) => error,
    };
    let condition = match &error {
        Error::Exists(_) => StanzaCondition::Conflict,
        Error::Missing(_) => StanzaCondition::ItemNotFound,
        Error::Storage(error) => return Outcome::Refused(storage_error(error)),
        Error::Password(_) | Error::Failed(_) => return Outcome::Failed(error.to_string()),
    };
    Outcome::Refused(StanzaError::new(condition).text(error.to_string()))
}

/// The address named and its account, which must be of the host that was asked.
fn named(request: &Request, text: &str) -> Result<(Jid, Account), Outcome> {
    let jid = Jid::parse(text.trim()).ok();
    let of_host = |jid: Jid| {
        let account = Account {
            localpart: prepare_localpart(jid.localpart()?).ok()?.into(),
            host: jid.domain().to_owned(),
        };
        (jid.domain() == request.to.domain()).then_some((jid, account))
    };
    jid.and_then(of_host)
        .ok_or_else(|| Outcome::Failed(format!("{text} is not an account on {}", request.to)))
}

fn new_password<'a>(request: &Request, form: &'a Form) -> Result<&'a str, Outcome> {
    let password = form.value(PASSWORD).unwrap_or_default();
    let least = request.config.registration.password_min_characters as usize;
    if password.chars().count() < least {
        let text = format!("the password needs at least {least} characters");
        return Err(Outcome::Failed(text));
    }
    if form.value(VERIFY).is_some_and(|again| again != password) {
        return Err(Outcome::Failed("the passwords do not match".to_owned()));
    }
    Ok(password)
}

impl AdminCommand {
    async fn add(&self, request: &Request, form: &Form) -> Result<Outcome, Outcome> {
        let (_, account) = named(request, form.value(ACCOUNT).unwrap_or_default())?;
        let password = new_password(request, form)?;
        let added = self.change(request, &account, Change::Add(password.to_owned()));
        Ok(outcome(added.await, "The account has been created."))
    }

    async fn change_password(&self, request: &Request, form: &Form) -> Result<Outcome, Outcome> {
        let (_, account) = named(request, form.value(ACCOUNT).unwrap_or_default())?;
        let password = new_password(request, form)?;
        let changed = self.change(request, &account, Change::Password(password.to_owned()));
        Ok(outcome(changed.await, "The password has been changed."))
    }

    /// The asking session ends after its answer, where its own account goes.
    async fn change(
        &self,
        request: &Request,
        account: &Account,
        change: Change,
    ) -> Result<(), Error> {
        let asking = request.session.clone();
        let goes = change.ends() == Some(Kick::AccountGone);
        let (changes, config) = (self.parts.changes.clone(), request.config.clone());
        changes
            .change(config, account.clone(), change, asking.clone())
            .await?;
        if let Some(asking) = asking.filter(|asking| goes && asking.bare.as_str() == account.jid())
        {
            request.afterwards.set(async move {
                changes.kick(asking.full.as_str(), Kick::AccountGone).await;
            });
        }
        Ok(())
    }

    async fn each(&self, request: &Request, form: &Form) -> Result<Outcome, Outcome> {
        let users = self.users(request, form).await?;
        if self.kind == Kind::EndSession {
            self.end(request, users.into_iter().map(|(jid, _)| jid).collect())
                .await;
            return Ok(Outcome::Done("Done.".to_owned()));
        }
        for (_, account) in users {
            let change = match self.kind {
                Kind::DeleteUser => Change::Remove,
                kind => Change::Enable(kind == Kind::EnableUser),
            };
            let done = self.change(request, &account, change).await;
            if done.is_err() {
                return Ok(outcome(done, ""));
            }
        }
        Ok(Outcome::Done("Done.".to_owned()))
    }

    /// Everyone whom the form names, each once. One who is not there is said before anyone is changed.
    async fn users(&self, request: &Request, form: &Form) -> Result<Vec<(Jid, Account)>, Outcome> {
        let field = form.field(ACCOUNTS);
        let texts = field.map_or(&[][..], |field| field.values.as_slice());
        if texts.is_empty() || texts.len() > MAX_USERS {
            return Err(Outcome::Failed(format!(
                "enter between 1 and {MAX_USERS} accounts"
            )));
        }
        let mut users: Vec<(Jid, Account)> = Vec::new();
        for text in texts {
            let (mut jid, account) = named(request, text)?;
            // §4.5: a resource names one session; elsewhere the account is meant.
            if self.kind != Kind::EndSession {
                jid = jid.bare().to_jid();
            }
            self.look_for(&jid, &account).await?;
            if users.iter().all(|(other, _)| *other != jid) {
                users.push((jid, account));
            }
        }
        Ok(users)
    }

    async fn look_for(&self, jid: &Jid, account: &Account) -> Result<(), Outcome> {
        if self.kind == Kind::EndSession {
            let sessions = self.parts.sessions.everywhere(Some(jid.bare_str())).await;
            let is_named = |full: &Jid| jid.resource().is_none_or(|r| full.resource() == Some(r));
            // Of anonymous users there are sessions alone.
            if sessions.iter().any(is_named) {
                return Ok(());
            }
            if jid.resource().is_some() {
                let error = StanzaError::new(StanzaCondition::ItemNotFound);
                let text = format!("{} has no session", jid.as_str());
                return Err(Outcome::Refused(error.text(text)));
            }
        }
        let found = self
            .parts
            .storage
            .account_id(&account.host, &account.localpart);
        match found.await {
            Ok(Some(_)) => Ok(()),
            Ok(None) => Err(outcome(Err(Error::Missing(account.jid())), "")),
            Err(error) => Err(outcome(Err(error.into()), "")),
        }
    }

    /// Ends all sessions of accounts, or the one that an address names: the asking one after its answer.
    async fn end(&self, request: &Request, jids: Vec<Jid>) {
        let asking = request.session.as_ref();
        let is_own = |jid: &Jid| {
            let named = jid.as_str();
            asking.is_some_and(|own| named == own.full.as_str() || named == own.bare.as_str())
        };
        let (own, others): (Vec<Jid>, Vec<Jid>) = jids.into_iter().partition(is_own);
        let changes = self.parts.changes.clone();
        for jid in others {
            changes.kick(jid.as_str(), Kick::Administrator).await;
        }
        if !own.is_empty() {
            request.afterwards.set(async move {
                for jid in own {
                    changes.kick(jid.as_str(), Kick::Administrator).await;
                }
            });
        }
    }

    async fn count(&self, request: &Request) -> Result<Outcome, Outcome> {
        let host = request.to.domain();
        let (var, number) = match self.kind {
            Kind::CountRegistered => {
                let count = self.parts.storage.account_count(host).await;
                let refuse = |error| Outcome::Refused(storage_error(&error));
                ("registeredusersnum", count.map_err(refuse)?)
            }
            _ => {
                let all = self.parts.sessions.everywhere(None).await;
                let mut online: Vec<&str> = all
                    .iter()
                    .filter(|session| session.domain() == host)
                    .map(Jid::bare_str)
                    .collect();
                online.sort_unstable();
                online.dedup();
                ("onlineusersnum", online.len() as u64)
            }
        };
        let field = Field::new(var, FieldKind::TextSingle).label(self.name);
        let form = Form::typed(FormKind::Result, ns::ADMIN).with(field.value(number.to_string()));
        Ok(Outcome::Found(form))
    }
}

#[async_trait]
impl Command for AdminCommand {
    fn node(&self) -> &'static str {
        self.node
    }

    fn name(&self) -> &'static str {
        self.name
    }

    /// Those whom the access rules let administer, with a session here: the host's own admins, and whom a
    /// rule names.
    fn is_allowed(&self, request: &Request) -> bool {
        let Some(session) = &request.session else {
            return false;
        };
        let subject = Subject {
            account: session.account.map(|_| session.bare.as_str()),
            host: Some(session.bare.domain()),
            address: session.peer(),
        };
        self.parts
            .policy
            .may_administer(request.to.domain(), &subject)
    }

    fn form(&self) -> Option<Form> {
        let password = secret(PASSWORD, "Password");
        let form = typed(self.name);
        match self.kind {
            Kind::AddUser => {
                let verify = secret(VERIFY, "Repeat the password");
                Some(form.with(one_account()).with(password).with(verify))
            }
            Kind::ChangePassword => Some(form.with(one_account()).with(password)),
            Kind::DeleteUser | Kind::DisableUser | Kind::EnableUser | Kind::EndSession => {
                Some(form.with(several_accounts()))
            }
            Kind::CountRegistered | Kind::CountOnline => None,
        }
    }

    async fn run(&self, request: &Request, form: &Form) -> Outcome {
        let outcome = match self.kind {
            Kind::AddUser => self.add(request, form).await,
            Kind::ChangePassword => self.change_password(request, form).await,
            Kind::DeleteUser | Kind::DisableUser | Kind::EnableUser | Kind::EndSession => {
                self.each(request, form).await
            }
            Kind::CountRegistered | Kind::CountOnline => self.count(request).await,
        };
        outcome.unwrap_or_else(|refused| refused)
    }
}
