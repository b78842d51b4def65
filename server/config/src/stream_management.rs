//! The `[stream_management]` section (XEP-0198): how long a session can be resumed, and how often acknowledgements are
//! requested.

use std::time::Duration;

use crate::schema::section;

section! {
    /// Stream management.
    pub struct StreamManagement {
        /// Seconds for which a disconnected session can be resumed, if the client does not ask for a time.
        #[option(range(1..=3_600))]
        pub resume_seconds: u32 = 600,
        /// The longest resumption time that a client may ask for, at most 3600 seconds.
        #[option(range(60..=3_600))]
        pub resume_max_seconds: u32 = 3_600,
        /// The server requests an acknowledgement after sending this many stanzas.
        #[option(counted_per_connection, range(1..=1_000))]
        pub request_stanzas: u32 = 25,
        /// The server requests an acknowledgement after sending this many bytes.
        #[option(counted_per_connection, at_least(1))]
        pub request_bytes: u32 = 64 * 1024,
    }
}

impl StreamManagement {
    /// How long a disconnected session can be resumed: the default, or the client's requested `max` within the configured limits.
    pub fn resume(&self, requested_seconds: Option<u32>) -> Duration {
        let seconds = match requested_seconds {
            None | Some(0) => self.resume_seconds,
            Some(requested) => requested.max(60),
        };
        Duration::from_secs(seconds.min(self.resume_max_seconds.max(60)).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_maximum_limits_both_the_default_and_the_clients_wish() {
        let config = StreamManagement {
            resume_seconds: 600,
            resume_max_seconds: 120,
            ..StreamManagement::default()
        };
        let seconds =
            [None, Some(900), Some(90), Some(5)].map(|wish| config.resume(wish).as_secs());
        assert_eq!(seconds, [120, 120, 90, 60]);
    }
}
