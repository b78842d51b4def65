//! Prints what an import has found, imported and skipped.

pub use eider_admin::migration::import::failure::printable;
use eider_admin::protocol::{Failure, FailureKind};
use eider_import::Kind;
use eider_import::staging::{Note, Staging};
use serde_json::json;

use super::removals::Removals;
use crate::{Global, output};

/// Without `--json`, at most this many warnings are printed at once, and this many skips for each host and kind.
const LINES_MAX: u64 = 20;

pub fn warn(global: &Global, text: &str) {
    if global.json {
        output::json(&json!({ "warning": { "reason": text } }));
    } else {
        output::warn(printable(text));
    }
}

fn describe(note: &Note) -> String {
    let line = match note.line {
        0 => String::new(),
        line => format!(":{line}"),
    };
    let more = match note.count {
        1 => String::new(),
        count => format!(" ({count} times)"),
    };
    printable(&format!("{}{line}: {}{more}", note.file, note.reason))
}

/// Prints the warnings that have not been printed yet.
pub fn warnings(global: &Global, staging: &Staging) -> Result<(), Failure> {
    let mut lines = 0;
    staging.warnings(&mut |note| {
        lines += 1;
        if global.json {
            output::json(&json!({ "warning": note }));
        } else if lines <= LINES_MAX {
            output::warn(describe(&note));
        } else if lines == LINES_MAX + 1 {
            output::warn("there are more warnings; --json lists all");
        }
    })?;
    Ok(())
}

fn skips(global: &Global, staging: &Staging) -> Result<(), Failure> {
    let (mut heading, mut lines) = (None::<(String, Kind)>, 0);
    staging.skips(&mut |host, kind, note| {
        if global.json {
            let Note { count, reason, file, line } = note;
            let skipped = json!({ "host": host, "kind": kind, "count": count, "reason": reason, "file": file, "line": line });
            return output::json(&json!({ "skipped": skipped }));
        }
        if heading.as_ref().is_none_or(|last| last.0 != host || last.1 != kind) {
            (heading, lines) = (Some((host.to_owned(), kind)), 0);
            let of = if host.is_empty() { "" } else { " of " };
            output::line(format_args!("\nSkipped {}{of}{}:", kind.label(), printable(host)));
        }
        lines += 1;
        if lines <= LINES_MAX {
            output::line(format_args!("  {}", describe(&note)));
        } else if lines == LINES_MAX + 1 {
            output::line("  and more; --json lists all");
        }
    })?;
    Ok(())
}

/// Prints the report.
///
/// # Errors
/// `Findings` if anything was skipped.
pub fn finish(
    global: &Global,
    staging: &Staging,
    dry_run: bool,
    removals: &Removals,
) -> Result<(), Failure> {
    warnings(global, staging)?;
    skips(global, staging)?;
    let (mut rows, mut skipped) = (Vec::new(), 0);
    for ((host, kind), counts) in staging.counts() {
        skipped += counts.skipped;
        if global.json {
            output::json(&json!({ "counts": {
                "host": host, "kind": kind, "found": counts.found(),
                "imported": counts.imported, "unchanged": counts.unchanged, "skipped": counts.skipped,
            } }));
        }
        let numbers = [
            counts.found(),
            counts.imported,
            counts.unchanged,
            counts.skipped,
        ];
        let mut row = vec![printable(host), kind.label().to_owned()];
        row.extend(numbers.iter().map(u64::to_string));
        rows.push(row);
    }
    if global.json {
        removals.print(global, dry_run);
        output::json(
            &json!({ "total": { "dry_run": dry_run, "skipped": skipped, "removed": removals.removed, "kept": removals.kept } }),
        );
    } else {
        let imported = if dry_run { "to import" } else { "imported" };
        output::line("");
        output::table(
            &["host", "kind", "found", imported, "unchanged", "skipped"],
            &rows,
            "Nothing was found.",
        );
        removals.print(global, dry_run);
        if dry_run {
            output::line("This was a dry run: nothing was written.");
        }
    }
    match skipped {
        0 => Ok(()),
        _ => Err(
            Failure::new(FailureKind::Findings, format!("skipped records: {skipped}")).hint(
                "the report has the reasons; after correcting them, run the same command again",
            ),
        ),
    }
}
