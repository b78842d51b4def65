//! Reads the status columns, which say who is disabled, and refuses a list with a status that could mean either.

use std::collections::{BTreeMap, BTreeSet};

use super::columns::Layout;
use super::doubts::label;
use super::table::{Row, Table};
use super::{Error, check_shape, shortened, vocabulary};

/// The reason, if a status column marks the row's person as disabled.
pub(super) fn why_disabled(row: &Row, layout: &Layout) -> Option<String> {
    let mut statuses = layout.used.iter().filter(|one| one.column.is_status());
    let status = statuses
        .find(|one| vocabulary::is_disabled(row.cell(one.index), one.column) == Some(true))?;
    Some(format!(
        "{:?} in column {} marks this person as disabled",
        row.cell(status.index),
        status.index + 1
    ))
}

/// Fails if a status is unknown, unless another column marks its person as disabled. Reading it as active could give a leaver
/// an account and a room's history, and reading it as disabled could lock somebody out.
pub(super) fn check(table: &Table, layout: &Layout) -> Result<(), Error> {
    // A malformed row is reported as such, because its cells may be in the wrong columns.
    let rows = table.rows.iter().filter(|row| {
        check_shape(row, &table.header, layout).is_ok() && why_disabled(row, layout).is_none()
    });
    let mut unknown = BTreeMap::<(usize, &str), Vec<usize>>::new();
    for row in rows {
        for status in layout.used.iter().filter(|one| one.column.is_status()) {
            let cell = row.cell(status.index);
            if vocabulary::is_disabled(cell, status.column).is_none() {
                let lines = unknown.entry((status.index, cell)).or_default();
                lines.push(row.line);
            }
        }
    }
    if unknown.is_empty() {
        return Ok(());
    }

    let values = unknown.iter().map(|(&(index, cell), lines)| {
        let word = if lines.len() == 1 { "line" } else { "lines" };
        let numbers = shortened(lines.iter().map(usize::to_string), ", ");
        format!("{word} {numbers}: {cell:?} in {}", label(table, index))
    });
    let what = format!(
        "nothing was imported, because Eider does not know whether these values mean that a person is active:\n{}\n\
         Replace each with \"active\" or \"inactive\". Or leave the column unused, if everybody in it is to count as active",
        shortened(values, "\n")
    );
    let columns = BTreeSet::from_iter(unknown.keys().map(|(index, _)| index + 1));
    let flags = columns
        .iter()
        .map(|number| format!("--column {number}=ignore"));
    let flags = Vec::from_iter(flags).join(" ");
    Err(Error::new(what).hint(format!("to leave it unused, add {flags}")))
}
