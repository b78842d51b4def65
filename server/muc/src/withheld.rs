//! The read markers, receipts and chat states of a large room's ordinary occupants. Passing them on would cost the square of the
//! room's size, and in the archive they would bury the messages. They go only to their sender's own clients. The same holds in
//! a room that hides its members, where they would name each reader.
//!
//! The conversation list normally finds a read marker in the room's archive. Here the sender's home publishes it as her read
//! position (XEP-0490) instead, and the marker is reflected once that is stored.

use std::sync::Arc;

use eider_base::clock;
use eider_core::messages::writer::Stored;
use eider_core::peers::messages::MarkRead;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::step::Step;
use eider_core::spec::Target;
use eider_xep::bookmarks::read_position_request;
use eider_xep::{DeferredWork, Request};
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::ns;
use eider_xmpp::payload::visible::{is_only_chat_state, is_only_marker};
use eider_xmpp::stanza::Stanza;
use tokio::sync::oneshot;

use crate::delivery;
use crate::effects::spawn_job;
use crate::room::{Incoming, Room};
use crate::service::{Rooms, Shared};
use crate::task::Task;

/// A message that the room does not pass on.
pub struct Withheld {
    pub input: Incoming,
    /// The message as the room reflects it.
    pub message: Stanza,
    /// The sender's clients in the room.
    pub clients: Vec<Arc<SessionHandle>>,
    /// The read position to store, if the sender has an account here and names a message of this room.
    pub read: Option<MarkRead>,
}

impl Room {
    /// What to do with a message if the room withholds it.
    pub(crate) fn withheld(&self, input: &Incoming, message: &Stanza) -> Option<Withheld> {
        let sent = &input.stanza;
        let is_private = self.is_from_crowd(input) || self.is_from_hidden_member(input);
        if !is_private || !(is_only_marker(sent) || is_only_chat_state(sent)) {
            return None;
        }

        let find = |name| sent.find(name, ns::MARKERS);
        let marker = find("displayed").or_else(|| find("acknowledged"));
        let id = marker.and_then(|marker| Some(marker.attr("id")?.into_owned()));
        let is_stored = |id: &String| {
            input.from.account.is_some() && self.ids.messages.decode(self.id, id).is_some()
        };
        let read = id.filter(is_stored).map(|id| MarkRead {
            client: input.from.full.clone(),
            room: self.jid.clone(),
            id,
        });
        let sender = self.occupants.of(input.from.key);
        let clients = sender.into_iter().flat_map(|sender| &sender.clients);
        Some(Withheld {
            input: input.clone(),
            message: message.clone(),
            clients: clients.map(|client| client.handle.clone()).collect(),
            read,
        })
    }
}

impl Task {
    /// Finishes a withheld message in the background. Its sender waits for that, and the room does not.
    pub(crate) fn withhold(&self, withheld: Withheld, done: Option<oneshot::Sender<Stored>>) {
        let (shared, room) = (self.shared.clone(), self.jid.clone());
        let work = async move {
            let Withheld { input, message, .. } = &withheld;
            if let Some(read) = &withheld.read
                && !shared.mark_read(read).await
            {
                let error = StanzaError::new(StanzaCondition::ResourceConstraint)
                    .kind(ErrorType::Wait)
                    .text("the read marker could not be stored; try again");
                return shared.answer(input, Err(error));
            }

            let hooks = &shared.sessions.hooks;
            let events = hooks.room_message(&room, &input.from.full, message, false);
            hooks.delivered(&events, false);
            for client in &withheld.clients {
                let _ = delivery::send(client, message.clone(), Step::NONE);
            }
        };
        spawn_job(work, done);
    }
}

impl Shared {
    /// Stores a read position at its account's home. Returns false if the client should try again.
    async fn mark_read(&self, read: &MarkRead) -> bool {
        let peers = &self.sessions.peers;
        match peers.enter(&read.client) {
            Ok(_slot_guard) => self.mark_read_locally(read).await,
            Err(slot) => peers.ask(slot, read).get().await == Some(true),
        }
    }

    /// Makes the request that the client could make itself, so that an older position never replaces a newer one.
    async fn mark_read_locally(&self, read: &MarkRead) -> bool {
        let (Some(routes), Some(client)) = (self.routes(), read.client.to_full()) else {
            return false;
        };
        let to = client.bare();
        let account = match self.cache.load_local(&to).await {
            Ok(Some(account)) => account.id,
            Ok(None) => return true,
            Err(_) => return false,
        };

        let payload = read_position_request(read.room.as_str(), &read.id);
        let iq = Element::new("iq", ns::CLIENT)
            .with_attr("type", "set")
            .with_attr("id", "read")
            .with_attr("from", read.client.as_str())
            .with_child(payload.clone());
        let session = SessionHandle::new(client, Some(account), None, clock::now(), 1);
        let request = Request {
            stanza: Stanza::from_element(&iq),
            payload,
            set: true,
            from: read.client.clone(),
            to,
            session: Some(Arc::new(session)),
            config: self.config.borrow().clone(),
            afterwards: DeferredWork::default(),
        };
        let afterwards = request.afterwards.clone();
        let answer = routes.answer(Target::Account, request).await;
        afterwards.run().await;
        // A permanent error, such as a host without PEP, is not the marker's fault.
        answer
            .err()
            .is_none_or(|error| error.kind != ErrorType::Wait)
    }
}

impl Rooms {
    /// Stores the read position that a room on another cluster member has sent for an account of this one.
    pub async fn mark_read_locally(&self, read: &MarkRead) -> bool {
        self.0.mark_read_locally(read).await
    }
}
