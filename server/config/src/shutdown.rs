//! The `[shutdown]` section: the time limit of a graceful shutdown.

use crate::schema::section;

section! {
    /// What happens on SIGTERM.
    pub struct Shutdown {
        /// Seconds allowed for closing all streams and finishing all writes. A cluster member may take 1.5 times as long.
        #[option(range(1..=3_600))]
        pub grace_seconds: u32 = 20,
    }
}
