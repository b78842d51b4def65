//! `eider send`: sends a message to a user or a room.

use clap::Args;
use eider_admin::operations::messages::MessageSend;
use eider_admin::protocol::Failure;

use crate::request::ask;
use crate::{Global, input, output};

/// The arguments of `eider send`.
#[derive(Debug, Args)]
pub struct Message {
    /// The user or the room, for example anna@example.org or team@conference.example.org
    to: String,
    /// The text, or - to read it from standard input
    #[arg(default_value = "-")]
    text: String,
    /// The sending account; without it, the message comes from the recipient's host, which must be on this server
    #[arg(long, value_name = "ACCOUNT")]
    from: Option<String>,
    /// The sender's nickname in a room; by default, the user name of --from, or the name of the host
    #[arg(long)]
    nick: Option<String>,
}

pub async fn run(global: &Global, message: Message) -> Result<(), Failure> {
    let Message {
        to,
        text,
        from,
        nick,
    } = message;
    let body = input::text(text)?;
    let sent = ask(
        global,
        MessageSend {
            to,
            body,
            from,
            nick,
        },
    )
    .await?;
    output::result(global, &sent, "the message was sent");
    Ok(())
}
