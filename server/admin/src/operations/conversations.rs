//! The operations on an account's conversation list. Reading it needs the same rights as reading the archive, except for the
//! unread counts, which name no contact and show no message.

use std::collections::BTreeMap;
use std::sync::Arc;

use eider_core::account::cache::CachedAccount;
use eider_core::conversations::{self, Change, Conversation, Conversations, Mute, Place, States};
use eider_core::names;
use eider_storage::{ArchivedRow, Timestamp};
use eider_xmpp::ns;
use eider_xmpp::stanza::Stanza;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Context, Declaration, Entry, Operation, Paging, Placement, archive, host_of};
use crate::accounts::date;
use crate::acting;
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<ConversationList>(),
    Entry::of::<ConversationSet>(),
    Entry::of::<UserUnread>(),
];

inputs! {
    /// Lists an account's chats and rooms with their latest message and unread count (XEP-0430): the pinned ones
    /// first, and otherwise the newest.
    pub struct ConversationList {
        /// The account's bare JID.
        pub account: String,
        /// Why the archive is read, for the audit log.
        pub reason: String,
        /// Only conversations with unread messages.
        pub unread_only: Option<bool>,
        /// Only archived conversations, or only the others if false.
        pub archived: Option<bool>,
        /// Continues after this address, or with the `next` of the previous result.
        pub after: Option<String>,
        /// The maximum number to list.
        pub limit: u32,
    }

    /// Changes an account's state in a chat or a room, on all its devices. Omitted settings are not changed.
    pub struct ConversationSet {
        /// The account's bare JID.
        pub account: String,
        /// The bare JID of the contact or the room.
        pub with: String,
        /// Whether it causes no notifications, and does not count towards the badge.
        pub muted: Option<bool>,
        /// Mutes it for this many seconds.
        pub mute_seconds: Option<u32>,
        /// Whether a room notifies only of mentions, or of every message if false.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub mentions_only: Option<bool>,
        /// Whether it is at the top of the list.
        pub pinned: Option<bool>,
        /// Whether it is archived. The next message ends that.
        pub archived: Option<bool>,
        /// Marks it as read, or as unread if false.
        pub read: Option<bool>,
        /// Deletes this account's copy of a chat, or hides a room's history from it. This cannot be undone. The conversation
        /// leaves the list until the next message.
        pub delete: Option<bool>,
    }

    /// Counts an account's unread messages, for example for a reminder by email. It shows no message and names no contact.
    pub struct UserUnread {
        /// The account's bare JID.
        pub account: String,
    }
}

/// The service that computes lists, and the account whose list is wanted.
async fn service_for(
    context: &Context,
    account: &str,
) -> Result<(Conversations, Arc<CachedAccount>), Failure> {
    let service = Conversations {
        storage: context.commands.storage.clone(),
        accounts: context.live()?.accounts.cache.clone(),
        rosters: context.live()?.accounts.rosters(),
        ids: context.live()?.stanza_ids.clone(),
        // Decides which rooms the account may read, and from which position in their archives.
        readable_after: eider_muc::readable_after,
    };
    let address = acting::address(account)?.bare();
    let known = service.accounts.load(&address).await?;
    let missing = || format!("there is no account {account}");
    let known = known.ok_or_else(|| Failure::new(FailureKind::NotFound, missing()))?;
    Ok((service, known))
}

/// Keeps the entries that XEP-0430 lists, if the caller may see them. A room belongs to its own host, which the caller must
/// therefore administer too.
fn retain_shown(list: &mut Vec<Conversation>, context: &Context) {
    let may_read = |room: &str| {
        host_of(room, &context.config).is_some_and(|host| context.caller.hosts.allows(host))
    };
    list.retain(|one| one.has_message() && !one.state.is_deleted);
    list.retain(|one| one.group.is_none() || may_read(&one.with));
}

impl Operation for UserUnread {
    type Output = UnreadCounts;
    const DECLARATION: Declaration = Declaration::reads("accounts", "user-unread");
    concerns!(account);
    audit!(account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = context.account(&self.account)?;
        let id = context.account_id(&account).await?;
        let (service, known) = service_for(context, &account.jid()).await?;
        let states = States::read(context.storage(), id).await?;
        let listing = service.list_with_groups(&context.config, &known, &states);
        let mut listed = listing.await?;
        retain_shown(&mut listed.items, context);
        listed.items.retain(|one| one.counted() > 0);

        let mut counts = UnreadCounts {
            unread: conversations::total(&listed.items),
            in_chats: 0,
            rooms: Vec::new(),
            latest_at: listed.items.iter().map(|one| one.at).max().map(date),
            incomplete: listed.is_incomplete,
        };
        for one in listed.items {
            if one.group.is_none() {
                counts.in_chats += one.unread;
                continue;
            }
            counts.rooms.push(UnreadRoom {
                room: one.with,
                unread: one.unread,
                latest_at: date(one.at),
            });
        }
        Ok(counts)
    }
}

impl Operation for ConversationList {
    type Output = ConversationPage;
    const DECLARATION: Declaration = Declaration::reads("archive", "conversation-list")
        .paged(Paging::Cursor)
        .audited();
    concerns!(account);
    audit!(account, reason, after);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = archive::open(context, &self.account, &self.reason).await?;
        let (service, known) = service_for(context, &self.account).await?;
        // This member's cache may not have heard of a change yet that another member has just confirmed.
        let states = States::read(context.storage(), account).await?;
        let listing = service.list_with_groups(&context.config, &known, &states);
        let listed = listing.await?;
        let mut list = listed.items;
        retain_shown(&mut list, context);
        let unread = conversations::total(&list);
        if let Some(after) = &self.after {
            let start = start_after(&list, after)?;
            list.drain(..start);
        }
        list.retain(|one| {
            self.archived
                .is_none_or(|wanted| wanted == one.state.is_archived)
        });
        list.retain(|one| one.unread > 0 || self.unread_only != Some(true));
        let page = &list[..list.len().min(self.limit.max(1) as usize)];
        let latest = service.latest_messages(page).await?;
        // There are fewer rows than conversations in `page` if the messages are too large for one response, but at least one
        // unless `page` is empty. A row is `None` if its message is deleted or unavailable; that conversation is left out.
        let rows = latest.items;
        let next = (rows.len() < list.len()).then(|| cursor(&list[rows.len() - 1]));
        let addresses: Vec<String> = page.iter().map(|one| one.with.clone()).collect();
        let names = names::visible(&service, &known, &addresses).await?;
        let entry = |(one, row): (&Conversation, Option<ArchivedRow>)| {
            let stanza = Stanza::parse_stored(row?.bytes).ok()?;
            let room = one.owner != account;
            let archive = if room { &one.with } else { &self.account };
            let label = names.get(&one.with).cloned().unwrap_or_default();
            let data = one.group.as_ref().map_or("", |group| group.data.as_str());
            Some(ConversationEntry {
                with: one.with.clone(),
                room,
                name: label.name,
                picture_url: label.picture_url,
                data: serde_json::from_str(data).ok(),
                state: ConversationState::of(one),
                unread: one.unread,
                mentioned: one.is_mentioned,
                stanza_id: service.ids.of(one.owner, archive, one.latest, &stanza),
                at: date(one.at),
                from: stanza.from().map(ToString::to_string),
                body: stanza.find("body", ns::CLIENT).map(|body| body.text()),
                xml: String::from_utf8_lossy(stanza.as_bytes()).into_owned(),
            })
        };
        let conversations = page.iter().zip(rows).filter_map(entry).collect();
        Ok(ConversationPage {
            conversations,
            unread,
            next,
            incomplete: listed.is_incomplete || latest.is_incomplete,
            truncated: listed.is_truncated,
        })
    }
}

/// The value of `after` for the page that follows this conversation. It includes the sort key (`Place`), because a new message or
/// a pin can move the conversation between two requests.
fn cursor(last: &Conversation) -> String {
    let Place { is_pinned, at } = last.place();
    format!("{}/{is_pinned}/{}", last.with, at.0)
}

/// The index at which the page after a [`cursor`] or an address starts.
fn start_after(list: &[Conversation], after: &str) -> Result<usize, Failure> {
    let find = || match after.split('/').collect::<Vec<_>>()[..] {
        [with] => Some(list.iter().position(|one| one.with == with)? + 1),
        [with, is_pinned, at] => {
            let place = Place {
                is_pinned: is_pinned.parse().ok()?,
                at: Timestamp(at.parse().ok()?),
            };
            Some(conversations::index_after(list, with, place))
        }
        _ => None,
    };
    find().ok_or_else(|| {
        let what = format!("there is no conversation with {after}");
        Failure::new(FailureKind::Usage, what).hint("start again from the first page")
    })
}

impl Operation for ConversationSet {
    type Output = ();
    const DECLARATION: Declaration = Declaration::changes("messages", "conversation-set")
        .on(Placement::Home)
        .title("Change conversation")
        .success("The conversation was changed.");
    concerns!(account);
    audit!(account, with);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = acting::account(context, &self.account).await?;
        let with = acting::address(&self.with)?;
        let mute = match (self.muted, self.mute_seconds) {
            (None, None) => None,
            (Some(false), None) => Some(Mute::Off),
            (Some(false), Some(_)) => {
                let what = "mute_seconds contradicts muted".to_owned();
                return Err(Failure::new(FailureKind::Usage, what));
            }
            (_, seconds) => Some(Mute::for_seconds(seconds)),
        };
        let change = Change {
            mute,
            mentions_only: self.mentions_only,
            pinned: self.pinned,
            archived: self.archived,
            read: self.read,
            deletes: self.delete == Some(true),
        };
        if change == Change::default() {
            let failure = Failure::new(FailureKind::Usage, "there is nothing to change".to_owned());
            return Err(failure
                .hint("set muted, mute_seconds, mentions_only, pinned, archived, read or delete"));
        }
        // The change is sent as the IQ that a client of the account would send to its own bare JID.
        let request = change.to_element().with_attr("jid", with.bare_str());
        acting::set(context, &account, &account, request).await
    }
}

/// An account's unread messages. A conversation counts up to 100, and none if the user has muted or left it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct UnreadCounts {
    /// Their number. This is the badge.
    pub unread: u32,
    /// The number of those in one-to-one chats.
    pub in_chats: u32,
    /// The rooms with unread messages, in the order of the conversation list.
    pub rooms: Vec<UnreadRoom>,
    /// The time of the latest message in any conversation with unread messages.
    pub latest_at: Option<String>,
    /// Whether an archive database is unavailable, so that the numbers may be wrong.
    pub incomplete: bool,
}

/// A room with unread messages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct UnreadRoom {
    /// Its address.
    pub room: String,
    /// Their number.
    pub unread: u32,
    /// The time of its latest message.
    pub latest_at: String,
}

/// A page of the conversation list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ConversationPage {
    /// The conversations: the pinned ones first, and otherwise the newest.
    pub conversations: Vec<ConversationEntry>,
    /// The number of unread messages on all pages, without those of muted conversations. This is the badge.
    pub unread: u32,
    /// The value of `after` for the next page, or null at the end of the list.
    pub next: Option<String>,
    /// Whether an archive database is unavailable, so that older conversations may be missing and unread counts wrong.
    #[serde(default)]
    pub incomplete: bool,
    /// Whether the least recent conversations are left out of all pages and of `unread`, because the account has too many.
    #[serde(default)]
    pub truncated: bool,
}

/// A chat or a room, with its latest message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ConversationEntry {
    /// The bare JID of the contact or the room.
    pub with: String,
    /// Whether it is a room.
    pub room: bool,
    /// The name of the contact or the room, if the account may see one.
    #[serde(default)]
    pub name: Option<String>,
    /// The URL of the contact's picture, if a backend has set one and the account may see it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub picture_url: Option<String>,
    /// The data that a backend has set for the room.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<BTreeMap<String, Value>>,
    /// Whether the user has muted, pinned, archived, marked or left it.
    #[serde(default)]
    pub state: ConversationState,
    /// The number of unread messages, up to 100.
    pub unread: u32,
    /// Whether it is a room in which an unread message mentions the user.
    #[serde(default)]
    pub mentioned: bool,
    /// The id of the latest message in the account's or the room's archive.
    pub stanza_id: String,
    /// When that message was archived.
    pub at: String,
    /// Its sender. In a room, this is the room's address with the nickname.
    pub from: Option<String>,
    /// Its text, as last corrected. An end-to-end encrypted message has none, or only a notice.
    pub body: Option<String>,
    /// The whole stanza, or that of its newest correction.
    pub xml: String,
}

/// A user's state in a conversation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ConversationState {
    /// Whether it causes no notifications, and does not count towards the badge.
    pub muted: bool,
    /// When the mute ends, if it does.
    pub muted_until: Option<String>,
    /// Whether a room notifies only of mentions, or null if the user has not chosen.
    pub mentions_only: Option<bool>,
    /// Whether it is at the top of the list.
    pub pinned: bool,
    /// Whether the user has archived it since its latest message.
    pub archived: bool,
    /// Whether the user has marked it as unread.
    pub marked_unread: bool,
    /// Whether it is a room that the user has left, although she is still a member.
    pub left: bool,
}

impl ConversationState {
    fn of(conversation: &Conversation) -> ConversationState {
        let state = conversation.state;
        ConversationState {
            muted: state.mute != Mute::Off,
            muted_until: state.mute.end().map(date),
            mentions_only: state.is_mentions_only,
            pinned: state.is_pinned,
            archived: state.is_archived,
            marked_unread: state.is_marked_unread,
            left: state.has_left,
        }
    }
}
