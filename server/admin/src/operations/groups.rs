//! Operations on shared groups: sets of accounts that are automatically each other's contacts.

use eider_core::account::changes::Account;
use eider_storage::SharedGroup;
use eider_xmpp::jid::BareJid;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Context, Declaration, Entry, Needs, Operation, Paging, Placement, host_of};
use crate::groups;
use crate::groups::{EDITING, GROUPS_MAX, MEMBERS_MAX, rooms};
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
    pub struct GroupAdd {
        /// The group's name and host, for example `Sales@example.org`.
        pub group: String,
        /// Accounts of that host.
        #[serde(default)]
        pub members: Vec<String>,
        /// The address of a room for its members. It is created if it does not exist.
        pub room: Option<String>,
    }

    /// Changes the members or the room of a shared group.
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
    /// The number of members to whose contacts the last change has yet to be applied.
    pub pending: u64,
    /// Bare JIDs. Empty in a list of groups.
    pub members: Vec<String>,
}

fn info(host: &str, group: &SharedGroup) -> GroupInfo {
    GroupInfo {
        group: format!("{}@{host}", group.name),
        from_directory: group.from_directory,
        room: group.room.clone().map(|(room, _)| room),
        size: group.members.len() as u64,
        pending: group.pending.into(),
        members: group
            .members
            .iter()
            .map(|name| format!("{name}@{host}"))
            .collect(),
    }
}

/// The part of a group's address that decides who may administer it.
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

async fn existing<'a>(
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
    }
    context.account_id(account).await.map(drop)
}

/// Checks a change, and stores the group with it.
async fn store(
    context: &Context,
    host: &str,
    mut group: SharedGroup,
    change: &GroupSet,
) -> Result<(), Failure> {
    let refuse = |what: String| Err(Failure::new(FailureKind::Usage, what));
    if group.from_directory && change.add.len() + change.remove.len() > 0 {
        return refuse(format!(
            "the members of {} come from the directory; change them there",
            change.group
        ));
    }
    for address in &change.remove {
        let account = context.account(address)?;
        if account.host != host || !group.members.contains(&account.localpart) {
            return refuse(format!("{address} is not a member of {}", change.group));
        }
        group.members.retain(|name| *name != account.localpart);
    }
    for address in &change.add {
        let account = context.account(address)?;
        if account.host != host {
            return refuse(format!(
                "{address} is not an account of {host}, the group's host"
            ));
        }
        if group.members.contains(&account.localpart) {
            continue;
        }
        if group.members.len() >= MEMBERS_MAX {
            return refuse(format!("a group can have at most {MEMBERS_MAX} members"));
        }
        require_account(context, &account).await?;
        group.members.push(account.localpart);
    }
    let storage = context.storage();
    match &change.room {
        Some(_) if change.no_room => {
            return refuse("a room cannot be set and removed at once".to_owned());
        }
        Some(room) => {
            group.room = Some(rooms::open(storage, &context.config, host, &group.name, room).await?)
        }
        None if change.no_room => group.room = None,
        None => {}
    }
    storage.group_put(host, &group.name, Some(&group)).await?;
    tracing::info!(group = change.group, "shared group changed by command");
    Ok(())
}

/// Waits a limited time for a change to be applied to the group's accounts. A stopped server applies it when it starts.
async fn settle(context: &Context) {
    if let Some(live) = &context.commands.live {
        live.groups.settle().await;
    }
}

async fn show(context: &Context, group: &str) -> Result<GroupInfo, Failure> {
    let (host, group) = existing(context, group).await?;
    Ok(info(host, &group))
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

impl Operation for GroupAdd {
    type Output = GroupInfo;
    const DECLARATION: Declaration = Declaration::changes("groups", "group-add")
        .on(Placement::Keeper)
        .needs(Needs::Database);

    fn concerns(&self) -> Vec<&str> {
        domain(&self.group)
    }

    fn audit(&self) -> Value {
        json!({ "group": self.group, "members": self.members, "room": self.room })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (host, name) = parse_group(context, &self.group)?;
        let editing = EDITING.lock().await;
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
            group: self.group.clone(),
            add: self.members,
            remove: Vec::new(),
            room: self.room,
            no_room: false,
        };
        store(context, host, group, &change).await?;
        drop(editing);
        settle(context).await;
        show(context, &self.group).await
    }
}

impl Operation for GroupSet {
    type Output = GroupInfo;
    const DECLARATION: Declaration = Declaration::changes("groups", "group-set")
        .on(Placement::Keeper)
        .needs(Needs::Database);

    fn concerns(&self) -> Vec<&str> {
        domain(&self.group)
    }

    fn audit(&self) -> Value {
        json!({ "group": self.group, "add": self.add, "remove": self.remove, "room": self.room, "no_room": self.no_room })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let editing = EDITING.lock().await;
        let (host, group) = existing(context, &self.group).await?;
        store(context, host, group, &self).await?;
        drop(editing);
        settle(context).await;
        show(context, &self.group).await
    }
}

impl Operation for GroupRemove {
    type Output = ();
    const DECLARATION: Declaration = Declaration::changes("groups", "group-remove")
        .on(Placement::Keeper)
        .needs(Needs::Database);

    fn concerns(&self) -> Vec<&str> {
        domain(&self.group)
    }

    fn audit(&self) -> Value {
        json!({ "group": self.group })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let editing = EDITING.lock().await;
        let (host, group) = existing(context, &self.group).await?;
        context.storage().group_put(host, &group.name, None).await?;
        drop(editing);
        tracing::info!(group = self.group, "shared group removed by command");
        settle(context).await;
        Ok(())
    }
}

impl Operation for GroupSync {
    type Output = Vec<String>;
    const DECLARATION: Declaration =
        Declaration::changes("groups", "group-sync").on(Placement::Keeper);

    fn concerns(&self) -> Vec<&str> {
        vec![self.host.as_str()]
    }

    fn audit(&self) -> Value {
        json!({ "host": self.host })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        context.require_host(&self.host)?;
        let warnings = context.live()?.groups.read_directory(&self.host).await?;
        settle(context).await;
        warnings.ok_or_else(|| {
            let what = format!("{} has no directory with groups", self.host);
            Failure::new(FailureKind::Failed, what).hint("set group_base in the host's LDAP source")
        })
    }
}
