//! Operations that read archived messages. They are disabled by default, need a reason, and are audited.

mod deleted;

use eider_core::messages::stanza_ids::{StanzaIds, imported_id};
use eider_storage::{
    AccountId, ArchiveFilter, ArchivedRow, Direction, PageRequest, Position, Timestamp,
};
use eider_xep::archive::has_fulltext;
use eider_xmpp::stanza::Stanza;
use eider_xmpp::{datetime, ns};
use serde::{Deserialize, Serialize};

use super::{Context, Declaration, Entry, Operation, Paging, host_of, rooms};
use crate::accounts::date;
use crate::acting;
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<ArchiveConversations>(),
    Entry::of::<ArchiveMessages>(),
];

/// The longest reason, search text or thread id.
const TEXT_BYTES: usize = 500;
/// The most rows that one request reads.
const ROWS_MAX: u32 = 1_000;
/// The most bytes of stanzas that one request reads, beyond the first stanza.
const BYTES_MAX: u64 = 512 * 1024;

inputs! {
    /// Lists the addresses that an account has archived messages with, in alphabetical order.
    pub struct ArchiveConversations {
        /// The account's bare JID.
        pub account: String,
        /// Why the archive is read, for the audit log.
        pub reason: String,
        /// Continues after this address, the last of the previous page.
        pub after: Option<String>,
        /// The maximum number to list.
        pub limit: u32,
    }

    /// Lists the archived messages of an account or a room. A page can be short or empty although more follow.
    #[derive(Default)]
    pub struct ArchiveMessages {
        /// The bare JID of the account or the room.
        pub account: String,
        /// Why the archive is read, for the audit log.
        pub reason: String,
        /// Only messages to or from this address.
        pub with: Option<String>,
        /// Only messages at or after this time, for example `2026-03-01T12:00:00Z`.
        pub start: Option<String>,
        /// Only messages at or before this time.
        pub end: Option<String>,
        /// Only messages that contain all of these words, or words that begin with them. Accents are ignored.
        pub text: Option<String>,
        /// Only messages whose `<thread/>` has this id.
        pub thread: Option<String>,
        /// Starts with the newest message instead of the oldest.
        pub newest_first: Option<bool>,
        /// Continues after this position, the `next` of the previous result.
        pub after: Option<i64>,
        /// The maximum number to list.
        pub limit: u32,
    }
}

impl Operation for ArchiveConversations {
    type Output = Vec<Conversation>;
    const DECLARATION: Declaration = Declaration::reads("archive", "archive-conversations")
        .paged(Paging::By("with"))
        .audited();
    concerns!(account);
    audit!(account, reason, after);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let owner = open(context, &self.account, &self.reason).await?;
        let (after, limit) = (self.after.unwrap_or_default(), self.limit.min(ROWS_MAX));
        let peers = context
            .storage()
            .archive_peers(owner, &after, limit)
            .await?;
        let conversation = |(with, at)| Conversation {
            with,
            last_message: date(at),
        };
        Ok(peers.into_iter().map(conversation).collect())
    }
}

impl Operation for ArchiveMessages {
    type Output = MessagePage;
    const DECLARATION: Declaration = Declaration::reads("archive", "archive-messages")
        .paged(Paging::Cursor)
        .audited();
    concerns!(account);
    audit!(
        account, reason, with, start, end, text, thread, after, limit
    );

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let texts = [&self.text, &self.thread].map(|text| text.as_deref().map_or(0, str::len));
        if texts.iter().any(|length| *length > TEXT_BYTES) {
            let what =
                format!("the text and the thread must not be longer than {TEXT_BYTES} bytes");
            return Err(Failure::new(FailureKind::Usage, what));
        }
        let owner = match rooms::named(&self.account, &context.config) {
            Ok(room) => {
                check_access(context, &self.reason)?;
                rooms::record(context.storage(), &room).await?.id
            }
            Err(_) => open(context, &self.account, &self.reason).await?,
        };
        let (ids, is_backward) = (&context.live()?.stanza_ids, self.newest_first == Some(true));
        let (filter, limit) = (self.filter(context)?, self.limit.clamp(1, ROWS_MAX));
        let page = PageRequest {
            direction: if is_backward {
                Direction::Backward
            } else {
                Direction::Forward
            },
            anchor: self.after.map(Position),
            // Threads have no index, so they are searched for in a fixed number of rows.
            limit: if self.thread.is_some() {
                ROWS_MAX
            } else {
                limit
            },
            bytes_max: BYTES_MAX,
            count_max: 0,
        };
        let found = deleted::search(context.storage(), owner, &filter, page).await?;
        let (mut messages, mut rows) = (Vec::new(), found.rows.into_iter());
        let (mut last, mut bytes) = (None, 0);
        // A kept text is larger than its tombstone, so the size is counted again.
        while messages.len() < limit as usize
            && bytes <= BYTES_MAX
            && let Some(mut row) = rows.next()
        {
            last = Some(row.pos);
            let is_deleted = deleted::restore(context.storage(), owner, &mut row).await?;
            bytes += row.bytes.len() as u64;
            let message = ArchivedMessage {
                deleted: is_deleted,
                ..ArchivedMessage::new(&row, ids, owner, &self.account)
            };
            if self.thread.is_none() || self.thread == message.thread {
                messages.push(message);
            }
        }
        let next = rows.next().and(last).or(found.next).map(|pos| pos.0);
        Ok(MessagePage { messages, next })
    }
}

impl ArchiveMessages {
    fn filter(&self, context: &Context) -> Result<ArchiveFilter, Failure> {
        let config = &context.config;
        let name = host_of(&self.account, config).unwrap_or_default();
        let is_searchable = config
            .host(name)
            .is_some_and(|host| has_fulltext(config, host));
        if self.text.is_some() && !is_searchable {
            let what = format!("full-text search is disabled for {name}");
            return Err(Failure::new(FailureKind::Failed, what).hint("see archive.full_text"));
        }
        let with = self.with.as_deref().map(acting::address).transpose()?;
        Ok(ArchiveFilter {
            with: with.map(|jid| (jid.bare_str().to_owned(), jid.resource().map(str::to_owned))),
            start: self.start.as_deref().map(time).transpose()?,
            end: self.end.as_deref().map(time).transpose()?,
            text: self.text.clone(),
            ..ArchiveFilter::default()
        })
    }
}

/// Checks that archives may be read, and returns the account's id, which identifies its archive.
pub(super) async fn open(
    context: &Context,
    account: &str,
    reason: &str,
) -> Result<AccountId, Failure> {
    check_access(context, reason)?;
    context.account_id(&context.account(account)?).await
}

fn check_access(context: &Context, reason: &str) -> Result<(), Failure> {
    if !context.config.archive.admin_access {
        let failure = Failure::new(
            FailureKind::Forbidden,
            "reading users' archives is disabled",
        );
        return Err(failure.hint("set archive.admin_access = true"));
    }
    if reason.trim().is_empty() || reason.len() > TEXT_BYTES {
        let what = format!("the reason must not be empty or longer than {TEXT_BYTES} bytes");
        return Err(Failure::new(FailureKind::Usage, what));
    }
    Ok(())
}

pub(super) fn time(text: &str) -> Result<Timestamp, Failure> {
    datetime::parse(text).map(Timestamp).map_err(|_| {
        let what = format!("\"{text}\" is not a time such as 2026-03-01T12:00:00Z");
        Failure::new(FailureKind::Usage, what)
    })
}

/// The messages with one address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Conversation {
    /// The bare JID of the other side.
    pub with: String,
    /// The time of the newest message.
    pub last_message: String,
}

/// A page of archived messages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct MessagePage {
    /// The messages.
    pub messages: Vec<ArchivedMessage>,
    /// The value of `after` for the next page, or null at the end of the archive.
    pub next: Option<i64>,
}

/// One archived message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ArchivedMessage {
    /// Its position in the archive.
    pub position: i64,
    /// Its id in this archive (XEP-0359).
    #[serde(default)]
    pub stanza_id: String,
    /// Its `id` attribute.
    pub id: Option<String>,
    /// When it was archived.
    pub at: String,
    /// The bare JID of the other side. In a room, that of the sender.
    pub with: String,
    /// Whether the account sent it.
    pub outgoing: bool,
    /// The id in its `<thread/>`.
    pub thread: Option<String>,
    /// Its text. An end-to-end encrypted message has none, or only a notice.
    pub body: Option<String>,
    /// Whether it was retracted, or its chat was deleted. It then has its content only if the host keeps that for administrators.
    #[serde(default)]
    pub deleted: bool,
    /// The whole stanza.
    pub xml: String,
}

impl ArchivedMessage {
    /// Converts a row in the archive of `owner`, whose address is `by`. An imported message keeps its old stanza-id.
    pub(super) fn new(row: &ArchivedRow, ids: &StanzaIds, owner: AccountId, by: &str) -> Self {
        let stanza = Stanza::parse_stored(row.bytes.clone()).ok();
        let text = |name: &str| Some(stanza.as_ref()?.find(name, ns::CLIENT)?.text());
        let imported = stanza.as_ref().and_then(|stanza| imported_id(stanza, by));
        Self {
            position: row.pos.0,
            stanza_id: imported.unwrap_or_else(|| ids.encode(owner, row.pos.0)),
            id: stanza.as_ref().and_then(Stanza::id).map(String::from),
            at: date(row.at),
            with: row.peer.clone(),
            outgoing: row.flags.outgoing,
            thread: text("thread"),
            body: text("body"),
            deleted: false,
            xml: String::from_utf8_lossy(&row.bytes).into_owned(),
        }
    }
}
