//! Handles the rows that are not simply one person each: footers, repetitions, and those below a merged cell.
//!
//! A `Table` has the header and the rows that are not empty, each with its line number in the file. `filled` returns the cells of
//! a row that are not empty. The `Layout` says what the columns mean: `used` lists those that the import reads, each with its
//! index, and `find` returns the index of one.

use std::collections::{HashMap, HashSet};

use eider_core::account::groups;

use super::columns::{Column, Layout};
use super::table::{Row, Table, plain_heading};
use super::vocabulary::{self, OTHER_PERSON, TOTALS, is_among};
use super::{COLUMNS_SHOWN, PROBLEMS_SHOWN, Sheet};

/// A table with a single person can have a footer of this many rows.
const FOOTER_ROWS: usize = 3;
/// Microsoft 365 puts this into the user principal name of a guest from another organisation.
const GUEST_MARK: &str = "#EXT#@";

/// Removes totals, notes, guests and repeated headers, and records them as skipped.
pub(super) fn remove_notes(table: &mut Table, layout: &Layout, sheet: &mut Sheet) {
    let Table { header, rows, .. } = table;
    // The table ends with the last row that has several values.
    let last_full = rows.iter().rposition(|row| row.filled().count() > 1);
    // In a list of bare names, one row with a remark does not end the table.
    let full_rows = rows.iter().filter(|row| row.filled().count() > 1).count();
    let last_full =
        last_full.filter(|at| full_rows > 1 || (*at == 0 && rows.len() <= 1 + FOOTER_ROWS));
    let last_full = last_full.map(|at| (at, rows[at].line));
    for (at, row) in std::mem::take(rows).into_iter().enumerate() {
        let first = row.filled().next().map_or("", String::as_str);
        // A single cell below the table is a footer if it reads like "Page 1 of 2", or if an empty line separates it from the
        // table. Empty lines are not in `rows`, so the line number has then advanced further than the index.
        let is_footer = last_full.is_some_and(|(last, line)| {
            at > last
                && (row.line - line > at - last
                    || (first.contains(' ') && first.contains(char::is_numeric)))
        });
        // A repeated header has the headings again in all columns that are used, possibly in another language.
        let is_header = layout.used.iter().all(|one| {
            let cell = row.cell(one.index);
            cell == header.cell(one.index)
                || (layout.used.len() > 1 && plain_heading(cell) == Some(one.column))
        });
        // A row with an unclosed quotation mark has swallowed the following lines, so it must not be dropped as a note.
        if !row.is_unclosed && (is_footer || is_header || is_note(&row, layout)) {
            sheet.skip(row.line, format!("{first:?} is not a person"));
        } else if !row.is_unclosed && row.filled().any(|cell| cell.contains(GUEST_MARK)) {
            sheet.skip(row.line, "#EXT# marks this person as a guest".to_owned());
        } else {
            rows.push(row);
        }
    }
}

/// Removes the rows that repeat a person with a user name only to list another guardian, as those of Clever do, and records them
/// as skipped. Without a user name, such rows could be namesakes.
pub(super) fn remove_repetitions(table: &mut Table, layout: &Layout, sheet: &mut Sheet) {
    let Some(user) = layout.user_column() else {
        return;
    };
    let headings = table.header.cells.iter().enumerate().take(COLUMNS_SHOWN);
    let about_others = HashSet::<usize>::from_iter(headings.filter_map(|(index, text)| {
        let is_unused = layout.column(index) == Column::Ignore;
        (is_unused && vocabulary::mentions(text, OTHER_PERSON)).then_some(index)
    }));
    if about_others.is_empty() {
        return;
    }

    let mut first_lines = HashMap::new();
    table.rows.retain(|row| {
        if row.is_unclosed || row.cell(user.index).is_empty() {
            return true;
        }
        let cells = row.cells.iter().cloned().enumerate();
        let own = Vec::from_iter(cells.filter(|(index, _)| !about_others.contains(index)));
        let first = *first_lines.entry(own).or_insert(row.line);
        if first != row.line {
            sheet.skip(row.line, format!("it repeats the person in line {first}"));
        }
        first == row.line
    });
}

/// Whether a row has nothing but labels and numbers, such as `Total;24` or `Printed: 1 May`.
fn is_note(row: &Row, layout: &Layout) -> bool {
    let is_label =
        |cell: &str| cell.contains([':', '：']) || cell.starts_with("# ") || is_among(cell, TOTALS);
    let is_amount =
        |cell: &str| cell.starts_with(char::is_numeric) || !cell.contains(char::is_alphabetic);
    let has_only = |test: &dyn Fn(&str) -> bool| row.filled().all(|cell| test(cell));
    // A row that starts with a label is a note if its other cells are labels or amounts too. `TOTALS` has words such as "Total".
    if row
        .filled()
        .next()
        .is_some_and(|first| is_label(first) && !is_amount(first))
    {
        return has_only(&|cell| is_label(cell) || is_amount(cell));
    }
    // A row without any letters is a note too, unless it has a number as its user name.
    let user = layout.user_column();
    user.is_none_or(|one| !row.cell(one.index).contains(char::is_numeric))
        && has_only(&|cell| !cell.contains(char::is_alphabetic))
}

/// Gives each row without a grade or a class that of the row above. CSV has the value of a merged cell only in its first row.
pub(super) fn fill_down(table: &mut Table, layout: &Layout) {
    for index in [Column::Grade, Column::Group]
        .into_iter()
        .filter_map(|column| layout.find(column))
    {
        let mut above = String::new();
        for cell in table
            .rows
            .iter_mut()
            .filter_map(|row| row.cells.get_mut(index))
        {
            if cell.is_empty() {
                cell.clone_from(&above);
            } else {
                // `value` cleans the cell, and rejects one that the spreadsheet has damaged. Only a valid group name is copied.
                // An invalid one is reported in its own row, and could be very long.
                above = super::value(cell)
                    .ok()
                    .filter(|name| groups::is_name(name))
                    .unwrap_or_default();
            }
        }
    }
}

/// Warns of content that is imported as it stands, but may have been meant differently.
pub(super) fn warnings(table: &Table, layout: &Layout) -> Vec<String> {
    let Table { header, rows, .. } = table;
    let mut all = Vec::new();
    // If no heading is recognised, the file may have no header, and its first person would be lost.
    if header
        .filled()
        .all(|cell| vocabulary::heading(cell).is_none() && vocabulary::listed_name(cell).is_none())
    {
        all.push(format!(
            "line {} is read as the header, not as a person",
            header.line
        ));
    }
    for index in [Column::Grade, Column::Group]
        .into_iter()
        .filter_map(|column| layout.find(column))
    {
        // A column probably had merged cells if an empty cell follows a value, and no value is repeated in the next row.
        let is_empty = |row: &&Row| row.cell(index).is_empty();
        let repeats =
            |pair: &[Row]| !is_empty(&&pair[0]) && pair[0].cell(index) == pair[1].cell(index);
        if let Some(row) = rows.iter().skip_while(is_empty).find(is_empty)
            && !rows.windows(2).any(repeats)
        {
            let (line, heading) = (row.line, header.cell(index));
            all.push(format!("line {line} has no {heading:?}; if that column had merged cells, use the option \"fill down\""));
        }
    }
    // If at least half of the rows have several cells, a row with only one may be a title or a note.
    if table.mostly(|row| row.filled().count() > 1) {
        for row in rows
            .iter()
            .filter(|row| row.filled().count() == 1)
            .take(PROBLEMS_SHOWN)
        {
            all.push(format!(
                "line {} has only one cell, and is read as a person",
                row.line
            ));
        }
    }
    all
}
