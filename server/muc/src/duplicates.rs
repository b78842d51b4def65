//! Detects messages that a client resends after a failed resumption, so that occupants do not see them twice. Only the sender
//! gets the original reflection again, because its client is waiting for one.
//!
//! A *reflection* is the copy of a groupchat message that its sender gets back. `failed` lists the sessions that the sender could
//! not resume, newest first. A message matches by its origin-id, or by its plain id if one of those sessions sent the original.

use std::collections::HashMap;
use std::hash::BuildHasher as _;

use eider_base::clock;
use eider_base::errors::unconfirmed;
use eider_core::sessions::resends::{Fingerprint, Sent};
use eider_core::sessions::resumable::Resumable;
use eider_storage::{ArchiveFilter, ArchivedRow, Direction, Error, PageRequest, Position};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::stanza_id;
use eider_xmpp::stanza::Stanza;
use foldhash::fast::FixedState;

use crate::delivery;
use crate::presence::is_reserved_element;
use crate::repeated_text::reduced_forms;
use crate::room::{Effects, Incoming};
use crate::task::{RoomState, Task};

/// The first page of a sender's earlier messages.
const NEWEST: PageRequest = PageRequest {
    direction: Direction::Backward,
    anchor: None,
    limit: 1_000,
    bytes_max: 2 << 20,
    count_max: 0,
};
/// Maximum pages that are read for one sender. The room waits meanwhile.
const PAGES_MAX: usize = 10;
/// Older messages are not compared.
pub(crate) const MAX_AGE_SECONDS: u64 = 7_200;
/// Maximum clients whose earlier messages a room remembers, and the maximum of all their messages together.
const CLIENTS_MAX: usize = 1_000;
const REMEMBERED_MAX: usize = 200_000;

/// The digests by which an archived message is recognised.
pub struct ArchivedDigests {
    position: Position,
    /// The digests of the message as its sender sent it, without the room's changes.
    sent: Sent,
    /// For a retracted message, the hash of its origin-id, because nothing else is left to compare.
    retracted: Option<u64>,
}

impl ArchivedDigests {
    fn of(row: &ArchivedRow, room: &BareJid, failed: &[Resumable]) -> Option<ArchivedDigests> {
        let resource = row.peer_resource.as_deref().unwrap_or_default();
        let from = Jid::parse(&format!("{}/{resource}", row.peer)).ok()?;
        let stored = Stanza::parse_stored(row.bytes.clone()).ok()?;
        let sent = as_sent(&stored, from, room);
        let is_retracted = stored.has("retracted", ns::RETRACTION);
        Some(ArchivedDigests {
            position: row.pos,
            sent: Sent::stanza(&sent, row.at, failed)?,
            retracted: is_retracted.then(|| origin_hash(&stored)).flatten(),
        })
    }
}

/// A reflected message without the room's changes.
pub(crate) fn as_sent(reflected: &Stanza, from: Jid, room: &BareJid) -> Stanza {
    let sent = reflected.rewrite().strip(&is_reserved_element);
    sent.from(from).to(room.to_jid()).build()
}

fn origin_hash(stanza: &Stanza) -> Option<u64> {
    stanza_id::origin_id(stanza).map(|id| FixedState::default().hash_one(id))
}

/// The key of a client's session, and the session that it failed to resume. The second part is needed because a federated user
/// keeps the same key across reconnections.
pub type SenderKey = (u64, Option<Resumable>);

/// The key under which the earlier messages of a stanza's sender are remembered.
fn sender_key(input: &Incoming, failed: &[Resumable]) -> SenderKey {
    (input.from.key, failed.first().copied())
}

/// Cuts the lists to an equal share of `limit` if together they exceed it. No list is dropped, because the room would have to
/// read it again for its sender's next message.
fn share_limit<K, T>(lists: &mut HashMap<K, Vec<T>>, limit: usize) {
    if lists.values().map(Vec::len).sum::<usize>() > limit {
        let share = limit / lists.len();
        for list in lists.values_mut() {
            list.truncate(share);
            list.shrink_to_fit();
        }
    }
}

impl Task {
    /// Whether [`Task::find_original`] must read the sender's earlier messages for this one.
    pub(crate) fn must_read_earlier(&self, input: &Incoming, failed: &[Resumable]) -> bool {
        if self
            .recent_messages
            .contains_key(&sender_key(input, failed))
        {
            return false;
        }
        let RoomState::Room(room) = &self.state else {
            return true;
        };
        let ids = self.shared.post.writer.origin_ids();
        !(failed.is_empty()
            && !room.limits.stores_nothing
            && ids.is_new(room.id(), self.jid.as_str(), &input.stanza, input.from.key))
    }

    /// The archive position of the original, if this message is a duplicate. Each original is recognised once.
    pub(crate) async fn find_original(
        &mut self,
        input: &Incoming,
        failed: &[Resumable],
    ) -> Result<Option<Position>, Error> {
        let session = sender_key(input, failed);
        if self.must_read_earlier(input, failed) {
            let earlier = self.read_earlier(input, failed).await?;
            if self.recent_messages.len() == CLIENTS_MAX {
                self.recent_messages.clear();
            }
            self.recent_messages.insert(session, earlier);
            share_limit(&mut self.recent_messages, REMEMBERED_MAX);
        }
        let earlier = self.recent_messages.get_mut(&session);
        let Some(earlier) = earlier.filter(|earlier| !earlier.is_empty()) else {
            return Ok(None);
        };
        let (new, origin) = (
            Fingerprint::new(&input.stanza, failed),
            origin_hash(&input.stanza),
        );
        let reduced = reduced_forms(&input.stanza);
        let reduced = Vec::from_iter(reduced.iter().map(|form| Fingerprint::new(form, failed)));
        let is_original = |one: &ArchivedDigests| {
            new.is(&one.sent)
                || reduced.iter().any(|new| new.is(&one.sent))
                || (origin.is_some() && one.retracted == origin)
        };
        // The list is newest first, so this finds the oldest match. Clients resend in the original order.
        let found = earlier.iter().rposition(is_original);
        Ok(found.map(|at| earlier.remove(at).position))
    }

    /// The sender's recent messages, newest first.
    async fn read_earlier(
        &self,
        input: &Incoming,
        failed: &[Resumable],
    ) -> Result<Vec<ArchivedDigests>, Error> {
        let RoomState::Room(room) = &self.state else {
            return Ok(Vec::new());
        };
        if room.limits.stores_nothing {
            let own = self.unstored.of(&input.from.bare, failed).into_iter();
            return Ok(Vec::from_iter(own.map(|(position, sent)| {
                ArchivedDigests {
                    position,
                    sent,
                    retracted: None,
                }
            })));
        }

        let own = ArchiveFilter {
            with: Some((input.from.bare.as_str().to_owned(), None)),
            start: Some(clock::timestamp().minus_seconds(MAX_AGE_SECONDS)),
            ..ArchiveFilter::default()
        };
        let (storage, mut request, mut earlier) = (&self.shared.storage, NEWEST, Vec::new());
        for _ in 0..PAGES_MAX {
            let page = storage.archive_query(room.id(), &own, &request).await?;
            let rows = page.rows.iter().rev();
            earlier.extend(rows.filter_map(|row| ArchivedDigests::of(row, &self.jid, failed)));
            request.anchor = page.rows.first().map(|row| row.pos);
            if page.complete || request.anchor.is_none() {
                break;
            }
        }
        Ok(earlier)
    }

    /// Answers the sender of a duplicate, or of a message that could not be compared.
    pub(crate) async fn answer_duplicate(
        &self,
        input: &Incoming,
        first: Result<Option<Position>, Error>,
    ) -> Effects {
        let mut out = Effects::default();
        let (Ok(Some(position)), RoomState::Room(room)) = (first, &self.state) else {
            out.refuse(input, &unconfirmed());
            return out;
        };
        self.shared.metrics.resends_recognised.inc();
        if room.limits.stores_nothing {
            if let Some(reflection) = room.reflect_again(input, position) {
                _ = delivery::answer(&input.from, reflection);
            }
            return out;
        }

        // A subscriber, or a session that has rejoined, gets the original in its place among the other messages.
        let is_subscriber = room.occupants.of(input.from.key).is_none() && room.is_inside(input);
        if is_subscriber || self.has_rejoined(&input.from) {
            return out;
        }
        let original = self.shared.storage.archive_row(room.id(), position).await;
        match original
            .ok()
            .flatten()
            .and_then(|row| room.for_late_delivery(&row))
        {
            Some(reflection) => _ = delivery::answer(&input.from, reflection),
            None => out.refuse(input, &unconfirmed()),
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_sender_keeps_its_newest_messages_at_the_limit() {
        let mut lists = HashMap::from([("bot", vec![5, 4, 3, 2]), ("user", vec![1])]);
        share_limit(&mut lists, 5);
        assert_eq!(lists["bot"], [5, 4, 3, 2]);
        share_limit(&mut lists, 4);
        assert_eq!(lists["bot"], [5, 4]);
        assert_eq!(lists["user"], [1]);
    }
}
