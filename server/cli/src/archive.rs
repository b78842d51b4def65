//! `eider archive`: lists the conversations and messages in an account's archive.

use clap::{Args, Subcommand, value_parser};
use eider_admin::operations::archive::{
    ArchiveConversations, ArchiveMessages, ArchivedMessage, Conversation,
};
use eider_admin::operations::conversations::{ConversationEntry, ConversationList};
use eider_admin::protocol::Failure;

use crate::request::ask;
use crate::{Global, output};

/// Read the archived messages of an account
#[derive(Debug, Subcommand)]
pub enum Archive {
    /// List an account's chats and rooms with their unread counts, newest first
    Inbox {
        #[command(flatten)]
        access: Access,
        /// List only those with unread messages
        #[arg(long)]
        unread_only: bool,
        /// Continue after this address
        #[arg(long, value_name = "JID")]
        after: Option<String>,
    },
    /// List the addresses that an account has archived messages with
    Conversations {
        #[command(flatten)]
        access: Access,
        /// Continue after this address
        #[arg(long, value_name = "JID")]
        after: Option<String>,
    },
    /// List the archived messages of an account or a room, oldest first
    Messages(Messages),
}

/// The arguments of all subcommands.
#[derive(Debug, Args)]
pub struct Access {
    /// The account, for example anna@example.org
    account: String,
    /// Why you read the archive; this is recorded in the audit log
    #[arg(long)]
    reason: String,
    /// The maximum number to list, up to 1000
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u32).range(1..=1_000))]
    limit: u32,
}

/// The arguments of `eider archive messages`.
#[derive(Debug, Args)]
pub struct Messages {
    #[command(flatten)]
    access: Access,
    /// List only messages to or from this address
    #[arg(long, value_name = "JID")]
    with: Option<String>,
    /// List only messages at or after this time, for example 2026-03-01T12:00:00Z
    #[arg(long, value_name = "TIME")]
    start: Option<String>,
    /// List only messages at or before this time
    #[arg(long, value_name = "TIME")]
    end: Option<String>,
    /// List only messages that contain all of these words, or words that begin with them; accents are ignored
    #[arg(long, value_name = "WORDS")]
    text: Option<String>,
    /// List only messages of this thread
    #[arg(long, value_name = "ID")]
    thread: Option<String>,
    /// Start with the newest message
    #[arg(long)]
    newest_first: bool,
    /// Continue after this position
    #[arg(long, value_name = "POSITION")]
    after: Option<i64>,
}

pub async fn run(global: &Global, command: Archive) -> Result<(), Failure> {
    match command {
        Archive::Inbox {
            access,
            unread_only,
            after,
        } => inbox(global, access, unread_only, after).await,
        Archive::Conversations { access, after } => conversations(global, access, after).await,
        Archive::Messages(arguments) => messages(global, arguments).await,
    }
}

async fn inbox(
    global: &Global,
    access: Access,
    unread_only: bool,
    after: Option<String>,
) -> Result<(), Failure> {
    let request = ConversationList {
        account: access.account,
        reason: access.reason,
        unread_only: Some(unread_only),
        archived: None,
        after,
        limit: access.limit,
    };
    let page = ask(global, request).await?;
    if global.json {
        page.conversations.iter().for_each(output::json);
    } else {
        let row = |one: &ConversationEntry| {
            vec![one.at.clone(), one.unread.to_string(), one.with.clone()]
        };
        let rows: Vec<_> = page.conversations.iter().map(row).collect();
        output::table(
            &["last message", "unread", "with"],
            &rows,
            "no conversations",
        );
    }
    if page.truncated {
        output::warn(
            "the least recent conversations are left out, because the account has more than a list holds",
        );
    }
    if page.incomplete {
        output::warn(format_args!(
            "the list is incomplete, because an archive database is unavailable"
        ));
    }
    if let Some(next) = page.next {
        output::warn(format_args!("there are more; continue with --after {next}"));
    }
    Ok(())
}

async fn conversations(
    global: &Global,
    access: Access,
    after: Option<String>,
) -> Result<(), Failure> {
    let request = ArchiveConversations {
        account: access.account,
        reason: access.reason,
        after,
        limit: access.limit,
    };
    let found = ask(global, request).await?;
    if global.json {
        found.iter().for_each(output::json);
    } else {
        let row = |one: &Conversation| vec![one.last_message.clone(), one.with.clone()];
        let rows: Vec<_> = found.iter().map(row).collect();
        output::table(&["last message", "with"], &rows, "no conversations");
    }
    if let Some(last) = found.get(access.limit as usize - 1) {
        output::warn(format_args!(
            "there may be more; continue with --after {}",
            last.with
        ));
    }
    Ok(())
}

async fn messages(global: &Global, arguments: Messages) -> Result<(), Failure> {
    let request = ArchiveMessages {
        account: arguments.access.account,
        reason: arguments.access.reason,
        with: arguments.with,
        start: arguments.start,
        end: arguments.end,
        text: arguments.text,
        thread: arguments.thread,
        newest_first: arguments.newest_first.then_some(true),
        after: arguments.after,
        limit: arguments.access.limit,
    };
    let page = ask(global, request).await?;
    if global.json {
        page.messages.iter().for_each(output::json);
    } else {
        let rows: Vec<_> = page.messages.iter().map(row).collect();
        output::table(&["time", "", "address", "text"], &rows, "no messages");
    }
    if let Some(next) = page.next {
        output::warn(format_args!(
            "there may be more; continue with --after {next}"
        ));
    }
    Ok(())
}

fn row(message: &ArchivedMessage) -> Vec<String> {
    let direction = if message.outgoing { "to" } else { "from" };
    // The text comes from a user, and must not control the terminal.
    let text = message
        .body
        .as_deref()
        .unwrap_or("(no text)")
        .replace(char::is_control, " ");
    let mark = if message.deleted { "(deleted) " } else { "" };
    vec![
        message.at.clone(),
        direction.to_owned(),
        message.with.clone(),
        format!("{mark}{text}"),
    ]
}
