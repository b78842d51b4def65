//! The options `--after` and `--limit` of lists, and the warning that a list continues.

use clap::Args;

use crate::output;

/// One page of a list that is complete by default.
#[derive(Debug, Args)]
pub struct Page {
    /// Continue after this entry; a list that --limit cuts short ends with the value to use
    #[arg(long, value_name = "KEY")]
    pub after: Option<String>,
    /// The maximum number of entries to list
    #[arg(long)]
    pub limit: Option<u32>,
}

impl Page {
    /// The `after` and `limit` to send. The limit is raised by one, to find out whether the list continues.
    pub(crate) fn request(&self) -> (Option<String>, Option<u32>) {
        let limit = self.limit.map(|limit| limit.saturating_add(1));
        (self.after.clone(), limit)
    }

    /// Drops the entries beyond the limit, and prints how to get them.
    pub(crate) fn cut<T>(&self, mut found: Vec<T>, noun: &str, key: impl Fn(&T) -> &str) -> Vec<T> {
        if let Some(limit) = self.limit.filter(|limit| found.len() > *limit as usize) {
            found.truncate(limit as usize);
            // The key is quoted, because it can contain a user's text.
            let last = found.last().map(key);
            let next = last.map(|key| format!(", or continue with --after {key:?}"));
            output::warn(format_args!(
                "there are more {noun} than the {limit} shown; raise --limit{}",
                next.unwrap_or_default()
            ));
        }
        found
    }
}
