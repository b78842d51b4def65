//! The `[invitations]` section: how long invitation links last, and how many a user may create.

use crate::schema::{choice, section};

/// The longest time for which a link can be valid: one year.
pub const VALID_HOURS_MAX: u32 = 365 * 24;

section! {
    /// Invitation links and password reset links.
    pub struct Invitations {
        /// Hours for which an invitation is valid. Users can choose a shorter time.
        #[option(range(1..=VALID_HOURS_MAX.into()))]
        pub valid_hours: u32 = 7 * 24,
        /// Hours for which a password reset link is valid.
        #[option(range(1..=VALID_HOURS_MAX.into()))]
        pub reset_valid_hours: u32 = 24,
        /// Maximum people that one account may invite within `valid_hours`. A link counts once for each person that it admits,
        /// whether it is used or not. The limit does not apply to administrators.
        #[option(counted_per_cluster, range(1..=100_000))]
        pub per_account: u32 = 50,
    }
}

choice! {
    /// Who may create invitations.
    pub enum Inviters {
        /// Administrators of the host, and `eider invite`.
        Admins = "admins",
        /// All accounts of the host.
        Accounts = "accounts",
        /// Nobody. Existing invitations do not work.
        Off = "off",
    }
}
