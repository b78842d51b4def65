//! Operations on accounts.

use eider_core::account::changes::{Account, Change, Mark};
use eider_core::account::succession;
use eider_core::spam::withdraw::withdraw;
use eider_storage::{AccountFilter, StatusUpdate};
use eider_xmpp::jid::BareJid;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::archive::time;
use super::removed_members::exclude_from_links;
use super::{Context, Declaration, Entry, Identity, Needs, Operation, Paging, Placement};
use crate::account_status::{TrustLevel, parse_disabled, parse_policy, parse_source};
use crate::accounts;
use crate::operations::sessions::listing;
use crate::paging::Page;
use crate::protocol::{AccountInfo, Count, Failure, FailureKind, Names, Password};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<UserAdd>(),
    Entry::of::<UserPasswd>(),
    Entry::of::<UserRemove>(),
    Entry::of::<UserEnable>(),
    Entry::of::<UserSet>(),
    Entry::of::<UserShow>(),
    Entry::of::<UserList>(),
    Entry::of::<UserFind>(),
    Entry::of::<UserCount>(),
    Entry::of::<DisabledUsers>(),
];

/// The longest search. The database compares each of its words with each candidate.
const WORDS_BYTES_MAX: usize = 1_000;

inputs! {
    /// Creates an account. It is disabled if it would get the rights of a removed one.
    pub struct UserAdd {
        /// The account's bare JID.
        pub account: String,
        /// The new password. Leave it out only if the host's account source authenticates the user.
        pub password: Option<Password>,
    }

    /// Changes an account's password, and returns the number of sessions closed.
    pub struct UserPasswd {
        /// The account's bare JID.
        pub account: String,
        /// The new password.
        pub password: Password,
    }

    /// Removes an account with its data, but not its sent messages and files, and returns the number of sessions closed.
    pub struct UserRemove {
        /// The account's bare JID.
        pub account: String,
        /// Whether to empty its messages that still wait for strangers on this server. A trusted account has none.
        pub withdraw_messages: Option<bool>,
    }

    /// Allows or blocks logins to an account, and returns the number of sessions closed.
    pub struct UserEnable {
        /// The account's bare JID.
        pub account: String,
        /// Whether it may log in.
        pub enabled: bool,
        /// Enables it even if its host must stop offering SCRAM mechanisms for which it has no keys.
        pub withdraw_mechanisms: Option<bool>,
    }

    /// Changes an account's trust, or whom it may talk to.
    pub struct UserSet {
        /// The account's bare JID.
        pub account: String,
        /// Which limits apply to what it sends to strangers. By default, this stays as it is.
        pub trust: Option<TrustLevel>,
        /// `everyone`, `host`, `server`, domains separated by commas, or `default` for the policy of its groups or host.
        pub talks_to: Option<String>,
    }

    /// Shows an account with its sessions.
    pub struct UserShow {
        /// The account's bare JID.
        pub account: String,
    }

    /// Lists accounts, without their sessions.
    #[derive(Default)]
    pub struct UserList {
        /// Only this host; by default, all hosts.
        pub host: Option<String>,
        /// Only accounts whose user name contains this text. This can read all accounts of a host.
        pub search: Option<String>,
        /// Only accounts whose user name begins with this text.
        pub prefix: Option<String>,
        /// Only accounts in whose user name or display name each of these words begins a word. This uses an index. In scripts
        /// without spaces, such as Chinese, any part matches.
        pub words: Option<String>,
        /// Only accounts created at or after this time, such as `2026-03-01T12:00:00Z`.
        pub created_after: Option<String>,
        /// Only accounts created before this time.
        pub created_before: Option<String>,
        /// Only accounts that have logged in or out since this time.
        pub login_after: Option<String>,
        /// Only accounts created before this time that have neither logged in nor out since.
        pub login_before: Option<String>,
        /// Only accounts that have exceeded a limit for strangers since this time, and are not trusted now.
        pub limited_after: Option<String>,
        /// Only accounts from this source: `local`, `ldap`, `sql`, `command`, `http`, `oidc` or `jwt`.
        pub source: Option<String>,
        /// Only accounts that are disabled for this reason: `administrator`, `source` or `approval`.
        pub disabled_by: Option<String>,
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
        .ad_hoc()
        .title("Add account")
        .success("The account was created.");
    concerns!(account);
    audit!(account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = context.account(&self.account)?;
        if let Some(password) = self.password {
            apply(context, &account, Change::Add(password.0)).await?;
        } else {
            super::sources::add(context, &account).await?;
        }
        accounts::describe(context.storage(), &context.config, &account).await
    }
}

impl Operation for UserPasswd {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::changes("accounts", "user-passwd")
        .on(Placement::SessionOrKeeper)
        .needs(Needs::Database)
        .ad_hoc()
        .title("Set password")
        .success("The password was changed.");
    concerns!(account);
    audit!(account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = context.account(&self.account)?;
        apply(context, &account, Change::Password(self.password.0)).await
    }
}

/// The result of a removal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct RemovedAccount {
    /// The number of closed sessions.
    pub count: u64,
    /// The remaining rooms of which the account was the last owner.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rooms: Vec<FormerRoom>,
}

/// A room that has lost its last owner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct FormerRoom {
    /// Its address.
    pub room: String,
    /// The admin who owns it now, if there was one.
    pub owner: Option<String>,
}

/// The rooms of which an account is the only owner. Only the command line on this machine sees those of other hosts.
pub(super) async fn rooms_owned_alone(context: &Context, account: &Account) -> Vec<BareJid> {
    // An account must be removable even if its rooms cannot be read.
    let found = succession::owned_alone(context.storage(), &account.jid()).await;
    let mut rooms = found.unwrap_or_default();
    if !matches!(context.caller.identity, Identity::SystemUser) {
        let service = context
            .config
            .host(&account.host)
            .map(|host| host.rooms_domain());
        rooms.retain(|room| service.as_deref() == Some(room.domain()));
    }
    rooms
}

/// What has become of these rooms after the removal of their owner.
pub(super) async fn former_rooms(context: &Context, rooms: Vec<BareJid>) -> Vec<FormerRoom> {
    let mut former = Vec::new();
    for room in rooms {
        if let Ok(Some(mut owners)) = succession::owners(context.storage(), &room).await {
            former.push(FormerRoom {
                room: room.to_string(),
                owner: owners.pop(),
            });
        }
    }
    former
}

/// The empty value that replaces the rooms in a result, if the caller lacks the scope for reading accounts.
pub(super) fn without_rooms() -> Value {
    json!({ "rooms": [] })
}

impl Operation for UserRemove {
    type Output = RemovedAccount;
    const DECLARATION: Declaration = Declaration::changes("accounts", "user-remove")
        .withholding(without_rooms)
        .freeing_space()
        .on(Placement::SessionOrKeeper)
        .needs(Needs::Database)
        .ad_hoc()
        .title("Remove account")
        .success("The account was removed.")
        .warning(
            "Its contacts, profile and own message archive are deleted. The messages and files that it has sent stay with \
             their recipients. This cannot be undone.",
        );
    concerns!(account);

    fn audit(&self) -> Value {
        match self.withdraw_messages {
            Some(true) => json!({ "account": self.account, "withdraw_messages": true }),
            _ => json!({ "account": self.account }),
        }
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = context.account(&self.account)?;
        exclude_from_links(context, &account).await?;
        let mut count = 0;
        if self.withdraw_messages == Some(true) {
            // Disable it first, so that it sends no more messages while the waiting ones are emptied.
            count = apply(context, &account, Change::Enable(false)).await?.count;
            let (id, jid) = (context.account_id(&account).await?, account.jid());
            let messages = withdraw(context.storage(), id, &jid).await?;
            tracing::info!(
                account = jid,
                messages,
                "waiting messages withdrawn by command"
            );
        }
        let owned = rooms_owned_alone(context, &account).await;
        // Other people keep its messages, so they keep their files too.
        let (storage, host, name) = (context.storage(), &account.host, &account.localpart);
        if let Some(id) = storage.account_id(host, name).await? {
            storage.upload_keep(id, Some(&account.jid())).await?;
        }
        count += apply(context, &account, Change::Remove).await?.count;
        crate::hosts::follow_removal(context).await;
        let rooms = former_rooms(context, owned).await;
        Ok(RemovedAccount { count, rooms })
    }
}

/// The empty values that replace these fields in a change's result, if the caller lacks the scope for reading them.
fn account_details() -> Value {
    json!({ "name": null, "last_seen": null, "last_login": null, "limited": null })
}

impl Operation for UserSet {
    type Output = AccountInfo;
    const DECLARATION: Declaration = Declaration::changes("accounts", "user-set")
        .withholding(account_details)
        .needs(Needs::Database)
        .title("Change trust and contact policy")
        .success("The account was changed.");
    concerns!(account);
    audit!(account, trust, talks_to);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = context.account(&self.account)?;
        let policy = self
            .talks_to
            .map(|text| parse_policy(&text, &context.config));
        let policy = policy.transpose()?.map(StatusUpdate::ContactPolicy);
        let trust = self
            .trust
            .map(|level| StatusUpdate::Trust(level.stored(eider_base::clock::timestamp())));
        for update in trust.into_iter().chain(policy) {
            apply(context, &account, Change::Update(update)).await?;
        }
        accounts::describe(context.storage(), &context.config, &account).await
    }
}

/// Whether an account is disabled and unused, and has the name of a removed one to which the configuration still gives rights.
pub(super) async fn waits_for_rights(
    context: &Context,
    account: &Account,
) -> Result<bool, Failure> {
    if !account.is_privileged(&context.config) {
        return Ok(false);
    }
    let storage = context.storage();
    let found = storage.account_show(&account.host, &account.localpart);
    let Some(found) = found.await? else {
        return Ok(false);
    };

    // After a restore, the removed account itself can be back.
    let removed_at = Mark::Held(account).get(storage).await?;
    let is_successor = removed_at.is_some_and(|at| at <= found.created_at);
    Ok(is_successor && found.disabled && found.status.last_login.is_none())
}

/// The refusal to pass on the rights of a removed account without a confirmation.
pub fn inherited_rights(account: &str) -> Failure {
    let what = format!(
        "{account} would get the rights of a removed account, because the configuration still names that address"
    );
    Failure::new(FailureKind::Exists, what).hint(format!(
        "take it out of `admins` and other options, or pass the rights on with: eider user release {account} --with-rights"
    ))
}

impl Operation for UserEnable {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::changes("accounts", "user-enable")
        .on(Placement::SessionOrKeeper)
        .needs(Needs::Database)
        .ad_hoc()
        .title("Enable account")
        .success("The account was changed.");
    concerns!(account);

    fn audit(&self) -> Value {
        let mut arguments = json!({ "account": self.account, "enabled": self.enabled });
        if self.withdraw_mechanisms == Some(true) {
            arguments["withdraw_mechanisms"] = true.into();
        }
        arguments
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = context.account(&self.account)?;
        if self.enabled && waits_for_rights(context, &account).await? {
            return Err(inherited_rights(&account.jid()));
        }
        if self.enabled && self.withdraw_mechanisms != Some(true) {
            super::mechanisms::check_enabling(context, &account).await?;
        }
        if !self.enabled {
            exclude_from_links(context, &account).await?;
        }
        apply(context, &account, Change::Enable(self.enabled)).await
    }
}

impl Operation for UserShow {
    type Output = AccountInfo;
    const DECLARATION: Declaration = Declaration::reads("accounts", "user-show")
        .needs(Needs::Database)
        .ad_hoc();
    concerns!(account);
    audit!(account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = context.account(&self.account)?;
        let mut info = accounts::describe(context.storage(), &context.config, &account).await?;
        if let Some(live) = &context.commands.live {
            let all = &live.accounts.sessions;
            info.sessions = listing::of_account(context, all, &account.jid()).await;
        }
        Ok(info)
    }
}

impl UserList {
    /// Lists the first accounts of one host or of each, without a filter.
    pub fn first(host: Option<String>, limit: u32) -> UserList {
        UserList {
            host,
            search: None,
            prefix: None,
            words: None,
            created_after: None,
            created_before: None,
            login_after: None,
            login_before: None,
            limited_after: None,
            source: None,
            disabled_by: None,
            after: None,
            limit,
        }
    }

    /// Whether it selects accounts by more than their names.
    pub fn has_status_filter(&self) -> bool {
        !self.filter().is_ok_and(|filter| {
            filter
                == AccountFilter {
                    search: self.search.clone(),
                    ..AccountFilter::default()
                }
        })
    }

    fn filter(&self) -> Result<AccountFilter, Failure> {
        let at = |text: &Option<String>| text.as_deref().map(time).transpose();
        Ok(AccountFilter {
            search: self.search.clone(),
            created_after: at(&self.created_after)?,
            created_before: at(&self.created_before)?,
            login_after: at(&self.login_after)?,
            login_before: at(&self.login_before)?,
            limited_after: at(&self.limited_after)?,
            source: self.source.as_deref().map(parse_source).transpose()?,
            source_admin: false,
            own_password: None,
            disabled_by: self
                .disabled_by
                .as_deref()
                .map(parse_disabled)
                .transpose()?,
        })
    }
}

impl Operation for UserList {
    type Output = Vec<AccountInfo>;
    const DECLARATION: Declaration = Declaration::reads("accounts", "user-list")
        .paged(Paging::PerHost(&["account"]))
        .needs(Needs::Database)
        .ad_hoc();
    concerns!(host);
    audit!(host, search, prefix);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        if self.words.as_ref().map_or(0, String::len) > WORDS_BYTES_MAX {
            let what = format!("the search must not be longer than {WORDS_BYTES_MAX} bytes");
            return Err(Failure::usage(what));
        }
        let (host, filter) = (self.host.as_deref(), self.filter()?);
        let page =
            Page::new(host, self.after, Some(self.limit))?.with_prefix(self.prefix.as_deref())?;
        accounts::list(
            context.storage(),
            &context.config,
            host,
            self.words.as_deref(),
            &filter,
            &page,
        )
        .await
    }
}

impl Operation for UserFind {
    type Output = AccountInfo;
    const DECLARATION: Declaration = Declaration::reads("accounts", "user-find")
        .needs(Needs::Database)
        .ad_hoc();
    concerns!(account);
    audit!(account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = context.account(&self.account)?;
        accounts::describe(context.storage(), &context.config, &account).await
    }
}

impl Operation for UserCount {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::reads("accounts", "user-count")
        .needs(Needs::Database)
        .ad_hoc();
    concerns!(host);
    audit!(host);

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
    concerns!(host);
    audit!(host);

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
pub(super) async fn apply(
    context: &Context,
    account: &Account,
    change: Change,
) -> Result<Count, Failure> {
    let what = change.done();
    let (config, asking) = (context.config.clone(), context.caller.session().cloned());
    let changes = context.accounts();
    let count = changes
        .change(config, account.clone(), change, asking)
        .await? as u64;
    tracing::info!(account = account.jid(), "{what} by command");
    Ok(Count { count })
}
