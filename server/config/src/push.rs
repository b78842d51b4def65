//! The `[push]` section (XEP-0357): when devices are woken, and how long their sessions and registrations last.

use crate::push_services::PushService;
use crate::schema::section;

section! {
    /// Push notifications.
    pub struct Push {
        /// Seconds for which the disconnected session of a device with push can be resumed. If 0, it gets the same time as
        /// other sessions.
        #[option(range(0..=30 * 86_400))]
        pub resume_seconds: u32 = 72 * 3_600,
        /// A connected device is woken if it has not acknowledged a stanza for this many seconds.
        // The minimum is 3, because an acknowledgement is requested up to two seconds after the stanza.
        #[option(range(3..=300))]
        pub acknowledgement_seconds: u32 = 5,
        /// Maximum push registrations of an account. Another one replaces the oldest.
        #[option(counted_per_cluster, range(1..=100))]
        pub registrations: u32 = 20,
        /// A registration is removed when its app server has refused this many notifications in a row. Timeouts and temporary
        /// errors do not count.
        #[option(counted_per_cluster, range(2..=1_000))]
        pub refusals: u32 = 16,
        /// The services to which Eider sends notifications itself, for your own apps: APNs, FCM, Web Push and webhooks.
        pub services: Vec<PushService> = Vec::new(),
    }
}
