//! Converts one sheet of an `.xlsx` workbook to CSV text, with a line for each row.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::{Cursor, Read as _};

use calamine::{Data, Reader as _, SheetType, SheetVisible, Xlsx};

use super::file::{Decoded, HiddenRows, Question};
use super::{FILE_BYTES, hidden, shortened};
use crate::Error;

/// Replaces each date cell, because Excel turns a class typed as `5-1` into a date. The import reports it as a damaged value
/// if its column is used.
pub(super) const DATE: &str = "#DATE!";
/// The most bytes after unpacking. A workbook is a ZIP archive, whose files are called parts.
const UNPACKED_BYTES: usize = 16 * 1024 * 1024;
const SHEETS_MAX: usize = 250;
/// Some programs create a workbook with this many sheets, so empty sheets are skipped in one that has no more. In a larger one,
/// finding them could take long.
const DEFAULT_SHEETS: usize = 3;
/// The longest tag that defines a number format.
const FORMAT_BYTES: usize = 1024;
/// The memory of a style, without its number format and the name of its font.
const STYLE_BYTES: usize = 256;
/// The most memory for all styles. Excel allows about 65,000.
const ALL_STYLES_BYTES: usize = 64 * 1024 * 1024;
/// The longest tag that links one part to another.
const LINK_BYTES: usize = 16 * 1024;
/// Excel keeps 15 digits, so a number of this size has been rounded.
const ROUNDED_FROM: f64 = 1e15;

type Workbook<'a> = Xlsx<Cursor<&'a [u8]>>;

fn damaged(error: impl Display) -> Error {
    Error::new(format!("this is not a readable .xlsx workbook: {error}"))
        .hint("save it again as .xlsx or \"CSV UTF-8\"")
}

fn require_at_most(size: usize, limit: usize) -> Result<(), Error> {
    if size > limit {
        let hint = "copy only the rows and columns of the list to a new workbook";
        return Err(Error::new("the workbook is too large when it is unpacked").hint(hint));
    }
    Ok(())
}

pub(super) fn decode(
    bytes: &[u8],
    sheet: Option<&str>,
    choice: Option<HiddenRows>,
) -> Result<Decoded, Error> {
    check_parts(bytes)?;
    // calamine, the library that reads workbooks, has a history of panics at invalid cells.
    std::panic::catch_unwind(|| convert(bytes, sheet, choice))
        .unwrap_or_else(|_| Err(damaged("a cell is invalid")))
}

/// Unpacks every part within the limit, because the sizes that an archive declares can be false.
fn check_parts(bytes: &[u8]) -> Result<(), Error> {
    let mut archive = zip::ZipArchive::new(Cursor::new(bytes)).map_err(damaged)?;
    let mut total = 0;
    for index in 0..archive.len() {
        let part = archive.by_index(index).map_err(damaged)?;
        let mut content = Vec::new();
        let mut limited = part.take((UNPACKED_BYTES - total) as u64 + 1);
        total += limited.read_to_end(&mut content).map_err(damaged)?;
        require_at_most(total, UNPACKED_BYTES)?;
        check_tags(&String::from_utf8_lossy(&content))?;
    }
    Ok(())
}

/// Limits what calamine does not: it copies a link for each sheet, and a font's name and a number format for each style.
///
/// A part's name does not tell what it is used for, so this checks all of them, up to the first error. It is at least as lenient
/// as calamine, which therefore cannot read beyond that error either.
fn check_tags(part: &str) -> Result<(), Error> {
    let (mut sheets, mut styles) = (0, 0_usize);
    let (mut font_bytes, mut format_bytes, mut link_bytes) = (0, 0, 0);
    hidden::for_each_tag(part, |tag| match tag.local_name().into_inner() {
        "sheet" => sheets += 1,
        "xf" | "font" | "fill" | "border" => styles += 1,
        "name" => font_bytes = tag.len().max(font_bytes),
        "numFmt" => format_bytes = tag.len().max(format_bytes),
        "Relationship" => link_bytes = tag.len().max(link_bytes),
        _ => {}
    });

    require_at_most(link_bytes, LINK_BYTES)?;
    require_at_most(sheets, SHEETS_MAX)?;
    require_at_most(format_bytes, FORMAT_BYTES)?;
    let style_bytes = STYLE_BYTES + font_bytes + format_bytes;
    require_at_most(styles.saturating_mul(style_bytes), ALL_STYLES_BYTES)
}

fn convert(
    bytes: &[u8],
    sheet: Option<&str>,
    choice: Option<HiddenRows>,
) -> Result<Decoded, Error> {
    let mut workbook = Workbook::new(Cursor::new(bytes)).map_err(damaged)?;
    let sheets = workbook.sheets_metadata().iter();
    let visible = sheets
        .filter(|one| one.typ == SheetType::WorkSheet && one.visible == SheetVisible::Visible);
    let mut names = Vec::from_iter(visible.map(|one| one.name.clone()));
    if sheet.is_none() && (2..=DEFAULT_SHEETS).contains(&names.len()) {
        names.retain(|name| {
            !Cells::read(&mut workbook, name).is_ok_and(|cells| cells.rows.is_empty())
        });
    }
    let question = |reason: &'static str| {
        let sheets = names.clone();
        Ok(Decoded::Ambiguous(Question { reason, sheets }))
    };
    let name = match (sheet, names.as_slice()) {
        (_, []) => return Err(Error::new("the workbook is empty")),
        (None, [only]) => only.as_str(),
        (None, _) => return question("the workbook has several sheets"),
        (Some(name), _) if names.iter().any(|one| one == name) => name,
        (Some(_), _) => return question("the workbook has no such sheet"),
    };
    let mut cells = Cells::read(&mut workbook, name)?;
    if choice != Some(HiddenRows::Import) {
        let index = workbook
            .sheets_metadata()
            .iter()
            .position(|one| one.name == name);
        let rows = index.and_then(|index| hidden::rows(bytes, index));
        let mut rows = Vec::from_iter(rows.ok_or_else(|| damaged("a link is invalid"))?);
        rows.retain(|row| cells.rows.remove(row).is_some());
        if choice.is_none() && !rows.is_empty() {
            return Ok(Decoded::PartlyHidden(describe_hidden(&rows)));
        }
    }
    cells.to_csv().map(Decoded::Text)
}

fn describe_hidden(rows: &[u32]) -> String {
    let lines = shortened(rows.iter().map(|row| (row + 1).to_string()), ", ");
    format!("these rows of the sheet are hidden or filtered out: {lines}")
}

/// The cells that are not empty, by row and column. calamine's own table would allocate the whole area between them.
#[derive(Default)]
struct Cells {
    rows: BTreeMap<u32, BTreeMap<u32, String>>,
    bytes: usize,
}

impl Cells {
    fn read(workbook: &mut Workbook<'_>, sheet: &str) -> Result<Self, Error> {
        let merged = workbook.merge_cells_by_sheet_name(sheet).map_err(damaged)?;
        let mut reader = workbook.worksheet_cells_reader(sheet).map_err(damaged)?;
        let mut cells = Self::default();
        while let Some(cell) = reader.next_cell().map_err(damaged)? {
            let (row, column) = cell.get_position();
            cells.insert(row, column, text_of(cell.get_value().clone().into()))?;
        }
        // Copy the value of a merged cell to each of its rows that has other content. Positions are (row, column).
        for area in merged.iter().filter(|area| area.end.0 > area.start.0) {
            let (top, column) = area.start;
            let Some(text) = cells
                .rows
                .get(&top)
                .and_then(|row| row.get(&column))
                .cloned()
            else {
                continue;
            };
            for row in Vec::from_iter(cells.rows.range(top..=area.end.0).map(|(row, _)| *row)) {
                cells.insert(row, column, text.clone())?;
            }
        }
        Ok(cells)
    }

    fn insert(&mut self, row: u32, column: u32, text: String) -> Result<(), Error> {
        if !text.is_empty() {
            self.bytes += text.len() + 1;
            self.rows.entry(row).or_default().insert(column, text);
        }
        require_at_most(self.bytes, FILE_BYTES)
    }

    fn to_csv(&self) -> Result<String, Error> {
        let columns = self.rows.values().flat_map(BTreeMap::keys);
        let last_column = columns.max().copied().unwrap_or_default();
        let last_row = self.rows.keys().max().copied().unwrap_or_default();
        // Count the line breaks and commas before building the text, because one distant cell can make it huge.
        require_at_most(
            last_row as usize + last_column as usize * self.rows.len(),
            FILE_BYTES,
        )?;
        let mut text = String::new();
        for number in 0..=last_row {
            if let Some(row) = self.rows.get(&number) {
                let cells = (0..=last_column)
                    .map(|column| quoted(row.get(&column).map_or("", String::as_str)));
                text.push_str(&Vec::from_iter(cells).join(","));
            }
            text.push('\n');
        }
        require_at_most(text.len(), FILE_BYTES)?;
        Ok(text)
    }
}

fn text_of(value: Data) -> String {
    match value {
        // Written as `1.2E+15`, which the import reports as a damaged value.
        Data::Float(number) if number.abs() >= ROUNDED_FROM => {
            format!("{number:E}").replace('E', "E+")
        }
        Data::DateTime(_) | Data::DateTimeIso(_) | Data::DurationIso(_) => DATE.to_owned(),
        other => other.to_string().replace(['\r', '\n'], " "),
    }
}

fn quoted(cell: &str) -> String {
    if cell.contains([',', '"']) {
        format!("\"{}\"", cell.replace('"', "\"\""))
    } else {
        cell.to_owned()
    }
}
