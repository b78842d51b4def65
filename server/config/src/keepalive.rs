//! The `[keepalive]` section: probes that detect dead client connections.

use crate::schema::{choice, section};

section! {
    /// Probes of silent clients.
    pub struct Keepalive {
        /// Seconds without data from a client before it is probed. 0 disables probes.
        pub interval_seconds: u32 = 300,
        /// The kind of probe.
        pub kind: ProbeKind = ProbeKind::Ping,
        /// Seconds to wait for any data after a ping. After that, the connection is treated as lost.
        #[option(range(1..=3_600))]
        pub timeout_seconds: u32 = 60,
    }
}

choice! {
    /// What is sent to a silent client.
    pub enum ProbeKind {
        /// A ping that the client must answer (XEP-0199), or an acknowledgement request if stream management is enabled.
        Ping = "ping",
        /// A space character (RFC 6120 §4.6.1). It detects only connections that are already broken.
        Whitespace = "whitespace",
    }
}
