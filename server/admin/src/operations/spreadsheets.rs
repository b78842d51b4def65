//! Imports accounts with their names and groups from a spreadsheet, and exports them as CSV.
//!
//! Both operations run other operations with the caller's rights, so each change is authorized, forwarded and audited as usual. An
//! import makes only the changes that are still missing, and can therefore be repeated after an interruption.
//!
//! An import reads the file, which is called the *list*, and `Plan::new` turns it into requests and a description of their
//! result. A dry run returns only that description. By default, an import only adds accounts, names and group members.
//! That would put a new year's pupils in last year's rooms, so a list that looks like one needs `confirm_adding`.
//!
//! With `match_groups`, it also makes the existing groups match the list, for example a school's classes in a new year. It then
//! renames groups, removes members, and disables leavers. Only confirmed changes are made. The plan *proposes* some of them,
//! which `confirm_proposed` confirms together. The others must be confirmed by name, because a list need not cover the whole
//! host. An *absent* group is one of which no member has a row.
//!
//! A row without a user name is matched to an account by the person's name, so it could match a *namesake*, another person with
//! the same name. If such a match would change an account's groups, the import is refused unless `confirm_names` is set. So is
//! a change of an account whose user has chosen its address, and such a row that leads to a held name.

mod accounts;
mod clashes;
mod matching;
mod newcomer;
mod outcome;
mod plan;
mod protection;
mod succession;

use std::collections::{BTreeMap, HashMap, HashSet};

use aws_lc_rs::rand::SystemRandom;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use eider_base::{random, tasks};
use eider_config::{Feature, Host};
use eider_spreadsheet::{Column, Decoded, HiddenRows, Options, Person, ROWS_MAX, Sheet};
use eider_storage::ContactPolicy;
use eider_xmpp::jid::{localpart_from_name, prepare_localpart};
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use self::newcomer::Newcomer;
pub use self::outcome::{GroupChange, GroupChangeKind, ImportedUser, ImportedUsers, Leaver};
use self::plan::Plan;
use super::groups::GroupList;
use super::users::UserList;
use super::{
    AddressField, Context, Declaration, Entry, Input, Needs, Operation, Request, addresses_in,
    authorize, parse_output,
};
use crate::protocol::{Failure, Reply};
use crate::{groups, server_admins};

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<UserImport>(), Entry::of::<UserExport>()];

inputs! {
    /// Creates accounts, sets their names and adds them to groups, from a spreadsheet. By default, it removes nothing.
    #[derive(Default)]
    pub struct UserImport {
        /// The host.
        pub host: String,
        /// CSV text, with columns such as `User name`, `Name`, `Group` and `Password`. Groups need both `groups` scopes.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        pub text: String,
        /// An `.xlsx` or CSV file in Base64, instead of `text`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub file_base64: Option<String>,
        /// The encoding of that CSV file, such as `gbk`. The default is UTF-8, and a byte order mark overrides it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub encoding: Option<String>,
        /// The sheet of that workbook, if it has several.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub sheet: Option<String>,
        /// Whether to `import` or `skip` the rows of that sheet that are hidden or filtered out. Required if it has any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub hidden_rows: Option<HiddenRows>,
        /// The meanings of columns, by their headings or their numbers from 1. Others are recognised by their headings.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        pub columns: BTreeMap<String, Column>,
        /// Gives a row without a class that of the row above, for a CSV file that had merged cells.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub fill_down: bool,
        /// Only checks the file, and shows what would change.
        #[serde(default)]
        pub dry_run: bool,
        /// Creates new groups without a room.
        #[serde(default)]
        pub no_rooms: bool,
        /// Also renames groups, removes members and disables leavers, as far as that is confirmed. A dry run without
        /// confirmations shows the proposed changes. This needs `accounts:read`.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub match_groups: bool,
        /// Confirms all proposed changes.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub confirm_proposed: bool,
        /// Confirms the changes of these existing groups, by their present names.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub confirm_groups: Vec<String>,
        /// Confirms that these accounts are disabled. The name of an `absent` group stands for its members.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub confirm_leavers: Vec<String>,
        /// Confirms that the `possible_namesakes` of the dry run are the people in the list.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub confirm_names: bool,
        /// Confirms that people are only added to groups, although the dry run has `looks_like_new_year`.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub confirm_adding: bool,
    }

    /// Exports up to 10,000 accounts with their names as CSV. With `groups:read`, their groups are included.
    pub struct UserExport {
        /// The host.
        pub host: String,
    }
}

/// A list of accounts.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ExportedUsers {
    /// The CSV file's text.
    pub text: String,
    /// True if the column of groups is empty because the token lacks the scope `groups:read`.
    #[serde(default)]
    pub groups_withheld: bool,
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

/// Runs a request with the caller's rights, and discards its progress replies.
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

/// A shared group as it will be after an import: `members` includes the accounts in `joining`, and not those in `leaving`.
#[derive(Default)]
struct Group {
    name: String,
    /// Its name before the import. `None` for a new group.
    stored_name: Option<String>,
    from_directory: bool,
    has_room: bool,
    /// Whether it is shown to others.
    is_shown: bool,
    talks_to: Option<ContactPolicy>,
    /// What `match_groups` makes of an existing group, whether or not that is confirmed.
    change: Option<GroupChangeKind>,
    members: HashSet<String>,
    joining: Vec<String>,
    leaving: Vec<String>,
}

impl Group {
    /// Its name before the import, if the import renames it.
    fn former_name(&self) -> Option<&String> {
        self.stored_name.as_ref().filter(|name| **name != self.name)
    }
}

async fn existing_groups(context: &Context, host: &str) -> Result<Vec<Group>, Failure> {
    // This request is never sent. Building it checks that the caller may list groups. They are then read from the database
    // directly, because the operation `group-show` would read all people of the host once per group.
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
            stored_name: Some(group.name.clone()),
            name: group.name,
            has_room: group.room.is_some(),
            is_shown: group.everybody || !group.shown_to.is_empty(),
            talks_to: group.talks_to,
            from_directory: group.from_directory,
            members: group
                .members
                .iter()
                .map(|name| format!("{name}@{host}"))
                .collect(),
            ..Group::default()
        });
    }
    Ok(all)
}

impl UserImport {
    /// Returns the list as CSV text, or a question if the sheet is ambiguous or has hidden rows. This can take a second.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn decode(&self) -> Result<Decoded, Failure> {
        let Some(file) = &self.file_base64 else {
            return Ok(Decoded::Text(self.text.clone()));
        };
        if !self.text.is_empty() {
            return Err(Failure::usage(
                "give either `text` or `file_base64`, not both",
            ));
        }
        let bytes = BASE64_STANDARD.decode(file.replace(['\r', '\n'], ""));
        let bytes = bytes.map_err(|_| Failure::usage("`file_base64` is not valid Base64"))?;
        Ok(eider_spreadsheet::decode(
            &bytes,
            self.encoding.as_deref(),
            self.sheet.as_deref(),
            self.hidden_rows,
        )?)
    }

    fn read(self) -> Result<Sheet, Failure> {
        let text = match self.decode()? {
            Decoded::Text(text) => text,
            Decoded::Ambiguous(question) => {
                let hint = format!("set `sheet` to one of: {}", question.sheets.join(", "));
                return Err(Failure::usage(question.reason).hint(hint));
            }
            Decoded::PartlyHidden(what) => {
                return Err(Failure::usage(what).hint("set `hidden_rows` to `import` or `skip`"));
            }
        };
        Ok(eider_spreadsheet::read(&text, &self.host, &self.options())?)
    }

    /// How the list is read.
    pub fn options(&self) -> Options {
        Options {
            columns: self.columns.clone(),
            fill_down: self.fill_down,
            allows_empty_user: self.match_groups,
        }
    }

    /// Whether the request confirms any groups or leavers by name.
    fn names_changes(&self) -> bool {
        !self.confirm_groups.is_empty() || !self.confirm_leavers.is_empty()
    }

    /// Whether all proposed changes count as confirmed. A dry run that confirms nothing by name previews them.
    fn accepts_proposal(&self) -> bool {
        self.confirm_proposed || (self.dry_run && !self.names_changes())
    }
}

impl Operation for UserImport {
    type Output = ImportedUsers;
    const DECLARATION: Declaration =
        Declaration::changes("accounts", "user-import").needs(Needs::NewOrExistingDatabase);
    concerns!(host);
    audit!(host, dry_run);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        context.require_host(&self.host)?;
        if !self.match_groups && (self.names_changes() || self.confirm_proposed) {
            return Err(Failure::usage(
                "groups and leavers can be confirmed only with `match_groups`",
            ));
        }
        let input = self.clone();
        let sheet = tasks::compute(move || input.read()).await?;
        let plan = Plan::new(context, &self, sheet).await?;
        if self.dry_run {
            return Ok(plan.result);
        }
        if plan.result.looks_like_new_year && !self.confirm_adding {
            let what = "nothing was imported, because this looks like the list of a new year, and adding its people would let \
                        them read the rooms of last year's groups; make the groups match the list, or confirm that you only \
                        want to add";
            return Err(Failure::usage(what).hint("add --match-groups, or else --confirm-adding"));
        }
        if let Some(account) = plan
            .result
            .possible_namesakes
            .first()
            .filter(|_| !self.confirm_names)
        {
            let what = format!(
                "nothing was imported, because rows that could be other people would rename accounts such as {account}, put \
                 them in other groups, or create them again; give each newcomer a \"User name\" of their own, or confirm that \
                 these are the same people"
            );
            return Err(Failure::usage(what)
                .hint("--dry-run lists them, and --confirm-names confirms them"));
        }
        for (done, request) in (1_u64..).zip(plan.requests) {
            let hint = "the import is incomplete; import the same file again to finish it";
            send(context, request)
                .await
                .map_err(|failure| failure.hint(hint))?;
            let (what, silent) = ("changes".to_owned(), Vec::new());
            // The caller may be slow or gone, so the report is dropped if it cannot be sent at once.
            let _ = context
                .replies
                .try_send(Reply::Progress { what, done, silent });
        }
        // This starts publishing the names of new accounts that have no group.
        context.accounts().groups().changed(&self.host);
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
        let groups_withheld = !context.caller.has_scope("groups:read");
        if !groups_withheld {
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
            is_disabled: !info.enabled,
            ..Person::default()
        });
        let people = Vec::from_iter(people);
        let text = tasks::compute(move || eider_spreadsheet::write(&people)).await;
        Ok(ExportedUsers {
            text,
            groups_withheld,
        })
    }
}
