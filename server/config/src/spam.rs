//! The `[spam]` section: limits on what local accounts send to people who are not their contacts.

use eider_storage::Timestamp;

use crate::schema::section;

section! {
    /// Limits for accounts that are not trusted. A stranger is neither a contact of the account nor has written to it.
    pub struct Spam {
        /// Days for which a self-registered account is new. After that it is ordinary.
        #[option(range(0..=3_650))]
        pub new_account_days: u32 = 7,
        /// Maximum strangers that a new account writes to within 24 hours. 0 means no limit.
        #[option(counted_per_cluster)]
        pub new_strangers_per_day: u32 = 20,
        /// Maximum messages, subscription requests and invitations from a new account to one stranger within 24 hours.
        /// 0 means no limit.
        #[option(counted_per_cluster)]
        pub new_messages_per_stranger: u32 = 10,
        /// Maximum strangers that all new accounts of a host together write to within 24 hours. 0 means no limit.
        #[option(counted_per_cluster)]
        pub all_new_strangers_per_day: u32 = 200,
        /// Like `new_strangers_per_day`, for an ordinary account.
        #[option(counted_per_cluster)]
        pub strangers_per_day: u32 = 100,
        /// Like `new_messages_per_stranger`, for an ordinary account.
        #[option(counted_per_cluster)]
        pub messages_per_stranger: u32 = 100,
        /// Accounts (bare JIDs) to which any number of new or remote users may write, such as a support account. Each sender
        /// still has a limit on messages.
        pub open_accounts: Vec<String> = Vec::new(),
    }
}

impl Spam {
    /// Whether this bare JID is one of `open_accounts`.
    pub fn is_open(&self, account: &str) -> bool {
        self.open_accounts.iter().any(|open| open == account)
    }

    /// Whether an account that got the trust level "new" at `since` still counts as new.
    pub fn is_new(&self, since: Timestamp, now: Timestamp) -> bool {
        self.new_account_days > 0
            && since > now.minus_seconds(u64::from(self.new_account_days) * 86_400)
    }
}
