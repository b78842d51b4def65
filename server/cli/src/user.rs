//! `eider user`: creates, changes, lists and removes accounts.

mod bulk;
mod erase;
mod list;
mod policy;
mod profile;
mod quota;
mod spreadsheet;
mod strangers;
mod unread;

use std::time::Duration;

use clap::{Args, Subcommand};
use eider_admin::account_status::TrustLevel;
use eider_admin::operations::devices::UserRevokeTokens;
use eider_admin::operations::invitations::{InvitationReset, UserRelease};
use eider_admin::operations::retraction::RoomRetract;
use eider_admin::operations::users::{
    FormerRoom, UserAdd, UserEnable, UserPasswd, UserRemove, UserSet, UserShow, inherited_rights,
};
use eider_admin::protocol::{AccountInfo, Count, Failure, FailureKind};

use self::bulk::Accounts;
pub(crate) use self::list::time;
use crate::password::PasswordSource;
use crate::request::ask;
use crate::{Global, invite, output, session};

/// Manage user accounts
#[derive(Debug, Subcommand)]
pub enum User {
    /// Create an account
    Add {
        /// The account, for example anna@example.org
        account: String,
        #[command(flatten)]
        password: PasswordSource,
        /// Set no password, because the host's account source authenticates the user
        #[arg(long, conflicts_with = "password_file")]
        from_source: bool,
    },
    /// Change an account's password and close its sessions
    Passwd {
        /// The account, for example anna@example.org
        account: String,
        #[command(flatten)]
        password: PasswordSource,
    },
    /// Create a link with which the user sets a new password
    ///
    /// The old password works until the link is used. A new link replaces the account's earlier one.
    Reset {
        /// The account, for example anna@example.org
        account: String,
        /// How long the link is valid, for example 30m or 3d; the default is `invitations.reset_valid_hours`
        #[arg(long, value_name = "DURATION", value_parser = crate::parse_duration)]
        valid_for: Option<Duration>,
    },
    /// Remove an account with its roster and archive, and the rooms and pubsub nodes that only it could use
    ///
    /// Members-only rooms without another member, and nodes without another owner or publisher, are deleted unless they hold
    /// other people's messages or posts. Other users' archives, other rooms and nodes, and abuse reports keep what the account
    /// sent to them. Its sent files, and its nodes with posts that have other subscribers or members, stay too, until
    /// `eider user erase`.
    Remove {
        #[command(flatten)]
        accounts: Accounts,
        /// Clean up after a spammer: retract its messages in rooms, and empty those that still wait for strangers on this server
        #[arg(long)]
        retract: bool,
    },
    /// Erase an account for good, and show what is gone and what remains
    ///
    /// This deletes everything that `eider user remove` does, and also the files that the account has sent. The account is erased
    /// again if a backup that has it is restored.
    Erase(erase::Erase),
    /// Delete an account's archived messages, except undelivered ones
    ClearHistory {
        /// The account, for example anna@example.org
        account: String,
    },
    /// Create accounts, set their names and add them to groups, from an .xlsx or CSV file
    Import(spreadsheet::Import),
    /// Print a host's accounts with their names and groups as CSV
    Export(spreadsheet::Export),
    /// Release the name of a removed account, so that it can be registered again
    ///
    /// Contacts and rooms on other servers may take its next owner for the previous one.
    Release(Release),
    /// List accounts
    ///
    /// A TIME is an age such as 2h or 30d, or a time in UTC such as 2026-03-01 or 2026-03-01T12:00:00Z.
    List(Box<list::List>),
    /// Change an account's trust, or whom it may talk to
    Set {
        /// The account, for example anna@example.org
        account: String,
        /// Which limits apply to what it sends to strangers; a trusted account has none
        #[arg(long, required_unless_present = "talks_to")]
        trust: Option<TrustLevel>,
        /// everyone, host (its own), server (all hosts), domains separated by commas (and its own host), or default
        #[arg(long, value_name = "POLICY")]
        talks_to: Option<String>,
    },
    /// Show or change an account's display name, email address and telephone number
    Profile(profile::Profile),
    /// Show or change whom the accounts of a host or a group may talk to by default
    Policy(policy::Policy),
    /// Show or change an account's upload and transfer quotas, and show its credit
    Quota(quota::Quota),
    /// Change an account's prepaid transfer credit, which is used once its monthly quota is spent
    Credit(quota::Credit),
    /// Count an account's unread messages, without reading them
    Unread {
        /// The account, for example anna@example.org
        account: String,
    },
    /// Show an account and its sessions
    Show {
        /// The account, for example anna@example.org
        account: String,
    },
    /// Give an account, with its data, to the person who has its name in the account source now
    ///
    /// Use this if a user's entry was created again, or the whole directory was rebuilt. With OpenID Connect, the account goes to
    /// the next person who signs in with its name.
    Rebind {
        /// An account such as anna@example.org, or a host for its enabled accounts and its groups
        target: String,
        /// For a host: also rebind disabled accounts, which may be those of people who have left
        #[arg(long)]
        include_disabled: bool,
    },
    /// Refuse the JWTs that have been issued for a user, and close the user's sessions
    RevokeTokens {
        /// The account, for example anna@example.org
        account: String,
    },
    /// List the new accounts that have contacted the most strangers in the last 24 hours
    Strangers {
        /// The host, for example example.org
        host: String,
    },
    /// Look a user up in the host's account source, and show each step
    ///
    /// This creates no account, and also works while the server is stopped.
    Test {
        /// The account, for example anna@example.org
        account: String,
        /// Also check a password
        #[arg(long)]
        with_password: bool,
        #[command(flatten)]
        password: PasswordSource,
    },
    /// Block logins to an account and close its sessions; its data is kept
    Disable(Accounts),
    /// Allow logins to a disabled account again
    Enable {
        #[command(flatten)]
        accounts: Accounts,
        /// Enable it even if its host must stop offering SCRAM mechanisms for which the account has no keys
        #[arg(long)]
        withdraw_mechanisms: bool,
    },
}

#[derive(Debug, Args)]
pub struct Release {
    /// The removed account, for example anna@example.org
    account: String,
    /// Give its next owner the rights that the configuration gives this address, for example in a host's admins
    #[arg(long)]
    with_rights: bool,
}

pub async fn run(global: &Global, command: User) -> Result<(), Failure> {
    match command {
        User::Add {
            account,
            password,
            from_source,
        } => add(global, account, (!from_source).then_some(password)).await,
        User::Passwd { account, password } => {
            let password = password.read(&account)?;
            let request = UserPasswd {
                account: account.clone(),
                password,
            };
            let closed: Count = ask(global, request).await?;
            report(global, &closed, || {
                format!(
                    "{account} has a new password; sessions closed: {}",
                    closed.count
                )
            })
        }
        User::Reset { account, valid_for } => reset(global, account, valid_for).await,
        User::Remove { accounts, retract } => remove(global, accounts, retract).await,
        User::ClearHistory { account } => crate::clear_history::user(global, account).await,
        User::Profile(profile) => profile::run(global, profile).await,
        User::Policy(policy) => policy::run(global, policy).await,
        User::Quota(quota) => quota::run(global, quota).await,
        User::Credit(credit) => quota::change_credit(global, credit).await,
        User::Unread { account } => unread::run(global, account).await,
        User::Erase(erase) => erase::run(global, erase).await,
        User::Import(import) => spreadsheet::import(global, import).await,
        User::Export(export) => spreadsheet::export(global, export).await,
        User::Release(arguments) => release(global, arguments).await,
        User::List(list) => list::run(global, *list).await,
        User::Set {
            account,
            trust,
            talks_to,
        } => {
            let request = UserSet {
                account,
                trust,
                talks_to,
            };
            set(global, request).await
        }
        User::Rebind {
            target,
            include_disabled,
        } => crate::source::rebind(global, target, include_disabled).await,
        User::RevokeTokens { account } => revoke_tokens(global, account).await,
        User::Strangers { host } => strangers::run(global, host).await,
        User::Test {
            account,
            with_password,
            password,
        } => crate::source::test(global, account, with_password, &password).await,
        User::Show { account } => {
            let info: AccountInfo = ask(global, UserShow { account }).await?;
            show(global, &info);
            Ok(())
        }
        User::Disable(accounts) => enable(global, accounts, false, false).await,
        User::Enable {
            accounts,
            withdraw_mechanisms,
        } => enable(global, accounts, true, withdraw_mechanisms).await,
    }
}

async fn add(
    global: &Global,
    account: String,
    password: Option<PasswordSource>,
) -> Result<(), Failure> {
    let password = password.map(|source| source.read(&account)).transpose()?;
    let info: AccountInfo = ask(global, UserAdd { account, password }).await?;
    let mut state = "and can log in";
    if !info.enabled {
        state = "but is disabled until you run `eider user enable`";
    }
    if info.disabled_by.as_deref() == Some("approval") {
        let reason = inherited_rights(&info.account);
        let hint = reason.hint.unwrap_or_default();
        output::warn(format_args!("{}; {hint}", reason.what));
    }
    report(global, &info, || {
        format!("{} was created {state}", info.account)
    })
}

async fn reset(global: &Global, account: String, valid: Option<Duration>) -> Result<(), Failure> {
    let request = InvitationReset {
        account,
        valid_seconds: valid.map(|time| time.as_secs()),
    };
    invite::create(global, request).await
}

async fn release(global: &Global, arguments: Release) -> Result<(), Failure> {
    let account = arguments.account;
    let request = UserRelease {
        account: account.clone(),
        with_rights: arguments.with_rights.then_some(true),
    };
    let released = ask(global, request).await?;
    report(global, &released, || {
        format!("the name {account} was released")
    })
}

async fn revoke_tokens(global: &Global, account: String) -> Result<(), Failure> {
    let request = UserRevokeTokens {
        account: account.clone(),
    };
    let closed = ask(global, request).await?;
    report(global, &closed, || {
        format!("the tokens of {account} were revoked")
    })
}

async fn set(global: &Global, request: UserSet) -> Result<(), Failure> {
    let info = ask(global, request).await?;
    let (account, trust, talks_to) = (&info.account, &info.trust, &info.talks_to);
    report(global, &info, || {
        format!("{account} is {trust}, and talks to: {talks_to}")
    })
}

async fn remove(global: &Global, accounts: Accounts, retract: bool) -> Result<(), Failure> {
    let done = |count: u64| format!("was removed; sessions closed: {count}");
    let change = async |account: String| {
        if retract {
            retract_in_rooms(global, &account).await?;
        }
        let request = UserRemove {
            account,
            withdraw_messages: retract.then_some(true),
        };
        let removed = ask(global, request).await?;
        name_rooms(&removed.rooms);
        Ok::<Count, Failure>(Count {
            count: removed.count,
        })
    };
    accounts.each(global, done, change).await
}

/// Says what has become of the rooms that have lost their last owner.
fn name_rooms(rooms: &[FormerRoom]) {
    for FormerRoom { room, owner } in rooms {
        match owner {
            Some(owner) => output::note(format_args!("{room} is now owned by its admin {owner}")),
            None => output::warn(format_args!(
                "{room} has no owner now; name one with: eider room set {room} --owner ACCOUNT"
            )),
        }
    }
}

/// Disables an account and retracts its messages in rooms. This precedes the removal, so that an interrupted command can be
/// repeated.
async fn retract_in_rooms(global: &Global, account: &str) -> Result<(), Failure> {
    let disable = UserEnable {
        account: account.to_owned(),
        enabled: false,
        withdraw_mechanisms: None,
    };
    ask(global, disable).await?;
    let request = |host: Option<&str>| RoomRetract {
        sender: account.to_owned(),
        host: host.map(str::to_owned),
        reason: Some("spam".to_owned()),
    };
    let done = match ask(global, request(None)).await {
        // An administrator of a single host may only change that host's rooms, so try again with just those.
        Err(failure) if failure.kind == FailureKind::Forbidden => {
            ask(global, request(account.rsplit('@').next())).await?
        }
        done => done?,
    };
    if done.messages > 0 && !global.json {
        output::line(format_args!(
            "{account}: messages retracted in rooms: {}",
            done.messages
        ));
    }
    Ok(())
}

async fn enable(
    global: &Global,
    accounts: Accounts,
    enabled: bool,
    withdraw: bool,
) -> Result<(), Failure> {
    let done = |count: u64| {
        if enabled {
            "is enabled and can log in".to_owned()
        } else {
            format!("is disabled; sessions closed: {count}")
        }
    };
    let change = async |account: String| {
        let request = UserEnable {
            account,
            enabled,
            withdraw_mechanisms: withdraw.then_some(true),
        };
        ask(global, request).await
    };
    accounts.each(global, done, change).await
}

fn report(
    global: &Global,
    value: &impl serde::Serialize,
    text: impl Fn() -> String,
) -> Result<(), Failure> {
    output::result(global, value, text());
    Ok(())
}

fn login_state(info: &AccountInfo) -> &'static str {
    match info.disabled_by.as_deref() {
        _ if info.enabled => "allowed",
        Some("approval") => "awaiting approval",
        Some("source") => "disabled by its source",
        _ => "disabled",
    }
}

fn show(global: &Global, info: &AccountInfo) {
    if global.json {
        return output::json(info);
    }
    output::line(format_args!("account    {}", info.account));
    if let Some(name) = &info.name {
        output::line(format_args!("name       {name}"));
    }
    output::line(format_args!("login      {}", login_state(info)));
    output::line(format_args!("source     {}", info.source));
    output::line(format_args!("trust      {}", info.trust));
    if let Some(limited) = &info.limited {
        output::line(format_args!("limited    {limited}"));
    }
    output::line(format_args!("talks to   {}", info.talks_to));
    output::line(format_args!("created    {}", info.created));
    let last_login = info.last_login.as_deref().unwrap_or("not recorded");
    output::line(format_args!("last login {last_login}"));
    output::line(format_args!(
        "last seen  {}",
        info.last_seen.as_deref().unwrap_or("never")
    ));
    output::line("");
    session::list(global, &info.sessions);
}
