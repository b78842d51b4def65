//! `eider token`: creates, lists, adopts and revokes tokens for the HTTP API.

use std::time::Duration;

use clap::Subcommand;
use eider_admin::operations::tokens::{TokenAdd, TokenAdopt, TokenInfo, TokenList, TokenRemove};
use eider_admin::protocol::Failure;

use crate::request::ask;
use crate::{Global, output};

/// Manage tokens for the HTTP API
#[derive(Debug, Subcommand)]
pub enum Token {
    /// Create a token and print it; it cannot be shown again
    Add {
        /// A name for it, which appears in the audit log
        name: String,
        /// What it may do, for example accounts:read; `all` and `all:read` include everything except archive:read
        #[arg(
            long = "scope",
            value_name = "SCOPE",
            required = true,
            value_delimiter = ','
        )]
        scopes: Vec<String>,
        /// Limit it to this host; can be repeated
        #[arg(long = "host", value_name = "HOST")]
        hosts: Vec<String>,
        /// How long it is valid, for example 12h or 90d; the default is one year
        #[arg(long, value_name = "DURATION", value_parser = crate::parse_duration)]
        valid_for: Option<Duration>,
    },
    /// List the tokens, without their secrets
    List {
        /// List only the tokens that are limited to this host alone
        #[arg(long)]
        host: Option<String>,
    },
    /// Take over a token that somebody else created; a paused token works again
    Adopt {
        /// Its name
        name: String,
        /// Only if the token is limited to this host alone; required if you administer only this host
        #[arg(long)]
        host: Option<String>,
    },
    /// Revoke a token, with immediate effect on all members
    Remove {
        /// Its name
        name: String,
        /// Only if the token is limited to this host alone; required if you administer only this host
        #[arg(long)]
        host: Option<String>,
    },
}

/// Runs the subcommand.
///
/// # Errors
/// If the arguments are wrong, or the server or the database fails.
pub async fn run(global: &Global, command: Token) -> Result<(), Failure> {
    match command {
        Token::Add {
            name,
            scopes,
            hosts,
            valid_for,
        } => {
            let valid_seconds = valid_for.map(|time| time.as_secs());
            let new = ask(
                global,
                TokenAdd {
                    name,
                    scopes,
                    hosts,
                    valid_seconds,
                },
            )
            .await?;
            if global.json {
                output::json(&new);
            } else {
                // Only the token goes to standard output, so that it can be redirected to a file.
                output::line(&new.token);
                output::note(format_args!(
                    "The token expires at {}, and cannot be shown again.",
                    new.info.expires
                ));
            }
        }
        Token::List { host } => {
            let tokens = ask(
                global,
                TokenList {
                    host,
                    after: None,
                    limit: None,
                },
            )
            .await?;
            if global.json {
                tokens.iter().for_each(output::json);
            } else {
                print_table(tokens);
            }
        }
        Token::Adopt { name, host } => {
            let summary = format!("the token {name} is now yours");
            let adopted = ask(global, TokenAdopt { name, host }).await?;
            output::result(global, &adopted, summary);
        }
        Token::Remove { name, host } => {
            let summary = format!(
                "the token {name} was revoked; its links have ended, and its hooks are paused"
            );
            let removed = ask(global, TokenRemove { name, host }).await?;
            output::result(global, &removed, summary);
        }
    }
    Ok(())
}

fn print_table(tokens: Vec<TokenInfo>) {
    let row = |token: TokenInfo| {
        let hosts = if token.hosts.is_empty() {
            "all".to_owned()
        } else {
            token.hosts.join(",")
        };
        let created_by = match token.pause_reason {
            Some(reason) => format!("{} (paused: {reason})", token.created_by),
            None => token.created_by,
        };
        vec![
            token.name,
            token.scopes.join(","),
            hosts,
            token.expires,
            created_by,
        ]
    };
    let rows: Vec<_> = tokens.into_iter().map(row).collect();
    output::table(
        &["name", "scopes", "hosts", "expires", "created by"],
        &rows,
        "no tokens",
    );
}
