//! `eider user list`: selects accounts, and prints them as a table or as names for another command.

use std::collections::HashMap;

use clap::Args;
use eider_admin::accounts::date;
use eider_admin::operations::users::UserList;
use eider_admin::protocol::{AccountInfo, Failure};
use eider_xmpp::datetime;

use crate::request::ask;
use crate::{Global, output, parse_duration};

#[derive(Debug, Args)]
pub struct List {
    /// List only the accounts of this host
    #[arg(long)]
    host: Option<String>,
    /// List only accounts whose user name contains this text
    #[arg(long)]
    search: Option<String>,
    /// List only accounts whose user name begins with this text; this is fast with any number of accounts
    #[arg(long)]
    prefix: Option<String>,
    /// List only accounts in whose user name or display name each of these words begins a word; this is fast too
    #[arg(long, conflicts_with = "names")]
    words: Option<String>,
    /// List only accounts created since this time
    #[arg(long, value_name = "TIME", value_parser = time)]
    created_after: Option<String>,
    /// List only accounts created before this time
    #[arg(long, value_name = "TIME", value_parser = time)]
    created_before: Option<String>,
    /// List only accounts that have logged in or out since this time
    #[arg(long, value_name = "TIME", value_parser = time)]
    login_after: Option<String>,
    /// List only accounts created before this time that have neither logged in nor out since
    #[arg(long, value_name = "TIME", value_parser = time)]
    login_before: Option<String>,
    /// List only accounts that have written to too many strangers since this time
    #[arg(long, value_name = "TIME", value_parser = time)]
    limited_after: Option<String>,
    /// List only accounts from this source: local, ldap, sql, command, http, oidc or jwt
    #[arg(long)]
    source: Option<String>,
    /// List only accounts that are disabled for this reason: administrator, source or approval
    #[arg(long, value_name = "REASON")]
    disabled_by: Option<String>,
    /// Print only the addresses, one per line, as `eider user remove -` reads them
    #[arg(long)]
    names: bool,
    /// Continue after this user name, without @ and the host
    #[arg(long, value_name = "NAME", requires = "host")]
    after: Option<String>,
    /// The maximum number of accounts to list per host
    #[arg(long, default_value_t = 10_000)]
    limit: u32,
}

/// Converts an age such as `2h`, or a date, to the XEP-0082 timestamp that the server expects.
pub(crate) fn time(text: &str) -> Result<String, String> {
    if let Ok(age) = parse_duration(text) {
        let then = eider_base::clock::timestamp().minus_seconds(age.as_secs());
        return Ok(date(then.max(eider_storage::Timestamp(0))));
    }
    let forms = [text.to_owned(), format!("{text}T00:00:00Z")];
    let found = forms.into_iter().find(|one| datetime::parse(one).is_ok());
    found.ok_or_else(|| {
        format!("\"{text}\" is not an age such as 2h or 7d, nor a time such as 2026-03-01 or 2026-03-01T12:00:00Z")
    })
}

pub async fn run(global: &Global, list: List) -> Result<(), Failure> {
    let request = UserList {
        host: list.host,
        search: list.search,
        prefix: list.prefix,
        words: list.words,
        created_after: list.created_after,
        created_before: list.created_before,
        login_after: list.login_after,
        login_before: list.login_before,
        limited_after: list.limited_after,
        source: list.source,
        disabled_by: list.disabled_by,
        after: list.after,
        // Request one account more than the limit, to find out whether the list continues.
        limit: list.limit.saturating_add(1),
    };
    let is_filtered = request.has_status_filter() || request.words.is_some();
    let accounts = ask(global, request).await?;
    let accounts = truncate_per_host(accounts, list.limit);
    if list.names {
        for one in &accounts {
            output::line(&one.account);
        }
    } else if global.json {
        for one in &accounts {
            output::json(one);
        }
    } else {
        table(global, &accounts, is_filtered);
    }
    Ok(())
}

/// Keeps the first `limit` accounts of each host, and warns about each host that has more.
fn truncate_per_host(mut accounts: Vec<AccountInfo>, limit: u32) -> Vec<AccountInfo> {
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

fn table(global: &Global, accounts: &[AccountInfo], is_filtered: bool) {
    let row = |one: &AccountInfo| {
        let state = if one.enabled {
            ""
        } else {
            super::login_state(one)
        };
        vec![
            one.account.clone(),
            one.created.clone(),
            one.last_seen.clone().unwrap_or_default(),
            one.source.clone(),
            one.trust.clone(),
            one.name.clone().unwrap_or_default(),
            state.to_owned(),
        ]
    };
    let if_empty = if is_filtered {
        "no account matches".to_owned()
    } else {
        format!(
            "no accounts; create one with: {} user add anna@HOST",
            global.program()
        )
    };
    let heading = [
        "account",
        "created",
        "last seen",
        "source",
        "trust",
        "name",
        "",
    ];
    output::table(
        &heading,
        &Vec::from_iter(accounts.iter().map(row)),
        &if_empty,
    );
}
