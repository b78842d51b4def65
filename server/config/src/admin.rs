//! The `[admin]` section: access to the HTTP API and the web console, and the audit log.

use crate::Config;
use crate::schema::section;
use crate::validate::Findings;

section! {
    /// The HTTP API and the web console, which `listeners.http` serves, and the audit log.
    pub struct Admin {
        /// Accounts (bare JIDs) that administer the whole server. They can log in to the console with every scope except reading
        /// archives. Only callers with the scope `all` for the whole server can create or change these accounts.
        pub accounts: Vec<String> = Vec::new(),
        /// Additional DNS names, without a port, under which the API and the console are reached. IP addresses, `localhost`,
        /// `public_name` and the names of the hosts are always accepted. Requests with any other `Host` header are refused.
        #[option(member_specific)]
        pub host_names: Vec<String> = Vec::new(),
        /// Hours after which a console session expires.
        #[option(range(1..=30 * 24))]
        pub session_hours: u32 = 12,
        /// Days for which entries of the audit log are kept.
        #[option(range(1..=36_500))]
        pub audit_days: u32 = 365,
        /// Maximum entries in the audit log. Beyond this number, maintenance deletes the oldest entries of the most frequent
        /// operations on the busiest hosts.
        #[option(counted_per_cluster, range(1_000..=100_000_000))]
        pub audit_entries: u32 = 1_000_000,
        /// Whether the audit log records `message-send`. Disable this to save a write for each message of a backend.
        pub audit_messages: bool = true,
    }
}

pub(crate) fn validate<P: Fn(&str) -> String>(config: &Config, found: &mut Findings<P>) {
    let section = &config.admin;
    found.accounts("admin.accounts", &section.accounts);
    for name in &section.host_names {
        let is_label = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
        if name.is_empty() || !name.chars().all(is_label) {
            let what = "must be a DNS name in ASCII, without a scheme or a port, for example admin.example.org";
            found.add("admin.host_names", name, what);
        }
    }
}
