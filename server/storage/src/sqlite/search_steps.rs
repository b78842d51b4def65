//! Divides a search of an archive into steps. Each step asks the word index only for the messages of its own rows, so a common word
//! costs the same in an archive of any size. A count, or a word too rare to fill the page early, collects all matches.

use rusqlite::Connection;

use super::optional;
use crate::{AccountId, Direction, Error};

/// The rows of the first steps. The last step reads the rest.
pub(super) const STEP_ROWS: [i64; 2] = [256, 2_048];
pub(super) const ALL_MESSAGES: (i64, i64) = (0, i64::MAX);

/// The part of an archive that one statement reads. Bounds of positions are exclusive, and those of message ids inclusive.
pub(super) struct Step {
    pub positions: (i64, i64),
    pub messages: (i64, i64),
    /// The positions that are left afterwards.
    pub rest: Option<(i64, i64)>,
}

impl Step {
    /// The first `rows` rows between two positions, or all of them.
    pub fn first_of(
        connection: &Connection,
        owner: AccountId,
        (low, high): (i64, i64),
        direction: Direction,
        rows: Option<i64>,
    ) -> Result<Step, Error> {
        let whole = Step {
            positions: (low, high),
            messages: ALL_MESSAGES,
            rest: None,
        };
        let Some(rows) = rows else { return Ok(whole) };
        let order = if direction == Direction::Forward {
            "ASC"
        } else {
            "DESC"
        };
        let sql = format!(
            "SELECT min(pos), max(pos), coalesce(min(message), 0), coalesce(max(message), 0) FROM
             (SELECT pos, message FROM archive WHERE owner = ?1 AND pos > ?2 AND pos < ?3 ORDER BY pos {order} LIMIT ?4)
             HAVING count(*) = ?4"
        );
        let step = optional(connection, &sql, [owner.0, low, high, rows], |row| {
            let (first, last): (i64, i64) = (row.get(0)?, row.get(1)?);
            Ok(Step {
                positions: (first - 1, last + 1),
                messages: (row.get(2)?, row.get(3)?),
                rest: Some(match direction {
                    Direction::Forward => (last, high),
                    Direction::Backward => (low, first),
                }),
            })
        })?;
        Ok(step.unwrap_or(whole))
    }
}
