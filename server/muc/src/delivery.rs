//! Delivers a room's stanzas to the mailboxes (outgoing queues) of its occupants' sessions, and applies their block lists. All
//! recipients of a stanza share its bytes.
//!
//! A `Frame` has a stanza in two forms, with and without real JIDs, and its archive position, which is 0 if it is not archived. A
//! client is `Live` (up to date), `Inactive` (joins and leaves are held back) or `Behind` (reading from the archive).

use std::sync::Arc;

use eider_base::fault;
use eider_base::fault::Point;
use eider_base::metrics::Metrics;
use eider_core::account::cache::AccountCache;
use eider_core::account::reach::PrivacyList;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::mailbox::{Delivery, Refused};
use eider_core::sessions::outlet::Batch;
use eider_core::sessions::step::Step;
use eider_storage::Error;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::payload::hints;
use eider_xmpp::payload::visible::visible;
use eider_xmpp::stanza::{Kind, PresenceType, Stanza, error_reply};

use crate::read_position::DeliveryState;
use crate::room::{Event, Frame, Incoming, Room};

/// Sends a reply to a client. Returns false if the mailbox refused it.
pub fn answer(to: &Arc<SessionHandle>, stanza: Stanza) -> bool {
    answer_at_step(to, stanza, Step::NONE)
}

pub fn answer_at_step(to: &Arc<SessionHandle>, stanza: Stanza, step: Step) -> bool {
    forget_address(to, &stanza);
    to.mailbox
        .push(Delivery::answer(stanza).at_step(step))
        .is_ok()
}

/// Whether a client gets a stanza of the room. It gets nothing from occupants that it blocks, not even their presence, because it
/// would not see them leave either. Privacy lists are skipped, because the session applies its own.
///
/// # Errors
/// The client's account cannot be read.
pub async fn is_shown(
    to: &SessionHandle,
    stanza: &Stanza,
    cache: &AccountCache,
) -> Result<bool, Error> {
    let Some(from) = stanza.from() else {
        return Ok(true);
    };
    // The cases: the client blocks nobody, its account is cached, or its account must be read.
    let account = match to.may_block().then(|| cache.cached(to.bare.as_str())) {
        None => None,
        Some(Some(known)) => known,
        Some(None) => Box::pin(cache.load_local(&to.bare)).await?,
    };
    // A barrier between the client and the room may have been configured after the client joined.
    Ok(match account {
        Some(account) => account.allows(from, PrivacyList::Skip),
        None => !cache.barriers.separates(&to.full, from),
    })
}

/// Whether a stanza is an unavailable presence.
pub fn is_unavailable_presence(stanza: &Stanza) -> bool {
    stanza.kind() == Kind::Presence && stanza.presence_type() == Ok(PresenceType::Unavailable)
}

/// Removes the room from the addresses to which a client has sent directed presence, if this stanza tells it that it has left. An
/// error does not count, because the client may still be in the room.
fn forget_address(to: &SessionHandle, stanza: &Stanza) {
    if let Some(from) = stanza.from().filter(|_| is_unavailable_presence(stanza)) {
        to.remove_directed(from);
    }
}

/// Sends a stanza that is not archived (position 0) to one client.
///
/// # Errors
/// The client's mailbox refused it.
pub fn send(to: &Arc<SessionHandle>, stanza: Stanza, step: Step) -> Result<(), Refused> {
    forget_address(to, &stanza);
    let delivery = if is_unavailable_presence(&stanza) {
        // The notice that the client has left bypasses the mailbox's limit, which is safe because there is only one per join.
        // It thus arrives before the stanzas of a later join.
        Delivery::answer(stanza)
    } else {
        Delivery::room(stanza, 0)
    };
    to.mailbox.push(delivery.at_step(step))
}

/// The event with which a room answers a forwarded request on behalf of a client that cannot take it.
pub fn refusal(client: &Arc<SessionHandle>, request: &Stanza) -> Option<Event> {
    let error = StanzaError::new(StanzaCondition::ServiceUnavailable);
    let stanza = error_reply(request, &error)?;
    let from = client.clone();
    Some(Event::Received(Incoming { from, stanza }, None))
}

/// A client that did not get a broadcast together with the others.
pub struct Undelivered {
    pub to: Arc<SessionHandle>,
    pub stanza: Stanza,
    /// Why the mailbox refused it. `None` if it was not offered, because the client is inactive or must get older stanzas first.
    pub refused: Option<Refused>,
}

/// Whether a frame must be sent even to an inactive client (XEP-0352): it is archived, has content that a person would see, or
/// cannot be sent later. Presence and chat states do not wake a client.
pub fn wakes(frame: &Frame) -> bool {
    frame.position.is_some()
        || visible(&frame.forms.with_jid).is_some()
        || cannot_be_replayed(frame)
}

/// Whether a frame is a message that would be archived if the host allowed it. Such a message cannot be sent later.
pub fn cannot_be_replayed(frame: &Frame) -> bool {
    let stanza = &frame.forms.with_jid;
    frame.position.is_none() && stanza.kind() == Kind::Message && hints::is_kept(stanza)
}

/// Broadcasts a frame to all occupants in the form that each may see, except those who block the sender (XEP-0191 §2.1). Returns
/// the clients that did not get it and need individual handling.
pub async fn broadcast(
    room: &Room,
    frame: &Frame,
    step: Step,
    cache: &AccountCache,
    metrics: &Metrics,
) -> Vec<Undelivered> {
    let (mut undelivered, mut delivered, mut batch) = (Vec::new(), 0, Batch::default());
    let (wakes, cannot_be_replayed) = (wakes(frame), cannot_be_replayed(frame));
    for (client, stanza) in room.audience(frame) {
        // A client that can wait gets this frame later, when it catches up.
        let can_wait = match client.delivery_state {
            DeliveryState::Live => false,
            DeliveryState::Inactive(_) => !wakes,
            DeliveryState::Behind(_) => !cannot_be_replayed,
        };
        if can_wait {
            continue;
        }
        let handle = &client.handle;
        if may_block(cache, handle) {
            let is_shown = is_shown(handle, stanza, cache).await;
            // The client catches up once its account can be read, as if its mailbox had been full.
            undelivered.extend(is_shown.is_err().then(|| Undelivered {
                to: handle.clone(),
                stanza: stanza.clone(),
                refused: Some(Refused::Full),
            }));
            if !matches!(is_shown, Ok(true)) {
                continue;
            }
        }
        // A client that has just become inactive is still `Live`. It is returned as undelivered, and the caller changes its
        // state.
        let is_live = client.delivery_state == DeliveryState::Live && (wakes || handle.is_awake());
        let position = frame.position.unwrap_or_default().0;
        let delivery = is_live.then(|| Delivery::room(stanza.clone(), position).at_step(step));
        let pushed = delivery.map(|delivery| batch.push(&handle.mailbox, delivery));
        if let Some(Ok(())) = pushed {
            delivered += 1;
            fault::reached(Point::RoomHalfTold);
            continue;
        }
        undelivered.push(Undelivered {
            to: handle.clone(),
            stanza: stanza.clone(),
            refused: pushed.and_then(Result::err),
        });
    }
    metrics.room_deliveries.inc_by(delivered);
    undelivered
}

/// Sends a missed broadcast to one client, unless it blocks the sender.
///
/// # Errors
/// The client's mailbox refused it, or its account cannot be read.
pub async fn send_missed(
    to: &Arc<SessionHandle>,
    missed: Delivery,
    cache: &AccountCache,
) -> Result<(), Refused> {
    if !is_shown(to, &missed.stanza, cache)
        .await
        .map_err(|_| Refused::Full)?
    {
        return Ok(());
    }
    to.mailbox.push(missed)
}

fn may_block(cache: &AccountCache, handle: &SessionHandle) -> bool {
    handle.may_block() || cache.barriers.is_used()
}

/// Records whether a joining client blocks anyone. Broadcasts check the block list only for clients that do.
pub async fn note_blocks(cache: &AccountCache, handle: &SessionHandle) {
    // Cleared before the lookup, so that a concurrent change of the block list sets it again.
    handle.set_may_block(false);
    let known = cache.load_local(&handle.bare).await;
    let blocks_nobody =
        known.is_ok_and(|known| known.is_none_or(|account| !account.blocks_anybody()));
    if !blocks_nobody {
        handle.set_may_block(true);
    }
}
