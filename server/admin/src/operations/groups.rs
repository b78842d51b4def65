//! Operations on shared groups: sets of accounts that are automatically each other's contacts.

use std::collections::{BTreeMap, BTreeSet};

use eider_core::account::changes::Account;
use eider_core::presence::RoomChange;
use eider_core::roster::shared_groups::{HostGroups, VIEWERS_MAX};
use eider_storage::SharedGroup;
use eider_xmpp::jid::BareJid;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::removed_members::pause_group_links;
use super::{Context, Declaration, Entry, Needs, Operation, Paging, Placement, host_of};
use crate::account_status::policy_text;
use crate::declared::removals;
use crate::groups;
use crate::groups::{GROUPS_MAX, MEMBERS_MAX, lock_editing, outsiders, rooms};
use crate::paging::Page;
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<GroupList>(),
    Entry::of::<GroupShow>(),
    Entry::of::<GroupAdd>(),
    Entry::of::<GroupSet>(),
    Entry::of::<GroupRemove>(),
    Entry::of::<GroupSync>(),
];

inputs! {
    /// Lists shared groups, without their members.
    pub struct GroupList {
        /// Only this host; by default, all hosts.
        pub host: Option<String>,
        /// Continues after this name, the last of the previous page. Requires `host`.
        pub after: Option<String>,
        /// The maximum number per host; by default, all.
        pub limit: Option<u32>,
    }

    /// Shows a shared group with its members.
    pub struct GroupShow {
        /// The group's name and host, for example `Sales@example.org`.
        pub group: String,
    }

    /// Creates a shared group, whose members are contacts of each other.
    #[derive(Default)]
    pub struct GroupAdd {
        /// The group's name and host, for example `Sales@example.org`.
        pub group: String,
        /// Accounts of that host.
        #[serde(default)]
        pub members: Vec<String>,
        /// The address of a room for its members. It is created if it does not exist.
        pub room: Option<String>,
        /// The names of other groups of the host, whose members see this group.
        #[serde(default)]
        pub shown_to: Vec<String>,
        /// Whether all accounts of the host see this group.
        #[serde(default)]
        pub everybody: bool,
    }

    /// Changes the name, the members, the room or the visibility of a shared group.
    #[derive(Default)]
    pub struct GroupSet {
        /// The group's name and host, for example `Sales@example.org`.
        pub group: String,
        /// Accounts that join it.
        #[serde(default)]
        pub add: Vec<String>,
        /// Accounts that leave it.
        #[serde(default)]
        pub remove: Vec<String>,
        /// The address of a room for its members. It is created if it does not exist.
        pub room: Option<String>,
        /// Takes the members out of the group's room. The room itself stays.
        #[serde(default)]
        pub no_room: bool,
        /// A new name, without the host. The group keeps its room.
        pub rename: Option<String>,
        /// Replaces the names of the other groups whose members see this group.
        pub shown_to: Option<Vec<String>>,
        /// Whether all accounts of the host see this group.
        pub everybody: Option<bool>,
    }

    /// Removes a shared group, and the contacts that only it made. Its room stays.
    pub struct GroupRemove {
        /// The group's name and host, for example `Sales@example.org`.
        pub group: String,
    }

    /// Reads the groups from a host's directory now. Returns a warning for each group that was left unchanged.
    pub struct GroupSync {
        /// The host.
        pub host: String,
    }
}

impl GroupAdd {
    /// The arguments that create an empty group.
    pub fn of(group: String) -> GroupAdd {
        GroupAdd {
            group,
            members: Vec::new(),
            room: None,
            shown_to: Vec::new(),
            everybody: false,
        }
    }
}

impl GroupSet {
    /// The arguments that leave a group unchanged.
    pub fn of(group: String) -> GroupSet {
        GroupSet {
            group,
            add: Vec::new(),
            remove: Vec::new(),
            room: None,
            no_room: false,
            rename: None,
            shown_to: None,
            everybody: None,
        }
    }
}

/// A shared group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct GroupInfo {
    /// Its name and host, joined by `@`.
    pub group: String,
    /// Whether its members come from the host's directory.
    pub from_directory: bool,
    /// The address of its room.
    pub room: Option<String>,
    /// The number of members.
    pub size: u64,
    /// The number of members to whom the last change has yet to be applied.
    pub pending: u64,
    /// Bare JIDs. Empty in a list of groups.
    pub members: Vec<String>,
    /// The display names of its members, by bare JID. Empty in a list of groups.
    #[serde(default)]
    pub names: BTreeMap<String, String>,
    /// The names of the other groups whose members see it.
    #[serde(default)]
    pub shown_to: Vec<String>,
    /// Whether all accounts of the host see it.
    #[serde(default)]
    pub everybody: bool,
    /// The default contact policy of its members.
    pub talks_to: Option<String>,
    /// Up to 100 members, admins and owners of its room who are in no group with that room. Left out in a list of groups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub room_outsiders: Vec<String>,
}

fn info(host: &str, group: &SharedGroup) -> GroupInfo {
    GroupInfo {
        group: format!("{}@{host}", group.name),
        from_directory: group.from_directory,
        room: group.room.clone().map(|(room, _)| room),
        size: group.members.len() as u64,
        pending: group.pending.into(),
        names: BTreeMap::new(),
        shown_to: group.shown_to.clone(),
        everybody: group.everybody,
        talks_to: group.talks_to.as_ref().map(policy_text),
        room_outsiders: Vec::new(),
        members: group
            .members
            .iter()
            .map(|name| format!("{name}@{host}"))
            .collect(),
    }
}

/// The host in a group's address (`name@host`), as the result of `concerns`.
fn domain(group: &str) -> Vec<&str> {
    Vec::from_iter(group.rsplit_once('@').map(|(_, host)| host))
}

/// The host and the name of a group, which need not exist.
fn parse_group<'a>(context: &'a Context, group: &'a str) -> Result<(&'a str, &'a str), Failure> {
    let parts = group
        .rsplit_once('@')
        .filter(|(name, _)| groups::is_name(name));
    let Some((name, host)) = parts else {
        let what = format!("{group:?} is not a group's name and host");
        let hint = "for example, write Sales@example.org; a name has at most 200 bytes and no @";
        return Err(Failure::new(FailureKind::Usage, what).hint(hint));
    };
    let served = host_of(host, &context.config).filter(|served| served.eq_ignore_ascii_case(host));
    let host = served.unwrap_or(host);
    context.require_host(host)?;
    Ok((host, name))
}

pub(super) async fn existing<'a>(
    context: &'a Context,
    group: &'a str,
) -> Result<(&'a str, SharedGroup), Failure> {
    let (host, name) = parse_group(context, group)?;
    let missing = || {
        Failure::new(FailureKind::NotFound, format!("there is no group {group}"))
            .hint("eider group list")
    };
    let found = groups::find(context.storage(), host, name).await?;
    Ok((host, found.ok_or_else(missing)?))
}

/// Checks that an account exists. A running server creates it if the host's source knows the name.
async fn require_account(context: &Context, account: &Account) -> Result<(), Failure> {
    if let Some(live) = &context.commands.live
        && let Ok(jid) = BareJid::new(Some(account.localpart.as_str()), &account.host)
    {
        live.groups.sourced.ensure(&jid).await.map_err(|fault| {
            let what = format!("cannot look up {jid}: {fault}");
            Failure::new(FailureKind::Failed, what)
        })?;
        // `ensure` has usually cached the account.
        if live.accounts.cache.load(&jid).await?.is_some() {
            return Ok(());
        }
    }
    context.account_id(account).await.map(drop)
}

/// Returns the accounts that join, which need not exist.
fn change_members(
    context: &Context,
    host: &str,
    group: &mut SharedGroup,
    change: &GroupSet,
) -> Result<Vec<Account>, Failure> {
    let refuse = |what: String| Err(Failure::new(FailureKind::Usage, what));
    if group.from_directory && change.add.len() + change.remove.len() > 0 {
        return refuse(format!(
            "the members of {} come from the directory; change them there",
            change.group
        ));
    }
    let mut members = BTreeSet::from_iter(std::mem::take(&mut group.members));
    for address in &change.remove {
        let account = context.account(address)?;
        if account.host != host || !members.remove(&account.localpart) {
            return refuse(format!("{address} is not a member of {}", change.group));
        }
    }
    let mut joining = Vec::new();
    for address in &change.add {
        let account = context.account(address)?;
        if account.host != host {
            return refuse(format!(
                "{address} is not an account of {host}, the group's host"
            ));
        }
        if members.contains(&account.localpart) {
            continue;
        }
        if members.len() >= MEMBERS_MAX {
            return refuse(format!("a group can have at most {MEMBERS_MAX} members"));
        }
        members.insert(account.localpart.clone());
        joining.push(account);
    }
    group.members = Vec::from_iter(members);
    Ok(joining)
}

/// Applies the parts of a change that say who sees the group: `shown_to` and `everybody`.
async fn change_viewers(
    context: &Context,
    host: &str,
    group: &mut SharedGroup,
    change: &GroupSet,
) -> Result<(), Failure> {
    if let Some(names) = &change.shown_to {
        let mut names = BTreeSet::from_iter(names.clone());
        names.remove(&group.name);
        for name in &names {
            existing(context, &format!("{name}@{host}")).await?;
        }
        group.shown_to = Vec::from_iter(names);
    }
    if change.everybody == Some(true)
        && context.storage().account_count(host).await? > u64::from(VIEWERS_MAX)
    {
        let what = format!(
            "a group cannot be shown to everybody on a host with more than {VIEWERS_MAX} accounts"
        );
        return Err(Failure::usage(what).hint("show it to other groups instead"));
    }
    group.everybody = change.everybody.unwrap_or(group.everybody);
    Ok(())
}

async fn rename(
    context: &Context,
    host: &str,
    group: &mut SharedGroup,
    name: &str,
) -> Result<(), Failure> {
    let address = format!("{name}@{host}");
    parse_group(context, &address)?;
    if group.from_directory {
        return Err(Failure::usage(format!(
            "{} comes from the directory; rename it there",
            group.name
        )));
    }
    if groups::find(context.storage(), host, name).await?.is_some() {
        let what = format!("the group {address} exists already");
        return Err(
            Failure::new(FailureKind::Exists, what).hint("rename or remove that group first")
        );
    }
    name.clone_into(&mut group.name);
    Ok(())
}

/// Applies a change to `group`, except for a new room, and stores nothing. Returns the accounts that join.
async fn edit(
    context: &Context,
    host: &str,
    group: &mut SharedGroup,
    change: &GroupSet,
) -> Result<Vec<Account>, Failure> {
    let before = group.clone();
    let joining = change_members(context, host, group, change)?;
    if change.no_room {
        group.room = None;
    }
    removals::check_group(&context.config, host, &before, Some(group))?;
    change_viewers(context, host, group, change).await?;
    if let Some(name) = change.rename.as_ref().filter(|name| **name != group.name) {
        rename(context, host, group, name).await?;
    }
    Ok(joining)
}

/// Renames the room of a group without members, if it is named after the group. The members' updates rename that of other groups.
async fn rename_unused_room(
    context: &Context,
    before: &SharedGroup,
    after: &SharedGroup,
) -> Result<(), Failure> {
    let is_needed =
        before.members.is_empty() && before.name != after.name && before.room == after.room;
    if !is_needed {
        return Ok(());
    }
    let Some((room, _)) = &after.room else {
        return Ok(());
    };
    let (storage, room) = (context.storage(), crate::acting::address(room)?.bare());
    match super::rooms::show_settings(storage, &room).await {
        Ok(found) if found.name == before.name => {}
        Err(failure) if failure.kind != FailureKind::NotFound => return Err(failure),
        _ => return Ok(()),
    }

    let change = RoomChange {
        fields: vec![("roomname".to_owned(), after.name.clone())],
        ..RoomChange::default()
    };
    super::rooms::set(storage, &context.config, &context.accounts(), &room, change).await
}

/// Checks a change, and stores the group with it. `before` is `None` for a new group.
async fn store(
    context: &Context,
    host: &str,
    before: Option<&SharedGroup>,
    mut group: SharedGroup,
    change: &GroupSet,
) -> Result<(), Failure> {
    for account in edit(context, host, &mut group, change).await? {
        require_account(context, &account).await?;
    }

    let storage = context.storage();
    match &change.room {
        Some(_) if change.no_room => {
            return Err(Failure::new(
                FailureKind::Usage,
                "a room cannot be set and removed at once",
            ));
        }
        Some(room) => {
            group.room = Some(rooms::open(storage, &context.config, host, &group.name, room).await?)
        }
        None => {}
    }
    if let Some(before) = before {
        rename_unused_room(context, before, &group).await?;
        pause_group_links(context, host, before, &group).await?;
    }
    context.accounts().save_group(host, before, &group).await?;
    if context.commands.live.is_none() {
        groups::other_rooms::record_new_members(storage, host, before, &group).await?;
    }
    tracing::info!(group = change.group, "shared group changed by command");
    Ok(())
}

/// Waits a limited time for a change to be applied to the group's accounts. A stopped server applies it when it starts.
async fn wait_until_applied(context: &Context) {
    if let Some(live) = &context.commands.live {
        live.groups.wait_until_applied().await;
    }
}

async fn show(context: &Context, group: &str) -> Result<GroupInfo, Failure> {
    let (host, mut group) = existing(context, group).await?;
    // A destroyed room stays stored with the group, so that members keep its bookmark, which no longer joins, and their apps
    // can say that it is gone.
    if let Some((_, id)) = group.room
        && context.storage().room_get(id).await?.is_none()
    {
        group.room = None;
    }
    let (mut info, all) = (
        info(host, &group),
        HostGroups::load(context.storage(), host).await?,
    );
    let named = |jid: &String| Some((jid.clone(), all.name_of(jid)?.to_owned()));
    info.names = info.members.iter().filter_map(named).collect();
    info.room_outsiders = outsiders::of_group(context.storage(), host, &group).await?;
    Ok(info)
}

impl Operation for GroupList {
    type Output = Vec<GroupInfo>;
    const DECLARATION: Declaration = Declaration::reads("groups", "group-list")
        .paged(Paging::PerHost(&["group"]))
        .needs(Needs::Database);

    fn concerns(&self) -> Vec<&str> {
        Vec::from_iter(self.host.as_deref())
    }

    fn audit(&self) -> Value {
        json!({ "host": self.host })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let page = Page::new(self.host.as_deref(), self.after, self.limit)?;
        // PostgreSQL rejects a NUL character in a text parameter.
        let after = page.after.unwrap_or_default().replace('\0', "");
        if let Some(host) = &self.host {
            context.require_host(host)?;
        }
        let (mut all, limit) = (Vec::new(), self.limit.unwrap_or(u32::MAX) as usize);
        for host in &context.config.hosts {
            if self.host.as_ref().is_none_or(|only| *only == host.name) {
                for group in groups::list(context.storage(), &host.name, &after, limit).await? {
                    all.push(GroupInfo {
                        members: Vec::new(),
                        ..info(&host.name, &group)
                    });
                }
            }
        }
        Ok(all)
    }
}

impl Operation for GroupShow {
    type Output = GroupInfo;
    const DECLARATION: Declaration =
        Declaration::reads("groups", "group-show").needs(Needs::Database);

    fn concerns(&self) -> Vec<&str> {
        domain(&self.group)
    }

    fn audit(&self) -> Value {
        json!({ "group": self.group })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        show(context, &self.group).await
    }
}

/// The empty values that replace these fields of `GroupInfo` in a change's result, if the caller lacks the scope `groups:read`.
fn group_details() -> Value {
    json!({ "room": null, "members": [], "names": {}, "shown_to": [], "talks_to": null, "room_outsiders": [] })
}

impl Operation for GroupAdd {
    type Output = GroupInfo;
    const DECLARATION: Declaration = Declaration::changes("groups", "group-add")
        .withholding(group_details)
        .on(Placement::Keeper)
        .needs(Needs::Database)
        .title("Create shared group")
        .success("The group was created.");

    fn concerns(&self) -> Vec<&str> {
        domain(&self.group)
    }

    audit!(group, members, room, shown_to, everybody);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (host, name) = parse_group(context, &self.group)?;
        // Held from reading the host's groups until the change is stored, so that concurrent edits cannot overwrite each other.
        let editing = lock_editing(host).await;
        let others = groups::list(context.storage(), host, "", GROUPS_MAX).await?;
        if others.iter().any(|other| other.name == name) {
            let what = format!("the group {} exists already", self.group);
            return Err(Failure::new(FailureKind::Exists, what).hint("eider group set"));
        }
        if others.len() >= GROUPS_MAX {
            let what = format!("a host can have at most {GROUPS_MAX} groups");
            return Err(Failure::new(FailureKind::Failed, what));
        }
        let group = SharedGroup {
            name: name.to_owned(),
            ..SharedGroup::default()
        };
        let change = GroupSet {
            add: self.members,
            room: self.room,
            shown_to: Some(self.shown_to),
            everybody: Some(self.everybody),
            ..GroupSet::of(self.group.clone())
        };
        store(context, host, None, group, &change).await?;
        drop(editing);
        wait_until_applied(context).await;
        show(context, &self.group).await
    }
}

impl Operation for GroupSet {
    type Output = GroupInfo;
    const DECLARATION: Declaration = Declaration::changes("groups", "group-set")
        .withholding(group_details)
        .on(Placement::Keeper)
        .needs(Needs::Database)
        .title("Change shared group")
        .success("The group was changed.");

    fn concerns(&self) -> Vec<&str> {
        domain(&self.group)
    }

    audit!(
        group, add, remove, room, no_room, rename, shown_to, everybody
    );

    fn check<'a>(&'a self, context: &'a Context) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            let (host, mut group) = existing(context, &self.group).await?;
            edit(context, host, &mut group, self).await.map(drop)
        })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (host, _) = parse_group(context, &self.group)?;
        let editing = lock_editing(host).await;
        let (_, group) = existing(context, &self.group).await?;
        store(context, host, Some(&group), group.clone(), &self).await?;
        drop(editing);
        wait_until_applied(context).await;
        let name = self.rename.as_ref().unwrap_or(&group.name);
        show(context, &format!("{name}@{host}")).await
    }
}

impl Operation for GroupRemove {
    type Output = ();
    const DECLARATION: Declaration = Declaration::changes("groups", "group-remove")
        .on(Placement::Keeper)
        .needs(Needs::Database)
        .title("Remove shared group")
        .success("The group was removed.")
        .warning(
            "Its members lose the contacts and the room membership that only this group gave them.",
        );

    fn concerns(&self) -> Vec<&str> {
        domain(&self.group)
    }

    fn audit(&self) -> Value {
        json!({ "group": self.group })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (host, _) = parse_group(context, &self.group)?;
        let editing = lock_editing(host).await;
        let (_, group) = existing(context, &self.group).await?;
        removals::check_group(&context.config, host, &group, None)?;
        context.storage().group_put(host, &group.name, None).await?;
        drop(editing);
        tracing::info!(group = self.group, "shared group removed by command");
        wait_until_applied(context).await;
        Ok(())
    }
}

impl Operation for GroupSync {
    type Output = Vec<String>;
    const DECLARATION: Declaration = Declaration::changes("groups", "group-sync")
        .on(Placement::Keeper)
        .title("Read groups from the directory");

    fn concerns(&self) -> Vec<&str> {
        vec![self.host.as_str()]
    }

    fn audit(&self) -> Value {
        json!({ "host": self.host })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        context.require_host(&self.host)?;
        let warnings = context.live()?.groups.read_directory(&self.host).await?;
        wait_until_applied(context).await;
        warnings.ok_or_else(|| {
            let what = format!("{} has no directory with groups", self.host);
            Failure::new(FailureKind::Failed, what).hint("set group_base in the host's LDAP source")
        })
    }
}
