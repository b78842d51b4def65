//! The operation that erases an account.

use serde::{Deserialize, Serialize};

use super::users::{FormerRoom, former_rooms, rooms_owned_alone, without_rooms};
use super::{Context, Declaration, Entry, Needs, Operation, Placement};
use crate::erasure::{Eraser, RoomScope};
use crate::protocol::Failure;

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<UserErase>()];

/// The report's list of the data that is deleted with an account.
const DELETED_DATA: [&str; 4] = [
    "the account, its password, devices and push registrations",
    "its roster, vCard, bookmarks, encryption keys and other private data",
    "its own message archive and uploads; a running server deletes the files shortly",
    "its room memberships and pubsub subscriptions, and the rooms and nodes that only it could use",
];
/// The report's list of the data that an erasure never deletes.
const REMAINING_DATA: [&str; 12] = [
    "its messages in other people's archives, and its address in their rosters, block lists and settings",
    "what other people have written to it or about it, such as quotations and mentions",
    "subjects, settings and ban reasons that it has set in rooms, and its posts and settings in pubsub nodes that others use",
    "what it has set up as an administrator, such as a welcome message",
    "after an import: room messages that came without their sender's address, and its address in the import's records of contacts and rooms",
    "abuse reports, file transfer records, the audit log (including this erasure) and the server's log",
    "for a week, its room nicknames in the spam counters of people who have written to them",
    "messages, notifications and hook events that still wait to be sent",
    "copies on other servers and on users' devices",
    "backups and the database's own logs; Eider erases the account again if a backup is restored",
    "the old SQLite databases that `eider storage copy` has left, or `eider restore --replace` has moved into directories named replaced-TIME, until you delete them",
    "a salted hash of its address, in the list of erased accounts",
];

inputs! {
    /// Erases an account, so that restoring a backup does not bring it back. If it is interrupted, run it again.
    pub struct UserErase {
        /// The account's bare JID. The account need not exist any more.
        pub account: String,
        /// Also erases its messages in the rooms of its own `host`, or of `all` hosts. This needs a running server.
        pub room_messages: Option<RoomScope>,
    }
}

/// The result of an erasure.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Erased {
    /// The account's bare JID.
    pub account: String,
    /// Whether the account still existed.
    pub existed: bool,
    /// The number of erased room messages.
    pub room_messages: u64,
    /// What was deleted.
    pub gone: Vec<String>,
    /// What may still refer to the account.
    pub remains: Vec<String>,
    /// The remaining rooms of which the account was the last owner.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rooms: Vec<FormerRoom>,
}

impl Operation for UserErase {
    type Output = Erased;
    const DECLARATION: Declaration = Declaration::changes("accounts", "user-erase")
        .withholding(without_rooms)
        .freeing_space()
        .on(Placement::Keeper)
        .needs(Needs::Database)
        .title("Erase account")
        .warning(
            "Its contacts, profile, own message archive and files are deleted. Not even a backup can undo this. \
             These stay: its messages in other people's direct chats, and all copies on other servers and on devices. \
             Unless you erase its room messages too, these stay as well, under its name.",
        );
    audit!(account, room_messages);

    fn concerns(&self) -> Vec<&str> {
        match self.room_messages {
            Some(RoomScope::All) => Vec::new(),
            _ => vec![self.account.as_str()],
        }
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (account, scope) = (context.account(&self.account)?, self.room_messages);
        let eraser = Eraser {
            storage: context.commands.storage.clone(),
            changes: context.accounts(),
            rooms: context.live().ok().map(|live| live.rooms.clone()),
        };
        let owned = rooms_owned_alone(context, &account).await;
        super::removed_members::exclude_from_links(context, &account).await?;
        let (existed, done) = eraser.erase(&context.config, &account, scope).await?;
        crate::hosts::follow_removal(context).await;
        if let Ok(live) = context.live() {
            // Shared groups store the account's name until they have removed it from their members' rosters, so wait for that.
            live.groups.wait_until_applied().await;
        }
        tracing::info!(account = account.jid(), "account erased by command");
        let (mut gone, mut remains) = (Vec::new(), Vec::new());
        if existed {
            gone.extend(DELETED_DATA.map(str::to_owned));
        } else {
            gone.push("any sent files that were kept at its removal".to_owned());
        }
        match scope {
            None => remains.push("its messages in rooms, with its address".to_owned()),
            Some(RoomScope::Host) => {
                remains.push("its messages in the rooms of other hosts".to_owned())
            }
            Some(RoomScope::All) => {}
        }
        if scope.is_some() {
            let (messages, rooms) = (done.messages, done.rooms);
            gone.push(format!("its room messages, with their nickname and address (messages: {messages}, rooms: {rooms})"));
        }
        if account.check_is_local(&context.config).is_err() {
            remains.push(
                "its entry in the host's account source, from which the account is created again"
                    .to_owned(),
            );
        }
        remains.extend(REMAINING_DATA.map(str::to_owned));
        let rooms = former_rooms(context, owned).await;
        Ok(Erased {
            rooms,
            account: account.jid(),
            existed,
            room_messages: done.messages,
            gone,
            remains,
        })
    }
}
