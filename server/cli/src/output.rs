//! Output of commands: tables and lines for people, JSON for scripts, and warnings and progress on standard error.

use std::fmt::Display;
use std::io::{self, IsTerminal, Write};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use eider_admin::protocol::{Failure, FailureKind};
use eider_base::units;
use serde::Serialize;
use unicode_width::UnicodeWidthStr as _;

use crate::Global;

/// The first error of standard output. Nothing is written after it, so the output has no gaps.
static WRITE_ERROR: OnceLock<io::Error> = OnceLock::new();

/// Prints a text unchanged. If that fails, the command continues its work, and [`written`] reports the error.
pub fn text(text: impl Display) {
    let mut out = io::stdout().lock();
    if !is_closed()
        && let Err(error) = write!(out, "{text}").and_then(|()| out.flush())
    {
        let _ = WRITE_ERROR.set(error);
    }
}

/// Whether a write to standard output has failed.
pub(crate) fn is_closed() -> bool {
    WRITE_ERROR.get().is_some()
}

/// Fails if output was lost. A reader that has seen enough, as in `eider user list | head`, is not a failure.
pub(crate) fn written() -> Result<(), Failure> {
    match WRITE_ERROR.get() {
        Some(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            let what = format!("cannot write to standard output: {error}");
            let hint = "any changes have been made, so check them before you repeat the command";
            Err(Failure::new(FailureKind::Failed, what).hint(hint))
        }
        _ => Ok(()),
    }
}

/// Whether a character can control a terminal, or reorder the rest of a line.
pub(crate) fn is_unsafe(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes the unsafe characters other than `allowed`. It uses the notation of JSON, so a line of JSON keeps its value.
fn escaped(text: &str, allowed: &[char]) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            _ if !is_unsafe(c) || allowed.contains(&c) => out.push(c),
            '\n' => out.push_str("\\n"),
            _ => out.push_str(&format!("\\u{:04x}", u32::from(c))),
        }
    }
    out
}

/// Prints one or more lines, with control characters other than line feeds and tabs escaped.
pub fn line(line: impl Display) {
    text(escaped(&format!("{line}\n"), &['\n', '\t']));
}

/// Prints exactly one line, so that text from a user or a remote server cannot imitate another.
pub(crate) fn one_line(text: impl Display) {
    line(escaped(&text.to_string(), &[]));
}

/// Like [`line()`], but on standard error. Unlike `eprintln!`, it does not panic if that is closed.
pub(crate) fn note(note: impl Display) {
    let text = escaped(&format!("{note}\n"), &['\n', '\t']);
    let _ = io::stderr().write_all(text.as_bytes());
}

/// Prints a warning on standard error, so that it does not mix with output that scripts parse.
pub fn warn(warning: impl Display) {
    note(format_args!("eider: warning: {warning}"));
}

/// Prints a value as one line of JSON.
pub fn json(value: &impl Serialize) {
    match serde_json::to_string(value) {
        Ok(text) => line(text),
        Err(e) => drop(WRITE_ERROR.set(e.into())),
    }
}

/// Prints the result of a command: `value` with `--json`, and `summary` otherwise.
pub(crate) fn result(global: &Global, value: &impl Serialize, summary: impl Display) {
    if global.json {
        json(value);
    } else {
        line(summary);
    }
}

/// Prints a line that is left out with `--json`.
pub(crate) fn remark(global: &Global, remark: impl Display) {
    if !global.json {
        line(remark);
    }
}

/// Prints a table with aligned columns, or the text `if_empty` if there are no rows.
pub fn table(heading: &[&str], rows: &[Vec<String>], if_empty: &str) {
    if rows.is_empty() {
        return line(if_empty);
    }
    text(table_text(heading, rows));
}

/// A longer cell, such as a text that a user has chosen, shifts the rest of its own row instead of widening its column.
const COLUMN_WIDTH_MAX: usize = 200;

fn table_text(heading: &[&str], rows: &[Vec<String>]) -> String {
    let escape = |row: &Vec<String>| Vec::from_iter(row.iter().map(|cell| escaped(cell, &[])));
    let rows: Vec<Vec<String>> = rows.iter().map(escape).collect();
    let width = |i: usize| {
        let cells = rows
            .iter()
            .filter_map(|row| row.get(i))
            .map(|cell| cell.width())
            .filter(|width| *width <= COLUMN_WIDTH_MAX);
        cells.chain([heading[i].len()]).max().unwrap_or(0)
    };
    let widths: Vec<_> = (0..heading.len()).map(width).collect();
    let aligned = |cells: &mut dyn Iterator<Item = &str>| {
        let padded: Vec<_> = cells
            .zip(&widths)
            .map(|(cell, width)| cell.to_owned() + &" ".repeat(width.saturating_sub(cell.width())))
            .collect();
        format!("{}\n", padded.join("  ").trim_end())
    };
    let mut text = aligned(&mut heading.iter().copied());
    for row in &rows {
        text.push_str(&aligned(&mut row.iter().map(String::as_str)));
    }
    text
}

/// Formats a size, for example as `12.3 MiB`.
pub fn bytes(bytes: u64) -> String {
    units::size(bytes as f64)
}

/// Formats a duration, for example as `5 min` or `3 days`.
pub fn seconds(seconds: u64) -> String {
    units::duration(seconds as f64)
}

/// The time between two progress lines if standard error is not a terminal.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Shows the progress of work of unknown size. On a terminal, one line is updated in place. Otherwise, a line is printed every
/// few seconds. With `--json`, nothing is printed.
pub struct Progress {
    silent: bool,
    terminal: bool,
    last_update: Option<Instant>,
    began: Instant,
}

impl Progress {
    pub fn new(global: &Global) -> Self {
        let terminal = std::io::stderr().is_terminal();
        Self {
            silent: global.json,
            terminal,
            last_update: None,
            began: Instant::now(),
        }
    }

    /// Shows that the step `what` has processed `done` items.
    pub fn show(&mut self, what: &str, done: u64) {
        let last = self.last_update.unwrap_or(self.began);
        if self.silent || !self.terminal && last.elapsed() < PROGRESS_INTERVAL {
            return;
        }
        self.last_update = Some(Instant::now());
        let mut out = std::io::stderr();
        // A failure to print progress must not stop the work.
        let _ = if self.terminal {
            write!(out, "\r\x1b[K{what}: {done}")
        } else {
            writeln!(out, "{what}: {done}")
        };
    }

    /// Clears the progress line from the terminal.
    pub fn end(&self) {
        if self.terminal && self.last_update.is_some() {
            let _ = write!(io::stderr(), "\r\x1b[K");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wide_characters_take_two_columns() {
        let rows = [["张伟", "5a"], ["Berg", "5b"]].map(|row| row.map(str::to_owned).to_vec());
        assert_eq!(
            table_text(&["n", "class"], &rows),
            "n     class\n张伟  5a\nBerg  5b\n"
        );
    }

    #[test]
    fn a_very_long_cell_does_not_widen_its_column() {
        let long = "x".repeat(100_000);
        let rows = [
            vec![long.clone(), "1".to_owned()],
            vec!["b".to_owned(), "2".to_owned()],
        ];
        let text = table_text(&["nick", "n"], &rows);
        assert_eq!(text, format!("nick  n\n{long}  1\nb     2\n"));
    }

    #[test]
    fn columns_are_aligned() {
        let rows = [
            vec!["anna@localhost".to_owned(), "yes".to_owned()],
            vec!["b".to_owned(), "no".to_owned()],
        ];
        let text = table_text(&["account", "on"], &rows);
        assert_eq!(
            text,
            "account         on\nanna@localhost  yes\nb               no\n"
        );
    }
}
