//! Splits CSV text into a header and rows, whatever its delimiter and however many titles precede the header.
//!
//! Both are guessed together. The first rows are read with each possible delimiter, and the row with the most *known headings* is
//! the header. A heading is known if it is in the `vocabulary` of usual column names, or in the `Assignments`, with which the
//! administrator gives a meaning to other columns.

use std::cmp::Reverse;

use super::columns::{Assignments, Column};
use super::{COLUMNS_SHOWN, DELIMITERS, ROWS_MAX, check_size, name_sets, vocabulary};
use crate::Error;

/// The header must be among this many rows that are not empty.
const HEADER_WITHIN_ROWS: usize = 20;
/// Only this many columns can have an upper heading.
const UPPER_COLUMNS_MAX: usize = 200;

pub(super) struct Row {
    /// The line of the file on which the row starts, counted from 1.
    pub line: usize,
    pub cells: Vec<String>,
    /// A quotation mark was not closed, and has swallowed the following lines.
    pub is_unclosed: bool,
}

impl Row {
    pub fn cell(&self, index: usize) -> &str {
        self.cells.get(index).map_or("", String::as_str)
    }

    /// The cells that are not empty.
    pub fn filled(&self) -> impl Iterator<Item = &String> {
        self.cells.iter().filter(|cell| !cell.is_empty())
    }
}

pub(super) struct Table {
    pub header: Row,
    /// The cells of the upper row if the header has two, for example `Pupil,,Parent,`. Otherwise it is empty.
    pub upper: Vec<String>,
    /// The rows below the header that are not empty.
    pub rows: Vec<Row>,
}

impl Table {
    pub fn parse(text: &str, assignments: &Assignments) -> Result<Self, Error> {
        // Remove a byte order mark and the end-of-file character of DOS, and make all line breaks the same.
        let text = text
            .trim_matches(['\u{feff}', '\u{1a}'])
            .replace("\r\n", "\n")
            .replace('\r', "\n");
        check_size(text.len())?;
        let (delimiter, mut header) =
            find_header(&text, assignments).ok_or_else(|| Error::new("the file is empty"))?;
        let mut rows = rows(&text, delimiter, usize::MAX);
        let mut upper = join_header_rows(&mut header, &mut rows);
        if !upper.is_empty() {
            upper.resize(header.cells.len().min(UPPER_COLUMNS_MAX), String::new());
        }
        // Drop the titles, the header, and any repetition of the header further down.
        rows.retain(|row| row.line > header.line && row.cells != header.cells);
        if rows.len() > ROWS_MAX {
            let what = format!(
                "the file has {} rows, but can have at most {ROWS_MAX}",
                rows.len()
            );
            return Err(Error::new(what));
        }
        remove_zero_decimals(&header, &mut rows);
        Ok(Self {
            header,
            upper,
            rows,
        })
    }

    /// The heading above a column's own, or an empty text. A merged cell has its text only in its first column.
    pub fn upper_heading(&self, index: usize) -> &str {
        let cells = self.upper.get(..=index).unwrap_or_default();
        let found = cells.iter().rfind(|cell| !cell.is_empty());
        found.map_or("", String::as_str)
    }

    /// Whether at least half of the rows pass a test.
    pub fn mostly(&self, test: impl Fn(&Row) -> bool) -> bool {
        self.rows.iter().filter(|row| test(row)).count() * 2 >= self.rows.len()
    }
}

/// Turns the grades `5.0` and `6,0`, which a program has formatted as numbers, into `5` and `6`. A column with any other
/// fraction has marks, and stays as it is.
fn remove_zero_decimals(header: &Row, rows: &mut [Row]) {
    fn decimal(cell: &str) -> Option<(&str, bool)> {
        let (whole, fraction) = cell.split_once(['.', ','])?;
        let is_number = whole.parse::<u8>().is_ok();
        is_number.then_some((whole, fraction.parse::<u32>().ok()? == 0))
    }

    for (index, text) in header.cells.iter().enumerate().take(COLUMNS_SHOWN) {
        let is_grade = vocabulary::heading(text).is_some_and(|one| one.column == Column::Grade);
        let mut decimals = rows.iter().filter_map(|row| decimal(row.cell(index)));
        if !is_grade || !decimals.all(|(_, is_whole)| is_whole) {
            continue;
        }
        for cell in rows.iter_mut().filter_map(|row| row.cells.get_mut(index)) {
            if let Some((whole, _)) = decimal(cell) {
                cell.truncate(whole.len());
            }
        }
    }
}

/// Completes a header that has two rows, such as `Name,,Class` above `First,Last,`. Either of them can be `header`. Its empty
/// cells, which were merged, tell it from an ordinary header. Returns the cells of the upper row, if there is one.
fn join_header_rows(header: &mut Row, rows: &mut Vec<Row>) -> Vec<String> {
    let Some(at) = rows.iter().position(|row| row.line == header.line) else {
        return Vec::new();
    };

    // A title such as `Class,5a` must not become the heading of a column of row numbers.
    let is_numbered = rows
        .get(at + 1)
        .is_some_and(|row| matches!(row.cell(0), "1" | "1."));
    let above = rows[..at].last();
    let is_title = is_numbered && header.cell(0).is_empty();
    let upper_row = match above {
        Some(above) if !is_title && is_upper_row(above, header) => above.cells.clone(),
        _ => Vec::new(),
    };
    if let Some(above) = above
        && above.filled().count() > 1
        && !above.filled().any(|cell| cell.contains(char::is_numeric))
        && !is_title
    {
        for (cell, upper) in header.cells.iter_mut().zip(&above.cells) {
            if cell.is_empty() && !upper.contains([':', '：']) && plain_heading(upper).is_some() {
                cell.clone_from(upper);
            }
        }
    }

    let Some(below) = rows.get(at + 1) else {
        return upper_row;
    };
    let as_heading = |cell: &String| {
        let spellings = [cell.clone(), format!("{cell} name")];
        spellings
            .into_iter()
            .find(|text| cell.contains(char::is_alphabetic) && plain_heading(text).is_some())
    };
    let lower = Vec::from_iter(below.cells.iter().map(as_heading));
    let fills_gap = header
        .cells
        .iter()
        .zip(&lower)
        .any(|(cell, text)| cell.is_empty() && text.is_some());
    if !fills_gap || lower.iter().flatten().count() < 2 {
        return upper_row;
    }

    // Both rows can be repeated on each page.
    let both = [header.cells.clone(), below.cells.clone()];
    rows.retain(|row| !both.contains(&row.cells));
    for (cell, text) in header.cells.iter_mut().zip(lower) {
        if let Some(text) = text {
            *cell = text;
        }
    }
    let [upper_row, _] = both;
    upper_row
}

/// Whether the row above the header has headings rather than a title: it leaves the first column free, names the list's people,
/// or has a cell that was merged with the one below.
fn is_upper_row(above: &Row, header: &Row) -> bool {
    let is_merged = |(upper, lower): (&String, &String)| {
        !upper.is_empty() && (lower.is_empty() || lower == upper)
    };
    above.cell(0).is_empty()
        || above.filled().any(|cell| name_sets::is_own(cell))
        || above.cells.iter().zip(&header.cells).any(is_merged)
}

/// The meaning of a cell that is a known heading, and cannot be a value such as `Class 5` or `Active`.
pub(super) fn plain_heading(cell: &str) -> Option<Column> {
    let column = vocabulary::heading(cell)?.column;
    (!column.is_status() && !cell.contains(char::is_numeric)).then_some(column)
}

/// The first `limit` rows that are not empty.
fn rows(text: &str, delimiter: u8, limit: usize) -> Vec<Row> {
    let mut builder = csv::ReaderBuilder::new();
    builder
        .delimiter(delimiter)
        .has_headers(false)
        .flexible(true);
    let (mut reader, mut record) = (
        builder.from_reader(text.as_bytes()),
        csv::StringRecord::new(),
    );
    let (mut rows, mut start, mut line) = (Vec::new(), 0, 1);
    // Reading cannot fail, because the text is valid UTF-8 and a flexible reader accepts rows of any length.
    while rows.len() < limit && reader.read_record(&mut record).unwrap_or(false) {
        let end = reader.position().byte() as usize;
        // The text that the reader has consumed for this record. It includes any empty lines before the record, so those are
        // added to the row's line number.
        let source = text.get(start..end).unwrap_or_default();
        let cells: Vec<String> = record.iter().map(|cell| cell.trim().to_owned()).collect();
        if cells.iter().any(|cell| !cell.is_empty()) {
            rows.push(Row {
                line: line + source.bytes().take_while(|byte| *byte == b'\n').count(),
                cells,
                // A record spans several lines only inside quotation marks, so an odd number of them means that one is open.
                is_unclosed: source.trim().contains('\n') && source.matches('"').count() % 2 == 1,
            });
        }
        line += source.matches('\n').count();
        start = end;
    }
    rows
}

/// The number of known headings in a row. Two kinds of cell do not count, because they occur in other rows too. The usual heading
/// of a status column, such as `Active`, is also a value in that column. A cell with a digit, such as `Class 5`, is probably a
/// title or a value.
fn known_headings(row: &Row, assignments: &Assignments) -> usize {
    let is_known = |cell: &&String| {
        let is_usual = vocabulary::heading(cell).is_some_and(|heading| !heading.column.is_status());
        (is_usual || assignments.contains_key(*cell))
            && !cell.contains(|c: char| c.is_ascii_digit())
    };
    row.filled().filter(is_known).count()
}

/// Finds the delimiter and the header. For each delimiter, the candidate is the first row with the most known headings. If no row
/// has any, it is the first row with at least two filled cells, or else the first row. Among the candidates, the most known
/// headings win, and then the most cells. `min_by_key` is used with `Reverse` because it returns the first of equals.
fn find_header(text: &str, assignments: &Assignments) -> Option<(u8, Row)> {
    let best_row = |delimiter: u8| {
        let rows = rows(text, delimiter, HEADER_WITHIN_ROWS).into_iter();
        let row = rows.min_by_key(|row| match known_headings(row, assignments) {
            // The count stops at 2, which is enough to tell a header from a title. A header can have an empty cell, and must not
            // lose to a fuller row below it.
            0 => Reverse((0, row.filled().count().min(2))),
            known => Reverse((known, 0)),
        })?;
        Some((delimiter, row))
    };
    let candidates = DELIMITERS.into_iter().filter_map(best_row);
    candidates.min_by_key(|(_, row)| Reverse((known_headings(row, assignments), row.cells.len())))
}
