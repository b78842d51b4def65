//! What a room tells, on its way into the mailboxes of clients. A stanza's bytes are shared by all who get it.

use std::sync::Arc;

use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::ns;
use eider_xmpp::payload::hints;
use eider_xmpp::stanza::{Kind, PresenceType, Stanza, error_reply};

use super::read_position::Hearing;
use super::room::{Ask, Event, Frame, Room};
use crate::account::cache::AccountCache;
use crate::fault::{self, Point};
use crate::metrics::Metrics;
use crate::sessions::SessionHandle;
use crate::sessions::mailbox::{Delivery, Refused};
use crate::sessions::outlet::Batch;

/// What a client has asked for. False where it could not be told.
pub fn answer(to: &Arc<SessionHandle>, stanza: Stanza) -> bool {
    forget_address(to, &stanza);
    to.mailbox.push(Delivery::answer(stanza)).is_ok()
}

/// Who enters is shown what others have said, but nothing of those that it blocks: it would not see them go either.
pub async fn is_shown(to: &SessionHandle, stanza: &Stanza, facts: &AccountCache) -> bool {
    !(to.may_block() && blocks(facts, to, stanza).await)
}

/// Whether by this somebody is not inside any more.
pub fn is_farewell(stanza: &Stanza) -> bool {
    stanza.kind() == Kind::Presence && stanza.presence_type() == Ok(PresenceType::Unavailable)
}

/// Who is told that it is not inside has no presence there to be taken back. Who is refused something may well be inside.
fn forget_address(to: &SessionHandle, stanza: &Stanza) {
    if let Some(from) = stanza.from().filter(|_| is_farewell(stanza)) {
        to.remove_directed(from);
    }
}

/// Tells one client.
///
/// # Errors
/// It had no room for it.
pub fn send(to: &Arc<SessionHandle>, stanza: Stanza) -> Result<(), Refused> {
    forget_address(to, &stanza);
    let delivery = if is_farewell(&stanza) {
        // Never too much: before it the client has asked to be let in. It stands before what is heard after entering anew.
        Delivery::answer(stanza)
    } else {
        Delivery::room(stanza, 0)
    };
    to.mailbox.push(delivery)
}

/// Asks a client something. What the room has to know where that did not get the request: an answer in its place.
pub fn request(to: &Arc<SessionHandle>, stanza: Stanza) -> Option<Event> {
    let Err(_) = to.mailbox.push(Delivery::direct(stanza.clone())) else {
        return None;
    };
    let error = StanzaError::new(StanzaCondition::ServiceUnavailable);
    let stanza = error_reply(&stanza, &error)?;
    let from = to.clone();
    Some(Event::Asked(Ask { from, stanza }, None))
}

/// Somebody who was not told something with all the others.
pub struct Late {
    /// Its session.
    pub to: Arc<SessionHandle>,
    /// What it was to be told.
    pub stanza: Stanza,
    /// Why not, unless there is something that it has to be told before.
    pub refused: Option<Refused>,
}

/// Whether a sleeping phone is woken by it: by what people say, not by who comes and goes.
pub fn wakes(frame: &Frame) -> bool {
    let stanza = &frame.forms.open;
    let says_something = stanza.kind() == Kind::Message && stanza.has("body", ns::CLIENT);
    frame.position > 0 || says_something || is_only_live(frame)
}

/// Whether it would be in the archive, if the host allowed one.
pub fn is_only_live(frame: &Frame) -> bool {
    let stanza = &frame.forms.open;
    frame.position == 0 && stanza.kind() == Kind::Message && hints::is_kept(stanza)
}

/// Tells everybody inside, each what it may see, but who blocks the speaker (XEP-0191 §2.1). Who has to be told otherwise.
pub async fn tell(
    room: &Room,
    frame: &Frame,
    facts: &AccountCache,
    metrics: &Metrics,
) -> Vec<Late> {
    let (mut late, mut told, mut batch) = (Vec::new(), 0, Batch::default());
    let (wakes, is_only_live) = (wakes(frame), is_only_live(frame));
    for (client, stanza) in room.audience(frame) {
        // It reads or is told this later, by itself.
        let can_wait = match client.hearing {
            Hearing::Live => false,
            Hearing::Dozing(_) => !wakes,
            Hearing::Behind(_) => !is_only_live,
        };
        if can_wait {
            continue;
        }
        let handle = &client.handle;
        if handle.may_block() && blocks(facts, handle, stanza).await {
            continue;
        }
        let is_live = client.hearing == Hearing::Live && (wakes || handle.is_awake());
        let delivery = is_live.then(|| Delivery::room(stanza.clone(), frame.position));
        let pushed = delivery.map(|delivery| batch.push(&handle.mailbox, delivery));
        if let Some(Ok(())) = pushed {
            told += 1;
            fault::reached(Point::RoomHalfTold);
            continue;
        }
        late.push(Late {
            to: handle.clone(),
            stanza: stanza.clone(),
            refused: pushed.and_then(Result::err),
        });
    }
    metrics.room_deliveries.inc_by(told);
    late
}

/// Tells one client what all others know, unless it blocks who said it.
///
/// # Errors
/// It had no room for it.
pub async fn tell_one(
    to: &Arc<SessionHandle>,
    (stanza, position): (Stanza, i64),
    facts: &AccountCache,
) -> Result<(), Refused> {
    if to.may_block() && blocks(facts, to, &stanza).await {
        return Ok(());
    }
    to.mailbox.push(Delivery::room(stanza, position))
}

async fn blocks(facts: &AccountCache, handle: &SessionHandle, stanza: &Stanza) -> bool {
    let known = match facts.cached(handle.bare.as_str()) {
        Some(known) => known,
        None => facts.load(&handle.bare).await.unwrap_or_default(),
    };
    let from = stanza.from();
    known.is_some_and(|facts| from.is_some_and(|from| facts.blocks(from)))
}

/// Notes whether a client that enters blocks anybody: only for those that do a block list is looked at again.
pub async fn note_blocks(facts: &AccountCache, handle: &SessionHandle) {
    // First: a change meanwhile says so after it.
    handle.set_may_block(false);
    let known = facts.load(&handle.bare).await;
    let is_open = known.is_ok_and(|known| known.is_none_or(|facts| !facts.blocks_anybody()));
    if !is_open {
        handle.set_may_block(true);
    }
}
