//! Assigns pubsub nodes to slots, and so to cluster members. Also sends a message directly to a run, so that one message reaches
//! the subscribers in all of its slots.

use std::marker::PhantomData;
use std::sync::atomic::Ordering;

use eider_base::slots::{Run, Slot};

use super::protocol::PeerMessage;
use super::{Answer, Peers};
use crate::spec::Component;

impl Peers {
    /// The slot whose home sends the notifications of a node of a pubsub service.
    pub fn slot_of_node(&self, service: &str, node: &str) -> Slot {
        self.slot(&format!("{service}/{node}"))
    }

    /// The slot that serves a node, if `name` has the form `service/node`.
    pub fn named_node(&self, name: &str) -> Option<Slot> {
        let (service, node) = name.split_once('/')?;
        let config = self.0.as_ref()?.config.borrow().clone();
        let (Component::Pubsub, _) = Component::of(&config, service)? else {
            return None;
        };
        Some(self.slot_of_node(service, node))
    }

    /// The other run that serves a slot. Also `None` while messages are queued for the slot, because [`Peers::ask_directly`]
    /// could overtake them.
    pub fn direct_home(&self, slot: Slot) -> Option<Run> {
        let shared = self.0.as_ref()?;
        let is_idle = !shared.local_slots.of(slot).is_busy.load(Ordering::SeqCst);
        let view = shared.view.borrow();
        let home = view.home(slot);
        (is_idle && home != shared.own && view.runs.contains(&home)).then_some(home)
    }

    /// Sends a message to a run, bypassing the slots' queues. It fails if the run dies, and is not resent.
    pub fn ask_directly<M: PeerMessage>(&self, run: Run, message: &M) -> Answer<M::Reply> {
        Answer {
            reply: self.ask_run(run, message),
            delays_slot_move: false,
            kind: PhantomData,
        }
    }
}
