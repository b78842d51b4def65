//! Stores the error for a message that has failed after it was accepted from its sender.
//!
//! The sender's archive has the message, so it needs the error too. Otherwise each device that has missed the error would show
//! the message as sent.

use std::time::Duration;

use eider_base::clock;
use eider_config::Config;
use eider_core::account::cache::CachedAccount;
use eider_core::account::reach::PrivacyList;
use eider_core::messages::delivery::Recipients;
use eider_core::messages::message::{Message, Row};
use eider_core::messages::writer::SERVICE_WEIGHT;
use eider_core::peers::messages;
use eider_storage::{AccountId, ArchiveFilter, Direction, Error, MessageKind, PageRequest};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::carbons::Copies;
use eider_xmpp::stanza::{Child, Kind, Stanza};
use smallvec::SmallVec;
use tokio::time::{Instant, sleep};

use super::{RETRY_PAUSE, Router, Turn};

/// The rows of each query for a refused message. It is usually among the newest, and the sum limits the search.
const PAGE_ROWS: [u32; 3] = [8, 242, 750];
const PAGE_BYTES: u64 = 1 << 20;
/// How long after its delivery to a remote server or a gateway a message may still be refused there.
const REFUSAL_SECONDS: u64 = 86_400;
/// How long a refusal waits for the database. The later stanzas of its stream wait with it.
const RETRY_PERIOD: Duration = Duration::from_secs(30);

impl Router {
    /// Stores the error for a stanza that the outbox has given up, so that the sender gets the error even if it is offline.
    /// Returns false if the sender has no account, and `None` if the database fails.
    pub(super) async fn store_error_for_sender(&self, reply: &Stanza) -> Option<bool> {
        let peers = &self.sessions.peers;
        match peers.enter(reply.to()?) {
            Ok(_slot_guard) => self.store_error_locally(reply).await,
            Err(slot) => {
                let error = reply.clone();
                peers.ask(slot, &messages::Returned { error }).get().await?
            }
        }
    }

    /// Stores the error for an undeliverable stanza at its sender's home. The result is that of `store_error_for_sender`.
    pub async fn store_error_locally(&self, reply: &Stanza) -> Option<bool> {
        let (Some(from), Some(to)) = (reply.from(), reply.to()) else {
            return Some(false);
        };
        let Some(account) = self.cache.load(&to.bare()).await.ok()? else {
            return Some(false);
        };

        let is_message = reply.kind() == Kind::Message;
        let row = Row {
            owner: account.id,
            outgoing: false,
            archived: is_message && self.archives(&account, from).await.ok()?,
            debt: true,
        };
        let is_stored = self.commit_error(reply.clone(), from, to, row).await;
        is_stored.then_some(true)
    }

    /// Archives and delivers the error with which a remote server or a gateway refuses a message. Returns false if the error is
    /// left to ordinary routing, which does not store it.
    ///
    /// No spam limit counts errors, so only the first error for a message that the account has really sent is archived.
    pub(super) async fn archive_refusal(
        &self,
        config: &Config,
        error: &Stanza,
        turn: Turn,
    ) -> bool {
        let began = Instant::now();
        loop {
            match self.try_archive_refusal(config, error, turn).await {
                Err(failure) if failure.is_transient() && began.elapsed() < RETRY_PERIOD => {}
                result => return result.unwrap_or(false),
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// One attempt of `archive_refusal`. It can be repeated, because it finds the error if an earlier attempt has stored it.
    async fn try_archive_refusal(
        &self,
        config: &Config,
        error: &Stanza,
        turn: Turn,
    ) -> Result<bool, Error> {
        let (Some(from), Some(to), Some(id)) = (error.from(), error.to(), error.id()) else {
            return Ok(false);
        };
        let Some(account) = self.cache.load(&to.bare()).await? else {
            return Ok(false);
        };
        if !account.allows(from, PrivacyList::Skip) || !self.archives(&account, from).await? {
            return Ok(false);
        }

        // In a cluster, the refusal can arrive before the sender's row is committed.
        self.writer.settled().await;
        if !self.awaits_error(config, account.id, from, &id).await? {
            return Ok(false);
        }
        let slot_guard = (turn != Turn::Admitted).then(|| self.sessions.peers.enter(to));
        if matches!(slot_guard, Some(Err(_))) {
            return Ok(false);
        }

        // An error can quote the message, whose text would then outlast a retraction.
        let is_quotation = |child: &Child<'_>| !child.is("error", ns::CLIENT);
        let error = error.rewrite().strip(&is_quotation).build();
        let row = Row {
            owner: account.id,
            outgoing: false,
            archived: true,
            debt: false,
        };
        if !self.commit_error(error, from, to, row).await {
            return Err(Error::Unavailable("the commit has failed".into()));
        }
        Ok(true)
    }

    /// Whether the account archives its messages with `peer`.
    async fn archives(&self, account: &CachedAccount, peer: &Jid) -> Result<bool, Error> {
        let config = self.config.borrow().clone();
        let pipeline = &self.post.pipeline;
        if let Some(archives) = pipeline.archives_with(&config, account, peer) {
            return Ok(archives);
        }
        let contacts = self.post.rosters.contacts(account.id).await?;
        Ok(contacts.find(peer.bare_str()).is_some())
    }

    /// Whether the account has recently sent `peer` a message with this id, for which its archive has no error yet.
    async fn awaits_error(
        &self,
        config: &Config,
        account: AccountId,
        peer: &Jid,
        id: &str,
    ) -> Result<bool, Error> {
        let seconds = u64::from(config.federation.delivery_timeout_seconds) + REFUSAL_SECONDS;
        let filter = ArchiveFilter {
            with: Some((peer.bare_str().to_owned(), None)),
            start: Some(clock::timestamp().minus_seconds(seconds)),
            ..ArchiveFilter::default()
        };
        let storage = self.cache.storage();
        let mut anchor = None;
        for limit in PAGE_ROWS {
            let request = PageRequest {
                direction: Direction::Backward,
                anchor,
                limit,
                bytes_max: PAGE_BYTES,
                count_max: 0,
            };
            let page = storage.archive_query_available(account, &filter, &request);
            let page = page.await?;
            for row in page.rows.iter().rev() {
                if (row.flags.outgoing || row.kind == MessageKind::Error)
                    && let Ok(stanza) = Stanza::parse_stored(row.bytes.clone())
                    && stanza.id().as_deref() == Some(id)
                {
                    return Ok(row.flags.outgoing);
                }
            }
            anchor = page.rows.first().map(|row| row.pos);
            if page.complete || anchor.is_none() {
                break;
            }
        }
        Ok(false)
    }

    /// Commits an error, and delivers it. Returns whether it is stored.
    async fn commit_error(&self, error: Stanza, from: &Jid, to: &Jid, row: Row) -> bool {
        let message = Message {
            recipients: Some(match to.resource() {
                Some(_) => Recipients::Resource,
                None => Recipients::Account,
            }),
            // A device that has read the message from the archive has got no carbon of it, but needs the error too.
            carbons: Copies {
                sent: false,
                received: row.archived,
            },
            rows: SmallVec::from([row]),
            ..Message::new(error, from.clone(), to.clone())
        };
        matches!(self.writer.submit(message, SERVICE_WEIGHT).await, Ok(Ok(_)))
    }
}
