//! Imports and exports accounts with their names and groups as CSV.
//!
//! Both operations run other operations with the caller's rights, so each change is authorized, forwarded and audited as usual. An
//! import makes only the changes that are still missing, and can therefore be repeated after an interruption.

use std::collections::{BTreeMap, HashMap, HashSet};

use aws_lc_rs::rand::SystemRandom;
use eider_base::text::is_printable;
use eider_base::{random, tasks};
use eider_config::sources::SourceKind;
use eider_config::{Feature, Host};
use eider_core::account::profile;
use eider_xmpp::jid::{localpart_from_name, prepare_localpart};
use eider_xmpp::sasl::prepare_password;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::groups::{GroupAdd, GroupList, GroupSet};
use super::profiles::ProfileSet;
use super::text_limit::TEXT_BYTES_MAX;
use super::users::{UserAdd, UserList};
use super::{Context, Declaration, Entry, Needs, Operation, Request, authorize, parse_output};
use crate::groups::{GROUPS_MAX, MEMBERS_MAX};
use crate::protocol::{Failure, FailureKind, Password, Reply};
use crate::spreadsheet::{Person, Problems, ROWS_MAX};
use crate::{groups, server_admins, spreadsheet};

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<UserImport>(), Entry::of::<UserExport>()];

inputs! {
    /// Creates accounts, sets their names and adds them to groups, from a CSV file. It removes nothing.
    pub struct UserImport {
        /// The host.
        pub host: String,
        /// The file's text, with columns such as `User name`, `Name`, `Group` and `Password`. Groups need both `groups` scopes.
        pub text: String,
        /// Only checks the file, and shows what would change.
        #[serde(default)]
        pub dry_run: bool,
        /// Creates new groups without a room.
        #[serde(default)]
        pub no_rooms: bool,
    }

    /// Exports up to 10,000 accounts with their names as CSV. With `groups:read`, their groups are included.
    pub struct UserExport {
        /// The host.
        pub host: String,
    }
}

/// The changes of an import.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ImportedUsers {
    /// The rows that change something.
    pub changes: Vec<ImportedUser>,
    /// The number of other rows.
    pub unchanged: u64,
    /// The names of the groups that are created.
    pub new_groups: Vec<String>,
    /// The headings of the columns that are not used.
    pub ignored_columns: Vec<String>,
}

/// The changes for one row.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ImportedUser {
    /// Its line in the file.
    pub line: u64,
    /// The account's bare JID.
    pub account: String,
    /// Whether the account is created.
    pub is_new: bool,
    /// Its display name, if that changes.
    pub name: Option<String>,
    /// The groups that it joins.
    pub joins: Vec<String>,
}

/// A list of accounts.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ExportedUsers {
    /// The CSV file's text.
    pub text: String,
}

impl ImportedUsers {
    /// The counts in a sentence.
    pub fn summary(&self) -> String {
        let new = self.changes.iter().filter(|one| one.is_new).count();
        let (changed, groups) = (self.changes.len() - new, self.new_groups.len());
        format!(
            "New accounts: {new}. Changed: {changed}. Unchanged: {}. New groups: {groups}.",
            self.unchanged
        )
    }
}

/// An address for the room of a new group, if the host has rooms. It has a random part, because a renamed group keeps its room,
/// and a later group of the old name must not get that room and its history.
pub fn new_room_address(group: &str, host: &Host) -> Option<String> {
    let suffix = random::localpart(&SystemRandom::new());
    let name = format!("{}-{}", localpart_from_name(group), &suffix[..6]);
    let name = if prepare_localpart(&name).is_ok() {
        name
    } else {
        suffix
    };
    host.has(Feature::Rooms)
        .then(|| format!("{name}@{}", host.rooms_domain()))
}

/// Builds a request, and checks that the caller may run it.
fn request<O: Operation>(context: &Context, input: O) -> Result<Request, Failure> {
    let (request, caller) = (Request::new(input), &context.caller);
    authorize(
        caller,
        &O::DECLARATION,
        &request.0.addresses(),
        &context.config,
    )?;
    server_admins::protect(caller, &request, &context.config)?;
    Ok(request)
}

async fn send(context: &Context, request: Request) -> Result<Value, Failure> {
    context
        .commands
        .call_json(context.caller.clone(), request, Box::new(drop::<Reply>))
        .await
}

/// Runs the operation `O` with the caller's rights, and returns its result.
async fn call<O: Operation>(context: &Context, input: O) -> Result<O::Output, Failure> {
    let request = request(context, input)?;
    parse_output(send(context, request).await)
}

/// A shared group during an import. `members` includes the accounts in `joining`, which the import adds.
#[derive(Default)]
struct Group {
    name: String,
    exists: bool,
    from_directory: bool,
    members: HashSet<String>,
    joining: Vec<String>,
}

async fn existing_groups(context: &Context, host: &str) -> Result<Vec<Group>, Failure> {
    // This only checks the caller's rights. `group-show` would read all people of the host once per group.
    let list = GroupList {
        host: Some(host.to_owned()),
        after: None,
        limit: None,
    };
    request(context, list)?;
    let mut all = Vec::new();
    for group in groups::list(context.storage(), host, "", usize::MAX).await? {
        tokio::task::yield_now().await;
        all.push(Group {
            name: group.name,
            exists: true,
            from_directory: group.from_directory,
            members: group
                .members
                .iter()
                .map(|name| format!("{name}@{host}"))
                .collect(),
            joining: Vec::new(),
        });
    }
    Ok(all)
}

/// An account's assigned name, which is empty if it has none or its user chose it. `None` if there is no such account.
async fn assigned_name(context: &Context, address: &str) -> Result<Option<String>, Failure> {
    let id = match context.account_id(&context.account(address)?).await {
        Ok(id) => id,
        Err(failure) if failure.kind == FailureKind::NotFound => return Ok(None),
        Err(failure) => return Err(failure),
    };
    let profile = context.storage().profile_get(id).await?;
    let name = profile.name.filter(|_| !profile.is_name_chosen);
    Ok(Some(name.unwrap_or_default()))
}

/// The requests of an import, which are all checked before the first one runs.
#[derive(Default)]
struct Plan {
    requests: Vec<Request>,
    /// The groups by their names in lower case, so that `5A` and `5a` in a file mean the same group. If several existing groups
    /// differ only in case, the exact spelling is preferred.
    groups: BTreeMap<String, Vec<Group>>,
    result: ImportedUsers,
}

impl Plan {
    /// Plans the requests for one row. `current_name` is the account's assigned name, or `None` if the account does not exist.
    fn add_person(
        &mut self,
        context: &Context,
        person: &Person,
        current_name: Option<String>,
    ) -> Result<(), Failure> {
        let (account, is_new) = (&person.account, current_name.is_none());
        if is_new {
            let add = UserAdd {
                account: account.clone(),
                password: first_password(context, person)?.map(Password),
            };
            self.requests.push(request(context, add)?);
        }
        if person.name.chars().count() > profile::TEXT_MAX || !person.name.chars().all(is_printable)
        {
            return Err(Failure::usage(format!(
                "the name {:?} is too long, or contains control characters",
                person.name
            )));
        }
        let name = profile::named(&person.name).name;
        let name = name.filter(|name| current_name.as_ref() != Some(name));
        if name.is_some() {
            let set = ProfileSet {
                account: account.clone(),
                name: name.clone(),
                ..ProfileSet::default()
            };
            self.requests.push(request(context, set)?);
        }
        let mut joins = Vec::new();
        for group in &person.groups {
            joins.extend(self.join(group, account).map_err(Failure::usage)?);
        }
        if is_new || name.is_some() || !joins.is_empty() {
            let (line, account) = (person.line as u64, account.clone());
            self.result.changes.push(ImportedUser {
                line,
                account,
                is_new,
                name,
                joins,
            });
        } else {
            self.result.unchanged += 1;
        }
        Ok(())
    }

    /// Plans to add an account to a group. Returns the group's name, or `None` if the account is already a member.
    fn join(&mut self, name: &str, account: &str) -> Result<Option<String>, String> {
        if !groups::is_name(name) {
            return Err(format!(
                "{name:?} cannot be the name of a group, which has at most 200 bytes and no @"
            ));
        }
        let similar = self.groups.entry(name.to_lowercase()).or_insert_with(|| {
            vec![Group {
                name: name.to_owned(),
                ..Group::default()
            }]
        });
        let exact = similar.iter().position(|group| group.name == name);
        let group = &mut similar[exact.unwrap_or(0)];
        if group.members.contains(account) {
            return Ok(None);
        }
        if group.from_directory {
            return Err(format!(
                "the members of {name} come from the directory; change them there"
            ));
        }
        if group.members.len() >= MEMBERS_MAX {
            return Err(format!(
                "the group {name} can have at most {MEMBERS_MAX} members"
            ));
        }
        group.members.insert(account.to_owned());
        group.joining.push(account.to_owned());
        Ok(Some(group.name.clone()))
    }

    fn add_groups(
        &mut self,
        context: &Context,
        host: &Host,
        with_rooms: bool,
    ) -> Result<(), Failure> {
        if self.groups.values().flatten().count() > GROUPS_MAX {
            return Err(Failure::usage(format!(
                "a host can have at most {GROUPS_MAX} groups"
            )));
        }
        for group in self
            .groups
            .values()
            .flatten()
            .filter(|group| !group.joining.is_empty())
        {
            let address = format!("{}@{}", group.name, host.name);
            let change = if group.exists {
                let set = GroupSet {
                    group: address,
                    add: group.joining.clone(),
                    ..GroupSet::default()
                };
                request(context, set)
            } else {
                self.result.new_groups.push(group.name.clone());
                let room = new_room_address(&group.name, host).filter(|_| with_rooms);
                let add = GroupAdd {
                    group: address,
                    members: group.joining.clone(),
                    room,
                    ..GroupAdd::default()
                };
                request(context, add)
            };
            self.requests.push(change?);
        }
        Ok(())
    }
}

/// The password for a new account, or `None` for an account from a source. If the file has no password, the account gets a random
/// one that nobody knows, and its owner needs a password reset link.
fn first_password(context: &Context, person: &Person) -> Result<Option<String>, Failure> {
    let (account, given) = (context.account(&person.account)?, person.password.as_str());
    if let Err(error) = account.check_is_local(&context.config) {
        // These sources cannot list their users, so a file is the way to create accounts before their first login.
        let kind = context
            .config
            .host(&account.host)
            .and_then(|host| host.source.kind);
        let is_allowed =
            given.is_empty() && matches!(kind, Some(SourceKind::Oidc | SourceKind::Jwt));
        return if is_allowed {
            Ok(None)
        } else {
            Err(error.into())
        };
    }
    if given.is_empty() {
        return Ok(Some(random::token::<32>(&SystemRandom::new())));
    }
    let minimum = context.config.registration.password_min_characters;
    if given.chars().count() < minimum as usize {
        return Err(Failure::usage(format!(
            "the password needs at least {minimum} characters"
        )));
    }
    if given.len() > TEXT_BYTES_MAX {
        return Err(Failure::usage("the password is too long"));
    }
    prepare_password(given).map_err(|e| Failure::usage(e.to_string()))?;
    Ok(Some(given.to_owned()))
}

impl UserImport {
    async fn plan(&self, context: &Context) -> Result<Plan, Failure> {
        context.require_host(&self.host)?;
        let host = context.config.host(&self.host).cloned().unwrap_or_default();
        let text = self.text.clone();
        let domain = host.name.clone();
        let sheet = tasks::compute(move || spreadsheet::read(&text, &domain)).await?;
        let (mut plan, mut problems) = (Plan::default(), Problems::default());
        if sheet.people.iter().any(|person| !person.groups.is_empty()) {
            for group in existing_groups(context, &host.name).await? {
                plan.groups
                    .entry(group.name.to_lowercase())
                    .or_default()
                    .push(group);
            }
        }
        let mut accounts = context.storage().account_count(&host.name).await?;
        for person in &sheet.people {
            let current_name = assigned_name(context, &person.account).await?;
            if current_name.is_none() {
                accounts += 1;
                if let Some(limit) = host
                    .max_accounts
                    .filter(|limit| accounts > u64::from(*limit))
                {
                    problems.add(
                        person.line,
                        &format!("the host can have at most {limit} accounts"),
                    );
                }
            }
            if let Err(failure) = plan.add_person(context, person, current_name) {
                problems.add(person.line, &failure.what);
            }
        }
        problems.into_result()?;
        plan.add_groups(context, &host, !self.no_rooms)?;
        plan.result.ignored_columns = sheet.ignored_columns;
        Ok(plan)
    }
}

impl Operation for UserImport {
    type Output = ImportedUsers;
    const DECLARATION: Declaration =
        Declaration::changes("accounts", "user-import").needs(Needs::NewOrExistingDatabase);
    concerns!(host);
    audit!(host, dry_run);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let plan = self.plan(context).await?;
        if self.dry_run {
            return Ok(plan.result);
        }
        for (done, request) in (1_u64..).zip(plan.requests) {
            let hint = "the import is incomplete; import the same file again to finish it";
            send(context, request)
                .await
                .map_err(|failure| failure.hint(hint))?;
            let (what, silent) = ("changes".to_owned(), Vec::new());
            // The caller may be slow or gone.
            let _ = context
                .replies
                .try_send(Reply::Progress { what, done, silent });
        }
        Ok(plan.result)
    }
}

impl Operation for UserExport {
    type Output = ExportedUsers;
    const DECLARATION: Declaration =
        Declaration::reads("accounts", "user-export").needs(Needs::Database);
    concerns!(host);
    audit!(host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let list = UserList {
            host: Some(self.host.clone()),
            limit: ROWS_MAX as u32 + 1,
            ..UserList::default()
        };
        let accounts = call(context, list).await?;
        if accounts.len() > ROWS_MAX {
            let what = format!("{} has more than {ROWS_MAX} accounts", self.host);
            return Err(Failure::usage(what).hint("read them in pages with `eider user list`"));
        }
        let mut memberships = HashMap::<String, Vec<String>>::new();
        if context.caller.has_scope("groups:read") {
            for group in existing_groups(context, &self.host).await? {
                tokio::task::yield_now().await;
                for member in group.members {
                    memberships
                        .entry(member)
                        .or_default()
                        .push(group.name.clone());
                }
            }
        }
        let people = accounts.into_iter().map(|info| Person {
            groups: memberships.remove(&info.account).unwrap_or_default(),
            account: info.account,
            name: info.name.unwrap_or_default(),
            ..Person::default()
        });
        let people = Vec::from_iter(people);
        let text = tasks::compute(move || spreadsheet::write(&people)).await?;
        Ok(ExportedUsers { text })
    }
}
