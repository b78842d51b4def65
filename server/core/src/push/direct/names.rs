//! Looks up the names that a direct notification shows: the name of the chat, and in a group chat that of the message's author.

use std::sync::Arc;

use eider_storage::{Error, StoredName};
use eider_xmpp::jid::{BareJid, Jid};
use quick_cache::sync::Cache;

use super::jwt;
use crate::conversations::Conversations;
use crate::names;
use crate::push::summary::Summary;

/// Longer names are cut to this many characters.
const NAME_MAX: usize = 64;
const CACHED_MESSAGES_MAX: usize = 256;

/// The names that the recipient of a notification may see.
#[derive(Default)]
pub(super) struct Names {
    chat: Option<String>,
    author: Option<String>,
}

impl Names {
    /// The name of the chat, or else its address.
    pub fn title(&self, summary: &Summary) -> String {
        shorten(self.chat.as_deref().unwrap_or(summary.sender.bare_str()))
    }

    /// The name of the person who wrote a group chat message, or else their nickname. `None` for any other event.
    pub fn author(&self, summary: &Summary) -> Option<String> {
        let nick = summary.sender.resource().filter(|_| summary.is_group)?;
        // The host's own messages have its name as their nickname.
        let host = summary
            .sender
            .domain()
            .split_once('.')
            .map(|(_, host)| host);
        if summary.message.author.is_none() && host == Some(nick) {
            return None;
        }

        Some(shorten(self.author.as_deref().unwrap_or(nick)))
    }
}

fn shorten(name: &str) -> String {
    name.chars()
        .filter(|c| !c.is_control())
        .take(NAME_MAX)
        .collect()
}

/// Identifies a group chat message by its sender and its time (`at`). `minute` is the current minute, so that a notification that
/// is retried later misses the cache and gets current names.
#[derive(Clone, PartialEq, Eq, Hash)]
struct MessageKey {
    sender: Jid,
    at: i64,
    minute: i64,
}

/// The stored names for recent group chat messages, so that a message costs one query however many devices it wakes.
pub(super) struct NameCache(Cache<MessageKey, Arc<Vec<StoredName>>>);

impl NameCache {
    pub fn new() -> NameCache {
        NameCache(Cache::new(CACHED_MESSAGES_MAX))
    }

    /// Reads the names that one recipient may see. There are none if its account no longer exists.
    pub async fn read(
        &self,
        conversations: &Conversations,
        recipient: &BareJid,
        summary: &Summary,
    ) -> Result<Names, Error> {
        let accounts = &*conversations.accounts;
        let mut found = Names::default();
        let Some(viewer) = accounts.load(recipient).await? else {
            return Ok(found);
        };
        let chat = summary.sender.bare_str();
        let mut addresses = vec![chat.to_owned()];
        addresses.extend(summary.message.author.iter().map(BareJid::to_string));
        let query = async {
            // Names from the recipient's roster are not used for a group chat message. The result of the query is then the same
            // for all recipients, and can be cached.
            let roster = (!summary.is_group).then_some(viewer.id);
            let stored = accounts.storage().profile_names(roster, &addresses);
            stored.await.map(Arc::new)
        };
        let all = if summary.is_group {
            let key = MessageKey {
                sender: summary.sender.clone(),
                at: summary.at,
                minute: jwt::now() / 60,
            };
            self.0.get_or_insert_async(&key, query).await?
        } else {
            query.await?
        };
        // The author of a message in a private room and its recipient are fellow members, which needs no query.
        let is_among_fellows = summary.is_group
            && all.iter().any(|stored| stored.is_restricted)
            && all.iter().any(names::is_private_room);
        for stored in all.iter() {
            let is_withheld =
                !is_among_fellows && names::is_withheld(conversations, &viewer, stored).await?;
            let name = names::choose(accounts, &viewer, stored, is_withheld).await?;
            if stored.address != chat {
                found.author = name;
            } else if stored.room_config.is_some() && !summary.is_group {
                // The event comes from a room, but is not a group chat message. A private message is from an occupant, so the
                // title is the nickname. An invitation is from the room's bare JID, so the title is the room's name.
                found.chat = summary.sender.resource().map(str::to_owned).or(name);
            } else {
                found.chat = name;
            }
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::push::summary::Silent;

    #[test]
    fn a_message_from_the_host_has_no_author() {
        let author = |nick: &str| {
            let sender = Jid::parse(&format!("trip@conference.example.org/{nick}")).unwrap();
            Names::default().author(&Summary {
                is_group: true,
                silent: None,
                ..Summary::silent(Silent::Clear, sender)
            })
        };
        assert_eq!(author("example.org"), None);
        assert_eq!(author("Anna").as_deref(), Some("Anna"));
    }
}
