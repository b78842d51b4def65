//! XEP-0160: reads offline messages from storage, page by page.

use std::sync::Arc;

use eider_core::account::cache::AccountCache;
use eider_core::conversations::Deletions;
use eider_core::messages::delivery::{LocalDelivery, Stored};
use eider_core::messages::stanza_ids::imported_time;
use eider_core::sessions::SessionHandle;
use eider_muc::is_withdrawn_mention;
use eider_storage::{AccountId, ArchivedRow, Position, Storage};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::{amp, delay};
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;

/// Messages read at once.
const PAGE_MESSAGES: u32 = 100;
/// Bytes read at once.
const PAGE_BYTES: u64 = 64 * 1024;

/// One owed message.
pub struct Owed {
    /// Its position in the account's archive.
    pub position: i64,
    /// The stanza with its stanza-id and the time it was received (XEP-0203).
    pub stanza: Stanza,
    /// Whether an archive query can return it.
    pub is_archived: bool,
    /// Whether its chat was deleted, or it is a copy of a room's message that has since been retracted or deleted. It must not be
    /// delivered.
    pub is_withdrawn: bool,
}

/// One page of owed messages.
pub struct OwedPage {
    /// The messages, except those that cannot be parsed.
    pub messages: Vec<Owed>,
    /// The archive position up to which all owed messages have been read.
    pub up_to: i64,
    /// Whether there are no owed messages after this page.
    pub is_last: bool,
}

/// The result of reading a page.
pub type Page = Result<OwedPage, eider_storage::Error>;

/// A session's progress in reading its owed messages.
#[derive(Default)]
pub struct CatchUp {
    /// The archive position up to which the session has read.
    pub cursor: i64,
    /// How often the ledger had overflowed and forgotten debts when the catch-up started. If that happens again meanwhile, the
    /// catch-up may have skipped some, and must be repeated.
    pub drops: u64,
    /// The page being read.
    pub reading: Option<BoxFuture<'static, Page>>,
    /// A page that waits until the mailbox has been emptied.
    pub page: Option<Page>,
    /// Whether to start over at the end, because another session has released messages that may precede the cursor.
    pub must_restart: bool,
    /// Whether the session's active privacy list denied messages. They stay in storage, so reading again would not help.
    pub has_denied: bool,
    /// Until when a Bind 2 client has time to fetch the messages from the archive itself.
    pub fetch_until: Option<tokio::time::Instant>,
}

impl CatchUp {
    /// Whether it has started to read, so that it may miss a message that is stored from now on.
    pub fn has_begun(&self) -> bool {
        self.cursor > 0 || self.reading.is_some() || self.page.is_some()
    }
}

/// Reads owed messages.
pub struct OwedMessages {
    storage: Arc<dyn Storage>,
    delivery: Arc<LocalDelivery>,
    cache: Arc<AccountCache>,
}

impl OwedMessages {
    /// `delivery` adds the stanza-ids, and `cache` holds each account's count of owed messages.
    pub fn new(
        storage: Arc<dyn Storage>,
        delivery: Arc<LocalDelivery>,
        cache: Arc<AccountCache>,
    ) -> OwedMessages {
        OwedMessages {
            storage,
            delivery,
            cache,
        }
    }

    /// Resets the cached count of the account's owed messages, because its last session has ended with none owed.
    pub fn settled(&self, bare: &str) {
        if let Some(Some(cached)) = self.cache.cached(bare) {
            cached.owed.settle(tokio::time::Instant::now());
        }
    }

    /// Whether an `expire-at` rule (XEP-0079) discards a message that is about to be delivered. Also tells the sender, if the
    /// rule asks for that and `reader` does not hide from the sender.
    pub(crate) fn has_expired(&self, message: &Stanza, reader: &SessionHandle) -> bool {
        let Some(rule) = amp::expired_rule(message, eider_base::clock::timestamp().0) else {
            return false;
        };
        if message.from().is_some_and(|sender| reader.shows_to(sender))
            && let Some(reply) = message.to().and_then(|to| rule.reply(message, to.domain()))
        {
            self.delivery.reply(reply);
        }
        rule.discards()
    }

    /// Reads the next page of owed messages, after the archive position `cursor`.
    pub fn page(
        self: &Arc<Self>,
        owner: AccountId,
        bare: String,
        cursor: i64,
    ) -> BoxFuture<'static, Page> {
        if let Some(Some(cached)) = self.cache.cached(&bare) {
            // Discard the cached count, because it is unknown how many messages will remain owed.
            cached.owed.forget();
        }
        let this = self.clone();
        Box::pin(async move {
            let page = this
                .storage
                .archive_debts(owner, Position(cursor), PAGE_MESSAGES, PAGE_BYTES)
                .await?;
            let mut messages = Vec::with_capacity(page.rows.len());
            let deletions = if page.rows.is_empty() {
                Deletions::default()
            } else {
                this.deletions(&bare).await?
            };
            for row in &page.rows {
                let Some(mut owed) = this.owed(owner, &bare, row) else {
                    continue;
                };
                // A message that is not archived was never part of the chat that the user saw and deleted.
                let is_deleted = row.flags.archived && deletions.hides(row);
                owed.is_withdrawn = is_deleted || this.is_withdrawn(&owed.stanza).await?;
                messages.push(owed);
            }
            Ok(OwedPage {
                up_to: page.up_to.0,
                is_last: page.complete,
                messages,
            })
        })
    }

    /// The chats that an account has deleted.
    async fn deletions(&self, bare: &str) -> Result<Deletions, eider_storage::Error> {
        let account = match BareJid::parse(bare) {
            Ok(jid) => self.cache.load(&jid).await?,
            Err(_) => None,
        };
        let Some(account) = account else {
            return Ok(Deletions::default());
        };
        let ids = self.delivery.ids();
        Deletions::read(account.states(), &*self.storage, ids, account.id, None).await
    }

    /// Whether a message is a copy of a room's message that has since been retracted or deleted.
    pub(crate) async fn is_withdrawn(
        &self,
        message: &Stanza,
    ) -> Result<bool, eider_storage::Error> {
        let config = self.cache.config().borrow().clone();
        is_withdrawn_mention(&*self.storage, self.delivery.ids(), &config, message).await
    }

    /// Builds the stanza for a row. A row that cannot be parsed is logged and skipped, so that it does not block the others.
    fn owed(&self, owner: AccountId, bare: &str, row: &ArchivedRow) -> Option<Owed> {
        let stanza = match Stanza::parse_stored(row.bytes.clone()) {
            Ok(stanza) => stanza,
            Err(error) => {
                tracing::error!(account = bare, position = row.pos.0, %error, "cannot parse a stored message, so it is not delivered");
                return None;
            }
        };
        let domain = bare.split_once('@').map_or(bare, |(_, domain)| domain);
        // An imported message already carries its original time.
        let stanza = match imported_time(&stanza, bare) {
            Some(_) => stanza,
            None => {
                let delay = delay::fragment(domain, row.at.0);
                stanza.rewrite().append(&delay).build()
            }
        };
        let stored = Stored {
            owner,
            position: row.pos,
            at: None,
            archived: row.flags.archived,
            debt: true,
        };
        let stanza = self.delivery.identified(&stanza, bare, Some(stored));
        Some(Owed {
            position: row.pos.0,
            is_archived: row.flags.archived,
            is_withdrawn: false,
            stanza,
        })
    }
}
