//! Operations on an account's clients and their push notifications.

use super::{Context, Declaration, Entry, Operation, Paging};
use crate::admin::clients::{self, ClientInfo};
use crate::admin::paging::slice;
use crate::admin::protocol::Failure;
use crate::admin::push::{self, PushTest};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<ClientList>(),
    Entry::of::<ClientRevoke>(),
    Entry::of::<PushSendTest>(),
];

inputs! {
    /// Lists the clients of an account.
    pub struct ClientList {
        /// The account's bare JID.
        pub account: String,
        /// Continues after this id, the last of the previous page.
        pub after: Option<String>,
        /// The maximum number to list; by default, all.
        pub limit: Option<u32>,
    }

    /// Revokes a client, and returns it as the only item of a list.
    pub struct ClientRevoke {
        /// The account's bare JID.
        pub account: String,
        /// The client's id.
        pub revoke: String,
    }

    /// Sends a test notification to each device of an account.
    pub struct PushSendTest {
        /// The account's bare JID.
        pub account: String,
    }
}

impl Operation for ClientList {
    type Output = Vec<ClientInfo>;
    const DECLARATION: Declaration = Declaration::reads("accounts", "client-list")
        .tagged("client")
        .paged(Paging::By("id"));
    concerns!(account);
    audit!(account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let all = clients::answer(&context.commands, context.live()?, &self.account, None).await?;
        Ok(slice(all, self.after.as_deref(), self.limit, |one| &one.id))
    }
}

impl Operation for ClientRevoke {
    type Output = Vec<ClientInfo>;
    const DECLARATION: Declaration =
        Declaration::changes("accounts", "client-revoke").tagged_with("client", "revoke");
    concerns!(account);
    audit!(account, revoke);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (live, id) = (context.live()?, Some(self.revoke));
        clients::answer(&context.commands, live, &self.account, id).await
    }
}

impl Operation for PushSendTest {
    type Output = Vec<PushTest>;
    const DECLARATION: Declaration = Declaration::changes("accounts", "push-test").tagged("push");
    concerns!(account);
    audit!(account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        push::test(&context.commands, context.live()?, &self.account).await
    }
}
