//! A session's part in its account's subscriptions to rooms (MUC/Sub). The rest is in `muc/src/subscriptions/sessions.rs`.
//!
//! A subscriber gets a room's messages as *events*, without joining. Rooms *replay* missed ones from their archives. A *mention*
//! is a copy of a room's message that is stored for the mentioned account. It is *withdrawn* if the original has been retracted
//! or deleted.

use std::collections::HashSet;
use std::time::Duration;

use eider_base::tasks;
use eider_core::sessions::control::Resume;
use eider_core::sessions::mailbox::{Delivery, Queued};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::sub;
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::{Session, SessionParts};
use crate::stream_management::DeletedMessages;
use crate::withdrawn::{self, Archived};

/// How long a resumption waits to learn which queued messages were deleted. After that, the client has to log in again.
const DELETION_CHECK_TIMEOUT: Duration = Duration::from_secs(60);
const DELETION_CHECK_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Returns false if a mention is withdrawn. Otherwise it adds the stanza-ids of the deleted messages to `deleted`.
async fn check_queue(
    parts: &SessionParts,
    account: &BareJid,
    mentions: &[Stanza],
    archived: &[Archived],
    deleted: &mut HashSet<String>,
) -> Result<bool, eider_storage::Error> {
    for mention in mentions {
        if parts.catch_up.is_withdrawn(mention).await? {
            return Ok(false);
        }
    }
    withdrawn::find(parts, account, archived, deleted).await?;
    Ok(true)
}

impl Session {
    fn has_subscriptions(&self) -> bool {
        self.handle
            .with_seats(|seats| seats.subscribed().next().is_some())
    }

    /// Whether this is a chat state from a subscribed room, which would only fill the queue of a disconnected session.
    pub(super) fn is_needless_event(&self, delivery: &Delivery) -> bool {
        // An event that is neither in the room's archive (`position`) nor stored for the account (`debt`), and has no content.
        self.stream.is_none()
            && delivery.position == 0
            && delivery.debt.is_none()
            && sub::is_event(&delivery.stanza)
            && delivery.gap_if_dropped().is_none()
    }

    /// Starts to check whether the subscribed rooms can still replay everything that a resuming client has missed, and whether
    /// no mention in its queue is withdrawn. A stanza cannot be taken out of that queue, so if either check fails, the client has
    /// to log in again. The check also finds the queued messages that have been deleted.
    pub(super) fn check_replay(&mut self, resume: &Resume) {
        if resume.is_planned() {
            return;
        }
        let replay = self.parts.router.rooms().can_replay(&self.handle);
        let queue = self.sm.iter().flat_map(|sm| sm.unacknowledged());
        let stored = queue.filter(|sent| sent.debt.is_some());
        let stored = stored.filter_map(|sent| Stanza::parse_stored(sent.bytes.clone()).ok());
        let mentions: Vec<Stanza> = stored
            .filter(|stanza| stanza.has("mentions", ns::MENTIONS))
            .collect();
        let archived = self.unreceived(resume);
        if replay.is_none() && mentions.is_empty() && archived.is_empty() {
            self.gaps.replay_check = None;
            return;
        }

        let (parts, account) = (self.parts.clone(), self.handle.bare.clone());
        let check = tasks::spawn(async move {
            let mut deleted = HashSet::new();
            // A short outage of the database must not cost a client its session.
            let search = async {
                loop {
                    match check_queue(&parts, &account, &mentions, &archived, &mut deleted).await {
                        Ok(is_sendable) => return is_sendable,
                        Err(_) => sleep(DELETION_CHECK_RETRY_INTERVAL).await,
                    }
                }
            };
            if timeout(DELETION_CHECK_TIMEOUT, search).await != Ok(true) {
                return (false, deleted);
            }
            match replay {
                Some(replay) => (replay.await.unwrap_or_default(), deleted),
                None => (true, deleted),
            }
        });
        self.gaps.replay_check = Some(AbortOnDropHandle::new(check));
    }

    /// The archived messages that a client would get by resuming. A stream that has stayed connected needs no check.
    fn unreceived(&mut self, resume: &Resume) -> Vec<Archived> {
        let (Resume::Asked { h, .. }, Some(sm)) = (resume, self.sm.as_mut()) else {
            return Vec::new();
        };
        // Their tombstones say more than an empty message, and need no query.
        sm.apply_queued_retractions();

        let received = h.wrapping_sub(sm.acknowledged) as usize;
        let queue = sm.unacknowledged().iter().skip(received);
        let queue = queue.filter_map(|sent| Stanza::parse_stored(sent.bytes.clone()).ok());
        let behind = self.behind_catch_up.iter().filter_map(|one| match one {
            Queued::Stanza(delivery) => Some(delivery.stanza.clone()),
            Queued::Owed(_) => None,
        });
        let archived = |stanza: Stanza| Archived::of(&stanza, &self.handle.bare);
        queue.chain(behind).filter_map(archived).collect()
    }

    /// Empties the queued messages with these stanza-ids, and removes their quotations from the queued replies. They stay in the
    /// queue, because its counters include them.
    pub(super) fn empty_deleted(&mut self, ids: &HashSet<String>) {
        let Some(sm) = self.sm.as_mut() else {
            return;
        };
        let account = &self.handle.bare;
        let is_deleted = |stanza: &Stanza| {
            Archived::of(stanza, account).is_some_and(|archived| ids.contains(&archived.id))
        };
        let queue = sm.unacknowledged().iter().map(|sent| &sent.bytes);
        let behind = self.behind_catch_up.iter().filter_map(|one| match one {
            Queued::Stanza(delivery) => Some(delivery.stanza.as_bytes()),
            Queued::Owed(_) => None,
        });
        let deleted = DeletedMessages::among(queue.chain(behind), is_deleted);
        if ids.is_empty() && deleted.is_empty() {
            return;
        }

        let emptied = |stanza: &Stanza| {
            if is_deleted(stanza) {
                Some(stanza.rewrite().strip(&|_| true).build())
            } else {
                deleted.without_quotation(stanza)
            }
        };
        sm.replace_queued(emptied);
        for queued in &mut self.behind_catch_up {
            if let Queued::Stanza(delivery) = queued
                && let Some(empty) = emptied(&delivery.stanza)
            {
                delivery.stanza = empty;
            }
        }
    }

    /// Stops the events of subscribed rooms for a hibernating session, so that those rooms can be unloaded.
    pub(super) fn pause_subscriptions(&self) {
        self.parts.router.rooms().unfollow(&self.handle);
        if let Some(saving) = self.save_delivered() {
            tasks::spawn(saving);
        }
    }

    /// Returns the work that stores how far the client has received its rooms' messages, if that is known.
    pub(super) fn save_delivered(&self) -> Option<BoxFuture<'static, ()>> {
        if !self.has_subscriptions() || (self.sm.is_none() && self.held_bytes() > 0) {
            return None;
        }
        let queue = self.sm.iter().flat_map(|sm| sm.unacknowledged());
        let unacknowledged: Vec<Stanza> = queue
            .filter_map(|sent| Stanza::parse_stored(sent.bytes.clone()).ok())
            .collect();
        Some(
            self.parts
                .router
                .rooms()
                .save_delivered(&self.handle, &unacknowledged),
        )
    }
}
