//! `eider user strangers`: lists the new accounts that have written to strangers, that is, to people who are not their contacts.
//! The new accounts of a host share one spam limit for that.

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
