//! Turns the errors of the import's readers into failures of the command.

use eider_base::text::is_printable;
use eider_import::Error;

use crate::protocol::{Failure, FailureKind};

/// Replaces control characters. Names come from users, and must not control the terminal.
pub fn printable(text: &str) -> String {
    text.replace(|c| !is_printable(c), "\u{fffd}")
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let what = printable(&error.to_string());
        match error {
            Error::Read { source, .. } if source.kind() == std::io::ErrorKind::NotFound => {
                Failure::new(FailureKind::NotFound, what)
            }
            Error::Read { .. } | Error::Invalid { .. } => Failure::new(FailureKind::Failed, what)
                .hint("nothing was imported; correct this, and run the same command again"),
            Error::HostNeeded => Failure::usage(what),
            Error::Sink(_) => Failure::new(FailureKind::Failed, what).hint(
                "set TMPDIR to a writable directory with enough free space, and run the same command again",
            ),
        }
    }
}
