//! The `[registration]` section: limits for in-band registration (XEP-0077) on the hosts that allow it.

use crate::schema::section;

section! {
    /// In-band registration. Each host enables it separately.
    pub struct Registration {
        /// Whether registration without an invitation is possible at all. `false` disables it on every host.
        pub enabled: bool = true,
        /// Maximum accounts registered per hour from one IP address (IPv6: one /64). 0 means no limit.
        #[option(counted_per_member)]
        pub accounts_per_address_per_hour: u32 = 5,
        /// Maximum accounts registered per hour on each host, from all addresses together. 0 means no limit.
        #[option(counted_per_member)]
        pub accounts_per_hour: u32 = 1_000,
        /// Maximum accounts per host that await approval (`hosts.registration_approval`). Further registrations are refused.
        #[option(counted_per_cluster, range(1..=10_000))]
        pub pending_accounts: u32 = 100,
        /// Days after which an account that still awaits approval is removed.
        #[option(range(1..=365))]
        pub pending_days: u32 = 7,
        /// Minimum password length, in characters.
        #[option(counted_per_item, range(1..=128))]
        pub password_min_characters: u32 = 8,
        /// User names that cannot be registered.
        pub reserved: Vec<String> = ["abuse", "admin", "administrator", "hostmaster", "info", "operator",
            "postmaster", "root", "security", "support", "webmaster", "xmpp"].map(str::to_owned).to_vec(),
        /// The text that clients show in the registration form.
        pub instructions: String = "Choose a user name and a password.".to_owned(),
    }
}

impl Registration {
    /// The maximum registrations per hour from one IP address. `None` means no limit.
    pub fn from_address(&self) -> Option<u32> {
        limit(self.accounts_per_address_per_hour)
    }

    /// The maximum registrations per hour from all addresses together. `None` means no limit.
    pub fn from_all(&self) -> Option<u32> {
        limit(self.accounts_per_hour)
    }
}

fn limit(per_hour: u32) -> Option<u32> {
    (per_hour != 0).then_some(per_hour)
}
