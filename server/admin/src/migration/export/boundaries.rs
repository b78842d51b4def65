//! Expresses a position in a room's archive as a time, which still means the same after an import.

use std::collections::HashMap;

use eider_storage::{
    AccountId, ArchiveFilter, ArchivedRow, Direction, Error, PageRequest, Position, Storage,
};

/// The newest row of an archive that passes a filter.
pub(crate) async fn last_row(
    storage: &dyn Storage,
    owner: AccountId,
    filter: &ArchiveFilter,
) -> Result<Option<ArchivedRow>, Error> {
    let request = PageRequest {
        direction: Direction::Backward,
        ..PageRequest::FIRST_ROW
    };
    let mut page = storage.archive_query(owner, filter, &request).await?;
    Ok(page.rows.pop())
}

/// Looks up the times of one room's boundaries. Members who were added together share a position, which is read once.
pub(crate) struct Boundaries<'a> {
    storage: &'a dyn Storage,
    room: AccountId,
    times: HashMap<i64, Option<i64>>,
}

impl<'a> Boundaries<'a> {
    pub(crate) fn new(storage: &'a dyn Storage, room: AccountId) -> Boundaries<'a> {
        Boundaries {
            storage,
            room,
            times: HashMap::new(),
        }
    }

    /// The time of the last message up to a position, or `None` if the position hides no message.
    pub(crate) async fn time_of(&mut self, position: Option<i64>) -> Result<Option<i64>, Error> {
        let Some(position) = position.filter(|position| *position > 0) else {
            return Ok(None);
        };
        if let Some(time) = self.times.get(&position) {
            return Ok(*time);
        }

        let filter = ArchiveFilter {
            before: Some(Position(position.saturating_add(1))),
            ..ArchiveFilter::default()
        };
        let row = last_row(self.storage, self.room, &filter).await?;
        let time = row.map(|row| row.at.0);
        self.times.insert(position, time);
        Ok(time)
    }
}
