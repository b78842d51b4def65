//! A progress bar with the time left, for work whose size is known in advance.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use indicatif::ProgressStyle;

use crate::{Global, output};

/// Time between two lines of progress if there is no terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(5);

/// A bar on a terminal, an occasional line without one, and nothing with `--json`. Dropping it clears the bar.
pub struct ProgressBar {
    /// It draws nothing unless standard error is a terminal.
    bar: indicatif::ProgressBar,
    /// Set if progress is printed as lines.
    last_line: Option<Instant>,
}

impl ProgressBar {
    /// Starts a bar for `total` units of work, such as bytes or rows.
    pub fn new(global: &Global, what: &str, total: u64) -> Self {
        let bar = if global.json {
            indicatif::ProgressBar::hidden()
        } else {
            indicatif::ProgressBar::new(total)
        };
        if let Ok(style) = ProgressStyle::with_template("{msg} [{wide_bar}] {percent}%, {eta} left")
        {
            bar.set_style(style.progress_chars("=> "));
        }
        bar.set_message(what.to_owned());
        let prints_lines = !global.json && !std::io::stderr().is_terminal();
        Self {
            bar,
            last_line: prints_lines.then(Instant::now),
        }
    }

    /// Shows how many units are done.
    pub fn show(&mut self, done: u64) {
        let total = self.bar.length().unwrap_or(0).max(1);
        let done = done.min(total);
        self.bar.set_position(done);
        if self
            .last_line
            .is_some_and(|last| last.elapsed() >= LINE_INTERVAL)
        {
            self.last_line = Some(Instant::now());
            let (what, left) = (
                self.bar.message(),
                output::seconds(self.bar.eta().as_secs()),
            );
            output::note(format_args!(
                "{what}: {}%, {left} left",
                done.saturating_mul(100) / total
            ));
        }
    }
}

impl Drop for ProgressBar {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}
