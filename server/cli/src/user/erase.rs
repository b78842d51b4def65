//! `eider user erase`: erases an account, and prints what is gone and what remains.

use clap::Args;
use eider_admin::erasure::RoomScope;
use eider_admin::operations::erasure::UserErase;
use eider_admin::protocol::{Failure, FailureKind};

use crate::request::ask;
use crate::{Global, output};

#[derive(Debug, Args)]
pub struct Erase {
    /// The account, for example anna@example.org; it may have been removed already
    account: String,
    /// Also erase its messages in rooms, with their nickname and address; the server must be running
    #[arg(long)]
    room_messages: bool,
}

pub async fn run(global: &Global, erase: Erase) -> Result<(), Failure> {
    let request = |scope| UserErase {
        account: erase.account.clone(),
        room_messages: erase.room_messages.then_some(scope),
    };
    let erased = match ask(global, request(RoomScope::All)).await {
        // An administrator of a single host may only change that host's rooms, so try again with just those.
        Err(failure) if erase.room_messages && failure.kind == FailureKind::Forbidden => {
            ask(global, request(RoomScope::Host)).await?
        }
        erased => erased?,
    };
    if global.json {
        output::json(&erased);
        return Ok(());
    }
    super::name_rooms(&erased.rooms);
    let account = &erased.account;
    output::line(if erased.existed {
        format!("{account} was erased")
    } else {
        format!("there is no account {account}; if a backup has it, a restore erases it")
    });
    for (heading, items) in [("Gone:", &erased.gone), ("Remains:", &erased.remains)] {
        if !items.is_empty() {
            output::line(heading);
        }
        for item in items {
            output::line(format_args!("  {item}"));
        }
    }
    Ok(())
}
