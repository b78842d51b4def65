//! The operation that shows how many strangers each new account has contacted. These accounts share a spam limit.

use serde::{Deserialize, Serialize};

use super::{Context, Declaration, Entry, Needs, Operation};
use crate::protocol::Failure;

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<UserStrangers>()];

/// The most accounts that are listed.
const ACCOUNTS_MAX: u32 = 10_000;

inputs! {
    /// Lists the new accounts that have contacted the most strangers in the last 24 hours.
    pub struct UserStrangers {
        /// The host.
        pub host: String,
    }
}

/// An account's part of `spam.all_new_strangers_per_day`.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct StrangerCount {
    /// The account's bare JID; null for all removed accounts together.
    pub account: Option<String>,
    /// The people whom it has contacted, and who have not become its contacts.
    pub strangers: u64,
}

impl Operation for UserStrangers {
    type Output = Vec<StrangerCount>;
    const DECLARATION: Declaration =
        Declaration::reads("accounts", "user-strangers").needs(Needs::Database);
    concerns!(host);
    audit!(host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (host, now) = (self.host.as_str(), eider_base::clock::timestamp());
        context.require_host(host)?;
        let shares = context
            .storage()
            .stranger_shares(host, now, ACCOUNTS_MAX)
            .await?;
        let counts = shares.into_iter().map(|share| StrangerCount {
            account: share.localpart.map(|name| format!("{name}@{host}")),
            strangers: share.strangers.unsigned_abs(),
        });
        Ok(counts.collect())
    }
}
