//! `eider message`: finds out where a message is.

use clap::Subcommand;
use eider_admin::operations::messages::MessageStatus;
use eider_admin::protocol::Failure;

use crate::request::ask;
use crate::{Global, output};

/// Find out what has become of a message
#[derive(Debug, Subcommand)]
pub enum Message {
    /// Show whether a message is stored, waiting, delivered or refused; shows no text and is audited
    Status {
        /// The account that has sent or should get the message, or a room
        account: String,
        /// The message's id, origin-id or stanza-id
        #[arg(allow_hyphen_values = true)]
        id: String,
        /// The other account, or the room that the message was sent to
        #[arg(long, value_name = "ADDRESS")]
        with: Option<String>,
    },
}

pub async fn run(global: &Global, command: Message) -> Result<(), Failure> {
    let Message::Status { account, id, with } = command;
    let report = ask(global, MessageStatus { account, id, with }).await?;
    if global.json {
        output::json(&report);
        return Ok(());
    }

    let details = [
        ("state", Some(report.state.as_str().to_owned())),
        ("from", report.from),
        ("to", report.to),
        ("time", report.at),
    ];
    for (label, value) in details {
        if let Some(value) = value {
            output::one_line(format_args!("{label:<7}{value}"));
        }
    }
    output::one_line(report.explanation);
    for place in report.not_searched {
        output::one_line(format_args!("Not searched: {place}."));
    }
    Ok(())
}
