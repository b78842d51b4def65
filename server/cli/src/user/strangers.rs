//! `eider user strangers`: lists the accounts that have used the spam limit that a host's new accounts share.

use eider_admin::operations::strangers::UserStrangers;
use eider_admin::protocol::Failure;

use crate::request::ask;
use crate::{Global, output};

pub async fn run(global: &Global, host: String) -> Result<(), Failure> {
    let counts = ask(global, UserStrangers { host }).await?;
    if global.json {
        counts.iter().for_each(output::json);
        return Ok(());
    }
    let rows = counts.into_iter().map(|one| {
        let account = one.account.unwrap_or_else(|| "(removed)".to_owned());
        vec![account, one.strangers.to_string()]
    });
    let none = "no new account has contacted a stranger in the last 24 hours";
    output::table(&["ACCOUNT", "STRANGERS"], &Vec::from_iter(rows), none);
    Ok(())
}
