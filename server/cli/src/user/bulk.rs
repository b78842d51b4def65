//! Applies a command to several accounts, whose names can come from standard input.

use std::io::Read as _;

use clap::Args;
use eider_admin::protocol::{Count, Failure, FailureKind};
use eider_xmpp::jid::BareJid;
use serde_json::json;

use crate::{Global, output};

/// The most that is read from standard input.
const INPUT_BYTES_MAX: u64 = 16 << 20;

#[derive(Debug, Args)]
pub struct Accounts {
    /// The accounts, for example anna@example.org; `-` reads them from standard input, one per line
    #[arg(required = true, value_name = "ACCOUNT")]
    accounts: Vec<String>,
}

/// Reads the account addresses from standard input. All are validated first, so that wrong input changes nothing.
fn read_names() -> Result<Vec<String>, Failure> {
    let mut bytes = Vec::new();
    let mut input = std::io::stdin().take(INPUT_BYTES_MAX + 1);
    let unreadable = |why: String| Failure::usage(format!("cannot read standard input: {why}"));
    let read = input.read_to_end(&mut bytes);
    if read.map_err(|error| unreadable(error.to_string()))? as u64 > INPUT_BYTES_MAX {
        return Err(Failure::usage("standard input is longer than 16 MiB"));
    }
    let text = eider_base::text::decode(bytes).map_err(unreadable)?;
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let name = |line: &str| match BareJid::parse(&eider_admin::address::normal_form(line)) {
        Ok(jid) if jid.localpart().is_some() => Ok(line.to_owned()),
        _ => Err(Failure::usage(format!(
            "{line:?} is not an account address; nothing was changed"
        ))
        .hint("give one address per line, as `eider user list --names` prints them")),
    };
    lines.map(name).collect()
}

impl Accounts {
    /// Applies `change` to each account. `done` formats the success message from the number of closed sessions. If there are
    /// several accounts, missing ones are skipped and reported at the end. Any other failure stops the command.
    pub async fn each(
        self,
        global: &Global,
        done: impl Fn(u64) -> String,
        change: impl AsyncFn(String) -> Result<Count, Failure>,
    ) -> Result<(), Failure> {
        let is_stdin = self.accounts == ["-"];
        let is_single = !is_stdin && self.accounts.len() == 1;
        let accounts = if is_stdin {
            read_names()?
        } else {
            self.accounts
        };
        let mut missing = 0;
        for account in accounts {
            match change(account.clone()).await {
                Ok(closed) if !global.json => {
                    output::line(format_args!("{account} {}", done(closed.count)));
                }
                Ok(closed) if is_single => output::json(&closed),
                Ok(closed) => output::json(&json!({ "account": account, "count": closed.count })),
                Err(failure) if !is_single && failure.kind == FailureKind::NotFound => {
                    output::warn(format_args!("{}", failure.what));
                    missing += 1;
                }
                Err(failure) => return Err(failure),
            }
        }
        if missing > 0 {
            let what = format!("accounts that were not found: {missing}");
            return Err(Failure::new(FailureKind::NotFound, what));
        }
        Ok(())
    }
}
