//! `eider user unread`: counts an account's unread messages.

use eider_admin::operations::conversations::UserUnread;
use eider_admin::protocol::Failure;

use crate::request::ask;
use crate::{Global, output};

pub async fn run(global: &Global, account: String) -> Result<(), Failure> {
    let counts = ask(global, UserUnread { account }).await?;
    if global.json {
        output::json(&counts);
        return Ok(());
    }

    output::line(format_args!("unread messages: {}", counts.unread));
    output::line(format_args!("in chats: {}", counts.in_chats));
    for room in &counts.rooms {
        output::line(format_args!("in {}: {}", room.room, room.unread));
    }
    if counts.incomplete {
        output::warn("the numbers may be wrong, because an archive database is unavailable");
    }
    Ok(())
}
