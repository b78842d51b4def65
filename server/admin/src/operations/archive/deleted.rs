//! Adds the texts that users have deleted to an administrator's results, on hosts that keep them.

use eider_storage::{
    AccountId, ArchiveFilter, ArchivePage, ArchivedRow, Direction, Error, PageRequest, Position,
    Search, Storage,
};
use eider_xmpp::payload::retraction;
use eider_xmpp::stanza::Stanza;

/// The most steps of the search in the kept texts, for one page.
const STEPS_MAX: u32 = 100;

/// Rows in the order of the page's direction, and the position after which the next page starts.
pub(super) struct Found {
    pub rows: Vec<ArchivedRow>,
    pub next: Option<Position>,
}

impl Found {
    fn of(mut page: ArchivePage, direction: Direction) -> Found {
        // A page's rows are in ascending order, whatever its direction.
        if direction == Direction::Backward {
            page.rows.reverse();
        }
        let last = page.rows.last().map(|row| row.pos);
        Found {
            next: if page.complete { None } else { last },
            rows: page.rows,
        }
    }

    /// Combines two results, as far as both have searched.
    fn merge(mut self, other: Found, direction: Direction) -> Found {
        let rank = |pos: &Position| match direction {
            Direction::Forward => pos.0,
            Direction::Backward => -pos.0,
        };
        let next = self.next.into_iter().chain(other.next).min_by_key(rank);

        self.rows.extend(other.rows);
        self.rows
            .retain(|row| next.is_none_or(|end| rank(&row.pos) <= rank(&end)));
        self.rows.sort_by_key(|row| rank(&row.pos));
        self.rows.dedup_by_key(|row| row.pos);
        Found {
            rows: self.rows,
            next,
        }
    }
}

/// One page of an archive. A search also finds the tombstones whose kept text has the words.
pub(super) async fn search(
    storage: &dyn Storage,
    owner: AccountId,
    filter: &ArchiveFilter,
    page: PageRequest,
) -> Result<Found, Error> {
    let direction = page.direction;
    let intact = Search::new(storage, owner, filter).page(page).await?.page;
    let intact = Found::of(intact, direction);
    let Some(text) = &filter.text else {
        return Ok(intact);
    };

    let (mut positions, mut next) = (Vec::new(), page.anchor);
    for _ in 0..STEPS_MAX {
        let step = storage
            .deleted_text_search(owner, text, direction, next)
            .await?;
        positions.extend(step.positions);
        next = step.next;
        if next.is_none() || positions.len() >= page.limit as usize {
            break;
        }
    }

    let mut deleted = Found {
        rows: Vec::new(),
        next: None,
    };
    if !positions.is_empty() {
        let listed = ArchiveFilter {
            ids: Some(positions),
            text: None,
            ..filter.clone()
        };
        deleted = Found::of(
            storage.archive_query(owner, &listed, &page).await?,
            direction,
        );
    }
    deleted.next = deleted.next.or(next);
    Ok(intact.merge(deleted, direction))
}

/// Replaces a tombstone with its kept text, if there is one. Returns whether the row was a tombstone.
pub(super) async fn restore(
    storage: &dyn Storage,
    owner: AccountId,
    row: &mut ArchivedRow,
) -> Result<bool, Error> {
    let stanza = Stanza::parse_stored(row.bytes.clone());
    if !stanza.is_ok_and(|stanza| retraction::is_tombstone(&stanza)) {
        return Ok(false);
    }
    if let Some(bytes) = storage.deleted_text_get(owner, row.pos).await? {
        row.bytes = bytes;
    }
    Ok(true)
}
