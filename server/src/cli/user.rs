//! `eider user`: creates, changes, lists and removes accounts.

use std::collections::HashMap;
use std::time::Duration;

use clap::Subcommand;

use super::password::PasswordSource;
use super::request::ask;
use super::{Global, invite, output, session};
use crate::admin::operations::invitations::InvitationReset;
use crate::admin::operations::users::{
    UserAdd, UserEnable, UserList, UserPasswd, UserRemove, UserShow,
};
use crate::admin::protocol::{AccountInfo, Count, Failure};

/// Manage user accounts
#[derive(Debug, Subcommand)]
pub enum User {
    /// Create an account
    Add {
        /// The account, for example anna@example.org
        account: String,
        #[command(flatten)]
        password: PasswordSource,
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
        #[arg(long, value_name = "DURATION", value_parser = super::span)]
        valid_for: Option<Duration>,
    },
    /// Remove an account with its roster, archive and files, and the rooms and pubsub nodes that only it could use
    ///
    /// Members-only rooms without another member, and nodes without another owner or publisher, are deleted. Other users'
    /// archives, other rooms and nodes, and abuse reports keep what the account sent to them.
    Remove {
        /// The account, for example anna@example.org
        account: String,
    },
    /// List accounts
    List {
        /// List only the accounts of this host
        #[arg(long)]
        host: Option<String>,
        /// List only accounts whose user name contains this text
        #[arg(long)]
        search: Option<String>,
        /// List only accounts whose user name begins with this text; this is fast with any number of accounts
        #[arg(long)]
        prefix: Option<String>,
        /// Continue after this user name, without @ and the host
        #[arg(long, value_name = "NAME", requires = "host")]
        after: Option<String>,
        /// The maximum number of accounts to list per host
        #[arg(long, default_value_t = 10_000)]
        limit: u32,
    },
    /// Show an account and its sessions
    Show {
        /// The account, for example anna@example.org
        account: String,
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
    Disable {
        /// The account, for example anna@example.org
        account: String,
    },
    /// Allow logins to a disabled account again
    Enable {
        /// The account, for example anna@example.org
        account: String,
    },
}

/// Runs the subcommand.
///
/// # Errors
/// Why it was not done.
pub async fn run(global: &Global, command: User) -> Result<(), Failure> {
    match command {
        User::Add { account, password } => {
            let password = password.read(&account)?;
            let info: AccountInfo = ask(global, UserAdd { account, password }).await?;
            report(global, &info, || {
                format!("{} was created and can log in", info.account)
            })
        }
        User::Passwd { account, password } => {
            let password = password.read(&account)?;
            let request = UserPasswd {
                account: account.clone(),
                password,
            };
            let ended: Count = ask(global, request).await?;
            report(global, &ended, || {
                format!(
                    "{account} has a new password; sessions closed: {}",
                    ended.count
                )
            })
        }
        User::Reset { account, valid_for } => {
            let valid_seconds = valid_for.map(|time| time.as_secs());
            invite::create(
                global,
                InvitationReset {
                    account,
                    valid_seconds,
                },
            )
            .await
        }
        User::Remove { account } => remove(global, account).await,
        User::List {
            host,
            search,
            prefix,
            after,
            limit,
        } => {
            let request = UserList {
                host,
                search,
                prefix,
                after,
                // One more shows whether the list is complete.
                limit: limit.saturating_add(1),
            };
            list(global, &limited(ask(global, request).await?, limit));
            Ok(())
        }
        User::Test {
            account,
            with_password,
            password,
        } => super::source::test(global, account, with_password, &password).await,
        User::Show { account } => {
            let info: AccountInfo = ask(global, UserShow { account }).await?;
            show(global, &info);
            Ok(())
        }
        User::Disable { account } => enable(global, account, false).await,
        User::Enable { account } => enable(global, account, true).await,
    }
}

async fn remove(global: &Global, account: String) -> Result<(), Failure> {
    let request = UserRemove {
        account: account.clone(),
    };
    let ended: Count = ask(global, request).await?;
    report(global, &ended, || {
        format!("{account} was removed; sessions closed: {}", ended.count)
    })
}

async fn enable(global: &Global, account: String, enabled: bool) -> Result<(), Failure> {
    let request = UserEnable {
        account: account.clone(),
        enabled,
    };
    let ended: Count = ask(global, request).await?;
    report(global, &ended, || match enabled {
        true => format!("{account} is enabled and can log in"),
        false => format!("{account} is disabled; sessions closed: {}", ended.count),
    })
}

fn report(
    global: &Global,
    value: &impl serde::Serialize,
    text: impl Fn() -> String,
) -> Result<(), Failure> {
    if global.json {
        output::json(value);
    } else {
        output::line(format_args!("{}", text()));
    }
    Ok(())
}

/// Keeps the first `limit` accounts of each host, and warns about each host that has more.
fn limited(mut accounts: Vec<AccountInfo>, limit: u32) -> Vec<AccountInfo> {
    let mut counts = HashMap::<String, u32>::new();
    accounts.retain(|info| {
        let host = info.account.rsplit('@').next().unwrap_or_default();
        let count = counts.entry(host.to_owned()).or_default();
        *count += 1;
        if *count > limit {
            output::warn(format_args!(
                "{host} has more accounts than the {limit} shown; raise --limit"
            ));
        }
        *count <= limit
    });
    accounts
}

fn list(global: &Global, accounts: &[AccountInfo]) {
    if global.json {
        for account in accounts {
            output::json(account);
        }
        return;
    }
    let rows: Vec<_> = accounts
        .iter()
        .map(|a| {
            let state = if a.enabled { "" } else { "disabled" };
            let last = a.last_seen.clone().unwrap_or_default();
            vec![a.account.clone(), a.created.clone(), last, state.to_owned()]
        })
        .collect();
    let none = format!(
        "no accounts; create one with: {} user add anna@HOST",
        global.program()
    );
    output::table(&["account", "created", "last seen", ""], &rows, &none);
}

fn show(global: &Global, info: &AccountInfo) {
    if global.json {
        return output::json(info);
    }
    output::line(format_args!("account    {}", info.account));
    output::line(format_args!(
        "login      {}",
        if info.enabled { "allowed" } else { "disabled" }
    ));
    output::line(format_args!("created    {}", info.created));
    output::line(format_args!(
        "last seen  {}",
        info.last_seen.as_deref().unwrap_or("never")
    ));
    output::line("");
    session::list(global, &info.sessions);
}
