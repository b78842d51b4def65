//! The `[shutdown]` section: the time limit of a graceful shutdown.

use std::time::Duration;

use crate::Config;
use crate::schema::section;

const SINGLE_SERVER_SECONDS: u32 = 20;
/// A member spreads the closing of its connections over this time, because each costs another member a login.
const MEMBER_SECONDS: u32 = 60;
/// The time for the last writes after the grace time. The Helm chart and the Compose files include it in their limits.
const FINAL_TIME: Duration = Duration::from_secs(10);

section! {
    /// What happens on SIGTERM.
    pub struct Shutdown {
        /// Seconds allowed for closing all streams. The process exits at most 10 seconds later, even if the database hangs. If
        /// unset, it is 20, or 60 on a cluster member.
        #[option(range(1..=3_600))]
        pub grace_seconds: Option<u32> = None,
    }
}

impl Config {
    /// The time that a stop allows for closing all streams.
    pub fn grace_time(&self) -> Duration {
        let default = if self.cluster.is_on() {
            MEMBER_SECONDS
        } else {
            SINGLE_SERVER_SECONDS
        };
        Duration::from_secs(self.shutdown.grace_seconds.unwrap_or(default).into())
    }

    /// The longest time from the beginning of a stop until the process exits.
    pub fn stop_time_limit(&self) -> Duration {
        self.grace_time() + FINAL_TIME
    }
}
