//! Operations on the rosters of accounts.

use async_trait::async_trait;
use eider_storage::{RosterItem, Subscription};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Context, Declaration, Entry, Needs, Operation};
use crate::admin::protocol::Failure;

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<RosterShow>()];

inputs! {
    /// Lists an account's contacts.
    pub struct RosterShow {
        /// The account's bare JID.
        pub account: String,
    }
}

#[async_trait]
impl Operation for RosterShow {
    type Output = Vec<ContactInfo>;
    const DECLARATION: Declaration = Declaration::reads("rosters", "roster-show")
        .needs(Needs::Database)
        .ad_hoc();

    fn concerns(&self) -> Vec<&str> {
        vec![self.account.as_str()]
    }

    fn audit(&self) -> Value {
        json!({ "account": self.account })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = context.account(&self.account)?;
        let id = context.account_id(&account).await?;
        let items = context.storage().roster_items(id).await?.items;
        let mut contacts: Vec<_> = items
            .into_iter()
            .filter(|item| !item.hidden)
            .map(ContactInfo::from)
            .collect();
        contacts.sort_by(|a, b| a.jid.cmp(&b.jid));
        Ok(contacts)
    }
}

/// One contact.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContactInfo {
    /// Its address.
    pub jid: String,
    /// The name that the user gave it.
    pub name: Option<String>,
    /// `none`, `to`, `from` or `both`.
    pub subscription: String,
    /// Whether the user's subscription request is unanswered.
    pub pending: bool,
    /// Its groups.
    pub groups: Vec<String>,
}

impl From<RosterItem> for ContactInfo {
    fn from(item: RosterItem) -> Self {
        let subscription = match item.subscription {
            Subscription::None => "none",
            Subscription::To => "to",
            Subscription::From => "from",
            Subscription::Both => "both",
        };
        Self {
            jid: item.jid,
            name: item.name,
            subscription: subscription.to_owned(),
            pending: item.ask,
            groups: item.groups,
        }
    }
}
