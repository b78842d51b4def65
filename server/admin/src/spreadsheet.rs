//! Reads and writes lists of people as CSV, in the dialects and encodings that spreadsheet programs use.

use std::collections::HashMap;

use eider_xmpp::jid::{BareJid, localpart_from_name};
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

use crate::protocol::{Failure, FailureKind};

/// The largest file.
pub const FILE_BYTES: usize = 900 * 1024;
/// The most people in one file.
pub(crate) const ROWS_MAX: usize = 10_000;
/// The header must be among this many rows that are not empty.
const HEADER_WITHIN_ROWS: usize = 20;
const PROBLEMS_SHOWN: usize = 10;
const DELIMITERS: [u8; 4] = *b",;\t|";
/// A spreadsheet program takes a cell that starts with one of these for a formula.
const FORMULA_STARTS: [char; 4] = ['=', '+', '-', '@'];

#[derive(Clone, Copy, PartialEq)]
enum Column {
    User,
    Name,
    FirstName,
    LastName,
    /// One group. This column can be repeated.
    Group,
    /// Groups that are separated by commas or semicolons.
    Groups,
    Password,
}

/// The headings of each column, in lower case and with letters only.
#[rustfmt::skip]
const HEADINGS: [(Column, &[&str]); 7] = [
    (Column::User, &["username", "user", "userid", "login", "account", "jid", "benutzername", "identifiant", "usuario"]),
    (Column::Name, &["name", "fullname", "displayname", "nom", "nombre"]),
    (Column::FirstName, &["firstname", "givenname", "forename", "vorname", "prénom"]),
    (Column::LastName, &["lastname", "surname", "familyname", "nachname", "apellidos"]),
    (Column::Group, &["group", "class", "department", "gruppe", "klasse", "groupe", "classe", "grupo", "clase"]),
    (Column::Groups, &["groups", "classes"]),
    (Column::Password, &["password", "passwort", "motdepasse", "contraseña"]),
];

impl Column {
    fn of(heading: &str) -> Option<Self> {
        let key = heading
            .to_lowercase()
            .replace(|c: char| !c.is_alphabetic(), "");
        let found = HEADINGS.iter().find(|(_, all)| all.contains(&key.as_str()));
        found.map(|(column, _)| *column)
    }
}

/// One row of a list. Empty texts stand for missing values.
#[derive(Default)]
pub(crate) struct Person {
    pub line: usize,
    /// The bare JID.
    pub account: String,
    pub name: String,
    pub groups: Vec<String>,
    pub password: String,
}

/// The meaning of a file's columns. A file can have very many, so a row must not look at more of them than it has cells.
struct Layout {
    columns: Vec<Option<Column>>,
    /// The number of cells that a row needs to reach the last known column.
    cells_needed: usize,
    has_user: bool,
}

pub(crate) struct Sheet {
    pub people: Vec<Person>,
    pub ignored_columns: Vec<String>,
}

/// The mistakes in a file, which are reported together.
#[derive(Default)]
pub(crate) struct Problems(Vec<String>);

impl Problems {
    pub fn add(&mut self, line: usize, what: &str) {
        self.0.push(format!("line {line}: {what}"));
    }

    pub fn into_result(mut self) -> Result<(), Failure> {
        let count = self.0.len();
        if count == 0 {
            return Ok(());
        }
        if count > PROBLEMS_SHOWN {
            self.0.truncate(PROBLEMS_SHOWN);
            self.0.push(format!("and {} more", count - PROBLEMS_SHOWN));
        }
        let lines = self.0.join("\n");
        Err(Failure::usage(format!(
            "nothing was imported; correct the file and try again:\n{lines}"
        )))
    }
}

fn check_size(bytes: usize) -> Result<(), Failure> {
    if bytes > FILE_BYTES {
        let what = format!("the file is larger than {} KiB", FILE_BYTES / 1024);
        return Err(
            Failure::usage(what).hint("split it, or delete the columns that are not needed")
        );
    }
    Ok(())
}

/// Decodes a file in UTF-8, UTF-16 or Windows-1252.
///
/// # Errors
/// If it is too large, is not text, or mixes encodings.
pub fn decode(bytes: &[u8]) -> Result<String, Failure> {
    let refuse = |what: &str| Err(Failure::usage(what).hint("save it as \"CSV UTF-8\""));
    check_size(bytes.len())?;
    let is_utf8 = |line: &[u8]| !line.is_ascii() && std::str::from_utf8(line).is_ok();
    let encoding = match (Encoding::for_bom(bytes), bytes) {
        (Some((encoding, _)), _) => encoding,
        (_, [b'P', b'K', 3, 4, ..] | [0xd0, 0xcf, 0x11, 0xe0, ..]) => {
            return refuse("this is a workbook, not a CSV file");
        }
        (_, [_, 0, ..]) => UTF_16LE,
        (_, [0, ..]) => UTF_16BE,
        _ if bytes.split(|byte| b"\r\n".contains(byte)).any(is_utf8) => UTF_8,
        _ => WINDOWS_1252,
    };
    let (text, _) = encoding.decode_with_bom_removal(bytes);
    match text
        .lines()
        .position(|line| line.contains([char::REPLACEMENT_CHARACTER, '\0']))
    {
        Some(at) => refuse(&format!(
            "line {} of the file is not text in {}",
            at + 1,
            encoding.name()
        )),
        None => Ok(text.into_owned()),
    }
}

struct Row {
    line: usize,
    cells: Vec<String>,
    /// A quotation mark was not closed, and has swallowed the following lines.
    is_unclosed: bool,
}

/// The first rows that are not empty.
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
    // A flexible reader cannot fail on a string.
    while rows.len() < limit && reader.read_record(&mut record).unwrap_or(false) {
        let end = reader.position().byte() as usize;
        let source = text.get(start..end).unwrap_or_default();
        let cells: Vec<String> = record.iter().map(|cell| cell.trim().to_owned()).collect();
        if cells.iter().any(|cell| !cell.is_empty()) {
            rows.push(Row {
                line: line + source.bytes().take_while(|byte| *byte == b'\n').count(),
                cells,
                is_unclosed: source.trim().contains('\n') && source.matches('"').count() % 2 == 1,
            });
        }
        line += source.matches('\n').count();
        start = end;
    }
    rows
}

/// Finds the header: the delimiter and the row that give the most known column headings.
fn find_header(text: &str) -> Option<(u8, Row)> {
    let (mut best, mut most) = (None, 0);
    for delimiter in DELIMITERS {
        for row in rows(text, delimiter, HEADER_WITHIN_ROWS) {
            let known = row.cells.iter().filter_map(|cell| Column::of(cell)).count();
            if known > most {
                (best, most) = (Some((delimiter, row)), known);
            }
        }
    }
    best
}

fn check_header(header: &[String], columns: &[Option<Column>]) -> Result<(), String> {
    for (at, column) in columns.iter().enumerate() {
        if !matches!(column, None | Some(Column::Group | Column::Groups))
            && let Some(first) = columns[..at].iter().position(|other| other == column)
        {
            return Err(format!(
                "the columns {:?} and {:?} mean the same; delete or rename one",
                header[first], header[at]
            ));
        }
    }
    let has = |column: Column| columns.contains(&Some(column));
    if has(Column::Name) && has(Column::FirstName) != has(Column::LastName) {
        return Err(
            "it is unclear which column has the whole name; use \"First name\" and \"Last name\""
                .to_owned(),
        );
    }
    if ![Column::User, Column::Name, Column::FirstName]
        .into_iter()
        .any(has)
    {
        return Err("the header needs a column \"User name\" or \"Name\"".to_owned());
    }
    Ok(())
}

/// Reads the people of `host` from a CSV text.
pub(crate) fn read(text: &str, host: &str) -> Result<Sheet, Failure> {
    let text = text
        .trim_matches(['\u{feff}', '\u{1a}'])
        .replace("\r\n", "\n")
        .replace('\r', "\n");
    check_size(text.len())?;
    let (delimiter, header) = find_header(&text).ok_or_else(|| {
        Failure::usage("the file has no header row")
            .hint("name the columns in line 1, for example: User name, Name, Group")
    })?;
    let columns: Vec<Option<Column>> = header.cells.iter().map(|cell| Column::of(cell)).collect();
    check_header(&header.cells, &columns)
        .map_err(|what| Failure::usage(format!("line {}: {what}", header.line)))?;
    let last_known = columns.iter().rposition(Option::is_some);
    let layout = Layout {
        cells_needed: last_known.map_or(0, |last| last + 1),
        has_user: columns.contains(&Some(Column::User)),
        columns,
    };
    let mut rows = rows(&text, delimiter, usize::MAX);
    rows.retain(|row| row.line > header.line && row.cells != header.cells);
    if !(1..=ROWS_MAX).contains(&rows.len()) {
        let (count, line) = (rows.len(), header.line);
        return Err(Failure::usage(format!(
            "the header in line {line} is followed by {count} rows; a file needs 1 to {ROWS_MAX}"
        )));
    }
    let (mut people, mut problems, mut lines) = (Vec::new(), Problems::default(), HashMap::new());
    for row in rows {
        match person(&row, &layout, host) {
            Ok(person) => {
                if let Some(other) = lines.insert(person.account.clone(), row.line) {
                    let what = format!(
                        "{} is also in line {other}; each row needs its own \"User name\"",
                        person.account
                    );
                    problems.add(row.line, &what);
                }
                people.push(person);
            }
            Err(what) => problems.add(row.line, &what),
        }
    }
    problems.into_result()?;
    let mut ignored_columns = header.cells;
    ignored_columns.retain(|cell| !cell.is_empty() && Column::of(cell).is_none());
    Ok(Sheet {
        people,
        ignored_columns,
    })
}

fn person(row: &Row, layout: &Layout, host: &str) -> Result<Person, String> {
    if row.is_unclosed {
        return Err("a quotation mark is not closed".to_owned());
    }
    let (found, expected) = (row.cells.len(), layout.columns.len());
    if row.cells.iter().skip(expected).any(|cell| !cell.is_empty()) || found < layout.cells_needed {
        return Err(format!(
            "the header has {expected} columns, but this row has {found}"
        ));
    }
    let mut person = Person {
        line: row.line,
        ..Person::default()
    };
    let (mut user, mut first, mut last) = (String::new(), String::new(), String::new());
    for (cell, column) in row.cells.iter().zip(&layout.columns) {
        match column {
            Some(Column::User) => user = value(cell)?,
            Some(Column::Name) => person.name = value(cell)?,
            Some(Column::FirstName) => first = value(cell)?,
            Some(Column::LastName) => last = value(cell)?,
            Some(Column::Group) => person.groups.push(value(cell)?),
            Some(Column::Groups) => person.groups.extend(
                value(cell)?
                    .split([',', ';'])
                    .map(|one| one.trim().to_owned()),
            ),
            Some(Column::Password) => person.password.clone_from(cell),
            None => {}
        }
    }
    person.groups.retain(|group| !group.is_empty());
    if person.name.is_empty() {
        person.name = format!("{first} {last}").trim().to_owned();
    }
    if !layout.has_user {
        user = localpart_from_name(&person.name);
    }
    person.account = account(&user, host)?;
    Ok(person)
}

/// Whether a cell looks like a value that a spreadsheet program has damaged: an error such as `#N/A`, or a long number that was
/// rounded to `1.2E+11`.
fn looks_damaged(cell: &str) -> bool {
    let is_error = cell == "#N/A" || (cell.starts_with('#') && cell.ends_with(['!', '?', '#']));
    is_error || (cell.contains("E+") && cell.replace(',', ".").parse::<f64>().is_ok())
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

fn account(user: &str, host: &str) -> Result<String, String> {
    if user.is_empty() {
        return Err("the user name is missing".to_owned());
    }
    let (name, domain) = user.split_once('@').unwrap_or((user, host));
    match BareJid::new(Some(name), domain) {
        Ok(jid) if jid.domain() == host => Ok(jid.as_str().to_owned()),
        Ok(_) => Err(format!("{user} is not an address of {host}")),
        Err(_) => Err(format!(
            "{user:?} cannot be a user name; use letters, digits, dots and hyphens"
        )),
    }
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
pub(crate) fn write(people: &[Person]) -> Result<String, Failure> {
    let failed = |what: String| Failure::new(FailureKind::Failed, what);
    let width = 2 + people
        .iter()
        .map(|one| one.groups.len())
        .fold(1, usize::max);
    let mut header = vec!["User name", "Name"];
    header.resize(width, "Group");
    let mut writer = csv::Writer::from_writer(Vec::new());
    writer
        .write_record(header)
        .map_err(|e| failed(e.to_string()))?;
    for person in people {
        let user = person.account.split('@').next().unwrap_or_default();
        let mut cells = vec![escape(user), escape(&person.name)];
        cells.extend(person.groups.iter().map(|group| escape(group)));
        cells.resize(width, String::new());
        writer
            .write_record(cells)
            .map_err(|e| failed(e.to_string()))?;
    }
    let bytes = writer.into_inner().map_err(|e| failed(e.to_string()))?;
    Ok(format!("\u{feff}{}", String::from_utf8_lossy(&bytes)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exported_name_that_looks_damaged_is_imported_unchanged() {
        for name in ["#REF!", "'#REF!", "#N/A", "1.2E+11", "-1E+5"] {
            let person = Person {
                account: "anna@h".to_owned(),
                name: name.to_owned(),
                ..Person::default()
            };
            let text = write(&[person]).unwrap();
            assert_eq!(read(&text, "h").unwrap().people[0].name, name);
        }
    }

    /// Looking at each column for each row would take 10^10 steps.
    #[test]
    fn the_widest_and_longest_file_is_read() {
        let rows = String::from_iter((0..ROWS_MAX).map(|number| format!("u{number}\n")));
        let text = format!("Name{}\n{rows}", ",".repeat(800_000));
        assert_eq!(read(&text, "h").unwrap().people.len(), ROWS_MAX);
    }
}
