//! Sends the last copies of moving sessions to the members that need them.

use std::collections::{BTreeMap, BTreeSet};

use eider_base::slots::{NOBODY, Slot, Slots};
use eider_c2s::mirrors::Mirrors;
use eider_cluster::{Destination, Moves};
use eider_core::peers::Peers;
use eider_core::peers::messages::{DepartedSession, Handover};
use eider_core::sessions::control::Departure;
use futures_util::future::BoxFuture;

use super::STEP_TIMEOUT;

/// The most sessions in one message. A host that is kept together can have all of them in one slot.
const MESSAGE_SESSIONS_MAX: usize = 128;

/// Sends the sessions that have stopped for a move, and then lets their streams follow. Returns the slots that must stay.
pub(super) async fn deliver(
    peers: &Peers,
    mirrors: &Mirrors,
    moves: &Moves,
    departure: &Departure,
) -> Slots {
    let _delivered = departure.delivered.clone().drop_guard();
    let sessions = std::mem::take(&mut *departure.sessions.lock());
    let mut by_slot = BTreeMap::<Slot, Vec<DepartedSession>>::new();
    for (slot, session) in sessions {
        by_slot.entry(slot).or_default().push(session);
    }

    let mut confirmations = Vec::new();
    for (slot, destination) in moves {
        let mut rest = by_slot.remove(slot).unwrap_or_default();
        // A slot without sessions gets a message too, so that its next home need not look for any in the database.
        loop {
            let handover = Handover {
                slot: *slot,
                epoch: peers.epoch_of_slot(*slot),
                next_home: destination.home,
                sessions: rest.split_off(rest.len().saturating_sub(MESSAGE_SESSIONS_MAX)),
            };
            if let Some(confirmation) = send(peers, &handover, *destination) {
                confirmations.push((*slot, destination.home, confirmation));
            }
            // This member needs the sessions if the slot stays.
            mirrors.hold(peers.own_run(), handover);
            if rest.is_empty() {
                break;
            }
        }
    }

    let (mut undelivered, mut silent_homes) = (Slots::new(), BTreeSet::new());
    for (slot, home, confirmation) in confirmations {
        if silent_homes.contains(&home) || !confirmation.await {
            undelivered.insert(slot);
            silent_homes.insert(home);
        }
    }
    undelivered
}

/// Sends sessions to their next home, and to the runs that take over if that home fails, or if this one does before the slot has
/// moved. Returns the next home's confirmation, unless that is this run.
fn send(
    peers: &Peers,
    handover: &Handover,
    destination: Destination,
) -> Option<BoxFuture<'static, bool>> {
    let view = peers.views().map(|views| views.borrow().clone());
    let own_successor = view.map_or(NOBODY, |view| view.successor(handover.slot));
    for standby in BTreeSet::from([destination.successor, own_successor]) {
        if ![NOBODY, peers.own_run(), destination.home].contains(&standby) {
            peers.notify_run(standby, handover);
        }
    }
    (!peers.is_own(destination.home)).then(|| peers.hand_over(handover, STEP_TIMEOUT))
}
