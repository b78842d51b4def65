//! The operation that reads an account's conversation list. It needs the same rights as reading the archive.

use eider_core::conversations::{Conversation, Conversations};
use eider_storage::ArchivedRow;
use eider_xmpp::ns;
use eider_xmpp::stanza::Stanza;
use serde::{Deserialize, Serialize};

use super::{Context, Declaration, Entry, Operation, Paging, archive, host_of};
use crate::accounts::date;
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<ConversationList>()];

inputs! {
    /// Lists an account's chats and rooms with their latest message and unread count, newest first (XEP-0430).
    pub struct ConversationList {
        /// The account's bare JID.
        pub account: String,
        /// Why the archive is read, for the audit log.
        pub reason: String,
        /// Only conversations with unread messages.
        pub unread_only: Option<bool>,
        /// Continues after this address, the `next` of the previous result.
        pub after: Option<String>,
        /// The maximum number to list.
        pub limit: u32,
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
        let service = Conversations {
            storage: context.commands.storage.clone(),
            accounts: context.live()?.accounts.cache.clone(),
            ids: context.live()?.stanza_ids.clone(),
            readable_after: eider_muc::readable_after,
        };
        let listed = service
            .list(&context.config, account, &self.account)
            .await?;
        let mut list = listed.items;
        // A room's messages are in its own archive, which belongs to the room's host.
        let may_read = |room: &str| {
            host_of(room, &context.config).is_some_and(|host| context.caller.hosts.allows(host))
        };
        list.retain(|one| one.owner == account || may_read(&one.with));
        let unread = list.iter().map(|one| one.unread).sum();
        if let Some(after) = &self.after {
            let last = list
                .iter()
                .position(|one| one.with == *after)
                .ok_or_else(|| {
                    let what = format!("there is no conversation with {after}");
                    Failure::new(FailureKind::Usage, what).hint("start again from the first page")
                })?;
            list.drain(..=last);
        }
        list.retain(|one| one.unread > 0 || self.unread_only != Some(true));
        let page = &list[..list.len().min(self.limit.max(1) as usize)];
        let latest = service.latest_messages(page).await?;
        let rows = latest.items;
        let next = (rows.len() < list.len()).then(|| list[rows.len() - 1].with.clone());
        let entry = |(one, row): (&Conversation, Option<ArchivedRow>)| {
            let stanza = Stanza::parse_stored(row?.bytes).ok()?;
            let room = one.owner != account;
            let archive = if room { &one.with } else { &self.account };
            Some(ConversationEntry {
                with: one.with.clone(),
                room,
                unread: one.unread,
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
        })
    }
}

/// A page of the conversation list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ConversationPage {
    /// The conversations, newest first.
    pub conversations: Vec<ConversationEntry>,
    /// The number of unread messages on all pages.
    pub unread: u32,
    /// The value of `after` for the next page, or null at the end of the list.
    pub next: Option<String>,
    /// Whether an archive database is unavailable, so that older conversations may be missing and unread counts wrong.
    #[serde(default)]
    pub incomplete: bool,
}

/// A chat or a room, with its latest message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ConversationEntry {
    /// The bare JID of the contact or the room.
    pub with: String,
    /// Whether it is a room.
    pub room: bool,
    /// The number of unread messages, up to 100.
    pub unread: u32,
    /// The id of the latest message in the account's or the room's archive.
    pub stanza_id: String,
    /// When that message was archived.
    pub at: String,
    /// Its sender. In a room, this is the room's address with the nickname.
    pub from: Option<String>,
    /// Its text. An end-to-end encrypted message has none, or only a notice.
    pub body: Option<String>,
    /// The whole stanza.
    pub xml: String,
}
