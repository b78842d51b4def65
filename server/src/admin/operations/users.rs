//! Operations on accounts.

use serde_json::{Value, json};

use super::{Context, Declaration, Entry, Needs, Operation, Paging, Placement};
use crate::account::changes::{Account, Change};
use crate::admin::paging::Page;
use crate::admin::protocol::{AccountInfo, Count, Failure, Names, Password};
use crate::admin::{accounts, sessions};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<UserAdd>(),
    Entry::of::<UserPasswd>(),
    Entry::of::<UserRemove>(),
    Entry::of::<UserEnable>(),
    Entry::of::<UserShow>(),
    Entry::of::<UserList>(),
    Entry::of::<UserFind>(),
    Entry::of::<UserCount>(),
    Entry::of::<DisabledUsers>(),
];

inputs! {
    /// Creates an account.
    pub struct UserAdd {
        /// The account's bare JID.
        pub account: String,
        /// The new password.
        pub password: Password,
    }

    /// Changes an account's password, and returns the number of sessions closed.
    pub struct UserPasswd {
        /// The account's bare JID.
        pub account: String,
        /// The new password.
        pub password: Password,
    }

    /// Removes an account with its data, and returns the number of sessions closed.
    pub struct UserRemove {
        /// The account's bare JID.
        pub account: String,
    }

    /// Allows or blocks logins to an account, and returns the number of sessions closed.
    pub struct UserEnable {
        /// The account's bare JID.
        pub account: String,
        /// Whether it may log in.
        pub enabled: bool,
    }

    /// Shows an account with its sessions.
    pub struct UserShow {
        /// The account's bare JID.
        pub account: String,
    }

    /// Lists accounts, without their sessions.
    pub struct UserList {
        /// Only this host; by default, all hosts.
        pub host: Option<String>,
        /// Only accounts whose user name contains this text. This can read all accounts of a host.
        pub search: Option<String>,
        /// Only accounts whose user name begins with this text.
        pub prefix: Option<String>,
        /// Continues after this user name, the last of the previous page. Requires `host`.
        pub after: Option<String>,
        /// The maximum number per host.
        pub limit: u32,
    }

    /// Shows an account without its sessions, and so without querying other members.
    pub struct UserFind {
        /// The account's bare JID.
        pub account: String,
    }

    /// Counts the accounts of a host.
    pub struct UserCount {
        /// The host.
        pub host: String,
    }

    /// Counts and lists the disabled accounts of a host. This reads all of its accounts.
    pub struct DisabledUsers {
        /// The host.
        pub host: String,
        /// The maximum number of addresses to return.
        pub limit: u32,
    }
}

impl Operation for UserAdd {
    type Output = AccountInfo;
    const DECLARATION: Declaration = Declaration::changes("accounts", "user-add")
        .on(Placement::SessionOrKeeper)
        .needs(Needs::NewOrExistingDatabase)
        .ad_hoc();

    fn concerns(&self) -> Vec<&str> {
        vec![self.account.as_str()]
    }

    fn audit(&self) -> Value {
        json!({ "account": self.account })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = context.account(&self.account)?;
        apply(context, &account, Change::Add(self.password.0)).await?;
        accounts::show(context.storage(), &account).await
    }
}

impl Operation for UserPasswd {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::changes("accounts", "user-passwd")
        .on(Placement::SessionOrKeeper)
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
        apply(context, &account, Change::Password(self.password.0)).await
    }
}

impl Operation for UserRemove {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::changes("accounts", "user-remove")
        .on(Placement::SessionOrKeeper)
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
        apply(context, &account, Change::Remove).await
    }
}

impl Operation for UserEnable {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::changes("accounts", "user-enable")
        .on(Placement::SessionOrKeeper)
        .needs(Needs::Database)
        .ad_hoc();

    fn concerns(&self) -> Vec<&str> {
        vec![self.account.as_str()]
    }

    fn audit(&self) -> Value {
        json!({ "account": self.account, "enabled": self.enabled })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = context.account(&self.account)?;
        apply(context, &account, Change::Enable(self.enabled)).await
    }
}

impl Operation for UserShow {
    type Output = AccountInfo;
    const DECLARATION: Declaration = Declaration::reads("accounts", "user-show")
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
        let mut info = accounts::show(context.storage(), &account).await?;
        if let Some(live) = &context.commands.live {
            let all = &live.accounts.sessions;
            info.sessions = sessions::of_account(context, all, &account.jid()).await;
        }
        Ok(info)
    }
}

impl Operation for UserList {
    type Output = Vec<AccountInfo>;
    const DECLARATION: Declaration = Declaration::reads("accounts", "user-list")
        .paged(Paging::PerHost(&["account"]))
        .needs(Needs::Database)
        .ad_hoc();

    fn concerns(&self) -> Vec<&str> {
        Vec::from_iter(self.host.as_deref())
    }

    fn audit(&self) -> Value {
        json!({ "host": self.host, "search": self.search, "prefix": self.prefix })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (host, search) = (self.host.as_deref(), self.search.as_deref());
        let page =
            Page::new(host, self.after, Some(self.limit))?.with_prefix(self.prefix.as_deref())?;
        accounts::list(context.storage(), &context.config, host, search, &page).await
    }
}

impl Operation for UserFind {
    type Output = AccountInfo;
    const DECLARATION: Declaration = Declaration::reads("accounts", "user-find")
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
        accounts::show(context.storage(), &account).await
    }
}

impl Operation for UserCount {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::reads("accounts", "user-count")
        .needs(Needs::Database)
        .ad_hoc();

    fn concerns(&self) -> Vec<&str> {
        vec![self.host.as_str()]
    }

    fn audit(&self) -> Value {
        json!({ "host": self.host })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        context.require_host(&self.host)?;
        let count = context.storage().account_count(&self.host).await?;
        Ok(Count { count })
    }
}

impl Operation for DisabledUsers {
    type Output = Names;
    const DECLARATION: Declaration = Declaration::reads("accounts", "disabled-users")
        .needs(Needs::Database)
        .ad_hoc();

    fn concerns(&self) -> Vec<&str> {
        vec![self.host.as_str()]
    }

    fn audit(&self) -> Value {
        json!({ "host": self.host })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        const PAGE: u32 = 500;
        context.require_host(&self.host)?;
        let (storage, mut names) = (context.storage(), Names::default());
        let mut after: Option<String> = None;
        loop {
            let page = storage
                .account_list(&self.host, after.as_deref(), None, PAGE)
                .await?;
            let Some(last) = page.last() else {
                return Ok(names);
            };
            after = Some(last.localpart.clone());
            for account in page.iter().filter(|account| account.disabled) {
                names.add(
                    format!("{}@{}", account.localpart, account.host),
                    self.limit,
                );
            }
        }
    }
}

/// Changes an account and counts the sessions that this closed. The caller's own session stays open for the result.
async fn apply(context: &Context, account: &Account, change: Change) -> Result<Count, Failure> {
    let what = change.done();
    let (config, asking) = (context.config.clone(), context.caller.session().cloned());
    let changes = context.accounts();
    let count = changes
        .change(config, account.clone(), change, asking)
        .await? as u64;
    tracing::info!(account = account.jid(), "{what} by command");
    Ok(Count { count })
}
