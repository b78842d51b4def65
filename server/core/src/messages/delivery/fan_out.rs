//! Chooses which of an account's sessions get an incoming message or its carbon copy (RFC 6121 §8.5, XEP-0280 §7), and records
//! which of them hold its debt.

use std::sync::Arc;

use eider_storage::Position;
use eider_xmpp::payload::carbons;
use eider_xmpp::stanza::Stanza;
use smallvec::SmallVec;

use super::{Incoming, Recipients, overflow};
use crate::sessions::ledger::Holders;
use crate::sessions::mailbox::{Delivery, Gap, Refused};
use crate::sessions::{Entry, SessionHandle};

/// Pushes a message and its carbon copies to an account's sessions, and records in the ledger which of them hold the debt.
/// Succeeds if a session has accepted the message, or will read it from storage.
pub(super) fn deliver_to_entry(
    entry: &mut Entry,
    incoming: &Incoming<'_>,
    stanza: &Stanza,
) -> Result<(), Refused> {
    let debt = incoming
        .stored
        .filter(|stored| stored.debt)
        .map(|stored| stored.position);
    let mut targets = targets(&entry.sessions, incoming);
    if debt.is_some() && !targets.iter().any(|target| target.has_stream()) {
        // None of the chosen sessions is connected, so the connected ones with the highest priority get the message too.
        // Otherwise it would wait for a client that may never resume.
        let connected = entry.sessions.iter().filter(|handle| handle.has_stream());
        targets.extend(highest_priority(connected, stanza));
    }

    let mut accepted = false;
    let mut refused = Refused::Closed;
    let mut holders = Holders::new();
    let mut overflowed = Holders::new();
    for handle in &targets {
        // The session has already read the message from storage, between the commit and this delivery.
        if debt.is_some_and(|position| entry.ledger.can_skip_live(position, handle.key)) {
            accepted = true;
            continue;
        }

        let delivery = Delivery {
            debt,
            ..Delivery::direct(stanza.clone())
        };
        match handle.mailbox.push(delivery) {
            Ok(()) => {
                accepted = true;
                holders.push(handle.key);
            }
            // The mailbox is full, so the session will read the message from storage.
            Err(Refused::Owed) => {
                accepted = true;
                if handle.takes_messages() {
                    overflowed.push(handle.key);
                } else {
                    // This session never reads offline messages from storage, so record that it has missed a stanza.
                    handle.mailbox.add_gap(Gap::State);
                }
            }
            Err(Refused::Full) if overflow::reads_from_room(handle, stanza) => accepted = true,
            Err(Refused::Full) => refused = Refused::Full,
            Err(Refused::Closed) => {}
        }
    }

    if accepted && (incoming.carbons || entry.copied.is_answered_by(stanza)) {
        let copied = received_carbons(entry, &targets, stanza, debt, &mut overflowed);
        holders.extend(copied);
    }

    if let Some(position) = debt {
        entry.ledger.add(position, holders);
        let sessions = entry.sessions.iter();
        for handle in sessions.filter(|one| overflowed.contains(&one.key)) {
            // The debt must stay unpaid until this session has read it from storage too. If the ledger cannot record that,
            // another session's acknowledgement may clear the debt first, which leaves a gap.
            let is_recorded = entry.ledger.leave(position, handle.key);
            if !is_recorded && (entry.sessions.len() > 1 || handle.can_hibernate()) {
                handle.mailbox.add_gap(Gap::State);
            }
        }
    }
    if accepted { Ok(()) } else { Err(refused) }
}

type Targets = SmallVec<Arc<SessionHandle>, 2>;

/// The sessions that get this message under RFC 6121 §8.5, according to their current state.
fn targets(sessions: &[Arc<SessionHandle>], incoming: &Incoming<'_>) -> Targets {
    let named = incoming.to.resource();
    if incoming.recipients == Recipients::Resource
        && let Some(handle) = sessions
            .iter()
            .find(|handle| handle.full.resource() == named)
    {
        return SmallVec::from([handle.clone()]);
    }

    match incoming.recipients {
        Recipients::Everyone => {
            let recipients = sessions.iter().filter(|handle| handle.takes_messages());
            let recipients = recipients.filter(|handle| !handle.denies_message(incoming.stanza));
            recipients.cloned().collect()
        }
        // If the resource has gone since the verdict, the message is delivered as if addressed to the bare JID.
        Recipients::Resource | Recipients::Account => {
            highest_priority(sessions.iter(), incoming.stanza)
        }
    }
}

/// The sessions with the highest non-negative priority among those of `sessions` whose privacy list allows the message.
fn highest_priority<'a>(
    sessions: impl Iterator<Item = &'a Arc<SessionHandle>> + Clone,
    message: &Stanza,
) -> Targets {
    let recipients =
        sessions.filter(|handle| handle.takes_messages() && !handle.denies_message(message));
    let highest = recipients
        .clone()
        .filter_map(|handle| handle.priority())
        .max();
    recipients
        .filter(|handle| handle.priority() == highest)
        .cloned()
        .collect()
}

/// XEP-0280 §7: sends carbons to the resources that did not get the message itself. If such a session also receives messages
/// for the bare JID, its copy counts as a delivery and it holds the debt too. Returns the keys of those sessions, and adds
/// to `overflowed` those that will read the message from storage instead.
pub(super) fn received_carbons(
    entry: &Entry,
    targets: &[Arc<SessionHandle>],
    stanza: &Stanza,
    debt: Option<Position>,
    overflowed: &mut Holders,
) -> Holders {
    let mut holders = Holders::new();
    for handle in entry.sessions.iter().filter(|handle| handle.carbons()) {
        let already_sent =
            debt.is_some_and(|position| entry.ledger.can_skip_live(position, handle.key));
        let is_target = || targets.iter().any(|target| target.key == handle.key);
        if already_sent || is_target() || handle.denies_message(stanza) {
            continue;
        }

        let copy = carbons::received(stanza, &handle.bare, &handle.full);
        let debt = if handle.takes_messages() { debt } else { None };
        let copy = Delivery {
            debt,
            ..Delivery::copy(copy)
        };
        let pushed = match handle.mailbox.push(copy) {
            Err(Refused::Full) => overflow::deliver_original(handle, stanza, debt),
            pushed => pushed,
        };
        match pushed {
            Ok(()) if debt.is_some() => holders.push(handle.key),
            Err(Refused::Owed) => overflowed.push(handle.key),
            Ok(()) | Err(Refused::Full | Refused::Closed) => {}
        }
    }
    holders
}
