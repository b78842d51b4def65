//! The `[compatibility]` section: switches for old clients and for strict readings of the specifications.

use crate::schema::section;

section! {
    /// Switches for old clients and strict rules.
    pub struct Compatibility {
        /// Whether errors also carry the numeric codes of XEP-0086, for clients from before 2004.
        pub legacy_error_codes: bool = false,
        /// Whether an IQ to a full JID is delivered only if the sender may see that account's presence (RFC 6121 §8.5.3.2.3).
        pub strict_iq_privacy: bool = false,
    }
}
