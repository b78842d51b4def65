//! Checks whether a session restored after a failover has missed messages, by comparing its queue with the newest messages in the
//! account's archive. The failed cluster member may have committed a message without sending it, or its carbon copy, to the
//! session's mirror (its backup on another member). Only devices with push notifications are checked.
//!
//! The *queue* has the stanzas that the client has not acknowledged (XEP-0198). A message that is missing from it can still
//! reach the session if it is a delivery debt, which a catch-up reads from storage. Any other missing message is a gap, which
//! the session records. A client that wants to resume waits for the result.

use std::sync::Arc;

use eider_base::tasks;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::control::Control;
use eider_core::sessions::ledger::Holders;
use eider_storage::{
    AccountId, ArchiveFilter, ArchivedRow, Direction, PageRequest, Position, Timestamp,
};
use eider_xmpp::payload::carbons::Copies;
use eider_xmpp::stanza::Stanza;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::session::SessionParts;
use crate::stream_management::{Sent, StreamManagement};

/// Messages are delivered in commit order, so the missing ones are the newest.
const NEWEST: PageRequest = PageRequest {
    direction: Direction::Backward,
    anchor: None,
    limit: 50,
    bytes_max: 256 * 1024,
    count_max: 0,
};

/// Limits concurrent checks. A failover restores thousands of sessions, and their checks must not overload the database.
static RUNNING: Semaphore = Semaphore::const_new(2);
/// The same for the checks whose clients are waiting. Thousands of streams can follow their sessions at once.
static URGENT: Semaphore = Semaphore::const_new(8);

/// A check in progress.
pub(crate) struct ArchiveCheck {
    /// Returns true if the session has missed nothing.
    pub task: JoinHandle<bool>,
    /// Cancelled when the client is waiting. The check then waits only for other urgent ones.
    pub urgent: CancellationToken,
}

impl ArchiveCheck {
    /// Starts to check the messages since the newest stanza that the client had acknowledged before the failover. Returns
    /// `None` if the mirror did not record that time, as for devices without push.
    pub fn start(
        parts: &Arc<SessionParts>,
        handle: &Arc<SessionHandle>,
        sm: &StreamManagement,
    ) -> Option<Box<ArchiveCheck>> {
        let (account, since) = handle.account.zip(sm.restored_acknowledged_to)?;
        let filter = ArchiveFilter {
            start: Some(Timestamp(since.0 + 1)),
            end: Some(eider_base::clock::timestamp()),
            ..ArchiveFilter::default()
        };
        let queue: Vec<Sent> = sm.unacknowledged().iter().cloned().collect();
        let (parts, handle, urgent) = (parts.clone(), handle.clone(), CancellationToken::new());
        let turn = urgent.clone().run_until_cancelled_owned(RUNNING.acquire());
        let task = tasks::spawn(async move {
            let _turn = match turn.await {
                Some(turn) => turn,
                None => URGENT.acquire().await,
            };
            !handle.ended().is_cancelled()
                && is_complete(&parts, &handle, account, &filter, &queue).await
        });
        Some(Box::new(ArchiveCheck { task, urgent }))
    }
}

/// Whether every recent message for this session is either in its `queue` or can still be delivered from storage.
async fn is_complete(
    parts: &SessionParts,
    handle: &SessionHandle,
    account: AccountId,
    filter: &ArchiveFilter,
    queue: &[Sent],
) -> bool {
    let Ok(page) = parts.storage.archive_query(account, filter, &NEWEST).await else {
        return false;
    };
    // Go from the newest message backwards. Once one is in the queue, the session has received the older ones too.
    for row in page.rows.iter().rev().filter(|row| is_for(handle, row)) {
        let id = parts.stanza_ids.encode(account, row.pos.0);
        let has_id = |sent: &Sent| String::from_utf8_lossy(&sent.bytes).contains(id.as_str());
        if queue.iter().rev().any(has_id) {
            return true;
        }
        // The message is not in the queue. Only a debt can be delivered again, and only to a session that takes its account's
        // messages, which means that it is available with a priority of 0 or more.
        if !(row.flags.debt && handle.takes_messages() && reserve(parts, handle, row.pos.0)) {
            return false;
        }
    }
    // If there are more messages than this page, an older one may be missing.
    page.complete
}

/// Whether the session should have received this message or a carbon copy of it.
fn is_for(handle: &SessionHandle, row: &ArchivedRow) -> bool {
    let Ok(stanza) = Stanza::parse_stored(row.bytes.clone()) else {
        return false;
    };
    let copies = Copies::of(&stanza);
    if row.flags.outgoing {
        return handle.carbons() && copies.sent && stanza.from() != Some(&handle.full);
    }
    let is_addressed = stanza
        .to()
        .is_none_or(|to| to.is_bare() || *to == handle.full);
    is_addressed || (handle.carbons() && copies.received)
}

/// Reserves the undelivered message at `position` for this session, so that it gets the message even if another session reads
/// it first. Returns false if another client has already paid it, or if the ledger cannot keep it.
fn reserve(parts: &SessionParts, handle: &SessionHandle, position: i64) -> bool {
    let position = Position(position);
    parts.sessions.with(handle.bare.as_str(), |entry| {
        let Some(entry) = entry.filter(|entry| !entry.ledger.is_paid(position)) else {
            return false;
        };
        // Make sure that the ledger knows the debt, without claiming that any session was sent it, and request a catch-up.
        entry.ledger.add(position, Holders::new());
        let _ = handle.mailbox.control(Control::CatchUp);
        // `can_skip_live` is true if this session's catch-up has read the message already. Otherwise `leave` keeps the debt
        // unpaid until it has, whatever other clients acknowledge.
        entry.ledger.can_skip_live(position, handle.key) || entry.ledger.leave(position, handle.key)
    })
}
