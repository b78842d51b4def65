//! Operations on the default contact policies of hosts and groups, which apply to accounts without their own.

use eider_storage::{ContactPolicy, SharedGroup};
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

use super::groups::existing;
use super::{Context, Declaration, Entry, Needs, Operation, Placement};
use crate::account_status::{parse_policy, policy_text};
use crate::groups::lock_editing;
use crate::protocol::Failure;

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<ContactPolicyShow>(),
    Entry::of::<ContactPolicySet>(),
];

inputs! {
    /// Shows whom the accounts of a host may talk to by default.
    pub struct ContactPolicyShow {
        /// The host.
        pub host: String,
    }

    /// Sets whom the accounts of a host or a group may talk to by default.
    pub struct ContactPolicySet {
        /// The host.
        pub host: String,
        /// The name of one of its shared groups. A group's default takes precedence over the host's.
        pub group: Option<String>,
        /// `everyone`, `host`, `server`, or domains separated by commas. `default` removes the setting.
        pub talks_to: String,
    }
}

/// A default contact policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct DefaultPolicy {
    /// `everyone`, `host`, `server`, or domains separated by commas.
    pub talks_to: String,
}

impl Operation for ContactPolicyShow {
    type Output = DefaultPolicy;
    const DECLARATION: Declaration =
        Declaration::reads("accounts", "contact-policy-show").needs(Needs::Database);
    concerns!(host);
    audit!(host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        context.require_host(&self.host)?;
        let talks_to = policy_text(&context.storage().host_policy(&self.host).await?);
        Ok(DefaultPolicy { talks_to })
    }
}

impl Operation for ContactPolicySet {
    type Output = DefaultPolicy;
    const DECLARATION: Declaration = Declaration::changes("accounts", "contact-policy-set")
        .on(Placement::Keeper)
        .needs(Needs::Database);
    concerns!(host);
    audit!(host, group, talks_to);

    fn check<'a>(&'a self, context: &'a Context) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move { parse_policy(&self.talks_to, &context.config).map(drop) })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (host, storage, accounts) = (self.host.as_str(), context.storage(), context.accounts());
        context.require_host(host)?;
        let mut policy = parse_policy(&self.talks_to, &context.config)?;
        if let Some(name) = &self.group {
            let _editing = lock_editing(host).await;
            let before = existing(context, &format!("{name}@{host}")).await?.1;
            // `Everyone` is what `default` parses to, and means that no policy is set. The text `everyone` gives `Exempt`.
            let talks_to = Some(policy).filter(|policy| *policy != ContactPolicy::Everyone);
            let after = SharedGroup {
                talks_to,
                ..before.clone()
            };
            accounts.save_group(host, Some(&before), &after).await?;
            policy = after.talks_to.unwrap_or(storage.host_policy(host).await?);
        } else {
            storage.host_policy_put(host, &policy).await?;
        }
        accounts.refresh_groups(host).await?;
        Ok(DefaultPolicy {
            talks_to: policy_text(&policy),
        })
    }
}
