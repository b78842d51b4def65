//! The ad-hoc commands of XEP-0133, as a front end to the [operations](crate::operations). This file lists the commands with
//! their forms; its submodules translate submitted forms into operations, and results into forms.

mod changes;
mod client;
mod custom;
mod lists;
mod queries;
mod stop;

use std::sync::Arc;

use eider_net::access::Policy;
use eider_xep::Request;
use eider_xep::commands::{Command, Outcome};
use eider_xmpp::ns;
use eider_xmpp::payload::data_forms::{Field, FieldKind, Form, FormKind};
use futures_util::future::BoxFuture;

use self::client::{Client, Submission};
pub use self::custom::custom_commands;
use crate::operations::notices::NoticeShow;
use crate::operations::users::UserCount;
use crate::operations::{Caller, Limit, Operation, authorize};
use crate::socket::Starting;

const ACCOUNT: &str = "accountjid";
const ACCOUNTS: &str = "accountjids";
const PASSWORD: &str = "password";
const VERIFY: &str = "password-verify";
const MAX_ITEMS: &str = "max_items";
const ANNOUNCEMENT: &str = "announcement";
const DELAY: &str = "delay";
const MOTD: &str = "motd";
const WELCOME: &str = "welcome";

/// The users that a command counts or lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Group {
    Registered,
    Disabled,
    Online,
    /// Online, and not idle.
    Active,
    /// Online, but all sessions are inactive (XEP-0352) or disconnected.
    Idle,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    AddUser,
    DeleteUser,
    DisableUser,
    EnableUser,
    EndSession,
    ChangePassword,
    Roster,
    LastLogin,
    Statistics,
    Count(Group),
    List(Group),
    Edit(lists::List),
    Announce,
    SetMotd,
    EditMotd,
    DeleteMotd,
    SetWelcome,
    DeleteWelcome,
    Restart,
    Shutdown,
}

impl Kind {
    /// Whether it is offered without the host's `extended_admin_commands`.
    fn is_basic(self) -> bool {
        matches!(
            self,
            Self::AddUser
                | Self::DeleteUser
                | Self::DisableUser
                | Self::EnableUser
                | Self::EndSession
                | Self::ChangePassword
                | Self::Count(Group::Registered | Group::Online)
        )
    }
}

macro_rules! commands {
    ($($node:literal, $name:literal => $kind:expr;)+) => {
        /// The node, name and kind of each command.
        const COMMANDS: &[(&str, &str, Kind)] = &[$((concat!("http://jabber.org/protocol/admin#", $node), $name, $kind)),+];
    };
}

commands! {
    "add-user", "Add User" => Kind::AddUser;
    "delete-user", "Delete User" => Kind::DeleteUser;
    "disable-user", "Disable User" => Kind::DisableUser;
    "reenable-user", "Re-Enable User" => Kind::EnableUser;
    "end-user-session", "End User Session" => Kind::EndSession;
    "change-user-password", "Change User Password" => Kind::ChangePassword;
    "get-user-roster", "Get User Roster" => Kind::Roster;
    "get-user-lastlogin", "Get User Last Login Time" => Kind::LastLogin;
    "user-stats", "Get User Statistics" => Kind::Statistics;
    "edit-blacklist", "Edit Blacklist" => Kind::Edit(lists::BLOCKLIST);
    "edit-whitelist", "Edit Whitelist" => Kind::Edit(lists::ALLOWLIST);
    "get-registered-users-num", "Get Number of Registered Users" => Kind::Count(Group::Registered);
    "get-disabled-users-num", "Get Number of Disabled Users" => Kind::Count(Group::Disabled);
    "get-online-users-num", "Get Number of Online Users" => Kind::Count(Group::Online);
    "get-active-users-num", "Get Number of Active Users" => Kind::Count(Group::Active);
    "get-idle-users-num", "Get Number of Idle Users" => Kind::Count(Group::Idle);
    "get-registered-users-list", "Get List of Registered Users" => Kind::List(Group::Registered);
    "get-disabled-users-list", "Get List of Disabled Users" => Kind::List(Group::Disabled);
    "get-online-users-list", "Get List of Online Users" => Kind::List(Group::Online);
    "get-active-users", "Get List of Active Users" => Kind::List(Group::Active);
    "get-idle-users", "Get List of Idle Users" => Kind::List(Group::Idle);
    "announce", "Send Announcement to Online Users" => Kind::Announce;
    "set-motd", "Set Message of the Day" => Kind::SetMotd;
    "edit-motd", "Edit Message of the Day" => Kind::EditMotd;
    "delete-motd", "Delete Message of the Day" => Kind::DeleteMotd;
    "set-welcome", "Set Welcome Message" => Kind::SetWelcome;
    "delete-welcome", "Delete Welcome Message" => Kind::DeleteWelcome;
    "edit-admin", "Edit Admin List" => Kind::Edit(lists::ADMINS);
    "restart", "Restart Service" => Kind::Restart;
    "shutdown", "Shut Down Service" => Kind::Shutdown;
}

/// Builds every command. `answers` provides the operations once the server has started, and `policy` holds the access rules
/// that decide who administers a host.
pub fn commands(answers: &Starting, policy: &Arc<Policy>) -> Vec<Box<dyn Command>> {
    let mut all: Vec<Box<dyn Command>> = Vec::new();
    for &(node, name, kind) in COMMANDS {
        all.push(Box::new(AdminCommand {
            answers: answers.clone(),
            policy: policy.clone(),
            node,
            name,
            kind,
        }));
    }
    all
}

struct AdminCommand {
    answers: Starting,
    policy: Arc<Policy>,
    node: &'static str,
    name: &'static str,
    kind: Kind,
}

fn required(var: &str, kind: FieldKind, label: &str) -> Field {
    Field::new(var, kind).label(label).required()
}

fn stop_fields() -> Vec<Field> {
    let delay = Field::new(DELAY, FieldKind::ListSingle).label("Delay in seconds");
    let options = ["0", "30", "60", "120", "300"];
    vec![
        options.into_iter().fold(delay, Field::option),
        Field::new(ANNOUNCEMENT, FieldKind::TextMulti).label("Announcement"),
    ]
}

impl AdminCommand {
    /// The sender and its rights, or `None` if it may not use this command. Administrators need a session on this server, and
    /// stopping the server requires administering every host.
    fn caller(&self, request: &Request) -> Option<Caller> {
        let session = request.session.as_ref()?;
        // A session that logged in with a device password must not obtain other credentials. That includes deleting an account,
        // because its name could be registered again.
        let grants_access = [
            Kind::AddUser,
            Kind::DeleteUser,
            Kind::ChangePassword,
            Kind::Edit(lists::ADMINS),
        ];
        if session.device_password().is_some() && grants_access.contains(&self.kind) {
            return None;
        }
        let of_host = |host: &str| Caller::account(session, host, &self.policy);
        let mut caller = of_host(request.to.domain());
        if matches!(self.kind, Kind::Restart | Kind::Shutdown) {
            let mut hosts = request.config.hosts.iter();
            if !hosts.all(|host| of_host(&host.name).hosts.allows(&host.name)) {
                return None;
            }
            caller.hosts = Limit::All;
        }
        Some(caller)
    }

    async fn client(&self, request: &Request) -> Result<Client, Outcome> {
        let caller = self.caller(request);
        let caller = caller.ok_or_else(|| Outcome::Failed("you are not logged in".to_owned()))?;
        Client::connect(self.answers.clone(), caller).await
    }

    /// Runs the command. Both `Ok` and `Err` are sent as the answer; `Err` exists so that a refusal can return early with `?`.
    async fn submit(&self, submission: &Submission<'_>) -> Result<Outcome, Outcome> {
        match self.kind {
            Kind::AddUser => submission.add_user().await,
            Kind::DeleteUser => submission.change_users(None).await,
            Kind::DisableUser => submission.change_users(Some(false)).await,
            Kind::EnableUser => submission.change_users(Some(true)).await,
            Kind::EndSession => submission.end_sessions().await,
            Kind::ChangePassword => submission.change_password().await,
            Kind::Roster => submission.roster().await,
            Kind::LastLogin => submission.last_login().await,
            Kind::Statistics => submission.statistics().await,
            Kind::Count(group) => submission.count(group, self.name).await,
            Kind::List(group) => submission.list(group, self.name).await,
            Kind::Edit(list) => list.submit(submission).await,
            Kind::Announce => submission.announce().await,
            Kind::SetMotd | Kind::EditMotd => {
                submission.set_motd(Some(submission.text(MOTD))).await
            }
            Kind::DeleteMotd => submission.set_motd(None).await,
            Kind::SetWelcome => submission.set_welcome(Some(submission.text(WELCOME))).await,
            Kind::DeleteWelcome => submission.set_welcome(None).await,
            Kind::Restart => submission.stop(true).await,
            Kind::Shutdown => submission.stop(false).await,
        }
    }
}

impl Command for AdminCommand {
    fn node(&self) -> &'static str {
        self.node
    }

    fn name(&self) -> &'static str {
        self.name
    }

    /// Whether the sender administers the host. An account has either all scopes for a host or none, so checking any one operation
    /// is enough here. The command's real operations are authorized when they run.
    fn is_allowed<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            if !self.kind.is_basic() && !request.host().extended_admin_commands {
                return false;
            }
            let host = [request.to.domain()];
            self.caller(request).is_some_and(|caller| {
                authorize(&caller, &UserCount::DECLARATION, &host, &request.config).is_ok()
            })
        })
    }

    fn form(&self) -> Option<Form> {
        let account = || {
            required(
                ACCOUNT,
                FieldKind::JidSingle,
                "The Jabber ID of the account",
            )
        };
        let password = || required(PASSWORD, FieldKind::TextPrivate, "Password");
        let text = |var: &str, label: &str| vec![required(var, FieldKind::TextMulti, label)];
        let fields = match self.kind {
            Kind::AddUser => {
                let verify = required(VERIFY, FieldKind::TextPrivate, "Repeat the password");
                vec![account(), password(), verify]
            }
            Kind::ChangePassword => vec![account(), password()],
            Kind::DeleteUser | Kind::DisableUser | Kind::EnableUser | Kind::EndSession => {
                vec![required(
                    ACCOUNTS,
                    FieldKind::JidMulti,
                    "The Jabber IDs of the accounts",
                )]
            }
            Kind::Roster | Kind::LastLogin => {
                vec![required(
                    ACCOUNTS,
                    FieldKind::JidMulti,
                    "The Jabber ID of one account",
                )]
            }
            Kind::Statistics => vec![account()],
            Kind::List(_) => {
                let field = Field::new(MAX_ITEMS, FieldKind::ListSingle)
                    .label("Maximum number of users to show");
                let options = ["25", "50", "75", "100", "150", "200", "none"];
                vec![options.into_iter().fold(field, Field::option)]
            }
            Kind::Edit(list) => vec![list.field()],
            Kind::Announce => text(ANNOUNCEMENT, "Announcement"),
            Kind::SetMotd | Kind::EditMotd => text(MOTD, "Message of the day"),
            Kind::SetWelcome => text(WELCOME, "Welcome message"),
            Kind::Restart | Kind::Shutdown => stop_fields(),
            Kind::Count(_) | Kind::DeleteMotd | Kind::DeleteWelcome => return None,
        };
        let form = Form::typed(FormKind::Form, ns::ADMIN).title(self.name);
        Some(fields.into_iter().fold(form, Form::with))
    }

    fn prefill<'a>(&'a self, request: &'a Request, mut form: Form) -> BoxFuture<'a, Form> {
        Box::pin(async move {
            if !matches!(self.kind, Kind::EditMotd | Kind::SetWelcome | Kind::Edit(_)) {
                return form;
            }
            // After a failure the form stays empty, and submitting it reports the cause.
            let Ok(client) = self.client(request).await else {
                return form;
            };
            let host = request.to.domain().to_owned();
            if let Kind::Edit(list) = self.kind {
                return list.prefill(&client, host, form).await;
            }
            let texts = client.call(NoticeShow { host }).await.unwrap_or_default();
            let text = match self.kind {
                Kind::EditMotd => texts.motd,
                _ => texts.welcome,
            };
            if let Some((field, text)) = form.fields.last_mut().zip(text) {
                field.values = text.lines().map(str::to_owned).collect();
            }
            form
        })
    }

    fn run<'a>(&'a self, request: &'a Request, form: &'a Form) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let client = match self.client(request).await {
                Ok(client) => client,
                Err(refused) => return refused,
            };
            let submission = Submission {
                client,
                request,
                form,
            };
            let outcome = self
                .submit(&submission)
                .await
                .unwrap_or_else(|refused| refused);
            match (outcome, submission.client.warning()) {
                (Outcome::Done(text), Some(warning)) => Outcome::Done(format!("{text} {warning}")),
                (Outcome::Found(form), Some(warning)) => Outcome::Found(form.instructions(warning)),
                (outcome, _) => outcome,
            }
        })
    }
}
