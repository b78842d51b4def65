//! Operations on the rosters of accounts.

use eider_core::roster::shared_groups::read_roster;
use eider_storage::{RosterItem, Subscription};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::roster::query;
use serde::{Deserialize, Serialize};

use super::{Context, Declaration, Entry, Needs, Operation, Paging, Placement};
use crate::acting;
use crate::paging::slice;
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<RosterShow>(),
    Entry::of::<RosterSet>(),
    Entry::of::<RosterRemove>(),
];

inputs! {
    /// Lists an account's contacts.
    pub struct RosterShow {
        /// The account's bare JID.
        pub account: String,
        /// Continues after this contact, the last of the previous page.
        pub after: Option<String>,
        /// The maximum number to list; by default, all.
        pub limit: Option<u32>,
    }

    /// Adds a contact, or replaces its name and groups. Presence subscriptions change only with `mutual`.
    pub struct RosterSet {
        /// The account's bare JID.
        pub account: String,
        /// The contact's address.
        pub contact: String,
        /// The name to show.
        pub name: Option<String>,
        /// Its groups.
        #[serde(default)]
        pub groups: Vec<String>,
        /// Also adds the account to the roster of the contact, a local user, and subscribes both to each other's presence.
        pub mutual: Option<bool>,
    }

    /// Removes a contact, and cancels the presence subscriptions in both directions.
    pub struct RosterRemove {
        /// The account's bare JID.
        pub account: String,
        /// The contact's address.
        pub contact: String,
    }
}

impl Operation for RosterShow {
    type Output = Vec<ContactInfo>;
    const DECLARATION: Declaration = Declaration::reads("rosters", "roster-show")
        .paged(Paging::By("jid"))
        .needs(Needs::Database)
        .ad_hoc();
    concerns!(account);
    audit!(account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = context.account(&self.account)?;
        let id = context.account_id(&account).await?;
        let items_max = context.config.limits.roster_items;
        let items = read_roster(context.storage(), &account.jid(), id, items_max).await?;
        let mut contacts: Vec<_> = items.into_iter().map(ContactInfo::from).collect();
        contacts.sort_by(|a, b| a.jid.cmp(&b.jid));
        Ok(slice(contacts, self.after.as_deref(), self.limit, |one| {
            &one.jid
        }))
    }
}

impl Operation for RosterSet {
    type Output = ();
    const DECLARATION: Declaration = Declaration::changes("rosters", "roster-set")
        .on(Placement::Home)
        .title("Add or change contact")
        .success("The contact was saved.");
    audit!(account, contact, mutual);

    fn concerns(&self) -> Vec<&str> {
        let mut addresses = vec![self.account.as_str()];
        if self.mutual == Some(true) {
            addresses.push(&self.contact);
        }
        addresses
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = acting::any_account(context, &self.account).await?;
        let contact = acting::address(&self.contact)?;
        if self.mutual == Some(true) {
            make_contacts(context, &account, &self.contact).await?;
        }
        let mut item = Element::new("item", ns::ROSTER)
            .with_attr("jid", contact.as_str())
            .with_attr_opt("name", self.name);
        for group in &self.groups {
            item.push(Element::new("group", ns::ROSTER).with_text(group));
        }
        acting::set(context, &account, &account, query(None, [item])).await?;
        tracing::info!(%account, "roster item set by command");
        Ok(())
    }
}

async fn make_contacts(context: &Context, account: &BareJid, contact: &str) -> Result<(), Failure> {
    let contact = acting::any_account(context, contact).await?;
    if contact == *account {
        return Err(Failure::new(
            FailureKind::Usage,
            "an account cannot be its own contact",
        ));
    }
    match context
        .live()?
        .accounts
        .make_contacts(account, &contact)
        .await
    {
        Some(true) => Ok(()),
        Some(false) => {
            let what = format!("{account} and {contact} cannot be contacts");
            Err(Failure::new(FailureKind::Failed, what)
                .hint("check their block lists, contact policies and limits.roster_items"))
        }
        None => {
            let what = "the database or a cluster member failed before both rosters were changed";
            Err(Failure::new(FailureKind::OutcomeUnknown, what).hint("repeat the request"))
        }
    }
}

impl Operation for RosterRemove {
    type Output = ();
    const DECLARATION: Declaration = Declaration::changes("rosters", "roster-remove")
        .on(Placement::Home)
        .title("Remove contact")
        .success("The contact was removed.")
        .warning("The two no longer see each other's presence.");
    concerns!(account);
    audit!(account, contact);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = acting::any_account(context, &self.account).await?;
        let contact = acting::address(&self.contact)?;
        let item = Element::new("item", ns::ROSTER)
            .with_attr("jid", contact.as_str())
            .with_attr("subscription", "remove");
        acting::set(context, &account, &account, query(None, [item])).await?;
        tracing::info!(%account, "roster item removed by command");
        Ok(())
    }
}

/// One contact.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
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
