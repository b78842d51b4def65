//! Changes the state of a conversation, and tells the user's devices. In a cluster, only the account's home does this.
//!
//! `States` has an account's choices for all its conversations, by the bare JID of the contact or room (`chat`). They are stored
//! as three lists in its private XML (XEP-0049): the rooms that the user has left, the mutes, and the other *flags*.
//!
//! A conversation is archived, marked unread or deleted only until its next message. Each of these flags therefore stores the
//! stanza-id of the archive's last row instead of a boolean. The flag lapses once there is a newer message, which then needs no
//! write to end it. The messages up to a `deleted` id stay hidden.

use std::sync::Arc;

use eider_storage::{AccountId, Error, Timestamp};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::stanza::Stanza;
use eider_xmpp::{boolean, datetime, ns};
use futures_util::future::BoxFuture;

use super::state::{Flags, Mute, States};
use crate::account::cache::AccountCache;
use crate::sessions::Sessions;
use crate::sessions::mailbox::Delivery;

/// A change of one conversation. A field that is `None` changes nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Change {
    pub mute: Option<Mute>,
    /// Whether a room notifies only of mentions, or of every message.
    pub mentions_only: Option<bool>,
    pub pinned: Option<bool>,
    pub archived: Option<bool>,
    /// False marks the conversation as unread.
    pub read: Option<bool>,
    /// Whether the user loses its history. That also removes its other marks, but not a mute or `mentions_only`.
    pub deletes: bool,
}

impl Change {
    /// Reads the attributes of `<conversation/>`.
    ///
    /// # Errors
    /// Says which attribute is invalid.
    pub fn parse(request: &Element) -> Result<Change, String> {
        let flag = |name: &str| {
            let invalid = || format!("{name} must be true or false");
            let parse = |text| boolean::parse(text).ok_or_else(invalid);
            request.attr(name).map(parse).transpose()
        };
        let end = request.attr("muted-until").map(datetime::parse).transpose();
        let end = end.map_err(|_| "muted-until must be a time such as 2030-01-31T08:00:00Z")?;
        let mute = match (flag("muted")?, end) {
            (Some(false), Some(_)) => return Err("muted-until contradicts muted".to_owned()),
            (_, Some(end)) => Some(Mute::Until(Timestamp(end))),
            (Some(true), None) => Some(Mute::Always),
            (Some(false), None) => Some(Mute::Off),
            (None, None) => None,
        };
        if flag("deleted")? == Some(false) {
            return Err("a deletion cannot be undone".to_owned());
        }
        Ok(Change {
            mute,
            mentions_only: flag("mentions-only")?,
            pinned: flag("pinned")?,
            archived: flag("archived")?,
            read: flag("read")?,
            deletes: request.attr("deleted").is_some(),
        })
    }

    /// The `<conversation/>` that [`Change::parse`] reads, without its address.
    pub fn to_element(self) -> Element {
        let text = |flag: Option<bool>| flag.map(|flag| flag.to_string());
        let end = self.mute.and_then(Mute::end);
        Element::new("conversation", ns::EIDER_CONVERSATIONS)
            .with_attr_opt("muted", text(self.mute.map(|mute| mute != Mute::Off)))
            .with_attr_opt("muted-until", end.map(|end| datetime::format_millis(end.0)))
            .with_attr_opt("mentions-only", text(self.mentions_only))
            .with_attr_opt("pinned", text(self.pinned))
            .with_attr_opt("archived", text(self.archived))
            .with_attr_opt("read", text(self.read))
            .with_attr_opt("deleted", self.deletes.then_some("true"))
    }

    /// Whether the change refers to the conversation's current messages, so that the caller must supply `Target::last_id`.
    pub fn needs_messages(&self) -> bool {
        self.deletes || self.archived == Some(true) || self.read.is_some()
    }

    fn apply(&self, states: &mut States, chat: &str, target: Target<'_>) {
        if let Some(mute) = self.mute {
            states.set_mute(chat, mute, eider_base::clock::timestamp());
        }
        // The value to store in a flag: the last id to set it, and `None` to clear it.
        let last_id_if = |is_set: bool| target.last_id.filter(|_| is_set).map(str::to_owned);
        let flags = states.flags.entry(chat.to_owned()).or_default();
        if let Some(pinned) = self.pinned {
            // A bookmarked room is pinned in its bookmark. A second pin here would remain after a client has removed that one.
            flags.is_pinned = pinned && !target.is_bookmarked;
        }
        if let Some(mentions_only) = self.mentions_only {
            flags.is_mentions_only = (!target.is_bookmarked).then_some(mentions_only);
        }
        if let Some(archived) = self.archived {
            flags.archived = last_id_if(archived);
        }
        if let Some(read) = self.read {
            flags.unread = last_id_if(!read);
        }
        if let Some(deleted) = last_id_if(self.deletes) {
            *flags = Flags {
                deleted: Some(deleted),
                is_mentions_only: flags.is_mentions_only,
                ..Flags::default()
            };
        }
    }
}

/// The details of a conversation that are needed to apply a change.
#[derive(Debug, Clone, Copy, Default)]
pub struct Target<'a> {
    /// The stanza-id for [`Conversation::last`](super::Conversation::last), if the change needs the messages.
    pub last_id: Option<&'a str>,
    /// Whether it has a bookmark, which then holds the pin (XEP-0469) and the choice of notifications (XEP-0492).
    pub is_bookmarked: bool,
}

/// Writes the states of conversations.
pub struct StateWriter {
    accounts: Arc<AccountCache>,
    sessions: Arc<Sessions>,
    /// Locks that serialise the changes of each account. Accounts share them by id, so that their number is fixed.
    locks: [tokio::sync::Mutex<()>; 16],
}

impl StateWriter {
    pub(crate) fn new(accounts: Arc<AccountCache>, sessions: Arc<Sessions>) -> StateWriter {
        StateWriter {
            accounts,
            sessions,
            locks: Default::default(),
        }
    }

    /// Stores a change, and sends it to the account's sessions.
    pub(crate) fn change<'a>(
        &'a self,
        account: &'a BareJid,
        chat: &'a str,
        change: Change,
        target: Target<'a>,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            self.update(account, |states| change.apply(states, chat, target))
                .await?;
            for session in self.sessions.of(account.as_str()) {
                let message = Element::new("message", ns::CLIENT)
                    .with_attr("type", "headline")
                    .with_attr("from", account.as_str())
                    .with_attr("to", session.full.as_str())
                    .with_child(change.to_element().with_attr("jid", chat));
                let _ = session
                    .mailbox
                    .push(Delivery::copy(Stanza::from_element(&message)));
            }
            Ok(())
        })
    }

    /// Records the rooms that the user has left and joined. Returns the joined rooms that the user had left before.
    ///
    /// `states.left` lists the rooms that were left and not joined since, newest first. `awaits_join` is true for those in the
    /// list.
    pub(crate) async fn note_rooms(
        &self,
        account: &BareJid,
        left: &[String],
        joined: &[String],
    ) -> Result<Vec<String>, Error> {
        let mut returned = Vec::new();
        let edit = |states: &mut States| {
            returned.extend(states.left.extract_if(.., |room| joined.contains(room)));
            for room in left {
                if !states.awaits_join(room) {
                    states.left.insert(0, room.clone());
                }
            }
        };
        self.update(account, edit).await?;
        Ok(returned)
    }

    /// Reads the account's three lists, applies `edit`, and writes those that have changed. Does nothing if the account is gone.
    async fn update(&self, account: &BareJid, edit: impl FnOnce(&mut States)) -> Result<(), Error> {
        let Some(id) = self.accounts.load(account).await?.map(|known| known.id) else {
            return Ok(());
        };
        let _guard = self.lock(id).lock().await;
        let storage = self.accounts.storage();
        let mut states = States::read(storage, id).await?;
        // The lists omit expired mutes. Both versions are built for the same time, so that only `edit` makes them differ.
        let now = eider_base::clock::timestamp();
        let before = states.lists(now);
        edit(&mut states);
        let bytes_max = u64::from(self.accounts.config().borrow().limits.private_bytes);
        for (old, new) in before.into_iter().zip(states.lists(now)) {
            if old != new {
                let xml = new.to_xml();
                let stored = storage
                    .private_set(id, new.ns(), new.name(), &xml, bytes_max)
                    .await;
                // The account cache has a copy of the lists. It is dropped even after an error, because the write may have
                // succeeded.
                self.accounts.forget(account.as_str());
                stored?;
            }
        }
        Ok(())
    }

    fn lock(&self, id: AccountId) -> &tokio::sync::Mutex<()> {
        &self.locks[id.0.unsigned_abs() as usize % self.locks.len()]
    }
}
