//! Finds the rows of a sheet that are hidden, by hand or by a filter. calamine reports neither them nor the part that has a sheet,
//! so this follows the workbook's links as calamine does.

use std::collections::BTreeSet;
use std::io::{Cursor, Read as _};

use quick_xml::events::{BytesStart, Event};

/// Calls `visit` with each opening tag, up to the first error. It is at least as lenient as calamine.
pub(super) fn for_each_tag(part: &str, mut visit: impl FnMut(&BytesStart<'_>)) {
    let mut reader = quick_xml::Reader::from_str(part);
    let config = reader.config_mut();
    config.check_end_names = false;
    config.allow_unmatched_ends = true;
    loop {
        match reader.read_event() {
            Ok(Event::Start(tag) | Event::Empty(tag)) => visit(&tag),
            Ok(Event::Eof) | Err(_) => return,
            Ok(_) => {}
        }
    }
}

/// The text of a part. The letter case of its path, and the direction of its slashes, do not matter.
fn part(workbook: &[u8], path: &str) -> Option<String> {
    let mut archive = zip::ZipArchive::new(Cursor::new(workbook)).ok()?;
    let is_wanted = |name: &str| name.replace('\\', "/").eq_ignore_ascii_case(path);
    let index = archive
        .file_names()
        .position(|name| name.is_ok_and(|name| is_wanted(&name)))?;
    let mut content = Vec::new();
    let mut file = archive.by_index(index).ok()?;
    file.read_to_end(&mut content).ok()?;
    Some(String::from_utf8_lossy(&content).into_owned())
}

/// The value of an attribute in any namespace.
fn attribute(tag: &BytesStart<'_>, name: &str) -> Option<String> {
    let mut attributes = tag.attributes();
    let mut valid = attributes.with_checks(false).map_while(Result::ok);
    let found = valid.find(|one| one.key.local_name().into_inner() == name)?;
    Some(found.value.into_owned())
}

/// The path that a link in the part `links` leads to, if it has the attribute `name` and `is_wanted` accepts that.
fn target(
    links: &str,
    directory: &str,
    name: &str,
    is_wanted: impl Fn(&str) -> bool,
) -> Option<String> {
    let mut found = None;
    for_each_tag(links, |tag| {
        if attribute(tag, name).is_some_and(|value| is_wanted(&value)) {
            found = attribute(tag, "Target");
        }
    });
    let found = found?;
    Some(match found.strip_prefix('/') {
        Some(absolute) => absolute.to_owned(),
        None => format!("{directory}{found}"),
    })
}

/// The text of the sheet at this index among all sheets.
fn sheet(workbook: &[u8], index: usize) -> Option<String> {
    let is_main = |kind: &str| kind.ends_with("/relationships/officeDocument");
    let main = target(&part(workbook, "_rels/.rels")?, "", "Type", is_main)?;
    let (directory, name) = main.split_at(main.rfind('/').map_or(0, |at| at + 1));

    let mut ids = Vec::new();
    for_each_tag(&part(workbook, &main)?, |tag| {
        if tag.local_name().into_inner() == "sheet" {
            ids.push(attribute(tag, "id"));
        }
    });
    let id = ids.get(index)?.as_deref()?;
    let links = part(workbook, &format!("{directory}_rels/{name}.rels"))?;
    let path = target(&links, directory, "Id", |one| one == id)?;
    part(workbook, &path)
}

/// The hidden rows of the sheet at this index, counted from 0. `None` if the sheet cannot be found. The sizes of the workbook's
/// parts must have been checked.
pub(super) fn rows(workbook: &[u8], index: usize) -> Option<BTreeSet<u32>> {
    let (mut hidden, mut line) = (BTreeSet::new(), 0_u32);
    for_each_tag(&sheet(workbook, index)?, |tag| {
        if tag.local_name().into_inner() != "row" {
            return;
        }
        // A row without a number follows the previous one.
        let number = attribute(tag, "r").and_then(|number| number.parse().ok());
        line = number.unwrap_or(line.saturating_add(1));
        if matches!(attribute(tag, "hidden").as_deref(), Some("1" | "true")) {
            hidden.insert(line.saturating_sub(1));
        }
    });
    Some(hidden)
}
