//! Converts the row counts of single tables into the overall progress of a backup, restore or copy.

use parking_lot::Mutex;

use crate::Progress;

/// The name under which a [`Progress`] reports how much of the whole work is done, from 0 to 1000.
pub const PERMILLE: &str = "permille";

/// Adds up the rows of several passes over the tables.
pub(crate) struct Meter<'a> {
    progress: Progress<'a>,
    total: u64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    table: String,
    /// The number of rows that was last reported for `table`.
    rows: u64,
    done: u64,
}

impl<'a> Meter<'a> {
    /// For work that handles `total` rows in all its passes together.
    pub(crate) fn new(progress: Progress<'a>, total: u64) -> Meter<'a> {
        Meter {
            progress,
            total: total.max(1),
            state: Mutex::default(),
        }
    }

    /// Reports that `rows` of a table are done in this pass.
    pub(crate) fn report(&self, table: &str, rows: u64) {
        let mut state = self.state.lock();
        if state.table != table || rows < state.rows {
            table.clone_into(&mut state.table);
            state.rows = 0;
        }
        let added = rows - state.rows;
        state.done += added;
        state.rows = rows;
        let permille = (state.done * 1000 / self.total).min(1000);
        drop(state);
        (self.progress)(table, rows);
        (self.progress)(PERMILLE, permille);
    }
}
