//! Removes the messages that a room without an archive no longer needs for its history on joining.
//!
//! What the room has archived before, here or on another server, is left to retention. An archive can lose only its oldest rows,
//! so as long as such a past exists, the later rows are emptied instead of deleted.

use eider_storage::{
    AccountId, ArchiveFilter, ArchiveRetention, ArchivedRow, Cause, Commit, Direction, Error,
    PageRequest, Position, Storage, Tombstone,
};
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::stanza::Stanza;

use crate::room::Room;
use crate::task::{RoomState, Task};

/// Rows read, emptied or deleted in one step.
const TRIM_ROWS: u32 = 500;
const PAGE_BYTES: u64 = 1 << 20;

/// Whether trimming has removed this row's content. Any other stored message has children, and thus an end tag.
pub(crate) fn is_emptied(row: &ArchivedRow) -> bool {
    row.bytes.ends_with(b"/>")
}

impl Task {
    /// Trims a room whose archive is disabled, if more than `after` messages were added since the last time.
    pub(crate) async fn trim(&mut self, after: u32) {
        let RoomState::Room(room) = &self.state else {
            return;
        };
        // The host's choice overrides the room's, and forbidding new messages deletes no old ones.
        if room.limits.stores_nothing || room.limits.keeps_everything {
            self.since_trim = 0;
        }
        if room.config.archived || self.since_trim <= after {
            return;
        }

        // After an error, the next trim removes what this one has left.
        let _ = Box::pin(remove_unneeded(&*self.shared.storage, room)).await;
        self.since_trim = 0;
    }
}

async fn remove_unneeded(storage: &dyn Storage, room: &Room) -> Result<(), Error> {
    // The history can span more rows than it has messages, because receipts and reactions are stored between them.
    let needed = room.history.rows().max(room.history_max() as u64);
    let archived_up_to = Position(room.config.past.archived_up_to.unwrap_or_default());
    let is_past = |position: Position| position <= archived_up_to || position.is_imported();

    let all = ArchiveFilter::default();
    let first = storage
        .archive_query(room.id(), &all, &PageRequest::FIRST_ROW)
        .await?;
    if first.rows.iter().any(|row| is_past(row.pos)) {
        let positions = unemptied(storage, room.id(), is_past).await?;
        let unneeded = positions.len().saturating_sub(needed as usize);
        empty(storage, room, &positions[..unneeded]).await;
        return Ok(());
    }

    let keep = ArchiveRetention {
        not_before: None,
        rows_max: Some(needed),
    };
    let cause = Cause::Rule("muc#roomconfig_enablearchiving");
    loop {
        let step = storage.archive_retain(room.id(), keep, TRIM_ROWS, cause);
        if !step.await?.more {
            return Ok(());
        }
    }
}

/// The positions that follow the room's past and its last emptied row, in order.
async fn unemptied(
    storage: &dyn Storage,
    room: AccountId,
    is_past: impl Fn(Position) -> bool,
) -> Result<Vec<Position>, Error> {
    let mut page = PageRequest {
        direction: Direction::Backward,
        anchor: None,
        limit: TRIM_ROWS,
        bytes_max: PAGE_BYTES,
        count_max: 0,
    };
    let (all, mut positions) = (ArchiveFilter::default(), Vec::new());
    loop {
        let found = storage.archive_query(room, &all, &page).await?;
        let last_done = (found.rows.iter()).rposition(|row| is_past(row.pos) || is_emptied(row));
        let later = &found.rows[last_done.map_or(0, |index| index + 1)..];
        positions.extend(later.iter().rev().map(|row| row.pos));

        if last_done.is_some() || found.complete || later.is_empty() {
            positions.reverse();
            return Ok(positions);
        }
        page.anchor = positions.last().copied();
    }
}

/// Empties the oldest rows first, so that an interruption leaves no content before an emptied row.
async fn empty(storage: &dyn Storage, room: &Room, positions: &[Position]) {
    let blank = Element::new("message", ns::CLIENT)
        .with_attr("from", room.jid.as_str())
        .with_attr("type", "groupchat");
    let bytes = Stanza::from_element(&blank).into_bytes();

    for step in positions.chunks(TRIM_ROWS as usize) {
        let tombstones = step.iter().map(|&pos| Tombstone {
            owner: room.id(),
            pos,
            bytes: bytes.clone(),
        });
        let commit = Commit {
            tombstones: tombstones.collect(),
            // A restored room is trimmed again, so these need no revocations, which would crowd out those of retractions.
            has_revocation: true,
            ..Commit::default()
        };
        if storage.archive_commit(commit).await.is_err() {
            return;
        }
    }
}
