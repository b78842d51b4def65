//! The `[tls]` section: where certificates are stored, and which TLS versions are accepted.

use std::path::PathBuf;

use crate::schema::{choice, section};

section! {
    /// TLS settings for all listeners.
    pub struct Tls {
        /// The directory of certificates and private keys: `<host>.pem` with both, `<host>.crt` with `<host>.key`,
        /// `<host>/fullchain.pem` with `<host>/privkey.pem`, or the names that certbot, acme.sh, Caddy and similar tools use.
        /// Direct subdirectories are searched too. If a host has several valid certificates, the newest is presented. The
        /// directory is read again when it changes, and `eider check` explains why a file is ignored. If unset, the server
        /// creates and uses `certificates` in the data directory.
        #[option(restart, member_specific)]
        pub certificate_directory: Option<PathBuf> = None,
        /// Whether a host without a certificate gets one from the server's own CA, which is created in the data directory.
        /// Clients must be configured to trust that CA.
        #[option(restart)]
        pub local_ca: bool = true,
        /// The minimum TLS version.
        #[option(restart)]
        pub min_version: TlsVersion = TlsVersion::V1_2,
        /// The host whose certificate is presented to clients that send no server name (SNI). If unset, it is the first host.
        /// With STARTTLS, the host in the stream header takes precedence. Clients that ask for a name without a certificate
        /// get the alert `unrecognized_name` (RFC 6066 §3).
        pub default_host: Option<String> = None,
        /// A PEM file of CA certificates for verifying client certificates, on hosts with `external = true`.
        #[option(restart)]
        pub client_ca_file: Option<PathBuf> = None,
        /// Maximum TLS sessions cached for resumption.
        #[option(restart, counted_per_member, member_specific)]
        pub session_cache_entries: u32 = 16_384,
    }
}

choice! {
    /// A version of TLS.
    pub enum TlsVersion {
        /// TLS 1.2 (RFC 5246).
        V1_2 = "1.2",
        /// TLS 1.3 (RFC 8446).
        V1_3 = "1.3",
    }
}
