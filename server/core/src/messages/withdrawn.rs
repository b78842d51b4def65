//! Finds the messages whose text an archive has lost since they were queued for delivery.

use std::collections::BTreeSet;

use eider_storage::{
    AccountId, ArchiveFilter, ArchivedRow, Direction, Error, PageRequest, Position, Storage,
};
use futures_util::future::BoxFuture;

const PAGE: PageRequest = PageRequest {
    direction: Direction::Forward,
    anchor: None,
    limit: 250,
    bytes_max: 1 << 20,
    count_max: 0,
};

/// The positions that an archive no longer has, and those whose rows are deleted in place.
#[derive(Debug, Default)]
pub struct Withdrawn {
    pub missing: BTreeSet<Position>,
    pub deleted: Vec<Position>,
}

impl Withdrawn {
    /// Reads these rows of an archive. The positions must be in ascending order.
    pub fn find<'a>(
        storage: &'a dyn Storage,
        owner: AccountId,
        positions: &'a [Position],
        is_deleted: &'a (dyn Fn(&ArchivedRow) -> bool + Sync),
    ) -> BoxFuture<'a, Result<Withdrawn, Error>> {
        Box::pin(async move {
            let mut found = Withdrawn::default();
            let mut rest = positions;
            while !rest.is_empty() {
                let asked = &rest[..rest.len().min(PAGE.limit as usize)];
                let filter = ArchiveFilter {
                    ids: Some(asked.to_vec()),
                    ..ArchiveFilter::default()
                };
                let page = storage.archive_query(owner, &filter, &PAGE).await?;
                // Nothing is known about the positions after an incomplete page.
                let known = match page.rows.last() {
                    _ if page.complete => asked.len(),
                    Some(last) => asked.partition_point(|pos| *pos <= last.pos),
                    None => break,
                };

                found.missing.extend(&asked[..known]);
                for row in &page.rows {
                    found.missing.remove(&row.pos);
                    if is_deleted(row) {
                        found.deleted.push(row.pos);
                    }
                }
                rest = &rest[known..];
            }
            Ok(found)
        })
    }
}
