//! Turns the bytes of a workbook or a CSV file into CSV text.

use std::io::Cursor;

use serde::{Deserialize, Serialize};

use super::{check_size, encoding, workbook};
use crate::Error;

const ZIP_START: &[u8] = b"PK\x03\x04";
const XLS_START: &[u8] = b"\xd0\xcf\x11\xe0";
/// Many programs export HTML or XML under the name `.xls`.
const MARKUP_STARTS: &str =
    "<?xml <! <html <head <meta <style <body <div <table <workbook mime-version:";

/// The result of [`decode`].
#[derive(Debug)]
pub enum Decoded {
    Text(String),
    Ambiguous(Question),
    /// The administrator must choose one of [`HiddenRows`]. The text names the lines.
    PartlyHidden(String),
}

/// Whether hidden rows are imported. They can be leavers, or just the classes that a forgotten filter leaves out.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema, clap::ValueEnum,
)]
#[serde(rename_all = "kebab-case")]
pub enum HiddenRows {
    Import,
    Skip,
}

/// The administrator must choose a sheet before the workbook can be read.
#[derive(Debug)]
pub struct Question {
    pub reason: &'static str,
    pub sheets: Vec<String>,
}

/// Reads a file. `encoding` applies to a CSV file without a byte order mark, and `sheet` and `hidden` to a workbook.
///
/// # Errors
/// If it is too large, damaged, or neither text nor an `.xlsx` workbook.
pub fn decode(
    bytes: &[u8],
    encoding: Option<&str>,
    sheet: Option<&str>,
    hidden: Option<HiddenRows>,
) -> Result<Decoded, Error> {
    if let Some(failure) = unsupported_format(bytes) {
        return Err(failure);
    }

    check_size(bytes.len())?;
    if bytes.starts_with(ZIP_START) {
        workbook::decode(bytes, sheet, hidden)
    } else {
        encoding::decode(bytes, encoding).map(Decoded::Text)
    }
}

/// Recognises the other formats of spreadsheet programs, and says how to convert them.
fn unsupported_format(bytes: &[u8]) -> Option<Error> {
    let refuse = |what: &str, hint: &str| Some(Error::new(what.to_owned()).hint(hint.to_owned()));
    let in_excel = "open it in Excel or LibreOffice, choose File > Save As, and save it as .xlsx, without a password";
    if bytes.starts_with(XLS_START) {
        return refuse(
            "this workbook has the old .xls format, or a password",
            in_excel,
        );
    }

    // Skipping the other bytes removes a byte order mark, and the zeros of UTF-16.
    let visible = bytes.iter().filter(|byte| byte.is_ascii_graphic());
    let start = Vec::from_iter(visible.take(16).map(u8::to_ascii_lowercase));
    if MARKUP_STARTS
        .split(' ')
        .any(|markup| start.starts_with(markup.as_bytes()))
    {
        return refuse(
            "this file is HTML or XML, even if its name ends in .xls",
            in_excel,
        );
    }

    if !bytes.starts_with(ZIP_START) {
        return None;
    }
    let archive = zip::ZipArchive::new(Cursor::new(bytes)).ok()?;
    if archive.index_for_name("content.xml").is_some() {
        refuse("this is an OpenDocument file, such as .ods", in_excel)
    } else if archive
        .file_names()
        .flatten()
        .any(|name| name.ends_with(".iwa") || name.ends_with("Index.zip"))
    {
        refuse(
            "this is an Apple .numbers file",
            "in Numbers, choose File > Export To > Excel to save it as .xlsx",
        )
    } else {
        None
    }
}
