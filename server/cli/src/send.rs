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
    /// The message's id; by default, a random one
    #[arg(long)]
    id: Option<String>,
    /// Attach the file at this URL; the text can then be ""
    #[arg(long, value_name = "URL")]
    attachment: Option<String>,
    /// The name of the attached file
    #[arg(long, value_name = "NAME", requires = "attachment")]
    attachment_name: Option<String>,
    /// Its media type, for example image/jpeg
    #[arg(long, value_name = "TYPE", requires = "attachment")]
    attachment_type: Option<String>,
    /// Its size in bytes
    #[arg(long, value_name = "BYTES", requires = "attachment")]
    attachment_size: Option<u64>,
    /// A JSON object for apps and hooks; the text can then be ""
    #[arg(long, value_name = "JSON")]
    data: Option<String>,
    /// Edit the sender's earlier message with this id
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    replace: Option<String>,
    /// Retract the sender's earlier message with this id or, in a room, this stanza-id; the text can then be ""
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    retract: Option<String>,
    /// Additional child elements
    #[arg(long)]
    xml: Option<String>,
}

pub async fn run(global: &Global, message: Message) -> Result<(), Failure> {
    let request = MessageSend {
        to: message.to,
        body: input::text(message.text)?,
        from: message.from,
        nick: message.nick,
        id: message.id,
        attachment: message.attachment,
        attachment_name: message.attachment_name,
        attachment_type: message.attachment_type,
        attachment_size: message.attachment_size,
        data: input::data(message.data.as_deref())?,
        replace: message.replace,
        retract: message.retract,
        xml: message.xml,
        notify: None,
        attempt: None,
    };
    let sent = ask(global, request).await?;
    output::result(global, &sent, "the message was sent");
    Ok(())
}
