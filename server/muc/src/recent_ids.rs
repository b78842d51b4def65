//! Remembers under which occupant id a room's latest messages were sent, for retractions of messages that it does not store.

use std::collections::VecDeque;
use std::hash::{BuildHasher as _, RandomState};

use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::{hints, stanza_id};
use eider_xmpp::stanza::{Fragment, Stanza};

/// The most ids that a room remembers. A message has up to three.
const IDS_MAX: usize = 15_000;

/// Digests of pairs of an occupant id and a message's id, oldest first.
#[derive(Default)]
pub(crate) struct RecentIds {
    digests: VecDeque<u64>,
    /// Senders choose their ids, so the key must be secret.
    key: RandomState,
}

impl RecentIds {
    /// Remembers each id by which a retraction can name this message.
    pub(crate) fn add(&mut self, message: &Stanza, room: &BareJid) {
        let has_content = hints::is_kept(message) || message.has("body", ns::CLIENT);
        if !has_content {
            return;
        }
        let Some(occupant_id) = message.find("occupant-id", ns::OCCUPANT_ID) else {
            return;
        };

        let ids = [
            message.id().map(String::from),
            stanza_id::origin_id(message),
            stanza_id::id_by(message, room.as_str()),
        ];
        for id in ids.into_iter().flatten() {
            if self.digests.len() == IDS_MAX {
                self.digests.pop_front();
            }
            let digest = self.digest(occupant_id.bytes, &id);
            self.digests.push_back(digest);
        }
    }

    pub(crate) fn contains(&self, occupant_id: &Fragment, id: &str) -> bool {
        let digest = self.digest(occupant_id.as_str().as_bytes(), id);
        self.digests.contains(&digest)
    }

    fn digest(&self, occupant_id: &[u8], id: &str) -> u64 {
        self.key.hash_one((occupant_id, id))
    }
}
