//! The `[login]` section: SASL mechanisms, limits on login attempts and the login timeout.

use crate::schema::{choice, section};

section! {
    /// How clients log in.
    pub struct Login {
        /// The SCRAM mechanisms to offer, strongest first.
        pub mechanisms: Vec<Mechanism> =
            vec![Mechanism::ScramSha512, Mechanism::ScramSha256, Mechanism::ScramSha1],
        /// Whether SCRAM is also offered with channel binding (-PLUS) on TLS 1.3. Channel binding ties a login to the
        /// certificate that the client sees, so turn it off if a proxy terminates TLS. Clients that have used it before may
        /// then ask their user for confirmation.
        pub channel_binding: bool = true,
        /// Whether `channel_binding` also applies to WebSocket. Browsers cannot use it, and StanzaJS cannot log in if it is
        /// offered.
        pub websocket_channel_binding: bool = false,
        /// Whether SCRAM has downgrade protection (XEP-0474) on WebSocket and BOSH. Turn it off only for Strophe.js 1.6, which
        /// cannot log in with it. Other connections always have it.
        pub web_downgrade_protection: bool = true,
        /// Whether the PLAIN mechanism is offered. Like all mechanisms, it requires TLS.
        pub plain: bool = true,
        /// Whether SASL2 is offered beside the classic login, with Bind 2, inline resumption and FAST tokens. Monal refuses
        /// to connect if SASL2 disappears after it has been used.
        pub sasl2: bool = true,
        /// Whether SASL2 clients get FAST tokens, with which they reconnect in one round trip and without their password.
        pub tokens: bool = true,
        /// Days without a login after which a client's token expires, and its record in `eider client list` is deleted.
        #[option(range(2..=3_650))]
        pub client_days: u32 = 30,
        /// The SCRAM iteration count. It applies when a password is set.
        // RFC 7677 §4 asks for at least 4096. The maximum keeps one login from occupying a core for seconds.
        #[option(not_a_limit, range(4_096..=1_000_000))]
        pub iterations: u32 = 10_000,
        /// Login timeout: seconds from connecting until the client must have logged in and bound a resource.
        #[option(range(1..=600))]
        pub deadline_seconds: u32 = 30,
        /// Failed attempts with one mechanism after which the stream is closed. Mechanisms are counted separately, because
        /// clients try all of them with the same password.
        #[option(counted_per_connection, range(1..=100))]
        pub attempts_per_stream: u32 = 3,
        /// Maximum wrong passwords for one account within `attempts_window_seconds`. Additional attempts are refused, with
        /// the time to wait. Repeated failures are slowed down before the limit is reached. 0 means no limit.
        #[option(counted_per_cluster)]
        pub attempts_per_account: u32 = 20,
        /// Maximum wrong passwords from one IP address (IPv6: one /64) within `attempts_window_seconds`. Additional attempts
        /// are refused, with the time to wait. Accounts that have logged in or signed up from that address are counted
        /// separately, and are refused only after three failures of their own. 0 means no limit.
        #[option(counted_per_cluster)]
        pub attempts_per_address: u32 = 60,
        /// The period over which failed attempts are counted, in seconds.
        #[option(range(1..=86_400))]
        pub attempts_window_seconds: u32 = 300,
        /// Maximum successful logins per account per minute. Additional logins are refused, with the time to wait. 0 means no
        /// limit.
        #[option(counted_per_member)]
        pub logins_per_account_per_minute: u32 = 600,
        /// What happens when a client binds a resource that is already in use.
        pub resource_conflict: ResourceConflict = ResourceConflict::ReplaceOld,
    }
}

choice! {
    /// A SASL mechanism with stored keys.
    pub enum Mechanism {
        /// SCRAM-SHA-512 and SCRAM-SHA-512-PLUS.
        ScramSha512 = "SCRAM-SHA-512",
        /// SCRAM-SHA-256 and SCRAM-SHA-256-PLUS (RFC 7677).
        ScramSha256 = "SCRAM-SHA-256",
        /// SCRAM-SHA-1 and SCRAM-SHA-1-PLUS (RFC 5802).
        ScramSha1 = "SCRAM-SHA-1",
    }
}

choice! {
    /// What happens when a resource is asked for that is bound already (RFC 6120 §7.7.2.2).
    pub enum ResourceConflict {
        /// The older session is closed with the stream error `conflict`. If it is connected and less than three seconds old, the
        /// new client first waits until it ends or reaches that age. A SASL2 client replaces its own session at once.
        ReplaceOld = "replace-old",
        /// The new client gets a resource that the server generates.
        NewResource = "new-resource",
        /// The new client is refused with the stanza error `conflict`.
        Refuse = "refuse",
    }
}
