//! `eider send`: sends a chat message to a user.

use clap::Args;

use super::request::ask;
use super::{Global, input, output};
use crate::admin::operations::messages::MessageSend;
use crate::admin::protocol::Failure;

/// The arguments of `eider send`.
#[derive(Debug, Args)]
pub struct Message {
    /// The recipient, for example anna@example.org
    to: String,
    /// The text, or - to read it from standard input
    text: String,
    /// The sending account; without it, the message comes from the recipient's host, which must be on this server
    #[arg(long, value_name = "ACCOUNT")]
    from: Option<String>,
}

/// Runs the subcommand.
///
/// # Errors
/// Why it was not done.
pub async fn run(global: &Global, Message { to, text, from }: Message) -> Result<(), Failure> {
    let body = input::text(text)?;
    let sent = ask(global, MessageSend { to, body, from }).await?;
    match global.json {
        true => output::json(&sent),
        false => output::line("the message was sent"),
    }
    Ok(())
}
