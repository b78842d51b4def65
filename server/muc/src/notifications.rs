//! Sends a room's messages to accounts, which need not be in the room: private messages, invitations and affiliation changes. A
//! separate task sends them in order, so that the room does not wait while they are stored.
//!
//! Each is a `Notification`, whose `stanza` goes to `to` like any other message to an account. If the room passes it between two
//! people, `parties` names them, so that their rules can be checked. `by` is the request that caused it, which gets the error if
//! the delivery fails.
//!
//! A private message has two more parts. `copies` are the recipient's other clients that are in the room under the same nickname.
//! `own` is the sender's side of the message: its rows for the sender's archive, and its carbon copies.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use eider_base::errors::{storage_error, unconfirmed};
use eider_core::account::reach::{PrivacyList, Refusal};
use eider_core::messages::delivery::mailbox_full;
use eider_core::messages::message::Message;
use eider_core::messages::pipeline::may_be_exempt;
use eider_core::messages::writer::Stored;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::step::Step;
use eider_storage::{ArchiveFilter, Direction, PageRequest};
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::payload::privacy::Traffic;
use eider_xmpp::payload::visible::is_retraction;
use eider_xmpp::payload::{hints, retraction, stanza_id};
use eider_xmpp::stanza::{Child, Stanza, error_reply};
use futures_util::future::join_all;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep};

use crate::delivery;
use crate::room::{Effect, Notification};
use crate::service::Shared;
use crate::task::{COMMITTING_MAX, Task};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How long a notification is repeated. The room's later notifications wait meanwhile, to keep their order.
const RETRY_PERIOD: Duration = Duration::from_secs(60);
/// How long a stopping server waits for the sender's copy of a private message.
const CLOSING_TIMEOUT: Duration = Duration::from_secs(5);

/// Requests the newest rows of a conversation, which `copy_for` searches for a message that was just stored.
const NEWEST: PageRequest = PageRequest {
    direction: Direction::Backward,
    anchor: None,
    limit: 4,
    bytes_max: 1 << 20,
    count_max: 0,
};

/// Notifications that are sent concurrently, so that they can share a commit. `done` belongs to the room's job that caused them,
/// and gets `Ok(None)` once they have been handled, even if some have failed.
pub struct Post {
    notifications: Vec<Notification>,
    done: Option<oneshot::Sender<Stored>>,
}

impl Task {
    /// Hands `first` to the sending task, together with the notifications that directly follow it in `queue`, the room's
    /// remaining effects. They are sent after all earlier ones.
    pub(crate) fn post_all(
        &mut self,
        first: Notification,
        queue: &mut VecDeque<Effect>,
        done: Option<oneshot::Sender<Stored>>,
    ) {
        let mut notifications = vec![first];
        while notifications.len() < COMMITTING_MAX
            && let Some(Effect::Post(next)) =
                queue.pop_front_if(|next| matches!(next, Effect::Post(_)))
        {
            notifications.push(*next);
        }
        // A closed channel means that the sending task has panicked, so a new one is started.
        self.notifier.take_if(|sender| sender.is_closed());
        let sender = self.notifier.get_or_insert_with(|| {
            let (sender, posts) = mpsc::unbounded_channel();
            self.shared
                .tasks
                .spawn(send_queued(self.shared.clone(), posts));
            sender
        });
        // The receiver lives as long as the room's task. The channel needs no bound, because each session limits how many of its
        // messages are queued.
        let _ = sender.send(Post {
            notifications,
            done,
        });
    }
}

async fn send_queued(shared: Arc<Shared>, mut posts: mpsc::UnboundedReceiver<Post>) {
    while let Some(Post {
        notifications,
        done,
    }) = posts.recv().await
    {
        join_all(
            notifications
                .into_iter()
                .map(|notification| post(&shared, notification)),
        )
        .await;
        if let Some(done) = done {
            let _ = done.send(Ok(None));
        }
    }
}

/// Delivers a message to its recipient, unless a contact policy, a block list or a privacy list stops it.
async fn deliver(shared: &Shared, notification: &Notification) -> Result<(), StanzaError> {
    if let Some(author) = &notification.author {
        let account = shared.cache.load_local(&notification.to.bare()).await;
        let account = account.map_err(|error| storage_error(&error))?;
        if account.is_some_and(|account| !account.allows(author, PrivacyList::Skip)) {
            return Ok(());
        }
    }

    let Notification {
        stanza, to, copies, ..
    } = notification;
    if let Some(parties) = &notification.parties {
        let is_exempt = |from: &Jid| may_be_exempt(&shared.config.borrow(), from, to, stanza);
        match shared.is_accepted(parties, Traffic::Message).await {
            Ok(true) => {}
            // The recipient's other clients get no copy, because the room does not learn whether this one was delivered.
            _ if stanza.from().is_some_and(is_exempt) => {
                return shared.post.send(&retraction::exempt(stanza), to).await;
            }
            // A user can delete what she has sent to a remote user whom she blocks. His own server applies his rules.
            Err(error)
                if error == Refusal::BlockList.own_error()
                    && is_retraction(stanza)
                    && shared.config.borrow().host(to.domain()).is_none() => {}
            Err(error) => return Err(error),
            // An error would show the sender which anonymous occupant blocks them, so the message is dropped silently.
            Ok(false) if parties.recipient.is_anonymous => return Ok(()),
            Ok(false) => return Err(StanzaError::new(StanzaCondition::ServiceUnavailable)),
        }
    }

    let mut sent = shared.post.send(stanza, to).await;
    let mut copies = copies.as_slice();
    // One client that has stopped reading, or has just closed, must not keep the message from the others.
    while let [next, rest @ ..] = copies
        && sent.as_ref().is_err_and(may_reach_another_client)
    {
        sent = shared.post.send(stanza, &next.full).await;
        copies = rest;
    }
    sent?;

    // All these clients belong to one account, so the same copy fits them all.
    if let Some(first) = copies.first() {
        let copy = copy_for(shared, first, stanza).await;
        for client in copies {
            let _ = delivery::send(client, copy.clone(), Step::NONE);
        }
    }
    Ok(())
}

/// Whether a message that failed with this error has certainly not arrived, and the cause may be the client that it was sent to.
fn may_reach_another_client(error: &StanzaError) -> bool {
    // The error for a closed mailbox has no text, unlike those for a limit and for an unknown outcome.
    let closed = StanzaError::new(StanzaCondition::ResourceConstraint);
    *error == mailbox_full()
        || *error == closed
        || error.condition == StanzaCondition::ServiceUnavailable
}

impl Shared {
    /// Whether a message that failed with this error is certainly not stored, and later may be.
    pub(crate) fn should_resend(&self, to: &Jid, error: &StanzaError) -> bool {
        // The errors for a limit and for an unknown outcome carry more than this.
        let not_stored =
            StanzaError::new(StanzaCondition::ResourceConstraint).kind(ErrorType::Wait);
        // A remote domain's full queue can look the same, and must not hold up the room.
        *error == not_stored && self.config.borrow().host(to.domain()).is_some()
    }
}

/// Repeats a delivery whose failure nobody would be told of.
async fn deliver_retrying(shared: &Shared, notification: &Notification) -> Result<(), StanzaError> {
    let began = Instant::now();
    loop {
        let result = deliver(shared, notification).await;
        let is_temporary =
            matches!(&result, Err(error) if shared.should_resend(&notification.to, error));
        if !is_temporary || notification.by.is_some() {
            return result;
        }
        if began.elapsed() >= RETRY_PERIOD || shared.closing.is_cancelled() {
            tracing::warn!(to = %notification.to, "cannot store a room's notification");
            return result;
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Stores the sender's side of a delivered private message. Fails only for a retraction, whose sender must learn that her own
/// archive may still have the text, and can repeat it without harm.
async fn store_own(shared: &Shared, own: Message) -> Result<(), StanzaError> {
    let is_local = |jid: &Jid| shared.config.borrow().host(jid.domain()).is_some();
    let must_retract = is_retraction(&own.stanza) && is_local(&own.from);
    if own.rows.is_empty() && !own.carbons.sent && !must_retract {
        return Ok(());
    }

    let stopped = async {
        shared.closing.cancelled().await;
        sleep(CLOSING_TIMEOUT).await;
    };
    let is_stored = tokio::select! {
        is_stored = shared.post.store_sender_side(own) => is_stored,
        () = stopped => false,
    };
    if must_retract && !is_stored {
        return Err(unconfirmed());
    }
    Ok(())
}

/// Delivers a message, and then stores the sender's copy or sends the sender an error.
async fn post(shared: &Shared, mut notification: Notification) {
    let mut posted = deliver_retrying(shared, &notification).await;
    // Only a private message has `own`, so any other notification with a request counts as an invitation.
    let is_invitation = notification.own.is_none();
    if posted.is_ok()
        && let Some(own) = notification.own.take()
    {
        posted = store_own(shared, *own).await;
    }

    let Err(error) = posted else {
        return;
    };
    let Some(by) = &notification.by else {
        return;
    };
    let is_unknown_user = error.condition == StanzaCondition::ServiceUnavailable;
    // XEP-0045 §7.8.2: an invitation to an unknown user fails with `item-not-found`.
    let error = if is_invitation && is_unknown_user {
        StanzaError::new(StanzaCondition::ItemNotFound)
    } else {
        error
    };
    if let Some(reply) = error_reply(&by.stanza, &error) {
        delivery::answer(&by.from, reply);
    }
}

/// The copy of a private message for the recipient's other clients. It carries the stanza-id from the account's archive, so
/// that they can detect duplicates. The id is looked up because another cluster member may have stored the message.
async fn copy_for(shared: &Shared, client: &SessionHandle, message: &Stanza) -> Stanza {
    // Only the server may add a stanza-id in the name of the recipient's account, so one from the sender is removed.
    let by = client.bare.as_str();
    let is_forged = |child: &Child<'_>| stanza_id::is_by(child, by);
    let copy = message.rewrite().strip(&is_forged).build();
    let account = client.account.filter(|_| hints::archivable(&copy));
    let Some((account, from)) = account.zip(copy.from()) else {
        return copy;
    };
    let filter = ArchiveFilter {
        with: Some((
            from.bare_str().to_owned(),
            from.resource().map(str::to_owned),
        )),
        ..ArchiveFilter::default()
    };
    let found = shared
        .storage
        .archive_query_available(account, &filter, &NEWEST)
        .await;
    let rows = found.map(|page| page.rows).unwrap_or_default();
    let is_same = |stored: Stanza| {
        let theirs = stored.children().map(|child| child.bytes);
        stored.id() == copy.id() && theirs.eq(copy.children().map(|child| child.bytes))
    };
    // The rows are in ascending order. Only the newest incoming one is considered, and it must have this message's id and
    // children. Otherwise the copy gets no stanza-id.
    let row = rows.iter().rfind(|row| !row.flags.outgoing);
    let Some(row) = row.filter(|row| Stanza::parse_stored(row.bytes.clone()).is_ok_and(is_same))
    else {
        return copy;
    };
    let id = shared.ids.messages.encode(account, row.pos.0);
    copy.rewrite().append(&stanza_id::fragment(by, &id)).build()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_client_is_tried_only_if_the_message_cannot_have_arrived() {
        for (error, is_tried) in [
            (mailbox_full(), true),
            (StanzaCondition::ResourceConstraint.into(), true),
            (StanzaCondition::ServiceUnavailable.into(), true),
            (unconfirmed(), false),
        ] {
            let from_another_member = StanzaError::from_element(&error.to_element());
            assert_eq!(may_reach_another_client(&error), is_tried, "{error}");
            assert_eq!(may_reach_another_client(&from_another_member), is_tried);
        }
    }
}
