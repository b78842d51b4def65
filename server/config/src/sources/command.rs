//! The `[hosts.source.command]` section.

use super::Checks;
use crate::schema::section;

section! {
    /// A program that speaks ejabberd's extauth protocol.
    pub struct CommandSettings {
        /// The program and its arguments.
        pub program: Vec<String> = Vec::new(),
        /// The most copies of the program that each server runs for this host. A copy answers one query at a time.
        #[option(counted_per_member, range(1..=64))]
        pub processes: u32 = 4,
        /// Whether the program answers `isuser` correctly. If it does not, set this to false, or its users are logged out.
        pub isuser: bool = true,
    }
}

impl CommandSettings {
    pub(super) fn mistakes(&self) -> Checks {
        vec![(
            "program",
            self.program.is_empty(),
            "must name a program, for example [\"/usr/local/bin/extauth\"]",
        )]
    }
}
