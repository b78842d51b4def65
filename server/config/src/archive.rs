//! The `[archive]` section: retention, quotas and query limits of the message archive (XEP-0313).

use crate::schema::section;

section! {
    /// The message archive. Each host decides which messages are archived.
    pub struct Archive {
        /// Days after which archived messages are deleted. 0 keeps them forever. A message is kept until at least one of the
        /// account's clients has received it. Archive databases hide it at once, but store it for another
        /// `storage.move_grace_hours`.
        pub retention_days: u32 = 0,
        /// Maximum archived messages per account and per room; the oldest are deleted first. 0 means no limit. Undelivered
        /// messages are not deleted: if an offline account has this many, new messages to it are refused.
        #[option(counted_per_cluster)]
        pub quota_messages: u32 = 0,
        /// Messages per page of results, if the client does not ask for a page size.
        #[option(counted_per_item)]
        pub page_messages: u32 = 50,
        /// Maximum messages per page of results.
        #[option(counted_per_item, range(1..=5_000))]
        pub page_max_messages: u32 = 250,
        /// Whether the archive supports full-text search (XEP-0431).
        pub full_text: bool = true,
        /// Whether administrators can read users' archived messages, with `eider archive` or the API. Each request needs a reason
        /// and is recorded in the audit log.
        pub admin_access: bool = false,
        /// Maximum concurrent archive queries per account. Additional queries wait.
        #[option(counted_per_member, range(1..=64))]
        pub queries_per_account: u32 = 2,
        /// Hours between the cleanups that enforce retention and quotas. Nothing is deleted because of its age within an hour
        /// after the server starts or the clock is set.
        #[option(range(1..=168))]
        pub cleaning_interval_hours: u32 = 6,
    }
}
