//! The fuzz target for SQL dumps, and for the Openfire reader on top of them.

use std::path::Path;

use eider_import::dump::Dump;
use eider_import::{Collected, Source, openfire};

pub(super) const OPENFIRE: &str = include_str!("../../../server/import/tests/data/openfire.sql");

/// Reading ends without a panic, and selecting a table changes nothing about its rows.
pub(super) fn feed(input: &[u8]) {
    let (process, thread) = (std::process::id(), std::thread::current().id());
    let path = std::env::temp_dir().join(format!("eider-fuzz-dump-{process}-{thread:?}"));
    std::fs::write(&path, input).expect("the temporary directory is writable");
    // An empty list selects all tables.
    let all = notes(&path, &[]);
    let selected = notes(&path, &["notes"]);
    // `ofUser` is Openfire's table of accounts.
    if memchr::memmem::find(input, b"ofUser").is_some() {
        let source = Source::new(&path, Some("example.org"));
        let _ = openfire::read(&source, &mut Collected::default());
    }
    std::fs::remove_file(&path).expect("the file was just written");
    if let (Some(all), Some(selected)) = (all, selected) {
        assert_eq!(all, selected);
    }
}

/// The rows of the table `notes`. `None` if the dump or any row is damaged.
fn notes(path: &Path, tables: &[&str]) -> Option<Vec<String>> {
    let (mut found, mut line, mut intact) = (Vec::new(), 1, true);
    for row in Dump::open(path).ok()?.rows(tables).ok()? {
        let row = row.ok()?;
        assert!(row.line() >= line, "lines only increase");
        line = row.line();
        // Reading a missing column fails only if the row is damaged.
        intact &= row.bytes("").is_ok();
        for column in row.columns() {
            let _ = (row.text(column), row.integer(column), row.boolean(column));
        }
        if row.table() == "notes" {
            found.push(format!("{row:?}"));
        }
    }
    intact.then_some(found)
}
