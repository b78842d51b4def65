//! Reads lists of people as spreadsheet programs and directories save them, and writes them as CSV.

mod columns;
mod doubts;
mod encoding;
mod file;
mod hidden;
mod irregular;
mod name_sets;
mod person;
mod statuses;
mod table;
#[cfg(test)]
mod tests;
mod vocabulary;
mod workbook;

use std::collections::HashMap;

use serde::{Deserialize, Serialize};

use self::columns::Layout;
pub use self::columns::{Assignments, Column};
pub use self::doubts::Doubt;
pub use self::encoding::CODE_PAGES;
pub use self::file::{Decoded, HiddenRows, Question, decode};
pub use self::person::Person;
use self::table::{Row, Table};

/// The largest file, and the most text in a workbook's sheet.
pub const FILE_BYTES: usize = 900 * 1024;
/// The most people in one file.
pub const ROWS_MAX: usize = 10_000;
/// The most columns that [`describe`] returns, and among which unused ones are examined.
const COLUMNS_SHOWN: usize = 200;
const PROBLEMS_SHOWN: usize = 10;
const DELIMITERS: [u8; 4] = *b",;\t|";
/// A spreadsheet program takes a cell that starts with one of these for a formula.
const FORMULA_STARTS: [char; 4] = ['=', '+', '-', '@'];

/// Why a file cannot be imported.
#[derive(Debug, thiserror::Error)]
#[error("{what}")]
pub struct Error {
    pub what: String,
    /// A suggested fix.
    pub hint: Option<String>,
}

impl Error {
    fn new(what: impl Into<String>) -> Self {
        Self {
            what: what.into(),
            hint: None,
        }
    }

    fn hint(self, hint: impl Into<String>) -> Self {
        Self {
            hint: Some(hint.into()),
            ..self
        }
    }
}

/// How a list is read.
#[derive(Default)]
pub struct Options {
    pub columns: Assignments,
    /// Whether an empty grade or group cell takes the value of the row above, as needed for merged cells.
    pub fill_down: bool,
    /// Whether a row may leave the user name empty, so that it is derived from the name.
    pub allows_empty_user: bool,
}

/// A row that is not imported.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct SkippedRow {
    /// Its line in the file.
    pub line: u64,
    /// Why it is skipped.
    pub reason: String,
}

/// The content of a list.
#[derive(Default)]
pub struct Sheet {
    pub people: Vec<Person>,
    /// The people whom the list marks as disabled. They are not imported, and their existing accounts count as having left.
    pub disabled: Vec<Person>,
    pub ignored_columns: Vec<String>,
    pub skipped: Vec<SkippedRow>,
    pub warnings: Vec<String>,
}

impl Sheet {
    pub fn skip(&mut self, line: usize, reason: String) {
        let line = line as u64;
        self.skipped.push(SkippedRow { line, reason });
    }
}

/// A column, as the administrator needs to see it to assign it.
pub struct ColumnInfo {
    /// Counted from 1.
    pub number: usize,
    pub heading: String,
    /// Its first value, unless that is a password.
    pub example: String,
    pub meaning: Column,
}

/// The mistakes in a file, which are reported together.
#[derive(Default)]
pub struct Problems(Vec<(usize, String)>);

impl Problems {
    pub fn add(&mut self, line: usize, what: &str) {
        self.0.push((line, format!("line {line}: {what}")));
    }

    /// Adds a mistake for each row whose account an earlier row has too.
    pub fn add_repeated_accounts(&mut self, people: &[Person]) {
        let mut lines = HashMap::new();
        for Person { account, line, .. } in people {
            if let Some(other) = lines.insert(account, line) {
                let what = format!(
                    "{account} is also in line {other}; each row needs its own \"User name\""
                );
                self.add(*line, &what);
            }
        }
    }

    pub fn into_result(mut self) -> Result<(), Error> {
        if self.0.is_empty() {
            return Ok(());
        }
        self.0.sort_by_key(|(line, _)| *line);
        let lines = shortened(self.0.into_iter().map(|(_, text)| text), "\n");
        Err(Error::new(format!(
            "nothing was imported; correct the file and try again:\n{lines}"
        )))
    }
}

/// Joins the first items, and says how many more there are.
fn shortened(items: impl ExactSizeIterator<Item = String>, separator: &str) -> String {
    let count = items.len();
    let mut shown = Vec::from_iter(items.take(PROBLEMS_SHOWN));
    if count > PROBLEMS_SHOWN {
        shown.push(format!("and {} more", count - PROBLEMS_SHOWN));
    }
    shown.join(separator)
}

fn check_size(bytes: usize) -> Result<(), Error> {
    if bytes > FILE_BYTES {
        let what = format!("the file is larger than {} KiB", FILE_BYTES / 1024);
        return Err(Error::new(what).hint("split it, or delete the columns that are not needed"));
    }
    Ok(())
}

/// Describes the columns that have values or a meaning, even if the list cannot be imported with them.
///
/// # Errors
/// If the text is empty or too large, or an assigned column does not exist.
pub fn describe(
    text: &str,
    host: &str,
    assignments: &Assignments,
) -> Result<Vec<ColumnInfo>, Error> {
    let table = Table::parse(text, assignments)?;
    let layout = Layout::new(&table, assignments, host)?;
    let mut all = Vec::new();
    for (index, heading) in table.header.cells.iter().enumerate().take(COLUMNS_SHOWN) {
        let meaning = layout.column(index);
        let example = table
            .rows
            .iter()
            .map(|row| row.cell(index))
            .find(|cell| !cell.is_empty());
        if example.is_some() || vocabulary::heading(heading).is_some() {
            let example = example
                .filter(|_| meaning != Column::Password)
                .unwrap_or_default();
            all.push(ColumnInfo {
                number: index + 1,
                heading: heading.clone(),
                example: example.to_owned(),
                meaning,
            });
        }
    }
    Ok(all)
}

/// Finds the columns, and removes the rows that are not people.
fn prepare(text: &str, host: &str, options: &Options) -> Result<(Table, Layout, Sheet), Error> {
    let mut table = Table::parse(text, &options.columns)?;
    let layout = Layout::new(&table, &options.columns, host)?;
    layout.check(&table.header)?;
    let mut sheet = Sheet::default();
    irregular::remove_notes(&mut table, &layout, &mut sheet);
    if table.rows.is_empty() {
        return Err(Error::new(format!(
            "the header in line {} is not followed by any person",
            table.header.line
        )));
    }
    if options.fill_down {
        irregular::fill_down(&mut table, &layout);
    }
    irregular::remove_repetitions(&mut table, &layout, &mut sheet);
    Ok((table, layout, sheet))
}

/// The doubts because of which [`read`] refuses a list. There are none if it fails for another reason.
pub fn doubts(text: &str, host: &str, options: &Options) -> Vec<Doubt> {
    let prepared = prepare(text, host, options);
    prepared.map_or_else(
        |_| Vec::new(),
        |(table, ..)| doubts::find(&table, host, options),
    )
}

/// Reads the people of `host` from a CSV text.
///
/// # Errors
/// If the columns or the statuses are unclear, or rows have mistakes.
pub fn read(text: &str, host: &str, options: &Options) -> Result<Sheet, Error> {
    let (table, layout, mut sheet) = prepare(text, host, options)?;
    doubts::check(&table, host, options)?;
    statuses::check(&table, &layout)?;
    sheet.warnings = irregular::warnings(&table, &layout);
    let spare_user = doubts::spare_user_doubt(&table, &layout);
    sheet.warnings.extend(spare_user.map(|doubt| doubt.what));

    let has_user = layout.user_column().is_some();
    let needs_user = has_user && !options.allows_empty_user && !is_led_by_names(&table.header);
    let mut problems = Problems::default();
    for row in &table.rows {
        if let Err(what) = check_shape(row, &table.header, &layout) {
            problems.add(row.line, &what);
            continue;
        }
        let person = Person::read(row, &layout, host);
        if let Some(reason) = statuses::why_disabled(row, &layout) {
            sheet.skip(row.line, reason);
            // `person` is a `Result`, so a mistake in a disabled row is ignored.
            sheet.disabled.extend(person);
            continue;
        }
        match person {
            Err(what) => problems.add(row.line, &what),
            Ok(person) if needs_user && person.is_found_by_name => {
                problems.add(row.line, "the user name is missing")
            }
            Ok(person) => sheet.people.push(person),
        }
    }
    problems.add_repeated_accounts(&sheet.people);
    problems.into_result()?;
    sheet.ignored_columns = ignored_columns(table.header, &layout);
    Ok(sheet)
}

/// Whether the header has a basic heading for names, but none for user names. A column such as `Email` or `Student ID` is then an
/// addition, which some rows may leave empty.
fn is_led_by_names(header: &Row) -> bool {
    let has_basic = |column: Column| {
        let mut headings = header
            .cells
            .iter()
            .filter_map(|cell| vocabulary::heading(cell));
        headings.any(|one| one.column == column && one.rank <= vocabulary::FIRST_HEADINGS.len())
    };
    !has_basic(Column::User) && (has_basic(Column::Name) || has_basic(Column::FirstName))
}

fn ignored_columns(header: Row, layout: &Layout) -> Vec<String> {
    let headings = header.cells.into_iter().enumerate();
    let ignored = headings
        .filter(|(index, text)| !text.is_empty() && layout.column(*index) == Column::Ignore);
    ignored.map(|(_, text)| text).collect()
}

/// Rejects a row with an unclosed quotation mark, with values beyond the header, or without a column that is used. Only status
/// columns and ignored ones may be missing at its end.
fn check_shape(row: &Row, header: &Row, layout: &Layout) -> Result<(), String> {
    if row.is_unclosed {
        return Err("a quotation mark is not closed".to_owned());
    }
    let (found, expected) = (row.cells.len(), header.cells.len());
    let last_needed = layout.used.iter().rfind(|one| !one.column.is_status());
    let is_short = last_needed.is_some_and(|last| found <= last.index);
    if is_short || row.cells.iter().skip(expected).any(|cell| !cell.is_empty()) {
        return Err(format!(
            "the header has {expected} columns, but this row has {found}"
        ));
    }
    Ok(())
}

/// Whether a cell looks like a value that a spreadsheet program has damaged: an error such as `#N/A`, or a long number that was
/// rounded to `1.2E+11`.
fn looks_damaged(cell: &str) -> bool {
    let is_error = cell == "#N/A" || (cell.starts_with('#') && cell.ends_with(['!', '?', '#']));
    is_error || (cell.contains("E+") && cell.replace(',', ".").parse::<f64>().is_ok())
}

/// Whether a text is a date as spreadsheet programs write it to CSV. A class that is typed as `5-1` becomes one.
pub fn looks_like_date(text: &str) -> bool {
    let is_number = |part: &str| part.len() <= 2 && part.parse::<u8>().is_ok();
    let is_year = |part: &str| matches!(part.parse::<u16>(), Ok(1900..=2099));
    let is_month = |part: &str| vocabulary::is_among(part, vocabulary::MONTHS);
    let parts = text
        .split(['-', '/', '.', '年', '月', '日', '월', '일'])
        .map(str::trim);
    let parts: Vec<&str> = parts.filter(|part| !part.is_empty()).collect();
    match parts[..] {
        [first, last] if text.ends_with(['日', '일']) => is_number(first) && is_number(last),
        [first, last] => {
            (is_number(first) && is_month(last)) || (is_month(first) && is_number(last))
        }
        [first, middle, last] if is_month(middle) => {
            is_number(first) && (is_number(last) || is_year(last))
        }
        [first, middle, last] if is_year(first) => is_number(middle) && is_number(last),
        [first, middle, last] => is_number(first) && is_number(middle) && is_year(last),
        _ => false,
    }
}

/// Cleans a cell: collapses whitespace, and removes the apostrophes that [`escape`] adds. Rejects damaged values.
fn value(cell: &str) -> Result<String, String> {
    if looks_damaged(cell) {
        return Err(format!(
            "the spreadsheet has replaced a value with {cell:?}; format its column as text"
        ));
    }
    let unmarked = cell.strip_prefix('\'');
    let unmarked = unmarked.filter(|rest| looks_damaged(rest.trim_start_matches('\'')));
    let mut text = Vec::from_iter(unmarked.unwrap_or(cell).split_whitespace()).join(" ");
    for start in FORMULA_STARTS {
        text = text.replace(&format!("'{start}"), &String::from(start));
    }
    Ok(text)
}

/// Prevents formula injection: puts an apostrophe wherever a formula could start, even if the file is opened with another
/// delimiter. A text that only looks damaged gets one too, so that it can be imported again.
fn escape(cell: &str) -> String {
    let (mut text, mut may_start) = (String::new(), true);
    for c in cell.chars() {
        if may_start && FORMULA_STARTS.contains(&c) {
            text.push('\'');
        }
        may_start = ",;\t\r\n".contains(c) || (may_start && (c == '"' || c.is_whitespace()));
        text.push(c);
    }
    if looks_damaged(text.trim_start_matches('\'')) {
        text.insert(0, '\'');
    }
    text
}

/// Writes a list that [`read`] accepts. Excel needs the byte order mark to recognise UTF-8.
pub fn write(people: &[Person]) -> String {
    // User name, name, and one column for each group of the person with the most groups, but at least one.
    let width = 2 + people
        .iter()
        .map(|one| one.groups.len())
        .fold(1, usize::max);
    let mut header = vec!["User name", "Name"];
    header.resize(width, "Group");
    let has_disabled = people.iter().any(|one| one.is_disabled);
    header.extend(has_disabled.then_some("Disabled"));
    let mut writer = csv::Writer::from_writer(Vec::new());
    let in_memory = "rows of one width can be written to memory";
    writer.write_record(header).expect(in_memory);
    for person in people {
        let user = person.account.split('@').next().unwrap_or_default();
        let mut cells = vec![escape(user), escape(&person.name)];
        cells.extend(person.groups.iter().map(|group| escape(group)));
        cells.resize(width, String::new());
        if has_disabled {
            cells.push(if person.is_disabled { "yes" } else { "no" }.to_owned());
        }
        writer.write_record(cells).expect(in_memory);
    }
    let bytes = writer.into_inner().expect(in_memory);
    format!("\u{feff}{}", String::from_utf8_lossy(&bytes))
}
